//! `join_all`, fan-outs that stop at the first `Err`, and branches that change a variable or read a topic.

use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod checks {
    use std::time::Duration;

    use futures_util::future::{join_all, try_join_all};
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[topic]
    pub(crate) const LEGAL: Topic<u64> = Topic::named("legal");
    #[topic]
    pub(crate) const FINANCE: Topic<u64> = Topic::named("finance");

    #[derive(Clone, Copy, Serialize, Deserialize)]
    pub(crate) enum Form {
        Join,
        OfTokio,
        FanOut,
        JoinAll,
    }

    #[workflow]
    pub(crate) async fn all(list: Vec<u64>) -> Vec<Vec<u64>> {
        let futures: Vec<_> = list.iter().map(|&number| note(number)).collect();
        let plain = join_all(futures).await;
        let named = join_all(list.clone().into_iter().map(note)).await;
        let blocks = join_all(list.iter().map(|number| {
            let twice = 2 * number;
            async move { note(twice).await + 1 }
        }))
        .await;
        vec![plain, named, blocks]
    }

    #[workflow]
    pub(crate) async fn stopping(form: Form, hours: Vec<u64>) -> Result<u64, u64> {
        Ok(match form {
            Form::Join => try_join!(fail_fast; slow(hours[0]), async { slow(hours[1]).await.map(|hours| hours.to_string()) })?.0,
            Form::OfTokio => tokio::try_join!(slow(hours[0]), slow(hours[1]))?.0,
            Form::FanOut => try_fan_out(hours, async |hours| slow(hours).await).fail_fast().await?[0],
            Form::JoinAll => try_join_all(hours.into_iter().map(slow)).await?[0],
        })
    }

    /// Returns an `Err` for an odd number of hours.
    async fn slow(hours: u64) -> Result<u64, u64> {
        sleep(Duration::from_hours(hours)).await;
        if note(hours).await % 2 == 0 { Ok(hours) } else { Err(hours) }
    }

    #[workflow]
    pub(crate) async fn approvals() -> Result<Vec<u64>, u64> {
        let (mut legal, mut finance) = (LEGAL.open(), FINANCE.open());
        let mut seen = Vec::new();
        for _ in 0..2 {
            let (one, ()) = try_join!(
                async {
                    let first = legal.next().await;
                    slow(first).await
                },
                async {
                    seen.push(note(finance.next().await).await);
                    Ok(())
                }
            )?;
            seen.push(one);
        }
        let (one, other) = join!(legal.next(), finance.next().within("1h"));
        seen.extend([one, other.unwrap_or(0)]);
        Ok(seen)
    }

    #[function]
    async fn note(number: u64) -> u64 {
        number
    }
}

use checks::Form;

#[test]
fn join_all_takes_a_map_of_calls() {
    let ended = Conditions::default().same_calls().run::<checks::All>(vec![1, 2]);
    assert_eq!(ended.unwrap(), [[1, 2], [1, 2], [3, 5]]);
    assert!(Conditions::default().run::<checks::All>(Vec::new()).unwrap().iter().all(Vec::is_empty));
}

#[test]
fn the_first_err_stops_the_other_branches() {
    for form in [Form::Join, Form::OfTokio, Form::FanOut, Form::JoinAll] {
        let conditions = Conditions::default().same_calls();
        assert_eq!(conditions.run::<checks::Stopping>((form, vec![4, 2])).unwrap(), Ok(4));
        assert_eq!(conditions.plain::<checks::Stopping>((form, vec![5, 1])), Err(1));
        assert_eq!(conditions.run::<checks::Stopping>((form, vec![5, 1])).unwrap(), Err(1));
        assert_eq!(calls(), ["note(1)"]);
    }
}

#[test]
fn each_branch_reads_its_own_topic_and_returns_the_cursor() {
    let legal = [2, 4, 7]
        .into_iter()
        .fold(Conditions::default(), |all, number| all.send("1m", &checks::LEGAL, number));
    let both = legal.send("1m", &checks::FINANCE, 10).send("9h", &checks::FINANCE, 20).same_calls();
    both.sample(200).every_fault::<checks::Approvals>((), |ended| {
        assert_eq!(ended.unwrap(), Ok(vec![10, 2, 20, 4, 7, 0]))
    });
}
