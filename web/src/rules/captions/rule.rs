//! Finds the moment at which a disabled rule would have acted.
//!
//! Raft's and PBFT's handlers report the step that a rule forbids with `explain!`, and `waived` in `paper.toml` has its
//! caption. A detector takes their place if no handler reports the rule, if the caption needs a value that the report
//! lacks, or if only another record shows that the step did harm.
//!
//! For a safety rule, the last such step before the violation counts, because earlier ones may have done no harm. For a
//! liveness rule it is the first, because the later ones repeat it. Every other rule gets the first difference between
//! the run with the rule and the run without it.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::event::{CommitReason, Event};
use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::protocols::{hotstuff, paxos, pbft, raft};
use quorumscope_core::quorum::majority;
use quorumscope_core::record::{AnyHard, AnyMessage, Body, Record};
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_core::types::{NodeId, Sequence, Term, Time};
use quorumscope_lab::scenario::Scenario;
use quorumscope_view::step::reasons::describe_waived_rule;
use quorumscope_view::view_model::peer_message_display;

use super::{Caption, CaptionKind, History, text};

/// Describes the record at a position, which belongs to the given node, if it is a step that one rule forbids.
type Detector = fn(&mut History, usize, NodeId) -> Option<String>;

/// The caption for the rules `blamed`, at or before `violation_time`.
pub(super) fn caption(
    history: &mut History,
    scenario: &Scenario,
    blamed: &[Rule],
    violation_time: Time,
) -> Option<Caption> {
    let start = history.records.partition_point(|record| record.at < violation_time);
    let end = history.position_after(violation_time);
    for rule in blamed {
        let positions: Vec<usize> = match rule.kind() {
            // A forbidden step at the time of the violation is often only the one that exposes an earlier one.
            RuleKind::Safety => (0..start).rev().chain(start..end).collect(),
            RuleKind::Liveness => (0..end).collect(),
        };
        for position in positions {
            if let Some(text) = describe_forbidden_step(history, position, *rule) {
                return Some(Caption { at: history.records[position].at, kind: CaptionKind::Rule, text });
            }
        }
    }

    let (at, text) = first_difference(history, scenario, blamed, violation_time)?;
    Some(Caption { at, kind: CaptionKind::Rule, text })
}

/// Describes the record at `position`, if it is a step that `rule` forbids.
fn describe_forbidden_step(history: &mut History, position: usize, rule: Rule) -> Option<String> {
    let record = &history.records[position];
    let node = record.node?;
    match detector_for(rule) {
        Some(detect) => detect(history, position, node),
        None => describe_waived_rule(&history.timeline, record, rule),
    }
}

fn detector_for(rule: Rule) -> Option<Detector> {
    Some(match rule {
        Rule::MajorityQuorum => detect_minority_leader,
        Rule::OneVotePerTerm | Rule::VoteKeptWithinTerm => detect_second_vote,
        Rule::CommitOwnTermOnly => detect_commit_of_older_term,
        Rule::KeepMatchingSuffix => detect_truncation_without_conflict,
        Rule::ExactlyOnce => detect_second_execution,
        Rule::SnapshotCarriesSessions => detect_snapshot_without_sessions,
        Rule::SnapshotRetry => detect_lost_snapshot_chunk,
        Rule::PbftSnapshotMatchesProof => detect_unverified_transfer,
        Rule::PersistVoteBeforeReply
        | Rule::PersistAppendBeforeReply
        | Rule::PersistBeforeCampaign
        | Rule::SnapshotDurableBeforeReply
        | Rule::PaxosPersistPromise
        | Rule::PaxosPersistAccepted
        | Rule::PaxosPersistBeforePrepare
        | Rule::PbftPersistBeforePrepare
        | Rule::PbftPersistBeforeCommit
        | Rule::PbftPersistBeforeViewChange
        | Rule::HotStuffPersistBeforeVote
        | Rule::HybridPersistBeforeAck
        | Rule::HybridPersistBeforeVote
        | Rule::HybridPersistBeforeStop => detect_announced_write_lost,
        Rule::PaxosHighestBallotWins => detect_lower_ballot_adopted,
        Rule::PbftCommitAfterPrepared => detect_unprepared_commit,
        Rule::PbftViewChangeKeepsPrepared => detect_forgetful_view_change,
        Rule::HotStuffSafeNode => detect_vote_against_lock,
        _ => return None,
    })
}

/// The protocol event in a record.
fn protocol_event(record: &Record) -> Option<&Event> {
    if let Body::Event(event) = &record.body { Some(event) } else { None }
}

/// The protocol events of `node` in `records`, newest first.
fn events_of(records: &[Record], node: NodeId) -> impl Iterator<Item = &Event> {
    records.iter().rev().filter(move |record| record.node == Some(node)).filter_map(protocol_event)
}

/// The term and the candidate of a Raft vote that `node` casts in `event`, including its vote for itself.
fn cast_vote(event: &Event, node: NodeId) -> Option<(Term, NodeId)> {
    match *event {
        Event::Raft(raft::Event::VoteDecided { pre_vote: false, rejection: None, term, candidate, .. }) => {
            Some((term, candidate))
        }
        Event::Raft(raft::Event::BecameCandidate { term }) => Some((term, node)),
        _ => None,
    }
}

fn detect_minority_leader(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Event::Raft(raft::Event::BecameLeader { term, votes }) = protocol_event(&history.records[position])? else {
        return None;
    };
    let term = *term;
    let votes = votes.len() as u32;

    // After a membership change, the initial voters no longer say what a majority is.
    let is_membership_change = |event: &Event| matches!(event, Event::Raft(raft::Event::MembershipActivated { .. }));
    if events_of(&history.records[..position], node).any(is_membership_change) {
        return None;
    }
    let voters = history.view_before(position).voters.len() as u32;
    if votes < majority(voters) { Some(text::minority_leader(node, term, votes, voters, &names)) } else { None }
}

fn detect_second_vote(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let (term, candidate) = cast_vote(protocol_event(&history.records[position])?, node)?;
    let mut earlier_votes = events_of(&history.records[..position], node).filter_map(|event| cast_vote(event, node));
    let (_, first_candidate) =
        earlier_votes.find(|(earlier_term, first_candidate)| *earlier_term == term && *first_candidate != candidate)?;
    Some(text::second_vote(node, term, first_candidate, candidate, &names))
}

fn detect_commit_of_older_term(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Event::Raft(raft::Event::CommitAdvanced { to, reason: CommitReason::QuorumHolds, .. }) =
        *protocol_event(&history.records[position])?
    else {
        return None;
    };
    let leader = history.view_before(position).nodes.get(&node)?;
    let entry = leader.entry(to).filter(|entry| entry.term < leader.status.term)?;
    Some(text::commit_of_older_term(node, leader.status.term, entry, &names))
}

fn detect_truncation_without_conflict(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let record = &history.records[position];
    let Event::Raft(raft::Event::LogTruncated { from, leader, .. }) = *protocol_event(record)? else { return None };
    let arrival = history.record_by_id(record.cause?)?;
    let Body::Delivered { message } = arrival.body else { return None };
    if !arrival.evaluations.iter().any(|evaluation| evaluation.outcome == RuleOutcome::Waived) {
        return None;
    }

    let sent_at = history.record_by_id(message)?.at;
    let arrival_position = history.timeline.find(arrival.id)?;
    let removed = history.timeline.view_at(arrival_position).nodes.get(&node)?.entry(from)?;
    Some(text::truncation_without_conflict(node, leader, sent_at, removed, &names))
}

fn detect_second_execution(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Body::AppliedThrough { through, .. } = history.records[position].body else { return None };
    let log = &history.view_before(position).nodes.get(&node)?.log;
    let retry = log.iter().find(|entry| entry.index == through && entry.kind == EntryKind::Command)?;
    let original = log.iter().find(|entry| (entry.client, entry.number) == (retry.client, retry.number))?;
    if original.index < retry.index { Some(text::second_execution(node, original.index, retry, &names)) } else { None }
}

fn detect_snapshot_without_sessions(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Event::Raft(raft::Event::SnapshotRestored { index }) = *protocol_event(&history.records[position])? else {
        return None;
    };
    Some(text::snapshot_without_sessions(node, index, &names))
}

fn detect_lost_snapshot_chunk(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let sent = &history.records[position];
    let Body::Sent { to, message: AnyMessage::Raft(raft::Message::InstallSnapshot(_)), .. } = sent.body else {
        return None;
    };
    let drops_chunk = |record: &Record| matches!(record.body, Body::Dropped { message, .. } if message == sent.id);
    let is_lost = history.records[position..].iter().any(drops_chunk);
    if is_lost { Some(text::snapshot_chunk_lost(node, to, &names)) } else { None }
}

fn detect_unverified_transfer(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let event = protocol_event(&history.records[position])?;
    let Event::Pbft(pbft::Event::Kernel(KernelEvent::TransferBegan { sequence, .. })) = *event else { return None };
    Some(text::unverified_transfer(node, sequence, &names))
}

/// Finds a crash that loses a write, after the node has sent a message without waiting for that write.
fn detect_announced_write_lost(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Body::Crashed { survived } = history.records[position].body else { return None };
    let pending_writes = &history.view_before(position).nodes.get(&node)?.writing;
    let first_lost = pending_writes.iter().map(|write| write.write_id).find(|write_id| Some(*write_id) > survived)?;

    let own_records = || history.records[..position].iter().filter(|record| record.node == Some(node));
    let begins_lost_write =
        |record: &&Record| matches!(&record.body, Body::WriteBegan(write) if write.write_id == first_lost);
    // A step records its messages before its write.
    let writing_step = own_records().find(begins_lost_write)?.cause;
    for record in own_records().skip_while(|record| record.cause != writing_step) {
        if let Body::Sent { message, after: None, .. } = &record.body {
            return Some(text::announced_write_lost(node, &peer_message_display(message, &names).name, &names));
        }
    }
    None
}

fn detect_lower_ballot_adopted(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Event::Paxos(paxos::Event::Proposed(ballot, instance, paxos::ValueOrigin::Adopted(adopted))) =
        *protocol_event(&history.records[position])?
    else {
        return None;
    };
    let promising_acceptors = events_of(&history.records[..position], node).find_map(|event| match event {
        Event::Paxos(paxos::Event::BecameLeader(won_ballot, acceptors)) if *won_ballot == ballot => {
            Some(acceptors.clone())
        }
        _ => None,
    })?;

    // An acceptor accepts no lower ballot after its promise, so its votes for those are still the ones it reported.
    let view = history.view_before(position);
    let votes = promising_acceptors.iter().filter_map(|acceptor| match &view.nodes.get(acceptor)?.hard {
        Some(AnyHard::Paxos(hard)) => hard.accepted.iter().rfind(|vote| vote.value.index == instance),
        _ => None,
    });
    let votes: Vec<&paxos::Vote> = votes.filter(|vote| vote.ballot < ballot).collect();

    let lower_vote = votes.iter().find(|vote| vote.ballot == adopted)?;
    let higher_vote =
        votes.iter().max_by_key(|vote| vote.ballot).filter(|higher_vote| higher_vote.value != lower_vote.value)?;
    Some(text::lower_ballot_adopted(node, lower_vote, higher_vote, &names))
}

/// The view and the sequence number that a PBFT replica prepares in `event`.
fn prepared_slot(event: &Event) -> Option<(Term, Sequence)> {
    match *event {
        Event::Pbft(pbft::Event::Prepared { view, sequence, .. }) => Some((view, sequence)),
        _ => None,
    }
}

/// Without the rule every commit message is early. It does harm only if its sender never prepares the batch, and some
/// replica commits the batch.
fn detect_unprepared_commit(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Body::Sent { message: AnyMessage::Pbft(pbft::Message::Commit(vote)), .. } = &history.records[position].body
    else {
        return None;
    };
    let sequence = vote.subject.sequence;
    let slot = (vote.subject.view, sequence);

    let counts_vote = |event: &Event| {
        matches!(event, Event::Pbft(pbft::Event::Committed { view, sequence, by, .. })
            if (*view, *sequence) == slot && by.contains(&node))
    };
    let is_counted = history.records[position..].iter().filter_map(protocol_event).any(counts_vote);
    let is_prepared = events_of(&history.records, node).any(|event| prepared_slot(event) == Some(slot));
    if is_counted && !is_prepared { Some(text::unprepared_commit(node, sequence, &names)) } else { None }
}

fn detect_forgetful_view_change(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Body::Sent { message: AnyMessage::Pbft(pbft::Message::ViewChange(change)), .. } =
        &history.records[position].body
    else {
        return None;
    };
    let (_, sequence) = events_of(&history.records[..position], node).find_map(prepared_slot)?;
    let omits_prepared_batch = change.replica == node && change.prepared.is_empty() && sequence > change.low();
    if omits_prepared_batch {
        Some(text::view_change_omits_prepared(node, change.view, sequence, &names))
    } else {
        None
    }
}

fn detect_vote_against_lock(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let names = history.timeline.names().clone();
    let Event::HotStuff(hotstuff::Event::Voted { view, justify, lock, .. }) =
        *protocol_event(&history.records[position])?
    else {
        return None;
    };
    if justify < lock { Some(text::vote_against_lock(node, view, justify, lock, &names)) } else { None }
}

/// The first event, up to the time `deadline`, that differs if the rules `blamed` are on.
fn first_difference(
    rules_off: &History,
    scenario: &Scenario,
    blamed: &[Rule],
    deadline: Time,
) -> Option<(Time, String)> {
    let mut with_rules = scenario.clone();
    with_rules.rules_off.retain(|rule| !blamed.contains(rule));
    let rules_on = History::record(&with_rules, deadline)?;

    let are_equivalent = |off: &Record, on: &Record| {
        let is_same_place = off.at == on.at && off.node == on.node;
        is_same_place && (off.body == on.body || rules_off.describe(off) == rules_on.describe(on))
    };
    let position = rules_off.records.iter().zip(&rules_on.records).position(|(off, on)| !are_equivalent(off, on))?;
    let at = rules_off.records[position].at.min(rules_on.records[position].at);

    let records_off = rest_of_event(&rules_off.records[position..], at);
    let records_on = rest_of_event(&rules_on.records[position..], at);
    let text_off = describe_extra_record(rules_off, &records_off, &records_on);
    let text_on = describe_extra_record(&rules_on, &records_on, &records_off);
    Some((at, text::first_difference(text_off, text_on)?))
}

/// The leading `records` that belong to one event at the time `at`, without those of the network, and without
/// status changes, which only repeat the protocol's events.
fn rest_of_event(records: &[Record], at: Time) -> Vec<&Record> {
    let mut event_records = Vec::new();
    for (offset, record) in records.iter().enumerate() {
        let begins_next_event = offset > 0 && record.body.begins_an_event();
        if record.at != at || begins_next_event {
            break;
        }
        if !matches!(record.body, Body::Departed { .. } | Body::Dropped { .. } | Body::Status(_)) {
            event_records.push(record);
        }
    }
    event_records
}

/// Describes one of `records` that `others` lacks. It prefers a protocol event, which says more than the message or the
/// write that it causes.
fn describe_extra_record(history: &History, records: &[&Record], others: &[&Record]) -> Option<String> {
    let is_extra = |record: &Record| others.iter().all(|other| other.body != record.body);
    let extra_event = records.iter().find(|record| is_extra(record) && protocol_event(record).is_some());
    let record = extra_event.or_else(|| records.iter().find(|record| is_extra(record)))?;
    Some(history.describe(record))
}
