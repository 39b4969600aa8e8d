#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    use std::collections::HashMap;

    const HOME: Cloud = Cloud::server("home");

    #[derive(Default, Serialize, Deserialize)]
    struct Ledger {
        by_day: HashMap<u64, Vec<u64>>,
    }

    impl Ledger {
        async fn add(&mut self, day: u64) -> Result<()> {
            self.by_day.entry(day).or_default().extend(charges(day).await?);
            Ok(())
        }
    }

    #[workflow]
    async fn run(day: u64) -> Result<()> {
        let mut ledger = Ledger::default();
        ledger.add(day).await
    }

    #[function]
    async fn charges(day: u64) -> Result<Vec<u64>> {
        Ok(vec![day])
    }
}

fn main() {}
