//! Display data for the messages that all Byzantine protocols share.

use std::sync::Arc;

use quorumscope_core::record::Names;
use quorumscope_core::replica::epoch::Message;
use quorumscope_core::replica::evidence::{Evidence, Offence};
use quorumscope_core::replica::{Bundle, Checkpoint, Chunk, FetchChunk, Probe};
use quorumscope_core::types::Digest;
use quorumscope_lab::text::format_nodes;

use crate::chart::RequestKey;
use crate::text::{Count, text, values};
use crate::view_model::{MessageDisplay, MessageKind};

pub(crate) fn display_epoch_message(message: &Message, names: &Names) -> MessageDisplay {
    match message {
        Message::EndVote(end) => MessageKind::Checkpoint
            .display(&text!("End of epoch {ended}", ended = end.epoch.saturating_sub(1)), values![epoch = end.epoch])
            .with_fields(values![n = end.checkpoint.sequence, d = end.checkpoint.snapshot]),
        Message::Proofs(proofs) => match proofs.last() {
            Some(proof) => MessageKind::Proof
                .display(
                    "Certificates up to epoch {epoch}",
                    values![epoch = proof.epoch, n = proof.checkpoint.sequence],
                )
                .with_fields(&[
                    ("voters", &format_nodes(&proof.members.voters, names)),
                    ("signed by", &format_nodes(&Vec::from_iter(proof.certificate.voters()), names)),
                ]),
            None => MessageKind::Proof.display("No epoch certificates", &[]),
        },
        Message::Here { epoch } => MessageKind::Query.display("In epoch {epoch}", values![epoch]),
    }
}

pub(crate) fn display_evidence(evidence: &Evidence, names: &Names) -> MessageDisplay {
    let against = names.node(evidence.culprit());
    let offence = evidence.offence().ok().map(Offence::name);
    MessageKind::Proof.display("Evidence against {against}", values![against, offence, instance = evidence.instance()])
}

pub(crate) fn display_probe(probe: &Probe) -> MessageDisplay {
    match probe {
        Probe::Request { .. } | Probe::Marker(_) => MessageKind::Query.display("Probe", &[]),
        Probe::Reply { .. } | Probe::Echo(_) => MessageKind::Query.display("Probe reply", &[]),
    }
}

pub(crate) fn display_forwarded_requests(request_count: usize) -> MessageDisplay {
    MessageKind::Forwarded
        .display(&text!("Forwarded requests: {count}", count = Count::Requests(request_count as u64)), &[])
}

pub(crate) fn display_checkpoint(checkpoint: &Checkpoint) -> MessageDisplay {
    MessageKind::Checkpoint.display("Checkpoint s{n}", values![n = checkpoint.sequence, d = checkpoint.snapshot])
}

pub(crate) fn display_stable_checkpoint(checkpoint: &Checkpoint) -> MessageDisplay {
    MessageKind::Proof.display("Checkpoint proof", values![n = checkpoint.sequence, d = checkpoint.snapshot])
}

pub(crate) fn display_chunk_request(fetch: &FetchChunk) -> MessageDisplay {
    let parts = fetch.part_count();
    MessageKind::SnapshotReply.display("Request for state", values![snapshot = fetch.snapshot, parts])
}

pub(crate) fn display_chunk(Chunk { snapshot, data, .. }: &Chunk) -> MessageDisplay {
    let title = if data.is_empty() { "State not available" } else { "Part of the state" };
    let mut display = MessageKind::Snapshot.display(title, values![snapshot, bytes = data.len()]);
    if !data.is_empty() {
        // The digest of a state tree is the start of its root hash.
        display.snapshot = snapshot.0.first_chunk().map(|start| Digest(u64::from_le_bytes(*start)));
    }
    display
}

/// The IDs of the requests in these bundles.
pub(crate) fn request_keys(bundles: &[Arc<Bundle>]) -> Vec<RequestKey> {
    bundles.iter().flat_map(|bundle| bundle.proposals()).map(|proposal| (proposal.client, proposal.number)).collect()
}
