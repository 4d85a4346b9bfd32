//! The key-value store on the node's runtime.
//!
//! `keys` adds revisions, lists and watches, and `commits` lists the effects of applied entries.

mod commits;
mod keys;
#[cfg(test)]
mod tests;

use std::ops::Deref;

use quorumscope_core::driver::ProposeError;
use quorumscope_core::executor::NodeReport;
use quorumscope_core::machine::kv::{CommandResult, KeyValue, Operation};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_node::runtime::handle::{self as replica, Command, CommandResponse, ReplicaView, SessionRequest};
use quorumscope_node::runtime::hooks::Hooks;
use quorumscope_node::runtime::{self, Machine, NodeSettings, Options, RunningNode, StartError};
use quorumscope_node::setup::config::Cluster;
use quorumscope_node::storage::store::Store;

use crate::signed::{AuthenticatedStore, Authenticator};
pub use commits::{Commit, Commits, Compacted};
pub use keys::{GetResponse, ListResponse, UpdateResponse};

/// The replicated state.
type ReplicatedState = Sessions<KeyValue>;

/// The options of a key-value replica. A follower rejects commands, so that the API redirects its client.
pub(crate) fn options() -> Options {
    Options::new(Machine::from_cloneable(ReplicatedState::default()))
}

/// Like [`options`], with a store that executes signed requests if the cluster accepts them.
pub(crate) fn options_for(node: NodeId, cluster: &Cluster) -> Options {
    let Some(authenticator) = Authenticator::for_cluster(cluster) else { return options() };
    Options::new(Machine::from_cloneable(AuthenticatedStore::new(node, authenticator, cluster.signed_writes_only)))
}

fn replicated_state(machine: &Machine) -> Option<&ReplicatedState> {
    machine.get().or_else(|| Some(&machine.get::<AuthenticatedStore>()?.values))
}

/// A running key-value node. Dereferences to its [`Handle`]. Dropping it kills the node.
#[derive(Debug)]
pub struct Node {
    running: RunningNode,
    handle: Handle,
}

impl Node {
    /// Starts a Raft node from its store. Use [`Daemon`](crate::Daemon) to start any protocol from a configuration.
    ///
    /// # Errors
    /// Fails if the settings are invalid, or if the store is unreadable or belongs to another node.
    pub fn start(settings: NodeSettings, store: impl Store<HardState>) -> Result<Self, StartError> {
        runtime::start_relayed(settings, Box::new(store), options()).map(Self::from_running)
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
        runtime::start_relayed(settings, Box::new(store), Options { hooks: Box::new(hooks), ..options() })
            .map(Self::from_running)
    }

    pub(crate) fn from_running(running: RunningNode) -> Self {
        Self { handle: Handle(running.clone()), running }
    }

    /// Kills the node. A write in progress still completes. On return, the store is released.
    pub async fn kill(self) {
        self.running.kill().await;
    }

    /// Shuts the node down gracefully. A leader first transfers leadership, waiting at most the maximum election
    /// timeout. On return, all writes are durable.
    pub async fn stop(self) {
        self.running.stop().await;
    }
}

impl Deref for Node {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

/// A handle for sending requests to a key-value node. It dereferences to the runtime's handle for sessions, status and
/// administration. Clones refer to the same node.
#[derive(Clone, Debug)]
pub struct Handle(replica::Handle);

impl Deref for Handle {
    type Target = replica::Handle;

    fn deref(&self) -> &replica::Handle {
        &self.0
    }
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecuteResponse {
    /// The index of the operation's log entry, or the applied index for a read that bypasses the log.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// The value read by a get, or the previous value for a set or delete.
    pub value: Option<String>,
    /// The result of an [`Operation::Update`] or [`Operation::Read`]. Set instead of `value`.
    pub result: Option<CommandResult>,
}

impl Handle {
    /// Executes an operation through the log. If `session` is `None`, the node uses an internal session.
    ///
    /// # Errors
    /// Fails if the operation is rejected or its outcome is unknown. [`ProposeError::is_rejection`] distinguishes the
    /// two.
    pub async fn execute(
        &self,
        operation: Operation,
        session: Option<SessionRequest>,
    ) -> Result<ExecuteResponse, ProposeError> {
        self.0.execute(into_command(operation), session).await.and_then(decode_response)
    }

    /// Reads a key as lossy UTF-8. Use [`Self::get`] for the raw bytes and the revision.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn read(&self, key: String, consistency: ReadConsistency) -> Result<ExecuteResponse, ProposeError> {
        let GetResponse { index, term, item } = self.get(key, consistency).await?;
        let value = item.map(|item| String::from_utf8_lossy(&item.value).into_owned());
        Ok(ExecuteResponse { index, term, value, result: None })
    }

    /// Returns a copy of the node's log and state, or `None` if the node has stopped.
    pub async fn report(&self) -> Option<NodeReport> {
        self.read_replica(|view, values| NodeReport {
            status: (view.status)(),
            log: view.log.shared(),
            base: view.log.base(),
            state: (view.applied, values.digest()),
            machine: values.machine().clone(),
        })
        .await
    }

    /// Reads the local replica on the event loop. Returns `None` if the node has stopped.
    async fn read_replica<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReplicaView<'_>, &ReplicatedState) -> T + Send + 'static,
    ) -> Option<T> {
        self.0.local_read(|view| Some(read(view, replicated_state(view.machine)?))).await?
    }
}

/// Consumes the operation, so that a pending request holds its value only once.
fn into_command(operation: Operation) -> Command {
    Command { adds_data: operation.adds_data(), ..Command::new(operation.encode()) }
}

fn decode_response(CommandResponse { index, term, result }: CommandResponse) -> Result<ExecuteResponse, ProposeError> {
    match CommandResult::decode_shared(&result) {
        Some(CommandResult::Value(value)) => Ok(ExecuteResponse { index, term, value, result: None }),
        result @ Some(CommandResult::Written { .. } | CommandResult::Item(_)) => {
            Ok(ExecuteResponse { index, term, value: None, result })
        }
        // The request number was already used for a request that is not an operation.
        Some(CommandResult::Malformed | CommandResult::Rejected(_)) | None => Err(ProposeError::Forgotten),
    }
}
