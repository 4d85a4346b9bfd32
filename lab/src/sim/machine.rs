//! Creates and copies the nodes' state machines, which are built in or come from an application.

use std::sync::Arc;

use quorumscope_core::machine::any::{AnyMachine, MachineKind};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::types::NodeId;

use super::protocol::{SimProtocol, with_rules};
use super::world::{SimNode, World};

/// Creates a node's instance of an application's state machine, in its initial state.
pub(crate) type MachineFactory = Arc<dyn Fn(NodeId) -> AnyMachine + Send + Sync>;

impl<P: SimProtocol> World<P> {
    /// The state machine that a node starts with, or restores a snapshot into.
    pub(super) fn initial_machine(&self, index: usize) -> Sessions<AnyMachine> {
        let setup = self.setup.machine;
        match (&self.factory, self.nodes.get(index)) {
            (Some(factory), Some(node)) => with_rules(P::rules(&self.config), setup.with_sessions(factory(node.id))),
            (None, _) | (_, None) => P::machine(&self.config, setup),
        }
    }

    /// The kind of the run's state machine; `None` for an application's.
    pub(super) fn machine_kind(&self) -> Option<MachineKind> {
        self.factory.is_none().then_some(self.setup.machine.kind)
    }
}

impl<P: SimProtocol> SimNode<P> {
    /// The node's current state, which later entries do not change. A built-in machine is copied on the next write.
    pub(super) fn frozen(&self) -> Arc<Sessions<AnyMachine>> {
        self.machine.freeze().map_or_else(|| Arc::clone(&self.machine), Arc::new)
    }
}
