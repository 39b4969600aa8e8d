//! The program in README.md. A test checks that both are the same, and runs it.

pub(crate) const MAIN: crate::Main = main;

/// Counts the letters of a text, on two clouds.
#[jointlambda::workflow_mod]
pub mod texts {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// How many letters a text has.
    #[workflow]
    pub async fn letters(text: String) -> u64 {
        let words = split(text).await; // one call after another
        let counts = fan_out(words, async |word| count(word).await).await; // a branch for each word
        sum(counts).await
    }

    #[function(on = AWS)]
    async fn split(text: String) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[function(on = ALI, failover = [AWS])]
    async fn count(word: String) -> u64 {
        word.chars().count() as u64
    }

    #[function(on = AWS, memory = 256)]
    async fn sum(counts: Vec<u64>) -> u64 {
        counts.into_iter().sum()
    }
}

jointlambda::main!(texts::Letters);
