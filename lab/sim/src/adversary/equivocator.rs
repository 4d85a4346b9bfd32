//! The state of a node that uses `Attack::Equivocate`. `sim::equivocation` describes and runs the attack.

use std::sync::Arc;

use quorumscope_core::replica::Bundle;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber};

/// A client and the number of one of its requests.
pub(crate) type RequestId = (ClientId, RequestNumber);

/// What an equivocating node remembers between two requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Equivocator {
    /// The request that the node holds back until a rival arrives.
    pub(crate) held: Option<Arc<Bundle>>,
    /// The node's commit index when it split into two copies. `None` while it runs as one.
    pub(crate) split_at: Option<LogIndex>,
    /// Whether the second copy may propose no more requests. Both copies would propose those that reach them from peers.
    pub(crate) has_proposed_rival: bool,
    /// The requests that have arrived, for as long as their clients have neither a result nor retried.
    pub(crate) arrived: Vec<RequestId>,
}
