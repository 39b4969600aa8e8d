//! What the macros refuse, and what they take without a warning: see `README.md`.

mod mistakes;

pub mod pass {
    mod batch;
    mod forms;
    mod names;
    /// Public, because some lints apply only to what a crate exports.
    pub mod shared {
        pub mod deprecated;
        pub mod in_a_function;
        pub mod like_a_macro;
        pub mod like_a_module;
        pub mod like_an_attribute;
    }
    mod uncalled_function_and_cloud;
    mod visibility;
}
