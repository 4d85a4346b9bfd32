//! Creates and copies the nodes' state machines, which are built in or come from an application.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::conviction::Conviction;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::machine::any::{AnyMachine, MachineKind};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::tree::StateTree;
use quorumscope_core::types::{Digest, NodeId, WallTime};

use super::protocol::{SimProtocol, with_rules};
use super::world::World;

/// Most snapshots of a generated run fit into this many bytes.
const SNAPSHOT_CAPACITY_BYTES: usize = 1 << 10;

/// Creates a node's instance of an application's state machine, in its initial state.
pub(crate) type MachineFactory = Arc<dyn Fn(NodeId) -> AnyMachine + Send + Sync>;

impl<P: SimProtocol> World<P> {
    /// The state machine that a node starts with.
    pub(super) fn initial_machine(&self, index: usize) -> Sessions<AnyMachine> {
        let setup = self.setup.machine;
        match (&self.factory, self.nodes.get(index)) {
            (Some(factory), Some(node)) => with_rules(P::rules(&self.config), setup.with_sessions(factory(node.id))),
            (None, _) | (_, None) => P::machine(&self.config, setup),
        }
    }

    /// The kind of the run's state machine; `None` for an application's.
    pub(super) fn machine_kind(&self) -> Option<MachineKind> {
        if self.factory.is_some() { None } else { Some(self.setup.machine.kind) }
    }
}

/// A simulated node's state machine. Forks of a run and snapshots in progress share it until the next write.
#[derive(Clone, Debug)]
pub(crate) struct SimMachine(pub(crate) Arc<Sessions<AnyMachine>>);

impl LogApplier for SimMachine {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        Arc::make_mut(&mut self.0).apply_entry(entry)
    }

    fn read(&self, query: &[u8]) -> Bytes {
        LogApplier::read(&*self.0, query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        if ranges.is_some() {
            return LogApplier::snapshot(&*self.0, ranges);
        }
        // Simulated states are small, so a growing buffer is cheaper than a first pass that measures the size.
        let mut bytes = Vec::with_capacity(SNAPSHOT_CAPACITY_BYTES);
        self.0.write_snapshot(&mut |piece| bytes.extend_from_slice(piece));
        (self.0.snapshot_digest(), bytes.into())
    }

    /// Clones of an application's machine share its state, so that needs a real copy.
    fn freeze(&self) -> Option<Self> {
        match self.0.freeze() {
            Some(copy) => Some(Self(Arc::new(copy))),
            None => Some(self.clone()),
        }
    }

    fn checkpoint(&mut self) -> Option<StateTree> {
        Arc::make_mut(&mut self.0).checkpoint()
    }

    /// Checks the restored state against the snapshot's digest, as a native node does.
    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        Arc::make_mut(&mut self.0).install(snapshot)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.0.next_expiry()
    }

    fn convictions(&self) -> &[Conviction] {
        self.0.convictions()
    }

    #[inline]
    fn failure(&self) -> Option<&str> {
        self.0.failure()
    }
}
