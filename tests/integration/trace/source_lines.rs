//! Tests the source lines in a workflow's definition. The comment at the end of a line names the nodes on it.

use jointlambda::Workflow;

mod places {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn places(x: u64) -> u64 {
            let mut sum = add(
                x,
                add(x, 1).await, // add
            )
            .await;
            let all = fan_out(0..x, async |y| { // map
                let y = add(y, 1).await; // add#3
                let (y, _) = join!( // join
                    add(y, 2), // add#4
                    add(y, 3), // add#5
                );
                y
            })
            .at_most(2)
            .await;
            while sum < 100 { sum = add(sum, 50).await } // add#6
            sleep("1s").await; // sleep
            let one = catch(add(1, all.len() as u64)) // within, add#7
                .within("5s")
                .await;
            one.unwrap_or(sum)
        }

        #[function]
        async fn add(x: u64, y: u64) -> u64 { x + y }
    }
}

#[test]
fn each_node_says_where_it_is_in_the_source() {
    let definition = places::Places::definition();
    assert!(definition.source_file.ends_with("source_lines.rs"), "{}", definition.source_file);
    let source: Vec<_> = include_str!("source_lines.rs").lines().collect();
    for node in definition.nodes {
        let line = source[node.source_line as usize - 1];
        // When one call is inside another, the outer one begins on the line before.
        let said = line.split_once(" // ").map_or("add#2", |(_, names)| names);
        assert!(said.split(", ").any(|name| name == node.name), "{} is not at `{line}`", node.name);
    }
}
