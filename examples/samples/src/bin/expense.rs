#[tokio::main]
async fn main() -> anyhow::Result<()> {
    println!("{:?}", samples::approvals::serve(|request| println!("{request}")).await?);
    Ok(())
}
