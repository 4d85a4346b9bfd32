//! Chunked snapshot transfer.
//!
//! A replica with a checkpoint certificate requests the snapshot chunk by chunk. It retries lost requests and switches
//! peers after a timeout. It accepts the snapshot only if the complete data matches the certified hash. After a
//! mismatch, each further attempt uses a single peer, so one Byzantine peer cannot corrupt every attempt. (PBFT §5.3.2
//! uses a hash tree of pages instead.) The certified length bounds memory use.
//!
//! The caller is responsible for retry timers and for installing the snapshot.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::StableCheckpoint;
use crate::crypto::Hash256;
use crate::membership::Membership;
use crate::snapshot::{Blob, Snapshot, SnapshotAssembler};
use crate::types::NodeId;

use super::Checkpoint;

/// A request for a snapshot chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FetchChunk {
    /// The snapshot's hash.
    pub snapshot: Hash256,
    /// The offset of the first byte.
    pub offset: u64,
}

/// A snapshot chunk, sent in response to `FetchChunk`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Chunk {
    /// The snapshot's hash.
    pub snapshot: Hash256,
    /// The offset of the first byte.
    pub offset: u64,
    /// The chunk's data.
    #[serde(with = "crate::readable")]
    pub data: Bytes,
}

impl FetchChunk {
    /// Returns the requested chunk of `data`, at most `chunk_bytes` long. `snapshot` is the hash of `data`. Returns
    /// `None` if the request is for another snapshot or its offset is out of range.
    #[must_use]
    pub fn respond(&self, snapshot: Hash256, data: &Blob, chunk_bytes: u32) -> Option<Chunk> {
        if self.snapshot != snapshot || self.offset > data.len() as u64 {
            return None;
        }
        Some(Chunk { snapshot, offset: self.offset, data: data.part(self.offset, chunk_bytes)? })
    }
}

/// The result of receiving a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChunkOutcome {
    /// The chunk was unexpected or added nothing.
    Ignored,
    /// The snapshot is incomplete. Send this request to the same peer.
    More(FetchChunk),
    /// The snapshot is complete and matches the certified hash.
    Complete(Snapshot),
    /// The snapshot is complete but does not match the certified hash. The caller should retry with the next peer.
    Forged {
        /// The peer that sent all chunks; `None` if several did.
        by: Option<NodeId>,
    },
}

/// An incoming snapshot transfer.
#[derive(Clone, Debug)]
pub struct SnapshotTransfer {
    proof: StableCheckpoint,
    members: Membership,
    assembly: SnapshotAssembler,
    /// The peer that serves the chunks.
    source: NodeId,
    /// Whether all bytes so far came from `source`.
    is_single_source: bool,
    /// Whether all bytes must come from one peer, because an attempt has failed.
    needs_single_source: bool,
    /// Whether the hash check is skipped. Only the simulator sets this.
    skips_hash_check: bool,
}

impl SnapshotTransfer {
    /// Starts fetching the snapshot of a stable checkpoint from `source`. Returns `None` if `members` does not match
    /// the checkpoint, or if the snapshot is larger than `limit` bytes.
    #[must_use]
    pub fn new(proof: StableCheckpoint, members: Membership, source: NodeId, limit: u32) -> Option<Self> {
        let Checkpoint { membership, bytes, .. } = proof.checkpoint;
        if Checkpoint::membership_hash(&members) != membership {
            return None;
        }
        let assembly = SnapshotAssembler::new(proof.checkpoint.meta(members.clone()), bytes, limit)?;
        Some(Self {
            proof,
            members,
            assembly,
            source,
            is_single_source: true,
            needs_single_source: false,
            skips_hash_check: false,
        })
    }

    /// Disables the hash check, so that any data of the right length is accepted. Lessons use this to show why the
    /// check is needed.
    #[must_use]
    pub fn without_hash_check(self) -> Self {
        Self { skips_hash_check: true, ..self }
    }

    /// The checkpoint whose snapshot is being fetched.
    #[must_use]
    pub fn proof(&self) -> &StableCheckpoint {
        &self.proof
    }

    /// The peer that serves the chunks.
    #[must_use]
    pub fn source(&self) -> NodeId {
        self.source
    }

    /// The number of bytes received.
    #[must_use]
    pub fn received(&self) -> u64 {
        self.assembly.offset()
    }

    /// The request for the next chunk.
    #[must_use]
    pub fn request(&self) -> FetchChunk {
        FetchChunk { snapshot: self.proof.checkpoint.snapshot, offset: self.assembly.offset() }
    }

    /// Switches to another peer. If an earlier attempt failed the hash check, this also restarts the transfer.
    pub fn switch_source(&mut self, source: NodeId) {
        if self.source == source {
            return;
        }
        self.source = source;
        if self.needs_single_source {
            self.restart();
        } else {
            self.is_single_source = self.received() == 0;
        }
    }

    /// Handles a chunk received from `from`.
    pub fn on_chunk(&mut self, from: NodeId, chunk: &Chunk) -> ChunkOutcome {
        let of_this = chunk.snapshot == self.proof.checkpoint.snapshot && from == self.source;
        let before = self.received();
        if !of_this || chunk.offset != before {
            return ChunkOutcome::Ignored;
        }
        self.assembly.add(chunk.offset, &chunk.data);
        if !self.assembly.is_complete() {
            let news = self.received() > before;
            return if news { ChunkOutcome::More(self.request()) } else { ChunkOutcome::Ignored };
        }
        let by = self.is_single_source.then_some(self.source);
        let whole = self.restart();
        match whole.and_then(SnapshotAssembler::finish) {
            Some(snapshot) if self.skips_hash_check || snapshot.data.sha256() == self.proof.checkpoint.snapshot => {
                ChunkOutcome::Complete(snapshot)
            }
            Some(_) | None => {
                self.needs_single_source = true;
                ChunkOutcome::Forged { by }
            }
        }
    }

    /// Restarts the transfer and returns the data received so far.
    fn restart(&mut self) -> Option<SnapshotAssembler> {
        let bytes = self.proof.checkpoint.bytes;
        let empty = SnapshotAssembler::new(self.proof.checkpoint.meta(self.members.clone()), bytes, u32::MAX)?;
        self.is_single_source = true;
        Some(core::mem::replace(&mut self.assembly, empty))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Certificate;
    use crate::snapshot::SnapshotMeta;
    use crate::types::{Digest, LogIndex, Sequence, Term, WallTime};

    const STATE: &[u8] = b"all of the state";

    fn transfer() -> SnapshotTransfer {
        let members = Membership::of(vec![NodeId(1)]);
        let (index, term, log_time, digest) = (LogIndex(4), Term(1), WallTime(5), Digest(7));
        let meta = SnapshotMeta { index, term, log_time, membership: members.clone(), digest, subscription: None };
        let checkpoint = Checkpoint::of(Sequence(2), &Snapshot { meta, data: STATE.to_vec().into() });
        let proof = StableCheckpoint { checkpoint, certificate: Certificate::default() };
        SnapshotTransfer::new(proof, members, NodeId(2), 100).expect("the size is within the limit")
    }

    fn chunk(transfer: &SnapshotTransfer, bytes: &'static [u8]) -> Chunk {
        let FetchChunk { snapshot, .. } = transfer.request();
        transfer.request().respond(snapshot, &bytes.to_vec().into(), 6).expect("the requested snapshot")
    }

    #[test]
    fn chunked_transfer_resumes_from_another_source() {
        let mut transfer = transfer();
        let first = chunk(&transfer, STATE);
        assert!(matches!(transfer.on_chunk(NodeId(2), &first), ChunkOutcome::More(FetchChunk { offset: 6, .. })));
        assert_eq!(transfer.on_chunk(NodeId(2), &first), ChunkOutcome::Ignored, "twice");
        let second = chunk(&transfer, STATE);
        assert_eq!(transfer.on_chunk(NodeId(3), &second), ChunkOutcome::Ignored, "an unsolicited chunk");
        transfer.switch_source(NodeId(3));
        assert!(matches!(transfer.on_chunk(NodeId(3), &second), ChunkOutcome::More(FetchChunk { offset: 12, .. })));
        let third = chunk(&transfer, STATE);
        let ChunkOutcome::Complete(snapshot) = transfer.on_chunk(NodeId(3), &third) else { panic!("complete") };
        assert_eq!((snapshot.data, snapshot.meta.index), (STATE.to_vec().into(), LogIndex(4)));
    }

    #[test]
    fn forged_chunks_are_discarded_and_retry_succeeds() {
        let mut transfer = transfer();
        let corrupt = chunk(&transfer, b"none of the state");
        transfer.on_chunk(NodeId(2), &corrupt);
        transfer.switch_source(NodeId(3));
        for _ in 0..2 {
            let honest = chunk(&transfer, STATE);
            if let ChunkOutcome::Forged { by } = transfer.on_chunk(NodeId(3), &honest) {
                assert_eq!(by, None, "the culprit is unknown");
            }
        }
        assert_eq!(transfer.received(), 0);
        let corrupt = chunk(&transfer, b"none of the state");
        assert!(matches!(transfer.on_chunk(NodeId(3), &corrupt), ChunkOutcome::More(_)));
        transfer.switch_source(NodeId(4));
        assert_eq!(transfer.received(), 0, "a transfer has a single source");
        let mut last = ChunkOutcome::Ignored;
        for _ in 0..3 {
            let honest = chunk(&transfer, STATE);
            last = transfer.on_chunk(NodeId(4), &honest);
        }
        assert!(matches!(last, ChunkOutcome::Complete(_)));
    }

    #[test]
    fn transfer_rejects_oversized_snapshot_or_wrong_membership() {
        let SnapshotTransfer { proof, members, .. } = transfer();
        assert!(SnapshotTransfer::new(proof.clone(), members, NodeId(2), 15).is_none());
        assert!(SnapshotTransfer::new(proof, Membership::of(vec![NodeId(9)]), NodeId(2), 100).is_none());
    }
}
