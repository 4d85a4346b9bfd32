//! Formats, opens and starts a node with one consensus group.

use std::net::TcpListener;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::record::SymptomFileHeader;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::snapshot::{LogBase, Snapshot};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Incarnation, LogIndex, NodeId};
use quorumscope_core::wire::ClusterInfo;
use tokio::sync::watch;

use super::byzantine::ByzantineState;
use super::exports::OnDiskOptions;
use super::hooks::{Hooks, NoHooks};
use super::machine_thread::MachineThread;
use super::protocols::NativeProtocol;
use super::relay::Reporting;
use super::replica::ReplicaSettings;
use super::signatures::Keys;
use super::symptoms::Symptoms;
use super::tabs::TabRoom;
use super::verification::Verification;
use super::{Machine, NodeError, Replicas, RunningNode, StartError, Tracing, own_loss, repair, settings};
use crate::net::link::RelayAddress;
use crate::net::peers::{Inbox, LocalStore, Peers};
use crate::os::clock::Clock;
use crate::os::entropy::random_seed;
use crate::setup::config::{InitialRole, ProtocolKind, ReplicaConfig};
use crate::storage::disk::{Disk, DiskStore, OpenedStore, StorableState};
use crate::storage::loss::LossMark;
use crate::storage::store::{Store, StoreError};

/// Settings for starting a node.
#[derive(Clone, Debug)]
pub struct NodeSettings<C = raft::Config<AllOn>> {
    /// This node's ID.
    pub node: NodeId,
    /// The cluster ID. A store that belongs to another cluster is rejected.
    pub cluster: u64,
    /// The protocol configuration, identical on all nodes. Its voters should be those that the store was formatted
    /// with. If they differ, the store takes precedence and [`Hooks::on_settings_differ`] is called.
    pub config: C,
    /// The relay that receives the node's records. It also carries messages, unless the node has direct peer
    /// connections.
    pub relay: Option<RelayAddress>,
    /// The seed of the node's random number generator. Must differ between nodes and between restarts.
    pub seed: u64,
    /// The node's monotonic and wall clocks.
    pub clock: Clock,
}

/// The parts of a replica that depend on the program, not on the configuration.
pub struct Options {
    /// The state before the first entry.
    pub machine: Machine,
    /// If set, the state machine runs on this thread, and `machine` is its summary.
    pub thread: Option<MachineThread>,
    /// Only set for an application, whose replicas confirm each other's state.
    pub verification: Option<watch::Sender<Verification>>,
    /// Only set if the state is on disk.
    pub on_disk: Option<OnDiskOptions>,
    /// Callbacks for the replica's events.
    pub hooks: Box<dyn Hooks>,
    /// Whether a Raft or Paxos follower forwards commands to the leader. Otherwise it rejects them.
    pub forwards_to_leader: bool,
    /// The destination of tracing spans.
    pub tracing: Option<Tracing>,
    /// Only set if the node accepts browser tabs as peers.
    pub tabs: Option<Box<dyn TabRoom>>,
}

impl Options {
    /// Runs `machine` without hooks, forwarding, spans or tabs.
    #[must_use]
    pub fn new(machine: Machine) -> Self {
        Self {
            machine,
            thread: None,
            on_disk: None,
            verification: None,
            hooks: Box::new(NoHooks),
            forwards_to_leader: false,
            tracing: None,
            tabs: None,
        }
    }
}

/// A node whose store is open and locked, and that has not started yet.
pub struct OpenedNode {
    /// The number of times that the store has been opened.
    pub incarnation: Incarnation,
    /// The argument for [`Peers::start`].
    pub store: LocalStore,
    /// The index of the last entry in the store.
    pub last_index: LogIndex,
    /// The store's snapshot.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The store's disk.
    pub disk: Disk,
    start: Box<Starter>,
}

type Starter = dyn FnOnce((Peers, Inbox), Options) -> Result<RunningNode, NodeError> + Send;

impl OpenedNode {
    /// Starts the node on the transport that [`Peers::start`] returned for `store`.
    pub fn start(self, transport: (Peers, Inbox), options: Options) -> Result<RunningNode, NodeError> {
        (self.start)(transport, options)
    }
}

/// Opens a formatted data directory. If the Raft log is corrupt or has lost entries, waits until it has been repaired from a peer.
///
/// The future is boxed so that the five event loops are compiled in this crate, not in each caller.
pub fn open(config: &ReplicaConfig) -> BoxFuture<'_, Result<OpenedNode, NodeError>> {
    open_on(None, config)
}

/// Like [`open`]. During a repair, peers connect to `listener` instead of `listen_peer`.
pub(crate) fn open_on<'a>(
    listener: Option<&'a TcpListener>,
    config: &'a ReplicaConfig,
) -> BoxFuture<'a, Result<OpenedNode, NodeError>> {
    Box::pin(async move {
        let mark = own_loss::pending_repair(config)?;
        match config.cluster.protocol {
            ProtocolKind::Raft => {
                let raft = settings::raft(config)?;
                let (store, image) = open_raft_store(listener, config, mark.as_ref()).await?;
                new_opened_node::<Raft>(config, raft, None, (store, image), mark)
            }
            ProtocolKind::Paxos => {
                let paxos = settings::paxos(config)?;
                let (store, image) = open_store_in_background(config).await?;
                new_opened_node::<paxos::Paxos<AllOn>>(config, paxos, None, (store, image), None)
            }
            ProtocolKind::Pbft => {
                let (pbft, keys) = settings::pbft(config)?;
                let (store, image) = open_store_in_background(config).await?;
                new_opened_node::<Epochs<pbft::Pbft<AllOn>>>(config, pbft, Some(keys), (store, image), None)
            }
            ProtocolKind::HotStuff => {
                let (hotstuff, keys) = settings::hotstuff(config)?;
                let (store, image) = open_store_in_background(config).await?;
                new_opened_node::<Epochs<hotstuff::HotStuff<AllOn>>>(config, hotstuff, Some(keys), (store, image), None)
            }
            ProtocolKind::Hybrid => {
                let (hybrid, keys) = settings::hybrid(config)?;
                let (store, image) = open_store_in_background(config).await?;
                new_opened_node::<Epochs<hybrid::Hybrid<AllOn>>>(config, hybrid, Some(keys), (store, image), None)
            }
        }
    })
}

/// Opens a Raft node's store, after any repair that it needs.
async fn open_raft_store(
    listener: Option<&TcpListener>,
    config: &ReplicaConfig,
    mark: Option<&LossMark>,
) -> Result<OpenedStore, NodeError> {
    let disk = settings::disk(config);
    let opened = match open_store_in_background(config).await {
        Err(StoreError::Damaged(damage)) if !damage.has_peers => {
            Err(StoreError::Unusable(format!("{}, and the node has no peer", damage.detail)))
        }
        Err(StoreError::Damaged(damage)) => {
            let install = |image| DiskStore::repair(&disk, image);
            repair::from_peer(config, listener, &damage.detail, repair::ImageSource::default(), install).await?;
            open_store_in_background(config).await
        }
        opened => opened,
    }?;

    let Some(mark) = mark else { return Ok(opened) };
    let Some(acknowledged) = mark.acknowledged_in(None) else { return Ok(opened) };
    drop(opened);
    let install = |image| DiskStore::refill(&disk, acknowledged, image);
    repair::from_peer(config, listener, &mark.to_string(), repair::ImageSource::default(), install).await?;
    Ok(open_store_in_background(config).await?)
}

/// `repaired_loss` is the mark for which the store has just been repaired.
fn new_opened_node<P: NativeProtocol>(
    config: &ReplicaConfig,
    protocol: P::Config,
    keys: Option<Keys>,
    (store, image): (DiskStore<P::Hard>, DiskImage<P::Hard>),
    repaired_loss: Option<LossMark>,
) -> Result<OpenedNode, NodeError>
where
    P::Hard: StorableState,
{
    let incarnation = image.incarnation;
    let local_store = own_loss::finish_opening(config, store.id(), incarnation, repaired_loss)?;
    let last_index = image.last_index();
    let snapshot = image.snapshot.clone();
    let disk = store.disk();
    let config = config.clone();

    let start = move |(peers, packets), options| {
        let node = config.node.id;
        let cluster = config.cluster.id;
        let clock = Clock::since_epoch(0);
        let relay = settings::relay(&config)?;
        let reporting = relay
            .as_ref()
            .map(|_| Reporting { description: settings::describe(&config), is_redacted: config.is_application() });
        let seed = random_seed()?;
        let byzantine = keys.map(|keys| {
            let state = ByzantineState::new(&config, Arc::clone(&keys.members));
            (Some(state), keys)
        });
        let ClusterInfo { name, protocol: protocol_name, voters, .. } = settings::describe(&config);
        let quorumscope_symptoms = SymptomFileHeader::VERSION;
        let header = SymptomFileHeader { quorumscope_symptoms, cluster, name, protocol: protocol_name, node, voters };
        let symptoms = Symptoms::start(&config.node.data, header).map_err(|error| StartError::Thread(error.kind()))?;
        let settings = ReplicaSettings {
            node: NodeSettings { node, cluster, config: protocol, relay, seed, clock },
            group: None,
            leader_zones: None,
            voters: config.cluster.with_role(InitialRole::Voter),
            election_timeout: settings::max_election_timeout(&config),
            log_limit: settings::log_limit(&config),
            byzantine,
            reporting,
            symptoms: Some(symptoms),
        };

        let mut replicas = Replicas::<P>::new(node, clock, Some((peers, packets)));
        // Boxing lets daemons and hosted nodes share one copy of the writer's code.
        let store: Box<dyn Store<P::Hard>> = Box::new(store);
        replicas.add(settings, (store, &image), options)?;
        Ok(replicas.spawn(None))
    };
    Ok(OpenedNode { incarnation, store: local_store, last_index, snapshot, disk, start: Box::new(start) })
}

/// Starts a Raft node without direct peer connections. Its relay, if it has one, carries its messages.
pub fn start_relayed(
    settings: NodeSettings,
    mut store: Box<dyn Store<raft::HardState>>,
    options: Options,
) -> Result<RunningNode, StartError> {
    settings.config.validate()?;
    let image = store.open()?;
    let mut replicas = Replicas::<Raft>::new(settings.node, settings.clock, None);
    replicas.add(ReplicaSettings::raft(settings, None), (store, &image), options)?;
    Ok(replicas.spawn(None))
}

/// Opens the store in a node's data directory.
pub fn open_store<H: StorableState>(config: &ReplicaConfig) -> Result<(DiskStore<H>, DiskImage<H>), StoreError> {
    let mut store = DiskStore::new(settings::disk(config));
    let image = store.open()?;
    Ok((store, image))
}

/// Like [`open_store`], on a blocking thread, because it reads the whole log and snapshot.
async fn open_store_in_background<H: StorableState>(
    config: &ReplicaConfig,
) -> Result<(DiskStore<H>, DiskImage<H>), StoreError> {
    let config = config.clone();
    let opening = tokio::task::spawn_blocking(move || open_store(&config));
    opening.await.map_err(|error| StoreError::Io(format!("opening the data directory: {error}")))?
}

/// Formats the data directory of a new node. Only Raft and Paxos can start from a `snapshot` this way.
pub(super) fn format(config: &ReplicaConfig, snapshot: Option<Snapshot>) -> Result<(), NodeError> {
    match config.cluster.protocol {
        ProtocolKind::Raft => format_as::<raft::HardState>(config, snapshot),
        ProtocolKind::Paxos => format_as::<paxos::HardState>(config, snapshot),
        ProtocolKind::Pbft => format_as::<pbft::HardState>(config, snapshot),
        ProtocolKind::HotStuff => format_as::<hotstuff::HardState>(config, snapshot),
        ProtocolKind::Hybrid => format_as::<hybrid::HardState>(config, snapshot),
    }
}

fn format_as<H: StorableState>(config: &ReplicaConfig, snapshot: Option<Snapshot>) -> Result<(), NodeError> {
    let image = DiskImage::<H> {
        base: snapshot.as_ref().map_or(LogBase::NONE, |snapshot| snapshot.meta.base()),
        snapshot: snapshot.map(Arc::new),
        ..DiskImage::formatted(config.cluster.id, config.node.id, settings::initial_members(config))
    };
    Ok(DiskStore::init(&settings::disk(config), &image)?)
}
