//! The calls into an application, in the formats of the active version. Only this code is compiled for each type.

use core::any::Any;

use bytes::Bytes;
use quorumscope_base::types::WallTime;

use super::disk::describe_database_error;
use super::payload::{OutputError, encode_result, previous_formats_for};
use super::rehearsal::rehearse_expiries;
use crate::machine::encoding::{self, EncodingError};
use crate::machine::fingerprint::Fingerprint;
use crate::machine::typed::{
    Context, Database, DiskResult, Position, Previous, SnapshotError, Snapshotter, StateMachine, Transaction,
};

/// The outcome of a command.
pub(super) enum Execution {
    Applied { result: Bytes, output_hash: u64 },
    Undecodable(EncodingError),
}

/// The calls that log entries cause. They go to a state in memory, or to the open transaction of a state on disk. An error
/// is the reason to stop the node.
pub(super) trait DynWriter {
    /// Upgrades the state from `old_version`, if there is one, to `context.version`.
    fn activate(&mut self, old_version: Option<u32>, context: &Context) -> Result<(), String>;
    fn apply(&mut self, command: &[u8], context: &Context, is_signed: bool) -> Result<Execution, String>;
    fn next_expiry(&mut self) -> Result<Option<WallTime>, String>;
    /// Returns a result for each output.
    fn expire(&mut self, context: &Context) -> Result<Vec<Bytes>, String>;
}

/// The dyn-compatible form of [`Transaction`].
pub(super) trait DynTransaction: DynWriter {
    fn store_position(&mut self, position: Position) -> DiskResult;
    fn positions(&mut self) -> DiskResult<Vec<Vec<u8>>>;
}

/// The dyn-compatible form of [`StateMachine`].
pub(super) trait DynStateMachine: DynWriter + Any + Send {
    fn version(&self) -> u32;
    fn check_version(&self, version: u32) -> Result<(), String>;
    /// Like `activate` on a copy, with checks that nothing is lost and that the result is usable. Returns a hash of it.
    fn rehearse(&self, old_version: u32, context: &Context, is_signed: bool) -> Result<u64, String>;
    fn save(&self, version: u32) -> Result<Vec<u8>, String>;
    fn save_deterministic(&self, version: u32) -> Result<Option<Vec<u8>>, String>;
    /// Describes a collection without a fixed order. It ignores other errors, which a later command may repair.
    fn find_hash_table(&self) -> Option<String>;
    fn restore(&mut self, version: u32, snapshot: &[u8]) -> Result<(), String>;
    /// `Ok(None)` if a hand-written [`Snapshotter`] has none.
    fn fingerprint(&self, version: u32) -> Result<Option<Fingerprint>, String>;
    fn freeze(&self) -> Option<Box<dyn DynStateMachine>>;
    /// Calls `work` within a transaction of a state on disk, which commits unless `work` fails.
    fn in_transaction(&mut self, work: &mut dyn FnMut(&mut dyn DynTransaction) -> DiskResult) -> DiskResult;
    fn database(&self) -> Option<&dyn Database>;
    fn database_mut(&mut self) -> Option<&mut dyn Database>;
}

impl<S: StateMachine> DynWriter for S {
    fn activate(&mut self, old_version: Option<u32>, context: &Context) -> Result<(), String> {
        let Some(previous) = upgrade_from::<S>(old_version, context)? else { return Ok(()) };
        previous.activate(self, context).map_err(|error| describe_activation_error(&error, context))
    }

    fn apply(&mut self, command: &[u8], context: &Context, is_signed: bool) -> Result<Execution, String> {
        execute::<S>(command, context, is_signed, |command| Ok(StateMachine::apply(self, command, context)))
    }

    fn next_expiry(&mut self) -> Result<Option<WallTime>, String> {
        Ok(StateMachine::next_expiry(self))
    }

    fn expire(&mut self, context: &Context) -> Result<Vec<Bytes>, String> {
        Ok(encode_expired::<S>(&self.on_expiry(context)))
    }
}

struct TypedTransaction<'a, S: StateMachine>(&'a mut dyn Transaction<S>);

impl<S: StateMachine> DynWriter for TypedTransaction<'_, S> {
    fn activate(&mut self, old_version: Option<u32>, context: &Context) -> Result<(), String> {
        if upgrade_from::<S>(old_version, context)?.is_none() {
            return Ok(());
        }
        self.0.migrate(context).map_err(|error| {
            format!("version {} cannot be activated: `migrate` has failed: {error}; remove the cause", context.version)
        })
    }

    fn apply(&mut self, command: &[u8], context: &Context, is_signed: bool) -> Result<Execution, String> {
        execute::<S>(command, context, is_signed, |command| self.0.apply(command, context))
    }

    fn next_expiry(&mut self) -> Result<Option<WallTime>, String> {
        self.0.next_expiry().map_err(|error| describe_database_error("reading the next expiry", &error))
    }

    fn expire(&mut self, context: &Context) -> Result<Vec<Bytes>, String> {
        let outputs = self.0.on_expiry(context).map_err(|error| describe_database_error("expiring data", &error))?;
        Ok(encode_expired::<S>(&outputs))
    }
}

impl<S: StateMachine> DynTransaction for TypedTransaction<'_, S> {
    fn store_position(&mut self, position: Position) -> DiskResult {
        self.0.store_position(position)
    }

    fn positions(&mut self) -> DiskResult<Vec<Vec<u8>>> {
        self.0.positions()
    }
}

impl<S: StateMachine> DynStateMachine for S {
    fn version(&self) -> u32 {
        S::VERSION
    }

    fn check_version(&self, version: u32) -> Result<(), String> {
        check_version::<S>(version)
    }

    fn rehearse(&self, old_version: u32, context: &Context, is_signed: bool) -> Result<u64, String> {
        let Some(previous) = previous_formats_for::<S>(old_version)? else { return Ok(0) };
        let copy = previous.rehearse(self, context).map_err(|error| describe_activation_error(&error, context))?;
        let Some(mut migrated) = copy else { return Ok(0) };

        let describe =
            |error| describe_activation_error(&format!("the migrated state cannot be saved: {error}").into(), context);
        let is_saved = is_signed && Snapshotter::save_deterministic(&migrated).map_err(describe)?.is_some();
        if !is_saved {
            Snapshotter::save(&migrated).map_err(describe)?;
        }
        let hash = Snapshotter::fingerprint(&migrated).map_or(0, |fingerprint| fingerprint.total_hash);
        rehearse_expiries(&mut migrated, context)?;
        Ok(hash)
    }

    fn save(&self, version: u32) -> Result<Vec<u8>, String> {
        let snapshot =
            read_in_version(self, version, |state| state.save())?.map_err(|error| describe_save_error(&error))?;
        check_old_snapshot(self, version, &snapshot)?;
        Ok(snapshot)
    }

    fn save_deterministic(&self, version: u32) -> Result<Option<Vec<u8>>, String> {
        let result = read_in_version(self, version, |state| state.save_deterministic())?;
        let Some(snapshot) = result.map_err(|error| describe_save_error(&error))? else { return Ok(None) };
        check_old_snapshot(self, version, &snapshot)?;
        Ok(Some(snapshot))
    }

    fn find_hash_table(&self) -> Option<String> {
        let error = Snapshotter::save_deterministic(self).err()?;
        let is_unordered = error.downcast_ref::<EncodingError>()?.is_unordered();
        if is_unordered { Some(describe_save_error(&error)) } else { None }
    }

    fn restore(&mut self, version: u32, snapshot: &[u8]) -> Result<(), String> {
        let result = match previous_formats_for::<S>(version)? {
            Some(previous) => previous.restore(self, snapshot),
            None => Snapshotter::restore(self, snapshot),
        };
        result.map_err(|error| format!("the snapshot cannot be restored: {error}; run a version that can read it"))
    }

    fn fingerprint(&self, version: u32) -> Result<Option<Fingerprint>, String> {
        read_in_version(self, version, |state| match state.fingerprint() {
            None if state.is_serde_type() => Err("the state's `Serialize` fails".into()),
            fingerprint => Ok(fingerprint),
        })?
    }

    fn freeze(&self) -> Option<Box<dyn DynStateMachine>> {
        Some(Box::new(StateMachine::freeze(self)?))
    }

    fn in_transaction(&mut self, work: &mut dyn FnMut(&mut dyn DynTransaction) -> DiskResult) -> DiskResult {
        StateMachine::in_transaction(self, &mut |transaction| work(&mut TypedTransaction(transaction)))
    }

    fn database(&self) -> Option<&dyn Database> {
        self.as_database()
    }

    fn database_mut(&mut self) -> Option<&mut dyn Database> {
        self.as_database_mut()
    }
}

fn check_version<S: StateMachine>(version: u32) -> Result<(), String> {
    if S::previous().is_some_and(|previous| previous.version >= S::VERSION) {
        return Err("`StateMachine::VERSION` must be higher than the previous version's; raise it".into());
    }
    previous_formats_for::<S>(version).map(drop)
}

/// Checks that `S` can run `context.version`. Returns the formats of `old_version` if the state needs a migration.
fn upgrade_from<S: StateMachine>(old_version: Option<u32>, context: &Context) -> Result<Option<Previous<S>>, String> {
    check_version::<S>(context.version)?;
    match old_version {
        Some(old_version) => previous_formats_for::<S>(old_version),
        None => Ok(None),
    }
}

/// Decodes a command, passes it to `apply`, and encodes the output.
fn execute<S: StateMachine>(
    command: &[u8],
    context: &Context,
    is_signed: bool,
    apply: impl FnOnce(S::Command) -> DiskResult<S::Output>,
) -> Result<Execution, String> {
    let previous = previous_formats_for::<S>(context.version)?;
    // Old and new binaries must skip the same commands.
    if let Some(previous) = &previous
        && let Err(error) = (previous.commands.validate_command)(command)
    {
        return Ok(Execution::Undecodable(error));
    }
    let command = match encoding::decode_command(command) {
        Ok(command) => command,
        Err(error) => return Ok(Execution::Undecodable(error)),
    };

    let output = apply(command)
        .map_err(|error| describe_database_error(&format!("applying entry {}", context.index), &error))?;
    let (result, output_hash) =
        encode_result(&output, previous.as_ref(), is_signed).map_err(|error| describe_output_error(error, context))?;
    Ok(Execution::Applied { result, output_hash })
}

/// The results never leave the node, so they have the format of `S`.
fn encode_expired<S: StateMachine>(outputs: &[S::Output]) -> Vec<Bytes> {
    let is_signed = false;
    let mut results = Vec::new();
    for output in outputs {
        if let Ok((result, _output_hash)) = encode_result::<S>(output, None, is_signed) {
            results.push(result);
        }
    }
    results
}

fn describe_output_error(error: OutputError, context: &Context) -> String {
    let Context { index, version, .. } = context;
    match error {
        OutputError::Unordered(error) => format!(
            "the output of entry {index} cannot be stored: {error}; the log is intact, so change its type and restart"
        ),
        OutputError::TooNew(error) => format!(
            "the output of entry {index} does not exist in version {version}, which is active: {error}; check \
             `Context::version` in `apply`, and restart"
        ),
    }
}

fn describe_activation_error(error: &SnapshotError, context: &Context) -> String {
    format!("version {} cannot be activated: {error}; correct `StateMachine::previous` or the data", context.version)
}

fn describe_save_error(error: &SnapshotError) -> String {
    format!(
        "the state cannot be saved: {error}; remove that value with a command, or correct its serialization and restart, \
         with an empty file `accept-replay` in the data directory if the state is over 4 MiB"
    )
}

/// Fails if `version` is the previous one, and `snapshot` has lost some of `state`.
fn check_old_snapshot<S: StateMachine>(state: &S, version: u32, snapshot: &[u8]) -> Result<(), String> {
    let Some(previous) = previous_formats_for::<S>(version)? else { return Ok(()) };
    previous.check_snapshot(state, snapshot).map_err(|error| format!("the state cannot be saved: {error}"))
}

/// Calls `read` with the state as `version` represents it.
fn read_in_version<S: StateMachine, T>(state: &S, version: u32, read: fn(&dyn Snapshotter) -> T) -> Result<T, String> {
    let Some(previous) = previous_formats_for::<S>(version)? else { return Ok(read(state)) };
    previous.with_old_state(state, read).map_err(|error| format!("the state cannot be saved: {error}"))
}
