//! Deploys the output of `cargo jointlambda build` for Alibaba Cloud on the emulator, with the code of `cargo jointlambda dev`. These
//! modules add what only tests need: the commands of Terraform, and Serverless Devs.

pub mod serverless_devs;
pub mod terraform;
pub mod terraform_script;

pub use jointlambda_dev::{Deployed, documents::Plan};
