//! What `jointlambda::testing` tells its users, and that it gives no false alarms.

use std::time::{Duration, UNIX_EPOCH};

use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod approves {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn approves() -> bool {
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        answer.within("1m").await.unwrap_or(false)
    }

    #[function]
    async fn ask(_ticket: Ticket) {}
}

#[test]
fn no_fault_makes_the_tests_own_answer_late() {
    Conditions::default()
        .answer("10s", true)
        .every_fault::<approves::Approves>((), |ended| assert!(ended.unwrap()));
}

#[jointlambda::workflow_mod]
mod stamps {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    static CALLS: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);

    #[workflow]
    pub(crate) async fn stamps(drawn: bool) -> u64 {
        let seconds = now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_secs();
        note(if drawn { CALLS.fetch_add(1, std::sync::atomic::Ordering::Relaxed) } else { seconds }).await
    }

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn the_test_sets_the_clock_and_reads_the_arguments() {
    let conditions =
        Conditions::default().starting_at(UNIX_EPOCH + Duration::from_secs(2_000_000_000)).same_calls();
    conditions.run::<stamps::Stamps>(false).unwrap();
    assert_eq!(calls()[0].args::<(u64,)>(), (2_000_000_000,));
    conditions.differs("note").run::<stamps::Stamps>(true).unwrap();
}

#[test]
#[should_panic = "and the direct call did not"]
fn a_call_with_other_arguments_fails_the_test() {
    _ = Conditions::default().same_calls().run::<stamps::Stamps>(true);
}

#[test]
#[should_panic = "has a mock, but is no `#[function]`"]
fn a_mock_that_would_never_run_is_refused() {
    async fn other() {}
    _ = Conditions::default().mock(other, || ()).run::<stamps::Stamps>(false);
}

#[jointlambda::workflow_mod]
mod listens {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn listens() -> bool {
        let is_bound = bind().await;
        sleep("1 day").await;
        is_bound
    }

    #[function]
    async fn bind() -> bool {
        tokio::net::TcpListener::bind("127.0.0.1:0").await.is_ok()
    }
}

#[test]
#[should_panic = "help: add `.real_io()`"]
fn a_socket_needs_real_io() {
    assert!(Conditions::default().real_io().same_calls().run::<listens::Listens>(()).unwrap());
    _ = jointlambda_testing::run::<listens::Listens>(());
}

#[jointlambda::workflow_mod]
mod relays {
    use std::time::Duration;

    use jointlambda::{Stream, call, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[stream]
    const WORDS: Stream<String> = Stream::named("words");

    #[workflow]
    pub(crate) async fn relays() -> Result<()> {
        sleep("1 day").await;
        relay().await
    }

    #[function(timeout = "15m")]
    async fn relay() -> Result<()> {
        let remaining = call().remaining();
        assert!(remaining <= Duration::from_secs(900) || remaining == Duration::MAX, "{remaining:?} remain");
        let written = WORDS.write(async |out| {
            out.emit(call().run_key().await?);
            tokio::time::sleep(Duration::from_millis(1)).await;
            Ok(())
        });
        written.await
    }
}

/// In real time, each of the delays that the faults make would take minutes.
#[test]
fn with_real_io_a_function_still_reads_the_clock_and_the_store_in_virtual_time() {
    Conditions::default().real_io().every_fault::<relays::Relays>((), |ended| ended.unwrap().unwrap());
}

#[jointlambda::workflow_mod]
mod gathers {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn gathers() -> Vec<u64> {
        fan_out([1, 2], async |n| all(n).await).await
    }

    #[function(batch(size = 2, wait = "1s"))]
    pub(crate) async fn all(numbers: Vec<u64>) -> Vec<u64> {
        numbers
    }
}

#[test]
fn each_member_of_a_batch_is_a_call() {
    let doubled = Conditions::default()
        .mock(gathers::all, |numbers: Vec<u64>| numbers.iter().map(|n| 2 * n).collect::<Vec<_>>());
    doubled.same_calls().every_fault::<gathers::Gathers>((), |ended| {
        assert_eq!((ended.unwrap(), calls().len()), (vec![2, 4], 2))
    });
}
