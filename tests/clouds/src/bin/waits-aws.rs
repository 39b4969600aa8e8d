//! The functions of `waits` and `served` on AWS.

use jointlambda_cloud_tests::{served::aws::Served, waits::aws::Waits};

jointlambda::app!(Both = [Waits, Served]);
jointlambda::serve!(Both, aws);
