//! What an execution of a function costs. The meter of embedded clouds, the planner and the page of a run all
//! ask here.

use std::ops::AddAssign;

use crate::{Card, Needs, Prices, Provider};

/// Function Compute bills an instance with a GPU in whole seconds, and any other in whole milliseconds, as Lambda
/// does. Source: its manual (github.com/aliyun-fc/fc-docs), the page 03/01, read in 2027. No account has confirmed it.
const GPU_STEP_MS: f64 = 1_000.0;

/// An instance of a function, with the size that its provider bills.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Instance {
    /// Memory in MB.
    pub memory_mb: u32,
    /// vCPUs in thousandths.
    pub cpu_milli: u32,
    /// GPU memory in GB; 0 for none.
    pub gpu_gb: u32,
    /// An execution is billed in whole multiples of this time, in milliseconds.
    pub step_ms: f64,
}

/// The resources that executions are billed for.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Compute {
    /// Memory, in GB-seconds.
    pub gb_seconds: f64,
    /// Processors, in vCPU-seconds.
    pub vcpu_seconds: f64,
    /// GPU memory, in GB-seconds.
    pub gpu_gb_seconds: f64,
}

impl Instance {
    /// The instance of a function on a cloud with these prices. A function with a GPU gets the whole card of the
    /// prices, and at least the memory and the vCPUs that come with it.
    pub fn new(provider: Provider, prices: &Prices, needs: &Needs) -> Self {
        let Needs { memory_mb, cpu_milli, gpu_gb, .. } = *needs;

        let Some(card) = prices.gpu_card.filter(|_| gpu_gb > 0) else {
            let cpu_milli = provider.limits().cpu_milli(memory_mb, cpu_milli);
            return Instance { memory_mb, cpu_milli, gpu_gb, step_ms: 1.0 };
        };

        let (memory_mb, cpu_milli) = card.size_for(memory_mb, cpu_milli).unwrap_or((memory_mb, cpu_milli));
        Instance { memory_mb, cpu_milli, gpu_gb: card.memory_gb, step_ms: GPU_STEP_MS }
    }

    /// The time that an execution of `took_ms` is billed for, in milliseconds.
    pub fn billed_ms(self, took_ms: f64) -> f64 {
        (took_ms / self.step_ms).ceil().max(1.0) * self.step_ms
    }

    /// The resources that it holds during `ms`, which is not rounded.
    pub fn held_for(self, ms: f64) -> Compute {
        Compute::from_ms(
            f64::from(self.memory_mb) * ms,
            f64::from(self.cpu_milli) * ms,
            f64::from(self.gpu_gb) * ms,
        )
    }
}

impl Compute {
    /// Converts sums of MB, of thousandths of a vCPU, and of GB of a GPU, each multiplied by milliseconds.
    pub fn from_ms(mb_ms: f64, cpu_milli_ms: f64, gpu_gb_ms: f64) -> Self {
        Compute {
            gb_seconds: mb_ms / 1_024.0 / 1_000.0,
            vcpu_seconds: cpu_milli_ms / 1_000.0 / 1_000.0,
            gpu_gb_seconds: gpu_gb_ms / 1_000.0,
        }
    }

    /// Its lines in a bill: the item, the quantity, the unit, and the price of one unit.
    pub fn lines(self, prices: &Prices) -> [(&'static str, f64, &'static str, f64); 3] {
        [
            ("memory", self.gb_seconds, "GB-s", prices.gb_second),
            ("processors", self.vcpu_seconds, "vCPU-s", prices.vcpu_second),
            ("GPU memory", self.gpu_gb_seconds, "GB-s", prices.gpu_gb_second),
        ]
    }

    /// Its price, in the unit of the prices.
    pub fn price(self, prices: &Prices) -> f64 {
        self.lines(prices).iter().map(|(_, quantity, _, price)| quantity * price).sum()
    }
}

impl AddAssign for Compute {
    fn add_assign(&mut self, other: Compute) {
        self.gb_seconds += other.gb_seconds;
        self.vcpu_seconds += other.vcpu_seconds;
        self.gpu_gb_seconds += other.gpu_gb_seconds;
    }
}

impl Provider {
    /// The card of a cloud whose functions need up to `gpu_gb`: the one that `gpu_type` names, or else the smallest
    /// with enough memory. `None` if the provider has no such card.
    pub fn card(self, gpu_type: Option<&str>, gpu_gb: u32) -> Option<Card> {
        let cards = self.row().gpu_cards.iter().copied();
        let named = cards.clone().find(|card| Some(card.name) == gpu_type);

        named.or_else(|| cards.filter(|card| card.memory_gb >= gpu_gb).min_by_key(|card| card.memory_gb))
    }
}

impl Prices {
    /// The same prices on a cloud with this card. `None` changes nothing.
    #[must_use]
    pub fn with_card(self, card: Option<Card>) -> Prices {
        card.map_or(self, |card| Prices { gpu_card: Some(card), gpu_gb_second: card.gb_second, ..self })
    }

    /// Lambda's prices for functions on arm64, whose time costs a fifth less. Source: "AWS Lambda Pricing", with
    /// $0.0000133334 for a GB-second instead of $0.0000166667.
    #[must_use]
    pub fn on_arm(self) -> Self {
        Prices { gb_second: self.gb_second * 0.8, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The price of a million executions of a function with 512 MB.
    fn million(provider: Provider, gpu_type: Option<&str>, gpu_gb: u32, took_ms: f64) -> f64 {
        let prices = provider.prices().with_card(provider.card(gpu_type, gpu_gb));
        let needs = Needs { memory_mb: 512, cpu_milli: 0, gpu_gb, timeout_ms: 0 };
        let instance = Instance::new(provider, &prices, &needs);

        (instance.held_for(instance.billed_ms(took_ms)).price(&prices) * 1e8).round() / 100.0
    }

    #[test]
    fn a_gpu_is_billed_in_whole_seconds() {
        // 16 GB at 2.1 CU, 4 vCPUs at 1 CU, and 4 GB at 0.15 CU.
        let prices = [0.0, 100.0, 1_000.0, 1_001.0].map(|ms| million(Provider::ALIYUN, None, 8, ms));
        assert_eq!(prices, [764.0, 764.0, 764.0, 1_528.0]);
    }

    #[test]
    fn each_card_has_its_own_size_and_price() {
        assert_eq!(million(Provider::ALIYUN, Some("fc.gpu.ampere.1"), 8, 100.0), 1_048.0);
        assert_eq!(million(Provider::ALIYUN, Some("fc.gpu.ada.1"), 8, 100.0), 1_760.0);
        assert_eq!(million(Provider::ALIYUN, None, 17, 100.0), 1_048.0, "the smallest card with enough");
    }

    #[test]
    fn a_function_without_a_card_is_billed_in_milliseconds() {
        assert_eq!(million(Provider::AWS, None, 0, 119.5), 1.0);
        assert_eq!(million(Provider::ALIYUN, Some("fc.gpu.ada.1"), 0, 100.0), 0.65);
        assert_eq!(million(Provider::SERVER, None, 8, 100.0), 4.25);
    }
}
