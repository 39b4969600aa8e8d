//! What `run --detach` says of a run does not depend on how fast the workers are.

use std::time::Duration;

use jointlambda_runtime::{Client, Status, backend::Backend, untyped::AnyInput};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::{
    fault::{Operation, Schedule},
    layer::{Layer, Result},
};
use tokio::time::sleep;

use self::workflows::Measure;

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(super) async fn measure(text: String) -> usize {
        if text.is_empty() { 0 } else { length(text).await }
    }

    #[function]
    async fn length(text: String) -> usize {
        text.len()
    }
}

/// The client reads so slowly that a short run has ended by then.
#[derive(Clone)]
struct SlowReads;

impl Parts for SlowReads {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        sound.into_iter().map(|backend| SlowReads.over(backend)).collect()
    }
}

impl Layer for SlowReads {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        request: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        if operation == Operation::Get {
            sleep(Duration::from_secs(1)).await;
        }
        request.await
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_run_is_described_as_its_start_has_left_it() {
    let harness = Harness::<Measure>::new(&SlowReads, &Schedule::default()).unwrap();
    let client: Client = harness.client.cast();
    let detach = async |key, text: &str| client.detach_any(key, AnyInput::of(text.to_owned())).await.unwrap();

    let new = detach("one call", "tea").await;
    assert_eq!((new.status, new.ended_at), (Status::Running, None));
    assert_eq!(harness.observer.status(&new.run).await.unwrap(), Status::Returned);

    assert_eq!(detach("one call", "tea").await.status, Status::Returned);
    assert_eq!(detach("no call", "").await.status, Status::Returned);
}
