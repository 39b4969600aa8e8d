//! The workflow of the golden runs. Its hash is in their rows, so its source must not change.

use std::cell::Cell;

thread_local! {
    /// Whether the functions run for the release that writes the golden runs.
    pub static IS_BEFORE: Cell<bool> = const { Cell::new(false) };
    /// How many functions have run.
    pub static EXECUTIONS: Cell<usize> = const { Cell::new(0) };
}

fn execute() -> bool {
    EXECUTIONS.set(EXECUTIONS.get() + 1);
    IS_BEFORE.get()
}

macro_rules! stages {
    ($provider:ident, $region:tt) => {
        /// The workflow on one provider.
        #[jointlambda::workflow_mod]
        pub mod $provider {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::$provider($region);

            /// Returns the length of a text, and for each call whether it ran before the golden runs were
            /// written.
            ///
            /// # Errors
            /// Never.
            #[workflow]
            pub async fn stages(length: usize) -> Result<(usize, Vec<bool>)> {
                let (text, filled) = fill(length).await;
                let (length, measured) = measure(text).await;
                let mut calls = vec![filled, measured];
                calls.extend(fan_out(vec![1, 2], async |n| mark(n).await).await);
                sleep("1s").await;
                calls.extend(fan_out(vec![3, 4], async |n| mark(n).await).at_most(1).await);
                calls.extend(first_ok(2, vec![5, 6], async |n| ask(n).await).await?);
                Ok((length, calls))
            }

            #[function]
            async fn fill(length: usize) -> (String, bool) {
                ("x".repeat(length), super::execute())
            }

            #[function]
            async fn measure(text: String) -> (usize, bool) {
                (text.len(), super::execute())
            }

            #[function]
            async fn mark(_n: u32) -> bool {
                super::execute()
            }

            #[function]
            async fn ask(_n: u32) -> Result<bool> {
                Ok(super::execute())
            }
        }
    };
}

stages!(aws, "us-east-1");
stages!(aliyun, "cn-hongkong");
