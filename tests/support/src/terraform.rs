//! Runs Terraform with a provider from a local mirror, and with an emulator for AWS.

use std::{
    env, fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Output},
    thread,
};

use crate::{emulator::Emulator, target_folder};

/// Images of machines install mirrors in subfolders of these. `cargo xtask` installs its own into the target folder.
const AROUND_MIRRORS: [&str; 3] = ["/usr/share/terraform", "/usr/local/share/terraform", "/opt"];

/// A provider, and the beginning of its version.
pub type Provider<'a> = (&'a str, &'a str);
/// The oldest provider for AWS that the documents allow.
pub const OLDEST_AWS: Provider<'_> = ("hashicorp/aws", "5.100.");
/// The provider that public URLs need.
pub const AWS_6: Provider<'_> = ("hashicorp/aws", "6.");

/// Terraform in the folder of a root module.
#[derive(Clone, Debug)]
pub struct Terraform {
    folder: PathBuf,
    variables: Vec<(&'static str, String)>,
}

impl Terraform {
    /// Writes its configuration into `folder`. Without a provider, it can install none.
    pub fn new(folder: &Path, provider: Option<Provider<'_>>) -> Self {
        let installation =
            provider.map_or_else(|| format!("filesystem_mirror {{ path = {folder:?} }}"), installation);
        let config = folder.join("terraform.rc");
        fs::write(&config, format!("provider_installation {{\n{installation}\n}}\n"))
            .expect("the folder exists");
        Terraform { folder: folder.to_owned(), variables: Vec::new() }
            .with("TF_CLI_CONFIG_FILE", &config.to_string_lossy())
            .with("CHECKPOINT_DISABLE", "1")
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &str) -> Self {
        self.variables.push((name, value.to_owned()));
        self
    }

    /// Sends all requests for AWS to an emulator.
    #[must_use]
    pub fn on(self, ministack: &Emulator) -> Self {
        // Version 6 reads the tags of buckets from S3 Control, and puts the account before that host.
        self.with("AWS_ENDPOINT_URL", &ministack.url)
            .with("AWS_ENDPOINT_URL_S3_CONTROL", "http://s3-control.invalid")
            .with("HTTP_PROXY", &proxy_to(ministack.address.to_string()))
    }

    /// The environment variables that configure it.
    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        self.variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone()))
    }

    /// Runs a command.
    pub fn run(&self, args: &[&str]) -> Output {
        let mut command = Command::new("terraform");
        command.arg(format!("-chdir={}", self.folder.display())).args(args).arg("-no-color");
        command
            .envs([("TF_IN_AUTOMATION", "1"), ("TF_INPUT", "0"), ("TF_VAR_keys", "")])
            .envs(self.variables());
        command.envs([("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")]);
        command.env_remove("AWS_PROFILE").env_remove("AWS_SESSION_TOKEN");
        command.output().expect("terraform is installed: run `cargo xtask install terraform`")
    }

    /// Runs a command, which must succeed. Returns its output.
    pub fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "terraform {args:?}: {out}{err}");
        out.into_owned()
    }
}

/// `init` installs the provider from its mirror. The override keeps each later command from hashing its 700 MB again.
fn installation((provider, version): Provider<'_>) -> String {
    let entries =
        |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let around = AROUND_MIRRORS.map(PathBuf::from).into_iter().chain([target_folder().join("terraform")]);
    let around = around.flat_map(|folder| entries(&folder));
    for mirror in env::var_os("TERRAFORM_MIRROR").map(PathBuf::from).into_iter().chain(around) {
        let is_wanted =
            |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(version));
        let Some(found) =
            entries(&mirror.join("registry.terraform.io").join(provider)).filter(is_wanted).max()
        else {
            continue;
        };
        let overrides =
            entries(&found).next().map(|binary| format!("dev_overrides {{ {provider:?} = {binary:?} }}"));
        return format!("{}\nfilesystem_mirror {{ path = {mirror:?} }}", overrides.unwrap_or_default());
    }
    panic!(
        "no mirror has {provider} {version}*: run `cargo xtask install terraform`, or set TERRAFORM_MIRROR"
    )
}

/// Starts an HTTP proxy that sends each request to one address, whatever its host. Returns its URL.
fn proxy_to(service: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has free ports");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    let forward = move |mut client: TcpStream| {
        let mut request = BufReader::new(client.try_clone()?);
        let head: Vec<_> =
            request.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some((method, rest)) = head.first().and_then(|line| line.split_once("http://")) else {
            return Ok(0);
        };
        let path = &rest[rest.find('/').unwrap_or(0)..];
        let headers = head[1..].iter().filter(|line| !line.starts_with("Host:"));
        let headers: String = headers.flat_map(|line| [line, "\r\n"]).collect();
        let mut upstream = TcpStream::connect(&service)?;
        write!(upstream, "{method}{path}\r\nHost: {service}\r\nConnection: close\r\n{headers}\r\n")?;
        let mut body = upstream.try_clone()?;
        thread::spawn(move || io::copy(&mut request, &mut body));
        io::copy(&mut upstream, &mut client)
    };
    thread::spawn(move || listener.incoming().flatten().for_each(|client| _ = forward(client)));
    url
}
