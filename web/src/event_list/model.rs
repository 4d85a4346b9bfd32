//! The state of the event list, and the actions that change it.
//!
//! `index` finds the matching records. While the panel is closed, nothing is indexed.

use quorumscope_core::record::Body;
use quorumscope_core::types::Time;

use super::index::EventList;
use crate::compare::model::Side;
use crate::model::cursor::to_record_time;
use crate::model::selection::{Selection, Sheet};
use crate::model::{Effect, Player};
use crate::shared::Shared;

/// An input from the event list.
#[derive(Clone, Debug, PartialEq)]
pub enum EventListAction {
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

/// The state of the event list.
#[derive(Default)]
pub struct EventsPanel {
    /// The filter as typed.
    pub filter: String,
    /// Whether the list includes messages between nodes.
    pub has_messages: bool,
    /// The event list. `None` while the panel is closed.
    pub list: Option<EventList>,
    /// The run that the list refers to: its number, and its side in a comparison.
    run: (u32, Option<Side>),
}

impl EventsPanel {
    /// The times of the search's matches, while the list is open and has any.
    #[must_use]
    pub fn hits(&self) -> Option<Shared<Vec<Time>>> {
        self.list.as_ref()?.hits.clone()
    }
}

impl Player {
    pub(crate) fn on_event_list_action(&mut self, action: EventListAction) -> Vec<Effect> {
        let events = &mut self.events;
        match action {
            EventListAction::Filter(filter) => {
                events.filter = filter;
                events.list = Some(EventList::default());
            }
            EventListAction::Messages(has_messages) => {
                events.has_messages = has_messages;
                events.list = Some(EventList::default());
            }
            EventListAction::Scroll(first) => {
                if let Some(list) = &mut events.list {
                    list.view.first = first;
                }
            }
            // `sync_event_list` indexes a chunk after every action.
            EventListAction::Index => {}
            EventListAction::Move(rows) => {
                if let Some(position) = events.list.as_ref().and_then(|list| list.neighbour_position(rows)) {
                    return self.go_to_event(position).unwrap_or_default();
                }
            }
            EventListAction::Go(position) => return self.go_to_event(position).unwrap_or_default(),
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

        self.events.list.as_mut()?.reselect();
        self.selection = Some(selection);
        self.stop_playback();
        self.seek_position(self.run().cursor.timeline.event_end(departure.unwrap_or(position + 1)));
        Some(self.prefetch())
    }

    /// Keeps the event list in step with the records, the cursor and the selection.
    pub(crate) fn sync_event_list(&mut self) {
        if self.sheet == Some(Sheet::Events) {
            self.events.list.get_or_insert_default();
        } else {
            self.events.list = None;
        }

        let shown_run = (self.run_number, self.pair().map(|pair| pair.inspected));
        let EventsPanel { filter, has_messages, list: Some(list), run } = &mut self.events else { return };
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
