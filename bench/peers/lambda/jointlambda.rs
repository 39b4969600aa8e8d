//! The Lambda function of jointlambda, which serves both workflows.

mod workflows;

jointlambda::app!(Both = [workflows::chained::Chain, workflows::mapped::Map]);
jointlambda::serve!(Both, aws);
