//! A schedule on workers, in real time.

use jointlambda::runs::Which;
use jointlambda_server::Workers;
use jointlambda_postgres_tests::{
    deployment::{AGAIN, client, settings},
    postgres::{Disk, Postgres},
};

macro_rules! version {
    ($name:ident $version:tt) => {
        mod $name {
            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::server("home");

                #[workflow(version = $version, schedule(every = "1m"))]
                pub(super) async fn minutely() -> String { name().await }

                #[function]
                async fn name() -> String { $version.to_owned() }
            }
        }
    };
}

version!(old "old");
version!(new "new");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_schedule_follows_a_release_and_a_rollback() {
    let server = Postgres::start(Disk::IsQuick);
    let address = format!("{0}?schema=a {0}?schema=b", server.address());
    let (workers, client) = (
        Workers::start::<old::Minutely>(settings(&address)).await.unwrap(),
        client::<old::Minutely>(&address),
    );
    let until = async |holds: &dyn Fn(&jointlambda::runs::ScheduleReport) -> bool| loop {
        match client.schedule().await.unwrap() {
            report if holds(&report) => break report,
            _ => tokio::time::sleep(AGAIN).await,
        }
    };
    until(&|report| report.next.is_some()).await;
    let released = Workers::start::<new::Minutely>(settings(&address)).await.unwrap();
    let before = until(&|report| report.is_of_another_version).await.last;
    let key = until(&|report| report.last != before).await.last.unwrap();
    while !client.list(Which::All, 9).await.unwrap().runs.iter().any(|run| run.key == key) {
        tokio::time::sleep(AGAIN).await;
    }
    assert_eq!(client.result(&client.run_id(&key)).await.unwrap(), "new");
    released.stop().await;
    assert_eq!(until(&|report| !report.is_of_another_version).await.dropped, 0);
    workers.stop().await;
}
