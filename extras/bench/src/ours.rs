//! Our Raft in the peer loop, driven by the core's public executor.

use bytes::Bytes;
use quorumscope_core::entry::{EntryKind, EntryRef, Proposal};
use quorumscope_core::executor::{self, LogApplier};
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::protocol::{ApplyResult, Input};
use quorumscope_core::protocols::raft::{AllOn, Config, Raft, SnapshotConfig};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{ClientId, Digest, NodeId, RequestNumber};

use crate::{Cluster, Commands, Setup, Tally};

struct QuorumscopeCluster {
    cluster: executor::MemoryCluster<Raft, Tally>,
    leader: NodeId,
}

/// A placeholder client id. As with the other crates, no client waits for a response.
const NO_CLIENT: ClientId = ClientId(0);

pub(crate) fn elected(setup: &Setup) -> Box<dyn Cluster> {
    let voters = (1..=setup.nodes).map(NodeId).collect();
    let threshold = setup.compact_every.map_or(0, |interval| u32::try_from(interval).unwrap_or(u32::MAX));
    let snapshots = SnapshotConfig { threshold, ..SnapshotConfig::default() };
    // Pre-vote and check-quorum are on by default.
    let config = Config { max_entries_per_append: 512, snapshots, ..Config::new(voters, AllOn) };
    config.validate().expect("the settings are valid");
    let mut cluster = executor::MemoryCluster::<Raft, _>::new(&config, &config.voters, &Tally::default());
    cluster.tick().expect("no node stops");
    let leader = cluster.nodes()[0].protocol().leader().expect("the first candidate wins");
    Box::new(QuorumscopeCluster { cluster, leader })
}

impl Cluster for QuorumscopeCluster {
    fn round(&mut self, batch: usize, commands: &mut Commands) {
        let proposal = |_| Proposal::new(NO_CLIENT, RequestNumber(0), Bytes::copy_from_slice(commands.take()));
        self.cluster.step(self.leader, Input::Propose((0..batch).map(proposal).collect())).expect("no node stops");
    }

    fn finish(&mut self) -> Vec<Tally> {
        // The last commit index reaches the followers with the next heartbeat.
        self.cluster.tick().expect("no node stops");
        self.cluster.nodes().iter().map(|node| *node.machine()).collect()
    }
}

impl LogApplier for Tally {
    #[inline]
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let EntryRef { index, client, number, kind, .. } = entry;
        if kind == EntryKind::Command {
            self.apply(entry.payload);
        }
        (client != NO_CLIENT).then(|| ApplyResult { index, client, number, result: self.read(&[]) })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::copy_from_slice(&self.digest.to_le_bytes())
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        (Digest(self.digest), Bytes::copy_from_slice(&self.encode()))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        *self = Self::decode(&snapshot.data.load()?).ok_or(InvalidSnapshot)?;
        Ok(())
    }
}
