//! One fan-out on two clouds, for more branches at once than the quota of one account allows.
//!
//! Each cloud has its own function, and both functions call the same code. A branch chooses its function by the index of
//! its item.
//!
//! The option `failover` alone does not spread the load. Lambda accepts an asynchronous invocation beyond the quota, and
//! keeps it in its queue, so the caller sees no failure. Source:
//! <https://docs.aws.amazon.com/lambda/latest/dg/invocation-async-error-handling.html>.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALIYUN: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Counts the words of each page.
    #[workflow(home = AWS)]
    pub async fn scan_all(pages: Vec<String>) -> Vec<usize> {
        // Two of three pages go to AWS. Choose the shares by the quotas of your accounts.
        fan_out(pages.into_iter().enumerate(), async |(index, page)| {
            if index % 3 < 2 { scan_on_aws(page).await } else { scan_on_aliyun(page).await }
        })
        .await
    }

    #[function(on = AWS, failover = [ALIYUN])]
    async fn scan_on_aws(page: String) -> usize {
        count_words(&page)
    }

    #[function(on = ALIYUN, failover = [AWS])]
    async fn scan_on_aliyun(page: String) -> usize {
        count_words(&page)
    }
}

fn count_words(page: &str) -> usize {
    page.split_whitespace().count()
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{calls, run};

    use super::*;

    #[test]
    fn each_cloud_gets_its_share_and_the_results_keep_their_order() {
        let pages = ["a", "b c", "d e f"].map(str::to_owned).to_vec();
        assert_eq!(run::<ScanAll>(pages).unwrap(), [1, 2, 3]);
        assert_eq!(calls().iter().filter(|call| call.function == "scan_on_aliyun").count(), 1);
    }
}
