use jointlambda::{Aborted, add_compensation, prelude::*};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(cleanup = Refund)]
    async fn order() {
        jointlambda::select! { () = add_compensation::<Refund>(1) => {}, () = sleep("1s") => {} }
    }

    #[workflow(child)]
    async fn refund(_aborted: Aborted<u32>) {}
}

fn main() {}
