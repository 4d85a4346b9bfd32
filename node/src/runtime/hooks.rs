//! Callbacks for programs that embed a node.
//!
//! [`Hooks`] run on the node's task after each step that changes its state, so they must return quickly. Changes within
//! one step are coalesced. A panic in a hook stops the node. To see every event, read the node's records.
//! An application's node calls its hooks through a queue instead (`node::hook_queue`).

use quorumscope_core::record::Role;
use quorumscope_core::types::{LogIndex, NodeId, Term};

/// Callbacks for node events. All methods default to no-ops.
///
/// Under a Byzantine protocol, a term is the view within the current [epoch](crate::Status::epoch).
pub trait Hooks: Send + 'static {
    /// Called at startup if the initial voters in the store differ from the settings. The store takes precedence.
    fn on_settings_differ(&mut self, _reason: &str) {}

    /// Called when the node's role or term changes.
    fn on_state(&mut self, _role: Role, _term: Term) {}

    /// Called when the known leader changes, possibly to this node. `None` means that no leader is known.
    fn on_leader(&mut self, _leader: Option<NodeId>, _term: Term) {}

    /// Called when the commit index advances. The entries in `(from, through]` are newly committed.
    fn on_commit(&mut self, _from: LogIndex, _through: LogIndex) {}

    /// Called when the state machine has applied the entries in `(from, through]`.
    fn on_apply(&mut self, _from: LogIndex, _through: LogIndex) {}
}

/// Hooks that ignore all events.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoHooks;

impl Hooks for NoHooks {}
