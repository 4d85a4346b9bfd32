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

pub(super) fn accuser<R: Rules>(config: &Config<R>, me: NodeId) -> Accuser {
    let settings = &config.settings;
    let longest = settings.pool.request_bytes;
    Accuser::new(settings.evidence && config.rules.all_on(), me, &[config.domain()], longest, settings.max_view_timeout)
}

impl<R: Rules> HotStuff<R> {
    /// Checks the attestations in a message for conflicts. Skips redundant votes and certificates, because their
    /// signatures were not verified.
    pub(super) fn scan_for_evidence(&mut self, from: NodeId, message: &Message) {
        if !self.accuser.is_on() {
            return;
        }
        let is_verified = match message {
            Message::Vote(vote) => self.wants_vote(vote),
            Message::Certificate(certificate) => certificate.view > self.high.view,
            Message::TimeoutCertificate(proof) => proof.view >= self.view,
            Message::Timeout(timeout) if timeout.vote.as_ref().is_some_and(|vote| !self.wants_vote(vote)) => {
                let rest = Message::Timeout(Box::new(Timeout { vote: None, ..(**timeout).clone() }));
                return self.accuser.scan(0, |mut take| attestations_in_hotstuff(&rest, from, &mut take));
            }
            Message::Timeout(_) => true,
            Message::Proposal(proposal) => {
                self.accuser.record_header(0, proposal.block.hash(), proposal.block.header());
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
            self.accuser.scan(0, |mut take| attestations_in_hotstuff(message, from, &mut take));
        }
    }

    /// Broadcasts the evidence that is due, and submits it for ordering.
    pub(super) fn accuse(&mut self, now: Now, out: &mut Effects) {
        let due = self.accuser.due(now.mono, self.kernel.signer.as_deref(), out);
        for (evidence, request) in due {
            self.broadcast(&Message::Evidence(evidence), None, out);
            self.kernel.pool.admit_requests(now.mono, vec![request], out);
        }
    }
}

/// Passes each attestation in a verified message to `take`, with its signer. Must not be called for a redundant message
/// whose signature verification was skipped.
pub(crate) fn attestations_in_hotstuff(
    message: &Message,
    from: NodeId,
    take: &mut impl FnMut(NodeId, SignedAttestation),
) {
    let voted = |vote: &Vote| SignedAttestation {
        attestation: Attestation::Vote(BlockId { view: vote.view, block: vote.block }),
        signature: vote.signature,
    };
    match message {
        Message::Proposal(proposal) => {
            let block = BlockId { view: proposal.block.view(), block: proposal.block.hash() };
            take(from, SignedAttestation { attestation: Attestation::Proposal(block), signature: proposal.signature });
            attestations_in_certificate(proposal.block.justify(), take);
            proposal.entered_by.iter().for_each(|proof| attestations_in_timeouts(proof, take));
        }
        Message::Vote(vote) => take(from, voted(vote)),
        Message::Certificate(certificate) => attestations_in_certificate(certificate, take),
        Message::Timeout(timeout) => {
            let attestation = Attestation::Timeout { view: timeout.view, high: timeout.high.view };
            take(from, SignedAttestation { attestation, signature: timeout.signature });
            attestations_in_certificate(&timeout.high, take);
            timeout.entered_by.iter().for_each(|proof| attestations_in_timeouts(proof, take));
            timeout.vote.iter().for_each(|vote| take(from, voted(vote)));
        }
        Message::TimeoutCertificate(proof) => attestations_in_timeouts(proof, take),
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

fn attestations_in_certificate(certificate: &QuorumCertificate, take: &mut impl FnMut(NodeId, SignedAttestation)) {
    let QuorumCertificate { view, block, certificate } = certificate;
    for (voter, signature) in certificate.signatures() {
        let attestation = Attestation::Vote(BlockId { view: *view, block: *block });
        take(*voter, SignedAttestation { attestation, signature: *signature });
    }
}

fn attestations_in_timeouts(proof: &TimeoutCertificate, take: &mut impl FnMut(NodeId, SignedAttestation)) {
    for ((voter, signature), high) in proof.certificate.signatures().iter().zip(&proof.highs) {
        take(
            *voter,
            SignedAttestation {
                attestation: Attestation::Timeout { view: proof.view, high: *high },
                signature: *signature,
            },
        );
    }
}
