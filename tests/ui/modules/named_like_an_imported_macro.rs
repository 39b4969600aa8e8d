mod steps {
    use futures_util::ready;

    #[jointlambda::function]
    pub async fn ready(order: u64) -> u64 {
        order
    }

    pub fn poll(polled: std::task::Poll<()>) -> std::task::Poll<u64> {
        ready!(polled);
        1.into()
    }
}

fn main() {}
