//! A saga: moves money between two banks, and undoes what it did if it fails, is cancelled or passes its deadline.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use anyhow::{Context, Result, bail, ensure};
    use jointlambda::{Aborted, add_compensation, prelude::*};
    use tracing::{info, warn};

    const HOME: Cloud = Cloud::server("home");

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub struct Payment {
        pub from: String,
        pub to: String,
        pub cents: u64,
    }

    /// One side of a payment. A bank books each reference once.
    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub struct Entry {
        pub reference: u64,
        pub account: String,
    }

    /// Moves money between two accounts.
    #[workflow(cleanup = Reverse)]
    pub async fn transfer(payment: Payment) -> Result<String> {
        ensure!(payment.cents > 0, "there is nothing to transfer");
        let [debit, credit] =
            [payment.from, payment.to].map(|account| Entry { reference: fastrand::u64(..), account });

        // The compensation comes first: a call may have its effect, and then never return.
        add_compensation::<Reverse>(debit.clone()).await;
        let withdrawal = withdraw(debit, payment.cents).await.context("failed to withdraw")?;

        add_compensation::<Reverse>(credit.clone()).await;
        let deposit = deposit(credit, payment.cents).await.context("failed to deposit")?;
        Ok(format!("{withdrawal}, {deposit}"))
    }

    /// Undoes a transfer that has not returned `Ok`.
    #[workflow(child)]
    pub async fn reverse(aborted: Aborted<Entry>) -> Result<()> {
        warn!(key = aborted.key, reason = %aborted.reason, "reversing");
        for entry in aborted.compensations.into_iter().rev() {
            void(entry).await?;
        }
        Ok(())
    }

    #[function(timeout = "3s", retry(attempts = 3))]
    pub(crate) async fn withdraw(entry: Entry, cents: u64) -> Result<String> {
        ensure!(cents <= 100_000, "{} has too little money", entry.account);
        info!(entry.account, entry.reference, cents, "withdrawn");
        Ok(format!("withdrew {cents} from {}", entry.account))
    }

    #[function(timeout = "3s", retry(attempts = 3))]
    async fn deposit(entry: Entry, cents: u64) -> Result<String> {
        if entry.account == "closed" {
            bail!("the account is closed");
        }
        info!(entry.account, entry.reference, cents, "deposited");
        Ok(format!("deposited {cents} to {}", entry.account))
    }

    /// The bank undoes the entry if it has booked it, and refuses its reference from now on.
    #[function(retry(attempts = 10))]
    async fn void(entry: Entry) -> Result<()> {
        info!(entry.account, entry.reference, "voided");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use jointlambda::testing::{Conditions, calls, every_cancel, every_fault};

    use super::*;

    fn to(account: &str) -> Payment {
        Payment { from: "ada".into(), to: account.into(), cents: 500 }
    }

    /// The accounts with an entry that the last run has tried to book, and has not voided afterwards.
    fn changed_accounts() -> Vec<String> {
        let mut entries = BTreeSet::new();
        for call in calls() {
            if call.function == "void" {
                let (Entry { account, reference },) = call.args();
                entries.remove(&(account, reference));
            } else {
                let (Entry { account, reference }, _): (_, u64) = call.args();
                entries.insert((account, reference));
            }
        }
        entries.into_iter().map(|(account, _)| account).collect()
    }

    #[test]
    fn money_moves_once() {
        every_fault::<Transfer>(to("bob"), |ended| {
            assert_eq!(ended.unwrap().unwrap(), "withdrew 500 from ada, deposited 500 to bob");
            assert_eq!(changed_accounts(), ["ada", "bob"]);
        });
    }

    #[test]
    fn a_transfer_is_undone_wherever_it_is_cancelled() {
        let cancelled = every_cancel::<Transfer>(to("bob"), |ended| {
            assert_eq!(changed_accounts(), if ended.is_ok() { &["ada", "bob"][..] } else { &[] });
        });
        assert!(cancelled > 0);
    }

    #[test]
    fn a_deposit_that_fails_is_undone() {
        every_fault::<Transfer>(to("closed"), |ended| {
            let error = ended.unwrap().unwrap_err();
            assert_eq!(format!("{error:#}"), "failed to deposit: the account is closed");
            assert!(changed_accounts().is_empty());
        });
    }

    #[test]
    fn nothing_is_deposited_after_a_withdrawal_that_fails() {
        let down = Conditions::default().mock(withdraw, |_, _| Err(anyhow::anyhow!("the bank is down")));
        let error = down.run::<Transfer>(to("bob")).unwrap().unwrap_err();
        assert_eq!(format!("{error:#}"), "failed to withdraw: the bank is down");
        assert_eq!(Vec::from_iter(calls().iter().map(|call| call.function)), ["withdraw", "void"]);
    }
}
