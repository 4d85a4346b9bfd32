//! Runs a [`DiskStateMachine`](crate::machine::DiskStateMachine) within the usual sessions and agreement.
//!
//! The node's stored snapshot is only a [marker](quorumscope_base::snapshot::Exporter), which is made after the
//! database has synced. At startup the executor replays the log from that marker, and [`DiskMachine`] skips the entries
//! that the database already contains.
//!
//! A peer's export is durable before its marker, and is deleted only after the database has synced its contents. So an
//! export that exists for the stored marker is always installed, whatever the database claims.

use core::fmt;
use std::io::{self, BufRead, Read as _, Write};
use std::path::Path;
use std::sync::OnceLock;

use quorumscope_base::entry::EntryRef;
use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::snapshot::SnapshotMeta;
use quorumscope_base::types::LogIndex;

use super::position::{AppliedEntry, PositionWriter, StoredState};
use super::{StateChange, UserMachine, run_guarded};
use crate::machine::RawStateMachine as _;
use crate::machine::session::Sessions;
use crate::machine::typed::{Database, DiskResult, ExportFn, SnapshotError};

const WRONG_DATABASE_REMEDY: &str = "put this node's own database back, or replace the node through `change_voters`";

/// Two keys suffice to show that the application stores positions, and keeps those with other keys.
const KEYS_TO_VERIFY: u8 = 2;

/// The exports that a node has received.
pub trait Imports: Send {
    /// Opens the export that belongs to `marker`, if it has not been removed.
    ///
    /// # Errors
    /// Fails if the export is unreadable or corrupt.
    fn open(&self, marker: &SnapshotMeta) -> io::Result<Option<Box<dyn BufRead>>>;

    /// Durably removes the exports up to `index`.
    ///
    /// # Errors
    /// Fails if one of them may remain.
    fn remove_through(&self, index: LogIndex) -> io::Result<()>;
}

/// A [`UserMachine`] whose state is [on disk](crate::machine::OnDisk), with its sessions.
///
/// A method that returns `None` has recorded the reason as the machine's failure.
pub struct DiskMachine {
    sessions: Sessions<UserMachine>,
    imports: Box<dyn Imports>,
    /// The last entry in the database, including its open transaction.
    applied: AppliedEntry,
    is_in_transaction: bool,
    positions: PositionWriter,
    /// The number of keys whose first position has been read back.
    verified_keys: u8,
}

/// The state at one entry, which another thread can export.
pub struct PinnedState {
    /// The last entry in the state.
    pub applied: AppliedEntry,
    /// A full position.
    header: Vec<u8>,
    /// `None` until a version is active, because the database is empty until then.
    export_data: Option<ExportFn>,
}

impl DiskMachine {
    /// Opens the database in `dir`. Call [`Self::recover`] or [`Self::restore_backup`] next.
    #[must_use]
    pub fn open(machine: UserMachine, dir: &Path, imports: Box<dyn Imports>) -> Self {
        let mut disk_machine = Self {
            sessions: Sessions::new(machine),
            imports,
            applied: AppliedEntry::default(),
            is_in_transaction: false,
            positions: PositionWriter::default(),
            verified_keys: 0,
        };
        disk_machine.with_database_mut("opening", |database| database.open(dir));
        disk_machine
    }

    /// The sessions, and the machine within them.
    #[must_use]
    pub fn sessions(&self) -> &Sessions<UserMachine> {
        &self.sessions
    }

    /// Loads the stored position, and checks it against a log that runs from `marker` to `last_index`. Repeats an
    /// installation that was interrupted.
    pub fn recover(&mut self, marker: Option<&SnapshotMeta>, last_index: LogIndex) -> Option<()> {
        if let Some(marker) = marker
            && let Some(mut export) = self.open_import(marker)?
        {
            // The interrupted installation may have left the positions unreadable.
            let position_values =
                self.with_database("reading the positions", |database| Ok(database.positions().unwrap_or_default()))?;
            if let Some(stored) = StoredState::decode(&position_values) {
                self.check_cluster(&stored)?;
            }
            return self.install_from(marker, &mut export);
        }

        let compacted_index = marker.map_or(LogIndex::ZERO, |marker| marker.index);
        let position_values = self.stored_positions()?;
        if position_values.is_empty() && marker.is_some() {
            return self.reject_database(format_args!(
                "is missing or empty, but the log is compacted to index {compacted_index}"
            ));
        }
        if position_values.is_empty() {
            return self.check_unused();
        }
        let Some(stored) = StoredState::decode(&position_values) else {
            return self.reject_database(format_args!("has a corrupt or incomplete position"));
        };
        self.check_cluster(&stored)?;

        let index = stored.applied.index;
        if index < compacted_index {
            return self.reject_database(format_args!(
                "is at index {index}, but the log is compacted to index {compacted_index}, so it is an old copy, \
                 its `sync` is not durable, or the log was repaired from a peer"
            ));
        }
        if index > last_index {
            return self.reject_database(format_args!("is at index {index}, but the log ends at index {last_index}"));
        }

        self.positions = PositionWriter::superseding(&position_values);
        self.load_stored_state(stored)?;
        if let Some(marker) = marker {
            self.check_history(AppliedEntry { index: marker.index, log_time: marker.log_time })?;
        }
        self.sessions.machine_mut().end_batch();
        Some(())
    }

    /// Fills an unused database with an export of another cluster, as the state at `marker`.
    pub fn restore_backup(&mut self, marker: &SnapshotMeta, export: &mut dyn BufRead) -> Option<()> {
        self.check_unused()?;
        self.install_from(marker, export)
    }

    /// Pins the state between two batches.
    #[must_use]
    pub fn pin(&self) -> Option<PinnedState> {
        let version = self.sessions.machine().version();
        let export_data = self.with_database("pinning a snapshot", |database| match version {
            Some(version) => database.pin(version).map(Some),
            None => Ok(None),
        })?;
        let header = PositionWriter::default().next_position(self.applied, &self.sessions).value;
        Some(PinnedState { applied: self.applied, header, export_data })
    }

    /// Applies an entry, unless the database had it at startup. No client waits for the result of such an entry.
    pub(crate) fn apply_entry(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let applied = AppliedEntry { index: entry.index, log_time: entry.log_time };
        if applied.index <= self.applied.index {
            self.check_history(applied);
            return None;
        }
        self.begin_transaction()?;
        self.applied = applied;
        self.sessions.apply_entry(entry)
    }

    /// Commits the open transaction, if there is one.
    pub(crate) fn commit(&mut self) -> Option<()> {
        if !self.is_in_transaction {
            return Some(());
        }

        self.is_in_transaction = false;
        self.check_replay()?;
        let position = self.positions.next_position(self.applied, &self.sessions);
        let key = position.key;
        self.with_database_mut("committing a batch", |database| database.commit(position))?;

        if key == self.verified_keys && key < KEYS_TO_VERIFY {
            self.verified_keys += 1;
            self.verify_positions()?;
        }
        self.sessions.machine_mut().end_batch();
        Some(())
    }

    /// Makes the applied entries durable, so that neither the log nor an export is needed for them.
    pub(crate) fn sync(&self) -> Option<()> {
        self.verify_positions()?;
        self.with_database("syncing", |database| database.sync())?;
        self.with_database("deleting a received snapshot", |_| Ok(self.imports.remove_through(self.applied.index)?))
    }

    /// Brings the database to `marker`, unless it is there already.
    pub(crate) fn install_marker(&mut self, marker: &SnapshotMeta) -> Option<()> {
        match self.open_import(marker)? {
            Some(mut export) => self.install_from(marker, &mut export),
            None if marker.index <= self.applied.index => Some(()),
            None => self
                .reject_database(format_args!("needs the snapshot at index {}, whose file is missing", marker.index)),
        }
    }

    fn install_from(&mut self, marker: &SnapshotMeta, export: &mut dyn BufRead) -> Option<()> {
        let mut stored = self.with_database("reading a snapshot", |_| read_header(export))?;
        if let Some(version) = stored.agreement.version {
            self.sessions.machine().inspect_state("checking its version", |state| state.check_version(version))?;
            self.with_database_mut("installing a snapshot", |database| {
                database.install(version, export)?;
                if export.fill_buf()?.is_empty() { Ok(()) } else { Err("`install` has not read all its input".into()) }
            })?;
        }

        // The database may now have its own old positions, the exporter's, or none.
        self.positions = PositionWriter::superseding(&self.stored_positions()?);
        stored.applied = AppliedEntry { index: marker.index, log_time: marker.log_time };
        self.load_stored_state(stored)?;
        self.begin_transaction()?;
        self.commit()?;
        self.sync()?;
        self.sessions.machine_mut().notify(StateChange::Restored);
        Some(())
    }

    fn load_stored_state(&mut self, stored: StoredState) -> Option<()> {
        self.applied = stored.applied;
        self.sessions.restore_changes(stored.sessions);
        self.sessions.machine_mut().restore_agreement(stored.agreement).ok()
    }

    fn begin_transaction(&mut self) -> Option<()> {
        if !self.is_in_transaction {
            self.with_database_mut("beginning a batch", |database| database.begin())?;
            self.is_in_transaction = true;
        }
        Some(())
    }

    fn open_import(&self, marker: &SnapshotMeta) -> Option<Option<Box<dyn BufRead>>> {
        self.with_database("reading a snapshot", |_| Ok(self.imports.open(marker)?))
    }

    fn stored_positions(&self) -> Option<Vec<Vec<u8>>> {
        self.with_database("reading the positions", |database| database.positions())
    }

    /// Checks that a restart would find the applied entry, while the log can still make up for a mistake.
    fn verify_positions(&self) -> Option<()> {
        let position_values = self.stored_positions()?;
        if StoredState::decode(&position_values).is_some_and(|stored| stored.applied == self.applied) {
            return Some(());
        }
        self.fail(
            "the database does not return the positions that were committed; `commit` must store each value under its \
             key, and `positions` must return all of them",
        )
    }

    /// Keeps a replay with other results from committing. The next start would skip it, and no longer notice.
    fn check_replay(&mut self) -> Option<()> {
        self.sessions.machine_mut().verify_replay();
        let Some(index) = self.sessions.machine().agreement.replay_mismatch else { return Some(()) };
        self.sessions.machine().report_divergence(index);
        self.fail(&format!(
            "this node has diverged: its results differ from its own before the restart at index {index}; run the \
             binary that it last ran, or replace the node through `change_voters`"
        ))
    }

    fn check_unused(&self) -> Option<()> {
        if self.stored_positions()?.is_empty() && self.with_database("opening", |database| database.is_empty())? {
            return Some(());
        }
        self.fail("the database has data that did not come from this node's log; start with an empty database")
    }

    fn check_cluster(&self, stored: &StoredState) -> Option<()> {
        let expected_cluster = self.sessions.machine().agreement.cluster;
        let stored_cluster = stored.agreement.cluster;
        if stored_cluster != expected_cluster {
            return self.reject_database(format_args!(
                "belongs to cluster {stored_cluster:016x}, not to {expected_cluster:016x}"
            ));
        }
        Some(())
    }

    fn check_history(&self, log_entry: AppliedEntry) -> Option<()> {
        if log_entry.index == self.applied.index && log_entry != self.applied {
            return self.reject_database(format_args!("has another entry at index {} than the log", log_entry.index));
        }
        Some(())
    }

    fn reject_database(&self, problem: fmt::Arguments<'_>) -> Option<()> {
        self.fail(&format!("the database {problem}; {WRONG_DATABASE_REMEDY}"))
    }

    fn fail(&self, reason: &str) -> Option<()> {
        self.sessions.machine().fail(reason.into());
        None
    }

    /// Calls the database, and records an error or a panic as the machine's failure. `action` describes the call.
    fn with_database<T>(&self, action: &str, call: impl FnOnce(&dyn Database) -> DiskResult<T>) -> Option<T> {
        self.sessions.machine().inspect_state(action, |state| {
            call(state.database().ok_or(NOT_ON_DISK_ERROR)?).map_err(|error| describe_database_error(action, &error))
        })
    }

    fn with_database_mut(&mut self, action: &str, call: impl FnOnce(&mut dyn Database) -> DiskResult) -> Option<()> {
        let UserMachine { state, failure, .. } = self.sessions.machine_mut();
        run_guarded(failure, format_args!("{action}"), || {
            let database = state.as_mut().and_then(|state| state.database_mut()).ok_or(NOT_ON_DISK_ERROR)?;
            call(database).map_err(|error| describe_database_error(action, &error))
        })
    }
}

const NOT_ON_DISK_ERROR: &str = "the state machine is not an `OnDisk`";

impl PinnedState {
    /// Writes the export, in time proportional to the state.
    ///
    /// # Errors
    /// Describes the failure of `out`, or the application's error or panic.
    pub fn export(self, out: &mut dyn Write) -> Result<(), String> {
        let write = || -> DiskResult {
            out.write_all(&(self.header.len() as u64).to_le_bytes())?;
            out.write_all(&self.header)?;
            if let Some(export_data) = self.export_data {
                export_data(out)?;
            }
            Ok(out.flush()?)
        };

        let action = "exporting a snapshot";
        let failure = OnceLock::new();
        run_guarded(&failure, format_args!("{action}"), || {
            write().map_err(|error| describe_database_error(action, &error))
        });
        match failure.into_inner() {
            Some(reason) => Err(reason),
            None => Ok(()),
        }
    }
}

fn read_header(export: &mut dyn BufRead) -> DiskResult<StoredState> {
    let mut length_bytes = [0; size_of::<u64>()];
    export.read_exact(&mut length_bytes)?;
    let mut header = Vec::new();
    export.take(u64::from_le_bytes(length_bytes)).read_to_end(&mut header)?;
    Ok(StoredState::decode(&[header]).ok_or("its header is corrupt")?)
}

pub(super) fn describe_database_error(action: &str, error: &SnapshotError) -> String {
    format!("the database failed while {action}: {error}; the log is intact, so remove the cause and restart")
}
