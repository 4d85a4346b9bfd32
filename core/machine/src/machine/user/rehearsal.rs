//! Tries a migration on the real state, without keeping its result.

use quorumscope_base::types::{LogIndex, WallTime};

use super::{UserMachine, run_isolated};
use crate::machine::RawStateMachine as _;
use crate::machine::session::Sessions;
use crate::machine::typed::Context;

/// The outcome of a trial migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rehearsal {
    /// The index of the activation that was open at the time, if any.
    pub(super) activation: Option<LogIndex>,
    /// A hash of the migrated state, or the reason why the version must not be activated.
    pub result: Result<u64, String>,
}

impl UserMachine {
    /// Migrates a copy of the state to this binary's version, and checks the result. Call it between two batches. `now`
    /// stands in for the log time, unless an activation is open.
    ///
    /// A state with a hand-written `Snapshotter` cannot be copied. It is saved, migrated and restored instead, and the
    /// machine fails if that restore does.
    pub fn rehearse(&mut self, now: WallTime) -> Rehearsal {
        let result = match self.pending_migration(now) {
            Some((old_version, context)) => self.migrate_copy(old_version, &context),
            None => Ok(0),
        };
        self.finish_rehearsal(result)
    }

    /// The active version and the context of its migration, if it is older than this binary's.
    pub(super) fn pending_migration(&self, now: WallTime) -> Option<(u32, Context)> {
        let old_version = self.version()?;
        let new_version = self.state.as_ref()?.version();
        if old_version >= new_version || self.failure().is_some() {
            return None;
        }
        let context = match &self.agreement.activation {
            Some(activation) => activation.context(),
            None => Context::new(self.agreement.index, now).with_version(new_version),
        };
        Some((old_version, context))
    }

    /// The machine's failure takes precedence over `result`.
    pub(super) fn finish_rehearsal(&self, result: Result<u64, String>) -> Rehearsal {
        let result = match self.failure() {
            Some(failure) => Err(failure.into()),
            None => result,
        };
        Rehearsal { activation: self.agreement.activation.as_ref().map(|activation| activation.index), result }
    }

    fn migrate_copy(&mut self, old_version: u32, context: &Context) -> Result<u64, String> {
        let action = "rehearsing the migration";
        let is_signed = self.is_signed;
        let Some(state) = self.state.as_deref_mut() else { return Ok(0) };
        if let Some(mut copy) = run_isolated(action, || state.copy())? {
            return run_isolated(action, move || copy.rehearse(old_version, context, is_signed));
        }

        // This binary's own format does not depend on the conversion that is being tested.
        let own_version = state.version();
        let saved = run_isolated(action, || state.save(own_version))?;
        let result = run_isolated(action, || state.rehearse(old_version, context, is_signed));
        let must_reproduce_bytes = false;
        self.restore_state(own_version, &saved, must_reproduce_bytes);
        result
    }
}

impl Sessions<UserMachine> {
    /// See [`UserMachine::rehearse`].
    pub fn rehearse(&mut self, now: WallTime) -> Rehearsal {
        self.machine_mut().rehearse(now)
    }
}
