//! Ids differ, also where the user's code or a test sets a seed.

use jointlambda_testing::{Conditions, run};

#[jointlambda::workflow_mod]
mod seeded {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn votes() -> Vec<(bool, Ticket)> {
        let mut votes = Vec::new();
        for _ in 0..2 {
            simulate().await;
            let (ticket, answer) = callback::<bool>();
            let ticket = ask(ticket).await;
            votes.push((answer.within("1h").await.is_ok(), ticket));
        }
        votes
    }

    #[function]
    async fn simulate() {
        fastrand::seed(42);
    }

    #[function]
    async fn ask(ticket: Ticket) -> Ticket {
        ticket
    }

    #[workflow]
    pub(crate) async fn diverges() -> Result<()> {
        diverge().await
    }

    #[function(retry(attempts = 3, backoff = "1h"))]
    async fn diverge() -> Result<()> {
        fastrand::seed(42);
        Err(Error::new(format!("attempt {}", jointlambda::call().attempt())))
    }
}

#[test]
fn a_function_that_sets_a_seed_repeats_no_ticket() {
    let votes = run::<seeded::Votes>(()).unwrap();
    assert_ne!(votes[0], votes[1]);
}

#[test]
fn attempts_that_set_a_seed_are_counted() {
    assert_eq!(run::<seeded::Diverges>(()).unwrap().unwrap_err().to_string(), "attempt 3");
}

/// Otherwise the late signal of one test would reach another.
#[test]
fn direct_calls_share_no_ticket() {
    let votes = || Conditions::default().plain::<seeded::Votes>(());
    assert_ne!(votes()[0], votes()[0]);
}
