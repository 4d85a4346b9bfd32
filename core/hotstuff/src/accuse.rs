//! Detection and reporting of Byzantine replicas.
//!
//! A replica checks verified messages for [`evidence`](quorumscope_bft::evidence) of misbehaviour. It broadcasts any
//! evidence that it finds, and proposes the evidence when it is the leader. A convicted replica still votes and leads,
//! because membership is fixed within an instance.

use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now};
use quorumscope_bft::evidence::{Attestation, SignedAttestation};
use quorumscope_bft::internal::Accuser;

use super::{BlockId, Config, Effects, HotStuff, Message, QuorumCertificate, Timeout, TimeoutCertificate, Vote};

/// The index of the instance's signature domain in the accuser, which watches no other domain.
const DOMAIN_INDEX: usize = 0;

/// Creates the evidence detector of `node`. It is off if a rule is disabled, because honest replicas may then conflict.
pub(super) fn new_accuser<R: Rules>(config: &Config<R>, node: NodeId) -> Accuser {
    let settings = &config.settings;
    let is_enabled = settings.evidence && config.rules.all_on();
    Accuser::new(is_enabled, node, &[config.domain()], settings.pool.request_bytes, settings.max_view_timeout)
}

impl<R: Rules> HotStuff<R> {
    /// Checks the attestations in a message for conflicts. Skips redundant votes and certificates, because their
    /// signatures were not verified.
    pub(super) fn scan_for_evidence(&mut self, from: NodeId, message: &Message) {
        if !self.accuser.is_on() {
            return;
        }
        let is_verified = match message {
            Message::Vote(vote) => self.is_vote_useful(vote),
            Message::Certificate(certificate) => certificate.view > self.high_qc.view,
            Message::TimeoutCertificate(tc) => tc.view >= self.view,
            Message::Timeout(timeout) if timeout.vote.as_ref().is_some_and(|vote| !self.is_vote_useful(vote)) => {
                let without_vote = Message::Timeout(Box::new(Timeout { vote: None, ..(**timeout).clone() }));
                return self
                    .accuser
                    .scan(DOMAIN_INDEX, |mut visit| attestations_in_hotstuff(&without_vote, from, &mut visit));
            }
            Message::Timeout(_) => true,
            Message::Proposal(proposal) => {
                self.accuser.record_header(DOMAIN_INDEX, proposal.block.hash(), proposal.block.header());
                true
            }
            Message::Blocks(_)
            | Message::Fetch(_)
            | Message::Checkpoint(_)
            | Message::Stable(_)
            | Message::FetchChunk(_)
            | Message::Chunk(_)
            | Message::Evidence(_)
            | Message::Probe(_)
            | Message::Later { .. }
            | Message::Epoch(_) => false,
        };

        if is_verified {
            self.accuser.scan(DOMAIN_INDEX, |mut visit| attestations_in_hotstuff(message, from, &mut visit));
        }
    }

    /// Broadcasts the evidence that is due, and submits it for ordering.
    pub(super) fn submit_due_evidence(&mut self, now: Now, out: &mut Effects) {
        let due = self.accuser.take_due_submissions(now.mono, self.kernel.signer.as_deref(), out);
        for (evidence, request) in due {
            self.broadcast(&Message::Evidence(evidence), None, out);
            self.kernel.pool.admit_requests(now.mono, vec![request], out);
        }
    }
}

/// Passes each attestation in a verified message to `visit`, with its signer. Must not be called for a redundant
/// message whose signature verification was skipped.
pub(crate) fn attestations_in_hotstuff(
    message: &Message,
    from: NodeId,
    visit: &mut impl FnMut(NodeId, SignedAttestation),
) {
    let vote_attestation = |vote: &Vote| SignedAttestation {
        attestation: Attestation::Vote(BlockId { view: vote.view, block: vote.block }),
        signature: vote.signature,
    };
    match message {
        Message::Proposal(proposal) => {
            let block = BlockId { view: proposal.block.view(), block: proposal.block.hash() };
            visit(from, SignedAttestation { attestation: Attestation::Proposal(block), signature: proposal.signature });
            attestations_in_qc(proposal.block.justify(), visit);
            if let Some(tc) = &proposal.entered_by {
                attestations_in_tc(tc, visit);
            }
        }
        Message::Vote(vote) => visit(from, vote_attestation(vote)),
        Message::Certificate(certificate) => attestations_in_qc(certificate, visit),
        Message::Timeout(timeout) => {
            let attestation = Attestation::Timeout { view: timeout.view, high: timeout.high.view };
            visit(from, SignedAttestation { attestation, signature: timeout.signature });
            attestations_in_qc(&timeout.high, visit);
            if let Some(tc) = &timeout.entered_by {
                attestations_in_tc(tc, visit);
            }
            if let Some(vote) = &timeout.vote {
                visit(from, vote_attestation(vote));
            }
        }
        Message::TimeoutCertificate(tc) => attestations_in_tc(tc, visit),
        // Fetched blocks are authenticated by hash, so the signatures in them are not verified.
        Message::Blocks(_)
        | Message::Fetch(_)
        | Message::Checkpoint(_)
        | Message::Stable(_)
        | Message::FetchChunk(_)
        | Message::Chunk(_)
        | Message::Probe(_)
        | Message::Evidence(_)
        | Message::Later { .. }
        | Message::Epoch(_) => {}
    }
}

fn attestations_in_qc(qc: &QuorumCertificate, visit: &mut impl FnMut(NodeId, SignedAttestation)) {
    let QuorumCertificate { view, block, certificate } = qc;
    for (voter, signature) in certificate.signatures() {
        let attestation = Attestation::Vote(BlockId { view: *view, block: *block });
        visit(*voter, SignedAttestation { attestation, signature: *signature });
    }
}

fn attestations_in_tc(tc: &TimeoutCertificate, visit: &mut impl FnMut(NodeId, SignedAttestation)) {
    for ((voter, signature), high_qc_view) in tc.certificate.signatures().iter().zip(&tc.highs) {
        let attestation = Attestation::Timeout { view: tc.view, high: *high_qc_view };
        visit(*voter, SignedAttestation { attestation, signature: *signature });
    }
}
