//! A lock file that is stale, damaged or saved in another way.

use jointlambda::runs::UpgradeMode;
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    everyday::{ORDER, first, new_variable, step_after},
    released,
    world::{World, check, lock_of},
};

#[test]
fn each_fault_of_the_file_is_one_line_and_moves_nothing() {
    let [old, new] = released!(first, step_after);
    let text = lock_of(new).to_string();
    for (text, expected) in [
        (String::new(), "run `lock`"),
        (lock_of(old).to_string(), "run `lock`"),
        (text.replacen("[[definition]]", "<<<<<<< HEAD\n[[definition]]", 1), "damaged: line 7"),
        (text.replacen("[\"total\", 1]", "[\"total\", 0]", 1), "was changed"),
        (text.replace("format = 1", "format = 2\nnew = 1"), "a later release"),
        (text.replace("\"run\"", "\"other\""), "the workflow `other`"),
    ] {
        let (new, error) = (new.with_lock(&text), check(new.with_lock(&text)));
        assert!(error.contains(expected) && error.lines().count() == 1, "{error}");
        World::run(&[old, new], async |world| {
            world.start(0, ORDER).await;
            assert_eq!(
                world.clients[1].upgrade_all(UpgradeMode::Move, |_, _| {}).await.unwrap_err().to_string(),
                error
            );
        });
    }
}

#[test]
fn a_file_that_is_cut_off_at_any_line_fails_the_check() {
    let [_, new] = released!(first, step_after);
    let text = lock_of(new).to_string();
    for (end, _) in text.trim_end().match_indices('\n') {
        assert_ne!(check(new.with_lock(&text[..end])), "", "{}", &text[..end]);
    }
}

#[test]
fn line_ends_and_a_byte_order_mark_change_nothing() {
    let [_, new] = released!(first, step_after);
    assert_eq!(
        check(new.with_lock(&format!("\u{feff}{}", lock_of(new).to_string().replace('\n', "\r\n")))),
        ""
    );
}

crate::upgrade::version!(unformatted {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> (u64, String) {
        (cents+1, { note("two
lines").await; String::new() })
    }
});

crate::upgrade::version!(formatted_with_a_log_line {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> (u64, String) {
        println!("begun");
        (cents + 1, { note("two
lines").await; String::new() })
    }
});

#[test]
fn a_formatter_and_other_line_ends_in_a_string_keep_the_definition() {
    let [old, new] = released!(unformatted, formatted_with_a_log_line);
    assert_eq!(old.definition.hash, new.definition.hash);
    assert_eq!(check(new.with_lock(&lock_of(new).to_string().replace('\n', "\r\n"))), "");
}

crate::upgrade::version!(arms_on_one_line {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> (u64, ()) {
        (match cents { 0 => 1, other => other + 1 }, note("a").await)
    }
});

crate::upgrade::version!(arms_in_braces {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> (u64, ()) {
        (match cents { 0 => { 1 } other => { other + 1 } }, note("a").await)
    }
});

#[test]
fn the_braces_of_a_formatter_keep_the_definition() {
    let [old, new] = released!(arms_on_one_line, arms_in_braces);
    assert_eq!(old.definition.hash, new.definition.hash);
}

#[test]
fn a_function_for_a_forgotten_definition_is_an_error() {
    let mut file = lock_of(released!(first, new_variable)[1]);
    assert!(file.forget(&file.current.to_string()).is_err());
    file.forget(&file.versions[0].hash.to_string()).unwrap();
    assert!(
        check(AnyWorkflow::of::<new_variable::Run>().with_lock(&file.to_string()))
            .contains("no other definition")
    );
}

crate::upgrade::version!(two_branches {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> u64 {
        join!(async { sleep("1h").await }, async { sleep("2h").await });
        cents
    }
});

crate::upgrade::version!(step_in_the_first_branch {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> u64 {
        join!(async { note("new").await; sleep("1h").await }, async { sleep("2h").await });
        cents
    }
});

#[test]
fn a_new_step_is_skipped_only_by_its_own_branch() {
    let reviews = lock_of(released!(two_branches, step_in_the_first_branch)[1]).review(&[]);
    let skipping: Vec<_> = reviews.iter().filter(|review| !review.notes.is_empty()).collect();
    assert!(matches!(skipping[..], [review] if review.text.contains("1h")), "{reviews:?}");
}
