mod steps {
    #[jointlambda::function]
    pub async fn ready(order: u64) -> u64 {
        order
    }
}

#[expect(unused_imports, reason = "the function hides the macro")]
use futures_util::*;
use steps::ready;

fn poll(polled: std::task::Poll<()>) -> std::task::Poll<u64> {
    ready!(polled);
    1.into()
}

fn main() {}
