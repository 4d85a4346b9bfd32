//! The optional elements of the cluster picture, and what its colours mean.

use quorumscope_core::record::Names;
use quorumscope_core::types::Term;
use quorumscope_view::View;

use super::logs::TableParts;
use crate::scene::layout::{Banner, Participants};
use crate::scene::names::Abbreviations;
use crate::scene::ring::{self, hue_in};
use crate::scene::stale_read::{self, StaleRead};
use crate::shape::Colour;
use crate::shape::colour::{SOFT, TERMS};

/// The optional elements of the picture, which a lesson can show or hide. The default is the ring of the
/// Laboratory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Details {
    /// The term of each node, as a number and a hue. Without it, all terms have one hue.
    pub terms: bool,
    /// Crowns and role names. A node that is down is always marked as such.
    pub roles: bool,
    /// The table of logs and votes, beside the ring or below it.
    pub table: Option<TableParts>,
    /// The state that the protocol shows beside each node, such as an acceptor's promise.
    pub notes: bool,
    /// The timers.
    pub timers: bool,
    /// A disk on each node that is writing. A slow disk is a fault, and is always shown.
    pub disks: bool,
    /// The clients and their messages.
    pub clients: bool,
    /// Heartbeats and their replies.
    pub heartbeats: bool,
    /// The values in the state machine of each node.
    pub values: bool,
    /// Facts known to the checkers but not to the nodes: commits, conflicting entries, and quorums weakened by a
    /// disabled rule.
    pub commits: bool,
    /// The nodes that back a value or a leader, as sets with their overlap.
    pub quorums: bool,
    /// A client's ID after its name, for reading the picture beside events or a scenario, which use IDs.
    pub client_ids: bool,
    /// Stale reads. A live cluster can have writers that the view lacks, so its reads cannot be judged.
    pub stale_reads: bool,
    /// The legend.
    pub legend: bool,
    /// The links of the selected node.
    pub actions: bool,
    /// Click targets and tab stops.
    pub controls: bool,
    /// Whether the dots of messages move out from under labels, so that a click reaches each. In playback they would jump.
    pub exposes_dots: bool,
    /// The tools above the picture, if it has `controls`.
    pub tools: bool,
}

impl Default for Details {
    fn default() -> Self {
        Self {
            terms: true,
            roles: true,
            table: None,
            notes: true,
            timers: true,
            disks: true,
            clients: true,
            heartbeats: true,
            values: false,
            commits: true,
            quorums: false,
            client_ids: false,
            stale_reads: true,
            legend: true,
            actions: true,
            controls: true,
            exposes_dots: false,
            tools: true,
        }
    }
}

impl Details {
    /// The details for a lesson page, which has no controls. `shows` returns whether the page enables the named detail.
    #[must_use]
    pub fn for_lesson(shows: impl Fn(&str) -> bool) -> Self {
        Self {
            terms: shows("terms"),
            roles: shows("roles"),
            timers: shows("timers"),
            disks: shows("disks"),
            clients: shows("clients"),
            heartbeats: shows("heartbeats"),
            values: shows("values"),
            commits: shows("commits"),
            legend: shows("legend"),
            quorums: shows("quorums"),
            actions: false,
            controls: false,
            tools: false,
            ..Self::default()
        }
    }

    /// Returns the nodes and clients of `view` that need to be laid out.
    #[must_use]
    pub fn participants(self, view: &View) -> Participants {
        let note_count = view.nodes.values().next().filter(|_| self.notes).map_or(0, |node| view.notes(node).len());
        // The table takes the space of the roles. Only an unusual one is labelled, if there is space for it.
        let mut label_lines = if self.table.is_some() && note_count == 0 { 0 } else { 1 + note_count };
        if self.values {
            label_lines += 1;
        }
        // A class keeps its ring while tabs join and leave, so the name of a tab is a line of its label.
        let is_class = !view.tabs.roster.tabs.is_empty();
        if is_class {
            label_lines += 1;
        }
        let mut names = if is_class { Names::default() } else { view.names.clone() };
        if Abbreviations::new(view).are_whole_names(&names) {
            names.nodes.clear();
        }

        let clients = if self.clients { view.clients.keys().copied().collect() } else { Vec::new() };
        let banner = if self.shows_violation(view) {
            Some(Banner::Violation)
        } else if self.stale_read(view).is_some() {
            Some(Banner::StaleRead)
        } else {
            None
        };
        Participants {
            groups: ring::groups(view),
            clients,
            label_lines,
            has_table: self.table.is_some(),
            banner,
            names,
        }
    }

    fn shows_violation(self, view: &View) -> bool {
        !view.violations.is_empty() && (self.commits || ring::find_conflict(view).is_some())
    }

    /// The stale read to report. A recorded violation takes precedence.
    pub(super) fn stale_read(self, view: &View) -> Option<StaleRead<'_>> {
        if self.stale_reads && !self.shows_violation(view) { stale_read::find(view) } else { None }
    }

    /// The colour of something that belongs to `term`. Clients and their messages have no term, and are grey.
    pub(super) fn colour(self, view: &View, term: Option<Term>) -> Colour {
        match term {
            Some(term) if self.terms => TERMS[hue_in(view, term) as usize],
            Some(_) => TERMS[1],
            None => SOFT,
        }
    }
}
