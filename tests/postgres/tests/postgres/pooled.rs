//! Workers and clients behind PgBouncer.

use futures_util::future::join_all;

use crate::{contract::keeps_all_contracts, prelude::*};

/// Few sessions for many connections, so that each session serves many.
const TRANSACTIONS: &str = "pool_mode = transaction\ndefault_pool_size = 3";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_contracts_hold_in_transaction_mode() {
    let server = Postgres::shared();
    let pooler = PgBouncer::before(&server, TRANSACTIONS);
    keeps_all_contracts(&server, &pooler.address(), &["jl"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_written_durably_whatever_the_pooler_does_with_settings() {
    let server = Postgres::shared();
    for default in ["synchronous_commit = off", "default_transaction_isolation = serializable"] {
        server.ask(&format!("alter database {} set {default}", server.name()));
    }
    server.ask(SCHEMA);
    server.ask(
        "create table seen (settings text);
        create function note() returns trigger language plpgsql as $$ begin
            insert into seen values (current_setting('synchronous_commit') || ', ' || current_setting('transaction_isolation'));
            return null;
        end $$;
        create trigger noted after insert or update on jl.rows for each row execute function note()",
    );
    let modes = ["pool_mode = session", TRANSACTIONS];
    for (mode, options) in
        modes.into_iter().flat_map(|mode| [(mode, ""), (mode, "ignore_startup_parameters = options")])
    {
        let pooler = PgBouncer::before(&server, &format!("{mode}\n{options}"));
        let workers = serve::<Sums>(settings(&pooler.address())).await;
        let client = client::<Sums>(&pooler.address());
        let sums =
            join_all((0..20).map(async |x| run(&client, &format!("{mode} {options} {x}"), (x, 3)).await))
                .await;
        assert_eq!(sums, (0..20).map(|x| 2 * x + 7).collect::<Vec<_>>(), "{mode} {options}");
        assert_eq!(
            server.ask("select distinct settings from seen"),
            "on, read committed",
            "{mode} {options}"
        );
        workers.stop().await;
    }
}
