//! Which nodes vote?
//!
//! The log decides who should vote, and the leader of each group then changes that group's members. When all groups
//! have reported the latest decision, the change is over. A further decision may come at any time, so an operator can
//! take back the promotion of a node that has died. `node/voters.rs` has the leaders' part.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::apply::require;
use super::{ClusterGroup, Decision, Refusal};
use crate::join::Genesis;
use crate::rules::Rule;
use crate::types::Kind;

/// No promotion leads to more voters. Each one gets every record. [`Refusal::TooManyVoters`] quotes the number.
const MAX_VOTERS: usize = 9;

/// How far a node's vote has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Vote {
    /// It is promoted. Some groups may not count it yet.
    Gaining,
    /// All groups count it.
    Held,
    /// It is demoted. Some groups may still count it.
    Losing,
    /// No group counts it any more.
    Lost,
}

/// The nodes that vote or have voted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Voters {
    /// The entry that last changed a vote. It is zero while the founders vote.
    pub index: LogIndex,
    /// Each node's vote.
    pub votes: BTreeMap<NodeId, Vote>,
}

impl Voters {
    pub(super) fn new(genesis: &Genesis) -> Self {
        let founders = genesis.founders.iter().filter(|founder| founder.profile.kind == Kind::Voter);
        Self { index: LogIndex::ZERO, votes: founders.map(|founder| (founder.node, Vote::Held)).collect() }
    }

    /// A node's vote. `None` if it never had one.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Option<Vote> {
        self.votes.get(&node).copied()
    }

    /// The nodes that vote when the change is over, sorted.
    #[must_use]
    pub fn wanted(&self) -> Vec<NodeId> {
        self.with(&[Vote::Gaining, Vote::Held])
    }

    /// The nodes that some group may count, sorted.
    #[must_use]
    pub fn counted(&self) -> Vec<NodeId> {
        self.with(&[Vote::Gaining, Vote::Held, Vote::Losing])
    }

    /// Whether a group has yet to report the latest decision.
    #[must_use]
    pub fn are_changing(&self) -> bool {
        self.votes.values().any(|vote| matches!(vote, Vote::Gaining | Vote::Losing))
    }

    /// Whether the other voters that are up keep a majority if this node loses its vote.
    ///
    /// A group removes a voter before its learners have caught up, so they do not help. A node in quarantine ends its
    /// process `at_once`, perhaps before the groups have removed it. The others must then be a majority of all voters.
    #[must_use]
    pub fn can_spare(&self, node: NodeId, at_once: bool, is_up: impl Fn(NodeId) -> bool) -> bool {
        let others = self.with(&[Vote::Held]).into_iter().filter(|voter| *voter != node);
        let all = if at_once { self.counted().len() } else { others.clone().count() };
        others.filter(|voter| is_up(*voter)).count() > all / 2
    }

    /// The nodes whose vote is one of these.
    pub fn with(&self, votes: &[Vote]) -> Vec<NodeId> {
        self.votes.iter().filter(|(_, vote)| votes.contains(vote)).map(|(node, _)| *node).collect()
    }
}

impl ClusterGroup {
    /// Makes a change of the voters wait for this many groups, numbered from 0. By default it waits for the cluster
    /// group and the data group. All replicas need the same count.
    #[must_use]
    pub fn with_groups(self, groups: u8) -> Self {
        Self { groups, ..self }
    }

    pub(super) fn on_promote(&mut self, node: NodeId) -> Result<(), Refusal> {
        self.trust(node)?;
        let wanted = self.state.voters.wanted();
        if wanted.contains(&node) {
            return Ok(());
        }
        if !self.state.is_up(node) || self.state.roster.departure(node).is_some() {
            return Err(Refusal::CannotVote(node));
        }
        if wanted.len() >= MAX_VOTERS {
            return Err(Refusal::TooManyVoters);
        }
        self.state.knows.entry(node).or_insert(self.state.scheduler);
        self.become_vote(node, Vote::Gaining);
        Ok(())
    }

    pub(super) fn on_demote(&mut self, node: NodeId) -> Result<(), Refusal> {
        self.state.roster.members().get(&node).ok_or(Refusal::NotAMember(node))?;
        if self.state.voters.wanted().contains(&node) {
            self.keep_majority(node, false)?;
            self.become_vote(node, Vote::Losing);
        }
        Ok(())
    }

    pub(super) fn demote_for_quarantine(&mut self, node: NodeId) -> Result<(), Refusal> {
        if self.state.voters.counted().contains(&node) {
            self.keep_majority(node, true)?;
            self.become_vote(node, Vote::Losing);
        }
        Ok(())
    }

    pub(super) fn on_aligned(&mut self, node: NodeId, index: LogIndex, group: u8) -> Result<(), Refusal> {
        let voters = &self.state.voters;
        require(index == voters.index && voters.are_changing() && voters.wanted().contains(&node))?;
        require(group < self.groups && self.state.aligned.insert(group))?;
        if self.state.aligned.len() == usize::from(self.groups) {
            for node in self.state.voters.with(&[Vote::Gaining]) {
                self.become_vote(node, Vote::Held);
            }
            for node in self.state.voters.with(&[Vote::Losing]) {
                self.state.knows.remove(&node);
                self.become_vote(node, Vote::Lost);
            }
            self.upgrade();
        }
        Ok(())
    }

    fn keep_majority(&self, node: NodeId, at_once: bool) -> Result<(), Refusal> {
        let is_kept = self.state.voters.can_spare(node, at_once, |voter| self.state.is_up(voter));
        if is_kept || !self.rules.on(Rule::KeepMajority) { Ok(()) } else { Err(Refusal::NoMajority(node)) }
    }

    fn become_vote(&mut self, node: NodeId, vote: Vote) {
        if self.state.voters.votes.insert(node, vote) != Some(vote) {
            self.state.voters.index = self.state.index;
            self.state.aligned.clear();
            self.state.roster.set_kind(node, if vote == Vote::Lost { Kind::Observer } else { Kind::Voter });
            self.decisions.push(Decision::Vote(node, vote));
            self.review(node);
        }
    }
}
