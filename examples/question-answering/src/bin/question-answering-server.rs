//! The functions of the workflow on a server of your own.

jointlambda::serve!(question_answering::selected::QuestionAnswering, server);
