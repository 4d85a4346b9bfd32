//! The interface for an application that keeps its state in a database.

use core::cell::OnceCell;
use core::fmt;
use core::ops::Deref;
use std::io::{BufRead, Write};
use std::path::Path;

use quorumscope_base::types::WallTime;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Context, Previous, SnapshotError, Snapshotter, StateMachine, short_type_name};

/// The result of a call into a [`DiskStateMachine`]. An error stops the node, and leaves its log intact.
pub type DiskResult<T = ()> = Result<T, SnapshotError>;

/// Records how far a [`DiskStateMachine`] has applied the log, and the results that a retry may still need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The position replaces the earlier one with this key. Those with other keys must remain.
    pub key: u8,
    /// Opaque bytes. On average, they are a few hundred more than twice the outputs of the batch.
    pub value: Vec<u8>,
}

/// A replicated state in a database, which may be larger than memory. It runs under Raft and Paxos, as [`OnDisk`].
///
/// Each batch of commands is one transaction: [`begin`](Self::begin), [`apply`](Self::apply) for each command, and
/// [`commit`](Self::commit). After a restart, the node continues after the last committed batch. As in a
/// [`StateMachine`], all changes must be deterministic. Nothing else may change the data.
///
/// # Errors
/// An error or a panic in any method stops the node. An open transaction is then dropped without a commit. To reject a
/// command, return an [`Output`](Self::Output) that says so.
pub trait DiskStateMachine: Send + Sized + 'static {
    /// See [`StateMachine::Command`].
    type Command: Serialize + DeserializeOwned;

    /// See [`StateMachine::Output`]. Replicas compare their outputs, not their databases.
    type Output: Serialize + DeserializeOwned;

    /// A view of the data that later transactions do not change.
    type Snapshot: Send + 'static;

    /// See [`StateMachine::VERSION`].
    const VERSION: u32 = 1;

    /// Whether the database has no data. A node refuses data without a position, because its peers would lack it.
    fn is_empty(&self) -> DiskResult<bool>;

    /// Returns the [value](Position::value) of every stored position, in any order.
    fn positions(&self) -> DiskResult<Vec<Vec<u8>>>;

    /// Begins a transaction.
    fn begin(&mut self) -> DiskResult;

    /// Applies a committed command within the transaction. It must see the changes of the commands before it.
    fn apply(&mut self, command: Self::Command, context: &Context) -> DiskResult<Self::Output>;

    /// Stores `position` within the transaction, and commits it atomically. No fsync is needed: a crash may undo any
    /// number of the last transactions since [`sync`](Self::sync).
    fn commit(&mut self, position: Position) -> DiskResult;

    /// Makes all committed transactions survive a power loss. The node then compacts its log.
    fn sync(&self) -> DiskResult;

    /// Pins the committed data, for a peer or a backup. Commands wait for this call, so it should copy nothing.
    fn snapshot(&self) -> DiskResult<Self::Snapshot>;

    /// Writes the data of `snapshot` in the format of the active `version`. The positions are not needed. It runs on
    /// another thread, while commands continue.
    fn export(snapshot: Self::Snapshot, version: u32, out: &mut dyn Write) -> DiskResult;

    /// Replaces all data with the output of [`export`](Self::export), outside a transaction of the node.
    ///
    /// It need be neither atomic nor durable. After a crash, the node opens the database and repeats the call.
    fn install(&mut self, version: u32, input: &mut dyn BufRead) -> DiskResult;

    /// Describes the version that this one upgrades from, by [`Previous::same_formats`] or [`Previous::commands_of`].
    #[must_use]
    fn previous() -> Option<Previous<OnDisk<Self>>> {
        None
    }

    /// Migrates the data, within the transaction that activates this version. A cluster that was created with this
    /// version never calls it.
    fn migrate(&mut self, _context: &Context) -> DiskResult {
        Ok(())
    }

    /// See [`StateMachine::name`].
    #[must_use]
    fn name() -> &'static str {
        short_type_name::<Self>()
    }

    /// See [`StateMachine::label`].
    fn label(_command: &Self::Command) -> Option<String> {
        None
    }

    /// See [`StateMachine::adds_data`].
    fn adds_data(_command: &Self::Command) -> bool {
        true
    }

    /// See [`StateMachine::next_expiry`].
    fn next_expiry(&self) -> DiskResult<Option<WallTime>> {
        Ok(None)
    }

    /// Removes everything that expires at or before `context.time`, within the transaction. Subscribers receive the
    /// returned outputs.
    fn on_expiry(&mut self, _context: &Context) -> DiskResult<Vec<Self::Output>> {
        Ok(Vec::new())
    }
}

/// Runs a [`DiskStateMachine`] in a node. In a read, it dereferences to that state machine.
///
/// # Panics
/// Only a node opens the database. Dereferencing any other value panics, and so does [`StateMachine::apply`] on it.
pub struct OnDisk<D> {
    opener: Option<Opener<D>>,
    database: Option<D>,
    /// An error from a call that [`StateMachine`] does not allow to fail. The next call reports it.
    error: OnceCell<SnapshotError>,
}

type Opener<D> = Box<dyn FnOnce(&Path) -> DiskResult<D> + Send>;

/// Writes the data of a pinned snapshot.
pub type ExportFn = Box<dyn FnOnce(&mut dyn Write) -> DiskResult + Send>;

const NOT_OPEN_ERROR: &str = "a state on disk runs only in a `Node` or a `TestCluster`";
const NOT_IN_MEMORY_ERROR: &str = "a state on disk is never loaded into memory; run it in a `Node`, and describe its \
    previous version with `Previous::same_formats` or `Previous::commands_of`";

impl<D: DiskStateMachine> OnDisk<D> {
    /// The node calls `open` once it has locked its data directory, with the subdirectory `state` for the database.
    pub fn new(open: impl FnOnce(&Path) -> DiskResult<D> + Send + 'static) -> Self {
        Self { opener: Some(Box::new(open)), database: None, error: OnceCell::new() }
    }

    fn opened_database(&self) -> DiskResult<&D> {
        if let Some(error) = self.error.get() {
            return Err(format!("expiring data: {error}").into());
        }
        Ok(self.database.as_ref().ok_or(NOT_OPEN_ERROR)?)
    }

    fn opened_database_mut(&mut self) -> DiskResult<&mut D> {
        self.opened_database()?;
        Ok(self.database.as_mut().ok_or(NOT_OPEN_ERROR)?)
    }

    /// Keeps the first error for the next call to report, and returns the default value in its place.
    fn defer_error<T: Default>(&self, result: DiskResult<T>) -> T {
        match result {
            Ok(value) => value,
            Err(error) => {
                self.error.get_or_init(|| error);
                T::default()
            }
        }
    }
}

impl<D: DiskStateMachine> StateMachine for OnDisk<D> {
    type Command = D::Command;
    type Output = D::Output;

    const VERSION: u32 = D::VERSION;
    const IS_ON_DISK: bool = true;

    fn apply(&mut self, command: D::Command, context: &Context) -> D::Output {
        self.try_apply(command, context).expect("a node calls `try_apply` instead")
    }

    fn try_apply(&mut self, command: D::Command, context: &Context) -> DiskResult<D::Output> {
        self.opened_database_mut()?.apply(command, context)
    }

    fn previous() -> Option<Previous<Self>> {
        D::previous()
    }

    fn name() -> &'static str {
        D::name()
    }

    fn label(command: &D::Command) -> Option<String> {
        D::label(command)
    }

    fn adds_data(command: &D::Command) -> bool {
        D::adds_data(command)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        let database = self.opened_database().ok()?;
        self.defer_error(database.next_expiry())
    }

    fn on_expiry(&mut self, context: &Context) -> Vec<D::Output> {
        let result = self.opened_database_mut().and_then(|database| database.on_expiry(context));
        self.defer_error(result)
    }

    fn as_database(&self) -> Option<&dyn Database> {
        Some(self)
    }

    fn as_database_mut(&mut self) -> Option<&mut dyn Database> {
        Some(self)
    }
}

/// Both methods fail.
impl<D> Snapshotter for OnDisk<D> {
    fn save(&self) -> DiskResult<Vec<u8>> {
        Err(NOT_IN_MEMORY_ERROR.into())
    }

    fn restore(&mut self, _: &[u8]) -> DiskResult {
        Err(NOT_IN_MEMORY_ERROR.into())
    }
}

impl<D> Deref for OnDisk<D> {
    type Target = D;

    fn deref(&self) -> &D {
        self.database.as_ref().expect(NOT_OPEN_ERROR)
    }
}

impl<D> fmt::Debug for OnDisk<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnDisk").finish_non_exhaustive()
    }
}

/// The dyn-compatible form of [`DiskStateMachine`]. Other crates cannot name it.
pub trait Database {
    fn open(&mut self, dir: &Path) -> DiskResult;
    fn is_empty(&self) -> DiskResult<bool>;
    fn positions(&self) -> DiskResult<Vec<Vec<u8>>>;
    fn begin(&mut self) -> DiskResult;
    fn migrate(&mut self, context: &Context) -> DiskResult;
    fn commit(&mut self, position: Position) -> DiskResult;
    fn sync(&self) -> DiskResult;
    fn pin(&self, version: u32) -> DiskResult<ExportFn>;
    fn install(&mut self, version: u32, input: &mut dyn BufRead) -> DiskResult;
}

impl<D: DiskStateMachine> Database for OnDisk<D> {
    fn open(&mut self, dir: &Path) -> DiskResult {
        if let Some(open) = self.opener.take() {
            self.database = Some(open(dir)?);
        }
        Ok(())
    }

    fn is_empty(&self) -> DiskResult<bool> {
        self.opened_database()?.is_empty()
    }

    fn positions(&self) -> DiskResult<Vec<Vec<u8>>> {
        self.opened_database()?.positions()
    }

    fn begin(&mut self) -> DiskResult {
        self.opened_database_mut()?.begin()
    }

    fn migrate(&mut self, context: &Context) -> DiskResult {
        self.opened_database_mut()?.migrate(context)
    }

    fn commit(&mut self, position: Position) -> DiskResult {
        self.opened_database_mut()?.commit(position)
    }

    fn sync(&self) -> DiskResult {
        self.opened_database()?.sync()
    }

    fn pin(&self, version: u32) -> DiskResult<ExportFn> {
        let snapshot = self.opened_database()?.snapshot()?;
        Ok(Box::new(move |out| D::export(snapshot, version, out)))
    }

    fn install(&mut self, version: u32, input: &mut dyn BufRead) -> DiskResult {
        self.opened_database_mut()?.install(version, input)
    }
}
