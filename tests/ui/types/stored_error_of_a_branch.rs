use jointlambda::prelude::*;

type Boxed = Box<dyn std::error::Error + Send + Sync>;

mod bank {
    pub fn is_declined(error: &super::Boxed) -> bool {
        error.is::<std::fmt::Error>()
    }
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    async fn order() -> bool {
        let (charged, ()) = join!(charge(), audit());
        !charged.is_err_and(|error| is_final(&error))
    }

    fn is_final(error: &Boxed) -> bool {
        bank::is_declined(error)
    }

    #[function]
    async fn charge() -> Result<(), Boxed> {
        Err(std::fmt::Error.into())
    }

    #[function]
    async fn audit() {}
}

fn main() {}
