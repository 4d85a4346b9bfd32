//! Runs an application's typed [`StateMachine`] behind the byte-level interface.
//!
//! [`UserMachine`] is not generic, so executors are compiled once for all applications. Only encoding and the calls
//! into the application are compiled for each type.
//!
//! Application code may panic or fail. The machine then records a [failure](RawStateMachine::failure) and ignores all
//! further input, and the executor stops the node. A failure to save a [frozen](RawStateMachine::freeze) state belongs to
//! the copy alone: the live state is intact, and the node keeps its log.
//!
//! `agreement` explains how a version is activated and how divergence is detected.

mod agreement;
mod checks;
#[doc(hidden)]
pub mod describe;
mod disk;
mod erased;
mod payload;
mod position;
mod rehearsal;
mod reporter;
#[cfg(test)]
mod tests;
mod transaction;

use core::any::Any;
use core::fmt;
use core::panic::AssertUnwindSafe;
use std::sync::OnceLock;

pub use agreement::{Agreement, Announcement, Control, Hashes, ReplicaInfo, Scope};
use bytes::Bytes;
use checks::Supervision;
pub use checks::{ReplayRecord, Supervisor};
pub use disk::{DiskMachine, Imports, PinnedState};
use erased::{DynStateMachine, DynWriter, Execution};
use payload::Header;
pub use payload::{
    AdmissionError, COMMAND_PREFIX, admit, decode_command, decode_output, encode_command, encode_command_for,
    is_deferred, split_command,
};
pub use position::AppliedEntry;
use quorumscope_base::entry::{EntryRef, Tags};
use quorumscope_base::types::{ClientId, Digest, LogIndex, WallTime};
pub use rehearsal::Rehearsal;
pub use reporter::{Reporter, ReporterAction};
use transaction::Target;

use super::encoding::EncodingError;
pub use super::fingerprint::command_shapes;
use super::fingerprint::{Fingerprint, combine_hashes, extend_hash, hash_unordered};
use super::stream::{Sink, put};
use super::typed::{Context, StateMachine};
use super::{InvalidSnapshot, RawStateMachine};

const FORMAT_CHANGED_ERROR: &str = "this binary saves the same state as other bytes, and a Byzantine protocol signs \
    those bytes; raise `StateMachine::VERSION`, and describe the old format in `StateMachine::previous`";

/// Splits the snapshot of a [`UserMachine`] into its agreement and the application's bytes. Those are empty while no
/// version is active.
#[must_use]
pub fn split_snapshot(snapshot: &[u8]) -> Option<(Agreement, &[u8])> {
    postcard::take_from_bytes(snapshot).ok()
}

/// A change to the state, as reported to an [`Observer`].
#[derive(Clone, Copy, Debug)]
pub enum StateChange<'a> {
    /// A command was applied.
    Applied {
        /// The command's position in the log.
        context: Context,
        /// The command, for [`decode_command`].
        command: &'a [u8],
        /// Its result, for [`decode_output`].
        result: &'a Bytes,
    },
    /// [`StateMachine::on_expiry`] was called.
    Expired {
        /// The position in the log.
        context: Context,
        /// The outputs, each for [`decode_output`].
        results: &'a [Bytes],
    },
    /// A snapshot replaced the state, or an upgrade migrated it.
    Restored,
}

/// Receives every change to a machine's state.
pub type Observer = Box<dyn FnMut(StateChange<'_>) + Send + Sync>;

/// An application's state machine with its type erased.
pub struct UserMachine {
    /// `None` in a copy that holds only `snapshot_cache`, and while a transaction borrows a state on disk.
    state: Option<Box<dyn DynStateMachine>>,
    name: &'static str,
    is_on_disk: bool,
    /// The snapshot of the current state. Writing a snapshot takes several passes, and the state is serialized once.
    snapshot_cache: OnceLock<Bytes>,
    agreement: Agreement,
    /// `None` if the machine runs without versions and checks.
    replica: Option<ReplicaInfo>,
    /// Whether snapshots and results must have equal bytes on all replicas.
    is_signed: bool,
    /// The client of the current entry.
    client: ClientId,
    supervision: Option<Supervision>,
    /// Whether the agreement has changed since the supervisor last received it.
    has_unpublished_changes: bool,
    /// Whether there are results that the supervisor's record does not cover.
    has_unrecorded_results: bool,
    next_expiry: Option<WallTime>,
    failure: OnceLock<String>,
    observer: Option<Observer>,
    /// Why this instance last skipped a command.
    skip_error: Option<EncodingError>,
}

impl UserMachine {
    /// Wraps the state that precedes the first command. `S::VERSION` is active from the start, and replicas are not
    /// compared.
    pub fn new<S: StateMachine>(state: S) -> Self {
        let mut machine = Self { next_expiry: StateMachine::next_expiry(&state), ..Self::with_state(state) };
        machine.agreement.version = Some(S::VERSION);
        machine
    }

    /// Like [`Self::new`], for a cluster in which each node runs a [`Reporter`]. The machine skips all commands until
    /// a quorum has announced a version.
    pub fn in_cluster<S: StateMachine>(state: S, replica: ReplicaInfo) -> Self {
        let agreement = Agreement::new(&replica, None);
        Self {
            agreement,
            is_signed: replica.is_byzantine,
            replica: Some(replica),
            has_unpublished_changes: true,
            ..Self::with_state(state)
        }
    }

    fn with_state<S: StateMachine>(state: S) -> Self {
        Self { state: Some(Box::new(state)), name: S::name(), is_on_disk: S::IS_ON_DISK, ..Self::placeholder() }
    }

    /// A machine without a state, for interfaces that need a value that they never use.
    #[must_use]
    pub fn placeholder() -> Self {
        Self {
            state: None,
            name: "",
            is_on_disk: false,
            snapshot_cache: OnceLock::new(),
            agreement: Agreement::default(),
            replica: None,
            is_signed: false,
            client: ClientId(0),
            supervision: None,
            has_unpublished_changes: false,
            has_unrecorded_results: false,
            next_expiry: None,
            failure: OnceLock::new(),
            observer: None,
            skip_error: None,
        }
    }

    /// If `is_signed`, the machine fails at a state or an output whose bytes may differ between replicas. A Byzantine
    /// protocol needs that, and [`Self::in_cluster`] sets it by itself.
    #[must_use]
    pub fn with_signed_snapshots(self, is_signed: bool) -> Self {
        Self { is_signed, ..self }
    }

    /// The summary by which replicas compare their states. `None` if the state has none, if no version is active, or
    /// after a failure.
    #[must_use]
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        self.try_fingerprint().ok().flatten()
    }

    /// An error means that the state cannot be saved either. The next snapshot reports the cause.
    fn try_fingerprint(&self) -> Result<Option<Fingerprint>, String> {
        let (Some(version), Some(state), None) = (self.version(), self.state.as_deref(), self.failure()) else {
            return Ok(None);
        };
        run_isolated("hashing the state", || state.fingerprint(version))
    }

    /// Whether a snapshot would succeed now. It serializes the whole state.
    #[must_use]
    pub fn can_save(&self) -> bool {
        let failure = self.failure.clone();
        self.save_guarded(&failure);
        failure.get().is_none()
    }

    /// Reports every later change to `observer`.
    #[must_use]
    pub fn with_observer(self, observer: Observer) -> Self {
        Self { observer: Some(observer), ..self }
    }

    /// The application's state. Returns `None` if it has another type, or after a failure.
    #[must_use]
    pub fn state<S: StateMachine>(&self) -> Option<&S> {
        if self.failure().is_some() {
            return None;
        }
        let state: &dyn Any = self.state.as_deref()?;
        state.downcast_ref()
    }

    /// The active version, or `None` until a quorum has announced one.
    #[must_use]
    pub fn version(&self) -> Option<u32> {
        self.agreement.version
    }

    /// The replicated state other than the application's.
    #[must_use]
    pub fn agreement(&self) -> &Agreement {
        &self.agreement
    }

    /// Encodes the agreement, which is the first part of a snapshot.
    #[must_use]
    pub fn agreement_bytes(&self) -> Vec<u8> {
        postcard::to_allocvec(&self.agreement).expect("numbers and maps always encode")
    }

    /// Replaces the agreement with the one that belongs to the application's current state.
    ///
    /// # Errors
    /// Fails, and so does the machine, if this binary cannot run the agreement's version.
    pub fn restore_agreement(&mut self, mut agreement: Agreement) -> Result<(), InvalidSnapshot> {
        if let Some(version) = agreement.version {
            self.modify_state(format_args!("checking its version"), |state| state.check_version(version))
                .ok_or(InvalidSnapshot)?;
        }
        if let Some(replica) = &self.replica
            && replica.cluster != agreement.cluster
        {
            // The history is part of the digest that the backup was stored with.
            let history = agreement.history;
            agreement = Agreement::new(replica, agreement.version);
            agreement.history = history;
        }

        self.agreement = agreement;
        self.has_unpublished_changes = true;
        Ok(())
    }

    /// Replaces the application's state. If the snapshot `is_signed`, saving the state must reproduce it.
    fn restore_state(&mut self, version: u32, snapshot: &[u8], is_signed: bool) -> Option<()> {
        self.modify_state(format_args!("restoring a snapshot"), |state| {
            state.restore(version, snapshot)?;
            if !is_signed {
                return Ok(());
            }
            let is_reproduced = match state.save_deterministic(version)? {
                Some(saved) => saved == snapshot,
                // A binary that corrects the arbitrary order of its own `save` must be able to start.
                None => hash_unordered(&state.save(version)?) == hash_unordered(snapshot),
            };
            if is_reproduced { Ok(()) } else { Err(FORMAT_CHANGED_ERROR.into()) }
        })
    }

    /// See [`RawStateMachine::observe_entry`].
    fn observe_entry_in(&mut self, target: &mut Target<'_>, entry: &EntryRef<'_>) {
        self.verify_replay();
        self.agreement.index = entry.index;
        self.client = entry.client;
        if self.replica.is_some() && self.agreement.track_members(entry) {
            self.advance_in(target, entry.log_time);
            self.update_checks(entry.log_time);
        }
    }

    /// See [`RawStateMachine::apply`].
    fn apply_in(&mut self, target: &mut Target<'_>, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.agreement.index = index;
        self.advance_in(target, log_time);
        if let Some(control) = Control::decode(command) {
            if let Some(replica) = &self.replica
                && let Some(sender) = (replica.sender_of)(self.client)
            {
                self.apply_control_in(target, log_time, sender, &control);
            }
            return Bytes::new();
        }

        let Some(version) = self.version() else { return Bytes::new() };
        let result = self.apply_command(target, Context::new(index, log_time).with_version(version), command);
        // The leader appends no tick for an expiry that log time has already reached.
        self.advance_in(target, log_time);
        result.unwrap_or_default()
    }

    /// See [`RawStateMachine::advance`].
    fn advance_in(&mut self, target: &mut Target<'_>, log_time: WallTime) {
        let Some(expiry) = RawStateMachine::next_expiry(self) else { return };
        let Some(version) = self.version() else { return };
        if log_time < expiry {
            return;
        }

        let context = Context::new(self.agreement.index, log_time).with_version(version);
        let Some(results) = self.write(target, format_args!("expiring data"), |writer| writer.expire(&context)) else {
            return;
        };
        // An expiry that stays due would make the entries of each check cause another.
        if self.next_expiry != Some(expiry) {
            self.on_state_changed();
        }
        self.notify(StateChange::Expired { context, results: &results });
    }

    fn apply_command(&mut self, target: &mut Target<'_>, context: Context, payload: &[u8]) -> Option<Bytes> {
        let Some((Header { version: Some(version), .. }, command)) = payload::split_header(payload) else {
            self.on_undecodable(&EncodingError::new("it is not an application's command"));
            return None;
        };
        if version > context.version {
            return None;
        }
        if self.agreement.is_activating() {
            return Some(Bytes::from_static(payload::DEFERRED_RESULT));
        }

        let is_signed = self.is_signed;
        let apply = |writer: &mut dyn DynWriter| writer.apply(command, &context, is_signed);
        match self.write(target, format_args!("applying entry {}", context.index), apply)? {
            Execution::Applied { result, output_hash } => {
                let history_with_command = extend_hash(self.agreement.history, payload);
                self.agreement.history = combine_hashes(history_with_command, output_hash);
                self.on_state_changed();
                self.notify(StateChange::Applied { context, command: payload, result: &result });
                Some(result)
            }
            Execution::Undecodable(error) => {
                self.on_undecodable(&error);
                None
            }
        }
    }

    /// Under Raft and Paxos the proposer is honest and applies the command, so this node must stop. A Byzantine voter
    /// could use that to stop all nodes. There the command is skipped, and a check shows whether a quorum did the same.
    fn on_undecodable(&mut self, error: &EncodingError) {
        let index = self.agreement.index;
        if self.agreement.is_byzantine {
            self.agreement.skipped = index;
            self.skip_error = Some(error.clone());
            self.has_unpublished_changes = true;
            return self.on_state_changed();
        }
        let name = self.name;
        self.fail(format!(
            "this version of {name} cannot decode the command in entry {index}: {error}; the log is intact, so restart \
             the node with the version that proposed the command"
        ));
    }

    fn on_state_changed(&mut self) {
        let is_first_change = self.agreement.on_state_changed();
        if is_first_change {
            self.has_unpublished_changes = true;
        }
        self.has_unrecorded_results = true;
    }

    fn fail(&self, reason: String) {
        self.failure.get_or_init(|| reason);
    }

    /// Calls application code that reads the state. `action` describes the call in a failure message.
    fn inspect_state<T>(
        &self,
        action: &str,
        call: impl FnOnce(&dyn DynStateMachine) -> Result<T, String>,
    ) -> Option<T> {
        let state = self.state.as_deref()?;
        run_guarded(&self.failure, format_args!("{action}"), || call(state))
    }

    /// Calls application code that applies part of an entry. `action` describes the call in a failure message.
    fn write<T>(
        &mut self,
        target: &mut Target<'_>,
        action: fmt::Arguments<'_>,
        call: impl FnOnce(&mut dyn DynWriter) -> Result<T, String>,
    ) -> Option<T> {
        let Target::Transaction(transaction) = target else { return self.modify_state(action, |state| call(state)) };
        let (value, next_expiry) = run_guarded(&self.failure, action, || {
            let value = call(*transaction)?;
            Ok((value, transaction.next_expiry()?))
        })?;
        self.next_expiry = next_expiry;
        Some(value)
    }

    /// Calls application code that changes a state in memory. `action` describes the call in a failure message.
    fn modify_state<T>(
        &mut self,
        action: fmt::Arguments<'_>,
        call: impl FnOnce(&mut dyn DynStateMachine) -> Result<T, String>,
    ) -> Option<T> {
        let state = self.state.as_deref_mut()?;
        self.snapshot_cache.take();
        let (value, next_expiry) = run_guarded(&self.failure, action, || {
            let value = call(state)?;
            Ok((value, state.next_expiry()?))
        })?;
        self.next_expiry = next_expiry;
        Some(value)
    }

    fn notify(&mut self, change: StateChange<'_>) {
        if let Some(observer) = &mut self.observer {
            observer(change);
        }
    }

    /// Serializes the state. After a failure the result is empty, and nothing uses it.
    fn save(&self) -> Bytes {
        self.save_guarded(&self.failure)
    }

    /// Like [`Self::save`], but records an error or a panic in `failure`.
    fn save_guarded(&self, failure: &OnceLock<String>) -> Bytes {
        let Some(state) = self.state.as_deref() else {
            return self.snapshot_cache.get().cloned().unwrap_or_default();
        };
        // Until a version is active, every node still has its initial state.
        let Some(version) = self.version() else { return Bytes::new() };
        let saved = run_guarded(failure, format_args!("saving a snapshot"), || self.save_in_version(state, version));
        saved.unwrap_or_default().into()
    }

    fn save_in_version(&self, state: &dyn DynStateMachine, version: u32) -> Result<Vec<u8>, String> {
        if self.is_signed
            && let Some(saved) = state.save_deterministic(version)?
        {
            return Ok(saved);
        }
        state.save(version)
    }
}

/// Runs application code unless it has failed before. Records an error or a panic in `failure`.
fn run_guarded<T>(
    failure: &OnceLock<String>,
    action: fmt::Arguments<'_>,
    call: impl FnOnce() -> Result<T, String>,
) -> Option<T> {
    if failure.get().is_some() {
        return None;
    }
    // A state is used again only if the panic came from a call that does not change it.
    let reason = match std::panic::catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => return Some(value),
        Ok(Err(reason)) => reason,
        Err(panic) => {
            let text = panic_message(&*panic);
            format!("the state machine panicked while {action}: {text}; the log is intact, so fix the bug and restart")
        }
    };
    failure.get_or_init(|| reason);
    None
}

/// Runs application code whose error or panic does not stop the node.
fn run_isolated<T>(action: &str, call: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let failure = OnceLock::new();
    let value = run_guarded(&failure, format_args!("{action}"), call);
    value.ok_or_else(|| failure.into_inner().unwrap_or_default())
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    if let Some(text) = panic.downcast_ref::<&str>() {
        return text;
    }
    panic.downcast_ref::<String>().map_or("no message", String::as_str)
}

impl RawStateMachine for UserMachine {
    fn observe_entry(&mut self, entry: &EntryRef<'_>) {
        self.observe_entry_in(&mut Target::Memory, entry);
    }

    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.apply_in(&mut Target::Memory, index, log_time, command)
    }

    fn end_batch(&mut self) {
        self.report_to_supervisor();
    }

    /// A hash of commands and outputs. It stands in for a digest of the state, which would be expensive.
    fn digest(&self) -> Digest {
        Digest(self.agreement.history)
    }

    fn snapshot(&self) -> Bytes {
        [&self.agreement_bytes(), &*self.save()].concat().into()
    }

    fn prepare_stream(&self) {
        self.snapshot_cache.get_or_init(|| self.save());
    }

    fn write_snapshot(&self, out: Sink<'_>) {
        let agreement = self.agreement_bytes();
        let state_bytes = self.snapshot_cache.get_or_init(|| self.save());
        put(out, &((agreement.len() + state_bytes.len()) as u64));
        out(&agreement);
        out(state_bytes);
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let (agreement, state_bytes) = split_snapshot(bytes).ok_or(InvalidSnapshot)?;
        if let Some(version) = agreement.version {
            let is_signed = self.agreement.is_byzantine && agreement.cluster == self.agreement.cluster;
            self.restore_state(version, state_bytes, is_signed).ok_or(InvalidSnapshot)?;
        }
        self.restore_agreement(agreement)?;
        self.notify(StateChange::Restored);
        self.report_to_supervisor();
        Ok(())
    }

    fn freeze(&self) -> Option<Self> {
        Some(self.project(&[]))
    }

    fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    fn advance(&mut self, log_time: WallTime) {
        self.advance_in(&mut Target::Memory, log_time);
    }

    fn next_expiry(&self) -> Option<WallTime> {
        if self.version().is_some() && !self.agreement.is_activating() { self.next_expiry } else { None }
    }

    /// Applications read their state directly, so there are no queries.
    fn query(&self, _command: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn lookup(&self, _name: &str) -> Option<String> {
        None
    }

    fn ranges(_command: &[u8]) -> Tags {
        Tags::new()
    }

    /// Returns a frozen copy of the whole state, because any command may touch all of it.
    fn project(&self, _ranges: &[u64]) -> Self {
        let failure = self.failure.clone();
        let freeze = || Ok(self.state.as_deref().and_then(DynStateMachine::freeze));
        let state = run_guarded(&failure, format_args!("freezing the state"), freeze).flatten();
        let snapshot_cache =
            if state.is_some() { OnceLock::new() } else { OnceLock::from(self.save_guarded(&failure)) };
        Self {
            state,
            snapshot_cache,
            agreement: self.agreement.clone(),
            is_signed: self.is_signed,
            next_expiry: self.next_expiry,
            failure,
            ..Self::placeholder()
        }
    }
}

impl fmt::Debug for UserMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserMachine").field("agreement", &self.agreement).finish_non_exhaustive()
    }
}
