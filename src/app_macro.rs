//! Applications.

/// Declares an application: several workflows in one binary.
///
/// ```
/// # use jointlambda::prelude::*;
/// jointlambda::workflow! {
///     const AWS: Cloud = Cloud::aws("ap-northeast-1");
///
///     #[workflow]
///     pub async fn order(id: u64) { notify(id).await }
///
///     #[workflow]
///     pub async fn refund(id: u64) { notify(id).await }
///
///     #[function]
///     async fn notify(id: u64) { println!("{id}") }
/// }
///
/// jointlambda::app!(pub Shop = [Order, Refund]);
/// # fn main() {}
/// ```
///
/// This declares the type `Shop`. `main!`, `serve!` and `server::start` take an application wherever they take a workflow, as in
/// `main!(Shop)`. But an application cannot give the command `run` flags of its own, and a `Client` is always for one workflow.
/// Each workflow keeps its own versions and its own runs, so joining an application changes no id. See also
/// `docs/write/larger-projects.md#several-workflows-in-one-binary`.
///
/// `cargo jointlambda build` writes one Terraform configuration or module for each provider, and one folder for your own servers.
/// It reports these mistakes, and so does the binary when it starts:
///
/// - Two workflows have the same name.
/// - Two cloud constants have the same name, but different providers or regions.
/// - Two workflows declare a rate limit with the same name, but different numbers.
/// - A child workflow and its parent have different homes, or the child declares a cloud that its parent does not declare.
/// - The settings have a section `[workflows.NAME]`, but the application has no such workflow.
#[macro_export]
macro_rules! app {
    ($(#[$attribute:meta])* $visibility:vis $name:ident = [$($workflow:ty),+ $(,)?] $(;)?) => {
        $(#[$attribute])*
        #[doc = ""]
        #[doc = ::core::concat!("An application of the workflows" $(, " `", ::core::stringify!($workflow), "`")+, ".")]
        #[derive(Clone, Copy, Debug)]
        $visibility struct $name {}

        impl $crate::App for $name {
            fn any_app() -> $crate::private::AnyApp {
                $crate::private::AnyApp::new(
                    ::core::option::Option::Some(::core::stringify!($name)),
                    ::std::vec![$($crate::private::AnyWorkflow::of::<$workflow>()),+],
                )
            }
        }

        $crate::__command_of_app!($name: $($workflow),+);
    };
}

/// Without the feature `cli` there is no command.
#[cfg(not(feature = "cli"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __command_of_app {
    ($($token:tt)*) => {};
}
