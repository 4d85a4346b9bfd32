//! Checks Raft's safety properties (Raft paper, Figure 3) using only the messages.
//!
//! A violation is a set of two or three mutually inconsistent messages. It does not identify the cause: a node that
//! only sends a wrong `prev_log_term` looks like one that has lost an entry. A message counts once it is sent, even if
//! it is lost. Messages do not reveal a follower's log, so a corrupt log is detected only when its node becomes leader.

use std::collections::BTreeMap;

use quorumscope_lab::maelstrom::journal::{Entry, NodeIndex};

use crate::import::draft::cut;
use crate::{Check, LineId};

use super::body::{LogEntry, MessageKind, RaftMessage};
use super::point;

/// The first violation of one property.
#[derive(Default)]
struct Finding {
    /// The journal indexes of the messages, in order. Empty while the property holds.
    indexes: Vec<usize>,
    text: String,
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

/// Runs the checks that apply to the messages, earliest violation first. Returns none if the protocol is not Raft.
pub(super) fn checks(entries: &[Entry], raft: &[RaftMessage<'_>]) -> Vec<Check> {
    let mut findings = Vec::new();
    if raft.iter().any(|it| matches!(it.kind, MessageKind::Vote)) {
        findings.push(("vote uniqueness", "No node votes for two candidates in one term.", vote_uniqueness(raft)));
    }
    if raft.iter().any(|it| matches!(it.kind, MessageKind::Append(_))) {
        let (election_safety, logs) = leaders(raft);
        let completeness = logs.completeness();
        findings.extend([
            ("election safety", "No term has two leaders.", election_safety),
            ("leader append-only", "No leader sends two different entries for one index.", logs.append_only),
            ("log matching", "Entries with the same index and term hold the same key and value.", logs.matching),
            ("leader completeness", "No leader replaces a committed entry.", completeness),
        ]);
    }
    let mut checks: Vec<Check> = Vec::new();
    for (name, holds, Finding { indexes, text }) in findings {
        let at = indexes.last().map(|last| point(entries[*last].at));
        let lines: Vec<_> = indexes.iter().map(|index| LineId(*index as u32)).collect();
        let is_later = |other: &Check| at.is_some() && other.lines.last().is_none_or(|it| Some(it) > lines.last());
        let position = checks.iter().position(is_later).unwrap_or(checks.len());
        let text = if at.is_some() { text } else { holds.to_owned() };
        checks.insert(position, Check { name: name.into(), holds: Some(at.is_none()), text, at, lines });
    }
    checks
}

fn vote_uniqueness(raft: &[RaftMessage<'_>]) -> Finding {
    let candidate = |vote: &RaftMessage<'_>| if matches!(vote.kind, MessageKind::Vote) { vote.to } else { vote.from };
    let (mut finding, mut first_votes) = (Finding::default(), BTreeMap::new());
    for (position, vote) in
        raft.iter().enumerate().filter(|(_, it)| matches!(it.kind, MessageKind::Vote | MessageKind::VoteRequest))
    {
        let first = &raft[*first_votes.entry((vote.term, i64::from(vote.from.0))).or_insert(position)];
        if candidate(first) != candidate(vote) {
            let whom =
                |node: NodeIndex| if node == vote.from { "itself, as a candidate,".into() } else { node.to_string() };
            let (voter, term, one, other) = (vote.from, vote.term, whom(candidate(first)), whom(candidate(vote)));
            finding.note(&[first, vote], || format!("{voter} votes for {one} and for {other} in term {term}."));
        }
    }
    finding
}

/// Checks election safety and reconstructs the log of the first leader of each term.
fn leaders<'a>(raft: &'a [RaftMessage<'a>]) -> (Finding, Logs<'a>) {
    let (mut finding, mut logs, mut first_appends) = (Finding::default(), Logs::default(), BTreeMap::new());
    let surplus = commit_surplus(raft);
    for (position, by) in raft.iter().enumerate() {
        let MessageKind::Append(append) = &by.kind else { continue };
        let first = &raft[*first_appends.entry((by.term, 0_i64)).or_insert(position)];
        if first.from != by.from {
            finding.note(&[first, by], || format!("{} and {} both lead term {}.", first.from, by.from, by.term));
            continue;
        }
        for entry in append.previous().into_iter().chain(append.entries()) {
            logs.on_entry(RevealedEntry { entry, by });
        }
        let highest = logs.commits.last().map(|(commit, _)| *commit);
        let commit = append.commit.map(|commit| commit.saturating_sub(surplus));
        logs.commits.extend(commit.filter(|_| commit > highest).map(|commit| (commit, by)));
    }
    (finding, logs)
}

/// Returns the amount by which `leader_commit` exceeds the index of the last committed entry.
///
/// An implementation with a 0-based log may send a count of entries as its commit index. The offset is inferred from
/// the lowest values in the run, which mean "no entry" and "nothing is committed".
fn commit_surplus(raft: &[RaftMessage<'_>]) -> i64 {
    let appends =
        raft.iter().filter_map(|it| if let MessageKind::Append(append) = &it.kind { Some(append) } else { None });
    // The run may have no append with the "no entry" index. An index that has a term refers to a real entry.
    let no_entry = appends.clone().map(|it| it.prev_index.saturating_sub((it.prev_term > Some(0)).into())).min();
    let no_commit = appends.filter_map(|append| append.commit).min();
    no_commit.zip(no_entry).map_or(0, |(commit, index)| commit.saturating_sub(index).max(0))
}

impl<'a> Logs<'a> {
    fn on_entry(&mut self, new: RevealedEntry<'a>) {
        let (LogEntry { index, term, text }, leader, next) = (new.entry, new.by, self.revealed.len());
        let in_own_log = *self.by_leader.entry((leader.term, index)).or_insert(next);
        if let Some(old) = self.revealed.get(in_own_log).filter(|old| old.entry.term != term) {
            self.append_only.note(&[old.by, leader], || {
                let (who, before) = (title(leader), old.entry.term);
                format!("{who} has an entry of term {before} at index {index}, and later one of term {term}.")
            });
        }
        let in_any_log = (!text.is_empty()).then(|| *self.by_entry.entry((term, index)).or_insert(next));
        if let Some(old) =
            in_any_log.and_then(|it| self.revealed.get(it)).filter(|it| it.entry.differs_from(&new.entry))
        {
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
            *self = Self { indexes, text: text() };
        }
    }
}

fn title(leader: &RaftMessage<'_>) -> String {
    format!("{}, the leader of term {},", leader.from, leader.term)
}
