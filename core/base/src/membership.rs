//! Cluster membership.
//!
//! A configuration lists voters, learners and observers. In a *joint* configuration the outgoing voters also vote, and
//! every decision needs a quorum of both the old and the new voters (Raft paper §6). Configurations are stored in log
//! entries and snapshots.
//!
//! A learner replicates like a voter and can be promoted. An observer serves reads and is never promoted. An edge is an
//! observer with a subscription. To turn a learner into an observer or back, or to change a subscription, remove the
//! node and add it again.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

mod edge;

pub use edge::{Edge, MAX_RANGES};

use crate::small_sort;
use crate::types::NodeId;

/// The maximum number of members. A larger configuration is rejected.
pub const MAX_MEMBERS: usize = 1_024;

/// The members of a cluster at one log index. All lists are sorted and free of duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The voters. In a joint configuration, the new voter set.
    pub voters: Vec<NodeId>,
    /// The old voter set of a joint configuration; empty otherwise.
    pub outgoing: Vec<NodeId>,
    /// Nodes that replicate the log and may be promoted to voters.
    pub learners: Vec<NodeId>,
    /// Nodes that receive committed entries and serve reads, but are never promoted.
    #[serde(default)]
    pub observers: Vec<NodeId>,
    /// Nodes that receive committed data only for their subscribed ranges, sorted by node.
    #[serde(default)]
    pub edges: Vec<Edge>,
}

impl Membership {
    /// A configuration of voters only.
    #[must_use]
    pub fn from_voters(voters: Vec<NodeId>) -> Self {
        Self { voters: small_sort::distinct(voters), ..Self::default() }
    }

    /// Whether this is a joint configuration.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `node` is in the new or the old voter set.
    #[must_use]
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether `node` belongs to the cluster.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.is_voter(node) || self.learners.contains(&node) || self.is_observer(node) || self.edge(node).is_some()
    }

    /// Returns the subscription of `node`, if it is an edge.
    #[must_use]
    pub fn edge(&self, node: NodeId) -> Option<&Edge> {
        self.edges.iter().find(|edge| edge.node == node)
    }

    /// Whether `node` is a voter or a learner.
    #[must_use]
    pub fn is_full_member(&self, node: NodeId) -> bool {
        self.is_voter(node) || self.learners.contains(&node)
    }

    /// Whether `node` is an observer.
    #[must_use]
    pub fn is_observer(&self, node: NodeId) -> bool {
        self.observers.binary_search(&node).is_ok()
    }

    /// Encodes the membership as the payload of a configuration entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(self).map(Bytes::from).unwrap_or_default()
    }

    /// Decodes a configuration entry. Returns `None` if it is invalid: unsorted lists, no voters, or too many members.
    #[must_use]
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let (members, trailing_bytes) = postcard::take_from_bytes::<Self>(payload).ok()?;
        if trailing_bytes.is_empty() && members.is_well_formed() { Some(members) } else { None }
    }

    /// Whether there is at least one voter, all lists are sorted, free of duplicates and within the size limit, and no
    /// observer or edge has a second role.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let lists = [&self.voters, &self.outgoing, &self.learners, &self.observers];
        let are_lists_valid = lists.iter().all(|list| list.is_sorted_by(|a, b| a < b) && list.len() <= MAX_MEMBERS);
        let are_edges_valid = self.edges.len() <= MAX_MEMBERS
            && self.edges.is_sorted_by(|a, b| a.node < b.node)
            && self.edges.iter().all(Edge::is_well_formed);
        let has_second_role = self.observers.iter().any(|node| self.is_full_member(*node))
            || self.edges.iter().any(|edge| self.is_full_member(edge.node) || self.is_observer(edge.node));
        !self.voters.is_empty() && are_lists_valid && are_edges_valid && !has_second_role
    }

    /// The configuration after the joint one, without the outgoing voters (Raft paper §6).
    #[must_use]
    pub fn leave_joint(&self) -> Self {
        Self { outgoing: Vec::new(), ..self.clone() }
    }

    /// Returns the final, non-joint configuration that results from `change`.
    ///
    /// # Errors
    /// Returns the first reason why the change is invalid for this configuration.
    pub fn with_change(&self, change: &MembershipChange) -> Result<Self, InvalidMembershipChange> {
        self.check_roles(change)?;
        let MembershipChange { add, promote, remove, observe, edge, demote } = change;

        let kept_voters = self.voters.iter().filter(|node| !remove.contains(node) && !demote.contains(node));
        let voters = small_sort::distinct(kept_voters.chain(promote).copied());
        let kept_learners = self.learners.iter().filter(|node| !remove.contains(node) && !promote.contains(node));
        let learners = small_sort::distinct(kept_learners.chain(add).chain(demote).copied());
        let kept_observers = self.observers.iter().filter(|node| !remove.contains(node));
        let observers = small_sort::distinct(kept_observers.chain(observe).copied());

        let mut edges: Vec<Edge> = self.edges.iter().filter(|edge| !remove.contains(&edge.node)).cloned().collect();
        for new_edge in edge {
            match edges.binary_search_by(|edge| edge.node.cmp(&new_edge.node)) {
                Ok(_) => return Err(InvalidMembershipChange::IsMember(new_edge.node)),
                Err(position) => edges.insert(position, new_edge.clone()),
            }
        }

        if voters.is_empty() {
            return Err(InvalidMembershipChange::NobodyVotes);
        }
        if voters.len() + learners.len() + observers.len() + edges.len() > MAX_MEMBERS {
            return Err(InvalidMembershipChange::TooMany);
        }
        let next = Self { voters, outgoing: Vec::new(), learners, observers, edges };
        if next == self.leave_joint() {
            return Err(InvalidMembershipChange::Nothing);
        }
        Ok(next)
    }

    /// Checks that each node in `change` has the role that its part of the change requires.
    fn check_roles(&self, change: &MembershipChange) -> Result<(), InvalidMembershipChange> {
        let MembershipChange { add, promote, remove, observe, edge, demote } = change;

        // A joining node must be new, and must join in one role only.
        let new_edges = || edge.iter().map(|edge| &edge.node);
        if let Some(node) = add.iter().chain(observe).chain(new_edges()).find(|node| self.contains(**node)) {
            return Err(InvalidMembershipChange::IsMember(*node));
        }
        if let Some(node) = observe.iter().chain(new_edges()).find(|node| add.contains(node)) {
            return Err(InvalidMembershipChange::IsMember(*node));
        }
        if let Some(node) = new_edges().find(|node| observe.contains(node)) {
            return Err(InvalidMembershipChange::IsMember(*node));
        }
        if let Some(edge) = edge.iter().find(|edge| !edge.is_well_formed()) {
            return Err(InvalidMembershipChange::NoSubscription(edge.node));
        }

        // Only a learner can be promoted, only a member removed, and only a voter demoted.
        if let Some(node) = promote.iter().find(|node| self.is_observer(**node) || self.edge(**node).is_some()) {
            return Err(InvalidMembershipChange::IsObserver(*node));
        }
        if let Some(node) = promote.iter().find(|node| !self.learners.contains(node)) {
            return Err(InvalidMembershipChange::IsNoLearner(*node));
        }
        if let Some(node) = remove.iter().find(|node| !self.contains(**node) || promote.contains(node)) {
            return Err(InvalidMembershipChange::IsNoMember(*node));
        }
        if let Some(node) = demote.iter().find(|node| !self.voters.contains(node) || remove.contains(node)) {
            return Err(InvalidMembershipChange::IsNoVoter(*node));
        }
        Ok(())
    }

    /// All members, sorted and without duplicates.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + use<> {
        let lists = [&self.voters, &self.outgoing, &self.learners, &self.observers];
        let edges = self.edges.iter().map(|edge| edge.node);
        small_sort::distinct(lists.into_iter().flatten().copied().chain(edges)).into_iter()
    }
}

/// A membership change requested by an operator. It is applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MembershipChange {
    /// Nodes that join as learners.
    pub add: Vec<NodeId>,
    /// Learners to promote to voters.
    pub promote: Vec<NodeId>,
    /// Members to remove, of any role.
    pub remove: Vec<NodeId>,
    /// Nodes that join as observers.
    #[serde(default)]
    pub observe: Vec<NodeId>,
    /// Nodes that join as edges, each with its ranges. To change an edge's ranges, remove it first.
    #[serde(default)]
    pub edge: Vec<Edge>,
    /// Voters to demote to learners.
    #[serde(default)]
    pub demote: Vec<NodeId>,
}

/// The reason why a membership change is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum InvalidMembershipChange {
    /// The node is already a member, or the change adds it twice.
    #[error("{0} is already a member")]
    IsMember(NodeId),
    /// The node to promote is not a learner.
    #[error("{0} is not a learner; add it first")]
    IsNoLearner(NodeId),
    /// The node to promote is an observer or an edge.
    #[error("{0} is an observer and cannot be promoted; remove it and add it as a learner")]
    IsObserver(NodeId),
    /// The edge's list of ranges is empty, too long, unsorted or has duplicates.
    #[error("{0} must subscribe to 1 to {max} ranges, sorted and without duplicates", max = MAX_RANGES)]
    NoSubscription(NodeId),
    /// The node to remove is not a member, or the same change promotes it.
    #[error("{0} is not a member, or is promoted by the same change")]
    IsNoMember(NodeId),
    /// The change would leave no voters.
    #[error("no voters would remain")]
    NobodyVotes,
    /// The change would exceed `MAX_MEMBERS`.
    #[error("a cluster can have at most {MAX_MEMBERS} members")]
    TooMany,
    /// The change would have no effect.
    #[error("the change would have no effect")]
    Nothing,
    /// The node to demote is not a voter, or the same change removes it.
    #[error("{0} is not a voter, or is removed by the same change")]
    IsNoVoter(NodeId),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joint_voters_exclude_learners_and_observers() {
        let [n1, n2, n3, n4] = [1, 2, 3, 4].map(NodeId);
        let joint =
            Membership { voters: vec![n1], outgoing: vec![n2], learners: vec![n3], observers: vec![n4], edges: vec![] };
        assert!(joint.is_joint() && joint.is_voter(n1) && joint.is_voter(n2) && !joint.is_voter(n3));
        assert!(joint.contains(n3) && joint.contains(n4) && !joint.contains(NodeId(5)));
        assert!(joint.is_observer(n4) && !joint.is_voter(n4) && !joint.is_observer(n3));
        assert_eq!(joint.members().collect::<Vec<_>>(), [n1, n2, n3, n4]);
        assert_eq!(joint.leave_joint().observers, [n4], "observers survive a joint configuration");
        assert!(!Membership::from_voters(vec![n2, n1, n2]).is_joint());
        assert_eq!(Membership::from_voters(vec![n2, n1, n2]).voters, [n1, n2]);
    }

    #[test]
    fn change_adds_promotes_and_removes_members() {
        let [n1, n2, n3, n4] = [1, 2, 3, 4].map(NodeId);
        let before = Membership { voters: vec![n1, n2], learners: vec![n3], ..Membership::default() };
        let swap =
            MembershipChange { add: vec![n4], promote: vec![n3], remove: vec![n1], ..MembershipChange::default() };
        let after = Membership { voters: vec![n2, n3], learners: vec![n4], ..Membership::default() };
        assert_eq!(before.with_change(&swap), Ok(after));

        let change =
            |add, promote, remove| before.with_change(&MembershipChange { add, promote, remove, ..Default::default() });
        assert_eq!(change(vec![n3], vec![], vec![]), Err(InvalidMembershipChange::IsMember(n3)));
        assert_eq!(change(vec![], vec![n4], vec![]), Err(InvalidMembershipChange::IsNoLearner(n4)));
        assert_eq!(change(vec![], vec![], vec![n4]), Err(InvalidMembershipChange::IsNoMember(n4)));
        assert_eq!(change(vec![], vec![n3], vec![n3]), Err(InvalidMembershipChange::IsNoMember(n3)));
        assert_eq!(change(vec![], vec![], vec![n1, n2]), Err(InvalidMembershipChange::NobodyVotes));
        assert_eq!(change(vec![], vec![], vec![]), Err(InvalidMembershipChange::Nothing));
    }

    #[test]
    fn voter_can_be_demoted_to_learner() {
        let [n1, n2, n3] = [1, 2, 3].map(NodeId);
        let before = Membership { voters: vec![n1, n2], learners: vec![n3], ..Membership::default() };
        let demote = |demote: &[NodeId], promote: &[NodeId], remove: &[NodeId]| {
            let [demote, promote, remove] = [demote, promote, remove].map(<[NodeId]>::to_vec);
            before.with_change(&MembershipChange { demote, promote, remove, ..MembershipChange::default() })
        };
        let membership = |voters, learners| Ok(Membership { voters, learners, ..Membership::default() });
        assert_eq!(demote(&[n2], &[], &[]), membership(vec![n1], vec![n2, n3]));
        assert_eq!(
            demote(&[n2], &[n3], &[]),
            membership(vec![n1, n3], vec![n2]),
            "the roles are swapped in one change"
        );
        assert_eq!(demote(&[n3], &[], &[]), Err(InvalidMembershipChange::IsNoVoter(n3)));
        assert_eq!(demote(&[n2], &[], &[n2]), Err(InvalidMembershipChange::IsNoVoter(n2)), "the change is ambiguous");
        assert_eq!(demote(&[n1, n2], &[], &[]), Err(InvalidMembershipChange::NobodyVotes));
    }

    #[test]
    fn observer_joins_and_leaves_but_is_never_promoted() {
        let [n1, n2, n3, n4] = [1, 2, 3, 4].map(NodeId);
        let before = Membership { voters: vec![n1], learners: vec![n2], observers: vec![n3], ..Membership::default() };
        let observe = |observe: &[NodeId], add: &[NodeId], promote: &[NodeId], remove: &[NodeId]| {
            let [observe, add, promote, remove] = [observe, add, promote, remove].map(<[NodeId]>::to_vec);
            before.with_change(&MembershipChange { add, promote, remove, observe, ..MembershipChange::default() })
        };
        assert_eq!(observe(&[n4], &[], &[], &[]).map(|next| next.observers), Ok(vec![n3, n4]));
        assert_eq!(observe(&[], &[], &[n2], &[]).map(|next| next.observers), Ok(vec![n3]), "promotion keeps observers");
        assert_eq!(observe(&[], &[], &[], &[n3]).map(|next| next.observers), Ok(vec![]));
        assert_eq!(observe(&[], &[], &[n3], &[]), Err(InvalidMembershipChange::IsObserver(n3)));
        assert_eq!(observe(&[n3], &[], &[], &[]), Err(InvalidMembershipChange::IsMember(n3)));
        assert_eq!(observe(&[n2], &[], &[], &[]), Err(InvalidMembershipChange::IsMember(n2)));
        assert_eq!(observe(&[n1], &[], &[], &[n1]), Err(InvalidMembershipChange::IsMember(n1)));
        assert_eq!(observe(&[n4], &[n4], &[], &[]), Err(InvalidMembershipChange::IsMember(n4)));
    }

    #[test]
    fn edge_must_leave_to_change_ranges() {
        let [n1, n2, n3] = [1, 2, 3].map(NodeId);
        let before =
            Membership { observers: vec![n2], edges: vec![Edge::new(n3, [7])], ..Membership::from_voters(vec![n1]) };
        assert!(before.contains(n3) && !before.is_voter(n3) && !before.is_observer(n3));
        let change_edges = |remove: &[NodeId], edge: &[Edge]| {
            before.with_change(&MembershipChange {
                remove: remove.to_vec(),
                edge: edge.to_vec(),
                ..MembershipChange::default()
            })
        };

        // A new edge can join, and an edge can leave.
        let edges = vec![Edge::new(n3, [7]), Edge::new(NodeId(4), [1, 2])];
        assert_eq!(change_edges(&[], &edges[1..]).map(|next| next.edges), Ok(edges.clone()));
        assert_eq!(change_edges(&[n3], &[]).map(|next| next.edges), Ok(vec![]));

        // A member cannot join as an edge, and an edge needs ranges.
        assert_eq!(change_edges(&[], &[Edge::new(n3, [8])]), Err(InvalidMembershipChange::IsMember(n3)));
        assert_eq!(
            change_edges(&[n3], &[Edge::new(n3, [8])]),
            Err(InvalidMembershipChange::IsMember(n3)),
            "a member must be removed first"
        );
        assert_eq!(change_edges(&[], &[Edge::new(n2, [8])]), Err(InvalidMembershipChange::IsMember(n2)));
        assert_eq!(
            change_edges(&[], &[edges[1].clone(), edges[1].clone()]),
            Err(InvalidMembershipChange::IsMember(NodeId(4)))
        );
        assert_eq!(
            change_edges(&[], &[Edge::new(NodeId(4), [])]),
            Err(InvalidMembershipChange::NoSubscription(NodeId(4)))
        );

        let promote = MembershipChange { promote: vec![n3], ..MembershipChange::default() };
        assert_eq!(before.with_change(&promote), Err(InvalidMembershipChange::IsObserver(n3)));

        assert_eq!(Membership::decode(&before.encode()), Some(before.clone()));
        let two_roles = Membership { observers: vec![n2, n3], ..before.clone() };
        assert_eq!(Membership::decode(&two_roles.encode()), None);
    }

    #[test]
    fn decode_rejects_malformed_membership() {
        let [n1, n2, n3] = [1, 2, 3].map(NodeId);
        let voter_sets = Membership { voters: vec![n1], outgoing: vec![n1, n2], ..Membership::default() };
        let joint = Membership { learners: vec![n2], observers: vec![n3], ..voter_sets };
        assert_eq!(Membership::decode(&Membership { observers: vec![n2], ..joint.clone() }.encode()), None);
        assert_eq!(Membership::decode(&joint.encode()), Some(joint.clone()));
        assert_eq!(Membership::decode(&Membership::default().encode()), None);
        assert_eq!(Membership::decode(&Membership { voters: vec![n2, n1], ..joint.clone() }.encode()), None);
        let bytes = joint.encode();
        assert_eq!(Membership::decode(&[&bytes[..], &[0]].concat()), None);
        assert_eq!(Membership::decode(&bytes[..bytes.len() - 1]), None);
    }
}
