//! Authorizes membership changes in a Byzantine cluster.
//!
//! Only the operator may change the voters. A token is not enough, because a Byzantine replica that receives one could
//! replay it. The operator signs each change with the cluster's CA key, which no node has. The signature covers the
//! cluster ID and the epoch, so it is valid only once. Every replica verifies it against `ca.crt`.

use std::sync::Arc;

use quorumscope_core::client::request::{Bundle, OPERATOR};
use quorumscope_core::crypto::{Ed25519Signer, Identity, Signature, Signer, Statement, Verifier as _};
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::replica::epoch;
use quorumscope_core::types::{NodeId, RequestNumber};

use super::Request;
use crate::node::event_loop::EventLoop;
use crate::node::handle::{Control, Handle};
use crate::node::protocols::NativeProtocol;
use crate::setup::keys::SecretKey;

/// A membership change for PBFT, `HotStuff` or the hybrid protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterChange {
    /// The nodes to add as voters.
    pub add: Vec<NodeId>,
    /// The voters to remove.
    pub remove: Vec<NodeId>,
    /// The current epoch, which this change ends. Reported as `epoch` by `/raft/status`.
    pub epoch: u64,
    /// A request number that must be unique within the epoch. Replicas order each number at most once.
    pub number: u64,
}

/// A `Signer` that returns a precomputed signature. Used to put the operator's signature into a bundle.
#[derive(Debug)]
struct PrecomputedSigner(Signature);

impl Signer for PrecomputedSigner {
    fn identity(&self) -> Identity {
        Identity::Client(OPERATOR)
    }

    fn sign(&self, _: &Statement) -> Signature {
        self.0
    }
}

impl VoterChange {
    /// Builds the signed request body for `POST /raft/members`. `authority` is the key in `ca.key`.
    #[must_use]
    pub fn signed(&self, cluster: u64, authority: &SecretKey) -> serde_json::Value {
        let operator = Ed25519Signer::new(Identity::Client(OPERATOR), authority.bytes());
        let signature = self.request().signed(cluster, RequestNumber(self.number), &operator).claim(cluster).signature;
        let names = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>();
        let operator = serde_json::json!({ "epoch": self.epoch, "number": self.number, "signature": signature });
        serde_json::json!({ "add": names(&self.add), "remove": names(&self.remove), "operator": operator })
    }

    pub(crate) fn request(&self) -> epoch::ChangeRequest {
        let change = MembershipChange { promote: self.add.clone(), remove: self.remove.clone(), ..Default::default() };
        epoch::ChangeRequest { epoch: self.epoch, change }
    }

    /// Builds the operator's bundle. Does not verify `signature`.
    pub(crate) fn bundle(&self, cluster: u64, signature: Signature) -> Arc<Bundle> {
        Arc::new(self.request().signed(cluster, RequestNumber(self.number), &PrecomputedSigner(signature)))
    }
}

impl Handle {
    /// Submits the operator's bundle to all voters. Returns whether its signature is valid, or
    /// `None` if the node is not running.
    pub(crate) async fn submit_change(&self, bundle: Arc<Bundle>) -> Option<bool> {
        self.call(|response| Control::Replica(Request::Change(bundle, response))).await
    }
}

impl<P: NativeProtocol> EventLoop<P> {
    /// Verifies the bundle first: the executor trusts local bundles, and peers would blame this
    /// node for an invalid one.
    pub(super) fn submit_change(&mut self, bundle: Arc<Bundle>) -> bool {
        let (Some(replica), Some((cluster, _))) = (&self.replica, &self.signer) else { return false };
        let holds = replica.keyring.members().verify(&[bundle.claim(*cluster)]).is_ok();
        if holds {
            self.send_to_voters(&bundle);
            self.executor.on_bundle(self.node, bundle);
        }
        holds
    }
}
