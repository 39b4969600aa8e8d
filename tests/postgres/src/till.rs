//! Workflows whose effects can be counted: each call appends a byte to a file.

use std::{
    fs::{self, File},
    io::Write as _,
};

pub use self::workflows::*;

/// How many calls have begun with this file.
pub fn calls(file: &str) -> u64 {
    fs::metadata(file).map_or(0, |file| file.len())
}

fn count_call(file: &str) {
    let mut file = File::options().create(true).append(true).open(file).expect("it can be opened");
    file.write_all(b".").expect("it can be written");
}

#[jointlambda::workflow_mod]
mod workflows {
    use std::{hint::black_box, time::Duration};

    use jointlambda::prelude::*;

    use crate::workflows::released;

    const HOME: Cloud = Cloud::server("home");

    /// Amounts to add. A zero ends the run.
    #[topic]
    pub const AMOUNTS: Topic<u64> = Topic::named("amounts");

    /// Pays once, and returns the sum of its amounts.
    #[workflow(http, deadline = "365 days")]
    pub async fn till(payments: String) -> u64 {
        let mut amounts = AMOUNTS.open();
        pay(payments).await;

        let mut total = 0;
        while let amount @ 1.. = amounts.next().await {
            total += amount;
        }
        total
    }

    /// Pays if `kind` is a path. Otherwise it aborts its process, or takes much memory.
    #[workflow]
    pub async fn risky(kind: String) {
        if kind.starts_with('/') {
            pay(kind).await
        } else if kind == "abort once" {
            abort_once().await
        } else {
            misbehave(kind).await
        }
    }

    /// Gathers large pages. The call for a page returns when `gate` holds its number, or a higher one.
    #[workflow]
    pub async fn book(count: u64, begun: String, gate: String) -> Vec<String> {
        let mut pages = Vec::new();
        for number in 1..=count {
            pages.push(write(number, begun.clone(), gate.clone()).await);
        }
        pages
    }

    #[function(at_most_once, timeout = "15m")]
    async fn pay(payments: String) {
        super::count_call(&payments);
        // A test may hold the payment by making this file, until it removes it.
        while std::fs::exists(format!("{payments}.hold")).is_ok_and(|exists| exists) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    #[function(at_most_once, timeout = "1s")]
    async fn abort_once() {
        std::process::abort();
    }

    #[function(memory = 16, timeout = "15m")]
    async fn misbehave(kind: String) {
        if kind == "abort" {
            std::process::abort();
        }

        let _held = black_box(vec![1_u8; 400 << 20]);
        std::future::pending().await
    }

    #[function(timeout = "15m")]
    async fn write(number: u64, begun: String, gate: String) -> String {
        super::count_call(&begun);
        released(&gate, number).await;
        format!("{number:08}").repeat(5_000)
    }
}
