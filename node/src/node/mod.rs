//! The typed interface for applications: a thin layer that encodes commands and calls the runtime.

pub(crate) mod error;
pub(crate) mod handle;
mod members;
pub(crate) mod subscription;
pub mod testing;
#[cfg(test)]
mod tests;

use std::fmt;
use std::marker::PhantomData;
use std::net::TcpListener;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::UserMachine;

use crate::net::peers::Peers;
use crate::runtime::hooks::{Hooks, NoHooks};
use crate::runtime::{self, Machine, NodeError, Options, RunningNode};
use crate::setup::config::ReplicaConfig;
use crate::setup::config::library::Config;
use crate::storage::store::StoreError;
use handle::{Connection, Handle};
use subscription::Subscribers;

/// The timeout of a request, unless `consensus.request_timeout` sets another.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A running node that replicates the state machine `S`.
///
/// It dereferences to its [`Handle`], which sends the requests. Dropping the node kills it, which is as safe as a
/// crash, but the data directory is unlocked only a moment later. Prefer [`Node::shutdown`], which waits for that and
/// spares the cluster an election.
pub struct Node<S> {
    running: RunningNode,
    peers: Peers,
    handle: Handle<S>,
}

impl<S: StateMachine> Node<S> {
    /// Initializes the data directory of a node that has never run.
    ///
    /// [`Node::start`] never does this by itself. A node that had lost its data could otherwise vote twice in one term.
    /// Replace such a node with a new one, through [`Node::change_voters`].
    ///
    /// # Errors
    /// Fails if the directory already contains a store or is not writable.
    pub fn init(config: &Config) -> Result<(), NodeError> {
        runtime::format(&for_machine(config.clone(), S::name())?, None)
    }

    /// Starts a node on the current Tokio runtime. `initial` creates the state that precedes the first command, and
    /// must create the same state on every node and at every start.
    ///
    /// The function returns before a leader is elected; requests wait for one. If a Raft node's log is corrupt, it
    /// first waits until a peer has repaired the log.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the peer address is in use, or the data directory is not initialized, is
    /// in use, or belongs to another node or state machine.
    pub async fn start(config: Config, initial: impl FnOnce() -> S) -> Result<Self, NodeError> {
        Self::start_with_hooks(config, initial, NoHooks).await
    }

    /// Like [`Node::start`], and calls `hooks` when the role, the leader or the commit index changes.
    ///
    /// # Errors
    /// As for [`Node::start`].
    pub async fn start_with_hooks(
        config: Config,
        initial: impl FnOnce() -> S,
        hooks: impl Hooks,
    ) -> Result<Self, NodeError> {
        Self::start_on(None, config, initial(), Box::new(hooks)).await
    }

    async fn start_on(
        listener: Option<&TcpListener>,
        config: Config,
        state: S,
        hooks: Box<dyn Hooks>,
    ) -> Result<Self, NodeError> {
        let config = for_machine(config, S::name())?;
        let timeout = config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT);
        let (running, peers, connection) = start(listener, config, UserMachine::new(state), hooks).await?;
        Ok(Self { running, peers, handle: Handle { connection: Arc::new(connection), timeout, machine: PhantomData } })
    }

    /// Returns a handle that other tasks can own.
    #[must_use]
    pub fn handle(&self) -> Handle<S> {
        self.handle.clone()
    }

    /// Shuts the node down. A Raft leader first transfers leadership, waiting at most the maximum election timeout.
    ///
    /// On return, all writes are durable and the data directory is unlocked. Pending requests end with
    /// [`RequestError::OutcomeUnknown`](crate::RequestError::OutcomeUnknown).
    pub async fn shutdown(self) {
        self.running.stop().await;
    }

    /// Stops the node as a crash would, and waits until its data directory is unlocked.
    pub async fn kill(self) {
        self.running.kill().await;
    }
}

impl<S> Deref for Node<S> {
    type Target = Handle<S>;

    fn deref(&self) -> &Handle<S> {
        &self.handle
    }
}

impl<S> fmt::Debug for Node<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("handle", &self.handle).finish_non_exhaustive()
    }
}

/// Checks a configuration and binds it to a state machine.
fn for_machine(config: Config, name: &'static str) -> Result<ReplicaConfig, NodeError> {
    if config.cluster.backup.is_some() {
        return Err(NodeError::input("cluster.backup works only with `quorumscope node`; remove it"));
    }
    ReplicaConfig::for_application(config, name).map_err(NodeError::input)
}

/// The part of starting a node that does not depend on the state machine's type.
fn start(
    listener: Option<&TcpListener>,
    config: ReplicaConfig,
    state: UserMachine,
    hooks: Box<dyn Hooks>,
) -> BoxFuture<'_, Result<(RunningNode, Peers, Connection), NodeError>> {
    Box::pin(async move {
        let opened = runtime::open(&config).await.map_err(|error| match error {
            NodeError::Store(StoreError::NotFormatted) => NodeError::NotInitialized(config.node.data.clone()),
            error => error,
        })?;
        let (peers, packets) = match listener {
            Some(listener) => Peers::on(listener, &config, opened.incarnation)?,
            None => Peers::start(&config, opened.incarnation).await?,
        };
        let (subscribers, observer) = Subscribers::new();
        let machine =
            Machine::new(Sessions::of(state.with_observer(observer)), || Sessions::of(UserMachine::placeholder()));
        let options = Options { hooks, forwards: true, ..Options::new(machine) };
        let running = opened.start((peers.clone(), packets), options)?;
        if let Some(reason) = running.observe().await.and_then(|first| first.fatal) {
            running.kill().await;
            return Err(NodeError::StateMachine(reason));
        }
        tokio::spawn(Subscribers::supervise(subscribers.clone(), running.clone()));
        let connection = Connection { replica: running.clone(), config, subscribers };
        Ok((running, peers, connection))
    })
}
