//! Membership changes: promotion and demotion of voters.
//!
//! The cluster log records the desired voters, and the leader of each group then reconfigures its own group. The change
//! is complete when all groups have reported the latest decision. A new decision may be made at any time, so an
//! operator can revert the promotion of a node that has failed. The leaders' side is in `node/voters.rs`.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::apply::require;
use super::{ClusterGroup, Decision, Refusal};
use crate::join::Genesis;
use crate::rules::Rule;
use crate::types::Kind;

/// The maximum number of voters, since each stores every record. Keep [`Refusal::TooManyVoters`]'s text in sync.
const MAX_VOTERS: usize = 9;

/// A node's voting status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Vote {
    /// The node was promoted, but may not be a voter in all groups yet.
    Gaining,
    /// The node is a voter in all groups.
    Held,
    /// The node was demoted, but may still be a voter in some groups.
    Losing,
    /// The node is no longer a voter in any group.
    Lost,
}

/// The current and former voters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Voters {
    /// The index of the entry that last changed a voting status, or zero for the initial configuration.
    pub index: LogIndex,
    /// Each node's voting status.
    pub votes: BTreeMap<NodeId, Vote>,
}

impl Voters {
    pub(super) fn new(genesis: &Genesis) -> Self {
        let founders = genesis.founders.iter().filter(|founder| founder.profile.kind == Kind::Voter);
        Self { index: LogIndex::ZERO, votes: founders.map(|founder| (founder.node, Vote::Held)).collect() }
    }

    /// Returns the node's voting status, or `None` if it has never been a voter.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Option<Vote> {
        self.votes.get(&node).copied()
    }

    /// Returns the voters of the target configuration, sorted.
    #[must_use]
    pub fn wanted(&self) -> Vec<NodeId> {
        self.with(&[Vote::Gaining, Vote::Held])
    }

    /// Returns the nodes that may be a voter in at least one group, sorted.
    #[must_use]
    pub fn counted(&self) -> Vec<NodeId> {
        self.with(&[Vote::Gaining, Vote::Held, Vote::Losing])
    }

    /// Returns whether a membership change is in progress.
    #[must_use]
    pub fn are_changing(&self) -> bool {
        self.votes.values().any(|vote| matches!(vote, Vote::Gaining | Vote::Losing))
    }

    /// Returns whether the other live voters still form a majority if `node` is demoted.
    ///
    /// Learners do not count, because a group removes a voter without waiting for them to catch up. Set `at_once` for a
    /// quarantined node, which stops immediately, possibly before the groups have removed it. The others must then form
    /// a majority of all current voters.
    #[must_use]
    pub fn can_spare(&self, node: NodeId, at_once: bool, is_up: impl Fn(NodeId) -> bool) -> bool {
        let others = self.with(&[Vote::Held]).into_iter().filter(|voter| *voter != node);
        let all = if at_once { self.counted().len() } else { others.clone().count() };
        others.filter(|voter| is_up(*voter)).count() > all / 2
    }

    /// Returns the nodes whose status is one of `votes`.
    pub fn with(&self, votes: &[Vote]) -> Vec<NodeId> {
        self.votes.iter().filter(|(_, vote)| votes.contains(vote)).map(|(node, _)| *node).collect()
    }
}

impl ClusterGroup {
    /// Sets the number of groups (numbered from 0) that must apply each membership change. The default is two: the
    /// cluster group and the data group. Must be the same on all replicas.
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
