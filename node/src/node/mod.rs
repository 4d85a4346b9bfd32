//! The typed interface for applications: a thin layer that encodes commands and calls the runtime.

mod admin;
mod agreement;
pub(crate) mod backup;
pub mod config;
pub(crate) mod error;
pub(crate) mod handle;
mod hook_queue;
#[cfg(feature = "metrics")]
mod metrics;
mod on_disk;
mod repair;
pub(crate) mod replay;
pub(crate) mod status;
pub(crate) mod subscription;
pub mod testing;
#[cfg(test)]
mod tests;

use std::fmt;
use std::marker::PhantomData;
use std::net::TcpListener;
use std::ops::Deref;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorumscope_core::driver::STALL_TIMEOUT;
use quorumscope_core::executor::{LogApplier as _, StopReason};
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::{Announcement, UserMachine};
use quorumscope_core::snapshot::Snapshot;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::net::peers::Peers;
use crate::runtime::exports::OnDiskOptions;
use crate::runtime::hooks::{Hooks, NoHooks};
use crate::runtime::machine_thread::{MachineHandle, MachineLock, MachineThread};
use crate::runtime::verification::Verification;
use crate::runtime::{self, Machine, NodeError, OpenedNode, Options, RunningNode, offline};
use crate::setup::config::Config;
use crate::setup::config::ReplicaConfig;
use crate::storage::store::StoreError;
use agreement::files::NodeSupervisor;
use handle::{Connection, Handle, RETRY_DELAY};
use hook_queue::HookQueue;
use subscription::Subscribers;

/// The timeout of a request, unless `consensus.request_timeout` sets another.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A running node that replicates the state machine `S`.
///
/// It dereferences to its [`Handle`], which sends the requests. Dropping the node kills it, which is as safe as a
/// crash, but the data directory is unlocked only a moment later. The next [`Node::start`] waits up to 5 seconds for
/// that. Prefer [`Node::shutdown`], which waits itself and spares the cluster an election.
pub struct Node<S> {
    running: RunningNode,
    handle: Handle<S>,
}

impl<S: StateMachine> Node<S> {
    /// Initializes the data directory of a node that has never run.
    ///
    /// [`Node::start`] never does this by itself. A node that had lost its data could otherwise vote twice in one term.
    /// Replace such a node with a new one, through [`Handle::change_voters`].
    ///
    /// # Errors
    /// Fails if the directory already contains a store or is not writable.
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # async fn example(config: Config) -> Result<(), Box<dyn std::error::Error>> {
    /// // Let the operator decide. A missing directory may also be a disk that is not mounted.
    /// if std::env::args().any(|argument| argument == "--init") {
    ///     Node::<Counter>::init(&config)?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn init(config: &Config) -> Result<(), NodeError> {
        let config = config_for_machine::<S>(config.clone())?;
        if offline::needs_backup(&config) {
            return Err(NodeError::input("this cluster starts from a backup; call `Node::restore` with that file"));
        }
        offline::format(&config, None)
    }

    /// Starts a node on the current Tokio runtime. `initial` creates the state that precedes the first command, and
    /// must create the same state on every node and at every start.
    ///
    /// The function returns before a leader is elected; requests wait for one. If a Raft node's log is corrupt or
    /// has [lost entries](crate::StopReason::NeedsRepair), it first waits until a peer has repaired the log.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the peer address is in use, or the data directory is not initialized, is
    /// in use, or belongs to another node or state machine. Returns [`NodeError::DataLoss`] if it is damaged beyond
    /// repair, or if peers have reported such a loss. After an error, the state is dropped and the data directory is unlocked.
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # async fn example(ca: &str, certificate: &str, key: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// let members = [
    ///     Member::voter(NodeId(1), "db1.example:7201"),
    ///     Member::voter(NodeId(2), "db2.example:7201"),
    ///     Member::voter(NodeId(3), "db3.example:7201"),
    /// ];
    /// let credentials = Credentials::from_pem(ca, certificate, key)?;
    /// let config = Config::new(NodeId(1), "/var/lib/counter", ProtocolKind::Raft, members, credentials)?;
    /// let node = Node::start(config, Counter::default).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start(config: Config, initial: impl FnOnce() -> S) -> Result<Self, NodeError> {
        Self::start_on(None, config, initial, Box::new(NoHooks)).await
    }

    /// Like [`Node::start`], and calls `hooks` when the role, the leader or the commit index changes.
    ///
    /// The hooks run in order on one of Tokio's blocking threads, and the node does not wait for them. If they fall
    /// behind, changes of one kind are coalesced. A panic in a hook stops the node.
    ///
    /// # Errors
    /// As for [`Node::start`].
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # async fn example(config: Config) -> Result<(), Box<dyn std::error::Error>> {
    /// struct RoleLog;
    ///
    /// impl Hooks for RoleLog {
    ///     fn on_state(&mut self, role: Role, term: Term) {
    ///         println!("{role:?} in term {term}");
    ///     }
    /// }
    ///
    /// let node = Node::start_with_hooks(config, Counter::default, RoleLog).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start_with_hooks(
        config: Config,
        initial: impl FnOnce() -> S,
        hooks: impl Hooks,
    ) -> Result<Self, NodeError> {
        let queue = HookQueue::default();
        let events = queue.receiver();
        let node = Self::start_on(None, config, initial, Box::new(queue)).await?;
        tokio::spawn(events.deliver(Box::new(hooks), node.running.clone()));
        Ok(node)
    }

    async fn start_on(
        listener: Option<&TcpListener>,
        config: Config,
        initial: impl FnOnce() -> S,
        hooks: Box<dyn Hooks>,
    ) -> Result<Self, NodeError> {
        let config = config_for_machine::<S>(config)?;
        let timeout = config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT);
        let (opened, lock) = open_data_directory(listener, &config, timeout).await?;

        let state = initial();
        let (subscribers, observer) = Subscribers::new();
        let mut supervisor = NodeSupervisor::open(&config, S::VERSION)?;
        let snapshot_meta = opened.snapshot.as_ref().map(|snapshot| snapshot.meta.clone());
        let on_disk = if S::IS_ON_DISK { Some(on_disk::prepare(&config, snapshot_meta.as_ref())?) } else { None };
        let state_dirs = on_disk.as_ref().map(|options| options.dirs.clone());
        let links = MachineLinks { subscribers, verification: supervisor.verification.clone() };
        let replica_info = agreement::replica_info(&config);
        let last_index = opened.last_index;

        let build_machine = move || {
            let mut machine = UserMachine::in_cluster(state, replica_info).with_observer(observer);
            if snapshot_meta.is_some() || S::IS_ON_DISK {
                supervisor.forget_initial_state();
            } else {
                supervisor.pin_initial_state(&mut machine);
            }
            supervisor.attach(&mut machine, last_index);
            match state_dirs {
                Some(dirs) => on_disk::recover(machine, &dirs, snapshot_meta.as_ref(), last_index),
                None => machine_with_sessions(machine),
            }
        };
        let thread = MachineThread::start(lock, Box::new(build_machine))?;

        let machine = thread.handle();
        let started = start_runtime(listener, config, opened, thread, links, on_disk, hooks).await;
        if started.is_err() {
            wait_for_exit(&machine).await;
        }
        let (running, connection) = started?;
        let connection = Arc::new(connection);
        Arc::clone(&connection).watch_for_removal();
        Arc::clone(&connection).maintain_agreement(Announcement::for_machine::<S>());
        Ok(Self { running, handle: Handle { connection, timeout, machine: PhantomData } })
    }

    /// Returns a handle that other tasks can own.
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # async fn example(node: Node<Counter>) -> Result<(), Box<dyn std::error::Error>> {
    /// let handle = node.handle();
    /// let applied = tokio::spawn(async move { handle.propose(5).await }).await??;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn handle(&self) -> Handle<S> {
        self.handle.clone()
    }

    /// Shuts the node down. A Raft leader first transfers leadership, waiting at most the maximum election timeout.
    ///
    /// Under Raft and Paxos the node takes a snapshot, unless that needs more than a few seconds.
    ///
    /// On return, all writes are durable and the data directory is unlocked. Pending requests end with
    /// [`RequestError::OutcomeUnknown`](crate::RequestError::OutcomeUnknown).
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # async fn example(node: Node<Counter>, termination_signal: impl Future<Output = ()>) -> Result<(), Box<dyn std::error::Error>> {
    /// tokio::select! {
    ///     () = termination_signal => {}
    ///     reason = node.stopped() => eprintln!("the node has stopped: {reason}"),
    /// }
    /// node.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn shutdown(self) {
        self.handle.connection.prepare_shutdown().await;
        self.running.stop().await;
        wait_for_exit(&self.handle.connection.machine).await;
    }

    /// Stops the node as a crash would, and waits until its data directory is unlocked.
    ///
    /// Application code cannot be interrupted. This method and [`Node::shutdown`] wait at most 5 seconds until it has
    /// returned and the state is dropped. The next [`Node::start`] waits for that too, or else fails.
    pub async fn kill(self) {
        self.running.kill().await;
        wait_for_exit(&self.handle.connection.machine).await;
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
fn config_for_machine<S: StateMachine>(config: Config) -> Result<ReplicaConfig, NodeError> {
    let mut config = ReplicaConfig::for_application(config, &stored_machine_name::<S>()).map_err(NodeError::input)?;
    if S::IS_ON_DISK {
        on_disk::configure(&mut config, S::name())?;
    }
    Ok(config)
}

/// Identifies `S` in stores, handshakes and backups. A state in memory cannot read the snapshots of one on disk.
fn stored_machine_name<S: StateMachine>() -> String {
    if S::IS_ON_DISK { format!("OnDisk<{}>", S::name()) } else { S::name().into() }
}

/// Opens the data directory, and waits at most `timeout` for its previous state machine to end.
async fn open_data_directory(
    listener: Option<&TcpListener>,
    config: &ReplicaConfig,
    timeout: Duration,
) -> Result<(OpenedNode, MachineLock), NodeError> {
    // A node that was dropped, or whose shutdown was cancelled, releases its store in the background.
    let deadline = Instant::now() + timeout.min(STALL_TIMEOUT);
    let opened = loop {
        match runtime::open_on(listener, config).await {
            Err(NodeError::Store(StoreError::Locked)) if Instant::now() < deadline => sleep(RETRY_DELAY).await,
            result => break result,
        }
    };
    let opened = opened.map_err(|error| match error {
        NodeError::Store(StoreError::NotFormatted) => NodeError::NotInitialized(config.node.data.clone()),
        NodeError::Store(cause) if cause.is_loss() => {
            NodeError::DataLoss { cause: Box::new(cause), remedy: config.remedy(config.node.id) }
        }
        error => error,
    })?;
    Ok((opened, MachineLock::acquire(&config.node.data, timeout).await?))
}

fn machine_with_sessions(state: UserMachine) -> Machine {
    Machine::new(Sessions::new(state), || Sessions::new(UserMachine::placeholder()))
}

/// Restores the snapshot in the data directory. Runs on the machine's thread, before the node starts.
fn restore_stored_snapshot(machine: &mut Machine, snapshot: &Snapshot, is_byzantine: bool) -> Result<(), StopReason> {
    if is_byzantine {
        // The protocol would otherwise load and hash the snapshot on the caller's task.
        let _ = snapshot.data.tree()?.root();
    }
    if machine.install(snapshot).is_err() {
        let failure = machine.failure().map(|failure| StopReason::StateMachine(failure.into()));
        return Err(failure.unwrap_or(StopReason::InvalidSnapshot));
    }
    Ok(())
}

/// What a node's handles share with its state machine.
struct MachineLinks {
    subscribers: Weak<Subscribers>,
    verification: watch::Sender<Verification>,
}

/// The part of starting a node that does not depend on the state machine's type.
fn start_runtime(
    listener: Option<&TcpListener>,
    config: ReplicaConfig,
    opened: OpenedNode,
    thread: MachineThread,
    MachineLinks { subscribers, verification }: MachineLinks,
    on_disk: Option<OnDiskOptions>,
    hooks: Box<dyn Hooks>,
) -> BoxFuture<'_, Result<(RunningNode, Connection), NodeError>> {
    Box::pin(async move {
        let machine = thread.handle();
        if let Some(reason) = machine.call(|machine, _| machine.failure().map(String::from)).await? {
            return Err(NodeError::StateMachine(reason));
        }
        if let Some(snapshot) = opened.snapshot.clone() {
            let is_byzantine = config.cluster.protocol.is_byzantine();
            let restored =
                machine.call(move |machine, _| restore_stored_snapshot(machine, &snapshot, is_byzantine)).await?;
            restored.map_err(|reason| NodeError::StateMachine(reason.to_string()))?;
        }

        let options = Options {
            hooks,
            on_disk,
            forwards_to_leader: true,
            verification: Some(verification.clone()),
            ..thread.into_options().await?
        };
        let (peers, packets) = match listener {
            Some(listener) => Peers::start_on(listener, &config, opened.store.clone())?,
            None => Peers::start(&config, opened.store.clone()).await?,
        };

        let disk = opened.disk.clone();
        let span = tracing::info_span!(parent: None, "consensus.node", node = %config.node.id);
        // `quorumscope analyze` learns from this line whose log it reads.
        tracing::info!(
            node = %config.node.id,
            cluster = format!("{:016x}", config.cluster.id),
            protocol = config.cluster.protocol.name(),
            last_index = opened.last_index.0,
            "started"
        );
        let running = span.in_scope(|| opened.start((peers.clone(), packets), options))?;
        if let Some(reason) = running.observe().await.and_then(|observation| observation.fatal) {
            running.kill().await;
            return Err(NodeError::StateMachine(reason));
        }

        tokio::spawn(Subscribers::supervise(subscribers.clone(), running.clone()));
        let connection = Connection {
            replica: running.clone(),
            machine,
            peers: peers.downgrade(),
            disk,
            config,
            subscribers,
            verification,
            backup_failures: Default::default(),
            is_removed: false.into(),
            has_label_panicked: false.into(),
            rejections: 0.into(),
        };
        Ok((running, connection))
    })
}

async fn wait_for_exit(machine: &MachineHandle) {
    if tokio::time::timeout(STALL_TIMEOUT, machine.exited()).await.is_err() {
        tracing::warn!("the node has stopped, but its state machine has not returned from a call");
    }
}
