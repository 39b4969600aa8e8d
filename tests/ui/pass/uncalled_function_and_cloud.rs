#![deny(warnings)]
#![expect(dead_code, reason = "some functions are never called")]

use jointlambda::{Workflow as _, prelude::*};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    async fn twice(x: u32) -> u32 {
        double(double(x).await).await
    }

    #[function(on = AWS)]
    async fn double(x: u32) -> u32 {
        2 * x
    }

    #[function(on = ALI)]
    async fn triple(x: u32) -> u32 {
        3 * x
    }
}

/// The first cloud keeps the run rows, unless `home` names another. So it stays even if no function runs
/// there any more.
mod home {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub async fn once(x: u32) -> u32 {
            triple(x).await
        }

        #[function(on = ALI)]
        async fn triple(x: u32) -> u32 {
            use super::twice_as_much::double;
            async fn triple(x: u32) -> u32 {
                double(x).await + x
            }
            triple(x).await
        }

        #[function(on = ALI)]
        async fn double(x: u32) -> u32 {
            x
        }
    }
}

/// A function may call an ordinary function with the same name as a function of the workflow.
mod twice_as_much {
    pub async fn double(x: u32) -> u32 {
        2 * x
    }
}

#[test]
fn runs() {
    let definition = home::Once::definition();
    assert_eq!(
        (definition.functions.len(), definition.clouds.len(), usize::from(definition.home)),
        (1, 2, 0)
    );
    let definition = Twice::definition();
    assert_eq!((definition.functions.len(), definition.clouds.len()), (1, 1));
}
