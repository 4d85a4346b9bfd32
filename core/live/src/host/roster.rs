//! Tells the live view which nodes are tabs, their users' names, and what their clients request.
//!
//! A tab reports its own client's requests. The host cannot check them, but a tab cannot report for another.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::record::{Body, OperationResult, RequestError, Roster, Verdict};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber};

use super::Host;
use crate::member::tab_of;
use crate::message::Activity;

/// The number of clients whose requests the live view keeps.
const MAX_CLIENTS: usize = 32;

/// The number of pending requests that the host tracks.
const MAX_PENDING: usize = 256;

/// The maximum length of a key or a value in a record, in characters.
const MAX_TEXT_CHARS: usize = 80;

#[derive(Default)]
pub(super) struct RosterState {
    /// The clients that have sent a request, most recent first.
    clients: VecDeque<ClientId>,
    /// The requests whose outcome their tab has yet to report, most recent first.
    pending: VecDeque<(NodeId, ClientId, RequestNumber)>,
    /// The roster that the live view has. Reset it to send the roster again.
    pub(super) published: Roster,
}

impl Host {
    pub(super) fn on_activity(&mut self, tab: NodeId, client: ClientId, number: RequestNumber, activity: Activity) {
        if tab_of(client) != Some(tab) {
            return;
        }
        let body = match activity {
            Activity::RequestSent { to, mut operation } => {
                Arc::make_mut(&mut operation).truncate(MAX_TEXT_CHARS);
                self.roster.clients.retain(|known| *known != client);
                self.roster.clients.push_front(client);
                self.roster.clients.truncate(MAX_CLIENTS);
                self.roster.pending.push_front((tab, client, number));
                self.roster.pending.truncate(MAX_PENDING);
                Body::RequestSent { client, number, to, operation, attempt: 1 }
            }
            Activity::ReplyReceived { by, mut result, equal, needed } => {
                result.truncate(MAX_TEXT_CHARS);
                Body::ReplyReceived { client, number, by, result, equal, needed }
            }
            Activity::RequestCompleted { verdict, mut result } => {
                result.truncate(MAX_TEXT_CHARS);
                self.roster.pending.retain(|request| *request != (tab, client, number));
                Body::RequestCompleted { client, number, verdict, result }
            }
        };
        self.output.notes.push((tab, body));
    }

    /// Gives the pending requests of unresponsive tabs an unknown outcome. A tab that returns may still report another.
    pub(super) fn abandon_requests(&mut self) {
        self.roster.pending.retain(|&(tab, client, number)| {
            let Some(known) = self.nodes.get(&tab) else { return false };
            let is_responsive = known.is_responsive(self.now.mono);
            if !is_responsive {
                let result = OperationResult::Error(RequestError::TabUnresponsive);
                self.output
                    .notes
                    .push((tab, Body::RequestCompleted { client, number, verdict: Verdict::Unknown, result }));
            }
            is_responsive
        });
    }

    /// Publishes the roster if it has changed.
    pub(super) fn publish_roster(&mut self) {
        let name = |tab: &NodeId| self.nodes.get(tab).map(|known| known.name.clone());
        let named_client = |client: &ClientId| {
            let tab = tab_of(*client)?;
            name(&tab).map(|name| (*client, if name.is_empty() { tab.to_string() } else { name }))
        };
        let mut roster = Roster {
            tabs: self.shown.iter().map(|tab| (*tab, name(tab).unwrap_or_default())).collect(),
            clients: self.roster.clients.iter().filter_map(named_client).collect(),
        };
        roster.clients.sort_unstable();
        if roster != self.roster.published {
            self.roster.published = roster.clone();
            self.output.roster = Some(roster);
        }
    }
}
