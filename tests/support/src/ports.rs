//! Ports for servers that cannot listen on port 0, or that must find their port again after a restart.

use std::{
    env,
    fs::{self, File},
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr, TcpStream},
    ops::Range,
    sync::{Mutex, PoisonError},
};

/// The system does not give these ports to connections, so none takes one while its server is down.
const PORTS: Range<u16> = 10_000..32_768;

/// An address on loopback where nobody listens. A file lock reserves it until this process ends, so no other test gets
/// it, in any process.
///
/// # Panics
/// If there is none.
pub fn free_address() -> SocketAddr {
    static RESERVED: Mutex<Vec<File>> = Mutex::new(Vec::new());
    let folder = env::temp_dir().join(format!("jointlambda-ports-{}", env::var("USER").unwrap_or_default()));
    fs::create_dir_all(&folder).expect("a temporary folder can be made");
    let reserve = |port: u16| {
        let lock = File::create(folder.join(port.to_string())).ok()?;
        lock.try_lock().ok()?;

        // A listener would be no safe probe: a child that another thread forks meanwhile keeps it open until its `exec`.
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        TcpStream::connect(address).err().filter(|error| error.kind() == ErrorKind::ConnectionRefused)?;

        RESERVED.lock().unwrap_or_else(PoisonError::into_inner).push(lock);
        Some(address)
    };
    let first = fastrand::u16(PORTS);
    (first..PORTS.end).chain(PORTS.start..first).find_map(reserve).expect("loopback has free ports")
}
