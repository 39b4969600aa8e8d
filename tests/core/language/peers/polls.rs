//! Polling: a loop that calls a function and sleeps between the calls.

use jointlambda_testing::Conditions;

/// The state of the polled system, with custom serialization.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(from = "Vec<char>", into = "Vec<char>")]
pub(crate) struct Marks(String);

impl From<Vec<char>> for Marks {
    fn from(marks: Vec<char>) -> Self {
        Marks(marks.into_iter().collect())
    }
}

impl From<Marks> for Vec<char> {
    fn from(Marks(marks): Marks) -> Self {
        marks.chars().collect()
    }
}

mod counting {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Polls every 2 seconds until the count is reached. Returns ten times the count, and the pauses.
        #[workflow]
        pub(crate) async fn count(from: u64, until: u64) -> (u64, Vec<u64>) {
            let (mut count, mut pauses) = (from, Vec::new());
            loop {
                count = look(count).await;
                if count >= until {
                    break;
                }
                let began = now();
                sleep("2s").await;
                pauses.push(now().duration_since(began).unwrap_or_default().as_secs_f64().round() as u64);
            }
            (ten_times(count).await, pauses)
        }

        #[function]
        async fn look(count: u64) -> u64 { count + 1 }

        #[function]
        async fn ten_times(count: u64) -> u64 { 10 * count }
    }
}

#[test]
fn a_loop_looks_until_it_has_found() {
    for (from, until, pauses) in [(0, 3, vec![2, 2]), (4, 5, vec![]), (5, 8, vec![2, 2])] {
        let counted = Conditions::default().run::<counting::Count>((from, until)).unwrap();
        assert_eq!(counted, (10 * until, pauses));
        assert_eq!(Conditions::default().plain::<counting::Count>((from, until)), counted);
    }
}

mod marking {
    use jointlambda::prelude::*;

    use super::Marks;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Polls until there are `wanted` marks, and then until there are twice as many, at most `most` times
        /// in all.
        #[workflow]
        pub(crate) async fn mark(wanted: usize, most: u32) -> Result<Marks> {
            let (mut marks, mut looks) = (Marks::default(), 0);
            for wanted in [wanted, 2 * wanted] {
                while marks.0.len() < wanted {
                    if looks == most {
                        return Err(Error::new(format!("{looks} looks were not enough")));
                    }
                    looks += 1;
                    marks = look(marks).await?;
                    sleep("1s").await;
                }
            }
            Ok(marks)
        }

        #[function]
        async fn look(marks: Marks) -> Result<Marks> {
            if marks.0.len() == 4 {
                return Err(Error::new("there is no room"));
            }
            Ok(Marks(marks.0 + "x"))
        }
    }
}

#[test]
fn a_loop_ends_with_its_last_look_or_an_err() {
    let cases = [
        ((1, 9), Ok(Marks("xx".to_owned()))),
        ((2, 9), Ok(Marks("xxxx".to_owned()))),
        ((2, 3), Err("3 looks were not enough")),
        ((3, 9), Err("there is no room")),
    ];
    for (input, expected) in cases {
        let marked = Conditions::default().run::<marking::Mark>(input).unwrap();
        assert_eq!(marked, expected.map_err(jointlambda::Error::new));
        assert_eq!(Conditions::default().plain::<marking::Mark>(input), marked);
    }
}

mod recovering {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Polls until nothing is left. A failed poll counts too.
        #[workflow]
        pub(crate) async fn recover(count: u64) -> Option<String> {
            let mut count = count;
            loop {
                match catch(look(count)).await {
                    Ok(None) => return None,
                    Ok(Some(left)) => count = left,
                    Err(_) => return Some("recovered".to_owned()),
                }
                sleep("1s").await;
            }
        }

        #[function(retry(attempts = 2, backoff = "1s"))]
        async fn look(count: u64) -> Option<u64> {
            assert!(count < 5, "too many");
            count.checked_sub(1)
        }
    }
}

#[test]
fn a_look_may_break_and_a_loop_may_find_nothing() {
    for (count, expected) in [(0, None), (2, None), (5, Some("recovered".to_owned()))] {
        assert_eq!(Conditions::default().run::<recovering::Recover>(count).unwrap(), expected);
        assert_eq!(Conditions::default().plain::<recovering::Recover>(count), expected);
    }
}
