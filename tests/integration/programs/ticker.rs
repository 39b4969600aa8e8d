//! A program that events start, and whose workflow has no parameter, for the tests of the command line.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Ticks.
    #[workflow(events)]
    pub async fn ticker() {
        tick().await
    }

    #[function(on = AWS)]
    async fn tick() {}
}

jointlambda::main!(Ticker);

pub(crate) const MAIN: crate::Main = main;
