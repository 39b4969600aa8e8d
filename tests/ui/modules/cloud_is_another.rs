mod billing {
    const ALI: jointlambda::Cloud = jointlambda::Cloud::aliyun("cn-hangzhou");

    #[jointlambda::function(on = ALI)]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const ALI: Cloud = Cloud::aliyun("cn-beijing");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        super::billing::charge(cents).await
    }
}

fn main() {}
