//! Runs a node as a server, with disk storage, direct peer connections and the REST API.
//!
//! `offline` formats, restores and retires data directories, using `bootstrap` for Byzantine protocols. `repair`
//! repairs a corrupt log before the node starts.

mod bootstrap;
mod offline;
mod repair;

use std::net::SocketAddr;
use std::sync::Arc;

use quorumscope_core::protocols::raft::{AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::wire::{ClusterInfo, StoreKind};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::net::peers::Peers;
use crate::node::hooks::{Hooks, NoHooks};
use crate::node::protocols::NativeProtocol;
use crate::node::replica::Replica;
use crate::node::signatures::Keys;
use crate::node::{DaemonError, Extras, Node, NodeSettings, settings};
use crate::os::clock::{Clock, unix_now_us};
use crate::os::entropy::random_seed;
use crate::server::api;
use crate::setup::config::{NodeConfig, ProtocolKind, Role};
use crate::storage::disk::DiskStore;
use crate::storage::store::{Store as _, StoreError};

pub use offline::RetiredState;

/// Capacity of the queue of spans awaiting export.
const SPAN_QUEUE: usize = 4_096;

/// Default trace sampling rate: one in this many commands.
const SAMPLE_ONE_IN: u64 = 1_000;

/// A running node with its REST API. Dropping it kills the node.
#[derive(Debug)]
pub struct Daemon {
    node: Node,
    api: SocketAddr,
    /// The API task. It returns the reason why it ended.
    tasks: JoinSet<String>,
}

impl Daemon {
    /// Starts a node from a formatted data directory. If the Raft log is corrupt, waits until it has been repaired from
    /// a peer.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the data directory is unusable, or a listen address cannot be bound.
    pub async fn start(config: NodeConfig) -> Result<Self, DaemonError> {
        Self::start_with(config, NoHooks).await
    }

    /// Like `start`, but calls `hooks` on node events.
    ///
    /// # Errors
    /// Same as [`Self::start`].
    pub async fn start_with(config: NodeConfig, hooks: impl Hooks) -> Result<Self, DaemonError> {
        if config.cluster.shards.is_some() {
            return Err(DaemonError::input("this node belongs to a sharded cluster; start it as a `GroupDaemon`"));
        }
        if config.cluster.agents.is_some() {
            return Err(DaemonError::input("this node belongs to a federation; start it as a `GroupDaemon`"));
        }
        let (config, hooks) = (Arc::new(config), Box::new(hooks));
        match config.cluster.protocol {
            ProtocolKind::Raft => {
                let settings = settings::raft(&config)?;
                let opened = match open(&config) {
                    Err(StoreError::Damaged(damage)) => {
                        repair::from_peer(&config, &damage).await?;
                        open(&config)
                    }
                    opened => opened,
                };
                Self::run::<Raft>(settings, opened?, None, config, hooks).await
            }
            ProtocolKind::Paxos => {
                Self::run::<paxos::Paxos<AllOn>>(settings::paxos(&config)?, open(&config)?, None, config, hooks).await
            }
            ProtocolKind::Pbft => {
                let (settings, keys) = settings::pbft(&config)?;
                Self::run::<Epochs<pbft::Pbft<AllOn>>>(settings, open(&config)?, Some(keys), config, hooks).await
            }
            ProtocolKind::HotStuff => {
                let (settings, keys) = settings::hotstuff(&config)?;
                Self::run::<Epochs<hotstuff::HotStuff<AllOn>>>(settings, open(&config)?, Some(keys), config, hooks)
                    .await
            }
            ProtocolKind::Hybrid => {
                let (settings, keys) = settings::hybrid(&config)?;
                Self::run::<Epochs<hybrid::Hybrid<AllOn>>>(settings, open(&config)?, Some(keys), config, hooks).await
            }
        }
    }

    async fn run<P: NativeProtocol>(
        protocol: P::Config,
        (store, image): (DiskStore<P::Hard>, DiskImage<P::Hard>),
        keys: Option<Keys>,
        config: Arc<NodeConfig>,
        hooks: Box<dyn Hooks>,
    ) -> Result<Self, DaemonError> {
        let (listener, api) = settings::listen(&config)?;
        let (peers, packets) = Peers::start(&config, image.incarnation).await?;
        let (spans, exported) = mpsc::channel(SPAN_QUEUE);
        let one_in = config.telemetry.sample_one_in.unwrap_or(SAMPLE_ONE_IN).max(1);
        let extras = Extras {
            hooks,
            peers: Some((peers.clone(), packets)),
            keys: keys.map(|keys| {
                let replica = Replica::new(&config, Arc::clone(&keys.members));
                (keys, replica)
            }),
            tracing: config.telemetry.otlp_endpoint.is_some().then_some((spans, one_in)),
            tabs: settings::tabs(&config)?,
            voters: config.cluster.with_role(Role::Voter),
            election_timeout: settings::max_election_timeout(&config),
            log_limit: settings::log_limit(&config),
        };
        let (node, cluster, disk) = (config.node.id, config.cluster.id, store.disk());
        let (relay, seed, clock) = (settings::relay(&config)?, random_seed()?, Clock::since_epoch(0));
        tracing::info!(
            %node,
            cluster = format!("{cluster:016x}"),
            protocol = config.cluster.protocol.name(),
            incarnation = image.incarnation.0,
            last_index = image.last_index().0,
            %api,
            "started"
        );
        let settings = NodeSettings { node, cluster, config: protocol, relay, seed, clock };
        let node = Node::launch::<P>(settings, store, &image, extras)?;
        let context = api::Context { config, node: (*node).clone(), peers, disk };
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { api::serve(listener, context, Some(exported)).await.to_string() });
        Ok(Self { node, api, tasks })
    }

    /// Returns the cluster description for a relay that observes this cluster. Its time origin is set to now.
    #[must_use]
    pub fn describe(NodeConfig { cluster, .. }: &NodeConfig) -> ClusterInfo {
        let mut nodes: Vec<_> = cluster.members.iter().map(|member| member.id).collect();
        nodes.sort_unstable();
        ClusterInfo {
            id: cluster.id,
            name: cluster.name.clone(),
            protocol: cluster.protocol.name().into(),
            nodes,
            voters: cluster.with_role(Role::Voter),
            clients: Vec::new(),
            epoch_unix_us: unix_now_us(),
            abilities: Vec::new(),
            store: StoreKind::Disk,
        }
    }

    /// Returns the node, for in-process requests.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the address that the REST API listens on.
    #[must_use]
    pub fn api(&self) -> SocketAddr {
        self.api
    }

    /// Waits until the node or its API fails and returns the reason. The process should then exit.
    pub async fn failure(&mut self) -> String {
        tokio::select! {
            fact = self.node.failure() => fact,
            Some(ended) = self.tasks.join_next() => ended.unwrap_or_else(|error| error.to_string()),
        }
    }

    /// Shuts down gracefully: transfers leadership, completes pending writes, and releases the data directory and
    /// ports.
    pub async fn stop(mut self) {
        self.node.stop().await;
        self.tasks.shutdown().await;
    }
}

fn open<H: crate::storage::disk::StorableState>(
    config: &NodeConfig,
) -> Result<(DiskStore<H>, DiskImage<H>), StoreError> {
    let mut store = DiskStore::new(settings::disk(config));
    let image = store.open()?;
    Ok((store, image))
}
