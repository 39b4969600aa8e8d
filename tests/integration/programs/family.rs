//! An application that does not name its child. Nobody has run `lock` for that.

use jointlambda::{Cloud, child};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    /// Awaits a child.
    #[workflow]
    async fn whole() -> Result<u8, String> {
        child::<Part>(()).await
    }

    #[workflow(child, lock = "empty.lock")]
    async fn part() -> Result<u8, String> {
        refuse().await
    }

    #[function]
    async fn refuse() -> Result<u8, String> {
        Err("sold out".to_owned())
    }
}

jointlambda::app!(Family = [Whole]);
jointlambda::main!(Family);

pub(crate) const MAIN: crate::Main = main;
