//! Catch-up over a slow link, while clients keep writing.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::protocol::Input;
use quorumscope_base::rng::Rng;
use quorumscope_base::types::{LogIndex, NodeId};
use quorumscope_testing::spool::{OnDiskSpool, TestSpool};

use super::{ALL_NODES, Cluster};
use crate::{Body, Message, Settings};

/// A snapshot has ten bytes, and therefore ten chunks. Each message with values holds one value.
const CHUNKS_PER_SNAPSHOT: usize = 10;

/// The number of commands that n3 has missed when its link comes up.
const MISSED_COMMANDS: u32 = 25;

/// The one-way delay of n3's link in most tests, in heartbeats.
const DEFAULT_DELAY: u32 = 1;

/// A cluster led by n1, in which n3 is far away and has missed [`MISSED_COMMANDS`] commands.
struct SlowLinkCluster {
    cluster: Cluster,
    heartbeats_elapsed: u32,
    /// The one-way delay of n3's link, in heartbeats.
    delay: u32,
    /// The messages in flight from and to n3.
    link: VecDeque<DelayedMessage>,
    is_connected: bool,
}

struct DelayedMessage {
    /// The heartbeat at which the message arrives.
    arrival: u32,
    from: NodeId,
    to: NodeId,
    message: Message,
}

impl SlowLinkCluster {
    fn with_defaults() -> Self {
        Self::new(DEFAULT_DELAY, |_| {})
    }

    fn new(delay: u32, configure: impl FnOnce(&mut Settings)) -> Self {
        let mut cluster = Cluster::with_voters(3);
        cluster.config.settings.snapshot_threshold = 10;
        cluster.config.settings.chunk_bytes = 1;
        configure(&mut cluster.config.settings);
        cluster.restart(1).restart(2).restart(3).fire_timer(1).deliver_to(ALL_NODES);

        let mut fixture = Self { cluster, heartbeats_elapsed: 0, delay, link: VecDeque::new(), is_connected: false };
        fixture.run_under_load(MISSED_COMMANDS);
        fixture.is_connected = true;
        fixture
    }

    /// Runs `heartbeats` heartbeats without commands.
    fn run_idle(&mut self, heartbeats: u32) {
        self.run_heartbeats(heartbeats, "");
    }

    /// Runs `heartbeats` heartbeats, with one command in each.
    fn run_under_load(&mut self, heartbeats: u32) {
        self.run_heartbeats(heartbeats, "x");
    }

    /// Runs `heartbeats` heartbeats, with one command for each of `letters` in each.
    fn run_heartbeats(&mut self, heartbeats: u32, letters: &str) {
        for _ in 0..heartbeats {
            self.heartbeats_elapsed += 1;
            self.cluster.fire_timer(1).propose(1, letters);

            // Deliver the delayed messages that are due.
            while let Some(delayed) = self.link.pop_front_if(|delayed| delayed.arrival <= self.heartbeats_elapsed) {
                self.cluster.step(delayed.to.0, Input::Receive { from: delayed.from, message: delayed.message });
            }

            // Messages between n1 and n2 arrive at once. The others take the slow link.
            while let Some((from, to, message)) = self.cluster.in_flight.pop_front() {
                if from.0 != 3 && to.0 != 3 {
                    self.cluster.step(to.0, Input::Receive { from, message });
                } else if self.is_connected {
                    let arrival = self.heartbeats_elapsed + self.delay;
                    self.link.push_back(DelayedMessage { arrival, from, to, message });
                }
            }
        }
    }

    fn disconnect(&mut self) {
        self.is_connected = false;
        self.link.clear();
    }

    fn restored_snapshots(&self) -> &[LogIndex] {
        &self.cluster.nodes[2].hook.restored
    }

    /// The number of chosen values that n3 lacks.
    fn lag(&self) -> u64 {
        self.cluster.node(1).last_chosen().0 - self.cluster.node(3).last_chosen().0
    }

    /// The number of entries that n1 holds before its snapshot.
    fn retained_entries(&self) -> u64 {
        let leader = self.cluster.node(1);
        leader.catch_up.snapshot_index().0 - leader.log().base().index.0
    }
}

/// The transfer outlasts a snapshot, and a single value per round trip would be slower than the clients.
#[test]
fn distant_node_catches_up_under_load() {
    for (delay, threshold) in [(1, 10), (1, 1), (2, 3)] {
        let mut fixture = SlowLinkCluster::new(delay, |settings| settings.snapshot_threshold = threshold);
        fixture.run_under_load(200);
        assert_eq!(fixture.restored_snapshots().len(), 1, "delay {delay}, threshold {threshold}");
        assert!(fixture.lag() < 10, "delay {delay}, threshold {threshold}");
    }
}

/// A round trip takes two heartbeats, so the first and the last chunk are repeated: each is in flight alone.
#[test]
fn chunks_are_pipelined_and_sent_once() {
    let mut fixture = SlowLinkCluster::with_defaults();
    fixture.run_idle(8);
    assert_eq!(fixture.restored_snapshots().len(), 1);

    let is_inner_chunk = |body: &Body| matches!(body, Body::Chunk { offset: 1..9, .. });
    assert_eq!(fixture.cluster.count_sent(is_inner_chunk), CHUNKS_PER_SNAPSHOT - 2);
}

#[test]
fn reordered_values_are_not_resent() {
    let mut fixture = SlowLinkCluster::new(DEFAULT_DELAY, |settings| settings.snapshot_threshold = 0);
    while fixture.lag() > 0 && fixture.heartbeats_elapsed < 40 {
        fixture.run_idle(1);
        fixture.link.make_contiguous().reverse();
    }

    // The first and the last value are in flight alone, so they may be repeated.
    let has_only_inner_values = |body: &Body| match body {
        Body::Values(values) => values.iter().all(|value| (2..25).contains(&value.index.0)),
        _ => false,
    };
    assert_eq!(fixture.lag(), 0);
    assert_eq!(fixture.cluster.count_sent(has_only_inner_values), 23);
}

#[test]
fn catch_up_survives_lost_messages() {
    for seed in 0..6 {
        let mut fixture = SlowLinkCluster::with_defaults();
        let mut rng = Rng::new(seed, 0);
        for _ in 0..300 {
            fixture.run_idle(1);
            // Lose a quarter of the messages in flight.
            fixture.link.retain(|_| rng.below(4) > 0);
        }
        assert_eq!(fixture.lag(), 0, "seed {seed}");
    }
}

#[test]
fn transfer_at_byte_zero_takes_newest_snapshot() {
    for heartbeats in [3, 6] {
        let mut fixture = SlowLinkCluster::new(DEFAULT_DELAY, |settings| settings.chunks_in_flight = 1);
        fixture.run_idle(heartbeats);
        assert!(fixture.cluster.count_sent(|body| matches!(body, Body::Chunk { .. })) > 0);

        // n3 forgets its transfer in a restart, while the leader takes newer snapshots.
        fixture.disconnect();
        fixture.run_under_load(30);
        fixture.cluster.restart(3);

        fixture.is_connected = true;
        fixture.run_idle(40);
        assert_eq!(fixture.restored_snapshots(), [fixture.cluster.node(1).catch_up.snapshot_index()]);
    }
}

#[test]
fn retained_log_stays_within_bound() {
    let mut fixture = SlowLinkCluster::new(2, |settings| {
        settings.chunks_in_flight = 1;
        settings.catch_up_bytes = 2_000;
    });
    let mut max_retained = 0;
    for _ in 0..100 {
        fixture.run_under_load(1);
        max_retained = max_retained.max(fixture.retained_entries());
    }
    assert_eq!(max_retained, 30, "each entry counts 65 bytes");
}

#[test]
fn retention_ends_if_peer_is_silent() {
    let mut fixture = SlowLinkCluster::with_defaults();
    fixture.run_idle(4);
    fixture.disconnect();
    fixture.run_under_load(30);
    assert!(fixture.retained_entries() >= 30);

    // After a long silence, the next snapshot compacts the whole log.
    fixture.run_idle(600);
    fixture.run_under_load(10);
    assert_eq!(fixture.retained_entries(), 0);
    assert_eq!(fixture.cluster.node(1).fetchers.len(), 0);
}

#[test]
fn other_peer_does_not_replace_progressing_transfer() {
    let mut fixture = SlowLinkCluster::with_defaults();
    fixture.run_idle(4);

    // n2 starts to send a newer snapshot, during the transfer from n1.
    let mut meta = fixture.cluster.nodes[1].snapshot().unwrap().meta.clone();
    let node_before_chunk = fixture.cluster.node(3).clone();
    meta.index = meta.index.next();
    let body = Body::Chunk { meta: Box::new(meta), total: 10, checksum: None, offset: 0, data: "x".into() };
    let message = Message { ballot: node_before_chunk.promised(), chosen: LogIndex(MISSED_COMMANDS.into()), body };
    fixture.cluster.step(3, Input::Receive { from: NodeId(2), message });
    assert_eq!(fixture.cluster.node(3).catch_up_progress(), node_before_chunk.catch_up_progress());
}

#[test]
fn spooled_snapshot_is_installed_once_written() {
    let mut fixture = SlowLinkCluster::with_defaults();
    let spool = TestSpool::default();
    fixture.cluster.nodes[2].act(|paxos, _| paxos.set_spool(Arc::new(spool.clone())));
    fixture.run_idle(30);
    assert_eq!(spool.file().bytes.len(), CHUNKS_PER_SNAPSHOT);
    assert_eq!(fixture.restored_snapshots().len(), 0);

    spool.file().is_synced = true;
    fixture.run_idle(20);
    assert_eq!(fixture.restored_snapshots().len(), 1);
    assert_eq!(fixture.lag(), 0);
}

/// Two nodes may encode one state differently, so equal metadata does not make their chunks interchangeable.
#[test]
fn chunks_of_two_peers_are_not_spliced() {
    let mut fixture = SlowLinkCluster::with_defaults();
    fixture.run_idle(4);
    let node_before_chunk = fixture.cluster.node(3).clone();
    let offset = node_before_chunk.catch_up_progress().transfer.offset;
    assert!(offset > 0);

    // n2 sends the chunk that n3 expects from n1, but of a snapshot with other bytes.
    let checksum = Some(quorumscope_base::types::Digest(1));
    let meta = Box::new(fixture.cluster.nodes[0].snapshot().unwrap().meta.clone());
    let body = Body::Chunk { meta, total: CHUNKS_PER_SNAPSHOT as u64, checksum, offset, data: "x".into() };
    let message = Message { ballot: node_before_chunk.promised(), chosen: LogIndex(MISSED_COMMANDS.into()), body };
    fixture.cluster.step(3, Input::Receive { from: NodeId(2), message });
    assert_eq!(fixture.cluster.node(3).catch_up_progress(), node_before_chunk.catch_up_progress());
}

#[test]
fn transfer_resumes_from_new_peer_with_same_snapshot() {
    let mut fixture = SlowLinkCluster::with_defaults();
    fixture.run_idle(4);

    // n2 takes over, and n1 is unreachable.
    for _ in 0..30 {
        fixture.cluster.fire_timer(2).deliver_to(&[2, 3]);
    }

    let mut bodies = fixture.cluster.nodes[1].hook.sent.iter().map(|(message, _)| &message.body);
    let first_chunk = bodies.find(|body| matches!(body, Body::Chunk { .. }));
    assert!(matches!(first_chunk, Some(Body::Chunk { offset: 1.., .. })));
    assert_eq!(fixture.restored_snapshots().len(), 1);
}

#[test]
fn newer_snapshot_replaces_one_too_large_for_disk() {
    let mut fixture = SlowLinkCluster::with_defaults();
    let spool = TestSpool::default();
    fixture.cluster.nodes[2].act(|node, _| node.set_spool(Arc::new(spool.clone())));
    fixture.run_idle(150);

    spool.file().is_disk_full = true;
    fixture.run_idle(50);
    assert!(spool.file().is_disk_full, "the same snapshot is not received again");

    // New commands cause a newer snapshot.
    fixture.run_under_load(30);
    fixture.run_idle(150);
    assert!(!spool.file().is_disk_full, "a newer snapshot has replaced the file");

    spool.file().is_synced = true;
    fixture.run_idle(50);
    assert_eq!(fixture.restored_snapshots().len(), 1);
    assert_eq!(fixture.lag(), 0);
}

/// Both exports are larger than any snapshot in memory may be.
#[test]
fn second_export_at_same_index_replaces_first() {
    let mut fixture = SlowLinkCluster::with_defaults();
    let spool = OnDiskSpool::default();
    fixture.cluster.nodes[2].act(|node, _| node.set_spool(Arc::new(spool.clone())));

    let mut meta = fixture.cluster.nodes[0].snapshot().unwrap().meta.clone();
    for data in ["a", "b"] {
        // Each export has the same index, but a digest that differs from the previous one.
        meta.digest.0 ^= 1;
        let body =
            Body::Chunk { meta: Box::new(meta.clone()), total: 1 << 40, checksum: None, offset: 0, data: data.into() };
        let message =
            Message { ballot: fixture.cluster.node(1).promised(), chosen: LogIndex(MISSED_COMMANDS.into()), body };
        fixture.cluster.step(3, Input::Receive { from: NodeId(1), message });
        assert_eq!(spool.0.file().bytes, data.as_bytes());
    }
}

#[test]
fn only_leader_that_can_export_retains_log() {
    let leader = 1;
    let follower = 2;
    let failed_spool = OnDiskSpool::default();
    failed_spool.0.file().has_failed = true;

    assert!(retains_log_after_fetch(leader, &OnDiskSpool::default()));
    assert!(!retains_log_after_fetch(leader, &failed_spool));
    assert!(!retains_log_after_fetch(follower, &OnDiskSpool::default()));
}

/// Whether node `id`, whose state is on disk, retains its log for n3 after n3 has asked it for a snapshot.
fn retains_log_after_fetch(id: u32, spool: &OnDiskSpool) -> bool {
    let mut cluster = SlowLinkCluster::with_defaults().cluster;
    cluster.nodes[id as usize - 1].act(|node, _| {
        node.set_spool(Arc::new(spool.clone()));

        // A snapshot without data is the marker of a state on disk.
        let snapshot = node.catch_up.snapshot.as_mut().unwrap();
        Arc::make_mut(snapshot).data = Vec::new().into();
    });

    let body = Body::Fetch { snapshot: LogIndex::ZERO, offset: 0, checksum: None, stamp: 0 };
    let message = Message { ballot: cluster.node(1).promised(), chosen: LogIndex::ZERO, body };
    cluster.step(id, Input::Receive { from: NodeId(3), message });
    !cluster.node(id).catch_up_positions().is_empty()
}
