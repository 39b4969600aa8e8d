//! Methods and generic functions as subroutines.

use jointlambda::Workflow;
use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod books {
    use jointlambda::{Messages, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[topic]
    pub(crate) const BIDS: Topic<u64> = Topic::named("bids");

    #[derive(Debug, Default, Serialize, Deserialize)]
    struct Book {
        offers: Vec<u64>,
    }

    #[derive(Clone, Copy, Serialize, Deserialize)]
    enum Fee {
        Flat(u64),
        None,
    }

    #[derive(Serialize, Deserialize)]
    struct Desk {
        book: Book,
        bids: Messages<u64>,
    }

    trait Closing {
        async fn total(&self) -> u64;

        async fn close(&self) -> u64 {
            note(self.total().await).await + 1
        }
    }

    impl Book {
        async fn open(first: u64) -> Self {
            Self { offers: vec![note(first).await] }
        }

        async fn offer(&mut self, cents: u64) -> Result<()> {
            self.offers.push(check(cents).await?);
            self.publish().await;
            Ok(())
        }

        async fn publish(&self) {
            print(format!("{self:?}")).await;
        }

        async fn remove(&mut self, at: usize) {
            note(self.offers.remove(at)).await;
        }

        async fn into_best(mut self) -> u64 {
            self.offers.sort_unstable();
            note(self.offers.pop().unwrap_or(0)).await
        }
    }

    impl Closing for Book {
        async fn total(&self) -> u64 {
            note(self.offers.iter().sum()).await
        }
    }

    impl Fee {
        async fn charge(self) -> u64 {
            match self {
                Self::Flat(cents) => note(cents).await,
                Self::None => 0,
            }
        }
    }

    impl Desk {
        async fn offer(&mut self) -> Result<()> {
            let cents = self.bids.next().await;
            Book::offer(&mut self.book, cents).await
        }
    }

    #[workflow]
    pub(crate) async fn sell(cents: u64) -> Result<[u64; 4]> {
        let mut desk = Desk { book: Book::open(1).await, bids: BIDS.open() };
        Desk::offer(&mut desk).await?;
        let mut books = vec![desk.book, Book::default()];
        Book::offer(&mut books[1], cents).await?;
        books[0].remove(0).await;
        let mut fees = 0;
        for fee in &[Fee::Flat(5), Fee::None] {
            fees += fee.charge().await;
        }
        let (closed, total) = join!(books[0].close(), books[1].total());
        Ok([fees, closed, total, books.swap_remove(0).into_best().await])
    }

    #[function]
    async fn check(cents: u64) -> Result<u64> {
        if cents == 0 { Err(Error::new("nothing")) } else { Ok(cents) }
    }

    #[function]
    async fn note(number: u64) -> u64 {
        number
    }

    #[function]
    async fn print(_text: String) {}
}

#[test]
fn methods_change_their_receivers_and_each_call_is_a_step() {
    let conditions = Conditions::default().send("0s", &books::BIDS, 7).same_calls();
    assert_eq!(conditions.run::<books::Sell>(9).unwrap().unwrap(), [5, 8, 9, 7]);
    assert_eq!(calls()[2], r#"print("Book { offers: [1, 7] }")"#);
    assert_eq!(conditions.run::<books::Sell>(0).unwrap().unwrap_err().to_string(), "nothing");
    let names: Vec<_> = books::Sell::definition().nodes.iter().map(|node| node.name).collect();
    assert!(names.contains(&"offer/offer/publish/print"), "{names:?}");
}

#[jointlambda::workflow_mod]
mod generic {
    use std::{fmt::Display, ops::Add, str::FromStr};

    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[derive(Serialize, Deserialize)]
    struct Queue<T>(Vec<T>);

    impl<T: Display> Queue<T> {
        async fn drain(&mut self) -> usize {
            let mut length = 0;
            while let Some(item) = self.0.pop() {
                length += echo(item.to_string()).await.len();
            }
            length
        }
    }

    #[workflow]
    pub(crate) async fn mixed(limit: u64) -> Result<String> {
        let small = ask::<u8>("200").await?;
        let large: i64 = ask("-5").await?;
        let (sum, mut tries) = (doubled(small / 2, 3).await, 0);
        let drained = Queue(vec![1.5, 10.25]).drain().await + longest(&["a", "bcd"], "ef").await;
        let found = until(
            |found| *found >= limit,
            async |attempt| {
                tries += 1;
                Ok(echo(attempt.to_string()).await.parse::<u64>()? * 10)
            },
        )
        .await?;
        let again = twice(|| echo(format!("{found}"))).await;
        Ok(format!("{small} {large} {sum} {drained} {found} {tries} {again:?}"))
    }

    async fn ask<T: FromStr>(text: impl Into<String>) -> Result<T> {
        T::from_str(&echo(text.into()).await).map_err(|_| Error::new("unreadable"))
    }

    /// Only the signature says that `other` has the type of `one`.
    async fn doubled<T: Add<Output = T> + Copy + Display>(one: T, other: T) -> T {
        echo(format!("{}", size_of_val(&other))).await;
        one + one
    }

    async fn longest<'a>(texts: &'a [&'a str], other: impl AsRef<str>) -> usize {
        let longest = texts.iter().map(|text| text.len()).max().unwrap_or(0);
        echo(other.as_ref().repeat(longest)).await.len()
    }

    async fn until<T>(
        is_done: impl Fn(&T) -> bool,
        mut probe: impl AsyncFnMut(u64) -> Result<T>,
    ) -> Result<T> {
        for attempt in 1.. {
            let value = probe(attempt).await?;
            if is_done(&value) {
                return Ok(value);
            }
            sleep("1h").await;
        }
        Err(Error::new("never"))
    }

    async fn twice<T, F, Call>(call: F) -> [T; 2]
    where
        F: Fn() -> Call,
        Call: Future<Output = T>,
    {
        [call().await, call().await]
    }

    #[function]
    async fn echo(text: String) -> String {
        text
    }
}

#[test]
fn generic_subroutines_infer_their_types_and_inline_their_closures() {
    let ended = Conditions::default().same_calls().run::<generic::Mixed>(30);
    assert_eq!(ended.unwrap().unwrap(), r#"200 -5 200 14 30 3 ["30", "30"]"#);
    assert_eq!(calls()[2], r#"echo("1")"#);
}
