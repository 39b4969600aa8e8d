//! The functions of the workflow on AWS.

jointlambda::serve!(question_answering::selected::QuestionAnswering, aws);
