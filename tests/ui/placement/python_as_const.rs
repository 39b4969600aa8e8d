//! A `Python` keeps its processes, so there must be only one of it.

use jointlambda::prelude::*;

struct Python;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const MODEL: Python = Python;

    #[function(python = MODEL)]
    async fn f(x: u64) -> u64 { x }

    #[workflow]
    async fn w(x: u64) -> u64 { f(x).await }
}

fn main() {}
