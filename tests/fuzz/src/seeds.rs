//! The seeds of the search: the envelopes and rows of a real run. The other seeds are written by hand, and
//! are in `corpus`.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use aliyun_wire::tablestore::{
    message::{self, GetRangeResponse},
    plain_buffer,
    row::{Cell, Row, Value},
};
use bytes::Bytes;
use jointlambda::{Client, Embedded, Options, prelude::*};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Invoked, Table},
    envelope::Envelope,
    id::RowKey,
    testing,
};
use jointlambda_testkit::layer::{self, Event, Layer};
use prost::Message as _;

use crate::values;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");
    const ALI: Cloud = Cloud::aliyun("cn-hongkong");

    /// This workflow has a call, a fan-out, a batch, a loop, and values too large for a row.
    #[workflow]
    pub async fn total(words: Vec<String>) -> Result<u64> {
        let long = long(words).await;
        let lengths = try_fan_out(long, async |word| length(word).await).await?;
        let mut sum = 0;
        for one in lengths {
            sum = add(sum, one).await;
        }
        Ok(sum)
    }

    #[function(on = AWS, failover = [ALI])]
    async fn long(words: Vec<String>) -> Vec<String> {
        words.into_iter().map(|word| word.repeat(20_000)).collect()
    }

    #[function(on = ALI, batch(size = 2, wait = "10ms"))]
    async fn length(words: Vec<String>) -> Vec<Result<u64>> {
        words.iter().map(|word| Ok(word.len() as u64)).collect()
    }

    #[function(on = AWS)]
    async fn add(sum: u64, one: u64) -> u64 {
        sum + one
    }
}

/// The seeds, with the names of their targets.
type Seen = BTreeSet<(&'static str, Bytes)>;

/// Records the envelopes that functions receive, and the rows that they refer to.
struct Noting {
    tables: Vec<Arc<dyn Table>>,
    keys: Arc<Mutex<BTreeSet<RowKey>>>,
    seen: Arc<Mutex<Seen>>,
}

impl Layer for Noting {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        let envelope_of = Envelope::peek(&event.envelope).expect("a function of ours sent it");
        let keys = {
            let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
            keys.extend([RowKey::run(&envelope_of.run)].into_iter().chain(envelope_of.runs()));
            keys.clone()
        };
        let mut found = Seen::from([("envelope", event.envelope.clone())]);
        for table in &self.tables {
            for key in &keys {
                let Ok(Some(row)) = table.get(key).await else { continue };
                found.extend(row.body.into_iter().chain(row.slots.into_values()).map(|bytes| ("row", bytes)));
            }
        }
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).extend(found);
        event.send(beneath).await
    }
}

/// Envelopes and rows of a run, with the names of their targets.
pub fn of_a_run() -> Seen {
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<Total>::config()).expect("they are in memory");
        let (keys, seen) = (Arc::default(), Arc::<Mutex<Seen>>::default());
        for cloud in 0..2 {
            let backends = clouds.backends_from(cloud);
            let tables: Vec<_> = backends.iter().map(|backend| backend.table.clone()).collect();
            let noting =
                |_| Noting { tables: tables.clone(), keys: Arc::clone(&keys), seen: Arc::clone(&seen) };
            let backends = layer::over_all(backends, noting);
            clouds.serve(cloud, Arc::new(Runtime::new::<Total>(backends, Options::default())));
        }
        let client = Client::<Total>::new(clouds.backends_for_client(), Options::default());
        let run = client.start("seeds", ["a", "bc", "d"].map(str::to_owned).into()).await;
        let sum = client.result(&run.expect("it starts")).await.expect("it ends");
        assert_eq!(sum.ok(), Some(80_000));
        std::mem::take(&mut *seen.lock().unwrap_or_else(PoisonError::into_inner))
    })
}

/// The content of a ticket, with the name of its target.
pub fn of_a_ticket() -> Seen {
    Seen::from([("ticket", testing::ticket())])
}

/// Values of users' types, with the name of their target.
pub fn of_values() -> Seen {
    values::values().into_iter().map(|value| ("value", value.into())).collect()
}

/// Inputs that take more memory than others of their size, with the names of their targets. They are not in
/// `corpus`, because each takes a while.
pub fn heavy() -> Seen {
    let values = values::deep_values().map(|value| ("value", value.into()));
    values.into_iter().chain([("row", testing::heaviest_row())]).collect()
}

/// Rows and messages of TableStore, with the names of their targets.
pub fn of_tablestore() -> Seen {
    let key = vec![("run".to_owned(), Value::string("0#a")), ("slot".to_owned(), Value::Integer(-1))];
    let cells = vec![
        Cell::put("body", Value::binary([3, 145, 1])),
        Cell { timestamp_ms: Some(1), ..Cell::put("share", Value::Double(0.5)) },
        Cell::increment("count", 1),
        Cell::delete("gone"),
    ];
    let row = plain_buffer::encode(&[Row { key, cells, delete: false }]);
    let answer = GetRangeResponse {
        rows: row.clone(),
        next_start_primary_key: Some(row.clone()),
        ..GetRangeResponse::default()
    };
    let answer = [&[2][..], &answer.encode_to_vec()].concat();
    let error =
        message::Error { code: "OTSConditionCheckFail".to_owned(), message: Some("it is there".to_owned()) };
    let error = [&[0][..], &error.encode_to_vec()].concat();
    Seen::from([("plain-buffer", row.into()), ("messages", answer.into()), ("messages", error.into())])
}
