//! The event loop's side of the shared log: its router and writer thread.

use std::sync::Arc;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::types::{LogIndex, MonoTime};
use tokio::sync::{Notify, watch};

use crate::node::StartError;
use crate::storage::disk::{Disk, SharedLog};
use crate::storage::router::Router;
use crate::storage::store::Store;
use crate::storage::writer::{WriteProgress, Writer};

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) router: Router,
    /// The writer's progress at the start of this turn.
    pub(super) written: WriteProgress,
    /// Whether disk space was low at the start of this turn. Groups then use their own stores,
    /// where snapshots free space.
    pub(super) is_tight: bool,
    writer: Writer<HardState>,
    reports: watch::Receiver<WriteProgress>,
    disk: Disk,
}

impl Shared {
    pub(super) fn start(log: SharedLog, work: Arc<Notify>) -> Result<Self, StartError> {
        let (router, disk) = (Router::new(log.last, log.round_bytes()), log.store.disk());
        let (writer, reports) = start_writer(log.store, work)?;
        Ok(Self { router, written: WriteProgress::default(), is_tight: false, writer, reports, disk })
    }

    pub(super) fn begin_turn(&mut self) {
        self.written = self.reports.borrow().clone();
        self.written.through.into_iter().for_each(|write_id| self.writer.on_written(write_id));
        self.is_tight = self.disk.is_tight() || self.disk.is_stalled();
    }

    /// Starts one write for all groups. `needed` is the first entry that any of them needs.
    pub(super) fn end_turn(&mut self, now: MonoTime, needed: Option<LogIndex>) -> Result<(), &'static str> {
        self.writer.write(now, &mut Vec::from_iter(self.router.end_turn(needed, self.written.through, self.is_tight)))
    }

    pub(super) async fn close(self) {
        let mut reports = self.reports.clone();
        drop(self);
        while reports.changed().await.is_ok() {}
    }
}

/// Starts a store's writer thread. Each progress report notifies `work`.
pub(super) fn start_writer(
    store: impl Store<HardState>,
    work: Arc<Notify>,
) -> Result<(Writer<HardState>, watch::Receiver<WriteProgress>), StartError> {
    let (writer, written) = Writer::start(store).map_err(|error| StartError::Thread(error.kind()))?;
    let mut reports = written.clone();
    tokio::spawn(async move {
        while reports.changed().await.is_ok() {
            work.notify_one();
        }
    });
    Ok((writer, written))
}
