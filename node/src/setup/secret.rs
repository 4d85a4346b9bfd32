//! An Ed25519 secret, and the PKCS #8 file that holds it (RFC 8410).

use std::fmt;
use std::path::{Path, PathBuf};

use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use quorumscope_core::crypto::{PublicKey, Signature};
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use crate::os::entropy::{NoEntropy, random_secret};

/// DER has one encoding for an Ed25519 key without attributes: these bytes, then the secret. OpenSSL writes the same.
const PKCS8_PREFIX: [u8; 16] = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];

/// An Ed25519 secret. Its `Debug` output shows only the public key.
#[derive(Clone)]
pub struct SecretKey(SigningKey);

/// A key file that cannot be used. The text quotes nothing from the file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct KeyFileError {
    path: PathBuf,
    problem: String,
}

impl SecretKey {
    /// Draws a key.
    ///
    /// # Errors
    /// The operating system gives no random bytes.
    pub fn generate() -> Result<Self, NoEntropy> {
        random_secret().map(Self::from_bytes)
    }

    /// The key with this secret.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&bytes))
    }

    /// Reads a PEM file.
    ///
    /// # Errors
    /// The file is unreadable or holds no Ed25519 key.
    pub fn read(path: &Path) -> Result<Self, KeyFileError> {
        let error = |problem| KeyFileError { path: path.to_owned(), problem };
        let text = std::fs::read(path).map_err(|reason| error(reason.to_string()))?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(&text).ok();
        let bytes = der.and_then(|der| der.secret_pkcs8_der().strip_prefix(&PKCS8_PREFIX)?.try_into().ok());
        bytes.map(Self::from_bytes).ok_or_else(|| {
            let fix = "use a key from `quorumscope keys` or `openssl genpkey -algorithm ed25519`";
            error(format!("this file holds no Ed25519 key; {fix}"))
        })
    }

    /// The public half.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs a message. The caller gives each kind of message its own prefix.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Signature {
        Signature(self.0.sign(message).to_bytes())
    }

    /// Fills a field until its file is read.
    pub(crate) fn unset() -> Self {
        Self::from_bytes([0; 32])
    }

    pub(crate) fn bytes(&self) -> [u8; 32] {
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

/// Whether the owner of the key signed the message. Keys of small order verify nothing.
#[must_use]
pub fn verify(key: &PublicKey, message: &[u8], signature: &Signature) -> bool {
    let signature = ed25519_dalek::Signature::from_bytes(&signature.0);
    VerifyingKey::from_bytes(&key.0).is_ok_and(|key| key.verify_strict(message, &signature).is_ok())
}
