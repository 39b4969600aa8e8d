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

    use std::{thread, time::Duration};

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Returns the number, unless `kind` says otherwise. If that is a path, it takes until there is a file.
        #[workflow]
        pub async fn hazard(x: u64, kind: String) -> u64 {
            if kind.starts_with('/') {
                hold(x, kind).await
            } else if kind == "abort" {
                abort().await
            } else if kind == "stall" {
                stall().await
            } else {
                short(x, kind == "block").await
            }
        }

        #[function(memory = 16, timeout = "15m")]
        async fn hold(x: u64, file: String) -> u64 {
            super::released(&file, 0).await;
            x
        }

        #[function(memory = 16, timeout = "15m")]
        async fn abort() -> u64 { std::process::abort() }

        #[function(memory = 16, timeout = "1s")]
        async fn stall() -> u64 {
            // After a pause, it runs on the thread that drives the timers.
            super::pause().await;
            thread::sleep(Duration::MAX);
            0
        }

        #[function(memory = 16, timeout = "5s")]
        async fn short(x: u64, blocks: bool) -> u64 {
            if blocks {
                thread::sleep(Duration::MAX);
            }
            x
        }
    }
}

pub mod sizes {
    //! Two functions. One needs twice the memory of the other.

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Returns the number. With a path it calls the small function, which waits until there is a file.
        #[workflow]
        pub async fn sizes(x: u64, file: String) -> u64 {
            if file.is_empty() { large(x).await } else { hold(x, file).await }
        }

        #[function(memory = 16, timeout = "15m")]
        async fn hold(x: u64, file: String) -> u64 {
            super::released(&file, 0).await;
            x
        }

        #[function(memory = 32)]
        async fn large(x: u64) -> u64 { x }
    }
}

pub mod mailing {
    //! Many calls with an effect, whose function declares no memory.

    use std::{fs::File, io::Write as _};

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Each call appends a byte to the file `sent`, and then takes until there is the file `file`.
        #[workflow]
        pub async fn mailing(count: u64, sent: String, file: String) -> usize {
            fan_out(0..count, async |_| hold(sent.clone(), file.clone()).await).await.len()
        }

        #[function(timeout = "15m")]
        async fn hold(sent: String, file: String) {
            let mut sent = File::options().create(true).append(true).open(sent).expect("it can be opened");
            let begun = sent.write_all(b".").and_then(|()| sent.metadata()).expect("it can be written").len();
            super::released(&file, begun).await;
        }
    }
}

pub mod odd {
    //! A workflow that sleeps, blocks a thread or panics.

    use std::{path::Path, thread, time::Duration};

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Does what `kind` says. If that is a path, it blocks a thread until there is a file.
        #[workflow]
        pub async fn odd(kind: String) -> usize {
            if kind == "sleep" {
                sleep("3s").await;
            }
            if kind.starts_with('/') { block(kind).await } else { measure(make(kind).await).await }
        }

        #[function(timeout = "1s")]
        async fn block(file: String) -> usize {
            while !Path::new(&file).exists() {
                thread::sleep(Duration::from_millis(20));
            }
            0
        }

        #[function(isolate)]
        async fn make(kind: String) -> String {
            assert!(kind != "panic", "no luck \u{1f340}");
            kind
        }

        #[function(isolate)]
        async fn measure(text: String) -> usize {
            text.len()
        }
    }
}

pub mod count {
    //! A chain of short calls, each with an event.

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// Returns the number of its steps.
        #[workflow(max_turns = 100_000_000)]
        pub async fn count(steps: u64) -> u64 {
            let mut x = 0;
            while x < steps {
                x = add(x).await;
            }
            x
        }

        #[function(isolate)]
        async fn add(x: u64) -> u64 { x + 1 }
    }
}

/// Waits until a file exists. If it holds a number, only the calls up to that one return.
pub(crate) async fn released(file: &str, call: u64) {
    while !std::fs::read_to_string(file).is_ok_and(|most| call <= most.parse().unwrap_or(u64::MAX)) {
        pause().await;
    }
}

async fn pause() {
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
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

    pub mod asks {
        //! Another version, which waits for a signal.

        use jointlambda::prelude::*;

        jointlambda::workflow! {
            const HOME: Cloud = Cloud::server("home");

            /// Writes a ticket to a file, and waits for its signal. It has the name of the workflow in `hazard`.
            #[workflow]
            pub async fn hazard(file: String) -> u64 {
                let (ticket, answer) = callback::<u64>();
                write(file, ticket).await;
                double(answer.await).await
            }

            #[function]
            async fn double(x: u64) -> u64 {
                2 * x
            }

            #[function]
            async fn write(file: String, ticket: Ticket) {
                std::fs::write(file, ticket.as_str()).expect("it can be written");
            }
        }
    }

    version!(one, 1);
    version!(two, 2);
}

pub mod drawn {
    //! A workflow on two servers whose first call gives another number at each execution.

    use std::{env, fs::File, io::Write as _};

    use jointlambda::prelude::*;

    /// The variable with the file where later calls record the number that they got.
    pub const SEEN: &str = "DRAWN_SEEN";

    jointlambda::workflow! {
        const A: Cloud = Cloud::server("a");
        const B: Cloud = Cloud::server("b");

        /// Returns the number as two branches saw it.
        #[workflow]
        pub async fn drawn(key: String) -> (u64, u64) {
            let number = draw().await;
            join!(record(key.clone(), number), record(key, number))
        }

        #[function(on = A, failover = [B], memory = 16, timeout = "5s")]
        async fn draw() -> u64 { fastrand::u64(..) }

        #[function(on = B, failover = [A], memory = 16, timeout = "5s")]
        async fn record(key: String, number: u64) -> u64 {
            let file = File::options().create(true).append(true).open(env::var(SEEN).expect("it is set"));
            file.and_then(|mut file| file.write_all(format!("{key} {number}\n").as_bytes())).expect("it can be written");
            number
        }
    }
}
