//! Signed client requests.
//!
//! A client sends requests in bundles, with one signature for each bundle. A bundle may hold a single request; larger
//! bundles amortize the cost of the signature. The session layer detects duplicates by request number (the timestamps
//! of PBFT §4.1).

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::session;
use crate::crypto::{Hash256, Hasher256, Identity, Signature, SignatureCheck, Signer, Statement};
use crate::entry::{DurabilityClass, Proposal};
use crate::types::{ClientId, NodeId};

/// The maximum number of requests in a bundle.
pub const MAX_REQUESTS: usize = 4_096;

/// The statement tag of a bundle in the session domain.
const BUNDLE_TAG: u8 = 1;

/// Client ids from this value up denote nodes, which submit requests about the cluster itself.
const FIRST_NODE_CLIENT_ID: u64 = ClientId::NODES;

/// The client that requests membership changes (`epoch`). Its id is just below those of the nodes.
pub const OPERATOR: ClientId = ClientId::OPERATOR;

/// Returns the client id under which `node` submits requests.
#[must_use]
pub fn client_of(node: NodeId) -> ClientId {
    ClientId(FIRST_NODE_CLIENT_ID | u64::from(node.0))
}

/// Returns the identity whose key signs this client's requests.
#[must_use]
pub fn identity(client: ClientId) -> Identity {
    if let Some(offset) = client.0.checked_sub(FIRST_NODE_CLIENT_ID)
        && let Ok(node) = u32::try_from(offset)
    {
        return Identity::Node(NodeId(node));
    }
    Identity::Client(client)
}

/// Whether this client is a node.
#[must_use]
pub fn is_node(client: ClientId) -> bool {
    matches!(identity(client), Identity::Node(_))
}

/// The bytes that a request counts against size limits: its payload, and its tags after the first, which is stored
/// inline. A Byzantine client could otherwise send any amount of data as tags.
fn request_bytes(proposal: &Proposal) -> u64 {
    let further_tags = proposal.tags.len().saturating_sub(1);
    (proposal.payload.len() + further_tags * size_of::<u64>()) as u64
}

/// A batch of requests from one client, with a single signature.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "BundleWire", into = "BundleWire")]
pub struct Bundle {
    proposals: SmallVec<Proposal, 1>,
    signature: Signature,
    hash: Hash256,
}

/// The wire form of a bundle. The receiver recomputes the hash.
#[derive(Clone, Serialize, Deserialize)]
struct BundleWire {
    proposals: SmallVec<Proposal, 1>,
    signature: Signature,
}

impl From<BundleWire> for Bundle {
    fn from(BundleWire { proposals, signature }: BundleWire) -> Self {
        let hash = hash_proposals(&proposals);
        Self { proposals, signature, hash }
    }
}

impl From<Bundle> for BundleWire {
    fn from(Bundle { proposals, signature, .. }: Bundle) -> Self {
        Self { proposals, signature }
    }
}

/// Hashes the canonical encoding: fixed-width numbers, and a length before each variable-length field.
fn hash_proposals(proposals: &[Proposal]) -> Hash256 {
    let mut hasher = Hasher256::new();
    hasher.number(proposals.len() as u64);
    for proposal in proposals {
        let class = match proposal.class {
            DurabilityClass::Critical => 0,
            DurabilityClass::Relaxed => 1,
        };
        hasher.number(proposal.client.0).number(proposal.number.0).number(class);
        hasher.number(proposal.tags.len() as u64);
        for tag in &proposal.tags {
            hasher.number(*tag);
        }
        hasher.number(proposal.payload.len() as u64).update(&proposal.payload);
    }
    hasher.finish()
}

fn bundle_statement(cluster: u64, hash: &Hash256) -> Statement {
    Statement::new(&session(cluster), BUNDLE_TAG).hash(hash)
}

impl Bundle {
    /// Creates a bundle and signs it with the client's key.
    #[must_use]
    pub fn signed(cluster: u64, proposals: SmallVec<Proposal, 1>, client: &dyn Signer) -> Self {
        let hash = hash_proposals(&proposals);
        let signature = client.sign(&bundle_statement(cluster, &hash));
        Self { proposals, signature, hash }
    }

    /// The client that sent the requests, or `ClientId(0)` if the bundle is empty.
    #[must_use]
    pub fn client(&self) -> ClientId {
        self.proposals.first().map_or(ClientId(0), |proposal| proposal.client)
    }

    /// The requests, in the client's order.
    #[must_use]
    pub fn proposals(&self) -> &[Proposal] {
        &self.proposals
    }

    /// The hash of all requests. It does not cover the signature.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }

    /// The total size of the requests in bytes: their payloads, and each one's tags after the first.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.proposals.iter().map(request_bytes).sum()
    }

    /// Whether the bundle has 1 to `MAX_REQUESTS` requests, all from the same non-zero client id and with strictly
    /// increasing request numbers.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let are_in_order =
            |first: &Proposal, second: &Proposal| first.client == second.client && first.number < second.number;
        let has_valid_length = (1..=MAX_REQUESTS).contains(&self.proposals.len());
        has_valid_length && self.client() != ClientId(0) && self.proposals.is_sorted_by(are_in_order)
    }

    /// Returns the signature check that must pass before the bundle is trusted.
    #[must_use]
    pub fn claim(&self, cluster: u64) -> SignatureCheck {
        let by = identity(self.client());
        let statement = bundle_statement(cluster, &self.hash);
        SignatureCheck { by, statement, signature: self.signature }
    }
}
