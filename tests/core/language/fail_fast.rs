//! The first `Err` stops a fan-out at any width, and with `at_most`.

use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod files {
    use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[derive(Clone, Copy, Debug, Serialize, Deserialize)]
    pub(crate) enum Form {
        JoinAll,
        FanOut,
        AtMost(usize),
        AtMostFirst(usize),
    }

    /// What goes wrong with one file.
    #[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
    pub(crate) enum Flaw {
        /// Its check returns an `Err` of this length.
        Refused(usize),
        /// Its branch returns an `Err` before any call.
        Invalid,
        Panics,
    }

    #[workflow]
    pub(crate) async fn tidy(form: Form, count: u32, flawed: u32, flaw: Flaw) -> Result<usize, String> {
        let files = (0..count).map(|file| (file, (file == flawed).then_some(flaw)));
        let deleted = match form {
            Form::JoinAll => try_join_all(files.map(remove)).await,
            Form::FanOut => try_fan_out(files, async |file| remove(file).await).fail_fast().await,
            Form::AtMost(n) => {
                try_fan_out(files, async |file| remove(file).await).fail_fast().at_most(n).await
            }
            Form::AtMostFirst(n) => {
                try_fan_out(files, async |file| remove(file).await).at_most(n).fail_fast().await
            }
        };

        // A branch that has not stopped has time to show.
        sleep("3h").await;
        Ok(deleted?.len())
    }

    async fn remove((file, flaw): (u32, Option<Flaw>)) -> Result<(), String> {
        if flaw == Some(Flaw::Invalid) {
            return Err("invalid".to_owned());
        }
        check(file, flaw).await?;
        sleep("1h").await;
        delete(file).await;
        Ok(())
    }

    /// The first file takes an hour, and the others pass it. Every seventh is skipped without a call.
    #[workflow]
    pub(crate) async fn straggler(at_once: usize, count: u32, flawed: u32) -> Result<usize, String> {
        let checked = try_fan_out(0..count, async |file| {
            if file % 7 != 6 {
                sleep(if file == 0 { "1h" } else { "1s" }).await;
                check(file, (file == flawed).then_some(Flaw::Refused(1))).await?;
            }
            Ok::<_, String>(())
        })
        .at_most(at_once)
        .fail_fast()
        .await?;
        Ok(checked.len())
    }

    #[workflow]
    pub(crate) async fn upload(count: u32, flawed: u32) -> Result<Vec<u32>, String> {
        let sizes = stream::iter(0..count).map(size).buffered(3).collect::<Vec<_>>().await;
        let mut sizes: Vec<_> =
            stream::iter(&sizes).map(|file| size(*file)).buffer_unordered(4).collect().await;
        sizes.sort_unstable();

        let flaw = |file| (file == flawed).then_some(Flaw::Refused(1));
        let checks = sizes.iter().map(|&file| (file, flaw(file))).collect::<Vec<_>>();
        stream::iter(checks)
            .map(|(file, flaw)| check(file, flaw))
            .buffer_unordered(1)
            .try_collect::<()>()
            .await?;
        Ok(sizes)
    }

    #[function(retry(attempts = 1))]
    async fn check(_file: u32, flaw: Option<Flaw>) -> Result<(), String> {
        match flaw {
            Some(Flaw::Refused(length)) => Err("x".repeat(length)),
            Some(Flaw::Panics) => std::panic::resume_unwind(Box::new("it is broken")),
            _ => Ok(()),
        }
    }

    #[function]
    async fn delete(_file: u32) {}

    #[function]
    async fn size(file: u32) -> u32 {
        file
    }
}

use files::{Flaw, Form, Straggler, Tidy, Upload};

const NONE: u32 = u32::MAX;

fn count_calls(function: &str) -> usize {
    calls().iter().filter(|call| call.to_string().starts_with(function)).count()
}

#[test]
fn no_file_is_deleted_after_an_err_at_any_width() {
    // `futures` changes its way at 31, a row of DynamoDB is full at 55 and any row at 129, and relays begin at 257.
    for count in [30, 31, 128, 129, 257] {
        for (form, flawed) in [(Form::JoinAll, count - 1), (Form::FanOut, 0)] {
            let input = (form, count, flawed, Flaw::Refused(1));
            assert_eq!(Conditions::default().plain::<Tidy>(input), Err("x".to_owned()));
            assert_eq!(count_calls("delete"), 0, "{input:?}");

            assert_eq!(Conditions::default().run::<Tidy>(input).unwrap(), Err("x".to_owned()));
            assert_eq!(count_calls("delete"), 0, "{input:?}");
        }
    }
}

#[test]
fn all_files_are_deleted_without_an_err() {
    for form in [Form::JoinAll, Form::AtMost(40), Form::AtMostFirst(200)] {
        let ended = Conditions::default().same_calls().run::<Tidy>((form, 129, NONE, Flaw::Invalid));
        assert_eq!((ended.unwrap(), count_calls("delete")), (Ok(129), 129));
    }
}

#[test]
fn a_large_err_stops_the_others_too() {
    let ended = Conditions::default().run::<Tidy>((Form::FanOut, 129, 7, Flaw::Refused(400_000)));
    assert_eq!((ended.unwrap().unwrap_err().len(), count_calls("delete")), (400_000, 0));
}

#[test]
fn a_failure_stops_the_others_and_fails_the_run() {
    for form in [Form::FanOut, Form::AtMost(4)] {
        let failed = Conditions::default().run::<Tidy>((form, 129, 1, Flaw::Panics)).unwrap_err();
        assert!(failed.to_string().contains("it is broken"), "{failed}");
        assert_eq!(count_calls("delete"), 0);
    }
}

#[test]
fn no_branch_starts_after_an_err() {
    for form in [Form::AtMost(4), Form::AtMostFirst(4)] {
        let ended = Conditions::default().run::<Tidy>((form, 100, 3, Flaw::Refused(1)));
        assert_eq!(ended.unwrap(), Err("x".to_owned()));
        assert!(count_calls("check") <= 4 && count_calls("delete") == 0, "{:?}", calls());
    }
}

#[test]
fn an_err_before_any_call_comes_in_its_turn() {
    for (form, count, flawed, deleted) in
        [(Form::AtMost(1), 9, 5, 5), (Form::FanOut, 9, 0, 0), (Form::JoinAll, 200, 0, 0)]
    {
        let ended = Conditions::default().same_calls().run::<Tidy>((form, count, flawed, Flaw::Invalid));
        assert_eq!(ended.unwrap(), Err("invalid".to_owned()));
        assert_eq!((count_calls("check"), count_calls("delete")), (deleted, deleted), "{form:?}");
    }
}

#[test]
fn branches_start_in_order_while_one_is_slow() {
    for (count, flawed) in [(54, 21), (55, 21), (55, 40), (129, 128), (400, 301), (400, NONE)] {
        let ended = Conditions::default().same_calls().run::<Straggler>((2, count, flawed));
        assert_eq!(ended.unwrap(), if flawed == NONE { Ok(400) } else { Err("x".to_owned()) });
    }
    assert_eq!(Conditions::default().same_calls().run::<Straggler>((150, 400, NONE)).unwrap(), Ok(400));
}

#[test]
fn an_err_before_any_call_reaches_a_relay() {
    let ended = Conditions::default().run::<Tidy>((Form::AtMost(400), 400, 349, Flaw::Invalid));
    assert_eq!((ended.unwrap(), count_calls("delete")), (Err("invalid".to_owned()), 0));
}

#[test]
fn no_fault_deletes_a_file_or_loses_the_err() {
    for (form, count) in [(Form::AtMost(2), 5), (Form::FanOut, 129)] {
        Conditions::default().sample(60).every_fault::<Tidy>((form, count, 1, Flaw::Refused(1)), |ended| {
            assert_eq!((ended.unwrap(), count_calls("delete")), (Err("x".to_owned()), 0));
        });
    }
}

#[test]
fn no_fault_skips_a_branch() {
    Conditions::default().sample(40).every_fault::<Straggler>((3, 60, NONE), |ended| {
        assert_eq!((ended.unwrap(), count_calls("check")), (Ok(60), 52));
    });
}

#[test]
fn buffered_streams_are_fan_outs() {
    let conditions = Conditions::default().same_calls();
    assert_eq!(conditions.run::<Upload>((6, NONE)).unwrap(), Ok(vec![0, 1, 2, 3, 4, 5]));

    assert_eq!(conditions.run::<Upload>((100, 2)).unwrap(), Err("x".to_owned()));
    assert_eq!(count_calls("check"), 3);
}
