//! The workflow as plain Rust, and on embedded clouds.

use clap::Parser;
use jointlambda::{Embedded, Error, Result};

use crate::{
    Answer, Document, Found, QuestionAnswering, QuestionAnsweringFlags, Ranking, Request, answer,
    document_sort, question_answering,
};

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    flags: QuestionAnsweringFlags,
}

fn input_of(flags: &[&str]) -> Result<Request> {
    let command = Command::try_parse_from([&["question-answering"], flags].concat()).map_err(Error::from)?;
    command.flags.try_into()
}

fn asking(questions: &[&str]) -> Request {
    Request { questions: questions.iter().map(|&q| q.to_owned()).collect(), ..input_of(&[]).unwrap() }
}

async fn found(request: Request) -> Vec<Found> {
    let answers = question_answering(request).await.unwrap();
    answers.into_iter().map(|answer| answer.found.unwrap_or_else(|| panic!("{}", answer.question))).collect()
}

#[tokio::test]
async fn answers_with_the_sentence_that_states_the_fact() {
    let answers = found(input_of(&[]).unwrap()).await;
    let facts = ["Karl von Frisch", "September 1928", "2,000 eggs", "At sea a pendulum is useless"];
    assert_eq!(answers.len(), facts.len());
    for (found, fact) in answers.iter().zip(facts) {
        assert!(found.answer.contains(fact), "{found:?}");
    }
}

#[test]
fn reads_documents_as_people_save_them() {
    let folder = tempfile::tempdir().unwrap();
    let read = || input_of(&["--documents", folder.path().to_str().unwrap()]);
    let write = |name, bytes: &[u8]| std::fs::write(folder.path().join(name), bytes).unwrap();
    write("empty.txt", b" \n");
    write("._hidden.txt", b"\0\x05");
    assert!(read().unwrap_err().to_string().starts_with("no documents"));

    std::fs::create_dir(folder.path().join("old")).unwrap();
    write("bom.md", "\u{feff}Café\n".as_bytes());
    write("old/windows.TXT", b"Caf\xe9\r\n");
    write("utf-16.txt", b"\xff\xfeC\0a\0f\0\xe9\0\n\0");
    let expected =
        ["bom", "old/windows", "utf-16"].map(|name| Document { name: name.into(), text: "Café\n".into() });
    assert_eq!(read().unwrap().documents, expected);

    write("binary.txt", b"PK\0\0");
    assert!(read().unwrap_err().to_string().contains("binary.txt is not text"));
}

#[tokio::test]
async fn what_no_document_speaks_of_has_no_answer() {
    let answers = question_answering(asking(&["Zxqv wrblt?"])).await.unwrap();
    assert_eq!(answers, [Answer { question: "Zxqv wrblt?".into(), found: None }]);
}

#[tokio::test]
async fn documents_are_sorted_by_question_and_moved_once() {
    let sorted = document_sort(asking(&["When did Krakatoa explode?", "Which volcano buried Pompeii?"]))
        .await
        .unwrap();
    for ranking in &sorted.questions {
        assert_eq!(sorted.documents[ranking.documents[0]].name, "volcanoes");
        assert!(ranking.documents.len() <= Ranking::READ);
    }
    assert_eq!(sorted.documents.iter().filter(|document| document.name == "volcanoes").count(), 1);
    let moved: usize = sorted.documents.iter().map(|document| document.text.len()).sum();
    assert!(moved < 40_000, "{moved} bytes");
    assert!(answer(sorted).await[0].found.as_ref().unwrap().answer.contains("27 August 1883"));
}

#[tokio::test]
async fn requests_without_words_are_refused() {
    let good = asking(&["Who?", "Who built the Pharos?"]);
    let empty = Document { name: "empty".into(), text: " \n".into() };
    for (request, said) in [
        (Request { questions: Vec::new(), ..good.clone() }, "no questions: ask one or more"),
        (asking(&[""]), "a question without a word to look for: \"\""),
        (asking(&["Who built it?", "?!"]), "a question without a word to look for: \"?!\""),
        (good.clone(), "a question without a word to look for: \"Who?\""),
        (Request { documents: Vec::new(), ..asking(&["Who built it?"]) }, "no documents: give one or more"),
        (Request { documents: vec![empty], ..asking(&["Who built it?"]) }, "document empty has no words"),
    ] {
        assert_eq!(question_answering(request).await.unwrap_err().to_string(), said);
    }
}

#[test]
fn flags_become_the_input() {
    let request = input_of(&["--question", "Who?s knocking", "--question", "When did it rain?"]).unwrap();
    assert_eq!(request.questions, ["Who?s knocking", "When did it rain?"]);
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/data");
    assert_eq!(input_of(&["--documents", directory]).unwrap(), input_of(&[]).unwrap());
    assert!(input_of(&["--documents", "/no/such"]).unwrap_err().to_string().contains("/no/such"));
    assert!(input_of(&["--question", ""]).unwrap_err().to_string().contains("without a word"));
}

#[tokio::test]
async fn the_answers_are_the_same() {
    let request: Request =
        QuestionAnsweringFlags { questions: Vec::new(), documents: None }.try_into().unwrap();
    let clouds = Embedded::<QuestionAnswering>::in_memory();
    let distributed = clouds.run("key", request.clone()).await.unwrap();
    let plain = question_answering(request).await;
    assert_eq!(distributed, plain);
    assert_eq!(plain.unwrap().len(), 4);
}
