//! The protocol between `measure` and the measured programs. `measure` writes a load in each line of the
//! standard input. The program answers it with one line of JSON: how long each run took. The programs in
//! Python do the same.

use std::{
    io::{self, Write},
    time::{Duration, Instant},
};

/// The shape of the runs in a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Steps one after another. Each adds 1 to the result of the previous one.
    Chain,
    /// Steps side by side. Each adds 1 to its index; the result is their sum.
    Map,
    /// Steps one after another. Each borrows a list of texts, and returns 2 KB for it; the result is its length.
    History,
    /// A chain that carries a text of 1 MB, which only one more step at its end reads.
    Carried,
    /// A chain whose steps each take a text of 1 MB, and return it with another first letter.
    Text,
    /// The same with any bytes.
    Bytes,
    /// One step with a limit that has room for all runs.
    Free,
    /// One step with a limit of 8 at once.
    Queued,
    /// One message to an open run, and its reply.
    Ask,
}

/// Prints `ready`, and answers one load after another until the standard input ends. `run` does one run with
/// the given number of steps, from a client's request to its result.
///
/// # Panics
/// If a line is not a load, or a run has a wrong result.
pub(crate) async fn serve<F>(run: impl Fn(Shape, u64) -> F + Clone + Send + 'static)
where
    F: Future<Output = u64> + Send + 'static,
{
    answer("ready");
    for line in io::stdin().lines() {
        let line = line.expect("it is text");
        let [shape, steps, at_once, seconds] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("`{line}` is no load: write SHAPE STEPS AT_ONCE SECONDS")
        };
        let number = |text: &str| text.parse::<u64>().expect("it is a number");
        let (steps, at_once, seconds) = (number(steps), number(at_once), number(seconds));
        let (shape, expected) = match shape {
            "chain" => (Shape::Chain, steps),
            "map" => (Shape::Map, steps * (steps + 1) / 2),
            "history" => (Shape::History, steps),
            "carried" => (Shape::Carried, steps),
            "text" => (Shape::Text, steps),
            "bytes" => (Shape::Bytes, steps),
            "free" => (Shape::Free, 1),
            "queued" => (Shape::Queued, 1),
            "ask" => (Shape::Ask, 1),
            _ => panic!(
                "`{shape}` is no shape: write chain, map, history, carried, text, bytes, free, queued or ask"
            ),
        };
        let begin = Instant::now();
        let end = begin + Duration::from_secs(seconds);
        let clients = (0..at_once).map(|_| {
            let run = run.clone();
            tokio::spawn(async move {
                let mut each_ms = Vec::new();
                while Instant::now() < end {
                    let begin = Instant::now();
                    assert_eq!(run(shape, steps).await, expected, "{shape:?} of {steps}");
                    each_ms.push(begin.elapsed().as_secs_f64() * 1e3);
                }
                each_ms
            })
        });
        let clients: Vec<_> = clients.collect();
        let mut all_ms = Vec::new();
        for client in clients {
            all_ms.extend(client.await.expect("each run has its result"));
        }
        answer(&format!("{{\"seconds\": {}, \"ms\": {all_ms:?}}}", begin.elapsed().as_secs_f64()));
    }
}

fn answer(line: &str) {
    println!("{line}");
    io::stdout().flush().expect("somebody reads");
}
