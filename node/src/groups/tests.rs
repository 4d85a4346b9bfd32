//! Tests of two groups on three nodes, with real sockets and disks. One task drives all nodes.

use std::hash::{DefaultHasher, Hasher as _};

use quorumscope_core::entry::{EntryKind, EntryRef, Proposal};
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{ApplyResult, Role};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, Incarnation, LogIndex};

use super::*;
use crate::setup::keys::{self, ClusterPlan};
use crate::{DiskFaults, DiskStore};

const GROUPS: [GroupId; 2] = [GroupId(1), GroupId(7)];

/// A state machine that concatenates all commands. The other fields are its last result and the number of results that
/// were still referenced when the next command was applied.
#[derive(Clone, Debug, Default)]
struct Tape(Vec<u8>, Option<Bytes>, usize);

impl LogApplier for Tape {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        (entry.kind == EntryKind::Command).then(|| {
            self.0.extend(entry.payload);
            self.2 += usize::from(self.1.as_ref().is_some_and(|last| !last.is_unique()));
            let result = self.1.insert(vec![0].into()).clone();
            ApplyResult { index: entry.index, client: entry.client, number: entry.number, result }
        })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        self.0.clone().into()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.0);
        (Digest(hasher.finish()), self.read(&[]))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.0 = snapshot.data.load()?.to_vec();
        Ok(())
    }
}

struct Fixture {
    _dir: tempfile::TempDir,
    configs: Vec<NodeConfig>,
    listeners: Vec<std::net::TcpListener>,
    nodes: BTreeMap<usize, Groups<Tape>>,
    events: Vec<Event>,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let listeners: Vec<_> = (0..3).map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let load = |file| {
            let mut config = NodeConfig::load_with(file, []).unwrap();
            for (member, listener) in config.cluster.members.iter_mut().zip(&listeners) {
                member.peer = listener.local_addr().unwrap().to_string();
            }
            (config.node.segment_bytes, config.consensus.snapshot_threshold) = (Some(64 << 10), Some(8));
            let members = Membership::of(settings::raft(&config).unwrap().voters);
            let image = DiskImage::<HardState>::formatted(config.cluster.id, config.node.id, members);
            GROUPS.iter().for_each(|id| DiskStore::init(&disk_settings(&config, &id.0.to_string()), &image).unwrap());
            config
        };
        let configs = keys::generate(dir.path(), &ClusterPlan::default()).unwrap().into_iter().map(load).collect();
        Self { _dir: dir, configs, listeners, nodes: BTreeMap::new(), events: Vec::new() }
    }

    fn start(&mut self, node: usize) {
        let config = &self.configs[node];
        let links = Peers::on(self.listeners[node].try_clone().unwrap(), config, Incarnation(0));
        let (log, stores) = SharedLog::open(GROUPS.map(|id| disk_settings(config, &id.0.to_string()))).unwrap();
        let mut groups = Groups::new(config.node.id, links, log).unwrap();
        for (id, (store, image)) in GROUPS.into_iter().zip(stores) {
            let seed = crate::random_seed().unwrap();
            groups.add(id, &settings::raft(config).unwrap(), (store, &image), Tape::default(), seed).unwrap();
        }
        self.nodes.insert(node, groups);
    }

    async fn until<T>(&mut self, found: impl Fn(&Self) -> Option<T>) -> T {
        for _ in 0..60_000 {
            self.nodes.values_mut().for_each(|groups| groups.turn(&mut self.events));
            assert!(!self.events.iter().any(|event| matches!(event, Event::Fatal(..))), "{:?}", self.events);
            if let Some(value) = found(self) {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("timed out waiting for the condition");
    }

    fn group(&self, node: usize, id: GroupId) -> &Group<Tape> {
        self.nodes[&node].get(id).unwrap()
    }

    async fn leader(&mut self, id: GroupId) -> usize {
        self.until(|site| site.nodes.keys().copied().find(|node| site.group(*node, id).raft().role() == Role::Leader))
            .await
    }

    /// Retries a command until it is applied. A leader change may cause it to be applied twice.
    async fn write(&mut self, id: GroupId, byte: u8) {
        loop {
            let leader = self.leader(id).await;
            self.events.clear();
            let proposal = Proposal::new(ClientId(1), RequestNumber(byte.into()), vec![byte]);
            self.nodes.get_mut(&leader).unwrap().submit(id, Input::Propose(vec![proposal]));
            let applied = |event: &Event| match event {
                Event::Response(.., outcome) => Some(matches!(outcome, Outcome::Applied { .. })),
                _ => None,
            };
            if self.until(|site| site.events.iter().find_map(applied)).await {
                return;
            }
        }
    }

    async fn holds(&mut self, node: usize, id: GroupId, bytes: &[u8]) {
        let tape = |site: &Self| {
            let mut tape = site.group(node, id).machine().0.clone();
            tape.dedup();
            tape
        };
        self.until(|site| (tape(site) == bytes).then_some(())).await;
    }
}

#[tokio::test]
async fn group_states_survive_snapshots_and_restarts() {
    let mut site = Fixture::new();
    (0..2).for_each(|node| site.start(node));
    let tapes: [Vec<u8>; 2] = [(0..30).collect(), (100..120).collect()];
    for (id, tape) in GROUPS.into_iter().zip(&tapes) {
        for byte in tape {
            site.write(id, *byte).await;
        }
        site.until(|site| {
            (0..2).all(|node| site.group(node, id).raft().log().base().index > LogIndex(1)).then_some(())
        })
        .await;
    }
    // The logs are compacted, so the third node needs a snapshot of each group.
    site.start(2);
    for restart in [true, false] {
        for (id, tape) in GROUPS.into_iter().zip(&tapes) {
            for node in 0..3 {
                site.holds(node, id, tape).await;
            }
        }
        for groups in std::mem::take(&mut site.nodes).into_values() {
            groups.close().await;
        }
        (0..3).filter(|_| restart).for_each(|node| site.start(node));
    }
}

#[tokio::test]
async fn restart_retains_no_results_of_replayed_entries() {
    let (mut site, id) = (Fixture::new(), GROUPS[0]);
    site.configs.iter_mut().for_each(|config| config.consensus.snapshot_threshold = None);
    (0..2).for_each(|node| site.start(node));
    for byte in 1..=3 {
        site.write(id, byte).await;
    }
    for groups in std::mem::take(&mut site.nodes).into_values() {
        groups.close().await;
    }
    (0..2).for_each(|node| site.start(node));
    for node in 0..2 {
        site.holds(node, id, &[1, 2, 3]).await;
        assert_eq!(site.group(node, id).machine().2, 0);
    }
}

#[tokio::test]
async fn follower_acknowledges_only_durable_entries() {
    let (mut site, [slow, other]) = (Fixture::new(), GROUPS);
    (0..2).for_each(|node| site.start(node));
    site.write(slow, 1).await;
    let leader = site.leader(slow).await;
    let disk = site.group(1 - leader, slow).disk().clone();
    disk.set_faults(DiskFaults { hangs: true, ..DiskFaults::default() });
    let proposal = Proposal::new(ClientId(2), RequestNumber(1), vec![2]);
    site.nodes.get_mut(&leader).unwrap().submit(slow, Input::Propose(vec![proposal]));
    site.until(|site| (site.nodes[&(1 - leader)].disk_wait() > Duration::from_millis(50)).then_some(())).await;
    // The other group shares the links and still makes progress.
    site.write(other, 9).await;
    assert!(!site.group(leader, slow).machine().0.contains(&2));
    disk.set_faults(DiskFaults::default());
}
