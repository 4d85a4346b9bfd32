//! Cryptographic hashes.
//!
//! Byzantine protocols use SHA-256. [`Digest`](crate::types::Digest) only compares runs and is not cryptographic.

use sha2::{Digest as _, Sha256};

use super::fixed::fixed;

/// A SHA-256 hash.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hash256(pub [u8; 32]);

fixed!(Hash256);

impl Hash256 {
    /// A placeholder with no known preimage.
    pub const ZERO: Self = Self([0; 32]);

    /// The hash of these bytes.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }
}

/// An incremental SHA-256 hasher.
///
/// Inputs are concatenated without separators. Prefix a variable-length input with its length, using
/// [`number`](Self::number), if more input follows it.
#[derive(Clone, Debug, Default)]
pub struct Hasher256(Sha256);

impl Hasher256 {
    /// An empty hasher.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends bytes, without their length.
    pub fn update(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.update(bytes);
        self
    }

    /// Appends a number as eight little-endian bytes.
    pub fn number(&mut self, number: u64) -> &mut Self {
        self.update(&number.to_le_bytes())
    }

    /// The hash of the input so far. More input may follow.
    #[must_use]
    pub fn finish(&self) -> Hash256 {
        Hash256(self.0.clone().finalize().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// FIPS 180-4, "abc".
    const SHA256_OF_ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn hash_matches_sha256_whole_and_incremental() {
        let hash = Hash256::of(b"abc");
        assert_eq!(serde_json::to_string(&hash).unwrap(), format!("\"{SHA256_OF_ABC}\""));
        assert_eq!(Hasher256::new().update(b"a").update(b"bc").finish(), hash);
        assert_eq!(Hasher256::new().number(0x0807_0605_0403_0201).finish(), Hash256::of(&[1, 2, 3, 4, 5, 6, 7, 8]));
        assert_eq!(Hasher256::new().finish(), Hash256::of(b""));
        assert_eq!((hash.to_string(), format!("{hash:?}")), ("ba7816bf".into(), "ba7816bf".into()));
    }

    #[test]
    fn hash_serializes_as_hex_or_raw_bytes() {
        let hash = Hash256::of(b"abc");
        assert_eq!(serde_json::from_str::<Hash256>(&format!("\"{SHA256_OF_ABC}\"")).unwrap(), hash);
        assert_eq!(postcard::to_allocvec(&hash).unwrap(), hash.0);
        assert_eq!(postcard::from_bytes::<Hash256>(&hash.0).unwrap(), hash);
        assert!(postcard::from_bytes::<Hash256>(&hash.0[1..]).is_err());
        for malformed in [
            "\"\"",
            "\"ba\"",
            "7",
            &format!("\"{SHA256_OF_ABC}0\""),
            &format!("\"{}\"", SHA256_OF_ABC.replace('b', "B")),
        ] {
            assert!(serde_json::from_str::<Hash256>(malformed).is_err(), "{malformed}");
        }
    }
}
