//! Reads and writes all rows and objects of an account.

use std::collections::BTreeMap;

use reqwest::Method;
use serde_json::{Value, json};

use super::{AwsAccount, BUCKET};
use crate::{
    forged::Stored,
    golden::{Dump, OBJECTS, listed},
};

/// The items of the table in a [`Dump`], in DynamoDB's JSON.
const ITEMS: &str = "items.json";

impl AwsAccount {
    /// The rows of the table, and the list of all objects.
    ///
    /// # Panics
    /// If the emulator does not answer.
    pub async fn stored(&self) -> Stored {
        let (dynamodb, mut stored, mut from) = (self.dynamodb(), Stored::new(), None);
        loop {
            let page = dynamodb.scan().table_name(&self.table).set_exclusive_start_key(from).send().await;
            let page = page.expect("the table can be read");
            for row in page.items() {
                let key = row["key"].as_s().expect("a key is text").clone();
                // Sorted, so that equal rows give equal texts.
                let columns: BTreeMap<_, _> = row.iter().collect();
                stored.insert(key, format!("{columns:?}"));
            }
            from = page.last_evaluated_key;
            if from.is_none() {
                break;
            }
        }
        let objects = self.ask("s3", "GET", &format!("/{BUCKET}?list-type=2"), "");
        stored.insert("objects".to_owned(), objects);
        stored
    }

    /// The items of the table, and all objects.
    pub async fn dump(&self) -> Dump {
        let page = self.items("Scan", json!({ "TableName": self.table })).await;
        assert!(page["LastEvaluatedKey"].is_null(), "the table has more than one page");
        let mut dump = Dump::from([(ITEMS.to_owned(), serde_json::to_vec_pretty(&page["Items"]).unwrap())]);
        for key in listed(&self.ask("s3", "GET", &format!("/{BUCKET}?list-type=2"), "")) {
            dump.insert(format!("{OBJECTS}{key}"), self.object(Method::GET, key, Vec::new()).await);
        }
        dump
    }

    /// Puts a [`dump`](Self::dump) back.
    pub async fn load(&self, dump: &Dump) {
        for item in serde_json::from_slice::<Vec<Value>>(&dump[ITEMS]).unwrap() {
            self.items("PutItem", json!({ "TableName": self.table, "Item": item })).await;
        }
        for (name, bytes) in dump {
            if let Some(key) = name.strip_prefix(OBJECTS) {
                self.object(Method::PUT, key, bytes.clone()).await;
            }
        }
    }

    async fn items(&self, operation: &str, body: Value) -> Value {
        let request = self
            .request("dynamodb", Method::POST, "")
            .header("content-type", "application/x-amz-json-1.0")
            .header("x-amz-target", format!("DynamoDB_20120810.{operation}"));
        let answer = request.body(body.to_string()).send().await.unwrap().error_for_status().unwrap();
        serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap()
    }

    async fn object(&self, method: Method, key: &str, body: Vec<u8>) -> Vec<u8> {
        let answer = self.request("s3", method, &format!("/{BUCKET}/{key}")).body(body).send().await.unwrap();
        answer.error_for_status().unwrap().bytes().await.unwrap().into()
    }
}
