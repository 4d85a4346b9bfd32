//! Property tests for the log, progress tracking, quorums and membership, using simple reference models.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::{Index, select};
use quorumscope_base::entry::{Entries, Entry, EntryKind};
use quorumscope_base::membership::{Edge, Membership, MembershipChange};
use quorumscope_base::quorum::{Majority, QuorumSystem as _};
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::types::{LogIndex, NodeId, Term};
use quorumscope_testing::entries::entry;
use quorumscope_testing::sweep;

use super::super::extensions::flow_control::Mode;
use super::super::state::Progress;
use crate::Log;

/// An operation on a log. The test clamps its numbers to valid ones.
#[derive(Clone, Debug)]
enum LogOp {
    /// Appends a batch whose term is this much higher than the last one, with payloads of these lengths.
    Append(u64, Vec<usize>),
    /// Truncates the log at this offset from the base.
    Truncate(u64),
    /// Compacts through the first value, an offset from the base. The second value is added to the term at that index.
    Compact(u64, u64),
}

fn log_op() -> impl Strategy<Value = LogOp> {
    prop_oneof![
        3 => (0..3_u64, prop::collection::vec(0..9_usize, 1..5)).prop_map(|(term, bytes)| LogOp::Append(term, bytes)),
        1 => (0..12_u64).prop_map(LogOp::Truncate),
        1 => (0..12_u64, prop_oneof![4 => Just(0_u64), 1 => Just(1)]).prop_map(|(index, term)| LogOp::Compact(index, term)),
    ]
}

/// A reference log: a plain list with no index arithmetic.
#[derive(Debug, Default)]
struct ReferenceLog {
    base: LogBase,
    entries: Vec<Arc<Entry>>,
}

impl ReferenceLog {
    fn last(&self) -> LogBase {
        let position_of = |entry: &Arc<Entry>| LogBase { index: entry.index, term: entry.term };
        self.entries.last().map_or(self.base, position_of)
    }

    /// Returns the index and term of the base and of every entry.
    fn positions(&self) -> Vec<LogBase> {
        let position_of = |entry: &Arc<Entry>| LogBase { index: entry.index, term: entry.term };
        core::iter::once(self.base).chain(self.entries.iter().map(position_of)).collect()
    }

    fn slice(&self, from: LogIndex, limit: u32, first_bytes: u64, bytes: u64) -> (Entries, u64) {
        let mut entries = Entries::new();
        let mut total_bytes = 0;
        for entry in self.entries.iter().skip_while(|entry| entry.index != from).take(limit as usize) {
            let new_total = total_bytes + entry.payload.len() as u64;
            let byte_limit = if entries.is_empty() { first_bytes } else { bytes };
            if new_total > byte_limit {
                break;
            }
            entries.push(Arc::clone(entry));
            total_bytes = new_total;
        }
        (entries, total_bytes)
    }

    fn term_at(&self, index: LogIndex) -> Option<Term> {
        self.positions().into_iter().find(|position| position.index == index).map(|position| position.term)
    }
}

fn apply_to_both(log: &mut Log, reference: &mut ReferenceLog, change: &LogOp) {
    let last = reference.last();
    match change {
        LogOp::Append(term_increase, bytes) => {
            let term = last.term.0 + term_increase;
            let command = |(bytes, index): (&usize, u64)| {
                let payload = vec![index.to_le_bytes()[0]; *bytes].into();
                Entry { kind: EntryKind::Command, payload, ..entry(index, term) }
            };
            let batch = bytes.iter().zip(last.index.0 + 1..).map(command);
            assert!(log.extend(&batch.clone().collect()));
            reference.entries.extend(batch.map(Arc::new));
        }

        LogOp::Truncate(offset) => {
            let from = LogIndex(reference.base.index.0 + offset);
            log.truncate(from);
            reference.entries.retain(|entry| entry.index < from);
        }
        LogOp::Compact(offset, term_increase) => {
            let index = LogIndex(reference.base.index.0 + offset);
            let term = Term(reference.term_at(index).unwrap_or(last.term).0 + term_increase);
            let through = LogBase { index, term };
            let before = reference.entries.len();
            if reference.term_at(index) == Some(term) {
                reference.entries.retain(|entry| entry.index > index);
            } else {
                reference.entries.clear();
            }
            reference.base = through;
            assert_eq!(log.compact(through), (before - reference.entries.len()) as u64);
        }
    }
}

fn assert_same_log(log: &Log, reference: &ReferenceLog) -> Result<(), TestCaseError> {
    prop_assert_eq!(log.base(), reference.base);
    prop_assert_eq!((log.last_index(), log.last_term()), (reference.last().index, reference.last().term));
    prop_assert_eq!(log.bytes(), reference.entries.iter().map(|entry| entry.payload.len() as u64).sum::<u64>());
    prop_assert!(log.shared() == reference.entries);

    for index in (0..reference.last().index.0 + 3).map(LogIndex) {
        prop_assert_eq!(log.term_at(index), reference.term_at(index), "index {}", index);
        prop_assert_eq!(
            log.get(index),
            reference.entries.iter().find(|entry| entry.index == index).map(|entry| entry.borrowed())
        );
        let later_entries = reference.entries.iter().filter(|entry| entry.index > index);
        prop_assert_eq!(log.bytes_after(index), later_entries.map(|entry| entry.payload.len() as u64).sum::<u64>());

        for (limit, first_bytes, bytes) in
            [(0, 9, 999), (1, 9, 999), (3, 9, 999), (100, 9, 999), (100, 6, 3), (100, 4, 14)]
        {
            prop_assert_eq!(
                log.slice(index, limit, first_bytes, bytes),
                reference.slice(index, limit, first_bytes, bytes)
            );
        }

        if let Some(stored_entry) = log.get(index) {
            let first = reference.entries.iter().find(|entry| entry.term == stored_entry.term).map(|entry| entry.index);
            prop_assert_eq!(Some(log.first_of_term_at(index)), first);
        }

        for term in (0..reference.last().term.0 + 2).map(Term) {
            let positions = reference.positions();
            let is_candidate = |position: &&LogBase| {
                position.term == term && position.index <= index && position.index > LogIndex::ZERO
            };
            let last = positions.iter().rev().find(is_candidate).map(|position| position.index);
            prop_assert_eq!(log.last_of_term(term, index), last, "{} up to {}", term, index);
        }
    }
    Ok(())
}

/// An update of a follower's progress.
#[derive(Clone, Debug)]
enum ProgressUpdate {
    Sent(u64),
    Matched(u64),
    Rejected(u64, u64),
}

fn progress_update() -> impl Strategy<Value = ProgressUpdate> {
    prop_oneof![
        (0..5_u64).prop_map(ProgressUpdate::Sent),
        (0..30_u64).prop_map(ProgressUpdate::Matched),
        (0..30_u64, 0..30_u64).prop_map(|(rejected, next)| ProgressUpdate::Rejected(rejected, next)),
    ]
}

fn node_set() -> impl Strategy<Value = Vec<NodeId>> {
    prop::collection::btree_set(1..10_u32, 0..8).prop_map(|nodes| nodes.into_iter().map(NodeId).collect())
}

/// A node's role in a configuration.
#[derive(Clone, Copy, Debug, PartialEq)]
enum MemberRole {
    Voter,
    Learner,
    Observer,
    Edge,
    Absent,
}

/// A node's roles before and after a valid change.
fn transition() -> impl Strategy<Value = (MemberRole, MemberRole)> {
    use MemberRole::{Absent, Edge, Learner, Observer, Voter};
    prop_oneof![
        4 => (Just(Voter), select(&[Voter, Voter, Learner, Absent])),
        3 => (Just(Learner), select(&[Voter, Voter, Learner, Absent])),
        1 => (Just(Observer), select(&[Observer, Absent])),
        1 => (Just(Edge), select(&[Edge, Absent])),
        2 => (Just(Absent), select(&[Learner, Observer, Edge, Absent])),
    ]
}

/// The configuration in which n1, n2, … have these roles.
fn membership_of(roles: impl Iterator<Item = MemberRole>) -> Membership {
    let mut members = Membership::default();
    for (node, role) in (1..).map(NodeId).zip(roles) {
        match role {
            MemberRole::Voter => members.voters.push(node),
            MemberRole::Learner => members.learners.push(node),
            MemberRole::Observer => members.observers.push(node),
            MemberRole::Edge => members.edges.push(Edge::new(node, [1])),
            MemberRole::Absent => {}
        }
    }
    members
}

/// The request for these transitions of n1, n2, ….
fn change_of(transitions: &[(MemberRole, MemberRole)]) -> MembershipChange {
    let mut change = MembershipChange::default();
    for (node, (before, after)) in (1..).map(NodeId).zip(transitions) {
        if before == after {
            continue;
        }
        match after {
            MemberRole::Voter => change.promote.push(node),
            MemberRole::Learner if *before == MemberRole::Voter => change.demote.push(node),
            MemberRole::Learner => change.add.push(node),
            MemberRole::Observer => change.observe.push(node),
            MemberRole::Edge => change.edge.push(Edge::new(node, [1])),
            MemberRole::Absent => change.remove.push(node),
        }
    }
    change
}

fn is_majority(voters: &[NodeId], agrees: impl Fn(NodeId) -> bool) -> bool {
    voters.iter().filter(|node| agrees(**node)).count() * 2 > voters.len()
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(sweep::cases(400)))]

    #[test]
    fn log_matches_reference_model(changes in prop::collection::vec(log_op(), 0..40)) {
        let mut log = Log::default();
        let mut reference = ReferenceLog::default();
        for change in &changes {
            apply_to_both(&mut log, &mut reference, change);
            assert_same_log(&log, &reference)?;
        }
        prop_assert_eq!(Log::with_base(reference.base, &reference.entries), log);
    }

    /// For any sequence of replies, `matched` never decreases, `next` stays above it, and the window is respected.
    #[test]
    fn progress_never_regresses_below_match_index(
        updates in prop::collection::vec(progress_update(), 0..60), window in 1..20_u32,
    ) {
        const BYTES_PER_ENTRY: u64 = 7;
        let mut progress = Progress::new(NodeId(2), LogIndex(9));
        for update in updates {
            let matched = progress.match_index;
            match update {
                ProgressUpdate::Sent(entries) => {
                    let entries = entries.min(u64::from(progress.available_window(window)));
                    progress.sent(entries, entries * BYTES_PER_ENTRY);
                }
                ProgressUpdate::Matched(index) => {
                    prop_assert_eq!(progress.match_to(LogIndex(index), LogIndex::ZERO), LogIndex(index) > matched);
                }
                ProgressUpdate::Rejected(rejected, next) => {
                    let before = progress.next_index;
                    if progress.back_up(LogIndex(rejected), LogIndex(next)) {
                        prop_assert!(progress.next_index <= before);
                    } else {
                        prop_assert_eq!(progress.next_index, before);
                    }
                }
            }
            prop_assert!(progress.match_index >= matched && progress.next_index > progress.match_index);
            let in_flight = progress.next_index.0 - progress.match_index.0 - 1;
            let is_replicating = progress.flow.mode == Mode::Replicate;
            let expected_window = u64::from(window).saturating_sub(in_flight);
            prop_assert!(!is_replicating || u64::from(progress.available_window(window)) == expected_window);
            // Bytes are released per request, so the count may overestimate the bytes in flight but never
            // underestimates them.
            let (first, _) = progress.available_bytes(u32::MAX, u32::MAX);
            let max_available = u64::from(u32::MAX).saturating_sub(in_flight * BYTES_PER_ENTRY);
            let is_conservative = if in_flight == 0 { first == u64::MAX } else { first <= max_available };
            prop_assert!(!is_replicating || is_conservative);
        }
    }

    /// Compares the quorum rules of Raft paper §5.2 and §6 with a naive count.
    #[test]
    fn quorum_is_majority_of_each_config(
        voters in node_set(), outgoing in node_set(),
        match_indexes in prop::collection::vec(0..6_u64, 10), min_index in 0..7_u64,
    ) {
        prop_assume!(!voters.is_empty());
        let members = Membership { voters: voters.clone(), outgoing: outgoing.clone(), ..Membership::default() };
        let system = Majority::new(&members, false);
        let has_quorum = |min_index: u64| {
            let has_index = |node: NodeId| match_indexes[node.0 as usize] >= min_index;
            is_majority(&voters, has_index) && (outgoing.is_empty() || is_majority(&outgoing, has_index))
        };
        prop_assert_eq!(system.is_quorum(|node| match_indexes[node.0 as usize] >= min_index), has_quorum(min_index));
        let quorum_index = (0..6).rev().find(|index| has_quorum(*index)).expect("every node has index 0");
        prop_assert_eq!(system.quorum_index(|node| LogIndex(match_indexes[node.0 as usize])), LogIndex(quorum_index));
    }

    /// A valid change produces the requested membership, and every joint quorum intersects every old, joint and new
    /// quorum.
    #[test]
    fn membership_change_is_atomic_and_quorums_intersect(transitions in prop::collection::vec(transition(), 9)) {
        let before = membership_of(transitions.iter().map(|(before, _)| *before));
        let after = membership_of(transitions.iter().map(|(_, after)| *after));
        prop_assume!(!before.voters.is_empty() && !after.voters.is_empty() && before != after);
        prop_assert_eq!(before.with_change(&change_of(&transitions)), Ok(after.clone()));

        let joint = Membership { outgoing: before.voters.clone(), ..after.clone() };
        prop_assert_eq!(joint.leave_joint(), after.clone());
        for members in [&before, &after, &joint] {
            prop_assert_eq!(Membership::decode(&members.encode()), Some(members.clone()));
        }

        let systems = [&before, &joint, &after].map(|members| Majority::new(members, false));
        let joint_system = &systems[1];
        // Each bit of `set` selects one of the nine nodes.
        for set in 0..1_u32 << 9 {
            let is_in_set = |node: NodeId| set >> (node.0 - 1) & 1 != 0;
            let is_outside_set = |node: NodeId| !is_in_set(node);
            for system in &systems {
                let are_disjoint = joint_system.is_quorum(is_in_set) && system.is_quorum(is_outside_set);
                prop_assert!(!are_disjoint, "two quorums are disjoint");
            }
        }
    }

    /// Random bytes almost never decode, so this test damages a valid configuration.
    #[test]
    fn decode_rejects_malformed_membership(transitions in prop::collection::vec(transition(), 9), position: Index) {
        let valid = membership_of(transitions.iter().map(|(role, _)| *role));
        prop_assume!(!valid.voters.is_empty());
        let voter = *position.get(&valid.voters);
        for malformed in [
            Membership { voters: Vec::new(), ..valid.clone() },
            Membership { voters: [&valid.voters[..], &[voter]].concat(), ..valid.clone() },
            Membership { observers: vec![voter], ..valid.clone() },
            Membership { edges: vec![Edge::new(voter, [1])], ..valid.clone() },
        ] {
            prop_assert_eq!(Membership::decode(&malformed.encode()), None);
        }

        let bytes = valid.encode();
        prop_assert_eq!(Membership::decode(&bytes[..position.index(bytes.len())]), None);
        prop_assert_eq!(Membership::decode(&[&bytes[..], &[0]].concat()), None);
        let mut damaged = bytes.to_vec();
        for byte in 0..=u8::MAX {
            *position.get_mut(&mut damaged) = byte;
            prop_assert!(Membership::decode(&damaged).is_none_or(|members| members.is_well_formed()));
        }
    }
}
