//! Replies, series and streams under every single fault.

use jointlambda::testing::{Conditions, replies, streamed};
use jointlambda_trials::live::{COMMANDS, Command, Tally, WORDS};

#[jointlambda::workflow_mod]
mod workflow {
    use std::time::Duration;

    use jointlambda::{Stream, prelude::*};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[stream]
    pub(super) const DRAWN: Stream<(u32, u32)> = Stream::named("drawn");

    #[workflow(home = AWS)]
    pub(super) async fn both() -> [Vec<(u32, u32)>; 2] {
        let (fresh, last) = join!(draw(), count());
        [fresh, last]
    }

    /// Each execution has other chunks.
    #[function(on = ALI, failover = [AWS])]
    async fn draw() -> Vec<(u32, u32)> {
        let drawn = DRAWN.write(async |out| {
            let (execution, mut all) = (fastrand::u32(..), Vec::new());
            for number in 100..103 {
                all.push((number, execution));
                out.emit((number, execution));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok::<_, ()>(all)
        });
        drawn.await.unwrap()
    }

    /// Its first attempt fails half-way. Returns its last chunk.
    #[function(on = AWS, retry(attempts = 9))]
    async fn count() -> Vec<(u32, u32)> {
        let counted = DRAWN.resume(async |out, last| {
            let execution = fastrand::u32(..);
            for number in last.map_or(0, |(number, _)| number + 1)..4 {
                out.emit((number, execution));
                tokio::time::sleep(Duration::from_secs(1)).await;
                if number == 1 {
                    return Err(());
                }
            }
            Ok(vec![last.filter(|(number, _)| *number == 3).unwrap_or((3, execution))])
        });
        counted.await.unwrap_or_else(|()| std::panic::resume_unwind(Box::new("half-way")))
    }
}

#[test]
fn the_text_is_that_of_the_committed_value_and_a_checkpoint_repeats_no_chunk() {
    for conditions in [Conditions::default(), Conditions::default().latencies().duplicates(100)] {
        conditions.every_fault::<workflow::Both>((), |result| {
            let ([fresh, last], mut texts) = (result.unwrap(), streamed(&workflow::DRAWN));
            texts.sort();
            assert_eq!(texts[1..], [fresh]);
            assert_eq!(Vec::from_iter(texts[0].iter().map(|(number, _)| *number)), [0, 1, 2, 3]);
            assert_eq!(texts[0][3..], last);
        });
    }
}

#[test]
fn a_series_reads_each_message_once_and_keeps_its_state() {
    use Command::*;
    let commands = [
        ("0s", Add(1)),
        ("0s", HandOver),
        ("0s", Add(2)),
        ("2h", Say(2)),
        ("2h", End),
        ("9h", Add(8)),
        ("9h", End),
    ];
    let series = commands
        .into_iter()
        .fold(Conditions::default().series(), |all, (after, one)| all.send(after, &COMMANDS, one));
    series.sample(400).every_fault::<Tally>(100, |result| {
        let text = streamed(&WORDS).concat().concat();
        assert_eq!(replies(&COMMANDS), ["101", "101", "103", &text, "103", "108", "108"]);
        assert_eq!(result.unwrap(), 108);
    });
}
