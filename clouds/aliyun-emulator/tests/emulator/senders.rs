//! The emulator checks the sender of a request before it reads the body.

use aliyun_emulator::{Emulator, Options};
use jointlambda_test_support::in_time;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

/// Far more than is sent.
const ANNOUNCED: usize = 100 * 1024 * 1024;
/// One byte more than is read of a refused request.
const SENT: usize = 1024 * 1024 + 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_nobody_signed_is_refused_before_it_has_come() {
    let emulator = Emulator::start(Options::default()).await.unwrap();
    for (address, asked, status) in [
        (emulator.tablestore(), "POST /PutRow", 400),
        (emulator.oss(), "PUT /bucket/key", 403),
        (emulator.function_compute(), "POST /2023-03-30/functions", 400),
        (emulator.kms(), "POST /", 400),
    ] {
        let mut connection = TcpStream::connect(address).await.unwrap();
        let head = format!("{asked} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {ANNOUNCED}\r\n\r\n");
        connection.write_all(head.as_bytes()).await.unwrap();
        connection.write_all(&vec![0; SENT]).await.unwrap();
        let mut answer = [0; 12];
        in_time(connection.read_exact(&mut answer)).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&answer), format!("HTTP/1.1 {status}"), "{asked}");
    }
}
