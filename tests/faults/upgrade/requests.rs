//! A request that is repeated gets the same response, from any release.

use std::collections::HashSet;

use jointlambda::{StartError, runs::SendError};
use jointlambda_runtime::untyped::AnyInput;

use crate::upgrade::{
    released, version,
    world::{KEY, World},
};

macro_rules! order {
    ($name:ident { $($field:tt)* }) => {
        version!($name {
            #[derive(Debug, Serialize, Deserialize)]
            pub(crate) struct Item { pub(crate) name: String, $($field)* }

            #[topic]
            pub(crate) const ITEMS: Topic<Item> = Topic::named("items");

            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run(first: Item) -> String {
                let mut items = ITEMS.open();
                let second = items.next().await;
                sleep("1h").await;
                format!("{} {} {}", first.name, second.name, items.next_or_close().await.is_some())
            }
        });
    };
}

order!(plain {});
order!(with_default { #[serde(default)] pub(crate) is_gift: bool });

version!(sets {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(all: std::collections::HashSet<u8>) -> String { all.len().to_string() }
});

#[test]
fn a_start_and_a_message_can_be_repeated_after_their_type_has_gained_a_field() {
    World::run(&released!(plain, with_default), async |world| {
        let (old, new) = (&world.clients[0], &world.clients[1]);
        world.start(0, plain::Item { name: "tea".to_owned() }).await;
        old.send_json(KEY, "items", "1", r#"{"name": "milk"}"#).await.unwrap();
        for _before_and_after_a_move in 0..2 {
            let first =
                |name: &str| AnyInput::of(with_default::Item { name: name.to_owned(), is_gift: false });
            new.start_any(KEY, first("tea")).await.unwrap();
            assert!(matches!(new.start_any(KEY, first("rum")).await, Err(StartError::OtherInput { .. })));
            new.send_json(KEY, "items", "1", r#"{ "name":"milk" }"#).await.unwrap();
            let other = new.send_json(KEY, "items", "1", r#"{"name": "rum"}"#).await;
            assert!(matches!(other, Err(SendError::OtherMessage)), "{other:?}");
            world.upgrade(1).await;
        }
        assert_eq!(world.result().await, "tea milk false");
    });
}

#[test]
fn the_same_json_is_the_same_start_in_any_order_of_a_set() {
    World::run(&released!(sets), async |world| {
        let start = async |numbers: Vec<u8>| {
            let json = serde_json::to_string(&numbers).unwrap();
            world.clients[0]
                .start_any(KEY, AnyInput::of(HashSet::<u8>::from_iter(numbers)).read_from(&json))
                .await
        };
        for _ in 0..3 {
            start((0..50).collect()).await.unwrap();
        }
        assert!(matches!(start((1..50).collect()).await, Err(StartError::OtherInput { .. })));
    });
}
