//! Detection and reporting of Byzantine replicas.
//!
//! In all phases, a replica checks every verified statement for conflicts with other statements from the same instance.
//! Evidence from the current era raises the threat level to *critical* and stops the two-round protocol. PBFT then
//! commits the conviction. The level stays critical until it does.
//!
//! **Evidence from an older era** comes from a lagging replica, or from a Byzantine node that reveals its own
//! misbehaviour to raise the threat level again. Such evidence does not stop the two-round protocol, which commits the
//! conviction itself, because its commits have certificates too.
//!
//! **A convicted replica** never leads the two-round protocol from the next era on. The list of convictions is part of
//! the state machine, so a state transfer includes it. A convicted replica keeps its vote, but its invalid messages no
//! longer raise the threat level.

use std::sync::Arc;

use quorumscope_base::crypto::Domain;
use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now};
use quorumscope_bft::evidence::{Attestation, Conviction, Evidence, SignedAttestation};
use quorumscope_bft::internal::Accuser;
use quorumscope_pbft::internal::attestations_in_pbft;

use super::history::Stop;
use super::message::{Message, Phase};
use super::rounds::{self, Ack};
use super::{Config, Effects, Hybrid, config};

/// Indexes into the accuser's list of signature domains.
const ROUNDS_DOMAIN: usize = 0;
const OPENING_DOMAIN: usize = 1;
const PBFT_DOMAIN: usize = 2;

/// Creates the evidence detector of `node`. It is off if a rule is disabled, because honest replicas may then conflict.
pub(super) fn new_accuser<R: Rules>(config: &Config<R>, node: NodeId, era: u64) -> Accuser {
    let settings = &config.settings.bft;
    let is_enabled = settings.evidence && config.rules.all_on();
    let (initial_timeout, _) = settings.request_timeout;
    Accuser::new(is_enabled, node, &era_domains(config, era), settings.limits.request_bytes, initial_timeout)
}

/// The signature domains of `era`, indexed by `ROUNDS_DOMAIN`, `OPENING_DOMAIN` and `PBFT_DOMAIN`.
fn era_domains<R: Rules>(config: &Config<R>, era: u64) -> [Domain; 3] {
    [config.rounds_domain(era), config.opening_domain(era), config.pbft_domain(era)]
}

impl<R: Rules> Hybrid<R> {
    /// The signature domains of this era.
    pub(super) fn domains(&self) -> [Domain; 3] {
        era_domains(&self.config, self.era)
    }

    /// Checks the attestations in a verified message from the current era for conflicts.
    pub(super) fn scan_for_evidence(&mut self, from: NodeId, message: &Message) {
        let accuser = &mut self.accuser;
        let quorum = &self.quorum;
        match message {
            Message::Rounds(message) => {
                accuser.scan(ROUNDS_DOMAIN, |mut visit| attestations_in_rounds(message, from, &mut visit))
            }
            Message::Stop(stop) => accuser.scan(ROUNDS_DOMAIN, |mut visit| attestations_in_stop(stop, &mut visit)),
            Message::Opening(message) => {
                accuser.scan(OPENING_DOMAIN, |mut visit| attestations_in_pbft(message, from, quorum, &mut visit));
            }
            Message::Bft(message) => {
                accuser.scan(PBFT_DOMAIN, |mut visit| attestations_in_pbft(message, from, quorum, &mut visit))
            }
            Message::Alarms(_)
            | Message::Opened(_)
            | Message::InPhase(_)
            | Message::Calm(_)
            | Message::Root(_)
            | Message::Evidence(_)
            | Message::Later { .. }
            | Message::InEpoch { .. }
            | Message::Epoch(_) => {}
        }
    }

    pub(super) fn on_evidence(&mut self, now: Now, from: NodeId, evidence: Arc<Evidence>, out: &mut Effects) {
        if !self.accuser.on_evidence(from, evidence, out) {
            self.record_suspicion(from, now);
        }
    }

    /// Broadcasts the evidence that is due, and requests a conviction if the current phase can commit one.
    pub(super) fn submit_due_evidence(&mut self, now: Now, out: &mut Effects) {
        let submissions = self.accuser.take_due_submissions(now.mono, self.signer.as_deref(), out);
        if submissions.is_empty() {
            return;
        }
        if self.has_current_evidence() {
            self.monitor.record_conviction(now.mono);
        }
        for (evidence, request) in submissions {
            self.broadcast(&Message::Evidence(evidence), None, out);
            match self.phase() {
                Phase::Bft => self.step_bft(now, Input::Requests(vec![request]), out),
                Phase::Rounds if !self.has_current_evidence() => {
                    self.step_rounds(now, Input::Requests(vec![request]), out)
                }
                Phase::Rounds | Phase::Stopped | Phase::Opened => {}
            }
        }
    }

    /// Whether the replica holds evidence from the current era whose conviction is not yet committed.
    pub(super) fn has_current_evidence(&self) -> bool {
        self.current_evidence().is_some()
    }

    /// Evidence from the current era whose conviction is not yet committed, if any.
    pub(super) fn current_evidence(&self) -> Option<&Arc<Evidence>> {
        self.accuser.evidence_since(config::instance_number(self.era, config::ROUNDS_PHASE))
    }

    /// Whether the replica holds evidence from any era whose conviction is not yet committed.
    pub(super) fn has_pending_evidence(&self) -> bool {
        self.accuser.pending_convictions().next().is_some()
    }

    /// Handles the state machine's list of convictions. An offence in an older era does not raise the threat level.
    pub(super) fn on_convicted(&mut self, now: Now, convictions: &[Conviction], out: &mut Effects) {
        for Conviction { culprit, instance, .. } in self.accuser.on_convicted(convictions, out) {
            let era = config::era_of(instance);
            if era >= self.era {
                self.convict(now, culprit, out);
            } else if self.conviction_era(culprit).is_none() {
                self.convicted.push((era, culprit));
                self.persist_phase(out);
                self.rounds.exclude_from_leading(&self.excluded_leaders());
            }
        }
    }

    /// Records a conviction. The threat level becomes *critical*, and `node` cannot lead the two-round protocol in
    /// later eras. Has no effect if `node` was already convicted in an older era.
    pub fn convict(&mut self, now: Now, node: NodeId, out: &mut Effects) {
        let conviction_era = self.conviction_era(node);
        if self.voter_index(node).is_none() || conviction_era.is_some_and(|era| era < self.era) {
            return;
        }
        if conviction_era.is_none() {
            self.convicted.push((self.era, node));
            self.persist_phase(out);
        }
        self.monitor.record_conviction(now.mono);
        self.advance_phase(now, out);
    }

    /// The era in which `node` was convicted, if any.
    pub(super) fn conviction_era(&self, node: NodeId) -> Option<u64> {
        self.convicted.iter().find(|(_, culprit)| *culprit == node).map(|(era, _)| *era)
    }
}

/// Passes each attestation in a verified message to `visit`, with its signer.
pub(crate) fn attestations_in_rounds(
    message: &rounds::Message,
    from: NodeId,
    visit: &mut impl FnMut(NodeId, SignedAttestation),
) {
    match message {
        rounds::Message::Append(append) => {
            attestations_in_ack(from, &append.ack, visit);
            if let Some(prepared) = &append.prepared {
                attestations_in_acks(&prepared.acks, visit);
            }
            if let Some(committed) = &append.committed {
                attestations_in_acks(&committed.acks, visit);
            }
        }
        rounds::Message::Ack(ack) => attestations_in_ack(from, ack, visit),
        rounds::Message::Vote(vote) => attestations_in_vote(vote, visit),
        rounds::Message::Lead(proof) => {
            for vote in &proof.votes {
                attestations_in_vote(vote, visit);
            }
        }
        rounds::Message::Decided(decided) => attestations_in_acks(&decided.committed.acks, visit),
        rounds::Message::Requests(..)
        | rounds::Message::Wishes(_)
        | rounds::Message::Checkpoint(_)
        | rounds::Message::StatusReport(_)
        | rounds::Message::Stable(_)
        | rounds::Message::FetchLinks { .. }
        | rounds::Message::Links(_)
        | rounds::Message::FetchChunk(_)
        | rounds::Message::Probe(_)
        | rounds::Message::Chunk(_) => {}
    }
}

/// Like `attestations_in_rounds`, for a stop statement.
pub(crate) fn attestations_in_stop(stop: &Stop, visit: &mut impl FnMut(NodeId, SignedAttestation)) {
    let stable = stop.stable_mark();
    let prepared = stop.prepared.as_ref().map(|prepared| prepared.mark);
    let attestation = Attestation::Stopped { replica: stop.replica, stable, prepared };
    visit(stop.replica, SignedAttestation { attestation, signature: stop.signature });
    if let Some(prepared) = &stop.prepared {
        attestations_in_acks(&prepared.acks, visit);
    }
}

fn attestations_in_ack(signer: NodeId, ack: &Ack, visit: &mut impl FnMut(NodeId, SignedAttestation)) {
    let attestation = Attestation::Acknowledged { mark: ack.mark, named: ack.named };
    visit(signer, SignedAttestation { attestation, signature: ack.signature });
}

fn attestations_in_acks(acks: &[(NodeId, Ack)], visit: &mut impl FnMut(NodeId, SignedAttestation)) {
    for (voter, ack) in acks {
        attestations_in_ack(*voter, ack, visit);
    }
}

fn attestations_in_vote(vote: &rounds::Vote, visit: &mut impl FnMut(NodeId, SignedAttestation)) {
    let prepared = vote.prepared.as_ref().map(|prepared| prepared.mark);
    let attestation = Attestation::VotedIn { term: vote.term, prepared };
    visit(vote.by, SignedAttestation { attestation, signature: vote.signature });
    if let Some(prepared) = &vote.prepared {
        attestations_in_acks(&prepared.acks, visit);
    }
}
