//! Entropy for seeds and secrets.
//!
//! The operating system supplies each seed or secret. All other random numbers derive from the seeds.

/// The operating system's random number generator is unavailable.
#[derive(Debug, thiserror::Error)]
#[error("cannot get random bytes from the operating system: {0}")]
pub struct EntropyError(getrandom::Error);

/// Returns an unpredictable seed.
///
/// # Errors
/// Fails if the operating system's random number generator is unavailable.
pub fn random_seed() -> Result<u64, EntropyError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(EntropyError)?;
    Ok(u64::from_le_bytes(bytes))
}

/// Returns 256 random bits.
///
/// # Errors
/// Fails if the operating system's random number generator is unavailable.
pub fn random_secret() -> Result<[u8; 32], EntropyError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(EntropyError)?;
    Ok(bytes)
}

/// Returns a random 128-bit token in hexadecimal, safe for use in URLs.
///
/// # Errors
/// Fails if the operating system's random number generator is unavailable.
pub fn random_token() -> Result<String, EntropyError> {
    Ok(format!("{:016x}{:016x}", random_seed()?, random_seed()?))
}
