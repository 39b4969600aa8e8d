//! A saga: moves money between two banks, and undoes the first step if the second fails.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use anyhow::{Context, Result, bail, ensure};
    use jointlambda::prelude::*;
    use tracing::{info, warn};

    const HOME: Cloud = Cloud::server("home");

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub struct Payment {
        pub from: String,
        pub to: String,
        pub cents: u64,
    }

    /// Moves money between two accounts.
    #[workflow]
    pub async fn transfer(payment: Payment) -> Result<String> {
        ensure!(payment.cents > 0, "there is nothing to transfer");
        let withdrawal = withdraw(&payment.from, payment.cents).await.context("failed to withdraw")?;
        match deposit(&payment.to, payment.cents).await {
            Ok(deposit) => Ok(format!("{withdrawal}, {deposit}")),
            Err(error) => {
                warn!(%error, "refunding");
                refund(&payment.from, payment.cents).await.context("failed to refund")?;
                Err(error.context("failed to deposit, and refunded"))
            }
        }
    }

    #[function(retry(attempts = 3))]
    pub(crate) async fn withdraw(account: &str, cents: u64) -> Result<String> {
        ensure!(cents <= 100_000, "{account} has too little money");
        info!(account, cents, key = jointlambda::call().id(), "withdrawn");
        Ok(format!("withdrew {cents} from {account}"))
    }

    #[function(retry(attempts = 3))]
    async fn deposit(account: &str, cents: u64) -> Result<String> {
        if account == "closed" {
            bail!("the account is closed");
        }
        info!(account, cents, key = jointlambda::call().id(), "deposited");
        Ok(format!("deposited {cents} to {account}"))
    }

    #[function(retry(attempts = 10))]
    async fn refund(account: &str, cents: u64) -> Result<()> {
        info!(account, cents, key = jointlambda::call().id(), "refunded");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{Conditions, calls};

    use super::*;

    fn to(account: &str) -> Payment {
        Payment { from: "ada".into(), to: account.into(), cents: 500 }
    }

    #[test]
    fn money_moves_once() {
        Conditions::default().same_calls().every_fault::<Transfer>(to("bob"), |ended| {
            assert_eq!(ended.unwrap().unwrap(), "withdrew 500 from ada, deposited 500 to bob");
        });
    }

    #[test]
    fn a_deposit_that_fails_is_refunded() {
        Conditions::default().every_fault::<Transfer>(to("closed"), |ended| {
            let error = ended.unwrap().unwrap_err();
            assert_eq!(format!("{error:#}"), "failed to deposit, and refunded: the account is closed");
            assert_eq!(
                calls(),
                [r#"withdraw("ada", 500)"#, r#"deposit("closed", 500)"#, r#"refund("ada", 500)"#]
            );
        });
    }

    #[test]
    fn nothing_follows_a_withdrawal_that_fails() {
        let down = Conditions::default().mock(withdraw, |_, _| Err(anyhow::anyhow!("the bank is down")));
        let error = down.run::<Transfer>(to("bob")).unwrap().unwrap_err();
        assert_eq!(format!("{error:#}"), "failed to withdraw: the bank is down");
        assert_eq!(calls().len(), 1);
    }
}
