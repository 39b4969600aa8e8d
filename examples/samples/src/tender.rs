//! The first k of n runs: many suppliers are asked for an offer, and only the first two offers count.
//!
//! If other code starts the suppliers' runs, they are not this workflow's children, so `first_ok` cannot wait for them.
//! In that case, let each of those runs send its offer as a message to one collecting run, which reads k messages.

use std::time::Duration;

use jointlambda::{child, prelude::*};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Starts a child for each supplier, and returns once two have succeeded. The other children are cancelled.
    #[workflow]
    pub async fn tender(hours: Vec<u64>) -> Result<Vec<u64>> {
        first_ok(2, hours, async |hours| child::<Offer>(hours).await).await
    }

    /// A supplier that answers after some hours.
    #[workflow(child)]
    pub async fn offer(hours: u64) -> Result<u64> {
        sleep(Duration::from_hours(hours)).await;
        Ok(hours)
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::run;

    use super::*;

    #[test]
    fn the_two_fastest_offers_count() {
        assert_eq!(run::<Tender>(vec![3, 90, 1]).unwrap().unwrap(), [3, 1]);
    }
}
