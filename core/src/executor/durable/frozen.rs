//! How does a node make a snapshot without stopping?
//!
//! Copying a large state would block the node for longer than an election timeout. A machine that can
//! [freeze](Machine::freeze) gives another thread a copy that shares its memory. For any other machine, that thread
//! rebuilds the state from the last snapshot and the entries after it.

use std::sync::Arc;

use super::Durable;
use crate::entry::{Entries, EntryRef};
use crate::executor::Machine;
use crate::machine::NotAState;
use crate::protocol::Protocol;
use crate::snapshot::{Snapshot, SnapshotMeta, Taken};
use crate::types::{Digest, LogIndex};

/// The applied state at one index.
#[derive(Debug)]
pub struct Frozen<M> {
    index: LogIndex,
    /// A copy of the state. Without it, the snapshot and the entries rebuild the state.
    copy: Option<M>,
    snapshot: Option<Arc<Snapshot>>,
    entries: Entries,
}

impl<M: Machine> Frozen<M> {
    /// Makes the snapshot in memory, in time proportional to the state. `blank` is the state before the first entry.
    ///
    /// # Errors
    /// The machine cannot read the last snapshot.
    pub fn make(self, blank: M) -> Result<Taken, NotAState> {
        let (index, machine) = self.thaw(blank)?;
        let (digest, data) = machine.snapshot(None);
        Ok(Taken { index, digest, data: data.into(), hash: None })
    }

    /// The index, and a machine that can [stream](Machine::stream) the snapshot. `blank` is as for [`Self::make`].
    ///
    /// # Errors
    /// The machine cannot read the last snapshot.
    pub fn thaw(self, blank: M) -> Result<(LogIndex, M), NotAState> {
        let mut machine = self.copy.unwrap_or(blank);
        if let Some(snapshot) = self.snapshot {
            machine.restore(&snapshot)?;
        }
        for entry in self.entries.iter() {
            machine.apply(entry);
        }
        Ok((self.index, machine))
    }
}

impl<P: Protocol, M: Machine + Clone, H> Durable<P, M, H> {
    /// The applied state, for another thread.
    pub fn freeze(&self) -> Frozen<M> {
        let (index, from) = (self.applied, self.snapshot.as_ref().map_or(LogIndex::ZERO, |last| last.meta.index));
        // A received snapshot may have replaced the log before the machine has restored it.
        let lacks_entries = from > index || self.log.base().index > from;
        if let copy @ Some(_) = self.machine.freeze().or_else(|| lacks_entries.then(|| self.machine.clone())) {
            return Frozen { index, copy, snapshot: None, entries: Entries::new() };
        }
        let entries = self.log.entries(from.next(), index);
        Frozen { index, copy: None, snapshot: self.snapshot.clone(), entries }
    }

    /// The state at an applied index, and its description without the digest. `None` if a snapshot has replaced it.
    pub fn freeze_at(&self, index: LogIndex) -> Option<(SnapshotMeta, Frozen<M>)> {
        let from = self.snapshot.as_ref().map_or(LogIndex::ZERO, |last| last.meta.index);
        if !(self.log.base().index <= from && from <= index && index <= self.applied) {
            return None;
        }
        let entries = self.log.entries(from.next(), index);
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
        let EntryRef { index, term, log_time, .. } = entry;
        let membership = self.members.clone();
        Some(SnapshotMeta { index, term, log_time, membership, digest: Digest(0), subscription: None })
    }
}
