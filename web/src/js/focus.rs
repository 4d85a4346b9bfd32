//! Focus management for keyboard users.
//!
//! A page has dozens of glossary terms and log entries. All terms in a region share one tab stop, and so do the entries
//! of one index. The up and down arrows move within the group ("roving tabindex"). If a key removes the focused
//! element, its replacement gets the focus. A control that a pointer has used loses the focus, so that Space and Enter
//! reach the page's shortcuts instead of pressing it again.

use core::cell::RefCell;
use std::rc::Rc;

use wasm_bindgen::JsCast as _;
use web_sys::{Element, Event, HtmlElement, KeyboardEvent, MouseEvent};

use super::{active_element, blur_if_matching, listen, window};

/// Elements in one region with the same value of this attribute share a tab stop.
const STOP_ATTRIBUTE: &str = "data-stop";

/// The controls that can take over the focus from a removed element.
const FOCUSABLE_CONTROLS: &str = "button:enabled, input, select, summary, [tabindex='0']:not(.word)";

/// The controls that lose the focus after a pointer's click, and those that lose it once a pointer has changed them.
const CLICKED_CONTROLS: &str = "button, [data-keys], main summary";
const CHANGED_CONTROLS: &str = "select, input[type=checkbox]";

/// Tracks the keyboard focus.
#[derive(Clone, Default)]
pub struct Focus(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    /// Whether the last input came from the keyboard.
    is_keyboard_input: bool,
    /// The element that has the keyboard focus, followed by its ancestors.
    focus_path: Vec<Element>,
}

impl Focus {
    /// Tracks the focus for the lifetime of the page.
    #[must_use]
    pub fn watch() -> Self {
        let focus = Self::default();
        let tracker = focus.clone();
        listen(&["mousedown", "keydown", "focusin"], move |event| tracker.on_event(&event));
        let tracker = focus.clone();
        listen(&["click", "change"], move |event| tracker.blur_after_pointer(&event));
        focus
    }

    fn on_event(&self, event: &Event) {
        let Some(target) = event.target().and_then(|target| target.dyn_into::<Element>().ok()) else { return };
        match event.dyn_ref::<KeyboardEvent>() {
            Some(key_event) => self.on_key(event, &key_event.key(), &target),
            None => self.on_focus_or_click(event, target),
        }
    }

    fn on_focus_or_click(&self, event: &Event, target: Element) {
        let mut state = self.0.borrow_mut();
        if event.type_() != "focusin" {
            state.is_keyboard_input = false;
        }
        // The browser itself gives the focus back when a dialog of the shell closes.
        let is_outside_dialog = target.closest("dialog").is_ok_and(|dialog| dialog.is_none());
        let path = core::iter::successors(Some(target), |element| element.parent_element());
        state.focus_path = if state.is_keyboard_input && is_outside_dialog { path.collect() } else { Vec::new() };
    }

    fn on_key(&self, event: &Event, key: &str, target: &Element) {
        self.0.borrow_mut().is_keyboard_input = true;
        match key {
            "Tab" => update_tab_indexes(target),
            "ArrowUp" | "ArrowDown" if target.has_attribute(STOP_ATTRIBUTE) => {
                move_focus(target, key == "ArrowDown");
                event.prevent_default();
                event.stop_propagation();
            }
            _ => {}
        }
    }

    fn blur_after_pointer(&self, event: &Event) {
        let (is_from_pointer, controls) = match event.dyn_ref::<MouseEvent>() {
            // A key or a screen reader clicks without a count.
            Some(click) => (click.detail() > 0, CLICKED_CONTROLS),
            None => (!self.0.borrow().is_keyboard_input, CHANGED_CONTROLS),
        };
        if is_from_pointer {
            blur_if_matching(controls);
        }
    }

    /// Restores the focus if a render removed the focused element.
    pub fn restore(&self) {
        let is_lost = || active_element().is_none_or(|active| active.tag_name() == "BODY");
        if self.0.borrow().focus_path.is_empty() || !is_lost() {
            return;
        }
        let focus_path = core::mem::take(&mut self.0.borrow_mut().focus_path);
        // If the element still exists, it lost the focus on purpose.
        if !focus_path[0].is_connected() {
            let remaining_ancestors = focus_path.iter().filter(|element| element.is_connected());
            let control =
                remaining_ancestors.filter_map(|element| element.query_selector(FOCUSABLE_CONTROLS).ok()?).next();
            focus_element(control);
        }
    }
}

/// Gives the focus to an element.
pub(super) fn focus_element(element: Option<Element>) {
    // An SVG element has the same method.
    if let Some(element) = element.map(Element::unchecked_into::<HtmlElement>) {
        // If the element cannot take the focus, the focus stays where it is.
        let _ = element.focus();
    }
}

/// All elements that share a tab stop.
fn grouped_elements() -> Vec<Element> {
    let nodes = window().and_then(|window| window.document()?.query_selector_all(&format!("[{STOP_ATTRIBUTE}]")).ok());
    let Some(nodes) = nodes else { return Vec::new() };
    (0..nodes.length()).filter_map(|index| nodes.item(index)?.dyn_into().ok()).collect()
}

/// The tab stop of an element. Elements that share a stop give equal values.
fn tab_stop(item: &Element) -> (Option<Element>, Option<String>) {
    (item.closest("main, aside").ok().flatten(), item.get_attribute(STOP_ATTRIBUTE))
}

/// Makes one element of each group reachable by Tab: the focused one, or else the first.
fn update_tab_indexes(active: &Element) {
    let mut seen_stops = vec![tab_stop(active)];
    for item in grouped_elements() {
        let group = tab_stop(&item);
        let is_first = !seen_stops.contains(&group);
        if is_first {
            seen_stops.push(group);
        }
        let index = if is_first || item == *active { "0" } else { "-1" };
        // This fails only for an invalid attribute name.
        let _ = item.set_attribute("tabindex", index);
    }
}

/// Moves the focus to the next or previous element with the same tab stop.
fn move_focus(from: &Element, forward: bool) {
    let group = tab_stop(from);
    let mut group_items: Vec<Element> = grouped_elements().into_iter().filter(|item| tab_stop(item) == group).collect();
    if !forward {
        group_items.reverse();
    }
    focus_element(group_items.into_iter().skip_while(|item| item != from).nth(1));
}
