//! Checks Raft's safety properties (Raft paper, Figure 3) using only the messages.
//!
//! A violation is a set of two or three mutually inconsistent messages. It does not identify the cause: a node that
//! only sends a wrong `prev_log_term` looks like one that has lost an entry. A message counts once it is sent, even if
//! it is lost. Messages do not reveal a follower's log, so a corrupt log is detected only when its node becomes leader.

use std::collections::BTreeMap;

use quorumscope_maelstrom::journal::{Entry, Event, Fault, NodeIndex};
use quorumscope_maelstrom::{Field, FieldMap};

use crate::import::draft::truncated;
use crate::{Check, LineId};

use super::body::{Append, LogEntry, MessageKind, RaftMessage};
use super::coverage::{Coverage, Evaluation, SkipReason};
use super::fields::MessageFields;
use super::to_timestamp;

/// The description of one check.
struct Property {
    name: &'static str,
    statement: &'static str,
    /// What `Finding::compared` counts.
    unit: &'static str,
    /// The fields that the check reads.
    required_fields: &'static [Field],
    /// The explanation if all those fields are present and nothing was compared.
    not_exercised: &'static str,
}

const VOTE_UNIQUENESS: Property = Property {
    name: "vote uniqueness",
    statement: "No node votes for two candidates in one term.",
    unit: "vote",
    required_fields: &[Field::Term, Field::VoteGranted],
    not_exercised: "no vote was granted, or votes look like pre-votes; map pre_vote with --fields, or set in_reply_to",
};

const ELECTION_SAFETY: Property = Property {
    name: "election safety",
    statement: "No term has two leaders.",
    unit: "term",
    required_fields: &[Field::Term, Field::PrevLogIndex, Field::Entries],
    not_exercised: "no message is clearly an AppendEntries request; give it the type append_entries",
};

const APPEND_ONLY: Property = Property {
    name: "leader append-only",
    statement: "No leader sends two different entries for one index.",
    unit: "entry comparison",
    required_fields: &[Field::Term, Field::PrevLogIndex, Field::Entries, Field::EntryTerm],
    not_exercised: "no recognized AppendEntries requests share an entry; replicate writes to three or more nodes",
};

const LOG_MATCHING: Property = Property {
    name: "log matching",
    statement: "Entries with the same index and term hold the same command.",
    required_fields: &[Field::Term, Field::PrevLogIndex, Field::Entries, Field::EntryTerm, Field::EntryCommand],
    ..APPEND_ONLY
};

const COMPLETENESS: Property = Property {
    name: "leader completeness",
    statement: "No leader replaces a committed entry.",
    unit: "entry comparison",
    required_fields: &[Field::Term, Field::PrevLogIndex, Field::Entries, Field::LeaderCommit, Field::PrevLogTerm],
    not_exercised: "no later leader showed a committed entry; use --faults heavy, more seeds or a later --until",
};

/// The first violation of one property.
#[derive(Default)]
struct Finding {
    /// The journal indexes of the messages, in order. Empty while the property holds.
    indexes: Vec<usize>,
    text: String,
    /// The number of items that could have revealed a violation.
    compared: usize,
}

/// An entry in a leader's log, and the first message that reveals it.
struct RevealedEntry<'a> {
    entry: LogEntry<'a>,
    message: &'a RaftMessage<'a>,
}

/// The parts of the leaders' logs that their messages have revealed.
#[derive(Default)]
struct LeaderLogs<'a> {
    revealed: Vec<RevealedEntry<'a>>,
    /// Positions in `revealed`, by the leader's term and the entry's index.
    by_leader: BTreeMap<(i64, i64), usize>,
    /// Positions in `revealed` of the entries with a text, by the entry's term and index.
    by_entry: BTreeMap<(i64, i64), usize>,
    /// Each new maximum of the commit index, with the message that announced it.
    commits: Vec<(i64, &'a RaftMessage<'a>)>,
    append_only: Finding,
    matching: Finding,
}

/// Evaluates all five properties.
pub(super) fn evaluate(entries: &[Entry], raft_messages: &[RaftMessage<'_>], map: &FieldMap) -> [Evaluation; 5] {
    let (election_safety, logs) = check_leaders(raft_messages, map);
    let completeness = logs.check_completeness();
    let findings = [
        (VOTE_UNIQUENESS, check_vote_uniqueness(entries, raft_messages)),
        (ELECTION_SAFETY, election_safety),
        (APPEND_ONLY, logs.append_only),
        (LOG_MATCHING, logs.matching),
        (COMPLETENESS, completeness),
    ];

    findings.map(|(property, Finding { indexes, text, compared })| {
        let skip_reason = if compared == 0 {
            find_missing_field(entries, raft_messages, map, property.required_fields)
        } else {
            None
        };
        let skip_reason = skip_reason.unwrap_or(SkipReason::NotExercised(property.not_exercised));
        let coverage = Coverage { check: property.name, compared, unit: property.unit, skip_reason };
        let at = indexes.last().map(|last| to_timestamp(entries[*last].at));
        let lines = indexes.iter().map(|index| LineId(*index as u32)).collect();
        let text =
            if at.is_some() { text } else { format!("{} Checked: {}.", property.statement, coverage.describe()) };
        Evaluation { check: Check { name: property.name.into(), holds: Some(at.is_none()), text, at, lines }, coverage }
    })
}

/// Returns the first of the `required` fields that the messages lack.
fn find_missing_field(
    entries: &[Entry],
    raft_messages: &[RaftMessage<'_>],
    map: &FieldMap,
    required: &[Field],
) -> Option<SkipReason> {
    let messages = || {
        entries.iter().filter_map(|entry| match &entry.event {
            Event::Message(message) => Some(MessageFields::from_message(&message.body, map)),
            _ => None,
        })
    };
    if entries.iter().any(|entry| matches!(entry.event, Event::Aborted(_))) {
        return Some(SkipReason::EndedEarly);
    }

    if messages().next().is_none() {
        return Some(SkipReason::NoMessages);
    }

    let log_entries = || appends(raft_messages).flat_map(Append::entries);
    let is_present = |field: Field| match field {
        Field::EntryTerm => log_entries().next().is_some() || !appends(raft_messages).any(Append::has_entries),
        Field::EntryCommand => {
            log_entries().next().is_none() || log_entries().any(|entry| entry.has_same_command(&entry, map).is_some())
        }
        Field::PrevLogIndex if appends(raft_messages).next().is_some() => true,
        Field::PrevLogTerm if appends(raft_messages).any(|append| append.prev_term.is_some()) => true,
        Field::VoteGranted => messages().any(|fields| fields.vote_granted().is_some()),
        _ => messages().any(|fields| fields.get(field).is_some()),
    };
    let field = required.iter().copied().find(|field| !is_present(*field))?;
    Some(if map.0.contains_key(&field) { SkipReason::UnmatchedMapping(field) } else { SkipReason::MissingField(field) })
}

fn appends<'a>(raft_messages: &'a [RaftMessage<'a>]) -> impl Iterator<Item = &'a Append<'a>> {
    raft_messages
        .iter()
        .filter_map(|message| if let MessageKind::Append(append) = &message.kind { Some(append) } else { None })
}

fn check_vote_uniqueness(entries: &[Entry], raft_messages: &[RaftMessage<'_>]) -> Finding {
    let is_grant = |vote: &RaftMessage<'_>| matches!(vote.kind, MessageKind::Vote);
    let candidate = |vote: &RaftMessage<'_>| if is_grant(vote) { vote.to } else { vote.from };
    // A candidate may request votes before it has stored its own, as hashicorp/raft does. Only the candidate counts
    // that vote, so it becomes void if the candidate crashes without having led the term.
    let is_void = |first: &RaftMessage<'_>, later: &RaftMessage<'_>| {
        let is_own_crash =
            |entry: &Entry| matches!(entry.event, Event::Fault(Fault::Crash(node)) if node == first.from);
        let leads_term = |message: &RaftMessage<'_>| {
            message.kind.is_from_leader() && message.from == first.from && message.term == first.term
        };
        !is_grant(first)
            && entries[first.index..later.index].iter().any(is_own_crash)
            && !raft_messages.iter().any(leads_term)
    };

    let mut finding = Finding::default();
    let mut first_votes = BTreeMap::new();
    for (position, vote) in raft_messages.iter().enumerate() {
        if !matches!(vote.kind, MessageKind::Vote | MessageKind::VoteRequest) {
            continue;
        }
        if is_grant(vote) {
            finding.compared += 1;
        }
        let first_position = first_votes.entry((vote.term, i64::from(vote.from.0))).or_insert(position);
        let first = &raft_messages[*first_position];
        if candidate(first) == candidate(vote) || !finding.indexes.is_empty() {
            continue;
        }

        if is_void(first, vote) {
            *first_position = position;
        } else {
            let describe_choice =
                |node: NodeIndex| if node == vote.from { "itself, as a candidate,".into() } else { node.to_string() };
            let voter = vote.from;
            let term = vote.term;
            let first_choice = describe_choice(candidate(first));
            let second_choice = describe_choice(candidate(vote));
            finding.record_violation(&[first, vote], || {
                format!("{voter} votes for {first_choice} and for {second_choice} in term {term}.")
            });
        }
    }
    finding
}

/// Checks election safety and reconstructs the log of the first leader of each term.
fn check_leaders<'a>(raft_messages: &'a [RaftMessage<'a>], map: &FieldMap) -> (Finding, LeaderLogs<'a>) {
    let mut finding = Finding::default();
    let mut logs = LeaderLogs::default();
    let mut first_appends = BTreeMap::new();
    let commit_offset = commit_index_offset(raft_messages);
    let mut highest_terms = BTreeMap::new();
    for (position, message) in raft_messages.iter().enumerate() {
        if matches!(message.kind, MessageKind::PreVoteRequest) {
            continue;
        }
        let highest_term = highest_terms.entry(message.from).or_insert(message.term);
        *highest_term = message.term.max(*highest_term);
        if !message.kind.is_from_leader() {
            continue;
        }

        let first = &raft_messages[*first_appends.entry((message.term, 0_i64)).or_insert(position)];
        if first.from != message.from {
            finding.record_violation(&[first, message], || {
                format!("{} and {} both lead term {}.", first.from, message.from, message.term)
            });
            continue;
        }

        let MessageKind::Append(append) = &message.kind else { continue };
        // After a leader of hashicorp/raft steps down, a pending retry can send its new log under its old term.
        let revealed: Vec<_> = append.previous_entry().into_iter().chain(append.entries()).collect();
        if message.term < *highest_term || revealed.iter().any(|entry| entry.term > message.term) {
            continue;
        }

        for entry in revealed {
            logs.on_entry(RevealedEntry { entry, message }, map);
        }
        if let Some(commit) = append.commit {
            let commit = commit.saturating_sub(commit_offset);
            if logs.commits.last().is_none_or(|&(highest, _)| commit > highest) {
                logs.commits.push((commit, message));
            }
        }
    }
    finding.compared = first_appends.len();
    (finding, logs)
}

/// Returns the amount by which `leader_commit` exceeds the index of the last committed entry.
///
/// An implementation with a 0-based log may send a count of entries as its commit index. The offset is inferred from
/// the lowest values in the run, which mean "no entry" and "nothing is committed".
fn commit_index_offset(raft_messages: &[RaftMessage<'_>]) -> i64 {
    // The run may have no append with the "no entry" index. An index that has a term refers to a real entry.
    let placeholder_index = |append: &Append<'_>| {
        if append.prev_term > Some(0) { append.prev_index.saturating_sub(1) } else { append.prev_index }
    };
    let no_entry = appends(raft_messages).map(placeholder_index).min();
    // Protobuf's JSON encoding and Go's `omitempty` omit a zero.
    let commits = raft_messages.iter().filter_map(|message| match message.kind {
        MessageKind::Append(Append { commit, .. }) | MessageKind::Heartbeat { commit } => Some(commit.unwrap_or(0)),
        _ => None,
    });
    match (commits.min(), no_entry) {
        (Some(lowest_commit), Some(no_entry_index)) => lowest_commit.saturating_sub(no_entry_index).max(0),
        _ => 0,
    }
}

impl<'a> LeaderLogs<'a> {
    fn on_entry(&mut self, revealed: RevealedEntry<'a>, map: &FieldMap) {
        let LogEntry { index, term, text } = revealed.entry;
        let leader = revealed.message;
        let new_position = self.revealed.len();

        // Leader append-only: compare with what this leader has shown at the same index.
        let position_in_own_log = *self.by_leader.entry((leader.term, index)).or_insert(new_position);
        let mut is_first_sighting = position_in_own_log == new_position;
        if let Some(earlier) = self.revealed.get(position_in_own_log) {
            self.append_only.compared += 1;
            let old_term = earlier.entry.term;
            if old_term != term {
                self.append_only.record_violation(&[earlier.message, leader], || {
                    let name = describe_leader(leader);
                    format!("{name} has an entry of term {old_term} at index {index}, and later one of term {term}.")
                });
            }
        }

        // Log matching: compare with what any leader has shown at the same index and term.
        if !text.is_empty() {
            let position_in_any_log = *self.by_entry.entry((term, index)).or_insert(new_position);
            is_first_sighting |= position_in_any_log == new_position;
            if let Some(earlier) = self.revealed.get(position_in_any_log)
                && let Some(is_same) = earlier.entry.has_same_command(&revealed.entry, map)
            {
                self.matching.compared += 1;
                if !is_same {
                    self.matching.record_violation(&[earlier.message, leader], || {
                        let first = format!("{} at {}", truncated(earlier.entry.text), earlier.message.from);
                        let second = format!("{} at {}", truncated(text), leader.from);
                        format!("The entry of term {term} at index {index} is {first}, and later {second}.")
                    });
                }
            }
        }

        if is_first_sighting {
            self.revealed.push(revealed);
        }
    }

    /// Compares each entry of each leader with the first commit that covers its index.
    fn check_completeness(&self) -> Finding {
        let mut finding = Finding::default();
        for RevealedEntry { entry: LogEntry { index, term, .. }, message: later } in &self.revealed {
            let commit_position = self.commits.partition_point(|(commit, _)| commit < index);
            let Some((_, earlier)) = self.commits.get(commit_position) else { continue };
            if earlier.term >= later.term {
                continue;
            }
            finding.compared += 1;

            let describe = |committed: String| {
                format!(
                    "{} reports index {index} as committed{committed}. {} has an entry of term {term} at that \
                     index. A committed entry must stay in the log of every later leader.",
                    describe_leader(earlier),
                    describe_leader(later),
                )
            };
            let committed = self.by_leader.get(&(earlier.term, *index)).map(|position| &self.revealed[*position]);
            if *term > earlier.term {
                finding.record_violation(&[earlier, later], || {
                    describe(format!(", so the entry there is of term {} or older", earlier.term))
                });
            } else if let Some(RevealedEntry { entry, message }) = committed
                && entry.term != *term
            {
                finding.record_violation(&[message, earlier, later], || {
                    describe(format!(", and has an entry of term {} there", entry.term))
                });
            }
        }
        finding
    }
}

impl Finding {
    /// Keeps the violation whose last message is the earliest.
    fn record_violation(&mut self, messages: &[&RaftMessage<'_>], text: impl FnOnce() -> String) {
        let mut indexes: Vec<usize> = messages.iter().map(|message| message.index).collect();
        indexes.sort();
        indexes.dedup();
        if self.indexes.is_empty() || indexes.last() < self.indexes.last() {
            self.indexes = indexes;
            self.text = text();
        }
    }
}

fn describe_leader(leader: &RaftMessage<'_>) -> String {
    format!("{}, the leader of term {},", leader.from, leader.term)
}
