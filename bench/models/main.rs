//! The Rust side of `measure.py`. It reads the name of a measurement from each line of stdin, and prints one line of
//! JSON for it. So the script can alternate with PyTorch while both keep their models loaded.

use std::time::Instant;

use futures_util::future::{join_all, try_join_all};
use jointlambda::{Embedded, Error, Result, Workflow};
use question_answering::{QuestionAnsweringFlags, Request, models as qa};
use serde::Serialize;
use serde_json::{Value, json};
use video_analytics::models as video;

/// The frames that are labelled in a video, whatever the number of its chunks.
const FRAMES: u32 = 40;

#[tokio::main]
async fn main() -> Result<()> {
    let file = std::fs::read(std::env::args_os().nth(1).ok_or(Error::new("give the path of a video"))?)?;
    let clip = |chunks| video::Video { file: file.clone().into(), chunks, frames: FRAMES / chunks };
    let request: Request = QuestionAnsweringFlags { questions: Vec::new(), documents: None }.try_into()?;
    for line in std::io::stdin().lines() {
        let measured = match line?.as_str() {
            "passages" => json!(qa::document_sort(request.clone()).await?),
            "questions" => questions(request.clone()).await?,
            "video of 4" => frames(clip(4)).await?,
            "video of 8" => frames(clip(8)).await?,
            "run of questions" => runs::<qa::QuestionAnswering>(vec![request.clone()]).await?,
            "run of video" => runs::<video::VideoAnalytics>(vec![clip(8)]).await?,
            "runs of one question" => {
                let ask =
                    |question: &String| Request { questions: vec![question.clone()], ..request.clone() };
                runs::<qa::QuestionAnswering>(request.questions.iter().cycle().take(32).map(ask).collect())
                    .await?
            }
            other => return Err(Error::new(format!("there is no measurement `{other}`"))),
        };
        println!("{measured}");
    }
    Ok(())
}

async fn questions(request: Request) -> Result<Value> {
    let (request, input) = timed(1, async { Ok(request) }).await?;
    let (readings, sort) = timed(1, qa::document_sort(request)).await?;
    let (_, answer) =
        timed(1, async { qa::answer(readings).await.into_iter().collect::<Result<Vec<_>>>() }).await?;
    Ok(json!({ "input": input, "document_sort": sort, "answer": answer }))
}

async fn frames(clip: video::Video) -> Result<Value> {
    let count = clip.chunks;
    let (clip, input) = timed(1, async { Ok(clip) }).await?;
    let (chunks, split) = timed(1, video::split(clip)).await?;
    let (frames, extract) = timed(count, one_by_one(chunks, video::extract)).await?;
    let (frames, process) = timed(count, one_by_one(frames, video::image_process)).await?;
    let (_, recognise) = timed(1, async { video::recognise(vec![frames]).await.remove(0) }).await?;
    Ok(
        json!({ "input": input, "split": split, "extract": extract, "image_process": process, "recognise": recognise }),
    )
}

/// On a cloud each branch has its own instance, so here they must not compete for the cores.
async fn one_by_one<I, O>(items: Vec<I>, call: impl AsyncFn(I) -> Result<O>) -> Result<Vec<O>> {
    let mut results = Vec::new();
    for item in items {
        results.push(call(item).await?);
    }
    Ok(results)
}

/// The result of some calls, with the mean time and size of one.
async fn timed<T: Serialize>(calls: u32, work: impl Future<Output = Result<T>>) -> Result<(T, Value)> {
    let began = Instant::now();
    let result = work.await?;
    let ms = (began.elapsed() / calls).as_secs_f64() * 1e3;
    let bytes = rmp_serde::to_vec_named(&result)?.len() / calls as usize;
    Ok((result, json!({ "ms": ms, "bytes": bytes })))
}

/// The time of concurrent runs on embedded clouds, divided by that of direct calls, which share no batches.
async fn runs<W: Workflow<Input: Clone, Output: PartialEq>>(inputs: Vec<W::Input>) -> Result<Value> {
    let clouds = Embedded::<W>::in_memory();
    let began = Instant::now();
    let direct = join_all(inputs.iter().cloned().map(W::plain)).await;
    let (took, began) = (began.elapsed(), Instant::now());
    let run = async |(key, input): (usize, _)| clouds.run(&key.to_string(), input).await;
    let distributed = try_join_all(inputs.into_iter().enumerate().map(run)).await?;
    assert!(distributed == direct, "the results differ");
    Ok(json!(began.elapsed().div_duration_f64(took)))
}
