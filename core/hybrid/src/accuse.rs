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

use quorumscope_base::crypto::{Domain, Family};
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
const ROUNDS: usize = 0;
const OPENING: usize = 1;
const BFT: usize = 2;

pub(super) fn accuser<R: Rules>(config: &Config<R>, me: NodeId, era: u64) -> Accuser {
    let settings = &config.settings.bft;
    let (longest, pause) = (settings.limits.request_bytes, settings.request_timeout.0);
    Accuser::new(settings.evidence && config.rules.all_on(), me, &domains(config, era), longest, pause)
}

fn domains<R: Rules>(config: &Config<R>, era: u64) -> [Domain; 3] {
    let families = [(ROUNDS, Family::Hybrid), (OPENING, Family::Pbft), (BFT, Family::Pbft)];
    families.map(|(phase, family)| config.domain(era, phase as u64, family))
}

impl<R: Rules> Hybrid<R> {
    /// The signature domains of this era.
    pub(super) fn domains(&self) -> [Domain; 3] {
        domains(&self.config, self.era)
    }

    /// Checks the attestations in a verified message from the current era for conflicts.
    pub(super) fn scan_for_evidence(&mut self, from: NodeId, message: &Message) {
        let (accuser, quorum) = (&mut self.accuser, &self.quorum);
        match message {
            Message::Rounds(message) => {
                accuser.scan(ROUNDS, |mut take| attestations_in_rounds(message, from, &mut take))
            }
            Message::Stop(stop) => accuser.scan(ROUNDS, |mut take| attestations_in_stop(stop, &mut take)),
            Message::Opening(message) => {
                accuser.scan(OPENING, |mut take| attestations_in_pbft(message, from, quorum, &mut take));
            }
            Message::Bft(message) => {
                accuser.scan(BFT, |mut take| attestations_in_pbft(message, from, quorum, &mut take))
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
            self.suspect(from, now);
        }
    }

    /// Broadcasts the evidence that is due, and requests a conviction if the current phase can commit one.
    pub(super) fn accuse(&mut self, now: Now, out: &mut Effects) {
        let due = self.accuser.due(now.mono, self.signer.as_deref(), out);
        if due.is_empty() {
            return;
        }
        if self.has_cause() {
            self.monitor.convict(now.mono);
        }
        for (evidence, request) in due {
            self.broadcast(&Message::Evidence(evidence), None, out);
            match self.phase() {
                Phase::Bft => self.step_bft(now, Input::Requests(vec![request]), out),
                Phase::Rounds if !self.has_cause() => self.step_rounds(now, Input::Requests(vec![request]), out),
                Phase::Rounds | Phase::Stopped | Phase::Opened => {}
            }
        }
    }

    /// Whether the replica holds evidence from the current era whose conviction is not yet committed.
    pub(super) fn has_cause(&self) -> bool {
        self.cause().is_some()
    }

    /// The evidence for [`Self::has_cause`].
    pub(super) fn cause(&self) -> Option<&Arc<Evidence>> {
        self.accuser.evidence_since(config::instance(self.era, 0))
    }

    /// Whether the replica holds evidence from any era whose conviction is not yet committed.
    pub(super) fn has_open_case(&self) -> bool {
        self.accuser.open().next().is_some()
    }

    /// Handles the state machine's list of convictions. An offence in an older era does not raise the threat level.
    pub(super) fn on_convicted(&mut self, now: Now, convictions: &[Conviction], out: &mut Effects) {
        for Conviction { culprit, instance, .. } in self.accuser.on_convicted(convictions, out) {
            let era = config::era_of(instance);
            if era >= self.era {
                self.convict(now, culprit, out);
            } else if self.convicted.iter().all(|(_, known)| *known != culprit) {
                self.convicted.push((era, culprit));
                self.write_numbers(out);
                self.rounds.exclude(&self.excluded());
            }
        }
    }

    /// Records a conviction. The threat level becomes *critical*, and `node` cannot lead the two-round protocol in
    /// later eras. Has no effect if `node` was already convicted in an older era.
    pub fn convict(&mut self, now: Now, node: NodeId, out: &mut Effects) {
        let known = self.convicted.iter().find(|(_, known)| *known == node).map(|(era, _)| *era);
        if self.index_of(node).is_none() || known.is_some_and(|era| era < self.era) {
            return;
        }
        if known.is_none() {
            self.convicted.push((self.era, node));
            self.write_numbers(out);
        }
        self.monitor.convict(now.mono);
        self.advance(now, out);
    }
}

/// Passes each attestation in a verified message to `take`, with its signer.
pub(crate) fn attestations_in_rounds(
    message: &rounds::Message,
    from: NodeId,
    take: &mut impl FnMut(NodeId, SignedAttestation),
) {
    match message {
        rounds::Message::Append(append) => {
            attestations_in_ack(from, &append.ack, take);
            append.prepared.iter().for_each(|prepared| attestations_in_acks(&prepared.acks, take));
            append.committed.iter().for_each(|committed| attestations_in_acks(&committed.acks, take));
        }
        rounds::Message::Ack(ack) => attestations_in_ack(from, ack, take),
        rounds::Message::Vote(vote) => attestations_in_vote(vote, take),
        rounds::Message::Lead(lead) => lead.votes.iter().for_each(|vote| attestations_in_vote(vote, take)),
        rounds::Message::Decided(decided) => attestations_in_acks(&decided.committed.acks, take),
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
pub(crate) fn attestations_in_stop(stop: &Stop, take: &mut impl FnMut(NodeId, SignedAttestation)) {
    let stable = stop.stable_mark();
    let prepared = stop.prepared.as_ref().map(|prepared| prepared.mark);
    let attestation = Attestation::Stopped { replica: stop.replica, stable, prepared };
    take(stop.replica, SignedAttestation { attestation, signature: stop.signature });
    stop.prepared.iter().for_each(|prepared| attestations_in_acks(&prepared.acks, take));
}

fn attestations_in_ack(by: NodeId, ack: &Ack, take: &mut impl FnMut(NodeId, SignedAttestation)) {
    take(
        by,
        SignedAttestation {
            attestation: Attestation::Acknowledged { mark: ack.mark, named: ack.named },
            signature: ack.signature,
        },
    );
}

fn attestations_in_acks(acks: &[(NodeId, Ack)], take: &mut impl FnMut(NodeId, SignedAttestation)) {
    acks.iter().for_each(|(voter, ack)| attestations_in_ack(*voter, ack, take));
}

fn attestations_in_vote(vote: &rounds::Vote, take: &mut impl FnMut(NodeId, SignedAttestation)) {
    let prepared = vote.prepared.as_ref().map(|prepared| prepared.mark);
    take(
        vote.by,
        SignedAttestation {
            attestation: Attestation::VotedIn { term: vote.term, prepared },
            signature: vote.signature,
        },
    );
    vote.prepared.iter().for_each(|prepared| attestations_in_acks(&prepared.acks, take));
}
