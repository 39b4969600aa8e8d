//! The client of a command that ends at once begins no call, because its exit would interrupt that call.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use jointlambda::{Embedded, Options, Workflow as _, private::AnyWorkflow};
use jointlambda_local::{embedded::config_of, virtual_time};

use self::office::Fax;

static HAS_BEGUN: AtomicBool = AtomicBool::new(false);

#[jointlambda::workflow_mod]
mod office {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn fax(page: u32) -> u32 {
        send(page).await
    }

    #[function(at_most_once)]
    async fn send(page: u32) -> u32 {
        super::HAS_BEGUN.store(true, super::SeqCst);
        page
    }
}

#[test]
fn a_passive_client_sends_no_event_with_the_row_of_a_run() {
    virtual_time(1, async {
        let workflow = AnyWorkflow::of::<Fax>();
        let clouds = Embedded::of(workflow, config_of(Fax::definition()), Options::default()).unwrap();

        let client = clouds.client().clone().passive().cast::<Fax>();
        client.start("one", 1).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(!HAS_BEGUN.load(SeqCst));
    });
}
