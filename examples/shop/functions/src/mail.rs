//! Letters to customers.

use std::{env, fs, path::PathBuf};

use jointlambda::{Result, function};

const ATTEMPTS: u32 = 3;

/// Stands for a mail server: writes a file into `$SHOP_OUTBOX`. A repeated call writes the same file.
#[function(retry(attempts = ATTEMPTS))]
pub async fn send(name: String, text: String) -> Result<()> {
    let outbox = env::var_os("SHOP_OUTBOX").map_or_else(|| "outbox".into(), PathBuf::from);
    fs::create_dir_all(&outbox)?;
    Ok(fs::write(outbox.join(name), text)?)
}
