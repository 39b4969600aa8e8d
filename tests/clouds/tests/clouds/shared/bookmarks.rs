//! A follower comes back to a function's URL with a bookmark.

use std::time::{Duration, SystemTime};

use jointlambda::http::{Scope, Verb};
use jointlambda_cloud_tests::{Account as _, Deploy, served::WORDS};
use jointlambda_deploy::HTTP;
use jointlambda_providers::deployed::{KEYS, WORKFLOW};
use jointlambda_runtime::keys::Keys;
use jointlambda_test_support::in_time;

use super::{Cloud, Served, request};

/// The ids that are bookmarks. Each follows the event of its part.
fn ids_of(events: &str) -> Vec<&str> {
    events.lines().filter_map(|line| line.strip_prefix("id: ")).filter(|id| id.contains('-')).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_continues_after_its_own_part_and_begins_anew_after_another() {
    let account = Cloud::start().await;
    let secret = Keys::secret_from(b"one");
    account.deploy::<Served>(Deploy::with([(KEYS, &*secret), (WORKFLOW, "served")])).await;
    let address = account.open_address::<Served>(HTTP).await;

    let client = account.client::<Served>(&secret);
    for key in ["own", "other"] {
        in_time(client.run(key, ())).await.unwrap();
    }

    let scope = Scope::new(&["served"], &[Verb::Result], SystemTime::now() + Duration::from_hours(1));
    let token = scope.sign(&secret.parse().unwrap()).unwrap();
    let follow = async |key: &str, after: &str| {
        let path = format!("v1/served/runs/{key}/streams/text?after={after}");
        let request = request(&address, "GET", &path, "").header("accept", "text/event-stream");
        let response = request.bearer_auth(&token).send().await.unwrap();
        response.error_for_status().unwrap().text().await.unwrap()
    };

    let own = follow("own", "").await;
    assert!(WORDS.iter().all(|word| own.contains(word)), "{own}");
    assert_eq!(ids_of(&follow("own", ids_of(&own)[1]).await), ids_of(&own)[2..]);

    // Like a lost part, this one has the same index and another writer.
    let other = follow("other", "").await;
    assert_eq!(ids_of(&follow("own", ids_of(&other)[1]).await), ids_of(&own));
}
