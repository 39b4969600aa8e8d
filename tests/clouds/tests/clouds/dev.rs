//! `cargo jointlambda dev`, as somebody uses it from two terminals.

use std::{
    env, fs,
    io::{ErrorKind, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use jointlambda_cloud_tests::{
    desk::first::Desk,
    office::trio::Trio,
    package::{STUB_MANIFEST, tool, write_stubs},
    processes::{self, output},
    review::{edited, first, paused},
};
use jointlambda_test_support::{eventually_blocking, target_folder};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::guide::Ended;

const UPLOADS: &str = "[events.clips]\nbucket = 'clips'\nprefix = 'in/'\n";

#[test]
fn a_run_from_an_upload_survives_an_outage_and_an_edit_and_is_approved_through_its_url() {
    let package = Package::new("");
    let dev = package.start();
    let ui = dev.url_after("web UI");
    dev.line_with(&["cargo run -- run --input JSON --target emulators"]);

    package.tool("dev upload Cargo.toml clips/in/one").ok();
    dev.line_with(&["ALI ", "scan ", "scanned in/one"]);
    let url = dev.url_after("approve in/one at");

    package.tool("dev down ALI").ok();
    package.tool("dev upload Cargo.toml clips/in/two").ok();
    dev.line_with(&["AWS ", "scan ", "scanned in/two"]);
    dev.url_after("approve in/two at");

    let key = package.key_of("in/two");
    assert!(package.cli(&format!("logs {key}")).ok().contains("scanned in/two"));
    let page = page_of(&ui, &format!("/run?key={key}"));
    assert!(page.contains("instead of on ALI"), "{page}");

    // A mistake leaves the last release running.
    fs::write(package.path("src/main.rs"), "fn main() { broken }").unwrap();
    dev.line_with(&["The last release keeps running"]);
    write_stubs::<edited::Review>(package.folder.path());
    dev.line_with(&["2 migrated"]);
    dev.line_with(&["Released"]);

    approve(&url);
    dev.line_with(&["AWS ", "published in/one again"]);
    assert!(page_of(&ui, "/").contains("review"), "the web UI has kept its URL");
    assert_eq!(fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/review.lock")).unwrap(), "");

    package.tool("dev up ali").ok();
    package.tool("dev upload Cargo.toml clips/in/three").ok();
    dev.line_with(&["ALI ", "scanned in/three"]);

    let all = processes::with_descendants(dev.process.id());
    let addresses = processes::listening_addresses(&all);
    assert!(addresses.len() > 6 && addresses.iter().all(|address| address.is_loopback()), "{addresses:?}");

    dev.interrupt();
    eventually_blocking("all processes to end", || !all.iter().any(|&pid| processes::is_alive(pid)));
    package.cli("list").fails_with("start `cargo jointlambda dev`");
    assert_eq!(
        package.real_cloud.accept().map(drop).map_err(|error| error.kind()),
        Err(ErrorKind::WouldBlock)
    );
}

#[test]
fn a_stage_with_swapped_providers_takes_uploads_and_signals_at_its_own_home() {
    let package = Package::new("");

    // `init` would fill the workflow's lock file, which is among the sources of this suite.
    let swapped = "without = ['clouds']
        clouds.AWS = { provider = 'aliyun', region = 'cn-hongkong', table = 'desk/rows', bucket = 'at-home', stage = 'cn' }
        clouds.ALI = { provider = 'aws', region = 'eu-central-1', table = 'rows', bucket = 'abroad', stage = 'cn' }";
    fs::write(package.path("jointlambda.cn.toml"), format!("{swapped}\n{UPLOADS}")).unwrap();

    let dev = package.spawn_with("--stage cn");
    dev.line_with(&["Ready after", "of the stage `cn`"]);
    package.tool("dev --port 0").fails_with("already runs the stage `cn`");
    package.tool("dev down ALI --stage eu").fails_with("the emulators run the stage `cn`");
    package.cli("list --stage eu").fails_with("the emulators run the stage `cn`");
    package.cli("status lost --stage cn").fails_with("each stage has its own runs");

    package.tool("dev upload Cargo.toml clips/in/one --stage cn").ok();
    dev.line_with(&["ALI ", "scanned in/one"]);
    approve(&dev.url_after("approve in/one at"));
    dev.line_with(&["AWS ", "published in/one"]);

    let key = package.key_of("in/one");
    assert!(key.starts_with("oss-"), "{key}");
    package.cli(&format!("trace {key} --html run.html")).ok();
    assert!(fs::read_to_string(package.path("run.html")).unwrap().contains("eu-central-1"));
    dev.interrupt();
}

#[test]
fn a_run_says_which_lost_cloud_it_waits_for_and_with_the_state_at_home_needs_that_cloud_no_more() {
    let package = Package::new("");
    let dev = package.start();
    let ui = dev.url_after("web UI");

    // The function fails over, but its row is on the cloud that is lost.
    package.tool("dev down ALI --all").ok();
    package.tool("dev upload Cargo.toml clips/in/waits").ok();
    dev.line_with(&["AWS ", "scanned in/waits"]);
    let key = package.key_of("in/waits");
    eventually_blocking("the status to say why", || {
        let status = package.cli(&format!("status {key}")).ok();
        if status.contains("`scan` is stalled, because a request from AWS to a store of ALI") {
            Ok(())
        } else {
            Err(status)
        }
    });
    assert!(page_of(&ui, &format!("/run?key={key}")).contains("is stalled, because"));
    let logs = package.cli(&format!("logs {key}")).ok();
    assert!(logs.contains("not invoked") && logs.contains("failed over"), "{logs}");

    package.tool("dev up ALI").ok();
    let settings = package.path("jointlambda.toml");
    fs::write(&settings, format!("state = 'home'\n{}", fs::read_to_string(&settings).unwrap())).unwrap();
    dev.line_with(&["1 migrated"]);
    let released = dev.line_with(&["Released"]);
    let id = released.split(' ').skip_while(|word| *word != "version").nth(1).expect(&released);
    let overview = package.cli("overview").ok();
    assert!(overview.contains(&format!("this version, {id:.8}")), "{released}\n{overview}");

    package.tool("dev down ALI --all").ok();
    package.tool("dev upload Cargo.toml clips/in/continues").ok();
    approve(&dev.url_after("approve in/continues at"));
    let key = package.key_of("in/continues");
    eventually_blocking("the run to end", || {
        package.cli(&format!("status {key}")).ok().contains("has returned")
    });
}

#[test]
fn on_aws_alone_a_run_outlasts_a_restart_and_an_outage_of_the_stores() {
    let package = Package::new("[clouds.ALI]\nsame_as = 'AWS'\n");
    let dev = package.start();
    package.tool("dev upload Cargo.toml clips/in/").ok();
    let url = dev.url_after("approve in/Cargo.toml at");
    dev.interrupt();

    let mut dev = package.start();
    package.tool("dev down AWS --all").ok();
    assert!(request(&url, "POST", "", "true").starts_with("HTTP/1.1 503"));
    package.tool("dev up AWS").ok();
    approve(&url);
    dev.line_with(&["published in/Cargo.toml"]);

    package.tool("dev upload Cargo.toml clips/in/later").ok();
    dev.url_after("approve in/later at");

    let is_ministack = |pid: &u32| {
        fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.contains("launcher.py"))
    };
    assert!(processes::kill(
        processes::with_descendants(dev.process.id()).into_iter().find(is_ministack).unwrap()
    ));
    dev.line_with(&["error: ministack", "has crashed"]);
    assert_eq!(dev.process.wait().unwrap().code(), Some(2));
}

#[test]
fn on_alibaba_cloud_alone_an_upload_waits_for_its_function_and_old_versions_go() {
    let package = Package::new("[clouds.AWS]\nsame_as = 'ALI'\n");
    let dev = package.start();

    package.tool("dev down ALI").ok();
    package.tool("dev upload Cargo.toml clips/elsewhere/one").ok();
    package.tool("dev upload Cargo.toml clips/in/one").ok();
    package.tool("dev up ALI").ok();
    let url = dev.url_after("approve in/one at");

    let first_release = package.path("target/jointlambda-dev/desk/state/releases/1");
    assert!(first_release.exists());
    write_stubs::<paused::Review>(package.folder.path());
    dev.line_with(&["Released"]);
    assert!(first_release.exists(), "the previous version stays");
    write_stubs::<edited::Review>(package.folder.path());
    eventually_blocking("the first version to go", || !first_release.exists());

    approve(&url);
    dev.line_with(&["published in/one again"]);
    assert!(!package.cli("list --all").ok().contains("elsewhere"));

    package.tool("dev --port 0").fails_with("use that one");
    package.tool("dev down GCP").fails_with("name one of `ALI`");
    package.tool("dev upload Cargo.toml photos/one").fails_with("no workflow watches");
    package.tool("dev upload missing clips/in/").fails_with("failed to read");
    dev.interrupt();
}

#[test]
fn a_run_at_a_step_that_an_edit_removes_stays_on_its_version() {
    let package = Package::new("[clouds.AWS]\nsame_as = 'ALI'\n");
    write_stubs::<paused::Review>(package.folder.path());
    let dev = package.start();

    for name in ["sleeps", "waits"] {
        package.tool(&format!("dev upload Cargo.toml clips/in/{name}")).ok();
    }
    let url = dev.url_after("approve in/waits at");
    approve(&dev.url_after("approve in/sleeps at"));
    eventually_blocking("the run to sleep", || {
        let status = package.cli(&format!("status {}", package.key_of("in/sleeps"))).ok();
        if status.contains("sleep ") { Ok(()) } else { Err(status) }
    });

    write_stubs::<first::Review>(package.folder.path());
    dev.line_with(&["1 migrated"]);
    dev.line_with(&["note:", "`sleep", "cannot migrate"]);
    dev.line_with(&["note: some runs stay on their version"]);

    approve(&url);
    dev.line_with(&["published in/waits"]);
}

#[test]
fn with_a_quorum_runs_start_and_end_while_the_home_is_lost() {
    let package = Package::new("");
    fs::write(package.path("jointlambda.toml"), "[quorum]\nstores = ['AWS', 'ALI', 'WEST']\n").unwrap();
    write_stubs::<Trio>(package.folder.path());
    let _dev = package.start();
    assert!(package.cli("run").ok().contains("AWS and ALI"));

    package.tool("dev down AWS --all").ok();
    assert!(package.cli("run").ok().contains("ALI and ALI"));
}

#[test]
fn an_edit_is_released_without_a_lost_cloud_which_is_caught_up_when_it_is_back() {
    let package = Package::new("");
    fs::write(package.path("jointlambda.toml"), format!("state = 'home'\n{UPLOADS}")).unwrap();
    let dev = package.start();

    package.tool("dev down ALI --all").ok();
    write_stubs::<edited::Review>(package.folder.path());
    dev.line_with(&["Released"]);
    package.tool("dev upload Cargo.toml clips/in/one").ok();
    approve(&dev.url_after("approve in/one at"));
    dev.line_with(&["AWS ", "scanned in/one again"]);

    dev.forget_lines();
    package.tool("dev up ALI").ok();
    dev.line_with(&["Released"]);
    package.tool("dev upload Cargo.toml clips/in/two").ok();
    dev.line_with(&["ALI ", "scanned in/two"]);
}

#[test]
fn a_release_that_is_interrupted_in_each_phase_is_finished_by_the_next_start() {
    let package = Package::new("[clouds.ALI]\nsame_as = 'AWS'\n");
    let phase = |line: &str| {
        let dev = package.spawn();
        dev.line_with(&[line]);
        dev.interrupt();
    };
    phase("Applying the stores");

    let dev = package.start();
    package.tool("dev upload Cargo.toml clips/in/one").ok();
    let url = dev.url_after("approve in/one at");
    dev.interrupt();

    // Each start makes a release, so the one after an interruption in a later phase has new code for an existing version.
    write_stubs::<edited::Review>(package.folder.path());
    for line in [
        "Applying the functions",
        "Checking that",
        "Switching the entry",
        "Migrating",
        "Applying the checked code",
    ] {
        phase(line);
    }

    let dev = package.start();
    approve(&url);
    dev.line_with(&["published in/one again"]);
}

#[test]
fn the_http_api_takes_a_token_and_nothing_outlives_a_killed_dev() {
    let package = Package::new("");
    fs::write(package.path("jointlambda.toml"), "").unwrap();
    write_stubs::<Desk>(package.folder.path());
    let dev = package.start();

    let token = package.cli("token order --allow start").ok();
    let header = format!("authorization: Bearer {}\r\n", token.trim());
    let url = format!("{}/v1/order/runs/one", dev.url_after("HTTP API of").trim_end_matches('/'));
    let response = request(&url, "PUT", &header, "\"one\"");
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");

    let ui = dev.url_after("web UI");
    let all = processes::with_descendants(dev.process.id());
    assert!(processes::kill(dev.process.id()));
    eventually_blocking("all processes to end", || !all.iter().any(|&pid| processes::is_alive(pid)));

    let address = ui.trim_start_matches("http://").split('/').next().unwrap();
    eventually_blocking("the port to be free", || TcpListener::bind(address).is_ok());
}

#[test]
fn an_invocation_on_aws_waits_while_all_processes_of_its_function_are_busy() {
    let mut python = Command::new(target_folder().join("cloud/python/bin/python"));
    ended(python.arg("-B").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/check-process-limit.py"))).ok();
}

#[test]
fn what_is_missing_is_said_before_anything_is_compiled() {
    let package = Package::new("");
    package.tool("dev down ALI").fails_with("start `cargo jointlambda dev`");

    let busy = package.real_cloud.local_addr().unwrap().port();
    package.tool(&format!("dev --port {busy}")).fails_with("choose another `--port`");

    // This `python3` hides that of the machine.
    std::os::unix::fs::symlink("/bin/false", package.path("python3")).unwrap();
    let path = format!("{}:{}", package.folder.path().display(), env::var("PATH").unwrap());
    let mut without_python = package.command(&tool(), "dev --port 0");
    ended(without_python.env("PATH", path).env_remove("JOINTLAMBDA_DEV_PYTHON"))
        .fails_with("needs `python3`");
    assert!(!package.path("target/debug").exists());
}

/// A package whose settings and whose user's environment lead to a real cloud.
struct Package {
    folder: TempDir,
    /// Stands for that cloud. Nothing may connect to it.
    real_cloud: TcpListener,
}

/// A running `dev`, and the file with all that it has printed.
struct Dev {
    process: Child,
    printed: PathBuf,
}

impl Package {
    fn new(clouds: &str) -> Self {
        let package = Package {
            folder: tempfile::tempdir().unwrap(),
            real_cloud: TcpListener::bind("127.0.0.1:0").unwrap(),
        };
        package.real_cloud.set_nonblocking(true).unwrap();

        let section = |(cloud, table)| {
            format!(
                "[clouds.{cloud}]\ntable = '{table}'\nbucket = 'objects'\nendpoint = '{}'\n",
                package.real_url()
            )
        };
        let real = [("AWS", "rows"), ("ALI", "desk/rows")].map(section).concat();
        fs::write(
            package.path("jointlambda.toml"),
            format!("{UPLOADS}{}", if clouds.is_empty() { &real } else { clouds }),
        )
        .unwrap();
        fs::write(package.path("Cargo.toml"), STUB_MANIFEST).unwrap();
        write_stubs::<first::Review>(package.folder.path());
        package
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    fn real_url(&self) -> String {
        format!("http://{}", self.real_cloud.local_addr().unwrap())
    }

    fn command(&self, program: &Path, line: &str) -> Command {
        let mut command = Command::new(program);
        command
            .args(line.split_whitespace())
            .current_dir(&self.folder)
            .env("CARGO_TARGET_DIR", self.path("target"));
        command
            .env("JOINTLAMBDA_DEV_PYTHON", target_folder().join("cloud/python/bin/python"))
            .env_remove("RUST_LOG");
        // The CLI of this package only starts a binary that is elsewhere.
        command.env("JOINTLAMBDA_DEV", self.path("target/jointlambda-dev/desk"));

        let endpoints = [
            "AWS_ENDPOINT_URL",
            "AWS_ENDPOINT_URL_DYNAMODB",
            "ALIBABA_CLOUD_FC_ENDPOINT",
            "http_proxy",
            "HTTP_PROXY",
        ];
        let secrets =
            ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_PROFILE", "ALIBABA_CLOUD_SECURITY_TOKEN"];
        command.envs(endpoints.map(|name| (name, self.real_url()))).envs(secrets.map(|name| (name, "real")));
        command
    }

    fn tool(&self, line: &str) -> Ended {
        ended(&mut self.command(&tool(), line))
    }

    fn cli(&self, line: &str) -> Ended {
        ended(self.command(&self.path("target/debug/desk"), line).args(["--target", "emulators"]))
    }

    /// The key of the run that an upload has started.
    fn key_of(&self, object: &str) -> String {
        let listed = self.cli(&format!("list --tag object={object}")).ok();
        listed
            .split_whitespace()
            .find(|word| word.starts_with("s3-") || word.starts_with("oss-"))
            .expect(&listed)
            .to_owned()
    }

    fn start(&self) -> Dev {
        let dev = self.spawn();
        dev.line_with(&["Ready after"]);
        dev
    }

    fn spawn(&self) -> Dev {
        self.spawn_with("")
    }

    fn spawn_with(&self, flags: &str) -> Dev {
        let printed = self.path("printed");
        fs::write(&printed, "").unwrap();
        let file = fs::File::options().append(true).open(&printed).unwrap();
        let mut command = self.command(&tool(), &format!("dev --port 0 {flags}"));
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file).process_group(0);

        Dev { process: command.spawn().unwrap(), printed }
    }
}

impl Dev {
    /// Waits for a line with all these parts.
    #[track_caller]
    fn line_with(&self, parts: &[&str]) -> String {
        eventually_blocking(&format!("a line with {parts:?}"), || {
            let has_ended = !processes::is_alive(self.process.id());
            let printed = fs::read_to_string(&self.printed).unwrap();
            let found = printed.lines().find(|line| parts.iter().all(|part| line.contains(part)));
            assert!(found.is_some() || !has_ended, "`dev` has ended without {parts:?}");
            found.map(str::to_owned)
        })
    }

    #[track_caller]
    fn url_after(&self, text: &str) -> String {
        let line = self.line_with(&[text]);
        line.split_whitespace().find(|word| word.starts_with("http://127.0.0.1:")).expect(&line).to_owned()
    }

    /// From now on, only new lines count.
    fn forget_lines(&self) {
        fs::write(&self.printed, "").unwrap();
    }

    /// Presses Ctrl-C.
    fn interrupt(mut self) {
        assert!(processes::signal_group(self.process.id(), Signal::INT));
        assert!(self.process.wait().unwrap().success());
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            processes::signal_group(self.process.id(), Signal::INT);
            _ = self.process.wait();
        }
        println!("{}", fs::read_to_string(&self.printed).unwrap_or_default());
    }
}

fn ended(command: &mut Command) -> Ended {
    let (code, stdout, stderr) = output(command);
    Ended { code, said: stdout + &stderr }
}

/// Sends a request with more header lines, and returns the whole response.
fn request(url: &str, method: &str, headers: &str, body: &str) -> String {
    let (host, path) = url.trim_start_matches("http://").split_once('/').unwrap();
    let mut stream = TcpStream::connect(host).unwrap();
    let head = format!(
        "host: {host}\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: {}",
        body.len()
    );
    stream
        .write_all(format!("{method} /{path} HTTP/1.1\r\n{head}\r\n{headers}\r\n{body}").as_bytes())
        .unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn approve(url: &str) {
    let response = request(url, "POST", "", "true");
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

/// A page of the web UI, as a browser gets it that has opened the URL with the token.
fn page_of(ui: &str, path: &str) -> String {
    let (origin, token) = ui.split_once("/?token=").unwrap();
    let cookie = format!("cookie: jointlambda-{}={token}\r\n", origin.rsplit(':').next().unwrap());
    request(&format!("{origin}{path}"), "GET", &cookie, "")
}
