//! Finds the moment at which a disabled rule would have acted.
//!
//! For the main safety rules, a detector looks for the step that the rule forbids. It picks the last one before the
//! violation, because earlier ones may have done no harm. Every other rule gets the first difference between the run
//! with the rule and the run without it.

use quorumscope_core::event::{CommitReason, Event};
use quorumscope_core::protocols::{hotstuff, paxos, pbft, raft};
use quorumscope_core::quorum::{byzantine_quorum, majority};
use quorumscope_core::record::{AnyHard, AnyMessage, Body, Record};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, Sequence, Term, Time};
use quorumscope_lab::scenario::Scenario;

use super::{Caption, CaptionKind, History};
use crate::words::captions as words;

/// Describes the record at a position, which belongs to the given node, if it is a step that one rule forbids.
type Detector = fn(&mut History, usize, NodeId) -> Option<String>;

/// The caption for the rules `blamed`, at or before the time of the `violation`.
pub(super) fn caption(history: &mut History, scenario: &Scenario, blamed: &[Rule], violation: Time) -> Option<Caption> {
    // A forbidden step at the time of the violation is often only the one that exposes an earlier one.
    let start = history.records.partition_point(|record| record.at < violation);
    let positions = (0..start).rev().chain(start..history.end_of(violation));
    let detected = blamed.iter().filter_map(|rule| detector(*rule)).find_map(|detect| {
        positions.clone().find_map(|position| {
            let Record { at, node, .. } = history.records[position];
            Some((at, detect(history, position, node?)?))
        })
    });
    let (at, text) = detected.or_else(|| first_difference(history, scenario, blamed, violation))?;
    Some(Caption { at, kind: CaptionKind::Rule, text })
}

fn detector(rule: Rule) -> Option<Detector> {
    Some(match rule {
        Rule::MajorityQuorum => minority_leader,
        Rule::OneVotePerTerm => second_vote,
        Rule::UpToDateCheck => vote_for_stale_log,
        Rule::ConsistencyCheck => append_after_mismatch,
        Rule::CommitOwnTermOnly => commit_of_older_term,
        Rule::PaxosHighestBallotWins => lower_ballot_adopted,
        Rule::PbftQuorum => small_quorum,
        Rule::PbftCommitAfterPrepared => unprepared_commit,
        Rule::PbftViewChangeKeepsPrepared => forgetful_view_change,
        Rule::HotStuffSafeNode => vote_against_lock,
        _ => return None,
    })
}

/// The protocol event in a record.
fn event(record: &Record) -> Option<&Event> {
    if let Body::Event(event) = &record.body { Some(event) } else { None }
}

/// The protocol events of `node` in `records`, newest first.
fn events_of(records: &[Record], node: NodeId) -> impl Iterator<Item = &Event> {
    records.iter().rev().filter(move |record| record.node == Some(node)).filter_map(event)
}

/// The term and the candidate of a Raft vote that `node` casts in `event`, including its vote for itself.
fn vote(event: &Event, node: NodeId) -> Option<(Term, NodeId)> {
    match *event {
        Event::Raft(raft::Event::VoteDecided { pre_vote: false, rejection: None, term, candidate, .. }) => {
            Some((term, candidate))
        }
        Event::Raft(raft::Event::BecameCandidate { term }) => Some((term, node)),
        _ => None,
    }
}

fn minority_leader(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::Raft(raft::Event::BecameLeader { term, votes }) = event(&history.records[position])? else {
        return None;
    };
    let (term, votes) = (*term, votes.len() as u32);
    // After a membership change, the initial voters no longer say what a majority is.
    let is_change = |event: &Event| matches!(event, Event::Raft(raft::Event::MembershipActivated { .. }));
    if events_of(&history.records[..position], node).any(is_change) {
        return None;
    }
    let voters = history.view_before(position).voters.len() as u32;
    (votes < majority(voters)).then(|| words::minority_leader(node, term, votes, voters))
}

fn second_vote(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let (term, candidate) = vote(event(&history.records[position])?, node)?;
    let mut earlier = events_of(&history.records[..position], node).filter_map(|event| vote(event, node));
    let (_, first) = earlier.find(|(earlier_term, first)| *earlier_term == term && *first != candidate)?;
    Some(words::second_vote(node, term, first, candidate))
}

fn vote_for_stale_log(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::Raft(raft::Event::VoteDecided {
        pre_vote: false,
        rejection: None,
        candidate,
        candidate_last,
        own_last,
        ..
    }) = *event(&history.records[position])?
    else {
        return None;
    };
    let is_behind = (candidate_last.1, candidate_last.0) < (own_last.1, own_last.0);
    is_behind.then(|| words::vote_for_stale_log(node, own_last, candidate, candidate_last))
}

fn append_after_mismatch(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::Raft(raft::Event::AppendAccepted { leader, .. }) = *event(&history.records[position])? else {
        return None;
    };
    let arrival = history.records[..position].iter().rposition(|record| record.body.begins_an_event())?;
    let Body::Delivered { message } = history.records[arrival].body else { return None };
    let Body::Sent { message: AnyMessage::Raft(raft::Message::AppendEntries(append)), .. } =
        &history.find(message)?.body
    else {
        return None;
    };
    let (index, expected) = (append.prev_log_index, append.prev_log_term);
    let found = history.view_before(arrival).nodes.get(&node)?.term_at(index)?;
    (found != expected).then(|| words::append_after_mismatch(node, leader, index, found, expected))
}

fn commit_of_older_term(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::Raft(raft::Event::CommitAdvanced { to, reason: CommitReason::QuorumHolds, .. }) =
        *event(&history.records[position])?
    else {
        return None;
    };
    let leader = history.view_before(position).nodes.get(&node)?;
    let entry = leader.entry(to).filter(|entry| entry.term < leader.status.term)?;
    Some(words::commit_of_older_term(node, leader.status.term, entry))
}

fn lower_ballot_adopted(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::Paxos(paxos::Event::Proposed(ballot, instance, paxos::ValueOrigin::Adopted(adopted))) =
        *event(&history.records[position])?
    else {
        return None;
    };
    let promised = events_of(&history.records[..position], node).find_map(|event| match event {
        Event::Paxos(paxos::Event::BecameLeader(won, by)) if *won == ballot => Some(by.clone()),
        _ => None,
    })?;
    // An acceptor accepts no lower ballot after its promise, so its votes for those are still the ones it reported.
    let view = history.view_before(position);
    let votes = promised.iter().filter_map(|acceptor| match &view.nodes.get(acceptor)?.hard {
        Some(AnyHard::Paxos(hard)) => hard.accepted.iter().rfind(|vote| vote.value.index == instance),
        _ => None,
    });
    let votes: Vec<&paxos::Vote> = votes.filter(|vote| vote.ballot < ballot).collect();
    let lower = votes.iter().find(|vote| vote.ballot == adopted)?;
    let higher = votes.iter().max_by_key(|vote| vote.ballot).filter(|higher| higher.value != lower.value)?;
    Some(words::lower_ballot_adopted(node, lower, higher))
}

fn small_quorum(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::Pbft(pbft::Event::Prepared { sequence, by, .. }) = event(&history.records[position])? else {
        return None;
    };
    let (sequence, votes) = (*sequence, by.len() as u32);
    let voters = history.view_before(position).voters.len() as u32;
    let needed = byzantine_quorum(voters);
    (votes < needed).then(|| words::small_quorum(node, sequence, votes, voters, needed))
}

/// The view and the sequence number that a PBFT replica prepares in `event`.
fn prepared(event: &Event) -> Option<(Term, Sequence)> {
    match *event {
        Event::Pbft(pbft::Event::Prepared { view, sequence, .. }) => Some((view, sequence)),
        _ => None,
    }
}

/// Without the rule every commit message is early. It does harm only if its sender never prepares the batch, and some
/// replica commits the batch.
fn unprepared_commit(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Body::Sent { message: AnyMessage::Pbft(pbft::Message::Commit(vote)), .. } = &history.records[position].body
    else {
        return None;
    };
    let slot = (vote.subject.view, vote.subject.sequence);
    let counts_it = |event: &Event| {
        matches!(event, Event::Pbft(pbft::Event::Committed { view, sequence, by, .. })
            if (*view, *sequence) == slot && by.contains(&node))
    };
    let is_counted = history.records[position..].iter().filter_map(event).any(counts_it);
    let is_prepared = events_of(&history.records, node).any(|event| prepared(event) == Some(slot));
    (is_counted && !is_prepared).then(|| words::unprepared_commit(node, slot.1))
}

fn forgetful_view_change(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Body::Sent { message: AnyMessage::Pbft(pbft::Message::ViewChange(change)), .. } =
        &history.records[position].body
    else {
        return None;
    };
    let (_, sequence) = events_of(&history.records[..position], node).find_map(prepared)?;
    let omits = change.replica == node && change.prepared.is_empty() && sequence > change.low();
    omits.then(|| words::forgetful_view_change(node, change.view, sequence))
}

fn vote_against_lock(history: &mut History, position: usize, node: NodeId) -> Option<String> {
    let Event::HotStuff(hotstuff::Event::Voted { view, justify, lock, .. }) = *event(&history.records[position])?
    else {
        return None;
    };
    (justify < lock).then(|| words::vote_against_lock(node, view, justify, lock))
}

/// The first event, up to the time `until`, that differs if the rules `blamed` are on.
fn first_difference(off: &History, scenario: &Scenario, blamed: &[Rule], until: Time) -> Option<(Time, String)> {
    let mut sound = scenario.clone();
    sound.rules_off.retain(|rule| !blamed.contains(rule));
    let on = History::record(&sound, until)?;
    let agree = |(a, b): (&Record, &Record)| {
        (a.at, a.node) == (b.at, b.node) && (a.body == b.body || off.sentence(a) == on.sentence(b))
    };
    let position = off.records.iter().zip(&on.records).position(|pair| !agree(pair))?;
    let at = off.records[position].at.min(on.records[position].at);
    let [without, with] = [off, &on].map(|history| {
        let rest = history.records[position..].iter().take_while(|record| record.at == at);
        let same_event = rest.enumerate().take_while(|(offset, record)| *offset == 0 || !record.body.begins_an_event());
        let is_network = |record: &Record| matches!(record.body, Body::Departed { .. } | Body::Dropped { .. });
        same_event.map(|(_, record)| record).filter(|record| !is_network(record)).collect::<Vec<_>>()
    });
    // A node's note says more than the message or the write that it causes.
    let describe = |history: &History, own: &[&Record], other: &[&Record]| {
        let is_new = |record: &&&Record| other.iter().all(|other| other.body != record.body);
        let note = own.iter().filter(is_new).find(|record| event(record).is_some());
        note.or_else(|| own.iter().find(is_new)).map(|record| history.sentence(record))
    };
    Some((at, words::difference(describe(off, &without, &with), describe(&on, &with, &without))?))
}
