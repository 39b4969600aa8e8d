//! The functions of `waits` and `served` on Alibaba Cloud.

use jointlambda_cloud_tests::{served::aliyun::Served, waits::aliyun::Waits};

jointlambda::app!(Both = [Waits, Served]);
jointlambda::serve!(Both, aliyun);
