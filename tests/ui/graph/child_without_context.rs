use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(context)]
    async fn order() {
        jointlambda::child::<Payment>(()).await;
    }

    #[workflow(child)]
    async fn payment() {}
}

fn main() {}
