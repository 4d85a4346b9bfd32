//! API tokens and their permissions.
//!
//! A token is a JSON Web Token (RFC 7519) signed with the cluster's Ed25519 token key (RFC 8037). Nodes hold only the
//! public key, so they cannot issue tokens. The verifier supports a single algorithm, which the header cannot override.
//!
//! Individual tokens cannot be revoked. A token is valid until it expires or the token key changes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use quorumscope_core::crypto::{PublicKey, Signature};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::setup::secret::{self, SecretKey};

/// The maximum token length. Longer input is rejected before decoding.
pub const MAX_TOKEN_BYTES: usize = 4096;

/// An operation that a token can permit. Credentials encode its position, so append new variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Operation {
    /// Read a key.
    Get,
    /// Write a key.
    Set,
    /// Remove a key.
    Delete,
    /// Administer the cluster. Not limited by prefixes, and does not imply the other operations.
    Admin,
}

/// The permissions that a token or a credential grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capability {
    /// The bearer's name, for logs.
    pub subject: String,
    /// The allowed operations.
    pub operations: Vec<Operation>,
    /// The allowed key prefixes. `""` matches every key; an empty list matches none.
    pub prefixes: Vec<String>,
    /// The expiry time in seconds since the Unix epoch. The token is invalid from this second on.
    pub expires_s: u64,
    /// The only cluster that accepts the token.
    pub cluster: u64,
}

/// The reason that a token was rejected. Never contains any part of the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The text is not a well-formed token.
    #[error("the token is malformed; send the whole line that `quorumscope config token` prints")]
    Malformed,
    /// The signature is invalid.
    #[error("the token's signature is invalid; issue a token with this cluster's token key")]
    Forged,
    /// The token has expired.
    #[error("the token has expired; issue another with `quorumscope config token`")]
    Expired,
    /// The token was issued for another cluster.
    #[error("the token is for another cluster; use a token of this cluster")]
    OtherCluster,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    alg: String,
    #[serde(rename = "typ")]
    _kind: Option<String>,
}

/// The JWT claims. Unknown claims are rejected, because they may be restrictions such as `nbf`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Claims {
    sub: String,
    aud: String,
    exp: u64,
    allow: Vec<Operation>,
    prefixes: Vec<String>,
}

impl Capability {
    /// Encodes and signs this capability as a token.
    #[must_use]
    pub fn sign(&self, key: &SecretKey) -> String {
        let claims = serde_json::json!({
            "sub": self.subject,
            "aud": format!("{:016x}", self.cluster),
            "exp": self.expires_s,
            "allow": self.operations,
            "prefixes": self.prefixes,
        });
        encode_signed(r#"{"alg":"EdDSA","typ":"JWT"}"#, &claims.to_string(), key)
    }

    /// Verifies a token at time `now_s`, in seconds since the Unix epoch. Costs one signature verification.
    ///
    /// # Errors
    /// Fails if the token is malformed, for another cluster, forged or expired, checked in that order.
    pub fn verify(token: &str, key: &PublicKey, cluster: u64, now_s: u64) -> Result<Self, TokenError> {
        let (signing_input, claims, signature) = decode_unverified(token).ok_or(TokenError::Malformed)?;
        // Check the cluster first. Another cluster has another key, so its tokens would otherwise
        // be reported as forged.
        if claims.aud != format!("{cluster:016x}") {
            return Err(TokenError::OtherCluster);
        }
        if !secret::verify(key, signing_input.as_bytes(), &signature) {
            return Err(TokenError::Forged);
        }
        if now_s >= claims.exp {
            return Err(TokenError::Expired);
        }
        let Claims { sub: subject, exp: expires_s, allow: operations, prefixes, .. } = claims;
        Ok(Self { subject, operations, prefixes, expires_s, cluster })
    }

    /// Whether the bearer may apply the operation to the key. [`Operation::Admin`] ignores the key.
    #[must_use]
    pub fn allows(&self, operation: Operation, key: &str) -> bool {
        allows(&self.operations, &self.prefixes, operation, key)
    }

    /// Narrows `prefix` to the prefixes that the bearer may read, sorted and disjoint. Reserved prefixes are omitted.
    #[must_use]
    pub fn readable_prefixes<'a>(&'a self, prefix: &'a str) -> Vec<&'a str> {
        if self.allows(Operation::Get, prefix) {
            return vec![prefix];
        }
        let is_readable = |granted: &&str| {
            granted.starts_with(prefix) && self.allows(Operation::Get, granted) && !granted.starts_with('\0')
        };
        let mut readable: Vec<_> = self.prefixes.iter().map(String::as_str).filter(is_readable).collect();
        readable.sort_unstable();
        readable.dedup_by(|longer, shorter| longer.starts_with(*shorter));
        readable
    }
}

impl Operation {
    /// All operations.
    pub const ALL: [Self; 4] = [Self::Get, Self::Set, Self::Delete, Self::Admin];

    /// The name used in tokens and configuration files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl std::str::FromStr for Operation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|operation| operation.name() == text).ok_or("expected get, set, delete or admin")
    }
}

pub(crate) fn allows(operations: &[Operation], prefixes: &[String], operation: Operation, key: &str) -> bool {
    if !operations.contains(&operation) {
        return false;
    }
    operation == Operation::Admin || prefixes.iter().any(|prefix| key.starts_with(prefix.as_str()))
}

fn encode_signed(header: &str, claims: &str, key: &SecretKey) -> String {
    let signing_input = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    format!("{signing_input}.{}", BASE64.encode(key.sign(signing_input.as_bytes()).0))
}

fn decode_unverified(token: &str) -> Option<(&str, Claims, Signature)> {
    if token.len() > MAX_TOKEN_BYTES {
        return None;
    }
    let (signing_input, signature) = token.rsplit_once('.')?;
    let (header, claims) = signing_input.split_once('.')?;
    let header: Header = serde_json::from_slice(&BASE64.decode(header).ok()?).ok()?;
    let claims = serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()?;
    let signature = Signature(BASE64.decode(signature).ok()?.try_into().ok()?);
    if header.alg == "EdDSA" { Some((signing_input, claims, signature)) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: u64 = 9;
    const EXPIRES_S: u64 = 100;

    fn key() -> SecretKey {
        SecretKey::from_bytes([7; 32])
    }

    fn alice() -> Capability {
        let operations = vec![Operation::Get, Operation::Set];
        let prefixes = vec!["app/".into(), "web/".into()];
        Capability { subject: "alice".into(), operations, prefixes, expires_s: EXPIRES_S, cluster: CLUSTER }
    }

    fn verify(token: &str) -> Result<Capability, TokenError> {
        Capability::verify(token, &key().public(), CLUSTER, EXPIRES_S - 1)
    }

    #[test]
    fn token_is_valid_in_own_cluster_until_expiry() {
        let token = alice().sign(&key());
        assert_eq!(verify(&token), Ok(alice()));
        assert_eq!(Capability::verify(&token, &key().public(), CLUSTER, EXPIRES_S), Err(TokenError::Expired));
        assert_eq!(
            Capability::verify(&token, &key().public(), CLUSTER - 1, EXPIRES_S - 1),
            Err(TokenError::OtherCluster)
        );
    }

    #[test]
    fn wrong_key_or_altered_claims_are_forged() {
        assert_eq!(verify(&alice().sign(&SecretKey::from_bytes([8; 32]))), Err(TokenError::Forged));
        let wider_token = Capability { operations: Operation::ALL.into(), ..alice() }.sign(&key());
        let honest_token = alice().sign(&key());
        let (wider_claims, _) = wider_token.rsplit_once('.').unwrap();
        let (_, honest_signature) = honest_token.rsplit_once('.').unwrap();
        let spliced = format!("{wider_claims}.{honest_signature}");
        assert_eq!(verify(&spliced), Err(TokenError::Forged));
    }

    /// Other algorithms, unknown claims, and oversized or truncated tokens are all reported as malformed.
    #[test]
    fn verify_rejects_malformed_tokens() {
        let claims = r#"{"sub":"a","aud":"0000000000000009","exp":100,"allow":[],"prefixes":[]}"#;
        assert!(verify(&encode_signed(r#"{"alg":"EdDSA"}"#, claims, &key())).is_ok());
        assert_eq!(verify(&encode_signed(r#"{"alg":"none"}"#, claims, &key())), Err(TokenError::Malformed));

        let with_unknown_claim = claims.replace("\"exp\"", "\"nbf\":100,\"exp\"");
        assert_eq!(
            verify(&encode_signed(r#"{"alg":"EdDSA"}"#, &with_unknown_claim, &key())),
            Err(TokenError::Malformed)
        );

        let oversized = Capability { subject: "a".repeat(MAX_TOKEN_BYTES), ..alice() };
        assert_eq!(verify(&oversized.sign(&key())), Err(TokenError::Malformed));
        let token = alice().sign(&key());
        for length in 0..token.len() {
            assert_eq!(verify(&token[..length]), Err(TokenError::Malformed));
        }
    }

    #[test]
    fn capability_requires_operation_and_prefix() {
        assert!(alice().allows(Operation::Set, "web/x"));
        assert!(!alice().allows(Operation::Delete, "web/x"));
        assert!(!alice().allows(Operation::Get, "apple"));
        assert!(!alice().allows(Operation::Admin, "app/"));
        let admin = Capability { operations: vec![Operation::Admin, Operation::Get], prefixes: vec![], ..alice() };
        assert!(admin.allows(Operation::Admin, "") && !admin.allows(Operation::Get, ""));
    }
}
