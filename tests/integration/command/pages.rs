//! The HTML pages that the command writes and serves. `tests/browser` tests them in a browser.

use std::{fs, io::Read as _, net::TcpStream};

use super::*;

/// The cells of a row of the bill.
fn billed(page: &str, what: &str) -> String {
    let line =
        page.split(&format!("<td>{what}</td>")).nth(1).unwrap_or_else(|| panic!("no {what} in {page}"));
    line.split("</tr>").next().expect("it ends").to_owned()
}

#[test]
fn a_page_is_written_of_a_run_that_ends_and_of_one_that_has_ended() {
    let directory = tempfile::tempdir().unwrap();
    let (store, file) = (directory.path().join("runs"), directory.path().join("run.html"));
    let (input, name) = (pages(3, 5), file.to_str().unwrap());
    let ran = run(WORD_COUNT, &[stored(&store, "k", &input), vec!["--html", name]].concat());
    assert!(ran.code == Some(0) && ran.stdout.contains("\"longest\""), "{ran:?}");
    let ended = fs::read_to_string(&file).unwrap();
    assert!(ended.contains("Counted by embedded clouds") && ended.contains("word_count.rs:"), "{ended}");
    let args = ["trace", "k", "--store", store.to_str().unwrap(), "--html", name];
    let traced = run(WORD_COUNT, &args);
    assert_eq!((traced.code, &*traced.stdout), (Some(0), ""), "{traced:?}");
    let traced = fs::read_to_string(&file).unwrap();
    assert!(traced.contains("Estimated from the run's state"), "{traced}");
    assert_eq!(billed(&traced, "invocations"), billed(&ended, "invocations"));
}

#[test]
fn a_page_that_cannot_be_written_is_told_before_the_run() {
    let directory = tempfile::tempdir().unwrap();
    let (store, input) = (directory.path().join("runs"), pages(1, 0));
    let file = directory.path().join("none/run.html");
    let refused =
        run(WORD_COUNT, &[stored(&store, "k", &input), vec!["--html", file.to_str().unwrap()]].concat());
    assert!(refused.code != Some(0) && refused.stdout.is_empty(), "{refused:?}");
    assert!(refused.stderr.starts_with("error: failed to write "), "{refused:?}");
    assert!(!store.exists(), "nothing was run");
}

/// A running `ui`, and a browser that has opened its address.
pub(crate) struct Served {
    child: Child,
    host: String,
    cookie: String,
}

impl Served {
    pub(crate) fn by(program: &str, store: &str) -> Self {
        let mut child = spawn(command(program).args(["ui", "--store", store, "--port", "0"]));
        let mut address = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut address).unwrap();
        let (host, path) =
            address.trim().strip_prefix("http://").and_then(|rest| rest.split_once('/')).unwrap();
        let mut served = Served { child, host: host.to_owned(), cookie: String::new() };
        assert!(served.get("").starts_with("HTTP/1.1 401 "));
        let first = served.get(path);
        let cookie = first.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
        served.cookie = cookie.split(';').next().unwrap().to_owned();
        served
    }

    pub(crate) fn get(&self, path: &str) -> String {
        let (Served { host, cookie, .. }, mut answer) = (self, String::new());
        let mut stream = TcpStream::connect(host).unwrap();
        write!(
            stream,
            "GET /{path} HTTP/1.1\r\nHost: {host}\r\nCookie: {cookie}\r\nConnection: close\r\n\r\n"
        )
        .unwrap();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

#[test]
fn the_runs_are_served_to_who_has_the_address() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    assert_eq!(run(WORD_COUNT, &stored(&store, "monday", &pages(1, 0))).code, Some(0));
    let served = Served::by(WORD_COUNT, store.to_str().unwrap());
    let list = served.get("");
    assert!(list.starts_with("HTTP/1.1 200 ") && list.contains(">monday</a>"), "{list}");
    let run_page = served.get("run?key=monday");
    assert!(run_page.contains(">returned</span>") && !run_page.contains("several"), "{run_page}");
    let missing = run(WORD_COUNT, &["ui", "--store", directory.path().to_str().unwrap()]);
    assert!(missing.error().contains("there are no runs in"), "{missing:?}");
}
