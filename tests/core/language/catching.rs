//! Failures as values: `catch(f(x)).await` must give the same in a distributed run as in the plain one, with
//! a fault at every operation too. The error message is that of the last delivery, which may have had a fault
//! of its own.

mod broken_after {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Here the code after the call fails, not the call.
        #[workflow]
        pub(crate) async fn after(x: u64) -> u64 {
            let kept = catch(same(x)).await;
            assert!(kept.is_err(), "it is {kept:?}");
            same(x).await
        }

        #[function]
        async fn same(x: u64) -> u64 { x }
    }
}

mod told {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn told(x: u64) -> Result<u64, Failed> {
            catch(burns(x)).await
        }

        #[function]
        async fn burns(x: u64) -> u64 { panic!("the card of {x} burns") }
    }
}

#[test]
fn a_panic_says_the_same_as_in_the_plain_run() {
    use jointlambda::Workflow;
    use jointlambda_trials::unfused;
    let (plain, distributed) = jointlambda_local::virtual_time(0, async {
        (told::Told::plain(7).await, unfused::in_memory::<told::Told>().run("key", 7).await.unwrap())
    });
    assert_eq!(
        (plain.clone(), plain.unwrap_err().to_string()),
        (distributed, "the card of 7 burns".to_owned())
    );
}

#[test]
fn only_the_failure_of_the_function_is_caught() {
    use jointlambda::{EmbeddedError, RunError};
    use jointlambda_trials::unfused;
    let ended = jointlambda_local::virtual_time(0, async {
        unfused::in_memory::<broken_after::After>().run("key", 7).await
    });
    let Err(EmbeddedError::Run(RunError::Failed(failure))) = ended else { panic!("{ended:?}") };
    assert_eq!(failure.cause, "the code after same panicked: it is Ok(7)");
}
