//! `asking_earlier STORE KEY FILE HOURS [no]` leaves a waiting run of `asking` in a store, as a process would that died
//! so many hours ago. With `no`, the run was answered with a no. So no test has to wait for a timer, or to outrun one.

use std::{
    env, fs,
    process::{self, ExitCode},
    time::{Duration, UNIX_EPOCH},
};

use jointlambda::{Config, Embedded, Options, Storage, prelude::Ticket};

use crate::asking::{Asking, Reply};

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let args: Vec<_> = env::args().skip(1).collect();
    let [store, key, file, hours, answer @ ..] = &args[..] else { panic!("too few arguments") };
    let then = UNIX_EPOCH.elapsed().unwrap() - Duration::from_hours(hours.parse().unwrap());
    let (storage, epoch_ms) = (Storage::Disk(store.into()), Some(then.as_millis() as u64));
    let config = Config { storage, epoch_ms, ..Embedded::<Asking>::config() };
    let clouds = Embedded::<Asking>::new(config, Options::default()).unwrap();
    clouds.client().start(key, file.into()).await.unwrap();
    clouds.clouds().idle().await;
    if answer == ["no"] {
        let ticket: Ticket = fs::read_to_string(file).unwrap().parse().unwrap();
        clouds.client().signal(&ticket, Reply { by: "Ann".to_owned(), yes: false }).await.unwrap();
        clouds.clouds().idle().await;
    }
    // As after a kill, nothing closes the store.
    process::exit(0)
}
