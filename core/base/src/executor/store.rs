//! The store of the in-memory executor.

use std::sync::Arc;

use crate::log::Log;
use crate::protocol::Protocol;
use crate::snapshot::Snapshot;
use crate::storage::{DiskImage, Hard, StoreIdentity, Write};
use crate::types::Incarnation;

/// The content of a [`DiskImage`], with a log that shares the protocol's runs.
#[derive(Clone, Debug)]
pub(crate) struct ImageStore<H> {
    format: Option<Arc<StoreIdentity>>,
    incarnation: Incarnation,
    hard: H,
    /// `None` if the [protocol's log](Protocol::written_log) is used instead.
    pub(crate) log: Option<Log>,
    pub(crate) snapshot: Option<Arc<Snapshot>>,
}

impl<H: Hard> ImageStore<H> {
    pub(crate) fn of(image: &DiskImage<H>, keeps_log: bool) -> Self {
        Self {
            format: image.format.clone(),
            incarnation: image.incarnation,
            hard: image.hard.clone(),
            log: keeps_log.then(|| Log::after(image.base, &image.log)),
            snapshot: image.snapshot.clone(),
        }
    }

    /// Applies a write, moving its hard state and snapshot out of it. On failure, returns the violated invariant.
    #[inline]
    pub(crate) fn apply(&mut self, write: &mut Write<H>) -> Result<(), &'static str> {
        if let Some(hard) = write.hard.take() {
            self.hard.merge(hard);
        }
        if write.snapshot.is_some() {
            self.snapshot = write.snapshot.take();
        }
        let Some(log) = &mut self.log else { return Ok(()) };
        if let Some(base) = write.compact {
            log.compact(base);
        }
        if let Some(from) = write.truncate {
            log.truncate(from);
        }
        log.extend(&write.append).then_some(()).ok_or("writes leave no gap in the log")
    }

    #[inline]
    pub(crate) fn log<'a>(&'a self, protocol: &'a impl Protocol) -> Option<&'a Log> {
        self.log.as_ref().or_else(|| protocol.written_log())
    }

    pub(crate) fn image(&self, protocol: &impl Protocol) -> DiskImage<H> {
        let (base, log) = self.log(protocol).map(|log| (log.base(), log.shared())).unwrap_or_default();
        let (format, hard, snapshot) = (self.format.clone(), self.hard.clone(), self.snapshot.clone());
        DiskImage { format, incarnation: self.incarnation, hard, log, base, snapshot }
    }
}
