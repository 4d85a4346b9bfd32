//! Snapshots that do not stop the node.
//!
//! Copying a large state would block the event loop for longer than an election timeout. So another thread rebuilds the
//! state from the last snapshot and the entries after it. The loop only shares those entries.

use std::sync::Arc;

use quorumscope_core::crypto::Hash256;
use quorumscope_core::entry::Entry;
use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::record::Recordable;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta, Taken};
use quorumscope_core::types::{Digest, LogIndex};

use super::Executor;

/// The applied state at one index.
#[derive(Debug)]
pub(crate) struct State {
    index: LogIndex,
    /// The state before `entries`, unless `snapshot` holds it.
    machine: Sessions<KeyValue>,
    snapshot: Option<Arc<Snapshot>>,
    entries: Vec<Arc<Entry>>,
    /// Whether the protocol signs the hash of its snapshots. Hashing a large state would stop the loop too.
    hashed: bool,
}

impl State {
    /// Makes the snapshot, in time proportional to the state. `None`: the last snapshot is unreadable.
    pub(crate) fn make(self) -> Option<Taken> {
        let Self { index, mut machine, snapshot, entries, hashed } = self;
        if let Some(snapshot) = snapshot {
            machine.restore(&snapshot.data).ok()?;
        }
        for entry in entries {
            machine.apply_entry(&entry);
        }
        let data = machine.snapshot();
        Some(Taken { index, digest: machine.snapshot_digest(), hash: hashed.then(|| Hash256::of(&data)), data })
    }
}

impl<P: Recordable> Executor<P> {
    /// The applied state, for another thread.
    pub(crate) fn state(&self) -> State {
        let (index, from) = (self.applied, self.snapshot.as_ref().map_or(LogIndex::ZERO, |last| last.meta.index));
        let hashed = self.keys.is_some();
        if from > index || self.log.base().index > from {
            // A received snapshot has replaced the log, and the machine has not restored it yet.
            return State { index, machine: self.machine.clone(), snapshot: None, entries: Vec::new(), hashed };
        }
        let entries = (from.0..index.0).filter_map(|before| self.log.get(LogIndex(before + 1)).cloned()).collect();
        State { index, machine: Sessions::default(), snapshot: self.snapshot.clone(), entries, hashed }
    }

    /// Describes the applied state, without its digest. `None` before the first entry, and while a snapshot is installed.
    pub(crate) fn state_meta(&self) -> Option<SnapshotMeta> {
        let Some(entry) = self.log.get(self.applied) else {
            return self.snapshot.as_ref().map(|last| last.meta.clone()).filter(|meta| meta.index == self.applied);
        };
        let Entry { index, term, log_time, .. } = **entry;
        let membership = self.members.clone();
        Some(SnapshotMeta { index, term, log_time, membership, digest: Digest(0), subscription: None })
    }
}
