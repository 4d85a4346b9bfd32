//! Lets a new version of an application run in a cluster in which the previous version is still active.

use core::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Context, SnapshotError, Snapshotter, StateMachine};
use crate::machine::encoding::{self, EncodingError};
use crate::machine::fingerprint::{self, Fingerprint};

/// The formats of the version before `S`, for [`StateMachine::previous`].
///
/// While that version is active, a node accepts only commands that it can express, and writes commands, outputs and
/// snapshots in its types. The old version's `apply` is never called.
///
/// # Examples
///
/// ```
/// # use quorumscope_machine::machine::{Context, Previous, StateMachine};
/// # mod v1 {
/// #     #[derive(serde::Serialize, serde::Deserialize)]
/// #     pub struct Queue { jobs: u64 }
/// #     impl quorumscope_machine::machine::StateMachine for Queue {
/// #         type Command = ();
/// #         type Output = ();
/// #         fn apply(&mut self, (): (), _: &quorumscope_machine::machine::Context) { self.jobs += 1 }
/// #     }
/// # }
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Queue {
///     jobs: u64,
///     #[serde(default)]
///     limit: u64,
/// }
///
/// impl StateMachine for Queue {
///     type Command = ();
///     type Output = ();
///
///     const VERSION: u32 = 2;
///
///     fn previous() -> Option<Previous<Self>> {
///         Some(Previous::<Self>::of::<v1::Queue>().on_activation(|queue, _| queue.limit = queue.jobs + 100))
///     }
///
///     fn apply(&mut self, (): (), context: &Context) {
///         if context.version < 2 || self.jobs < self.limit {
///             self.jobs += 1;
///         }
///     }
/// }
/// ```
pub struct Previous<S> {
    pub(in crate::machine) version: u32,
    pub(in crate::machine) commands: CommandFormats,
    /// `None` if the state has the same format in both versions.
    to_old: Option<ConversionFn<S>>,
    restore: RestoreFn<S>,
    /// The fingerprint of the state in an old snapshot, if the old type can be decoded.
    fingerprint_stored: fn(&[u8]) -> Option<Fingerprint>,
    migrate: fn(&mut S, &Context),
}

type ConversionFn<S> = Box<dyn Fn(&S) -> Result<Box<dyn Snapshotter>, SnapshotError>>;
type RestoreFn<S> = fn(&mut S, &[u8]) -> Result<(), SnapshotError>;
type RecodeFn<T> = fn(&[u8]) -> Result<T, EncodingError>;

/// Passes encoded commands and outputs through the old version's types.
pub(in crate::machine) struct CommandFormats {
    /// Fails exactly if the old version cannot decode the command.
    pub(in crate::machine) validate_command: RecodeFn<()>,
    /// Drops the fields that the old version does not have.
    pub(in crate::machine) convert_command: RecodeFn<Vec<u8>>,
    /// Returns the bytes and the hash that the old version has for the output.
    pub(in crate::machine) convert_output: RecodeFn<(Vec<u8>, u64)>,
}

impl<S: StateMachine> Previous<S> {
    /// The previous version is `Old`, to which `S` has only added fields and variants.
    ///
    /// New fields need `#[serde(default)]`. They are reset to that default at activation.
    #[must_use]
    pub fn of<Old: StateMachine + Serialize + DeserializeOwned>() -> Self {
        Self {
            to_old: Some(Box::new(|state| {
                let old_state: Old = encoding::decode(&state.save()?)?;
                Ok(Box::new(old_state))
            })),
            fingerprint_stored: |snapshot| Fingerprint::of(&encoding::decode::<Old>(snapshot).ok()?),
            ..Self::commands_of::<Old>()
        }
    }

    /// The previous version is `Old`, and `to_old` converts the state to it. Use this if you implement [`Snapshotter`]
    /// yourself, or have restructured the state.
    ///
    /// `S` must restore the snapshots of `Old`, by itself or through [`Self::restore_with`].
    #[must_use]
    pub fn converting<Old: StateMachine>(to_old: fn(&S) -> Old) -> Self {
        Self { to_old: Some(Box::new(move |state| Ok(Box::new(to_old(state))))), ..Self::commands_of::<Old>() }
    }

    /// The previous version is `Old`, which has other commands or outputs, but the same format of the state.
    #[must_use]
    pub fn commands_of<Old: StateMachine>() -> Self {
        let commands = CommandFormats {
            validate_command: |command| encoding::decode_command::<Old::Command>(command).map(drop),
            convert_command: |command| encoding::encode_command(&encoding::decode::<Old::Command>(command)?),
            convert_output: |output| {
                let output: Old::Output = encoding::decode(output)?;
                Ok((encoding::encode(&output)?, fingerprint::hash_value(&output)))
            },
        };
        Self {
            version: Old::VERSION,
            commands,
            to_old: None,
            restore: S::restore,
            fingerprint_stored: |_| None,
            migrate: |_, _| {},
        }
    }

    /// The version before [`StateMachine::VERSION`] has the same types, and only other rules.
    #[must_use]
    pub fn same_formats() -> Self {
        Self { version: S::VERSION.saturating_sub(1), ..Self::commands_of::<S>() }
    }

    /// Restores the previous version's snapshots with `restore` instead of [`Snapshotter::restore`].
    #[must_use]
    pub fn restore_with(self, restore: fn(&mut S, &[u8]) -> Result<(), SnapshotError>) -> Self {
        Self { restore, ..self }
    }

    /// Calls `migrate` at the entry that activates the new version. It must be deterministic. A cluster that was
    /// created with the new version never calls it.
    #[must_use]
    pub fn on_activation(self, migrate: fn(&mut S, &Context)) -> Self {
        Self { migrate, ..self }
    }

    /// Calls `read` with the state as the previous version represents it.
    pub(in crate::machine) fn with_old_state<T>(
        &self,
        state: &S,
        read: impl FnOnce(&dyn Snapshotter) -> T,
    ) -> Result<T, SnapshotError> {
        let Some(to_old) = &self.to_old else { return Ok(read(state)) };
        let old_state =
            to_old(state).map_err(|error| format!("it is not a state of version {}: {error}", self.version))?;
        Ok(read(&*old_state))
    }

    /// Restores an old snapshot, and checks that the next one would not lose any of it.
    pub(in crate::machine) fn restore(&self, state: &mut S, snapshot: &[u8]) -> Result<(), SnapshotError> {
        (self.restore)(state, snapshot)?;
        let Some(stored_fingerprint) = (self.fingerprint_stored)(snapshot) else { return Ok(()) };
        let restored_fingerprint = self.with_old_state(state, |old_state| old_state.fingerprint())?;
        if restored_fingerprint != Some(stored_fingerprint) {
            return Err("`Previous::of` would lose a renamed or removed field; use `Previous::converting`".into());
        }
        Ok(())
    }

    /// Prepares the state for the new version.
    ///
    /// Old snapshots lack the new fields, so their values depend on when a replica last restored one. A pass through
    /// the old format makes them equal.
    pub(in crate::machine) fn activate(&self, state: &mut S, context: &Context) -> Result<(), SnapshotError> {
        if self.to_old.is_some() {
            let snapshot = self.with_old_state(state, |old_state| old_state.save())??;
            (self.restore)(state, &snapshot)?;
        }
        (self.migrate)(state, context);
        Ok(())
    }
}

impl<S> fmt::Debug for Previous<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Previous").field("version", &self.version).finish_non_exhaustive()
    }
}
