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

mod tagging {
    use super::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        async fn crawl(url: String) {
            fetch(url).await
        }

        #[function]
        async fn fetch(url: String) {
            jointlambda::tag("url", url);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_tag_finds_its_run_and_no_other() {
        let harness = deploy::<Crawl>(&Schedule::default());
        let url = |key: &str| format!("{0}/{key}/{0}", "猫".repeat(100));
        for key in ["a", "b"] {
            harness.client.run(key, url(key)).await.unwrap();
        }

        let mut filter = Filter::default();
        filter.tags.push(format!("url={}", url("b")));
        let found = harness.client.find(&filter, 9).await.unwrap().runs;
        assert_eq!(Vec::from_iter(found.iter().map(|run| &run.key)), ["b"]);
    }
}

mod many_tags {
    use super::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        async fn newsletter() {
            mail(0, 20).await;
            _ = join!(mail(10, 700), mail(600, 800));
            mail(790, 801).await
        }

        #[function]
        async fn mail(from: u32, to: u32) {
            for customer in from..to {
                jointlambda::tag("customer", customer);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_run_keeps_all_its_tags_and_is_found_by_the_last() {
        let harness = deploy::<Newsletter>(&Schedule::default());
        harness.client.run("a", ()).await.unwrap();

        let mut filter = Filter::default();
        filter.tags.push("customer=800".to_owned());
        let found = harness.client.find(&filter, 9).await.unwrap().runs;

        let all =
            std::collections::BTreeSet::from_iter((0..=800).map(|customer| format!("customer={customer}")));
        assert_eq!(Vec::from_iter(found.iter().map(|run| &run.tags)), [&all]);
    }
}
