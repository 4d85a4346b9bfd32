//! Runs a node as a server, with disk storage, direct peer connections and the REST API.
//!
//! `offline` formats, restores and retires data directories.

mod offline;

use std::net::SocketAddr;
use std::sync::Arc;

use quorumscope_core::wire::ClusterInfo;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::handle::Handle;
use quorumscope_node::runtime::hooks::{Hooks, NoHooks};
use quorumscope_node::runtime::observed::TraceSpan;
use quorumscope_node::runtime::{self, NodeError, Options, StopReason, Tracing};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::kind::ClusterKind;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::kv::{self, Node};
use crate::{api, tabs};

pub use offline::{RetiredState, check_backup, check_needs_no_backup};

/// Capacity of the queue of spans awaiting export.
const SPAN_QUEUE_CAPACITY: usize = 4_096;

/// The number of connections that may wait to be accepted.
const LISTEN_BACKLOG: u32 = 4_096;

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
    /// Starts a node from a formatted data directory. If the Raft log is corrupt or has lost entries, waits until it
    /// has been repaired from a peer.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the data directory is unusable, or a listen address cannot be bound.
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        Self::start_with(config, NoHooks).await
    }

    /// Like `start`, but calls `hooks` on node events.
    ///
    /// # Errors
    /// Same as [`Self::start`].
    pub async fn start_with(config: NodeConfig, hooks: impl Hooks) -> Result<Self, NodeError> {
        check_kind(&config)?;
        let opened = runtime::open(&config.replica()).await?;
        let (listener, api) = listen(&config)?;
        let (peers, packets) = Peers::start(&config.replica(), opened.store.clone()).await?;
        let (tracing, spans) = span_queue(&config);
        let tabs = tabs::connect_if_configured(&config)?;

        tracing::info!(
            node = %config.node.id,
            cluster = format!("{:016x}", config.cluster.id),
            protocol = config.cluster.protocol.name(),
            incarnation = opened.incarnation.0,
            last_index = opened.last_index.0,
            %api,
            "started"
        );

        let disk = opened.disk.clone();
        let options =
            Options { hooks: Box::new(hooks), tracing, tabs, ..kv::options_for(config.node.id, &config.cluster) };
        let node = Node::from_running(opened.start((peers.clone(), packets), options)?);

        let context = api::Context { config: Arc::new(config), node: (*node).clone(), peers, disk };
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { api::serve(listener, context, Some(spans)).await.to_string() });
        Ok(Self { node, api, tasks })
    }

    /// Returns the cluster description for a relay that observes this cluster. Its time origin is set to now.
    #[must_use]
    pub fn describe(config: &NodeConfig) -> ClusterInfo {
        runtime::settings::describe(&config.replica())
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

    /// Waits until the node or its API fails and returns the reason. The process should then exit, unless the node
    /// [needs a repair](Self::needs_repair).
    pub async fn failure(&mut self) -> String {
        wait_for_failure(&self.node, &mut self.tasks).await
    }

    /// Whether the node has failed because it lost entries. Stopping it and starting it again repairs its log.
    #[must_use]
    pub fn needs_repair(&self) -> bool {
        matches!(self.node.stop_reason(), Some(StopReason::NeedsRepair(_)))
    }

    /// Shuts down gracefully: transfers leadership, completes pending writes, and releases the data directory and
    /// ports.
    pub async fn stop(mut self) {
        self.node.stop().await;
        self.tasks.shutdown().await;
    }
}

/// Rejects the configuration of a node that is not a key-value node.
fn check_kind(config: &NodeConfig) -> Result<(), NodeError> {
    match config.cluster.kind() {
        ClusterKind::KeyValue(_) => Ok(()),
        kind => Err(NodeError::Input(format!("this node belongs to {kind}; use a `GroupDaemon`"))),
    }
}

/// Waits until a node or the task that serves its API fails, and returns the reason.
pub async fn wait_for_failure(node: &Handle, api: &mut JoinSet<String>) -> String {
    tokio::select! {
        reason = node.failure_message() => reason,
        Some(result) = api.join_next() => result.unwrap_or_else(|error| error.to_string()),
    }
}

/// Creates the queue from the replicas to the span exporter. Replicas create no spans unless there is a collector.
pub fn span_queue(config: &NodeConfig) -> (Option<Tracing>, mpsc::Receiver<TraceSpan>) {
    let (sender, receiver) = mpsc::channel(SPAN_QUEUE_CAPACITY);
    let one_in = config.server.telemetry.sample_one_in.unwrap_or(SAMPLE_ONE_IN).max(1);
    let tracing = if config.server.telemetry.otlp_endpoint.is_some() { Some((sender, one_in)) } else { None };
    (tracing, receiver)
}

/// Binds the API address. The default backlog is too small for a thousand clients connecting at once.
pub fn listen(config: &NodeConfig) -> Result<(TcpListener, SocketAddr), NodeError> {
    let address = config.server.listen_api;
    let bind = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let listener = socket.listen(LISTEN_BACKLOG)?;
        listener.local_addr().map(|bound_address| (listener, bound_address))
    };
    let remedy = "choose another `listen_api`, or stop the process that uses it";
    bind().map_err(|error| NodeError::System(format!("cannot listen on {address}: {error}; {remedy}")))
}
