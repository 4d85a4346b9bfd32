//! Tries a migration on the real state, without keeping its result.

use quorumscope_base::types::{LogIndex, TimeDelta, WallTime};

use super::erased::DynWriter;
use super::{UserMachine, run_isolated};
use crate::machine::RawStateMachine as _;
use crate::machine::typed::Context;

/// A rehearsal runs at most this many expiries, because one may schedule the next.
const MAX_REHEARSED_EXPIRIES: u32 = 64;

/// A rehearsal runs no expiry beyond a year, because a distant time may stand for "never".
const EXPIRY_HORIZON: TimeDelta = TimeDelta::from_secs(365 * 86_400);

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
    pub fn rehearse(&self, now: WallTime) -> Rehearsal {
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

    fn migrate_copy(&self, old_version: u32, context: &Context) -> Result<u64, String> {
        let Some(state) = self.state.as_deref() else { return Ok(0) };
        run_isolated("rehearsing the migration", || state.rehearse(old_version, context, self.is_signed))
    }
}

/// Runs the first expiries of a migrated state. A node would run them without any command, once it cannot roll back.
pub(super) fn rehearse_expiries(state: &mut dyn DynWriter, context: &Context) -> Result<(), String> {
    let horizon = context.time + EXPIRY_HORIZON;
    let mut context = *context;
    let mut next_expiry = state.next_expiry()?;
    for _ in 0..MAX_REHEARSED_EXPIRIES {
        let Some(expiry) = next_expiry else { break };
        if expiry > horizon {
            break;
        }
        context.time = context.time.max(expiry);
        state.expire(&context)?;
        next_expiry = state.next_expiry()?;
    }
    Ok(())
}
