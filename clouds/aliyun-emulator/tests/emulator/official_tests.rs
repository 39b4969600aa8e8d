//! Behaviour of TableStore that the functional tests of Alibaba's SDK for Java expect. They are written
//! against the service, and are in github.com/aliyun/aliyun-tablestore-java-sdk, below `tablestore/src/test`.
//! Each test here names the one that it follows.

use aliyun_wire::tablestore::{
    message::{
        BatchWriteRowRequest, BatchWriteRowResponse, Comparator, CompositeColumnValueFilter, Condition,
        Filter, FilterType, GetRowRequest, GetRowResponse, LogicalOperator, OperationType, RowExistence,
        RowInBatchWriteRowRequest, SingleColumnValueFilter, TableInBatchWriteRowRequest, UpdateRowRequest,
    },
    plain_buffer,
    row::{Cell, Change, Row, Value},
};
use prost::Message as _;

use crate::{
    client::{Answer, Client},
    faults::with_a_row,
};

/// The answer to an invalid request.
pub(crate) fn invalid() -> (u16, String) {
    (400, "OTSParameterInvalid".to_owned())
}

pub(crate) fn row(pk: &str, cells: Vec<Cell>) -> Vec<u8> {
    let key = vec![("pk".to_owned(), Value::string(pk))];
    plain_buffer::encode(&[Row { cells, ..Row::of_key(key) }])
}

/// A filter: the column equals the value.
pub(crate) fn equals(name: &str, value: &Value, passes_if_missing: bool) -> Filter {
    let single = SingleColumnValueFilter {
        comparator: Comparator::Equal.into(),
        column_name: name.to_owned(),
        column_value: plain_buffer::encode_value(value),
        filter_if_missing: !passes_if_missing,
        latest_version_only: true,
    };
    Filter { r#type: FilterType::SingleColumn.into(), filter: single.encode_to_vec() }
}

pub(crate) fn joined(combinator: LogicalOperator, sub_filters: Vec<Filter>) -> Filter {
    let composite = CompositeColumnValueFilter { combinator: combinator.into(), sub_filters };
    Filter { r#type: FilterType::Composite.into(), filter: composite.encode_to_vec() }
}

pub(crate) fn on(test: Option<&Filter>) -> Condition {
    let column_condition = test.map(Filter::encode_to_vec);
    Condition { row_existence: RowExistence::Ignore.into(), column_condition }
}

pub(crate) async fn update(client: &Client, pk: &str, cells: Vec<Cell>, test: Option<&Filter>) -> Answer {
    let request = UpdateRowRequest {
        table_name: "rows".to_owned(),
        row_change: row(pk, cells),
        condition: on(test),
        ..UpdateRowRequest::default()
    };
    client.rows("UpdateRow", &request).await.unwrap()
}

/// Reads a row. Returns `None` if the reader sees no row. Without names, all columns are read.
pub(crate) async fn read(
    client: &Client,
    pk: &str,
    columns: &[&str],
    filter: Option<&Filter>,
) -> Result<Option<Row>, (u16, String)> {
    let request = GetRowRequest {
        table_name: "rows".to_owned(),
        primary_key: row(pk, Vec::new()),
        columns_to_get: columns.iter().map(|name| (*name).to_owned()).collect(),
        max_versions: Some(1),
        filter: filter.map(Filter::encode_to_vec),
        ..GetRowRequest::default()
    };
    let answer = client.rows("GetRow", &request).await.unwrap();
    if answer.status != 200 {
        return Err(answer.refusal());
    }
    let row = GetRowResponse::decode(&*answer.body).unwrap().row;
    Ok((!row.is_empty()).then(|| plain_buffer::decode_one(&row).unwrap()))
}

/// `functiontest/IncrementRequest`. Its tests that add doubles are commented out, `testDoubleValueIncrement`
/// among them. The help pages say which error a counter gets that is no integer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_integers_are_counted() {
    let (_emulator, client) = with_a_row().await;
    let price = Value::Double(10.9);
    assert_eq!(update(&client, "a", vec![Cell::put("price", price.clone())], None).await.status, 200);
    for (pk, name) in [("a", "price"), ("a", "n"), ("a", "absent"), ("b", "n")] {
        let add = Cell { change: Some(Change::Increment), ..Cell::put(name, Value::Double(1.8)) };
        assert_eq!(update(&client, pk, vec![add], None).await.refusal(), invalid(), "{name} of {pk}");
    }
    assert_eq!(update(&client, "a", vec![Cell::increment("price", 1)], None).await.refusal(), invalid());
    assert_eq!(update(&client, "a", vec![Cell::increment("n", 2)], None).await.status, 200);
    let found = read(&client, "a", &[], None).await.unwrap().expect("it is there");
    assert_eq!((found.get("price"), found.get("n")), (Some(&price), Some(&Value::Integer(7))));
    assert_eq!((found.get("absent"), read(&client, "b", &[], None).await), (None, Ok(None)));
}

/// `functiontest/RestrictedItemTest.testCase39`, its last part.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_update_of_an_absent_row_that_only_deletes_makes_none() {
    let (_emulator, client) = with_a_row().await;
    let deletions: Vec<_> = (0..1_024).map(|n| Cell::delete(format!("attr_{n:06}"))).collect();
    let one = RowInBatchWriteRowRequest {
        r#type: OperationType::Update.into(),
        row_change: row("b", deletions.clone()),
        condition: on(None),
        return_content: None,
    };
    let table = TableInBatchWriteRowRequest { table_name: "rows".to_owned(), rows: vec![one] };
    let batch = BatchWriteRowRequest { tables: vec![table], ..BatchWriteRowRequest::default() };
    let answer = client.rows("BatchWriteRow", &batch).await.unwrap();
    assert!(BatchWriteRowResponse::decode(&*answer.body).unwrap().tables[0].rows[0].is_ok);
    assert_eq!(read(&client, "b", &[], None).await, Ok(None));
    assert_eq!(update(&client, "b", deletions, None).await.status, 200);
    assert_eq!(read(&client, "b", &[], None).await, Ok(None));
}

/// `functiontest/OTSAPIBehaviorTest.testDeleteCell`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_row_of_which_only_absent_columns_are_asked_for_is_no_row() {
    let (_emulator, client) = with_a_row().await;
    assert_eq!(read(&client, "a", &["absent"], None).await, Ok(None));
    assert!(read(&client, "a", &["absent", "n"], None).await.is_ok_and(|row| row.is_some()));
}

/// `model/UnifiedConditionalUpdateTest.testLimits`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_condition_joins_31_others_and_not_32() {
    let (_emulator, client) = with_a_row().await;
    for (count, expected) in [(31, (200, String::new())), (32, invalid())] {
        let one = |n| equals(&format!("ColX{n}"), &Value::string("ValueX"), true);
        let any = joined(LogicalOperator::Or, (0..count).map(one).collect());
        let answer = update(&client, "a", vec![Cell::put("Col1", Value::string("Value1"))], Some(&any)).await;
        assert_eq!(if answer.status == 200 { (200, String::new()) } else { answer.refusal() }, expected);
    }
}

/// `model/UnifiedFilterRestrictionAndParamCheckingTest.testLogicOperatorRestriction`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn and_and_or_take_two_conditions_or_more_and_not_takes_one() {
    use LogicalOperator::{And, Not, Or};
    let (_emulator, client) = with_a_row().await;
    for (combinator, count, is_taken) in
        [(Or, 1, false), (And, 1, false), (Not, 2, false), (Not, 9, false), (Or, 2, true), (And, 2, true)]
    {
        let filter = joined(combinator, vec![equals("n", &Value::Integer(5), true); count]);
        let found = read(&client, "a", &[], Some(&filter)).await;
        assert_eq!(found.map(|row| row.is_some()), if is_taken { Ok(true) } else { Err(invalid()) });
    }
}

/// `model/UnifiedFilterRestrictionAndParamCheckingTest.testCompareWithDifferentType`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_of_different_types_are_not_equal() {
    let (_emulator, client) = with_a_row().await;
    let values = [
        Value::Integer(0),
        Value::string("a"),
        Value::Double(1.0),
        Value::Boolean(true),
        Value::binary([0_u8]),
    ];
    let cells = values.iter().enumerate().map(|(i, value)| Cell::put(format!("col_{i}"), value.clone()));
    assert_eq!(update(&client, "b", cells.collect(), None).await.status, 200);
    for column in 0..values.len() {
        for (other, value) in values.iter().enumerate() {
            let filter = equals(&format!("col_{column}"), value, true);
            let found = read(&client, "b", &[], Some(&filter)).await;
            assert_eq!(found.map(|row| row.is_some()), Ok(column == other), "{column} {value:?}");
        }
    }
}

/// `model/UnifiedFilterAdvanceTest.testFilterIfMissing`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_column_that_is_missing_passes_where_it_is_not_to_be_filtered() {
    let (_emulator, client) = with_a_row().await;
    for there in [true, false] {
        for missing in [true, false] {
            let both =
                vec![equals("n", &Value::Integer(5), there), equals("absent", &Value::Integer(5), missing)];
            let filter = joined(LogicalOperator::And, both);
            let found = read(&client, "a", &["pk", "n", "absent"], Some(&filter)).await;
            assert_eq!(found.map(|row| row.is_some()), Ok(missing), "{there} {missing}");
        }
    }
}
