//! The files with which a node verifies its replay after a restart.
//!
//! They are written on the state machine's thread, and survive the end of the process. The record is never synced. After
//! a power loss it may be old or corrupt, and then the checks in the log remain.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use quorumscope_core::machine::user::{Agreement, ReplayRecord, Supervisor, UserMachine};
use quorumscope_core::types::LogIndex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::runtime::verification::Verification;
use crate::setup::config::ReplicaConfig;
use crate::storage::store::StoreError;

/// Holds the [`ReplayRecord`].
const RECORD_FILE: &str = "replay-record";

/// Holds the version and the snapshot of the initial state, until the store has a snapshot.
const INITIAL_STATE_FILE: &str = "initial-state";

/// An empty file with which the operator accepts the next replay, whatever its results.
const ACCEPT_REPLAY_FILE: &str = "accept-replay";

/// A node's [`Supervisor`].
pub(in crate::node) struct NodeSupervisor {
    dir: PathBuf,
    cluster: u64,
    record_file: File,
    /// Whether to add new results to the stored record.
    pub(in crate::node) records_results: bool,
    is_failure_reported: bool,
    /// The version of this binary.
    version: u32,
    pub(in crate::node) verification: watch::Sender<Verification>,
}

impl NodeSupervisor {
    /// The caller must hold the lock on the data directory.
    pub(in crate::node) fn open(config: &ReplicaConfig, version: u32) -> Result<Self, StoreError> {
        let path = config.node.data.join(RECORD_FILE);
        let record_file =
            open_for_writing(&path).map_err(|error| StoreError::Io(format!("opening {}: {error}", path.display())))?;
        Ok(Self {
            dir: config.node.data.clone(),
            cluster: config.cluster.id,
            record_file,
            records_results: true,
            is_failure_reported: false,
            version,
            verification: watch::Sender::default(),
        })
    }

    /// Gives `machine` the initial state of the node's first run, or stores it in that run.
    pub(in crate::node) fn pin_initial_state(&mut self, machine: &mut UserMachine) {
        if let Some((version, initial)) = self.read_checksummed::<(u32, Vec<u8>)>(INITIAL_STATE_FILE) {
            machine.reset(version, &initial);
        } else if let Some(initial) = machine.initial_state() {
            let write_result = self.store_initial_state(&initial);
            self.warn_once_on_error(write_result);
        }
    }

    /// Syncs the file before the node starts. The kernel would otherwise write a large state back in one burst, seconds
    /// later, and could delay the log's syncs for long enough to replace the leader.
    fn store_initial_state(&self, initial: &(u32, Vec<u8>)) -> io::Result<()> {
        let file = open_for_writing(&self.dir.join(INITIAL_STATE_FILE))?;
        self.write_checksummed(&file, initial)?;
        file.sync_data()
    }

    /// Deletes the stored initial state, if there is one.
    pub(in crate::node) fn forget_initial_state(&self) {
        drop(fs::remove_file(self.dir.join(INITIAL_STATE_FILE)));
    }

    /// Supervises a machine that has applied nothing yet. `last_index` is the end of the stored log.
    pub(in crate::node) fn attach(mut self, machine: &mut UserMachine, last_index: LogIndex) {
        let mut record: ReplayRecord = self.read_checksummed(RECORD_FILE).unwrap_or_default();
        if fs::remove_file(self.dir.join(ACCEPT_REPLAY_FILE)).is_ok() {
            tracing::warn!(through = last_index.0, "the operator has accepted other results for the stored log");
            record.accept_through(last_index);
            self.store_record(&record);
        }
        machine.supervise(Box::new(self), record);
    }

    fn store_record(&mut self, record: &ReplayRecord) {
        let write_result = self.write_checksummed(&self.record_file, record);
        self.warn_once_on_error(write_result);
    }

    /// Returns `None` if the file is missing, is corrupt or belongs to another cluster.
    fn read_checksummed<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let bytes = fs::read(self.dir.join(name)).ok()?;
        let (cluster, checksum, contents): (u64, u32, &[u8]) = postcard::from_bytes(&bytes).ok()?;
        if cluster != self.cluster || checksum != crc32c::crc32c(contents) {
            return None;
        }
        postcard::from_bytes(contents).ok()
    }

    /// Overwrites the start of the file.
    fn write_checksummed(&self, file: &File, value: &impl Serialize) -> io::Result<()> {
        let contents = postcard::to_allocvec(value).map_err(io::Error::other)?;
        let encoded = postcard::to_allocvec(&(self.cluster, crc32c::crc32c(&contents), contents));
        file.write_all_at(&encoded.map_err(io::Error::other)?, 0)
    }

    /// Logs only the first error, and continues, because a full disk must not stop the node.
    fn warn_once_on_error(&mut self, write_result: io::Result<()>) {
        if let Err(error) = write_result
            && !self.is_failure_reported
        {
            self.is_failure_reported = true;
            tracing::warn!(%error, "cannot record the node's results, so a restart will verify less of its replay");
        }
    }
}

impl Supervisor for NodeSupervisor {
    fn on_agreement(&mut self, agreement: &Agreement) {
        let admits_all = agreement.version() == Some(self.version);
        self.verification.send_modify(|verification| {
            if verification.agreement.version() != agreement.version() {
                tracing::info!(version = agreement.version(), "a version of the state machine is active");
            }
            verification.agreement.clone_from(agreement);
            verification.is_version_active = admits_all;
        });
    }

    fn on_record(&mut self, record: &ReplayRecord) {
        if self.records_results {
            self.store_record(record);
        }
    }

    fn on_initial_state_disputed(&mut self) {
        self.forget_initial_state();
    }

    fn on_diverged(&self, index: LogIndex) {
        self.verification.send_modify(|verification| verification.diverged_at = Some(index));
    }
}

fn open_for_writing(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(false).mode(0o600).open(path)
}
