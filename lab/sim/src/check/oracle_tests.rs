//! Tests which entries the commit oracle considers committed or lost.

use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::DiskImage;

use super::super::raft::testing::{disk_image, indexed_terms, log_with_terms};
use quorumscope_core::protocols::raft::HardState;

use super::*;

const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Gives `node`, which is in `node_term`, the durable log `terms`. The entries starting at index `from` are new.
fn append_and_sync(oracle: &mut Oracle, node: NodeId, node_term: Term, from: LogIndex, terms: &[u64]) -> Vec<Finding> {
    let log = log_with_terms(terms);
    let new_entries = &log[usize::try_from(from.0 - 1).expect("small")..];
    let append_finding = oracle.on_append(node, node_term, LogBase::NONE, Some(from), new_entries);
    let sync_findings = oracle.on_durable(node, StoredLog::from_image(&disk_image(node_term.0, terms)), from);
    append_finding.into_iter().chain(sync_findings).collect()
}

#[test]
fn entry_commits_once_durable_on_majority() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1]);
    assert_eq!(oracle.take_unreported(), []);
    append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1]);
    assert_eq!(oracle.take_unreported(), indexed_terms(&[1]));
}

#[test]
fn in_memory_entry_does_not_count() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1]);
    oracle.on_append(NodeId(2), Term(1), LogBase::NONE, None, &log_with_terms(&[1]));
    oracle.on_append(NodeId(3), Term(1), LogBase::NONE, None, &log_with_terms(&[1]));
    assert_eq!(oracle.on_crash(NodeId(2), StoredLog::from_image(&disk_image(1, &[]))), []);
    assert_eq!(oracle.take_unreported(), []);
}

#[test]
fn unsynced_entry_surviving_crash_counts() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1]);
    oracle.on_append(NodeId(2), Term(1), LogBase::NONE, None, &log_with_terms(&[1]));
    assert_eq!(oracle.on_crash(NodeId(2), StoredLog::from_image(&disk_image(1, &[1]))), []);
    assert_eq!(oracle.take_unreported(), indexed_terms(&[1]));
}

/// Raft paper, Figure 8: S1 replicates its entry from term 2 to a majority in term 4, which does not commit it.
#[test]
fn replicating_old_term_entry_does_not_commit() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(2), LogIndex(1), &[2]);
    append_and_sync(&mut oracle, NodeId(2), Term(4), LogIndex(1), &[2]);
    append_and_sync(&mut oracle, NodeId(3), Term(4), LogIndex(1), &[2]);
    assert_eq!(oracle.take_unreported(), []);
    append_and_sync(&mut oracle, NodeId(1), Term(4), LogIndex(2), &[2, 4]);
    append_and_sync(&mut oracle, NodeId(2), Term(4), LogIndex(2), &[2, 4]);
    assert_eq!(oracle.take_unreported(), indexed_terms(&[2, 4]), "a current-term entry commits its predecessors");
}

#[test]
fn sync_completing_in_later_term_counts() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1]);
    oracle.on_append(NodeId(2), Term(1), LogBase::NONE, None, &log_with_terms(&[1]));
    assert_eq!(oracle.on_durable(NodeId(2), StoredLog::from_image(&disk_image(2, &[1])), LogIndex(1)), []);
    assert_eq!(oracle.take_unreported(), indexed_terms(&[1]));
}

#[test]
fn conflicting_commit_is_detected() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1]);
    append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1]);
    assert_eq!(append_and_sync(&mut oracle, NodeId(3), Term(2), LogIndex(1), &[2]), []);
    let findings = append_and_sync(&mut oracle, NodeId(1), Term(2), LogIndex(1), &[2]);
    let properties: Vec<_> = findings.iter().map(|(property, _)| *property).collect();
    assert_eq!(properties, [DURABILITY, DECIDED_IS_FINAL]);
}

/// Builds a disk image whose log is compacted up to `base`.
fn compacted_image(terms: &[u64], (base_index, base_term): (u64, u64)) -> DiskImage<HardState> {
    let index = LogIndex(base_index);
    let term = Term(base_term);
    let membership = Membership::default();
    let (log_time, digest) = Default::default();
    let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
    let mut image = disk_image(2, terms);
    image.log.drain(..usize::try_from(base_index).expect("small").min(image.log.len()));
    image.base = meta.base();
    image.snapshot = Some(Arc::new(Snapshot { meta, data: Default::default() }));
    image
}

#[test]
fn compaction_preserves_durability_and_later_commits() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1, 1, 1]);
    append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1, 1, 1]);
    oracle.take_unreported();

    // n2 compacts its own log, and the empty n3 installs the snapshot. Both then append one more entry.
    assert_eq!(
        oracle.on_durable(NodeId(2), StoredLog::from_image(&compacted_image(&[1, 1, 1], (2, 1))), LogIndex(3)),
        []
    );
    assert_eq!(oracle.on_durable(NodeId(3), StoredLog::from_image(&compacted_image(&[], (3, 1))), LogIndex(4)), []);
    let log = log_with_terms(&[1, 1, 1, 1]);
    for (node, base) in [(2, 2), (3, 3)] {
        oracle.on_append(NodeId(node), Term(1), LogBase { index: LogIndex(base), term: Term(1) }, None, &log[3..]);
        let image = compacted_image(&[1, 1, 1, 1], (base, 1));
        assert_eq!(oracle.on_durable(NodeId(node), StoredLog::from_image(&image), LogIndex(4)), []);
        assert_eq!(oracle.on_crash(NodeId(node), StoredLog::from_image(&image)), []);
    }
    assert_eq!(oracle.take_unreported(), [(LogIndex(4), Term(1))]);
}

#[test]
fn uncommitted_snapshot_and_log_gap_are_detected() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1, 1]);
    append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1, 1]);
    let mut findings = Vec::new();
    for (index, term) in [(2, 2), (3, 1)] {
        findings.extend(oracle.on_durable(
            NodeId(3),
            StoredLog::from_image(&compacted_image(&[], (index, term))),
            LogIndex(index + 1),
        ));
    }

    let mut with_gap = compacted_image(&[], (1, 1));
    with_gap.base.index = LogIndex(2);
    findings.extend(oracle.on_durable(NodeId(3), StoredLog::from_image(&with_gap), LogIndex(3)));
    let properties: Vec<_> = findings.into_iter().map(|(property, _)| property).collect();
    assert_eq!(properties, [COMMIT_IS_DECIDED, COMMIT_IS_DECIDED, DURABILITY]);
}

#[test]
fn snapshot_rollback_violates_durability() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1, 1, 1]);
    append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1, 1, 1]);
    assert_eq!(oracle.on_durable(NodeId(2), StoredLog::from_image(&compacted_image(&[], (3, 1))), LogIndex(4)), []);
    let findings = oracle.on_durable(NodeId(2), StoredLog::from_image(&compacted_image(&[], (1, 1))), LogIndex(2));
    assert!(matches!(findings.as_slice(), [(DURABILITY, _)]), "{findings:?}");
}

#[test]
fn dropped_entry_violates_durability_unless_disk_lost() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1, 1]);
    append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1, 1]);
    let mut after_crash = oracle.clone();
    let mut after_disk_loss = oracle;
    let findings = after_crash.on_crash(NodeId(2), StoredLog::from_image(&disk_image(1, &[1])));
    assert!(
        matches!(findings.as_slice(), [(DURABILITY, detail)] if detail.contains("at index 2 in term 1")),
        "{findings:?}"
    );

    after_disk_loss.on_disk_lost(NodeId(2));
    assert_eq!(after_disk_loss.on_crash(NodeId(2), StoredLog::from_image(&disk_image(0, &[]))), []);
}

/// While the leader's configuration is joint, an entry needs a majority of both the old and the new voters.
#[test]
fn joint_configuration_requires_both_majorities() {
    let mut oracle = Oracle::new(&VOTERS);
    let joint = Membership { voters: vec![NodeId(4), NodeId(5)], outgoing: VOTERS.to_vec(), ..Membership::default() };
    assert_eq!(oracle.on_configuration(Term(1), &joint, &Log::new(&log_with_terms(&[1]))), []);
    for (node, is_committed) in [(1, false), (2, false), (4, false), (5, true)] {
        append_and_sync(&mut oracle, NodeId(node), Term(1), LogIndex(1), &[1]);
        assert_eq!(oracle.take_unreported(), if is_committed { indexed_terms(&[1]) } else { vec![] }, "n{node}");
    }
}

#[test]
fn smaller_configuration_commits_already_replicated_entries() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1, 1]);
    assert_eq!(oracle.take_unreported(), []);
    assert_eq!(
        oracle.on_configuration(
            Term(1),
            &Membership::from_voters(vec![NodeId(1)]),
            &Log::new(&log_with_terms(&[1, 1]))
        ),
        []
    );
    assert_eq!(oracle.take_unreported(), indexed_terms(&[1, 1]));
}

/// A stale leader continues on the minority side of a partition. An entry that it replaces there may be committed on
/// the other side.
#[test]
fn overwrite_by_stale_leader_is_not_violation() {
    let mut oracle = Oracle::new(&VOTERS);
    for node in 1..=3 {
        append_and_sync(&mut oracle, NodeId(node), Term(1), LogIndex(1), &[1]);
    }

    // The leader of term 3 commits on n1 and n2; n3 still follows the leader of term 2.
    append_and_sync(&mut oracle, NodeId(1), Term(3), LogIndex(2), &[1, 1, 3]);
    assert_eq!(append_and_sync(&mut oracle, NodeId(2), Term(3), LogIndex(2), &[1, 1, 3]), []);
    oracle.on_append(NodeId(3), Term(1), LogBase::NONE, None, &log_with_terms(&[1, 1])[1..]);
    assert_eq!(
        oracle.on_append(NodeId(3), Term(2), LogBase::NONE, Some(LogIndex(2)), &log_with_terms(&[1, 2])[1..]),
        None
    );

    // A leader of term 3 or later has the entry.
    oracle.on_append(NodeId(1), Term(3), LogBase::NONE, None, &[]);
    assert!(
        oracle.on_append(NodeId(1), Term(3), LogBase::NONE, Some(LogIndex(2)), &log_with_terms(&[1, 3])[1..]).is_some()
    );
}

/// A follower may truncate an uncommitted entry. This is not a durability violation even if the entry commits elsewhere
/// before the truncation is durable.
#[test]
fn truncation_before_commit_is_not_violation() {
    let mut oracle = Oracle::new(&VOTERS);
    append_and_sync(&mut oracle, NodeId(3), Term(1), LogIndex(1), &[1]);
    assert_eq!(oracle.on_append(NodeId(3), Term(2), LogBase::NONE, Some(LogIndex(1)), &log_with_terms(&[2])), None);
    append_and_sync(&mut oracle, NodeId(1), Term(1), LogIndex(1), &[1]);
    assert_eq!(append_and_sync(&mut oracle, NodeId(2), Term(1), LogIndex(1), &[1]), []);
    assert_eq!(oracle.on_durable(NodeId(3), StoredLog::from_image(&disk_image(2, &[2])), LogIndex(1)), []);
}
