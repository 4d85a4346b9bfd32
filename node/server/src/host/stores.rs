//! Storage for the host's nodes.
//!
//! Each store is held in memory, so that the web page can show the persistent state of a crashed node. If a data
//! directory is configured, every write goes to disk first, and the cluster survives a process restart.

use std::path::Path;
use std::time::Duration;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::NodeId;

use super::HostError;
use quorumscope_node::os::entropy::random_seed;
use quorumscope_node::storage::disk::{Disk, DiskFaults, DiskSettings, DiskStore, Identity};
use quorumscope_node::storage::store::{MemoryStore, Store, StoreError};

/// Log segment size. It is small because the web page's cluster stores only a few megabytes.
const SEGMENT_BYTES: u64 = 4 << 20;

/// File in the data directory with the cluster ID and the numbers of voters and spares. It is written after the stores
/// are formatted.
const CLUSTER_FILE: &str = "cluster";

/// A node's storage, which persists across its restarts.
pub(super) struct NodeStorage {
    pub(super) memory: MemoryStore<HardState>,
    dir: Option<DiskSettings>,
    /// The running node's disk. `delay` is the latency injected into each write.
    disk: Disk,
    delay: Duration,
}

/// A store opened for one run of a node. The incarnation has already been incremented.
pub(super) struct OpenStore {
    memory: MemoryStore<HardState>,
    disk: Option<DiskStore<HardState>>,
}

/// Loads or creates the cluster ID and the nodes' stores.
pub(super) fn prepare(
    data: Option<&Path>,
    nodes: &[NodeId],
    voters: &[NodeId],
) -> Result<(u64, Vec<NodeStorage>), HostError> {
    let shape = format!("--nodes {} --spares {}", voters.len(), nodes.len() - voters.len());
    let file = data.map(|data| data.join(CLUSTER_FILE));
    let unusable = |problem: String| HostError::Data(data.unwrap_or(Path::new("")).into(), problem);
    let found = file.as_ref().and_then(|file| std::fs::read_to_string(file).ok());
    let id = match found.as_ref().map(|text| text.trim().split_once(' ')) {
        None if data.is_some_and(|data| data.read_dir().is_ok_and(|mut files| files.next().is_some())) => {
            return Err(unusable("it contains other files; choose an empty directory".into()));
        }
        None => random_seed()?,
        Some(Some((id, kept))) if kept == shape => u64::from_str_radix(id, 16).unwrap_or_default(),
        Some(kept) => {
            let kept = kept.unwrap_or_default().1;
            return Err(unusable(format!(
                "it contains another cluster; start that cluster with {kept}, or choose an empty directory"
            )));
        }
    };
    let mut stores = Vec::new();
    for node in nodes.iter().copied() {
        let image = DiskImage::formatted(id, node, Membership::of(voters.to_vec()));
        let identity = Identity { cluster: id, node, key: [0; 32], protocol: "raft".into() };
        let settings = |data: &Path| DiskSettings::new(data.join(node.to_string()), identity);
        let dir = data.map(settings).map(|usual| DiskSettings { segment_bytes: SEGMENT_BYTES, ..usual });
        if let (Some(dir), None) = (&dir, &found) {
            DiskStore::init(dir, &image).map_err(|error| unusable(error.to_string()))?;
        }
        stores.push(NodeStorage { memory: MemoryStore::new(image), dir, disk: Disk::default(), delay: Duration::ZERO });
    }
    if let (Some(file), None) = (&file, &found) {
        let write = || std::fs::write(file, format!("{id:016x} {shape}\n"));
        write().and_then(|()| std::fs::File::open(file)?.sync_all()).map_err(|error| unusable(error.to_string()))?;
    }
    Ok((id, stores))
}

impl NodeStorage {
    /// Opens the store for a node start, loading it from disk if there is a data directory.
    pub(super) fn open(&mut self) -> Result<OpenStore, StoreError> {
        let mut disk = self.dir.clone().map(DiskStore::new);
        match &mut disk {
            Some(disk) => self.memory = MemoryStore::new(disk.open()?),
            None => drop(self.memory.open()?),
        }
        let opened = OpenStore { memory: self.memory.clone(), disk };
        self.disk = opened.disk();
        self.set_delay(self.delay);
        Ok(opened)
    }

    /// Injects a delay into each write; the setting survives node restarts. A delay of an hour or more hangs the disk.
    pub(super) fn set_delay(&mut self, delay: Duration) {
        self.delay = delay;
        let hangs = delay >= Duration::from_secs(3_600);
        self.disk.set_faults(DiskFaults { delay: if hangs { Duration::ZERO } else { delay }, hangs, full: false });
    }

    /// Clears injected disk faults, so that a blocked write completes and the node can shut down.
    pub(super) fn clear_faults(&self) {
        self.disk.set_faults(DiskFaults::default());
    }
}

impl Drop for NodeStorage {
    fn drop(&mut self) {
        self.clear_faults();
    }
}

impl Store<HardState> for OpenStore {
    fn open(&mut self) -> Result<DiskImage<HardState>, StoreError> {
        Ok(self.memory.image())
    }

    fn write(&mut self, batch: &[Write<HardState>]) -> Result<(), StoreError> {
        self.disk.as_mut().map_or(Ok(()), |disk| disk.write(batch))?;
        self.memory.write(batch)
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        self.disk.as_mut().map_or(Ok(()), Store::idle)
    }

    fn disk(&self) -> Disk {
        self.disk.as_ref().map_or_else(|| self.memory.disk(), Store::disk)
    }
}
