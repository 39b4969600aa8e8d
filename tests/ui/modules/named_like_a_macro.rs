#[jointlambda::function]
async fn format(cents: u64) -> String {
    format!("{cents} cents")
}

fn main() {}
