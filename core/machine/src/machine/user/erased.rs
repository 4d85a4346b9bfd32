//! The calls into an application, in the formats of the active version. Only this code is compiled for each type.

use core::any::Any;

use bytes::Bytes;
use quorumscope_base::types::WallTime;

use super::disk::describe_database_error;
use super::payload::{OutputError, encode_result, previous_formats_for};
use crate::machine::encoding::{self, EncodingError};
use crate::machine::fingerprint::Fingerprint;
use crate::machine::typed::{Context, Database, SnapshotError, Snapshotter, StateMachine};

/// The outcome of a command.
pub(super) enum Execution {
    Applied { result: Bytes, output_hash: u64 },
    Undecodable(EncodingError),
}

/// The dyn-compatible form of [`StateMachine`]. An error is the reason to stop the node.
pub(super) trait DynStateMachine: Any + Send {
    fn name(&self) -> &'static str;
    fn version(&self) -> u32;
    fn check_version(&self, version: u32) -> Result<(), String>;
    /// Upgrades the state from version `old_version` to `context.version`.
    fn activate(&mut self, old_version: u32, context: &Context) -> Result<(), String>;
    /// Like `activate`, with checks that nothing is lost and that the result can be saved. Returns a hash of it.
    fn rehearse(&mut self, old_version: u32, context: &Context, is_signed: bool) -> Result<u64, String>;
    /// An independent copy, or `None` if the state has a hand-written [`Snapshotter`].
    fn copy(&self) -> Result<Option<Box<dyn DynStateMachine>>, String>;
    fn apply(&mut self, command: &[u8], context: &Context, is_signed: bool) -> Result<Execution, String>;
    fn save(&self, version: u32) -> Result<Vec<u8>, String>;
    fn save_deterministic(&self, version: u32) -> Result<Option<Vec<u8>>, String>;
    /// Describes a collection without a fixed order. It ignores other errors, which a later command may repair.
    fn find_hash_table(&self) -> Option<String>;
    fn restore(&mut self, version: u32, snapshot: &[u8]) -> Result<(), String>;
    fn fingerprint(&self, version: u32) -> Result<Option<Fingerprint>, String>;
    fn freeze(&self) -> Option<Box<dyn DynStateMachine>>;
    fn next_expiry(&self) -> Option<WallTime>;
    /// Returns a result for each output.
    fn expire(&mut self, context: &Context) -> Vec<Bytes>;
    fn database(&self) -> Option<&dyn Database>;
    fn database_mut(&mut self) -> Option<&mut dyn Database>;
}

impl<S: StateMachine> DynStateMachine for S {
    fn name(&self) -> &'static str {
        <S as StateMachine>::name()
    }

    fn version(&self) -> u32 {
        S::VERSION
    }

    fn check_version(&self, version: u32) -> Result<(), String> {
        if S::previous().is_some_and(|previous| previous.version >= S::VERSION) {
            return Err("`StateMachine::VERSION` must be higher than the previous version's; raise it".into());
        }
        previous_formats_for::<S>(version).map(drop)
    }

    fn activate(&mut self, old_version: u32, context: &Context) -> Result<(), String> {
        self.check_version(context.version)?;
        let Some(previous) = previous_formats_for::<S>(old_version)? else { return Ok(()) };
        if let Some(database) = self.as_database_mut() {
            database.migrate(context).map_err(|error| describe_database_error("migrating its data", &error))?;
        }
        previous.activate(self, context).map_err(|error| describe_activation_error(&error, context))
    }

    fn rehearse(&mut self, old_version: u32, context: &Context, is_signed: bool) -> Result<u64, String> {
        if let Some(previous) = previous_formats_for::<S>(old_version)? {
            previous.rehearse(self, context).map_err(|error| describe_activation_error(&error, context))?;
        }

        let describe =
            |error| describe_activation_error(&format!("the migrated state cannot be saved: {error}").into(), context);
        let is_saved = is_signed && Snapshotter::save_deterministic(self).map_err(describe)?.is_some();
        if !is_saved {
            Snapshotter::save(self).map_err(describe)?;
        }
        Ok(Snapshotter::fingerprint(self).map_or(0, |fingerprint| fingerprint.total_hash))
    }

    fn copy(&self) -> Result<Option<Box<dyn DynStateMachine>>, String> {
        let copy = self.copy_by_serde().map_err(|error| describe_save_error(&error))?;
        Ok(copy.map(|copy| Box::new(copy) as _))
    }

    fn apply(&mut self, command: &[u8], context: &Context, is_signed: bool) -> Result<Execution, String> {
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

        let output = self
            .try_apply(command, context)
            .map_err(|error| describe_database_error(&format!("applying entry {}", context.index), &error))?;
        let (result, output_hash) = encode_result(&output, previous.as_ref(), is_signed)
            .map_err(|error| describe_output_error(error, context))?;
        Ok(Execution::Applied { result, output_hash })
    }

    fn save(&self, version: u32) -> Result<Vec<u8>, String> {
        read_in_version(self, version, |state| state.save())?.map_err(|error| describe_save_error(&error))
    }

    fn save_deterministic(&self, version: u32) -> Result<Option<Vec<u8>>, String> {
        read_in_version(self, version, |state| state.save_deterministic())?.map_err(|error| describe_save_error(&error))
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
        read_in_version(self, version, |state| state.fingerprint())
    }

    fn freeze(&self) -> Option<Box<dyn DynStateMachine>> {
        Some(Box::new(StateMachine::freeze(self)?))
    }

    fn next_expiry(&self) -> Option<WallTime> {
        StateMachine::next_expiry(self)
    }

    fn database(&self) -> Option<&dyn Database> {
        self.as_database()
    }

    fn database_mut(&mut self) -> Option<&mut dyn Database> {
        self.as_database_mut()
    }

    /// The results never leave the node, so they have the format of `S`.
    fn expire(&mut self, context: &Context) -> Vec<Bytes> {
        let is_signed = false;
        let mut results = Vec::new();
        for output in &self.on_expiry(context) {
            if let Ok((result, _output_hash)) = encode_result::<S>(output, None, is_signed) {
                results.push(result);
            }
        }
        results
    }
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
    format!("the state cannot be saved: {error}; remove that value with a command, or correct its serialization")
}

/// Calls `read` with the state as `version` represents it.
fn read_in_version<S: StateMachine, T>(state: &S, version: u32, read: fn(&dyn Snapshotter) -> T) -> Result<T, String> {
    let Some(previous) = previous_formats_for::<S>(version)? else { return Ok(read(state)) };
    previous.with_old_state(state, read).map_err(|error| format!("the state cannot be saved: {error}"))
}
