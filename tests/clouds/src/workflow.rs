//! Workflows for deployments.

use std::time::Duration;

use jointlambda::prelude::*;

pub mod carry {
    //! Passes a large value from one function to the next.

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        /// Returns the length of a text.
        #[workflow]
        pub async fn carried(text: String) -> usize {
            let text = pass(text).await;
            length(text).await
        }

        #[function(on = AWS)]
        async fn pass(text: String) -> String { text }

        #[function(on = AWS)]
        async fn length(text: String) -> usize { text.len() }
    }
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");

    /// Returns the sum of a list, with each number doubled.
    #[workflow]
    pub async fn doubled(list: Vec<u64>) -> u64 {
        let list = checked(list).await;
        let doubled = fan_out(list, async |x| double(x).await).await;
        sum(doubled).await
    }

    #[function(on = AWS)]
    async fn checked(list: Vec<u64>) -> Vec<u64> {
        list
    }

    #[function(on = AWS)]
    async fn double(x: u64) -> u64 {
        // Meanwhile, connections to the next clouds are opened.
        tokio::time::sleep(Duration::from_millis(5)).await;
        x * 2
    }

    #[function(on = AWS)]
    async fn sum(list: Vec<u64>) -> u64 {
        assert!(!list.contains(&UNLUCKY), "{UNLUCKY} is unlucky");
        list.iter().sum()
    }
}

/// A number that makes the last function fail.
pub const UNLUCKY: u64 = 26;
