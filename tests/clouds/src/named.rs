//! For programs that can serve several workflows: the environment names one.

/// The variable that names the workflow.
pub const WORKFLOW: &str = "WORKFLOW";

/// Serves the workflow that the environment names.
#[macro_export]
macro_rules! serve_named {
    ($serve:ident) => {
        match std::env::var($crate::named::WORKFLOW).as_deref() {
            Ok("lasting") => $serve::<$crate::lasting::Lasting>($crate::named::PLATFORMS),
            Ok("parent") => $serve::<$crate::family::Parent>($crate::named::PLATFORMS),
            Ok("writer") => $serve::<$crate::family::Writer>($crate::named::PLATFORMS),
            Ok("nested") => $serve::<$crate::family::Nested>($crate::named::PLATFORMS),
            Ok("pair") => $serve::<$crate::pair::Pair>($crate::named::PLATFORMS),
            Ok("iot_pipeline") => $serve::<$crate::named::IotPipeline>($crate::named::PLATFORMS),
            Ok("monte_carlo") => $serve::<$crate::named::MonteCarlo>($crate::named::PLATFORMS),
            Ok("question_answering") => $serve::<$crate::named::QuestionAnswering>($crate::named::PLATFORMS),
            Ok("waits") => $serve::<$crate::waits::both::Waits>($crate::named::PLATFORMS),
            Ok("video_analytics") => $serve::<$crate::named::VideoAnalytics>($crate::named::PLATFORMS),
            other => panic!("WORKFLOW names no workflow: {other:?}"),
        }
    };
}

pub use iot_pipeline::IotPipeline;
pub use jointlambda::private::PLATFORMS;
pub use monte_carlo::MonteCarlo;
pub use question_answering::QuestionAnswering;
pub use video_analytics::VideoAnalytics;
