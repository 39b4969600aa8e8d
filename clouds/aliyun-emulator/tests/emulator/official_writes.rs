//! Keys, expectations and batches of TableStore, and how much a request may have: as `official_tests` has it, from the
//! functional tests of Alibaba's SDK for Java.

use aliyun_emulator::{Emulator, Options};
use aliyun_wire::tablestore::{
    message::{
        BatchGetRowRequest, BatchGetRowResponse, BatchWriteRowRequest, BatchWriteRowResponse, CapacityUnit,
        Comparator, Condition, CreateTableRequest, DeleteRowRequest, Direction, Error, Filter, FilterType,
        GetRangeRequest, GetRowRequest, LogicalOperator, OperationType, PrimaryKeySchema, PrimaryKeyType,
        PutRowRequest, ReservedThroughput, RowExistence, RowInBatchWriteRowRequest, SingleColumnValueFilter,
        TableInBatchGetRowRequest, TableInBatchWriteRowRequest, TableMeta, TableOptions, UpdateRowRequest,
    },
    plain_buffer,
    row::{Cell, Row, Value},
};
use prost::Message as _;

use crate::{
    client::{Answer, Client},
    faults::with_a_row,
    official_tests::{equals, invalid, joined, on, read, row, update},
};

const ROWS: &str = "rows";
const FAILED: &str = "OTSConditionCheckFail";

/// An emulator with a table of such keys, which keeps so many versions.
async fn with_a_table(keys: &[(&str, PrimaryKeyType)], versions: i32) -> (Emulator, Client) {
    let emulator = Emulator::start(Options::default()).await.unwrap();
    let client = Client::new(&emulator);
    let schema = keys.iter().map(|(name, kind)| PrimaryKeySchema {
        name: (*name).to_owned(),
        r#type: (*kind).into(),
        option: None,
    });
    let create = CreateTableRequest {
        table_meta: TableMeta {
            table_name: ROWS.to_owned(),
            primary_key: schema.collect(),
            ..TableMeta::default()
        },
        reserved_throughput: ReservedThroughput {
            capacity_unit: CapacityUnit { read: Some(0), write: Some(0) },
        },
        table_options: Some(TableOptions {
            max_versions: Some(versions),
            deviation_cell_version_in_sec: Some(i64::MAX / 1_000_000),
            ..TableOptions::default()
        }),
    };
    assert_eq!(client.rows("CreateTable", &create).await.unwrap().status, 200);
    (emulator, client)
}

/// A write of one row. The row of a deletion has to say that it is one.
async fn write(client: &Client, kind: OperationType, mut row: Row, condition: Condition) -> Answer {
    let table_name = ROWS.to_owned();
    row.delete = kind == OperationType::Delete;
    let bytes = plain_buffer::encode(&[row]);
    let answer = match kind {
        OperationType::Put => {
            let request = PutRowRequest { table_name, row: bytes, condition, ..PutRowRequest::default() };
            client.rows("PutRow", &request).await
        }
        OperationType::Update => {
            let request =
                UpdateRowRequest { table_name, row_change: bytes, condition, ..UpdateRowRequest::default() };
            client.rows("UpdateRow", &request).await
        }
        OperationType::Delete => {
            let request =
                DeleteRowRequest { table_name, primary_key: bytes, condition, ..DeleteRowRequest::default() };
            client.rows("DeleteRow", &request).await
        }
    };
    answer.unwrap()
}

/// One of a batch.
fn item(kind: OperationType, mut row: Row, condition: Condition) -> RowInBatchWriteRowRequest {
    row.delete = kind == OperationType::Delete;
    let row_change = plain_buffer::encode(&[row]);
    RowInBatchWriteRowRequest { r#type: kind.into(), row_change, condition, return_content: None }
}

/// What becomes of each row of a batch: an empty text, or the code and the message of its refusal.
async fn batch(
    client: &Client,
    rows: Vec<RowInBatchWriteRowRequest>,
) -> Result<Vec<[String; 2]>, (u16, String)> {
    let table = TableInBatchWriteRowRequest { table_name: ROWS.to_owned(), rows };
    let request = BatchWriteRowRequest { tables: vec![table], ..BatchWriteRowRequest::default() };
    let answer = client.rows("BatchWriteRow", &request).await.unwrap();
    if answer.status != 200 {
        return Err(answer.refusal());
    }
    let answer = BatchWriteRowResponse::decode(&*answer.body).unwrap();
    Ok(answer.tables[0].rows.iter().map(|row| said(row.error.clone())).collect())
}

fn said(error: Option<Error>) -> [String; 2] {
    error.map(|error| [error.code, error.message.unwrap_or_default()]).unwrap_or_default()
}

/// The row of a text key.
fn of_text(pk: &str, cells: Vec<Cell>) -> Row {
    Row { cells, ..Row::of_key(vec![("pk".to_owned(), Value::string(pk))]) }
}

async fn range(client: &Client, start: Row, end: Row, direction: Direction, versions: Option<i32>) -> Answer {
    let request = GetRangeRequest {
        table_name: ROWS.to_owned(),
        direction: direction.into(),
        max_versions: versions,
        inclusive_start_primary_key: plain_buffer::encode(&[start]),
        exclusive_end_primary_key: plain_buffer::encode(&[end]),
        ..GetRangeRequest::default()
    };
    client.rows("GetRange", &request).await.unwrap()
}

async fn batch_get(client: &Client, keys: Vec<Vec<u8>>, versions: Option<i32>) -> Answer {
    let table = TableInBatchGetRowRequest {
        table_name: ROWS.to_owned(),
        primary_key: keys,
        max_versions: versions,
        ..TableInBatchGetRowRequest::default()
    };
    client.rows("BatchGetRow", &BatchGetRowRequest { tables: vec![table] }).await.unwrap()
}

/// `functiontest/ParameterLegalityTest.testGetRangeWhenStartPkEqualsEndPk`. It tries a forward range alone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_range_begins_before_its_end() {
    let (_emulator, client) = with_a_row().await;
    let of = |pk: &str| of_text(pk, Vec::new());
    for direction in [Direction::Forward, Direction::Backward] {
        let empty = range(&client, of("a"), of("a"), direction, Some(1)).await;
        assert_eq!(empty.refusal(), invalid(), "{direction:?}");
    }
    assert_eq!(range(&client, of("a"), of("b"), Direction::Forward, Some(1)).await.status, 200);
    assert_eq!(range(&client, of("b"), of("a"), Direction::Backward, Some(1)).await.status, 200);
}

/// `functiontest/ParameterLegalityTest.testInvalidPkOrder`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_has_the_columns_of_the_table_in_their_order() {
    use PrimaryKeyType::{Binary, Integer, String};
    let kinds = [("pk_0", Integer), ("pk_1", Integer), ("pk_2", String), ("pk_3", Binary)];
    let (_emulator, client) = with_a_table(&kinds, 1).await;
    let (number, text, bytes) = (|| Value::Integer(1), || Value::string("pk"), || Value::binary(*b"pk"));
    let of =
        |parts: [(&str, Value); 4]| Row::of_key(parts.map(|(name, value)| (name.to_owned(), value)).to_vec());
    let end = || {
        of([("pk_0", Value::Integer(100)), ("pk_1", Value::Integer(0)), ("pk_2", text()), ("pk_3", bytes())])
    };
    let keys = [
        (
            [("pk_1", number()), ("pk_0", number()), ("pk_2", text()), ("pk_3", bytes())],
            "name",
            "pk_1",
            "pk_0",
        ),
        (
            [("pk_0", number()), ("pk_2", number()), ("pk_1", text()), ("pk_3", bytes())],
            "name",
            "pk_2",
            "pk_1",
        ),
        (
            [("pk_0", number()), ("pk_2", text()), ("pk_1", number()), ("pk_3", bytes())],
            "name",
            "pk_2",
            "pk_1",
        ),
        (
            [("pk_0", bytes()), ("pk_1", number()), ("pk_2", text()), ("pk_3", bytes())],
            "type",
            "VT_BLOB",
            "VT_INTEGER",
        ),
        (
            [("pk_3", bytes()), ("pk_1", number()), ("pk_2", text()), ("pk_0", number())],
            "name",
            "pk_3",
            "pk_0",
        ),
    ];
    for (key, what, input, meta) in keys {
        let message = format!("Validate PK {what} fail. Input: {input}, Meta: {meta}.");
        let expected = ["OTSInvalidPK".to_owned(), message];
        let (key, mut answers) = (of(key), Vec::new());
        let with_cell = Row { cells: vec![Cell::put("col_name", text())], ..key.clone() };
        for (kind, row) in [
            (OperationType::Put, &with_cell),
            (OperationType::Update, &with_cell),
            (OperationType::Delete, &key),
        ] {
            answers.push(write(&client, kind, row.clone(), on(None)).await);
            let one = batch(&client, vec![item(kind, row.clone(), on(None))]).await;
            assert_eq!(one, Ok(vec![expected.clone()]), "{kind:?} in a batch");
        }
        let bytes = plain_buffer::encode(std::slice::from_ref(&key));
        let get = GetRowRequest {
            table_name: ROWS.to_owned(),
            primary_key: bytes.clone(),
            max_versions: Some(1),
            ..GetRowRequest::default()
        };
        answers.push(client.rows("GetRow", &get).await.unwrap());
        answers.push(range(&client, key, end(), Direction::Forward, Some(1)).await);
        for answer in answers {
            assert_eq!((answer.status, said(Error::decode(&*answer.body).ok())), (400, expected.clone()));
        }
        let several = batch_get(&client, vec![bytes], Some(1)).await;
        let several = BatchGetRowResponse::decode(&*several.body).unwrap();
        assert_eq!(said(several.tables[0].rows[0].error.clone()), expected);
    }
}

/// `functiontest/ParameterLegalityTest.testNotSetVersionOptionsInGetOperations`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_says_which_versions_it_wants() {
    let (_emulator, client) = with_a_row().await;
    let key = row("a", Vec::new());
    let get =
        GetRowRequest { table_name: ROWS.to_owned(), primary_key: key.clone(), ..GetRowRequest::default() };
    assert_eq!(client.rows("GetRow", &get).await.unwrap().refusal(), invalid());
    let of = |pk: &str| of_text(pk, Vec::new());
    assert_eq!(range(&client, of(""), of("b"), Direction::Forward, None).await.refusal(), invalid());
    assert_eq!(batch_get(&client, vec![key], None).await.refusal(), invalid());
}

/// `model/PutRowTest`, `UpdateRowTest` and `DeleteRowTest`: six tests each, `test…ExistRowWith…ForInternal`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_expectation_of_a_row_counts_for_each_write() {
    use RowExistence::{ExpectExist, ExpectNotExist, Ignore};
    let (_emulator, client) = with_a_row().await;
    for kind in [OperationType::Put, OperationType::Update, OperationType::Delete] {
        for (expected, is_there, is_met) in [
            (Ignore, false, true),
            (ExpectExist, false, false),
            (ExpectNotExist, false, true),
            (Ignore, true, true),
            (ExpectExist, true, true),
            (ExpectNotExist, true, false),
        ] {
            let what = format!("{kind:?} {expected:?} {is_there}");
            let key = of_text(&what, Vec::new());
            let text = |text: &str| vec![Cell::put("attr", Value::string(text))];
            if is_there {
                assert_eq!(update(&client, &what, text("before"), None).await.status, 200);
            }
            let cells = if kind == OperationType::Delete { Vec::new() } else { text("after") };
            let condition = Condition { row_existence: expected.into(), column_condition: None };
            let answer = write(&client, kind, Row { cells, ..key }, condition).await;
            if is_met {
                assert_eq!(answer.status, 200, "{what}");
            } else {
                assert_eq!(answer.refusal(), (403, FAILED.to_owned()), "{what}");
            }
            let found = read(&client, &what, &[], None).await.unwrap();
            let found = found.and_then(|row| row.get("attr").cloned());
            let left = match (is_met, kind) {
                (true, OperationType::Delete) => None,
                (true, _) => Some("after"),
                (false, _) => is_there.then_some("before"),
            };
            assert_eq!(found, left.map(Value::string), "{what}");
        }
    }
}

fn compares(
    name: &str,
    comparator: Comparator,
    value: &Value,
    passes_if_missing: bool,
    latest: bool,
) -> Filter {
    let single = SingleColumnValueFilter {
        comparator: comparator.into(),
        column_name: name.to_owned(),
        column_value: plain_buffer::encode_value(value),
        filter_if_missing: !passes_if_missing,
        latest_version_only: latest,
    };
    Filter { r#type: FilterType::SingleColumn.into(), filter: single.encode_to_vec() }
}

/// `model/UnifiedConditionalUpdateTest.testColumnMissing` and `testLatestVersionOnly`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_condition_is_about_the_latest_version_or_any_and_says_what_a_missing_column_means() {
    let (_emulator, client) = with_a_table(&[("pk", PrimaryKeyType::String)], 100).await;
    let versions = (0..10).map(|n| Cell { timestamp_ms: Some(n), ..Cell::put("col", Value::Integer(n)) });
    assert_eq!(update(&client, "a", versions.collect(), None).await.status, 200);
    let nine = || vec![Cell::put("other", Value::Integer(9))];
    let (equal, greater) = (Comparator::Equal, Comparator::GreaterThan);
    for (comparator, value, latest, is_met) in [
        (equal, 1, true, false),
        (greater, 3, true, true),
        (equal, 1, false, true),
        (greater, 3, false, true),
    ] {
        let test = compares("col", comparator, &Value::Integer(value), true, latest);
        let answer = update(&client, "a", nine(), Some(&test)).await;
        assert_eq!(answer.status == 200, is_met, "{comparator:?} {value} {latest}");
    }
    for passes in [true, false] {
        let test = compares("ColX", Comparator::NotEqual, &Value::string("ValueY"), passes, true);
        assert_eq!(update(&client, "a", nine(), Some(&test)).await.status == 200, passes);
    }
}

/// `model/UnifiedConditionalUpdateTest.testBatchWriteRow`, `model/BatchWriteTest.testBatchWriteDuplicateRowsForPublic`
/// and `functiontest/OTSAPIBehaviorTest.testBatchWriteRowToPutIdenticalRowPk`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_of_a_batch_fail_by_themselves_and_may_be_the_same() {
    use OperationType::{Delete, Put, Update};
    let (_emulator, client) = with_a_row().await;
    let text = |name: &str, text: &str| vec![Cell::put(name, Value::string(text))];
    for n in 20..23 {
        let put = update(&client, &n.to_string(), text("Col1", &format!("Value{n}")), None).await;
        assert_eq!(put.status, 200);
    }
    let only_if =
        |comparator, value: &str| on(Some(&compares("Col1", comparator, &Value::string(value), true, true)));
    let rows = vec![
        item(Put, of_text("20", text("Col2", "Value2")), only_if(Comparator::NotEqual, "Value20")),
        item(Update, of_text("21", text("Col3", "Value3")), only_if(Comparator::Equal, "Value21")),
        item(Delete, of_text("22", Vec::new()), only_if(Comparator::GreaterThan, "Value22")),
    ];
    let codes = batch(&client, rows).await.unwrap().into_iter().map(|[code, _]| code);
    assert_eq!(codes.collect::<Vec<_>>(), [FAILED, "", FAILED]);

    for kind in [Put, Update] {
        let same = |n: usize| item(kind, of_text("same", text("attr", &format!("{kind:?} {n}"))), on(None));
        let done = batch(&client, (0..10).map(same).collect()).await.unwrap();
        assert!(done.iter().all(|[code, _]| code.is_empty()), "{done:?}");
        let found = read(&client, "same", &[], None).await.unwrap().expect("it is there");
        assert_eq!(found.get("attr"), Some(&Value::string(format!("{kind:?} 9"))), "the last one counts");
    }
}

/// `functiontest/IncrementRequest.testAtomicAddWithCondition`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_counter_of_a_new_row_counts_once() {
    let (_emulator, client) = with_a_row().await;
    let test = equals("price", &Value::Integer(0), true);
    let new = Condition { row_existence: RowExistence::ExpectNotExist.into(), ..on(Some(&test)) };
    for expected in ["", FAILED] {
        let rows = ["bw_0", "bw_1"].map(|pk| {
            item(OperationType::Update, of_text(pk, vec![Cell::increment("price", 1)]), new.clone())
        });
        let done = batch(&client, rows.to_vec()).await.unwrap();
        assert!(done.iter().all(|[code, _]| code == expected), "{done:?}");
    }
    let found = read(&client, "bw_1", &["price"], None).await.unwrap().expect("it is there");
    assert_eq!(found.get("price"), Some(&Value::Integer(1)));
}

/// `model/UnifiedFilterRestrictionAndParamCheckingTest.testCompositeColumnValueFilter_ExceedMaxDepth_GetRow` and
/// `…NotExceedMaxDepth_GetRow`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_count_however_deep_they_are() {
    let (_emulator, client) = with_a_row().await;
    for (combinator, depth, is_taken) in [
        (LogicalOperator::Or, 1_000, false),
        (LogicalOperator::And, 1_000, false),
        (LogicalOperator::Not, 1_000, false),
        (LogicalOperator::Or, 20, false),
        (LogicalOperator::And, 5, true),
        (LogicalOperator::Not, 33, false),
        (LogicalOperator::Not, 30, true),
    ] {
        let one = || equals("ColumnA", &Value::string("A"), true);
        let deep = (1..depth).fold(one(), |inner, _| {
            let beside = (combinator != LogicalOperator::Not).then(one);
            joined(combinator, [inner].into_iter().chain(beside).collect())
        });
        let found = read(&client, "a", &[], Some(&deep)).await;
        assert_eq!(found.is_ok(), is_taken, "{combinator:?} {depth}");
        assert!(found.is_ok() || found == Err(invalid()), "{combinator:?} {depth}");
    }
}

/// `functiontest/RestrictedItemTest`: `testCase29` to `testCase32` of the rows in a batch, and `testCase41` to
/// `testCase43` of columns.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_has_so_many_rows_and_columns_and_not_one_more() {
    let (_emulator, client) = with_a_row().await;
    let expected = |is_taken| if is_taken { (200, String::new()) } else { invalid() };
    let code = |answer: &Answer| if answer.status == 200 { (200, String::new()) } else { answer.refusal() };
    for (count, is_taken) in [(100, true), (101, false)] {
        let keys = (0..count).map(|n| row(&n.to_string(), Vec::new()));
        assert_eq!(code(&batch_get(&client, keys.collect(), Some(1)).await), expected(is_taken), "{count}");
    }
    let cell = |n: usize| Cell::put(format!("attr_{n:06}"), Value::Integer(1));
    for (count, is_taken) in [(200, true), (201, false)] {
        let put = |n: usize| item(OperationType::Put, of_text(&n.to_string(), vec![cell(0)]), on(None));
        let done = batch(&client, (0..count).map(put).collect()).await;
        assert_eq!(done.map_or_else(|refusal| refusal, |_| (200, String::new())), expected(is_taken));
    }
    for (count, is_taken) in [(1_024, true), (1_025, false)] {
        let cells: Vec<_> = (0..count).map(cell).collect();
        let names: Vec<_> = cells.iter().map(|cell| cell.name.clone()).collect();
        for kind in [OperationType::Put, OperationType::Update] {
            let written = write(&client, kind, of_text("wide", cells.clone()), on(None)).await;
            assert_eq!(code(&written), expected(is_taken), "{kind:?} {count}");
        }
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let found = read(&client, "wide", &names, None).await;
        assert_eq!(found.map(|row| row.map(|row| row.cells.len())).ok(), is_taken.then_some(Some(count)));
    }
}
