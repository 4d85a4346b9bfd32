//! Starts the nodes of a cluster that runs in one process, under any protocol.
//!
//! A relay carries their messages. Each store is held in memory, so that the page can show the persistent state of a
//! crashed node. With a data directory, every write goes to disk first, and the cluster survives a process restart.
//!
//! The interface is not generic, so that the five event loops are compiled in this crate only.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::crypto::{Identity, Signer};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::record::{AnyHard, NodeState, NodeStatus};
use quorumscope_core::replica::Signers;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{NodeId, TimeDelta, WriteId};

use super::protocols::NativeProtocol;
use super::replica::ReplicaSettings;
use super::signatures::Keys;
use super::{NodeError, NodeSettings, Options, Replicas, RunningNode};
use crate::setup::config::ProtocolKind;
use crate::storage::disk::{Disk, DiskFaults, DiskSettings, DiskStore, StorableState};
use crate::storage::store::{MemoryStore, Store, StoreError};

/// An injected write delay of at least this length hangs the disk.
const HANG_THRESHOLD: Duration = Duration::from_secs(3_600);

/// A protocol with its cluster-wide settings.
#[derive(Clone, Debug)]
pub enum ProtocolConfig {
    Raft(raft::Config<AllOn>),
    Paxos(paxos::Settings),
    Pbft(pbft::Settings),
    HotStuff(hotstuff::Settings),
    Hybrid(hybrid::Settings),
}

impl ProtocolConfig {
    /// How long a node waits for a silent leader at first.
    fn leader_timeout(&self) -> TimeDelta {
        match self {
            Self::Raft(config) => config.election_timeout.1,
            Self::Paxos(settings) => settings.election_timeout.1,
            Self::Pbft(settings) => settings.request_timeout.0,
            Self::HotStuff(settings) => settings.view_timeout,
            Self::Hybrid(settings) => settings.bft.request_timeout.0,
        }
    }
}

/// A hosted node's storage, which persists across its restarts.
pub struct HostedStore {
    memory: Box<dyn AnyMemoryStore>,
    dir: Option<DiskSettings>,
    /// The cluster's initial voters.
    voters: Vec<NodeId>,
    /// The running node's disk.
    disk: Disk,
    /// The latency injected into each write.
    write_delay: Duration,
}

impl HostedStore {
    /// Creates the store of `node` in a new cluster. If `dir` is set, its contents take precedence at each start.
    #[must_use]
    pub fn new(
        protocol: ProtocolKind,
        cluster: u64,
        node: NodeId,
        voters: &[NodeId],
        dir: Option<DiskSettings>,
    ) -> Self {
        let new_memory_store = match protocol {
            ProtocolKind::Raft => formatted_store::<raft::HardState>,
            ProtocolKind::Paxos => formatted_store::<paxos::HardState>,
            ProtocolKind::Pbft => formatted_store::<pbft::HardState>,
            ProtocolKind::HotStuff => formatted_store::<hotstuff::HardState>,
            ProtocolKind::Hybrid => formatted_store::<hybrid::HardState>,
        };
        let memory = new_memory_store(cluster, node, Membership::from_voters(voters.to_vec()));
        Self { memory, dir, voters: voters.to_vec(), disk: Disk::default(), write_delay: Duration::ZERO }
    }

    /// Formats the data directory, if there is one. Fails if it already contains a store.
    pub fn format(&self) -> Result<(), StoreError> {
        match &self.dir {
            Some(dir) => self.memory.copy_to(dir),
            None => Ok(()),
        }
    }

    /// The persistent state, as the record of a node that is down.
    #[must_use]
    pub fn state(&self) -> NodeState {
        self.memory.state()
    }

    /// The last write that the store has completed.
    #[must_use]
    pub fn last_write_id(&self) -> Option<WriteId> {
        self.memory.last_write()
    }

    /// Injects a delay into each write; the setting survives node restarts. A delay of an hour or more hangs the disk.
    pub fn set_delay(&mut self, delay: Duration) {
        self.write_delay = delay;
        let hangs = delay >= HANG_THRESHOLD;
        let delay = if hangs { Duration::ZERO } else { delay };
        self.disk.set_faults(DiskFaults { delay, hangs, full: false });
    }

    /// Clears injected disk faults, so that a blocked write completes and the node can shut down.
    pub fn clear_faults(&self) {
        self.disk.set_faults(DiskFaults::default());
    }

    /// Starts a node on this store. Only Byzantine protocols use `keys`. Unlike a daemon, the node signs every reply.
    ///
    /// Fails if the settings are invalid or name another protocol than the store's, or if the store is unusable.
    pub fn start(
        &mut self,
        settings: NodeSettings<ProtocolConfig>,
        keys: Keys,
        options: Options,
    ) -> Result<RunningNode, NodeError> {
        let signers = Arc::new(SingleSigner(Arc::clone(&keys.signer)));
        let voters = self.voters.clone();
        match settings.config.clone() {
            ProtocolConfig::Raft(config) => {
                config.validate().map_err(NodeError::input)?;
                self.start_as::<Raft>(settings, config, None, options)
            }
            ProtocolConfig::Paxos(paxos) => {
                paxos.validate().map_err(NodeError::input)?;
                let config = paxos::Config { voters, settings: paxos, rules: AllOn };
                self.start_as::<paxos::Paxos<AllOn>>(settings, config, None, options)
            }
            ProtocolConfig::Pbft(pbft) => {
                let config = pbft::Config::new(pbft, AllOn, signers).map_err(NodeError::input)?;
                self.start_as::<Epochs<pbft::Pbft<AllOn>>>(settings, config, Some(keys), options)
            }
            ProtocolConfig::HotStuff(hotstuff) => {
                let defaults = hotstuff::Config::new(settings.cluster, voters, signers, AllOn);
                let config = hotstuff::Config { settings: hotstuff, ..defaults };
                config.validate().map_err(NodeError::input)?;
                self.start_as::<Epochs<hotstuff::HotStuff<AllOn>>>(settings, config, Some(keys), options)
            }
            ProtocolConfig::Hybrid(hybrid) => {
                let config = hybrid::Config::new(hybrid, AllOn, signers).map_err(NodeError::input)?;
                self.start_as::<Epochs<hybrid::Hybrid<AllOn>>>(settings, config, Some(keys), options)
            }
        }
    }

    fn start_as<P: NativeProtocol<Hard: StorableState>>(
        &mut self,
        settings: NodeSettings<ProtocolConfig>,
        config: P::Config,
        keys: Option<Keys>,
        options: Options,
    ) -> Result<RunningNode, NodeError> {
        let NodeSettings { node, cluster, config: protocol, relay, seed, clock } = settings;
        let settings = ReplicaSettings {
            reporting: None,
            symptoms: None,
            node: NodeSettings { node, cluster, config, relay, seed, clock },
            group: None,
            leader_zones: None,
            voters: self.voters.clone(),
            election_timeout: Duration::from_micros(protocol.leader_timeout().0),
            log_limit: None,
            byzantine: keys.map(|keys| (None, keys)),
        };

        let mut store = self.open::<P::Hard>()?;
        let image = store.open()?;
        let mut replicas = Replicas::<P>::new(node, clock, None);
        replicas.add(settings, (store, &image), options)?;
        Ok(replicas.spawn(None))
    }

    /// Opens the store for one run of the node, loading it from disk if there is a data directory.
    fn open<H: StorableState>(&mut self) -> Result<Box<dyn Store<H>>, StoreError> {
        let memory = (self.memory.as_mut() as &mut dyn Any).downcast_mut::<MemoryStore<H>>();
        let memory = memory.ok_or_else(|| StoreError::Foreign("another protocol".into()))?;
        let mut disk = self.dir.clone().map(DiskStore::<H>::new);
        match &mut disk {
            Some(disk) => *memory = MemoryStore::new(disk.open()?),
            None => drop(memory.open()?),
        }
        let opened = OpenStore { memory: memory.clone(), disk };
        self.disk = opened.disk();
        self.set_delay(self.write_delay);
        Ok(Box::new(opened))
    }
}

impl Drop for HostedStore {
    fn drop(&mut self) {
        self.clear_faults();
    }
}

/// A [`MemoryStore`] of any protocol.
trait AnyMemoryStore: Any + Send + Sync {
    fn copy_to(&self, dir: &DiskSettings) -> Result<(), StoreError>;
    fn state(&self) -> NodeState;
    fn last_write(&self) -> Option<WriteId>;
}

fn formatted_store<H: StorableState + Into<AnyHard>>(
    cluster: u64,
    node: NodeId,
    members: Membership,
) -> Box<dyn AnyMemoryStore> {
    Box::new(MemoryStore::<H>::new(DiskImage::formatted(cluster, node, members)))
}

impl<H: StorableState + Into<AnyHard>> AnyMemoryStore for MemoryStore<H> {
    fn copy_to(&self, dir: &DiskSettings) -> Result<(), StoreError> {
        DiskStore::init(dir, &self.image())
    }

    fn state(&self) -> NodeState {
        let image = self.image();
        NodeState {
            incarnation: image.incarnation,
            up: false,
            status: NodeStatus::default(),
            hard: image.hard.into(),
            log: image.log,
            base: image.base,
            snapshot: image.snapshot.map(|snapshot| snapshot.meta.clone()),
            new_disk: image.format.is_none(),
        }
    }

    fn last_write(&self) -> Option<WriteId> {
        self.last_write_id()
    }
}

/// A store opened for one run of a node. The incarnation has already been incremented.
struct OpenStore<H: StorableState> {
    memory: MemoryStore<H>,
    disk: Option<DiskStore<H>>,
}

impl<H: StorableState> Store<H> for OpenStore<H> {
    fn open(&mut self) -> Result<DiskImage<H>, StoreError> {
        Ok(self.memory.image())
    }

    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        if let Some(disk) = &mut self.disk {
            disk.write(batch)?;
        }
        self.memory.write(batch)
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        match &mut self.disk {
            Some(disk) => disk.idle(),
            None => Ok(()),
        }
    }

    fn disk(&self) -> Disk {
        match &self.disk {
            Some(disk) => disk.disk(),
            None => self.memory.disk(),
        }
    }
}

/// The key of one replica, which can sign for no other.
#[derive(Debug)]
struct SingleSigner(Arc<dyn Signer>);

impl Signers for SingleSigner {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        if self.0.identity() == Identity::Node(node) { Some(Arc::clone(&self.0)) } else { None }
    }
}
