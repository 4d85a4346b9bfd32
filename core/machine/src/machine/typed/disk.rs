//! The interface for an application that keeps its state in a database.

use core::fmt;
use core::ops::Deref;
use std::io::{BufRead, Write};
use std::path::Path;

use quorumscope_base::types::WallTime;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Context, Previous, SnapshotError, Snapshotter, StateMachine, short_type_name};

/// The result of a call into a [`DiskStateMachine`].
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
/// Each batch of commands is one call of [`write_batch`](Self::write_batch), which owns its transaction. After a restart,
/// the node continues after the last committed batch. As in a [`StateMachine`], all changes must be deterministic, and
/// they must not depend on where a batch ends. Nothing else may change the data.
///
/// `quorumscope_node::testing::DiskStateMachineTest` checks an implementation against these rules.
///
/// # Errors
/// An error or a panic stops the node, except in [`snapshot`](Self::snapshot), in [`export`](Self::export), and in a
/// rehearsal of [`migrate`](Self::migrate). To reject a command, return an [`Output`](Self::Output) that says so.
pub trait DiskStateMachine: Send + Sized + 'static {
    /// See [`StateMachine::Command`].
    type Command: Serialize + DeserializeOwned;

    /// See [`StateMachine::Output`]. Replicas compare their outputs, not their databases.
    type Output: Serialize + DeserializeOwned;

    /// An open write transaction, with whatever else the commands need. It may borrow from the database. Reads through it
    /// must see its earlier changes.
    type Transaction<'db>;

    /// A view of the data that later transactions do not change.
    type Snapshot: Send + 'static;

    /// See [`StateMachine::VERSION`].
    const VERSION: u32 = 1;

    /// Whether the database has no data. A node refuses data without a position, because its peers would lack it.
    fn is_empty(&self) -> DiskResult<bool>;

    /// Begins a transaction, passes it to [`Batch::run`], and commits it atomically. No fsync is needed: a crash may undo
    /// any number of the last transactions since [`sync`](Self::sync).
    ///
    /// If `run` fails, roll the transaction back and return that error. The node does this on purpose, to read the
    /// positions and to rehearse a migration, and then continues with the same database.
    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult;

    /// Applies a committed command.
    fn apply(
        transaction: &mut Self::Transaction<'_>,
        command: Self::Command,
        context: &Context,
    ) -> DiskResult<Self::Output>;

    /// Stores `position` under its key, in the same transaction as the data.
    fn store_position(transaction: &mut Self::Transaction<'_>, position: Position) -> DiskResult;

    /// Returns the [value](Position::value) of every stored position, in any order.
    fn positions(transaction: &mut Self::Transaction<'_>) -> DiskResult<Vec<Vec<u8>>>;

    /// Makes all committed transactions survive a power loss. The node then compacts its log.
    fn sync(&self) -> DiskResult;

    /// Pins the committed data, for a peer or a backup. Commands wait for this call, so it should copy nothing.
    fn snapshot(&self) -> DiskResult<Self::Snapshot>;

    /// Writes the data of `snapshot` in the format of the active `version`. The positions are not needed. It runs on
    /// another thread, while commands continue.
    fn export(snapshot: Self::Snapshot, version: u32, out: &mut dyn Write) -> DiskResult;

    /// Replaces all data with the output of [`export`](Self::export), outside a transaction of the node.
    ///
    /// It must read `input` to its end, and return the error of a failed read. A read may return fewer bytes than requested.
    /// Also refresh whatever `self` has cached, because the node continues without opening the database again.
    ///
    /// It need be neither atomic nor durable. After a crash, the node opens the database and repeats the call.
    fn install(&mut self, version: u32, input: &mut dyn BufRead) -> DiskResult;

    /// Describes the version that this one upgrades from, by [`Previous::same_formats`] or [`Previous::commands_of`].
    #[must_use]
    fn previous() -> Option<Previous<OnDisk<Self>>> {
        None
    }

    /// Migrates the data when this version is activated. A cluster that was created with this version never calls it.
    ///
    /// Each node first rehearses it in transactions that are rolled back. An error there keeps the old version active,
    /// so verify the result here, for example by counting rows. Check deferred constraints here too: a rehearsal never
    /// commits, and an error in the real commit stops all nodes.
    fn migrate(_transaction: &mut Self::Transaction<'_>, _context: &Context) -> DiskResult {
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
    fn next_expiry(_transaction: &mut Self::Transaction<'_>) -> DiskResult<Option<WallTime>> {
        Ok(None)
    }

    /// Removes everything that expires at or before `context.time`. Subscribers receive the returned outputs.
    fn on_expiry(_transaction: &mut Self::Transaction<'_>, _context: &Context) -> DiskResult<Vec<Self::Output>> {
        Ok(Vec::new())
    }
}

/// The node's work within one transaction of [`DiskStateMachine::write_batch`].
#[must_use = "call `run` with an open transaction"]
pub struct Batch<'a, D: DiskStateMachine> {
    work: &'a mut dyn FnMut(&mut D::Transaction<'_>) -> DiskResult,
}

impl<'a, D: DiskStateMachine> Batch<'a, D> {
    /// Creates a batch that calls `work`, for a test or for a state machine that wraps another.
    pub fn new(work: &'a mut dyn FnMut(&mut D::Transaction<'_>) -> DiskResult) -> Self {
        Self { work }
    }

    /// Applies the batch's commands and stores its position, through the methods of `D`.
    ///
    /// # Errors
    /// The transaction must be rolled back.
    pub fn run(self, transaction: &mut D::Transaction<'_>) -> DiskResult {
        (self.work)(transaction)
    }
}

impl<D: DiskStateMachine> fmt::Debug for Batch<'_, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Batch").finish_non_exhaustive()
    }
}

/// Runs a [`DiskStateMachine`] in a node. In a read, it dereferences to that state machine.
///
/// # Panics
/// Only a node opens the database. Dereferencing any other value panics, and so does [`StateMachine::apply`].
pub struct OnDisk<D> {
    opener: Option<Opener<D>>,
    database: Option<D>,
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
        Self { opener: Some(Box::new(open)), database: None }
    }

    fn opened_database(&self) -> DiskResult<&D> {
        Ok(self.database.as_ref().ok_or(NOT_OPEN_ERROR)?)
    }

    fn opened_database_mut(&mut self) -> DiskResult<&mut D> {
        Ok(self.database.as_mut().ok_or(NOT_OPEN_ERROR)?)
    }
}

impl<D: DiskStateMachine> StateMachine for OnDisk<D> {
    type Command = D::Command;
    type Output = D::Output;

    const VERSION: u32 = D::VERSION;
    const IS_ON_DISK: bool = true;

    fn apply(&mut self, _: D::Command, _: &Context) -> D::Output {
        panic!("{NOT_OPEN_ERROR}")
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

    fn in_transaction(&mut self, work: &mut dyn FnMut(&mut dyn Transaction<Self>) -> DiskResult) -> DiskResult {
        let database = self.opened_database_mut()?;
        database.write_batch(Batch::<D>::new(&mut |transaction| work(&mut OpenTransaction(transaction))))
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

/// The dyn-compatible form of the methods of [`DiskStateMachine`] that need no transaction. Other crates cannot name it.
pub trait Database {
    fn open(&mut self, dir: &Path) -> DiskResult;
    fn is_empty(&self) -> DiskResult<bool>;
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

/// The methods of a [`DiskStateMachine`] that take its transaction, with that type erased. Other crates cannot name it.
pub trait Transaction<S: StateMachine> {
    fn apply(&mut self, command: S::Command, context: &Context) -> DiskResult<S::Output>;
    fn store_position(&mut self, position: Position) -> DiskResult;
    fn positions(&mut self) -> DiskResult<Vec<Vec<u8>>>;
    fn migrate(&mut self, context: &Context) -> DiskResult;
    fn next_expiry(&mut self) -> DiskResult<Option<WallTime>>;
    fn on_expiry(&mut self, context: &Context) -> DiskResult<Vec<S::Output>>;
}

struct OpenTransaction<'a, T>(&'a mut T);

impl<D: DiskStateMachine> Transaction<OnDisk<D>> for OpenTransaction<'_, D::Transaction<'_>> {
    fn apply(&mut self, command: D::Command, context: &Context) -> DiskResult<D::Output> {
        D::apply(self.0, command, context)
    }

    fn store_position(&mut self, position: Position) -> DiskResult {
        D::store_position(self.0, position)
    }

    fn positions(&mut self) -> DiskResult<Vec<Vec<u8>>> {
        D::positions(self.0)
    }

    fn migrate(&mut self, context: &Context) -> DiskResult {
        D::migrate(self.0, context)
    }

    fn next_expiry(&mut self) -> DiskResult<Option<WallTime>> {
        D::next_expiry(self.0)
    }

    fn on_expiry(&mut self, context: &Context) -> DiskResult<Vec<D::Output>> {
        D::on_expiry(self.0, context)
    }
}
