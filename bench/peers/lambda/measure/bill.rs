//! What AWS would bill for the requests of a run. The time of functions and stored bytes are left out.

use std::{collections::HashMap, fmt};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jointlambda_cloud_tests::exchange::WholeRequest;
use jointlambda_providers::Provider;
use serde_json::Value;

use crate::{checkpoints, platform::Operation};

/// The price of a million operations of a durable function, as in `bench/src/services.rs`.
const OPERATIONS_PER_MILLION: f64 = 8.0;

#[derive(Clone, Default)]
pub(crate) struct Bill {
    pub(crate) requests: usize,
    invocations: usize,
    write_units: usize,
    read_units: usize,
    /// S3 bills a listing like a put.
    object_puts: usize,
    object_gets: usize,
    durable_operations: usize,
}

impl Bill {
    pub(crate) fn usd_per_million(&self) -> f64 {
        self.items().iter().map(|(_, count, price)| *count as f64 * price).sum()
    }

    /// The name, the count and the price for a million of each kind of unit.
    fn items(&self) -> [(&'static str, usize, f64); 6] {
        let prices = Provider::AWS.prices();
        [
            ("invocations", self.invocations, prices.invocations_per_million),
            ("write units", self.write_units, prices.table_writes_per_million),
            ("read units", self.read_units, prices.table_reads_per_million),
            ("puts and listings", self.object_puts, prices.object_puts_per_million),
            ("gets", self.object_gets, prices.object_gets_per_million),
            ("operations", self.durable_operations, OPERATIONS_PER_MILLION),
        ]
    }
}

impl fmt::Display for Bill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let billed = self.items().into_iter().filter(|(_, count, _)| *count > 0);
        f.write_str(&Vec::from_iter(billed.map(|(name, count, _)| format!("{name}: {count}"))).join(", "))
    }
}

/// Adds requests to a bill.
#[derive(Default)]
pub(crate) struct Meter {
    pub(crate) bill: Bill,
    /// The items of the table, by their keys.
    items: HashMap<String, Value>,
}

impl Meter {
    /// Counts the invocation that starts a run of another system. A durable execution is itself an operation.
    pub(crate) fn count_start(&mut self, is_durable: bool) {
        self.bill.requests += 1;
        self.bill.invocations += 1;
        self.bill.durable_operations += usize::from(is_durable);
    }

    pub(crate) fn count(&mut self, operation: &Operation<'_>, request: &WholeRequest, response: &[u8]) {
        self.bill.requests += 1;

        match operation {
            Operation::Invoke(_) => self.bill.invocations += 1,
            Operation::DryRun => {}
            Operation::Checkpoint => self.bill.durable_operations += checkpoints::started(&request.body),
            Operation::Table(name) => self.count_units(name, &json_in(&request.body), &json_in(response)),
            Operation::Objects => match request.line() {
                line if line.starts_with("PUT") || line.contains("list-type") => self.bill.object_puts += 1,
                line if line.starts_with("GET") => self.bill.object_gets += 1,
                // Deletions are free.
                _ => {}
            },
        }
    }

    fn count_units(&mut self, operation: &str, request: &Value, response: &Value) {
        let prices = Provider::AWS.prices();
        let units = |item: &Value, unit: usize| size_of_item(item).div_ceil(unit).max(1);

        match operation {
            "GetItem" => self.bill.read_units += units(&response["Item"], prices.read_unit_bytes),
            "BatchGetItem" => {
                let asked = request["RequestItems"]["rows"]["Keys"].as_array().map_or(0, Vec::len);
                let found = &response["Responses"]["rows"];
                self.bill.read_units +=
                    (0..asked).map(|at| units(&found[at], prices.read_unit_bytes)).sum::<usize>();
            }
            "PutItem" | "UpdateItem" => {
                let key = request.get("Key").unwrap_or(&request["Item"])["key"].to_string();
                let old = self.items.remove(&key).unwrap_or_default();
                let new = request.get("Item").or(response.get("Attributes")).unwrap_or(&old).clone();

                // A write is billed by the larger of the two items, and each entry that leaves or enters the index takes a unit.
                self.bill.write_units +=
                    units(&old, prices.write_unit_bytes).max(units(&new, prices.write_unit_bytes));
                if old["check_at"] != new["check_at"] {
                    self.bill.write_units +=
                        [&old, &new].iter().filter(|item| item.get("check_at").is_some()).count();
                }
                self.items.insert(key, new);
            }
            other => panic!("the price of {other} is not known"),
        }
    }
}

/// The JSON in a body, or after the head of a response.
fn json_in(message: &[u8]) -> Value {
    let text = String::from_utf8_lossy(message);
    let object = text.find('{').zip(text.rfind('}')).map_or("null", |(start, end)| &text[start..=end]);
    serde_json::from_str(object).expect("DynamoDB speaks JSON")
}

/// Source: "DynamoDB item sizes and formats" in DynamoDB's guide.
fn size_of_item(item: &Value) -> usize {
    let size = |attribute: &Value| match ["B", "N", "S"].map(|kind| attribute[kind].as_str()) {
        [Some(bytes), ..] => BASE64_STANDARD.decode(bytes).map_or(0, |bytes| bytes.len()),
        [_, Some(digits), _] => digits.len().div_ceil(2) + 1,
        [.., text] => text.map_or(1, str::len),
    };
    item.as_object().into_iter().flatten().map(|(name, attribute)| name.len() + size(attribute)).sum()
}
