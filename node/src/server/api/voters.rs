//! `POST /raft/members` and `GET /raft/backup` for Byzantine protocols.
//!
//! Replicas accept any valid membership change signed by the operator. Before submitting one, this node rejects changes
//! that would make the cluster unavailable, like etcd's strict reconfiguration check.

use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::crypto::Signature;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::quorum;
use quorumscope_core::replica::epoch::change;
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Api;
use super::admin::MembersResponse;
use super::body::{self, Response};
use super::problem::Problem;
use super::status::MemberLists;
use crate::net::peers::PeerInfo;
use crate::node::propose::ProposeError;
use crate::node::replica::Epoch;
use crate::node::replica::change::VoterChange;
use crate::setup::config::Role;

/// Polling interval while waiting for a membership change, and the number of polls between resubmissions.
const POLL: (Duration, u32) = (Duration::from_millis(10), 50);

/// The signature of `ca.key` on the membership change that ends `epoch`. `quorumscope admin` creates it.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OperatorSignature {
    #[schema(maximum = 18_446_744_073_709_551_615_u64)]
    epoch: u64,
    #[schema(maximum = 18_446_744_073_709_551_615_u64)]
    number: u64,
    #[schema(value_type = String, pattern = "^[0-9a-f]{128}$")]
    signature: Signature,
}

impl Api {
    pub(super) async fn change_voters(
        &self,
        requested: MembershipChange,
        operator: Option<OperatorSignature>,
    ) -> Result<Response, Problem> {
        let (config, node) = (&self.context.config, &self.context.node);
        let (kind, MembershipChange { add, promote, remove, observe, demote, .. }) = (config.cluster.kind(), requested);
        if !(promote.is_empty() && observe.is_empty() && demote.is_empty()) {
            let detail = format!("{kind} has only voters; use `add` and `remove`");
            return Err(Problem::conflict("unsupported", detail));
        }
        let Some(OperatorSignature { epoch, number, signature }) = operator else {
            let detail =
                format!("{kind} needs the operator's signature; use `admin add` or `admin remove` with ca.key");
            return Err(Problem::forbidden(detail));
        };
        let (change, mut now) = (VoterChange { add, remove, epoch, number }, self.as_voter().await?);
        if now.number() < epoch {
            return Err(Problem::unavailable("not-yet", "this replica has not reached that epoch; try again"));
        }
        let first = Membership::of(config.cluster.with_role(Role::Voter));
        // The membership of each epoch, oldest first.
        let history = |now: &Epoch| -> Vec<Membership> {
            [&first].into_iter().chain(now.proofs.iter().map(|proof| &proof.members)).cloned().collect()
        };
        let earlier = history(&now).into_iter().take(epoch as usize + 1).collect::<Vec<_>>();
        let next = change::validate(&change.request(), epoch, earlier.last().unwrap_or(&first));
        let next = next.map_err(|invalid| match invalid {
            change::InvalidChange::IsNoVoter(node) => rejected(format!("{node} is not a member")),
            invalid => rejected(invalid.to_string()),
        })?;
        if now.number() == epoch {
            check(&change, &earlier, &next, config.node.id, &self.context.peers.list())?;
        }
        let bundle = change.bundle(config.cluster.id, signature);
        let done = async {
            for poll in (0..).map(|poll: u32| poll % POLL.1) {
                if now.number() > epoch {
                    break;
                }
                if poll == 0 && !node.submit_change(bundle.clone()).await.ok_or_else(Problem::stopped)? {
                    let detail = "the change is not signed by this cluster's authority; use its ca.key";
                    return Err(Problem::forbidden(detail));
                }
                tokio::time::sleep(POLL.0).await;
                now = node.epoch().await.ok_or_else(Problem::stopped)?;
            }
            Ok(now)
        };
        let now = self.with_timeout(done).await??;
        // This check also passes for a retry of a change that has already completed.
        if history(&now).get(epoch as usize + 1) != Some(&next) {
            return Err(rejected(format!(
                "another membership change has ended epoch {epoch}; check the voters and try again"
            )));
        }
        let members = MemberLists::of(&next);
        Ok(body::json(&MembersResponse { members, index: None, epoch: Some(epoch + 1), pending: None }))
    }

    pub(super) async fn signed_backup(&self) -> Result<Bytes, Problem> {
        self.as_voter().await?;
        let unsigned = || Problem::unavailable("not-yet", "no quorum of the voters signed the state; try again");
        self.context.node.signed_backup().await?.ok_or_else(unsigned)
    }

    async fn as_voter(&self) -> Result<Epoch, Problem> {
        let now = self.context.node.epoch().await.ok_or_else(Problem::stopped)?;
        if now.members.is_voter(self.context.config.node.id) { Ok(now) } else { Err(ProposeError::NoVote.into()) }
    }
}

fn rejected(detail: String) -> Problem {
    Problem::conflict("refused", detail)
}

/// Rejects a membership change that reuses a removed ID or would leave the cluster unavailable. `earlier` holds the
/// membership of each epoch so far.
fn check(
    change: &VoterChange,
    earlier: &[Membership],
    next: &Membership,
    own: NodeId,
    peers: &[PeerInfo],
) -> Result<(), Problem> {
    let runs = |node: &NodeId| *node == own || peers.iter().any(|peer| peer.node == *node && peer.connected);
    if let Some(node) = change.add.iter().find(|node| earlier.iter().any(|members| members.is_voter(**node))) {
        return Err(rejected(format!(
            "{node} was permanently removed; create a node with a new id with `config add-node`"
        )));
    }
    let wait = |detail: String| Err(Problem::unavailable("not-yet", detail));
    if let Some(node) = change.add.iter().find(|node| !runs(node)) {
        return wait(format!("{node} is not connected; create it with `config add-node`, start it, and try again"));
    }
    // A live quorum is not enough: HotStuff never commits if one in every three leaders is dead.
    let mut absent = next.voters.iter().filter(|voter| !runs(voter));
    if let Some(node) = absent.nth(quorum::max_faulty(next.voters.len() as u32) as usize) {
        return wait(format!("the new voter set could not tolerate {node} being down; start or replace it first"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(nodes: &[u32]) -> Vec<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    /// Runs `check` on n1 with voters n1 to n4. n2, n3 and the new node n5 are up; n4 is down.
    fn run_check(add: &[u32], remove: &[u32]) -> Result<(), &'static str> {
        let peer = |node: u32| PeerInfo { node: NodeId(node), connected: node != 4, ..PeerInfo::default() };
        let change = VoterChange { add: ids(add), remove: ids(remove), epoch: 0, number: 1 };
        let first = Membership::of(ids(&[1, 2, 3, 4]));
        let next = change::validate(&change.request(), 0, &first).unwrap();
        check(&change, &[first], &next, NodeId(1), &[2, 3, 4, 5].map(peer)).map_err(|problem| problem.code())
    }

    /// A membership change must not leave more dead voters than the new membership tolerates.
    #[test]
    fn change_rejects_too_many_dead_voters() {
        assert_eq!([run_check(&[5], &[4]), run_check(&[5], &[]), run_check(&[], &[4])], [Ok(()); 3]);
        assert_eq!([run_check(&[], &[3]), run_check(&[6], &[4])], [Err("not-yet"); 2]);
    }
}
