//! The switch to PBFT.
//!
//! A replica at threat level *high* raises an alarm. A replica stops when it sees f+1 alarms or f+1 stop statements. It
//! then proposes a quorum of stop statements to the *opening*, a PBFT instance that only decides which quorum to use.
//! Every replica computes the start history from that quorum ([`history::begin`](super::history::begin)), fetches any
//! missing links, executes them, and starts PBFT. Pending requests move to PBFT.
//!
//! Any peer can help a lagging replica, because alarms, stop statements, decisions and snapshots are
//! self-authenticating. See `leave` for the return to the two-round protocol.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{NodeId, Now, RequestNumber, Sequence, TimeDelta, WriteId};
use quorumscope_bft::evidence::submission;
use quorumscope_bft::{Bundle, request};
use quorumscope_pbft::{self as pbft, Pbft};

use super::era::client_requests;
use super::history::{StartHistory, Stop, begin, is_quorum};
use super::message::{Message, Phase, alarm};
use super::relay::Part;
use super::rounds::Stable;
use super::threat::Level;
use super::{Effects, Hybrid, PartEvent};

/// The stop statements in a value proposed to the opening instance, if they form a valid quorum.
pub(super) fn statements(
    value: &pbft::Value,
    quorum: &ByzantineQuorum,
    root: Option<&Stable>,
) -> Option<Vec<Arc<Stop>>> {
    let [bundle] = value.batch().bundles() else { return None };
    let stops = decode(bundle)?;
    is_quorum(&stops, quorum, root).then_some(stops)
}

/// Decodes the stop statements in a bundle, without validating them.
pub(super) fn decode(bundle: &Bundle) -> Option<Vec<Arc<Stop>>> {
    let [proposal] = bundle.proposals() else { return None };
    (request::is_node(proposal.client) && !submission::is_marked(&proposal.payload))
        .then(|| postcard::from_bytes(&proposal.payload).ok())?
}

impl<R: Rules> Hybrid<R> {
    /// Performs all phase transitions that are currently possible.
    pub(super) fn advance(&mut self, now: Now, out: &mut Effects) {
        self.check_threat(now, out);
        let phase = self.phase();
        if phase == Phase::Rounds && self.should_stop() {
            self.stop(now, out);
        }
        if self.phase() == Phase::Stopped {
            self.propose_stops(now, out);
            self.take_decision(out);
        }
        if self.phase() == Phase::Opened {
            self.conclude(now, out);
        }
        if self.phase() == Phase::Bft {
            self.advance_return(now, out);
        }
        if self.phase() != phase {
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
        let (Some(signer), Some(index)) = (self.signer.clone(), self.index_of(self.id)) else { return };
        let is_new = self.alarms.get(index).is_some_and(Option::is_none);
        if is_new && self.monitor.level(now.mono) >= Level::High {
            self.alarms[index] = Some(signer.sign(&alarm(&self.rounds_domain)));
            self.broadcast_alarms(out);
        }
    }

    fn known_alarms(&self) -> Vec<(NodeId, Signature)> {
        let by_voter = self.quorum.voters().iter().zip(&self.alarms);
        by_voter.filter_map(|(voter, signature)| Some((*voter, (*signature)?))).collect()
    }

    fn broadcast_alarms(&self, out: &mut Effects) {
        let list = self.known_alarms();
        if !list.is_empty() {
            self.broadcast(&Message::Alarms(list), None, out);
        }
    }

    pub(super) fn on_alarms(&mut self, alarms: &[(NodeId, Signature)]) {
        for (by, signature) in alarms {
            if let Some(index) = self.index_of(*by) {
                self.alarms[index] = Some(*signature);
            }
        }
    }

    pub(super) fn on_stop(&mut self, stop: &Arc<Stop>) {
        if let Some(index) =
            self.index_of(stop.replica).filter(|_| stop.is_well_formed(&self.quorum, self.rounds.epoch_root()))
        {
            self.stops[index].get_or_insert_with(|| Arc::clone(stop));
        }
    }

    /// Whether the replica has f+1 alarms, f+1 stop statements, the opening's decision, or evidence of Byzantine
    /// behaviour in this era.
    fn should_stop(&self) -> bool {
        let needed = if self.on(Rule::HybridAlarmsOfSeveral) { self.quorum.one_honest() } else { 1 };
        let count = |set: usize| u32::try_from(set).unwrap_or(u32::MAX) >= needed;
        count(self.alarms.iter().flatten().count())
            || count(self.stops.iter().flatten().count())
            || self.opened.is_some()
            || self.has_cause()
    }

    /// Permanently stops this two-round instance. The stop statement is durable before it is sent.
    fn stop(&mut self, now: Now, out: &mut Effects) {
        self.broadcast_alarms(out);
        let mut inner = out.empty_like();
        self.rounds.stop(now, &mut inner);
        let alarms = self.known_alarms();
        let evidence = self.cause().cloned();
        // The write that stores the stop also stores its causes.
        let store = |hard: &mut super::HardState, inner| {
            hard.rounds = Some(Box::new(inner));
            hard.alarms.clone_from(&alarms);
            hard.evidence.clone_from(&evidence);
        };
        self.relay(Part::Rounds, inner, true, (Message::Rounds, PartEvent::Rounds), &store, out);
        self.begin_opening(now, out);
    }

    /// Broadcasts this replica's stop statement and starts the opening instance, which decides which statements to use.
    pub(super) fn begin_opening(&mut self, now: Now, out: &mut Effects) {
        let Some(own) = self.rounds.statement() else { return };
        self.on_stop(&own);
        self.broadcast(&Message::Stop(own), self.stop_barrier(), out);
        if self.opened.is_none() && self.opening.is_none() {
            let image = self.empty_image();
            let mut opening = Pbft::recover(&self.config.opening(self.era), self.id, &image, 0, now);
            pbft::internal::inherit_timeout(&mut opening, self.timeout());
            self.opening = Some(opening);
        }
    }

    /// Proposes a quorum of stop statements to the opening, once this replica has one.
    fn propose_stops(&mut self, now: Now, out: &mut Effects) {
        let Some(signer) = self.signer.clone().filter(|_| !self.has_proposed_stops) else { return };
        let mut stops: Vec<Arc<Stop>> = self.stops.iter().flatten().cloned().collect();
        stops.truncate(self.quorum.needed() as usize);
        if !is_quorum(&stops, &self.quorum, self.rounds.epoch_root()) {
            return;
        }
        let Ok(payload) = postcard::to_allocvec(&stops) else { return };
        let (client, number) = (request::client_of(self.id), RequestNumber(1));
        let proposal =
            Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload: payload.into() };
        let cluster = self.config.settings.bft.cluster;
        let bundle = Bundle::signed(cluster, core::iter::once(proposal).collect(), &*signer);
        self.has_proposed_stops = true;
        self.step_opening(now, Input::Requests(vec![Arc::new(bundle)]), out);
    }

    fn take_decision(&mut self, out: &mut Effects) {
        let decided = self.opening.as_ref().and_then(|opening| opening.committed(Sequence(1)));
        if let Some(decided) = decided {
            self.open(Arc::new(decided), out);
        }
    }

    /// Stores the opening's decision.
    fn open(&mut self, decided: Arc<pbft::Committed>, out: &mut Effects) {
        (self.opened, self.opening) = (Some(decided), None);
        self.write_numbers(out);
    }

    /// Handles the opening's decision, which a peer sends with its proof.
    pub(super) fn on_opened(&mut self, now: Now, decided: pbft::Committed, out: &mut Effects) {
        let subject = decided.proof.subject;
        let proven = subject.sequence == Sequence(1)
            && subject.hash == decided.value.hash()
            && decided.proof.certificate.is_quorum(&self.quorum)
            && self.statements_in(&decided.value).is_some();
        if self.opened.is_some() || !proven {
            return;
        }
        if self.phase() == Phase::Rounds {
            self.stop(now, out);
        }
        self.open(Arc::new(decided), out);
    }

    /// The stop statements in a value proposed to the opening instance, if they form a valid quorum.
    pub(super) fn statements_in(&self, value: &pbft::Value) -> Option<Vec<Arc<Stop>>> {
        statements(value, &self.quorum, self.rounds.epoch_root())
    }

    fn start_history(&self) -> Option<StartHistory> {
        Some(begin(&self.statements_in(&self.opened.as_ref()?.value)?))
    }

    /// Executes the available part of the start history. Starts PBFT once all of it is applied.
    fn conclude(&mut self, now: Now, out: &mut Effects) {
        let Some(beginning) = self.start_history() else { return };
        let end = beginning.prepared.as_ref().map(|prepared| prepared.mark);
        let mut inner = out.empty_like();
        self.rounds.conclude(now, end, &mut inner);
        self.relay_rounds(inner, out);
        if !self.rounds.is_idle() || self.rounds.ended().is_some() {
            // If the epoch has ended, skip PBFT: the next epoch starts with the two-round protocol.
            return;
        }
        if self.rounds.has_concluded(end) {
            self.begin_bft(now, out);
        } else if let Some((from, stable)) = self.fallback.take() {
            // All peers have pruned the missing links. Start from a later snapshot, and execute nothing until it
            // arrives.
            self.held = true;
            self.begin_bft(now, out);
            self.step_bft(now, Input::Receive { from, message: pbft::Message::Stable(stable) }, out);
        }
    }

    pub(super) fn begin_bft(&mut self, now: Now, out: &mut Effects) {
        let log = self.rounds.log();
        let image = DiskImage {
            log: log.shared(),
            base: log.base(),
            snapshot: self.rounds.newest_snapshot().cloned(),
            ..self.empty_image()
        };
        let last = log.last_index();
        let mut bft = Pbft::recover(&self.config.bft(self.era), self.id, &image, 0, now);
        pbft::internal::inherit_timeout(&mut bft, self.timeout());
        bft.resume(last, self.held);
        bft.ends_with(self.ending(), None);
        self.bft = Some(bft);
        self.calm_since = now.mono;
        let waiting = client_requests(self.rounds.retire());
        self.write_numbers(out);
        self.step_bft(now, Input::ExpiryAt(self.expiry), out);
        if !waiting.is_empty() {
            self.step_bft(now, Input::Requests(waiting), out);
        }
    }

    /// Broadcasts this replica's phase, and retransmits the statements that its peers may have missed.
    pub(super) fn poll_peers(&mut self, now: Now, out: &mut Effects) {
        self.skip_to_era(now, out);
        let (phase, settings) = (self.phase(), &self.config.settings.bft);
        let waits = matches!(phase, Phase::Stopped | Phase::Opened) || self.is_leaving();
        self.polled_at = now.mono;
        self.poll_at = now.mono + if waits { settings.retransmit } else { settings.idle_status };
        self.broadcast(&Message::InPhase(phase), None, out);
        let is_alarmed = self.alarms.iter().any(Option::is_some);
        if phase == Phase::Stopped || (phase == Phase::Rounds && is_alarmed) {
            self.broadcast_alarms(out);
        }
        if let Some(own) = self.rounds.statement().filter(|_| phase == Phase::Stopped) {
            self.broadcast(&Message::Stop(own), self.stop_barrier(), out);
        }
        if phase == Phase::Stopped
            && let Some(evidence) = &self.recovered_evidence
        {
            self.broadcast(&Message::Evidence(Arc::clone(evidence)), None, out);
        }
        if phase == Phase::Bft {
            self.broadcast_calm(out);
            self.request_leave(now, out);
            self.resend_root(out);
        }
    }

    /// The write that must be durable before the stop statement is sent. The statement must cover all commits that the
    /// replica took part in, even after a restart.
    fn stop_barrier(&self) -> Option<WriteId> {
        if self.on(Rule::HybridPersistBeforeStop) { self.writes.barrier() } else { None }
    }

    /// Helps a peer in an earlier phase to catch up.
    pub(super) fn on_in_phase(&mut self, now: Now, from: NodeId, phase: Phase, out: &mut Effects) {
        let (own, voters) = (self.phase(), self.quorum.voters().len());
        let pause = TimeDelta(self.config.settings.bft.retransmit.0 / 2);
        let Some(index) = self.index_of(from) else { return };
        if phase >= own || !self.catch_up_limiter.allow(index, voters, now, pause) {
            return;
        }
        match (self.opened.clone(), &self.bft) {
            (Some(opened), _) if phase < Phase::Opened => {
                let opened = Message::Opened(Box::new((*opened).clone()));
                self.send(from, opened, self.writes.barrier(), out);
            }
            (_, Some(bft)) => {
                if let Some(proof) = bft.stable_checkpoint() {
                    let stable = pbft::Stable { proof: Arc::clone(proof), gone: true };
                    self.send(from, Message::Bft(pbft::Message::Stable(Box::new(stable))), None, out);
                }
            }
            _ => self.broadcast_alarms(out),
        }
    }

    /// Whether a message may be delivered to the opening instance, which prepares only a quorum of stop statements and
    /// only at sequence number 1.
    pub(super) fn is_admissible(&self, message: &pbft::Message) -> bool {
        let index = message.value().map_or(Sequence(1), |(sequence, _)| sequence);
        !self.on(Rule::HybridOpeningHoldsStatements) || (index == Sequence(1) && self.has_valid_stops(message))
    }

    /// Whether every value in this opening message is a quorum of stop statements. Ignores the sequence number.
    pub(super) fn has_valid_stops(&self, message: &pbft::Message) -> bool {
        let (quorum, root) = (&self.quorum, self.rounds.epoch_root());
        if let pbft::Message::Requests(relayed) = message {
            return relayed
                .bundles
                .iter()
                .all(|bundle| decode(bundle).is_some_and(|stops| is_quorum(&stops, quorum, root)));
        }
        // Membership is fixed within an instance, so no honest replica sends epoch messages to the opening.
        !matches!(message, pbft::Message::Later { .. } | pbft::Message::Epoch(_))
            && message.value().is_none_or(|(_, value)| statements(value, quorum, root).is_some())
    }

    pub(super) fn step_opening(&mut self, now: Now, input: Input<pbft::Message>, out: &mut Effects) {
        let Some(opening) = &mut self.opening else { return };
        let mut inner = out.empty_like();
        self.rounds.with_budget(opening, |opening| opening.step(now, input, &mut inner));
        let store = |hard: &mut super::HardState, inner| hard.opening = Some(Box::new(inner));
        self.relay(Part::Opening, inner, false, (Message::Opening, PartEvent::Opening), &store, out);
    }

    pub(super) fn step_bft(&mut self, now: Now, input: Input<pbft::Message>, out: &mut Effects) {
        let Some(bft) = &mut self.bft else { return };
        let mut inner = out.empty_like();
        self.rounds.with_budget(bft, |bft| bft.step(now, input, &mut inner));
        self.held = self.held && bft.executed() == Sequence(0);
        let store = |hard: &mut super::HardState, inner| hard.bft = Some(Box::new(inner));
        self.relay(Part::Bft, inner, true, (Message::Bft, PartEvent::Bft), &store, out);
    }
}
