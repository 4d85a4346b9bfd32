//! Catch-up by snapshot over a slow link, while clients keep writing.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::types::{LogIndex, NodeId, TimeDelta};
use quorumscope_testing::spool::{OnDiskSpool, TestSpool};

use super::cluster::{Cluster, Envelope};
use crate::{Config, Event, InstallSnapshot, Message, Rule, Switches};

const SNAPSHOT_BYTES: usize = 400;
const CHUNK_BYTES: usize = 4;
const CHUNKS_IN_FLIGHT: usize = 5;
/// The one-way delay of n3's link, in heartbeats.
const LINK_DELAY_HEARTBEATS: u32 = 2;

/// A cluster led by n1, in which n3 is far away and needs a snapshot.
struct SlowLinkCluster {
    cluster: Cluster,
    heartbeat_count: u32,
    /// The messages in flight from and to n3.
    link: VecDeque<DelayedMessage>,
    is_connected: bool,
    /// The number of chunks that n1 has sent to n3 while the link was up.
    chunks_sent: usize,
}

struct DelayedMessage {
    /// The heartbeat at which the message arrives.
    arrives_at: u32,
    envelope: Envelope,
}

#[derive(Clone, Copy, Debug)]
enum MemberKind {
    Voter,
    Learner,
    Observer,
    Edge,
}

fn is_chunk(envelope: &Envelope) -> bool {
    matches!(&envelope.message, Message::InstallSnapshot(install) if !install.data.is_empty())
}

impl SlowLinkCluster {
    fn new(member: MemberKind, change: impl FnOnce(&mut Config<Switches>)) -> Self {
        let voters = if let MemberKind::Voter = member { 3 } else { 2 };
        let mut cluster = Cluster::with_spares(voters, 3, |config| {
            config.snapshots.threshold = 10;
            config.snapshots.retained_entries = 0;
            config.snapshots.chunk_bytes = CHUNK_BYTES as u32;
            config.snapshots.chunks_in_flight = CHUNKS_IN_FLIGHT as u32;
            change(config);
        });
        cluster.snapshot_bytes = SNAPSHOT_BYTES;
        cluster.elect(1);
        match member {
            MemberKind::Voter => {}
            MemberKind::Learner => cluster.add_learners(1, &[3]),
            MemberKind::Observer => cluster.add_observers(1, &[3]),
            MemberKind::Edge => cluster.add_edge(1, 3, 7),
        }

        let mut scenario =
            Self { cluster, heartbeat_count: 0, link: VecDeque::new(), is_connected: false, chunks_sent: 0 };
        scenario.run_with_writes(25);
        // Make n1 notice that n3 is behind, even if its replication window is still open.
        scenario.is_connected = true;
        while scenario.snapshot_transfer().is_none() {
            scenario.run_idle(1);
        }
        scenario
    }

    /// Runs heartbeats without client commands.
    fn run_idle(&mut self, heartbeats: u32) {
        self.run_heartbeats(heartbeats, 0);
    }

    /// Runs heartbeats with one client command in each.
    fn run_with_writes(&mut self, heartbeats: u32) {
        self.run_heartbeats(heartbeats, 1);
    }

    fn run_heartbeats(&mut self, heartbeats: u32, writes_per_heartbeat: u32) {
        for _ in 0..heartbeats {
            self.heartbeat_count += 1;
            self.cluster.advance(TimeDelta::from_millis(50));
            self.cluster.fire_timer(1);
            for _ in 0..writes_per_heartbeat {
                self.cluster.propose_in_range(1, 7);
            }

            while let Some(delayed) = self.link.pop_front_if(|delayed| delayed.arrives_at <= self.heartbeat_count) {
                self.cluster.deliver_envelope(delayed.envelope);
            }
            while let Some(envelope) = self.cluster.network.pop_front() {
                if envelope.from != NodeId(3) && envelope.to != NodeId(3) {
                    self.cluster.deliver_envelope(envelope);
                } else if self.is_connected {
                    self.chunks_sent += usize::from(is_chunk(&envelope));
                    self.link.push_back(DelayedMessage {
                        arrives_at: self.heartbeat_count + LINK_DELAY_HEARTBEATS,
                        envelope,
                    });
                }
            }
        }
    }

    fn disconnect(&mut self) {
        self.is_connected = false;
        self.link.clear();
    }

    /// The index and the acknowledged bytes of the snapshot that n1 is sending to n3.
    fn snapshot_transfer(&self) -> Option<(u64, u64)> {
        let status = self.cluster.node(1).protocol().status();
        let transfer = status.progress.iter().find(|progress| progress.node == NodeId(3))?.snapshot?;
        Some((transfer.index.0, transfer.offset))
    }

    fn restored_indexes(&self) -> &[LogIndex] {
        &self.cluster.node(3).hook.restored
    }

    fn commit_lag(&self) -> u64 {
        self.cluster.commit_index(1) - self.cluster.commit_index(3)
    }

    /// The number of entries that n1 holds before its snapshot.
    fn retained_entries(&self) -> u64 {
        self.cluster.stored_snapshot_index(1) - self.cluster.compacted_index(1)
    }
}

/// Each transfer outlasts several snapshots. Without the rule, the node installs one snapshot after another.
#[test]
fn every_member_catches_up_under_load() {
    for member in [MemberKind::Voter, MemberKind::Learner, MemberKind::Observer, MemberKind::Edge] {
        for rule_on in [true, false] {
            let mut scenario = SlowLinkCluster::new(member, |config| {
                // A projection has only ten bytes.
                if let MemberKind::Edge = member {
                    (config.snapshots.chunk_bytes, config.snapshots.chunks_in_flight) = (1, 1);
                }
                if !rule_on {
                    config.rules = config.rules.without(Rule::CatchUpRetainsLog);
                }
            });
            scenario.run_with_writes(300);
            let installed = scenario.restored_indexes().len();
            let lag = scenario.commit_lag();
            assert_eq!((installed == 1, lag < 10), (rule_on, rule_on), "{member:?}: {installed} snapshots, lag {lag}");
        }
    }
}

/// A round trip takes several heartbeats, and none of them causes a retransmission.
#[test]
fn chunks_are_pipelined_and_sent_once() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    while scenario.snapshot_transfer().is_some_and(|(_, offset)| offset == 0) {
        scenario.run_idle(1);
    }
    let before = scenario.chunks_sent;
    let mut peak = 0;
    while scenario.snapshot_transfer().is_some() {
        scenario.run_idle(1);
        peak = peak.max(scenario.link.iter().filter(|delayed| is_chunk(&delayed.envelope)).count());
    }
    assert_eq!(
        (peak, scenario.chunks_sent - before),
        (CHUNKS_IN_FLIGHT, SNAPSHOT_BYTES / CHUNK_BYTES - 1 - CHUNKS_IN_FLIGHT)
    );
}

#[test]
fn reordered_chunks_are_not_resent() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    scenario.run_idle(10);
    let resume_count = |scenario: &SlowLinkCluster| {
        let events = scenario.cluster.node(1).hook.events.iter();
        events.filter(|event| matches!(event, Event::SnapshotTransferResumed { .. })).count()
    };
    let before = resume_count(&scenario);
    while scenario.snapshot_transfer().is_some() {
        let chunks: Vec<_> =
            (0..scenario.link.len()).filter(|position| is_chunk(&scenario.link[*position].envelope)).collect();
        if let [first, .., last] = chunks[..]
            && scenario.link[first].arrives_at == scenario.heartbeat_count + LINK_DELAY_HEARTBEATS
        {
            scenario.link.swap(first, last);
        }
        scenario.run_idle(1);
    }
    assert_eq!((resume_count(&scenario), scenario.restored_indexes().len()), (before, 1));
}

/// The follower is down at first, or restarts in the middle of the transfer. The log may still follow the old snapshot.
#[test]
fn transfer_at_byte_zero_takes_newest_snapshot() {
    for (heartbeats, retained_entries) in [(0, 0), (20, 0), (0, 5), (20, 5)] {
        let mut scenario =
            SlowLinkCluster::new(MemberKind::Voter, |config| config.snapshots.retained_entries = retained_entries);
        scenario.run_idle(heartbeats);
        scenario.disconnect();
        let old_index = scenario.snapshot_transfer().unwrap().0;
        scenario.run_with_writes(1);
        scenario.cluster.take_snapshot(1);
        scenario.cluster.restart(NodeId(3));
        scenario.is_connected = true;
        scenario.run_idle(150);
        let newest_index = scenario.cluster.stored_snapshot_index(1);
        assert!(old_index < newest_index);
        assert_eq!(
            scenario.restored_indexes(),
            [LogIndex(newest_index)],
            "after {heartbeats} heartbeats, tail {retained_entries}"
        );
    }
}

#[test]
fn edge_that_returns_gets_new_projection() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Edge, |_| {});
    scenario.disconnect();
    scenario.run_with_writes(30);
    scenario.is_connected = true;
    scenario.run_idle(50);
    assert_eq!(scenario.restored_indexes(), [LogIndex(scenario.cluster.commit_index(1))]);
}

#[test]
fn retained_log_stays_within_bound() {
    const CATCH_UP_BYTES: u32 = 2_000;
    let mut scenario =
        SlowLinkCluster::new(MemberKind::Voter, |config| config.snapshots.catch_up_bytes = CATCH_UP_BYTES);
    let mut peak = 0;
    for _ in 0..200 {
        scenario.run_with_writes(1);
        peak = peak.max(scenario.retained_entries());
    }
    let bound = (u64::from(CATCH_UP_BYTES) + SNAPSHOT_BYTES as u64) / 64;
    assert!((20..=bound).contains(&peak), "{peak} entries");
}

/// The leader also releases the snapshot that it was sending.
#[test]
fn retention_ends_if_follower_is_silent() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    scenario.run_with_writes(20);
    scenario.disconnect();
    scenario.run_with_writes(30);
    assert!(scenario.retained_entries() >= 30);

    scenario.run_idle(600);
    scenario.run_with_writes(15);
    assert_eq!(
        (scenario.retained_entries(), scenario.snapshot_transfer()),
        (0, Some((scenario.cluster.stored_snapshot_index(1), 0)))
    );
}

#[test]
fn retention_ends_once_follower_has_caught_up() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    scenario.run_with_writes(150);
    scenario.run_idle(10);
    scenario.disconnect();
    scenario.run_with_writes(30);
    assert_eq!(scenario.retained_entries(), 0);
}

#[test]
fn spooled_snapshot_is_installed_once_written() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    let spool = TestSpool::default();
    scenario.cluster.nodes.get_mut(&NodeId(3)).unwrap().act(|raft, _| raft.set_spool(Arc::new(spool.clone())));
    scenario.run_idle(150);
    assert_eq!((spool.file().bytes.len(), scenario.restored_indexes().len()), (SNAPSHOT_BYTES, 0));

    spool.file().is_synced = true;
    scenario.run_idle(20);
    assert_eq!(scenario.cluster.node(3).disk().snapshot, scenario.cluster.node(1).disk().snapshot);
    assert_eq!(scenario.commit_lag(), 0);
}

#[test]
fn newer_snapshot_replaces_one_too_large_for_disk() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    let spool = TestSpool::default();
    scenario.cluster.nodes.get_mut(&NodeId(3)).unwrap().act(|node, _| node.set_spool(Arc::new(spool.clone())));
    scenario.run_idle(150);
    spool.file().is_disk_full = true;
    scenario.run_idle(50);
    assert!(spool.file().is_disk_full, "the same snapshot is not received again");

    scenario.run_with_writes(30);
    scenario.run_idle(150);
    assert!(!spool.file().is_disk_full, "a newer snapshot has replaced the file");
    spool.file().is_synced = true;
    scenario.run_idle(50);
    assert_eq!((scenario.restored_indexes().len(), scenario.commit_lag()), (1, 0));
}

/// Both exports are larger than any snapshot in memory may be.
#[test]
fn second_export_at_same_index_replaces_first() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    let spool = OnDiskSpool::default();
    scenario.cluster.nodes.get_mut(&NodeId(3)).unwrap().act(|node, _| node.set_spool(Arc::new(spool.clone())));
    let mut meta = scenario.cluster.node(1).disk().snapshot.as_ref().unwrap().meta.clone();
    for data in ["a", "b"] {
        meta.digest.0 ^= 1;
        let install = InstallSnapshot {
            checksum: None,
            term: meta.term,
            meta: meta.clone(),
            total: 1 << 40,
            offset: 0,
            data: data.into(),
            round: 0,
        };
        let message = Message::InstallSnapshot(Box::new(install));
        scenario.cluster.step(NodeId(3), Input::Receive { from: NodeId(1), message });
        assert_eq!(spool.0.file().bytes, data.as_bytes());
    }
}

#[test]
fn failed_export_releases_log_until_next_attempt() {
    let mut scenario = SlowLinkCluster::new(MemberKind::Voter, |_| {});
    let spool = OnDiskSpool::default();
    for node in scenario.cluster.nodes.values_mut() {
        node.act(|node, _| node.set_spool(Arc::new(spool.clone())));
    }
    scenario.cluster.snapshot_bytes = 0;
    scenario.disconnect();
    scenario.run_with_writes(40);
    scenario.is_connected = true;
    for has_failed in [false, true, false] {
        spool.0.file().has_failed = has_failed;
        scenario.run_with_writes(60);
        let retained = scenario.cluster.stored_snapshot_index(1) - scenario.cluster.node(1).disk().base.index.0;
        assert_eq!(retained <= 20, has_failed, "{retained} entries");
    }
}
