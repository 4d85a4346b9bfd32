//! Carries out the decisions of the [`Agreement`] on the application's state, and verifies a replay.
//!
//! The checks in the log verify a replay only up to the last of them. For the entries after it, a node keeps a
//! [`ReplayRecord`] of its own latest results.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use quorumscope_base::types::{LogIndex, NodeId, WallTime};
use serde::{Deserialize, Serialize};

use super::agreement::{Agreement, Control, Hashes, Scope, Verdict};
use super::transaction::Target;
use super::{StateChange, UserMachine, run_isolated};
use crate::machine::RawStateMachine as _;
use crate::machine::fingerprint::{Path, combine_hashes, hash_unordered};
use crate::machine::typed::Context;

/// Under a Byzantine protocol, checks hash a larger state at a limited rate, and otherwise compare only outputs. A faulty
/// voter could keep all replicas busy without that limit.
const SMALL_STATE_BYTES: u64 = 1 << 20;

/// The rate at which checks may hash a large state, in log time. It is four times the rate at which an honest node
/// requests checks.
const MAX_HASHED_BYTES_PER_US: u64 = 4;

/// A state up to this size is hashed after every batch, which takes microseconds.
const MAX_RECORDED_STATE_BYTES: u64 = 4 << 10;

/// Each check searches a signed state up to this size for hash tables. A larger one waits for the next checkpoint.
const MAX_SEARCHED_STATE_BYTES: u64 = 64 << 10;

/// A state up to this size is hashed only if it can be saved, so that a corrected serialization passes the logged checks.
/// The trial would hold up commands for too long in a larger state. Errors and guides quote this limit.
const MAX_TRIAL_SAVE_BYTES: u64 = 4 << 20;

const DATABASE_ADVICE: &str = "its database keeps those results, so correct the state machine, and replace the node \
    through `change_voters`";

const DIVERGENCE_ADVICE: &str = "its data is intact, so restart it with a deterministic state machine that repeats \
    the earlier results; a new rule or format needs a higher `StateMachine::VERSION` and a test of `Context::version`; \
    if you have only corrected the serialization, restart all nodes with an empty file `accept-replay` in their data \
    directories";

/// A node's own latest results, which it keeps across a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayRecord {
    /// The highest version that was active.
    version: Option<u32>,
    /// The node's latest results, unless they are disputed.
    results: Option<(LogIndex, Hashes)>,
    /// Checks that close up to this entry do not stop the node.
    accepted: LogIndex,
}

impl ReplayRecord {
    /// Lets the entries up to `index` have other results than they had before. This includes recorded entries
    /// after `index`, which PBFT can lose from its log in a crash.
    pub fn accept_through(&mut self, index: LogIndex) {
        self.accepted = match self.results.take() {
            Some((recorded_index, _)) => recorded_index.max(index),
            None => index,
        };
    }
}

/// The node that runs a [`UserMachine`]. It is called at the end of a batch, before any result is reported.
pub trait Supervisor: Send {
    /// The agreement has changed in more than its hashes and its position.
    fn on_agreement(&mut self, agreement: &Agreement);

    /// Stores the record for the next start. An older or a missing record only verifies less.
    fn on_record(&mut self, record: &ReplayRecord);

    /// The node's initial state differs from another's, so the next start must not restore it.
    fn on_initial_state_disputed(&mut self);

    /// The machine is about to fail, because its results at `index` differ from a quorum's or from its earlier ones.
    fn on_diverged(&self, _index: LogIndex) {}
}

/// A machine's connection to its node.
pub(super) struct Supervision {
    supervisor: Box<dyn Supervisor>,
    record: ReplayRecord,
    /// Whether `record.results` are from an earlier run, and still have to be compared.
    is_replaying: bool,
    /// The size of the state when it was last hashed, in bytes.
    state_bytes: u64,
}

/// The part of a check that concerns the state.
struct StateHashes {
    /// The approximate size of the state, if it has a fingerprint.
    bytes: Option<u64>,
    /// `None` if the state cannot be saved. Its serialization or conversion is then faulty, and so are its hashes.
    fields: Option<BTreeMap<Path, u64>>,
}

impl UserMachine {
    /// Connects the machine to its node, with the record of the previous run. The machine
    /// [fails](crate::machine::RawStateMachine::failure) if it cannot run the recorded version, or if its
    /// initial state cannot be signed.
    pub fn supervise(&mut self, supervisor: Box<dyn Supervisor>, record: ReplayRecord) {
        self.inspect_state("checking its version", |state| {
            let recorded_version = record.version.unwrap_or(state.version());
            state.check_version(recorded_version)
        });
        self.reject_hash_tables();
        let is_replaying = record.results.is_some();
        self.supervision = Some(Supervision { supervisor, record, is_replaying, state_bytes: 0 });
    }

    /// Fails a signed machine whose state has no fixed order. This includes the fields of a version that is not active yet.
    fn reject_hash_tables(&self) {
        if self.is_signed
            && let Some(state) = self.state.as_deref()
            && let Ok(Some(reason)) = run_isolated("saving the state", || Ok(state.find_hash_table()))
        {
            self.fail(reason);
        }
    }

    /// Saves the state before the first entry, for [`Self::reset`]. Returns `None` after a failure.
    #[must_use]
    pub fn initial_state(&self) -> Option<(u32, Vec<u8>)> {
        self.inspect_state("saving the initial state", |state| {
            let version = state.version();
            let snapshot = self.save_in_version(state, version)?;
            Ok((version, snapshot))
        })
    }

    /// Returns to the [initial state](Self::initial_state) of the node's first run, before the whole log is replayed.
    /// A state in a file would otherwise receive each command twice.
    pub fn reset(&mut self, version: u32, initial_snapshot: &[u8]) {
        let has_other_state = self.inspect_state("saving the initial state", |state| {
            // The log decides whether this binary can run, because the first one's version may never have been active.
            Ok(state.check_version(version).is_ok() && state.save(version)? != initial_snapshot)
        });
        if has_other_state == Some(true) {
            self.restore_state(version, initial_snapshot, self.agreement.is_byzantine);
        }
    }

    /// Applies a control command that `sender` has submitted. The caller has authenticated the sender.
    pub fn apply_control(&mut self, index: LogIndex, log_time: WallTime, sender: NodeId, control: &Control) {
        self.agreement.index = index;
        self.advance(log_time);
        self.apply_control_in(&mut Target::Memory, log_time, sender, control);
    }

    /// Applies the control command in the current entry, after the expiries before it.
    pub(super) fn apply_control_in(
        &mut self,
        target: &mut Target<'_>,
        log_time: WallTime,
        sender: NodeId,
        control: &Control,
    ) {
        self.agreement.on_control(sender, control);
        // A membership change activates nothing by itself, because a removed old binary may have to complete it.
        if matches!(control, Control::Announce(_))
            && let Some(version) = self.agreement.due_version()
        {
            match self.agreement.version {
                Some(_) => self.agreement.open_activation(version, log_time),
                None => self.activate(target, Context::new(self.agreement.index, log_time).with_version(version)),
            }
        } else if let Some(context) = self.agreement.complete_activation() {
            self.activate(target, context);
        }
        self.advance_in(target, log_time);
        self.update_checks(log_time);
    }

    /// Closes the check and opens the next one, each if it is due.
    pub(super) fn update_checks(&mut self, log_time: WallTime) {
        self.has_unpublished_changes = true;
        let is_accepted =
            self.supervision.as_ref().is_some_and(|supervision| self.agreement.index <= supervision.record.accepted);
        match self.agreement.verdict() {
            Some(Verdict::Outvoted(index)) if !is_accepted => {
                self.withdraw_record();
                return self.fail_diverged("a quorum's", index);
            }
            Some(Verdict::Confirmed | Verdict::Outvoted(_)) => self.agreement.close_check(),
            Some(Verdict::Unconfirmable(index)) => return self.fail_diverged("its own before the restart", index),
            None => {}
        }

        if self.agreement.check.is_none()
            && let Some(scope) = self.agreement.requested.take()
        {
            let hashes = self.compute_hashes(scope, log_time);
            self.agreement.open_check(scope, hashes);
        }
    }

    pub(super) fn report_divergence(&self, index: LogIndex) {
        if let Some(supervision) = &self.supervision {
            supervision.supervisor.on_diverged(index);
        }
    }

    fn fail_diverged(&self, reference: &str, index: LogIndex) {
        self.report_divergence(index);
        let confirmed_index = self.agreement.last_confirmed(Scope::State);
        let advice = if self.is_on_disk { DATABASE_ADVICE } else { DIVERGENCE_ADVICE };
        let skipped_index = self.agreement.skipped;
        let cause = match &self.skip_error {
            Some(error) if skipped_index > confirmed_index => {
                format!("; it could not decode the command in entry {skipped_index}: {error}")
            }
            Some(_) | None => String::new(),
        };
        self.fail(format!(
            "this node has diverged: its results differ from {reference} at index {index}, and were last confirmed at \
             index {confirmed_index}{cause}; {advice}"
        ));
    }

    fn activate(&mut self, target: &mut Target<'_>, context: Context) {
        let old_version = self.agreement.version;
        let action = format_args!("activating version {}", context.version);
        let result = self.write(target, action, |writer| writer.activate(old_version, &context));
        if result.is_none() {
            return;
        }

        self.agreement.version = Some(context.version);
        self.on_state_changed();
        if old_version.is_some() {
            self.agreement.upgraded = self.agreement.index;
            self.notify(StateChange::Restored);
        }
    }

    fn compute_hashes(&mut self, scope: Scope, log_time: WallTime) -> Hashes {
        let mut hashes = Hashes { common: self.agreement.history, ..Hashes::default() };
        let is_byzantine = self.agreement.is_byzantine;
        let elapsed_us = log_time.0.saturating_sub(self.agreement.state_hashed_at.0);
        let budget_bytes = elapsed_us.saturating_mul(MAX_HASHED_BYTES_PER_US).max(SMALL_STATE_BYTES);
        let is_over_budget = is_byzantine && self.agreement.state_bytes > budget_bytes;
        if scope == Scope::Outputs || is_over_budget {
            return hashes;
        }

        self.agreement.state_hashed_at = log_time;
        let StateHashes { bytes, fields } = self.hash_state();
        if let Some(bytes) = bytes {
            self.agreement.state_bytes = bytes;
            if bytes <= MAX_SEARCHED_STATE_BYTES {
                self.reject_hash_tables();
            }
        }
        let Some(fields) = fields else { return hashes };
        if !is_byzantine {
            return Hashes { fields, ..hashes };
        }

        hashes.fields.insert(Path::WHOLE_STATE, fields.into_values().fold(0, u64::wrapping_add));
        if scope == Scope::Format {
            let failure = OnceLock::new();
            let snapshot = self.save_guarded(&failure);
            if failure.get().is_none() {
                self.agreement.state_bytes = snapshot.len() as u64;
                hashes.fields.insert(Path::SNAPSHOT_FORMAT, hash_unordered(&snapshot));
            }
        }
        hashes
    }

    /// Hashes the state, and notes its size.
    fn hash_state(&mut self) -> StateHashes {
        let hashes = match self.try_fingerprint() {
            Ok(Some(fingerprint)) => {
                // A faulty conversion must not keep the old binary from replaying the log, whatever the state's size.
                let is_converted = self.state.as_ref().map(|state| state.version()) != self.version();
                let needs_trial = is_converted || fingerprint.bytes <= MAX_TRIAL_SAVE_BYTES;
                let fields = if needs_trial && !self.can_save() { None } else { Some(fingerprint.fields) };
                StateHashes { bytes: Some(fingerprint.bytes), fields }
            }
            Ok(None) => StateHashes { bytes: None, fields: Some(BTreeMap::new()) },
            Err(_) => StateHashes { bytes: None, fields: None },
        };
        if let Some(supervision) = &mut self.supervision
            && self.agreement.version.is_some()
        {
            supervision.state_bytes = hashes.bytes.unwrap_or(u64::MAX);
        }
        hashes
    }

    /// The results that no closed check covers.
    fn latest_results(&mut self, includes_state: bool) -> Hashes {
        let open_check_hash = self.agreement.check.as_ref().map_or(0, |check| check.local_hashes.common);
        let fields = if includes_state { self.hash_state().fields } else { None };
        Hashes { common: combine_hashes(open_check_hash, self.agreement.history), fields: fields.unwrap_or_default() }
    }

    /// Compares the results with the record, once the replay has reached it. Call it between two entries.
    pub(super) fn verify_replay(&mut self) {
        let Some(supervision) = &mut self.supervision else { return };
        if !supervision.is_replaying {
            return;
        }

        let applied_index = self.agreement.index;
        let Some((index, recorded_hashes)) = supervision.record.results.take_if(|(index, _)| *index <= applied_index)
        else {
            return;
        };
        supervision.is_replaying = false;

        // A snapshot may have skipped the recorded entry.
        if index != applied_index {
            return;
        }
        let includes_state = !recorded_hashes.fields.is_empty();
        if !self.latest_results(includes_state).matches(&recorded_hashes) {
            self.agreement.replay_mismatch = Some(index);
            self.has_unpublished_changes = true;
        }
    }

    /// Updates the record, and publishes the agreement.
    pub(super) fn report_to_supervisor(&mut self) {
        self.verify_replay();
        if self.failure().is_some() {
            return;
        }
        if self.agreement.disputed_index().is_some() {
            self.withdraw_record();
        } else if self.has_unrecorded_results {
            self.update_record();
        }

        if let Some(supervision) = &mut self.supervision
            && self.has_unpublished_changes
        {
            self.has_unpublished_changes = false;
            supervision.supervisor.on_agreement(&self.agreement);
        }
    }

    fn update_record(&mut self) {
        let Some(Supervision { is_replaying: false, state_bytes, .. }) = self.supervision else { return };
        let results = self.latest_results(state_bytes <= MAX_RECORDED_STATE_BYTES);
        self.has_unrecorded_results = false;
        if let Some(Supervision { supervisor, record, .. }) = &mut self.supervision {
            record.version = record.version.max(self.agreement.version);
            record.results = Some((self.agreement.index, results));
            supervisor.on_record(record);
        }
    }

    /// Forgets this run's results, from which a corrected binary must be free to differ.
    fn withdraw_record(&mut self) {
        let Some(Supervision { supervisor, record, is_replaying: false, .. }) = &mut self.supervision else { return };
        if self.agreement.replay_mismatch.is_some() {
            return;
        }
        if self.agreement.last_confirmed(Scope::State) == LogIndex::ZERO {
            supervisor.on_initial_state_disputed();
        }
        record.results = None;
        supervisor.on_record(record);
        self.has_unrecorded_results = true;
    }
}
