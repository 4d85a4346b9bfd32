//! A running node.
//!
//! A node consists of an event loop and a writer thread. Killing it drops the loop and all writes that have not
//! started, leaving only the store. Start reading at `event_loop`. `gateway` converts requests from a `handle` into
//! proposals, without I/O.

use std::ops::Deref;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::executor::RecordingExecutor;
use quorumscope_core::protocols::raft::{AllOn, Config, HardState, Raft};
use quorumscope_core::record::Body;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::net::link::{RelayAddress, RelayLink};
use crate::net::peers::Peers;
use crate::os::clock::Clock;
use crate::storage::store::{Store, StoreError};
use crate::storage::writer::{WriteProgress, Writer};

mod commits;
pub(crate) mod disk_pressure;
mod error;
mod event_loop;
pub(crate) mod gateway;
pub(crate) mod handle;
pub(crate) mod hooks;
pub(crate) mod keys;
mod monitor;
pub(crate) mod observed;
pub(crate) mod packet;
pub(crate) mod propose;
pub(crate) mod protocols;
pub(crate) mod reclaim;
mod relay;
pub(crate) mod replica;
mod reports;
mod requests;
pub(crate) mod settings;
pub(crate) mod signatures;
pub(crate) mod tabs;
pub(crate) mod tracker;

pub use error::{DaemonError, StartError};
use event_loop::{EventLoop, Inboxes};
use handle::{Control, Handle};
use hooks::{Hooks, NoHooks};
use monitor::{Monitor, Tracing};
use protocols::NativeProtocol;
use requests::STATE_QUOTA_BYTES;
use signatures::Keys;

/// Capacity of the event loop's request queue. Callers wait while it is full.
const CONTROL_QUEUE: usize = 4_096;

/// Settings for starting a node.
#[derive(Clone, Debug)]
pub struct NodeSettings<C = Config<AllOn>> {
    /// This node's ID.
    pub node: NodeId,
    /// The cluster ID. A store that belongs to another cluster is rejected.
    pub cluster: u64,
    /// The protocol configuration, identical on all nodes. Its voters should be those that the store was formatted
    /// with. If they differ, the store takes precedence and [`Hooks::on_settings_differ`] is called.
    pub config: C,
    /// The relay that receives the node's records. It also carries messages, unless the node has
    /// direct peer connections.
    pub relay: Option<RelayAddress>,
    /// The seed of the node's random number generator. Must differ between nodes and between restarts.
    pub seed: u64,
    /// The node's monotonic and wall clocks.
    pub clock: Clock,
}

/// Additional components and settings supplied by a daemon.
pub(crate) struct Extras {
    pub(crate) hooks: Box<dyn Hooks>,
    pub(crate) peers: Option<(Peers, mpsc::Receiver<(NodeId, Bytes)>)>,
    /// Only set for Byzantine protocols.
    pub(crate) keys: Option<(Keys, replica::Replica)>,
    pub(crate) tracing: Option<Tracing>,
    /// Only set if the node accepts browser tabs as peers.
    pub(crate) tabs: Option<tabs::Tabs>,
    /// The initial voters according to the settings.
    pub(crate) voters: Vec<NodeId>,
    /// The maximum election timeout.
    pub(crate) election_timeout: Duration,
    /// The log size in bytes above which the event loop requests a snapshot.
    pub(crate) log_limit: Option<u64>,
}

/// A running node. Dereferences to its [`Handle`]. Dropping it kills the node.
#[derive(Debug)]
pub struct Node {
    handle: Handle,
    task: JoinHandle<()>,
    written: watch::Receiver<WriteProgress>,
    fatal: watch::Receiver<Option<String>>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Deref for Node {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl Node {
    /// Starts a Raft node from its store. Use [`Daemon`](crate::Daemon) to start any protocol from a configuration.
    ///
    /// # Errors
    /// Fails if the settings are invalid, or if the store is unreadable or belongs to another node.
    pub fn start(settings: NodeSettings, store: impl Store<HardState>) -> Result<Self, StartError> {
        Self::start_with(settings, store, NoHooks)
    }

    /// Starts a Raft node with hooks.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub fn start_with(
        settings: NodeSettings,
        store: impl Store<HardState>,
        hooks: impl Hooks,
    ) -> Result<Self, StartError> {
        Self::start_with_tabs(settings, store, hooks, None)
    }

    pub(crate) fn start_with_tabs(
        settings: NodeSettings,
        mut store: impl Store<HardState>,
        hooks: impl Hooks,
        tabs: Option<tabs::Tabs>,
    ) -> Result<Self, StartError> {
        settings.config.validate()?;
        let image = store.open()?;
        let election_timeout = Duration::from_micros(settings.config.election_timeout.1.0);
        let voters = settings.config.voters.clone();
        let extras = Extras {
            hooks: Box::new(hooks),
            peers: None,
            keys: None,
            tracing: None,
            tabs,
            voters,
            election_timeout,
            log_limit: None,
        };
        Self::launch::<Raft>(settings, store, &image, extras)
    }

    /// Starts a node from `image`, the result of opening `store`.
    pub(crate) fn launch<P: NativeProtocol>(
        settings: NodeSettings<P::Config>,
        store: impl Store<P::Hard>,
        image: &DiskImage<P::Hard>,
        extras: Extras,
    ) -> Result<Self, StartError> {
        let NodeSettings { node, cluster, config, relay, seed, clock } = settings;
        let Extras { mut hooks, peers, keys, tracing, tabs, voters, election_timeout, log_limit } = extras;
        image.belongs_to(cluster, node).map_err(StoreError::from)?;
        let (keys, replica) = keys.unzip();
        let (signer, verifier) = keys.map(|keys| ((cluster, keys.own), keys.members as _)).unzip();
        let mut executor = RecordingExecutor::<P, _>::start(
            &config,
            node,
            image,
            seed,
            clock,
            verifier,
            relay.is_some() && peers.is_none(),
        );
        if let Some(reason) = voters_mismatch(image, &voters) {
            tracing::warn!("{reason}");
            hooks.on_settings_differ(&reason);
            executor.record(Body::ConditionChanged { text: reason });
        }
        let disk = store.disk();
        let (writer, written) = Writer::start(store).map_err(|error| StartError::Thread(error.kind()))?;
        let (peers, packets) = peers.unzip();
        let (control, controls) = mpsc::channel(CONTROL_QUEUE);
        let (made, snapshots) = mpsc::unbounded_channel();
        let event_loop = EventLoop {
            node,
            clock,
            gateway: gateway::Gateway::new(node, seed),
            monitor: Monitor::new(hooks, clock, tracing, seed),
            applied: watch::Sender::new(executor.applied()),
            fatal: watch::Sender::new(None),
            executor,
            signer,
            replica,
            relay: relay.map(|address| RelayLink::spawn(address, seed)),
            peers,
            tabs,
            writer,
            disk,
            pressure: disk_pressure::DiskPressure::new(node),
            snapshot_results: made,
            election_timeout,
            log_limit,
            work: event_loop::LoopState::new(image.incarnation, image.last_index()),
        };
        let handle = Handle { control, applied: event_loop.applied.subscribe() };
        let broken = event_loop.fatal.subscribe();
        let task = tokio::spawn(event_loop.run(Inboxes { controls, packets, written: written.clone(), snapshots }));
        Ok(Self { handle, task, written, fatal: broken })
    }

    /// Kills the node. A write in progress still completes. On return, the event loop and the writer have exited and
    /// the store is released.
    pub async fn kill(mut self) {
        self.task.abort();
        self.ended().await;
    }

    /// Shuts the node down gracefully. A leader first transfers leadership, waiting at most the maximum election
    /// timeout. On return, all writes are durable.
    pub async fn stop(mut self) {
        // The event loop may have exited already.
        let _ = self.handle.control.send(Control::Stop).await;
        self.ended().await;
    }

    async fn ended(&mut self) {
        let _ = (&mut self.task).await;
        while self.written.changed().await.is_ok() {}
    }

    /// Waits for an invariant violation or a storage failure and returns its description. The node
    /// rejects requests from then on.
    pub async fn failure(&self) -> String {
        let mut broken = self.fatal.clone();
        let fact = broken.wait_for(Option::is_some).await.ok().and_then(|fact| fact.clone());
        fact.unwrap_or_else(|| "the event loop ended".into())
    }
}

/// Returns a warning if the configured voters differ from those that the store was formatted with.
fn voters_mismatch<H>(image: &DiskImage<H>, named: &[NodeId]) -> Option<String> {
    let first = image.initial_members().filter(|first| first.voters != named)?;
    let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    Some(format!(
        "the settings list the voters {}, but the store was created with {}: using the stored voters; to change the \
         membership, send a request to the leader",
        list(named),
        list(&first.voters)
    ))
}

#[cfg(test)]
mod tests;
