//! Display data for the messages that all Byzantine protocols share.

use std::sync::Arc;

use quorumscope_core::replica::epoch::Message;
use quorumscope_core::replica::evidence::{Evidence, Offence};
use quorumscope_core::replica::{Bundle, Checkpoint, Chunk, FetchChunk, Probe};
use quorumscope_core::types::Digest;

use crate::presentation::chart::RequestKey;
use crate::presentation::view_model::{MessageDisplay, MessageKind};
use crate::text::{Count, text, values};

pub(crate) fn epoch(message: &Message) -> MessageDisplay {
    match message {
        Message::EndVote(end) => MessageKind::Checkpoint
            .display(&text!("End of epoch {ended}", ended = end.epoch.saturating_sub(1)), values![epoch = end.epoch])
            .with(values![n = end.checkpoint.sequence, d = end.checkpoint.snapshot]),
        Message::Proofs(links) => match links.last() {
            Some(link) => MessageKind::Proof
                .display("Certificates up to epoch {epoch}", values![epoch = link.epoch, n = link.checkpoint.sequence])
                .with(&[("voters", &link.members.voters), ("signed by", &Vec::from_iter(link.certificate.voters()))]),
            None => MessageKind::Proof.display("No epoch certificates", &[]),
        },
        Message::Here { epoch } => MessageKind::Question.display("In epoch {epoch}", values![epoch]),
    }
}

pub(crate) fn evidence(evidence: &Evidence) -> MessageDisplay {
    let against = evidence.culprit();
    let offence = evidence.offence().ok().map(Offence::name);
    MessageKind::Proof.display("Evidence against {against}", values![against, offence, instance = evidence.instance()])
}

pub(crate) fn probe(probe: &Probe) -> MessageDisplay {
    match probe {
        Probe::Request { .. } | Probe::Marker(_) => MessageKind::Question.display("Probe", &[]),
        Probe::Reply { .. } | Probe::Echo(_) => MessageKind::Question.display("Probe reply", &[]),
    }
}

pub(crate) fn forwarded(requests: usize) -> MessageDisplay {
    MessageKind::Forwarded.display(&text!("Forwarded requests: {count}", count = Count::Requests(requests as u64)), &[])
}

pub(crate) fn checkpoint(checkpoint: &Checkpoint) -> MessageDisplay {
    MessageKind::Checkpoint.display("Checkpoint s{n}", values![n = checkpoint.sequence, d = checkpoint.snapshot])
}

pub(crate) fn stable(checkpoint: &Checkpoint) -> MessageDisplay {
    MessageKind::Proof.display("Proof of checkpoint s{n}", values![n = checkpoint.sequence, d = checkpoint.snapshot])
}

pub(crate) fn fetch_chunk(fetch: &FetchChunk) -> MessageDisplay {
    let parts = fetch.part_count();
    MessageKind::SnapshotReply.display("Request for state", values![snapshot = fetch.snapshot, parts])
}

pub(crate) fn chunk(Chunk { snapshot, data, .. }: &Chunk) -> MessageDisplay {
    let title = if data.is_empty() { "State not available" } else { "Part of the state" };
    let mut display = MessageKind::Snapshot.display(title, values![snapshot, bytes = data.len()]);
    if !data.is_empty() {
        // The digest of a state tree is the start of its root hash.
        display.snapshot = snapshot.0.first_chunk().map(|start| Digest(u64::from_le_bytes(*start)));
    }
    display
}

/// The IDs of the requests in these bundles.
pub(crate) fn requests(bundles: &[Arc<Bundle>]) -> Vec<RequestKey> {
    bundles.iter().flat_map(|bundle| bundle.proposals()).map(|proposal| (proposal.client, proposal.number)).collect()
}
