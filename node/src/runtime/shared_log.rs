//! The event loop's side of the shared log: its router and writer thread.
//!
//! A turn is one iteration of the event loop. All groups' appends of one turn become one write.

use std::sync::Arc;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, MonoTime};
use tokio::sync::{Notify, watch};

use super::StartError;
use crate::storage::disk::{Disk, SharedLog};
use crate::storage::router::{Lane, Router};
use crate::storage::store::Store as _;
use crate::storage::writer::{WriteProgress, Writer};

#[derive(Debug)]
pub(super) struct SharedWriter {
    router: Router,
    /// The writer's progress at the start of this turn.
    turn_progress: WriteProgress,
    /// Whether disk space was low at the start of this turn. Groups then use their own stores, where snapshots free
    /// space.
    is_space_low: bool,
    writer: Writer<HardState>,
    progress: watch::Receiver<WriteProgress>,
    disk: Disk,
}

impl SharedWriter {
    pub(super) fn start(log: SharedLog, wakeup: Arc<Notify>) -> Result<Self, StartError> {
        let router = Router::new(log.last_index, log.round_bytes());
        let disk = log.store.disk();
        let (writer, progress) =
            Writer::start(log.store, None, wakeup).map_err(|error| StartError::Thread(error.kind()))?;
        Ok(Self { router, turn_progress: WriteProgress::default(), is_space_low: false, writer, progress, disk })
    }

    pub(super) fn watch_progress(&self) -> watch::Receiver<WriteProgress> {
        self.progress.clone()
    }

    /// Returns the writer's progress, which stays fixed for this turn.
    pub(super) fn begin_turn(&mut self) -> &WriteProgress {
        self.turn_progress = self.progress.borrow().clone();
        if let Some(write_id) = self.turn_progress.durable_through {
            self.writer.on_written(write_id);
        }
        self.is_space_low = self.disk.is_space_tight() || self.disk.is_stalled();
        &self.turn_progress
    }

    /// Takes the new writes of the group whose store is on `disk`, and returns those for that store.
    pub(super) fn route(
        &mut self,
        lane: &mut Lane,
        writes: &mut Vec<Write<HardState>>,
        disk: &Disk,
    ) -> Vec<Write<HardState>> {
        let mark = if self.is_space_low { None } else { disk.last_frame_mark() };
        self.router.route(lane, writes, mark)
    }

    /// Starts one write for all groups. `first_needed` is the first entry that any of them needs.
    pub(super) fn end_turn(&mut self, now: MonoTime, first_needed: Option<LogIndex>) {
        if let Some(write) = self.router.end_turn(first_needed, self.turn_progress.durable_through, self.is_space_low) {
            self.writer.write(now, &mut vec![write]);
        }
    }
}
