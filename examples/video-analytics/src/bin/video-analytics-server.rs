//! The functions of the workflow on a server of your own.

jointlambda::serve!(video_analytics::selected::VideoAnalytics, server);
