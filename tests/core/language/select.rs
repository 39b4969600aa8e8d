//! `select!`, ours and tokio's.

use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod arms {
    use jointlambda::prelude::*;
    use jointlambda::select;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn arms(n: u64) -> Result<String> {
        let first = select! {
            Some(even) = halve(n) => format!("half {even}"),
            () = sleep("1h"), if n != 1 => format!("slept {}", note(n).await),
            () = sleep("2h"), if n > 1 => return Err(Error::new("the later sleep")),
            else => "none".to_owned(),
        };
        let second = tokio::select! {
            biased;
            () = sleep("1 day") => 0,
            sum = async { sleep("1h").await; if n == 3 { return 30; } note(n).await + 1 } => sum,
        };
        Ok(format!("{first}, {second}"))
    }

    #[function]
    async fn halve(n: u64) -> Option<u64> {
        n.is_multiple_of(2).then_some(n / 2)
    }

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn patterns_conditions_and_else_choose_the_arm() {
    for (n, expected) in [(4, "half 2, 5"), (3, "slept 3, 30"), (1, "none, 2")] {
        let conditions = Conditions::default().same_calls();
        conditions.every_fault::<arms::Arms>(n, |ended| assert_eq!(ended.unwrap().unwrap(), expected));
    }
}

#[jointlambda::workflow_mod]
mod reminds {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn reminds() -> (Option<u64>, u64) {
        let (ticket, mut answer) = callback::<u64>();
        ask(ticket).await;
        let (mut got, mut turns) = (None, 0);
        while turns < 3 {
            jointlambda::select! {
                number = &mut answer => { assert!(got.replace(number).is_none(), "an answer is read once"); }
                () = sleep("2h") => turns = note(turns + 1).await,
            }
        }
        if got.is_none() {
            got = answer.within("2h").await.ok();
        }
        (got, turns)
    }

    #[function]
    async fn ask(_ticket: Ticket) {}

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn an_answer_that_loses_is_awaited_again_and_read_once() {
    for (after, got) in [("0s", Some(7)), ("3h", Some(7)), ("7h", Some(7)), ("9h", None)] {
        let conditions = Conditions::default().answer(after, 7_u64).same_calls();
        assert_eq!(conditions.run::<reminds::Reminds>(()).unwrap(), (got, 3), "{after}");
    }
    let conditions = Conditions::default().answer("3h", 7_u64).same_calls();
    conditions.every_fault::<reminds::Reminds>((), |ended| assert_eq!(ended.unwrap(), (Some(7), 3)));
}

#[jointlambda::workflow_mod]
mod early {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn early() -> u64 {
        let (ticket, mut stop) = callback::<()>();
        ask(ticket).await;
        sleep("1h").await;
        jointlambda::select! {
            () = &mut stop => 0,
            charged = note(1) => charged,
        }
    }

    #[function]
    async fn ask(_ticket: Ticket) {}

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn an_answer_that_is_there_wins_before_a_later_arm_begins() {
    Conditions::default().answer("1m", ()).every_fault::<early::Early>((), |ended| {
        assert_eq!(ended.unwrap(), 0);
        assert_eq!(calls(), ["ask(<ticket>)"]);
    });
}

#[jointlambda::workflow_mod]
mod broken {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn broken() {
        jointlambda::select! {
            () = panics() => (),
            () = sleep("1 day") => (),
        }
    }

    #[function]
    async fn panics() {
        panic!("on purpose")
    }
}

#[test]
fn an_arm_that_panics_fails_the_run_as_in_the_direct_call() {
    assert!(jointlambda_testing::run::<broken::Broken>(()).unwrap_err().to_string().contains("on purpose"));
}

#[jointlambda::workflow_mod]
mod joined {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn joined() -> (u64, (), ()) {
        let (ticket, answer) = callback::<u64>();
        join!(answer, ask(ticket), sleep("1h"))
    }

    #[function]
    async fn ask(_ticket: Ticket) {}
}

#[test]
fn a_wait_is_a_branch_of_join() {
    let conditions = Conditions::default().answer("2h", 7_u64).same_calls();
    assert_eq!(conditions.run::<joined::Joined>(()).unwrap(), (7, (), ()));
}
