//! The functions of `approval` on AWS.

jointlambda::serve!(jointlambda_cloud_tests::approval::aws::Approval, aws);
