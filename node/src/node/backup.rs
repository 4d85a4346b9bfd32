//! Backups, restores, and the recovery from a lost quorum.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::{DiskMachine, UserMachine};
use quorumscope_core::recovery::Salvage;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::NodeId;
use tokio::time::{Instant, timeout_at};
use tracing::{Instrument as _, info_span};

use super::agreement::files::NodeSupervisor;
use super::agreement::replica_info;
use super::error::Rejection;
use super::handle::{Connection, Handle};
use super::{Node, config_for_machine, on_disk, stored_machine_name};
use crate::os::lock;
use crate::runtime::machine_thread::{CallError, MachineLock};
use crate::runtime::{NodeError, StateCopy, offline};
use crate::setup::backup::application::{Backup, BackupWriter, Header, OpenBackup};
use crate::setup::config::Config;
use crate::setup::config::ReplicaConfig;

/// How long after the request timeout a backup still waits for the state machine, which may serialize a large state.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(300);

/// The failed calls of [`Handle::backup`] since the node started.
#[derive(Debug, Default)]
pub(super) struct BackupFailures {
    pub(super) count: u64,
    /// `None` if the latest call has succeeded.
    pub(super) last_error: Option<String>,
}

/// The result of [`Node::retire`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retired {
    /// The backup that was written.
    pub backup: Backup,
    /// Of several survivors, the one with the highest rank has the most recent log.
    pub rank: (u64, u64),
    /// The other voters that were not named as lost. Retire them too, and then call [`Node::retire_with_votes`] on the
    /// one with the highest `rank`.
    pub survivors: Vec<NodeId>,
    /// The values that the node has voted for, in an opaque encoding. They contain commands, so protect them like the
    /// backup. Empty under Raft.
    pub votes: Vec<u8>,
}

impl<S: StateMachine> Handle<S> {
    /// Writes a new file that contains every command completed before the call. It works on any member, which keeps
    /// serving requests, and needs as much memory as a snapshot.
    ///
    /// The file appears only once it is complete and durable. It is neither signed nor encrypted. The
    /// [timeout](Self::with_timeout) limits the wait for a quorum, not the time for writing.
    ///
    /// # Errors
    /// [`Rejection::Backup`] if the state cannot be saved, if the file exists or cannot be written, or if another backup
    /// is in progress. Otherwise as for [`Self::read`]. Without a quorum, use [`Node::retire`]. The node keeps running,
    /// and the call can be repeated.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// let backup = node.backup("/backups/monday").await?;
    /// println!("saved the state at index {}", backup.index);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn backup(&self, path: impl AsRef<Path>) -> Result<Backup, Rejection> {
        let backup = self.connection.backup(stored_machine_name::<S>(), path.as_ref().to_owned(), self.deadline());
        let result = backup.instrument(info_span!("consensus.backup", node = %self.id())).await;
        let mut failures = lock(&self.connection.backup_failures);
        failures.count += u64::from(result.is_err());
        failures.last_error = result.as_ref().err().map(Rejection::to_string);
        result
    }
}

impl<S: StateMachine> Node<S> {
    /// Initializes a data directory with the state of a backup, in place of [`Node::init`]. Blocks until it is done.
    ///
    /// `config` belongs to a *new* cluster, with a new [`Authority`](crate::Authority), so that no member of the old
    /// cluster can connect to it. Its size and protocol may differ. On all its nodes, now and at every start,
    /// `cluster.backup` must be the backup's [name](Backup::name). Restore each initial member from the same file.
    /// `initial` is as for [`Node::start`].
    ///
    /// Indexes continue 2³² above the backup's, so that none is used twice. Terms start again.
    ///
    /// # Errors
    /// Fails if the file is damaged or belongs to another state machine or a newer version, if `config` does not meet
    /// these conditions, or as [`Node::init`] does. After an error or a crash, the call can be repeated.
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let backup = Backup::verify("/backups/monday")?;
    /// let plan = ClusterPlan { backup: Some(backup.name), ..ClusterPlan::default() };
    /// for config in Config::generate("restored", &plan)? {
    ///     Node::restore(&config, Counter::default, "/backups/monday")?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn restore(config: &Config, initial: impl FnOnce() -> S, path: impl AsRef<Path>) -> Result<(), NodeError> {
        let config = config_for_machine::<S>(config.clone())?;
        let backup_snapshot = open_backup(&config, &stored_machine_name::<S>(), path.as_ref())?;
        if S::IS_ON_DISK {
            return on_disk::restore(
                &config,
                UserMachine::in_cluster(initial(), replica_info(&config)),
                &backup_snapshot,
            );
        }

        let mut machine = offline_machine(initial(), &config);
        offline::install(&mut machine, &backup_snapshot)?;
        machine.clear_convictions();
        let data = machine.snapshot().into();
        offline::check_failure(&machine)?;
        let meta = SnapshotMeta {
            digest: machine.snapshot_digest(),
            ..offline::restored_meta(&config, &backup_snapshot.meta)
        };
        offline::format(&config, Some(Snapshot { meta, data }))
    }

    /// Writes a backup from one survivor of a cluster that has permanently lost its quorum. [`Node::restore`] then
    /// creates a new cluster from it. Blocks until it is done.
    ///
    /// [Shut the node down](Node::shutdown) first. It can never start again. `lost` names the members that are gone for
    /// good, and `initial` is as for [`Node::start`].
    ///
    /// The backup has every command that the node had stored or voted for, including some whose outcome was unknown.
    /// Commands that reached only the lost nodes are lost.
    ///
    /// # Errors
    /// Fails without retiring the node if it is running, if a quorum survives without `lost`, or if `path` exists or
    /// cannot be created. Also fails if this binary does not repeat the node's earlier results. After any error the data
    /// is intact, and the call can be repeated.
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # async fn example(node: Node<Counter>, config: Config) -> Result<(), Box<dyn std::error::Error>> {
    /// node.shutdown().await;
    /// let retired = Node::retire(&config, Counter::default, &[NodeId(2), NodeId(3)], "/backups/n1")?;
    /// println!("restore the backup {}", retired.backup.name);
    /// # Ok(())
    /// # }
    /// ```
    pub fn retire(
        config: &Config,
        initial: impl FnOnce() -> S,
        lost: &[NodeId],
        path: impl AsRef<Path>,
    ) -> Result<Retired, NodeError> {
        Self::retire_with_votes(config, initial, lost, &[], path)
    }

    /// Like [`Node::retire`], but adds the [votes](Retired::votes) of the other survivors. Call it on the survivor with
    /// the highest rank, after retiring them all, and restore this backup.
    ///
    /// A survivor with a lower rank may still have voted for a later command, even an acknowledged one. The votes are not
    /// verified, so leave out any survivor that you do not trust. Under Raft this call adds nothing: the highest rank
    /// has every committed command that any survivor holds.
    ///
    /// A state [on disk](crate::OnDisk) cannot undo a command. Under Paxos it therefore applies no votes, not even its
    /// own, until it gets those of all other survivors. After that, repeat the call only with the same votes.
    ///
    /// # Errors
    /// Fails like [`Node::retire`]. Also fails if any of `votes` is corrupt, or comes from another cluster or from a
    /// survivor with a higher rank, or if a state on disk gets the votes of only some survivors.
    pub fn retire_with_votes(
        config: &Config,
        initial: impl FnOnce() -> S,
        lost: &[NodeId],
        votes: &[Vec<u8>],
        path: impl AsRef<Path>,
    ) -> Result<Retired, NodeError> {
        let path = path.as_ref();
        let file_error = |error| NodeError::Input(describe_file_error(path, &error));
        let config = config_for_machine::<S>(config.clone())?;
        let file = BackupWriter::create(path).map_err(file_error)?;
        let offline::RetiredStore { salvage, survivors, votes } = offline::retire(&config, lost, votes)?;

        let _lock = MachineLock::try_acquire(&config.node.data)?;
        if S::IS_ON_DISK {
            let mut machine = UserMachine::in_cluster(initial(), replica_info(&config));
            NodeSupervisor::open(&config, S::VERSION)?.attach(&mut machine, salvage.last.index);
            let write = |state| {
                on_disk::write_backup(file, stored_machine_name::<S>(), config.cluster.id, state).map_err(file_error)
            };
            let backup = on_disk::retire(&config, machine, &salvage, write)?;
            return Ok(Retired { backup, rank: salvage.rank, survivors, votes });
        }

        let (machine, meta) = replay_verified(initial(), &config, &salvage)?;
        let (digest, state) = machine.stream();
        let meta = SnapshotMeta { digest, ..meta };
        let header = Header { machine: S::name().into(), cluster: config.cluster.id, meta };
        let backup = file.write(&header, &state).map_err(file_error)?;
        offline::check_failure(&machine)?;
        file.commit().map_err(file_error)?;
        Ok(Retired { backup, rank: salvage.rank, survivors, votes })
    }
}

impl Connection {
    async fn backup(&self, machine_name: String, path: PathBuf, deadline: Instant) -> Result<Backup, Rejection> {
        self.barrier(deadline).await?;
        self.wait_until_verified(deadline).await?;
        if self.config.is_on_disk {
            return self.backup_database(machine_name, path, deadline).await;
        }
        let cluster = self.config.cluster.id;
        let copy = timeout_at(deadline + FREEZE_TIMEOUT, self.replica.begin_backup());
        let Some(copy) = copy.await.map_err(|_| Rejection::Busy)? else {
            self.check_running()?;
            return Err(Rejection::Backup("the node is writing a backup or receiving a snapshot; try again".into()));
        };
        let written = copy.write(move |state| {
            write_copy(state, &machine_name, cluster, &path)
                .map_err(|error| Rejection::Backup(describe_file_error(&path, &error)))
        });
        written.await.map_err(|error| Rejection::Backup(error.to_string()))?
    }

    async fn backup_database(
        &self,
        machine_name: String,
        path: PathBuf,
        deadline: Instant,
    ) -> Result<Backup, Rejection> {
        let pinning = self.machine.call(|machine, _| machine.get::<DiskMachine>().map(DiskMachine::pin));
        let state = match timeout_at(deadline + FREEZE_TIMEOUT, pinning).await.map_err(|_| Rejection::Busy)? {
            Ok(Some(pinned)) => pinned.map_err(Rejection::Backup)?,
            Err(CallError::Overloaded) => return Err(Rejection::Overloaded),
            Ok(None) | Err(CallError::Stopped) => return Err(Rejection::Stopped(self.replica.failure().await)),
        };
        let cluster = self.config.cluster.id;
        let written = tokio::task::spawn_blocking(move || {
            let backup =
                BackupWriter::create(&path).and_then(|file| on_disk::write_backup(file, machine_name, cluster, state));
            backup.map_err(|error| Rejection::Backup(describe_file_error(&path, &error)))
        });
        written.await.map_err(|error| Rejection::Backup(error.to_string()))?
    }
}

/// Replays a retired node's history as a start would: from its first initial state, and against its recorded results.
fn replay_verified<S: StateMachine>(
    state: S,
    config: &ReplicaConfig,
    salvage: &Salvage,
) -> Result<(Sessions<UserMachine>, SnapshotMeta), NodeError> {
    let mut machine = UserMachine::in_cluster(state, replica_info(config));
    let mut supervisor = NodeSupervisor::open(config, S::VERSION)?;
    if salvage.snapshot.is_none() {
        supervisor.pin_initial_state(&mut machine);
    }
    // With the votes of other survivors, a later call may replay other uncommitted entries.
    supervisor.records_results = false;
    supervisor.attach(&mut machine, salvage.last.index);

    let mut machine = Sessions::new(machine);
    let meta = offline::replay(&mut machine, salvage)?;
    if let Some(index) = machine.machine().agreement().replay_mismatch() {
        let mut message = format!(
            "this binary's results differ from the node's earlier ones at index {index}; the data is intact, so retire \
             the node with the binary that it last ran"
        );
        if config.cluster.protocol.is_byzantine() && index.0 > salvage.rank.0 {
            message.push_str(
                ". If this is that binary, the node applied a batch that it had not yet stored. Then create an empty \
                 file `accept-replay` in its data directory, retire it again, and combine the survivors' votes",
            );
        }
        return Err(NodeError::StateMachine(message));
    }
    Ok((machine, meta))
}

fn write_copy(copy: StateCopy, machine_name: &str, cluster: u64, path: &Path) -> io::Result<Backup> {
    let file = BackupWriter::create(path)?;
    let written = copy.stream(|meta, state| {
        let header = Header { machine: machine_name.into(), cluster, meta };
        file.write(&header, &state)
    });
    let backup = written.map_err(io::Error::other)??;
    file.commit()?;
    Ok(backup)
}

/// Returns the state in a backup file, if the node may be restored from it.
fn open_backup(config: &ReplicaConfig, machine_name: &str, path: &Path) -> Result<Snapshot, NodeError> {
    let file = OpenBackup::open(path).map_err(|error| NodeError::Input(describe_file_error(path, &error)))?;
    let name = &file.backup.name;
    let problem = if file.machine != machine_name {
        format!("the backup holds a `{}`, not a `{machine_name}`; check the path", file.machine)
    } else if file.cluster == config.cluster.id {
        "the backup comes from this cluster, whose other members could return; restore it into a new cluster, from \
         `Config::generate` or a new `Authority`"
            .into()
    } else if config.cluster.backup.as_ref() != Some(name) {
        format!("the cluster was not created for this backup; set `cluster.backup` to \"{name}\" on all its nodes")
    } else if !offline::needs_backup(config) {
        "this node joins a running cluster and copies its state; call `Node::init`".into()
    } else {
        return Ok(file.snapshot);
    };
    Err(NodeError::Input(format!("{}: {problem}", path.display())))
}

/// Wraps a state for use without a running node.
fn offline_machine<S: StateMachine>(state: S, config: &ReplicaConfig) -> Sessions<UserMachine> {
    Sessions::new(UserMachine::in_cluster(state, replica_info(config)))
}

fn describe_file_error(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}
