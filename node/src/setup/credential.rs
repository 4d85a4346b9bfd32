//! Credentials of verifying clients.
//!
//! A token cannot protect a client from a Byzantine replica, which could reuse it. A credential is a secret key that
//! never leaves the client, and a certificate in which the cluster's authority grants that key its permissions.
//!
//! A credential cannot be revoked. It is valid until it expires.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use bytes::Bytes;
use quorumscope_core::crypto::{PublicKey, Signature};
use serde::{Deserialize, Serialize};

use crate::setup::config::ConfigError;
use crate::setup::secret::{self, SecretKey};
use crate::setup::token::Capability;

/// The maximum size of an encoded certificate. Each log entry of the client contains it.
pub const MAX_CERTIFICATE_BYTES: usize = 2_048;

/// Domain separation prefix. The authority's key also signs X.509 certificates and membership changes.
const SIGNED_PREFIX: &[u8] = b"quorumscope client certificate 1\n";

/// The start of a credential's text.
const TEXT_PREFIX: &str = "quorumscope credential 1:";

/// The content of a client's certificate. It is encoded with postcard, and followed by the authority's signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCertificate {
    /// The key that signs the client's requests.
    pub key: PublicKey,
    /// The client's permissions.
    pub capability: Capability,
}

/// A client's secret key and its certificate.
#[derive(Clone, Debug)]
pub struct Credential {
    /// The key that signs requests.
    pub key: SecretKey,
    /// The encoded and signed [`ClientCertificate`].
    pub certificate: Bytes,
    /// The permissions in `certificate`.
    pub capability: Capability,
}

impl ClientCertificate {
    /// Decodes a certificate if `authority` has signed it. Checks neither its cluster nor its expiry.
    #[must_use]
    pub fn verify(encoded: &[u8], authority: &PublicKey) -> Option<Self> {
        if encoded.len() > MAX_CERTIFICATE_BYTES {
            return None;
        }
        let (content, signature) = encoded.split_last_chunk()?;
        if !secret::verify(authority, &[SIGNED_PREFIX, content].concat(), &Signature(*signature)) {
            return None;
        }
        postcard::from_bytes(content).ok()
    }
}

impl Credential {
    /// Certifies `key` with the cluster's CA key.
    #[must_use]
    pub fn issue(key: SecretKey, capability: Capability, authority: &SecretKey) -> Self {
        let content = ClientCertificate { key: key.public(), capability };
        let mut certificate = postcard::to_allocvec(&content).expect("numbers and strings always encode");
        let signature = authority.sign(&[SIGNED_PREFIX, &certificate].concat());
        certificate.extend(signature.0);
        Self { key, certificate: certificate.into(), capability: content.capability }
    }

    /// Reads a file that holds the output of [`Self::to_text`].
    ///
    /// # Errors
    /// Fails if the file is unreadable or holds no credential. The message never includes the file's contents.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let error = |problem: &dyn std::fmt::Display| ConfigError {
            location: path.display().to_string(),
            problem: format!("{problem}; `quorumscope config credential` prints a credential"),
        };
        let text = std::fs::read_to_string(path).map_err(|reason| error(&reason))?;
        Self::parse(text.trim()).ok_or_else(|| error(&"this file contains no credential"))
    }

    /// Encodes the credential as one line, which includes the secret key.
    #[must_use]
    pub fn to_text(&self) -> String {
        format!("{TEXT_PREFIX}{}", BASE64.encode([&self.key.bytes()[..], &self.certificate].concat()))
    }

    /// Whether `text` looks like a credential, and therefore must not be sent to a node as a token.
    #[must_use]
    pub fn is_credential(text: &str) -> bool {
        text.starts_with(TEXT_PREFIX)
    }

    fn parse(text: &str) -> Option<Self> {
        let bytes = BASE64.decode(text.strip_prefix(TEXT_PREFIX)?).ok()?;
        let (secret, certificate) = bytes.split_first_chunk()?;
        let (content, _): (ClientCertificate, Signature) = postcard::from_bytes(certificate).ok()?;
        let key = SecretKey::from_bytes(*secret);
        if key.public() != content.key {
            return None;
        }
        Some(Self { key, certificate: Bytes::copy_from_slice(certificate), capability: content.capability })
    }
}
