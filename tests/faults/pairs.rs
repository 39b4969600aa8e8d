//! Pairs of faults in small workflows, for the constructs that `many_faults.rs` leaves out.

use jointlambda_trials::{plain::Plain, search::Search};

use crate::many_faults::nonce;

/// A workflow with its functions, and a test that it survives pairs of faults. Each copy of a function
/// returns another value.
macro_rules! paired {
    ($(#[$doc:meta])* $name:ident: $workflow:ident($($input:expr),+ $(,)?); { $($items:tt)* }) => {
        $(#[$doc])*
        mod $name {
            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("ap-northeast-1");
                const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

                #[function(on = ALI, failover = [AWS])]
                async fn there(x: u64) -> (u64, u64) {
                    (x + 1, super::nonce())
                }

                #[function(on = AWS)]
                async fn here(x: u64, _drawn: u64, _salt: u64) -> Result<u64> {
                    if x.is_multiple_of(3) { Err(Error::new("three")) } else { Ok(x * 2) }
                }

                $($items)*
            }

            #[test]
            fn survives_pairs_of_faults() {
                $(super::Search::new(super::Plain::of::<$workflow>($input)).pairs(1).run();)+
            }
        }
    };
}

paired! {
    /// One arm has a call, and one has none.
    choice: Choice(3, 1);
    {
        #[workflow]
        async fn choice(x: u64) -> Result<u64> {
            let (y, drawn) = there(x).await;
            let (z, seen) = if y > 3 { there(y - 1).await } else { (y, drawn) };
            here(z, seen, super::nonce()).await
        }
    }
}

paired! {
    /// A fan-out over an empty list that a function returned.
    empty_map: EmptyMap(0);
    {
        #[workflow]
        async fn empty_map(n: u64) -> Result<u64> {
            let (list, drawn) = list(n).await;
            let all = fan_out(list, async |x| there(x).await).await;
            here(all.len() as u64 + 1, drawn, super::nonce()).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn list(n: u64) -> (Vec<u64>, u64) {
            ((0..n).collect(), super::nonce())
        }
    }
}

paired! {
    /// An `Err` that ends the run before its last call.
    error_edge: ErrorEdge(2);
    {
        #[workflow]
        async fn error_edge(x: u64) -> Result<u64> {
            let (y, drawn) = there(x).await;
            let z = here(y, drawn, super::nonce()).await?;
            here(z, drawn, super::nonce()).await
        }
    }
}

paired! {
    /// An `Err` in a branch, which ends the run.
    error_in_map: ErrorInMap(vec![2, 1]);
    {
        #[workflow]
        async fn error_in_map(list: Vec<u64>) -> Result<u64> {
            let all = try_fan_out(list, async |x| {
                let (y, drawn) = there(x).await;
                here(y, drawn, super::nonce()).await
            })
            .await?;
            here(all[0], 0, super::nonce()).await
        }
    }
}

paired! {
    /// A fan-out at the end of its run.
    tail_map: TailMap(vec![1, 0]);
    {
        #[workflow]
        async fn tail_map(list: Vec<u64>) -> Vec<u64> {
            fan_out(list, async |x| {
                let (y, drawn) = there(x).await;
                here(y, drawn, super::nonce()).await.unwrap_or(7)
            })
            .await
        }
    }
}
