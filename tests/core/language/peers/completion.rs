//! When a group of calls is complete: after all calls, after enough successes, or after too many failures.

use jointlambda::prelude::*;
use jointlambda_testing::Conditions;

mod groups {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Tries all calls at the same time, and sleeps. Returns how many succeeded and how many failed.
        #[workflow]
        pub(crate) async fn count(goods: Vec<bool>) -> (usize, usize) {
            let tried = fan_out(goods, async |is_good| attempt(is_good).await).await;
            sleep("1m").await;
            let good = tried.iter().filter(|tried| tried.is_ok()).count();
            (good, tried.len() - good)
        }

        #[function]
        async fn attempt(is_good: bool) -> Result<()> {
            if is_good { Ok(()) } else { Err(Error::new("it is not good")) }
        }
    }
}

#[test]
fn all_calls_end_and_their_errs_are_counted() {
    let cases: [(&[bool], _); 4] = [
        (&[true, false, true], (2, 1)),
        (&[false, false, false], (0, 3)),
        (&[false, true, true, true], (3, 1)),
        (&[], (0, 0)),
    ];
    for (goods, expected) in cases {
        assert_eq!(Conditions::default().run::<groups::Count>(goods.to_vec()).unwrap(), expected);
        assert_eq!(Conditions::default().plain::<groups::Count>(goods.to_vec()), expected);
    }
}

mod series {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Tries one call after another, until `wanted` have succeeded or more than `tolerated` have failed.
        /// Returns how many succeeded and how many failed.
        #[workflow]
        pub(crate) async fn stop(goods: Vec<bool>, wanted: usize, tolerated: usize) -> (usize, usize) {
            let (mut good, mut bad) = (0, 0);
            for is_good in goods {
                match attempt(is_good).await {
                    Ok(()) => good += 1,
                    Err(_) => bad += 1,
                }
                if good == wanted || bad > tolerated {
                    break;
                }
            }
            (good, bad)
        }

        #[function]
        async fn attempt(is_good: bool) -> Result<()> {
            if is_good { Ok(()) } else { Err(Error::new("it is not good")) }
        }
    }
}

#[test]
fn a_loop_stops_with_enough_calls_or_too_many_errs() {
    let cases: [(&[bool], _, _, _); 5] = [
        (&[true, false, true], 3, 0, (1, 1)),
        (&[false, false, true], 3, 1, (0, 2)),
        // The tolerated failures are a quarter of four.
        (&[false, false, true, true], 4, 1, (0, 2)),
        (&[false, false, true, true], 3, 1, (0, 2)),
        (&[true, true, true, true], 2, 4, (2, 0)),
    ];
    for (goods, wanted, tolerated, expected) in cases {
        let input = (goods.to_vec(), wanted, tolerated);
        assert_eq!(Conditions::default().run::<series::Stop>(input.clone()).unwrap(), expected);
        assert_eq!(Conditions::default().plain::<series::Stop>(input), expected);
    }
}

mod firsts {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Returns the number of the first two successes.
        #[workflow]
        pub(crate) async fn two(goods: Vec<bool>) -> Result<usize> {
            Ok(first_ok(2, goods, async |is_good| attempt(is_good).await).await?.len())
        }

        #[function]
        async fn attempt(is_good: bool) -> Result<()> {
            if is_good { Ok(()) } else { Err(Error::new("it is not good")) }
        }
    }
}

#[test]
fn enough_good_calls_end_a_group_and_too_few_are_an_err() {
    let cases: [(&[bool], _); 2] =
        [(&[true, true, true, true], Ok(2)), (&[true, false, false], Err(Error::new("it is not good")))];
    for (goods, expected) in cases {
        assert_eq!(Conditions::default().run::<firsts::Two>(goods.to_vec()).unwrap(), expected);
        assert_eq!(Conditions::default().plain::<firsts::Two>(goods.to_vec()), expected);
    }
}

mod strict {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Returns the number of calls, if all succeed.
        #[workflow]
        pub(crate) async fn all(goods: Vec<bool>) -> Result<usize> {
            Ok(try_fan_out(goods, async |is_good| attempt(is_good).await).await?.len())
        }

        #[function]
        async fn attempt(is_good: bool) -> Result<()> {
            if is_good { Ok(()) } else { Err(Error::new("it is not good")) }
        }
    }
}

#[test]
fn an_err_of_a_group_is_that_of_the_run() {
    let err = Err(Error::new("it is not good"));
    assert_eq!(Conditions::default().run::<strict::All>(vec![false, true]).unwrap(), err);
    assert_eq!(Conditions::default().plain::<strict::All>(vec![false, true]), err);
}

mod asking {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Asks three branches for an answer, beside calls that fail. Returns the first answer that is not
        /// empty.
        #[workflow]
        pub(crate) async fn ask() -> Result<String> {
            let first = first_ok(1, 0..6, async |branch| {
                if branch % 2 == 1 {
                    return refuse(branch).await;
                }
                let (ticket, answer) = callback::<Result<String>>();
                send(ticket).await;
                answer.await
            })
            .await?;
            Ok(first.join(", "))
        }

        #[function]
        async fn refuse(branch: u64) -> Result<String> { Err(Error::new(format!("{branch} fails"))) }

        #[function]
        async fn send(_ticket: Ticket) {}
    }
}

#[test]
fn the_first_good_answer_counts_beside_calls_that_fail() {
    let answered = Conditions::default().answer("1m", Ok::<_, Error>("yes".to_owned()));
    assert_eq!(answered.run::<asking::Ask>(()).unwrap(), Ok("yes".to_owned()));
    assert_eq!(answered.plain::<asking::Ask>(()), Ok("yes".to_owned()));
}
