//! A function outside of the workflows' module.

#[jointlambda::function(memory = 256, timeout = "20s")]
pub(crate) async fn dot() -> String {
    ".".to_owned()
}
