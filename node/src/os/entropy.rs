//! Entropy for seeds and secrets.
//!
//! The operating system supplies each seed or secret. All other random numbers derive from the seeds.

/// The operating system has no randomness to give.
#[derive(Debug, thiserror::Error)]
#[error("the operating system gives no random bytes: {0}")]
pub struct NoEntropy(getrandom::Error);

/// Returns an unpredictable seed.
///
/// # Errors
/// The operating system has no randomness to give.
pub fn random_seed() -> Result<u64, NoEntropy> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(NoEntropy)?;
    Ok(u64::from_le_bytes(bytes))
}

/// 256 random bits.
///
/// # Errors
/// The operating system has no randomness to give.
pub fn random_secret() -> Result<[u8; 32], NoEntropy> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(NoEntropy)?;
    Ok(bytes)
}

/// A URL-safe secret of 128 bits.
///
/// # Errors
/// The operating system has no randomness to give.
pub fn random_token() -> Result<String, NoEntropy> {
    Ok(format!("{:016x}{:016x}", random_seed()?, random_seed()?))
}
