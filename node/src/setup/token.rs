//! Who may do what through the API?
//!
//! A token is a JSON Web Token (RFC 7519) that the cluster's token key signs with Ed25519 (RFC 8037). Nodes hold only
//! the public key, so a node cannot issue tokens. The verifier knows one algorithm: the header selects nothing.
//!
//! A token cannot be revoked singly. It is valid until it expires or the token key changes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use quorumscope_core::crypto::{PublicKey, Signature};
use serde::{Deserialize, Serialize};

use crate::setup::secret::{self, SecretKey};

/// Longer text is refused before any decoding.
pub const MAX_TOKEN_BYTES: usize = 4096;

/// What a token may allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    /// Read a key.
    Get,
    /// Write a key.
    Set,
    /// Remove a key.
    Delete,
    /// Operate the cluster. Prefixes do not limit it, and it implies none of the others.
    Admin,
}

/// What the bearer of a token may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capability {
    /// The bearer's name, for logs.
    pub subject: String,
    /// The allowed operations.
    pub operations: Vec<Operation>,
    /// The allowed keys begin with one of these. `""` matches every key; an empty list matches none.
    pub prefixes: Vec<String>,
    /// The first second, since the Unix epoch, in which the token is invalid.
    pub expires_s: u64,
    /// The only cluster that accepts the token.
    pub cluster: u64,
}

/// Why a token is refused. No variant holds any part of the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The text is not a token.
    #[error("the token is malformed; send the whole line that `quorumscope keys token` prints")]
    Malformed,
    /// The signature does not hold.
    #[error("the token's signature is wrong; issue a token with this cluster's token key")]
    Forged,
    /// Its time has passed.
    #[error("the token has expired; issue another with `quorumscope keys token`")]
    Expired,
    /// It names another cluster.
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

/// An unknown claim may be a restriction, such as `nbf`, so it makes the token malformed.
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
    /// The token for this capability.
    #[must_use]
    pub fn sign(&self, key: &SecretKey) -> String {
        let claims = serde_json::json!({
            "sub": self.subject,
            "aud": format!("{:016x}", self.cluster),
            "exp": self.expires_s,
            "allow": self.operations,
            "prefixes": self.prefixes,
        });
        seal(r#"{"alg":"EdDSA","typ":"JWT"}"#, &claims.to_string(), key)
    }

    /// Checks a token at `now_s`, in seconds since the Unix epoch. This costs one signature verification.
    ///
    /// # Errors
    /// The token is malformed, for another cluster, forged or expired, tested in this order.
    pub fn verify(token: &str, key: &PublicKey, cluster: u64, now_s: u64) -> Result<Self, TokenError> {
        let (signed, claims, signature) = split(token).ok_or(TokenError::Malformed)?;
        // Another cluster has another key. Testing the signature first would call its tokens forged.
        if claims.aud != format!("{cluster:016x}") {
            return Err(TokenError::OtherCluster);
        }
        if !secret::verify(key, signed.as_bytes(), &signature) {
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
}

impl Operation {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Get, Self::Set, Self::Delete, Self::Admin];

    /// As it is written.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Set => "set",
            Self::Delete => "delete",
            Self::Admin => "admin",
        }
    }
}

impl std::str::FromStr for Operation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|operation| operation.name() == text).ok_or("write get, set, delete or admin")
    }
}

pub(crate) fn allows(operations: &[Operation], prefixes: &[String], operation: Operation, key: &str) -> bool {
    operations.contains(&operation)
        && (operation == Operation::Admin || prefixes.iter().any(|prefix| key.starts_with(prefix.as_str())))
}

fn seal(header: &str, claims: &str, key: &SecretKey) -> String {
    let signed = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    format!("{signed}.{}", BASE64.encode(key.sign(signed.as_bytes()).0))
}

fn split(token: &str) -> Option<(&str, Claims, Signature)> {
    let (signed, signature) = token.rsplit_once('.').filter(|_| token.len() <= MAX_TOKEN_BYTES)?;
    let (header, claims) = signed.split_once('.')?;
    let header: Header = serde_json::from_slice(&BASE64.decode(header).ok()?).ok()?;
    let claims = serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()?;
    let signature = Signature(BASE64.decode(signature).ok()?.try_into().ok()?);
    (header.alg == "EdDSA").then_some((signed, claims, signature))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> SecretKey {
        SecretKey::from_bytes([7; 32])
    }

    fn alice() -> Capability {
        let (operations, prefixes) = (vec![Operation::Get, Operation::Set], vec!["app/".into(), "web/".into()]);
        Capability { subject: "alice".into(), operations, prefixes, expires_s: 100, cluster: 9 }
    }

    fn verify(token: &str) -> Result<Capability, TokenError> {
        Capability::verify(token, &key().public(), 9, 99)
    }

    #[test]
    fn a_token_holds_in_its_cluster_until_it_expires() {
        let token = alice().sign(&key());
        assert_eq!(verify(&token), Ok(alice()));
        assert_eq!(Capability::verify(&token, &key().public(), 9, 100), Err(TokenError::Expired));
        assert_eq!(Capability::verify(&token, &key().public(), 8, 99), Err(TokenError::OtherCluster));
    }

    #[test]
    fn another_key_or_other_claims_are_a_forgery() {
        assert_eq!(verify(&alice().sign(&SecretKey::from_bytes([8; 32]))), Err(TokenError::Forged));
        let wider = Capability { operations: Operation::ALL.into(), ..alice() }.sign(&key());
        let honest = alice().sign(&key());
        let spliced = format!("{}.{}", wider.rsplit_once('.').unwrap().0, honest.rsplit_once('.').unwrap().1);
        assert_eq!(verify(&spliced), Err(TokenError::Forged));
    }

    #[test]
    fn other_algorithms_unknown_claims_and_cut_tokens_are_malformed() {
        let claims = r#"{"sub":"a","aud":"0000000000000009","exp":100,"allow":[],"prefixes":[]}"#;
        assert!(verify(&seal(r#"{"alg":"EdDSA"}"#, claims, &key())).is_ok());
        assert_eq!(verify(&seal(r#"{"alg":"none"}"#, claims, &key())), Err(TokenError::Malformed));
        let later = claims.replace("\"exp\"", "\"nbf\":100,\"exp\"");
        assert_eq!(verify(&seal(r#"{"alg":"EdDSA"}"#, &later, &key())), Err(TokenError::Malformed));
        let long = Capability { subject: "a".repeat(MAX_TOKEN_BYTES), ..alice() };
        assert_eq!(verify(&long.sign(&key())), Err(TokenError::Malformed));
        let token = alice().sign(&key());
        (0..token.len()).for_each(|length| assert_eq!(verify(&token[..length]), Err(TokenError::Malformed)));
    }

    #[test]
    fn a_request_needs_both_the_operation_and_a_prefix() {
        assert!(alice().allows(Operation::Set, "web/x"));
        assert!(!alice().allows(Operation::Delete, "web/x"));
        assert!(!alice().allows(Operation::Get, "apple"));
        assert!(!alice().allows(Operation::Admin, "app/"));
        let admin = Capability { operations: vec![Operation::Admin, Operation::Get], prefixes: vec![], ..alice() };
        assert!(admin.allows(Operation::Admin, "") && !admin.allows(Operation::Get, ""));
    }
}
