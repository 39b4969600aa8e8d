//! A PgBouncer on loopback, in front of a server. Dropping the value ends it.

use std::{
    fs,
    net::{SocketAddr, TcpStream},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};

use tempfile::NamedTempFile;

use crate::{
    eventually_blocking, free_address,
    postgres::{Postgres, at, owner},
};

/// A running PgBouncer.
pub struct PgBouncer {
    address: SocketAddr,
    process: Child,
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
        let process = command.arg("-q").arg(file.path()).stdin(Stdio::null()).spawn();
        let mut pooler =
            PgBouncer { address, process: process.expect("tests/install installs PgBouncer"), _file: file };
        eventually_blocking("PgBouncer to listen", || {
            assert!(pooler.process.try_wait().is_ok_and(|ended| ended.is_none()), "PgBouncer has ended");
            TcpStream::connect(address)
        });
        pooler
    }

    /// The address of the server through it.
    pub fn address(&self) -> String {
        at(self.address.port(), "postgres")
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}
