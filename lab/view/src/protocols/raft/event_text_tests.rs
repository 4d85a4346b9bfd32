//! Tests of the sentences for Raft's events.

use super::*;
use crate::causes::Explanation;
use quorumscope_core::event::{ChangeOutcome, ChangeRejection, Limit, SnapshotReason, TransferRejection};
use quorumscope_core::event::{FollowerReason, IgnoreReason, TimerReason, VoteRejection};
use quorumscope_core::membership::InvalidMembershipChange;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::Names;
use quorumscope_core::types::{LogIndex, NodeId, TimeDelta};

fn explain(node: NodeId, event: &Event) -> Explanation {
    let mut out = Description::with_text(node, Names::NONE);
    describe(event, &mut out);
    out.to_explanation()
}

const NODE: NodeId = NodeId(4);

/// The last entries are given as index and term.
fn vote_decision(rejection: Option<VoteRejection>, candidate_last: (u64, u64), own_last: (u64, u64)) -> Event {
    let last = |(index, term)| (LogIndex(index), Term(term));
    Event::VoteDecided {
        pre_vote: false,
        term: Term(2),
        candidate: NodeId(1),
        candidate_last: last(candidate_last),
        own_last: last(own_last),
        rejection,
    }
}

fn membership_with_observer(observer: NodeId) -> Membership {
    Membership { observers: vec![observer], ..Membership::from_voters(vec![NodeId(1), NodeId(2)]) }
}

/// One event for each wording that `describe` can choose.
fn sample_events() -> Vec<Event> {
    let mut events = vec![
        Event::Recovered { term: Term(1), voted_for: None, last_index: LogIndex(0) },
        Event::TermAdopted { from: Term(1), to: Term(2), seen_from: None },
        Event::TermAdopted { from: Term(1), to: Term(2), seen_from: Some(NodeId(1)) },
        Event::BecamePreCandidate { prospective: Term(2) },
        Event::BecameCandidate { term: Term(2) },
        Event::BecameLeader { term: Term(2), votes: vec![NodeId(1), NodeId(4)] },
        Event::EntriesAppended { first: LogIndex(3), last: LogIndex(4), term: Term(2) },
        Event::AppendAccepted { leader: NodeId(1), matched: LogIndex(4), new: 2 },
        Event::AppendAccepted { leader: NodeId(1), matched: LogIndex(4), new: 0 },
        Event::LogTruncated { from: LogIndex(5), through: LogIndex(6), leader: NodeId(1) },
        Event::AppendRejected { leader: NodeId(1), expected: (LogIndex(5), Term(1)), found: None },
        Event::AppendRejected { leader: NodeId(1), expected: (LogIndex(5), Term(1)), found: Some(Term(2)) },
        Event::NextIndexMoved { follower: NodeId(1), from: LogIndex(6), to: LogIndex(3) },
        Event::CommitAdvanced { from: LogIndex(1), to: LogIndex(2), reason: CommitReason::QuorumHolds },
        Event::CommitAdvanced { from: LogIndex(1), to: LogIndex(2), reason: CommitReason::LeaderCommit(NodeId(1)) },
        Event::CommitHeld { quorum_index: LogIndex(2), entry_term: Term(2), current_term: Term(4) },
        Event::ProposalRejected { leader: None, overloaded: false, limit: None },
        Event::ProposalRejected { leader: Some(NodeId(1)), overloaded: false, limit: None },
        Event::ProposalRejected { leader: Some(NodeId(1)), overloaded: true, limit: None },
        Event::ProposalRejected { leader: Some(NodeId(1)), overloaded: true, limit: Some(Limit::Entries(9)) },
        Event::ProposalTooLarge { bytes: 8, limit: 7 },
        Event::WindowFull { follower: NodeId(1), limit: Limit::Bytes(9) },
        Event::LeadershipPreferred { to: NodeId(1), zone: 0, own: None, calm: TimeDelta(1_200_000) },
        Event::LeadershipPreferred { to: NodeId(1), zone: 0, own: Some(1), calm: TimeDelta(1_200_000) },
        Event::AcknowledgedEarly { index: LogIndex(3), term: Term(2), commit: LogIndex(1) },
        vote_decision(None, (7, 1), (7, 1)),
        Event::DiskHangs { waited: TimeDelta(300_000) },
        Event::CheckQuorumFailed { heard: vec![NODE], within: TimeDelta(300_000) },
        Event::ReadsForwarded { leader: NodeId(1), reads: 2 },
        Event::ReadsHeld { reads: 1, term: Term(2) },
        Event::ReadRoundBegan { round: 3, reads: 2, index: LogIndex(4) },
        Event::ReadRoundConfirmed { round: 3, reads: 2, index: LogIndex(4) },
        Event::ReadByLease { index: LogIndex(4), left: TimeDelta(20_000) },
        Event::ReadsRejected { reads: 1, leader: None },
        Event::ReadsRejected { reads: 1, leader: Some(NodeId(1)) },
        Event::TransferBegan { to: NodeId(1), lacks: 2, within: TimeDelta(300_000) },
        Event::TimeoutNowSent { to: NodeId(1) },
        Event::TimeoutNowTaken { from: NodeId(1) },
        Event::TransferAborted { to: NodeId(1) },
        Event::TransferOver { to: NodeId(1), leader: NodeId(1) },
        Event::TransferOver { to: NodeId(1), leader: NodeId(2) },
        Event::ChangeAccepted { index: LogIndex(3), members: Membership::from_voters(vec![NODE]).into() },
        Event::ChangeOver { index: LogIndex(3), fate: ChangeOutcome::Committed },
        Event::ChangeOver { index: LogIndex(3), fate: ChangeOutcome::RolledBack },
        Event::ChangeOver { index: LogIndex(3), fate: ChangeOutcome::Unknown },
        Event::LearnerCaughtUp { learner: NodeId(1), index: LogIndex(3) },
        Event::ProposalRejectedInTransfer { to: NodeId(1) },
    ];

    // Add every reason of the events that carry one.
    for consistency in [ReadConsistency::Index, ReadConsistency::Lease, ReadConsistency::Stale] {
        events.push(Event::ReadServed { index: LogIndex(4), consistency });
    }
    for reason in [
        TransferRejection::NotLeader,
        TransferRejection::LeadsAlready,
        TransferRejection::NotAVoter,
        TransferRejection::UnderWay(NodeId(2)),
    ] {
        events.push(Event::TransferRejected { to: NodeId(1), reason });
    }
    for reason in [
        TimerReason::Started,
        TimerReason::LeaderContact,
        TimerReason::GrantedVote,
        TimerReason::ElectionBegan,
        TimerReason::SteppedDown,
        TimerReason::DiskHangs,
    ] {
        events.push(Event::ElectionTimerSet { timeout: TimeDelta(212_000), reason });
    }
    for reason in [
        FollowerReason::HigherTerm,
        FollowerReason::LeaderOfThisTerm,
        FollowerReason::PreVoteLost,
        FollowerReason::QuorumLost,
        FollowerReason::DiskHangs,
    ] {
        for leader in [None, Some(NodeId(1))] {
            events.push(Event::BecameFollower { term: Term(2), leader, reason });
        }
    }
    for rejection in [
        VoteRejection::StaleTerm,
        VoteRejection::AlreadyVotedFor(NodeId(5)),
        VoteRejection::LogBehind,
        VoteRejection::LeaderAlive(NodeId(3)),
        VoteRejection::StoreLost,
        VoteRejection::JustRestarted,
        VoteRejection::DiskHangs,
    ] {
        events.push(vote_decision(Some(rejection), (5, 1), (7, 1)));
    }
    for reason in [
        IgnoreReason::StaleTerm,
        IgnoreReason::WrongRole,
        IgnoreReason::Outdated,
        IgnoreReason::NotAMember,
        IgnoreReason::Malformed,
        IgnoreReason::TooLarge,
        IgnoreReason::PartialStore,
    ] {
        events.push(Event::MessageIgnored { from: NodeId(1), reason });
    }
    for (pre_vote, granted) in [(false, true), (false, false), (true, true), (true, false)] {
        events.push(Event::VoteCounted {
            pre_vote,
            term: Term(2),
            voter: NodeId(1),
            granted,
            granted_total: 2,
            needed: 3,
        });
    }

    // Add the events of snapshots, edges and configurations.
    let index = LogIndex(9);
    let base = LogIndex(4);
    for reason in [
        SnapshotReason::Entries(5),
        SnapshotReason::Bytes(5),
        SnapshotReason::Interval(TimeDelta(5)),
        SnapshotReason::Manual,
    ] {
        events.push(Event::SnapshotStarted { index, previous: base, reason });
    }
    for dropped in [0, 1, 2] {
        events.push(Event::LogCompacted { snapshot: index, bytes: 80, base, dropped });
    }
    for commit in [base, index] {
        events.push(Event::SnapshotNotNeeded { leader: NodeId(1), index, commit });
    }
    let leader = NodeId(1);
    let follower = NodeId(2);
    let next = LogIndex(3);
    events.extend([
        Event::FeederChosen { node: follower, feeder: Some(NodeId(3)) },
        Event::FeederChosen { node: follower, feeder: None },
        Event::ProjectionSent { edge: follower, index, bytes: 80 },
        Event::SnapshotTransferStarted { follower, next, base, index, bytes: 80 },
        Event::SnapshotTransferResumed { follower, index, offset: 40 },
        Event::SnapshotTransferEnded { follower, index },
        Event::SnapshotPartsDropped { leader, index: base, received: 40, by: Some(index) },
        Event::SnapshotPartsDropped { leader, index: base, received: 40, by: None },
        Event::SnapshotAccepted { leader, last: (index, Term(2)), bytes: 80, superseded: base },
        Event::SnapshotRestored { index },
        Event::MembershipActivated { index, members: membership_with_observer(NodeId(3)).into() },
        Event::MembershipActivated { index: LogIndex::ZERO, members: membership_with_observer(NodeId(3)).into() },
        Event::MembershipActivated { index, members: membership_with_observer(NODE).into() },
        Event::ChangeRejected { reason: ChangeRejection::Invalid(InvalidMembershipChange::IsObserver(NODE)) },
    ]);
    events
}

/// Every sentence starts with a node, ends with a full stop, and has no unfilled placeholder.
#[test]
fn every_event_has_complete_sentence() {
    for event in sample_events() {
        let sentence = explain(NODE, &event).sentence;
        assert!(sentence.starts_with('n') && sentence.ends_with('.'), "{sentence}");
        assert!(!sentence.contains(['{', '}']), "{sentence}");
        assert!(!sentence.contains("nobody"), "{sentence}");
    }
}

#[test]
fn cited_rules_exist() {
    for event in sample_events() {
        for rule in explain(NODE, &event).rules {
            assert!(Rule::named(rule).is_some(), "{rule}");
        }
    }
}

#[test]
fn granted_vote_compares_last_entries() {
    let explanation = explain(NODE, &vote_decision(None, (7, 1), (7, 1)));
    assert_eq!(
        explanation.sentence,
        "n4 voted for n1 in term 2: n1's log ends with entry 7 of term 1, as n4's does, so n1 is not behind."
    );
    let empty_logs_sentence = explain(NODE, &vote_decision(None, (0, 0), (0, 0))).sentence;
    assert_eq!(empty_logs_sentence, "n4 voted for n1 in term 2: both logs are empty, so n1 is not behind.");
    assert_eq!(explanation.paper, "Raft §5.2, §5.4.1");
    assert_eq!(explanation.rules, ["raft.one-vote-per-term", "raft.up-to-date-check"]);
}

#[test]
fn vote_for_stale_log_is_flagged() {
    let explanation = explain(NODE, &vote_decision(None, (9, 1), (2, 2)));
    assert!(
        explanation.sentence.contains(
            "although n1 is behind, as its log ends with entry 9 of term 1 and n4's ends with entry 2 of term 2"
        ),
        "{}",
        explanation.sentence
    );
}

#[test]
fn pre_vote_uses_conditional_wording() {
    let Event::VoteDecided { term, candidate, candidate_last, own_last, .. } = vote_decision(None, (7, 1), (7, 1))
    else {
        unreachable!("vote_decision builds this variant")
    };
    for rejection in [None, Some(VoteRejection::LeaderAlive(NodeId(3)))] {
        let event = Event::VoteDecided { pre_vote: true, term, candidate, candidate_last, own_last, rejection };
        let explanation = explain(NODE, &event);
        assert!(explanation.sentence.starts_with("n4 would "), "{}", explanation.sentence);
        assert_eq!(explanation.paper, "thesis §9.6");
    }
}

#[test]
fn held_commit_cites_figure_8() {
    let explanation =
        explain(NODE, &Event::CommitHeld { quorum_index: LogIndex(2), entry_term: Term(2), current_term: Term(4) });
    assert_eq!(
        explanation.sentence,
        "n4 does not commit up to index 2 although a quorum holds it: the entry is from term 2, but n4 leads term 4."
    );
    assert_eq!((explanation.paper, explanation.rules), ("Raft §5.4.2, Figure 8", vec!["raft.commit-own-term-only"]));
}

#[test]
fn configuration_principle_depends_on_own_role() {
    let explain_with_observer = |observer| {
        explain(
            NODE,
            &Event::MembershipActivated { index: LogIndex(9), members: membership_with_observer(observer).into() },
        )
    };
    let as_observer = explain_with_observer(NODE);
    assert_eq!(
        as_observer.sentence,
        "n4 uses the configuration at index 9, in which it is an observer: voters n1, n2; observers n4."
    );
    assert_eq!(
        (as_observer.principle, as_observer.rules),
        (rationale::OBSERVER.principle(), vec![Rule::VotersConfirm.name()])
    );
    assert_eq!(explain_with_observer(NodeId(3)).principle, rationale::JOINT.principle());
}
