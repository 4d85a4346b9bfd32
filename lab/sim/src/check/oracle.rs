//! The commit oracle, which determines the committed entries independently of the nodes' commit indexes.
//!
//! An entry of term t is *decided* once a quorum has held it durably, and each of those members appended it while its
//! own term was still t. All earlier entries are then decided too. Counting durable copies is not enough: in Figure 8
//! of the Raft paper, a majority stores an entry of term 2 after term 3 has begun elsewhere, and the entry is still
//! lost.
//!
//! The term counts when the node *appends* the entry, not when the disk confirms it. The node casts any vote in a later
//! term after the append, with the entry in its log, so a candidate without the entry cannot win. Also, a reply that
//! waits for the disk may correctly leave after the node has moved to a later term. An entry that a crash drops before
//! it is durable never counts.

use std::ops::Range;
use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::entry::Entry;
use quorumscope_core::log::Log;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::{Majority, QuorumSystem as _};
use quorumscope_core::record::Names;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use smallvec::SmallVec;

use super::StoredLog;
use super::execution::describe_content;
use super::property::{COMMIT_IS_DECIDED, DECIDED_IS_FINAL, DURABILITY};

/// An entry that the oracle considers committed.
#[derive(Clone, Debug)]
pub(super) struct Decided {
    pub(super) entry: Arc<Entry>,
    /// The term in which it was committed: its own, or that of the later entry that committed it.
    pub(super) in_term: Term,
}

/// The oracle's record of one voter.
#[derive(Clone, Debug, Default)]
struct VoterRecord {
    /// Entries that the node appended in their own term and that are not yet durable.
    unsynced: Vec<(LogIndex, Term)>,
    /// Terms of the durable log. Compacted entries keep their earlier term, or take the committed one.
    disk_terms: Arc<Vec<Term>>,
    /// Terms of the log in memory. An entry truncated here before it committed elsewhere may leave the disk later.
    memory_terms: Arc<Vec<Term>>,
    /// The last index covered by the durable snapshot.
    snapshot: LogIndex,
}

/// Tracks the durable copies of each entry.
#[derive(Clone, Debug)]
pub(super) struct Oracle {
    /// The names for the findings.
    pub(super) names: Arc<Names>,
    /// The quorum system of each term, from its leader's active configuration.
    quorums: LiteMap<Term, Majority>,
    initial_quorum: Majority,
    voters: LiteMap<NodeId, VoterRecord>,
    /// For each undecided entry, the nodes that appended it in its term and made it durable.
    durable_holders: LiteMap<(LogIndex, Term), Vec<NodeId>>,
    decided: Arc<Vec<Decided>>,
    /// Decided entries that are not yet reported.
    unreported: Vec<(LogIndex, Term)>,
}

/// A violation: the property and a description.
pub(crate) type Finding = (&'static str, String);

/// Converts a 1-based log index to a 0-based vector index.
pub(crate) fn vec_index(index: LogIndex) -> usize {
    usize::try_from(index.0.saturating_sub(1)).unwrap_or(usize::MAX)
}

impl Oracle {
    pub(super) fn new(voters: &[NodeId]) -> Self {
        Self {
            names: Arc::default(),
            quorums: LiteMap::new(),
            initial_quorum: Majority::new(&Membership::from_voters(voters.to_vec()), false),
            voters: LiteMap::new(),
            durable_holders: LiteMap::new(),
            decided: Arc::default(),
            unreported: Vec::new(),
        }
    }

    /// The committed entries, from index 1.
    pub(super) fn decided(&self) -> &[Decided] {
        &self.decided
    }

    pub(super) fn has_unreported(&self) -> bool {
        !self.unreported.is_empty()
    }

    pub(super) fn take_unreported(&mut self) -> Vec<(LogIndex, Term)> {
        std::mem::take(&mut self.unreported)
    }

    /// Records the entries committed before the run began, as committed in the last one's term.
    pub(super) fn set_initial_entries(&mut self, committed: &[Arc<Entry>]) {
        let in_term = committed.last().map(|last| last.term).unwrap_or_default();
        self.unreported.extend(committed.iter().map(|entry| (entry.index, entry.term)));
        let decided = committed.iter().map(|entry| Decided { entry: Arc::clone(entry), in_term });
        Arc::make_mut(&mut self.decided).extend(decided);
    }

    /// Records that a node in `term`, whose log starts after `base`, truncated it at `truncate` and appended `entries`.
    pub(super) fn on_append(
        &mut self,
        node: NodeId,
        term: Term,
        base: LogBase,
        truncate: Option<LogIndex>,
        entries: &[Arc<Entry>],
    ) -> Option<Finding> {
        let voter = voter_record(&mut self.voters, node);
        let terms = Arc::make_mut(&mut voter.memory_terms);
        let compacted = vec_index(base.index.next());
        if compacted > 0 && terms.get(compacted - 1) != Some(&base.term) {
            // A snapshot replaced a log that lacked the snapshot's last entry.
            *terms = committed_terms(&self.decided, 0..compacted).collect();
        }

        let removed_terms = match truncate {
            Some(from) => terms.split_off(vec_index(from).min(terms.len())),
            None => Vec::new(),
        };
        let first_removed = terms.len();
        terms.extend(entries.iter().map(|entry| entry.term));

        let current_entries = entries.iter().filter(|entry| entry.term == term);
        voter.unsynced.extend(current_entries.map(|entry| (entry.index, entry.term)));

        for (decided, removed_term) in self.decided.iter().skip(first_removed).zip(&removed_terms) {
            // A leader from a term before the commit may not know about it, and may still overwrite follower entries.
            let is_known_to_leader = decided.in_term <= term;
            let is_appended_again = terms.get(vec_index(decided.entry.index)) == Some(removed_term);
            if is_known_to_leader && decided.entry.term == *removed_term && !is_appended_again {
                return Some(durability_violation(decided, node, "has removed it from its log", &self.names));
            }
        }
        None
    }

    /// Records the active configuration of the leader of `term`, whose log is `log`. Decides the entries that a quorum
    /// of the new configuration already holds.
    pub(super) fn on_configuration(&mut self, term: Term, members: &Membership, log: &Log) -> Vec<Finding> {
        let quorum = Majority::new(members, false);
        if self.quorums.get(&term).unwrap_or(&self.initial_quorum) == &quorum {
            return Vec::new();
        }

        let has_quorum = |(index, entry_term): &(LogIndex, Term), holders: &[NodeId]| {
            let is_own_entry = *entry_term == term && log.term_at(*index) == Some(term);
            is_own_entry && quorum.is_quorum(|voter| holders.contains(&voter))
        };
        let last = self.durable_holders.iter().rev().find(|(key, holders)| has_quorum(key, holders));
        let last_index = last.map(|((index, _), _)| *index);
        self.quorums.insert(term, quorum);

        let entry_at = |index| log.entries(index, index).shared().next();
        let Some(entry) = last_index.and_then(entry_at) else { return Vec::new() };
        self.decide(&entry, log.base(), entry_at).into_iter().collect()
    }

    /// Records that a node's disk now holds `image`. `from` is the lowest index that may have changed.
    pub(super) fn on_durable(&mut self, node: NodeId, image: StoredLog<'_>, from: LogIndex) -> Vec<Finding> {
        let mut findings = Vec::new();
        let voter = voter_record(&mut self.voters, node);
        if let Some(finding) = check_no_committed_entry_lost(&self.decided, node, voter, image, from, &self.names) {
            findings.push(finding);
        }
        let snapshot = image.snapshot.map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index);
        if snapshot != voter.snapshot || image.base.index > snapshot {
            voter.snapshot = snapshot;
            if let Some(finding) = check_snapshot(&self.decided, image) {
                findings.push(finding);
            }
        }

        // Update the terms on disk, and find the entries that now count as copies.
        let base = vec_index(image.base.index.next());
        let terms = Arc::make_mut(&mut voter.disk_terms);
        terms.extend(committed_terms(&self.decided, terms.len()..base));
        let start = vec_index(from).min(terms.len()).max(base);
        terms.truncate(start);
        let mut copies = SmallVec::<_, 1>::new();
        for entry in image.log.iter().skip(start - base) {
            terms.push(entry.term);
            let unsynced_count = voter.unsynced.len();
            voter.unsynced.retain(|unsynced| *unsynced != (entry.index, entry.term));
            if voter.unsynced.len() < unsynced_count {
                copies.push(Arc::clone(entry));
            }
        }
        if image.snapshot.is_some_and(|snapshot| snapshot.meta.subscription.is_some()) {
            copies.clear(); // An edge node's partial log does not count as a copy.
        }

        for entry in &copies {
            if let Some(finding) = self.count_durable_copy(node, entry, image) {
                findings.push(finding);
            }
        }
        findings
    }

    /// Handles a crash: entries that survived in `image` count, and unwritten ones never will.
    pub(super) fn on_crash(&mut self, node: NodeId, image: StoredLog<'_>) -> Vec<Finding> {
        let Some(voter) = self.voters.get(&node) else { return Vec::new() };
        let base = vec_index(image.base.index.next());
        let pairs = image.log.iter().zip(voter.disk_terms.iter().skip(base));
        let matching = pairs.take_while(|(entry, term)| entry.term == **term).count();
        let has_changed = matching < image.log.len() || base + matching != voter.disk_terms.len();
        let from = LogIndex((base + matching) as u64).next();

        let findings = if has_changed { self.on_durable(node, image, from) } else { Vec::new() };
        if let Some(voter) = self.voters.get_mut(&node) {
            voter.unsynced.clear();
            voter.memory_terms = Arc::clone(&voter.disk_terms);
        }
        findings
    }

    /// Forgets a node's lost disk. This is not a violation, because the protocol did not remove any entry.
    pub(super) fn on_disk_lost(&mut self, node: NodeId) {
        if let Some(voter) = self.voters.get_mut(&node) {
            *voter = VoterRecord::default();
        }
    }

    /// Counts one more durable copy that was appended in the entry's term. Decides the entry at a quorum.
    fn count_durable_copy(&mut self, node: NodeId, entry: &Arc<Entry>, image: StoredLog<'_>) -> Option<Finding> {
        let decided = self.decided.get(vec_index(entry.index));
        if decided.is_some_and(|decided| decided.entry.term == entry.term) {
            return None;
        }
        let holders = self.durable_holders.entry((entry.index, entry.term)).or_default();
        if !holders.contains(&node) {
            holders.push(node);
        }
        let quorum = self.quorums.get(&entry.term).unwrap_or(&self.initial_quorum);
        if !quorum.is_quorum(|voter| holders.contains(&voter)) {
            return None;
        }
        self.decide(entry, image.base, |index| image.get(index).cloned())
    }

    /// Decides `entry` and all earlier entries in the log of the node that completed the quorum.
    fn decide(
        &mut self,
        entry: &Arc<Entry>,
        base: LogBase,
        entry_at: impl Fn(LogIndex) -> Option<Arc<Entry>>,
    ) -> Option<Finding> {
        let decided_count = self.decided.len();
        let start = vec_index(base.index.next());
        if decided_count < start {
            return None; // A snapshot of uncommitted entries was reported when it was written.
        }

        // By Log Matching, comparing the last decided entry is enough to compare the whole prefix.
        let term_at =
            |index| if index == base.index { Some(base.term) } else { entry_at(index).map(|entry| entry.term) };
        let last_matches = self.decided.last().is_none_or(|last| term_at(last.entry.index) == Some(last.entry.term));
        if !last_matches {
            for decided in self.decided.iter().skip(start) {
                let local_entry = entry_at(decided.entry.index)?;
                if decided.entry.term != local_entry.term {
                    let detail = format!(
                        "{} was committed at index {} in term {}, but {} is committed there in term {}",
                        describe_content(&decided.entry, &self.names),
                        local_entry.index,
                        decided.in_term.0,
                        describe_content(&local_entry, &self.names),
                        entry.term.0
                    );
                    return Some((DECIDED_IS_FINAL, detail));
                }
            }
            return None;
        }

        let decided = Arc::make_mut(&mut self.decided);
        let next = LogIndex(decided_count as u64).next();
        for new_entry in (next.0..=entry.index.0).map_while(|index| entry_at(LogIndex(index))) {
            self.durable_holders.remove(&(new_entry.index, new_entry.term));
            self.unreported.push((new_entry.index, new_entry.term));
            decided.push(Decided { entry: new_entry, in_term: entry.term });
        }
        None
    }
}

/// The terms of the committed entries at these positions, for the range that a snapshot covers.
fn committed_terms(decided: &[Decided], positions: Range<usize>) -> impl Iterator<Item = Term> {
    positions.map(|position| decided.get(position).map_or(Term(0), |decided| decided.entry.term))
}

/// Returns the term at `index` in a durable log. This also works for the last compacted entry.
fn stored_term_at(image: StoredLog<'_>, index: LogIndex) -> Option<Term> {
    if index == image.base.index {
        return Some(image.base.term);
    }
    image.get(index).map(|entry| entry.term)
}

/// Checks that a snapshot covers only committed entries, and that there is no gap between it and the log.
fn check_snapshot(decided: &[Decided], image: StoredLog<'_>) -> Option<Finding> {
    let (index, term) = match image.snapshot {
        Some(snapshot) => (snapshot.meta.index, snapshot.meta.term),
        None => (LogIndex::ZERO, Term(0)),
    };
    if image.base.index > index {
        let base = image.base.index;
        return Some((DURABILITY, format!("the log starts after index {base}, but the snapshot ends at {index}")));
    }
    let committed = decided.get(vec_index(index)).map(|decided| decided.entry.term);
    if index == LogIndex::ZERO || committed == Some(term) {
        return None;
    }
    let committed_text = committed.map_or_else(|| "nothing".to_owned(), |term| format!("an entry of term {}", term.0));
    Some((
        COMMIT_IS_DECIDED,
        format!("the snapshot ends at index {index} (term {}), but {committed_text} is committed there", term.0),
    ))
}

/// Finds the first committed entry that vanished from the disk although it is still in the node's in-memory log.
fn check_no_committed_entry_lost(
    decided: &[Decided],
    node: NodeId,
    voter: &VoterRecord,
    image: StoredLog<'_>,
    from: LogIndex,
    names: &Names,
) -> Option<Finding> {
    let start = vec_index(from);
    let terms = voter.disk_terms.get(start..)?.iter().zip(voter.memory_terms.get(start..)?);
    for (committed, (disk_term, memory_term)) in decided.get(start..)?.iter().zip(terms) {
        let entry = &committed.entry;
        let must_be_on_disk = entry.term == *disk_term && entry.term == *memory_term;
        // Entries before the base are in the snapshot, which is checked separately.
        if !must_be_on_disk || entry.index < image.base.index {
            continue;
        }
        let cause = match stored_term_at(image, entry.index) {
            Some(term) if term == entry.term => continue,
            Some(term) => format!("now stores an entry of term {} there", term.0),
            None => format!("now stores entries only up to index {}", image.last_index()),
        };
        return Some(durability_violation(committed, node, &cause, names));
    }
    None
}

/// Reports that `node` has lost a committed entry. `loss` completes a sentence about the node.
fn durability_violation(decided: &Decided, node: NodeId, loss: &str, names: &Names) -> Finding {
    let Decided { entry, in_term } = decided;
    let detail = format!(
        "{} was committed at index {} in term {}, but {node} {loss}",
        describe_content(entry, names),
        entry.index,
        in_term.0,
        node = names.node(node)
    );
    (DURABILITY, detail)
}

/// Returns the state of `node`, creating it on first use.
#[expect(clippy::unwrap_or_default, reason = "litemap's `or_default` builds a value even where there is one")]
fn voter_record(voters: &mut LiteMap<NodeId, VoterRecord>, node: NodeId) -> &mut VoterRecord {
    voters.entry(node).or_insert_with(VoterRecord::default)
}

#[cfg(test)]
#[path = "oracle_tests.rs"]
mod tests;
