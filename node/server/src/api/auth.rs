//! Client authentication and authorization, by bearer token or by request signature.
//!
//! A token's signature is verified on first use; later requests hit a cache. A request signature covers the cluster ID,
//! session, request number and body, so a replayed proposal is applied only once.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hyper::header::{AUTHORIZATION, HeaderMap};
use hyper::http::request::Parts;
use quorumscope_core::crypto::Signature;

use super::problem::Problem;
use super::service::ApiState;
use super::{connections, kv};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::os::lock;
use quorumscope_node::runtime::handle::SessionRequest;
use quorumscope_node::setup::config::{NodeConfig, Signer};
use quorumscope_node::setup::keys;
use quorumscope_node::setup::token::{Capability, Operation, TokenError};

/// Capacity of the cache of verified tokens. The cache is cleared when it is full.
const CACHED_TOKENS: usize = 1_024;

/// Maximum difference between `Signed-At` and the current time, in either direction. A replay within this
/// window only opens another empty session.
const SIGNED_AT_TOLERANCE_S: u64 = 60;

/// Cache of verified tokens. The map uses a keyed hash, so lookup timing reveals nothing about other tokens.
#[derive(Default)]
pub(super) struct TokenCache(Mutex<HashMap<Box<[u8]>, Arc<Capability>>>);

/// A request signature that has not been verified yet.
pub(super) struct RequestSignature<'a> {
    cluster: u64,
    signer: &'a Signer,
    signature: Signature,
}

impl ApiState {
    /// Verifies the request's bearer token, and marks its connection as authenticated.
    pub fn authenticate(&self, head: &Parts) -> Result<Arc<Capability>, Problem> {
        let capability = self.tokens.authenticate(&self.config, &self.peers, &head.headers)?;
        connections::mark_authenticated(head);
        Ok(capability)
    }
}

impl TokenCache {
    fn authenticate(
        &self,
        config: &NodeConfig,
        peers: &Peers,
        headers: &HeaderMap,
    ) -> Result<Arc<Capability>, Problem> {
        let Some(token) = bearer_token(headers) else {
            return Err(Problem::unauthorized("send a token in the header `Authorization: Bearer TOKEN`"));
        };

        let mut tokens = lock(&self.0);
        if let Some(capability) = tokens.get(token) {
            check_expiry(capability, peers)?;
            return Ok(capability.clone());
        }

        let text = str::from_utf8(token).map_err(|_| TokenError::Malformed)?;
        let verified = Capability::verify(text, &config.server.security.token_key, config.cluster.id, now_s(peers));
        let capability = Arc::new(verified?);
        if tokens.len() >= CACHED_TOKENS {
            tokens.clear();
        }
        tokens.insert(token.into(), capability.clone());
        Ok(capability)
    }
}

/// Returns the token in the `Authorization` header. The name of the scheme is case-insensitive.
fn bearer_token(headers: &HeaderMap) -> Option<&[u8]> {
    const SCHEME: &[u8] = b"Bearer ";
    let (scheme, token) = headers.get(AUTHORIZATION)?.as_bytes().split_at_checked(SCHEME.len())?;
    if scheme.eq_ignore_ascii_case(SCHEME) { Some(token) } else { None }
}

impl From<TokenError> for Problem {
    fn from(error: TokenError) -> Self {
        Self::unauthorized(error.to_string())
    }
}

pub(super) fn check_expiry(capability: &Capability, peers: &Peers) -> Result<(), Problem> {
    if now_s(peers) < capability.expires_s { Ok(()) } else { Err(TokenError::Expired.into()) }
}

/// Fails with 403 unless `capability` allows `operation` on `key`.
pub fn check_permission(capability: &Capability, operation: Operation, key: &str) -> Result<(), Problem> {
    if capability.allows(operation, key) {
        return Ok(());
    }
    let scope = if capability.operations.contains(&operation) { " on this key" } else { "" };
    Err(Problem::forbidden(format!("this client may not use {}{scope}", operation.name())))
}

/// Returns the message that a client must sign for `POST /raft/propose`.
#[must_use]
pub fn proposal_message(cluster: u64, session_request: SessionRequest, body: &[u8]) -> Vec<u8> {
    let session = kv::session_name(session_request.session);
    let number = session_request.number.0;
    let acknowledged = session_request.acknowledged.0;
    let head = format!("quorumscope proposal 1\n{cluster:016x}\n{session}\n{number}\n{acknowledged}\n");
    [head.as_bytes(), body].concat()
}

/// Returns the message that a client must sign for `POST /sessions`. `unix_s` is the Unix time in seconds, as sent in
/// the `Signed-At` header.
#[must_use]
pub fn session_message(cluster: u64, unix_s: u64) -> Vec<u8> {
    format!("quorumscope session 1\n{cluster:016x}\n{unix_s}\n").into_bytes()
}

impl<'a> RequestSignature<'a> {
    /// Parses the `Signed-By: SUBJECT:SIGNATURE` header, if present.
    pub(super) fn from_headers(head: &Parts, config: &'a NodeConfig) -> Result<Option<Self>, Problem> {
        let Some(value) = head.headers.get("signed-by") else {
            if head.headers.contains_key("signed-at") {
                return Err(Problem::malformed("Signed-At needs Signed-By; send both, or a token alone"));
            }
            return Ok(None);
        };
        let parse_header = || {
            let (subject, signature) = str::from_utf8(value.as_bytes()).ok()?.rsplit_once(':')?;
            let signer = config.server.security.signers.iter().find(|signer| signer.subject == subject)?;
            let signature = Signature(BASE64.decode(signature).ok()?.try_into().ok()?);
            Some(Self { cluster: config.cluster.id, signer, signature })
        };
        parse_header().map(Some).ok_or_else(bad_signature)
    }

    /// Verifies the signature of a proposal and returns the signer's permissions.
    pub(super) fn verify_proposal(
        &self,
        session_request: Option<SessionRequest>,
        body: &[u8],
    ) -> Result<Capability, Problem> {
        let session_request =
            session_request.ok_or_else(|| Problem::malformed("a signed proposal needs Session and Request-Number"))?;
        self.verify(&proposal_message(self.cluster, session_request, body))?;
        let Signer { subject, allow: operations, prefixes, .. } = self.signer.clone();
        Ok(Capability { subject, operations, prefixes, expires_s: u64::MAX, cluster: self.cluster })
    }

    /// Verifies the signature of a request to open a session and returns the signer's subject.
    pub(super) fn verify_open_session(&self, signed_at: Option<u64>, peers: &Peers) -> Result<&'a str, Problem> {
        let signed_at_s = match signed_at {
            Some(signed_at_s) if signed_at_s.abs_diff(now_s(peers)) <= SIGNED_AT_TOLERANCE_S => signed_at_s,
            Some(_) | None => {
                let detail = "Signed-At must be the current unix time in seconds; check the clock";
                return Err(Problem::unauthorized(detail));
            }
        };
        self.verify(&session_message(self.cluster, signed_at_s))?;
        Ok(&self.signer.subject)
    }

    fn verify(&self, message: &[u8]) -> Result<(), Problem> {
        if keys::verify(&self.signer.key, message, &self.signature) { Ok(()) } else { Err(bad_signature()) }
    }
}

fn bad_signature() -> Problem {
    Problem::unauthorized(
        "Signed-By must be SIGNER:SIGNATURE, with a signer of this cluster and its signature of this request",
    )
}

/// Unix time in seconds, cross-checked with the peers' clocks so that one wrong clock cannot expire a valid token or
/// revive an expired one.
fn now_s(peers: &Peers) -> u64 {
    peers.wall_time().0 / 1_000_000
}
