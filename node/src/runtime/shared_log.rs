//! The event loop's side of the shared log: its router and writer thread.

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
    written: WriteProgress,
    /// Whether disk space was low at the start of this turn. Groups then use their own stores, where snapshots free
    /// space.
    is_tight: bool,
    writer: Writer<HardState>,
    reports: watch::Receiver<WriteProgress>,
    disk: Disk,
}

impl SharedWriter {
    pub(super) fn start(log: SharedLog, work: Arc<Notify>) -> Result<Self, StartError> {
        let router = Router::new(log.last_index, log.round_bytes());
        let disk = log.store.disk();
        let (writer, reports) = Writer::start(log.store, work).map_err(|error| StartError::Thread(error.kind()))?;
        Ok(Self { router, written: WriteProgress::default(), is_tight: false, writer, reports, disk })
    }

    pub(super) fn reports(&self) -> watch::Receiver<WriteProgress> {
        self.reports.clone()
    }

    /// Returns the writer's progress, which stays fixed for this turn.
    pub(super) fn begin_turn(&mut self) -> &WriteProgress {
        self.written = self.reports.borrow().clone();
        if let Some(write_id) = self.written.durable_through {
            self.writer.on_written(write_id);
        }
        self.is_tight = self.disk.is_space_tight() || self.disk.is_stalled();
        &self.written
    }

    /// Takes the new writes of the group whose store is on `disk`, and returns those for that store.
    pub(super) fn route(
        &mut self,
        lane: &mut Lane,
        writes: &mut Vec<Write<HardState>>,
        disk: &Disk,
    ) -> Vec<Write<HardState>> {
        let mark = if self.is_tight { None } else { disk.last_frame_mark() };
        self.router.route(lane, writes, mark)
    }

    /// Starts one write for all groups. `needed` is the first entry that any of them needs.
    pub(super) fn end_turn(&mut self, now: MonoTime, needed: Option<LogIndex>) {
        if let Some(write) = self.router.end_turn(needed, self.written.durable_through, self.is_tight) {
            self.writer.write(now, &mut vec![write]);
        }
    }
}
