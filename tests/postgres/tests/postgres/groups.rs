//! The promises of group commit, each directly and behind PgBouncer.

use std::sync::Arc;

use futures_util::future::join_all;
use jointlambda::RunId;
use jointlambda_runtime::{
    backend::{
        Arrival, ArrivalMode, Check, Created, Invocation, Look, NewRow, NewRun, Sent, StoreError, Table,
    },
    id::RowKey,
};

use crate::prelude::*;

/// Makes statements that create rows so slow that concurrent writes form groups.
pub(crate) const SLOW: &str = "\
create function slow() returns trigger language plpgsql as $$ begin perform pg_sleep(0.03); return null; end $$;
create trigger slow before insert on jl.rows execute function slow()";

struct Subject<'s> {
    server: &'s Postgres,
    address: String,
    table: Arc<dyn Table>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_keep_their_promises() {
    let server = Postgres::start_with(Disk::IsQuick, &["deadlock_timeout=10ms"]);
    let pooler = PgBouncer::before(&server, "pool_mode = transaction");
    register::<Count>(&server.address()).await;
    server.ask(SLOW);
    for address in [server.address(), pooler.address()] {
        let subject = Subject { server: &server, table: connected::<Count>(&address).backend.table, address };
        // After its first event, a process knows that the function is registered.
        create(&*subject.table, "first").await.expect("it is created");
        subject.clear().racing_processes_create_each_row_once_and_never_deadlock().await;
        subject.clear().a_key_that_comes_twice_sends_its_event_once().await;
        subject.clear().a_refused_row_fails_alone().await;
        subject.clear().a_locked_row_holds_up_no_other().await;
        subject.clear().a_row_that_arrivals_made_gets_its_body().await;
        subject.clear().an_end_keeps_the_mark_of_a_cancellation().await;
        subject.clear().each_timer_changes_its_own_row().await;
    }
}

async fn create(table: &dyn Table, key: &str) -> Result<(Created, Sent), StoreError> {
    let event = Invocation::new("add", key.to_owned().into());
    table
        .create_and_invoke(
            &RowKey::from_stored(key),
            NewRow { body: "x".into(), ..NewRow::default() },
            &[event],
        )
        .await
}

/// Creates rows concurrently, and returns how many were new.
async fn create_all(table: &dyn Table, keys: impl IntoIterator<Item = impl ToString>) -> usize {
    let all = join_all(keys.into_iter().map(async |key| create(table, &key.to_string()).await)).await;
    all.into_iter()
        .map(|one| one.expect("it answers"))
        .filter(|one| *one == (Created::New, Sent::Yes))
        .count()
}

impl Subject<'_> {
    fn clear(&self) -> &Self {
        self.server.ask("delete from jl.rows; delete from jl.events");
        self
    }

    fn events(&self) -> String {
        self.server.ask("select count(*), count(distinct envelope) from jl.events")
    }

    fn assert_grouped(&self) {
        assert_eq!(self.server.ask("select count(distinct xmin::text) * 2 <= count(*) from jl.rows"), "t");
    }

    async fn racing_processes_create_each_row_once_and_never_deadlock(&self) {
        let won = join_all((0..4).map(async |process| {
            let table = connected::<Count>(&format!("{}?application_name=racer{process}", self.address))
                .backend
                .table;
            create(&*table, &format!("own {process}")).await.expect("it is created");
            let mut keys: Vec<_> = (0..100).collect();
            fastrand::shuffle(&mut keys);
            create_all(&*table, keys).await
        }));
        assert_eq!(won.await.iter().sum::<usize>(), 100);
        assert_eq!(self.events(), "104|104");
        assert!(!self.server.said().contains("deadlock detected"));
    }

    async fn a_key_that_comes_twice_sends_its_event_once(&self) {
        assert_eq!(create_all(&*self.table, (0..40).map(|number| number / 2)).await, 20);
        assert_eq!(self.events(), "20|20");
        self.assert_grouped();
    }

    async fn a_refused_row_fails_alone(&self) {
        let (others, refused) =
            tokio::join!(create_all(&*self.table, 0..20), create(&*self.table, "no \0 in text"));
        assert!(matches!(refused, Err(StoreError::Denied(_))), "{refused:?}");
        assert_eq!((others, &*self.events()), (20, "20|20"));
    }

    async fn a_locked_row_holds_up_no_other(&self) {
        const HOLDER: &str =
            "from pg_stat_activity where application_name = 'psql' and backend_xid is not null";
        let mut holder = self.server.spawn(
            "insert into jl.rows (key, bytes, expires_at) values ('held', 0, 0); select pg_sleep(600)",
        );
        until(self.server, &format!("select exists (select {HOLDER})")).await;
        let others = async {
            let created = create_all(&*self.table, 0..20).await;
            self.server.ask(&format!("select pg_cancel_backend(pid) {HOLDER}"));
            created
        };
        assert_eq!(tokio::join!(others, create_all(&*self.table, ["held"])), (20, 1));
        holder.end();
    }

    async fn a_row_that_arrivals_made_gets_its_body(&self) {
        let keys: Vec<_> = (0..20).map(|number| RowKey::from_stored(number.to_string())).collect();
        for slot in 0..2 {
            let arrival =
                |key: &RowKey| Arrival { value: key.to_string().into(), ok: true, ..Arrival::at(slot, 2, 0) };
            for arrived in join_all(keys.iter().map(|key| self.table.arrive(key, arrival(key)))).await {
                let arrived = arrived.expect("it answers");
                assert_eq!((arrived.fresh, arrived.ok, arrived.row.is_some()), (true, slot + 1, slot == 1));
            }
            self.assert_grouped();
        }
        assert_eq!(create_all(&*self.table, &keys).await, 20);
        let whole =
            "select count(*) from jl.rows where body = 'x' and slot_values = array[key, key]::bytea[]";
        assert_eq!(self.server.ask(whole), "20");
    }

    async fn an_end_keeps_the_mark_of_a_cancellation(&self) {
        join_all((0..20).map(async |inc| {
            let key = RowKey::run(&RunId::derive("ends", &inc.to_string()));
            let fill = async |slot, inc: u64| {
                let (mode, value) = (ArrivalMode::IfIncarnation(inc), inc.to_string().into());
                self.table
                    .arrive(&key, Arrival { mode, value, ..Arrival::at(slot, 1, 0) })
                    .await
                    .expect("it answers")
            };
            let row = NewRow { run: Some(NewRun { inc, expired_before: 0 }), ..NewRow::default() };
            self.table.create(&key, row).await.expect("it is created");
            assert!(fill(0, inc + 1).await.gone);
            let is_cancelled = inc % 2 == 0 && fill(1, inc).await.fresh;
            let slots = fill(0, inc).await.row.expect("it is due").slots;
            assert_eq!((slots.len(), &slots[&0]), (1 + usize::from(is_cancelled), &inc.to_string().into()));
        }))
        .await;
    }

    async fn each_timer_changes_its_own_row(&self) {
        self.server.ask("create trigger slow_update before update on jl.rows execute function slow()");
        let (table, at) = (&self.table, |at| Check { at, ..Check::default() });
        let key = |run: u64| RowKey::run(&RunId::derive("timers", &run.to_string()));
        let end = async |run, of| {
            let end = Arrival { mode: ArrivalMode::IfIncarnation(run), ..Arrival::at(0, of, 0) };
            table.arrive(&key(run), end).await.expect("it answers").fresh
        };
        let postpone = async |run, to, inc| {
            let look = Look { next: at(to), looked_at: to + 1, inc };
            table.postpone(&key(run), look).await.expect("it answers");
        };
        join_all((0..40).map(async |inc| {
            let run = Some(NewRun { inc, expired_before: 0 });
            let row = NewRow { run, check: Some(at(1)), ..NewRow::default() };
            table.create(&key(inc), row).await.expect("it is created");
            assert!(end(inc, Arrival::NEVER_FULL).await);
            // Two writes of one key may come into one group. The last write has another incarnation.
            let right = (inc % 4 == 0).then_some(inc);
            tokio::join!(
                postpone(inc, 100 + inc, right),
                postpone(inc, 100 + inc, None),
                postpone(inc, 7, Some(inc + 1))
            );
        }))
        .await;
        // These leave the index, and do not return to it.
        assert!(!join_all((0..30).map(|run| end(run, 1))).await.contains(&true));
        join_all((0..30).map(|run| postpone(run, 7, None))).await;
        for run in 0..40 {
            let row = table.get(&key(run)).await.expect("it answers").expect("it exists");
            assert_eq!((row.check_at, row.looked_at), ((run >= 30).then_some(100 + run), Some(101 + run)));
        }
        self.server
            .ask("delete from jl.rows where check_at is not null; drop trigger slow_update on jl.rows");
        self.assert_grouped();
    }
}
