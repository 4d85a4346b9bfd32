//! Authorizes membership changes in a Byzantine cluster.
//!
//! Only the operator may change the voters. A token is not enough, because a Byzantine replica that receives one could
//! replay it. The operator signs each change with the cluster's CA key, which no node has. The signature covers the
//! cluster ID and the epoch, so it is valid only once. Every replica verifies it against `ca.crt`.
//!
//! Replicas accept any valid change with that signature. Before submitting one, a node rejects changes that would make
//! the cluster unavailable, like etcd's strict reconfiguration check.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::client::request::{Bundle, OPERATOR};
use quorumscope_core::crypto::{Ed25519Signer, Identity, Signature, Signer, Statement, Verifier as _};
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::replica::epoch;
use quorumscope_core::types::{NodeId, RequestNumber};

use super::{Epoch, Request};
use crate::net::peers::{PeerInfo, Peers};
use crate::runtime::admin::AdminError;
use crate::runtime::handle::{Control, Handle};
use crate::runtime::protocols::NativeProtocol;
use crate::runtime::replica::Replica;
use crate::setup::config::{InitialRole, ReplicaConfig};
use crate::setup::keys::SecretKey;

/// Polling interval while waiting for a membership change.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The number of polls after which a change is submitted again.
const POLLS_PER_SUBMISSION: u32 = 50;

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
    pub fn signed_request_body(&self, cluster: u64, authority: &SecretKey) -> serde_json::Value {
        let signature = self.sign(cluster, authority);
        let node_names = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>();
        let operator = serde_json::json!({ "epoch": self.epoch, "number": self.number, "signature": signature });
        serde_json::json!({ "add": node_names(&self.add), "remove": node_names(&self.remove), "operator": operator })
    }

    pub(crate) fn sign(&self, cluster: u64, authority: &SecretKey) -> Signature {
        let operator = Ed25519Signer::new(Identity::Client(OPERATOR), authority.bytes());
        self.request().signed(cluster, RequestNumber(self.number), &operator).claim(cluster).signature
    }

    pub fn request(&self) -> epoch::ChangeRequest {
        let change = MembershipChange { promote: self.add.clone(), remove: self.remove.clone(), ..Default::default() };
        epoch::ChangeRequest { epoch: self.epoch, change }
    }

    /// Builds the operator's bundle. Does not verify `signature`.
    pub fn bundle(&self, cluster: u64, signature: Signature) -> Arc<Bundle> {
        Arc::new(self.request().signed(cluster, RequestNumber(self.number), &PrecomputedSigner(signature)))
    }
}

impl Handle {
    /// Submits a signed change until its epoch has ended, and returns the new membership. The caller sets the timeout.
    pub async fn change_voters(
        &self,
        change: &VoterChange,
        signature: Signature,
        config: &ReplicaConfig,
        peers: &Peers,
    ) -> Result<Membership, AdminError> {
        let epoch = change.epoch;
        let mut current_epoch = self.epoch().await.ok_or(AdminError::Stopped)?;
        if !current_epoch.members.is_voter(config.node.id) {
            return Err(AdminError::NotAVoter);
        }
        if current_epoch.number() < epoch {
            return Err(AdminError::NotYet("this replica has not reached that epoch; try again".into()));
        }

        let initial_members = Membership::from_voters(config.cluster.with_role(InitialRole::Voter));
        let mut history = membership_history(&initial_members, &current_epoch);
        history.truncate(epoch as usize + 1);
        let next_members =
            epoch::change::validate(&change.request(), epoch, history.last().unwrap_or(&initial_members));
        let next_members = next_members.map_err(|invalid| match invalid {
            epoch::change::InvalidChange::IsNoVoter(node) => AdminError::Rejected(format!("{node} is not a member")),
            invalid => AdminError::Rejected(invalid.to_string()),
        })?;
        if current_epoch.number() == epoch {
            check_new_voters(change, &history, &peers.list())?;
            if let Some(node) = self.unavailable_voter(&change.request().change).await {
                return Err(AdminError::NotYet(format!(
                    "the new voter set could not tolerate {node} being down or behind; repair or replace it first"
                )));
            }
        }

        let bundle = change.bundle(config.cluster.id, signature);
        for poll_count in (0..POLLS_PER_SUBMISSION).cycle() {
            if current_epoch.number() > epoch {
                break;
            }
            if poll_count == 0 && !self.submit_change(bundle.clone()).await.ok_or(AdminError::Stopped)? {
                return Err(AdminError::InvalidSignature);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            current_epoch = self.epoch().await.ok_or(AdminError::Stopped)?;
        }

        // This check also passes for a retry of a change that has already completed.
        if membership_history(&initial_members, &current_epoch).get(epoch as usize + 1) != Some(&next_members) {
            return Err(AdminError::Rejected(format!(
                "another membership change has ended epoch {epoch}; check the voters and try again"
            )));
        }
        Ok(next_members)
    }

    /// Submits the operator's bundle to all voters. Returns whether its signature is valid, or
    /// `None` if the node is not running.
    pub async fn submit_change(&self, bundle: Arc<Bundle>) -> Option<bool> {
        self.call(|response| Control::Byzantine(Request::Change(bundle, response))).await
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Verifies the bundle first: the executor trusts local bundles, and peers would blame this
    /// node for an invalid one.
    pub(super) fn submit_change(&mut self, bundle: Arc<Bundle>) -> bool {
        let Some(byzantine) = &self.byzantine else { return false };
        let Some((cluster, _)) = &self.signer else { return false };
        let is_valid = byzantine.keyring.members().verify(&[bundle.claim(*cluster)]).is_ok();
        if is_valid {
            self.send_to_voters(&bundle);
            self.executor.on_bundle(self.node, bundle);
        }
        is_valid
    }
}

/// The membership of each epoch up to `current_epoch`, oldest first.
fn membership_history(initial_members: &Membership, current_epoch: &Epoch) -> Vec<Membership> {
    let mut history = vec![initial_members.clone()];
    history.extend(current_epoch.proofs.iter().map(|proof| proof.members.clone()));
    history
}

/// Rejects a new voter that reuses a removed ID or is not connected. `history` holds each epoch's membership.
fn check_new_voters(change: &VoterChange, history: &[Membership], peers: &[PeerInfo]) -> Result<(), AdminError> {
    let is_connected = |node: &NodeId| peers.iter().any(|peer| peer.node == *node && peer.connected);
    let was_ever_voter = |node: &NodeId| history.iter().any(|members| members.is_voter(*node));
    if let Some(node) = change.add.iter().find(|node| was_ever_voter(node)) {
        return Err(AdminError::Rejected(format!("{node} was permanently removed; create a node with a new id")));
    }
    if let Some(node) = change.add.iter().find(|node| !is_connected(node)) {
        return Err(AdminError::NotYet(format!("{node} is not connected; create it, start it, and try again")));
    }
    Ok(())
}

#[cfg(test)]
#[test]
fn new_voter_must_be_connected() {
    let peers = [PeerInfo { node: NodeId(5), connected: true, ..PeerInfo::default() }];
    let adding = |node| VoterChange { add: vec![NodeId(node)], remove: Vec::new(), epoch: 0, number: 1 };
    assert_eq!(check_new_voters(&adding(5), &[], &peers), Ok(()));
    assert!(matches!(check_new_voters(&adding(6), &[], &peers), Err(AdminError::NotYet(_))));
}
