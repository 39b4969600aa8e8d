//! Workflows for functions in separate processes.

pub mod sums {
    //! A chain with a map in it.

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Returns the sum of the squares below `width`, and twice the next number.
        #[workflow]
        pub async fn sums(x: u64, width: u64) -> u64 {
            let first = next(x).await;
            let list: Vec<u64> = (0..width).collect();
            let squares = fan_out(list, async |i| square(i).await).await;
            total(first * 2, squares).await
        }

        #[function(memory = 16)]
        async fn next(x: u64) -> u64 { x + 1 }

        #[function(memory = 16)]
        async fn square(x: u64) -> u64 { x * x }

        #[function(memory = 16)]
        async fn total(first: u64, all: Vec<u64>) -> u64 { first + all.iter().sum::<u64>() }
    }
}

pub mod hazard {
    //! A call that may end its process, or take a long time.

    use std::{path::Path, time::Duration};

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// The number, if its process lives. Where `kind` is a path, it takes until there is a file.
        #[workflow]
        pub async fn hazard(x: u64, sleep_ms: u64, kind: String) -> u64 {
            if kind.starts_with('/') { hold(x, kind).await } else { risk(x, sleep_ms, kind).await }
        }

        #[function(memory = 16, timeout = "5m")]
        async fn hold(x: u64, file: String) -> u64 {
            while !Path::new(&file).exists() {
                super::pause(Duration::from_millis(20)).await;
            }
            x
        }

        #[function(memory = 16, timeout = "5s")]
        async fn risk(x: u64, sleep_ms: u64, kind: String) -> u64 {
            match &*kind {
                "abort" => std::process::abort(),
                "spin" => {
                    // After a pause, it runs on the thread that drives the timers.
                    super::pause(Duration::from_millis(sleep_ms)).await;
                    loop {
                        std::hint::spin_loop();
                    }
                }
                _ => super::pause(Duration::from_millis(sleep_ms)).await,
            }
            x
        }
    }
}

pub mod sizes {
    //! Two functions. One needs twice the memory of the other.

    use std::{path::Path, time::Duration};

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Returns the number. With a path it calls the small function, which waits until there is a file.
        #[workflow]
        pub async fn sizes(x: u64, file: String) -> u64 {
            if file.is_empty() { large(x).await } else { hold(x, file).await }
        }

        #[function(memory = 16, timeout = "5m")]
        async fn hold(x: u64, file: String) -> u64 {
            while !Path::new(&file).exists() {
                super::pause(Duration::from_millis(20)).await;
            }
            x
        }

        #[function(memory = 32)]
        async fn large(x: u64) -> u64 { x }
    }
}

/// Waits.
async fn pause(time: std::time::Duration) {
    tokio::time::sleep(time).await;
}

pub mod versions {
    //! Two versions of a workflow.

    macro_rules! version {
        ($name:ident, $more:tt) => {
            pub mod $name {
                //! One of them.

                use jointlambda::prelude::*;

                jointlambda::workflow! {
                    const HOME: Cloud = Cloud::server("home");

                    /// A later number.
                    #[workflow]
                    pub async fn changed(x: u64) -> u64 { add(x).await + $more - 1 }

                    #[function(memory = 16)]
                    async fn add(x: u64) -> u64 { x + 1 }
                }
            }
        };
    }

    version!(one, 1);
    version!(two, 2);
}
