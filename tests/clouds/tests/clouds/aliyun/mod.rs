//! The tests of Alibaba Cloud.

mod codes;
mod contract;
mod credentials;
mod damage;
mod disorder;
mod examples;
mod instances;
mod logs;
mod moves;
mod optional;
mod refusals;
mod secrets;
mod serve;
#[path = "../shared/mod.rs"]
#[expect(clippy::duplicate_mod, reason = "each provider gives it other types")]
mod shared;
mod wire;

use jointlambda_cloud_tests::{
    AliyunAccount as Cloud,
    approval::aliyun::Approval,
    golden::{orders::aliyun as orders, stages::aliyun::Stages},
    receiver::workflow::aliyun::Received,
    retyped::aliyun as retyped,
    served::aliyun::Served,
    steps::aliyun::Steps,
    waits::aliyun::Waits,
};
use jointlambda_trials::small::aliyun::chain::Chain;

/// The operations that write a row, read a row, and invoke a function.
const OPERATIONS: [&str; 3] = ["UpdateRow", "GetRow", "InvokeFunction"];
