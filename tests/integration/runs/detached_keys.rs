//! The key of a detached run is free again when that run has expired, in the direct call of a test too.

use jointlambda::testing::{Conditions, calls};

use self::workflows::{Again, Remind};

#[jointlambda::workflow_mod]
mod workflows {
    use std::time::Duration;

    use jointlambda::{Topic, child, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[topic]
    const TEXTS: Topic<u64> = Topic::named("texts");

    /// Uses one key twice. Returns what became of a message just before the second time.
    #[workflow(deadline = "90d")]
    pub(super) async fn remind(hours: u64) -> String {
        child::<Reminder>(()).detach("ada").await;
        _ = TEXTS.send::<Reminder>("ada", 1).await;

        sleep(Duration::from_hours(hours)).await;
        let late = TEXTS.send::<Reminder>("ada", 2).await;

        child::<Reminder>(()).detach("ada").await;
        _ = TEXTS.send::<Reminder>("ada", 3).await;
        format!("{late:?}")
    }

    #[workflow(child, deadline = "7d")]
    pub(super) async fn reminder() {
        let mut texts = TEXTS.open();
        let text = texts.next().await;
        child::<Letter>(text).key("to ada").await;
    }

    #[workflow(child)]
    pub(super) async fn letter(text: u64) {
        mail(text).await;
    }

    /// Detaches itself under one key, before and after 20 days.
    #[workflow(child)]
    pub(super) async fn again(is_first: bool) {
        if is_first {
            child::<Again>(false).detach("copy").await;
            sleep("20 days").await;
            child::<Again>(false).detach("copy").await;
        } else {
            mail(0).await;
        }
    }

    #[function]
    async fn mail(_text: u64) {}
}

#[test]
fn the_key_of_a_detached_run_is_taken_until_that_run_expires() {
    let kept = ("Err(Ended)", &["mail(1)"][..]);
    let expired = ("Err(NoSuchRun)", &["mail(1)", "mail(3)"][..]);

    // With the default retention, such a run expires a little over 18 days after its start.
    for (hours, (late, mails)) in [(24, kept), (18 * 24 + 1, kept), (18 * 24 + 3, expired)] {
        let conditions = Conditions::default();

        assert_eq!(conditions.run::<Remind>(hours).unwrap(), late, "{hours} h");
        assert_eq!(calls(), mails, "{hours} h");

        assert_eq!(conditions.plain::<Remind>(hours), late, "the direct call, {hours} h");
        assert_eq!(calls(), mails, "the direct call, {hours} h");
    }
}

#[test]
fn the_deadline_of_a_test_keeps_the_detached_runs_of_its_workflow() {
    let conditions = Conditions::default().deadline("90d");

    conditions.run::<Again>(true).unwrap();
    assert_eq!(calls(), ["mail(0)"]);

    conditions.plain::<Again>(true);
    assert_eq!(calls(), ["mail(0)"], "the direct call");
}
