//! HotStuff's interface to [`Epochs`](epoch::Epochs). See `instance` for how an instance starts and ends.

use std::sync::Arc;

use quorumscope_base::membership::Membership;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::small_sort;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, WriteId};
use quorumscope_bft::epoch::{EpochSettings, Instance, Root};
use quorumscope_bft::in_epochs;
use quorumscope_bft::{Bundle, Checkpoint, Chunk, FetchChunk};

use super::{Config, HardState, HotStuff, Message};

in_epochs!(Message::Later, HardState);

impl<R: Rules> Instance for HotStuff<R> {
    fn epoch_settings(config: &Config<R>) -> EpochSettings {
        EpochSettings {
            domain: config.domain(),
            signers: Arc::clone(&config.signers),
            pause: config.settings.view_timeout,
            idle: config.settings.max_view_timeout,
            chunk_bytes: config.settings.chunk_bytes,
            response_bytes: config.settings.pool.response_bytes,
        }
    }

    fn on(config: &Config<R>, rule: Rule) -> bool {
        config.rules.on(rule)
    }

    fn initial_voters(config: &Config<R>) -> &[NodeId] {
        &config.voters
    }

    fn in_epoch(config: &Config<R>, epoch: u64, voters: &[NodeId], root: Option<Arc<Root>>) -> Config<R> {
        let voters = small_sort::distinct(voters.iter().copied());
        Config { configuration: epoch, instance: epoch, voters, root, ..config.clone() }
    }

    /// The hard state starts empty, because it is derived from the root in [`Config`].
    fn begin(
        _config: &Config<R>,
        _root: &Root,
        state: Option<&Arc<Snapshot>>,
        previous: &Self,
    ) -> DiskImage<HardState> {
        let (log, base, snapshot) = match state {
            Some(state) => (Vec::new(), state.meta.base(), Some(state)),
            None => (previous.kernel.log.shared(), previous.kernel.log.base(), previous.snapshots.newest_stable()),
        };
        DiskImage { log, base, snapshot: snapshot.cloned(), ..DiskImage::empty() }
    }

    fn take_over_from(&mut self, previous: &Self) {
        self.kernel.persist = previous.kernel.persist.clone();
        // The log may have shrunk if `Rule::EpochEndsAtChange`, which discards blocks after the final one, is disabled.
        self.kernel.persist.invalidate_after(self.kernel.log.last_index());
        self.kernel.applied = self.kernel.applied.max(previous.kernel.applied);
        self.kernel.apply_requested = self.kernel.apply_requested.max(previous.kernel.apply_requested);
        self.accuser.take_over_from(&previous.accuser);
        self.kernel.expiry = previous.kernel.expiry;
        self.pacemaker.timeout = previous.pacemaker.timeout;
    }

    fn issue(&mut self) -> WriteId {
        self.kernel.persist.allocate_write_id()
    }

    fn ended(&self) -> Option<(Sequence, &Membership)> {
        self.instance_end.as_ref().map(|end| (end.final_block.sequence, &end.members))
    }

    fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)> {
        self.snapshots.end.as_ref().map(|end| (end.checkpoint, Arc::clone(&end.snapshot)))
    }

    fn waiting(&self) -> Vec<Arc<Bundle>> {
        self.kernel.pool.pending_bundles().cloned().collect()
    }

    fn last_index(&self) -> LogIndex {
        self.kernel.log.last_index()
    }

    fn newest_state(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.newest_stable()
    }

    fn as_fetch(message: &Message) -> Option<&FetchChunk> {
        if let Message::FetchChunk(fetch) = message { Some(fetch) } else { None }
    }

    fn chunk(&self, chunk: Chunk) -> Message {
        Message::Chunk(chunk)
    }
}
