//! Try and finally: a build rents a machine, and gives the machine back even if the build fails.
//!
//! `give_back` does not run after a cancellation or the run's deadline. Those cases need a cleanup workflow, as in
//! `saga.rs`.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Compiles and tests a commit on a rented machine.
    #[workflow]
    pub async fn build(commit: String) -> Result<()> {
        let machine = rent().await;

        // The `?` leaves only the block. `catch` returns an `Err` if a call keeps panicking, timing out or crashing.
        let outcome = catch(async {
            execute(machine, &format!("compile {commit}")).await?;
            execute(machine, "test").await
        })
        .await;

        give_back(machine).await;
        outcome?
    }

    #[function]
    async fn rent() -> u32 {
        7
    }

    #[function]
    async fn execute(machine: u32, command: &str) -> Result<()> {
        if command.contains("broken") { Err(Error::new(format!("it failed on {machine}"))) } else { Ok(()) }
    }

    #[function]
    async fn give_back(machine: u32) {
        println!("machine {machine} is free");
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{calls, run};

    use super::*;

    #[test]
    fn the_machine_is_given_back_after_an_error() {
        assert!(run::<Build>("broken".to_owned()).unwrap().is_err());
        assert_eq!(calls()[2..], ["give_back(7)"]);
    }
}
