//! The debugging views: a table of all nodes' state, and a searchable list of the run's events.
//!
//! `event_list` has the list's index. While the views are closed, nothing is indexed.

use quorumscope_core::record::Body;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::protocols::Feature;
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::{View, view_model};

use super::cursor::to_record_time;
pub use super::event_list::EventList;
use super::pair::Side;
use super::selection::{Selection, Sheet};
use super::{Effect, Player};
use crate::shared::Shared;

/// An input from the debugging views.
#[derive(Clone, Debug, PartialEq)]
pub enum DebugAction {
    /// Set the search text.
    Filter(String),
    /// Choose whether the list includes messages between nodes.
    Messages(bool),
    /// Render the rows from this one on.
    Scroll(usize),
    /// Index more of a long run.
    Index,
    /// Go to the event that is this many rows further down.
    Move(isize),
    /// Move the cursor to the record at this position, and select it.
    Go(u64),
}

/// The state of the debugging views.
#[derive(Default)]
pub struct Debugger {
    /// The filter as typed.
    pub filter: String,
    /// Whether the list includes messages between nodes.
    pub has_messages: bool,
    /// The event list. `None` while the views are closed.
    pub list: Option<EventList>,
    /// The run that the list refers to: its number, and its side in a comparison.
    run: (u32, Option<Side>),
}

impl Debugger {
    /// The times of the search's matches, while the list is open and has any.
    #[must_use]
    pub fn hits(&self) -> Option<Shared<Vec<Time>>> {
        self.list.as_ref()?.hits.clone()
    }
}

impl Player {
    pub(super) fn on_debug_action(&mut self, action: DebugAction) -> Vec<Effect> {
        let debugger = &mut self.debugger;
        match action {
            DebugAction::Filter(filter) => {
                debugger.filter = filter;
                debugger.list = Some(EventList::default());
            }
            DebugAction::Messages(has_messages) => {
                debugger.has_messages = has_messages;
                debugger.list = Some(EventList::default());
            }
            DebugAction::Scroll(first) => {
                if let Some(list) = &mut debugger.list {
                    list.view.first = first;
                }
            }
            // `sync_event_list` indexes a chunk after every action.
            DebugAction::Index => {}
            DebugAction::Move(rows) => {
                if let Some(position) = debugger.list.as_ref().and_then(|list| list.neighbour_position(rows)) {
                    return self.go_to_event(position).unwrap_or_default();
                }
            }
            DebugAction::Go(position) => return self.go_to_event(position).unwrap_or_default(),
        }
        Vec::new()
    }

    /// Pauses right after a listed event, and selects it. For a message, that is the moment at which it leaves.
    fn go_to_event(&mut self, position: u64) -> Option<Vec<Effect>> {
        let timeline = &self.run().cursor.timeline;
        let position = position.checked_sub(timeline.dropped())?;
        let record = timeline.record(position)?;
        let departure = if matches!(record.body, Body::Sent { .. }) { timeline.departure(record.id, 0) } else { None };
        let selection =
            if departure.is_some() { Selection::Message(record.id, 0) } else { Selection::Record(record.id) };

        self.debugger.list.as_mut()?.reselect();
        self.selection = Some(selection);
        self.stop_playback();
        self.seek_position(self.run().cursor.event_end(departure.unwrap_or(position + 1)));
        Some(self.prefetch())
    }

    /// Keeps the event list in step with the records, the cursor and the selection.
    pub(super) fn sync_event_list(&mut self) {
        if self.sheet == Some(Sheet::Events) {
            self.debugger.list.get_or_insert_default();
        } else {
            self.debugger.list = None;
        }

        let shown_run = (self.run_number, self.pair().map(|pair| pair.inspected));
        let Debugger { filter, has_messages, list: Some(list), run } = &mut self.debugger else { return };
        if *run != shown_run {
            *run = shown_run;
            *list = EventList::default();
        }

        let selected = match self.selection {
            Some(Selection::Record(id) | Selection::Message(id, _)) => Some(id),
            Some(Selection::Node(_) | Selection::Link(..) | Selection::Entry(..) | Selection::Client(_)) | None => None,
        };
        let run = self.runs.inspected_mut();
        list.index_next_chunk(&run.cursor.timeline, filter, *has_messages);
        let is_partial_search = !filter.is_empty() && !run.is_live() && !run.is_finished;
        list.view.searched_until = is_partial_search.then(|| to_record_time(run.cursor.known_until));
        list.update_rows(&run.cursor.timeline, run.cursor.position, selected);
    }
}

/// A variable of a node's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// The role, or the reason why the node is not running.
    Role,
    /// The term, view or ballot.
    Term,
    /// Raft's `votedFor`.
    Vote,
    /// The leader that the node knows of.
    Leader,
    /// The commit index.
    Commit,
    /// The index of the last log entry.
    Last,
    /// The leader's `nextIndex` for the node.
    Next,
    /// The leader's `matchIndex` for the node.
    Match,
}

impl Column {
    /// The columns of the node table for the run's protocol.
    #[must_use]
    pub fn of_table(view: &View) -> &'static [Self] {
        if view.protocol_name().supports(Feature::Votes) {
            &[Self::Role, Self::Term, Self::Vote, Self::Commit, Self::Last, Self::Next, Self::Match]
        } else {
            Self::of_node(view)
        }
    }

    /// The variables that a node of the run's protocol keeps about itself.
    #[must_use]
    pub fn of_node(view: &View) -> &'static [Self] {
        if view.protocol_name().supports(Feature::Votes) {
            &[Self::Role, Self::Term, Self::Vote, Self::Leader, Self::Commit, Self::Last]
        } else {
            &[Self::Role, Self::Term, Self::Leader, Self::Commit, Self::Last]
        }
    }

    /// The variable's value at node `id`, or `None` if it has none. `leader` supplies `nextIndex` and `matchIndex`.
    #[must_use]
    pub fn value(self, view: &View, id: NodeId, leader: Option<NodeId>) -> Option<String> {
        let node = view.nodes.get(&id)?;
        // A node that is down has lost its volatile state.
        let status = if matches!(node.liveness, Liveness::Up | Liveness::Paused) { Some(&node.status) } else { None };
        let progress = || {
            if leader == Some(id) {
                return None;
            }
            let leader = view.nodes.get(&leader?)?;
            leader.status.progress.iter().find(|progress| progress.node == id)
        };

        Some(match self {
            Self::Role => role_label(view, id, node),
            Self::Term => status?.term.within_instance().0.to_string(),
            Self::Vote => view.names.node(status?.voted_for?),
            Self::Leader => view.names.node(status?.leader?),
            Self::Commit => status?.commit.0.to_string(),
            Self::Last => node.last_index().0.to_string(),
            Self::Next => progress()?.next.0.to_string(),
            Self::Match => progress()?.matched.0.to_string(),
        })
    }
}

fn role_label(view: &View, id: NodeId, node: &NodeView) -> String {
    view_model::with_byzantine_remarks(
        &view_model::short_role(view, id, node),
        node.is_byzantine,
        view.convicted.contains_key(&id),
    )
}

/// The leader whose `nextIndex` and `matchIndex` the table shows: the selected node if it leads, or else the newest.
#[must_use]
pub fn tracking_leader(view: &View, selected: Option<NodeId>) -> Option<NodeId> {
    let tracks_progress = |id: &NodeId| view.nodes.get(id).is_some_and(|node| !node.status.progress.is_empty());
    selected.filter(tracks_progress).or(view.leader().filter(tracks_progress))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Command;

    use super::*;
    use crate::model::Action;
    use crate::model::tests::Page;
    use crate::scene::motion::Micros;

    #[test]
    fn table_shows_leaders_progress_for_crashed_follower() {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Seek(Micros(900_000.0)));
        let leader = tracking_leader(&page.model.run().cursor.view, None);
        let follower = (1..=2).map(NodeId).find(|node| Some(*node) != leader).expect("at most one leads");
        page.dispatch(Action::Execute(Command::Crash(follower)));
        let view = &page.model.run().cursor.view;
        let last = view.nodes[&follower].last_index().0;
        let cell = |column: &Column| column.value(view, follower, leader).unwrap_or_else(|| "-".into());
        let cells: Vec<String> = Column::of_table(view).iter().map(cell).collect();
        assert_eq!(cells.join(" "), format!("crashed - - - {last} {} {last}", last + 1));
    }
}
