//! Steps for several modules: workflows in different modules need the same sequence of calls and waits.
//!
//! A subroutine can be used only in its own module, so the shared steps are a child workflow.

/// The shared steps.
pub mod dunning {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Collects an amount after three days.
        #[workflow(child)]
        pub async fn settle(cents: u64) -> u64 {
            sleep("3 days").await;
            collect(cents).await
        }

        #[function]
        async fn collect(cents: u64) -> u64 {
            cents
        }
    }
}

/// One of the modules that use the shared steps.
pub mod bills {
    use jointlambda::{child, prelude::*};

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Has a bill settled.
        #[workflow]
        pub async fn bill(cents: u64) -> u64 {
            child::<super::dunning::Settle>(cents).await
        }
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::run;

    use super::bills::Bill;

    #[test]
    fn another_module_has_the_steps() {
        assert_eq!(run::<Bill>(700).unwrap(), 700);
    }
}
