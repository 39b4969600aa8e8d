#![deny(dead_code)]

mod billing {
    #[jointlambda::function]
    pub async fn refund(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
