//! Three calls side by side.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    pub(crate) async fn three(list: Vec<u64>) -> Result<(Vec<(u64, u64)>, Vec<(u64, u64)>)> {
        let picked = first_ok(2, list, async |x| if x > 2 { here(x).await } else { there(x).await }).await?;
        Ok(join!(see(picked.clone()), see_there(picked.clone())))
    }

    #[function(on = AWS)]
    async fn here(x: u64) -> Result<(u64, u64)> {
        Ok((x, super::nonce()))
    }

    #[function(on = ALI, failover = [AWS])]
    async fn there(x: u64) -> Result<(u64, u64)> {
        if x == 0 { Err(Error::new("nothing")) } else { Ok((x, super::nonce())) }
    }

    #[function(on = AWS)]
    async fn see(picked: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
        picked
    }

    #[function(on = ALI)]
    async fn see_there(picked: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
        picked
    }
}
