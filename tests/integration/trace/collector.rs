//! A collector on loopback: it takes requests by HTTP or HTTPS, and keeps them.

use std::{
    io::{BufRead as _, BufReader, Read, Write},
    net::TcpListener,
    sync::{
        Arc,
        mpsc::{Receiver, Sender, channel},
    },
    thread,
};

use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};

/// What was sent to it.
pub(crate) struct Request {
    pub(crate) path: String,
    /// In lower case.
    pub(crate) headers: Vec<String>,
    pub(crate) body: String,
}

/// Listens until the process ends, and gives each request the same answer. Returns the address, and the
/// requests.
pub(crate) fn listen(status: &'static str, answer: &'static str) -> (String, Receiver<Request>) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let (taken, requests) = channel();
    thread::spawn(move || {
        for stream in listener.incoming() {
            if serve(stream.unwrap(), &taken, status, answer).is_none() {
                break;
            }
        }
    });
    (address, requests)
}

/// A status that sends clients to another collector, with its header.
pub(crate) fn redirect(status: &str, to: &str) -> &'static str {
    format!("{status}\r\nlocation: {to}/v1/traces").leak()
}

/// The file with the certificate of a collector that is reached by HTTPS.
pub(crate) const CERTIFICATE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/trace/collector.pem");

/// The same by HTTPS. Clients that do not trust its certificate go away.
pub(crate) fn listen_encrypted(status: &'static str) -> (String, Receiver<Request>) {
    let certificate = CertificateDer::from_pem_file(CERTIFICATE).unwrap();
    let key = PrivateKeyDer::from_pem_file(CERTIFICATE).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_single_cert(vec![certificate], key).unwrap());
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let address = format!("https://{}", listener.local_addr().unwrap());
    let (taken, requests) = channel();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let connection = ServerConnection::new(config.clone()).unwrap();
            let _ = serve(StreamOwned::new(connection, stream.unwrap()), &taken, status, "{}");
        }
    });
    (address, requests)
}

/// Takes the request of a connection.
fn serve(stream: impl Read + Write, taken: &Sender<Request>, status: &str, answer: &str) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        match line.trim() {
            "" => break,
            line => lines.push(line.to_owned()),
        }
    }
    let path = lines.first()?.split(' ').nth(1)?.to_owned();
    let headers: Vec<_> = lines.iter().skip(1).map(|line| line.to_lowercase()).collect();
    let length = headers.iter().find_map(|line| line.strip_prefix("content-length: "))?.parse().ok()?;
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    // A client that has its answer finds its request among those that were taken.
    taken.send(Request { path, headers, body: String::from_utf8(body).ok()? }).ok()?;
    let length = answer.len();
    let head = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
    let stream = reader.get_mut();
    stream.write_all((head + answer).as_bytes()).and_then(|()| stream.flush()).ok()
}
