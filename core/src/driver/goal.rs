//! Divides the membership that an operator wants into Raft or Paxos membership changes.
//!
//! The next change depends only on the current members, so a request can be repeated after an unknown outcome.

use crate::membership::{Membership, MembershipChange};
use crate::types::NodeId;

/// The roles that some nodes should have. Other members keep theirs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MembershipGoal {
    /// The nodes that should be voters.
    pub voters: Vec<NodeId>,
    /// The nodes that should be observers.
    pub observers: Vec<NodeId>,
    /// The nodes that should not be members.
    pub removed: Vec<NodeId>,
}

impl MembershipGoal {
    /// The change that reaches the goal in one step, or `None` if `members` satisfies the goal.
    #[must_use]
    pub fn remaining_change(&self, members: &Membership) -> Option<MembershipChange> {
        let change = MembershipChange {
            promote: self.voters.iter().copied().filter(|node| !members.voters.contains(node)).collect(),
            observe: self.observers.iter().copied().filter(|node| !members.is_observer(*node)).collect(),
            remove: self.removed.iter().copied().filter(|node| members.contains(*node)).collect(),
            ..MembershipChange::default()
        };
        if change == MembershipChange::default() { None } else { Some(change) }
    }

    /// Like [`Self::remaining_change`], but new voters first join as learners (Ongaro's thesis §4.2.1).
    #[must_use]
    pub fn next_change(&self, members: &Membership) -> Option<MembershipChange> {
        let add: Vec<_> = self.voters.iter().copied().filter(|node| !members.contains(*node)).collect();
        if add.is_empty() {
            return self.remaining_change(members);
        }
        Some(MembershipChange { add, ..MembershipChange::default() })
    }
}

/// Whether `change` has taken effect in `members`.
#[must_use]
pub fn is_applied(members: &Membership, change: &MembershipChange) -> bool {
    !members.is_joint()
        && change.add.iter().all(|node| members.contains(*node))
        && change.promote.iter().all(|node| members.is_voter(*node))
        && change.remove.iter().all(|node| !members.contains(*node))
        && change.observe.iter().all(|node| members.is_observer(*node))
        && change.demote.iter().all(|node| !members.is_voter(*node))
}
