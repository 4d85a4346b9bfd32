//! The searchable event list.
//!
//! The list is virtualised: it has the height of all its rows, but only those near the scroll position exist. It is one
//! tab stop, in which the arrow keys select events.

use core::cmp::Ordering;

use web_sys::Element;
use yew::prelude::*;

use super::index::{ListView, ListedEvent};
use super::model::EventListAction;
use super::text;
use crate::js;
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::part::{memoized, memoized_with_key};
use crate::text::format_time;

/// The selector of the search field.
pub const SEARCH_FIELD: &str = "#event-search";

/// The height of a row in pixels: two lines of text.
const ROW_HEIGHT: usize = 34;
/// The rendered rows start at a multiple of this, and at least as many rows above the visible ones.
const OVERSCAN: usize = 8;
/// The number of rows that Page Up and Page Down move by.
const PAGE_ROWS: isize = 10;

/// The props of the event list.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The search text as typed.
    pub filter: String,
    /// Whether the list includes messages.
    pub has_messages: bool,
    /// The rows.
    pub list: ListView,
    /// Whether playback is running.
    pub playing: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The search field and the list.
pub struct Events {
    scroller: NodeRef,
    /// The list at the last render. `None` if the search has changed since.
    previous_list: Option<ListView>,
}

impl Component for Events {
    /// The list has been scrolled.
    type Message = ();
    type Properties = Props;

    fn create(_: &Context<Self>) -> Self {
        Self { scroller: NodeRef::default(), previous_list: None }
    }

    fn update(&mut self, context: &Context<Self>, (): ()) -> bool {
        self.request_visible_rows(context.props());
        false
    }

    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        if context.props().filter != old.filter || context.props().has_messages != old.has_messages {
            self.previous_list = None;
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { filter, has_messages, list, on_action, .. } = context.props();
        let render_row = |(row, event): (usize, &ListedEvent)| {
            let state = RowState { order: (row + 1).cmp(&list.passed), is_selected: list.selected == Some(row) };
            memoized_with_key(Some(event.position.into()), (event.clone(), state, on_action.clone()), event_row)
        };
        let selected_event = match list.selected {
            Some(row) if row >= list.first => list.rows.get(row - list.first),
            _ => None,
        };
        let active_row_id = selected_event.map(row_id);
        let padding_top = list.first.min(list.total) * ROW_HEIGHT;
        let style = format!("--row:{ROW_HEIGHT}px;height:{}px;padding-top:{padding_top}px", list.total * ROW_HEIGHT);
        html! {
            <section class="events">
                { memoized((filter.clone(), *has_messages, on_action.clone()), search_form) }
                <p class="quiet" data-testid="event-count">{ text::event_count(list, *has_messages) }</p>
                <div ref={self.scroller.clone()} role="listbox" tabindex="0" aria-label={text::EVENTS} aria-activedescendant={active_row_id}
                    data-testid="event-list" onscroll={context.link().callback(|_| ())} onkeydown={key_handler(on_action, true)}>
                    <ol role="none" {style}>{ for (list.first..).zip(list.rows.iter()).map(render_row) }</ol>
                </div>
            </section>
        }
    }

    fn rendered(&mut self, context: &Context<Self>, _first: bool) {
        let props = context.props();
        self.scroll_to_current_row(props);
        self.request_visible_rows(props);
        self.previous_list = Some(props.list.clone());
        // During playback, each frame indexes a chunk.
        if props.list.unindexed > 0 && !props.playing {
            let on_action = props.on_action.clone();
            js::set_timeout(0, move || on_action.emit(Action::EventList(EventListAction::Index)));
        }
    }
}

impl Events {
    /// Keeps the current row in view, unless the user has scrolled away from it during playback.
    fn scroll_to_current_row(&self, Props { list, playing, .. }: &Props) {
        let Some(scroller) = self.scroller.cast::<Element>() else { return };
        let rows_to_px = |rows: usize| i32::try_from(rows * ROW_HEIGHT).unwrap_or(i32::MAX);
        let max_offset = (scroller.client_height() - rows_to_px(1)).max(0);
        let offset_px = |row: usize| rows_to_px(row) - scroller.scroll_top();
        if let Some(previous_list) = &self.previous_list {
            // If the list has shrunk, the browser may have scrolled it up to its new end.
            let last_row = list.total.saturating_sub(1);
            let previous_offset = offset_px(previous_list.current.min(last_row));
            let was_in_view = (-rows_to_px(1)..=max_offset + rows_to_px(1)).contains(&previous_offset);

            let removed_rows = list.removed.saturating_sub(previous_list.removed);
            if removed_rows > 0 {
                scroller.set_scroll_top(scroller.scroll_top() - rows_to_px(removed_rows));
            }
            let is_new_selection = list.selected.is_some() && previous_list.selected.is_none();
            let has_moved = list.current + removed_rows != previous_list.current || is_new_selection;
            if !has_moved || (*playing && !was_in_view) {
                return;
            }
        }
        if !(0..=max_offset).contains(&offset_px(list.current)) {
            scroller.set_scroll_top(rows_to_px(list.current) - max_offset / 2);
        }
    }

    fn request_visible_rows(&self, props: &Props) {
        let Some(scroller) = self.scroller.cast::<Element>() else { return };
        let top_row = usize::try_from(scroller.scroll_top()).unwrap_or(0) / ROW_HEIGHT;
        let first_row = (top_row / OVERSCAN).saturating_sub(1) * OVERSCAN;
        if first_row != props.list.first {
            props.on_action.emit(Action::EventList(EventListAction::Scroll(first_row)));
        }
    }
}

/// Handles the keys that select events, in the list or else in the search field.
fn key_handler(on_action: &Callback<Action>, in_list: bool) -> Callback<KeyboardEvent> {
    let on_action = on_action.clone();
    Callback::from(move |event: KeyboardEvent| {
        let rows = match event.key().as_str() {
            _ if event.is_composing() => return,
            "Enter" if event.shift_key() => -1,
            "ArrowDown" | "Enter" => 1,
            "ArrowUp" => -1,
            "PageDown" => PAGE_ROWS,
            "PageUp" => -PAGE_ROWS,
            "End" if in_list => isize::MAX,
            "Home" if in_list => isize::MIN,
            _ => return,
        };
        event.prevent_default();
        on_action.emit(Action::EventList(EventListAction::Move(rows)));
    })
}

fn search_form((filter, has_messages, on_action): &(String, bool, Callback<Action>)) -> Html {
    let on_input = on_action
        .reform(|event: InputEvent| Action::EventList(EventListAction::Filter(js::field::target_value(&event))));
    let on_toggle = on_action
        .reform(|event: Event| Action::EventList(EventListAction::Messages(js::field::is_target_checked(&event))));
    html! {
        <div class="filter" role="search">
            <input id="event-search" type="text" aria-label={text::FILTER} placeholder={text::SEARCH_PLACEHOLDER} autocomplete="off" maxlength="80"
                value={filter.clone()} oninput={on_input} onkeydown={key_handler(on_action, false)} data-testid="event-filter" />
            <label><input type="checkbox" data-keys="" checked={*has_messages} onchange={on_toggle} data-testid="event-messages" />{ text::MESSAGES }</label>
        </div>
    }
}

fn row_id(event: &ListedEvent) -> String {
    format!("event-{}", event.position)
}

#[derive(PartialEq)]
struct RowState {
    /// The row's order relative to the latest event before the cursor.
    order: Ordering,
    is_selected: bool,
}

fn event_row((event, state, on_action): &(ListedEvent, RowState, Callback<Action>)) -> Html {
    let RowState { order, is_selected } = state;
    let class = classes!(
        "event",
        event.is_headline.then_some("headline"),
        is_selected.then_some("selected"),
        order.is_eq().then_some("latest"),
        order.is_gt().then_some("ahead"),
    );
    html! {
        <li {class} id={row_id(event)} role="option" aria-selected={is_selected.to_string()} onclick={click_handler(on_action, Action::EventList(EventListAction::Go(event.position)))}>
            <time>{ format_time(event.at) }</time><span>{ &event.text }</span>
        </li>
    }
}
