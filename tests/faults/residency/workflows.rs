//! Workflows whose values have sentinels: the name of the value in the report, between `«` and `»`.

use std::{cell::Cell, fmt::Write as _, time::Duration};

use jointlambda::{Aborted, Limit, Stream, add_compensation, child, prelude::*, select};
use jointlambda_trials::quorum::TICKETS;

thread_local! {
    /// How long a function may take. From 20 ms on it reads its row.
    pub(super) static LONGEST_MS: Cell<u64> = const { Cell::new(15) };
    /// How often a sentinel is repeated. Deltas cut a large value anywhere, and still leave whole ones.
    pub(super) static REPEATS: Cell<usize> = const { Cell::new(1) };
    /// Whether the functions fail that can.
    pub(super) static FAILS: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn mark(name: &str) -> String {
    format!("«{name}»").repeat(REPEATS.get())
}

/// Takes a random time, so that any branch may be the last.
async fn work(name: &str) -> String {
    tokio::time::sleep(Duration::from_millis(fastrand::u64(..LONGEST_MS.get()))).await;
    mark(name)
}

jointlambda::workflow! {
    const FIRST: Cloud = Cloud::aws("us-east-1");
    const HOME: Cloud = Cloud::aws("us-east-2");
    const A: Cloud = Cloud::aws("us-west-2");
    const B: Cloud = Cloud::aliyun("ap-northeast-1");
    const C: Cloud = Cloud::aws("eu-west-1");
    const OTHER: Cloud = Cloud::aws("eu-central-1");

    const ONE: Limit = Limit::named("one").at_once(1);

    #[stream]
    pub(super) const WORDS: Stream<String> = Stream::named("words");

    #[topic]
    pub(super) const NOTES: Topic<String> = Topic::named("notes");

    #[workflow(home = HOME)]
    pub(super) async fn sequence(secret: String, _flag: bool) -> String {
        let kept = on_a(secret, "kept").await;
        let passed = on_b(mark("the arguments of on_b"), "passed").await;
        on_c(passed + &kept, "the result of on_c").await;
        let both = mark("a temporary") + &on_a(String::new(), "the result of on_a#2").await;
        on_b(both, "the result of on_b#2").await;
        mark("the output")
    }

    #[workflow(home = HOME)]
    pub(super) async fn choices(secret: String, flag: bool) -> String {
        let mut last = if flag {
            on_a(secret, "the result of on_a").await
        } else {
            on_b(String::new(), "the result of on_b").await
        };
        let mut all = vec![mark("all")];
        for _ in 0..2 {
            last = on_c(last, "the result of on_c").await;
            all.push(mark("all"));
        }
        on_b(all.concat(), "the result of on_b#2").await
    }

    #[workflow(home = HOME)]
    pub(super) async fn joined(secret: String, _flag: bool) -> String {
        let shared = on_a(String::new(), "shared").await;
        let (left, right) = join!(on_a(secret, "left"), on_b(String::new(), "right"));
        on_a(right + &shared, "the result of on_a#3").await;
        on_c(left, "the result of on_c").await
    }

    #[workflow(home = HOME)]
    pub(super) async fn mapped(secret: String, _flag: bool) -> String {
        let item = on_a(String::new(), "the result of on_a").await;
        let results = fan_out(vec![item; 3], async |item| {
            let inner = on_b(item, "inner").await;
            on_c(inner + &secret, "results").await
        })
        .await;
        on_a(results.concat(), "the result of on_a#2").await
    }

    #[workflow(home = HOME)]
    pub(super) async fn bounded(_secret: String, _flag: bool) -> String {
        let item = on_a(String::new(), "the result of on_a").await;
        let each = fan_out(vec![item; 3], async |item| {
            on_b(item, "the result of on_b").await;
            on_c(String::new(), "each").await
        })
        .at_most(1)
        .await;
        each.concat()
    }

    #[workflow(home = HOME)]
    pub(super) async fn wide(_secret: String, flag: bool) -> usize {
        let kept = on_a(String::new(), "kept").await;
        let each = fan_out(0..if flag { 300 } else { 0 }, async |index| match index % 2 {
            0 => on_b(mark("the arguments of on_b"), "each").await,
            _ => on_c(mark("the arguments of on_c"), "each").await,
        })
        .await;
        on_b(mark("the arguments of on_b#2") + &kept + &each.concat(), "").await.len()
    }

    #[workflow(home = HOME)]
    pub(super) async fn waiting(_secret: String, _flag: bool) -> usize {
        let gone = on_a(String::new(), "gone").await;
        let kept = on_b(gone, "kept").await;
        sleep("10m").await;
        let (ticket, answer) = callback::<String>();
        ask(ticket).await;
        let signal = answer.await;
        on_c(kept + &signal, "the result of on_c").await;
        let mut notes = NOTES.open();
        on_a(notes.next().await, "the result of on_a#2").await;
        on_first().await
    }

    #[workflow(home = HOME)]
    pub(super) async fn racing(secret: String, _flag: bool) -> usize {
        let first = select! {
            one = async {
                let early = on_b(secret, "early").await;
                on_a(early, "").await;
                on_b(String::new(), "first").await
            } => one,
            two = on_c(String::new(), "first") => two,
            () = sleep("1h") => String::new(),
        };
        on_b(first, "").await.len()
    }

    #[workflow(home = HOME)]
    pub(super) async fn selecting() -> String {
        let (mut notes, (_, mut answer)) = (NOTES.open(), callback::<String>());
        select! {
            note = notes.next() => note,
            signal = &mut answer => signal,
        }
    }

    #[workflow(home = HOME)]
    pub(super) async fn retrying(_secret: String, _flag: bool) -> Result<()> {
        let kept = on_a(String::new(), "kept").await;
        retried(mark("the arguments of retried")).await?;
        on_b(kept, "the result of on_b").await;
        Ok(())
    }

    #[workflow(home = HOME)]
    pub(super) async fn caught(_secret: String, _flag: bool) {
        let kept = on_a(String::new(), "kept").await;
        match catch(panicking(mark("the arguments of panicking"))).await {
            Ok(made) => on_a(made, "the result of on_a#2").await,
            Err(_) => on_b(kept, "the result of on_b").await,
        };
        _ = catch(on_c(mark("the arguments of on_c"), "the result of on_c")).within("1m").await;
    }

    /// Its values pass through a subroutine, `?`, a borrow, a closure and a macro.
    #[workflow(home = HOME)]
    pub(super) async fn indirect(_secret: String, _flag: bool) -> Result<()> {
        let (mut list, mut text) = (Vec::new(), String::new());
        let checked = through(&mut list).await?;
        let late = on_a(String::new(), "late").await;
        let borrowed = &mut list;
        borrowed.push(checked);
        let mut append = |more: String| _ = write!(text, "{more}");
        append(late);
        on_b(list.concat() + &text, "the result of on_b").await;
        Ok(())
    }

    async fn through(list: &mut Vec<String>) -> Result<String> {
        list.push(on_a(String::new(), "the result of through/on_a").await);
        let made = check("checked").await?;
        Ok(made)
    }

    #[workflow(home = HOME)]
    pub(super) async fn parent(_secret: String, _flag: bool) {
        let kept = on_a(String::new(), "kept").await;
        let given = on_a(String::new(), "given").await;
        let returned = child::<Offspring>(given).await;
        on_a(kept + &returned, "the result of on_a#3").await;
    }

    #[workflow(child, home = HOME)]
    pub(super) async fn offspring(given: String) -> String {
        on_b(given, "").await;
        on_c(String::new(), "returned").await
    }

    #[workflow(home = HOME)]
    pub(super) async fn queueing(_secret: String, _flag: bool) {
        join!(
            async { limited_on_a(on_a(String::new(), "the result of on_a").await).await },
            async { limited_on_c(on_c(String::new(), "the result of on_c").await).await },
        );
    }

    #[workflow(home = HOME)]
    pub(super) async fn gathering(_secret: String, _flag: bool) {
        join!(
            async { gather(on_a(String::new(), "the result of on_a").await).await },
            async { gather(on_c(String::new(), "the result of on_c").await).await },
        );
    }

    #[workflow(home = HOME)]
    pub(super) async fn streaming(_secret: String, _flag: bool) {
        on_a(streamed().await.unwrap_or_default(), "").await;
    }

    #[workflow(home = HOME, cleanup = Undoing)]
    pub(super) async fn compensated(_secret: String, _flag: bool) -> Result<()> {
        let booked = on_a(String::new(), "booked").await;
        add_compensation::<Undoing>(booked).await;
        panicking(String::new()).await;
        Ok(())
    }

    #[workflow(child, home = HOME)]
    pub(super) async fn undoing(aborted: Aborted<String>) -> Result<()> {
        on_b(aborted.compensations.concat(), "").await;
        Ok(())
    }

    /// A workflow has only the clouds that it uses.
    #[function(on = FIRST)]
    async fn on_first() -> usize {
        0
    }

    #[function(on = A, failover = [OTHER])]
    async fn on_a(_given: String, name: &str) -> String {
        work(name).await
    }

    #[function(on = [B, OTHER])]
    async fn on_b(_given: String, name: &str) -> String {
        work(name).await
    }

    #[function(on = C)]
    async fn on_c(_given: String, name: &str) -> String {
        work(name).await
    }

    #[function(on = A, limit = ONE)]
    async fn limited_on_a(_given: String) {
        work("").await;
    }

    #[function(on = C, limit = ONE)]
    async fn limited_on_c(_given: String) {
        work("").await;
    }

    #[function(on = B, batch(size = 2, wait = "1s"))]
    async fn gather(given: Vec<String>) -> Vec<usize> {
        given.iter().map(String::len).collect()
    }

    #[function(on = C)]
    async fn streamed() -> Result<String> {
        WORDS.write(async |_| Ok(mark("the result of streamed"))).await
    }

    #[function(on = B)]
    async fn ask(ticket: Ticket) {
        TICKETS.with_borrow_mut(|tickets| tickets.push(ticket));
    }

    #[function(on = C, retry(attempts = 2, backoff = "20m"))]
    async fn retried(_given: String) -> Result<()> {
        if FAILS.get() { Err(Error::new(mark("the error of retried"))) } else { Ok(()) }
    }

    #[function(on = C)]
    async fn check(name: &str) -> Result<String> {
        if FAILS.get() { Err(Error::new(mark("the error of through/check"))) } else { Ok(mark(name)) }
    }

    #[function(on = C)]
    async fn panicking(_given: String) -> String {
        assert!(!FAILS.get(), "it is told to fail");
        mark("made")
    }
}
