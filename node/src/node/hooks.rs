//! Callbacks for a program that embeds a node.
//!
//! The node's task calls the [`Hooks`] after each step that changed something, so they must return quickly. It merges
//! the changes of one step. Hooks cannot influence the node. Read the node's records to see every event.

use quorumscope_core::record::Role;
use quorumscope_core::types::{LogIndex, NodeId, Term};

/// What a program wants to hear of its node. Each method does nothing unless it is written.
pub trait Hooks: Send + 'static {
    /// It starts on a store that names other first members than its settings do. The store's count.
    fn on_settings_differ(&mut self, _why: &str) {}

    /// Its role or its term changed.
    fn on_state(&mut self, _role: Role, _term: Term) {}

    /// Called when the known leader changes, possibly to this node. `None` means that no leader is known.
    fn on_leader(&mut self, _leader: Option<NodeId>, _term: Term) {}

    /// It knows that entries after `from` and up to `through` are committed.
    fn on_commit(&mut self, _from: LogIndex, _through: LogIndex) {}

    /// Its state machine has applied entries after `from` and up to `through`.
    fn on_apply(&mut self, _from: LogIndex, _through: LogIndex) {}
}

/// Hears nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoHooks;

impl Hooks for NoHooks {}
