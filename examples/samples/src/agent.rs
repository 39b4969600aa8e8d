//! An agent loop: a model asks for tools until it has an answer. A script stands in for the model.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use anyhow::{Context, Result, bail};
    use jointlambda::prelude::*;
    use tracing::info;

    const HOME: Cloud = Cloud::server("home");

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub enum Tool {
        Price { item: String },
        Stock { item: String },
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub enum Reply {
        Use(Vec<Tool>),
        Say(String),
    }

    /// Answers a question about an item in the shop.
    #[workflow]
    pub async fn assist(item: &str) -> Result<String> {
        let mut history = vec![item.to_owned()];
        for _ in 0..8 {
            match think(&history).await.context("failed to ask the model")? {
                Reply::Say(answer) => return Ok(answer),
                Reply::Use(tools) => use_tools(&tools, &mut history).await,
            }
        }
        bail!("no answer after {} messages", history.len())
    }

    /// A subroutine: it has no attribute, and each of its calls runs separately.
    async fn use_tools(tools: &[Tool], history: &mut Vec<String>) {
        for tool in tools {
            let result = match tool {
                Tool::Price { item } => price(item).await.map(|cents| format!("{cents} cents")),
                Tool::Stock { item } => Ok(format!("{} in stock", stock(item).await)),
            };
            // The model sees the failure of a tool, and decides what to do.
            history.push(result.unwrap_or_else(|error| format!("{error:#}")));
        }
    }

    #[function(timeout = "2 min", retry(attempts = 3))]
    pub(crate) async fn think(history: &[String]) -> Result<Reply> {
        info!(messages = history.len(), "thinking");
        Ok(match history {
            [item] => {
                Reply::Use(vec![Tool::Price { item: item.clone() }, Tool::Stock { item: item.clone() }])
            }
            _ => Reply::Say(history.join(", ")),
        })
    }

    #[function]
    async fn price(item: &str) -> Result<u64> {
        (item == "teapot").then_some(2500).context("no price")
    }

    #[function]
    async fn stock(item: &str) -> usize {
        item.len()
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::Conditions;

    use super::*;

    #[test]
    fn each_tool_is_used_once_and_the_model_sees_its_result() {
        for (item, answer) in
            [("teapot", "teapot, 2500 cents, 6 in stock"), ("cup", "cup, no price, 3 in stock")]
        {
            let conditions = Conditions::default().same_calls();
            conditions
                .every_fault::<Assist>(item.into(), |ended| assert_eq!(ended.unwrap().unwrap(), answer));
        }
    }

    #[test]
    fn a_model_that_never_answers_is_stopped() {
        let endless = Conditions::default()
            .mock(think, |history: &[String]| Ok(Reply::Use(vec![Tool::Stock { item: history[0].clone() }])));
        assert_eq!(
            endless.run::<Assist>("cup".into()).unwrap().unwrap_err().to_string(),
            "no answer after 9 messages"
        );
    }
}
