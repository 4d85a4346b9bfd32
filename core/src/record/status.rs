//! Records a node's status as a change to its previous one.
//!
//! A status has at most one *table*: a Raft leader's followers, PBFT's slots, HotStuff's blocks or the hybrid's links.
//! A step changes few of its rows, and a record holds only those. All other fields are always complete, so a reader
//! that needs only the role or the term does not have to fold.
//!
//! Code that drops a status record must merge it into the next one, or resynchronize.

use core::mem;

use serde::{Deserialize, Serialize};

use super::{Detail, NodeStatus, Progress, Recordable, Role};
use crate::protocol::{Status, TableExtent};
use crate::protocols::hotstuff::BlockStatus;
use crate::protocols::hybrid::rounds::LinkStatus;
use crate::protocols::pbft::SlotStatus;
use crate::types::Term;

/// The maximum number of rows that changes can accumulate, because a stream may be corrupt. The oldest are dropped.
const MAX_ROWS: usize = 65_536;

/// A node's new status, relative to its previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusChange {
    /// The new status. If `kept_from` is set, its table has only the new and the changed rows.
    pub status: NodeStatus,
    /// The lowest key of the previous table's rows that remain, or `None` if the table is complete. A row's key is its
    /// node, its sequence number or its view.
    pub kept_from: Option<u64>,
}

/// Turns the successive statuses of one node into changes. The first change of a new tracker is complete.
#[derive(Clone, Debug, Default)]
pub struct StatusTracker {
    /// The result of all changes so far.
    known: Option<NodeStatus>,
}

impl From<NodeStatus> for StatusChange {
    fn from(status: NodeStatus) -> Self {
        Self { status, kept_from: None }
    }
}

impl StatusChange {
    /// Turns the node's previous status into its new one. After missed changes, some rows may be absent or outdated.
    pub fn apply_to(&self, status: &mut NodeStatus) {
        let mut previous = mem::replace(status, self.status.clone());
        let Some(kept_from) = self.kept_from else { return };
        match (Table::in_status(&mut previous), Table::in_status(status)) {
            (Table::Progress(known), Table::Progress(rows)) => restore_rows(known, rows, kept_from),
            (Table::Slots(known), Table::Slots(rows)) => restore_rows(known, rows, kept_from),
            (Table::Blocks(known), Table::Blocks(rows)) => restore_rows(known, rows, kept_from),
            (Table::Links(known), Table::Links(rows)) => restore_rows(known, rows, kept_from),
            (Table::Progress(_) | Table::Slots(_) | Table::Blocks(_) | Table::Links(_), _) => {}
        }
    }

    /// Adds the node's next change, so that this one has the effect of both.
    pub fn merge(&mut self, next: &Self) {
        next.apply_to(&mut self.status);
        self.kept_from = match (self.kept_from, next.kept_from) {
            (Some(earlier_key), Some(later_key)) => Some(earlier_key.max(later_key)),
            (None, _) | (_, None) => None,
        };
    }
}

impl StatusTracker {
    /// Returns the change since the previous call, if any. `taken_status` is the result of
    /// [`take_status`](crate::protocol::Protocol::take_status) on `protocol`.
    pub fn update<P: Recordable>(
        &mut self,
        taken_status: (Status<P::Detail>, TableExtent),
        protocol: &P,
    ) -> Option<StatusChange> {
        if self.known.is_none() {
            return self.update_to(protocol.node_status(), TableExtent::Complete);
        }
        let (status, extent) = taken_status;
        self.update_to(status.map(Into::into), extent)
    }

    /// Like [`update`](Self::update), but tracks only the role and the term.
    pub fn update_role(&mut self, role: Role, term: Term) -> Option<StatusChange> {
        self.update_to(NodeStatus { role, term, ..NodeStatus::default() }, TableExtent::Complete)
    }

    fn update_to(&mut self, mut status: NodeStatus, extent: TableExtent) -> Option<StatusChange> {
        let Some(known) = &mut self.known else {
            self.known = Some(status.clone());
            return Some(status.into());
        };
        if status == *known {
            return None;
        }
        let kept_from = match (Table::in_status(known), Table::in_status(&mut status)) {
            (Table::Progress(known), Table::Progress(rows)) => omit_known_rows(known, rows, extent),
            (Table::Slots(known), Table::Slots(rows)) => omit_known_rows(known, rows, extent),
            (Table::Blocks(known), Table::Blocks(rows)) => omit_known_rows(known, rows, extent),
            (Table::Links(known), Table::Links(rows)) => omit_known_rows(known, rows, extent),
            (Table::Progress(_) | Table::Slots(_) | Table::Blocks(_) | Table::Links(_), _) => None,
        };
        if extent == TableExtent::Touched && equals_without_slots(known, &status) {
            return None;
        }
        let change = StatusChange { status, kept_from };
        change.apply_to(known);
        Some(change)
    }
}

enum Table<'a> {
    Progress(&'a mut Vec<Progress>),
    Slots(&'a mut Vec<SlotStatus>),
    Blocks(&'a mut Vec<BlockStatus>),
    Links(&'a mut Vec<LinkStatus>),
}

impl<'a> Table<'a> {
    /// A status without a table yields its empty `progress`.
    fn in_status(status: &'a mut NodeStatus) -> Self {
        match status.detail.as_deref_mut() {
            None | Some(Detail::Paxos(_)) => Self::Progress(&mut status.progress),
            Some(Detail::Pbft(replica)) => Self::Slots(&mut replica.slots),
            Some(Detail::HotStuff(replica)) => Self::Blocks(&mut replica.blocks),
            Some(Detail::Hybrid(replica)) => match (&mut replica.bft, &mut replica.rounds) {
                (Some(bft), _) => Self::Slots(&mut bft.slots),
                (None, Some(rounds)) => Self::Links(&mut rounds.links),
                (None, None) => Self::Progress(&mut status.progress),
            },
        }
    }
}

trait Row: PartialEq {
    /// The value by which the table is sorted.
    fn key(&self) -> u64;
}

impl Row for Progress {
    fn key(&self) -> u64 {
        self.node.0.into()
    }
}

impl Row for SlotStatus {
    fn key(&self) -> u64 {
        self.sequence.0
    }
}

impl Row for BlockStatus {
    fn key(&self) -> u64 {
        self.view.0
    }
}

impl Row for LinkStatus {
    fn key(&self) -> u64 {
        self.sequence.0
    }
}

/// The position of the first row whose key is at least `key`.
fn lower_bound<R: Row>(rows: &[R], key: u64) -> usize {
    rows.partition_point(|row| row.key() < key)
}

/// Removes the rows that `known` has, and returns the change's `kept_from`. Leaves `rows` complete if a key repeats, as
/// after an equivocation, or if they do not continue the end of `known`.
#[inline(never)]
fn omit_known_rows<R: Row>(known: &[R], rows: &mut Vec<R>, extent: TableExtent) -> Option<u64> {
    let mut kept_from = 0;
    if extent == TableExtent::Complete {
        kept_from = rows.first()?.key();
        let kept = &known[lower_bound(known, kept_from)..];
        let continues_known =
            kept.len() <= rows.len() && kept.iter().zip(&*rows).all(|(old, new)| old.key() == new.key());
        if !continues_known || !rows.is_sorted_by(|left, right| left.key() < right.key()) {
            return None;
        }
    }
    // A new list, because a record must not hold on to the capacity of the whole table.
    for row in mem::take(rows) {
        if known.get(lower_bound(known, row.key())) != Some(&row) {
            rows.push(row);
        }
    }
    Some(kept_from)
}

/// The inverse of [`omit_known_rows`]. It moves the missing rows out of `known`.
#[inline(never)]
fn restore_rows<R: Row>(known: &mut Vec<R>, rows: &mut Vec<R>, kept_from: u64) {
    let changed = mem::replace(rows, mem::take(known));
    for row in changed {
        let index = lower_bound(rows, row.key());
        match rows.get_mut(index) {
            Some(old) if old.key() == row.key() => *old = row,
            Some(_) | None => rows.insert(index, row),
        }
    }
    let dropped_count = lower_bound(rows, kept_from).max(rows.len().saturating_sub(MAX_ROWS));
    rows.drain(..dropped_count);
}

/// Whether `known` without its slots equals `status`. The slots are set aside and put back, to avoid a copy.
fn equals_without_slots(known: &mut NodeStatus, status: &NodeStatus) -> bool {
    let Table::Slots(slots) = Table::in_status(known) else { return false };
    let set_aside = mem::take(slots);
    let is_equal = known == status;
    if let Table::Slots(slots) = Table::in_status(known) {
        *slots = set_aside;
    }
    is_equal
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::hotstuff;
    use crate::rng::Rng;

    /// A status with one block for each pair of a view and a number of requests.
    fn status_with_blocks(blocks: impl IntoIterator<Item = (u64, u64)>) -> NodeStatus {
        let block = |(view, requests)| BlockStatus { view: Term(view), requests, ..BlockStatus::default() };
        let replica = hotstuff::ReplicaStatus { blocks: blocks.into_iter().map(block).collect(), ..Default::default() };
        NodeStatus { detail: Some(Box::new(replica.into())), ..NodeStatus::default() }
    }

    #[test]
    fn change_holds_only_changed_rows() {
        let mut tracker = StatusTracker::default();
        let mut update = |blocks: [(u64, u64); 3]| tracker.update_to(status_with_blocks(blocks), TableExtent::Complete);
        update([(1, 0), (2, 0), (3, 0)]);
        assert_eq!(update([(1, 0), (2, 0), (3, 0)]), None);
        let expected = StatusChange { status: status_with_blocks([(3, 7), (5, 0)]), kept_from: Some(2) };
        assert_eq!(update([(2, 0), (3, 7), (5, 0)]), Some(expected));
    }

    /// Rows appear, change, repeat their key and vanish anywhere in the table.
    #[test]
    fn single_and_merged_changes_reproduce_any_table() {
        let mut rng = Rng::new(1, 0);
        let mut tracker = StatusTracker::default();
        let mut folded = NodeStatus::default();
        let mut previous: Option<(NodeStatus, StatusChange)> = None;
        for _ in 0..5_000 {
            let mut blocks: Vec<_> = (0..rng.below(4)).map(|_| (rng.below(4), rng.below(2))).collect();
            blocks.sort_unstable();
            let status = status_with_blocks(blocks);
            if let Some(change) = tracker.update_to(status.clone(), TableExtent::Complete) {
                if let Some((mut earlier, mut merged)) = previous.replace((folded.clone(), change.clone())) {
                    merged.merge(&change);
                    merged.apply_to(&mut earlier);
                    assert_eq!(earlier, status);
                }
                change.apply_to(&mut folded);
            }
            assert_eq!(folded, status);
        }
    }

    #[test]
    fn folded_table_is_bounded() {
        let blocks = |first| status_with_blocks((first..).take(MAX_ROWS).map(|view| (view, 0)));
        let mut status = blocks(0);
        StatusChange { status: status_with_blocks([(MAX_ROWS as u64, 0)]), kept_from: Some(0) }.apply_to(&mut status);
        assert!(status == blocks(1));
    }
}
