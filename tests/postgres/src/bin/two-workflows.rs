//! A program that starts workers for each of two workflows, on the database in `DATABASE_URL`.

use std::time::Duration;

use jointlambda::server::{StartError, Workers};
use jointlambda_postgres_tests::{
    deployment::settings,
    workflows::{hazard::Hazard, sums::Sums},
};

#[tokio::main]
async fn main() -> Result<(), StartError> {
    let settings = settings("$DATABASE_URL").lease(Duration::from_secs(1));
    let sums = Workers::start::<Sums>(settings.clone()).await?;
    let hazard = Workers::start::<Hazard>(settings).await?;
    tokio::select! {
        _ = sums.ended() => Ok(()),
        _ = hazard.ended() => Ok(()),
    }
}
