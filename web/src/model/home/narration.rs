//! The sentence below the first screen's picture. It is chosen from the cluster's state.

use quorumscope_core::record::{Command, Endpoint, Role};
use quorumscope_core::types::{ClientId, LogIndex, NodeId};
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::view::{Liveness, NodeView, OperationView, View};

use crate::scene::{ring, sides};
use crate::words::home as words;

/// How long an announcement stays on screen, in milliseconds.
const ANNOUNCEMENT_MS: f64 = 3_500.0;

/// The most announcements that wait. Later ones would describe a picture that is long gone.
const MAX_ANNOUNCEMENTS: usize = 2;

/// Sentences on changes that take an instant, and so cannot be read from the current state.
#[derive(Default)]
pub struct Announcements {
    queue: Vec<String>,
    /// For how long the first one has been shown.
    shown_ms: f64,
}

impl Announcements {
    /// Explains the Byzantine attack among the visitor's `commands`, if there is one. The other faults are plain to
    /// see.
    pub fn for_commands(commands: &[Command]) -> Self {
        let mut announcements = Self::default();
        if let Some(Command::Byzantine { nodes, against, .. }) = commands.last()
            && let Some(byzantine_node) = nodes.last()
            && let [Endpoint::Node(victim)] = against[..]
        {
            announcements.queue.push(words::attack_started(*byzantine_node, victim));
        }
        announcements
    }

    /// Announces the leaders that have stepped down and the entries that were replaced between two views.
    pub fn observe(&mut self, old_view: &View, new_view: &View) {
        if new_view.presentation().rotates_leaders {
            return;
        }
        let node_changes =
            || old_view.nodes.iter().filter_map(|(id, old_node)| Some((*id, old_node, new_view.nodes.get(id)?)));
        for (id, old_node, new_node) in node_changes() {
            if is_leader(old_node) && !is_leader(new_node) && new_node.status.term > old_node.status.term {
                self.queue.push(words::stepped_down(new_view, id, new_node.status.term));
            }
        }
        // The other protocols propose the same value again in a later term.
        if new_view.protocol_name() == ProtocolName::Raft {
            for (id, old_node, new_node) in node_changes() {
                if let Some(sentence) = replaced_entry(id, old_node, new_node, new_view) {
                    self.queue.push(sentence);
                }
            }
        }
        self.queue.truncate(MAX_ANNOUNCEMENTS);
    }

    /// Lets `elapsed_ms` milliseconds pass on screen.
    pub fn advance(&mut self, elapsed_ms: f64) {
        if self.queue.is_empty() {
            return;
        }
        self.shown_ms += elapsed_ms;
        if self.shown_ms >= ANNOUNCEMENT_MS {
            self.queue.remove(0);
            self.shown_ms = 0.0;
        }
    }
}

/// Describes the first entry of node `id` that has another term in `new_node` than in `old_node`. `view` is the newer
/// view.
fn replaced_entry(id: NodeId, old_node: &NodeView, new_node: &NodeView, view: &View) -> Option<String> {
    for (index, entry) in (old_node.base.index.0 + 1..).map(LogIndex).zip(&old_node.log) {
        // A snapshot can replace an entry too.
        let term = new_node.entry(index).map(|entry| entry.term).or_else(|| view.decided.get(&index).copied());
        if term.is_some_and(|term| term != entry.term) {
            return Some(words::entry_replaced(id, &view_model::entry_display(entry.borrowed()).label, entry.term));
        }
    }
    None
}

fn is_leader(node: &NodeView) -> bool {
    node.liveness == Liveness::Up && node.status.role == Role::Leader
}

/// The latest write and its client. Only one is outstanding at a time.
pub fn latest_write(view: &View) -> Option<(ClientId, &OperationView)> {
    let latest = view.clients.iter().filter_map(|(id, client)| Some((*id, client.operations.last()?)));
    latest.max_by_key(|(_, write)| write.invoked_at)
}

/// Describes what the cluster is doing in `view`.
pub fn describe(view: &View, announcements: &Announcements) -> String {
    if let Some(violation) = view.violations.first() {
        return words::property_violated(&violation.property);
    }
    if let Some(announcement) = announcements.queue.first() {
        return announcement.clone();
    }
    if let Some(byzantine) = view_model::byzantine_voters(view)
        && byzantine.too_many
    {
        return words::too_many_byzantine(byzantine.nodes.len(), view.nodes.len());
    }

    let groups = ring::groups(view);
    let has_quorum = |side: &Vec<_>| sides::check_quorum(view, side, false).has_quorum;
    if !groups.iter().any(has_quorum) {
        return words::no_quorum(view);
    }

    let highest_term = view.nodes.values().map(|node| node.status.term).max();
    let is_campaigning = |node: &NodeView| {
        node.liveness == Liveness::Up && node.status.role == Role::Candidate && Some(node.status.term) == highest_term
    };
    let nodes_with_quorum = || groups.iter().filter(|side| has_quorum(side)).flatten();
    if let Some(candidate) = nodes_with_quorum().find(|id| view.nodes.get(*id).is_some_and(is_campaigning)) {
        return words::election_started(view, *candidate);
    }

    let Some(leader) = view.leader() else { return words::no_leader(view).into() };
    if !nodes_with_quorum().any(|node| *node == leader) {
        return words::leader_in_minority(view, leader);
    }
    let deposed = view.nodes.iter().find(|(id, node)| **id != leader && is_leader(node));
    if let Some((old_leader, _)) = deposed
        && let Some(new_leader) = view.nodes.get(&leader)
        && !view.presentation().rotates_leaders
    {
        return words::two_leaders(view, *old_leader, leader, new_leader.status.term);
    }

    let Some((client, write)) = latest_write(view) else { return words::leader_status(view) };
    let name = view_model::client_name(client).unwrap_or_default();
    let value = view_model::request_status(write).request;
    match write.completion {
        Some(_) => words::write_acknowledged(name, &value),
        None if write.attempts > 1 => words::write_retried(view, name, &value, leader),
        None => words::write_replicating(view, name, &value),
    }
}
