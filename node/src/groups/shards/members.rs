//! Changes of a sharded cluster's nodes. `shard::members` decides each step, and this file passes them to the groups.

use quorumscope_core::membership::{InvalidChange, Membership, MembershipChange};
use quorumscope_core::protocol::{Input, Role};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_federation::shard::members::{can_spare, next_changes, settled};
use quorumscope_federation::shard::{Group, GroupId};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::event_loop::Control;
use super::{Failed, Handle, number};
use crate::groups::{self, Groups};

/// The members of the global group, as its leader of this term sends them.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Wanted {
    term: Term,
    nodes: Vec<NodeId>,
}

/// An operator's request. Each node that joins gets a vote.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub add: Vec<NodeId>,
    /// Nodes that have been added. The request only waits for their votes.
    pub promote: Vec<NodeId>,
    pub remove: Vec<NodeId>,
}

/// How far a change has come, in the replicas of the global group's leader.
#[derive(Debug)]
pub(crate) enum Progress {
    /// The global group has not committed it.
    Asked,
    /// It goes on by itself.
    Decided {
        /// An index of the global group at which it is committed.
        index: LogIndex,
        /// The members of the global group.
        members: Membership,
        /// The groups that have not ended it.
        pending: Vec<GroupId>,
    },
}

/// Why a change is not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    NotLeader(Option<NodeId>),
    Invalid(InvalidChange),
    NotConnected(NodeId),
    /// The node was removed, and this group still has it.
    Leaving(NodeId, GroupId),
    /// This group would lose its majority.
    NoMajority(GroupId),
}

impl Handle {
    /// Begins a change unless it has begun. The caller repeats it to learn the progress.
    pub(crate) async fn change(&self, change: Change) -> Result<Result<Progress, Refused>, Failed> {
        let (caller, answer) = oneshot::channel();
        self.control.send(Control::Members(change, caller)).await.map_err(|_| Failed::Stopped)?;
        answer.await.map_err(|_| Failed::Stopped)
    }
}

/// The replicas of all groups but the local one. The global group comes first.
fn replicas(groups: &Groups<Group>) -> impl Iterator<Item = (GroupId, &Raft)> {
    let named = |id: groups::GroupId| {
        u16::try_from(id.0).ok().map(|it| if it == 0 { GroupId::Global } else { GroupId::Shard(it) })
    };
    groups.iter().filter_map(move |(id, group)| Some((named(id)?, group.raft())))
}

/// This node, and the nodes to which it has a link.
fn reached(groups: &Groups<Group>) -> Vec<NodeId> {
    groups.peers().list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node).chain([groups.node]).collect()
}

pub(super) fn change(groups: &mut Groups<Group>, asked: &Change) -> Result<Progress, Refused> {
    let (_, global) = replicas(groups).next().ok_or(Refused::NotLeader(None))?;
    if global.role() != Role::Leader {
        return Err(Refused::NotLeader(global.leader()));
    }
    let (members, reached) = (global.membership(), reached(groups));
    check(groups, members, asked, &reached)?;
    let change = MembershipChange {
        add: asked.add.iter().copied().filter(|node| !members.contains(*node)).collect(),
        remove: asked.remove.iter().copied().filter(|node| members.contains(*node)).collect(),
        ..MembershipChange::default()
    };
    if change == MembershipChange::default() {
        let is_done = |members: &Membership| {
            asked.add.iter().chain(&asked.promote).all(|node| members.is_voter(*node))
                && !asked.remove.iter().any(|node| members.contains(*node))
        };
        let pending = replicas(groups).filter(|(_, raft)| !settled(raft).is_some_and(is_done)).map(|(id, _)| id);
        let (index, members, pending) = (global.commit_index(), members.clone(), pending.collect());
        return Ok(if settled(global).is_some() {
            Progress::Decided { index, members, pending }
        } else {
            Progress::Asked
        });
    }
    members.after(&change).map_err(Refused::Invalid)?;
    for (id, raft) in replicas(groups) {
        if let Some(node) = change.add.iter().find(|node| raft.membership().contains(**node)) {
            return Err(Refused::Leaving(*node, id));
        }
        if !change.remove.is_empty() && !can_spare(raft.membership(), &change.remove, |node| reached.contains(&node)) {
            return Err(Refused::NoMajority(id));
        }
    }
    groups.submit(number(GroupId::Global), Input::Reconfigure(Box::new(change)));
    Ok(Progress::Asked)
}

/// A repeated removal succeeds, so only a node that this cluster cannot have had is refused.
fn check(groups: &Groups<Group>, members: &Membership, asked: &Change, reached: &[NodeId]) -> Result<(), Refused> {
    let all = replicas(groups).flat_map(|(_, raft)| raft.membership().members());
    let last = all.chain(groups.peers().list().into_iter().map(|peer| peer.node)).max();
    let joins = |node: &NodeId| asked.add.contains(node) || asked.promote.contains(node);
    if let Some(node) = asked.remove.iter().find(|node| Some(**node) > last || joins(node)) {
        Err(Refused::Invalid(InvalidChange::IsNoMember(*node)))
    } else if let Some(node) = asked.promote.iter().find(|node| !members.contains(**node)) {
        Err(Refused::Invalid(InvalidChange::IsNoLearner(*node)))
    } else if let Some(node) = asked.add.iter().find(|node| !reached.contains(node)) {
        Err(Refused::NotConnected(*node))
    } else if asked.add.is_empty() && asked.promote.is_empty() && asked.remove.is_empty() {
        Err(Refused::Invalid(InvalidChange::Nothing))
    } else {
        Ok(())
    }
}

/// The message for all nodes, with its receivers, if this node leads the global group and a group has other members.
///
/// It goes to removed nodes too, because one of them may still lead a group.
pub(super) fn wanted(groups: &Groups<Group>) -> Option<(Wanted, Vec<NodeId>)> {
    let (_, global) = replicas(groups).next().filter(|(_, raft)| raft.role() == Role::Leader)?;
    let nodes: Vec<_> = global.membership().members().collect();
    let differs = |raft: &Raft| raft.membership().voters != nodes || !raft.membership().learners.is_empty();
    let is_due = replicas(groups).any(|(_, raft)| differs(raft)) && settled(global).is_some();
    is_due.then(|| (Wanted { term: global.current_term(), nodes }, reached(groups)))
}

/// Takes the next step in each group that this node leads. The word of a deposed leader does not count.
pub(super) fn follow(groups: &mut Groups<Group>, wanted: &Wanted) {
    if replicas(groups).next().is_none_or(|(_, global)| wanted.term < global.current_term()) {
        return;
    }
    let reached = reached(groups);
    let led = replicas(groups).filter(|(_, raft)| raft.role() == Role::Leader);
    let next = |raft: &Raft| next_changes(raft.membership(), &wanted.nodes, |node| reached.contains(&node));
    for (id, changes) in led.map(|(id, raft)| (id, next(raft))).collect::<Vec<_>>() {
        for change in changes {
            groups.submit(number(id), Input::Reconfigure(Box::new(change)));
        }
    }
}
