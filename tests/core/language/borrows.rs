//! Shared borrows as arguments, and across calls.

use jointlambda_testing::Conditions;

#[jointlambda::workflow_mod]
mod lends {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[derive(Clone, Serialize, Deserialize)]
    pub(crate) struct Item {
        pub(crate) name: String,
    }

    #[workflow]
    pub(crate) async fn lends(items: &[Item], suffix: Option<&str>) -> String {
        let (first, mut all) = (items.first(), String::new());
        for item in items {
            all += &label(item, suffix).await;
        }
        for (at, word) in all.clone().split('a').enumerate() {
            all += &format!("{at}{}", count(word.as_bytes()).await);
        }
        for name in ["x", "y"].iter() {
            all +=
                &catch(label(&Item { name: name.to_string() }, None)).within("1h").await.unwrap_or_default();
        }
        let names: Vec<&str> = items.iter().map(|item| item.name.as_str()).collect();
        let lengths = fan_out(names.iter(), async |name| count(name.as_bytes()).await + name.len()).await;
        format!("{all} {lengths:?} {names:?} {:?}", first.map(|item| &item.name))
    }

    #[function]
    pub(crate) async fn label(item: &Item, suffix: Option<&str>) -> String {
        item.name.clone() + suffix.unwrap_or("")
    }

    #[function]
    async fn count(bytes: &[u8]) -> usize {
        bytes.len()
    }
}

fn input() -> (Vec<lends::Item>, Option<String>) {
    (["ab", "c"].map(|name| lends::Item { name: name.into() }).into(), Some("!".into()))
}

#[test]
fn each_state_borrows_its_own_copy() {
    Conditions::default().same_calls().every_fault::<lends::Lends>(input(), |ended| {
        assert_eq!(ended.unwrap(), r#"ab!c!0014xy [4, 2] ["ab", "c"] Some("ab")"#);
    });
}

#[test]
fn a_mock_gets_the_borrows() {
    let mocked = Conditions::default().mock(lends::label, |item: &lends::Item, suffix: Option<&str>| {
        format!("{}{}", item.name.len(), suffix.is_some())
    });
    assert!(mocked.same_calls().run::<lends::Lends>(input()).unwrap().starts_with("2true1true"));
}

#[jointlambda::workflow_mod]
mod ranges {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[derive(Serialize, Deserialize)]
    struct Pages {
        left: std::ops::RangeInclusive<u64>,
    }

    #[workflow]
    pub(crate) async fn ranges() {
        let mut pages = Pages { left: 1..=3 };
        loop {
            let page = pages.left.next();
            if note(page.unwrap_or(0)).await == 0 {
                break;
            }
        }
    }

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
#[should_panic = "holds a `RangeInclusive`"]
fn a_closed_range_in_a_field_is_not_iterated_across_calls() {
    _ = jointlambda_testing::run::<ranges::Ranges>(());
}
