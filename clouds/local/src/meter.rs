//! Counts what the clouds would bill, and how close they came to their limits. Each cloud has atomic
//! counters, and snapshots of them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::Serialize;

use super::{cloud::LocalCloud, write_rates::WriteRate};
use jointlambda_providers::{Compute, Prices, Provider};

/// Defines the counters once, as atomics ([`Meter`]) and as a snapshot ([`CloudUsage`]).
macro_rules! counters {
    (
        $($(#[doc = $doc:literal])+ $name:ident,)+
        peaks: $($(#[doc = $peak_doc:literal])+ $peak:ident,)+
    ) => {
        /// The running counters of one cloud.
        #[derive(Debug, Default)]
        pub(super) struct Meter {
            $(pub(super) $name: AtomicU64,)+
            $($peak: AtomicU64,)+
        }

        /// The usage of one cloud, in the units that its provider bills.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
        #[non_exhaustive]
        pub struct CloudUsage {
            /// The cloud's name.
            pub cloud: String,
            /// The provider whose prices apply.
            pub provider: Provider,
            /// The region whose prices apply.
            #[serde(skip)]
            pub region: String,
            /// The card whose price applies.
            #[serde(skip)]
            pub gpu_type: Option<&'static str>,
            $($(#[doc = $doc])+ pub $name: u64,)+
            $($(#[doc = $peak_doc])+ pub $peak: u64,)+
        }

        impl Meter {
            pub(super) fn snapshot(&self, cloud: &LocalCloud) -> CloudUsage {
                CloudUsage {
                    cloud: cloud.name.to_string(),
                    provider: cloud.provider,
                    region: cloud.region.clone(),
                    gpu_type: cloud.prices.gpu_card.map(|card| card.name),
                    $($name: self.$name.load(Relaxed),)+
                    $($peak: self.$peak.load(Relaxed),)+
                }
            }
        }

        impl CloudUsage {
            /// The difference to `earlier`. Peaks are not differences: they stay those of all time.
            #[must_use]
            pub fn since(&self, earlier: &CloudUsage) -> CloudUsage {
                CloudUsage {
                    cloud: self.cloud.clone(),
                    provider: self.provider,
                    region: self.region.clone(),
                    gpu_type: self.gpu_type,
                    $($name: self.$name.saturating_sub(earlier.$name),)+
                    $($peak: self.$peak,)+
                }
            }

            fn add(&mut self, other: &CloudUsage) {
                $(self.$name += other.$name;)+
                $(self.$peak = self.$peak.max(other.$peak);)+
            }
        }
    };
}

counters! {
    /// Events accepted.
    invocations,
    /// Events refused: throttled, unavailable, too large, or for an unknown function.
    refusals,
    /// Executions: first deliveries, redeliveries and duplicates.
    deliveries,
    /// Executions after a failure of the same event.
    redeliveries,
    /// Events that the platform delivered twice without a failure.
    duplicates,
    /// Executions that needed a new instance.
    cold_starts,
    /// Executions that ended in an error.
    failures,
    /// Events given up after the last redelivery.
    abandoned,
    /// Events lost: given up, and the report to the receiver failed too.
    lost,
    /// `create` requests.
    table_creates,
    /// `arrive` requests.
    table_arrives,
    /// `postpone` requests.
    table_postpones,
    /// Rows read by `get` and `get_many`.
    table_gets,
    /// Requests to write a row that were refused because it, or the table, was written too often.
    table_throttles,
    /// Requests for due rows.
    table_queries,
    /// Write units billed. Each write counts by the size of the whole row afterwards, and each entry that it
    /// removes from the run index or adds there counts one unit.
    write_units,
    /// Read units billed. Each read counts by the size of the row.
    read_units,
    /// `put` requests.
    object_puts,
    /// `get` requests.
    object_gets,
    /// Bytes that `put` requests stored.
    object_put_bytes,
    /// Bytes that `get` requests returned.
    object_get_bytes,
    /// Bytes sent to other clouds: envelopes and requests of this cloud's functions, and what
    /// this cloud's stores answered to functions elsewhere.
    egress_bytes,
    /// Billed time times memory, in MB × ms.
    mb_ms,
    /// Billed time times vCPUs, in thousandths × ms.
    cpu_milli_ms,
    /// Billed time times GPU memory, in GB × ms.
    gpu_gb_ms,
    peaks:
    /// The size of the largest row ever written, in bytes.
    largest_row_bytes,
    /// The most requests to write the same row within any second.
    row_writes_in_a_second,
    /// The most write units of the same row within any second.
    row_units_in_a_second,
}

/// Adds to a counter. The counters order no other memory access, so `Relaxed` is enough.
pub(super) fn count(counter: &AtomicU64, by: u64) {
    counter.fetch_add(by, Relaxed);
}

impl Meter {
    /// Records a write to a row that now has `row_bytes`. Returns its write units.
    pub(super) fn wrote(&self, prices: &Prices, row_bytes: usize, indexed: u64) -> u64 {
        let units = units(row_bytes, prices.write_unit_bytes) + indexed;
        count(&self.write_units, units);
        self.largest_row_bytes.fetch_max(row_bytes as u64, Relaxed);
        units
    }

    /// Records how often a row was written within the last second.
    pub(super) fn record_rate(&self, rate: WriteRate) {
        self.row_writes_in_a_second.fetch_max(rate.writes, Relaxed);
        self.row_units_in_a_second.fetch_max(rate.units, Relaxed);
    }

    pub(super) fn read(&self, prices: &Prices, row_bytes: usize) {
        count(&self.read_units, units(row_bytes, prices.read_unit_bytes));
    }
}

/// An operation on an empty row costs a unit too.
fn units(bytes: usize, unit: usize) -> u64 {
    bytes.div_ceil(unit).max(1) as u64
}

impl CloudUsage {
    /// Billed time times memory, in GB-seconds.
    pub fn gb_seconds(&self) -> f64 {
        self.compute().gb_seconds
    }

    pub(super) fn compute(&self) -> Compute {
        Compute::from_ms(self.mb_ms as f64, self.cpu_milli_ms as f64, self.gpu_gb_ms as f64)
    }

    /// The prices of its region, with its card.
    pub fn prices(&self) -> Prices {
        self.provider.prices_in(&self.region).with_card(self.provider.card(self.gpu_type, 0))
    }

    /// Operations on rows: creates, arrivals, reads and queries.
    pub fn table_operations(&self) -> u64 {
        self.table_creates + self.table_arrives + self.table_gets + self.table_queries
    }
}

/// A snapshot of the usage of all clouds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Usage {
    /// One for each cloud, in their order.
    pub clouds: Vec<CloudUsage>,
}

impl Usage {
    /// The difference to `earlier`, a snapshot of the same clouds.
    #[must_use]
    pub fn since(&self, earlier: &Usage) -> Usage {
        let pairs = self.clouds.iter().zip(&earlier.clouds);
        Usage { clouds: pairs.map(|(now, before)| now.since(before)).collect() }
    }

    /// The sum over all clouds, under the name `all` and with the first cloud's provider. `None` without
    /// clouds. It adds the units of different providers without converting them.
    pub fn total(&self) -> Option<CloudUsage> {
        let (first, rest) = self.clouds.split_first()?;
        let mut total = CloudUsage { cloud: "all".to_owned(), ..first.clone() };
        for usage in rest {
            total.add(usage);
        }
        Some(total)
    }
}
