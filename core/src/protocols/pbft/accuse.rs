//! Detection and reporting of Byzantine replicas.
//!
//! A replica scans verified messages for [`evidence`](crate::replica::evidence) of misbehaviour. It broadcasts any
//! evidence that it finds, and the cluster orders the evidence like a client request. A convicted replica still votes
//! and still becomes primary in turn, because the membership of an instance is fixed.

use super::{Assigned, Config, Effects, Message, NewView, Pbft, ViewChange, VoteTarget};
use crate::quorum::Byzantine;
use crate::replica::evidence::{Accuser, Attestation, NewViewSummary, PreparedState, Signed, ViewChangeSummary};
use crate::rules::Rules;
use crate::types::{NodeId, Now};

pub(super) fn accuser<R: Rules>(config: &Config<R>, me: NodeId) -> Accuser {
    let settings = &config.settings;
    let (longest, pause) = (settings.limits.request_bytes, settings.request_timeout.0);
    Accuser::new(settings.evidence && config.rules.all_on(), me, &[settings.domain()], longest, pause)
}

impl<R: Rules> Pbft<R> {
    /// Scans the attestations in a verified message for misbehaviour.
    pub(super) fn listen(&mut self, from: NodeId, message: &Message) {
        let quorum = &self.quorum;
        self.accuser.listen(0, |mut take| attestations_in_pbft(message, from, quorum, &mut take));
    }

    /// Broadcasts the evidence that is due, and submits it for ordering.
    pub(super) fn accuse(&mut self, now: Now, out: &mut Effects) {
        let said = self.accuser.due(now.mono, self.kernel.signer.as_deref(), out);
        for (evidence, request) in said {
            self.broadcast(&Message::Evidence(evidence), None, out);
            self.on_requests(now, vec![request], out);
        }
    }
}

/// Passes each attestation in a verified message to `take`, with its signer.
pub(crate) fn attestations_in_pbft(
    message: &Message,
    from: NodeId,
    quorum: &Byzantine,
    take: &mut impl FnMut(NodeId, Signed),
) {
    match message {
        Message::PrePrepare(said) => {
            if let Some(primary) = quorum.in_turn(said.view) {
                take(
                    primary,
                    Signed { attestation: Attestation::PrePrepare(said.subject()), signature: said.signature },
                );
            }
        }
        Message::Prepare(vote) => {
            take(from, Signed { attestation: Attestation::Prepare(vote.subject), signature: vote.signature });
        }
        Message::Commit(vote) => {
            take(from, Signed { attestation: Attestation::Commit(vote.subject), signature: vote.signature });
        }
        Message::ViewChange(change) => attestations_in_view_change(change, quorum, take),
        Message::NewView(new_view) => attestations_in_new_view(new_view, quorum, take),
        Message::Committed(committed) => {
            let decided = &committed.decided;
            for (voter, signature) in decided.certificate.signatures() {
                take(*voter, Signed { attestation: Attestation::Commit(decided.subject), signature: *signature });
            }
        }
        Message::Requests(_)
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

fn attestations_in_view_change(change: &ViewChange, quorum: &Byzantine, take: &mut impl FnMut(NodeId, Signed)) {
    let left = ViewChangeSummary { view: change.view, replica: change.replica, known: PreparedState::of(change) };
    take(change.replica, Signed { attestation: Attestation::ViewChange(Box::new(left)), signature: change.signature });
    for prepared in &change.prepared {
        let primary = quorum.in_turn(prepared.subject.view);
        for (voter, signature) in prepared.certificate.signatures() {
            let is_primary = Some(*voter) == primary;
            let attestation = if is_primary {
                Attestation::PrePrepare(prepared.subject)
            } else {
                Attestation::Prepare(prepared.subject)
            };
            take(*voter, Signed { attestation, signature: *signature });
        }
    }
}

fn attestations_in_new_view(new_view: &NewView, quorum: &Byzantine, take: &mut impl FnMut(NodeId, Signed)) {
    let Some(primary) = quorum.in_turn(new_view.view) else { return };
    let NewView { view, pre_prepares, view_changes, signature } = new_view;
    let began = Attestation::Began { view: *view, content: new_view.content() };
    take(primary, Signed { attestation: began, signature: *signature });
    take(
        primary,
        Signed { attestation: Attestation::NewView(Box::new(NewViewSummary::of(new_view))), signature: *signature },
    );
    for Assigned { sequence, hash, signature } in pre_prepares {
        let subject = VoteTarget { view: *view, sequence: *sequence, hash: *hash };
        take(primary, Signed { attestation: Attestation::PrePrepare(subject), signature: *signature });
    }
    for change in view_changes {
        attestations_in_view_change(change, quorum, take);
    }
}
