//! What the macros refuse, and what they take without a warning: see `README.md`.

mod mistakes;

mod pass {
    mod batch;
    mod forms;
    mod names;
    mod uncalled_function_and_cloud;
    mod visibility;
}
