//! The debugging views: a table of all nodes' state, and a filterable list of the run's events.
//!
//! The list indexes the matching records as they arrive, and formats only one page of them, around the cursor. While
//! the views are closed, nothing is indexed.

use quorumscope_core::record::Body;
use quorumscope_core::types::{NodeId, RecordId, Time};
use quorumscope_lab::protocols::Feature;
use quorumscope_lab::trace::search::Query;
use quorumscope_lab::trace::timeline::Timeline;
use quorumscope_lab::trace::view_model;
use quorumscope_lab::view::{Liveness, NodeView, View};

use super::insight::line;
use super::pair::Side;
use super::search::{SEARCHED, hit};
use super::selection::{Selection, Sheet};
use super::{Action, Effect, Model};
use crate::shared::Shared;
use crate::words::debugger as words;

/// The number of rows that the event list shows at once.
pub const PAGE: usize = 50;

/// An input from the debugging views.
#[derive(Clone, Debug, PartialEq)]
pub enum DebugAction {
    /// Show the debugging views in place of the inspector, or the inspector again.
    Show(bool),
    /// Set the filter. It has the syntax of the search.
    Filter(String),
    /// Choose whether the list includes messages between nodes.
    Messages(bool),
    /// Show the page that starts at this row.
    Page(usize),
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
}

/// The records that match the filter, and the page of them that is shown.
#[derive(Default)]
pub struct EventList {
    /// The rows of the page.
    pub rows: Shared<Vec<ListedEvent>>,
    /// The index of the page's first row among all matches.
    pub first: usize,
    /// The number of matches before the cursor.
    pub passed: usize,
    /// Whether the run was too long to index from its start.
    pub is_truncated: bool,
    /// The positions of the matches, ascending.
    positions: Vec<u64>,
    /// The number of records that have been examined.
    indexed: u64,
    /// The run that the positions refer to: its number, its side in a comparison, and its count of dropped records.
    run: (u32, Option<Side>, u64),
    /// The start and the length of the page that `rows` holds.
    formatted: (usize, usize),
}

/// One row of the event list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedEvent {
    /// The record's position.
    pub position: u64,
    /// The record's id.
    pub id: RecordId,
    /// The record's time.
    pub at: Time,
    /// A short description.
    pub text: String,
    /// Whether the event is a major one, such as a crash or an election.
    pub is_headline: bool,
}

impl EventList {
    /// The number of matches in the run recorded so far.
    #[must_use]
    pub fn total(&self) -> usize {
        self.positions.len()
    }

    /// Indexes new records, and forgets those that an edit has replaced.
    fn index(&mut self, timeline: &Timeline, filter: &str, has_messages: bool) {
        if timeline.len() < self.indexed {
            self.positions.truncate(self.positions.partition_point(|position| *position < timeline.len()));
            self.is_truncated &= !timeline.is_empty();
        }
        let from = self.indexed.max(timeline.len().saturating_sub(SEARCHED));
        self.is_truncated |= from > self.indexed;
        self.indexed = timeline.len();
        if from >= timeline.len() {
            return;
        }
        let (query, protocol) = (Query::parse(filter), timeline.protocol());
        let lookup = |id| timeline.record(timeline.find(id)?);
        for position in from..timeline.len() {
            let Some(record) = timeline.record(position) else { break };
            let is_message = matches!(record.body, Body::Sent { .. });
            let is_listed = match &query {
                _ if is_message && !has_messages => false,
                Some(query) => query.matches(record, protocol, lookup),
                None => is_message || line(timeline, record).is_some(),
            };
            if is_listed {
                self.positions.push(position);
            }
        }
    }

    /// Turns the page if the cursor has left it, and formats the page if it has changed.
    fn follow(&mut self, timeline: &Timeline, cursor: u64) {
        let passed = self.positions.partition_point(|position| *position < cursor);
        let is_on_page = (self.first..self.first + PAGE).contains(&passed.saturating_sub(1));
        if passed != self.passed && !is_on_page || self.first >= self.total() {
            self.first = passed.saturating_sub(PAGE / 4);
        }
        self.passed = passed;
        let page = self.positions.iter().skip(self.first).take(PAGE);
        if self.formatted != (self.first, page.len()) {
            self.formatted = (self.first, page.len());
            self.rows = Shared::new(page.filter_map(|position| row(timeline, *position)).collect());
        }
    }
}

fn row(timeline: &Timeline, position: u64) -> Option<ListedEvent> {
    let record = timeline.record(position)?;
    let (text, is_headline) = if let Body::Sent { to, message, .. } = &record.body {
        (words::message(record.node?, *to, &view_model::peer(message).name), false)
    } else {
        let line = line(timeline, record)?;
        (line.text, line.headline)
    };
    Some(ListedEvent { position, id: record.id, at: record.at, text, is_headline })
}

impl Model {
    pub(super) fn debug(&mut self, action: DebugAction) -> Vec<Effect> {
        let debugger = &mut self.debugger;
        match action {
            DebugAction::Show(is_open) => self.sheet = is_open.then_some(Sheet::Events),
            DebugAction::Filter(filter) => (debugger.filter, debugger.list) = (filter, Some(EventList::default())),
            DebugAction::Messages(on) => (debugger.has_messages, debugger.list) = (on, Some(EventList::default())),
            DebugAction::Page(first) => {
                if let Some(list) = &mut debugger.list {
                    list.first = first;
                }
            }
            DebugAction::Go(position) => {
                let timeline = &self.cursor.timeline;
                if let Some(hit) = timeline.record(position).map(|record| hit(timeline, record, position + 1)) {
                    return self.go_to(hit);
                }
            }
        }
        Vec::new()
    }

    /// Keeps the event list in step with the records and the cursor.
    pub(super) fn follow_events(&mut self) {
        if self.sheet == Some(Sheet::Events) {
            self.debugger.list.get_or_insert_default();
        } else {
            self.debugger.list = None;
        }
        let Debugger { filter, has_messages, list: Some(list) } = &mut self.debugger else { return };
        let timeline = &self.cursor.timeline;
        let run = (self.run, self.pair.as_ref().map(|pair| pair.inspected), timeline.dropped());
        if list.run != run {
            *list = EventList { run, is_truncated: timeline.dropped() > 0, ..EventList::default() };
        }
        list.index(timeline, filter, *has_messages);
        list.follow(timeline, self.cursor.position);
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
        let status = matches!(node.liveness, Liveness::Up | Liveness::Paused).then_some(&node.status);
        let progress = || {
            let leader = view.nodes.get(&leader.filter(|leader| *leader != id)?)?;
            leader.status.progress.iter().find(|progress| progress.node == id)
        };
        Some(match self {
            Self::Role => role(view, id, node),
            Self::Term => status?.term.within_instance().0.to_string(),
            Self::Vote => status?.voted_for?.to_string(),
            Self::Leader => status?.leader?.to_string(),
            Self::Commit => status?.commit.0.to_string(),
            Self::Last => node.last_index().0.to_string(),
            Self::Next => progress()?.next.0.to_string(),
            Self::Match => progress()?.matched.0.to_string(),
        })
    }
}

fn role(view: &View, id: NodeId, node: &NodeView) -> String {
    view_model::marked(&view_model::short_role(view, id, node), node.is_byzantine, view.convicted.contains_key(&id))
}

/// The leader whose `nextIndex` and `matchIndex` the table shows: the selected node if it leads, or else the newest.
#[must_use]
pub fn tracking_leader(view: &View, selected: Option<NodeId>) -> Option<NodeId> {
    let tracks = |id: &NodeId| view.nodes.get(id).is_some_and(|node| !node.status.progress.is_empty());
    selected.filter(tracks).or(view.leader().filter(tracks))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Command;

    use super::*;
    use crate::model::tests::Page;

    fn debugging() -> Page {
        let mut page = Page::open();
        page.run(Action::Debug(DebugAction::Show(true)));
        page
    }

    fn list(page: &Page) -> &EventList {
        page.model.debugger.list.as_ref().expect("the views are open")
    }

    #[test]
    fn click_on_filtered_event_moves_cursor() {
        let mut page = debugging();
        page.run(Action::Debug(DebugAction::Filter("became leader".into())));
        let rows = list(&page).rows.clone();
        let [elected] = &rows[..] else { panic!("{rows:?}") };
        assert_eq!((list(&page).passed, page.model.cursor.view.leader()), (0, None));
        page.run(Action::Debug(DebugAction::Go(elected.position)));
        assert_eq!((list(&page).passed, page.model.cursor.time), (1, elected.at.0 as f64));
        assert!(page.model.cursor.view.leader().is_some());
        assert_eq!(page.model.selection, Some(Selection::Record(elected.id)));
    }

    #[test]
    fn page_is_bounded_and_follows_cursor() {
        let mut page = debugging();
        page.run(Action::Debug(DebugAction::Messages(true)));
        page.run(Action::Seek(900_000.0));
        let EventList { rows, first, passed, .. } = list(&page);
        assert!(*first > 0 && rows.len() == PAGE && (*first..first + PAGE).contains(passed));
        page.run(Action::Debug(DebugAction::Page(0)));
        assert_eq!(list(&page).rows[0].at, Time(0));
    }

    #[test]
    fn list_forgets_events_of_undone_edit() {
        let mut page = debugging();
        page.run(Action::Debug(DebugAction::Filter("crashed".into())));
        page.run(Action::Act(Command::Crash(NodeId(2))));
        assert_eq!(list(&page).rows.iter().map(|row| row.text.as_str()).collect::<Vec<_>>(), ["n2 crashed"]);
        page.run(Action::Undo);
        assert_eq!((list(&page).total(), list(&page).rows.len()), (0, 0));
    }

    #[test]
    fn table_shows_leaders_progress_for_crashed_follower() {
        let mut page = Page::open();
        page.run(Action::Seek(900_000.0));
        let leader = tracking_leader(&page.model.cursor.view, None);
        let follower = (1..=2).map(NodeId).find(|node| Some(*node) != leader).expect("at most one leads");
        page.run(Action::Act(Command::Crash(follower)));
        let view = &page.model.cursor.view;
        let last = view.nodes[&follower].last_index().0;
        let cell = |column: &Column| column.value(view, follower, leader).unwrap_or_else(|| "-".into());
        let cells: Vec<String> = Column::of_table(view).iter().map(cell).collect();
        assert_eq!(cells.join(" "), format!("crashed - - - {last} {} {last}", last + 1));
    }
}
