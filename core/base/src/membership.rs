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
    pub fn of(voters: Vec<NodeId>) -> Self {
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
        let (members, rest) = postcard::take_from_bytes::<Self>(payload).ok()?;
        (rest.is_empty() && members.is_well_formed()).then_some(members)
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
    pub fn after(&self, change: &MembershipChange) -> Result<Self, InvalidMembershipChange> {
        self.check_nodes_of(change)?;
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
    fn check_nodes_of(&self, change: &MembershipChange) -> Result<(), InvalidMembershipChange> {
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
        let [a, b, c, d] = [1, 2, 3, 4].map(NodeId);
        let joint =
            Membership { voters: vec![a], outgoing: vec![b], learners: vec![c], observers: vec![d], edges: vec![] };
        assert!(joint.is_joint() && joint.is_voter(a) && joint.is_voter(b) && !joint.is_voter(c));
        assert!(joint.contains(c) && joint.contains(d) && !joint.contains(NodeId(5)));
        assert!(joint.is_observer(d) && !joint.is_voter(d) && !joint.is_observer(c));
        assert_eq!(joint.members().collect::<Vec<_>>(), [a, b, c, d]);
        assert_eq!(joint.leave_joint().observers, [d], "observers survive a joint configuration");
        assert!(!Membership::of(vec![b, a, b]).is_joint());
        assert_eq!(Membership::of(vec![b, a, b]).voters, [a, b]);
    }

    #[test]
    fn change_adds_promotes_and_removes_members() {
        let [a, b, c, d] = [1, 2, 3, 4].map(NodeId);
        let before = Membership { voters: vec![a, b], learners: vec![c], ..Membership::default() };
        let swap = MembershipChange { add: vec![d], promote: vec![c], remove: vec![a], ..MembershipChange::default() };
        let after = Membership { voters: vec![b, c], learners: vec![d], ..Membership::default() };
        assert_eq!(before.after(&swap), Ok(after));
        let change =
            |add, promote, remove| before.after(&MembershipChange { add, promote, remove, ..Default::default() });
        assert_eq!(change(vec![c], vec![], vec![]), Err(InvalidMembershipChange::IsMember(c)));
        assert_eq!(change(vec![], vec![d], vec![]), Err(InvalidMembershipChange::IsNoLearner(d)));
        assert_eq!(change(vec![], vec![], vec![d]), Err(InvalidMembershipChange::IsNoMember(d)));
        assert_eq!(change(vec![], vec![c], vec![c]), Err(InvalidMembershipChange::IsNoMember(c)));
        assert_eq!(change(vec![], vec![], vec![a, b]), Err(InvalidMembershipChange::NobodyVotes));
        assert_eq!(change(vec![], vec![], vec![]), Err(InvalidMembershipChange::Nothing));
    }

    #[test]
    fn voter_can_be_demoted_to_learner() {
        let [a, b, c] = [1, 2, 3].map(NodeId);
        let before = Membership { voters: vec![a, b], learners: vec![c], ..Membership::default() };
        let demote = |demote: &[NodeId], promote: &[NodeId], remove: &[NodeId]| {
            let [demote, promote, remove] = [demote, promote, remove].map(<[NodeId]>::to_vec);
            before.after(&MembershipChange { demote, promote, remove, ..MembershipChange::default() })
        };
        let after = |voters, learners| Ok(Membership { voters, learners, ..Membership::default() });
        assert_eq!(demote(&[b], &[], &[]), after(vec![a], vec![b, c]));
        assert_eq!(demote(&[b], &[c], &[]), after(vec![a, c], vec![b]), "the roles are swapped in one change");
        assert_eq!(demote(&[c], &[], &[]), Err(InvalidMembershipChange::IsNoVoter(c)));
        assert_eq!(demote(&[b], &[], &[b]), Err(InvalidMembershipChange::IsNoVoter(b)), "the change is ambiguous");
        assert_eq!(demote(&[a, b], &[], &[]), Err(InvalidMembershipChange::NobodyVotes));
    }

    #[test]
    fn observer_joins_and_leaves_but_is_never_promoted() {
        let [a, b, c, d] = [1, 2, 3, 4].map(NodeId);
        let before = Membership { voters: vec![a], learners: vec![b], observers: vec![c], ..Membership::default() };
        let observe = |observe: &[NodeId], add: &[NodeId], promote: &[NodeId], remove: &[NodeId]| {
            let [observe, add, promote, remove] = [observe, add, promote, remove].map(<[NodeId]>::to_vec);
            before.after(&MembershipChange { add, promote, remove, observe, ..MembershipChange::default() })
        };
        assert_eq!(observe(&[d], &[], &[], &[]).map(|next| next.observers), Ok(vec![c, d]));
        assert_eq!(observe(&[], &[], &[b], &[]).map(|next| next.observers), Ok(vec![c]), "promotion keeps observers");
        assert_eq!(observe(&[], &[], &[], &[c]).map(|next| next.observers), Ok(vec![]));
        assert_eq!(observe(&[], &[], &[c], &[]), Err(InvalidMembershipChange::IsObserver(c)));
        assert_eq!(observe(&[c], &[], &[], &[]), Err(InvalidMembershipChange::IsMember(c)));
        assert_eq!(observe(&[b], &[], &[], &[]), Err(InvalidMembershipChange::IsMember(b)));
        assert_eq!(observe(&[a], &[], &[], &[a]), Err(InvalidMembershipChange::IsMember(a)));
        assert_eq!(observe(&[d], &[d], &[], &[]), Err(InvalidMembershipChange::IsMember(d)));
    }

    #[test]
    fn edge_must_leave_to_change_ranges() {
        let [a, b, c] = [1, 2, 3].map(NodeId);
        let before = Membership { observers: vec![b], edges: vec![Edge::new(c, [7])], ..Membership::of(vec![a]) };
        assert!(before.contains(c) && !before.is_voter(c) && !before.is_observer(c));
        let join = |remove: &[NodeId], edge: &[Edge]| {
            before.after(&MembershipChange {
                remove: remove.to_vec(),
                edge: edge.to_vec(),
                ..MembershipChange::default()
            })
        };
        let edges = vec![Edge::new(c, [7]), Edge::new(NodeId(4), [1, 2])];
        assert_eq!(join(&[], &edges[1..]).map(|next| next.edges), Ok(edges.clone()));
        assert_eq!(join(&[c], &[]).map(|next| next.edges), Ok(vec![]));
        assert_eq!(join(&[], &[Edge::new(c, [8])]), Err(InvalidMembershipChange::IsMember(c)));
        assert_eq!(
            join(&[c], &[Edge::new(c, [8])]),
            Err(InvalidMembershipChange::IsMember(c)),
            "a member must be removed first"
        );
        assert_eq!(join(&[], &[Edge::new(b, [8])]), Err(InvalidMembershipChange::IsMember(b)));
        assert_eq!(join(&[], &[edges[1].clone(), edges[1].clone()]), Err(InvalidMembershipChange::IsMember(NodeId(4))));
        assert_eq!(join(&[], &[Edge::new(NodeId(4), [])]), Err(InvalidMembershipChange::NoSubscription(NodeId(4))));
        let promote = MembershipChange { promote: vec![c], ..MembershipChange::default() };
        assert_eq!(before.after(&promote), Err(InvalidMembershipChange::IsObserver(c)));
        assert_eq!(Membership::decode(&before.encode()), Some(before.clone()));
        let two_roles = Membership { observers: vec![b, c], ..before.clone() };
        assert_eq!(Membership::decode(&two_roles.encode()), None);
    }

    #[test]
    fn decode_rejects_malformed_membership() {
        let [a, b, c] = [1, 2, 3].map(NodeId);
        let voter_sets = Membership { voters: vec![a], outgoing: vec![a, b], ..Membership::default() };
        let joint = Membership { learners: vec![b], observers: vec![c], ..voter_sets };
        assert_eq!(Membership::decode(&Membership { observers: vec![b], ..joint.clone() }.encode()), None);
        assert_eq!(Membership::decode(&joint.encode()), Some(joint.clone()));
        assert_eq!(Membership::decode(&Membership::default().encode()), None);
        assert_eq!(Membership::decode(&Membership { voters: vec![b, a], ..joint.clone() }.encode()), None);
        let bytes = joint.encode();
        assert_eq!(Membership::decode(&[&bytes[..], &[0]].concat()), None);
        assert_eq!(Membership::decode(&bytes[..bytes.len() - 1]), None);
    }
}
