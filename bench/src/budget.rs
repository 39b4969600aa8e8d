//! Counts the table operations of each part of a run without faults. Each figure is the difference between
//! two runs, one of which has more of that part.

use std::{fmt::Debug, sync::Arc};

use jointlambda::{Client, Embedded, Options, Workflow};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::Runtime;
use jointlambda_testkit::fault::{Faults, Operation, Schedule};

use crate::{
    markdown,
    workflows::{firsts::Firsts, gathered::Gathered, parts::Parts},
};

/// The paper does not give the cost of this part.
const NOT_GIVEN: &str = "not given";

/// One part: its name, its cost in the paper's protocol, and two runs that differ in it.
struct Part {
    name: &'static str,
    paper: &'static str,
    without: Input,
    with: Input,
    /// How many more of this part the second run has.
    by: u64,
}

/// The hops before a fan-out, whether a function starts the fan-out, its branches, and the bytes of an
/// output.
type Input = (u64, bool, u64, usize);

const PARTS: [Part; 7] = [
    Part {
        name: "step of a chain",
        paper: "3 W, 2 R",
        without: (1, false, 1, 1),
        with: (101, false, 1, 1),
        by: 100,
    },
    Part {
        name: "branch of a fan-in, small output",
        paper: "5 W, 4 R",
        without: (0, false, 28, 1),
        with: (0, false, 128, 1),
        by: 100,
    },
    Part {
        name: "branch of a fan-in, output of 2 KB",
        paper: "5 W, 4 R",
        without: (0, false, 28, 2_000),
        with: (0, false, 128, 2_000),
        by: 100,
    },
    Part {
        name: "branch of a fan-in of 10,000",
        paper: "5 W, 4 R",
        without: (0, false, 1, 1),
        with: (0, false, 10_000, 1),
        by: 9_999,
    },
    Part {
        name: "function that starts 10 branches",
        paper: "3 W, 2 R",
        without: (0, false, 10, 1),
        with: (0, true, 10, 1),
        by: 1,
    },
    Part {
        name: "function that starts 100 branches",
        paper: "12 W, 2 R",
        without: (0, false, 100, 1),
        with: (0, true, 100, 1),
        by: 1,
    },
    Part {
        name: "function that starts 10,000 branches",
        paper: "1,002 W, 2 R",
        without: (0, false, 10_000, 1),
        with: (0, true, 10_000, 1),
        by: 1,
    },
];

pub(crate) fn table() -> Vec<String> {
    let mut rows = Vec::new();
    for part in PARTS {
        let (without, with) = (counted::<Parts>(part.without), counted::<Parts>(part.with));
        rows.push(row(part.name, part.paper, &without, &with, part.by));
    }

    for (outputs, bytes) in [("small outputs", 1), ("outputs of 2 KB", 2_000)] {
        let parts = |branches| counted::<Parts>((0, false, branches, bytes));
        let reads = parts(100).reads - parts(0).reads;
        rows.push(format!("| fan-in of 100, {outputs} | 100 R | counted with its branches | | {reads} |"));
    }

    let branches = |branches| counted::<Firsts>((1, branches));
    rows.push(row("branch of a `first_ok`", NOT_GIVEN, &branches(28), &branches(128), 100));
    // The same number of branches, each in a fan-in of its own.
    rows.push(row("fan-in of a `first_ok`", NOT_GIVEN, &branches(101), &counted::<Firsts>((101, 1)), 100));
    rows.push(row("call in a batch of 10", NOT_GIVEN, &counted::<Gathered>(0), &counted::<Gathered>(10), 10));

    markdown::table("| part of a run | the paper | writes | write units | reads |", rows)
}

/// The difference between two runs, divided by `by`.
fn row(name: &str, paper: &str, without: &Counted, with: &Counted, by: u64) -> String {
    let each = |count: fn(&Counted) -> usize| (count(with) as f64 - count(without) as f64) / by as f64;
    let units = each(|run| run.write_units);
    // If the runs differ by one row, its write units depend on its size.
    let units =
        if by == 1 || units < 0.0 { "depends on the row's size".to_owned() } else { format!("{units:.2}") };
    format!("| {name} | {paper} | {:.2} | {units} | {:.2} |", each(|run| run.writes), each(|run| run.reads))
}

/// The operations of a run's functions. `write_units` includes the client's writes.
struct Counted {
    writes: usize,
    write_units: usize,
    reads: usize,
}

fn counted<W: Workflow>(input: W::Input) -> Counted
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    virtual_time(0, async {
        let faults = Faults::new(&Schedule::default());
        let clouds = LocalClouds::new(Embedded::<W>::config()).expect("the clouds open");
        let runtime = Runtime::new::<W>(faults.wrap(clouds.backends_from(0)), Options::default());
        clouds.serve(0, faults.handler(Arc::new(runtime)));
        let client = Client::<W>::new(clouds.backends_for_client(), Options::default());
        let run = client.start("key", input.clone()).await.expect("the run starts");
        clouds.idle().await;
        let log = faults.log();
        let count = |these: &[Operation]| log.iter().filter(|operation| these.contains(operation)).count();
        let usage = clouds.meter().total().expect("there is a cloud");
        assert_eq!(client.result(&run).await.expect("the run ends"), W::plain(input).await);
        Counted {
            writes: count(&[Operation::Create, Operation::Arrive]),
            write_units: usage.write_units as usize,
            reads: count(&[Operation::Get]),
        }
    })
}
