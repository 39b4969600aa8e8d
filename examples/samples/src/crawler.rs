//! A set of work that grows: a crawler finds more pages while it works.
//!
//! A workflow cannot add futures to a `FuturesUnordered`, so the crawler works in rounds. Each round is a fan-out over the
//! pages that the previous round has found.

use std::collections::BTreeSet;

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Counts the pages that can be reached from one page.
    #[workflow]
    pub async fn crawl(start: u64) -> usize {
        let mut seen = BTreeSet::from([start]);
        let mut next = vec![start];
        while !next.is_empty() {
            let found = fan_out(next, async |page| links(page).await).at_most(8).await;
            next = found.into_iter().flatten().filter(|page| seen.insert(*page)).collect();
        }
        seen.len()
    }

    #[function]
    async fn links(page: u64) -> Vec<u64> {
        vec![2 * page % 11, 3 * page % 11]
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{calls, run};

    use super::*;

    #[test]
    fn each_page_is_visited_once() {
        assert_eq!(run::<Crawl>(1).unwrap(), 10);
        assert_eq!(calls().len(), 10);
    }
}
