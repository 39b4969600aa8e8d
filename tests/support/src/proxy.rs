//! A TCP proxy on loopback, with the faults of a network: it refuses, cuts or silences connections, and loses responses.

use std::{
    io::{Read as _, Write as _},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread::{self, JoinHandle},
};

use crate::free_address;

/// A proxy before a service. At first it passes everything. It runs until the process ends.
#[derive(Clone)]
pub struct Proxy {
    /// The proxy's own address, for a service that speaks HTTP.
    pub url: String,
    /// The proxy's own address.
    pub address: SocketAddr,
    service: SocketAddr,
    state: Arc<Mutex<State>>,
}

/// What has happened at a proxy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// The connections that clients have opened.
    pub opened: u64,
    /// The connections that have ended on the client's side.
    pub closed: u64,
    /// The bytes that have passed, in both directions.
    pub bytes: u64,
    /// The responses that were lost.
    pub lost: u64,
}

#[derive(Default)]
struct State {
    /// The thread that accepts connections. `None` while the proxy refuses them.
    listener: Option<JoinHandle<()>>,
    connections: Vec<Arc<Connection>>,
    counts: Counts,
    responses: u64,
    loses_every: u64,
    loses_next_with: Option<&'static str>,
}

struct Connection {
    client: TcpStream,
    service: TcpStream,
    is_silent: AtomicBool,
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Requests,
    Responses,
}

impl Proxy {
    /// Starts a proxy before the service at this address.
    pub fn before(service: SocketAddr) -> Self {
        let address = free_address();
        let proxy = Proxy { url: format!("http://{address}"), address, service, state: Arc::default() };
        proxy.open();
        proxy
    }

    /// What has happened so far.
    pub fn counts(&self) -> Counts {
        self.state().counts
    }

    /// Cuts all connections, and refuses new ones.
    pub fn shut(&self) {
        let listener = self.state().listener.take();
        if let Some(listener) = listener {
            // The thread notices at its next connection.
            _ = TcpStream::connect(self.address);
            listener.join().expect("the listener does not panic");
        }
        self.cut();
    }

    /// Accepts connections again.
    ///
    /// # Panics
    /// If the proxy is open.
    pub fn open(&self) {
        // A child that another thread is spawning holds a copy of the old socket until it has called `exec`.
        let listener = crate::eventually_blocking("the proxy's port", || TcpListener::bind(self.address));
        let (proxy, mut state) = (self.clone(), self.state());
        state.listener = Some(thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| proxy.state().listener.is_some()) {
                proxy.connect(client);
            }
        }));
    }

    /// Closes the open connections at both ends. Returns how many there were.
    pub fn cut(&self) -> usize {
        self.end(Connection::close)
    }

    /// Makes the open connections silent, without telling either end. Returns how many there were.
    pub fn silence(&self) -> usize {
        self.end(|connection| connection.is_silent.store(true, SeqCst))
    }

    /// Loses every n-th response, and cuts its connection. 0 loses none.
    pub fn lose_every(&self, responses: u64) {
        self.state().loses_every = responses;
    }

    /// Loses the next response that contains a text, and cuts its connection.
    pub fn lose_next_with(&self, text: &'static str) {
        self.state().loses_next_with = Some(text);
    }

    fn end(&self, how: impl Fn(&Connection)) -> usize {
        let connections = std::mem::take(&mut self.state().connections);
        connections.iter().for_each(|connection| how(connection));
        connections.len()
    }

    fn connect(&self, client: TcpStream) -> Option<()> {
        self.state().counts.opened += 1;
        let service = TcpStream::connect(self.service).ok()?;
        client.set_nodelay(true).ok()?;
        service.set_nodelay(true).ok()?;
        let connection = Arc::new(Connection { client, service, is_silent: AtomicBool::new(false) });
        self.state().connections.push(connection.clone());
        for direction in [Direction::Requests, Direction::Responses] {
            let (proxy, connection) = (self.clone(), connection.clone());
            thread::spawn(move || proxy.carry(&connection, direction));
        }
        Some(())
    }

    fn carry(&self, connection: &Arc<Connection>, direction: Direction) {
        let (mut from, mut to) = match direction {
            Direction::Requests => (&connection.client, &connection.service),
            Direction::Responses => (&connection.service, &connection.client),
        };
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(read @ 1..) = from.read(&mut buffer) {
            let bytes = &buffer[..read];
            if !connection.is_silent.load(SeqCst)
                && (!self.state().passes(bytes, direction) || to.write_all(bytes).is_err())
            {
                break;
            }
        }
        let mut state = self.state();
        state.counts.closed += u64::from(direction == Direction::Requests);
        state.connections.retain(|open| !Arc::ptr_eq(open, connection));
        if !connection.is_silent.load(SeqCst) {
            connection.close();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn passes(&mut self, bytes: &[u8], direction: Direction) -> bool {
        if direction == Direction::Responses {
            self.responses += 1;
            let marked = self.loses_next_with.take_if(|text| String::from_utf8_lossy(bytes).contains(*text));
            if marked.is_some() || self.responses.is_multiple_of(self.loses_every) {
                self.counts.lost += 1;
                return false;
            }
        }
        self.counts.bytes += bytes.len() as u64;
        true
    }
}

impl Connection {
    fn close(&self) {
        _ = (self.client.shutdown(Shutdown::Both), self.service.shutdown(Shutdown::Both));
    }
}
