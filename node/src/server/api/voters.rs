//! `POST /raft/members` and `GET /raft/backup` under a Byzantine protocol.
//!
//! The replicas accept every valid change that the operator has signed. This node first refuses those that would stop
//! the cluster, as etcd's strict reconfiguration check does.

use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::crypto::Signature;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::quorum::Byzantine;
use quorumscope_core::replica::epoch::change;
use quorumscope_core::types::NodeId;
use serde::Deserialize;

use super::body::{self, Response};
use super::problem::Problem;
use super::{Api, status};
use crate::net::peers::PeerInfo;
use crate::node::replica::Epoch;
use crate::node::replica::change::VoterChange;
use crate::setup::config::Role;

/// How often a handler looks whether its change is complete. It submits the change again at each 50th look.
const POLL: (Duration, u32) = (Duration::from_millis(10), 50);

/// The operator's signature over a change.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Operator {
    epoch: u64,
    number: u64,
    signature: Signature,
}

impl Api {
    pub(super) async fn change_voters(
        &self,
        asked: MembershipChange,
        operator: Option<Operator>,
    ) -> Result<Response, Problem> {
        let (config, node) = (&self.context.config, &self.context.node);
        let (sort, MembershipChange { add, promote, remove, observe, demote, .. }) = (config.cluster.sort(), asked);
        if !(promote.is_empty() && observe.is_empty() && demote.is_empty()) {
            let detail = format!("{sort} has only voters; use `add` and `remove`");
            return Err(Problem::conflict("unsupported", detail));
        }
        let Some(Operator { epoch, number, signature }) = operator else {
            let detail =
                format!("{sort} needs the operator's signature; use `admin add` or `admin remove` with ca.key");
            return Err(Problem::forbidden(detail));
        };
        let (change, mut now) = (VoterChange { add, remove, epoch, number }, self.as_voter().await?);
        if now.number() < epoch {
            return Err(Problem::unavailable("not-yet", "this replica has not reached that epoch; try again"));
        }
        let first = Membership::of(config.cluster.with_role(Role::Voter));
        // The members of each epoch, in order.
        let history = |now: &Epoch| -> Vec<Membership> {
            [&first].into_iter().chain(now.proofs.iter().map(|proof| &proof.members)).cloned().collect()
        };
        let earlier = history(&now).into_iter().take(epoch as usize + 1).collect::<Vec<_>>();
        let next = change::judge(&change.request(), epoch, earlier.last().unwrap_or(&first));
        let next = next.map_err(|invalid| match invalid {
            change::InvalidChange::IsNoVoter(node) => refused(format!("{node} is not a member")),
            invalid => refused(invalid.to_string()),
        })?;
        if now.number() == epoch {
            check(&change, &earlier, &next, config.node.id, &self.context.peers.list())?;
        }
        let bundle = change.bundle(config.cluster.id, signature);
        let done = async {
            for look in (0..).map(|look: u32| look % POLL.1) {
                if now.number() > epoch {
                    break;
                }
                if look == 0 && !node.submit_change(bundle.clone()).await.ok_or_else(Problem::stopped)? {
                    let detail = "the change is not signed by this cluster's authority; use its ca.key";
                    return Err(Problem::forbidden(detail));
                }
                tokio::time::sleep(POLL.0).await;
                now = node.epoch().await.ok_or_else(Problem::stopped)?;
            }
            Ok(now)
        };
        let now = self.in_time(done).await??;
        // A repeated request finds its own change here.
        if history(&now).get(epoch as usize + 1) != Some(&next) {
            return Err(refused(format!("another change has ended epoch {epoch}; look at the voters, and ask again")));
        }
        let mut answer = status::members(&next);
        answer["epoch"] = (epoch + 1).into();
        Ok(body::json(&answer))
    }

    pub(super) async fn signed_backup(&self) -> Result<Bytes, Problem> {
        upgraded(&self.as_voter().await?.members, &self.context.peers.list())?;
        let unsigned = || Problem::unavailable("not-yet", "no quorum of the voters signed the state; try again");
        self.context.node.signed_backup().await?.ok_or_else(unsigned)
    }

    async fn as_voter(&self) -> Result<Epoch, Problem> {
        let now = self.context.node.epoch().await.ok_or_else(Problem::stopped)?;
        let outside = || Problem::unavailable("no-leader", "this replica has no vote; ask another one");
        now.members.is_voter(self.context.config.node.id).then_some(now).ok_or_else(outside)
    }
}

fn refused(detail: String) -> Problem {
    Problem::conflict("refused", detail)
}

/// An older release signs no backup, and would take the operator's request for a forgery.
fn upgraded(members: &Membership, peers: &[PeerInfo]) -> Result<(), Problem> {
    let older = peers.iter().find(|peer| members.is_voter(peer.node) && peer.connected && !peer.knows_operator);
    older.map_or(Ok(()), |peer| Err(refused(format!("{} runs an older release; upgrade it first", peer.node))))
}

/// `earlier` holds the members of each epoch so far.
fn check(
    change: &VoterChange,
    earlier: &[Membership],
    next: &Membership,
    own: NodeId,
    peers: &[PeerInfo],
) -> Result<(), Problem> {
    let runs = |node: &NodeId| *node == own || peers.iter().any(|peer| peer.node == *node && peer.connected);
    if let Some(node) = change.add.iter().find(|node| earlier.iter().any(|members| members.is_voter(**node))) {
        return Err(refused(format!("{node} was removed for good; make a node with a new id with `keys add`")));
    }
    upgraded(next, peers)?;
    let wait = |detail: String| Err(Problem::unavailable("not-yet", detail));
    if let Some(node) = change.add.iter().find(|node| !runs(node)) {
        return wait(format!("{node} is not connected; make it with `keys add`, start it, and try again"));
    }
    if !Byzantine::of(&next.voters, false).is_quorum(next.voters.iter().copied().filter(runs)) {
        return wait("the running nodes would be no quorum after this change; replace a dead voter first".into());
    }
    Ok(())
}
