//! One setting and one command give a workflow a quorum.

use jointlambda_cloud_tests::office::trio::Trio;
use serde_json::json;

use super::{Accounts, Checkout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_release_makes_the_stores_a_quorum_on_which_runs_outlast_a_lost_cloud() {
    let accounts = Accounts::new().await;
    let checkout = Checkout::new::<Trio>(&accounts);
    checkout.init(None, "[quorum]\nstores = ['AWS', 'ALI', 'WEST']\n");

    let said = checkout.try_to("deploy --yes").ok();
    assert!(said.contains("Making the stores a quorum") && !said.contains("`doctor` says"), "{said}");
    assert!(checkout.cli("run").ok().contains("AWS and ALI"));
    assert_eq!(checkout.deploy("--dry-run")["changes"], json!({ "aws": [], "aliyun": [] }));

    accounts.ali.set_outage(Some(true));
    assert!(checkout.cli("run").ok().contains("AWS and WEST"));
}
