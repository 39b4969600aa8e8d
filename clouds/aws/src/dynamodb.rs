//! Rows in a DynamoDB table. Each row is one item.
//!
//! | attribute | holds |
//! |---|---|
//! | `key` | the row's key, the table's only key |
//! | `body` | its body |
//! | `s0`, `s1` … | its filled slots |
//! | `filled`, `ok` | how many slots are filled, and how many of them by an arrival that was `ok` |
//! | `expires_at`, `ms` | when the row expires, in seconds for DynamoDB, rounded up; and by how many milliseconds |
//! | `n0`, `n1` … | the numbers of arrivals that asked for one |
//! | `inc` | of a run row: when the run was started |
//! | `shard`, `check_at` | its place in the index `due`: for a run until it ends, for a wait until it is over |
//! | `looked_at` | when a sweep last looked at it |
//!
//! Each part of the index has 16 shards, chosen by a digit that follows from the key, because DynamoDB takes
//! some 1,000 writes per second in one shard. The index is some milliseconds behind the table, which only
//! delays a sweep.
//!
//! `create` and `arrive` are one conditional `UpdateItem` each, which returns the old item if the condition fails. There are two
//! exceptions with a second request: the last arrival at a row that is in the run index and has several slots, and a `create`
//! after arrivals have made the row stay longer. If the second request is lost, the event comes again, and the execution repeats
//! both.

mod index;
mod item;
mod whole_run;

use std::{collections::HashMap, sync::Arc};

use async_trait::async_trait;
use aws_sdk_dynamodb::{
    error::{ProvideErrorMetadata, SdkError},
    types::{AttributeValue, KeysAndAttributes, ReturnValue, ReturnValuesOnConditionCheckFailure},
};
use aws_smithy_runtime_api::http::Response;

pub use self::item::is_row;
use self::item::{blob, expiry, integer, names, number, row_of, shard, small, text};
use super::{client::Clients, error};
use jointlambda_deploy::{CloudSettings, batch_get, detached};
use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{
        self, Arrival, ArrivalMode, Arrived, Created, Entries, IndexPart, Look, NewRow, NewRun, Page,
        RUN_SLOTS, Row, StoreError, Timestamp, rule::Counters,
    },
    id::{DeploymentId, RowKey, RunId},
};

/// How many rows one request of a listing looks at.
const SCANNED: i32 = 1_000;
/// How many requests one page of a listing makes at most.
const SCANS: u32 = 32;

type Item = HashMap<String, AttributeValue>;

/// The table of one cloud.
pub(super) struct Table {
    clients: Arc<Clients>,
    name: String,
}

impl Table {
    pub(super) fn new(clients: Arc<Clients>, settings: &CloudSettings) -> Self {
        Table { clients, name: settings.table.clone() }
    }

    /// Makes a request when the bound on requests allows it. Its timeout begins then.
    async fn limited<T>(&self, request: impl Future<Output = T>) -> T {
        let _permit = self.clients.in_flight.permit().await;
        request.await
    }

    fn error<E>(&self, error: &SdkError<E, Response>, action: &str, bytes: usize) -> StoreError
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        if matches!(error, SdkError::TimeoutError(_)) {
            self.clients.dynamodb.disconnect();
        }
        error::of_table(error, action, &self.name, &self.clients.region, bytes)
    }

    /// Changes an item if it meets a condition. Returns the new item, or the unchanged one if the condition
    /// is not met.
    async fn update(&self, key: &RowKey, update: Update) -> Result<Updated, StoreError> {
        let Update { expression, condition, values, bytes } = update;
        let names = names(&[&expression, &condition]);
        let request = self
            .clients
            .dynamodb()
            .update_item()
            .table_name(&self.name)
            .key("key", AttributeValue::S(key.as_str().to_owned()))
            .update_expression(expression)
            .condition_expression(condition)
            .set_expression_attribute_names(Some(names))
            .set_expression_attribute_values(Some(values).filter(|values| !values.is_empty()))
            .return_values(ReturnValue::AllNew)
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld);
        match self.limited(request.send()).await {
            Ok(answer) => Ok(Updated::Is(answer.attributes.unwrap_or_default())),
            Err(error) => match error.as_service_error() {
                Some(refused) if refused.is_conditional_check_failed_exception() => {
                    let item = match refused {
                        aws_sdk_dynamodb::operation::update_item::UpdateItemError::ConditionalCheckFailedException(
                            failed,
                        ) => failed.item().cloned(),
                        _ => None,
                    };
                    Ok(Updated::Was(item.unwrap_or_default()))
                }
                _ => Err(self.error(&error, "UpdateItem", bytes)),
            },
        }
    }

    /// Creates the row of a run. It replaces the remains of an earlier run with the same key.
    async fn create_run(
        &self,
        key: &RowKey,
        run: NewRun,
        set: String,
        mut values: Item,
        bytes: usize,
    ) -> Result<Created, StoreError> {
        let slots: String = (0..RUN_SLOTS).map(|slot| format!("#s{slot}, ")).collect();
        let (before, less) = expiry(run.expired_before);
        values.insert(":inc".to_owned(), number(run.inc));
        values.insert(":before".to_owned(), number(before));
        values.insert(":less".to_owned(), number(less));
        let update = Update {
            expression: format!(
                "{set}, #inc = :inc, #expires_at = :expires_at, #ms = :ms \
                 REMOVE {slots}#filled, #ok, #looked_at"
            ),
            condition: "attribute_not_exists(#body) OR #expires_at < :before OR \
                        (#expires_at = :before AND #ms > :less)"
                .to_owned(),
            values,
            bytes,
        };
        match self.update(key, update).await? {
            Updated::Is(_) => Ok(Created::New),
            Updated::Was(item) if item.contains_key("body") => Ok(Created::Exists(row_of(item)?)),
            Updated::Was(_) => Err(StoreError::Unknown("the row changed meanwhile".to_owned())),
        }
    }

    /// Takes a row out of the run index.
    async fn leave_index(&self, key: &RowKey, bytes: usize) -> Result<(), StoreError> {
        let expression = "REMOVE #check_at, #shard".to_owned();
        let condition = "attribute_exists(#check_at)".to_owned();
        self.update(key, Update { expression, condition, values: Item::new(), bytes }).await.map(drop)
    }

    async fn read(&self, keys: Vec<&RowKey>) -> Result<Vec<(String, Row)>, StoreError> {
        let mut rows = Vec::with_capacity(keys.len());
        let key =
            |key: &&RowKey| HashMap::from([("key".to_owned(), AttributeValue::S(key.as_str().to_owned()))]);
        let mut wanted: Vec<Item> = keys.iter().map(key).collect();
        for round in 1..=batch_get::READ_ROUNDS {
            let asked = KeysAndAttributes::builder().set_keys(Some(wanted)).consistent_read(true).build();
            let asked = asked.map_err(|error| StoreError::Denied(error.to_string()))?;
            let request = self.clients.dynamodb().batch_get_item().request_items(&self.name, asked);
            let answer =
                self.limited(request.send()).await.map_err(|error| self.error(&error, "BatchGetItem", 0))?;
            for item in answer.responses.unwrap_or_default().remove(&self.name).unwrap_or_default() {
                let key = text(&item, "key")?.to_owned();
                rows.push((key, row_of(item)?));
            }
            let left = answer.unprocessed_keys.unwrap_or_default().remove(&self.name);
            wanted = left.map(|left| left.keys).unwrap_or_default();
            if wanted.is_empty() {
                return Ok(rows);
            }
            batch_get::pause(round).await;
        }
        Err(StoreError::Throttled)
    }
}

const IS_RUN: &str = "NOT contains(#key, :slash)";

struct Update {
    expression: String,
    condition: String,
    values: Item,
    /// How many bytes the update writes.
    bytes: usize,
}

enum Updated {
    Is(Item),
    Was(Item),
}

#[async_trait]
impl backend::Table for Table {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        let mut set = "SET #body = :body".to_owned();
        let mut values = Item::from([(":body".to_owned(), blob(&row.body))]);
        if let Some(check) = row.check {
            set.push_str(", #check_at = :check_at, #shard = :shard");
            values.insert(":check_at".to_owned(), number(check.at));
            values.insert(":shard".to_owned(), shard(check, key));
        }
        let bytes = row.body.len();
        let (seconds, ms) = expiry(row.expires_at);
        values.insert(":expires_at".to_owned(), number(seconds));
        if let Some(run) = row.run {
            values.insert(":ms".to_owned(), number(ms));
            return self.create_run(key, run, set, values, bytes).await;
        }
        let longer = values.clone();
        values.insert(":ms".to_owned(), number(ms));
        // An arrival may already have created the row, with a later expiry. Keep that one.
        let update = Update {
            expression: format!("{set}, #expires_at = :expires_at, #ms = :ms"),
            condition: "attribute_not_exists(#body) AND \
                        (attribute_not_exists(#expires_at) OR #expires_at <= :expires_at)"
                .to_owned(),
            values,
            bytes,
        };
        let was = match self.update(key, update).await? {
            Updated::Is(_) => return Ok(Created::New),
            Updated::Was(item) if item.contains_key("body") => return Ok(Created::Exists(row_of(item)?)),
            Updated::Was(item) => item,
        };
        if was.is_empty() {
            return Err(StoreError::Unknown("the row changed meanwhile".to_owned()));
        }
        let condition = "attribute_not_exists(#body) AND #expires_at > :expires_at".to_owned();
        match self.update(key, Update { expression: set, condition, values: longer, bytes }).await? {
            Updated::Is(_) => Ok(Created::New),
            Updated::Was(item) if item.contains_key("body") => Ok(Created::Exists(row_of(item)?)),
            Updated::Was(_) => Err(StoreError::Unknown("the row changed meanwhile".to_owned())),
        }
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        let request = self
            .clients
            .dynamodb()
            .get_item()
            .table_name(&self.name)
            .key("key", AttributeValue::S(key.as_str().to_owned()))
            .consistent_read(true);
        let permit = self.clients.in_flight.permit().await;
        let answer = detached::to_its_end(async move {
            let _permit = permit;
            request.send().await
        });
        let answer = answer.await;
        let answer = answer.map_err(|error| self.error(&error, "GetItem", 0))?;
        answer.item.map(row_of).transpose()
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        batch_get::read(Provider::AWS, keys, |keys| self.read(keys)).await
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        let its_number = format!("n{}", arrival.slot);
        let slots: Vec<_> = arrival.slots().map(|(slot, value)| (format!("s{slot}"), value)).collect();
        let (seconds, ms) = expiry(arrival.expires_at);
        let mut expression = "SET #expires_at = if_not_exists(#expires_at, :expires_at), \
                              #ms = if_not_exists(#ms, :ms)"
            .to_owned();
        let mut condition = Vec::with_capacity(slots.len());
        let mut values = Item::new();
        for (slot, value) in &slots {
            expression.push_str(&format!(", #{slot} = :{slot}"));
            condition.push(format!("attribute_not_exists(#{slot})"));
            values.insert(format!(":{slot}"), blob(value));
        }
        let mut condition = condition.join(" AND ");
        if arrival.mode == ArrivalMode::Numbered {
            expression.push_str(&format!(", #{its_number} = if_not_exists(#ok, :zero) + :one"));
        }
        // An arrival that fills the only slot of a row completes it.
        if arrival.of <= 1 {
            expression.push_str(" REMOVE #check_at, #shard");
        }
        expression.push_str(" ADD #filled :count, #ok :ok");
        let count = slots.len() as u64;
        values.extend([
            (":expires_at".to_owned(), number(seconds)),
            (":ms".to_owned(), number(ms)),
            (":count".to_owned(), number(count)),
            (":ok".to_owned(), number(if arrival.ok { count } else { 0 })),
        ]);
        if arrival.mode == ArrivalMode::Numbered {
            values.extend([(":zero".to_owned(), number(0)), (":one".to_owned(), number(1))]);
        }
        if arrival.mode == ArrivalMode::IfOpen {
            values.insert(":of".to_owned(), number(arrival.of.into()));
            condition.push_str(
                " AND attribute_not_exists(#body) AND (attribute_not_exists(#filled) OR #filled < :of)",
            );
        }
        if let Some(inc) = arrival.incarnation() {
            values.insert(":inc".to_owned(), number(inc));
            condition.push_str(" AND #inc = :inc");
        }
        let bytes = slots.iter().map(|(_, value)| value.len()).sum();
        let (item, fresh) = match self.update(key, Update { expression, condition, values, bytes }).await? {
            Updated::Is(item) => (item, true),
            Updated::Was(item) => (item, false),
        };
        if arrival.incarnation().is_some() && integer(&item, "inc")? != arrival.incarnation() {
            return Ok(Arrived::gone());
        }
        let (filled, ok) = (small(&item, "filled")?, small(&item, "ok")?);
        if !fresh && !slots.iter().any(|(slot, _)| item.contains_key(slot)) {
            if arrival.mode == ArrivalMode::IfOpen {
                return Ok(Arrived::closed(filled));
            }
            return Err(StoreError::Unknown("the slot is neither free nor filled".to_owned()));
        }
        if filled >= arrival.of && item.contains_key("check_at") {
            self.leave_index(key, bytes).await?;
        }
        let numbered = integer(&item, &its_number)?.filter(|_| arrival.mode == ArrivalMode::Numbered);
        let numbered = numbered.and_then(|number| u32::try_from(number).ok());
        let row = arrival.rule().is_due(Counters { filled, ok }).then(|| row_of(item)).transpose()?;
        let row = row.map(|row| Row { check_at: row.check_at.filter(|_| filled < arrival.of), ..row });
        Ok(Arrived { fresh, closed: false, gone: false, filled, ok, number: numbered, row })
    }

    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError> {
        self.find_due(part, now, limit).await
    }

    async fn entries(&self, part: IndexPart, from: Timestamp, about: usize) -> Result<Entries, StoreError> {
        self.find_entries(part, from, about).await
    }

    fn has_costly_scans(&self) -> bool {
        true
    }

    async fn deployments(&self) -> Result<Vec<DeploymentId>, StoreError> {
        self.find_deployments().await
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        let expression = "SET #check_at = :check_at, #shard = :shard, #looked_at = :looked_at".to_owned();
        let mut condition = "attribute_exists(#check_at)".to_owned();
        let mut values = Item::from([
            (":check_at".to_owned(), number(look.next.at)),
            (":shard".to_owned(), shard(look.next, key)),
            (":looked_at".to_owned(), number(look.looked_at)),
        ]);
        if let Some(inc) = look.inc {
            condition.push_str(" AND #inc = :inc");
            values.insert(":inc".to_owned(), number(inc));
        }
        self.update(key, Update { expression, condition, values, bytes: 0 }).await.map(drop)
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError> {
        let mut page = Page::default();
        let mut from =
            after.map(|key| Item::from([("key".to_owned(), AttributeValue::S(key.as_str().to_owned()))]));
        let (limit, mut scans) = (limit.max(1), 0);
        loop {
            scans += 1;
            let request = self
                .clients
                .dynamodb()
                .scan()
                .table_name(&self.name)
                .projection_expression("#key")
                .filter_expression(IS_RUN)
                .set_expression_attribute_names(Some(names(&[IS_RUN])))
                .expression_attribute_values(":slash", AttributeValue::S("/".to_owned()))
                .limit(SCANNED)
                .set_exclusive_start_key(from);
            let answer = self.limited(request.send()).await.map_err(|error| self.error(&error, "Scan", 0))?;
            for item in answer.items.unwrap_or_default() {
                let key = RowKey::from_stored(text(&item, "key")?);
                if key.as_run().is_none() {
                    continue;
                }
                if page.keys.len() == limit {
                    page.next = page.keys.last().cloned();
                    return Ok(page);
                }
                page.keys.push(key);
            }
            from = answer.last_evaluated_key;
            match &from {
                None => return Ok(page),
                Some(last) if page.keys.len() == limit || scans == SCANS => {
                    page.next = Some(RowKey::from_stored(text(last, "key")?));
                    return Ok(page);
                }
                Some(_) => {}
            }
        }
    }

    async fn extend(&self, prefixes: &[String], until: Timestamp) -> Result<(), StoreError> {
        self.extend_rows(prefixes, until).await
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        self.empty_run(run, inc).await
    }

    fn scans_to_purge(&self) -> bool {
        true
    }

    async fn purge_rows(&self, run: &RunId, inc: Timestamp, keys: &[RowKey]) -> Result<(), StoreError> {
        self.empty_rows(run, inc, keys).await
    }

    async fn find_rows(&self, prefixes: &[String]) -> Result<Vec<Vec<RowKey>>, StoreError> {
        self.keys_under(prefixes).await
    }

    fn now(&self) -> Timestamp {
        self.clients.time.now()
    }

    fn known_time(&self) -> Option<Timestamp> {
        self.clients.time.known_time()
    }

    fn ahead_ms(&self) -> i64 {
        self.clients.time.ahead_ms()
    }

    async fn ask_time(&self) -> Result<(), StoreError> {
        backend::Table::get(self, &RowKey::from_stored("time")).await.map(drop)
    }
}
