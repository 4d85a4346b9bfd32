//! [`DurableExecutor`] under a test's control: the test decides when a write is durable.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{Entry, EntryRef};
use quorumscope_base::protocol::{ApplyResult, Effect, EffectOf, Protocol, ReadConsistency};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{ClientId, Digest, LogIndex, NodeId, Now, RecordId, RequestNumber, Term, WriteId};
use quorumscope_machine::executor::{ApplyHook, DurableExecutor, Hook, LogApplier, StopReason};
use quorumscope_machine::machine::InvalidSnapshot;

/// A node for test clusters. Its writes stay in the outbox until the test syncs them.
pub struct TestNode<P: Protocol, M: LogApplier>(DurableExecutor<P, M, RecordingHook<P>>);

impl<P: Protocol, M: LogApplier> Deref for TestNode<P, M> {
    type Target = DurableExecutor<P, M, RecordingHook<P>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<P: Protocol, M: LogApplier> DerefMut for TestNode<P, M> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

/// Holds a node's disk and records its effects. Panics if the protocol breaks an invariant or the executor's contract.
pub struct RecordingHook<P: Protocol> {
    /// The synced part of the store.
    pub disk: DiskImage<P::Hard>,
    pub events: Vec<P::Event>,
    /// Each sent message, and whether it had to wait for a write.
    pub sent: Vec<(P::Message, bool)>,
    /// The reads that were served, each with its read index.
    pub reads: Vec<(RequestNumber, LogIndex, ReadConsistency)>,
    pub applied: Vec<Arc<Entry>>,
    /// The indexes of the snapshots that the node has installed.
    pub restored: Vec<LogIndex>,
    /// Whether the node may halt without failing the test. Set when the protocol itself emits `Effect::Fatal`.
    pub may_halt: bool,
    /// The store with its pending writes, if the test lets the protocol [apply those](Protocol::applies_unsynced).
    pub(super) written: Option<DiskImage<P::Hard>>,
    /// Whether the node has applied an entry that was not on its disk.
    pub(super) has_applied_unsynced: bool,
}

impl<P: Protocol, M: LogApplier> ApplyHook<M> for RecordingHook<P> {}

impl<P: Protocol, M: LogApplier> Hook<P, M> for RecordingHook<P> {
    fn on_effect(&mut self, effect: &EffectOf<P>) -> RecordId {
        match effect {
            Effect::Send { message, after, .. } => self.sent.push((message.clone(), after.is_some())),
            Effect::Write(write) => {
                if let Some(written) = &mut self.written {
                    // The executor reports a gap.
                    written.apply(write).ok();
                }
            }
            Effect::Apply { from, through } => {
                let entries = self.written.as_ref().unwrap_or(&self.disk).entries(*from, *through);
                assert!(!entries.is_empty(), "applied entries are stored");
                self.has_applied_unsynced |= self.disk.entries(*from, *through).is_empty();
                self.applied.extend_from_slice(entries);
            }
            Effect::Restore { index } => {
                let stored = self.disk.snapshot.as_ref().map(|snapshot| snapshot.meta.index);
                assert_eq!(stored, Some(*index), "a restored snapshot is durable");
                self.restored.push(*index);
            }
            Effect::Read { request, index, consistency } => self.reads.push((request.number, *index, *consistency)),
            Effect::Note(event) => self.events.push(event.clone()),
            Effect::Fatal(_) | Effect::Diverged(_) => self.may_halt = true,
            _ => {}
        }
        RecordId::default()
    }

    fn on_stepped(&mut self, protocol: &P) {
        assert_eq!(protocol.check_invariants(), Ok(()), "{:?}", protocol.status_summary());
    }

    fn on_halted(&mut self, reason: &StopReason) {
        assert!(self.may_halt, "the protocol breaks the executor's contract: {reason}");
    }
}

impl<P: Protocol, M: LogApplier + Clone> TestNode<P, M> {
    /// Starts the next incarnation of a node.
    pub fn start(
        config: &P::Config,
        id: NodeId,
        mut disk: DiskImage<P::Hard>,
        machine: M,
        seed: u64,
        now: Now,
    ) -> Self {
        disk.incarnation.0 += 1;
        let hook = RecordingHook {
            disk: disk.clone(),
            events: Vec::new(),
            sent: Vec::new(),
            reads: Vec::new(),
            applied: Vec::new(),
            restored: Vec::new(),
            may_halt: false,
            written: None,
            has_applied_unsynced: false,
        };
        let mut node = DurableExecutor::recover(config, id, &disk, machine, hook, seed, now);
        node.set_listening(true);
        Self(node)
    }

    /// The synced part of the store.
    pub fn disk(&self) -> &DiskImage<P::Hard> {
        &self.hook.disk
    }

    /// Makes the oldest write durable. The test passes the write ID to the node, unless the node crashes.
    pub fn sync(&mut self) -> Option<WriteId> {
        if self.outbox.writes.is_empty() {
            return None;
        }
        let write = self.outbox.writes.remove(0);
        self.hook.disk.apply(&write).expect("a write continues the log");
        Some(write.write_id)
    }
}

const DEFAULT_SNAPSHOT_BYTES: usize = 10;

/// A state machine that records its calls. Its state is the last index.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RecordingMachine {
    last_index: LogIndex,
    pub applied: Vec<(LogIndex, Term)>,
    /// The length of a snapshot, if it is not `DEFAULT_SNAPSHOT_BYTES`.
    snapshot_bytes: Option<usize>,
}

impl RecordingMachine {
    pub fn with_snapshot_bytes(bytes: usize) -> Self {
        Self { snapshot_bytes: Some(bytes), ..Self::default() }
    }
}

impl LogApplier for RecordingMachine {
    fn apply(&mut self, EntryRef { index, term, client, number, .. }: EntryRef<'_>) -> Option<ApplyResult> {
        self.last_index = index;
        self.applied.push((index, term));
        if client == ClientId(0) {
            return None;
        }
        Some(ApplyResult { index, client, number, result: Bytes::new() })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        let length = self.snapshot_bytes.unwrap_or(DEFAULT_SNAPSHOT_BYTES);
        let data = vec![self.last_index.0 as u8; length];
        (Digest(self.last_index.0), data.into())
    }

    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.last_index = snapshot.meta.index;
        Ok(())
    }
}
