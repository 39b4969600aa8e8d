//! Runs the video analytics workflow.

use video_analytics::selected::{Flags, VideoAnalytics};

jointlambda::main!(VideoAnalytics, Flags);
