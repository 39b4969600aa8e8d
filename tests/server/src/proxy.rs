//! A proxy to a server that can lose answers: the server does what was asked, but the client does not learn
//! of it.

use std::{
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};

/// A proxy on loopback.
pub struct Proxy {
    /// The port of the proxy.
    pub port: u16,
    answers: Arc<AtomicU64>,
    lost: Arc<AtomicU64>,
    every: Arc<AtomicU64>,
    marked: Arc<Mutex<Option<&'static str>>>,
}

impl Proxy {
    /// Starts a proxy to the server at `port`. At first it loses nothing.
    pub async fn to(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let proxy = Proxy {
            port: listener.local_addr().expect("it is bound").port(),
            answers: Arc::default(),
            lost: Arc::default(),
            every: Arc::default(),
            marked: Arc::default(),
        };
        let marked = proxy.marked.clone();
        let (answers, lost, every) = (proxy.answers.clone(), proxy.lost.clone(), proxy.every.clone());
        tokio::spawn(async move {
            while let Ok((here, _)) = listener.accept().await {
                let Ok(there) = TcpStream::connect(("127.0.0.1", port)).await else { continue };
                let _ = (here.set_nodelay(true), there.set_nodelay(true));
                let ((from_here, to_here), (from_there, to_there)) = (here.into_split(), there.into_split());
                tokio::spawn(carry(from_here, to_there, |_| false));
                let (answers, lost, every) = (answers.clone(), lost.clone(), every.clone());
                let marked = marked.clone();
                let is_lost = move |bytes: &[u8]| {
                    let mut marked = marked.lock().expect("nobody panics with it");
                    let is_marked =
                        marked.take_if(|text| String::from_utf8_lossy(bytes).contains(*text)).is_some();
                    let (number, every) =
                        (answers.fetch_add(1, Ordering::Relaxed) + 1, every.load(Ordering::Relaxed));
                    let is_lost = is_marked || every > 0 && number.is_multiple_of(every);
                    lost.fetch_add(u64::from(is_lost), Ordering::Relaxed);
                    is_lost
                };
                tokio::spawn(carry(from_there, to_here, is_lost));
            }
        });
        proxy
    }

    /// Loses every n-th answer, and breaks the connection instead. 0 loses none.
    pub fn lose_every(&self, answers: u64) {
        self.every.store(answers, Ordering::Relaxed);
    }

    /// Loses the next answer that contains a text.
    pub fn lose_next_with(&self, text: &'static str) {
        *self.marked.lock().expect("nobody panics with it") = Some(text);
    }

    /// How many answers were lost.
    pub fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }
}

async fn carry(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    is_lost: impl Fn(&[u8]) -> bool,
) -> io::Result<()> {
    let mut bytes = vec![0; 64 * 1024];
    loop {
        let read = from.read(&mut bytes).await?;
        if read == 0 || is_lost(&bytes[..read]) {
            // Dropping both ends closes the connection.
            return to.shutdown().await;
        }
        to.write_all(&bytes[..read]).await?;
    }
}
