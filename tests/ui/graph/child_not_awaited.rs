use jointlambda::prelude::*;

jointlambda::workflow! {
    use jointlambda::child;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow(child)]
    async fn run(x: u32) -> u32 {
        child::<Run>(x);
        x
    }
}

fn main() {}
