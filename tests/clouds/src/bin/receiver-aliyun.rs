//! Functions that forward their events to a test.

use std::{process::ExitCode, sync::Arc};

use jointlambda::private::PLATFORMS;
use jointlambda_aliyun::serve::main_with;
use jointlambda_cloud_tests::receiver::{Forward, workflow::aliyun::Received};

fn main() -> ExitCode {
    main_with::<Received>(PLATFORMS, |_| Arc::new(Forward::of_environment()))
}
