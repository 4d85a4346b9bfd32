//! A cluster in one process, and a test of a state on disk, for an application's tests.

mod disk;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

pub use disk::{DiskStateMachineTest, DiskTestFailure};
use quorumscope_core::machine::StateMachine;
use quorumscope_core::protocol::Role;
pub use quorumscope_core::rng::Rng;
use quorumscope_core::types::NodeId;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::Node;
use super::error::{Rejection, RequestError};
use super::handle::RETRY_DELAY;
use crate::runtime::NodeError;
use crate::runtime::hooks::NoHooks;
use crate::setup::backup::application::Backup;
use crate::setup::config::ProtocolKind;
use crate::setup::config::{Config, Member};
use crate::setup::keys::Authority;
use crate::setup::keys::{Program, check_size};

/// Small segments keep the temporary directory small.
const SEGMENT_BYTES: u64 = 1 << 20;

/// Log entries between two snapshots under Raft and Paxos. It is low, so that short tests take snapshots too.
const SNAPSHOT_THRESHOLD: u64 = 100;

/// The minimum election timeout. It is above the default, so that an overloaded test machine causes few elections.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(400);

/// The timeout of requests. It is long, because test machines are often overloaded.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the search for the leader waits for one node before it asks the next.
const LEADER_PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A cluster whose nodes run in this process, with real sockets and TLS on the loopback address, and real files in a
/// temporary directory. Dropping it kills the nodes and deletes the directory.
///
/// Nodes are numbered from 0. Requests time out after 60 seconds, and Raft and Paxos take a snapshot every 100 entries.
pub struct TestCluster<S> {
    nodes: Vec<Option<Node<S>>>,
    initial: Box<dyn Fn() -> S + Send + Sync>,
    deployment: Deployment,
}

/// The configuration and the peer socket of each node. A stopped node keeps its socket, so its port stays reserved.
struct Deployment {
    protocol: ProtocolKind,
    authority: Authority,
    members: Vec<Member>,
    configs: Vec<Config>,
    listeners: Vec<TcpListener>,
    dir: TempDir,
}

impl<S: StateMachine> TestCluster<S> {
    /// Creates keys and data directories, and starts `nodes` voters. `initial` is called at each start of a node.
    ///
    /// To tolerate one fault, Raft and Paxos need 3 nodes, and the Byzantine protocols 4.
    ///
    /// # Errors
    /// Fails if `nodes` is not between 1 and 99, or if a file or socket cannot be created.
    pub async fn start(
        protocol: ProtocolKind,
        nodes: u16,
        initial: impl Fn() -> S + Send + Sync + 'static,
    ) -> Result<Self, NodeError> {
        Self::start_with(protocol, nodes, initial, |_| {}).await
    }

    /// Like [`Self::start`], and calls `adjust` on the configuration of each node.
    pub(crate) async fn start_with(
        protocol: ProtocolKind,
        nodes: u16,
        initial: impl Fn() -> S + Send + Sync + 'static,
        adjust: fn(&mut Config),
    ) -> Result<Self, NodeError> {
        let mut cluster =
            Self { nodes: Vec::new(), initial: Box::new(initial), deployment: Deployment::new(protocol, nodes)? };
        for index in 0..nodes.into() {
            adjust(cluster.config_mut(index));
            cluster.start_next_node().await?;
        }
        Ok(cluster)
    }

    /// Like [`Self::start`], but [restores](Node::restore) each node from the backup at `path`.
    ///
    /// # Errors
    /// As for [`Self::start`] and [`Node::restore`].
    pub async fn restore(
        protocol: ProtocolKind,
        nodes: u16,
        initial: impl Fn() -> S + Send + Sync + 'static,
        path: impl AsRef<Path>,
    ) -> Result<Self, NodeError> {
        let backup = Backup::verify(&path).map_err(NodeError::input)?;
        let mut cluster =
            Self { nodes: Vec::new(), initial: Box::new(initial), deployment: Deployment::new(protocol, nodes)? };
        for index in 0..usize::from(nodes) {
            cluster.deployment.configs[index].cluster.backup = Some(backup.name.clone());
            Node::restore(cluster.config(index), &cluster.initial, &path)?;
            cluster.nodes.push(None);
            cluster.restart(index).await?;
        }
        Ok(cluster)
    }

    /// Returns a running node.
    ///
    /// # Panics
    /// Panics if the node does not exist or has been stopped.
    #[must_use]
    #[track_caller]
    pub fn node(&self, index: usize) -> &Node<S> {
        self.nodes[index].as_ref().unwrap_or_else(|| panic!("node {index} has been stopped; restart it first"))
    }

    /// Iterates over the running nodes.
    pub fn running(&self) -> impl Iterator<Item = &Node<S>> {
        self.nodes.iter().flatten()
    }

    /// Waits until a running node is the leader, and returns its index. HotStuff changes its leader with every block.
    ///
    /// # Errors
    /// [`Rejection::Unavailable`] if there is no leader after 60 seconds.
    pub async fn leader(&self) -> Result<usize, Rejection> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < deadline {
            // A linearizable read shows that the node is up to date, and replaces a dead primary.
            for node in self.running() {
                let read_result = node.with_timeout(LEADER_PROBE_TIMEOUT).read(|_| ()).await;
                let Ok(status) = read_result.and(node.status().await) else { continue };
                let Some(leader_id) = status.leader else { continue };
                let index = leader_id.0 as usize - 1;
                if let Some(Some(leader)) = self.nodes.get(index)
                    && leader.status().await.is_ok_and(|status| status.role == Role::Leader)
                {
                    return Ok(index);
                }
            }
            sleep(RETRY_DELAY).await;
        }
        Err(Rejection::Unavailable)
    }

    /// Stops a node as a crash would. Does nothing if it is not running.
    pub async fn kill(&mut self, index: usize) {
        if let Some(node) = self.take(index) {
            node.kill().await;
        }
    }

    /// Removes a running node from the cluster and returns it, for example to [shut it down](Node::shutdown).
    pub fn take(&mut self, index: usize) -> Option<Node<S>> {
        self.nodes.get_mut(index)?.take()
    }

    /// Starts a node again from its data directory. Kills it first if it is running.
    ///
    /// # Errors
    /// As for [`Node::start`].
    ///
    /// # Panics
    /// Panics if the node does not exist.
    pub async fn restart(&mut self, index: usize) -> Result<(), NodeError> {
        self.kill(index).await;
        let listener = &self.deployment.listeners[index];
        let config = self.deployment.configs[index].clone();
        self.nodes[index] = Some(Node::start_on(Some(listener), config, &self.initial, Box::new(NoHooks)).await?);
        Ok(())
    }

    /// Like [`Self::restart`], with another version of the state machine. The caller owns the node.
    ///
    /// # Errors
    /// As for [`Node::start`].
    ///
    /// # Panics
    /// Panics if the node does not exist.
    pub async fn restart_as<T: StateMachine>(
        &mut self,
        index: usize,
        initial: impl FnOnce() -> T,
    ) -> Result<Node<T>, NodeError> {
        self.kill(index).await;
        Node::start_on(Some(&self.deployment.listeners[index]), self.config(index).clone(), initial, Box::new(NoHooks))
            .await
    }

    /// Starts a new node and returns its index. It does not vote until [`Self::change_voters`] adds it.
    ///
    /// # Errors
    /// Fails if a file or socket cannot be created.
    pub async fn start_new_node(&mut self) -> Result<usize, NodeError> {
        self.deployment.add_members(1, Member::joining)?;
        self.start_next_node().await
    }

    /// Calls [`change_voters`](crate::Handle::change_voters) on the leader, with the cluster's CA key. Then waits until
    /// the new voters that run are ready.
    ///
    /// # Errors
    /// As for [`change_voters`](crate::Handle::change_voters).
    ///
    /// # Panics
    /// Panics if a node does not exist.
    pub async fn change_voters(&self, add: &[usize], remove: &[usize]) -> Result<(), RequestError> {
        let ids = |nodes: &[usize]| nodes.iter().map(|index| self.config(*index).node.id).collect::<Vec<_>>();
        let authority = Some(self.authority().key());
        self.node(self.leader().await?).change_voters(&ids(add), &ids(remove), authority).await?;
        for node in add.iter().filter_map(|index| self.nodes[*index].as_ref()) {
            node.wait_until_ready().await?;
        }
        Ok(())
    }

    /// Returns a node's configuration.
    ///
    /// # Panics
    /// Panics if the node does not exist.
    #[must_use]
    pub fn config(&self, index: usize) -> &Config {
        &self.deployment.configs[index]
    }

    /// Returns a node's configuration, for changes that take effect at its next [restart](Self::restart).
    ///
    /// # Panics
    /// Panics if the node does not exist.
    pub fn config_mut(&mut self, index: usize) -> &mut Config {
        &mut self.deployment.configs[index]
    }

    /// Returns the authority that has issued the nodes' credentials.
    #[must_use]
    pub fn authority(&self) -> &Authority {
        &self.deployment.authority
    }

    async fn start_next_node(&mut self) -> Result<usize, NodeError> {
        let index = self.nodes.len();
        Node::<S>::init(self.config(index))?;
        self.nodes.push(None);
        self.restart(index).await?;
        Ok(index)
    }
}

impl<S> fmt::Debug for TestCluster<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestCluster")
            .field("nodes", &self.nodes)
            .field("dir", &self.deployment.dir)
            .finish_non_exhaustive()
    }
}

impl Deployment {
    fn new(protocol: ProtocolKind, nodes: u16) -> Result<Self, NodeError> {
        let dir =
            TempDir::with_prefix("quorumscope-").map_err(|error| directory_error(&std::env::temp_dir(), &error))?;
        check_size(Program::Application, nodes, nodes.into()).map_err(NodeError::input)?;
        let authority = Authority::generate().map_err(NodeError::input)?;
        let mut deployment =
            Self { protocol, authority, members: Vec::new(), configs: Vec::new(), listeners: Vec::new(), dir };
        deployment.add_members(nodes, Member::voter)?;
        Ok(deployment)
    }

    /// Configures `count` more nodes, each on a free port.
    fn add_members(&mut self, count: u16, new_member: fn(NodeId, String) -> Member) -> Result<(), NodeError> {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listen_error = |error| NodeError::Listen(any_port, error);
        let mut issued = Vec::new();
        for _ in 0..count {
            let id = NodeId(self.members.len() as u32 + 1);
            let listener = TcpListener::bind(any_port).map_err(listen_error)?;
            let credentials = self.authority.issue(id).map_err(NodeError::input)?;
            let member = new_member(id, listener.local_addr().map_err(listen_error)?.to_string());
            self.members.push(member.with_certificate(credentials.certificate_pem()).map_err(NodeError::input)?);
            self.listeners.push(listener);
            issued.push((id, credentials));
        }

        for (id, credentials) in issued {
            let data = self.dir.path().join(id.to_string()).join("data");
            let mut config =
                Config::new(id, data, self.protocol, self.members.clone(), credentials).map_err(NodeError::input)?;
            config.cluster.backup = self.configs.first().and_then(|first| first.cluster.backup.clone());
            // The member's own port stays bound, so a test that starts this node by itself needs another.
            config.node.listen_peer = any_port;
            config.node.segment_bytes = Some(SEGMENT_BYTES);
            config.consensus.election_timeout = Some(ELECTION_TIMEOUT);
            config.consensus.request_timeout = Some(REQUEST_TIMEOUT);
            if !config.cluster.protocol.is_byzantine() {
                config.consensus.snapshot_threshold = Some(SNAPSHOT_THRESHOLD);
            }
            self.configs.push(config);
        }
        Ok(())
    }
}

fn directory_error(path: &Path, error: &io::Error) -> NodeError {
    NodeError::Input(format!("cannot create a directory in {}: {error}", path.display()))
}
