//! How does a node make a snapshot without stopping?
//!
//! Copying a large state would block the node for longer than an election timeout. So another thread rebuilds the
//! state from the last snapshot and the entries after it. The node only shares those entries.

use std::sync::Arc;

use super::Durable;
use crate::entry::Entry;
use crate::executor::Machine;
use crate::machine::NotAState;
use crate::protocol::Protocol;
use crate::snapshot::{Snapshot, SnapshotMeta, Taken};
use crate::types::{Digest, LogIndex};

/// The applied state at one index.
#[derive(Debug)]
pub struct Frozen<M> {
    index: LogIndex,
    /// A copy of the state, if the snapshot and the entries cannot rebuild it.
    copy: Option<M>,
    snapshot: Option<Arc<Snapshot>>,
    entries: Vec<Arc<Entry>>,
}

impl<M: Machine> Frozen<M> {
    /// Makes the snapshot, in time proportional to the state. `blank` is the state before the first entry.
    ///
    /// # Errors
    /// The machine cannot read the last snapshot.
    pub fn make(self, blank: M) -> Result<Taken, NotAState> {
        let mut machine = self.copy.unwrap_or(blank);
        if let Some(snapshot) = self.snapshot {
            machine.restore(&snapshot)?;
        }
        for entry in self.entries {
            machine.apply(&entry);
        }
        let (digest, data) = machine.snapshot(None);
        Ok(Taken { index: self.index, digest, data, hash: None })
    }
}

impl<P: Protocol, M: Clone, H> Durable<P, M, H> {
    /// The applied state, for another thread.
    pub fn freeze(&self) -> Frozen<M> {
        let (index, from) = (self.applied, self.snapshot.as_ref().map_or(LogIndex::ZERO, |last| last.meta.index));
        if from > index || self.log.base().index > from {
            // A received snapshot has replaced the log, and the machine has not restored it yet.
            return Frozen { index, copy: Some(self.machine.clone()), snapshot: None, entries: Vec::new() };
        }
        let entries = self.log.between(from.next(), index).cloned().collect();
        Frozen { index, copy: None, snapshot: self.snapshot.clone(), entries }
    }

    /// The state at an applied index, and its description without the digest. `None` if a snapshot has replaced it.
    pub fn freeze_at(&self, index: LogIndex) -> Option<(SnapshotMeta, Frozen<M>)> {
        let from = self.snapshot.as_ref().map_or(LogIndex::ZERO, |last| last.meta.index);
        if !(self.log.base().index <= from && from <= index && index <= self.applied) {
            return None;
        }
        let entries = self.log.between(from.next(), index).cloned().collect();
        Some((self.meta_at(index)?, Frozen { index, copy: None, snapshot: self.snapshot.clone(), entries }))
    }

    /// Describes the applied state, without its digest. `None` before the first entry, and while a snapshot is installed.
    pub fn applied_meta(&self) -> Option<SnapshotMeta> {
        self.meta_at(self.applied)
    }

    fn meta_at(&self, index: LogIndex) -> Option<SnapshotMeta> {
        let Some(entry) = self.log.get(index) else {
            return self.snapshot.as_ref().map(|last| last.meta.clone()).filter(|meta| meta.index == index);
        };
        let Entry { index, term, log_time, .. } = **entry;
        let membership = self.members.clone();
        Some(SnapshotMeta { index, term, log_time, membership, digest: Digest(0), subscription: None })
    }
}
