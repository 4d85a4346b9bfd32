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
                self.roster.clients.retain(|other| *other != client);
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
        self.output.host_records.push((tab, body));
    }

    /// Gives the pending requests of unresponsive tabs an unknown outcome. A tab that returns may still report another.
    pub(super) fn abandon_unresponsive_requests(&mut self) {
        for (tab, client, number) in core::mem::take(&mut self.roster.pending) {
            let Some(info) = self.nodes.get(&tab) else { continue };
            if info.is_responsive(self.now.mono) {
                self.roster.pending.push_back((tab, client, number));
            } else {
                let result = OperationResult::Error(RequestError::TabUnresponsive);
                let body = Body::RequestCompleted { client, number, verdict: Verdict::Unknown, result };
                self.output.host_records.push((tab, body));
            }
        }
    }

    /// Publishes the roster if it has changed.
    pub(super) fn publish_roster(&mut self) {
        let mut roster = Roster::default();
        for tab in &self.shown_tabs {
            let name = self.nodes.get(tab).map(|info| info.name.clone());
            roster.tabs.push((*tab, name.unwrap_or_default()));
        }
        for &client in &self.roster.clients {
            if let Some(tab) = tab_of(client)
                && let Some(info) = self.nodes.get(&tab)
            {
                let name = if info.name.is_empty() { tab.to_string() } else { info.name.clone() };
                roster.clients.push((client, name));
            }
        }
        roster.clients.sort_unstable();
        if roster != self.roster.published {
            self.roster.published = roster.clone();
            self.output.roster = Some(roster);
        }
    }
}
