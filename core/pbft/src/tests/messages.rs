//! Builders of messages for a cluster of four. Only pre-prepares have valid signatures.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Sequence, Term, WallTime};
use quorumscope_bft::{Batch, Certificate, Checkpoint, StableCheckpoint};
use quorumscope_testing::sign;

use super::cluster::settings;
use crate::testing::pbft_settings;
use crate::{
    Assigned, CommitCertificate, Committed, Message, NewView, PrePrepare, Prepared, Value, ViewChange, Vote, VoteTarget,
};

pub(super) fn certificate(voters: &[u32]) -> Certificate {
    Certificate::from_signatures(voters.iter().map(|voter| (NodeId(*voter), Signature([0; 64]))), 4)
}

pub(super) fn test_hash(byte: u8) -> Hash256 {
    Hash256([byte; 32])
}

pub(super) fn prepare_certificate(view: Term, sequence: Sequence, hash: Hash256, voters: &[u32]) -> Arc<Prepared> {
    let subject = VoteTarget { view, sequence, hash };
    Arc::new(Prepared { subject, certificate: certificate(voters) })
}

pub(super) fn stable_checkpoint(sequence: u64) -> Arc<StableCheckpoint> {
    let checkpoint = Checkpoint {
        sequence: Sequence(sequence),
        index: LogIndex(sequence),
        term: Term(0),
        log_time: WallTime(0),
        membership: Hash256::ZERO,
        digest: Digest(0),
        bytes: 0,
        snapshot: Hash256::ZERO,
    };
    Arc::new(StableCheckpoint { checkpoint, certificate: certificate(&[1, 2, 3]) })
}

/// Returns the message with which `replica` moves to view 5.
pub(super) fn view_change(replica: NodeId, low_watermark: Sequence, proofs: &[Arc<Prepared>]) -> Arc<ViewChange> {
    let stable = if low_watermark.0 > 0 { Some(stable_checkpoint(low_watermark.0)) } else { None };
    let view = Term(5);
    let signature = Signature([0; 64]);
    Arc::new(ViewChange { view, replica, stable, prepared: proofs.to_vec(), signature })
}

/// Returns the first pre-prepare of view 0.
pub(super) fn first_pre_prepare() -> PrePrepare {
    pre_prepare_at(Term(0), Sequence(1))
}

/// Returns a signed pre-prepare for an empty batch at the given view and sequence number.
pub(super) fn pre_prepare_at(view: Term, sequence: Sequence) -> PrePrepare {
    let value = Arc::new(Value::new(view, Batch::new(Some(WallTime(1_000_000)), Vec::new())));
    let subject = VoteTarget { view, sequence, hash: value.hash() };
    let primary = NodeId(1 + u32::try_from(view.0 % 4).expect("the remainder is below four"));
    let signature = sign(primary, &subject.pre_prepare(&pbft_settings(settings(4)).domain()));
    PrePrepare { view, sequence, value, signature }
}

pub(super) fn vote(subject: VoteTarget) -> Vote {
    Vote { subject, signature: Signature([0; 64]) }
}

/// Returns the start of view 5, whose primary is n2. Each of `replicas` has reported `proofs`.
pub(super) fn new_view(replicas: &[u32], proofs: &[Arc<Prepared>]) -> NewView {
    let signature = Signature([0; 64]);
    let assign =
        |proof: &Arc<Prepared>| Assigned { sequence: proof.subject.sequence, hash: proof.subject.hash, signature };
    let view_changes = replicas.iter().map(|replica| view_change(NodeId(*replica), Sequence(0), proofs)).collect();
    NewView { view: Term(5), view_changes, pre_prepares: proofs.iter().map(assign).collect(), signature }
}

/// Returns an empty batch of view 0 with its commit certificate.
pub(super) fn committed_batch(sequence: u64) -> Message {
    let pre_prepare = pre_prepare_at(Term(0), Sequence(sequence));
    let proof = Arc::new(CommitCertificate { subject: pre_prepare.target(), certificate: certificate(&[1, 2, 3]) });
    Message::Committed(Box::new(Committed { value: pre_prepare.value, proof }))
}
