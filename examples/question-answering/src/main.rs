//! Runs the question answering workflow.

use question_answering::{QuestionAnsweringFlags, selected::QuestionAnswering};

jointlambda::main!(QuestionAnswering, QuestionAnsweringFlags);
