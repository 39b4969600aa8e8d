//! A client inside a `#[function]`. It runs the code between the calls of another workflow, in the task of that function.

use std::cell::RefCell;

use jointlambda::{Client, Embedded};
use jointlambda_local::virtual_time;

use self::workflows::{ADD, Account, Teller};

thread_local! {
    static ACCOUNTS: RefCell<Option<Client<Account>>> = const { RefCell::new(None) };
}

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{Aborted, add_compensation, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[topic]
    pub(super) const ADD: Topic<u32, (u32, String)> = Topic::with_replies("add");
    #[topic]
    const AUDIT: Topic<u32> = Topic::named("audit");

    /// Does what a function may not, and has no call that would leave the client's task.
    #[workflow(cleanup = Undo)]
    pub(super) async fn account(mut balance: u32) {
        let mut additions = ADD.open();
        loop {
            let cents = additions.next().await;
            add_compensation::<Undo>(cents).await;
            _ = AUDIT.send::<Auditor>("nobody", cents).await;

            balance += cents;
            additions.reply((balance, id_of_helper())).await;
        }
    }

    fn id_of_helper() -> String {
        jointlambda::call().id().to_owned()
    }

    #[workflow(child)]
    pub(super) async fn undo(_: Aborted<u32>) {}

    #[workflow]
    pub(super) async fn auditor() -> u32 {
        let mut entries = AUDIT.open();
        entries.next().await
    }

    #[workflow]
    pub(super) async fn teller() -> [u32; 2] {
        [deposit(5).await, deposit(7).await]
    }

    #[function]
    async fn deposit(cents: u32) -> u32 {
        super::deposit(cents).await
    }
}

async fn deposit(cents: u32) -> u32 {
    let accounts = ACCOUNTS.with_borrow(Clone::clone).unwrap();
    let call = jointlambda::call();

    let (balance, id) = accounts.series("ada").or_start(100).ask(&ADD, call.id(), cents).await.unwrap();
    assert_ne!(id, call.id(), "the other workflow has seen this call");
    assert_eq!(jointlambda::call().id(), call.id());
    balance
}

#[test]
fn a_function_asks_a_series_as_any_client_does() {
    virtual_time(0, async {
        let accounts = Embedded::<Account>::in_memory();
        ACCOUNTS.set(Some(accounts.client().clone()));

        let tellers = Embedded::<Teller>::in_memory();
        let run = tellers.client().start("key", ()).await.unwrap();
        assert_eq!(tellers.client().result(&run).await.unwrap(), [105, 112]);
    });
}
