//! Tests which entries the commit oracle considers committed or lost.

use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::DiskImage;

use super::super::raft::testing::{image, log_of, run};
use quorumscope_core::protocols::raft::HardState;

use super::*;

const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn take_and_sync(oracle: &mut Oracle, node: u32, node_term: u64, from: u64, terms: &[u64]) -> Vec<Finding> {
    let log = log_of(terms);
    let new = &log[usize::try_from(from - 1).expect("small")..];
    let lost = oracle.taken(NodeId(node), Term(node_term), LogBase::NONE, Some(LogIndex(from)), new);
    lost.into_iter()
        .chain(oracle.durable(NodeId(node), StoredLog::of(&image(node_term, terms)), LogIndex(from)))
        .collect()
}

#[test]
fn entry_commits_once_durable_on_majority() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1]);
    assert_eq!(oracle.take_fresh(), []);
    take_and_sync(&mut oracle, 2, 1, 1, &[1]);
    assert_eq!(oracle.take_fresh(), run(&[1]));
}

#[test]
fn in_memory_entry_does_not_count() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1]);
    oracle.taken(NodeId(2), Term(1), LogBase::NONE, None, &log_of(&[1]));
    oracle.taken(NodeId(3), Term(1), LogBase::NONE, None, &log_of(&[1]));
    assert_eq!(oracle.crashed(NodeId(2), StoredLog::of(&image(1, &[]))), []);
    assert_eq!(oracle.take_fresh(), []);
}

#[test]
fn unsynced_entry_surviving_crash_counts() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1]);
    oracle.taken(NodeId(2), Term(1), LogBase::NONE, None, &log_of(&[1]));
    assert_eq!(oracle.crashed(NodeId(2), StoredLog::of(&image(1, &[1]))), []);
    assert_eq!(oracle.take_fresh(), run(&[1]));
}

/// Raft paper, Figure 8: S1 replicates its entry from term 2 to a majority in term 4, which does not commit it.
#[test]
fn replicating_old_term_entry_does_not_commit() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 2, 1, &[2]);
    take_and_sync(&mut oracle, 2, 4, 1, &[2]);
    take_and_sync(&mut oracle, 3, 4, 1, &[2]);
    assert_eq!(oracle.take_fresh(), []);
    take_and_sync(&mut oracle, 1, 4, 2, &[2, 4]);
    take_and_sync(&mut oracle, 2, 4, 2, &[2, 4]);
    assert_eq!(oracle.take_fresh(), run(&[2, 4]), "a current-term entry commits its predecessors");
}

#[test]
fn sync_completing_in_later_term_counts() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1]);
    oracle.taken(NodeId(2), Term(1), LogBase::NONE, None, &log_of(&[1]));
    assert_eq!(oracle.durable(NodeId(2), StoredLog::of(&image(2, &[1])), LogIndex(1)), []);
    assert_eq!(oracle.take_fresh(), run(&[1]));
}

#[test]
fn conflicting_commit_is_detected() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1]);
    take_and_sync(&mut oracle, 2, 1, 1, &[1]);
    assert_eq!(take_and_sync(&mut oracle, 3, 2, 1, &[2]), []);
    let findings = take_and_sync(&mut oracle, 1, 2, 1, &[2]);
    let names: Vec<_> = findings.iter().map(|(property, _)| *property).collect();
    assert_eq!(names, [DURABILITY, DECIDED_IS_FINAL]);
}

/// Builds a disk image whose log is compacted up to `base`.
fn compacted(terms: &[u64], base: (u64, u64)) -> DiskImage<HardState> {
    let (index, term) = (LogIndex(base.0), Term(base.1));
    let membership = Membership::default();
    let (log_time, digest) = Default::default();
    let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
    let mut image = image(2, terms);
    image.log.drain(..usize::try_from(base.0).expect("small").min(image.log.len()));
    image.base = meta.base();
    image.snapshot = Some(Arc::new(Snapshot { meta, data: Default::default() }));
    image
}

#[test]
fn compaction_preserves_durability_and_later_commits() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1, 1, 1]);
    take_and_sync(&mut oracle, 2, 1, 1, &[1, 1, 1]);
    oracle.take_fresh();
    // n2 compacts its own log, and the empty n3 installs the snapshot. Both then append one more entry.
    assert_eq!(oracle.durable(NodeId(2), StoredLog::of(&compacted(&[1, 1, 1], (2, 1))), LogIndex(3)), []);
    assert_eq!(oracle.durable(NodeId(3), StoredLog::of(&compacted(&[], (3, 1))), LogIndex(4)), []);
    let log = log_of(&[1, 1, 1, 1]);
    for (node, base) in [(2, 2), (3, 3)] {
        oracle.taken(NodeId(node), Term(1), LogBase { index: LogIndex(base), term: Term(1) }, None, &log[3..]);
        let image = compacted(&[1, 1, 1, 1], (base, 1));
        assert_eq!(oracle.durable(NodeId(node), StoredLog::of(&image), LogIndex(4)), []);
        assert_eq!(oracle.crashed(NodeId(node), StoredLog::of(&image)), []);
    }
    assert_eq!(oracle.take_fresh(), [(LogIndex(4), Term(1))]);
}

#[test]
fn uncommitted_snapshot_and_log_gap_are_detected() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1, 1]);
    take_and_sync(&mut oracle, 2, 1, 1, &[1, 1]);
    let mut names = Vec::new();
    for base in [(2, 2), (3, 1)] {
        names.extend(oracle.durable(NodeId(3), StoredLog::of(&compacted(&[], base)), LogIndex(base.0 + 1)));
    }
    let mut beyond = compacted(&[], (1, 1));
    beyond.base.index = LogIndex(2);
    names.extend(oracle.durable(NodeId(3), StoredLog::of(&beyond), LogIndex(3)));
    let names: Vec<_> = names.into_iter().map(|(property, _)| property).collect();
    assert_eq!(names, [COMMIT_IS_DECIDED, COMMIT_IS_DECIDED, DURABILITY]);
}

#[test]
fn snapshot_rollback_violates_durability() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1, 1, 1]);
    take_and_sync(&mut oracle, 2, 1, 1, &[1, 1, 1]);
    assert_eq!(oracle.durable(NodeId(2), StoredLog::of(&compacted(&[], (3, 1))), LogIndex(4)), []);
    let findings = oracle.durable(NodeId(2), StoredLog::of(&compacted(&[], (1, 1))), LogIndex(2));
    assert!(matches!(findings.as_slice(), [(DURABILITY, _)]), "{findings:?}");
}

#[test]
fn dropped_entry_violates_durability_unless_disk_lost() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1, 1]);
    take_and_sync(&mut oracle, 2, 1, 1, &[1, 1]);
    let (mut crashing, mut losing) = (oracle.clone(), oracle);
    let findings = crashing.crashed(NodeId(2), StoredLog::of(&image(1, &[1])));
    assert!(matches!(findings.as_slice(), [(DURABILITY, detail)] if detail.contains("index 2 (t1)")), "{findings:?}");
    losing.store_lost(NodeId(2));
    assert_eq!(losing.crashed(NodeId(2), StoredLog::of(&image(0, &[]))), []);
}

/// While the leader's configuration is joint, an entry needs a majority of both the old and the new voters.
#[test]
fn joint_configuration_requires_both_majorities() {
    let mut oracle = Oracle::new(&VOTERS);
    let joint = Membership { voters: vec![NodeId(4), NodeId(5)], outgoing: VOTERS.to_vec(), ..Membership::default() };
    assert_eq!(oracle.configured(Term(1), &joint, &Log::new(&log_of(&[1]))), []);
    for (node, decided) in [(1, false), (2, false), (4, false), (5, true)] {
        take_and_sync(&mut oracle, node, 1, 1, &[1]);
        assert_eq!(oracle.take_fresh(), if decided { run(&[1]) } else { vec![] }, "n{node}");
    }
}

#[test]
fn smaller_configuration_commits_already_replicated_entries() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 1, 1, 1, &[1, 1]);
    assert_eq!(oracle.take_fresh(), []);
    assert_eq!(oracle.configured(Term(1), &Membership::of(vec![NodeId(1)]), &Log::new(&log_of(&[1, 1]))), []);
    assert_eq!(oracle.take_fresh(), run(&[1, 1]));
}

/// A stale leader continues on the minority side of a partition. An entry that it replaces there may be committed on
/// the other side.
#[test]
fn overwrite_by_stale_leader_is_not_violation() {
    let mut oracle = Oracle::new(&VOTERS);
    for node in 1..=3 {
        take_and_sync(&mut oracle, node, 1, 1, &[1]);
    }
    // The leader of term 3 commits on n1 and n2; n3 still follows the leader of term 2.
    let mut decide = |of: u64, term: u64| {
        take_and_sync(&mut oracle, 1, 3, of, &[1, 1, 3][..usize::try_from(term).expect("small")]);
        take_and_sync(&mut oracle, 2, 3, of, &[1, 1, 3][..usize::try_from(term).expect("small")])
    };
    assert_eq!(decide(2, 3), []);
    oracle.taken(NodeId(3), Term(1), LogBase::NONE, None, &log_of(&[1, 1])[1..]);
    assert_eq!(oracle.taken(NodeId(3), Term(2), LogBase::NONE, Some(LogIndex(2)), &log_of(&[1, 2])[1..]), None);
    // A leader of term 3 or later has the entry.
    oracle.taken(NodeId(1), Term(3), LogBase::NONE, None, &[]);
    assert!(oracle.taken(NodeId(1), Term(3), LogBase::NONE, Some(LogIndex(2)), &log_of(&[1, 3])[1..]).is_some());
}

/// A follower may truncate an uncommitted entry. This is not a durability violation even if the entry commits elsewhere
/// before the truncation is durable.
#[test]
fn truncation_before_commit_is_not_violation() {
    let mut oracle = Oracle::new(&VOTERS);
    take_and_sync(&mut oracle, 3, 1, 1, &[1]);
    assert_eq!(oracle.taken(NodeId(3), Term(2), LogBase::NONE, Some(LogIndex(1)), &log_of(&[2])), None);
    take_and_sync(&mut oracle, 1, 1, 1, &[1]);
    assert_eq!(take_and_sync(&mut oracle, 2, 1, 1, &[1]), []);
    assert_eq!(oracle.durable(NodeId(3), StoredLog::of(&image(2, &[2])), LogIndex(1)), []);
}
