//! Runs an application's typed [`StateMachine`] behind the byte-level interface.
//!
//! [`UserMachine`] is not generic, so executors are compiled once for all applications. Only encoding and the calls
//! into the application are compiled for each type.
//!
//! Application code may panic or fail. The machine then records a [failure](RawStateMachine::failure) and ignores all
//! further input, and the executor stops the node.

use core::any::Any;
use core::fmt;
use core::hash::Hasher as _;
use core::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::encoding::{self, EncodingError};
use super::stream::{Sink, put};
use super::typed::{Context, SnapshotError, StateMachine};
use super::{InvalidSnapshot, RawStateMachine};
use crate::digest::DigestChain;
use crate::entry::Tags;
use crate::types::{Digest, LogIndex, WallTime};

#[cfg(test)]
mod tests;

/// The first byte of every encoded command, which distinguishes it from commands of the built-in state machines.
pub const MARK: u8 = 0x55;

/// Encodes a command for the log. `label` is the text that the page shows for it, and may be empty.
///
/// # Errors
/// Fails if the command cannot be encoded, or does not decode to the same value.
pub fn encode_command<S: StateMachine>(command: &S::Command, label: &str) -> Result<Bytes, EncodingError> {
    let header = postcard::to_allocvec(&(MARK, label)).map_err(EncodingError::new)?;
    Ok([header, encoding::encode_command(command)?].concat().into())
}

/// Decodes the output of [`encode_command`].
///
/// # Errors
/// Fails if the bytes are not a command of this version of the state machine.
pub fn decode_command<S: StateMachine>(bytes: &[u8]) -> Result<S::Command, EncodingError> {
    let (_, command) = split_command(bytes).ok_or_else(|| EncodingError::new("it is not an application's command"))?;
    encoding::decode_command(command)
}

/// Splits an encoded command into its label and the application's bytes. Returns `None` for any other payload.
#[must_use]
pub fn split_command(bytes: &[u8]) -> Option<(&str, &[u8])> {
    postcard::take_from_bytes(bytes.strip_prefix(&[MARK])?).ok()
}

/// Decodes the result of a command. Returns `None` if the command was
/// [skipped](StateMachine::SKIP_UNKNOWN_COMMANDS).
#[must_use]
pub fn decode_output<S: StateMachine>(result: &[u8]) -> Option<Result<S::Output, EncodingError>> {
    match result.split_first()? {
        (&OUTPUT, output) => Some(encoding::decode(output)),
        (&OVERSIZED_OUTPUT, _) => Some(Err(EncodingError::new("it is over 4 MiB; use a read for large results"))),
        _ => Some(Err(EncodingError::new("it does not survive encoding; `encoding::encode_checked` gives the reason"))),
    }
}

/// The first byte of the result of an applied command, with and without an output. A skipped command's result is empty.
const OUTPUT: u8 = 0;
const UNENCODABLE_OUTPUT: u8 = 1;
const OVERSIZED_OUTPUT: u8 = 2;

/// A result must fit into one message, and every node keeps it until the client has acknowledged it.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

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
    /// [`StateMachine::expire`] was called with this log time.
    Expired(WallTime),
    /// A snapshot replaced the state.
    Restored,
}

/// Receives every change to a machine's state.
pub type Observer = Box<dyn FnMut(StateChange<'_>) + Send + Sync>;

/// An application's state machine with its type erased.
pub struct UserMachine {
    /// `None` in a copy that holds only `saved`.
    state: Option<Box<dyn Erased>>,
    /// The snapshot of the current state. Writing a snapshot takes several passes, and the state is serialized once.
    saved: OnceLock<Bytes>,
    /// A hash of all commands applied so far. It stands in for a digest of the state, which would be expensive.
    history: u64,
    next_expiry: Option<WallTime>,
    /// Shared with frozen copies, so that a failure on the snapshot thread stops the node too.
    failure: Arc<OnceLock<String>>,
    observer: Option<Observer>,
}

impl UserMachine {
    /// Wraps the state that precedes the first command.
    pub fn new<S: StateMachine>(state: S) -> Self {
        Self { next_expiry: state.next_expiry(), state: Some(Box::new(state)), ..Self::placeholder() }
    }

    /// A machine without a state, for interfaces that need a value that they never use.
    #[must_use]
    pub fn placeholder() -> Self {
        let (saved, failure) = Default::default();
        Self { state: None, saved, history: 0, next_expiry: None, failure, observer: None }
    }

    /// Reports every later change to `observer`.
    #[must_use]
    pub fn with_observer(self, observer: Observer) -> Self {
        Self { observer: Some(observer), ..self }
    }

    /// The application's state. Returns `None` if it has another type, or after a failure.
    #[must_use]
    pub fn state<S: StateMachine>(&self) -> Option<&S> {
        let state: &dyn Any = self.state.as_deref().filter(|_| self.failure().is_none())?;
        state.downcast_ref()
    }

    /// Calls application code that changes the state. `action` describes the call in a failure message.
    fn change<T>(
        &mut self,
        action: fmt::Arguments<'_>,
        call: impl FnOnce(&mut dyn Erased) -> Result<T, String>,
    ) -> Option<T> {
        let state = self.state.as_deref_mut()?;
        self.saved.take();
        let (value, next_expiry) = guard(&self.failure, action, || Ok((call(state)?, state.next_expiry())))?;
        self.next_expiry = next_expiry;
        Some(value)
    }

    fn notify(&mut self, change: StateChange<'_>) {
        if let Some(observer) = &mut self.observer {
            observer(change);
        }
    }

    /// Serializes the state. After a failure the result is empty, and the node stops before it uses it.
    fn save(&self) -> Bytes {
        let Some(state) = &self.state else { return self.saved.get().cloned().unwrap_or_default() };
        let explain = |error| format!("the state cannot be saved: {error}; correct its serialization and restart");
        let saved = guard(&self.failure, format_args!("saving a snapshot"), || state.save().map_err(explain));
        saved.unwrap_or_default().into()
    }
}

/// Runs application code unless it has failed before. Records an error or a panic in `failure`.
fn guard<T>(
    failure: &OnceLock<String>,
    action: fmt::Arguments<'_>,
    call: impl FnOnce() -> Result<T, String>,
) -> Option<T> {
    if failure.get().is_some() {
        return None;
    }
    // The state is never used again after a panic.
    let result = std::panic::catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        let text = text.unwrap_or("no message");
        Err(format!("the state machine panicked while {action}: {text}; the log is intact, so fix the bug and restart"))
    });
    result.map_err(|reason| failure.set(reason)).ok()
}

impl RawStateMachine for UserMachine {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.advance(log_time);
        let context = Context::new(index, log_time);
        let applied = self.change(format_args!("applying entry {index}"), |state| state.apply(command, &context));
        let Some(result) = applied.filter(|result| !result.is_empty()) else { return Bytes::new() };
        let mut chain = DigestChain::new();
        chain.write_u64(self.history);
        chain.write(command);
        self.history = chain.finish();
        self.notify(StateChange::Applied { context, command, result: &result });
        // The leader appends no tick for an expiry that log time has already reached.
        self.advance(log_time);
        result
    }

    fn digest(&self) -> Digest {
        Digest(self.history)
    }

    fn snapshot(&self) -> Bytes {
        [&self.history.to_le_bytes(), &*self.save()].concat().into()
    }

    fn write_snapshot(&self, out: Sink<'_>) {
        let (history, saved) = (self.history.to_le_bytes(), self.saved.get_or_init(|| self.save()));
        put(out, &((history.len() + saved.len()) as u64));
        out(&history);
        out(saved);
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let (history, saved) = bytes.split_first_chunk().ok_or(InvalidSnapshot)?;
        let explain = |error| format!("the snapshot cannot be restored: {error}; run a version that can read it");
        self.change(format_args!("restoring a snapshot"), |state| state.restore(saved).map_err(explain))
            .ok_or(InvalidSnapshot)?;
        self.history = u64::from_le_bytes(*history);
        self.notify(StateChange::Restored);
        Ok(())
    }

    fn freeze(&self) -> Option<Self> {
        Some(self.project(&[]))
    }

    fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    fn advance(&mut self, log_time: WallTime) {
        if self.next_expiry.is_some_and(|due| due <= log_time) {
            let expired = self.change(format_args!("expiring data"), |state| {
                state.expire(log_time);
                Ok(())
            });
            expired.into_iter().for_each(|()| self.notify(StateChange::Expired(log_time)));
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.next_expiry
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
        let copy = || Ok(self.state.as_ref().and_then(|state| state.freeze()));
        let state = guard(&self.failure, format_args!("freezing the state"), copy).flatten();
        let saved = if state.is_some() { OnceLock::new() } else { OnceLock::from(self.save()) };
        Self { state, saved, failure: Arc::clone(&self.failure), observer: None, ..*self }
    }
}

impl fmt::Debug for UserMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserMachine").field("history", &self.history).finish_non_exhaustive()
    }
}

/// The dyn-compatible form of [`StateMachine`].
trait Erased: Any + Send {
    /// Returns the command's result, or the reason to stop the node.
    fn apply(&mut self, command: &[u8], context: &Context) -> Result<Bytes, String>;
    fn save(&self) -> Result<Vec<u8>, SnapshotError>;
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError>;
    fn freeze(&self) -> Option<Box<dyn Erased>>;
    fn next_expiry(&self) -> Option<WallTime>;
    fn expire(&mut self, now: WallTime);
}

impl<S: StateMachine> Erased for S {
    fn apply(&mut self, command: &[u8], context: &Context) -> Result<Bytes, String> {
        let command = match decode_command::<S>(command) {
            Ok(command) => command,
            Err(_) if S::SKIP_UNKNOWN_COMMANDS => return Ok(Bytes::new()),
            Err(error) => {
                return Err(format!(
                    "this version of {} cannot decode the command in entry {}: {error}; the log is intact, so restart \
                     the node with the version that proposed the command",
                    S::name(),
                    context.index
                ));
            }
        };
        let output = StateMachine::apply(self, command, context);
        Ok(match encoding::encode_checked(&output) {
            Ok(output) if output.len() < MAX_OUTPUT_BYTES => [&[OUTPUT], &output[..]].concat().into(),
            Ok(_) => Bytes::from_static(&[OVERSIZED_OUTPUT]),
            Err(_) => Bytes::from_static(&[UNENCODABLE_OUTPUT]),
        })
    }

    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        super::Snapshotter::save(self)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        super::Snapshotter::restore(self, snapshot)
    }

    fn freeze(&self) -> Option<Box<dyn Erased>> {
        Some(Box::new(StateMachine::freeze(self)?))
    }

    fn next_expiry(&self) -> Option<WallTime> {
        StateMachine::next_expiry(self)
    }

    fn expire(&mut self, now: WallTime) {
        StateMachine::expire(self, now);
    }
}
