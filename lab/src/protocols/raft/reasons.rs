//! Descriptions of the reasons in Raft's events.
//!
//! Each function completes one arm of `describe`.

use quorumscope_core::event::{
    ChangeRejection, FollowerReason, IgnoreReason, Limit, SnapshotReason, TimerReason, TransferRejection, VoteRejection,
};
use quorumscope_core::membership::Membership;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::rationale;
use crate::presentation::describe::{Description, Succession, with};
use crate::presentation::members::MemberStatus;
use crate::text::{Count, Value, list, of_term, pair, text};

impl Value for Limit {
    fn text(&self) -> String {
        match *self {
            Self::Entries(count) => Count::Entries(count.into()).text(),
            Self::Bytes(count) => Count::Bytes(count.into()).text(),
        }
    }
}

pub(super) fn timer(reason: TimerReason, out: &mut Description) -> &mut Description {
    out.set_sentence("{node} set its election timer to {timeout} because {reason}.");
    match reason {
        TimerReason::Started => out.reason("it has just started"),
        TimerReason::LeaderContact => out.reason("it heard from the leader").succession(Succession::LeaderContact),
        TimerReason::GrantedVote => out.reason("it granted a vote"),
        TimerReason::ElectionBegan => out.reason("it started an election"),
        TimerReason::SteppedDown => out.reason("it stopped leading or campaigning"),
        TimerReason::DiskHangs => out.reason("it cannot campaign while its disk is stalled"),
    }
}

pub(super) fn follower(reason: FollowerReason, leader: Option<NodeId>, out: &mut Description) -> &mut Description {
    out.detail("{node} became a follower in term {term}");
    match reason {
        FollowerReason::HigherTerm => out
            .set_sentence("{node} became a follower in term {term}: it saw a higher term.")
            .because(rationale::HIGHER_TERM),
        FollowerReason::LeaderOfThisTerm if leader.is_some() => with!(out, leader)
            .set_sentence("{node} follows {leader}, which leads term {term}.")
            .detail("{node} follows {leader} in term {term}")
            .because(rationale::ONE_LEADER),
        FollowerReason::LeaderOfThisTerm => out
            .set_sentence("{node} became a follower in term {term}: another node leads this term.")
            .because(rationale::ONE_LEADER),
        FollowerReason::LeaderSilent => out
            .set_sentence("{node} no longer hears from a leader; as a non-voter, it waits for the next one.")
            .detail("{node} no longer hears from a leader")
            .cites("thesis §4.2"),
        FollowerReason::Removed => out
            .set_sentence("{node} stopped leading term {term}: its removal from the voters is committed.")
            .headline("{node} stepped down: it is no longer a voter")
            .because(rationale::REMOVED)
            .succession(Succession::SteppedDown("{before} was removed from the cluster")),
        FollowerReason::PreVoteLost => out
            .set_sentence("{node} became a follower again in term {term}: too many nodes denied its pre-vote.")
            .because(rationale::PRE_VOTE),
        FollowerReason::DiskHangs => out
            .set_sentence("{node} is a follower without a leader in term {term}: its disk is stalled.")
            .because(rationale::DISK)
            .by(&[Rule::LeaderDiskWorks]),
        FollowerReason::QuorumLost => out
            .set_sentence("{node} stopped leading term {term}: it lost contact with a quorum.")
            .headline("{node} stopped leading term {term}: it lost contact with a majority")
            .because(rationale::CHECK_QUORUM)
            .by(&[Rule::CheckQuorum])
            .succession(Succession::SteppedDown("{before} lost contact with a majority and stepped down")),
    }
}

/// Fills `{theirs}`, `{own}` and `{comparison}` from the last entries of a candidate and a voter (§5.4.1).
pub(super) fn compare_logs(theirs: (LogIndex, Term), own: (LogIndex, Term), out: &mut Description) {
    let describe_log = |(index, term)| match index {
        LogIndex::ZERO => "is empty".into(),
        _ => text!("ends with entry {entry}", entry = of_term(index, term)),
    };
    let describe_last_entry =
        |(index, term)| if index == LogIndex::ZERO { "(empty)".into() } else { pair(index, term) };
    let (candidate_index, candidate_term) = theirs;
    let (voter_index, voter_term) = own;
    let is_candidate_ahead = (candidate_term, candidate_index) > (voter_term, voter_index);
    let comparison = match (candidate_index, voter_index) {
        (LogIndex::ZERO, LogIndex::ZERO) => "both logs are empty, so {candidate} is not behind",
        _ if theirs == own => "{candidate}'s log {theirs}, as {node}'s does, so {candidate} is not behind",
        _ if is_candidate_ahead => "{candidate}'s log {theirs} and {node}'s {own}, so {candidate} is not behind",
        _ => "it did so although {candidate} is behind, as its log {theirs} and {node}'s {own}",
    };
    with!(out, theirs = describe_log(theirs), own = describe_log(own))
        .clause("comparison", comparison)
        .shows("candidate's last entry", &describe_last_entry(theirs))
        .shows("own last entry", &describe_last_entry(own));
}

pub(super) fn vote(rejection: VoteRejection, is_pre_vote: bool, out: &mut Description) -> &mut Description {
    match rejection {
        VoteRejection::StaleTerm => out.reason("the request is from an older term").because(rationale::STALE_TERM),
        VoteRejection::AlreadyVotedFor(other) => {
            let reason = if other == out.node {
                "it has voted for itself in this term"
            } else {
                "it has voted for {other} in this term"
            };
            with!(out, other).reason(reason).because(rationale::ONE_VOTE).by(&[Rule::OneVotePerTerm])
        }
        VoteRejection::LogBehind => out
            .reason("{candidate} is behind, as its log {theirs} and {node}'s {own}")
            .because(rationale::UP_TO_DATE)
            .by(&[Rule::UpToDateCheck]),
        VoteRejection::LeaderAlive(other) => {
            let reason =
                if other == out.node { "it is the leader itself" } else { "it is in contact with {other}, the leader" };
            with!(out, other).reason(reason);
            if is_pre_vote {
                out.because(rationale::LEADER_ALIVE)
            } else {
                out.because(rationale::VOTE_LEASE).by(&[Rule::VoteLease])
            }
        }
        VoteRejection::JustRestarted => out
            .reason("it has just restarted, and may have heard from a leader shortly before")
            .because(rationale::VOTE_LEASE)
            .cites("thesis §6.4.1")
            .by(&[Rule::VoteLease]),
        VoteRejection::DiskHangs => out
            .reason("its disk is stalled, so it cannot persist a vote")
            .because(rationale::DISK)
            .by(&[Rule::LeaderDiskWorks]),
        VoteRejection::StoreLost => out
            .reason("it lost its store, so it does not know its earlier votes")
            .because(rationale::STORE_LOST)
            .by(&[Rule::LostStoreDoesNotVote]),
    }
}

pub(super) fn ignored(reason: IgnoreReason, out: &mut Description) -> &mut Description {
    match reason {
        IgnoreReason::StaleTerm => out.reason("it is from an older term").cites("Raft §5.1"),
        IgnoreReason::WrongRole => out.reason("it does not apply to {node}'s current role"),
        IgnoreReason::Outdated => out.reason("it is an outdated reply"),
        IgnoreReason::NotAMember => out.reason("{from} is not a member"),
        IgnoreReason::Malformed => out.reason("it is malformed"),
        IgnoreReason::TooLarge => out.reason("its snapshot exceeds {node}'s limit").cites("Raft §7, Figure 13"),
        IgnoreReason::PartialStore => {
            out.reason("{node} holds only part of the state and cannot become a full replica")
        }
    }
}

/// Fills `{part}` with the node's own membership status in a configuration.
pub(super) fn part<'a>(members: &Membership, out: &'a mut Description) -> &'a mut Description {
    let joint_rules: &[Rule] = &[Rule::JointConsensus, Rule::ConfigurationFollowsLog, Rule::AutoLeave];
    let (part, basis, rules): (_, _, &[Rule]) = match MemberStatus::of(out.node, members) {
        MemberStatus::Voter | MemberStatus::Joining | MemberStatus::Leaving => ("", rationale::JOINT, joint_rules),
        MemberStatus::Learner => (", in which it is a learner", rationale::CAUGHT_UP, &[Rule::PromoteCaughtUp]),
        MemberStatus::Observer => (", in which it is an observer", rationale::OBSERVER, &[Rule::VotersConfirm]),
        MemberStatus::Edge => (", in which it is an edge", rationale::EDGE, &[Rule::EdgeResyncs]),
        MemberStatus::Spare | MemberStatus::Standby | MemberStatus::Retired => {
            (", in which it is not a member", rationale::JOINT, joint_rules)
        }
    };
    out.clause("part", part).because(basis).by(rules)
}

pub(super) fn change(rejection: ChangeRejection, out: &mut Description) -> &mut Description {
    match rejection {
        ChangeRejection::NotLeader { leader } => with!(out, leader = list(leader.as_slice()))
            .reason("it is not the leader (known leader: {leader})")
            .because(rationale::NOT_LEADER)
            .cites("Raft §6; thesis §4.1, §4.3"),
        ChangeRejection::Pending { index } => with!(out, index)
            .reason("the change at index {index} is still in progress")
            .because(rationale::ONE_CHANGE)
            .by(&[Rule::OneChangeAtATime]),
        ChangeRejection::NothingCommittedInTerm => out
            .reason("it has not committed an entry in its own term yet")
            .because(rationale::ONE_CHANGE)
            .by(&[Rule::ChangeAfterOwnCommit]),
        ChangeRejection::NotCaughtUp(other) => with!(out, other)
            .reason("{other} has not caught up")
            .because(rationale::CAUGHT_UP)
            .by(&[Rule::PromoteCaughtUp]),
        ChangeRejection::Invalid(reason) => with!(out, reason = reason.to_string()),
    }
}

pub(super) fn snapshot(reason: SnapshotReason, out: &mut Description) -> &mut Description {
    match reason {
        SnapshotReason::Entries(count) => {
            with!(out, count = Count::Entries(count)).reason("{count} applied since the last one")
        }
        SnapshotReason::Bytes(bytes) => {
            with!(out, bytes).reason("its log has grown by {bytes} bytes since the last one")
        }
        SnapshotReason::Interval(age) => with!(out, age).reason("the last one is {age} old"),
        SnapshotReason::Manual => out.reason("an operator requested it"),
    }
}

pub(super) fn transfer(rejection: TransferRejection, out: &mut Description) -> &mut Description {
    match rejection {
        TransferRejection::NotLeader => out.reason("it is not the leader"),
        TransferRejection::LeadsAlready => out.reason("it is already the leader"),
        TransferRejection::NotAVoter => out.reason("{to} is not a voter"),
        TransferRejection::UnderWay(other) => with!(out, other).reason("a transfer to {other} is in progress"),
    }
}
