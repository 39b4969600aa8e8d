//! Digests and random digits, from which names and secrets are made.

use sha2::{Digest as _, Sha256};

use crate::trouble::Trouble;

pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Draws 64 hexadecimal digits.
pub(crate) fn random_secret() -> Result<String, Trouble> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| Trouble::of("draw a secret", &error))?;
    Ok(hex::encode(bytes))
}
