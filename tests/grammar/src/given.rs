//! Everything that the programs use: the words of the language, the work of their functions, and macros like
//! those that users write.

use std::{
    any::Any,
    fmt::Debug,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::{Mutex, MutexGuard, PoisonError},
};

pub use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    fmt::Write as _,
    ops::{Bound, Range, RangeInclusive},
    time::Duration,
};

pub use ::anyhow::{self, Context, anyhow, bail, ensure};
pub use futures_util::{
    StreamExt as _, TryStreamExt as _,
    future::{join_all, select_all, select_ok, try_join_all},
    stream,
};
pub use jointlambda::{
    Topic, child,
    prelude::{
        Cloud, Deserialize, Serialize, Ticket, TimedOut, callback, callbacks, catch, fan_out, join, race,
        sleep, try_fan_out, try_join,
    },
};
pub use jointlambda::{prelude::first_ok, select};
pub use serde_json::{Value, json};

pub use crate::{bump, declare, each, named, once, or_else, own, shapes::*, times, twice, with};

/// The calls of functions since the last [`take_calls`].
static CALLS: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn calls() -> MutexGuard<'static, Vec<String>> {
    CALLS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the calls since the last time, sorted, because branches make them in any order.
pub(crate) fn take_calls() -> Vec<String> {
    let mut calls = std::mem::take(&mut *calls());
    calls.sort();
    calls
}

/// Records a call, and returns the first argument.
pub fn called<T: Debug>(name: &str, arguments: T) -> T {
    calls().push(format!("{name}({arguments:?})"));
    arguments
}

/// The work of `double`.
pub fn doubled(x: u64) -> u64 {
    if crate::repairs::is_mocked() { crate::repairs::mock(x) } else { 2 * called("double", x) % 1000 }
}

/// The work of `add`.
pub fn added(x: u64, y: u64) -> u64 {
    called("add", (x, y));
    (x + y) % 1000
}

/// The work of `maybe`.
pub fn if_large(x: u64) -> Option<u64> {
    (called("maybe", x) > 3).then(|| x - 1)
}

/// The work of `list`.
pub fn listed(n: u64) -> Vec<u64> {
    (0..called("list", n) % 5).collect()
}

/// The work of `ping`.
pub fn pinged(x: u64) -> Result<(), String> {
    if called("ping", x).is_multiple_of(3) { Err(x.to_string()) } else { Ok(()) }
}

/// The work of `strict`.
pub fn if_small(x: u64) -> Result<u64, String> {
    if called("strict", x) < 70 { Ok(x + 1) } else { Err(format!("{x} is large")) }
}

/// The work of `look`.
pub fn looked_for(x: u64) -> Result<Option<u64>, String> {
    [Ok(None), Ok(Some(x)), Err(x.to_string())][called("look", x) as usize % 3].clone()
}

/// The work of `nested`.
pub fn one_inside(x: Option<Option<u64>>) -> Option<Option<u64>> {
    called("nested", x).map(|x| x.filter(|x| *x > 2))
}

/// The work of `shout`.
pub fn shouted(text: String) -> String {
    called("shout", text).to_uppercase()
}

/// The work of `measure`.
pub fn measured(text: &str, list: &[u64]) -> u64 {
    called("measure", (text, list));
    (text.len() + list.len()) as u64
}

/// The work of `risky`.
pub fn unless_odd(x: u64) -> anyhow::Result<u64> {
    ensure!(called("risky", x).is_multiple_of(2), "{x} is odd");
    Ok(x / 2)
}

/// The work of `send`. The tickets differ in each run, so only their number counts.
pub fn sent(tickets: &[Ticket]) -> u64 {
    called("send", tickets.len() as u64)
}

/// Adds one.
pub fn tick(count: &mut u64) -> u64 {
    *count += 1;
    *count % 1000
}

/// A hash of a value. Different values nearly always have different hashes. Floats are hashed by their bits.
pub fn seen<T: Debug + 'static>(value: &T) -> u64 {
    digest(value, value)
}

fn digest(shown: &dyn Debug, value: &dyn Any) -> u64 {
    let bits = value.downcast_ref::<f64>().map(|value| value.to_bits());
    let bits = bits.or_else(|| value.downcast_ref::<f32>().map(|value| value.to_bits().into()));
    let mut hasher = DefaultHasher::new();
    bits.map_or_else(|| format!("{shown:?}"), |bits| bits.to_string()).hash(&mut hasher);
    hasher.finish() % 1000
}

pub use self::children::{HEARD, Listener, Twice, listener, twice};

#[jointlambda::workflow_mod]
mod children {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    /// The child of all programs.
    #[workflow(child)]
    pub async fn twice(x: u64) -> u64 {
        if x >= 1_000 {
            sleep("1 day").await;
        }
        double_in_child(x).await
    }

    /// What a program says to its child.
    #[topic]
    pub const HEARD: Topic<u64> = Topic::named("heard");

    /// A child that waits for one message.
    #[workflow(child)]
    pub async fn listener() -> u64 {
        let mut heard = HEARD.open();
        double_in_child(heard.next().await).await
    }

    #[function]
    async fn double_in_child(x: u64) -> u64 {
        super::doubled(x)
    }
}
