//! Selection of the peer from which a replica fetches a snapshot.
//!
//! A replica fetches from one peer at a time, and switches to the next if that peer does not respond or sends corrupt
//! data (PBFT §5.3.2). [`transfer`](crate::replica::transfer) assembles and verifies the chunks.

use std::sync::Arc;

use super::{Checkpointed, Snapshots};
use crate::crypto::Hash256;
use crate::replica::epoch::Root;
use crate::replica::transfer::ChunkOutcome;
use crate::replica::{Chunk, FetchChunk, SnapshotTransfer};
use crate::small_sort;
use crate::types::{NodeId, Sequence};

impl Snapshots {
    /// The sequence number of the snapshot that is being fetched.
    pub(crate) fn fetching(&self) -> Option<Sequence> {
        self.transfer.as_ref().map(|(transfer, _)| transfer.proof().checkpoint.sequence)
    }

    /// The number of bytes received in the current transfer, or 0 if there is none.
    pub(crate) fn received(&self) -> u64 {
        self.transfer.as_ref().map_or(0, |(transfer, _)| transfer.received())
    }

    /// The first peer to ask for an epoch's root; `None` while another snapshot is being fetched or installed.
    pub(crate) fn root_source(&self, root: &Root, me: NodeId) -> Option<NodeId> {
        let idle = self.transfer.is_none() && self.arrived.is_none() && self.installing.is_none();
        root.sources.iter().copied().find(|source| idle && *source != me)
    }

    pub(crate) fn fetch(&mut self, transfer: SnapshotTransfer, chain: Hash256) {
        self.transfer = Some((transfer, chain));
    }

    /// Returns the next chunk request and its recipient. If `rotate` is true, switches to the next peer first.
    pub(crate) fn request(
        &mut self,
        rotate: bool,
        root: Option<&Arc<Root>>,
        voters: &[NodeId],
        me: NodeId,
    ) -> Option<(NodeId, FetchChunk)> {
        let (transfer, _) = self.transfer.as_mut()?;
        if rotate {
            let sources = Root::sources(root.map(|root| &**root), Some(&transfer.proof().checkpoint), voters);
            transfer.switch_source(small_sort::next_peer(&sources, transfer.source(), me));
        }
        Some((transfer.source(), transfer.request()))
    }

    /// Handles a chunk. A complete snapshot is held until [`Self::install_ready`] installs it.
    pub(crate) fn on_chunk(&mut self, from: NodeId, chunk: &Chunk) -> ChunkOutcome {
        let Some((transfer, chain)) = &mut self.transfer else { return ChunkOutcome::Ignored };
        let arrival = transfer.on_chunk(from, chunk);
        if let ChunkOutcome::Complete(snapshot) = &arrival {
            let (checkpoint, snapshot) = (transfer.proof().checkpoint, Arc::new(snapshot.clone()));
            self.arrived = Some(Checkpointed { checkpoint, chain: *chain, snapshot });
            self.transfer = None;
        }
        arrival
    }

    /// Returns the requested chunk, at most `bytes` long, if this replica serves that snapshot.
    pub(crate) fn chunk(&self, fetch: &FetchChunk, bytes: u32) -> Option<Chunk> {
        self.served.iter().find_map(|state| fetch.respond(state.checkpoint.snapshot, &state.snapshot.data, bytes))
    }
}
