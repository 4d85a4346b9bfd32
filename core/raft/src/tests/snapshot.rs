//! Log compaction: Raft paper §7 and Figure 13, thesis chapter 5.

use bytes::Bytes;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Input, Protocol as _, Role};
use quorumscope_base::rng::Rng;
use quorumscope_base::snapshot::{LogBase, SnapshotMeta};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Term, TimeDelta, WallTime};
use quorumscope_testing::sweep;

use super::cluster::{Cluster, PROMISE};
use crate::{
    Event, IgnoreReason, InstallOutcome, InstallSnapshot, InstallSnapshotReply, Message, Rule, SnapshotReason,
};

/// Creates a cluster with manual snapshots only, three-byte chunks and no retained entries.
fn manual_snapshot_cluster(rules_off: &[Rule]) -> Cluster {
    Cluster::with_config(3, |config| {
        config.snapshots.chunk_bytes = 3;
        config.snapshots.retained_entries = 0;
        config.rules = rules_off.iter().fold(config.rules, |rules, rule| rules.without(*rule));
    })
}

/// Elects n1, which commits and compacts `entries` entries that n3 never receives.
fn cluster_with_lagging_follower(rules_off: &[Rule], entries: u32) -> Cluster {
    let mut cluster = manual_snapshot_cluster(rules_off);
    cluster.elect(1);
    for _ in 0..entries {
        cluster.propose(1);
    }
    cluster.deliver_among(&[1, 2]);
    cluster.take_snapshot(1);
    cluster
}

/// Runs `count` heartbeats of n1, and delivers all messages.
fn run_heartbeats(cluster: &mut Cluster, count: u32) {
    for _ in 0..count {
        cluster.advance(TimeDelta::from_millis(50));
        cluster.fire_timer(1);
        cluster.deliver_all();
    }
}

fn is_chunk(message: &Message) -> bool {
    matches!(message, Message::InstallSnapshot(install) if !install.data.is_empty())
}

/// Builds a snapshot that fits in one chunk. `last` is the index and the term of its last entry.
pub(super) fn install_snapshot(term: Term, last: (u64, u64), data: &'static [u8]) -> Message {
    let membership = Membership::from_voters(vec![NodeId(1), NodeId(2), NodeId(3)]);
    let (last_index, last_term) = last;
    let index = LogIndex(last_index);
    let meta = SnapshotMeta {
        index,
        term: Term(last_term),
        log_time: WallTime(0),
        membership,
        digest: Digest(index.0),
        subscription: None,
    };
    let total = data.len() as u64;
    let data = Bytes::from_static(data);
    Message::InstallSnapshot(Box::new(InstallSnapshot { term, meta, total, checksum: None, offset: 0, data, round: 0 }))
}

/// §7: "each server takes snapshots independently, covering just the committed entries in its log".
#[test]
fn snapshot_covers_only_applied_entries() {
    let mut cluster = manual_snapshot_cluster(&[]);
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver_all();
    cluster.propose(1); // not committed
    cluster.take_snapshot(1);
    assert_eq!((cluster.stored_snapshot_index(1), cluster.log_bounds(1)), (2, (2, 3)));
    assert_eq!((cluster.stored_snapshot_index(2), cluster.compacted_index(2)), (0, 0));
}

/// §7: a complete snapshot lets a server delete the entries that it covers, and any earlier snapshot.
#[test]
fn newer_snapshot_replaces_previous() {
    let mut cluster = manual_snapshot_cluster(&[]);
    cluster.elect(1);
    for index in 2..5 {
        cluster.propose(1);
        cluster.deliver_all();
        cluster.take_snapshot(1);
        assert_eq!((cluster.stored_snapshot_index(1), cluster.log_bounds(1)), (index, (index, index)));
        assert_eq!(cluster.node(1).disk().log.len(), 0);
    }
}

/// §7: "take a snapshot when the log reaches a fixed size". The log keeps a tail for followers that lag a little.
#[test]
fn snapshot_triggers_at_threshold_and_retains_tail() {
    let mut cluster = Cluster::with_config(3, |config| {
        (config.snapshots.threshold, config.snapshots.retained_entries) = (5, 2);
    });
    cluster.elect(1);
    for _ in 0..4 {
        assert_eq!(cluster.stored_snapshot_index(1), 0);

        cluster.propose(1);
        cluster.deliver_all();
    }
    assert_eq!((cluster.stored_snapshot_index(1), cluster.log_bounds(1)), (5, (3, 5)));
    assert!(
        cluster
            .has_event(1, |event| matches!(event, Event::SnapshotStarted { reason: SnapshotReason::Entries(5), .. }))
    );
}

#[test]
fn snapshot_triggers_on_log_size_or_age() {
    let by_size = |config: &mut crate::Config<_>| config.snapshots.threshold_bytes = 3;
    let by_age = |config: &mut crate::Config<_>| config.snapshots.interval = TimeDelta::from_secs(5);
    for (is_by_size, mut cluster) in
        [(true, Cluster::with_config(3, by_size)), (false, Cluster::with_config(3, by_age))]
    {
        cluster.elect(1);
        for _ in 0..3 {
            cluster.propose(1);
        }

        cluster.deliver_all();
        cluster.advance(TimeDelta::from_secs(6));
        run_heartbeats(&mut cluster, 1);
        let is_expected_start = |event: &Event| match event {
            Event::SnapshotStarted { reason: SnapshotReason::Bytes(3), .. } => is_by_size,
            Event::SnapshotStarted { reason: SnapshotReason::Interval(_), .. } => !is_by_size,
            _ => false,
        };
        assert!(cluster.has_event(1, is_expected_start), "{is_by_size}");
    }
}

/// §7: "the leader must occasionally send snapshots to followers that lag behind".
#[test]
fn follower_behind_compaction_gets_chunked_snapshot() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    run_heartbeats(&mut cluster, 4);
    cluster.propose(1);
    run_heartbeats(&mut cluster, 2);
    assert_eq!((cluster.stored_snapshot_index(3), cluster.log_bounds(3)), (5, (5, 6)));
    assert_eq!(cluster.node(3).hook.restored, [LogIndex(5)]);
    assert_eq!(cluster.node(3).machine().applied, [(LogIndex(6), Term(1))], "the snapshot's entries are not reapplied");
    assert_eq!(cluster.node(3).disk().snapshot, cluster.node(1).disk().snapshot);
    assert!(cluster.has_event(1, |event| matches!(event, Event::SnapshotTransferEnded { follower: NodeId(3), .. })));
}

/// After a restart, the node recovers its snapshot and log, and applies only the entries after the snapshot.
#[test]
fn restarted_node_resumes_from_snapshot() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    run_heartbeats(&mut cluster, 4);
    cluster.restart(NodeId(3));
    assert_eq!((cluster.commit_index(3), cluster.log_bounds(3)), (5, (5, 5)));
    cluster.propose(1);
    run_heartbeats(&mut cluster, 2);
    assert_eq!(cluster.node(3).machine().applied, [(LogIndex(6), Term(1))]);
}

/// Known pitfall: a restart between installing the snapshot and truncating the log.
#[test]
fn recovery_discards_log_superseded_by_snapshot() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    let snapshot = cluster.node(1).disk().snapshot.clone();
    for stale_terms in [&[1u64, 1][..], &[1, 1, 1, 1, 9, 9]] {
        let node = cluster.nodes.get_mut(&NodeId(3)).expect("a member");
        node.hook.disk.base = LogBase::NONE;
        node.hook.disk.log = quorumscope_testing::entries::log_of_terms(stale_terms).shared();
        node.hook.disk.snapshot.clone_from(&snapshot);
        cluster.restart(NodeId(3));
        assert_eq!((cluster.commit_index(3), cluster.log_bounds(3)), (5, (5, 5)));
    }

    cluster.propose(1);
    run_heartbeats(&mut cluster, 3);
    assert_eq!(cluster.node(3).disk().base, LogBase { index: LogIndex(5), term: Term(1) });
    assert_eq!((cluster.node(3).disk().log.len(), cluster.node(3).stop_reason()), (1, None));
}

/// Recovery keeps the log if it contains the snapshot's last entry.
#[test]
fn recovery_keeps_log_matching_snapshot() {
    let mut cluster = manual_snapshot_cluster(&[]);
    cluster.elect(1);
    for _ in 0..4 {
        cluster.propose(1);
    }
    cluster.deliver_all();
    cluster.take_snapshot(1);
    let snapshot = cluster.node(1).disk().snapshot.clone();
    cluster.propose(1);
    run_heartbeats(&mut cluster, 2);
    cluster.nodes.get_mut(&NodeId(2)).expect("a member").hook.disk.snapshot = snapshot;
    cluster.restart(NodeId(2));
    assert_eq!((cluster.log_bounds(2), cluster.commit_index(2)), ((0, 6), 5));
}

/// A compacted log without its snapshot is treated as a lost store.
#[test]
fn compacted_store_without_snapshot_recovers_as_learner() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    cluster.nodes.get_mut(&NodeId(1)).expect("a member").hook.disk.snapshot = None;
    cluster.restart(NodeId(1));
    assert_eq!(cluster.node(1).protocol().status().role, Role::Learner);
}

/// Figure 13, step 6: "If existing log entry has same index and term as snapshot's last included entry, retain log
/// entries following it and reply".
#[test]
fn install_snapshot_keeps_matching_suffix() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(1, &[&[], &[1, 1, 1, 1]], |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::SnapshotKeepsNewerLog);
            }
        });
        cluster.inject_message(1, 2, install_snapshot(Term(1), (2, 1), b"state"));
        assert_eq!(cluster.last_index(2) == 4, rule_on, "only the rule keeps the entries");

        let reply = cluster.network.pop_back().expect("an answer").message;
        let outcome = InstallOutcome::Installed;
        let installed = InstallSnapshotReply { term: Term(1), index: LogIndex(2), outcome, round: 0, promise: PROMISE };
        assert_eq!(reply, Message::InstallSnapshotReply(installed));
    }
}

/// Figure 13, step 7: "Discard the entire log" if it does not hold the snapshot's last entry.
#[test]
fn install_snapshot_discards_conflicting_log() {
    let mut cluster = Cluster::with_logs(3, &[&[], &[1, 2, 2, 2]], |_| {});
    cluster.inject_message(1, 2, install_snapshot(Term(3), (3, 3), b"state"));
    assert_eq!((cluster.log_bounds(2), cluster.commit_index(2), cluster.stored_snapshot_index(2)), ((3, 3), 3, 3));
    assert_eq!(cluster.node(2).machine().applied, [], "conflicting entries are never applied");
}

/// Thesis §5.1: a snapshot at or below the commit index covers only a prefix of the log and is ignored.
#[test]
fn stale_snapshot_is_ignored() {
    for rule_on in [true, false] {
        let mut cluster = manual_snapshot_cluster(if rule_on { &[] } else { &[Rule::StaleSnapshotIgnored] });
        cluster.elect(1);
        for _ in 0..4 {
            cluster.propose(1);
        }
        run_heartbeats(&mut cluster, 2);
        cluster.take_snapshot(2);
        cluster.inject_message(1, 2, install_snapshot(Term(1), (2, 1), b"state"));
        assert_eq!(cluster.log_bounds(2) == (5, 5), rule_on, "only the rule keeps the newer state");
    }
}

#[test]
fn chunks_are_dropped_once_log_covers_snapshot() {
    let mut cluster = manual_snapshot_cluster(&[]);
    cluster.elect(1);
    let Message::InstallSnapshot(mut chunk) = install_snapshot(Term(1), (3, 1), b"sta") else { unreachable!() };
    chunk.total = 5;
    cluster.inject_message(1, 2, Message::InstallSnapshot(chunk.clone()));
    for _ in 0..4 {
        cluster.propose(1);
    }

    run_heartbeats(&mut cluster, 2);
    cluster.inject_message(1, 2, Message::InstallSnapshot(chunk));
    let dropped = Event::SnapshotPartsDropped { leader: NodeId(1), index: LogIndex(3), received: 3, by: None };
    assert!(cluster.has_event(2, |event| *event == dropped));
}

/// Figure 13: a follower restores and acknowledges a snapshot only once it is durable.
#[test]
fn snapshot_is_acked_after_it_is_durable() {
    for rule_on in [true, false] {
        let mut cluster = manual_snapshot_cluster(if rule_on { &[] } else { &[Rule::SnapshotDurableBeforeReply] });
        cluster.slow_disks = vec![NodeId(2)];
        cluster.step(NodeId(2), Input::Receive { from: NodeId(1), message: install_snapshot(Term(0), (0, 0), b"") });
        cluster.inject_message(1, 2, install_snapshot(Term(1), (1, 1), b"st"));
        cluster.sync_all_writes(NodeId(2)); // Persist the term first, because replies also wait for it.
        cluster.network.clear();
        cluster.inject_message(1, 2, install_snapshot(Term(1), (7, 1), b"state"));
        assert_eq!(cluster.network.is_empty(), rule_on, "only the rule delays the response");

        cluster.sync_all_writes(NodeId(2));
        assert_eq!(cluster.node(2).hook.restored.last(), Some(&LogIndex(7)));
    }
}

/// Known pitfall: a follower gets stuck in the snapshot state after message loss.
#[test]
fn transfer_resumes_after_lost_chunk_or_ack() {
    for rule_on in [true, false] {
        let rules: &[Rule] = if rule_on { &[] } else { &[Rule::SnapshotRetry] };
        let mut cluster = cluster_with_lagging_follower(rules, 4);
        run_heartbeat_losing_first(&mut cluster, is_chunk);
        run_heartbeat_losing_first(&mut cluster, |message| matches!(message, Message::InstallSnapshotReply(_)));
        run_heartbeats(&mut cluster, 6);
        assert_eq!(cluster.stored_snapshot_index(3) == 5, rule_on, "only the rule recovers from the loss");
        let resumed = |event: &Event| matches!(event, Event::SnapshotTransferResumed { .. });
        assert_eq!(cluster.has_event(1, resumed), rule_on);
    }
}

/// Runs one heartbeat round, dropping the first message that matches `is_target`.
fn run_heartbeat_losing_first(cluster: &mut Cluster, is_target: impl Fn(&Message) -> bool) {
    let has_lost_one = std::cell::Cell::new(false);
    cluster.advance(TimeDelta::from_millis(50));
    cluster.fire_timer(1);
    cluster.deliver_where(|envelope| {
        let is_lost = is_target(&envelope.message) && !has_lost_one.get();
        if is_lost {
            has_lost_one.set(true);
        }
        !is_lost
    });
}

/// A restarted receiver has lost its buffered chunks, so the transfer starts again from offset 0.
#[test]
fn transfer_restarts_after_receiver_restart() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    run_heartbeat_losing_first(
        &mut cluster,
        |message| matches!(message, Message::InstallSnapshot(install) if install.offset > 3),
    );
    cluster.restart(NodeId(3));
    run_heartbeats(&mut cluster, 6);
    assert_eq!((cluster.stored_snapshot_index(3), cluster.log_bounds(3)), (5, (5, 5)));
}

/// A slow transfer that restarted for every newer snapshot might never finish.
#[test]
fn newer_snapshot_does_not_abort_transfer() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    run_heartbeat_losing_first(
        &mut cluster,
        |message| matches!(message, Message::InstallSnapshot(install) if install.offset > 3),
    );
    cluster.propose(1);
    cluster.deliver_among(&[1, 2]);
    cluster.take_snapshot(1);
    assert_eq!(cluster.stored_snapshot_index(1), 6);

    run_heartbeats(&mut cluster, 8);
    assert_eq!(cluster.node(3).hook.restored, [LogIndex(5)]);
    assert_eq!(cluster.commit_index(3), 6);
}

/// Two nodes may encode one state differently, so equal metadata does not allow a new leader to resume a transfer.
#[test]
fn chunks_of_two_terms_need_equal_checksums() {
    let checksum = Some(Digest(1));
    for (first, second) in [(checksum, checksum), (checksum, Some(Digest(2))), (checksum, None), (None, None)] {
        let mut cluster = manual_snapshot_cluster(&[]);
        for (leader, term, checksum, offset) in [(1, Term(1), first, 0), (2, Term(2), second, 2)] {
            let Message::InstallSnapshot(whole) = install_snapshot(Term(1), (7, 1), b"abab") else { unreachable!() };
            let half = InstallSnapshot { term, checksum, offset, data: "ab".into(), ..*whole };
            cluster.inject_message(leader, 3, Message::InstallSnapshot(Box::new(half)));
        }
        let is_installed = cluster.node(3).protocol().snapshot().is_some();
        assert_eq!(is_installed, second == checksum, "{first:?}, {second:?}");
    }
}

#[test]
fn new_leader_resumes_transfer_of_same_snapshot() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    run_heartbeat_losing_first(
        &mut cluster,
        |message| matches!(message, Message::InstallSnapshot(install) if install.offset > 3),
    );
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 2]);
    cluster.take_snapshot(2);
    cluster.network.clear();
    cluster.expire_vote_leases();
    cluster.fire_timer(2);
    let first_offset = std::cell::Cell::new(None);
    cluster.deliver_where(|envelope| {
        if let Message::InstallSnapshot(install) = &envelope.message
            && !install.data.is_empty()
            && install.offset > 0
            && first_offset.get().is_none()
        {
            first_offset.set(Some(install.offset));
        }
        true
    });
    assert_eq!((cluster.role(2), first_offset.get(), cluster.stored_snapshot_index(3)), (Role::Leader, Some(6), 5));
}

/// A receiver enforces `max_bytes`, so a peer cannot exhaust its memory.
#[test]
fn oversized_snapshot_is_ignored() {
    let mut cluster = Cluster::with_config(3, |config| config.snapshots.max_bytes = 4);
    cluster.inject_message(1, 2, install_snapshot(Term(1), (7, 1), b"state"));
    let too_large = Event::MessageIgnored { from: NodeId(1), reason: IgnoreReason::TooLarge };
    assert!(cluster.has_event(2, |event| *event == too_large));
    assert_eq!(cluster.log_bounds(2), (0, 0));
}

/// A delayed AppendEntries request for compacted entries neither creates a gap nor truncates the log.
#[test]
fn append_below_snapshot_acks_known_index() {
    let mut cluster = manual_snapshot_cluster(&[]);
    cluster.elect(1);
    cluster.propose(1);
    cluster.propose(1);
    let delayed_append =
        cluster.network.iter().find(|envelope| envelope.to == NodeId(2)).expect("an append").message.clone();
    run_heartbeats(&mut cluster, 2);
    cluster.take_snapshot(2);
    cluster.inject_message(1, 2, delayed_append);
    assert_eq!((cluster.log_bounds(2), cluster.node(2).stop_reason()), ((3, 3), None));

    let reply = cluster.network.pop_back().expect("an answer").message;
    assert!(matches!(reply, Message::AppendEntriesReply(reply) if reply.outcome
        == crate::AppendOutcome::Matched(LogIndex(3))));
}

/// Followers catch up once the network recovers, despite loss, duplication, reordering and newer snapshots.
#[test]
fn transfer_completes_after_network_heals() {
    let mut transfers = 0;
    for seed in sweep::seeds(0..300) {
        let mut rng = Rng::new(seed, 3);
        let mut cluster = cluster_with_lagging_follower(&[], 2 + rng.below(6) as u32);
        cluster.snapshot_bytes = rng.below(40) as usize;
        for _ in 0..30 {
            match rng.below(8) {
                0 => _ = cluster.propose(1),
                1 => cluster.take_snapshot(1 + rng.below(3) as u32),
                2 if rng.below(4) == 0 => cluster.restart(NodeId(3)),
                _ => {}
            }
            cluster.advance(TimeDelta::from_millis(50));
            cluster.fire_timer(1);
            for _ in 0..rng.below(60) {
                let Some(envelope) = cluster.network.pop_front() else { break };
                match rng.below(10) {
                    0 => {}
                    1 => cluster.network.extend([envelope.clone(), envelope]),
                    2 => cluster.network.push_back(envelope),
                    _ => cluster.deliver_envelope(envelope),
                }
            }
            cluster.network.clear();
        }

        run_heartbeats(&mut cluster, 60);
        assert!((1..=3).all(|node| cluster.node(node).stop_reason().is_none()), "seed {seed}");
        let last = cluster.last_index(1);
        assert!((1..=3).all(|node| cluster.commit_index(node) == last), "seed {seed}");

        transfers += cluster.node(3).hook.restored.len();
        assert_eq!(
            cluster.node(3).protocol().snapshot().is_some(),
            cluster.stored_snapshot_index(3) > 0,
            "seed {seed}"
        );
    }
    assert!(transfers > 100 || !sweep::is_complete(), "{transfers} installed snapshots");
}

/// §7: a snapshot "also includes" the newest configuration of its index; thesis §5.1.
#[test]
fn snapshot_carries_membership_at_its_index() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.add_learners(1, &[4]);
    cluster.deliver_all();
    cluster.take_snapshot(1);
    cluster.propose(1);
    cluster.add_learners(1, &[5]);
    cluster.deliver_among(&[1, 2]);

    // Configurations in the log override that of the snapshot, even after a restart.
    cluster.restart(NodeId(1));
    assert_eq!(cluster.members(1), [vec![1, 2, 3], vec![], vec![4, 5]]);
    assert_eq!(
        cluster.node(1).disk().snapshot.as_ref().map(|snapshot| snapshot.meta.membership.learners.len()),
        Some(1)
    );
}

/// A configuration may be committed while an older snapshot is still being made.
#[test]
fn pending_snapshot_ignores_later_membership_change() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver_all();
    cluster.snapshots_wait = true;
    cluster.take_snapshot(1);
    cluster.add_learners(1, &[4]);
    cluster.deliver_all();
    cluster.finish_snapshot();
    assert_eq!(
        cluster.node(1).disk().snapshot.as_ref().map(|snapshot| snapshot.meta.membership.learners.len()),
        Some(0)
    );
}

/// A node that gets a snapshot in place of the log learns the members from it.
#[test]
fn node_learns_membership_from_snapshot() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.add_learners(1, &[4]);
    cluster.deliver_among(&[1, 2, 4]);
    cluster.take_snapshot(1);
    run_heartbeats(&mut cluster, 4);
    assert_eq!(
        (cluster.compacted_index(3), cluster.members(3)),
        (cluster.compacted_index(1), [vec![1, 2, 3], vec![], vec![4]])
    );
}

/// Builds a chunk of a five-byte snapshot.
fn snapshot_chunk(term: Term, last: (u64, u64), offset: u64, data: &'static [u8]) -> Message {
    let Message::InstallSnapshot(mut install) = install_snapshot(term, last, data) else { unreachable!("well formed") };
    (install.offset, install.total) = (offset, 5);
    Message::InstallSnapshot(install)
}

/// Creates a cluster in which n2 has three of five bytes of the snapshot through index 7, from n1 in term 1.
fn cluster_with_partial_snapshot() -> Cluster {
    let mut cluster = manual_snapshot_cluster(&[]);
    cluster.inject_message(1, 2, snapshot_chunk(Term(1), (7, 1), 0, b"sta"));
    cluster
}

/// Lists the partial snapshots that n2 has dropped: the index, the bytes received and the superseding index.
fn dropped_transfers(cluster: &Cluster) -> Vec<(LogIndex, u64, Option<LogIndex>)> {
    let parts = cluster.node(2).hook.events.iter().filter_map(|event| match event {
        Event::SnapshotPartsDropped { index, received, by, .. } => Some((*index, *received, *by)),
        _ => None,
    });
    parts.collect()
}

#[test]
fn older_snapshot_chunk_does_not_replace_newer_transfer() {
    let mut cluster = cluster_with_partial_snapshot();
    cluster.inject_message(1, 2, snapshot_chunk(Term(1), (6, 1), 0, b"old"));
    assert!(
        cluster.has_event(2, |event| matches!(event, Event::MessageIgnored { reason: IgnoreReason::Outdated, .. }))
    );
    assert_eq!(dropped_transfers(&cluster), []);

    cluster.inject_message(1, 2, snapshot_chunk(Term(1), (7, 1), 3, b"te"));
    cluster.sync_all_writes(NodeId(2));
    assert_eq!(cluster.stored_snapshot_index(2), 7, "the newer snapshot's chunks were kept");
}

#[test]
fn newer_snapshot_or_leader_supersedes_partial_transfer() {
    for (from, term, index) in [(1, 1, 9), (3, 2, 6), (3, 2, 9)] {
        let mut cluster = cluster_with_partial_snapshot();
        cluster.inject_message(from, 2, snapshot_chunk(Term(term), (index, 1), 0, b"ne"));
        assert_eq!(dropped_transfers(&cluster), [(LogIndex(7), 3, Some(LogIndex(index)))]);
        cluster.inject_message(from, 2, snapshot_chunk(Term(term), (index, 1), 2, b"wer"));
        cluster.sync_all_writes(NodeId(2));
        assert_eq!(cluster.stored_snapshot_index(2), index);
    }
}

#[test]
fn installing_snapshot_drops_partial_transfer() {
    let mut cluster = cluster_with_lagging_follower(&[], 4);
    cluster.inject_message(1, 2, snapshot_chunk(Term(1), (7, 1), 0, b"sta"));
    cluster.inject_message(1, 2, install_snapshot(Term(1), (5, 1), b"state"));
    assert_eq!(dropped_transfers(&cluster), [(LogIndex(7), 3, None)]);
}
