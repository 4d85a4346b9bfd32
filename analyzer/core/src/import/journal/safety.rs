//! Checks Raft's safety properties (Raft paper, Figure 3) using only the messages.
//!
//! A violation is a set of two or three mutually inconsistent messages. It does not identify the cause: a node that
//! only sends a wrong `prev_log_term` looks like one that has lost an entry. A message counts once it is sent, even if
//! it is lost. Messages do not reveal a follower's log, so a corrupt log is detected only when its node becomes leader.

use std::collections::BTreeMap;

use quorumscope_maelstrom::journal::{Entry, Event, Fault, NodeIndex};
use quorumscope_maelstrom::{Field, FieldMap};

use crate::import::draft::cut;
use crate::{Check, LineId};

use super::body::{Append, LogEntry, MessageKind, RaftMessage};
use super::coverage::{Coverage, Evaluation, Obstacle};
use super::fields::Fields;
use super::point;

/// The description of one check.
struct Property {
    name: &'static str,
    statement: &'static str,
    /// What `Finding::compared` counts.
    unit: &'static str,
    /// The fields that the check reads.
    needs: &'static [Field],
    /// The explanation if all those fields are present and nothing was compared.
    not_exercised: &'static str,
}

const VOTE_UNIQUENESS: Property = Property {
    name: "vote uniqueness",
    statement: "No node votes for two candidates in one term.",
    unit: "vote",
    needs: &[Field::Term, Field::VoteGranted],
    not_exercised: "no vote was granted, or votes look like pre-votes; map pre_vote with --fields, or set in_reply_to",
};

const ELECTION_SAFETY: Property = Property {
    name: "election safety",
    statement: "No term has two leaders.",
    unit: "term",
    needs: &[Field::Term, Field::PrevLogIndex, Field::Entries],
    not_exercised: "no message is clearly an AppendEntries request; give it the type append_entries",
};

const APPEND_ONLY: Property = Property {
    name: "leader append-only",
    statement: "No leader sends two different entries for one index.",
    unit: "entry comparison",
    needs: &[Field::Term, Field::PrevLogIndex, Field::Entries, Field::EntryTerm],
    not_exercised: "no recognized AppendEntries requests share an entry; replicate writes to three or more nodes",
};

const LOG_MATCHING: Property = Property {
    name: "log matching",
    statement: "Entries with the same index and term hold the same command.",
    needs: &[Field::Term, Field::PrevLogIndex, Field::Entries, Field::EntryTerm, Field::EntryCommand],
    ..APPEND_ONLY
};

const COMPLETENESS: Property = Property {
    name: "leader completeness",
    statement: "No leader replaces a committed entry.",
    unit: "entry comparison",
    needs: &[Field::Term, Field::PrevLogIndex, Field::Entries, Field::LeaderCommit, Field::PrevLogTerm],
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
    by: &'a RaftMessage<'a>,
}

/// The parts of the leaders' logs that their messages have revealed.
#[derive(Default)]
struct Logs<'a> {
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
pub(super) fn evaluate(entries: &[Entry], raft: &[RaftMessage<'_>], map: &FieldMap) -> [Evaluation; 5] {
    let (election_safety, logs) = leaders(raft, map);
    let completeness = logs.completeness();
    let findings = [
        (VOTE_UNIQUENESS, vote_uniqueness(entries, raft)),
        (ELECTION_SAFETY, election_safety),
        (APPEND_ONLY, logs.append_only),
        (LOG_MATCHING, logs.matching),
        (COMPLETENESS, completeness),
    ];
    findings.map(|(property, Finding { indexes, text, compared })| {
        let obstacle = if compared == 0 { missing_input(entries, raft, map, property.needs) } else { None };
        let obstacle = obstacle.unwrap_or(Obstacle::NotExercised(property.not_exercised));
        let coverage = Coverage { check: property.name, compared, unit: property.unit, obstacle };
        let at = indexes.last().map(|last| point(entries[*last].at));
        let lines = indexes.iter().map(|index| LineId(*index as u32)).collect();
        let text =
            if at.is_some() { text } else { format!("{} Checked: {}.", property.statement, coverage.describe()) };
        Evaluation { check: Check { name: property.name.into(), holds: Some(at.is_none()), text, at, lines }, coverage }
    })
}

/// Returns the first of the `needed` fields that the messages lack.
fn missing_input(entries: &[Entry], raft: &[RaftMessage<'_>], map: &FieldMap, needed: &[Field]) -> Option<Obstacle> {
    let messages = || {
        entries.iter().filter_map(|entry| match &entry.event {
            Event::Message(message) => Some(Fields::of_message(&message.body, map)),
            _ => None,
        })
    };
    if entries.iter().any(|entry| matches!(entry.event, Event::Aborted(_))) {
        return Some(Obstacle::EndedEarly);
    }
    if messages().next().is_none() {
        return Some(Obstacle::NoMessages);
    }
    let log = || appends(raft).flat_map(Append::entries);
    let is_present = |field: Field| match field {
        Field::EntryTerm => log().next().is_some() || !appends(raft).any(Append::has_entries),
        Field::EntryCommand => log().next().is_none() || log().any(|it| it.has_same_command(&it, map).is_some()),
        Field::PrevLogIndex if appends(raft).next().is_some() => true,
        Field::PrevLogTerm if appends(raft).any(|append| append.prev_term.is_some()) => true,
        Field::VoteGranted => messages().any(|fields| fields.granted().is_some()),
        _ => messages().any(|fields| fields.get(field).is_some()),
    };
    let field = needed.iter().copied().find(|field| !is_present(*field))?;
    Some(if map.0.contains_key(&field) { Obstacle::UnmatchedMapping(field) } else { Obstacle::MissingField(field) })
}

fn appends<'a>(raft: &'a [RaftMessage<'a>]) -> impl Iterator<Item = &'a Append<'a>> {
    raft.iter().filter_map(|it| if let MessageKind::Append(append) = &it.kind { Some(append) } else { None })
}

fn vote_uniqueness(entries: &[Entry], raft: &[RaftMessage<'_>]) -> Finding {
    let is_grant = |vote: &RaftMessage<'_>| matches!(vote.kind, MessageKind::Vote);
    let candidate = |vote: &RaftMessage<'_>| if is_grant(vote) { vote.to } else { vote.from };
    // A candidate may request votes before it has stored its own, as hashicorp/raft does. Only the candidate counts
    // that vote, so it becomes void if the candidate crashes without having led the term.
    let is_void = |first: &RaftMessage<'_>, later: &RaftMessage<'_>| {
        !is_grant(first)
            && entries[first.index..later.index]
                .iter()
                .any(|it| matches!(it.event, Event::Fault(Fault::Crash(node)) if node == first.from))
            && !raft.iter().any(|it| it.kind.is_from_leader() && it.from == first.from && it.term == first.term)
    };
    let mut finding = Finding::default();
    let mut first_votes = BTreeMap::new();
    for (position, vote) in
        raft.iter().enumerate().filter(|(_, it)| matches!(it.kind, MessageKind::Vote | MessageKind::VoteRequest))
    {
        finding.compared += usize::from(is_grant(vote));
        let first_position = first_votes.entry((vote.term, i64::from(vote.from.0))).or_insert(position);
        let first = &raft[*first_position];
        if candidate(first) == candidate(vote) || !finding.indexes.is_empty() {
            continue;
        }
        if is_void(first, vote) {
            *first_position = position;
        } else {
            let whom =
                |node: NodeIndex| if node == vote.from { "itself, as a candidate,".into() } else { node.to_string() };
            let (voter, term, one, other) = (vote.from, vote.term, whom(candidate(first)), whom(candidate(vote)));
            finding.note(&[first, vote], || format!("{voter} votes for {one} and for {other} in term {term}."));
        }
    }
    finding
}

/// Checks election safety and reconstructs the log of the first leader of each term.
fn leaders<'a>(raft: &'a [RaftMessage<'a>], map: &FieldMap) -> (Finding, Logs<'a>) {
    let (mut finding, mut logs, mut first_appends) = (Finding::default(), Logs::default(), BTreeMap::new());
    let surplus = commit_surplus(raft);
    let mut highest_terms = BTreeMap::new();
    for (position, by) in raft.iter().enumerate().filter(|(_, it)| !matches!(it.kind, MessageKind::PreVoteRequest)) {
        let highest_term = highest_terms.entry(by.from).or_insert(by.term);
        *highest_term = by.term.max(*highest_term);
        if !by.kind.is_from_leader() {
            continue;
        }
        let first = &raft[*first_appends.entry((by.term, 0_i64)).or_insert(position)];
        if first.from != by.from {
            finding.note(&[first, by], || format!("{} and {} both lead term {}.", first.from, by.from, by.term));
            continue;
        }
        let MessageKind::Append(append) = &by.kind else { continue };
        // After a leader of hashicorp/raft steps down, a pending retry can send its new log under its old term.
        let revealed: Vec<_> = append.previous().into_iter().chain(append.entries()).collect();
        if by.term < *highest_term || revealed.iter().any(|entry| entry.term > by.term) {
            continue;
        }
        for entry in revealed {
            logs.on_entry(RevealedEntry { entry, by }, map);
        }
        let highest = logs.commits.last().map(|(commit, _)| *commit);
        let commit = append.commit.map(|commit| commit.saturating_sub(surplus));
        logs.commits.extend(commit.filter(|_| commit > highest).map(|commit| (commit, by)));
    }
    finding.compared = first_appends.len();
    (finding, logs)
}

/// Returns the amount by which `leader_commit` exceeds the index of the last committed entry.
///
/// An implementation with a 0-based log may send a count of entries as its commit index. The offset is inferred from
/// the lowest values in the run, which mean "no entry" and "nothing is committed".
fn commit_surplus(raft: &[RaftMessage<'_>]) -> i64 {
    // The run may have no append with the "no entry" index. An index that has a term refers to a real entry.
    let no_entry = appends(raft).map(|it| it.prev_index.saturating_sub((it.prev_term > Some(0)).into())).min();
    // Protobuf's JSON encoding and Go's `omitempty` omit a zero.
    let commits = raft.iter().filter_map(|it| match it.kind {
        MessageKind::Append(Append { commit, .. }) | MessageKind::Heartbeat { commit } => Some(commit.unwrap_or(0)),
        _ => None,
    });
    let no_commit = commits.min();
    no_commit.zip(no_entry).map_or(0, |(commit, index)| commit.saturating_sub(index).max(0))
}

impl<'a> Logs<'a> {
    fn on_entry(&mut self, new: RevealedEntry<'a>, map: &FieldMap) {
        let (LogEntry { index, term, text }, leader, next) = (new.entry, new.by, self.revealed.len());
        let in_own_log = *self.by_leader.entry((leader.term, index)).or_insert(next);
        self.append_only.compared += usize::from(in_own_log != next);
        if let Some(old) = self.revealed.get(in_own_log).filter(|old| old.entry.term != term) {
            self.append_only.note(&[old.by, leader], || {
                let (who, before) = (title(leader), old.entry.term);
                format!("{who} has an entry of term {before} at index {index}, and later one of term {term}.")
            });
        }
        let in_any_log = (!text.is_empty()).then(|| *self.by_entry.entry((term, index)).or_insert(next));
        let old = in_any_log.and_then(|position| self.revealed.get(position));
        let is_same = old.and_then(|old| old.entry.has_same_command(&new.entry, map));
        self.matching.compared += usize::from(is_same.is_some());
        if let Some(old) = old.filter(|_| is_same == Some(false)) {
            self.matching.note(&[old.by, leader], || {
                let (first, second) = (cut(old.entry.text), cut(text));
                let (one, other) = (old.by.from, leader.from);
                format!("The entry of term {term} at index {index} is {first} at {one}, and later {second} at {other}.")
            });
        }
        if in_own_log == next || in_any_log == Some(next) {
            self.revealed.push(new);
        }
    }

    /// Compares each entry of each leader with the first commit that covers its index.
    fn completeness(&self) -> Finding {
        let mut finding = Finding::default();
        for RevealedEntry { entry: LogEntry { index, term, .. }, by: later } in &self.revealed {
            let covering = self.commits.partition_point(|(commit, _)| commit < index);
            let Some((_, earlier)) = self.commits.get(covering).filter(|(_, by)| by.term < later.term) else {
                continue;
            };
            finding.compared += 1;
            let text = |committed: String| {
                format!(
                    "{} reports index {index} as committed{committed}. {} has an entry of term {term} at that \
                     index. A committed entry must stay in the log of every later leader.",
                    title(earlier),
                    title(later),
                )
            };
            let committed = self.by_leader.get(&(earlier.term, *index)).map(|position| &self.revealed[*position]);
            if *term > earlier.term {
                finding.note(&[earlier, later], || {
                    text(format!(", so the entry there is of term {} or older", earlier.term))
                });
            } else if let Some(RevealedEntry { entry, by }) = committed.filter(|it| it.entry.term != *term) {
                finding
                    .note(&[by, earlier, later], || text(format!(", and has an entry of term {} there", entry.term)));
            }
        }
        finding
    }
}

impl Finding {
    /// Keeps the violation whose last message is the earliest.
    fn note(&mut self, messages: &[&RaftMessage<'_>], text: impl FnOnce() -> String) {
        let mut indexes: Vec<usize> = messages.iter().map(|message| message.index).collect();
        indexes.sort();
        indexes.dedup();
        if self.indexes.is_empty() || indexes.last() < self.indexes.last() {
            self.indexes = indexes;
            self.text = text();
        }
    }
}

fn title(leader: &RaftMessage<'_>) -> String {
    format!("{}, the leader of term {},", leader.from, leader.term)
}
