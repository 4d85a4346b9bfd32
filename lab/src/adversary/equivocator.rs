//! The state of a node that uses `Attack::Equivocate`. `sim::equivocation` describes and runs the attack.

use std::sync::Arc;

use quorumscope_core::replica::Bundle;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber};

/// What an equivocating node remembers between two requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Equivocator {
    /// The request that the node holds back until a rival arrives.
    pub(crate) held: Option<Arc<Bundle>>,
    /// The node's commit index when it split into two copies. `None` while it runs as one.
    pub(crate) split_at: Option<LogIndex>,
    /// The highest request number that has arrived from each client.
    newest_requests: Vec<(ClientId, RequestNumber)>,
}

impl Equivocator {
    /// Records the arrival of `bundle`, and returns whether it is newer than all earlier ones of its client.
    pub(crate) fn record_request(&mut self, bundle: &Bundle) -> bool {
        let Some(request) = bundle.proposals().first() else { return false };
        match self.newest_requests.iter_mut().find(|(client, _)| *client == request.client) {
            Some((_, newest)) if request.number <= *newest => return false,
            Some((_, newest)) => *newest = request.number,
            None => self.newest_requests.push((request.client, request.number)),
        }
        true
    }
}
