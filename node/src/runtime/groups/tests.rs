//! Tests of two groups on three nodes, with real sockets and disks.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::net::TcpListener;

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{ApplyResult, Role};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, LogIndex};
use quorumscope_harness::asynchronous::eventually;
use tokio::sync::mpsc;

use super::*;
use crate::runtime::Machine;
use crate::runtime::handle::{Command, Handle};
use crate::runtime::observed::TraceSpan;
use crate::runtime::packet::MAX_BATCH_PACKETS;
use crate::setup::config::NodeConfig;
use crate::setup::keys::{self, ClusterPlan};
use crate::storage::disk::{DiskFaults, DiskStore};

const GROUPS: [GroupId; 2] = [GroupId(1), GroupId(7)];

/// A state machine that concatenates all commands.
#[derive(Clone, Debug, Default)]
struct ByteLog {
    bytes: Vec<u8>,
    last_result: Option<Bytes>,
    /// The number of results that were still referenced when the next command was applied.
    retained_results: usize,
}

impl LogApplier for ByteLog {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        if entry.kind != EntryKind::Command {
            return None;
        }
        self.bytes.extend(entry.payload);
        if self.last_result.as_ref().is_some_and(|last| !last.is_unique()) {
            self.retained_results += 1;
        }
        let result = Bytes::from(vec![0]);
        self.last_result = Some(result.clone());
        Some(ApplyResult { index: entry.index, client: entry.client, number: entry.number, result })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        self.bytes.clone().into()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.bytes);
        (Digest(hasher.finish()), self.read(&[]))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.bytes = snapshot.data.load()?.to_vec();
        Ok(())
    }
}

struct NoExtension;

impl Extension<Raft> for NoExtension {
    fn on_turn(&mut self, _: &mut Groups, _: &mut Vec<Event>) {}
}

struct TestNode {
    running: RunningNode,
    handles: BTreeMap<GroupId, Handle>,
}

struct Fixture {
    nodes: BTreeMap<usize, TestNode>,
    configs: Vec<ReplicaConfig>,
    listeners: Vec<TcpListener>,
    span_sender: mpsc::Sender<TraceSpan>,
    spans: mpsc::Receiver<TraceSpan>,
    _dir: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let listeners: Vec<_> = (0..3).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let files = keys::generate(dir.path(), &ClusterPlan::default()).unwrap();
        let mut configs: Vec<_> = files.iter().map(|file| NodeConfig::load_with(file, []).unwrap().replica()).collect();
        for config in &mut configs {
            for (member, listener) in config.cluster.members.iter_mut().zip(&listeners) {
                member.peer = listener.local_addr().unwrap().to_string();
            }
            config.node.listen_peer.set_port(0);
            config.node.segment_bytes = Some(64 << 10);
            config.consensus.snapshot_threshold = Some(8);
            let members = Membership::from_voters(settings::raft(config).unwrap().voters);
            let image = DiskImage::<raft::HardState>::formatted(config.cluster.id, config.node.id, members);
            for id in GROUPS {
                DiskStore::init(&disk_settings(config, &id.0.to_string()), &image).unwrap();
            }
        }
        let (span_sender, spans) = mpsc::channel(1_024);
        Self { nodes: BTreeMap::new(), configs, listeners, span_sender, spans, _dir: dir }
    }

    async fn start(&mut self, nodes: impl IntoIterator<Item = usize>) {
        for node in nodes {
            let config = &self.configs[node];
            let spec = |id: GroupId| {
                let tracing = Some((self.span_sender.clone(), 1));
                let options = Options {
                    forwards_to_leader: true,
                    tracing,
                    ..Options::new(Machine::from_cloneable(ByteLog::default()))
                };
                let disk = disk_settings(config, &id.0.to_string());
                let raft = settings::raft(config).unwrap();
                GroupSpec { id, disk, raft, is_local: false, options }
            };
            let opened = open(config, GROUPS.map(spec).into()).await.unwrap();
            let transport = Peers::start_on(&self.listeners[node], config, opened.store.clone()).unwrap();
            let groups = opened.recover(config, transport).unwrap();
            let handles = GROUPS.map(|id| (id, groups.handle(id).unwrap())).into();
            self.nodes.insert(node, TestNode { running: groups.run(Box::new(NoExtension)), handles });
        }
    }

    async fn kill_all(&mut self) {
        for node in std::mem::take(&mut self.nodes).into_values() {
            node.running.kill().await;
        }
    }

    async fn read_replica<T: Send + 'static>(&self, node: usize, id: GroupId, read: fn(&Replica<Raft>) -> T) -> T {
        let running = &self.nodes[&node].running;
        let result = running.with_extension(move |_: &mut NoExtension, groups| read(groups.get(id).unwrap()));
        result.await.expect("the node is running")
    }

    async fn wait_for_leader(&self, id: GroupId) -> usize {
        eventually("a node leads the group", async || {
            for node in self.nodes.keys() {
                if self.read_replica(*node, id, |replica| replica.protocol().role()).await == Role::Leader {
                    return Some(*node);
                }
            }
            None
        })
        .await
    }

    /// Retries a command on node 0 until it is applied. A leader change may cause it to be applied twice.
    async fn write(&self, id: GroupId, byte: u8) {
        eventually("a write is applied", async || {
            self.nodes[&0].handles[&id].submit(Command::new(vec![byte].into())).await.ok()
        })
        .await;
    }

    async fn byte_log(&self, node: usize, id: GroupId) -> ByteLog {
        self.read_replica(node, id, |replica| replica.machine::<ByteLog>().unwrap().clone()).await
    }

    async fn wait_for_bytes(&self, node: usize, id: GroupId, bytes: &[u8]) {
        eventually(&format!("node {node} has applied {bytes:?}"), async || {
            let mut byte_log = self.byte_log(node, id).await.bytes;
            byte_log.dedup();
            if byte_log == bytes { Some(()) } else { None }
        })
        .await;
    }

    async fn wait_for_compaction(&self, node: usize, id: GroupId) {
        eventually(&format!("node {node} compacts its log"), async || {
            let base = self.read_replica(node, id, |replica| replica.protocol().log().base().index).await;
            if base > LogIndex(1) { Some(()) } else { None }
        })
        .await;
    }
}

#[tokio::test]
async fn group_states_survive_snapshots_and_restarts() {
    let mut fixture = Fixture::new();
    fixture.start(0..2).await;
    let byte_logs: [Vec<u8>; 2] = [(0..30).collect(), (100..120).collect()];
    for (id, byte_log) in GROUPS.into_iter().zip(&byte_logs) {
        for byte in byte_log {
            fixture.write(id, *byte).await;
        }
        for node in 0..2 {
            fixture.wait_for_compaction(node, id).await;
        }
    }

    // The logs are compacted, so the third node needs a snapshot of each group.
    fixture.start([2]).await;
    for nodes_to_restart in [0..3, 0..0] {
        for (id, byte_log) in GROUPS.into_iter().zip(&byte_logs) {
            for node in 0..3 {
                fixture.wait_for_bytes(node, id, byte_log).await;
            }
        }
        fixture.kill_all().await;
        fixture.start(nodes_to_restart).await;
    }
}

#[tokio::test]
async fn restart_retains_no_results_of_replayed_entries() {
    let mut fixture = Fixture::new();
    let id = GROUPS[0];
    for config in &mut fixture.configs {
        config.consensus.snapshot_threshold = None;
    }
    fixture.start(0..2).await;
    for byte in 1..=3 {
        fixture.write(id, byte).await;
    }

    fixture.kill_all().await;
    fixture.start(0..2).await;
    for node in 0..2 {
        fixture.wait_for_bytes(node, id, &[1, 2, 3]).await;
        assert_eq!(fixture.byte_log(node, id).await.retained_results, 0);
    }
}

#[tokio::test]
async fn follower_acknowledges_only_durable_entries() {
    let mut fixture = Fixture::new();
    let [slow_group, healthy_group] = GROUPS;
    fixture.start(0..2).await;
    fixture.write(slow_group, 1).await;
    let leader = fixture.wait_for_leader(slow_group).await;
    let follower = 1 - leader;

    // Hang the follower's disk, and wait until a write is stuck on it.
    let disk = fixture.read_replica(follower, slow_group, |replica| replica.disk().clone()).await;
    disk.set_faults(DiskFaults { hangs: true, ..DiskFaults::default() });
    let handle = fixture.nodes[&leader].handles[&slow_group].clone();
    tokio::spawn(async move { handle.submit(Command::new(vec![2].into())).await });
    let follower_handle = &fixture.nodes[&follower].handles[&slow_group];
    eventually("a write waits for the follower's disk", async || {
        follower_handle.observe().await.filter(|observation| observation.disk_wait > Duration::from_millis(50))
    })
    .await;

    // The other group shares the links and still makes progress.
    fixture.write(healthy_group, 9).await;
    assert!(!fixture.byte_log(leader, slow_group).await.bytes.contains(&2));
    disk.set_faults(DiskFaults::default());
}

#[tokio::test]
async fn shutdown_transfers_leadership_of_every_group() {
    let mut fixture = Fixture::new();
    // No follower times out while the leader stops, so only a transfer can raise the term.
    for config in &mut fixture.configs[1..] {
        config.consensus.election_timeout = Some(Duration::from_secs(600));
    }
    fixture.configs[0].consensus.election_timeout = Some(Duration::from_secs(1));
    fixture.start(0..3).await;
    for id in GROUPS {
        fixture.write(id, 1).await;
        for node in 0..3 {
            fixture.wait_for_bytes(node, id, &[1]).await;
        }
    }

    fixture.nodes.remove(&0).unwrap().running.stop().await;
    for id in GROUPS {
        assert_ne!(fixture.wait_for_leader(id).await, 0);
    }
}

#[tokio::test]
async fn packets_beyond_batch_limit_are_dropped() {
    let mut groups = Groups::new(NodeId(1), Clock::since_epoch(0), None);
    let payload = Packet::<()>::Extension(Bytes::new()).encode().repeat(2 * MAX_BATCH_PACKETS);
    groups.on_payload(NodeId(2), &payload, None);
    assert_eq!(groups.events.len(), MAX_BATCH_PACKETS);
}

#[tokio::test]
async fn spans_name_their_group() {
    let mut fixture = Fixture::new();
    let id = GROUPS[1];
    fixture.start(0..2).await;
    fixture.write(id, 1).await;
    let mut spans = std::iter::from_fn(|| fixture.spans.try_recv().ok());
    let proposal = spans.find(|span| span.name == "consensus.propose").expect("every command is sampled");
    assert!(proposal.attributes.contains(&("consensus.group", id.0.into())), "{proposal:?}");
}

#[tokio::test]
async fn corrupt_group_is_repaired_from_peer() {
    let mut fixture = Fixture::new();
    let [corrupt_group, intact_group] = GROUPS;
    fixture.start(0..3).await;
    let byte_log: Vec<u8> = (0..20).collect();
    for byte in &byte_log {
        fixture.write(corrupt_group, *byte).await;
    }
    fixture.write(intact_group, 9).await;
    fixture.wait_for_compaction(2, corrupt_group).await;
    fixture.nodes.remove(&2).unwrap().running.stop().await;

    // Overwrite the snapshot files of the stopped node's first group.
    let disks = GROUPS.map(|id| disk_settings(&fixture.configs[2], &id.0.to_string()));
    for file in std::fs::read_dir(&disks[0].dir).unwrap().map(|file| file.unwrap().path()) {
        if file.file_name().unwrap().to_string_lossy().starts_with("snapshot") {
            std::fs::write(file, "overwritten").unwrap();
        }
    }
    let open_error = SharedLog::open(&disks).map(drop).unwrap_err();
    assert!(matches!(open_error, OpenError { group: Some(0), error: StoreError::Damaged(_) }), "{open_error:?}");

    fixture.start([2]).await;
    fixture.wait_for_bytes(2, corrupt_group, &byte_log).await;
    fixture.wait_for_bytes(2, intact_group, &[9]).await;
}
