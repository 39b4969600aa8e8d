//! A damaged run row on embedded clouds. The tests on PostgreSQL damage rows in more ways.

use jointlambda::{
    Embedded, Status,
    runs::{Filter, PurgeError},
};
use jointlambda_runtime::{
    backend::{NewRow, NewRun, Table},
    id::{RowKey, RunId},
};
use jointlambda_shapes::basket::Basket;

pub(super) async fn create_damaged(table: &dyn Table, run: &RunId) {
    let inc = table.now();
    let row = NewRow {
        body: vec![5, 0xc1].into(),
        expires_at: 2 * inc,
        run: Some(NewRun { inc, expired_before: 0 }),
        check: None,
    };
    table.create(&RowKey::run(run), row).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_damaged_run_is_named_beside_the_others_and_can_be_removed() {
    let clouds = Embedded::<Basket>::in_memory();
    let (client, table) = (clouds.client(), clouds.clouds().backends().remove(0).table);
    client.start("whole", ("ada".to_owned(), 1)).await.unwrap();
    let run = client.run_id("damaged");
    create_damaged(&*table, &run).await;
    let listed = async || {
        client.find(&Filter::default(), 10).await.map(|list| (list.runs.len(), list.damaged)).unwrap()
    };
    assert_eq!(listed().await, (1, vec![run.to_string()]));
    assert!(matches!(client.purge(&run).await, Err(PurgeError::NotEnded(_))));
    assert_eq!(client.cancel(&run).await.unwrap(), Status::Cancelled);
    client.purge(&run).await.unwrap();
    assert_eq!(listed().await, (1, Vec::new()));
}
