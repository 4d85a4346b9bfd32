//! Log compaction: Raft paper §7 and Figure 13, thesis chapter 5.

use bytes::Bytes;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Input, Protocol as _, Role};
use quorumscope_base::rng::Rng;
use quorumscope_base::snapshot::{LogBase, SnapshotMeta};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Term, TimeDelta, WallTime};
use quorumscope_testing::sweep;

use super::cluster::{Cluster, PROMISE, n};
use crate::{
    Event, IgnoreReason, InstallOutcome, InstallSnapshot, InstallSnapshotReply, Message, Rule, SnapshotReason,
};

/// Creates a cluster with manual snapshots only, three-byte chunks and no retained entries.
fn cluster(rules_off: &[Rule]) -> Cluster {
    Cluster::with(3, |config| {
        config.snapshots.chunk_bytes = 3;
        config.snapshots.retained_entries = 0;
        config.rules = rules_off.iter().fold(config.rules, |rules, rule| rules.without(*rule));
    })
}

/// Elects n1, which commits and compacts `entries` entries that n3 never receives.
fn with_a_follower_left_behind(rules_off: &[Rule], entries: u32) -> Cluster {
    let mut cluster = cluster(rules_off);
    cluster.elect(1);
    for _ in 0..entries {
        cluster.propose(1);
    }
    cluster.deliver_among(&[1, 2]);
    cluster.snapshot(1);
    cluster
}

/// Heartbeats, with all messages delivered.
fn heartbeats(cluster: &mut Cluster, count: u32) {
    for _ in 0..count {
        cluster.advance(TimeDelta::from_millis(50));
        cluster.time_out(1);
        cluster.deliver();
    }
}

fn is_chunk(message: &Message) -> bool {
    matches!(message, Message::InstallSnapshot(install) if !install.data.is_empty())
}

pub(super) fn install(term: u64, last: (u64, u64), data: &'static [u8]) -> Message {
    let membership = Membership::from_voters(vec![n(1), n(2), n(3)]);
    let (index, last) = (LogIndex(last.0), Term(last.1));
    let meta = SnapshotMeta {
        index,
        term: last,
        log_time: WallTime(0),
        membership,
        digest: Digest(index.0),
        subscription: None,
    };
    let (total, data) = (data.len() as u64, Bytes::from_static(data));
    Message::InstallSnapshot(Box::new(InstallSnapshot { term: Term(term), meta, total, offset: 0, data, round: 0 }))
}

/// §7: "each server takes snapshots independently, covering just the committed entries in its log".
#[test]
fn snapshot_covers_only_applied_entries() {
    let mut cluster = cluster(&[]);
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver();
    cluster.propose(1); // not committed
    cluster.snapshot(1);
    assert_eq!((cluster.stored_snapshot(1), cluster.extent(1)), (2, (2, 3)));
    assert_eq!((cluster.stored_snapshot(2), cluster.extent(2).0), (0, 0));
}

/// §7: a complete snapshot lets a server delete the entries that it covers, and any earlier snapshot.
#[test]
fn newer_snapshot_replaces_previous() {
    let mut cluster = cluster(&[]);
    cluster.elect(1);
    for index in 2..5 {
        cluster.propose(1);
        cluster.deliver();
        cluster.snapshot(1);
        assert_eq!((cluster.stored_snapshot(1), cluster.extent(1)), (index, (index, index)));
        assert_eq!(cluster.node(1).disk().log.len(), 0);
    }
}

/// §7: "take a snapshot when the log reaches a fixed size". The log keeps a tail for followers that lag a little.
#[test]
fn snapshot_triggers_at_threshold_and_retains_tail() {
    let mut cluster = Cluster::with(3, |config| {
        (config.snapshots.threshold, config.snapshots.retained_entries) = (5, 2);
    });
    cluster.elect(1);
    for _ in 0..4 {
        assert_eq!(cluster.stored_snapshot(1), 0);
        cluster.propose(1);
        cluster.deliver();
    }
    assert_eq!((cluster.stored_snapshot(1), cluster.extent(1)), (5, (3, 5)));
    assert!(cluster.has_event(1, |e| matches!(e, Event::SnapshotStarted { reason: SnapshotReason::Entries(5), .. })));
}

#[test]
fn snapshot_triggers_on_log_size_or_age() {
    let large = |config: &mut crate::Config<_>| config.snapshots.threshold_bytes = 3;
    let old = |config: &mut crate::Config<_>| config.snapshots.interval = TimeDelta::from_secs(5);
    for (bytes, mut cluster) in [(true, Cluster::with(3, large)), (false, Cluster::with(3, old))] {
        cluster.elect(1);
        (0..3).for_each(|_| _ = cluster.propose(1));
        cluster.deliver();
        cluster.advance(TimeDelta::from_secs(6));
        heartbeats(&mut cluster, 1);
        let wanted = |e: &Event| match e {
            Event::SnapshotStarted { reason: SnapshotReason::Bytes(3), .. } => bytes,
            Event::SnapshotStarted { reason: SnapshotReason::Interval(_), .. } => !bytes,
            _ => false,
        };
        assert!(cluster.has_event(1, wanted), "{bytes}");
    }
}

/// §7: "the leader must occasionally send snapshots to followers that lag behind".
#[test]
fn follower_behind_compaction_gets_chunked_snapshot() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    heartbeats(&mut cluster, 4);
    cluster.propose(1);
    heartbeats(&mut cluster, 2);
    assert_eq!((cluster.stored_snapshot(3), cluster.extent(3)), (5, (5, 6)));
    assert_eq!(cluster.node(3).hook.restored, [LogIndex(5)]);
    assert_eq!(cluster.node(3).machine().applied, [(LogIndex(6), Term(1))], "the snapshot's entries are not reapplied");
    assert_eq!(cluster.node(3).disk().snapshot, cluster.node(1).disk().snapshot);
    assert!(cluster.has_event(1, |e| matches!(e, Event::SnapshotTransferEnded { follower: NodeId(3), .. })));
}

/// After a restart, the node recovers its snapshot and log, and applies only the entries after the snapshot.
#[test]
fn restarted_node_resumes_from_snapshot() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    heartbeats(&mut cluster, 4);
    cluster.restart(n(3));
    assert_eq!((cluster.commit(3), cluster.extent(3)), (5, (5, 5)));
    cluster.propose(1);
    heartbeats(&mut cluster, 2);
    assert_eq!(cluster.node(3).machine().applied, [(LogIndex(6), Term(1))]);
}

/// Known pitfall: a restart between installing the snapshot and truncating the log.
#[test]
fn recovery_discards_log_superseded_by_snapshot() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    let snapshot = cluster.node(1).disk().snapshot.clone();
    for left in [&[1u64, 1][..], &[1, 1, 1, 1, 9, 9]] {
        let node = cluster.nodes.get_mut(&n(3)).expect("a member");
        node.hook.disk.base = LogBase::NONE;
        node.hook.disk.log = quorumscope_testing::entries::log_of_terms(left).shared();
        node.hook.disk.snapshot.clone_from(&snapshot);
        cluster.restart(n(3));
        assert_eq!((cluster.commit(3), cluster.extent(3)), (5, (5, 5)));
    }
    cluster.propose(1);
    heartbeats(&mut cluster, 3);
    assert_eq!(cluster.node(3).disk().base, LogBase { index: LogIndex(5), term: Term(1) });
    assert_eq!((cluster.node(3).disk().log.len(), cluster.node(3).stop_reason()), (1, None));
}

/// Recovery keeps the log if it contains the snapshot's last entry.
#[test]
fn recovery_keeps_log_matching_snapshot() {
    let mut cluster = cluster(&[]);
    cluster.elect(1);
    (0..4).for_each(|_| _ = cluster.propose(1));
    cluster.deliver();
    cluster.snapshot(1);
    let snapshot = cluster.node(1).disk().snapshot.clone();
    cluster.propose(1);
    heartbeats(&mut cluster, 2);
    cluster.nodes.get_mut(&n(2)).expect("a member").hook.disk.snapshot = snapshot;
    cluster.restart(n(2));
    assert_eq!((cluster.extent(2), cluster.commit(2)), ((0, 6), 5));
}

/// A compacted log without its snapshot is treated as a lost store.
#[test]
fn compacted_store_without_snapshot_recovers_as_learner() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    cluster.nodes.get_mut(&n(1)).expect("a member").hook.disk.snapshot = None;
    cluster.restart(n(1));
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
        cluster.hand(1, 2, install(1, (2, 1), b"state"));
        assert_eq!(cluster.extent(2).1 == 4, rule_on, "only the rule keeps the entries");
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
    cluster.hand(1, 2, install(3, (3, 3), b"state"));
    assert_eq!((cluster.extent(2), cluster.commit(2), cluster.stored_snapshot(2)), ((3, 3), 3, 3));
    assert_eq!(cluster.node(2).machine().applied, [], "conflicting entries are never applied");
}

/// Thesis §5.1: a snapshot at or below the commit index covers only a prefix of the log and is ignored.
#[test]
fn stale_snapshot_is_ignored() {
    for rule_on in [true, false] {
        let mut cluster = cluster(if rule_on { &[] } else { &[Rule::StaleSnapshotIgnored] });
        cluster.elect(1);
        (0..4).for_each(|_| _ = cluster.propose(1));
        heartbeats(&mut cluster, 2);
        cluster.snapshot(2);
        cluster.hand(1, 2, install(1, (2, 1), b"state"));
        assert_eq!(cluster.extent(2) == (5, 5), rule_on, "only the rule keeps the newer state");
    }
}

#[test]
fn chunks_are_dropped_once_log_covers_snapshot() {
    let mut cluster = cluster(&[]);
    cluster.elect(1);
    let Message::InstallSnapshot(mut chunk) = install(1, (3, 1), b"sta") else { unreachable!() };
    chunk.total = 5;
    cluster.hand(1, 2, Message::InstallSnapshot(chunk.clone()));
    for _ in 0..4 {
        cluster.propose(1);
    }
    heartbeats(&mut cluster, 2);
    cluster.hand(1, 2, Message::InstallSnapshot(chunk));
    let dropped = Event::SnapshotPartsDropped { leader: n(1), index: LogIndex(3), received: 3, by: None };
    assert!(cluster.has_event(2, |event| *event == dropped));
}

/// Figure 13: a follower restores and acknowledges a snapshot only once it is durable.
#[test]
fn snapshot_is_acked_after_it_is_durable() {
    for rule_on in [true, false] {
        let mut cluster = cluster(if rule_on { &[] } else { &[Rule::SnapshotDurableBeforeReply] });
        cluster.slow_disks = vec![n(2)];
        cluster.step(n(2), Input::Receive { from: n(1), message: install(0, (0, 0), b"") });
        cluster.hand(1, 2, install(1, (1, 1), b"st"));
        cluster.sync(n(2)); // Persist the term first, because replies also wait for it.
        cluster.network.clear();
        cluster.hand(1, 2, install(1, (7, 1), b"state"));
        assert_eq!(cluster.network.is_empty(), rule_on, "only the rule delays the response");
        cluster.sync(n(2));
        assert_eq!(cluster.node(2).hook.restored.last(), Some(&LogIndex(7)));
    }
}

/// Known pitfall: a follower gets stuck in the snapshot state after message loss.
#[test]
fn transfer_resumes_after_lost_chunk_or_ack() {
    for rule_on in [true, false] {
        let rules: &[Rule] = if rule_on { &[] } else { &[Rule::SnapshotRetry] };
        let mut cluster = with_a_follower_left_behind(rules, 4);
        heartbeats_losing_one(&mut cluster, is_chunk);
        heartbeats_losing_one(&mut cluster, |message| matches!(message, Message::InstallSnapshotReply(_)));
        heartbeats(&mut cluster, 6);
        assert_eq!(cluster.stored_snapshot(3) == 5, rule_on, "only the rule recovers from the loss");
        let resumed = |e: &Event| matches!(e, Event::SnapshotTransferResumed { .. });
        assert_eq!(cluster.has_event(1, resumed), rule_on);
    }
}

/// Runs one heartbeat round, dropping the first message that matches `kind`.
fn heartbeats_losing_one(cluster: &mut Cluster, kind: impl Fn(&Message) -> bool) {
    let lost = std::cell::Cell::new(false);
    cluster.advance(TimeDelta::from_millis(50));
    cluster.time_out(1);
    cluster.deliver_where(|envelope| !kind(&envelope.message) || lost.replace(true));
}

/// A restarted receiver has lost its buffered chunks, so the transfer starts again from offset 0.
#[test]
fn transfer_restarts_after_receiver_restart() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    heartbeats_losing_one(
        &mut cluster,
        |message| matches!(message, Message::InstallSnapshot(install) if install.offset > 3),
    );
    cluster.restart(n(3));
    heartbeats(&mut cluster, 6);
    assert_eq!((cluster.stored_snapshot(3), cluster.extent(3)), (5, (5, 5)));
}

/// A slow transfer that restarted for every newer snapshot might never finish.
#[test]
fn newer_snapshot_does_not_abort_transfer() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    heartbeats_losing_one(
        &mut cluster,
        |message| matches!(message, Message::InstallSnapshot(install) if install.offset > 3),
    );
    cluster.propose(1);
    cluster.deliver_among(&[1, 2]);
    cluster.snapshot(1);
    assert_eq!(cluster.stored_snapshot(1), 6);
    heartbeats(&mut cluster, 8);
    assert_eq!(cluster.node(3).hook.restored, [LogIndex(5)]);
    assert_eq!(cluster.commit(3), 6);
}

/// Two nodes may encode one state differently, so equal metadata does not allow a new leader to resume a transfer.
#[test]
fn new_leader_restarts_transfer() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    heartbeats_losing_one(
        &mut cluster,
        |message| matches!(message, Message::InstallSnapshot(install) if install.offset > 3),
    );
    cluster.time_out(1);
    cluster.deliver_among(&[1, 2]);
    cluster.snapshot(2);
    cluster.network.clear();
    cluster.advance(TimeDelta::from_millis(400));
    cluster.time_out(2);
    let first = std::cell::Cell::new(None);
    cluster.deliver_where(|envelope| {
        if let Message::InstallSnapshot(install) = &envelope.message
            && !install.data.is_empty()
            && install.offset > 0
            && first.get().is_none()
        {
            first.set(Some(install.offset));
        }
        true
    });
    assert_eq!((cluster.role(2), first.get(), cluster.stored_snapshot(3)), (Role::Leader, Some(3), 5));
}

/// A receiver enforces `max_bytes`, so a peer cannot exhaust its memory.
#[test]
fn oversized_snapshot_is_ignored() {
    let mut cluster = Cluster::with(3, |config| config.snapshots.max_bytes = 4);
    cluster.hand(1, 2, install(1, (7, 1), b"state"));
    let too_large = Event::MessageIgnored { from: n(1), reason: IgnoreReason::TooLarge };
    assert!(cluster.has_event(2, |e| *e == too_large));
    assert_eq!(cluster.extent(2), (0, 0));
}

/// A delayed AppendEntries request for compacted entries neither creates a gap nor truncates the log.
#[test]
fn append_below_snapshot_acks_known_index() {
    let mut cluster = cluster(&[]);
    cluster.elect(1);
    cluster.propose(1);
    cluster.propose(1);
    let late = cluster.network.iter().find(|envelope| envelope.to == n(2)).expect("an append").message.clone();
    heartbeats(&mut cluster, 2);
    cluster.snapshot(2);
    cluster.hand(1, 2, late);
    assert_eq!((cluster.extent(2), cluster.node(2).stop_reason()), ((3, 3), None));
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
        let mut cluster = with_a_follower_left_behind(&[], 2 + rng.below(6) as u32);
        cluster.snapshot_bytes = rng.below(40) as usize;
        for _ in 0..30 {
            match rng.below(8) {
                0 => _ = cluster.propose(1),
                1 => cluster.snapshot(1 + rng.below(3) as u32),
                2 if rng.below(4) == 0 => cluster.restart(n(3)),
                _ => {}
            }
            cluster.advance(TimeDelta::from_millis(50));
            cluster.time_out(1);
            for _ in 0..rng.below(60) {
                let Some(envelope) = cluster.network.pop_front() else { break };
                match rng.below(10) {
                    0 => {}
                    1 => cluster.network.extend([envelope.clone(), envelope]),
                    2 => cluster.network.push_back(envelope),
                    _ => cluster.step(envelope.to, Input::Receive { from: envelope.from, message: envelope.message }),
                }
            }
            cluster.network.clear();
        }
        heartbeats(&mut cluster, 60);
        assert!((1..=3).all(|node| cluster.node(node).stop_reason().is_none()), "seed {seed}");
        let last = cluster.extent(1).1;
        assert!((1..=3).all(|node| cluster.commit(node) == last), "seed {seed}");
        transfers += cluster.node(3).hook.restored.len();
        assert_eq!(cluster.node(3).protocol().snapshot().is_some(), cluster.stored_snapshot(3) > 0, "seed {seed}");
    }
    assert!(transfers > 100 || !sweep::is_full_tier(), "{transfers} installed snapshots");
}

/// §7: a snapshot "also includes" the newest configuration of its index; thesis §5.1.
#[test]
fn snapshot_carries_membership_at_its_index() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.reconfigure(1, &[4], &[], &[]);
    cluster.deliver();
    cluster.snapshot(1);
    cluster.propose(1);
    cluster.reconfigure(1, &[5], &[], &[]);
    cluster.deliver_among(&[1, 2]);
    // Configurations in the log override that of the snapshot, even after a restart.
    cluster.restart(n(1));
    assert_eq!(cluster.members(1), [vec![1, 2, 3], vec![], vec![4, 5]]);
    assert_eq!(cluster.node(1).disk().snapshot.as_ref().map(|held| held.meta.membership.learners.len()), Some(1));
}

/// A configuration may be committed while an older snapshot is still being made.
#[test]
fn pending_snapshot_ignores_later_membership_change() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver();
    cluster.snapshots_wait = true;
    cluster.snapshot(1);
    cluster.reconfigure(1, &[4], &[], &[]);
    cluster.deliver();
    cluster.finish_snapshot();
    assert_eq!(cluster.node(1).disk().snapshot.as_ref().map(|held| held.meta.membership.learners.len()), Some(0));
}

/// A node that gets a snapshot in place of the log learns the members from it.
#[test]
fn node_learns_membership_from_snapshot() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.reconfigure(1, &[4], &[], &[]);
    cluster.deliver_among(&[1, 2, 4]);
    cluster.snapshot(1);
    heartbeats(&mut cluster, 4);
    assert_eq!((cluster.extent(3).0, cluster.members(3)), (cluster.extent(1).0, [vec![1, 2, 3], vec![], vec![4]]));
}

/// Builds a chunk of a five-byte snapshot.
fn chunk(term: u64, last: (u64, u64), offset: u64, data: &'static [u8]) -> Message {
    let Message::InstallSnapshot(mut install) = install(term, last, data) else { unreachable!("well formed") };
    (install.offset, install.total) = (offset, 5);
    Message::InstallSnapshot(install)
}

/// n2 has three of five bytes of the snapshot through index 7, from n1 in term 1.
fn with_chunks() -> Cluster {
    let mut cluster = cluster(&[]);
    cluster.hand(1, 2, chunk(1, (7, 1), 0, b"sta"));
    cluster
}

fn dropped(cluster: &Cluster) -> Vec<(LogIndex, u64, Option<LogIndex>)> {
    let parts = cluster.node(2).hook.events.iter().filter_map(|event| match event {
        Event::SnapshotPartsDropped { index, received, by, .. } => Some((*index, *received, *by)),
        _ => None,
    });
    parts.collect()
}

#[test]
fn older_snapshot_chunk_does_not_replace_newer_transfer() {
    let mut cluster = with_chunks();
    cluster.hand(1, 2, chunk(1, (6, 1), 0, b"old"));
    assert!(cluster.has_event(2, |e| matches!(e, Event::MessageIgnored { reason: IgnoreReason::Outdated, .. })));
    assert_eq!(dropped(&cluster), []);
    cluster.hand(1, 2, chunk(1, (7, 1), 3, b"te"));
    cluster.sync(n(2));
    assert_eq!(cluster.stored_snapshot(2), 7, "the newer snapshot's chunks were kept");
}

#[test]
fn newer_snapshot_or_leader_supersedes_partial_transfer() {
    for (from, term, index) in [(1, 1, 9), (3, 2, 6), (3, 2, 9)] {
        let mut cluster = with_chunks();
        cluster.hand(from, 2, chunk(term, (index, 1), 0, b"ne"));
        assert_eq!(dropped(&cluster), [(LogIndex(7), 3, Some(LogIndex(index)))]);
        cluster.hand(from, 2, chunk(term, (index, 1), 2, b"wer"));
        cluster.sync(n(2));
        assert_eq!(cluster.stored_snapshot(2), index);
    }
}

#[test]
fn installing_snapshot_drops_partial_transfer() {
    let mut cluster = with_a_follower_left_behind(&[], 4);
    cluster.hand(1, 2, chunk(1, (7, 1), 0, b"sta"));
    cluster.hand(1, 2, install(1, (5, 1), b"state"));
    assert_eq!(dropped(&cluster), [(LogIndex(7), 3, None)]);
}
