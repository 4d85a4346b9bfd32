//! Detection and reporting of Byzantine replicas.
//!
//! A replica scans verified messages for [`evidence`](quorumscope_bft::evidence) of misbehaviour. It broadcasts any
//! evidence that it finds, and the cluster orders the evidence like a client request. A convicted replica still votes
//! and still becomes primary in turn, because the membership of an instance is fixed.

use std::sync::Arc;

use quorumscope_base::explain;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now};
use quorumscope_bft::evidence::{
    Attestation, Evidence, NewViewSummary, PreparedState, SignedAttestation, ViewChangeSummary,
};
use quorumscope_bft::internal::Accuser;

use crate::{Assigned, Config, Effects, Message, NewView, Pbft, ViewChange, VoteTarget};

pub(crate) fn accuser<R: Rules>(config: &Config<R>, me: NodeId) -> Accuser {
    let settings = &config.settings;
    let longest = settings.limits.request_bytes;
    let pause = settings.request_timeout.0;
    Accuser::new(settings.evidence && config.rules.all_on(), me, &[settings.domain()], longest, pause)
}

impl<R: Rules> Pbft<R> {
    /// Scans the attestations in a verified message for misbehaviour.
    pub(crate) fn scan_for_evidence(&mut self, from: NodeId, message: &Message) {
        let quorum = &self.quorum;
        self.accuser.scan(0, |mut take| attestations_in_pbft(message, from, quorum, &mut take));
    }

    /// Handles evidence from a peer. The accuser keeps it only if it proves an offence.
    pub(crate) fn on_evidence(&mut self, from: NodeId, evidence: Arc<Evidence>, out: &mut Effects) {
        let is_proof = self.accuser.on_evidence(from, evidence, out);
        explain!(out, "evidence.offence", is_proof, [from]);
    }

    /// Broadcasts the evidence that is due, and submits it for ordering.
    pub(crate) fn accuse(&mut self, now: Now, out: &mut Effects) {
        let due = self.accuser.take_due_submissions(now.mono, self.kernel.signer.as_deref(), out);
        for (evidence, request) in due {
            self.broadcast(&Message::Evidence(evidence), None, out);
            self.on_requests(now, vec![request], out);
        }
    }
}

/// Passes each attestation in a verified message to `take`, with its signer.
pub fn attestations_in_pbft(
    message: &Message,
    from: NodeId,
    quorum: &ByzantineQuorum,
    take: &mut impl FnMut(NodeId, SignedAttestation),
) {
    match message {
        Message::PrePrepare(due) => {
            if let Some(primary) = quorum.primary_of(due.view) {
                take(
                    primary,
                    SignedAttestation { attestation: Attestation::PrePrepare(due.target()), signature: due.signature },
                );
            }
        }
        Message::Prepare(vote) => {
            take(
                from,
                SignedAttestation { attestation: Attestation::Prepare(vote.subject), signature: vote.signature },
            );
        }
        Message::Commit(vote) => {
            take(from, SignedAttestation { attestation: Attestation::Commit(vote.subject), signature: vote.signature });
        }
        Message::ViewChange(change) => attestations_in_view_change(change, quorum, take),
        Message::NewView(new_view) => attestations_in_new_view(new_view, quorum, take),
        Message::Committed(committed) => {
            let proof = &committed.proof;
            for (voter, signature) in proof.certificate.signatures() {
                take(
                    *voter,
                    SignedAttestation { attestation: Attestation::Commit(proof.subject), signature: *signature },
                );
            }
        }
        Message::Requests(_)
        | Message::Probe(_)
        | Message::Complaint(_)
        | Message::Checkpoint(_)
        | Message::StatusReport(_)
        | Message::Stable(_)
        | Message::FetchValues(_)
        | Message::Body(..)
        | Message::FetchChunk(_)
        | Message::Chunk(_)
        | Message::Evidence(_)
        | Message::Later { .. }
        | Message::Epoch(_) => {}
    }
}

fn attestations_in_view_change(
    change: &ViewChange,
    quorum: &ByzantineQuorum,
    take: &mut impl FnMut(NodeId, SignedAttestation),
) {
    let left = ViewChangeSummary {
        view: change.view,
        replica: change.replica,
        known: PreparedState::from_view_change(change),
    };
    take(
        change.replica,
        SignedAttestation { attestation: Attestation::ViewChange(Box::new(left)), signature: change.signature },
    );
    for prepared in &change.prepared {
        let primary = quorum.primary_of(prepared.subject.view);
        for (voter, signature) in prepared.certificate.signatures() {
            let is_primary = Some(*voter) == primary;
            let attestation = if is_primary {
                Attestation::PrePrepare(prepared.subject)
            } else {
                Attestation::Prepare(prepared.subject)
            };
            take(*voter, SignedAttestation { attestation, signature: *signature });
        }
    }
}

fn attestations_in_new_view(
    new_view: &NewView,
    quorum: &ByzantineQuorum,
    take: &mut impl FnMut(NodeId, SignedAttestation),
) {
    let Some(primary) = quorum.primary_of(new_view.view) else { return };
    let NewView { view, pre_prepares, view_changes, signature } = new_view;
    let began = Attestation::Began { view: *view, content: new_view.content() };
    take(primary, SignedAttestation { attestation: began, signature: *signature });
    take(
        primary,
        SignedAttestation {
            attestation: Attestation::NewView(Box::new(NewViewSummary::from_new_view(new_view))),
            signature: *signature,
        },
    );
    for Assigned { sequence, hash, signature } in pre_prepares {
        let subject = VoteTarget { view: *view, sequence: *sequence, hash: *hash };
        take(primary, SignedAttestation { attestation: Attestation::PrePrepare(subject), signature: *signature });
    }
    for change in view_changes {
        attestations_in_view_change(change, quorum, take);
    }
}
