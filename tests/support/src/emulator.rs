//! Emulators of AWS: third-party programs on loopback, which `cargo xtask` installs.

use std::{
    env,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use tempfile::TempDir;

use crate::{PATIENCE, WORKSPACE, eventually_blocking, free_address, target_folder};

/// A running emulator. Dropping the value ends it.
pub struct Emulator {
    /// Its URL.
    pub url: String,
    /// Its address.
    pub address: SocketAddr,
    process: Child,
    folder: TempDir,
}

impl Emulator {
    /// Starts DynamoDB Local, which has DynamoDB's own semantics, races included.
    pub fn dynamodb_local() -> Self {
        let (address, mut command) = (free_address(), Command::new("java"));
        let emulator = installed().join("dynamodb");
        command.arg(format!("-Djava.library.path={}", emulator.join("DynamoDBLocal_lib").display()));
        // It ends before the optimising compiler would pay off.
        command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
        command.arg("-jar").arg(emulator.join("DynamoDBLocal.jar"));
        command.args(["-inMemory", "-disableTelemetry", "-port", &address.port().to_string()]);
        Emulator::start(command, address)
    }

    /// Starts ministack, with more environment variables. It has DynamoDB, S3, SQS, and a Lambda that runs real binaries.
    pub fn ministack(environment: &[(&str, &str)]) -> Self {
        let (address, mut command) = (free_address(), Command::new(installed().join("python/bin/python")));
        command.arg(Path::new(WORKSPACE).join("tests/clouds/launch-ministack.py")).env_clear();
        command.envs(env::vars().filter(|(name, _)| ["PATH", "HOME", "LANG"].contains(&name.as_str())));
        command.env("GATEWAY_PORT", address.port().to_string());
        command.env("AWS_ENDPOINT_URL", format!("http://{address}"));
        command.envs([
            ("BIND_HOST", "127.0.0.1"),
            ("MINISTACK_HOST", "127.0.0.1"),
            ("IOT_MTLS_ENABLED", "0"),
        ]);
        command.envs([("STATE_DIR", "state"), ("S3_DATA_DIR", "s3")]);
        command.env("LAMBDA_ASYNC_RETRY_BASE_SECONDS", "0.1").envs(environment.iter().copied());
        Emulator::start(command, address)
    }

    /// Its temporary folder, which is deleted with this value.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    fn start(mut command: Command, address: SocketAddr) -> Self {
        let folder = tempfile::tempdir().expect("there is room for a folder");
        let log = File::create(folder.path().join("log")).expect("there is room for a file");
        // ministack unpacks each function there, and is killed before it could remove those copies.
        command.env("TMPDIR", folder.path());
        command.current_dir(&folder).stdin(Stdio::null());
        command.stdout(log.try_clone().expect("a file can be opened twice")).stderr(log);
        let process = command.spawn().expect("`cargo xtask install clouds` has installed the emulator");
        let mut emulator = Emulator { url: format!("http://{address}"), address, process, folder };
        eventually_blocking("the emulator to respond", || {
            assert!(matches!(emulator.process.try_wait(), Ok(None)), "the emulator has ended");
            responds(address)
        });
        emulator
    }
}

impl Drop for Emulator {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
        if std::thread::panicking() {
            let log = fs::read_to_string(self.folder().join("log")).unwrap_or_default();
            let end = &log[log.ceil_char_boundary(log.len().saturating_sub(4_000))..];
            eprintln!("--- the end of the emulator's log ---\n{end}");
        }
    }
}

fn installed() -> PathBuf {
    target_folder().join("cloud")
}

fn responds(address: SocketAddr) -> io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET / HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    stream.read_exact(&mut [0; 4])
}
