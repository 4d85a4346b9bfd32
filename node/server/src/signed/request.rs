//! Signed requests, as a client sends them and as the log stores them.
//!
//! A log entry is a [`Request`] followed by a [`RequestProof`], both encoded with postcard. It therefore starts with an
//! ordinary [`Payload`], which log viewers can display.

use bytes::Bytes;
use quorumscope_core::crypto::{Hash256, Hasher256, PublicKey, Signature};
use quorumscope_core::machine::kv::{Action, ListRequest, MAX_REVISIONS, Operation, Revisions, Update};
use quorumscope_core::machine::session::{Payload, SIGNED_SESSION};
use quorumscope_core::types::{ClientId, RequestNumber, TimeDelta};
use quorumscope_node::setup::credential::Credential;
use quorumscope_node::setup::token::{Capability, Operation as Permission};
use serde::{Deserialize, Serialize};

use super::merkle::{self, MerkleTree};
use super::{MAX_RECEIPT_REQUESTS, Rejection, encode};
use crate::api::{MAX_KEY_BYTES, MAX_PAGE_KEYS, MAX_TTL_MS, MAX_VALUE_BYTES};

/// The maximum size of an encoded [`SignedBatch`].
pub const MAX_BATCH_BYTES: usize = 2 * MAX_VALUE_BYTES;

/// One request of a verifying client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// `OpenFor` the certificate's subject, `Close`, or a `Command` with an [`Operation::Update`] or
    /// [`Operation::Read`]. An update needs an open session, unless it is a one-off write. The command of a list is
    /// empty.
    pub payload: Payload,
    /// The result of [`Self::client_of`]. With it, a log viewer can replay the entry without decoding the rest.
    pub client: ClientId,
    /// Increases with each request under one `nonce`, so that no two requests have the same hash.
    pub number: RequestNumber,
    /// The keys to list, if the request is a list.
    pub list: Option<ListRequest>,
    /// A random value. Together with the client's key, it identifies the session.
    pub nonce: u128,
}

/// The body of `POST /bft/requests`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignedBatch {
    /// The client's [certificate](Credential::certificate).
    pub certificate: Bytes,
    /// 1 to [`MAX_RECEIPT_REQUESTS`] concurrent requests. A list must be alone, because its result is large.
    pub requests: Vec<Request>,
    /// The client's signature over the Merkle root of the [request hashes](Self::hashes).
    pub signature: Signature,
    /// The epoch up to which the client needs neither proofs nor keys, or `None` if it needs all. Not signed.
    pub known_epoch: Option<u64>,
}

/// The proof that a client has signed the request of a log entry.
#[derive(Serialize, Deserialize)]
pub(super) struct RequestProof<'a> {
    pub(super) certificate: &'a [u8],
    pub(super) signature: Signature,
    pub(super) path: Vec<Hash256>,
}

/// The bytes that a client signs. The cluster is named in the certificate, which `root` covers.
pub(super) fn signed_bytes(root: &Hash256) -> Vec<u8> {
    [&b"quorumscope requests 1\n"[..], &root.0].concat()
}

impl SignedBatch {
    /// Signs `requests` with one signature.
    #[must_use]
    pub fn new(credential: &Credential, requests: Vec<Request>, known_epoch: Option<u64>) -> Self {
        let certificate = credential.certificate.clone();
        let unsigned = Self { certificate, requests, signature: Signature([0; 64]), known_epoch };
        Self { signature: credential.key.sign(&signed_bytes(&unsigned.root())), ..unsigned }
    }

    /// Encodes the batch with postcard.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encode(self).into()
    }

    /// Decodes a batch without verifying it. Returns `None` if it is malformed or has an invalid number of requests.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (batch, trailing_bytes) = postcard::take_from_bytes::<Self>(bytes).ok()?;
        let has_list = batch.requests.iter().any(|request| request.list.is_some());
        let limit = if has_list { 1 } else { MAX_RECEIPT_REQUESTS };
        let is_valid = trailing_bytes.is_empty() && (1..=limit).contains(&batch.requests.len());
        if is_valid { Some(batch) } else { None }
    }

    /// The hash of each request, as receipts name it.
    #[must_use]
    pub fn hashes(&self) -> Vec<Hash256> {
        let certificate = Hash256::of(&self.certificate);
        self.requests.iter().map(|request| merkle::leaf_hash(&certificate, &encode(request))).collect()
    }

    pub(super) fn root(&self) -> Hash256 {
        MerkleTree::new(self.hashes()).root()
    }

    /// The payload of each request's log entry.
    pub(crate) fn entries(&self) -> Vec<Bytes> {
        let tree = MerkleTree::new(self.hashes());
        let mut entries = Vec::new();
        for (position, request) in self.requests.iter().enumerate() {
            let proof =
                RequestProof { certificate: &self.certificate, signature: self.signature, path: tree.path(position) };
            entries.push(Bytes::from(encode(&(request, proof))));
        }
        entries
    }
}

impl Request {
    /// The client ID under which `key` makes requests with this `nonce`.
    #[must_use]
    pub fn client_of(key: &PublicKey, nonce: u128) -> ClientId {
        let hash = Hasher256::new().update(&key.0).update(&nonce.to_le_bytes()).finish();
        let first_bytes: [u8; 8] = std::array::from_fn(|position| hash.0[position]);
        ClientId(u64::from_le_bytes(first_bytes) | SIGNED_SESSION)
    }

    /// The operation in the payload, if it has one.
    pub(crate) fn operation(&self) -> Option<Operation> {
        let Payload::Command { command, .. } = &self.payload else { return None };
        Operation::decode(command)
    }
}

impl Rejection {
    /// Checks an operation against the API's limits and the client's permissions.
    pub(crate) fn check_operation(operation: &Operation, capability: &Capability) -> Result<(), Self> {
        let key = operation.key();
        check_prefix(key)?;
        require(!key.is_empty(), Self::InvalidKey)?;
        let permission = match operation {
            Operation::Read { .. } => Permission::Get,
            Operation::Update(update) => check_update(update)?,
            Operation::Set { .. } | Operation::SetFor { .. } | Operation::Get { .. } | Operation::Delete { .. } => {
                return Err(Self::Malformed);
            }
        };
        require(capability.allows(permission, key), Self::Forbidden(permission))
    }

    /// Checks a list against the API's limits and the client's permissions.
    pub(crate) fn check_list(list: &ListRequest, capability: &Capability) -> Result<(), Self> {
        check_prefix(&list.prefix)?;
        check_prefix(list.after.as_deref().unwrap_or_default())?;
        require((1..=MAX_PAGE_KEYS).contains(&list.limit), Self::InvalidLimit)?;
        require(!capability.readable_prefixes(&list.prefix).is_empty(), Self::Forbidden(Permission::Get))
    }
}

/// Returns the permission that a valid update needs.
fn check_update(Update { action, condition, .. }: &Update) -> Result<Permission, Rejection> {
    for revisions in [&condition.one_of, &condition.none_of] {
        let has_too_many_revisions =
            matches!(revisions, Some(Revisions::These(listed)) if listed.len() > MAX_REVISIONS);
        require(!has_too_many_revisions, Rejection::Malformed)?;
    }

    let ttl = match action {
        Action::Delete => return Ok(Permission::Delete),
        Action::Set { value, .. } if value.len() > MAX_VALUE_BYTES => return Err(Rejection::ValueTooLarge),
        Action::Set { ttl, .. } => *ttl,
        Action::Renew { ttl } => Some(*ttl),
    };
    let ttl_range = TimeDelta::from_millis(1)..=TimeDelta::from_millis(MAX_TTL_MS);
    require(ttl.is_none_or(|ttl| ttl_range.contains(&ttl)), Rejection::InvalidTtl)?;
    Ok(Permission::Set)
}

fn check_prefix(prefix: &str) -> Result<(), Rejection> {
    require(prefix.len() <= MAX_KEY_BYTES, Rejection::KeyTooLarge)?;
    require(!prefix.starts_with('\0'), Rejection::InvalidKey)
}

fn require(condition: bool, rejection: Rejection) -> Result<(), Rejection> {
    if condition { Ok(()) } else { Err(rejection) }
}
