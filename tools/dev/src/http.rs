//! The HTTP client for the emulators. It takes a port instead of a URL, so no request can leave this machine.

use std::net::Ipv4Addr;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::{Request, Response, client::conn::http1};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// The value of the header `host` for a port.
pub(crate) fn host(port: u16) -> String {
    format!("{}:{port}", Ipv4Addr::LOCALHOST)
}

/// Sends a request to a port on loopback, and reads the whole response. The `headers` must include `host`.
pub(crate) async fn send(
    port: u16,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Result<Response<Bytes>, String> {
    let exchange = async {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        stream.set_nodelay(true)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);

        let request = Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, &(name, value)| request.header(name, value));
        let (head, body) = sender.send_request(request.body(Full::new(body.into()))?).await?.into_parts();
        Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
    };

    let exchanged: Result<_, Box<dyn std::error::Error + Send + Sync>> = exchange.await;
    exchanged.map_err(|error| format!("the emulator on port {port} does not respond: {error}"))
}

/// The body of a successful response. Otherwise an error with the `action`, the status and the body.
pub(crate) fn body_of(action: &str, response: Response<Bytes>) -> Result<Bytes, String> {
    match response.status() {
        status if status.is_success() => Ok(response.into_body()),
        status => Err(format!("{action}: {status} {}", String::from_utf8_lossy(response.body()))),
    }
}
