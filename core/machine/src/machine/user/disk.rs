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

use quorumscope_base::entry::EntryRef;
use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::snapshot::SnapshotMeta;
use quorumscope_base::types::{LogIndex, WallTime};

use super::erased::DynTransaction;
use super::position::{AppliedEntry, PositionWriter, StoredState};
use super::rehearsal::rehearse_expiries;
use super::transaction::{InTransaction, Target};
use super::{Rehearsal, StateChange, UserMachine, run_guarded, run_isolated};
use crate::machine::RawStateMachine as _;
use crate::machine::session::Sessions;
use crate::machine::typed::{Database, DiskResult, ExportFn, SnapshotError};

const WRONG_DATABASE_REMEDY: &str = "put this node's own database back, or replace the node through `change_voters`";

const USED_DATABASE_ERROR: &str =
    "the database has data that did not come from this node's log; start with an empty database";

/// Two keys suffice to show that the application stores positions, and keeps those with other keys.
const KEYS_TO_VERIFY: u8 = 2;

const ROLLBACK_ERROR: &str = "the node has rolled this batch back";

/// Applies an entry within the open transaction, and returns its result if it is a command.
type ApplyEntry<'a> = &'a mut dyn FnMut(EntryRef<'_>) -> Option<ApplyResult>;

/// The end of a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    /// The transaction commits, unless the machine has failed.
    Commit,
    RollBack,
}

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
                self.in_transaction("reading the positions", Ending::RollBack, |_, transaction| {
                    Some(transaction.positions().unwrap_or_default())
                })?;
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
            let marker_entry = AppliedEntry { index: marker.index, log_time: marker.log_time };
            check_history(self.sessions.machine(), self.applied, marker_entry)?;
        }
        self.sessions.machine_mut().end_batch();
        Some(())
    }

    /// Replaces the data with an export of another cluster, as the state at `marker`. The database must be
    /// [unused](Self::check_unused), or hold the remains of an earlier call.
    pub fn restore_backup(&mut self, marker: &SnapshotMeta, export: &mut dyn BufRead) -> Option<()> {
        self.install_from(marker, export)?;
        // A backup without a version has no data, so nothing has replaced those remains.
        let has_version = self.sessions.machine().version().is_some();
        if has_version || self.with_database("opening", |database| database.is_empty())? {
            return Some(());
        }
        self.fail(USED_DATABASE_ERROR)
    }

    /// Pins the state between two batches.
    ///
    /// # Errors
    /// Describes the application's error or panic, which does not fail the machine, or the machine's earlier failure.
    pub fn pin(&self) -> Result<PinnedState, String> {
        let machine = self.sessions.machine();
        if let Some(failure) = machine.failure() {
            return Err(failure.into());
        }
        let database = machine.state.as_ref().and_then(|state| state.database()).ok_or(NOT_ON_DISK_ERROR)?;
        let export_data = match machine.version() {
            Some(version) => Some(run_export_step("pinning a snapshot", || database.pin(version))?),
            None => None,
        };
        let header = PositionWriter::default().next_position(self.applied, &self.sessions).value;
        Ok(PinnedState { applied: self.applied, header, export_data })
    }

    /// Like [`UserMachine::rehearse`], in a transaction that is rolled back.
    pub fn rehearse(&mut self, now: WallTime) -> Rehearsal {
        let mut result = None;
        if let Some((old_version, context)) = self.sessions.machine().pending_migration(now) {
            let action = "rehearsing the migration";
            result = self.in_transaction(action, Ending::RollBack, |_, transaction| {
                Some(run_isolated(action, || {
                    transaction.activate(Some(old_version), &context)?;
                    rehearse_expiries(transaction, &context)?;
                    Ok(0)
                }))
            });
        }
        self.sessions.machine().finish_rehearsal(result.unwrap_or(Ok(0)))
    }

    /// Calls `apply_entries` within one transaction, and commits it. It is not called if the transaction cannot begin.
    pub(crate) fn apply_batch(&mut self, apply_entries: &mut dyn FnMut(ApplyEntry<'_>)) -> Option<()> {
        let key = self.in_transaction("writing a batch", Ending::Commit, |this, transaction| {
            this.apply_in(transaction, apply_entries);
            this.check_replay()?;
            let position = this.positions.next_position(this.applied, &this.sessions);
            let key = position.key;
            this.guard("storing a position", || transaction.store_position(position))?;
            Some(key)
        })?;

        if key == self.verified_keys && key < KEYS_TO_VERIFY {
            self.verified_keys += 1;
            self.verify_positions()?;
        }
        self.sessions.machine_mut().end_batch();
        Some(())
    }

    /// Applies each entry, unless the database had it at startup. No client waits for the result of such an entry.
    fn apply_in(&mut self, transaction: &mut dyn DynTransaction, apply_entries: &mut dyn FnMut(ApplyEntry<'_>)) {
        let sessions = core::mem::replace(&mut self.sessions, Sessions::new(UserMachine::placeholder()));
        let mut sessions =
            sessions.map_machine(|machine| InTransaction { machine, target: Target::Transaction(transaction) });
        apply_entries(&mut |entry| {
            let log_entry = AppliedEntry { index: entry.index, log_time: entry.log_time };
            if log_entry.index <= self.applied.index {
                check_history(&sessions.machine().machine, self.applied, log_entry);
                return None;
            }
            self.applied = log_entry;
            sessions.apply_entry(entry)
        });
        self.sessions = sessions.map_machine(|in_transaction| in_transaction.machine);
    }

    /// Makes the applied entries durable, so that neither the log nor an export is needed for them. Call
    /// [`Self::verify_positions`] first.
    pub(crate) fn sync(&self) -> Option<()> {
        self.with_database("syncing", |database| database.sync())?;
        self.guard("deleting a received snapshot", || Ok(self.imports.remove_through(self.applied.index)?))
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
        let mut stored = self.guard("reading a snapshot", || read_header(export))?;
        if let Some(version) = stored.agreement.version {
            self.sessions.machine().inspect_state("checking its version", |state| state.check_version(version))?;
            self.with_database_mut("installing a snapshot", |database| {
                database.install(version, export)?;
                if export.fill_buf()?.is_empty() {
                    Ok(())
                } else {
                    Err("`install` must read its input to the end".into())
                }
            })?;
        }

        // The database may now have its own old positions, the exporter's, or none.
        self.positions = PositionWriter::superseding(&self.stored_positions()?);
        stored.applied = AppliedEntry { index: marker.index, log_time: marker.log_time };
        self.load_stored_state(stored)?;
        self.apply_batch(&mut |_| {})?;
        self.verify_positions()?;
        self.sync()?;
        self.sessions.machine_mut().notify(StateChange::Restored);
        Some(())
    }

    fn load_stored_state(&mut self, stored: StoredState) -> Option<()> {
        self.applied = stored.applied;
        self.sessions.restore_changes(stored.sessions);
        self.sessions.machine_mut().restore_agreement(stored.agreement).ok()?;

        // A write ends by reading the next expiry.
        let action = "reading the next expiry";
        self.in_transaction(action, Ending::RollBack, |this, transaction| {
            let target = &mut Target::Transaction(transaction);
            this.sessions.machine_mut().write(target, format_args!("{action}"), |_| Ok(()))
        })
    }

    /// Calls `work` within a transaction. The application's state is lent to that transaction, so `work` cannot reach it.
    fn in_transaction<T>(
        &mut self,
        action: &str,
        ending: Ending,
        work: impl FnOnce(&mut Self, &mut dyn DynTransaction) -> Option<T>,
    ) -> Option<T> {
        if self.sessions.failure().is_some() {
            return None;
        }
        let mut state = self.sessions.machine_mut().state.take()?;
        let mut work = Some(work);
        let mut value = None;
        let mut must_roll_back = false;
        let result = run_isolated(action, || {
            Ok(state.in_transaction(&mut |transaction| {
                value = work.take().and_then(|work| work(self, transaction));
                must_roll_back = ending == Ending::RollBack || self.sessions.failure().is_some();
                if must_roll_back { Err(ROLLBACK_ERROR.into()) } else { Ok(()) }
            }))
        });

        let machine = self.sessions.machine_mut();
        machine.state = Some(state);
        match result {
            Err(panic) => machine.fail(panic),
            Ok(Ok(())) if work.is_some() || must_roll_back => machine
                .fail("`write_batch` must call `Batch::run`, and if that fails, roll back and return its error".into()),
            Ok(Err(error)) if !must_roll_back => machine.fail(describe_database_error(action, &error)),
            Ok(Ok(()) | Err(_)) => {}
        }
        if machine.failure().is_some() { None } else { value }
    }

    /// Records an error or a panic of `call` as the machine's failure. `action` describes the call.
    fn guard<T>(&self, action: &str, call: impl FnOnce() -> DiskResult<T>) -> Option<T> {
        let failure = &self.sessions.machine().failure;
        run_guarded(failure, format_args!("{action}"), || {
            call().map_err(|error| describe_database_error(action, &error))
        })
    }

    fn open_import(&self, marker: &SnapshotMeta) -> Option<Option<Box<dyn BufRead>>> {
        self.guard("reading a snapshot", || Ok(self.imports.open(marker)?))
    }

    fn stored_positions(&mut self) -> Option<Vec<Vec<u8>>> {
        let action = "reading the positions";
        self.in_transaction(action, Ending::RollBack, |this, transaction| {
            this.guard(action, || transaction.positions())
        })
    }

    /// Checks that a restart would find the applied entry, while the log can still make up for a mistake.
    pub(crate) fn verify_positions(&mut self) -> Option<()> {
        let position_values = self.stored_positions()?;
        if StoredState::decode(&position_values).is_some_and(|stored| stored.applied == self.applied) {
            return Some(());
        }
        self.fail(
            "the database does not return the positions that were committed; `store_position` must store each value \
             under its key, `write_batch` must commit, and `positions` must return all of them",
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

    /// Fails the machine if the database has data or positions.
    pub fn check_unused(&mut self) -> Option<()> {
        if self.stored_positions()?.is_empty() && self.with_database("opening", |database| database.is_empty())? {
            return Some(());
        }
        self.fail(USED_DATABASE_ERROR)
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

    fn reject_database(&self, problem: fmt::Arguments<'_>) -> Option<()> {
        self.fail(&format!("the database {problem}; {WRONG_DATABASE_REMEDY}"))
    }

    fn fail(&self, reason: &str) -> Option<()> {
        self.sessions.machine().fail(reason.into());
        None
    }

    /// Calls the database, and records an error or a panic as the machine's failure. `action` describes the call.
    fn with_database<T>(&self, action: &str, call: impl FnOnce(&dyn Database) -> DiskResult<T>) -> Option<T> {
        let database = self.sessions.machine().state.as_ref().and_then(|state| state.database());
        self.guard(action, || call(database.ok_or(NOT_ON_DISK_ERROR)?))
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
        run_export_step("exporting a snapshot", || {
            out.write_all(&(self.header.len() as u64).to_le_bytes())?;
            out.write_all(&self.header)?;
            if let Some(export_data) = self.export_data {
                export_data(out)?;
            }
            Ok(out.flush()?)
        })
    }
}

/// Makes a call that only reads the database, so that its failure need not stop the node.
fn run_export_step<T>(action: &str, call: impl FnOnce() -> DiskResult<T>) -> Result<T, String> {
    run_isolated(action, || call().map_err(|error| format!("the database failed while {action}: {error}")))
}

/// Fails `machine` if the database's last entry is not the one that the log has at that index.
fn check_history(machine: &UserMachine, applied: AppliedEntry, log_entry: AppliedEntry) -> Option<()> {
    if log_entry.index == applied.index && log_entry != applied {
        machine.fail(format!(
            "the database has another entry at index {} than the log; {WRONG_DATABASE_REMEDY}",
            applied.index
        ));
        return None;
    }
    Some(())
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
