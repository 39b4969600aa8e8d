//! A proxy on loopback that adds 1 ms to each round trip: `delay PORT`. It prints its own port.

use std::{
    env,
    io::{self, Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    thread,
    time::Duration,
};

fn main() -> io::Result<()> {
    let server = format!("127.0.0.1:{}", env::args().nth(1).expect("usage: delay PORT"));
    let listener = TcpListener::bind("127.0.0.1:0")?;
    println!("{}", listener.local_addr()?.port());
    for client in listener.incoming() {
        let (client, server) = (client?, TcpStream::connect(&server)?);
        // Requests wait, because they come in one piece.
        for (from, to, delay) in
            [(&client, &server, Duration::from_millis(1)), (&server, &client, Duration::ZERO)]
        {
            let (from, to) = (from.try_clone()?, to.try_clone()?);
            thread::spawn(move || forward(from, to, delay));
        }
    }
    Ok(())
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut bytes = vec![0; 256 * 1024];
    while let length @ 1.. = from.read(&mut bytes)? {
        thread::sleep(delay);
        to.write_all(&bytes[..length])?;
    }
    to.shutdown(Shutdown::Write)
}
