//! `dev down`, `dev up` and `dev upload`: each sends one line of JSON to the running `dev`, over a port on loopback.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{Ipv4Addr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    time::Duration,
};

use jointlambda_settings::dev::{RUNNING_LOCK, check_stage};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    commands::args::DevAction,
    digits::random_secret,
    release::emulators::{
        clouds::Clouds,
        folder::{Folder, running_stage, write_json},
    },
    terminal::{failed_to, print, say},
    trouble::Trouble,
};

/// Only who may read this file can send commands.
const CONTROL_FILE: &str = "control.json";
const LONGEST_LINE: u64 = 64 * 1024;
/// The emulators keep objects in memory.
const LARGEST_UPLOAD: u64 = 64 * 1024 * 1024;
/// How long a connection may hold `dev` up before it has sent its line.
const PATIENCE: Duration = Duration::from_secs(1);

pub(super) struct Control {
    listener: TcpListener,
    token: String,
}

#[derive(Serialize, Deserialize)]
struct Address {
    port: u16,
    token: String,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Outage { cloud: String, with_stores: Option<bool> },
    Upload { file: PathBuf, bucket: String, key: String },
}

impl Control {
    pub(super) fn listen(folder: &Folder) -> Result<Self, Trouble> {
        let listen = || -> io::Result<_> {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            Ok((listener.local_addr()?.port(), listener))
        };
        let (port, listener) = listen().map_err(|error| Trouble::of("listen on loopback", &error))?;

        let token = random_secret()?;
        write_json(&folder.path().join(CONTROL_FILE), &Address { port, token: token.clone() })?;
        Ok(Control { listener, token })
    }

    /// Carries out the next command, if one has arrived.
    pub(super) fn serve(&self, clouds: &Clouds) {
        let Ok((stream, _)) = self.listener.accept() else { return };
        let asked = stream
            .set_nonblocking(false)
            .and(stream.set_read_timeout(Some(PATIENCE)))
            .and_then(|()| read_line(&stream));

        if let Some((_, request)) = asked.ok().filter(|(token, _): &(String, Request)| *token == self.token) {
            let done = carry_out(request, clouds).inspect(|what| say(what));
            _ = write_line(&stream, &done);
        }
    }
}

/// Sends a command to the `dev` that has this folder, and prints its reply.
pub(super) fn send(folder: &Path, stage: Option<&str>, action: &DevAction) -> Result<(), Trouble> {
    let request = match action {
        DevAction::Down { cloud, all } => Request::Outage { cloud: cloud.clone(), with_stores: Some(*all) },
        DevAction::Up { cloud } => Request::Outage { cloud: cloud.clone(), with_stores: None },
        DevAction::Upload { file, to } => upload(file, to)?,
    };

    let is_running =
        fs::File::open(folder.join(RUNNING_LOCK)).is_ok_and(|file| file.try_lock_shared().is_err());
    let address = fs::read(folder.join(CONTROL_FILE)).ok().filter(|_| is_running);
    let Address { port, token } =
        address.and_then(|text| serde_json::from_slice(&text).ok()).ok_or_else(|| {
            Trouble::new("the emulators do not run").hint("start `cargo jointlambda dev` in another terminal")
        })?;

    check_stage(stage, running_stage(folder).as_deref())?;

    let ask = || -> io::Result<Result<String, Trouble>> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        write_line(&stream, &(token, request))?;
        read_line(&stream)
    };
    print(&(ask().map_err(|error| Trouble::of("reach `cargo jointlambda dev`", &error))?? + "\n"))
}

/// As with `cp`, a destination that names a folder gets the name of the file.
fn upload(file: &Path, to: &str) -> Result<Request, Trouble> {
    let size = fs::metadata(file).map_err(|error| failed_to("read", file, &error))?;
    if !size.is_file() || size.len() > LARGEST_UPLOAD {
        return Err(Trouble::new(format!(
            "{} is no file of at most {} MiB",
            file.display(),
            LARGEST_UPLOAD >> 20
        )));
    }

    let to = to.split_once("://").map_or(to, |(_, rest)| rest);
    let (bucket, key) = to.split_once('/').unwrap_or((to, ""));
    let name = file.file_name().filter(|_| key.is_empty() || key.ends_with('/')).unwrap_or_default();

    let key = format!("{key}{}", name.to_string_lossy());
    let file = std::path::absolute(file).map_err(|error| failed_to("find", file, &error))?;
    Ok(Request::Upload { file, bucket: bucket.to_owned(), key })
}

fn carry_out(request: Request, clouds: &Clouds) -> Result<String, Trouble> {
    match request {
        Request::Outage { cloud, with_stores } => clouds.set_outage(&cloud, with_stores),
        Request::Upload { file, bucket, key } => {
            clouds.upload(
                &bucket,
                &key,
                fs::read(&file).map_err(|error| failed_to("read", &file, &error))?,
            )?;
            Ok(format!("Uploaded {bucket}/{key}."))
        }
    }
}

fn read_line<T: DeserializeOwned>(stream: &TcpStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream.take(LONGEST_LINE)).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

fn write_line(mut stream: &TcpStream, value: &impl Serialize) -> io::Result<()> {
    stream.write_all((serde_json::to_string(value)? + "\n").as_bytes())
}
