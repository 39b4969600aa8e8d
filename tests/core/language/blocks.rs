//! Try blocks, and `catch` around blocks and subroutines.

use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod trips {
    use jointlambda::{child, prelude::*, select};

    const AWS: Cloud = Cloud::aws("us-east-1");

    /// Where a trip breaks.
    #[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
    pub(crate) enum Flaw {
        None,
        Refused,
        Function,
        BetweenCalls,
        StartOfBranch,
        Branch,
        Arm,
        Child,
    }

    /// Returns how it has ended, and what it has undone.
    #[workflow]
    pub(crate) async fn trip(flaw: Flaw) -> (String, Vec<u32>) {
        let mut booked = Vec::new();
        let outcome = catch(async {
            for leg in 1..=2 {
                booked.push(book(leg, leg == 2 && flaw == Flaw::Function).await);
                assert!(leg == 1 || flaw != Flaw::BetweenCalls, "no leg {leg}");
            }
            if flaw == Flaw::Refused {
                return Err("refused".to_owned());
            }
            booked.extend(seats(flaw).await);
            select! {
                car = book(5, flaw == Flaw::Arm) => booked.push(car),
                () = sleep("1 day") => {}
            }
            booked.push(child::<Hotel>(flaw == Flaw::Child).await);
            Ok(())
        })
        .await;
        let text = match outcome {
            Ok(Ok(())) => return ("booked".to_owned(), Vec::new()),
            Ok(Err(refused)) => refused,
            Err(failed) => failed.to_string(),
        };
        for &leg in booked.iter().rev() {
            undo(leg).await;
        }
        (text, booked)
    }

    async fn seats(flaw: Flaw) -> Vec<u32> {
        fan_out([3, 4], async |seat| {
            assert!(flaw != Flaw::StartOfBranch, "no seats");
            if flaw == Flaw::Branch && seat == 3 {
                // The failure of the other branch ends this one.
                sleep("2 days").await;
            }
            book(seat, flaw == Flaw::Branch).await
        })
        .await
    }

    #[workflow(child)]
    async fn hotel(breaks: bool) -> u32 {
        book(6, breaks).await
    }

    #[workflow]
    pub(crate) async fn finally(cents: u32) -> Result<u32, String> {
        let mut steps = 0;
        let paid = async {
            steps += 1;
            let paid = pay(cents).await?;
            if paid > 100 {
                return Ok(100);
            }
            steps += 1;
            Ok::<_, String>(paid + pay(1).await?)
        }
        .await;
        let checked = async { if pay(cents).await.is_ok() { Ok(1) } else { Err("a text") } }.await;
        undo(steps).await;
        assert_eq!(checked.is_ok(), paid.is_ok());
        paid
    }

    #[workflow]
    pub(crate) async fn limited(hours: u64) -> String {
        let mut tries = 0;
        let caught = catch(retry(&mut tries)).await;
        let limited = catch(async {
            sleep(std::time::Duration::from_hours(hours)).await;
            book(1, false).await
        })
        .within("3h")
        .await;
        format!(
            "{:?} {tries} {:?}",
            caught.map_err(|failed| failed.to_string()),
            limited.map_err(|failed| failed.to_string())
        )
    }

    async fn retry(tries: &mut u32) {
        loop {
            *tries += 1;
            book(*tries, *tries == 3).await;
        }
    }

    #[function]
    async fn book(leg: u32, breaks: bool) -> u32 {
        assert!(!breaks, "leg {leg} broke");
        leg
    }

    #[function]
    async fn pay(cents: u32) -> Result<u32, String> {
        if cents == 0 { Err("declined".to_owned()) } else { Ok(cents) }
    }

    #[function]
    async fn undo(_leg: u32) {}
}

use trips::Flaw;

#[test]
fn the_code_after_a_catch_sees_the_variables_as_they_were_at_the_failure() {
    for (flaw, text, booked) in [
        (Flaw::None, "booked", 0),
        (Flaw::Refused, "refused", 2),
        (Flaw::Function, "leg 2 broke", 1),
        (Flaw::BetweenCalls, "no leg 2", 2),
        (Flaw::StartOfBranch, "no seats", 2),
        (Flaw::Branch, "leg 4 broke", 2),
        (Flaw::Arm, "leg 5 broke", 4),
        (Flaw::Child, "leg 6 broke", 5),
    ] {
        let expected = (text.to_owned(), (1..=booked).collect::<Vec<_>>());
        assert_eq!(Conditions::default().plain::<trips::Trip>(flaw), expected);
        assert_eq!(Conditions::default().same_calls().run::<trips::Trip>(flaw).unwrap(), expected);
    }
}

#[test]
fn the_failure_of_a_branch_is_caught_and_stops_the_others_whatever_else_fails() {
    Conditions::default().every_fault::<trips::Trip>(Flaw::Branch, |ended| {
        assert_eq!(ended.unwrap().1, [1, 2]);
        assert!(calls().iter().all(|call| *call != "book(3, true)"));
    });
}

#[test]
fn a_question_mark_and_a_return_leave_only_a_try_block() {
    for (cents, paid, undone) in
        [(0, Err("declined".to_owned()), "undo(1)"), (200, Ok(100), "undo(1)"), (5, Ok(6), "undo(2)")]
    {
        assert_eq!(Conditions::default().same_calls().run::<trips::Finally>(cents).unwrap(), paid);
        assert_eq!(*calls().last().unwrap(), undone);
    }
}

#[test]
fn a_subroutine_is_caught_and_a_block_has_a_time_limit() {
    let run = |hours| Conditions::default().same_calls().run::<trips::Limited>(hours).unwrap();
    assert_eq!(run(1), r#"Err("leg 3 broke") 3 Ok(1)"#);
    assert_eq!(run(5), r#"Err("leg 3 broke") 3 Err("it had no outcome within 3h")"#);
}
