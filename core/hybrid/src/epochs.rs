//! The hybrid protocol's interface to [`Epochs`](quorumscope_bft::epoch::Epochs).
//!
//! An epoch ends at the first executed membership change, in the two-round protocol (`rounds/change`) or in PBFT. This
//! also applies while a stopped replica executes the start history; in that case PBFT does not start. The next epoch
//! always starts with the two-round protocol. Convictions and evidence carry over. Counts of invalid messages do not.
//!
//! The threat level never delays a change, because an attacker could then block its own removal. Both protocols
//! tolerate f Byzantine voters, and only the operator can sign a change.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Family, Hash256};
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Input;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, WriteId};
use quorumscope_bft::epoch::{EpochSettings, Instance, Root};
use quorumscope_bft::{Bundle, Checkpoint, Chunk, FetchChunk};
use quorumscope_pbft as pbft;

use super::config::era_of;
use super::rounds::{self, Rounds, Stable};
use super::{Config, Effects, HardState, Hybrid, Message, Settings};

impl<R: Rules> Instance for Hybrid<R> {
    fn epoch_settings(config: &Config<R>) -> EpochSettings {
        let bft = &config.settings.bft;
        pbft::internal::epoch_settings(bft, Domain { family: Family::Hybrid, ..bft.domain() }, &config.signers)
    }

    fn on(config: &Config<R>, rule: Rule) -> bool {
        config.rules.on(rule)
    }

    fn initial_voters(config: &Config<R>) -> &[NodeId] {
        &config.settings.bft.voters
    }

    fn in_epoch(config: &Config<R>, epoch: u64, voters: &[NodeId], root: Option<Arc<Root>>) -> Config<R> {
        let bft = pbft::Settings { configuration: epoch, voters: voters.to_vec(), ..config.settings.bft.clone() };
        let settings = Settings { bft, threat: config.settings.threat };
        Config { settings, epoch: Some(pbft::Epoch { root }), ..config.clone() }
    }

    fn begin(config: &Config<R>, root: &Root, state: Option<&Arc<Snapshot>>, previous: &Self) -> DiskImage<HardState> {
        let era = config.first_era();
        let stable = Stable::from_epoch_root(root, &Rounds::domain(&config.rounds_config(era)));
        let (committed, committed_hash) = match state {
            Some(_) => (stable.proof.checkpoint.sequence, stable.chain),
            None => (Sequence(0), Hash256::ZERO),
        };
        let rounds = rounds::HardState {
            stable: Some(Arc::new(stable)),
            committed,
            committed_hash,
            ..rounds::HardState::default()
        };
        let convicted = previous.convicted.clone();
        let hard = HardState { era, rounds: Some(Box::new(rounds)), convicted, ..HardState::default() };
        let (log, base, snapshot) = match state {
            Some(state) => (Vec::new(), state.meta.base(), Some(state)),
            None => (previous.log().shared(), previous.log().base(), previous.newest_snapshot()),
        };
        DiskImage { hard, log, base, snapshot: snapshot.cloned(), ..DiskImage::empty() }
    }

    fn take_over_from(&mut self, previous: &Self) {
        self.writes = previous.writes.clone();
        self.writes.discard_pending();
        self.rounds.mark_log_applied();
        self.rounds.inherit_timeout(previous.timeout());
        self.expiry = previous.expiry;
        self.rounds.set_expiry(previous.expiry);
        self.accuser.take_over_from(&previous.accuser);
    }

    fn issue(&mut self) -> WriteId {
        self.writes.issue()
    }

    fn ended(&self) -> Option<(Sequence, &Membership)> {
        match &self.bft {
            Some(bft) => Instance::ended(bft),
            None => self.rounds.ended(),
        }
    }

    fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)> {
        // PBFT also has a final state if it ends only the era.
        self.ended()?;
        match &self.bft {
            Some(bft) => bft.final_state(),
            None => self.rounds.final_state(),
        }
    }

    fn waiting(&self) -> Vec<Arc<Bundle>> {
        super::era::client_requests(match &self.bft {
            Some(bft) => bft.waiting().cloned().collect(),
            None => self.rounds.pending_bundles().cloned().collect(),
        })
    }

    fn last_index(&self) -> LogIndex {
        self.log().last_index()
    }

    fn newest_state(&self) -> Option<&Arc<Snapshot>> {
        self.rounds.newest_state()
    }

    fn as_fetch(message: &Message) -> Option<&FetchChunk> {
        match message {
            Message::Rounds(rounds::Message::FetchChunk(fetch)) => Some(fetch),
            Message::Later { message, .. } => Self::as_fetch(message),
            Message::Rounds(_)
            | Message::Opening(_)
            | Message::Bft(_)
            | Message::Alarms(_)
            | Message::Stop(_)
            | Message::Opened(_)
            | Message::InPhase(_)
            | Message::Calm(_)
            | Message::Root(_)
            | Message::Evidence(_)
            | Message::InEpoch { .. }
            | Message::Epoch(_) => None,
        }
    }

    fn chunk(&self, chunk: Chunk) -> Message {
        self.tag_with_era(Message::Rounds(rounds::Message::Chunk(Box::new(chunk))))
    }
}

impl<R: Rules> Hybrid<R> {
    /// The latest snapshot, whether durable or still being written.
    fn newest_snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.bft.as_ref().and_then(|bft| bft.snapshot()).or_else(|| self.rounds.newest_snapshot())
    }

    /// Whether the message is a snapshot chunk from a signer of the epoch's initial state, which may no longer be a
    /// voter.
    pub(super) fn supplies_initial_state(&self, from: NodeId, message: &Message) -> bool {
        let message = if let Message::Later { message, .. } = message { message } else { message };
        matches!(message, Message::Rounds(rounds::Message::Chunk(_))) && self.rounds.is_initial_state_source(from)
    }

    /// Handles an input on a non-voter. The node sends nothing, but tracks completed work, because it may become a
    /// voter later.
    pub(super) fn step_non_voter(&mut self, input: Input<Message>, out: &mut Effects) {
        match input {
            Input::Written(write_id) => drop(self.writes.complete(write_id)),
            Input::ExpiryAt(expiry) => self.expiry = expiry,
            Input::Convicted(convictions) => {
                for conviction in self.accuser.on_convicted(&convictions, out) {
                    self.convicted.push((era_of(conviction.instance), conviction.culprit));
                }
            }
            Input::Receive { .. }
            | Input::DeadlineReached
            | Input::Applied { .. }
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
