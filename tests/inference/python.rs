//! Question answering with its last step in Python. `cargo xtask` sets the interpreter and the path of the module.

use std::{
    fs,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use jointlambda::{Embedded, runs::InstanceState};
use jointlambda_test_support::{
    eventually,
    postgres::{Disk, Postgres},
    program::{Program, is_running},
};
use question_answering::{
    Answer, Request,
    python::{QuestionAnswering, document_sort},
};
use tempfile::TempDir;

use crate::{asking, deployed::on_clouds, questions::FACTS};

const DIRECT: &str = "import dataclasses, json, sys, reader
print(json.dumps([reader.answer(**one) for one in json.load(sys.stdin)], default=dataclasses.asdict))";

/// The answers of the same module, without jointlambda.
async fn direct(request: Request) -> Vec<Answer> {
    let mut python = Command::new(std::env::var_os("JOINTLAMBDA_PYTHON").unwrap());
    let mut python =
        python.args(["-c", DIRECT]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let readings = serde_json::to_vec(&document_sort(request).await.unwrap()).unwrap();
    python.stdin.take().unwrap().write_all(&readings).unwrap();
    serde_json::from_slice(&python.wait_with_output().unwrap().stdout).unwrap()
}

/// The layout of an image: the binaries beside the folder `python`.
fn image() -> TempDir {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    for name in ["qa-aws", "qa-aliyun", "qa-server"] {
        fs::hard_link(env!("CARGO_BIN_EXE_qa-python"), folder.path().join(name)).unwrap();
    }
    let python = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/question-answering/python");
    std::os::unix::fs::symlink(python, folder.path().join("python")).unwrap();
    folder
}

fn children_of(parent: u32) -> Vec<u32> {
    let listed = Command::new("pgrep").args(["-P", &parent.to_string()]).output().unwrap().stdout;
    String::from_utf8(listed).unwrap().lines().map(|pid| pid.parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_equal_those_of_python_alone_also_when_a_worker_is_killed() {
    let facts: Vec<_> = FACTS.iter().step_by(3).collect();
    let request = asking(&facts.iter().map(|fact| fact.0).chain(["Zxqv wrblt?"]).collect::<Vec<_>>());
    let expected = direct(request.clone()).await;
    let is_right = |(fact, answer): &(&&(_, &str, _), &Answer)| {
        let answer = &*answer.found.as_ref().unwrap().answer;
        answer.contains(fact.1) || fact.1.contains(answer)
    };
    assert!(facts.iter().zip(&expected).filter(is_right).count() >= facts.len() * 2 / 3, "{expected:#?}");
    let clouds = Embedded::<QuestionAnswering>::in_memory();
    assert_eq!(clouds.run("key", request.clone()).await.unwrap().unwrap(), expected);

    let (server, image) = (Postgres::start(Disk::IsQuick), image());
    let worker = || {
        let mut worker = Command::new(image.path().join("qa-server"));
        worker.args(["--unsafe-database", "--database", &server.address(), "--lease", "2s"]);
        Program::spawn(worker.env_remove("PYTHONPATH"))
    };
    let mut first = worker();
    let settings = format!("clouds.AWS.database = '{}'\nclouds.ALI.same_as = 'AWS'", server.address());
    let client = jointlambda::client::<QuestionAnswering>(&settings).unwrap();
    let run = eventually("the tables", async || client.start("key", request.clone()).await).await;
    let children = children_of(first.id());
    assert!(!children.is_empty(), "the worker has imported the module");
    eventually("a call of the model", async || {
        let steps = client.report(&run).await.unwrap().instances;
        steps
            .iter()
            .any(|step| step.node == "answer" && !matches!(step.state, InstanceState::Committed { .. }))
    })
    .await;
    first.kill();
    eventually("its processes to end", async || !children.iter().any(|&pid| is_running(pid))).await;
    let _second = worker();
    assert_eq!(client.result(&run).await.unwrap().unwrap(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_layout_of_the_image_runs_on_both_emulators() {
    let image = image();
    let [aws, aliyun] = ["qa-aws", "qa-aliyun"].map(|name| image.path().join(name).display().to_string());
    on_clouds::<QuestionAnswering, _>([&aws, &aliyun], asking(&["Who wrote The Classic of Tea?"])).await;
}
