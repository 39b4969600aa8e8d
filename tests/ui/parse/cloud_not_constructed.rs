use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const SAME: Cloud = { AWS };

    #[workflow]
    async fn twice(x: u32) -> u32 {
        double(double(x).await).await
    }

    #[function(on = AWS)]
    async fn double(x: u32) -> u32 {
        2 * x
    }
}

fn main() {}
