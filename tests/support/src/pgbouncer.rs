//! A PgBouncer on loopback, in front of a server. Dropping the value ends it.

use std::{fs, net::TcpStream, os::unix::process::CommandExt as _, path::Path, process::Command};

use tempfile::NamedTempFile;

use crate::{
    eventually_blocking, free_address,
    postgres::{Postgres, owner},
    program::Program,
};

/// A running PgBouncer.
pub struct PgBouncer {
    url: String,
    _process: Program,
    _file: NamedTempFile,
}

impl PgBouncer {
    /// Starts one with more `settings`, such as `pool_mode = transaction`.
    pub fn before(server: &Postgres, settings: &str) -> Self {
        let (address, file) = (free_address(), NamedTempFile::new().expect("there is room for a file"));
        let text = format!(
            "[databases]\n* = host=127.0.0.1 port={} user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {}\nunix_socket_dir =\nauth_type = any\n{settings}\n",
            server.port(),
            address.port()
        );
        fs::write(&file, text).expect("it can be written");
        // Debian puts it where only root looks for programs.
        let of_debian = Some("/usr/sbin/pgbouncer").filter(|path| Path::new(path).exists());
        let mut command = Command::new(of_debian.unwrap_or("pgbouncer"));
        if let Some((user, group)) = owner() {
            std::os::unix::fs::chown(&file, Some(user), Some(group)).expect("root may do so");
            command.uid(user).gid(group);
        }
        let mut process = Program::spawn(command.arg("-q").arg(file.path()));
        eventually_blocking("PgBouncer to listen", || {
            assert!(process.runs(), "PgBouncer has ended");
            TcpStream::connect(address)
        });
        PgBouncer { url: server.address_through(address), _process: process, _file: file }
    }

    /// The URL of the database through it.
    pub fn address(&self) -> String {
        self.url.clone()
    }
}
