//! Ed25519 secret keys and their PKCS #8 files (RFC 8410).

use std::fmt;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use quorumscope_core::crypto::{PublicKey, Signature};
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use crate::os::entropy::{EntropyError, random_secret};
use crate::setup::error::ConfigError;

/// DER has one encoding for an Ed25519 key without attributes: these bytes, then the secret. OpenSSL writes the same.
const PKCS8_PREFIX: [u8; 16] = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];

/// The bytes per line of PEM, which make 64 characters of Base64 (RFC 7468).
const PEM_LINE_BYTES: usize = 48;

/// An Ed25519 secret key. Its `Debug` output shows only the public key.
#[derive(Clone)]
pub struct SecretKey(SigningKey);

/// An error reading a key file. The message never includes the file's contents.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct KeyFileError {
    path: PathBuf,
    problem: String,
}

impl SecretKey {
    /// Generates a random key.
    ///
    /// # Errors
    /// Fails if the operating system's random number generator is unavailable.
    pub fn generate() -> Result<Self, EntropyError> {
        random_secret().map(Self::from_bytes)
    }

    /// Creates a key from its 32 secret bytes.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&bytes))
    }

    /// Reads a key from a PEM file.
    ///
    /// # Errors
    /// Fails if the file is unreadable or does not contain an Ed25519 key.
    pub fn read(path: &Path) -> Result<Self, KeyFileError> {
        let error = |problem| KeyFileError { path: path.to_owned(), problem };
        let text = std::fs::read(path).map_err(|reason| error(reason.to_string()))?;
        Self::decode(&text).ok_or_else(|| {
            let remedy = "use a key from `quorumscope config` or `openssl genpkey -algorithm ed25519`";
            error(format!("this file contains no Ed25519 key; {remedy}"))
        })
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs a message. The caller must prefix each kind of message for domain separation.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Signature {
        Signature(self.0.sign(message).to_bytes())
    }

    /// Parses PEM that was given in code. An error names the setting at `location`.
    pub(crate) fn parse(pem: &[u8], location: &str) -> Result<Self, ConfigError> {
        Self::decode(pem)
            .ok_or_else(|| ConfigError::new(location, "this is not an Ed25519 key in PEM; use the output of `key_pem`"))
    }

    fn decode(pem: &[u8]) -> Option<Self> {
        let der = PrivatePkcs8KeyDer::from_pem_slice(pem).ok()?;
        let bytes = der.secret_pkcs8_der().strip_prefix(&PKCS8_PREFIX)?;
        Some(Self::from_bytes(bytes.try_into().ok()?))
    }

    pub(crate) fn to_pem(&self) -> String {
        encode_pem("PRIVATE KEY", self.pkcs8().secret_pkcs8_der())
    }

    /// Returns the 32 secret bytes.
    #[must_use]
    pub fn bytes(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    pub(crate) fn pkcs8(&self) -> PrivatePkcs8KeyDer<'static> {
        [PKCS8_PREFIX.as_slice(), self.0.as_bytes()].concat().into()
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey(public {})", self.public())
    }
}

/// Whether `signature` is valid for `message` under `key`. Always `false` for keys of small order.
#[must_use]
pub fn verify(key: &PublicKey, message: &[u8], signature: &Signature) -> bool {
    let signature = ed25519_dalek::Signature::from_bytes(&signature.0);
    VerifyingKey::from_bytes(&key.0).is_ok_and(|key| key.verify_strict(message, &signature).is_ok())
}

pub(crate) fn encode_pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(PEM_LINE_BYTES).map(|chunk| STANDARD.encode(chunk) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}
