//! The scenarios of replies, series and streams.

use futures_util::future::try_join_all;
use jointlambda::{
    Status,
    runs::{Follower, Part, SendError, Series},
};

use super::{Result, Runs, Trial, holds, request, retried, same};
use crate::{COMMANDS, Case, Command, JlVerify, TEXT, action::words};

pub(super) async fn replies(Trial { runs, .. }: Trial<'_>) -> Result {
    runs.start("replies", Case::Talk(1)).await?;
    let key = runs.key("replies");
    let ask = async |id, command| {
        retried(|| runs.client.ask(&key, &COMMANDS, id, command).into_future(), may_be_repeated).await
    };

    same("the replies", [ask("a", Command::Add(2)).await?, ask("b", Command::Add(4)).await?], ["3", "7"])?;
    let last = ask("c", Command::Quit).await;
    holds(
        matches!(last, Err(SendError::NoReply(Status::Returned))),
        format_args!("the last one got {last:?}"),
    )?;

    same("the repeated reply", ask("a", Command::Add(2)).await?, "3")?;
    let other = ask("a", Command::Add(3)).await;
    holds(matches!(other, Err(SendError::OtherMessage)), format_args!("another message got {other:?}"))
}

pub(super) async fn handovers(Trial { runs, .. }: Trial<'_>) -> Result {
    let series = series(runs, "handovers", 0);
    let commands = [Command::Add(1), Command::HandOver, Command::Add(2), Command::HandOver, Command::Add(4)];

    // Each is sent twice at once, while the series begins and hands over.
    let twice = || (0..).zip(commands).flat_map(|(id, command)| [(id, command); 2]);
    let ask_all = || try_join_all(twice().map(|(id, command)| ask(&series, id, command)));
    let replies = ask_all().await?;
    holds(replies.chunks(2).all(|both| both[0] == both[1]), format_args!("the replies are {replies:?}"))?;

    same("the total", ask(&series, 10, Command::End).await?, "7")?;
    let ended = request(async || series.current().await).await?.ok_or("the series has no run")?;
    same("the result", request(async || runs.client.result(&runs.client.run_id(&ended)).await).await?, "7")?;
    same("the repeated replies", ask_all().await?, replies)?;

    // A new message begins the series again.
    same("the next total", ask(&series, 11, Command::Add(8)).await?, "8")?;
    Ok(ask(&series, 12, Command::End).await.map(drop)?)
}

pub(super) async fn hold(Trial { runs, .. }: Trial<'_>) -> Result {
    let client = runs.client;
    let held = series(runs, "hold", 0);
    same("the total", ask(&held, 0, Command::Add(1)).await?, "1")?;

    let name = runs.key("hold");
    let run = request(async || client.run_named(&name).await).await?;
    runs.cancel(&run).await?;
    let refused = ask(&held, 1, Command::Add(1)).await;
    holds(matches!(refused, Err(SendError::Held { .. })), format_args!("a sender got {refused:?}"))?;
    same("the held series", request(async || client.held_series().await).await?, [name.as_str()])?;

    request(async || client.redrive(&run).await).await?;
    same("the total after a redrive", ask(&held, 1, Command::Add(1)).await?, "2")?;

    runs.cancel(&run).await?;
    request(async || series(runs, "hold", 70).reset().await).await?;
    same("the total after a reset", ask(&held, 2, Command::End).await?, "70")
}

pub(super) async fn stream(Trial { runs, .. }: Trial<'_>) -> Result {
    let client = runs.client;
    let key = runs.key("stream");
    // The chunks of the second call are too large for one row.
    let paddings = [0, 40_000];
    runs.start("stream", Case::Say(paddings.to_vec())).await?;

    let follow = async |from| parts_of(request(async || client.follow(&key, &TEXT, from).await).await?).await;
    let parts = follow(0).await?;
    let expected = paddings.map(|padding| words(padding).collect::<String>());
    holds(texts_of(&parts) == expected, "a follower shows another text")?;

    // A follower that comes back at any index ends with the same.
    for (seen, part) in parts.iter().enumerate() {
        let all = [&parts[..=seen], &follow(part.index + 1).await?].concat();
        holds(texts_of(&all) == expected, "a follower that came back shows another text")?;
    }
    Ok(())
}

/// What a follower shows for each call, in the order of their first parts.
fn texts_of(parts: &[Part<String>]) -> Vec<String> {
    let mut texts: Vec<(&str, String)> = Vec::new();
    for part in parts {
        let known = texts.iter().position(|(call, _)| *call == part.call);
        let at = known.unwrap_or_else(|| {
            texts.push((&part.call, String::new()));
            texts.len() - 1
        });

        let text = &mut texts[at].1;
        if part.replaces {
            text.clear();
        }
        text.extend(part.chunks.iter().map(String::as_str));
    }
    texts.into_iter().map(|(_, text)| text).collect()
}

/// All parts up to the end of the run.
async fn parts_of(mut follower: Follower<String>) -> Result<Vec<Part<String>>> {
    let mut parts = Vec::new();
    while let Some(part) = follower.next().await? {
        parts.push(part);
    }
    Ok(parts)
}

fn series(runs: Runs<'_>, name: &str, total: u32) -> Series<JlVerify> {
    runs.client.series(runs.key(name)).or_start((runs.on, Case::Talk(total)))
}

async fn ask(series: &Series<JlVerify>, id: u32, command: Command) -> std::result::Result<String, SendError> {
    let id = id.to_string();
    loop {
        match retried(|| series.ask(&COMMANDS, &id, command).into_future(), may_be_repeated).await {
            Err(SendError::Closing) => {}
            reply => return reply,
        }
    }
}

fn may_be_repeated(reply: &std::result::Result<String, SendError>) -> bool {
    matches!(reply, Err(SendError::Fault(_)))
}
