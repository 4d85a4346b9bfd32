//! Starting an era, and catching up across eras.
//!
//! An era consists of three instances: the two-round protocol, the opening and PBFT. The era number increases with each
//! return to the two-round protocol. Every era after the first starts from a checkpoint that a quorum signed when PBFT
//! ended (`leave`). A replica that has this state continues immediately. A lagging replica accepts that checkpoint or
//! any later one from the era, abandons its old instance and fetches the state. It sends no acknowledgements until it
//! has the state.
//!
//! **A replica discards older eras** in the same write that starts the new one. This is safe, because a quorum has left
//! the old era and executes nothing after its end. A replica responds to a message from an older era with the proof of
//! the current one. The upper 32 bits of an entry's term hold the instance number, so terms keep increasing.
//!
//! The threat monitor is reset in each era, so suspicious messages from before the return cannot trigger another
//! switch. Convictions are kept.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::{DiskImage, Write};
use quorumscope_base::types::{LogIndex, NodeId, Now, Sequence, TimeDelta};
use quorumscope_bft::Bundle;
use quorumscope_pbft as pbft;

use super::message::Message;
use super::rounds::{self, Rounds, Stable};
use super::threat::ThreatMonitor;
use super::{Effects, Hybrid, leave};

/// Proof that an era has started: a stable checkpoint of its two-round instance.
#[derive(Clone, Debug)]
pub(super) struct EraProof {
    pub(super) era: u64,
    /// A peer that may have the state.
    pub(super) from: NodeId,
    pub(super) stable: Arc<Stable>,
}

impl EraProof {
    /// Orders proofs by era, then by sequence number.
    pub(super) fn rank(&self) -> (u64, Sequence) {
        (self.era, self.stable.proof.checkpoint.sequence)
    }
}

impl<R: Rules> Hybrid<R> {
    /// Handles a message from an era that this replica has not reached.
    pub(super) fn on_later_era(&mut self, now: Now, from: NodeId, era: u64, message: Message, out: &mut Effects) {
        match message {
            // A quorum proof is required. Only an epoch's first era starts from a state that its voters have not
            // signed, and it cannot be a later era.
            Message::Rounds(rounds::Message::Stable(stable)) if stable.proof.is_proven(&self.quorum) => {
                self.record_era_proof(now, EraProof { era, from, stable: Arc::new(*stable) });
            }
            Message::Bft(pbft::Message::Stable(stable)) if stable.proof.is_proven(&self.quorum) => {
                self.enter_era(now, era, None, None, out);
                self.awaits_snapshot = true;
                self.begin_bft(now, out);
                self.step_bft(now, Input::Receive { from, message: pbft::Message::Stable(stable) }, out);
            }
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
            | Message::Later { .. }
            | Message::InEpoch { .. }
            | Message::Epoch(_) => {
                // Any other message proves nothing. Poll the peers soon, which makes them send the proof.
                self.poll_soon(now);
            }
        }
    }

    /// Schedules the next poll as early as the retransmission interval allows.
    pub(super) fn poll_soon(&mut self, now: Now) {
        let earliest_poll = self.polled_at + self.config.settings.bft.retransmit;
        self.poll_at = self.poll_at.min(earliest_poll.max(now.mono));
    }

    /// Records the proof of a later era. The replica waits briefly, in case it reaches that era by itself.
    pub(super) fn record_era_proof(&mut self, now: Now, proof: EraProof) {
        if self.next_era.as_ref().is_none_or(|known| known.rank() < proof.rank()) {
            self.poll_at = self.poll_at.min(now.mono + self.config.settings.bft.retransmit);
            self.next_era = Some(proof);
        }
    }

    /// Skips ahead to a later era for which this replica has a proof but not the state.
    pub(super) fn skip_to_era(&mut self, now: Now, out: &mut Effects) {
        if self.awaits_final_state() {
            return;
        }
        let Some(EraProof { era, from, stable }) = self.next_era.take() else { return };
        if era <= self.era {
            return;
        }
        self.enter_era(now, era, Some(&stable), None, out);
        let message = rounds::Message::Stable(Box::new((*stable).clone()));
        self.step_rounds(now, Input::Receive { from, message }, out);
    }

    /// Enters `era` at the two-round checkpoint `stable`. `state` is the checkpoint's snapshot, if available. If
    /// `stable` is `None`, the replica does not take part in the era's two-round protocol.
    pub(super) fn enter_era(
        &mut self,
        now: Now,
        era: u64,
        stable: Option<&Arc<Stable>>,
        state: Option<Arc<Snapshot>>,
        out: &mut Effects,
    ) {
        let pending_requests: Vec<Arc<Bundle>> = match &self.bft {
            Some(bft) => bft.waiting().cloned().collect(),
            None => self.rounds.retire(),
        };

        // Build the disk image from which the new instance starts.
        let (committed, committed_hash) = match stable {
            Some(stable) if state.is_some() => (stable.proof.checkpoint.sequence, stable.chain),
            Some(_) | None => (Sequence(0), Hash256::ZERO),
        };
        let hard = rounds::HardState {
            stable: stable.cloned(),
            stopped: stable.is_none(),
            committed,
            committed_hash,
            ..rounds::HardState::default()
        };
        let log = self.log();
        let last_index = log.last_index();
        let image = match &state {
            Some(state) => DiskImage {
                hard: hard.clone(),
                base: state.meta.base(),
                snapshot: Some(Arc::clone(state)),
                ..self.empty_image()
            },
            None => DiskImage { hard: hard.clone(), base: log.base(), log: log.shared(), ..self.empty_image() },
        };

        self.era = era;
        let timeout = self.timeout();
        self.rounds = Rounds::recover(&self.config.rounds_config(era), self.id, &image, now);
        self.rounds.inherit_timeout(timeout);
        self.rounds.mark_log_applied();
        self.rounds.exclude_from_leading(&self.excluded_leaders());
        self.reset_era(now);
        self.write_era(hard, state, last_index, out);

        // Pass the pending work to the new instance.
        self.step_rounds(now, Input::ExpiryAt(self.expiry), out);
        let pending_requests = client_requests(pending_requests);
        if !pending_requests.is_empty() {
            self.step_rounds(now, Input::Requests(pending_requests), out);
        }
    }

    /// Discards the state of the previous era.
    fn reset_era(&mut self, now: Now) {
        let voter_count = self.quorum.voters().len();
        self.rounds_domain = self.config.rounds_domain(self.era);
        self.opening = None;
        self.opening_decision = None;
        self.bft = None;
        self.awaits_snapshot = false;
        self.fallback_checkpoint = None;
        self.next_era = None;
        self.monitor = ThreatMonitor::new(self.config.settings.threat);
        self.alarms = vec![None; voter_count];
        self.stops = vec![None; voter_count];
        self.calm_signatures = vec![None; voter_count];
        self.final_state_votes = vec![None; voter_count];
        self.has_proposed_stops = false;
        self.has_requested_pbft_end = false;
        self.calm_since = now.mono;
        self.poll_at = now.mono;
        self.recovered_evidence = None;
        self.writes.discard_pending();
        self.accuser.watch_domains(&self.domains());
    }

    /// Starts the new era atomically: one write stores the checkpoint and the snapshot that replaces the log.
    /// `last_index` is beyond the snapshot only if `Rule::HybridLeaveEndsInstance` is disabled.
    fn write_era(
        &mut self,
        hard: rounds::HardState,
        state: Option<Arc<Snapshot>>,
        last_index: LogIndex,
        out: &mut Effects,
    ) {
        let write_id = self.writes.issue();
        let hard = Some(super::HardState { rounds: Some(Box::new(hard)), ..self.common_hard_state() });
        let compact = state.as_ref().map(|state| state.meta.base());
        let truncate = match compact {
            Some(base) if base.index < last_index => Some(base.index.next()),
            Some(_) | None => None,
        };
        out.write(|| Write { write_id, hard, truncate, append: Default::default(), snapshot: state, compact });
    }

    /// The nodes excluded from leading: those convicted before the current era, so that the leader rotation is fixed
    /// within an era.
    pub(super) fn excluded_leaders(&self) -> Vec<NodeId> {
        self.convicted.iter().filter(|(era, _)| *era < self.era).map(|(_, node)| *node).collect()
    }

    /// Applies the rate limit to a message that helps `peer` catch up. Returns whether it may be sent.
    pub(super) fn admit_catch_up(&mut self, now: Now, peer: NodeId) -> bool {
        let Some(index) = self.voter_index(peer) else { return false };
        let min_interval = TimeDelta(self.config.settings.bft.retransmit.0 / 2);
        self.catch_up_limiter.try_acquire(index, self.quorum.voters().len(), now, min_interval)
    }

    /// Sends the proof of the current era to a peer that is in an older one.
    pub(super) fn send_era_proof(&mut self, now: Now, to: NodeId, out: &mut Effects) {
        if !self.admit_catch_up(now, to) {
            return;
        }
        if let Some(proof) = self.bft.as_ref().and_then(|bft| bft.stable_checkpoint()) {
            let stable = pbft::Stable { proof: Arc::clone(proof), gone: true };
            self.send(to, Message::Bft(pbft::Message::Stable(Box::new(stable))), None, out);
        } else if let Some(stable) = self.rounds.stable_checkpoint() {
            let stable = Box::new((**stable).clone());
            self.send(to, Message::Rounds(rounds::Message::Stable(stable)), None, out);
        }
    }
}

/// Keeps only client requests. A request made by a replica is valid only in the instance in which it was made.
pub(super) fn client_requests(pending_requests: Vec<Arc<Bundle>>) -> Vec<Arc<Bundle>> {
    pending_requests.into_iter().filter(|bundle| !leave::is_from_replica(bundle)).collect()
}
