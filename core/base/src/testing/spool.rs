//! A snapshot spool in memory.

#![expect(clippy::disallowed_types, reason = "a test controls the file while a protocol holds it")]

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use crate::snapshot::{Exporter, Snapshot, SnapshotMeta, Spool, SpoolFile, SpoolStatus};
use crate::types::LogIndex;

/// A spool with one file, whose progress the test controls.
#[derive(Clone, Debug, Default)]
pub struct TestSpool(Arc<Mutex<TestFile>>);

#[derive(Debug, Default)]
pub struct TestFile {
    pub bytes: Vec<u8>,
    pub is_busy: bool,
    pub is_synced: bool,
    pub has_failed: bool,
    /// Applies to the current file only.
    pub is_disk_full: bool,
}

impl TestSpool {
    pub fn file(&self) -> MutexGuard<'_, TestFile> {
        self.0.lock().unwrap()
    }
}

impl Spool for TestSpool {
    fn create(&self, _: &SnapshotMeta, _: u64) -> Option<Arc<dyn SpoolFile>> {
        let mut file = self.file();
        if std::mem::take(&mut file.is_disk_full) {
            file.bytes.clear();
        }
        Some(Arc::new(self.clone()))
    }
}

impl SpoolFile for TestSpool {
    fn try_append(&self, bytes: Bytes) -> bool {
        let mut file = self.file();
        if file.is_busy {
            return false;
        }
        file.bytes.extend_from_slice(&bytes);
        true
    }

    fn status(&self) -> SpoolStatus {
        let file = self.file();
        if file.has_failed {
            SpoolStatus::Failed
        } else if file.is_synced {
            SpoolStatus::Complete(file.bytes.clone().into())
        } else if file.is_disk_full {
            SpoolStatus::DiskFull
        } else {
            SpoolStatus::Writing
        }
    }
}

/// The spool of a node whose state is on disk, and whose own export is never ready.
#[derive(Clone, Debug, Default)]
pub struct OnDiskSpool(pub TestSpool);

impl Spool for OnDiskSpool {
    fn create(&self, meta: &SnapshotMeta, total: u64) -> Option<Arc<dyn SpoolFile>> {
        self.0.file().bytes.clear();
        self.0.create(meta, total)
    }

    fn exporter(&self) -> Option<&dyn Exporter> {
        Some(self)
    }
}

impl Exporter for OnDiskSpool {
    fn export(&self, _: LogIndex) -> Option<Arc<Snapshot>> {
        None
    }

    fn has_failed(&self) -> bool {
        self.0.file().has_failed
    }
}
