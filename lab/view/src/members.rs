//! The cluster membership at the cursor.
//!
//! A node uses a configuration as soon as it is in its log (Raft paper §6), so nodes can briefly disagree. The web UI
//! shows the leader's configuration.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Role;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_lab::check::property;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::{Liveness, NodeView, Violation};

use crate::View;
use crate::view_model::{self, RoleDisplay};

/// A node's membership status in a configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberStatus {
    /// A voter. In a joint configuration, a voter in both halves.
    #[default]
    Voter,
    /// A voter in only the incoming half of a joint configuration.
    Joining,
    /// A voter in only the outgoing half of a joint configuration.
    Leaving,
    /// Replicates the log but does not vote yet.
    Learner,
    /// Receives committed entries and never votes.
    Observer,
    /// Receives the committed entries of the key ranges that it subscribes to.
    Edge,
    /// Not a member of the cluster.
    Spare,
    /// In protocols with epochs: a standby node that may become a voter.
    Standby,
    /// In protocols with epochs: a former voter.
    Retired,
}

/// The mechanism for membership changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeMechanism {
    /// The leader appends a configuration: learners, observers, voters (Raft paper §6).
    ByLog,
    /// The operator's request ends an epoch and names the next voters.
    ByEpochs,
}

impl MemberStatus {
    /// The membership status of `node` in `members`.
    #[must_use]
    pub fn in_configuration(node: NodeId, members: &Membership) -> Self {
        match (members.voters.contains(&node), members.outgoing.contains(&node)) {
            (true, false) if members.is_joint() => Self::Joining,
            (true, _) => Self::Voter,
            (false, true) => Self::Leaving,
            (false, false) if members.learners.contains(&node) => Self::Learner,
            (false, false) if members.is_observer(node) => Self::Observer,
            (false, false) if members.edge(node).is_some() => Self::Edge,
            (false, false) => Self::Spare,
        }
    }
}

impl View {
    /// The run's protocol. Defaults to Raft if the stream does not name a known one.
    #[must_use]
    pub fn protocol_name(&self) -> ProtocolName {
        ProtocolName::named(&self.protocol).unwrap_or(ProtocolName::Raft)
    }

    /// The display data for a node's role.
    #[must_use]
    pub fn role_display(&self, node: &NodeView) -> RoleDisplay {
        let role = node.status.role;
        let display = view_model::role_display(self.protocol_name(), node.liveness, role);
        if node.liveness == Liveness::Up && self.is_abstaining(node) {
            return RoleDisplay::with_new_disk();
        }
        if role != Role::Leader || node.liveness != Liveness::Up {
            return display;
        }
        let presentation = self.presentation();
        let label = if self.is_leader(node) {
            (presentation.ineffective_leader_label)(node)
        } else {
            Some(presentation.old_leader_label)
        };
        match label {
            Some(label) => RoleDisplay::without_followers(label),
            None => display,
        }
    }

    /// Whether a node abstains from voting because it lost its disk. In Raft this depends on a rule that can be
    /// disabled.
    #[must_use]
    pub fn is_abstaining(&self, node: &NodeView) -> bool {
        node.new_disk && (self.is_bft() || node.status.role == Role::Learner)
    }

    /// The protocol's name for one leader's period: a term or a view.
    #[must_use]
    pub fn term_noun(&self) -> &'static str {
        self.presentation().term_noun
    }

    /// The properties that are checked after every event of a simulated run.
    #[must_use]
    pub fn checked_properties(&self) -> &'static [&'static str] {
        property::checked_in(self.protocol_name())
    }

    /// The violation that the picture and its caption name: the first disagreement between nodes, or else the first
    /// violation of a property from the Raft paper, or else the first violation.
    #[must_use]
    pub fn main_violation(&self) -> Option<&Violation> {
        const DISAGREEMENTS: &[&str] = &[property::AGREEMENT, property::STATE_MACHINE_SAFETY];
        const RAFT_PROPERTIES: &[&str] =
            &[property::ELECTION_SAFETY, property::LEADER_COMPLETENESS, property::LOG_MATCHING];
        let first_of = |properties: &[&str]| {
            self.violations.iter().find(|violation| properties.contains(&violation.property.as_str()))
        };
        first_of(DISAGREEMENTS).or(first_of(RAFT_PROPERTIES)).or(self.violations.first())
    }

    /// The run's mechanism for membership changes.
    #[must_use]
    pub fn change_mechanism(&self) -> ChangeMechanism {
        if self.protocol_name().has_epochs() { ChangeMechanism::ByEpochs } else { ChangeMechanism::ByLog }
    }

    /// The epoch of a term. Each epoch certificate names the last term of the epoch that it ends.
    #[must_use]
    pub fn epoch_of(&self, term: Term) -> u64 {
        let honest_nodes = self.nodes.values().filter(|node| !node.is_byzantine);
        let proofs = honest_nodes.map(NodeView::epoch_proofs).max_by_key(|proofs| proofs.len()).unwrap_or_default();
        proofs.iter().filter(|proof| proof.checkpoint.term.instance() < term.instance()).count() as u64
    }

    /// A node's membership status in the current configuration.
    #[must_use]
    pub fn member_status(&self, id: NodeId) -> MemberStatus {
        self.member_status_in(id, &self.members())
    }

    /// Like `member_status`, with a given configuration.
    #[must_use]
    pub fn member_status_in(&self, id: NodeId, members: &Membership) -> MemberStatus {
        let status = MemberStatus::in_configuration(id, members);
        match self.change_mechanism() {
            ChangeMechanism::ByEpochs if status == MemberStatus::Spare => {
                // A node that never voted stores nothing.
                let has_data = |node: &NodeView| node.last_index() > LogIndex::ZERO || node.snapshot.is_some();
                if self.nodes.get(&id).is_some_and(has_data) { MemberStatus::Retired } else { MemberStatus::Standby }
            }
            ChangeMechanism::ByLog | ChangeMechanism::ByEpochs => status,
        }
    }

    /// Whether the protocol tolerates Byzantine nodes, and so uses signatures and Byzantine quorums.
    #[must_use]
    pub fn is_bft(&self) -> bool {
        self.protocol_name().is_bft()
    }

    /// Whether a node is the leader at the cursor, rather than merely believing that it is.
    ///
    /// In Byzantine protocols, a view ends once so many voters have moved to a later one that no quorum remains. Its
    /// leader may not know this if it has restarted or is Byzantine. A deposed Raft leader counts as leader until it
    /// sees a higher term.
    #[must_use]
    pub fn is_leader(&self, node: &NodeView) -> bool {
        let is_running = matches!(node.liveness, Liveness::Up | Liveness::Paused);
        is_running && node.status.role == Role::Leader && !self.is_view_abandoned(node.status.term)
    }

    /// Whether so many voters have left a view that no quorum remains in it.
    fn is_view_abandoned(&self, term: Term) -> bool {
        if !self.is_bft() {
            return false;
        }
        let quorum = ByzantineQuorum::new(&self.voters, false);
        let has_left = |voter: &&NodeId| self.nodes.get(*voter).is_some_and(|node| node.status.term > term);
        let remaining_voters = quorum.voters().len() - quorum.voters().iter().filter(has_left).count();
        remaining_voters < quorum.needed() as usize
    }

    /// The live leader of the highest term.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        let is_live_leader = |node: &NodeView| node.liveness == Liveness::Up && self.is_leader(node);
        let leaders = self.nodes.iter().filter(|(_, node)| is_live_leader(node));
        leaders.max_by_key(|(_, node)| node.status.term).map(|(id, _)| *id)
    }

    /// The configuration that a node uses.
    #[must_use]
    pub fn members_at(&self, node: &NodeView) -> Membership {
        (self.presentation().members_at)(self, node)
    }

    /// The latest configuration in a node's log, or else the one in its snapshot, or else the initial one.
    pub(crate) fn members_in_log(&self, node: &NodeView) -> Membership {
        let configurations = node.log.iter().rev().filter(|entry| entry.kind == EntryKind::Configuration);
        for entry in configurations {
            if let Some(members) = Membership::decode(&entry.payload) {
                return members;
            }
        }
        if let Some(snapshot) = &node.snapshot {
            return snapshot.membership.clone();
        }
        // If the stream names no voters, all nodes vote.
        let voters = if self.voters.is_empty() { self.nodes.keys().copied().collect() } else { self.voters.clone() };
        Membership { voters, ..Membership::default() }
    }

    /// The leader's active configuration; without a leader, that of the node with the most up-to-date log.
    #[must_use]
    pub fn members(&self) -> Membership {
        let leader = self.leader().and_then(|leader| self.nodes.get(&leader));
        let most_up_to_date_node =
            || self.nodes.values().max_by_key(|node| (node.term_at(node.last_index()), node.last_index()));
        leader.or_else(most_up_to_date_node).map(|node| self.members_at(node)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::types::Time;
    use quorumscope_lab::scenario::{Run, Scenario};

    const MEMBERS: &str = include_str!("../../../scenarios/members.toml");

    fn view_at(milliseconds: u64) -> View {
        let scenario = Scenario::from_toml(MEMBERS).expect("it is a scenario");
        let mut run = Run::new(&scenario).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        View::of(run.simulation())
    }

    fn member_statuses(view: &View) -> Vec<MemberStatus> {
        let members = view.members();
        view.nodes.keys().map(|node| MemberStatus::in_configuration(*node, &members)).collect()
    }

    #[test]
    fn spare_nodes_become_learners_and_then_voters() {
        use MemberStatus::{Learner, Spare, Voter};
        assert_eq!(member_statuses(&view_at(900)), [Voter, Voter, Voter, Spare, Spare]);
        assert_eq!(member_statuses(&view_at(1_400)), [Voter, Voter, Voter, Learner, Learner]);
        let final_statuses = member_statuses(&view_at(2_400));
        assert_eq!(final_statuses[3..], [Voter, Voter]);
        assert_eq!(final_statuses.iter().filter(|status| **status == Spare).count(), 2);
    }

    #[test]
    fn joint_configuration_distinguishes_joining_and_leaving() {
        let joint = (1_500..1_600).map(view_at).find(|view| view.members().is_joint()).expect("it is joint once");
        let statuses = member_statuses(&joint);
        let count = |status| statuses.iter().filter(|other| **other == status).count();
        assert_eq!((count(MemberStatus::Voter), count(MemberStatus::Joining), count(MemberStatus::Leaving)), (1, 2, 2));
    }

    #[test]
    fn nodes_use_configuration_from_their_log() {
        let view = view_at(1_400);
        let configurations: Vec<Membership> = view.nodes.values().map(|node| view.members_at(node)).collect();
        assert!(configurations.iter().all(|members| *members == view.members()));
    }
}
