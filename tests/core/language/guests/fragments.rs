//! Workflows that a `macro_rules!` writes.

use jointlambda::Workflow;
use jointlambda_testing::run;

macro_rules! doubled {
    ($value:tt) => {
        2 * $value
    };
}

macro_rules! written {
    ($value:expr) => {
        stringify!($value)
    };
}

macro_rules! pricing {
    ($rate:expr, $allowed:expr, $below:expr, $narrow:expr) => {
        #[jointlambda::workflow_mod]
        mod pricing {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");
            const BASE: u32 = 100 * $rate;

            #[workflow]
            pub(super) async fn price(n: u32) -> Vec<u32> {
                let mut all =
                    vec![keep(n * $rate).await, BASE, scale(n).await, twice(n).await, doubled!($rate)];
                if !$allowed {
                    all.push(0);
                }
                all.push(keep($below.abs().cast_unsigned()).await);
                all.push($narrow.count_ones());
                all.push(written!($rate).len() as u32);
                all
            }

            async fn twice(n: u32) -> u32 {
                keep($rate * n).await
            }

            #[function]
            async fn keep(n: u32) -> u32 {
                n
            }

            #[function]
            async fn scale(n: u32) -> u32 {
                n * $rate
            }
        }
    };
}

pricing!(1 + 1, BASE == 0 || BASE > 9, -3_i32, 257_u32 as u8);

#[test]
fn a_fragment_keeps_its_precedence() {
    assert_eq!(run::<pricing::Price>(10).unwrap(), [20, 200, 20, 20, 4, 3, 1, 5]);
}

macro_rules! postponing {
    ($n:ident, $future:ident, $awaited:expr, $joined:expr, $wrap:path) => {
        #[jointlambda::workflow_mod]
        mod postponing {
            use futures_util::future::join_all;
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            #[workflow]
            pub(super) async fn postpone($n: u32) -> (u32, Vec<u32>, Option<u32>) {
                let $future = double($n);
                let first = $awaited;

                let $future = (0..$n).map(|index| double(index));
                let all = $joined.await;

                let $future = double(first);
                let last = $wrap($future.await);
                (first, all, last)
            }

            #[function]
            async fn double(n: u32) -> u32 {
                2 * n
            }
        }
    };
}

postponing!(n, future, future.await, join_all(future), Some);

#[test]
fn a_fragment_may_await_the_future_of_the_let_before_it() {
    assert_eq!(run::<postponing::Postpone>(3).unwrap(), (6, vec![0, 2, 4], Some(12)));
}

macro_rules! counting {
    ($n:ident, $first:block, $second:expr, $arm:block) => {
        #[jointlambda::workflow_mod]
        mod counting {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            #[workflow]
            pub(super) async fn count(mut $n: u32) -> u32 {
                $first
                $second
                match $n {
                    0..10 => $arm
                    _ => 0,
                }
            }

            #[function]
            async fn next(n: u32) -> u32 {
                n + 1
            }
        }
    };
}

counting!(
    n,
    {
        n = next(n).await;
    },
    if n > 1 {
        n *= 2;
    },
    { next(n).await }
);

#[test]
fn a_block_needs_no_semicolon_and_no_comma() {
    assert_eq!(run::<counting::Count>(2).unwrap(), 7);
}

mod steps {
    macro_rules! step {
        ($(#[$attribute:meta])* $name:ident($n:ident) $body:block) => {
            $(#[$attribute])*
            #[jointlambda::function]
            pub(super) async fn $name($n: u32) -> u32 $body
        };
    }

    step!(
        /// Adds one.
        increment(n) { n + 1 }
    );
}

macro_rules! flow {
    (
        $region:literal, $timeout:literal, $cloud:ident = $on:expr, #[$marker:meta], $shared:path, $local:path, $list:ty,
        $n:ident, $first:stmt, $call:expr, $branch:expr, $body:block
    ) => {
        #[jointlambda::workflow_mod]
        mod flow {
            use jointlambda::prelude::*;

            const $cloud: Cloud = Cloud::aws($region);

            #[workflow]
            pub(super) async fn job($n: u32) -> Vec<u32> {
                $first;
                let mut all = <$list>::new();
                all.push($shared($n).await);
                all.push($local($n).await);
                all.extend(<[u32; 2]>::from(join!($call, $call)));
                all.extend(fan_out([1, 2], $branch).await);
                all
            }

            async fn both($n: u32) -> u32 {
                square($n).await + 1
            }

            #[function(on = $on, timeout = $timeout)]
            async fn square($n: u32) -> u32 $body

            #[$marker]
            async fn halve(n: u32) -> u32 {
                n / 2
            }
        }
    };
}

flow!(
    "eu-west-1", "90s", AWS = AWS, #[function(memory = 256)], super::steps::increment, both, Vec<u32>,
    n, let n = n + 1, halve(n), async |n| square(n).await, { n * n }
);

#[test]
fn any_part_of_a_workflow_may_be_a_fragment() {
    assert_eq!(run::<flow::Job>(3).unwrap(), [5, 17, 2, 2, 1, 4]);

    let definition = flow::Job::definition();
    assert_eq!(definition.clouds[0].cloud.region, "eu-west-1");
    assert_eq!((definition.functions[0].timeout_ms, definition.functions[1].memory_mb), (90_000, 256));
}

macro_rules! cloned {
    ($name:ident) => {
        let $name = $name.clone();
    };
}

macro_rules! capped {
    ($name:ident, $most:expr) => {
        let $name = $name.min($most);
    };
}

macro_rules! copy_in_capitals {
    ($name:ident) => {
        let $name = $name.to_uppercase();
    };
}

#[jointlambda::workflow_mod]
mod shadows {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn greeting(name: String) -> (usize, String) {
        let mut letters = 0;
        if !name.is_empty() {
            cloned!(name);
            letters += count(name).await;
        }
        if letters > 1 {
            cloned!(name);
            letters += count(name.clone()).await + count(name.clone()).await;
        }
        (letters, name)
    }

    #[workflow]
    pub(super) async fn capping(cents: usize) -> (usize, usize) {
        let mut first = 0;
        if cents > 5 {
            capped!(cents, 5);
            first = count("x".repeat(cents)).await;
        }
        (first, cents)
    }

    #[workflow]
    pub(super) async fn shouting(name: String) -> String {
        if !name.is_empty() {
            copy_in_capitals!(name);
            count(name.clone()).await;
            count(name.clone()).await;
        }
        name
    }

    #[function]
    async fn count(text: String) -> usize {
        text.len()
    }
}

#[test]
fn a_macro_may_declare_a_variable_again() {
    assert_eq!(run::<shadows::Greeting>("Ada".to_owned()).unwrap(), (9, "Ada".to_owned()));
    assert_eq!(run::<shadows::Capping>(9).unwrap(), (5, 9));
}

#[tokio::test]
async fn a_macro_that_only_seems_to_clone_fails_the_run() {
    let ended = jointlambda::Embedded::<shadows::Shouting>::in_memory().run("key", "Ada".to_owned()).await;
    let error = format!("{:?}", ended.unwrap_err());
    assert!(error.contains("declares `name` again with another value"), "{error}");
}

macro_rules! checking {
    ($fan_out:expr) => {
        #[jointlambda::workflow_mod]
        mod checking {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            #[workflow]
            pub(super) async fn check_all(numbers: Vec<u32>) -> Result<Vec<u32>, String> {
                $fan_out(numbers, async |n| check(n).await).at_most(1).fail_fast().await
            }

            #[function]
            async fn check(n: u32) -> Result<u32, String> {
                if n == 0 { Err("zero".to_owned()) } else { Ok(n) }
            }
        }
    };
}

checking!(try_fan_out);

#[test]
fn the_name_of_a_construct_may_be_a_fragment() {
    assert_eq!(run::<checking::CheckAll>(vec![1, 2]).unwrap(), Ok(vec![1, 2]));
    assert_eq!(run::<checking::CheckAll>(vec![1, 0]).unwrap(), Err("zero".to_owned()));
}
