use jointlambda::{Aborted, add_compensation, prelude::*};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(cleanup = Refund)]
    async fn order() {
        add_compensation::<Refund>(1);
    }

    #[workflow(child)]
    async fn refund(_aborted: Aborted<u32>) {}
}

fn main() {}
