//! Helpers for this crate's tests.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::snapshot::{Blob, Source};

/// The size of each read. It is small and odd, so that encoded values span several reads.
const READ_BYTES: usize = 7;

/// A file that is read `READ_BYTES` at a time.
struct File(Bytes);

impl Source for File {
    fn read(&self, offset: usize) -> Option<Bytes> {
        let Self(contents) = self;
        let end = contents.len().min(offset + READ_BYTES);
        Some(contents.slice(offset..end))
    }

    fn try_read(self: Arc<Self>, offset: usize) -> Option<Bytes> {
        self.read(offset)
    }
}

/// Returns snapshot data that is not in memory, as a native node has it for a large state.
pub(crate) fn file_backed_blob(data: Bytes) -> Blob {
    Blob::from_source(data.len(), Arc::new(File(data)))
}
