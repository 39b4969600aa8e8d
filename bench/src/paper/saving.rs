//! The paper's headline: the cost of its two workflows with models, divided by that of Step Functions with its fee.

use jointlambda_local::Sample;
use jointlambda_providers::Provider;

use super::{MILLION, Measured, PAPER_PRICES, Workload, at_paper_prices, find, operations};
use crate::{cost::Role, markdown, services::Service};

/// A workflow in the paper's Figures 12 and 13. Amounts are in USD for a million runs.
struct Published {
    workload: Workload,
    /// The bill of its own system.
    own: f64,
    /// The bill of Step Functions: that of the functions, and the fee.
    step_functions: f64,
    /// How many functions have each role.
    roles: &'static [(u32, Role)],
}

const PUBLISHED: [Published; 2] = [
    Published {
        workload: Workload::Questions,
        own: 42.8,
        step_functions: 25.7 + 100.0,
        roles: &[(2, Role::Sequence)],
    },
    Published {
        workload: Workload::Video(8),
        own: 355.3,
        step_functions: 169.7 + 525.0,
        roles: &[
            (1, Role::Start { branches: 8 }),
            (8, Role::Sequence),
            (8, Role::Branch),
            (1, Role::Aggregator),
        ],
    },
];

impl Published {
    /// Its ratio, with this amount in the place of its table operations. The rest of its bill stays: the time of its
    /// functions and of its GPU, invocations, objects and traffic.
    fn with_tables(&self, usd: f64) -> f64 {
        let theirs = self.roles.iter().map(|(count, role)| {
            let (writes, reads) = role.operations();
            f64::from(*count) * at_one_unit_each(writes.into(), reads.into())
        });
        (self.own - theirs.sum::<f64>() + usd) / self.step_functions
    }
}

pub(super) fn table(all: &[Measured]) -> Vec<String> {
    let row = |what: &str, cell: &dyn Fn(&Published, &Measured) -> String| {
        let cells = PUBLISHED.each_ref().map(|published| cell(published, find(all, published.workload)));
        format!("| {what} | {} |", cells.join(" | "))
    };
    let ratio = |what: &str, of: &dyn Fn(&Published, &Measured) -> f64| {
        row(what, &|published, measured| format!("{:.2}", of(published, measured)))
    };
    let today = |ours: &Sample, measured: &Measured| ours.usd() * MILLION / measured.by(Service::Standard);

    let mut rows = vec![
        ratio("the paper", &|published, _| published.own / published.step_functions),
        ratio(
            "the paper's bill with jointlambda's table operations, at one unit each",
            &|published, measured| {
                let (writes, reads) = operations(measured.written());
                published.with_tables(at_one_unit_each(writes, reads))
            },
        ),
        ratio("the same in the units that the clouds bill", &|published, measured| {
            let tables = at_paper_prices(measured.written(), |what| what.starts_with("table"));
            // The input of a run is stored as an object.
            published.with_tables(tables + Provider::AWS.prices().object_puts_per_million)
        }),
        ratio("jointlambda on AWS alone", &|_, measured| today(measured.on_aws(), measured)),
        ratio("jointlambda as planned, without a GPU", &|_, measured| {
            today(measured.planned_without_gpu(), measured)
        }),
        row("jointlambda with a GPU on Alibaba Cloud", &|_, measured| {
            let fast = measured.with_fast_gpu.as_ref().expect("it has a GPU");
            let mut ends =
                [fast, measured.written()].map(|ours| format!("{:.2}", today(ours, measured))).to_vec();
            ends.dedup();
            ends.join(" to ")
        }),
    ];
    for service in [Service::Express, Service::Durable] {
        rows.push(ratio(service.name(), &|_, measured| {
            measured.by(service) / measured.by(Service::Standard)
        }));
    }
    rows.push(row("the divisor today: a million runs on Step Functions", &|_, measured| {
        format!("${:.2}", measured.by(Service::Standard))
    }));

    let head = row("cost ÷ that of Step Functions", &|published, _| published.workload.title());
    markdown::table(&head, rows)
}

fn at_one_unit_each(writes: f64, reads: f64) -> f64 {
    writes * PAPER_PRICES.0 + reads * PAPER_PRICES.1
}
