//! Filters for runs, and actions on what they have found.

use std::fmt;

use jointlambda::{
    Status,
    prelude::*,
    runs::{Activity, Condition, Filter},
};
use jointlambda_runtime::client::Bulk;
use jointlambda_testkit::fault::Schedule;

use crate::runs::{deploy, settle};

#[derive(Debug, Serialize, Deserialize)]
struct Refused(u32);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the bank said {}", self.0)
    }
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");
    #[topic]
    const CODES: jointlambda::Topic<u32> = jointlambda::Topic::named("codes");

    #[workflow]
    async fn order() -> std::result::Result<(), Refused> {
        let mut codes = CODES.open();
        let code = codes.next().await;
        charge(code).await
    }

    #[function]
    async fn charge(code: u32) -> std::result::Result<(), Refused> {
        tokio::time::sleep(std::time::Duration::from_secs(9)).await;
        Err(Refused(code))
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_that_has_left_its_filter_is_not_changed_and_its_error_is_found_as_printed() {
    let harness = deploy::<Order>(&Schedule::default());
    let (client, mut filter) = (&harness.client, Filter::default());
    let run = client.start("a", ()).await.unwrap();
    filter.conditions = vec![Condition::Doing(Activity::Waiting)];
    assert_eq!(client.find(&filter, 9).await.unwrap().runs.len(), 1);
    client.send("a", &CODES, "1", 51).await.unwrap();
    settle().await;
    Bulk::Cancel.apply(&client.cast(), "a", &filter).await.unwrap_err();
    assert_eq!(client.status(&run).await.unwrap(), Status::Running);

    client.result(&run).await.unwrap().unwrap_err();
    (filter.conditions, filter.error) = (Vec::new(), "bank said #".to_owned());
    assert_eq!(client.find(&filter, 9).await.unwrap().runs[0].error.as_deref(), Some("the bank said 51"));
}
