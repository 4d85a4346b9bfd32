//! Lets a new version of an application run in a cluster in which the previous version is still active.

use core::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Context, SnapshotError, Snapshotter, StateMachine};
use crate::machine::encoding::{self, EncodingError};
use crate::machine::fingerprint::{self, Fingerprint, hash_unordered};

const NO_COPY_ERROR: &str = "a state with its own `Snapshotter` cannot be copied; implement `Snapshotter::new_empty`";

const NO_FINGERPRINT_ERROR: &str = "the state cannot be checked for lost data; implement `Snapshotter::fingerprint`, and \
    under a Byzantine protocol describe the version that lacks it with `Previous::converting`";

/// The formats of the version before `S`, for [`StateMachine::previous`].
///
/// While that version is active, a node accepts only commands that it can express, and writes commands, outputs and
/// snapshots in its types. The old version's `apply` is never called.
///
/// A *path* names a part of the state by its serialized names: `.jobs` is a field, `.jobs[].tags` a field of all its
/// elements, `.0` part of a tuple, and `.` the whole state. A path includes everything below it. Errors quote paths.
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
    /// `None` if `S` restores old snapshots by itself.
    from_old: Option<DecodeFn<S>>,
    /// Replaces the result of `to_old` with the state in an old snapshot.
    load_old: RestoreFn<Box<dyn Snapshotter>>,
    migrate: Option<fn(&mut S, &Context)>,
    /// Whether `to_old` matches fields by name, so that a field which the old type lacks is a new one.
    converts_by_name: bool,
    /// The paths whose data need not survive the old format.
    new_fields: &'static [&'static str],
    /// The paths at which `migrate` may remove records.
    shrinking_paths: &'static [&'static str],
}

type ConversionFn<S> = Box<dyn Fn(&S) -> Result<Box<dyn Snapshotter>, SnapshotError>>;
type RestoreFn<S> = fn(&mut S, &[u8]) -> Result<(), SnapshotError>;
type DecodeFn<S> = fn(&[u8]) -> Result<S, SnapshotError>;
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
            to_old: Some(Box::new(|state| Ok(Box::new(state.drop_new_fields::<Old>()?)))),
            // The snapshot may have a field that a release added without a new version.
            load_old: |old_state, snapshot| {
                *old_state = Box::new(encoding::decode::<Old>(snapshot)?);
                Ok(())
            },
            converts_by_name: true,
            ..Self::commands_of::<Old>()
        }
    }

    /// The previous version is `Old`, and `to_old` converts the state to it. Use this if you implement [`Snapshotter`]
    /// yourself, or have restructured the state.
    ///
    /// `S` must restore the snapshots of `Old`, by itself or through [`Self::restore_with`], and `to_old` must then
    /// reproduce them. So `S` keeps a field that it no longer needs until its version is active. The state must also
    /// survive the way to `Old` and back, except for its [new fields](Self::with_new_fields). Otherwise the node neither
    /// saves it nor activates the version.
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
            from_old: None,
            load_old: |old_state, snapshot| (**old_state).restore(snapshot),
            migrate: None,
            converts_by_name: false,
            new_fields: &[],
            shrinking_paths: &[],
        }
    }

    /// The version before [`StateMachine::VERSION`] has the same types, and only other rules.
    #[must_use]
    pub fn same_formats() -> Self {
        Self { version: S::VERSION.saturating_sub(1), ..Self::commands_of::<S>() }
    }

    /// Reads the previous version's snapshots with `from_old` instead of [`Snapshotter::restore`]. The returned state must
    /// share nothing with any other.
    #[must_use]
    pub fn restore_with(self, from_old: fn(&[u8]) -> Result<S, SnapshotError>) -> Self {
        Self { from_old: Some(from_old), ..self }
    }

    /// Names the [paths](Previous) that `to_old` omits on purpose, although they change before the activation. A restart
    /// may reset them, and the activation does. [`Self::of`] finds its new fields by itself.
    #[must_use]
    pub fn with_new_fields(self, paths: &'static [&'static str]) -> Self {
        Self { new_fields: paths, ..self }
    }

    /// Calls `migrate` when the new version is activated. A cluster that was created with that version never calls it.
    ///
    /// Each node also rehearses it on copies of the state, so it must be deterministic and have no other effect. The
    /// version is not activated if a rehearsal panics, or [removes records](Self::removing_records).
    #[must_use]
    pub fn on_activation(self, migrate: fn(&mut S, &Context)) -> Self {
        Self { migrate: Some(migrate), ..self }
    }

    /// Allows [`Self::on_activation`] to reduce the number of elements and entries in the collections at these
    /// [paths](Previous). Each path is counted separately.
    #[must_use]
    pub fn removing_records(self, paths: &'static [&'static str]) -> Self {
        Self { shrinking_paths: paths, ..self }
    }

    /// Calls `read` with the state as the previous version represents it.
    pub(in crate::machine) fn with_old_state<T>(
        &self,
        state: &S,
        read: impl FnOnce(&dyn Snapshotter) -> T,
    ) -> Result<T, SnapshotError> {
        match self.old_state_of(state)? {
            Some(old_state) => Ok(read(&*old_state)),
            None => Ok(read(state)),
        }
    }

    /// Returns `None` if the state has the same format in both versions.
    fn old_state_of(&self, state: &S) -> Result<Option<Box<dyn Snapshotter>>, SnapshotError> {
        let Some(to_old) = &self.to_old else { return Ok(None) };
        match to_old(state) {
            Ok(old_state) => Ok(Some(old_state)),
            Err(error) => Err(format!(
                "it is not a state of version {}: {error}; check `Context::version` in `apply`, omit an empty new field \
                 with `skip_serializing_if`, or use `Previous::converting`",
                self.version
            )
            .into()),
        }
    }

    /// Restores an old snapshot, and checks that the next one would not lose any of it.
    pub(in crate::machine) fn restore(&self, state: &mut S, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.restore_unchecked(state, snapshot)?;
        if self.is_reproduced(state, snapshot)? {
            return Ok(());
        }

        let converted = self.with_old_state(state, |old_state| old_state.save())??;
        let path = encoding::first_difference(snapshot, &converted).unwrap_or_else(|| ".".into());
        Err(format!(
            "the conversion does not reproduce the state of version {} at `{path}`; for a renamed field use \
             `Previous::converting`, keep a removed field until the new version is active, and check that `restore_with` \
             and `to_old` pass on all data",
            self.version
        )
        .into())
    }

    /// Goes through [`Snapshotter::restore`], because other code may share `state`.
    fn restore_unchecked(&self, state: &mut S, snapshot: &[u8]) -> Result<(), SnapshotError> {
        match self.from_old {
            Some(from_old) => state.restore(&from_old(snapshot)?.save()?),
            None => state.restore(snapshot),
        }
    }

    /// Checks that a restart would get `state` back from `snapshot`, which has the old format.
    pub(in crate::machine) fn check_snapshot(&self, state: &S, snapshot: &[u8]) -> Result<(), SnapshotError> {
        if self.to_old.is_none() && self.from_old.is_none() {
            return Ok(());
        }
        let restored_state = match self.from_old {
            Some(from_old) => from_old(snapshot)?,
            None => S::restore_copy(snapshot)?.ok_or(NO_COPY_ERROR)?,
        };
        let restored = fingerprint_of(&restored_state)?;
        let live = fingerprint_of(state)?;

        let mut lost_paths: Vec<_> = live.paths().chain(restored.paths()).collect();
        lost_paths.retain(|path| !live.matches_at(&restored, path) && !is_listed(path, self.new_fields));
        // If the new type lacks an old field, one that looks new may be that field under another name.
        if self.converts_by_name
            && !lost_paths.is_empty()
            && let Some(old) = self.with_old_state(state, |old_state| old_state.fingerprint())?
            && old.paths().all(|path| live.has_path(path))
        {
            lost_paths.retain(|path| old.has_path(path));
        }

        let Some(path) = lost_paths.first() else { return Ok(()) };
        Err(format!(
            "the data at `{}` does not survive the format of version {}; pass it on in `Previous::converting` and \
             `restore_with`, or list a field that only the new version has in `Previous::with_new_fields`",
            display_path(path),
            self.version
        )
        .into())
    }

    /// Whether converting `state` gives the state in an old snapshot.
    fn is_reproduced(&self, state: &S, snapshot: &[u8]) -> Result<bool, SnapshotError> {
        let Some(mut old_state) = self.old_state_of(state)? else { return Ok(true) };
        if let Some(fingerprint) = (*old_state).fingerprint() {
            (self.load_old)(&mut old_state, snapshot)?;
            return Ok((*old_state).fingerprint() == Some(fingerprint));
        }

        // A hand-written snapshot may have the order of a hash table. One that includes the time cannot be compared.
        let hash_of = |old_state: &dyn Snapshotter| old_state.save().map(|saved| hash_unordered(&saved));
        let converted_hash = hash_of(&*old_state)?;
        (self.load_old)(&mut old_state, snapshot)?;
        let stored_hash = hash_of(&*old_state)?;
        Ok(stored_hash == converted_hash || stored_hash != hash_of(&*old_state)?)
    }

    /// Like [`Self::activate`] on a copy of `state`, but fails if data is lost. Returns `None` if the state cannot be
    /// copied, and the activation would not change it.
    pub(in crate::machine) fn rehearse(&self, state: &S, context: &Context) -> Result<Option<S>, SnapshotError> {
        let Some(mut copy) = S::restore_copy(&state.save()?)? else {
            let changes_state = self.to_old.is_some() || self.migrate.is_some();
            return if changes_state { Err(NO_COPY_ERROR.into()) } else { Ok(None) };
        };

        if self.to_old.is_some() {
            let snapshot = self.with_old_state(&copy, |old_state| old_state.save())??;
            self.check_snapshot(&copy, &snapshot)?;
            self.restore(&mut copy, &snapshot)?;
        }
        if let Some(migrate) = self.migrate {
            let before = fingerprint_of(&copy)?;
            migrate(&mut copy, context);
            self.check_record_counts(&before, &fingerprint_of(&copy)?)?;
        }
        Ok(Some(copy))
    }

    fn check_record_counts(&self, before: &Fingerprint, after: &Fingerprint) -> Result<(), SnapshotError> {
        for path in before.paths() {
            if let Some((count_before, count_after)) = before.shrinkage_at(after, path)
                && !is_listed(path, self.shrinking_paths)
            {
                return Err(format!(
                    "`on_activation` leaves {count_after} of the {count_before} records at `{}`; if that is intended, \
                     list that path in `Previous::removing_records`",
                    display_path(path)
                )
                .into());
            }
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
            self.restore_unchecked(state, &snapshot)?;
        }
        if let Some(migrate) = self.migrate {
            migrate(state, context);
        }
        Ok(())
    }
}

fn fingerprint_of(state: &impl Snapshotter) -> Result<Fingerprint, SnapshotError> {
    if let Some(fingerprint) = state.fingerprint() {
        return Ok(fingerprint);
    }
    // If `Serialize` has failed, this returns its error.
    state.save()?;
    Err(NO_FINGERPRINT_ERROR.into())
}

/// Whether `path` is in `list`, or lies below one of its paths.
fn is_listed(path: &str, list: &[&str]) -> bool {
    list.iter().any(|listed| match path.strip_prefix(listed.trim_end_matches('.')) {
        Some(rest) => rest.is_empty() || rest.starts_with(['.', '[']),
        None => false,
    })
}

fn display_path(path: &str) -> &str {
    if path.is_empty() { "." } else { path }
}

impl<S> fmt::Debug for Previous<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Previous").field("version", &self.version).finish_non_exhaustive()
    }
}
