//! Lets an executor run a state on disk.

use bytes::Bytes;
use quorumscope_base::entry::EntryRef;
use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{Digest, WallTime};

use super::{ApplyEntry, LogApplier};
use crate::machine::InvalidSnapshot;
use crate::machine::user::DiskMachine;

impl LogApplier for DiskMachine {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let mut result = None;
        self.apply_batch(&mut |apply| result = apply(entry));
        result
    }

    fn apply_in_transaction(&mut self, apply_entries: &mut dyn FnMut(ApplyEntry<'_>)) -> bool {
        self.apply_batch(apply_entries);
        true
    }

    fn before_snapshot(&mut self) {
        self.verify_positions();
    }

    fn read(&self, query: &[u8]) -> Bytes {
        LogApplier::read(self.sessions(), query)
    }

    /// Returns a marker. If the sync fails, the node stops before it uses the marker.
    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.sync();
        (Digest(0), Bytes::new())
    }

    fn restore(&mut self, marker: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.install_marker(&marker.meta).ok_or(InvalidSnapshot)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.sessions().next_expiry()
    }

    fn failure(&self) -> Option<&str> {
        self.sessions().failure()
    }

    fn format(&self) -> u8 {
        self.sessions().format()
    }
}
