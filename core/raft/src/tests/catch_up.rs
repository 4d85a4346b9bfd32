//! Catch-up by snapshot over a slow link, while clients keep writing.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::types::{LogIndex, TimeDelta};
use quorumscope_testing::spool::{OnDiskSpool, TestSpool};

use super::cluster::{Cluster, Envelope, n};
use crate::{Config, Event, InstallSnapshot, Message, Rule, Switches};

const SNAPSHOT_BYTES: usize = 400;
const CHUNK_BYTES: usize = 4;
const WINDOW: usize = 5;
/// The one-way delay of n3's link, in heartbeats.
const DELAY: u32 = 2;

/// A cluster led by n1, in which n3 is far away and needs a snapshot.
struct Distant {
    cluster: Cluster,
    beat: u32,
    /// The messages from and to n3, each with the heartbeat at which it arrives.
    link: VecDeque<(u32, Envelope)>,
    is_connected: bool,
    /// The number of chunks that n1 has sent to n3 while the link was up.
    chunks: usize,
}

#[derive(Clone, Copy, Debug)]
enum Member {
    Voter,
    Learner,
    Observer,
    Edge,
}

fn is_chunk(envelope: &Envelope) -> bool {
    matches!(&envelope.message, Message::InstallSnapshot(install) if !install.data.is_empty())
}

impl Distant {
    fn new(member: Member, change: impl FnOnce(&mut Config<Switches>)) -> Self {
        let voters = if let Member::Voter = member { 3 } else { 2 };
        let mut cluster = Cluster::with_spares(voters, 3, |config| {
            config.snapshots.threshold = 10;
            config.snapshots.retained_entries = 0;
            config.snapshots.chunk_bytes = CHUNK_BYTES as u32;
            config.snapshots.chunks_in_flight = WINDOW as u32;
            change(config);
        });
        cluster.snapshot_bytes = SNAPSHOT_BYTES;
        cluster.elect(1);
        match member {
            Member::Voter => {}
            Member::Learner => cluster.reconfigure(1, &[3], &[], &[]),
            Member::Observer => cluster.observe(1, &[3]),
            Member::Edge => cluster.subscribe(1, 3, 7),
        }
        let mut distant = Self { cluster, beat: 0, link: VecDeque::new(), is_connected: false, chunks: 0 };
        distant.run(25, 1);
        // Make n1 notice that n3 is behind, even if its replication window is still open.
        distant.is_connected = true;
        while distant.transfer().is_none() {
            distant.run(1, 0);
        }
        distant
    }

    /// Runs `beats` heartbeats, with `writes` commands in each.
    fn run(&mut self, beats: u32, writes: u32) {
        for _ in 0..beats {
            self.beat += 1;
            self.cluster.advance(TimeDelta::from_millis(50));
            self.cluster.time_out(1);
            for _ in 0..writes {
                self.cluster.propose_in(1, 7);
            }
            while let Some((_, Envelope { from, to, message })) = self.link.pop_front_if(|(due, _)| *due <= self.beat) {
                self.cluster.step(to, Input::Receive { from, message });
            }
            while let Some(envelope) = self.cluster.network.pop_front() {
                if envelope.from != n(3) && envelope.to != n(3) {
                    self.cluster.step(envelope.to, Input::Receive { from: envelope.from, message: envelope.message });
                } else if self.is_connected {
                    self.chunks += usize::from(is_chunk(&envelope));
                    self.link.push_back((self.beat + DELAY, envelope));
                }
            }
        }
    }

    fn disconnect(&mut self) {
        self.is_connected = false;
        self.link.clear();
    }

    /// The index and the acknowledged bytes of the snapshot that n1 is sending to n3.
    fn transfer(&self) -> Option<(u64, u64)> {
        let status = self.cluster.node(1).protocol().status();
        let transfer = status.progress.iter().find(|progress| progress.node == n(3))?.snapshot?;
        Some((transfer.index.0, transfer.offset))
    }

    fn restored(&self) -> &[LogIndex] {
        &self.cluster.node(3).hook.restored
    }

    fn lag(&self) -> u64 {
        self.cluster.commit(1) - self.cluster.commit(3)
    }

    /// The number of entries that n1 holds before its snapshot.
    fn retained(&self) -> u64 {
        self.cluster.stored_snapshot(1) - self.cluster.extent(1).0
    }
}

/// Each transfer outlasts several snapshots. Without the rule, the node installs one snapshot after another.
#[test]
fn every_member_catches_up_under_load() {
    for member in [Member::Voter, Member::Learner, Member::Observer, Member::Edge] {
        for rule_on in [true, false] {
            let mut distant = Distant::new(member, |config| {
                // A projection has only ten bytes.
                if let Member::Edge = member {
                    (config.snapshots.chunk_bytes, config.snapshots.chunks_in_flight) = (1, 1);
                }
                if !rule_on {
                    config.rules = config.rules.without(Rule::CatchUpRetainsLog);
                }
            });
            distant.run(300, 1);
            let (installed, lag) = (distant.restored().len(), distant.lag());
            assert_eq!((installed == 1, lag < 10), (rule_on, rule_on), "{member:?}: {installed} snapshots, lag {lag}");
        }
    }
}

/// A round trip takes several heartbeats, and none of them causes a retransmission.
#[test]
fn chunks_are_pipelined_and_sent_once() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    while distant.transfer().is_some_and(|(_, offset)| offset == 0) {
        distant.run(1, 0);
    }
    let (before, mut most) = (distant.chunks, 0);
    while distant.transfer().is_some() {
        distant.run(1, 0);
        most = most.max(distant.link.iter().filter(|(_, envelope)| is_chunk(envelope)).count());
    }
    assert_eq!((most, distant.chunks - before), (WINDOW, SNAPSHOT_BYTES / CHUNK_BYTES - 1 - WINDOW));
}

#[test]
fn reordered_chunks_are_not_resent() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    distant.run(10, 0);
    let events = |distant: &Distant| {
        let events = distant.cluster.node(1).hook.events.iter();
        events.filter(|event| matches!(event, Event::SnapshotTransferResumed { .. })).count()
    };
    let before = events(&distant);
    while distant.transfer().is_some() {
        let chunks: Vec<_> = (0..distant.link.len()).filter(|at| is_chunk(&distant.link[*at].1)).collect();
        if let [first, .., last] = chunks[..]
            && distant.link[first].0 == distant.beat + DELAY
        {
            distant.link.swap(first, last);
        }
        distant.run(1, 0);
    }
    assert_eq!((events(&distant), distant.restored().len()), (before, 1));
}

/// The follower is down at first, or restarts in the middle of the transfer. The log may still follow the old snapshot.
#[test]
fn transfer_at_byte_zero_takes_newest_snapshot() {
    for (beats, retained_entries) in [(0, 0), (20, 0), (0, 5), (20, 5)] {
        let mut distant = Distant::new(Member::Voter, |config| config.snapshots.retained_entries = retained_entries);
        distant.run(beats, 0);
        distant.disconnect();
        let old = distant.transfer().unwrap().0;
        distant.run(1, 1);
        distant.cluster.snapshot(1);
        distant.cluster.restart(n(3));
        distant.is_connected = true;
        distant.run(150, 0);
        let newest = distant.cluster.stored_snapshot(1);
        assert!(old < newest);
        assert_eq!(distant.restored(), [LogIndex(newest)], "after {beats} heartbeats, tail {retained_entries}");
    }
}

#[test]
fn edge_that_returns_gets_new_projection() {
    let mut distant = Distant::new(Member::Edge, |_| {});
    distant.disconnect();
    distant.run(30, 1);
    distant.is_connected = true;
    distant.run(50, 0);
    assert_eq!(distant.restored(), [LogIndex(distant.cluster.commit(1))]);
}

#[test]
fn retained_log_stays_within_bound() {
    const ALLOWANCE: u32 = 2_000;
    let mut distant = Distant::new(Member::Voter, |config| config.snapshots.catch_up_bytes = ALLOWANCE);
    let mut most = 0;
    for _ in 0..200 {
        distant.run(1, 1);
        most = most.max(distant.retained());
    }
    let bound = (u64::from(ALLOWANCE) + SNAPSHOT_BYTES as u64) / 64;
    assert!((20..=bound).contains(&most), "{most} entries");
}

/// The leader also releases the snapshot that it was sending.
#[test]
fn retention_ends_if_follower_is_silent() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    distant.run(20, 1);
    distant.disconnect();
    distant.run(30, 1);
    assert!(distant.retained() >= 30);
    distant.run(600, 0);
    distant.run(15, 1);
    assert_eq!((distant.retained(), distant.transfer()), (0, Some((distant.cluster.stored_snapshot(1), 0))));
}

#[test]
fn retention_ends_once_follower_has_caught_up() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    distant.run(150, 1);
    distant.run(10, 0);
    distant.disconnect();
    distant.run(30, 1);
    assert_eq!(distant.retained(), 0);
}

#[test]
fn spooled_snapshot_is_installed_once_written() {
    let (mut distant, spool) = (Distant::new(Member::Voter, |_| {}), TestSpool::default());
    distant.cluster.nodes.get_mut(&n(3)).unwrap().act(|raft, _| raft.set_spool(Arc::new(spool.clone())));
    distant.run(150, 0);
    assert_eq!((spool.file().bytes.len(), distant.restored().len()), (SNAPSHOT_BYTES, 0));
    spool.file().is_synced = true;
    distant.run(20, 0);
    assert_eq!(distant.cluster.node(3).disk().snapshot, distant.cluster.node(1).disk().snapshot);
    assert_eq!(distant.lag(), 0);
}

#[test]
fn newer_snapshot_replaces_one_too_large_for_disk() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    let spool = TestSpool::default();
    distant.cluster.nodes.get_mut(&n(3)).unwrap().act(|node, _| node.set_spool(Arc::new(spool.clone())));
    distant.run(150, 0);
    spool.file().is_disk_full = true;
    distant.run(50, 0);
    assert!(spool.file().is_disk_full, "the same snapshot is not received again");
    distant.run(30, 1);
    distant.run(150, 0);
    assert!(!spool.file().is_disk_full, "a newer snapshot has replaced the file");
    spool.file().is_synced = true;
    distant.run(50, 0);
    assert_eq!((distant.restored().len(), distant.lag()), (1, 0));
}

/// Both exports are larger than any snapshot in memory may be.
#[test]
fn second_export_at_same_index_replaces_first() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    let spool = OnDiskSpool::default();
    distant.cluster.nodes.get_mut(&n(3)).unwrap().act(|node, _| node.set_spool(Arc::new(spool.clone())));
    let mut meta = distant.cluster.node(1).disk().snapshot.as_ref().unwrap().meta.clone();
    for data in ["a", "b"] {
        meta.digest.0 ^= 1;
        let install = InstallSnapshot {
            term: meta.term,
            meta: meta.clone(),
            total: 1 << 40,
            offset: 0,
            data: data.into(),
            round: 0,
        };
        let message = Message::InstallSnapshot(Box::new(install));
        distant.cluster.step(n(3), Input::Receive { from: n(1), message });
        assert_eq!(spool.0.file().bytes, data.as_bytes());
    }
}

#[test]
fn failed_export_releases_log_until_next_attempt() {
    let mut distant = Distant::new(Member::Voter, |_| {});
    let spool = OnDiskSpool::default();
    for node in distant.cluster.nodes.values_mut() {
        node.act(|node, _| node.set_spool(Arc::new(spool.clone())));
    }
    distant.cluster.snapshot_bytes = 0;
    distant.disconnect();
    distant.run(40, 1);
    distant.is_connected = true;
    for has_failed in [false, true, false] {
        spool.0.file().has_failed = has_failed;
        distant.run(60, 1);
        let retained = distant.cluster.stored_snapshot(1) - distant.cluster.node(1).disk().base.index.0;
        assert_eq!(retained <= 20, has_failed, "{retained} entries");
    }
}
