//! The stored form of rows. Later releases must open it, so a change here needs a migration.

use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    backend::{Arrival, Check, IndexPart, NewRow, NewRun, Table},
    id::{Digest, RowKey},
};

use crate::{Stores, key, run};

const AT: u64 = 1_800_000_000_000;
const UNTIL: u64 = 1_900_000_000_000;

#[test]
fn copies_seals_and_bases_keep_their_format() {
    let stored = virtual_time(0, async {
        let (stores, run_row) = (Stores::initialised().await, RowKey::run(&run()));
        let (check, new) =
            (Check { part: IndexPart::default(), at: AT }, NewRun { inc: AT, expired_before: 0 });
        let row = NewRow { body: "run".into(), check: Some(check), expires_at: UNTIL, run: Some(new) };
        let arrival = |slot| Arrival { ok: true, value: "x".into(), ..Arrival::at(slot, 9, UNTIL) };
        stores.without(None).create(&run_row, row).await.unwrap();
        for key in [&run_row, &key(0)] {
            stores.without(None).arrive(key, arrival(7)).await.unwrap();
            stores.without(0).arrive(key, arrival(1)).await.unwrap();
        }
        stores.without(1).get(&key(0)).await.unwrap();
        let mut text = String::new();
        let mut note = async |store: usize, key: String| {
            let row = stores.plain[store].table.get(&RowKey::from_stored(&key)).await.unwrap().expect(&key);
            let slots: Vec<_> = row.slots.iter().map(|(slot, value)| (slot, hex::encode(value))).collect();
            text += &format!(
                "{key} {} {slots:?} {:?} {}\n",
                hex::encode(row.body.unwrap()),
                row.inc,
                row.expires_at
            );
        };
        for key in [&run_row, &key(0)] {
            note(1, key.to_string()).await;
            note(2, format!("{key}/q1")).await;
        }
        stores.without(None).purge(&run(), AT).await.unwrap();
        note(0, run_row.to_string()).await;
        note(0, format!("{run_row}/q2")).await;
        note(2, format!("q/{}/2", Digest::of(b"test"))).await;
        text
    });
    assert!(stored == include_str!("stored.txt"), "\n{stored}");
}

#[test]
fn a_row_beside_another_is_no_copy_of_it() {
    virtual_time(0, async {
        let stores = Stores::initialised().await;
        // The runtime keeps the `Err` of a call's first attempt there.
        stores.without(None).create(&key("0/e1"), stores.row("err")).await.unwrap();
        assert_eq!(stores.without(0).get(&key(0)).await, Ok(None));
    });
}
