//! The defaults, startup and backups of a node whose state is [on disk](crate::OnDisk).

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Write};

use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::{AppliedEntry, DiskMachine, PinnedState, UserMachine};
use quorumscope_core::membership::Membership;
use quorumscope_core::recovery::Salvage;
use quorumscope_core::snapshot::{Blob, Sink, Snapshot, SnapshotMeta};
use quorumscope_core::types::{Digest, LogIndex, Term};

use crate::runtime::exports::OnDiskOptions;
use crate::runtime::{Machine, NodeError, offline};
use crate::setup::backup::application::{Backup, BackupWriter, Header};
use crate::setup::config::Config;
use crate::setup::config::ReplicaConfig;
use crate::storage::disk::{StateDirs, holds_store};
use crate::storage::store::StoreError;

/// The default entries and bytes between two snapshots. A snapshot costs only a sync, and the log is in memory.
const DEFAULT_SNAPSHOT_ENTRIES: u64 = 20_000;
const DEFAULT_SNAPSHOT_BYTES: u64 = 8 << 20;

/// The default size of a log segment. A restart reads each segment into memory, including the spare ones.
const DEFAULT_SEGMENT_BYTES: u64 = 4 << 20;

/// The log retained for peers, and the entries that wait for the database, as multiples of `snapshot_bytes`.
const RETAINED_LOG_FACTOR: u64 = 3;
const BACKLOG_FACTOR: u64 = 4;

/// An empty file in the data directory. It shows that the database holds the remains of a restore, which the next may replace.
const RESTORING_FILE: &str = "restoring";

/// Rejects a Byzantine protocol, and fills in the defaults for a state on disk.
pub(super) fn configure(config: &mut ReplicaConfig, machine_name: &str) -> Result<(), NodeError> {
    let protocol = config.cluster.protocol;
    if protocol.is_byzantine() {
        return Err(NodeError::Input(format!(
            "{machine_name} keeps its state on disk, but {protocol} signs a hash of the whole state; use Raft or Paxos, \
             or keep the state in memory"
        )));
    }
    config.is_on_disk = true;
    config.consensus.snapshot_threshold.get_or_insert(DEFAULT_SNAPSHOT_ENTRIES);
    config.consensus.snapshot_bytes.get_or_insert(DEFAULT_SNAPSHOT_BYTES);
    config.node.segment_bytes.get_or_insert(DEFAULT_SEGMENT_BYTES);
    Ok(())
}

/// Prepares the directories of a node that is about to start from `marker`.
pub(super) fn prepare(config: &Config, marker: Option<&SnapshotMeta>) -> Result<OnDiskOptions, NodeError> {
    let snapshot_bytes = config.consensus.snapshot_bytes.unwrap_or(0).max(DEFAULT_SNAPSHOT_BYTES);
    Ok(OnDiskOptions {
        dirs: StateDirs::prepare(&config.node.data, marker)?,
        retained_log_bytes: snapshot_bytes.saturating_mul(RETAINED_LOG_FACTOR),
        backlog_bytes: snapshot_bytes.saturating_mul(BACKLOG_FACTOR),
    })
}

/// Opens the database for a log that runs from `marker` to `last_index`. An error becomes the machine's failure.
pub(super) fn recover(
    state: UserMachine,
    dirs: &StateDirs,
    marker: Option<&SnapshotMeta>,
    last_index: LogIndex,
) -> Machine {
    let mut machine = open_database(state, dirs);
    machine.recover(marker, last_index);
    let blank_machine = || Sessions::new(UserMachine::placeholder());
    Machine::new(blank_machine(), blank_machine).with_state(machine)
}

/// Fills the database from a backup, and then formats the store.
pub(super) fn restore(config: &ReplicaConfig, state: UserMachine, backup: &Snapshot) -> Result<(), NodeError> {
    if holds_store(&config.node.data) {
        return Err(StoreError::Formatted.into());
    }
    let mut export = backup.data.reader().ok_or_else(|| NodeError::input("the backup is not in a file"))?;
    let meta = offline::restored_meta(config, &backup.meta);
    let mut machine = open_database(state, &StateDirs::prepare(&config.node.data, None)?);

    let restoring = config.node.data.join(RESTORING_FILE);
    let file_error = |error| StoreError::Io(format!("updating {}: {error}", restoring.display()));
    if !restoring.exists() {
        machine.check_unused();
        offline::check_failure(&machine)?;
        File::create(&restoring).map_err(file_error)?;
        File::open(&config.node.data).and_then(|dir| dir.sync_all()).map_err(file_error)?;
    }

    machine.restore_backup(&meta, &mut export);
    offline::check_failure(&machine)?;
    offline::format(config, Some(Snapshot { meta, data: Blob::default() }))?;
    Ok(fs::remove_file(&restoring).map_err(file_error)?)
}

/// Applies the rest of a retired node's history to its database, and writes a backup of the result.
pub(super) fn retire(
    config: &ReplicaConfig,
    state: UserMachine,
    salvage: &Salvage,
    write: impl FnOnce(PinnedState) -> Result<Backup, NodeError>,
) -> Result<Backup, NodeError> {
    let marker = salvage.snapshot.as_ref().map(|marker| &marker.meta);
    let mut machine = open_database(state, &StateDirs::prepare(&config.node.data, marker)?);
    machine.recover(marker, salvage.last.index);
    offline::replay(&mut machine, salvage)?;
    write(machine.pin().map_err(NodeError::StateMachine)?)
}

/// Streams a state into a backup file, and commits the file.
pub(super) fn write_backup(
    file: BackupWriter,
    machine_name: String,
    cluster: u64,
    state: PinnedState,
) -> io::Result<Backup> {
    let AppliedEntry { index, log_time } = state.applied;
    // A restored cluster has its own terms and members.
    let membership = Membership::default();
    let meta = SnapshotMeta { index, term: Term(0), log_time, membership, digest: Digest(0), subscription: None };

    // The writer takes an `Fn`, but the export consumes the state, so it moves through a `Cell`.
    let state = Cell::new(Some(state));
    let export_result = Cell::new(Ok(()));
    let backup = file.write(&Header { machine: machine_name, cluster, meta }, &|out| {
        if let Some(state) = state.take() {
            export_result.set(state.export(&mut SinkWriter(out)));
        }
    })?;
    export_result.into_inner().map_err(io::Error::other)?;
    file.commit()?;
    Ok(backup)
}

fn open_database(state: UserMachine, dirs: &StateDirs) -> DiskMachine {
    DiskMachine::open(state, &dirs.database, Box::new(dirs.clone()))
}

struct SinkWriter<'a>(Sink<'a>);

impl Write for SinkWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (self.0)(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
