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
    /// Explains the lie among the visitor's `commands`, if there is one. The other faults are plain to see.
    pub fn of(commands: &[Command]) -> Self {
        let mut announcements = Self::default();
        if let Some(Command::Byzantine { nodes, against, .. }) = commands.last()
            && let Some(liar) = nodes.last()
            && let [Endpoint::Node(victim)] = against[..]
        {
            announcements.queue.push(words::lies(*liar, victim));
        }
        announcements
    }

    /// Announces the leaders that have stepped down and the entries that were replaced between two views.
    pub fn observe(&mut self, before: &View, after: &View) {
        if after.presentation().rotates_leaders {
            return;
        }
        let nodes = || before.nodes.iter().filter_map(|(id, old)| Some((*id, old, after.nodes.get(id)?)));
        for (id, old, new) in nodes() {
            if is_leader(old) && !is_leader(new) && new.status.term > old.status.term {
                self.queue.push(words::stepped_down(after, id, new.status.term));
            }
        }
        // The other protocols propose the same value again in a later term.
        if after.protocol_name() == ProtocolName::Raft {
            for (id, old, new) in nodes() {
                if let Some(sentence) = replaced_entry(id, old, new, after) {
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

/// Describes the first entry of node `id` that has another term in `new` than in `old`. `view` is the newer view.
fn replaced_entry(id: NodeId, old: &NodeView, new: &NodeView, view: &View) -> Option<String> {
    for (index, entry) in (old.base.index.0 + 1..).map(LogIndex).zip(&old.log) {
        // A snapshot can replace an entry too.
        let term = new.entry(index).map(|entry| entry.term).or_else(|| view.decided.get(&index).copied());
        if term.is_some_and(|term| term != entry.term) {
            return Some(words::replaced(id, &view_model::entry_display(entry.borrowed()).label, entry.term));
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
        return words::violated(&violation.property);
    }
    if let Some(announcement) = announcements.queue.first() {
        return announcement.clone();
    }
    if let Some(byzantine) = view_model::byzantine_voters(view)
        && byzantine.too_many
    {
        return words::too_many_liars(byzantine.nodes.len(), view.nodes.len());
    }
    let groups = ring::groups(view);
    let has_quorum = |side: &Vec<_>| sides::verdict(view, side, false).has_quorum;
    if !groups.iter().any(has_quorum) {
        return words::no_quorum(view);
    }
    let highest_term = view.nodes.values().map(|node| node.status.term).max();
    let is_campaigning = |node: &NodeView| {
        node.liveness == Liveness::Up && node.status.role == Role::Candidate && Some(node.status.term) == highest_term
    };
    let nodes_with_quorum = || groups.iter().filter(|side| has_quorum(side)).flatten();
    if let Some(candidate) = nodes_with_quorum().find(|id| view.nodes.get(*id).is_some_and(is_campaigning)) {
        return words::campaigns(view, *candidate);
    }
    let Some(leader) = view.leader() else { return words::no_leader(view).into() };
    if !nodes_with_quorum().any(|node| *node == leader) {
        return words::cut_off(view, leader);
    }
    let deposed = view.nodes.iter().find(|(id, node)| **id != leader && is_leader(node));
    if let Some((old, _)) = deposed
        && let Some(new) = view.nodes.get(&leader)
        && !view.presentation().rotates_leaders
    {
        return words::two_leaders(view, *old, leader, new.status.term);
    }
    let Some((client, write)) = latest_write(view) else { return words::status(view) };
    let name = view_model::client_name(client).unwrap_or_default();
    let value = view_model::request_status(write).request;
    match write.completion {
        Some(_) => words::acknowledged(name, &value),
        None if write.attempts > 1 => words::retries(view, name, &value, leader),
        None => words::replicates(view, name, &value),
    }
}
