//! Who may change the voters of a Byzantine cluster?
//!
//! Only the operator. A token is not enough, because a replica that receives one may lie, and could use it again. The
//! operator signs each change with the key of the cluster's authority, which no node has. The signature names the
//! cluster and the epoch, so it counts once. Every replica verifies it with `ca.crt`.

use std::sync::Arc;

use quorumscope_core::client::request::{Bundle, OPERATOR};
use quorumscope_core::crypto::{Ed25519Signer, Identity, Signature, Signer, Statement, Verifier as _};
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::replica::epoch;
use quorumscope_core::types::{NodeId, RequestNumber};

use super::Request;
use crate::node::event_loop::EventLoop;
use crate::node::handle::{Control, Handle};
use crate::node::protocols::Native;
use crate::setup::keys::SecretKey;

/// A change of the voters under PBFT, `HotStuff` or the hybrid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterChange {
    /// The nodes that get a vote.
    pub add: Vec<NodeId>,
    /// The voters that leave.
    pub remove: Vec<NodeId>,
    /// The epoch that it ends: `epoch` in `/raft/status`.
    pub epoch: u64,
    /// Differs from that of each earlier change in this epoch. Replicas order no number twice.
    pub number: u64,
}

/// Stands in for the operator's key, to put a received signature into a bundle.
#[derive(Debug)]
struct Received(Signature);

impl Signer for Received {
    fn identity(&self) -> Identity {
        Identity::Client(OPERATOR)
    }

    fn sign(&self, _: &Statement) -> Signature {
        self.0
    }
}

impl VoterChange {
    /// The body of `POST /raft/members` for this cluster. `authority` is the key in `ca.key`.
    #[must_use]
    pub fn signed(&self, cluster: u64, authority: &SecretKey) -> serde_json::Value {
        let operator = Ed25519Signer::new(Identity::Client(OPERATOR), authority.bytes());
        let signature = self.request().signed(cluster, RequestNumber(self.number), &operator).claim(cluster).signature;
        let names = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>();
        let operator = serde_json::json!({ "epoch": self.epoch, "number": self.number, "signature": signature });
        serde_json::json!({ "add": names(&self.add), "remove": names(&self.remove), "operator": operator })
    }

    pub(crate) fn request(&self) -> epoch::Request {
        let change = MembershipChange { promote: self.add.clone(), remove: self.remove.clone(), ..Default::default() };
        epoch::Request { epoch: self.epoch, change }
    }

    /// The operator's bundle, with a signature that is not verified yet.
    pub(crate) fn bundle(&self, cluster: u64, signature: Signature) -> Arc<Bundle> {
        Arc::new(self.request().signed(cluster, RequestNumber(self.number), &Received(signature)))
    }
}

impl Handle {
    /// Gives the operator's bundle to all voters. Returns whether its signature holds, or `None` if the node does not run.
    pub(crate) async fn submit_change(&self, bundle: Arc<Bundle>) -> Option<bool> {
        self.ask(|answer| Control::Replica(Request::Change(bundle, answer))).await
    }
}

impl<P: Native> EventLoop<P> {
    /// The executor does not verify its own node's bundles, and peers would count a bad one against this node.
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
