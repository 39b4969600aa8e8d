//! `anyhow::Error` and boxed errors, which travel as their messages.

use jointlambda_testing::Conditions;

#[jointlambda::workflow_mod]
mod chained {
    use anyhow::{Context, ensure};
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    type Boxed = Box<dyn std::error::Error + Send + Sync>;

    #[workflow]
    pub(crate) async fn chained(text: &str) -> anyhow::Result<String> {
        let (kept, boxed) = (parse(text).await.context("outer"), parse_boxed(text).await);
        let all = fan_out([1, 2], async |n| ours(n).await.map_err(anyhow::Error::from)).await;
        let shown = format!("{kept:?} {boxed:?} {all:?}");
        ensure!(note(text.len() as u64).await < 6, "{text} is long");
        if let Err(error) = &kept {
            report(error).await;
        }
        if text == "x" {
            return Ok(shown);
        }
        Ok(format!("{} {}", kept?, ours(2).await?))
    }

    #[function(retry(attempts = 2))]
    async fn parse(text: &str) -> anyhow::Result<u64> {
        text.parse().context("inner")
    }

    #[function]
    async fn parse_boxed(text: &str) -> Result<u64, Boxed> {
        Ok(text.parse()?)
    }

    #[function]
    async fn ours(n: u64) -> Result<u64> {
        if n == 1 { Err(Error::new("one")) } else { Ok(n) }
    }

    #[function]
    async fn report(error: &anyhow::Error) {
        assert_eq!(error.chain().count(), 3);
    }

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn errors_print_the_same_after_calls() {
    let conditions = Conditions::default().same_calls();
    for text in ["x", "y", "7", "ensure"] {
        // anyhow adds a backtrace if the environment asks for one.
        let shown = |output| format!("{output:?}").split("Stack backtrace").next().map(str::to_owned);
        let direct = shown(conditions.plain::<chained::Chained>(text.into()));
        assert_eq!(shown(conditions.run::<chained::Chained>(text.into()).unwrap()), direct);
    }
    let error = conditions.run::<chained::Chained>("y".into()).unwrap().unwrap_err();
    assert_eq!(format!("{error:#}"), "outer: inner: invalid digit found in string");
}

#[jointlambda::workflow_mod]
mod late {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn late() -> Result<()> {
        flaky().await
    }

    #[function(retry(attempts = 3, backoff = "1h"))]
    async fn flaky() -> Result<()> {
        let attempt = jointlambda::call().attempt();
        if attempt == 3 {
            std::future::pending::<()>().await;
        }
        Err(Error::new(format!("attempt {attempt}")))
    }
}

#[test]
fn an_err_is_the_outcome_if_an_attempt_after_a_long_pause_freezes() {
    assert_eq!(jointlambda_testing::run::<late::Late>(()).unwrap().unwrap_err().to_string(), "attempt 2");
}
