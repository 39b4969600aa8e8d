//! The user's names may also be names of jointlambda or its prelude.
#![expect(dead_code, unused_macros, reason = "the names alone matter")]

use jointlambda::prelude::{Cloud, fan_out, join};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub struct Result(u32);
#[derive(Debug, Serialize, Deserialize)]
pub enum Option {
    Some(u32),
    Nothing,
}

#[expect(non_snake_case, reason = "it is called as a variant")]
fn Ok(x: u32) -> Result {
    Result(x)
}
#[expect(non_snake_case, reason = "it is called as a variant")]
fn Err(x: u32) -> u32 {
    x
}

trait Clone {}
trait Copy {}
trait Debug {}
struct Vec;
struct Box;
mod core {}
mod std {}
macro_rules! vec {
    () => {};
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub async fn run(x: u32) -> Result {
        let __m = glue(x);
        let __v0 = double(__m).await;
        let __outcomes = private::list(__v0);
        let __items = fan_out(__outcomes, async |__element| {
            let __step = double(__element).await;
            let (__returned, __a0) = join!(double(__step), double(1));
            __returned + __a0
        })
        .await;
        let Result(mut __residual) = Ok(Err(__items[0]));
        for __each in __items {
            __residual += double(__each).await;
        }
        __residual += a0(args(items(1).await).await).await;
        let machine = Machine { state: travel(__residual) };
        if let Option::Some(y) = find(machine.state).await { Ok(double(y).await) } else { Ok(__v0) }
    }

    #[function]
    async fn double(x: u32) -> u32 {
        2 * x
    }

    #[function]
    async fn find(x: u32) -> Option {
        if x > 1 { Option::Some(x) } else { Option::Nothing }
    }

    #[function(batch(size = 2, wait = "1s"))]
    async fn items(all: ::std::vec::Vec<u32>) -> ::std::vec::Vec<u32> {
        all
    }

    #[function]
    async fn args(x: u32) -> u32 {
        x
    }

    #[function]
    async fn a0(x: u32) -> u32 {
        x
    }

    struct Machine {
        state: u32,
    }

    fn glue(x: u32) -> u32 {
        x
    }

    fn travel(x: u32) -> u32 {
        x
    }

    mod private {
        pub(super) fn list(x: u32) -> [u32; 2] {
            [x, x]
        }
    }

    const DEFINITION: u32 = 1;
    const CODE: u32 = 1;
}

#[test]
fn runs() {
    fn used<W: jointlambda::Workflow>() {}
    used::<Run>();
}
