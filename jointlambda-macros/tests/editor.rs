//! Tests how an editor sees a workflow: asks rust-analyzer as editors do.

#![expect(clippy::disallowed_methods, reason = "the test writes a project, and starts the editor")]

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader, Read, Write},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    thread,
    time::Duration,
};

use serde_json::{Value, json};

/// The workflow that is edited. Each mark is a place for a question about the word after it.
const SOURCE: &str = r#"
#[jointlambda::workflow_mod]
pub mod prices {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");
    const ALI: Cloud = Cloud::aliyun("cn-hangzhou");

    #[workflow(home = /*home*/AWS)]
    pub async fn quote(item: String) -> u64 {
        let price = /*call*/price_of(item).await;
        let parts = fan_out(0../*variable*/price, async |n| /*inner*/doubled(n).await).await;
        parts.len() as u64
    }

    #[function(on = /*on*/AWS)]
    async fn price_of(item: String) -> u64 {
        /*plain*/length(&item)
    }

    #[function(on = ALI, failover = [/*failover*/AWS])]
    async fn doubled(n: u64) -> u64 {
        2 * n
    }

    fn length(text: &str) -> u64 {
        text.len() as u64
    }
}
"#;

/// How long the server may be silent. At first it builds the dependencies of the project.
const SILENCE: Duration = Duration::from_secs(300);

/// A language server. The test talks to it as an editor does.
struct Editor {
    server: Child,
    requests: ChildStdin,
    answers: Receiver<Value>,
    last: u64,
    file: String,
}

impl Editor {
    /// Opens the project, and waits until the server has analysed all of it.
    fn open(project: &Path) -> Self {
        let mut server = Command::new("rust-analyzer")
            .current_dir(project)
            // The dependencies are there, because this package was built with them.
            .env("CARGO_NET_OFFLINE", "true")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("it ran before");
        let requests = server.stdin.take().expect("it is piped");
        let (heard, answers) = channel();
        let mut output = BufReader::new(server.stdout.take().expect("it is piped"));
        thread::spawn(move || {
            while let Some(message) = read(&mut output) {
                _ = heard.send(message);
            }
        });
        let file = format!("file://{}/src/lib.rs", project.display());
        let mut editor = Editor { server, requests, answers, last: 0, file };
        let root = format!("file://{}", project.display());
        editor.ask(
            "initialize",
            json!({
                "processId": null,
                "rootUri": root,
                "workspaceFolders": [{ "uri": root, "name": "edited" }],
                "capabilities": { "experimental": { "serverStatusNotification": true } },
                "initializationOptions": { "checkOnSave": false, "cachePriming": { "enable": false } },
            }),
        );
        editor.tell("initialized", json!({}));
        let document =
            json!({ "uri": editor.file, "languageId": "rust", "version": 1, "text": text(SOURCE) });
        editor.tell("textDocument/didOpen", json!({ "textDocument": document }));
        loop {
            let message = editor.next();
            if message["method"] == "experimental/serverStatus" && message["params"]["quiescent"] == true {
                assert_ne!(message["params"]["health"], "error", "{message}");
                return editor;
            }
        }
    }

    fn send(&mut self, message: &Value) {
        let body = message.to_string();
        write!(self.requests, "Content-Length: {}\r\n\r\n{body}", body.len()).expect("the server lives");
        self.requests.flush().expect("the server lives");
    }

    fn tell(&mut self, method: &str, params: Value) {
        self.send(&json!({ "jsonrpc": "2.0", "method": method, "params": params }));
    }

    fn ask(&mut self, method: &str, params: Value) -> Value {
        self.last += 1;
        let id = self.last;
        self.send(&json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params }));
        loop {
            let message = self.next();
            if message["id"] == id && message.get("method").is_none() {
                assert!(message.get("error").is_none(), "{method}: {message}");
                return message["result"].clone();
            }
        }
    }

    /// The next message. The server's own questions get an empty answer.
    fn next(&mut self) -> Value {
        let message = self.answers.recv_timeout(SILENCE).expect("the server says something");
        if message.get("method").is_some() && message.get("id").is_some() {
            self.send(&json!({ "jsonrpc": "2.0", "id": message["id"], "result": null }));
        }
        message
    }

    /// The lines that "go to definition" leads to, from the word after a mark.
    fn definitions(&mut self, mark: &str) -> BTreeSet<u64> {
        let at = json!({ "textDocument": { "uri": self.file }, "position": position(mark) });
        let found = self.ask("textDocument/definition", at);
        let places = found.as_array().cloned().unwrap_or_default();
        let line = |place: &Value| {
            let range =
                if place["range"].is_null() { &place["targetSelectionRange"] } else { &place["range"] };
            range["start"]["line"].as_u64().expect("a place has a line")
        };
        assert_eq!(places.len(), places.iter().map(line).collect::<BTreeSet<_>>().len(), "{mark}: {found}");
        places.iter().map(line).collect()
    }

    /// The source after "rename" on the word after a mark.
    fn renamed(&mut self, mark: &str, name: &str) -> String {
        let at = json!({ "textDocument": { "uri": self.file }, "position": position(mark), "newName": name });
        let answer = self.ask("textDocument/rename", at);
        let edits =
            answer["documentChanges"][0]["edits"].as_array().unwrap_or_else(|| panic!("{mark}: {answer}"));
        let mut lines: Vec<String> = text(SOURCE).split('\n').map(str::to_owned).collect();
        let place = |edit: &Value| {
            let number =
                |end: &str, part: &str| edit["range"][end][part].as_u64().expect("a number") as usize;
            (number("start", "line"), number("start", "character"), number("end", "character"))
        };
        // From the end, so that the places of the other edits stay valid.
        for (line, from, to) in edits.iter().map(place).collect::<BTreeSet<_>>().into_iter().rev() {
            lines[line].replace_range(from..to, name);
        }
        lines.join("\n")
    }

    /// What the editor shows when the mouse is over the word after a mark.
    fn hover(&mut self, mark: &str) -> String {
        let at = json!({ "textDocument": { "uri": self.file }, "position": position(mark) });
        self.ask("textDocument/hover", at)["contents"]["value"].as_str().unwrap_or_default().to_owned()
    }
}

impl Drop for Editor {
    fn drop(&mut self) {
        _ = self.server.kill();
        _ = self.server.wait();
    }
}

/// The next message; `None` when the server has ended.
fn read(output: &mut BufReader<ChildStdout>) -> Option<Value> {
    let mut len = 0;
    loop {
        let mut line = String::new();
        output.read_line(&mut line).ok().filter(|&len| len > 0)?;
        match line.trim().split_once(": ") {
            Some(("Content-Length", value)) => len = value.parse().ok()?,
            Some(_) => {}
            None => break,
        }
    }
    let mut body = vec![0; len];
    output.read_exact(&mut body).ok()?;
    serde_json::from_slice(&body).ok()
}

/// The source without its marks.
fn text(source: &str) -> String {
    let mut parts = source.split("/*");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once("*/").expect("a mark ends").1)
}

/// Where a mark stands in the text.
fn position(mark: &str) -> Value {
    let before = text(SOURCE.split(&format!("/*{mark}*/")).next().expect("there is a first part"));
    let line = before.matches('\n').count();
    json!({ "line": line, "character": before.len() - before.rfind('\n').map_or(0, |at| at + 1) })
}

/// The line that declares something.
fn line_of(declaration: &str) -> u64 {
    text(SOURCE).lines().position(|line| line.contains(declaration)).expect("it is declared") as u64
}

/// A package with the workflow in it.
fn project() -> PathBuf {
    let project = Path::new(env!("CARGO_TARGET_TMPDIR")).join("edited");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is around this package");
    fs::create_dir_all(project.join("src")).unwrap();
    let manifest = format!(
        "[package]\nname = \"edited\"\nedition = \"2024\"\n[workspace]\n[dependencies]\n\
         jointlambda = {{ path = {root:?}, default-features = false }}\n"
    );
    fs::write(project.join("Cargo.toml"), manifest).unwrap();
    fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock")).unwrap();
    fs::write(project.join("src/lib.rs"), text(SOURCE)).unwrap();
    project
}

#[test]
fn an_editor_finds_renames_and_explains_each_name_as_in_plain_rust() {
    let version = Command::new("rust-analyzer").arg("--version").output();
    assert!(
        version.is_ok_and(|output| output.status.success()),
        "run `rustup component add rust-analyzer rust-src`"
    );
    let mut editor = Editor::open(&project());
    let expected = [
        ("call", "async fn price_of"),
        ("inner", "async fn doubled"),
        ("variable", "let price ="),
        ("plain", "fn length"),
        ("home", "const AWS"),
        ("on", "const AWS"),
        ("failover", "const AWS"),
    ];
    let found = expected.map(|(mark, _)| (mark, editor.definitions(mark)));
    assert_eq!(found, expected.map(|(mark, declaration)| (mark, BTreeSet::from([line_of(declaration)]))));

    for mark in ["home", "on", "failover"] {
        assert_eq!(editor.renamed(mark, "EAST"), text(SOURCE).replace("AWS", "EAST"), "{mark}");
    }
    assert_eq!(editor.renamed("call", "cost_of"), text(SOURCE).replace("price_of", "cost_of"));

    for (mark, declaration) in
        [("call", "async fn price_of(item: String) -> u64"), ("variable", "price: u64")]
    {
        let shown = editor.hover(mark);
        assert!(shown.contains(declaration) && !shown.contains("__"), "{mark}: {shown}");
    }
}
