//! The cost of a run, by item and by cloud.

use jointlambda_runtime::definition::Definition;
use jointlambda_text::figures;
use maud::{Html, html};

/// A bill, without items of zero.
#[derive(Clone, Debug, PartialEq)]
pub struct Bill {
    /// Its lines.
    pub items: Vec<Item>,
    /// How the amounts were found.
    pub basis: Basis,
}

/// One line of a bill.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The cloud that bills it.
    pub cloud: String,
    /// The billed item.
    pub what: &'static str,
    /// How much of it, in `unit`.
    pub quantity: f64,
    /// The unit of the quantity.
    pub unit: &'static str,
    /// The cost, in USD.
    pub usd: f64,
}

/// How the amounts of a bill were found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// Embedded clouds counted them.
    Counted,
    /// They are estimated from the run's rows, which do not record sizes or failed deliveries.
    Estimated,
}

/// The table of a bill, with a column for each cloud. It shows the amounts for a million such runs, which are
/// easier to read.
pub(crate) fn table(definition: &Definition, bill: &Bill) -> Html {
    let clouds: Vec<_> = (0..definition.clouds.len())
        .filter(|cloud| bill.items.iter().any(|item| item.cloud == definition.clouds[*cloud].name))
        .collect();
    let mut kinds: Vec<(&str, &str)> = Vec::new();
    for item in &bill.items {
        if !kinds.contains(&(item.what, item.unit)) {
            kinds.push((item.what, item.unit));
        }
    }
    let sum = |counts: &dyn Fn(&Item) -> bool| -> f64 {
        bill.items.iter().filter(|item| counts(item)).map(|item| item.usd).sum()
    };
    let amount = |usd: f64| if usd == 0.0 { "–".to_owned() } else { figures::usd(usd * 1e6) };
    // Items that cost nothing show only a quantity.
    let part = |counts: &dyn Fn(&Item) -> bool| {
        let free: Vec<_> = bill.items.iter().filter(|item| item.usd == 0.0 && counts(item)).collect();
        let quantity: f64 = free.iter().map(|item| item.quantity).sum();
        match free.first() {
            Some(item) => format!("{} {}", figures::count((quantity * 1e6).round() as u64), item.unit),
            None => amount(sum(counts)),
        }
    };
    html! {
        section.card.bill aria-label="Bill" {
            h2 { "Bill" span.sum { "$" (figures::usd(sum(&|_| true))) " for this run" } }
            div.scroll tabindex="0" role="region" aria-label="Bill by item and cloud" {
                table {
                    thead { tr {
                        th { "USD for 1,000,000 such runs" }
                        @for cloud in &clouds {
                            th.number { span.cloud.{ "c" (cloud % 6) } { (definition.clouds[*cloud].name) } }
                        }
                        @if clouds.len() > 1 { th.number { "all" } }
                    } }
                    tbody {
                        @for (what, _) in &kinds {
                            tr {
                                td { (what) }
                                @for cloud in &clouds {
                                    @let name = definition.clouds[*cloud].name;
                                    td.number { (part(&|item| item.what == *what && item.cloud == name)) }
                                }
                                @if clouds.len() > 1 { td.number { (part(&|item| item.what == *what)) } }
                            }
                        }
                    }
                    tfoot { tr {
                        th { "all" }
                        @for cloud in &clouds {
                            @let name = definition.clouds[*cloud].name;
                            th.number { (amount(sum(&|item| item.cloud == name))) }
                        }
                        @if clouds.len() > 1 { th.number { (amount(sum(&|_| true))) } }
                    } }
                }
            }
            p.note { (match bill.basis {
                Basis::Counted => "Counted by embedded clouds, with the prices of the real ones.",
                Basis::Estimated => "Estimated from the run's state, without objects, traffic between clouds and repeated deliveries.",
            }) }
        }
    }
}
