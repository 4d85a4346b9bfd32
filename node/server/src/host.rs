//! Runs a cluster's nodes in one process and executes commands on them.
//!
//! The host starts each node on a store that survives the node's restarts, and joins the relay room. It executes
//! commands from controllers and runs the client that submits their proposals.
//!
//! The host's own records (crashes, cut links and client operations) have the origin `NodeId(0)`.
//!
//! Read `commands` next, then `client`, `records` and `stores`. `protocol` has the settings of each protocol.
//! `tabs` lets browser tabs join as nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use quorumscope_core::client::Client;
use quorumscope_core::executor::NodeReport;
use quorumscope_core::protocols::raft::{AllOn, Config, ConfigError};
use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RecordId, TimeDelta};
use quorumscope_core::wire::{ClusterInfo, Frame, Hello, Records, Role, StoreKind};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::kv::{self, Node};
use quorumscope_node::net::link::{LinkEvent, RelayAddress, RelayLink};
use quorumscope_node::os::clock::{Clock, unix_now_us};
use quorumscope_node::os::entropy::{EntropyError, random_secret, random_seed};
use quorumscope_node::runtime::hosted::HostedStore;
use quorumscope_node::runtime::{NodeError, NodeSettings, Options};
use quorumscope_node::setup::config::{NodeConfig, ProtocolKind};

mod client;
mod commands;
mod keys;
mod protocol;
mod records;
mod stores;
mod tabs;

use client::new_client;
use commands::CommandProgress;
use keys::ClusterKeys;
use stores::StoredCluster;
pub use tabs::{Presenter, TabSettings, Tabs, qr_code};

/// ID of the client that submits the controllers' proposals.
pub(crate) const CLIENT: ClientId = ClientId(1);

/// How long to wait for the relay to report that a killed node has disconnected.
const DISCONNECT_TIMEOUT: TimeDelta = TimeDelta::from_secs(2);

/// The number of report requests that may wait for the host.
const REPORT_QUEUE_CAPACITY: usize = 16;

/// Configuration for a `Host`.
#[derive(Clone, Debug)]
pub struct HostSettings {
    /// Display name of the cluster.
    pub name: String,
    /// The consensus protocol.
    pub protocol: ProtocolKind,
    /// The voters and the timeouts, as a Raft configuration. The host starts a node for each voter. Other protocols
    /// derive their settings from it.
    pub config: Config<AllOn>,
    /// The number of spare nodes, numbered after the last voter. An operator can add them to the cluster.
    pub spares: u32,
    /// Directory for the nodes' stores. If `None`, state is kept in memory only.
    pub data: Option<PathBuf>,
    /// The relay's WebSocket URL, of the form `ws://host:port/peer`.
    pub url: String,
    /// Name of the relay room to join.
    pub room: String,
    /// Token with which the nodes join the room.
    pub node_token: String,
    /// Token with which the host joins the room.
    pub host_token: String,
}

/// Error returned when a host fails to start.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The Raft configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A node failed to start.
    #[error("{0} failed to start: {1}")]
    Node(NodeId, NodeError),
    /// The data directory or state file is unusable.
    #[error("{0}: {1}")]
    Data(PathBuf, String),
    /// The operating system's random number generator failed.
    #[error(transparent)]
    Entropy(#[from] EntropyError),
}

/// A running host and its nodes. Dropping it kills all of them.
#[derive(Debug)]
pub struct Host {
    report_requests: mpsc::Sender<(NodeId, oneshot::Sender<Option<NodeReport>>)>,
    task: JoinHandle<()>,
}

impl Drop for Host {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Host {
    /// Starts the nodes and joins the room.
    ///
    /// # Errors
    /// Fails if the settings are invalid, a store is unusable, or the OS provides no randomness.
    pub fn start(settings: HostSettings) -> Result<Self, HostError> {
        Self::spawn(HostLoop::new(settings)?)
    }

    /// Like [`Self::start`], but also lets browser tabs join as nodes.
    ///
    /// # Errors
    /// Same as [`Self::start`].
    pub fn start_with(settings: HostSettings, tabs: Tabs) -> Result<(Self, Presenter), HostError> {
        let mut host_loop = HostLoop::new(settings)?;
        let presenter = host_loop.admit_tabs(tabs, None)?;
        Ok((Self::spawn(host_loop)?, presenter))
    }

    /// Lets browser tabs join an existing cluster of daemons, without starting any nodes. `cluster` describes the
    /// cluster that the relay room observes. Only the relay URL, room name and host token in `settings` are used.
    ///
    /// # Errors
    /// Fails if the host's state file cannot be written or the OS provides no randomness.
    pub fn for_daemons(
        settings: HostSettings,
        tabs: Tabs,
        daemon: &NodeConfig,
        cluster: ClusterInfo,
    ) -> Result<(Self, Presenter), HostError> {
        let config = quorumscope_node::runtime::settings::raft_timing(&daemon.replica());
        let stored = StoredCluster { id: cluster.id, secret: random_secret()?, stores: Vec::new() };
        let mut host_loop = HostLoop::with_cluster(HostSettings { config, ..settings }, cluster, stored)?;
        let keys = daemon.cluster.members.iter().filter_map(|member| Some((member.id, member.key?)));
        let presenter = host_loop.admit_tabs(tabs, Some(keys.collect()))?;
        Ok((Self::spawn(host_loop)?, presenter))
    }

    fn spawn(mut host_loop: HostLoop) -> Result<Self, HostError> {
        for node in host_loop.nodes.keys().copied().collect::<Vec<_>>() {
            host_loop.start_node(node)?;
        }
        let start_count = host_loop.nodes.values().next().map_or(0, |first| first.store.state().incarnation.0);
        host_loop.skip_client_runs(start_count.saturating_sub(1));
        let (report_requests, requests) = mpsc::channel(REPORT_QUEUE_CAPACITY);
        Ok(Self { report_requests, task: tokio::spawn(host_loop.run(requests)) })
    }

    /// Returns a node's report of its current state, or `None` if the node is not running.
    pub async fn report(&self, node: NodeId) -> Option<NodeReport> {
        let (report_sender, response) = oneshot::channel();
        self.report_requests.send((node, report_sender)).await.ok()?;
        response.await.ok().flatten()
    }

    /// Stops the host and its nodes and releases their stores.
    pub async fn stop(mut self) {
        self.report_requests = mpsc::channel(1).0;
        // The task exits once the `report_requests` channel is closed.
        let _ = (&mut self.task).await;
    }
}

/// A node that runs in this process.
struct HostedNode {
    store: HostedStore,
    state: Lifecycle,
}

enum Lifecycle {
    Down,
    /// Killed, but still connected to the relay. The crash is recorded after the disconnect, so that none of the node's
    /// records follow it.
    Stopping {
        /// The crash command to acknowledge after the disconnect.
        command_number: u64,
        deadline: MonoTime,
    },
    Running {
        node: Node,
        paused: bool,
    },
}

struct HostLoop {
    settings: HostSettings,
    cluster: ClusterInfo,
    clock: Clock,
    link: RelayLink,
    nodes: BTreeMap<NodeId, HostedNode>,
    keys: ClusterKeys,
    client: Client<()>,
    cut: BTreeSet<(Endpoint, Endpoint)>,
    /// ID of the most recent `LinksCut` record.
    last_cut_record: Option<RecordId>,
    sequence: u64,
    unpublished: Vec<Record>,
    tabs: Option<tabs::TabHost>,
}

impl HostLoop {
    fn new(settings: HostSettings) -> Result<Self, HostError> {
        settings.config.validate()?;
        let voters = settings.config.voters.clone();
        let last_voter = voters.last().map_or(0, |last| last.0);
        let spares = (1..=settings.spares).map(|number| NodeId(last_voter.saturating_add(number)));
        let nodes: Vec<NodeId> = voters.iter().copied().chain(spares).collect();
        let stored = stores::prepare(&settings, &nodes)?;
        let cluster = ClusterInfo {
            id: stored.id,
            name: settings.name.clone(),
            protocol: settings.protocol.to_string(),
            nodes,
            voters,
            clients: vec![CLIENT],
            epoch_unix_us: unix_now_us(),
            abilities: protocol::capabilities(settings.protocol),
            store: if settings.data.is_some() { StoreKind::Disk } else { StoreKind::Memory },
        };
        Self::with_cluster(settings, cluster, stored)
    }

    fn with_cluster(settings: HostSettings, cluster: ClusterInfo, stored: StoredCluster) -> Result<Self, HostError> {
        // The hello omits the cluster ID, because starting a new round changes it.
        let room = settings.room.clone();
        let token = settings.host_token.clone();
        let hello = Hello { role: Role::Host, room, token, cluster: None };
        let keys = ClusterKeys::new(stored.secret, &cluster.nodes);
        Ok(Self {
            clock: Clock::since_epoch(cluster.epoch_unix_us),
            link: RelayLink::spawn(RelayAddress { url: settings.url.clone(), hello }, random_seed()?),
            nodes: stopped_nodes(&cluster.nodes, stored.stores),
            client: new_client(settings.protocol, &cluster),
            keys,
            cut: BTreeSet::new(),
            last_cut_record: None,
            sequence: 0,
            unpublished: Vec::new(),
            tabs: None,
            cluster,
            settings,
        })
    }

    async fn run(mut self, mut requests: mpsc::Receiver<(NodeId, oneshot::Sender<Option<NodeReport>>)>) {
        loop {
            if self.link.take_loss() {
                self.record(None, None, Body::Gap { missing: None });
                self.record_state();
            }
            self.flush_tabs();
            self.publish();
            let wake_after = self.next_deadline().map(|deadline| self.clock.time_until(deadline));
            tokio::select! {
                event = self.link.socket.events.recv() => match event {
                    Some(event) => self.on_link_event(event).await,
                    None => break,
                },
                event = tabs::next_event(self.tabs.as_mut()) => self.on_tab_event(event).await,
                request = requests.recv() => {
                    let Some((node, response)) = request else { break };
                    let report = match self.nodes.get(&node).map(|hosted| &hosted.state) {
                        Some(Lifecycle::Running { node, .. }) => node.report().await,
                        Some(Lifecycle::Down | Lifecycle::Stopping { .. }) | None => None,
                    };
                    // The caller may have gone.
                    let _ = response.send(report);
                },
                () = async { tokio::time::sleep(wake_after.unwrap_or_default()).await }, if wake_after.is_some() => self.on_wake(),
            }
        }
        self.kill_all().await;
    }

    async fn kill_all(&mut self) {
        for HostedNode { store, state } in std::mem::take(&mut self.nodes).into_values() {
            store.clear_faults();
            if let Lifecycle::Running { node, .. } = state {
                node.kill().await;
            }
        }
    }

    /// Replaces the cluster with an empty one that has a new ID and new keys. Its nodes are not started.
    async fn replace_cluster(&mut self) -> Result<(), HostError> {
        self.kill_all().await;
        self.cluster.nodes.clone_from(&self.settings.config.voters);
        let stored = stores::prepare(&self.settings, &self.cluster.nodes)?;
        self.cluster.id = stored.id;
        self.nodes = stopped_nodes(&self.cluster.nodes, stored.stores);
        self.keys = ClusterKeys::new(stored.secret, &self.cluster.nodes);
        self.client = new_client(self.settings.protocol, &self.cluster);

        self.last_cut_record = None;
        self.cut.clear();
        self.unpublished.clear();
        self.link.send(&Frame::Cluster(self.cluster.clone()));
        self.link.send(&Frame::Links { cut: Vec::new() });
        Ok(())
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        let disconnect_deadlines = self.nodes.values().filter_map(|hosted| match hosted.state {
            Lifecycle::Stopping { deadline, .. } => Some(deadline),
            Lifecycle::Down | Lifecycle::Running { .. } => None,
        });
        disconnect_deadlines.chain(self.client.next_deadline()).min()
    }

    fn on_wake(&mut self) {
        let now = self.clock.now().mono;
        let mut overdue_nodes = Vec::new();
        for (node, hosted) in &self.nodes {
            if let Lifecycle::Stopping { deadline, .. } = hosted.state
                && deadline <= now
            {
                overdue_nodes.push(*node);
            }
        }
        for node in overdue_nodes {
            self.on_disconnect(node);
        }
        self.wake_client(now);
    }

    async fn on_link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Up => {
                self.link.is_up = true;
                self.link.send(&Frame::Cluster(self.cluster.clone()));
                self.link.send(&Frame::Links { cut: self.shown_cuts() });
            }
            LinkEvent::Down => self.link.on_down(),
            LinkEvent::Frame(frame) => self.on_frame(frame).await,
        }
    }

    async fn on_frame(&mut self, frame: Frame) {
        match frame {
            Frame::Command { number, command } => match self.execute(number, command).await {
                Ok(CommandProgress::Done) => self.acknowledge(number, None),
                Ok(CommandProgress::Pending) => {}
                Err(problem) => self.acknowledge(number, Some(problem)),
            },
            Frame::Answer(response) => self.on_response(response),
            Frame::Returned { message, reason } => {
                self.record(None, Some(message), Body::Dropped { message, reason });
            }
            Frame::Resync { round } => {
                self.publish();
                self.record_state();
                let records = std::mem::take(&mut self.unpublished);
                let at = self.clock.global(self.clock.now().mono);
                self.link.send(&Frame::Records(Records { round: Some(round), at, records }));
            }
            Frame::Probe { sent, .. } => {
                self.publish();
                self.link.reply_to_probe(sent, self.clock.global(self.clock.now().mono), Vec::new());
            }
            Frame::Left(node) => self.on_disconnect(node),
            Frame::Hello(_)
            | Frame::Welcome(_)
            | Frame::Cluster(_)
            | Frame::Peer(_)
            | Frame::Request(_)
            | Frame::Read(_)
            | Frame::Signed(_)
            | Frame::Records(_)
            | Frame::Done { .. }
            | Frame::Links { .. }
            | Frame::Joined(_)
            | Frame::Rejoin { .. }
            | Frame::Block(_)
            | Frame::Filled(_)
            | Frame::Lag(_)
            | Frame::ProbeReply { .. }
            | Frame::Problem(_) => {}
        }
    }

    /// Handles a node's disconnect. If the node was killed, all its records are now in the stream, so the crash can be
    /// recorded.
    fn on_disconnect(&mut self, node: NodeId) {
        let Some(hosted) = self.nodes.get_mut(&node) else { return };
        if let Lifecycle::Stopping { command_number, .. } = hosted.state {
            hosted.state = Lifecycle::Down;
            let last_write = hosted.store.last_write_id();
            let crash_record = self.record(Some(node), None, Body::Crashed { survived: last_write });
            self.record_down(node, Some(crash_record));
            self.acknowledge(command_number, None);
        }
    }

    fn start_node(&mut self, node: NodeId) -> Result<(), HostError> {
        let hello = Hello {
            role: Role::Node(node),
            room: self.settings.room.clone(),
            token: self.settings.node_token.clone(),
            cluster: Some(self.cluster.id),
        };
        let settings = NodeSettings {
            node,
            cluster: self.cluster.id,
            config: self.protocol_config(),
            relay: Some(RelayAddress { url: self.settings.url.clone(), hello }),
            seed: random_seed()?,
            clock: self.clock,
        };

        let tabs = self.tabs.as_ref().map(|tabs| tabs.connect(node, &self.keys)).transpose()?;
        if let Some(hosted) = self.nodes.get_mut(&node) {
            let running_node =
                hosted.store.start(settings, self.keys.keys_for_node(node), Options { tabs, ..kv::options() });
            let running_node = running_node.map_err(|error| HostError::Node(node, stores::add_remedy(error)))?;
            hosted.state = Lifecycle::Running { node: Node::from_running(running_node), paused: false };
        }
        Ok(())
    }
}

fn stopped_nodes(nodes: &[NodeId], stores: Vec<HostedStore>) -> BTreeMap<NodeId, HostedNode> {
    let stopped = stores.into_iter().map(|store| HostedNode { store, state: Lifecycle::Down });
    nodes.iter().copied().zip(stopped).collect()
}
