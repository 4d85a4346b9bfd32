//! Helpers for this crate's tests.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::snapshot::{Blob, Source};

/// A file that is read seven bytes at a time.
struct File(Bytes);

impl Source for File {
    fn read(&self, offset: usize) -> Option<Bytes> {
        Some(self.0.slice(offset..self.0.len().min(offset + 7)))
    }

    fn try_read(self: Arc<Self>, offset: usize) -> Option<Bytes> {
        self.read(offset)
    }
}

/// Returns snapshot data that is not in memory, as a native node has it for a large state.
pub(crate) fn stored(data: Bytes) -> Blob {
    Blob::from_source(data.len(), Arc::new(File(data)))
}
