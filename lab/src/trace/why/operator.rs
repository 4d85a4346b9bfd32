//! What came of what an operator has asked for?
//!
//! The sentences for changes of members in Raft, and for the end of a transfer of
//! leadership; how one begins is in `lead`, changes by epochs are in `epoch`.

use quorumscope_core::event::{ChangeFate, ChangeRefusal};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::Rule;
use quorumscope_core::types::{LogIndex, NodeId};

use super::Explanation;
use crate::trace::words::{self, event as text, fill, paper, principle};

pub(super) fn change_refused(node: NodeId, reason: ChangeRefusal) -> Explanation {
    let (reason, principle, paper, rules): (_, _, _, &[Rule]) = match reason {
        ChangeRefusal::NotLeader { leader } => {
            let leader = words::list(leader.as_slice());
            (fill(text::CHANGE_NOT_LEADER, &[("leader", &leader)]), principle::NOT_LEADER, paper::MEMBERS, &[])
        }
        ChangeRefusal::Pending { index } => (
            fill(text::CHANGE_PENDING, &[("index", &index)]),
            principle::ONE_CHANGE,
            paper::MEMBERS,
            &[Rule::OneChangeAtATime],
        ),
        ChangeRefusal::NothingCommittedInTerm => {
            (text::CHANGE_TOO_EARLY.into(), principle::ONE_CHANGE, paper::MEMBERS, &[Rule::ChangeAfterOwnCommit])
        }
        ChangeRefusal::NotCaughtUp(other) => (
            fill(text::CHANGE_BEHIND, &[("other", &other)]),
            principle::CAUGHT_UP,
            paper::LEARNERS,
            &[Rule::PromoteCaughtUp],
        ),
        ChangeRefusal::Nonsense(reason) => (reason.to_string(), principle::NONE, paper::NONE, &[]),
    };
    Explanation::of(fill(text::CHANGE_REFUSED, &[("node", &node), ("reason", &reason)]))
        .because(principle, paper)
        .by(rules)
}

pub(super) fn change_accepted(node: NodeId, index: LogIndex, members: &Membership) -> Explanation {
    let members = words::members(members);
    Explanation::of(fill(text::CHANGE_ACCEPTED, &[("node", &node), ("index", &index), ("members", &members)]))
        .because(principle::JOINT, paper::MEMBERS)
        .by(&[Rule::ConfigurationFollowsLog])
}

pub(super) fn change_over(node: NodeId, index: LogIndex, fate: ChangeFate) -> Explanation {
    let template = match fate {
        ChangeFate::Committed => text::CHANGE_COMMITTED,
        ChangeFate::RolledBack => text::CHANGE_ROLLED_BACK,
        ChangeFate::Unknown => text::CHANGE_UNKNOWN,
    };
    Explanation::of(fill(template, &[("node", &node), ("index", &index)]))
        .because(principle::JOINT, paper::MEMBERS)
        .by(&[Rule::ConfigurationFollowsLog])
}

pub(super) fn transfer_over(node: NodeId, to: NodeId, leader: NodeId) -> Explanation {
    let template = if leader == to { text::TRANSFER_DONE } else { text::TRANSFER_FAILED };
    Explanation::of(fill(template, &[("node", &node), ("to", &to), ("leader", &leader)]))
        .because(principle::TRANSFER, paper::TRANSFER)
}

pub(super) fn caught_up(node: NodeId, learner: NodeId, index: LogIndex) -> Explanation {
    Explanation::of(fill(text::CAUGHT_UP, &[("node", &node), ("learner", &learner), ("index", &index)]))
        .because(principle::CAUGHT_UP, paper::LEARNERS)
        .by(&[Rule::PromoteCaughtUp])
}
