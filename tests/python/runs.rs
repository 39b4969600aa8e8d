//! A function in Python is an ordinary one, in runs on embedded clouds.

use jointlambda::{Embedded, Status, testing::Conditions};
use jointlambda_test_support::in_time;

use self::flows::*;

#[jointlambda::workflow_mod]
mod flows {
    use jointlambda::{Limit, Python, Stream, call, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");
    const ALI: Cloud = Cloud::aliyun("cn-hangzhou");
    const TWO: Limit = Limit::named("two").at_once(2);
    const ONE: Limit = Limit::named("one").at_once(1);
    static STEPS: Python = Python::module("steps");
    static FLAKY: Python = Python::module("steps");
    static SINGLE: Python = Python::module("steps");
    static SLOW: Python = Python::module("steps").processes(2);
    static MISSING: Python = Python::module("missing");

    #[stream]
    pub(super) const WORDS: Stream<String> = Stream::named("words");

    #[workflow]
    pub(super) async fn mixed(text: String) -> Result<Vec<u64>> {
        let length = split(text).await?;
        try_fan_out([length, 2], async |number| square(number).await).await
    }

    #[function(python = STEPS, on = ALI, failover = [AWS], limit = TWO)]
    async fn split(text: String) -> Result<u64> {
        WORDS.write(async |out| STEPS.stream("words", (text,), |word| out.emit(word)).await).await
    }

    #[function(python = STEPS, on = AWS, batch(size = 4, wait = "10ms"))]
    async fn square(numbers: Vec<u64>) -> Vec<Result<u64>> {
        let squares: Vec<u64> = STEPS.call("squares", (numbers,)).await.unwrap();
        squares.into_iter().map(Ok).collect()
    }

    #[workflow]
    pub(super) async fn retried() -> Result<u32> {
        flaky().await
    }

    #[function(python = FLAKY, on = AWS, retry(attempts = 3, backoff = "1ms"))]
    async fn flaky() -> Result<u32> {
        FLAKY.call("flaky", (call().attempt(),)).await
    }

    /// The second call waits for the only process for longer than its own timeout.
    #[workflow]
    pub(super) async fn beside_a_hang(file: String) -> (bool, Result<u32>) {
        let (hung, other) = join!(catch(hang(file.clone())), after_it_has_begun(file));
        (hung.is_err(), other)
    }

    #[function(python = SINGLE, on = AWS, timeout = "3s", retry(attempts = 1))]
    async fn hang(file: String) -> Result<()> {
        SINGLE.call("hang", (file,)).await
    }

    async fn after_it_has_begun(file: String) -> Result<u32> {
        begun(file).await;
        quick().await
    }

    #[function(on = AWS, timeout = "5m")]
    async fn begun(file: String) {
        jointlambda_test_support::eventually_blocking("the hang", || std::path::Path::new(&file).exists());
    }

    #[function(python = SINGLE, on = AWS, timeout = "1s", retry(attempts = 1))]
    async fn quick() -> Result<u32> {
        SINGLE.call("evaluate", ("7",)).await
    }

    /// Returns whether the first call had stopped when the second one got its permit.
    #[workflow]
    pub(super) async fn one_at_a_time(file: String) -> Result<bool> {
        warm_up().await?;
        let (_, has_stopped) = join!(catch(stop_slowly(file.clone())), look_later(file));
        has_stopped
    }

    #[function(python = SLOW, on = AWS)]
    async fn warm_up() -> Result<u32> {
        SLOW.call("evaluate", ("7",)).await
    }

    #[function(python = SLOW, on = AWS, timeout = "2s", retry(attempts = 1), limit = ONE)]
    async fn stop_slowly(file: String) -> Result<()> {
        std::fs::write(format!("{file} has begun"), "")?;
        SLOW.call("stop_slowly", (file, 0.3)).await
    }

    async fn look_later(file: String) -> Result<bool> {
        begun(format!("{file} has begun")).await;
        exists(file).await
    }

    #[function(on = AWS, limit = ONE)]
    async fn exists(file: String) -> Result<bool> {
        Ok(std::fs::exists(file)?)
    }

    #[workflow]
    pub(super) async fn unimportable() -> Result<u32> {
        absent().await
    }

    #[function(python = MISSING, on = AWS)]
    pub(super) async fn absent() -> Result<u32> {
        MISSING.call("f", ()).await
    }
}

#[test]
fn a_stream_a_limit_and_a_batch_survive_each_fault_and_an_outage() {
    let check = |ended: Result<jointlambda::Result<Vec<u64>>, _>| {
        assert_eq!(Result::<_, jointlambda::RunError>::unwrap(ended), Ok(vec![9, 4]));
        assert_eq!(jointlambda::testing::streamed(&WORDS), [["a", "b"]]);
    };
    Conditions::default().all_cores().sample(200).every_fault::<Mixed>("a b".to_owned(), check);
    check(Conditions::default().down("ALI").run::<Mixed>("a b".to_owned()));
}

#[test]
fn an_exception_and_a_crash_are_retried() {
    assert_eq!(Conditions::default().real_io().run::<Retried>(()).unwrap(), Ok(3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_hang_uses_up_no_attempt_of_another_call() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("begun").display().to_string();
    assert_eq!(in_time(Embedded::<BesideAHang>::in_memory().run("key", file)).await.unwrap(), (true, Ok(7)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_permit_is_returned_only_when_python_has_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("stopped").display().to_string();
    assert_eq!(in_time(Embedded::<OneAtATime>::in_memory().run("key", file)).await.unwrap(), Ok(true));
}

#[tokio::test(start_paused = true)]
async fn a_failed_import_is_no_outcome_of_the_call() {
    let clouds = Embedded::<Unimportable>::in_memory();
    let run = clouds.client().start("key", ()).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_secs(600)).await;
    assert_eq!(clouds.client().status(&run).await.unwrap(), Status::Running);
}

#[test]
fn a_mock_needs_no_python() {
    assert_eq!(Conditions::default().mock(absent, || Ok(7)).run::<Unimportable>(()).unwrap(), Ok(7));
}
