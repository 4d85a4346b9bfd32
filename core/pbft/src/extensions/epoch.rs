//! Support for running PBFT as one epoch of a cluster with membership changes.
//!
//! An instance ends with the batch that contains the first valid membership change, and executes that whole batch. The
//! next instance uses the final state, called its *root*, as its stable checkpoint. A replica that lacks this state
//! fetches it. [`epoch`](quorumscope_bft::epoch) handles the transition between instances.

use std::sync::Arc;

use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Input;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{Incarnation, LogIndex, NodeId, Sequence, WriteId};
use quorumscope_bft::epoch::{EpochSettings, Event, Instance, Root};
use quorumscope_bft::in_epochs;
use quorumscope_bft::{Bundle, Checkpoint, Chunk, FetchChunk};

use crate::config::{Config, Epoch, Settings};
use crate::hard::HardState;
use crate::message::Message;
use crate::{Effects, Pbft, Value};

in_epochs!(Message::Later, HardState);

impl<R: Rules> Instance for Pbft<R> {
    fn epoch_settings(config: &Config<R>) -> EpochSettings {
        crate::internal::epoch_settings(&config.settings, config.settings.domain(), &config.signers)
    }

    fn on(config: &Config<R>, rule: Rule) -> bool {
        config.rules.on(rule)
    }

    fn initial_voters(config: &Config<R>) -> &[NodeId] {
        &config.settings.voters
    }

    fn in_epoch(config: &Config<R>, epoch: u64, voters: &[NodeId], root: Option<Arc<Root>>) -> Config<R> {
        let voters = voters.to_vec();
        let settings = Settings { configuration: epoch, instance: epoch, voters, ..config.settings.clone() };
        Config { settings, epoch: Some(Epoch { root }), ..config.clone() }
    }

    fn begin(_config: &Config<R>, root: &Root, state: Option<&Arc<Snapshot>>, before: &Self) -> DiskImage<HardState> {
        let hard = HardState { stable: Some(Arc::clone(&root.stable)), ..HardState::default() };
        let format = None;
        let incarnation = Incarnation(0);
        match state {
            Some(state) => {
                let hard = HardState { executed: root.stable.checkpoint.sequence, ..hard };
                let base = state.meta.base();
                let snapshot = Some(Arc::clone(state));
                DiskImage { format, incarnation, hard, log: Vec::new(), base, snapshot }
            }
            None => {
                let hard = HardState { executed: before.executed, ..hard };
                let log = before.kernel.log.shared();
                let base = before.kernel.log.base();
                DiskImage { format, incarnation, hard, log, base, snapshot: before.snapshot().cloned() }
            }
        }
    }

    fn take_over_from(&mut self, before: &Self) {
        self.kernel.persist = before.kernel.persist.clone();
        self.kernel.apply_requested = before.kernel.apply_requested;
        self.kernel.applied = before.kernel.applied;
        self.snapshots.installing = before.snapshots.installing;
        self.kernel.expiry = before.kernel.expiry;
        self.timers.timeout = before.timers.timeout;
        self.accuser.take_over_from(&before.accuser);
    }

    fn issue(&mut self) -> WriteId {
        self.kernel.persist.allocate_write_id()
    }

    fn ended(&self) -> Option<(Sequence, &Membership)> {
        Some((self.ended?, self.successors.as_ref()?))
    }

    fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)> {
        self.final_state()
    }

    fn waiting(&self) -> Vec<Arc<Bundle>> {
        self.waiting().cloned().collect()
    }

    fn last_index(&self) -> LogIndex {
        self.kernel.log.last_index()
    }

    fn newest_state(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.newest_stable()
    }

    fn as_fetch(message: &Message) -> Option<&FetchChunk> {
        if let Message::FetchChunk(fetch) = message { Some(fetch) } else { None }
    }

    fn chunk(&self, chunk: Chunk) -> Message {
        Message::Chunk(Box::new(chunk))
    }
}

impl<R: Rules> Pbft<R> {
    /// Ends the epoch with this batch if it holds a valid membership change.
    pub(crate) fn check_for_change(&mut self, sequence: Sequence, value: &Value, out: &mut Effects) {
        let epoch = self.kernel.domain.configuration;
        let by_anybody = !self.on(Rule::EpochChangeByOperatorOnly);
        let void = |reason| out.note(|| Event::ChangeVoid { reason }.into());
        let Some(members) = self.kernel.next_epoch_members(value.batch(), by_anybody, void) else { return };
        out.note(|| Event::Ended { epoch, sequence, voters: members.voters.clone() }.into());
        self.ended = Some(sequence);
        self.successors = Some(members);
    }

    /// The last sequence number and the next membership, if the epoch has ended. Every write includes them.
    pub(crate) fn ended_with(&self) -> Option<Box<(Sequence, Membership)>> {
        Some(Box::new((self.ended?, self.successors.clone()?)))
    }

    /// Handles an input on a replica without a signer. Such a replica sends nothing, but still tracks completed writes
    /// and applied entries, because it may become a voter later.
    pub(crate) fn step_silently(&mut self, input: Input<Message>, out: &mut Effects) {
        match input {
            Input::Written(write_id) => self.kernel.persist.mark_durable(write_id),
            Input::Applied { through, results } => self.on_applied(through, results, out),
            Input::ExpiryAt(at) => self.kernel.expiry = at,
            Input::Convicted(convictions) => drop(self.accuser.on_convicted(&convictions, out)),
            Input::Receive { .. }
            | Input::DeadlineReached
            | Input::Propose(_)
            | Input::Requests(_)
            | Input::Forged { .. }
            | Input::Reconfigure(_)
            | Input::SnapshotTaken(_)
            | Input::Projected { .. }
            | Input::TakeSnapshot
            | Input::Staged { .. }
            | Input::Read(_)
            | Input::TransferLeadership { .. } => {}
        }
    }
}
