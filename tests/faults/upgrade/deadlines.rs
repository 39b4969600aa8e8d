//! The deadline of a run that migrates or is redriven, and the tickets that it has made before.

use std::time::Duration;

use jointlambda::{Client, Options, runs::Upgraded};
use jointlambda_runtime::untyped::AnyInput;

use crate::upgrade::{
    released, version,
    world::{KEY, World, settle, ticket},
};

const DAY: Duration = Duration::from_hours(24);

version!(brief {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> String {
        let (ticket, answer) = callback::<u64>();
        ask(ticket).await;
        let number = answer.within("2d").await.unwrap_or(0);
        format!("got {number}")
    }
});

version!(longer {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> String {
        let (ticket, answer) = callback::<u64>();
        ask(ticket).await;
        let number = answer.within("2d").await.unwrap_or(0);
        sleep("40d").await;
        format!("got {number} later")
    }
});

version!(approval {
    #[workflow(lock = "empty.lock", deadline = "10d")]
    pub(crate) async fn run() -> String {
        let (ticket, answer) = callback::<u64>();
        ask(ticket).await;
        format!("got {}", answer.await)
    }
});

/// Lets days pass, in which rows expire.
async fn pass(world: &World, days: u32) {
    for _ in 0..days {
        world.after(DAY).await;
        world.clouds.sweep_expired().await.unwrap();
    }
}

#[test]
fn a_migrated_run_gets_time_for_the_waits_that_its_new_version_adds() {
    World::run(&released!(brief, longer), async |world| {
        world.start(0, ()).await;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);

        pass(world, 43).await;
        assert_eq!(world.result().await, "got 0 later");
    });
}

#[test]
fn a_migrated_run_keeps_the_deadline_that_its_start_has_stated() {
    let releases = released!(brief, longer);
    World::run(&releases, async |world| {
        let options = Options::default().deadline(7 * DAY);
        let client = Client::of(releases[0], world.clouds.backends_for_client(), options);
        client.start_any(KEY, AnyInput::of(())).await.unwrap();
        settle().await;

        let stated = client.report(&world.run).await.unwrap().deadline;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);
        assert_eq!(world.clients[1].report(&world.run).await.unwrap().deadline, stated);
    });
}

#[test]
fn a_ticket_lasts_as_long_as_the_deadline_of_a_redrive() {
    let releases = released!(approval);
    World::run(&releases, async |world| {
        world.start(0, ()).await;
        pass(world, 11).await;

        let options = Options::default().deadline(60 * DAY);
        let patient = Client::of(releases[0], world.clouds.backends_for_client(), options);
        patient.redrive(&world.run).await.unwrap();
        pass(world, 40).await;

        world.clients[0].signal(&ticket(0), 7_u64).await.unwrap();
        world.clouds.sweep_expired().await.unwrap();
        assert_eq!(world.result().await, "got 7");
    });
}
