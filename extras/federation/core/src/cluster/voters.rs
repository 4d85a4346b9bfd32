//! Membership changes: promotion and demotion of voters.
//!
//! The cluster log records the desired voters, and the leader of each group then reconfigures its own group. The change
//! is complete when all groups have reported the latest decision. A new decision may be made at any time, so an
//! operator can revert the promotion of a node that has failed. The leaders' side is in `node/voters.rs`.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::apply::require;
use super::{ClusterGroup, ClusterRejection, Decision};
use crate::join::Genesis;
use crate::rules::Rule;
use crate::types::NodeKind;

/// The maximum number of voters, since each stores every record. Keep [`ClusterRejection::TooManyVoters`]'s text in
/// sync.
const MAX_VOTERS: usize = 9;

/// A node's voting status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum VoterStatus {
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
    pub votes: BTreeMap<NodeId, VoterStatus>,
}

impl Voters {
    pub(super) fn new(genesis: &Genesis) -> Self {
        let founders = genesis.founders.iter().filter(|founder| founder.profile.kind == NodeKind::Voter);
        Self { index: LogIndex::ZERO, votes: founders.map(|founder| (founder.node, VoterStatus::Held)).collect() }
    }

    /// Returns the node's voting status, or `None` if it has never been a voter.
    #[must_use]
    pub fn status_of(&self, node: NodeId) -> Option<VoterStatus> {
        self.votes.get(&node).copied()
    }

    /// Returns the voters of the target configuration, sorted.
    #[must_use]
    pub fn target_voters(&self) -> Vec<NodeId> {
        self.nodes_with_status(&[VoterStatus::Gaining, VoterStatus::Held])
    }

    /// Returns the nodes that may be a voter in at least one group, sorted.
    #[must_use]
    pub fn possible_voters(&self) -> Vec<NodeId> {
        self.nodes_with_status(&[VoterStatus::Gaining, VoterStatus::Held, VoterStatus::Losing])
    }

    /// Returns whether a membership change is in progress.
    #[must_use]
    pub fn are_changing(&self) -> bool {
        self.votes.values().any(|status| matches!(status, VoterStatus::Gaining | VoterStatus::Losing))
    }

    /// Returns whether the other live voters still form a majority if `node` is demoted.
    ///
    /// Learners do not count, because a group removes a voter without waiting for them to catch up. Set
    /// `stops_immediately` for a quarantined node, which stops immediately, possibly before the groups have removed it.
    /// The others must then form a majority of all current voters.
    #[must_use]
    pub fn keeps_majority_without(
        &self,
        node: NodeId,
        stops_immediately: bool,
        is_up: impl Fn(NodeId) -> bool,
    ) -> bool {
        let mut other_voters = self.nodes_with_status(&[VoterStatus::Held]);
        other_voters.retain(|voter| *voter != node);
        let voter_count = if stops_immediately { self.possible_voters().len() } else { other_voters.len() };
        let live_count = other_voters.iter().filter(|voter| is_up(**voter)).count();
        live_count > voter_count / 2
    }

    /// Returns the nodes whose status is one of `statuses`.
    pub fn nodes_with_status(&self, statuses: &[VoterStatus]) -> Vec<NodeId> {
        self.votes.iter().filter(|(_, status)| statuses.contains(status)).map(|(node, _)| *node).collect()
    }
}

impl ClusterGroup {
    /// Sets the number of groups (numbered from 0) that must apply each membership change. The default is two: the
    /// cluster group and the data group. Must be the same on all replicas.
    #[must_use]
    pub fn with_group_count(self, group_count: u8) -> Self {
        Self { group_count, ..self }
    }

    pub(super) fn on_promote(&mut self, node: NodeId) -> Result<(), ClusterRejection> {
        self.check_trusted(node)?;
        let target_voters = self.state.voters.target_voters();
        if target_voters.contains(&node) {
            return Ok(());
        }
        if !self.state.is_up(node) || self.state.roster.departure(node).is_some() {
            return Err(ClusterRejection::CannotVote(node));
        }
        if target_voters.len() >= MAX_VOTERS {
            return Err(ClusterRejection::TooManyVoters);
        }
        self.state.knows.entry(node).or_insert(self.state.scheduler);
        self.set_voter_status(node, VoterStatus::Gaining);
        Ok(())
    }

    pub(super) fn on_demote(&mut self, node: NodeId) -> Result<(), ClusterRejection> {
        if !self.state.roster.members().contains_key(&node) {
            return Err(ClusterRejection::NotAMember(node));
        }
        if self.state.voters.target_voters().contains(&node) {
            self.check_majority(node, false)?;
            self.set_voter_status(node, VoterStatus::Losing);
        }
        Ok(())
    }

    pub(super) fn demote_for_quarantine(&mut self, node: NodeId) -> Result<(), ClusterRejection> {
        if self.state.voters.possible_voters().contains(&node) {
            self.check_majority(node, true)?;
            self.set_voter_status(node, VoterStatus::Losing);
        }
        Ok(())
    }

    pub(super) fn on_membership_applied(
        &mut self,
        node: NodeId,
        index: LogIndex,
        group: u8,
    ) -> Result<(), ClusterRejection> {
        let voters = &self.state.voters;
        require(index == voters.index && voters.are_changing() && voters.target_voters().contains(&node))?;
        require(group < self.group_count)?;
        let is_first_report = self.state.aligned.insert(group);
        require(is_first_report)?;

        if self.state.aligned.len() == usize::from(self.group_count) {
            for node in self.state.voters.nodes_with_status(&[VoterStatus::Gaining]) {
                self.set_voter_status(node, VoterStatus::Held);
            }
            for node in self.state.voters.nodes_with_status(&[VoterStatus::Losing]) {
                self.state.knows.remove(&node);
                self.set_voter_status(node, VoterStatus::Lost);
            }
            self.upgrade_scheduler();
        }
        Ok(())
    }

    fn check_majority(&self, node: NodeId, stops_immediately: bool) -> Result<(), ClusterRejection> {
        let keeps_majority =
            self.state.voters.keeps_majority_without(node, stops_immediately, |voter| self.state.is_up(voter));
        if !keeps_majority && self.rules.on(Rule::KeepMajority) {
            return Err(ClusterRejection::NoMajority(node));
        }
        Ok(())
    }

    fn set_voter_status(&mut self, node: NodeId, status: VoterStatus) {
        let old_status = self.state.voters.votes.insert(node, status);
        if old_status == Some(status) {
            return;
        }
        self.state.voters.index = self.state.index;
        self.state.aligned.clear();
        let kind = if status == VoterStatus::Lost { NodeKind::Observer } else { NodeKind::Voter };
        self.state.roster.set_kind(node, kind);
        self.decisions.push(Decision::Vote(node, status));
        self.refresh_node(node);
    }
}
