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

use litemap::LiteMap;
use std::sync::Arc;

use quorumscope_core::entry::Entry;
use quorumscope_core::log::Log;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::{Majority, QuorumSystem as _};
use quorumscope_core::snapshot::LogBase;
use smallvec::SmallVec;

use quorumscope_core::types::{LogIndex, NodeId, Term};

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
    taken: Vec<(LogIndex, Term)>,
    /// Terms of the durable log. Compacted entries keep their earlier term, or take the committed one.
    held: Arc<Vec<Term>>,
    /// Terms of the log in memory. An entry truncated here before it committed elsewhere may leave the disk later.
    memory: Arc<Vec<Term>>,
    /// The last index covered by the durable snapshot.
    snapshot: LogIndex,
}

/// Tracks the durable copies of each entry.
#[derive(Clone, Debug)]
pub(super) struct Oracle {
    /// The quorum system of each term, from its leader's active configuration.
    quorums: LiteMap<Term, Majority>,
    first: Majority,
    members: LiteMap<NodeId, VoterRecord>,
    /// For each undecided entry, the nodes that appended it in its term and made it durable.
    attested: LiteMap<(LogIndex, Term), Vec<NodeId>>,
    decided: Arc<Vec<Decided>>,
    /// Decided entries that are not yet reported.
    fresh: Vec<(LogIndex, Term)>,
}

/// A violation: the property and a description.
pub(crate) type Finding = (&'static str, String);

/// Converts a 1-based log index to a 0-based vector index.
pub(crate) fn position(index: LogIndex) -> usize {
    usize::try_from(index.0.saturating_sub(1)).unwrap_or(usize::MAX)
}

impl Oracle {
    pub(super) fn new(voters: &[NodeId]) -> Self {
        Self {
            quorums: LiteMap::new(),
            first: Majority::of(&Membership::of(voters.to_vec()), false),
            members: LiteMap::new(),
            attested: LiteMap::new(),
            decided: Arc::default(),
            fresh: Vec::new(),
        }
    }

    /// The committed entries, from index 1.
    pub(super) fn decided(&self) -> &[Decided] {
        &self.decided
    }

    pub(super) fn has_fresh(&self) -> bool {
        !self.fresh.is_empty()
    }

    pub(super) fn take_fresh(&mut self) -> Vec<(LogIndex, Term)> {
        std::mem::take(&mut self.fresh)
    }

    /// Records the entries committed before the run began, as committed in the last one's term.
    pub(super) fn initial_entries(&mut self, committed: &[Arc<Entry>]) {
        let in_term = committed.last().map(|last| last.term).unwrap_or_default();
        self.fresh.extend(committed.iter().map(|entry| (entry.index, entry.term)));
        let decided = committed.iter().map(|entry| Decided { entry: Arc::clone(entry), in_term });
        Arc::make_mut(&mut self.decided).extend(decided);
    }

    /// Records that a node in `term`, whose log starts after `base`, truncated it at `truncate` and appended `entries`.
    pub(super) fn taken(
        &mut self,
        node: NodeId,
        term: Term,
        base: LogBase,
        truncate: Option<LogIndex>,
        entries: &[Arc<Entry>],
    ) -> Option<Finding> {
        let member = known(&mut self.members, node);
        let memory = Arc::make_mut(&mut member.memory);
        let compacted = position(base.index.next());
        if compacted > 0 && memory.get(compacted - 1) != Some(&base.term) {
            // A snapshot replaced a log that lacked the snapshot's last entry.
            *memory = covered(&self.decided, 0..compacted).collect();
        }
        let cut = truncate.map_or(Vec::new(), |from| memory.split_off(position(from).min(memory.len())));
        let first = LogIndex(memory.len() as u64).next();
        memory.extend(entries.iter().map(|entry| entry.term));
        let mut committed = self.decided.iter().skip(position(first)).zip(&cut);
        // A leader from a term before the commit may not know about it, and may still overwrite follower entries.
        let finding = committed.find(|(decided, cut)| {
            let known = decided.in_term <= term;
            known && decided.entry.term == **cut && memory.get(position(decided.entry.index)) != Some(*cut)
        });
        let finding = finding.map(|(decided, _)| lost(decided, "the node has removed it"));
        let own = entries.iter().filter(|entry| entry.term == term);
        member.taken.extend(own.map(|entry| (entry.index, entry.term)));
        finding
    }

    /// Records the active configuration of the leader of `term`, whose log is `log`. Decides the entries that a quorum
    /// of the new configuration already holds.
    pub(super) fn configured(&mut self, term: Term, members: &Membership, log: &Log) -> Vec<Finding> {
        let quorum = Majority::of(members, false);
        if self.quorums.get(&term).unwrap_or(&self.first) == &quorum {
            return Vec::new();
        }
        let enough = |(index, of): &(LogIndex, Term), by: &[NodeId]| {
            *of == term && log.term_at(*index) == Some(term) && quorum.is_quorum(|voter| by.contains(&voter))
        };
        let last = self.attested.iter().rev().find(|(key, by)| enough(key, by)).map(|((index, _), _)| *index);
        self.quorums.insert(term, quorum);
        let held = |index| log.entries(index, index).shared().next();
        last.and_then(held).and_then(|entry| self.decide(&entry, log.base(), held)).into_iter().collect()
    }

    /// Records that a node's disk now holds `image`. `from` is the lowest index that may have changed.
    pub(super) fn durable(&mut self, node: NodeId, image: StoredLog<'_>, from: LogIndex) -> Vec<Finding> {
        let mut findings = Vec::new();
        let member = known(&mut self.members, node);
        findings.extend(lost_decided(&self.decided, member, image, from));
        let snapshot = image.snapshot.map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index);
        if snapshot != member.snapshot || image.base.index > snapshot {
            member.snapshot = snapshot;
            findings.extend(false_snapshot(&self.decided, image));
        }
        let base = position(image.base.index.next());
        let held = Arc::make_mut(&mut member.held);
        held.extend(covered(&self.decided, held.len()..base));
        let start = position(from).min(held.len()).max(base);
        held.truncate(start);
        let mut counted = SmallVec::<[_; 1]>::new();
        for entry in image.log.iter().skip(start - base) {
            held.push(entry.term);
            let waiting = member.taken.len();
            member.taken.retain(|taken| *taken != (entry.index, entry.term));
            if member.taken.len() < waiting {
                counted.push(Arc::clone(entry));
            }
        }
        if image.snapshot.is_some_and(|snapshot| snapshot.meta.subscription.is_some()) {
            counted.clear(); // An edge node's partial log does not count as a copy.
        }
        for entry in &counted {
            findings.extend(self.attest(node, entry, image));
        }
        findings
    }

    /// Handles a crash: entries that survived in `image` count, and unwritten ones never will.
    pub(super) fn crashed(&mut self, node: NodeId, image: StoredLog<'_>) -> Vec<Finding> {
        let Some(member) = self.members.get(&node) else { return Vec::new() };
        let base = position(image.base.index.next());
        let pairs = image.log.iter().zip(member.held.iter().skip(base));
        let same = pairs.take_while(|(entry, term)| entry.term == **term).count();
        let changed = same < image.log.len() || base + same != member.held.len();
        let from = LogIndex((base + same) as u64).next();
        let findings = if changed { self.durable(node, image, from) } else { Vec::new() };
        if let Some(member) = self.members.get_mut(&node) {
            member.taken.clear();
            member.memory = Arc::clone(&member.held);
        }
        findings
    }

    /// Forgets a node's lost disk. This is not a violation, because the protocol did not remove any entry.
    pub(super) fn store_lost(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node) {
            *member = VoterRecord::default();
        }
    }

    /// Counts one more durable copy that was appended in the entry's term. Decides the entry at a quorum.
    fn attest(&mut self, node: NodeId, entry: &Arc<Entry>, image: StoredLog<'_>) -> Option<Finding> {
        let known = self.decided.get(position(entry.index));
        if known.is_some_and(|known| known.entry.term == entry.term) {
            return None;
        }
        let by = self.attested.entry((entry.index, entry.term)).or_default();
        if !by.contains(&node) {
            by.push(node);
        }
        if !self.quorums.get(&entry.term).unwrap_or(&self.first).is_quorum(|voter| by.contains(&voter)) {
            return None;
        }
        self.decide(entry, image.base, |index| image.get(index).cloned())
    }

    /// Decides `entry` and all earlier entries in the log of the node that completed the quorum.
    fn decide(
        &mut self,
        entry: &Arc<Entry>,
        base: LogBase,
        held: impl Fn(LogIndex) -> Option<Arc<Entry>>,
    ) -> Option<Finding> {
        let (count, start) = (self.decided.len(), position(base.index.next()));
        if count < start {
            return None; // A snapshot of uncommitted entries was reported when it was written.
        }
        let term_at = |index| if index == base.index { Some(base.term) } else { held(index).map(|held| held.term) };
        // By Log Matching, comparing the last decided entry is enough to compare the whole prefix.
        let last_matches = self.decided.last().is_none_or(|known| term_at(known.entry.index) == Some(known.entry.term));
        if !last_matches {
            let known = self.decided.iter().skip(start);
            let mut pairs = known.map_while(|known| Some((known, held(known.entry.index)?)));
            let (known, held) = pairs.find(|(known, held)| known.entry.term != held.term)?;
            let detail = format!(
                "{} was committed at index {} in {}, but {} is committed there in {}",
                describe_content(&known.entry),
                held.index,
                known.in_term,
                describe_content(&held),
                entry.term
            );
            return Some((DECIDED_IS_FINAL, detail));
        }
        let decided = Arc::make_mut(&mut self.decided);
        let next = LogIndex(count as u64).next();
        for held in (next.0..=entry.index.0).map_while(|index| held(LogIndex(index))) {
            self.attested.remove(&(held.index, held.term));
            self.fresh.push((held.index, held.term));
            decided.push(Decided { entry: held, in_term: entry.term });
        }
        None
    }
}

/// The terms of the committed entries at these positions, for the range that a snapshot covers.
fn covered(decided: &[Decided], positions: Range<usize>) -> impl Iterator<Item = Term> {
    positions.map(|position| decided.get(position).map_or(Term(0), |decided| decided.entry.term))
}

/// Returns the term at `index` in a durable log. This also works for the last compacted entry.
fn term_in(image: StoredLog<'_>, index: LogIndex) -> Option<Term> {
    if index == image.base.index {
        return Some(image.base.term);
    }
    image.get(index).map(|entry| entry.term)
}

/// Checks that a snapshot covers only committed entries, and that there is no gap between it and the log.
fn false_snapshot(decided: &[Decided], image: StoredLog<'_>) -> Option<Finding> {
    let (index, term) = image.snapshot.map_or_else(Default::default, |snapshot| {
        let meta = &snapshot.meta;
        (meta.index, meta.term)
    });
    if image.base.index > index {
        let base = image.base.index;
        return Some((DURABILITY, format!("the log starts after index {base}, but the snapshot ends at {index}")));
    }
    let committed = decided.get(position(index)).map(|decided| decided.entry.term);
    if index == LogIndex::ZERO || committed == Some(term) {
        return None;
    }
    let found = committed.map_or_else(|| "nothing".to_owned(), |term| term.to_string());
    Some((COMMIT_IS_DECIDED, format!("the snapshot ends at index {index} ({term}), but {found} is committed there")))
}

/// Finds the first committed entry that vanished from the disk although it is still in the node's in-memory log.
fn lost_decided(decided: &[Decided], member: &VoterRecord, image: StoredLog<'_>, from: LogIndex) -> Option<Finding> {
    let start = position(from);
    let terms = member.held.get(start..)?.iter().zip(member.memory.get(start..)?);
    let before = decided.get(start..)?.iter().zip(terms);
    let mut kept = before.filter(|(decided, (held, memory))| decided.entry.term == **held && held == memory);
    let is_lost = |decided: &Decided| {
        // Entries before the base are in the snapshot, which is checked separately.
        decided.entry.index >= image.base.index && term_in(image, decided.entry.index) != Some(decided.entry.term)
    };
    let (found, _) = kept.find(|(decided, _)| is_lost(decided))?;
    let now = match term_in(image, found.entry.index) {
        Some(term) => format!("the store now holds {term} there"),
        None => format!("the store now ends at index {}", image.last_index()),
    };
    Some(lost(found, &now))
}

fn lost(decided: &Decided, now: &str) -> Finding {
    let (index, term) = (decided.entry.index, decided.entry.term);
    (DURABILITY, format!("index {index} ({term}) was committed in {} and durable on this node; {now}", decided.in_term))
}

/// Returns the state of `node`, creating it on first use.
#[expect(clippy::unwrap_or_default, reason = "litemap's `or_default` builds a value even where there is one")]
fn known(members: &mut LiteMap<NodeId, VoterRecord>, node: NodeId) -> &mut VoterRecord {
    members.entry(node).or_insert_with(VoterRecord::default)
}

#[cfg(test)]
#[path = "oracle_tests.rs"]
mod tests;
