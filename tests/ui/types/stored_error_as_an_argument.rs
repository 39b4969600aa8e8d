use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    async fn order() -> bool {
        is_declined(std::fmt::Error.into()).await
    }

    #[function]
    async fn is_declined(error: Box<dyn std::error::Error + Send + Sync>) -> bool {
        error.is::<std::fmt::Error>()
    }
}

fn main() {}
