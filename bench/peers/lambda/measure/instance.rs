//! One process of a function, with the Runtime API from which it takes its events.

use std::{
    fs,
    io::Write as _,
    net::{Ipv4Addr, TcpListener, TcpStream},
    process::{Child, Command, Stdio},
    sync::{
        Mutex,
        mpsc::{self, Receiver, Sender},
    },
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use jointlambda_cloud_tests::{Variables, exchange::WholeRequest, processes};

use crate::platform::Function;

/// How long an event may take.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A request to the Runtime API, with the connection on which it has come. A process may use several.
type Asked = (WholeRequest, TcpStream);

pub(crate) struct Instance {
    process: Child,
    api: Mutex<RuntimeApi>,
}

struct RuntimeApi {
    requests: Receiver<Asked>,
    /// The connection on which the process waits for its next event.
    poll: Option<TcpStream>,
}

impl Instance {
    pub(crate) fn start(function: &Function, endpoints: &Variables) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        let address = listener.local_addr().expect("it is bound").to_string();
        let (asked, requests) = mpsc::channel();
        thread::spawn(move || accept_all(&listener, &asked));

        let mut command = Command::new(&function.binary);
        command.env_clear().envs(endpoints.iter().chain(&function.variables).cloned()).envs([
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_REGION", "us-east-1"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_LAMBDA_FUNCTION_NAME", &function.name),
            ("AWS_LAMBDA_FUNCTION_VERSION", "$LATEST"),
            ("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "128"),
            ("AWS_LAMBDA_RUNTIME_API", &address),
        ]);

        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let api = Mutex::new(RuntimeApi { requests, poll: None });
        Instance { process: process.expect("the binary starts"), api }
    }

    /// Delivers an event, and returns when the process asks for the next one.
    ///
    /// # Panics
    /// If the function reports an error.
    pub(crate) fn handle(&self, event: Vec<u8>) {
        let mut api = self.api.lock().expect("nobody panics with the lock");
        let mut connection = api.poll.take().unwrap_or_else(|| api.next_request().1);

        let deadline =
            (SystemTime::now() + TIMEOUT).duration_since(UNIX_EPOCH).expect("it is later").as_millis();
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nlambda-runtime-aws-request-id: {}\r\nlambda-runtime-deadline-ms: {deadline}\r\n\
             lambda-runtime-invoked-function-arn: arn:aws:lambda:us-east-1:000000000000:function:f\r\n\r\n",
            event.len(),
            fastrand::u64(..),
        );
        connection.write_all(&[head.into_bytes(), event].concat()).expect("the process listens");

        let (response, mut connection) = api.next_request();
        let body = String::from_utf8_lossy(&response.body);
        assert!(response.line().contains("/response") && !body.contains("\"FAILED\""), "{body}");

        connection
            .write_all(b"HTTP/1.1 202 Accepted\r\ncontent-length: 0\r\n\r\n")
            .expect("the process listens");
        api.poll = Some(api.next_request().1);
    }

    pub(crate) fn cpu(&self) -> Duration {
        processes::cpu(self.process.id())
    }

    /// The most memory that the process has had resident.
    pub(crate) fn peak_bytes(&self) -> u64 {
        let status =
            fs::read_to_string(format!("/proc/{}/status", self.process.id())).expect("the process runs");
        let kilobytes = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        kilobytes.expect("Linux reports it") * 1024
    }
}

impl RuntimeApi {
    fn next_request(&self) -> Asked {
        self.requests.recv_timeout(TIMEOUT).expect("the process goes on")
    }
}

fn accept_all(listener: &TcpListener, asked: &Sender<Asked>) {
    for mut connection in listener.incoming().flatten() {
        let asked = asked.clone();

        thread::spawn(move || -> Option<()> {
            connection.set_nodelay(true).ok()?;
            loop {
                asked.send((WholeRequest::read(&mut connection)?, connection.try_clone().ok()?)).ok()?;
            }
        });
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}
