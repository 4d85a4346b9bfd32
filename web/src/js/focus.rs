//! Focus management for keyboard users.
//!
//! A page has dozens of glossary terms and log entries. All terms in a region share one tab stop, and so do the entries
//! of one index. The up and down arrows move within the group ("roving tabindex"). If a key removes the focused
//! element, its replacement gets the focus.

use core::cell::RefCell;
use std::rc::Rc;

use wasm_bindgen::JsCast as _;
use web_sys::{Element, Event, HtmlElement, KeyboardEvent};

use super::{active, leave_field, listen, window};

/// Elements in one region with the same value of this attribute share a tab stop.
const STOP: &str = "data-stop";

/// The controls that can take over the focus from a removed element.
const CONTROLS: &str = "button:enabled, input, select, summary, [tabindex='0']:not(.word)";

/// Tracks the keyboard focus.
#[derive(Clone, Default)]
pub struct Focus(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    /// Whether the last input came from the keyboard.
    by_key: bool,
    /// The element that has the keyboard focus, followed by its ancestors.
    around: Vec<Element>,
}

impl Focus {
    /// Tracks the focus for the lifetime of the page.
    #[must_use]
    pub fn watch() -> Self {
        let focus = Self::default();
        let followed = focus.clone();
        listen(&["mousedown", "keydown", "focusin"], move |event| followed.follow(&event));
        focus
    }

    fn follow(&self, event: &Event) {
        let Some(target) = event.target().and_then(|target| target.dyn_into::<Element>().ok()) else { return };
        let Some(key) = event.dyn_ref::<KeyboardEvent>().map(KeyboardEvent::key) else {
            let mut state = self.0.borrow_mut();
            state.by_key &= event.type_() == "focusin";
            // The browser itself gives the focus back when a dialog of the shell closes.
            let is_ours = target.closest("dialog").is_ok_and(|dialog| dialog.is_none());
            let around = core::iter::successors(Some(target), |element| element.parent_element());
            state.around = if state.by_key && is_ours { around.collect() } else { Vec::new() };
            return;
        };
        self.0.borrow_mut().by_key = true;
        match key.as_str() {
            "Tab" => leave_one_stop(&target),
            "ArrowUp" | "ArrowDown" if target.has_attribute(STOP) => {
                move_focus(&target, key == "ArrowDown");
                event.prevent_default();
                event.stop_propagation();
            }
            _ => {}
        }
    }

    /// Blurs a `<select>` after a pointer selection, so that shortcuts reach the page again. A keyboard selection keeps
    /// the focus.
    pub fn leave_list(&self) {
        if !self.0.borrow().by_key {
            leave_field(&["SELECT"]);
        }
    }

    /// Restores the focus if a render removed the focused element.
    pub fn restore(&self) {
        let is_lost = || active().is_none_or(|active| active.tag_name() == "BODY");
        if self.0.borrow().around.is_empty() || !is_lost() {
            return;
        }
        let around = core::mem::take(&mut self.0.borrow_mut().around);
        // If the element still exists, it lost the focus on purpose.
        if !around[0].is_connected() {
            let there = around.iter().filter(|around| around.is_connected());
            let next = there.filter_map(|around| around.query_selector(CONTROLS).ok()?).next();
            give(next);
        }
    }
}

/// Gives the focus to an element.
pub(super) fn give(element: Option<Element>) {
    // An SVG element has the same method.
    if let Some(element) = element.map(Element::unchecked_into::<HtmlElement>) {
        // If the element cannot take the focus, the focus stays where it is.
        let _ = element.focus();
    }
}

/// All elements that share a tab stop.
fn items() -> Vec<Element> {
    let found = window().and_then(|window| window.document()?.query_selector_all(&format!("[{STOP}]")).ok());
    let Some(found) = found else { return Vec::new() };
    (0..found.length()).filter_map(|place| found.item(place)?.dyn_into().ok()).collect()
}

/// The tab stop of an element. Elements that share a stop give equal values.
fn stop(item: &Element) -> (Option<Element>, Option<String>) {
    (item.closest("main, aside").ok().flatten(), item.get_attribute(STOP))
}

/// Makes one element of each group reachable by Tab: the focused one, or else the first.
fn leave_one_stop(active: &Element) {
    let mut left = vec![stop(active)];
    for item in items() {
        let of = stop(&item);
        let is_first = !left.contains(&of);
        if is_first {
            left.push(of);
        }
        let index = if is_first || item == *active { "0" } else { "-1" };
        // This fails only for an invalid attribute name.
        let _ = item.set_attribute("tabindex", index);
    }
}

/// Moves the focus to the next or previous element with the same tab stop.
fn move_focus(from: &Element, forward: bool) {
    let of = stop(from);
    let mut beside: Vec<Element> = items().into_iter().filter(|item| stop(item) == of).collect();
    if !forward {
        beside.reverse();
    }
    give(beside.into_iter().skip_while(|item| item != from).nth(1));
}
