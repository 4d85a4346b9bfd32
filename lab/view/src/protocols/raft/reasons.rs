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
use crate::event_text::{Description, Succession, bind};
use crate::members::MemberStatus;
use crate::text::{Count, PlainValue as _, format_entry_of_term, format_index_and_term, plain_value, text};

plain_value!(Limit, |limit| match *limit {
    Self::Entries(count) => Count::Entries(count.into()).text(),
    Self::Bytes(count) => Count::Bytes(count.into()).text(),
});

pub(super) fn describe_timer_reset(reason: TimerReason, out: &mut Description) -> &mut Description {
    out.set_sentence("{node} set its election timer to {timeout} because {reason}.");
    match reason {
        TimerReason::Started => out.set_reason("it has just started"),
        TimerReason::LeaderContact => {
            out.set_reason("it heard from the leader").set_succession(Succession::LeaderContact)
        }
        TimerReason::GrantedVote => out.set_reason("it granted a vote"),
        TimerReason::ElectionBegan => out.set_reason("it started an election"),
        TimerReason::SteppedDown => out.set_reason("it stopped leading or campaigning"),
        TimerReason::DiskHangs => out.set_reason("it cannot campaign while its disk is stalled"),
    }
}

pub(super) fn describe_becoming_follower(
    reason: FollowerReason,
    leader: Option<NodeId>,
    out: &mut Description,
) -> &mut Description {
    out.set_detail_line("{node} became a follower in term {term}");
    match reason {
        FollowerReason::HigherTerm => out
            .set_sentence("{node} became a follower in term {term}: it saw a higher term.")
            .set_rationale(rationale::HIGHER_TERM),
        FollowerReason::LeaderOfThisTerm if leader.is_some() => bind!(out, leader)
            .set_sentence("{node} follows {leader}, which leads term {term}.")
            .set_detail_line("{node} follows {leader} in term {term}")
            .set_rationale(rationale::FOLLOW)
            .add_rules(&[Rule::VoteKeptWithinTerm]),
        FollowerReason::LeaderOfThisTerm => out
            .set_sentence("{node} became a follower in term {term}: another node leads this term.")
            .set_rationale(rationale::FOLLOW)
            .add_rules(&[Rule::VoteKeptWithinTerm]),
        FollowerReason::LeaderSilent => out
            .set_sentence("{node} no longer hears from a leader; as a non-voter, it waits for the next one.")
            .set_detail_line("{node} no longer hears from a leader")
            .set_section("thesis §4.2"),
        FollowerReason::Removed => out
            .set_sentence("{node} stopped leading term {term}: its removal from the voters is committed.")
            .set_headline("{node} stepped down: it is no longer a voter")
            .set_rationale(rationale::REMOVED)
            .set_succession(Succession::SteppedDown("{before} was removed from the cluster")),
        FollowerReason::PreVoteLost => out
            .set_sentence("{node} became a follower again in term {term}: too many nodes denied its pre-vote.")
            .set_rationale(rationale::PRE_VOTE),
        FollowerReason::DiskHangs => out
            .set_sentence("{node} is a follower without a leader in term {term}: its disk is stalled.")
            .set_rationale(rationale::DISK)
            .add_rules(&[Rule::LeaderDiskWorks]),
        FollowerReason::QuorumLost => out
            .set_sentence("{node} stopped leading term {term}: it lost contact with a quorum.")
            .set_headline("{node} stopped leading term {term}: it lost contact with a majority")
            .set_rationale(rationale::CHECK_QUORUM)
            .add_rules(&[Rule::CheckQuorum])
            .set_succession(Succession::SteppedDown("{before} lost contact with a majority and stepped down")),
    }
}

/// Fills `{theirs}`, `{own}` and `{comparison}` from the last entries of a candidate and a voter (§5.4.1).
pub(super) fn compare_logs(candidate_last: (LogIndex, Term), voter_last: (LogIndex, Term), out: &mut Description) {
    let describe_log = |(index, term)| match index {
        LogIndex::ZERO => "is empty".into(),
        _ => text!("ends with entry {entry}", entry = format_entry_of_term(index, term)),
    };
    let describe_last_entry =
        |(index, term)| if index == LogIndex::ZERO { "(empty)".into() } else { format_index_and_term(index, term) };

    let (candidate_index, candidate_term) = candidate_last;
    let (voter_index, voter_term) = voter_last;
    let is_candidate_ahead = (candidate_term, candidate_index) > (voter_term, voter_index);
    let comparison = match (candidate_index, voter_index) {
        (LogIndex::ZERO, LogIndex::ZERO) => "both logs are empty, so {candidate} is not behind",
        _ if candidate_last == voter_last => {
            "{candidate}'s log {theirs}, as {node}'s does, so {candidate} is not behind"
        }
        _ if is_candidate_ahead => "{candidate}'s log {theirs} and {node}'s {own}, so {candidate} is not behind",
        _ => "it did so although {candidate} is behind, as its log {theirs} and {node}'s {own}",
    };
    bind!(out, theirs = describe_log(candidate_last), own = describe_log(voter_last))
        .bind_clause("comparison", comparison)
        .show_value("candidate's last entry", &describe_last_entry(candidate_last))
        .show_value("own last entry", &describe_last_entry(voter_last));
}

pub(super) fn describe_vote_rejection(
    rejection: VoteRejection,
    is_pre_vote: bool,
    out: &mut Description,
) -> &mut Description {
    match rejection {
        VoteRejection::StaleTerm => {
            out.set_reason("the request is from an older term").set_rationale(rationale::STALE_TERM)
        }
        VoteRejection::AlreadyVotedFor(other) => {
            let reason = if other == out.node {
                "it has voted for itself in this term"
            } else {
                "it has voted for {other} in this term"
            };
            bind!(out, other).set_reason(reason).set_rationale(rationale::ONE_VOTE).add_rules(&[Rule::OneVotePerTerm])
        }
        VoteRejection::LogBehind => out
            .set_reason("{candidate} is behind, as its log {theirs} and {node}'s {own}")
            .set_rationale(rationale::UP_TO_DATE)
            .add_rules(&[Rule::UpToDateCheck]),
        VoteRejection::LeaderAlive(other) => {
            let reason =
                if other == out.node { "it is the leader itself" } else { "it is in contact with {other}, the leader" };
            bind!(out, other).set_reason(reason);
            if is_pre_vote {
                out.set_rationale(rationale::LEADER_ALIVE)
            } else {
                out.set_rationale(rationale::VOTE_LEASE).add_rules(&[Rule::VoteLease])
            }
        }
        VoteRejection::JustRestarted => out
            .set_reason("it has just restarted, and may have heard from a leader shortly before")
            .set_rationale(rationale::VOTE_LEASE)
            .set_section("thesis §6.4.1")
            .add_rules(&[Rule::VoteLease]),
        VoteRejection::DiskHangs => out
            .set_reason("its disk is stalled, so it cannot persist a vote")
            .set_rationale(rationale::DISK)
            .add_rules(&[Rule::LeaderDiskWorks]),
        VoteRejection::StoreLost => out
            .set_reason("it lost its store, so it does not know its earlier votes")
            .set_rationale(rationale::STORE_LOST)
            .add_rules(&[Rule::LostStoreDoesNotVote]),
    }
}

pub(super) fn describe_ignore_reason(reason: IgnoreReason, out: &mut Description) -> &mut Description {
    match reason {
        IgnoreReason::StaleTerm => out.set_reason("it is from an older term").set_section("Raft §5.1"),
        IgnoreReason::WrongRole => out.set_reason("it does not apply to {node}'s current role"),
        IgnoreReason::Outdated => out.set_reason("it is an outdated reply").set_rationale(rationale::OUTDATED_REPLY),
        IgnoreReason::NotAMember => out.set_reason("{from} is not a member"),
        IgnoreReason::Malformed => out.set_reason("it is malformed"),
        IgnoreReason::TooLarge => {
            out.set_reason("its snapshot exceeds {node}'s limit").set_section("Raft §7, Figure 13")
        }
        IgnoreReason::PartialStore => {
            out.set_reason("{node} holds only part of the state and cannot become a full replica")
        }
    }
}

/// Fills `{part}` with the node's own membership status in a configuration.
pub(super) fn describe_own_membership<'a>(members: &Membership, out: &'a mut Description) -> &'a mut Description {
    let joint_rules: &[Rule] = &[Rule::JointConsensus, Rule::ConfigurationFollowsLog, Rule::AutoLeave];
    let (status_clause, rationale, rules): (_, _, &[Rule]) = match MemberStatus::in_configuration(out.node, members) {
        MemberStatus::Voter | MemberStatus::Joining | MemberStatus::Leaving => ("", rationale::JOINT, joint_rules),
        MemberStatus::Learner => (", in which it is a learner", rationale::CAUGHT_UP, &[Rule::PromoteCaughtUp]),
        MemberStatus::Observer => (", in which it is an observer", rationale::OBSERVER, &[Rule::VotersConfirm]),
        MemberStatus::Edge => (", in which it is an edge", rationale::EDGE, &[Rule::EdgeResyncs]),
        MemberStatus::Spare | MemberStatus::Standby | MemberStatus::Retired => {
            (", in which it is not a member", rationale::JOINT, joint_rules)
        }
    };
    out.bind_clause("part", status_clause).set_rationale(rationale).add_rules(rules)
}

pub(super) fn describe_change_rejection(rejection: ChangeRejection, out: &mut Description) -> &mut Description {
    match rejection {
        ChangeRejection::NotLeader { leader } => bind!(out, leader = Vec::from_iter(leader.iter().copied()))
            .set_reason("it is not the leader (known leader: {leader})")
            .set_rationale(rationale::NOT_LEADER)
            .set_section("Raft §6; thesis §4.1, §4.3"),
        ChangeRejection::Pending { index } => bind!(out, index)
            .set_reason("the change at index {index} is still in progress")
            .set_rationale(rationale::ONE_CHANGE)
            .add_rules(&[Rule::OneChangeAtATime]),
        ChangeRejection::NothingCommittedInTerm => out
            .set_reason("it has not committed an entry in its own term yet")
            .set_rationale(rationale::ONE_CHANGE)
            .add_rules(&[Rule::ChangeAfterOwnCommit]),
        ChangeRejection::NotCaughtUp(other) => bind!(out, other)
            .set_reason("{other} has not caught up")
            .set_rationale(rationale::CAUGHT_UP)
            .add_rules(&[Rule::PromoteCaughtUp]),
        ChangeRejection::Invalid(reason) => bind!(out, reason),
    }
}

pub(super) fn describe_snapshot_reason(reason: SnapshotReason, out: &mut Description) -> &mut Description {
    match reason {
        SnapshotReason::Entries(count) => {
            bind!(out, count = Count::Entries(count)).set_reason("{count} applied since the last one")
        }
        SnapshotReason::Bytes(bytes) => {
            bind!(out, bytes).set_reason("its log has grown by {bytes} bytes since the last one")
        }
        SnapshotReason::Interval(age) => bind!(out, age).set_reason("the last one is {age} old"),
        SnapshotReason::Manual => out.set_reason("an operator requested it"),
    }
}

pub(super) fn describe_transfer_rejection(rejection: TransferRejection, out: &mut Description) -> &mut Description {
    match rejection {
        TransferRejection::NotLeader => out.set_reason("it is not the leader"),
        TransferRejection::LeadsAlready => out.set_reason("it is already the leader"),
        TransferRejection::NotAVoter => out.set_reason("{to} is not a voter"),
        TransferRejection::UnderWay(other) => bind!(out, other).set_reason("a transfer to {other} is in progress"),
    }
}
