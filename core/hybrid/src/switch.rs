//! The switch to PBFT.
//!
//! A replica at threat level *high* raises an alarm. A replica stops when it sees f+1 alarms or f+1 stop statements. It
//! then proposes a quorum of stop statements to the *opening*, a PBFT instance that only decides which quorum to use.
//! Every replica computes the start history from that quorum ([`compute_start_history`]), fetches any
//! missing links, executes them, and starts PBFT. Pending requests move to PBFT.
//!
//! Any peer can help a lagging replica, because alarms, stop statements, decisions and snapshots are
//! self-authenticating. See `leave` for the return to the two-round protocol.

use std::sync::Arc;

use quorumscope_base::crypto::{Signature, Signer};
use quorumscope_base::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{NodeId, Now, RequestNumber, Sequence, WriteId};
use quorumscope_bft::evidence::submission;
use quorumscope_bft::{Bundle, request};
use quorumscope_pbft::{self as pbft, Pbft};

use super::era::client_requests;
use super::history::{StartHistory, Stop, compute_start_history, is_stop_quorum};
use super::message::{Message, Phase, alarm_statement};
use super::relay::InnerProtocol;
use super::rounds::Stable;
use super::threat::Level;
use super::{Effects, Hybrid, InnerEvent, UNUSED_SEED};

/// The only sequence number that the opening decides.
const OPENING_SEQUENCE: Sequence = Sequence(1);

/// The stop statements in a value proposed to the opening instance, if they form a valid quorum.
pub(super) fn decode_stop_quorum(
    value: &pbft::Value,
    quorum: &ByzantineQuorum,
    root: Option<&Stable>,
) -> Option<Vec<Arc<Stop>>> {
    let [bundle] = value.batch().bundles() else { return None };
    let stops = decode_stops(bundle)?;
    if is_stop_quorum(&stops, quorum, root) { Some(stops) } else { None }
}

/// Decodes the stop statements in a bundle, without validating them.
pub(super) fn decode_stops(bundle: &Bundle) -> Option<Vec<Arc<Stop>>> {
    let [proposal] = bundle.proposals() else { return None };
    if !request::is_node(proposal.client) || submission::is_evidence(&proposal.payload) {
        return None;
    }
    postcard::from_bytes(&proposal.payload).ok()
}

impl<R: Rules> Hybrid<R> {
    /// Performs all phase transitions that are currently possible.
    pub(super) fn advance_phase(&mut self, now: Now, out: &mut Effects) {
        self.check_threat(now, out);
        let old_phase = self.phase();
        if old_phase == Phase::Rounds && self.should_stop() {
            self.stop_rounds(now, out);
        }
        if self.phase() == Phase::Stopped {
            self.propose_stops(now, out);
            self.take_opening_decision(out);
        }
        if self.phase() == Phase::Opened {
            self.execute_start_history(now, out);
        }
        if self.phase() == Phase::Bft {
            self.advance_return(now, out);
        }
        if self.phase() != old_phase {
            self.poll_at = now.mono;
            self.accuser.expedite(now.mono);
        }
        self.note_changes(now, out);
    }

    /// Checks the threat level, and raises an alarm at *high* or above.
    fn check_threat(&mut self, now: Now, out: &mut Effects) {
        if self.phase() != Phase::Rounds {
            return;
        }
        self.monitor.on_stalled_terms(self.rounds.stalled_terms(), now.mono);
        let Some(signer) = self.signer.clone() else { return };
        let Some(index) = self.voter_index(self.id) else { return };
        let has_no_alarm = self.alarms.get(index).is_some_and(Option::is_none);
        if has_no_alarm && self.monitor.level(now.mono) >= Level::High {
            self.alarms[index] = Some(signer.sign(&alarm_statement(&self.rounds_domain)));
            self.broadcast_alarms(out);
        }
    }

    fn broadcast_alarms(&self, out: &mut Effects) {
        let alarms = self.pair_with_voters(&self.alarms);
        if !alarms.is_empty() {
            self.broadcast(&Message::Alarms(alarms), None, out);
        }
    }

    /// Records the alarms of voters.
    pub(super) fn on_alarms(&mut self, alarms: &[(NodeId, Signature)]) {
        for &(signer, signature) in alarms {
            if let Some(index) = self.voter_index(signer) {
                self.alarms[index] = Some(signature);
            }
        }
    }

    /// Records a voter's first well-formed stop statement.
    pub(super) fn on_stop(&mut self, stop: &Arc<Stop>) {
        let Some(index) = self.voter_index(stop.replica) else { return };
        if self.stops[index].is_none() && stop.is_well_formed(&self.quorum, self.rounds.epoch_root()) {
            self.stops[index] = Some(Arc::clone(stop));
        }
    }

    /// Whether the replica has f+1 alarms, f+1 stop statements, the opening's decision, or evidence of Byzantine
    /// behaviour in this era.
    fn should_stop(&self) -> bool {
        let needed = if self.on(Rule::HybridAlarmsOfSeveral) { self.quorum.one_honest() as usize } else { 1 };
        let alarm_count = self.alarms.iter().flatten().count();
        let stop_count = self.stops.iter().flatten().count();
        alarm_count >= needed || stop_count >= needed || self.opening_decision.is_some() || self.has_current_evidence()
    }

    /// Permanently stops this two-round instance. The stop statement is durable before it is sent.
    fn stop_rounds(&mut self, now: Now, out: &mut Effects) {
        self.broadcast_alarms(out);
        let mut effects = out.empty_like();
        self.rounds.stop(now, &mut effects);
        let alarms = self.pair_with_voters(&self.alarms);
        let evidence = self.current_evidence().cloned();
        // The write that stores the stop also stores its causes.
        let store_hard = |hard: &mut super::HardState, inner_hard| {
            hard.rounds = Some(Box::new(inner_hard));
            hard.alarms.clone_from(&alarms);
            hard.evidence.clone_from(&evidence);
        };
        let is_current = true;
        self.relay_effects(
            InnerProtocol::Rounds,
            effects,
            is_current,
            (Message::Rounds, InnerEvent::Rounds),
            &store_hard,
            out,
        );
        self.begin_opening(now, out);
    }

    /// Broadcasts this replica's stop statement and starts the opening instance, which decides which statements to use.
    pub(super) fn begin_opening(&mut self, now: Now, out: &mut Effects) {
        let Some(stop) = self.rounds.stop_statement() else { return };
        self.on_stop(&stop);
        self.broadcast(&Message::Stop(stop), self.stop_barrier(), out);
        if self.opening_decision.is_none() && self.opening.is_none() {
            let image = self.empty_image();
            let mut opening = Pbft::recover(&self.config.opening_config(self.era), self.id, &image, UNUSED_SEED, now);
            pbft::internal::inherit_timeout(&mut opening, self.timeout());
            self.opening = Some(opening);
        }
    }

    /// Proposes a quorum of stop statements to the opening, once this replica has one.
    fn propose_stops(&mut self, now: Now, out: &mut Effects) {
        if self.has_proposed_stops {
            return;
        }
        let Some(signer) = self.signer.clone() else { return };
        let mut stops: Vec<Arc<Stop>> = self.stops.iter().flatten().cloned().collect();
        stops.truncate(self.quorum.needed() as usize);
        if !is_stop_quorum(&stops, &self.quorum, self.rounds.epoch_root()) {
            return;
        }

        let Ok(payload) = postcard::to_allocvec(&stops) else { return };
        let bundle = self.sign_own_request(RequestNumber(1), payload, &*signer);
        self.has_proposed_stops = true;
        self.step_opening(now, Input::Requests(vec![Arc::new(bundle)]), out);
    }

    /// Signs a request that this replica makes in its own name.
    pub(super) fn sign_own_request(&self, number: RequestNumber, payload: Vec<u8>, signer: &dyn Signer) -> Bundle {
        let client = request::client_of(self.id);
        let proposal =
            Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload: payload.into() };
        Bundle::signed(self.config.settings.bft.cluster, core::iter::once(proposal).collect(), signer)
    }

    /// Stores the opening's decision once the opening has committed it.
    fn take_opening_decision(&mut self, out: &mut Effects) {
        if let Some(opening) = &self.opening
            && let Some(decision) = opening.committed(OPENING_SEQUENCE)
        {
            self.store_opening_decision(Arc::new(decision), out);
        }
    }

    /// Stores the opening's decision.
    fn store_opening_decision(&mut self, decision: Arc<pbft::Committed>, out: &mut Effects) {
        self.opening_decision = Some(decision);
        self.opening = None;
        self.persist_phase(out);
    }

    /// Handles the opening's decision, which a peer sends with its proof.
    pub(super) fn on_opened(&mut self, now: Now, decision: pbft::Committed, out: &mut Effects) {
        let target = decision.proof.subject;
        let is_proven = target.sequence == OPENING_SEQUENCE
            && target.hash == decision.value.hash()
            && decision.proof.certificate.is_quorum(&self.quorum)
            && self.stop_quorum_in(&decision.value).is_some();
        if self.opening_decision.is_some() || !is_proven {
            return;
        }
        if self.phase() == Phase::Rounds {
            self.stop_rounds(now, out);
        }
        self.store_opening_decision(Arc::new(decision), out);
    }

    /// The stop statements in a value proposed to the opening instance, if they form a valid quorum.
    pub(super) fn stop_quorum_in(&self, value: &pbft::Value) -> Option<Vec<Arc<Stop>>> {
        decode_stop_quorum(value, &self.quorum, self.rounds.epoch_root())
    }

    fn start_history(&self) -> Option<StartHistory> {
        let decision = self.opening_decision.as_ref()?;
        let stops = self.stop_quorum_in(&decision.value)?;
        Some(compute_start_history(&stops))
    }

    /// Executes the available part of the start history. Starts PBFT once all of it is applied.
    fn execute_start_history(&mut self, now: Now, out: &mut Effects) {
        let Some(history) = self.start_history() else { return };
        let end = history.prepared.as_ref().map(|prepared| prepared.mark);
        let mut effects = out.empty_like();
        self.rounds.execute_final_history(now, end, &mut effects);
        self.relay_rounds(effects, out);

        if !self.rounds.is_idle() || self.rounds.ended().is_some() {
            // If the epoch has ended, skip PBFT: the next epoch starts with the two-round protocol.
            return;
        }
        if self.rounds.has_executed_final_history(end) {
            self.begin_bft(now, out);
        } else if let Some((from, stable)) = self.fallback_checkpoint.take() {
            // All peers have pruned the missing links. Start from a later snapshot, and execute nothing until it
            // arrives.
            self.awaits_snapshot = true;
            self.begin_bft(now, out);
            self.step_bft(now, Input::Receive { from, message: pbft::Message::Stable(stable) }, out);
        }
    }

    /// Starts PBFT from the log of the two-round protocol, and passes the pending work to it.
    pub(super) fn begin_bft(&mut self, now: Now, out: &mut Effects) {
        let log = self.rounds.log();
        let image = DiskImage {
            log: log.shared(),
            base: log.base(),
            snapshot: self.rounds.newest_snapshot().cloned(),
            ..self.empty_image()
        };
        let last_index = log.last_index();

        let mut bft = Pbft::recover(&self.config.bft_config(self.era), self.id, &image, UNUSED_SEED, now);
        pbft::internal::inherit_timeout(&mut bft, self.timeout());
        bft.resume(last_index, self.awaits_snapshot);
        bft.ends_with(self.end_predicate(), None);
        self.bft = Some(bft);
        self.calm_since = now.mono;

        let pending_requests = client_requests(self.rounds.retire());
        self.persist_phase(out);
        self.step_bft(now, Input::ExpiryAt(self.expiry), out);
        if !pending_requests.is_empty() {
            self.step_bft(now, Input::Requests(pending_requests), out);
        }
    }

    /// Broadcasts this replica's phase, and retransmits the statements that its peers may have missed.
    pub(super) fn poll_peers(&mut self, now: Now, out: &mut Effects) {
        self.skip_to_era(now, out);
        let phase = self.phase();
        let settings = &self.config.settings.bft;
        let is_waiting = matches!(phase, Phase::Stopped | Phase::Opened) || self.has_pbft_ended();
        let interval = if is_waiting { settings.retransmit } else { settings.idle_status };
        self.polled_at = now.mono;
        self.poll_at = now.mono + interval;
        self.broadcast(&Message::InPhase(phase), None, out);

        match phase {
            Phase::Rounds => self.broadcast_alarms(out),
            Phase::Stopped => {
                self.broadcast_alarms(out);
                if let Some(stop) = self.rounds.stop_statement() {
                    self.broadcast(&Message::Stop(stop), self.stop_barrier(), out);
                }
                if let Some(evidence) = &self.recovered_evidence {
                    self.broadcast(&Message::Evidence(Arc::clone(evidence)), None, out);
                }
            }
            Phase::Opened => {}
            Phase::Bft => {
                self.broadcast_calm_statements(out);
                self.request_pbft_end(now, out);
                self.broadcast_final_state_vote(out);
            }
        }
    }

    /// The write that must be durable before the stop statement is sent. The statement must cover all commits that the
    /// replica took part in, even after a restart.
    fn stop_barrier(&self) -> Option<WriteId> {
        if self.on(Rule::HybridPersistBeforeStop) { self.writes.barrier() } else { None }
    }

    /// Helps a peer in an earlier phase to catch up.
    pub(super) fn on_in_phase(&mut self, now: Now, from: NodeId, phase: Phase, out: &mut Effects) {
        if phase >= self.phase() || !self.admit_catch_up(now, from) {
            return;
        }
        if phase < Phase::Opened
            && let Some(decision) = &self.opening_decision
        {
            let message = Message::Opened(Box::new((**decision).clone()));
            self.send(from, message, self.writes.barrier(), out);
        } else if let Some(bft) = &self.bft {
            if let Some(proof) = bft.stable_checkpoint() {
                let stable = pbft::Stable { proof: Arc::clone(proof), gone: true };
                self.send(from, Message::Bft(pbft::Message::Stable(Box::new(stable))), None, out);
            }
        } else {
            self.broadcast_alarms(out);
        }
    }

    /// Whether a message may be delivered to the opening instance, which prepares only a quorum of stop statements and
    /// only at sequence number 1.
    pub(super) fn is_admissible_in_opening(&self, message: &pbft::Message) -> bool {
        if !self.on(Rule::HybridOpeningHoldsStatements) {
            return true;
        }
        let has_valid_sequence = message.value().is_none_or(|(sequence, _)| sequence == OPENING_SEQUENCE);
        has_valid_sequence && self.has_valid_stops(message)
    }

    /// Whether every value in this opening message is a quorum of stop statements. Ignores the sequence number.
    pub(super) fn has_valid_stops(&self, message: &pbft::Message) -> bool {
        if let pbft::Message::Requests(relayed) = message {
            let root = self.rounds.epoch_root();
            let has_quorum = |bundle: &Arc<Bundle>| {
                decode_stops(bundle).is_some_and(|stops| is_stop_quorum(&stops, &self.quorum, root))
            };
            return relayed.bundles.iter().all(has_quorum);
        }
        // Membership is fixed within an instance, so no honest replica sends epoch messages to the opening.
        if matches!(message, pbft::Message::Later { .. } | pbft::Message::Epoch(_)) {
            return false;
        }
        message.value().is_none_or(|(_, value)| self.stop_quorum_in(value).is_some())
    }

    pub(super) fn step_opening(&mut self, now: Now, input: Input<pbft::Message>, out: &mut Effects) {
        let Some(opening) = &mut self.opening else { return };
        let mut effects = out.empty_like();
        self.rounds.with_budget(opening, |opening| opening.step(now, input, &mut effects));
        let store_hard = |hard: &mut super::HardState, inner_hard| hard.opening = Some(Box::new(inner_hard));
        let is_current = false;
        self.relay_effects(
            InnerProtocol::Opening,
            effects,
            is_current,
            (Message::Opening, InnerEvent::Opening),
            &store_hard,
            out,
        );
    }

    pub(super) fn step_bft(&mut self, now: Now, input: Input<pbft::Message>, out: &mut Effects) {
        let Some(bft) = &mut self.bft else { return };
        let mut effects = out.empty_like();
        self.rounds.with_budget(bft, |bft| bft.step(now, input, &mut effects));
        if bft.executed() > Sequence(0) {
            self.awaits_snapshot = false;
        }
        let store_hard = |hard: &mut super::HardState, inner_hard| hard.bft = Some(Box::new(inner_hard));
        let is_current = true;
        self.relay_effects(InnerProtocol::Bft, effects, is_current, (Message::Bft, InnerEvent::Bft), &store_hard, out);
    }
}
