//! Helpers without an attribute that make calls and wait.

use jointlambda::Workflow;
use jointlambda_testing::Conditions;

#[jointlambda::workflow_mod]
mod parts {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[derive(Default, Serialize, Deserialize)]
    struct Cart {
        items: Vec<u64>,
        total: u64,
    }

    #[workflow]
    pub(crate) async fn parts(n: u64) -> Result<String> {
        let (mut cart, total) = (Cart::default(), 100);
        fill(&mut cart, n).await?;
        let (one, other) = join!(twice(1), twice(2));
        let all = fan_out(&cart.items, async |item| twice(*item).await).await;
        let approved = approve(&format!("{total}")).await;
        Ok(format!("{:?} {} {one} {other} {all:?} {approved:?}", cart.items, cart.total))
    }

    async fn fill(cart: &mut Cart, n: u64) -> Result<()> {
        for item in 0..n {
            if item == 2 {
                return Ok(());
            }
            add(&mut cart.total, item).await;
            cart.items.push(check(n).await? + item);
        }
        Ok(())
    }

    async fn add(total: &mut u64, item: u64) {
        *total += note(item + 1).await;
    }

    async fn twice(n: u64) -> u64 {
        let total = note(n).await;
        total + n
    }

    async fn approve(text: &str) -> Option<usize> {
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        answer.within("1 day").await.ok()?.then_some(text.len())
    }

    #[function]
    async fn check(n: u64) -> Result<u64> {
        if n == 1 { Err(Error::new("one")) } else { Ok(n) }
    }

    #[function]
    async fn ask(_ticket: Ticket) {}

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn subroutines_return_early_change_their_arguments_and_wait() {
    let conditions = Conditions::default().answer("1h", true).same_calls();
    conditions.every_fault::<parts::Parts>(3, |ended| {
        assert_eq!(ended.unwrap().unwrap(), "[3, 4] 3 2 4 [6, 8] Some(3)")
    });
    assert_eq!(conditions.run::<parts::Parts>(1).unwrap().unwrap_err().to_string(), "one");
    assert_eq!(
        Conditions::default().same_calls().run::<parts::Parts>(0).unwrap().unwrap(),
        "[] 0 2 4 [] None"
    );
}

#[test]
fn each_use_has_its_own_nodes_and_is_drawn_as_a_box() {
    let definition = parts::Parts::definition();
    let names: Vec<_> =
        definition.nodes.iter().map(|node| node.name).filter(|name| name.ends_with("note")).collect();
    assert_eq!(names, ["fill/add/note", "twice/note", "twice#2/note", "twice#3/note"]);
    let drawn = jointlambda_graph::render(definition, jointlambda_graph::Format::Mermaid);
    assert!(drawn.lines().any(|line| line.contains("subgraph") && line.contains("approve")), "{drawn}");
}
