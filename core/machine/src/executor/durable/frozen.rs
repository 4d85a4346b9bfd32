//! Captures the applied state for a snapshot or a backup, which another thread then writes.
//!
//! By default the node serializes the live state between two entries, and waits for that. For a large state this would
//! take longer than an election timeout, so a machine can opt into one of two alternatives:
//!
//! - [`LogApplier::freeze`] gives the other thread a cheap copy.
//! - [`LogApplier::allows_replay`] lets the other thread rebuild the state from the last snapshot and the entries after
//!   it.
//!
//! Replay is not the default, because a second instance may share state with the live one, for example through an
//! `Arc<Mutex<_>>`. Each replayed entry would then take effect twice.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{Entries, EntryKind, EntryRef};
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Protocol;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta, TakenSnapshot};
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{Digest, LogIndex};

use super::DurableExecutor;
use crate::executor::{LogApplier, StopReason};
use crate::machine::InvalidSnapshot;
use crate::machine::stream::Stream;

/// The applied state at one index, captured so that another thread can snapshot it.
#[derive(Clone, Debug)]
pub struct FrozenState<M> {
    index: LogIndex,
    source: StateSource<M>,
}

/// The form in which a state was captured.
#[derive(Clone, Debug)]
pub(super) enum StateSource<M> {
    Serialized(Digest, Bytes),
    Copy(M),
    Tree(StateTree),
    /// The last snapshot and the entries after it. Only for a machine that [allows replay](LogApplier::allows_replay).
    Replay(Option<Arc<Snapshot>>, Entries),
}

impl<M: LogApplier> StateSource<M> {
    /// Copies or serializes the state. Returns `None` if there is no cheap copy and the machine allows replay.
    pub(super) fn capture(machine: &M) -> Option<Self> {
        match machine.freeze() {
            Some(copy) => Some(Self::Copy(copy)),
            None if machine.allows_replay() => None,
            None => Some(Self::serialize(machine)),
        }
    }

    pub(super) fn serialize(machine: &M) -> Self {
        let (digest, data) = machine.snapshot(None);
        Self::Serialized(digest, data)
    }
}

impl<M: LogApplier> FrozenState<M> {
    /// Captures a machine outside an executor, which has applied the entries up to `index`.
    pub fn from_machine(machine: &M, index: LogIndex) -> Self {
        let source = StateSource::capture(machine).unwrap_or_else(|| StateSource::serialize(machine));
        Self { index, source }
    }

    /// The last entry in the state.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Makes the snapshot in memory, in time proportional to the state, or to the changes if the state is a tree.
    ///
    /// `initial_state` is the state before the first entry. It is used only if the machine allows replay.
    ///
    /// # Errors
    /// Fails if the state machine cannot decode the previous snapshot, or [fails](LogApplier::failure) to serialize.
    pub fn into_snapshot(self, initial_state: M) -> Result<TakenSnapshot, StopReason> {
        self.try_into_snapshot(Some(initial_state))
    }

    /// Like [`Self::into_snapshot`], but a replay fails without `initial_state`.
    pub(crate) fn try_into_snapshot(self, initial_state: Option<M>) -> Result<TakenSnapshot, StopReason> {
        let (digest, data) = match self.source {
            StateSource::Serialized(digest, data) => (digest, data),
            StateSource::Copy(machine) => {
                let snapshot = machine.snapshot(None);
                check_failure(&machine)?;
                snapshot
            }
            StateSource::Tree(tree) => return Ok(TakenSnapshot::of_tree(self.index, tree)),
            StateSource::Replay(snapshot, entries) => {
                let initial_state = initial_state.ok_or(InvalidSnapshot)?;
                let machine = replay(initial_state, snapshot, &entries)?;
                machine.snapshot(None)
            }
        };
        Ok(TakenSnapshot { index: self.index, digest, data: data.into() })
    }

    /// Calls `write` with the snapshot's index, digest and [stream](LogApplier::stream). `initial_state` is as for
    /// [`Self::into_snapshot`].
    ///
    /// # Errors
    /// As for [`Self::into_snapshot`]. The caller must then discard what was written.
    pub fn stream<T>(
        self,
        initial_state: M,
        write: impl FnOnce(LogIndex, Digest, Stream<'_>) -> T,
    ) -> Result<T, StopReason> {
        let machine = match self.source {
            StateSource::Serialized(digest, data) => {
                return Ok(write(self.index, digest, Box::new(move |out| out(&data))));
            }
            StateSource::Tree(tree) => {
                return Ok(write(self.index, tree.digest(), Box::new(move |out| tree.write_to(out))));
            }
            StateSource::Copy(machine) => machine,
            StateSource::Replay(snapshot, entries) => replay(initial_state, snapshot, &entries)?,
        };

        let (digest, stream) = machine.stream();
        check_failure(&machine)?;
        let result = write(self.index, digest, stream);
        check_failure(&machine)?;
        Ok(result)
    }
}

fn check_failure(machine: &impl LogApplier) -> Result<(), StopReason> {
    match machine.failure() {
        Some(failure) => Err(StopReason::StateMachine(failure.into())),
        None => Ok(()),
    }
}

fn replay<M: LogApplier>(
    mut machine: M,
    snapshot: Option<Arc<Snapshot>>,
    entries: &Entries,
) -> Result<M, InvalidSnapshot> {
    if let Some(snapshot) = snapshot {
        machine.restore(&snapshot)?;
    }
    for entry in entries.iter() {
        machine.apply(entry);
    }
    Ok(machine)
}

impl<P: Protocol, M: LogApplier, H> DurableExecutor<P, M, H> {
    /// Never rebuilds a state by replay. Without a second thread, serializing the live state is faster.
    pub(crate) fn forbid_replay(&mut self) {
        self.may_replay = false;
    }

    /// The applied state, for another thread.
    pub fn freeze(&self) -> FrozenState<M> {
        self.complete_capture(StateSource::capture(&self.machine))
    }

    /// Completes the result of [`StateSource::capture`] for the applied state.
    pub(super) fn complete_capture(&self, captured: Option<StateSource<M>>) -> FrozenState<M> {
        let source = captured.or_else(|| self.replay_source_for(self.applied));
        let source = source.unwrap_or_else(|| StateSource::serialize(&self.machine));
        FrozenState { index: self.applied, source }
    }

    /// The state at an applied index, and its description without the digest.
    ///
    /// `None` if a snapshot has replaced that state, or if `index` is before the last applied entry and the machine
    /// does not [allow replay](LogApplier::allows_replay).
    pub fn freeze_at(&self, index: LogIndex) -> Option<(SnapshotMeta, FrozenState<M>)> {
        let meta = self.meta_at(index)?;
        match self.replay_source_for(index) {
            Some(source) => Some((meta, FrozenState { index, source })),
            None if index == self.applied => Some((meta, self.freeze())),
            None => None,
        }
    }

    /// `None` if the machine does not allow replay, or if the log lacks the entries. A received snapshot may have
    /// replaced the log before the machine has restored it.
    fn replay_source_for(&self, index: LogIndex) -> Option<StateSource<M>> {
        let snapshot_index = self.snapshot.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index);
        let log_follows_snapshot = self.log.base().index <= snapshot_index;
        let has_entries = log_follows_snapshot && snapshot_index <= index && index <= self.applied;
        let can_replay = self.may_replay && self.machine.allows_replay() && has_entries;
        if !can_replay {
            return None;
        }

        let entries = self.log.entries(snapshot_index.next(), index);
        Some(StateSource::Replay(self.snapshot.clone(), entries))
    }

    /// Returns the snapshot metadata of the applied state, except for the digest. Returns `None` before the first entry
    /// and while a snapshot is being installed.
    pub fn applied_meta(&self) -> Option<SnapshotMeta> {
        self.meta_at(self.applied)
    }

    /// Like [`Self::applied_meta`], for a committed entry at or after the applied one. After a restart, a state on disk
    /// is ahead of the executor until a quorum has confirmed the commit index.
    pub fn committed_meta(&self, index: LogIndex) -> Option<SnapshotMeta> {
        let mut meta = self.meta_at(index)?;
        for unapplied_index in self.applied.next().0..=index.0 {
            let entry = self.log.get(LogIndex(unapplied_index))?;
            if entry.kind == EntryKind::Configuration {
                meta.membership = Membership::decode(entry.payload)?;
            }
        }
        Some(meta)
    }

    fn meta_at(&self, index: LogIndex) -> Option<SnapshotMeta> {
        let Some(entry) = self.log.get(index) else {
            let meta = &self.snapshot.as_ref()?.meta;
            return if meta.index == index { Some(meta.clone()) } else { None };
        };
        let EntryRef { index, term, log_time, .. } = entry;
        let membership = self.members.clone();
        Some(SnapshotMeta { index, term, log_time, membership, digest: Digest(0), subscription: None })
    }
}
