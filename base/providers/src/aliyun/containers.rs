//! Where Function Compute runs images and GPUs, and with which sizes.
//!
//! Source: its manual (github.com/aliyun-fc/fc-docs, `docs/zh-CN/02.云函数/01.开始使用`), read in 2027. The page 06 has the
//! sizes and the regions of the cards, the page 03 has the other regions, and the page 09 has the quotas.
//! The prices are on the page 01 of `03.产品计费`.

use super::CU;

/// The regions that run images.
pub const IMAGE_REGIONS: &[&str] = &[
    "ap-northeast-1",
    "ap-southeast-1",
    "cn-beijing",
    "cn-hangzhou",
    "cn-hongkong",
    "cn-huhehaote",
    "cn-shanghai",
    "cn-shanghai-finance-1",
    "cn-shenzhen",
    "cn-zhangjiakou",
    "eu-central-1",
    "us-east-1",
    "us-west-1",
];

/// A service-linked role, which an account needs before Function Compute can use another service.
#[derive(Clone, Copy, Debug)]
pub struct LinkedRole {
    /// Its name in RAM.
    pub name: &'static str,
    /// The command of Alibaba Cloud's CLI that creates the role.
    pub command: &'static str,
}

/// The role with which Function Compute pulls images, and joins a VPC. Source: the manual, page 06/18.
pub const ROLE_FOR_IMAGES: LinkedRole = LinkedRole {
    name: "AliyunServiceRoleForFC",
    command: "aliyun resourcemanager CreateServiceLinkedRole --ServiceName fc.aliyuncs.com",
};

/// The roles with which EventBridge passes the messages of a queue to a function. Sources: `src/base.ts` in
/// github.com/devsapp/fc3, and `CreateServiceLinkedRoleForProduct` in the SDK of EventBridge.
pub const ROLES_FOR_EVENTS: [LinkedRole; 2] = [
    LinkedRole {
        name: "AliyunServiceRoleForEventBridgeSendToFC",
        command: "aliyun eventbridge CreateServiceLinkedRoleForProduct --ProductName AliyunServiceRoleForEventBridgeSendToFC",
    },
    LinkedRole {
        name: "AliyunServiceRoleForEventBridgeSourceMNS",
        command: "aliyun eventbridge CreateServiceLinkedRoleForProduct --ProductName AliyunServiceRoleForEventBridgeSourceMNS",
    },
];

/// The regions with any GPU.
const GPU_REGIONS: &[&str] = &[
    "ap-northeast-1",
    "ap-southeast-1",
    "cn-beijing",
    "cn-hangzhou",
    "cn-shanghai",
    "cn-shenzhen",
    "cn-wulanchabu",
    "eu-central-1",
    "us-east-1",
    "us-west-1",
];

/// The memory of a function with a GPU is a multiple of this, in MB.
const MEMORY_STEP_MB: u32 = 4_096;

/// Tesla T4, Ampere A10 and Ada.
pub(super) const CARDS: [Card; 3] = [
    Card {
        name: "fc.gpu.tesla.1",
        memory_gb: 16,
        gb_second: 2.1 * CU,
        quota: 3,
        sizes: &[(4, 4, 16), (8, 8, 32), (16, 16, 64)],
        regions: &[
            "ap-northeast-1",
            "ap-southeast-1",
            "cn-beijing",
            "cn-hangzhou",
            "cn-shanghai",
            "cn-shenzhen",
            "cn-zhangjiakou",
            "us-east-1",
        ],
    },
    // The manual has no regions for this card.
    Card {
        name: "fc.gpu.ampere.1",
        memory_gb: 24,
        gb_second: 1.8 * CU,
        quota: 3,
        sizes: &[(8, 8, 32), (16, 16, 32)],
        regions: GPU_REGIONS,
    },
    Card {
        name: "fc.gpu.ada.1",
        memory_gb: 48,
        gb_second: 1.7 * CU,
        quota: 1,
        sizes: &[(4, 16, 32), (8, 32, 64), (16, 64, 120)],
        regions: &["ap-southeast-1", "cn-beijing", "cn-hangzhou", "cn-shanghai", "cn-shenzhen", "us-east-1"],
    },
];

/// A type of GPU.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Card {
    /// Its `gpu_type`.
    pub name: &'static str,
    /// Its memory, in GB.
    pub memory_gb: u32,
    /// The price of one GB of that memory for one second, in USD.
    pub(crate) gb_second: f64,
    /// How many of these cards an account can use on demand in one region, unless its quota was raised.
    pub quota: u32,
    /// The vCPUs that go with it, each with the least and the most memory in GB.
    sizes: &'static [(u32, u32, u32)],
    /// The regions that have it.
    pub regions: &'static [&'static str],
}

impl Card {
    /// The card with this `gpu_type`.
    pub fn named(name: &str) -> Option<Card> {
        CARDS.into_iter().find(|card| card.name == name)
    }

    /// The smallest size that goes with it, and has at least this much: memory in MB, and vCPUs in thousandths.
    pub fn size_for(self, memory_mb: u32, cpu_milli: u32) -> Option<(u32, u32)> {
        let memory_mb = memory_mb.next_multiple_of(MEMORY_STEP_MB);
        let is_enough =
            |(cpus, _, most_gb): &&(u32, u32, u32)| cpus * 1_000 >= cpu_milli && most_gb * 1_024 >= memory_mb;

        let (cpus, least_gb, _) = self.sizes.iter().find(is_enough)?;
        Some((memory_mb.max(least_gb * 1_024), cpus * 1_000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Provider;

    #[test]
    fn each_card_has_a_size_for_all_that_the_macro_accepts() {
        for name in Provider::ALIYUN.row().gpu_types {
            let card = Card::named(name).unwrap();
            assert!(card.size_for(32_768, 16_000).is_some(), "{name}");
        }
    }

    #[test]
    fn a_size_is_raised_to_the_next_one_that_is_offered() {
        let size = |name, memory_mb, cpu_milli| Card::named(name).unwrap().size_for(memory_mb, cpu_milli);
        assert_eq!(size("fc.gpu.tesla.1", 512, 0), Some((4_096, 4_000)));
        assert_eq!(size("fc.gpu.tesla.1", 17_000, 0), Some((20_480, 8_000)));
        assert_eq!(size("fc.gpu.ada.1", 8_192, 6_000), Some((32_768, 8_000)));
    }
}
