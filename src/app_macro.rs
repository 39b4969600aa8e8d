//! Applications.

/// Declares an application: several workflows in one program.
///
/// ```
/// # use jointlambda::prelude::*;
/// jointlambda::workflow! {
///     const HOME: Cloud = Cloud::server("home");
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
/// `main!`, `serve!` and `server::start` take an application wherever they take a workflow. A `Client` is always for
/// one workflow. Each workflow keeps its own definition and its own runs, so joining an application changes no id.
///
/// The program refuses to start if two workflows have one name, or if they declare one cloud differently.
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
