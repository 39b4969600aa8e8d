//! The functions of `approval` on Alibaba Cloud.

jointlambda::serve!(jointlambda_cloud_tests::approval::aliyun::Approval, aliyun);
