//! A batch across workflows: several workflows use one model, and their requests share its batches.
//!
//! A batch gathers the calls of only one workflow. So the function is in a child workflow that all the others start.

use std::sync::Mutex;

use jointlambda::{child, prelude::*};

/// The sizes of the batches, for the test.
static BATCHES: Mutex<Vec<usize>> = Mutex::new(Vec::new());

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// The only workflow that calls the model.
    #[workflow(child)]
    pub async fn embedding(text: String) -> usize {
        embed(text).await
    }

    #[function(batch(size = 32, wait = "1s"))]
    async fn embed(texts: Vec<String>) -> Vec<usize> {
        BATCHES.lock().unwrap().push(texts.len());
        texts.iter().map(String::len).collect()
    }

    /// Needs the model for a page.
    #[workflow(child)]
    pub async fn index(page: String) -> usize {
        child::<Embedding>(page).await
    }

    /// Needs the model for a query, while `index` needs it too.
    #[workflow]
    pub async fn search(words: String) -> (usize, usize) {
        join!(child::<Embedding>(words), child::<Index>("a page".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::run;

    use super::*;

    #[test]
    fn two_workflows_share_a_batch() {
        assert_eq!(run::<Search>("tea".to_owned()).unwrap(), (3, 6));
        assert_eq!(*BATCHES.lock().unwrap(), [2]);
    }
}
