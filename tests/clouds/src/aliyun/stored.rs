//! Reads and writes all rows and objects of an account.

use aliyun_wire::tablestore::{
    message::{Direction, GetRangeRequest, GetRangeResponse, PutRowRequest},
    plain_buffer,
    row::{Row, Value},
};
use prost::Message as _;

use super::{AliyunAccount, BUCKET, INSTANCE, TABLE};
use crate::{
    forged::Stored,
    golden::{Dump, OBJECTS, listed},
};

/// The table of the run index, and its key.
const INDEX: (&str, &[&str]) = ("rows_due", &["shard", "check_at", "key"]);

impl AliyunAccount {
    /// The number of rows in the table.
    pub async fn rows(&self) -> usize {
        self.rows_of(TABLE, &["key"]).await.len()
    }

    /// The rows of the table and of its run index, and the list of all objects.
    pub async fn stored(&self) -> Stored {
        let rows = self.rows_of(TABLE, &["key"]).await;
        let rows = rows.into_iter().map(|row| match &row.key[0].1 {
            Value::String(key) => (key.clone(), format!("{row:?}")),
            other => panic!("a key is text: {other:?}"),
        });
        let due = self.rows_of(INDEX.0, INDEX.1).await;
        let due = due.into_iter().map(|row| (format!("due {:?}", row.key), format!("{row:?}")));
        rows.chain(due).chain([("objects".to_owned(), self.listing().await)]).collect()
    }

    /// The rows of both tables in TableStore's PlainBuffer, and all objects.
    pub async fn dump(&self) -> Dump {
        let mut dump = Dump::new();
        for (table, keys) in [(TABLE, &["key"][..]), INDEX] {
            dump.insert(table.to_owned(), plain_buffer::encode(&self.rows_of(table, keys).await));
        }
        for key in listed(&self.listing().await) {
            dump.insert(
                format!("{OBJECTS}{key}"),
                self.object("GET", (BUCKET, key), &[], Vec::new()).await.into(),
            );
        }
        dump
    }

    /// Puts a [`dump`](Self::dump) back.
    pub async fn load(&self, dump: &Dump) {
        for (name, bytes) in dump {
            if let Some(key) = name.strip_prefix(OBJECTS) {
                self.put_object(BUCKET, key, bytes.clone()).await.expect("the bucket exists");
                continue;
            }
            for mut row in plain_buffer::decode(bytes).expect("they are rows") {
                // The table's time to live counts from these times.
                row.cells.iter_mut().for_each(|cell| cell.timestamp_ms = None);
                let row = plain_buffer::encode(&[row]);
                let request = PutRowRequest { table_name: name.clone(), row, ..PutRowRequest::default() };
                self.table(INSTANCE, "PutRow", request.encode_to_vec()).await;
            }
        }
    }

    async fn listing(&self) -> String {
        let list = [("list-type".to_owned(), Some("2".to_owned()))];
        String::from_utf8(self.object("GET", (BUCKET, ""), &list, Vec::new()).await.into())
            .expect("it is XML")
    }

    async fn rows_of(&self, table: &str, keys: &[&str]) -> Vec<Row> {
        let bound = |value: Value| {
            let key = keys.iter().map(|name| ((*name).to_owned(), value.clone())).collect();
            plain_buffer::encode(&[Row::of_key(key)])
        };
        let (mut rows, mut from) = (Vec::new(), Some(bound(Value::InfMin)));
        while let Some(start) = from.take() {
            let request = GetRangeRequest {
                table_name: table.to_owned(),
                direction: Direction::Forward as i32,
                max_versions: Some(1),
                inclusive_start_primary_key: start,
                exclusive_end_primary_key: bound(Value::InfMax),
                ..GetRangeRequest::default()
            };
            let answer = self.table(INSTANCE, "GetRange", request.encode_to_vec()).await;
            let answer = GetRangeResponse::decode(answer).expect("it is an answer");
            if !answer.rows.is_empty() {
                rows.extend(plain_buffer::decode(&answer.rows).expect("they are rows"));
            }
            from = answer.next_start_primary_key.filter(|next| !next.is_empty());
        }
        rows
    }
}
