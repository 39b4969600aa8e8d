//! A shared function may be an item of a block.
#![deny(warnings)]

pub async fn outer() -> u32 {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Local(u32);

    #[jointlambda::function]
    async fn nested(number: Local) -> u32 {
        number.0 + 1
    }

    nested(Local(1)).await
}

#[tokio::test]
async fn runs() {
    assert_eq!(outer().await, 2);
}
