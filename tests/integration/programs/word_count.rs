//! A program with `jointlambda::main!`, for the tests of the command line. It has two parameters, every kind
//! of outcome, and functions that take a given time. The function that `HOLD` names waits until stdin is closed.

use std::{env, io, thread, time::Duration};

use jointlambda::prelude::*;

/// What is known of all pages.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Tally {
    words: usize,
    longest: String,
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Counts the words of pages.
    #[workflow]
    pub async fn word_count(pages: Vec<String>, pause_ms: u64) -> Result<Tally> {
        let pages = clean(pages, pause_ms).await?;
        let counts = try_fan_out(pages, async |page| {
            let words = split(page, pause_ms).await?;
            count(words, pause_ms).await
        })
        .await?;
        let (words, longest) = try_join!(sum(counts.clone(), pause_ms), longest(counts, pause_ms))?;
        if words > 1_000_000 {
            return Err(Error::new("too many words"));
        }
        publish(words, longest, pause_ms).await
    }

    /// Removes what surrounds a page.
    #[function(on = AWS, memory = 256)]
    async fn clean(pages: Vec<String>, pause_ms: u64) -> Result<Vec<String>> {
        pause("clean", pause_ms).await;
        if pages.iter().any(|page| page == "refuse") {
            return Err(Error::new("the page is refused").context("failed to clean the pages"));
        }
        // A page can name the error with which it is refused.
        if let Some(why) = pages.iter().find_map(|page| page.strip_prefix("refuse ")) {
            return Err(Error::new(why));
        }
        Ok(pages.into_iter().map(|page| page.trim().to_owned()).collect())
    }

    /// Splits a page into words.
    #[function(on = [ALI, AWS], failover = [AWS], memory = 512)]
    async fn split(page: String, pause_ms: u64) -> Result<Vec<String>> {
        pause("split", pause_ms).await;
        assert_ne!(page, "panic", "this page is bad");
        // A page that names a file is bad as long as the file exists.
        if let Some(file) = page.strip_prefix("panic while ") {
            assert!(!std::path::Path::new(file).exists(), "this page is bad");
        }
        // Such a page can also end the process. Each time, this removes a byte of the file.
        if let Some(file) = page.strip_prefix("abort while ")
            && let Ok(left) = std::fs::read_to_string(file)
        {
            match left.len() {
                0 | 1 => std::fs::remove_file(file).expect("it is there"),
                len => std::fs::write(file, &left[1..len]).expect("it is there"),
            }
            std::process::abort();
        }
        Ok(page.split_whitespace().map(str::to_owned).collect())
    }

    #[function(on = [ALI, AWS], memory = 512)]
    async fn count(words: Vec<String>, pause_ms: u64) -> Result<(usize, String)> {
        pause("count", pause_ms).await;
        let longest = words.iter().max_by_key(|word| word.len()).cloned();
        Ok((words.len(), longest.unwrap_or_default()))
    }

    #[function(on = AWS, memory = 256)]
    async fn sum(counts: Vec<(usize, String)>, pause_ms: u64) -> Result<usize> {
        pause("sum", pause_ms).await;
        Ok(counts.iter().map(|(words, _)| words).sum())
    }

    #[function(on = AWS, memory = 256)]
    async fn longest(counts: Vec<(usize, String)>, pause_ms: u64) -> Result<String> {
        pause("longest", pause_ms).await;
        Ok(counts.into_iter().map(|(_, word)| word).max_by_key(String::len).unwrap_or_default())
    }

    #[function(on = [ALI, AWS], memory = 512)]
    async fn publish(words: usize, longest: String, pause_ms: u64) -> Result<Tally> {
        pause("publish", pause_ms).await;
        Ok(Tally { words, longest })
    }
}

async fn pause(function: &str, ms: u64) {
    if env::var("HOLD").is_ok_and(|held| held == function) {
        eprintln!("{function} is held");
        let (release, released) = tokio::sync::oneshot::channel();
        // The process would not end while a blocking task of tokio reads.
        thread::spawn(|| release.send(io::copy(&mut io::stdin(), &mut io::sink())));
        _ = released.await;
    }
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

jointlambda::main!(WordCount);

pub(crate) const MAIN: crate::Main = main;
