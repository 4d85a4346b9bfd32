//! Wrappers around the browser APIs.
//!
//! All JavaScript values are converted here; the rest of the crate is plain Rust. If the browser denies access
//! (storage, clipboard), a function returns `None` or false and never panics, and the page works without that feature.

use core::cell::RefCell;
use std::rc::Rc;

use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    Element, Event, HtmlElement, KeyboardEvent, PointerEvent, ScrollIntoViewOptions, ScrollLogicalPosition, Window,
};
use yew::Callback;

pub mod dialog;
pub mod embed;
pub mod field;
pub mod files;
pub mod focus;
pub mod shell;
pub mod tab;

use crate::scene::geometry::Point;
use crate::scene::layout::Size;

fn window() -> Option<Window> {
    web_sys::window()
}

/// Milliseconds since the page was opened.
#[must_use]
pub fn now_ms() -> f64 {
    window().and_then(|window| window.performance()).map_or(0.0, |performance| performance.now())
}

/// Formats microseconds since the Unix epoch as `2027-01-05 17:26:01`, in UTC.
#[must_use]
pub fn format_date(unix_us: u64) -> String {
    // Later dates have another format, or none.
    const MAX_UNIX_MS: u64 = 253_402_300_799_000;
    let date = js_sys::Date::new(&JsValue::from_f64((unix_us / 1_000).min(MAX_UNIX_MS) as f64));
    String::from(date.to_iso_string()).chars().take(19).map(|letter| if letter == 'T' { ' ' } else { letter }).collect()
}

#[wasm_bindgen(raw_module = "../shell/frames.js")]
extern "C" {
    #[wasm_bindgen(js_name = requestLimitedFrame)]
    fn request_limited_frame(callback: JsValue);
}

/// Calls back once, with the frame's time in milliseconds, before a paint. `static/shell/frames.js` limits their rate.
pub fn request_animation_frame(callback: impl FnOnce(f64) + 'static) {
    request_limited_frame(Closure::once_into_js(callback));
}

/// Calls back once, after this many milliseconds.
pub fn set_timeout(duration_ms: i32, callback: impl FnOnce() + 'static) {
    let closure = Closure::once_into_js(callback);
    if let Some(window) = window() {
        // Failure is harmless: a page that is unloading needs no timers.
        let _ = window.set_timeout_with_callback_and_timeout_and_arguments_0(closure.unchecked_ref(), duration_ms);
    }
}

/// Whether a media query matches.
#[must_use]
pub fn matches_media(query: &str) -> bool {
    window().and_then(|window| window.match_media(query).ok().flatten()).is_some_and(|list| list.matches())
}

/// Calls back whenever the result of a media query changes, for the lifetime of the page.
pub fn watch_media(query: &str, callback: impl Fn(bool) + 'static) {
    let Some(list) = window().and_then(|window| window.match_media(query).ok().flatten()) else { return };
    let watched_list = list.clone();
    let closure = Closure::<dyn FnMut()>::new(move || callback(watched_list.matches())).into_js_value();
    // If the listener cannot be added, the initial result stays in effect.
    let _ = list.add_event_listener_with_callback("change", closure.unchecked_ref());
}

/// Calls back whenever the URL fragment changes, for the lifetime of the page.
pub fn watch_fragment(callback: impl Fn() + 'static) {
    let closure = Closure::<dyn FnMut()>::new(callback).into_js_value();
    if let Some(window) = window() {
        // Without the listener, links open only after a reload.
        let _ = window.add_event_listener_with_callback("hashchange", closure.unchecked_ref());
    }
}

/// Reloads the page.
pub fn reload() {
    if let Some(window) = window() {
        // If reloading is forbidden, the page stays as it is.
        let _ = window.location().reload();
    }
}

/// The page's body, which fills the window.
#[must_use]
pub fn body() -> Option<Element> {
    Some(window()?.document()?.body()?.into())
}

/// Whether any element matches `selector`.
#[must_use]
pub fn element_exists(selector: &str) -> bool {
    query_selector(selector).is_some()
}

fn query_selector(selector: &str) -> Option<Element> {
    window()?.document()?.query_selector(selector).ok()?
}

/// The focused element.
fn active_element() -> Option<Element> {
    window()?.document()?.active_element()
}

/// Blurs the focused element if it matches `selector`, so that keys go to the page again.
pub fn blur_if_matching(selector: &str) {
    if let Some(focused) = active_element().filter(|focused| focused.matches(selector) == Ok(true)) {
        // An SVG element has the same method, and a failed blur is harmless.
        let _ = focused.unchecked_into::<HtmlElement>().blur();
    }
}

/// Reads a value from `localStorage`.
#[must_use]
pub fn load_local(name: &str) -> Option<String> {
    window()?.local_storage().ok()??.get_item(name).ok()?
}

/// Writes a value to `localStorage`, if the browser allows it.
pub fn store_local(name: &str, value: &str) {
    if let Some(storage) = window().and_then(|window| window.local_storage().ok().flatten()) {
        // A full or forbidden storage only means that the next visit starts afresh.
        let _ = storage.set_item(name, value);
    }
}

/// Returns the URL fragment, including the `#`.
#[must_use]
pub fn fragment() -> String {
    window().and_then(|window| window.location().hash().ok()).unwrap_or_default()
}

/// Sets the URL fragment. With `push_entry`, pushes a history entry instead of replacing the current one.
pub fn set_fragment(fragment: &str, push_entry: bool) {
    // A redundant update could race with the Back button.
    if !push_entry && fragment == self::fragment() {
        return;
    }
    if let Some(history) = window().and_then(|window| window.history().ok()) {
        // A sandboxed frame may forbid it; the page works without.
        let _ = if push_entry {
            history.push_state_with_url(&JsValue::NULL, "", Some(fragment))
        } else {
            history.replace_state_with_url(&JsValue::NULL, "", Some(fragment))
        };
    }
}

/// Opens the page in a new tab, with this URL fragment.
pub fn open_tab(fragment: &str) {
    if let Some(window) = window() {
        // Without an opener, the tab gets no copy of the session's storage, which has the token of a live cluster.
        let _ = window.open_with_url_and_target_and_features(fragment, "_blank", "noopener");
    }
}

/// Returns the page's full URL.
#[must_use]
pub fn current_url() -> String {
    window().and_then(|window| window.location().href().ok()).unwrap_or_default()
}

/// The absolute URL of `path`, which is relative to the page.
#[must_use]
pub fn resolve_url(path: &str) -> Option<String> {
    Some(web_sys::Url::new_with_base(path, &current_url()).ok()?.href())
}

/// Posts an empty request to `path`, and calls back with the response's text if its status is 403.
pub fn read_rejection(path: &'static str, on_done: impl FnOnce(Option<String>) + 'static) {
    let post = async move || {
        let options = web_sys::RequestInit::new();
        options.set_method("POST");
        let response = JsFuture::from(window()?.fetch_with_str_and_init(path, &options)).await.ok()?;
        let response =
            Some(response.unchecked_into::<web_sys::Response>()).filter(|response| response.status() == 403)?;
        JsFuture::from(response.text().ok()?).await.ok()?.as_string()
    };
    wasm_bindgen_futures::spawn_local(async move { on_done(post().await) });
}

/// The clipboard. There is none over plain HTTP from another machine.
fn clipboard() -> Option<web_sys::Clipboard> {
    let clipboard = js_sys::Reflect::get(&window()?.navigator(), &"clipboard".into()).ok()?;
    if clipboard.is_object() { Some(clipboard.unchecked_into()) } else { None }
}

/// Copies a text to the clipboard, and calls back with whether that succeeded.
pub fn copy_to_clipboard(text: String, on_done: impl FnOnce(bool) + 'static) {
    match clipboard() {
        Some(clipboard) => wasm_bindgen_futures::spawn_local(async move {
            on_done(JsFuture::from(clipboard.write_text(&text)).await.is_ok());
        }),
        None => on_done(false),
    }
}

/// Scrolls just enough to show the first element that matches this selector.
pub fn scroll_into_view(selector: &str) {
    if let Some(element) = query_selector(selector) {
        let options = ScrollIntoViewOptions::new();
        options.set_block(ScrollLogicalPosition::Nearest);
        element.scroll_into_view_with_scroll_into_view_options(&options);
    }
}

/// Focuses the first element that matches `selector`.
pub fn focus(selector: &str) {
    focus::focus_element(query_selector(selector));
}

/// Adds a capture-phase listener for these event types to the document, for the lifetime of the page.
fn listen(event_types: &[&str], callback: impl Fn(Event) + 'static) {
    let Some(document) = window().and_then(|window| window.document()) else { return };
    // Handling one event may fire the next, so the listener must be re-entrant.
    let listener = Closure::<dyn Fn(Event)>::new(callback).into_js_value();
    for event_type in event_types {
        // If the listener fails, glossary terms show as plain text, and each is a tab stop.
        let _ = document.add_event_listener_with_callback_and_bool(event_type, listener.unchecked_ref(), true);
    }
}

/// The closest element around the event's target that matches this selector. Events are handled at the root of the
/// page, so the event's "current target" is the root and not the component's element.
fn closest_to_target(event: &PointerEvent, selector: &str) -> Option<Element> {
    event.target()?.dyn_into::<Element>().ok()?.closest(selector).ok()?
}

/// The pointer's position, in pixels from the upper left corner of the enclosing element that matches `selector`. If
/// the page is zoomed, these are the element's own pixels, as in [`SizeWatch`].
#[must_use]
pub fn pointer_position_in(event: &PointerEvent, selector: &str) -> Option<Point> {
    let element = closest_to_target(event, selector)?;
    let rect = element.get_bounding_client_rect();
    // Some browsers report no client width for an SVG element.
    let scale = match element.client_width() {
        0 => 1.0,
        width => rect.width() / f64::from(width),
    };
    // Browsers report fractions of a pixel, which `client_x` truncates.
    let coordinate = |name: &str, edge: f64| {
        let position = js_sys::Reflect::get(event, &JsValue::from_str(name)).ok()?.as_f64()?;
        Some((position - edge) / scale)
    };
    Some(Point::new(coordinate("clientX", rect.left())?, coordinate("clientY", rect.top())?))
}

/// Captures the pointer in the enclosing element that matches this selector.
pub fn capture_pointer(event: &PointerEvent, selector: &str) {
    if let Some(element) = closest_to_target(event, selector) {
        // Capturing fails harmlessly if the pointer is no longer active.
        let _ = element.set_pointer_capture(event.pointer_id());
    }
}

/// Observes an element's size until dropped.
pub struct SizeWatch {
    observer: web_sys::ResizeObserver,
    _callback: Closure<dyn FnMut()>,
}

impl SizeWatch {
    /// Calls back with the element's size now and after every change.
    #[must_use]
    pub fn new(element: Element, callback: impl Fn(Size) + 'static) -> Option<Self> {
        let watched_element = element.clone();
        let measure = move || {
            let size = Size {
                width: f64::from(watched_element.client_width()),
                height: f64::from(watched_element.client_height()),
            };
            if size.width > 0.0 && size.height > 0.0 {
                callback(size);
            }
        };
        measure();
        let closure = Closure::<dyn FnMut()>::new(measure);
        let observer = web_sys::ResizeObserver::new(closure.as_ref().unchecked_ref()).ok()?;
        observer.observe(&element);
        Some(Self { observer, _callback: closure })
    }
}

impl Drop for SizeWatch {
    fn drop(&mut self) {
        self.observer.disconnect();
    }
}

/// Script times of the last frames, in milliseconds, oldest first.
#[derive(Clone, Default)]
pub struct FrameTimes(Rc<RefCell<RingBuffer>>);

#[derive(Default)]
struct RingBuffer {
    times: Vec<f64>,
    next: usize,
}

/// The capacity of the ring buffer: about 30 seconds of frames.
const MAX_FRAMES: usize = 2_048;

impl FrameTimes {
    /// Runs `frame`, and records its script time together with that of the render that it causes.
    pub fn measure(&self, frame: impl FnOnce()) {
        let started_at = now_ms();
        let times = self.clone();
        frame();
        // Rendering is queued as a separate task. This task runs after it.
        wasm_bindgen_futures::spawn_local(async move { times.push(now_ms() - started_at) });
    }

    fn push(&self, duration_ms: f64) {
        let mut ring = self.0.borrow_mut();
        if ring.times.len() < MAX_FRAMES {
            ring.times.push(duration_ms);
        } else {
            let next = ring.next;
            ring.times[next] = duration_ms;
            ring.next = (next + 1) % MAX_FRAMES;
        }
    }

    /// Publishes `__quorumscope_frames()` on the window. It returns the times and clears them.
    pub fn publish(&self) {
        let ring = Rc::clone(&self.0);
        let hook = Closure::<dyn FnMut() -> js_sys::Array>::new(move || {
            let ring = core::mem::take(&mut *ring.borrow_mut());
            ring.times.into_iter().map(JsValue::from_f64).collect()
        });
        if let Some(window) = window() {
            // The hook lives as long as the page.
            let _ = js_sys::Reflect::set(&window, &"__quorumscope_frames".into(), &hook.into_js_value());
        }
    }
}

/// A user's interaction with a glossary term, or with anything else.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TermEvent {
    /// The term's index in the glossary; `None` if the target is not a term.
    pub term_index: Option<usize>,
    /// Whether this is a hover, which shows the tooltip only after a delay.
    pub is_hover: bool,
    /// The tooltip's horizontal anchor, in pixels from the window's left edge.
    pub x: f64,
    /// The tooltip's vertical anchor, in pixels from the window's top, or from its bottom if `is_above`.
    pub y: f64,
    /// Whether the tooltip appears above the anchor.
    pub is_above: bool,
}

/// Calls back when a glossary term is hovered, focused or tapped, and when that ends. Passes `None` while the pointer
/// is over the tooltip. Escape only closes the tooltip. The listener lasts for the lifetime of the page.
pub fn watch_terms(callback: Callback<Option<TermEvent>>) {
    const TOOLTIP: &str = ".tip";

    listen(&["pointerover", "focusin", "click", "keydown"], move |event| {
        let Some(target) = event.target().and_then(|target| target.dyn_into::<Element>().ok()) else { return };
        let pointer = event.dyn_ref::<PointerEvent>();
        let event_type = event.type_();
        let is_mouse = pointer.is_some_and(|pointer| pointer.pointer_type() == "mouse");
        let is_in_tooltip = target.closest(TOOLTIP).is_ok_and(|tip| tip.is_some());
        let mut term = target.closest("[data-word]").ok().flatten();
        let is_drawn = term.as_ref().is_some_and(|term| term.has_attribute("data-drawn"));

        match event_type.as_str() {
            "keydown" => {
                let key = event.dyn_ref::<KeyboardEvent>().map(KeyboardEvent::key).unwrap_or_default();
                match key.as_str() {
                    "Escape" if element_exists(TOOLTIP) => term = None,
                    "Enter" | " " if term.is_some() && !is_drawn => {}
                    _ => return,
                }
                event.prevent_default();
                event.stop_propagation();
            }
            "focusin" if !target.matches(":focus-visible").unwrap_or(false) => return,
            // A focused node shows the tooltip for the number drawn on it.
            "focusin" => {
                if term.is_none()
                    && let Ok(Some(node)) = target.closest("[data-node]")
                {
                    term = node.query_selector("[data-drawn]").ok().flatten();
                }
            }
            // A click on a node's number selects the node. On a phone there is no space for a tooltip as well.
            "click" if is_drawn && (is_mouse || matches_media("(max-width: 900px)")) => term = None,
            "pointerover" if !is_mouse => return,
            _ => {}
        }
        if is_in_tooltip && event_type != "keydown" {
            return callback.emit(None);
        }

        callback.emit(Some(term_event(term, event_type == "pointerover")));
    });
}

/// Places the tooltip at `term`, the element of a glossary term.
fn term_event(term: Option<Element>, is_hover: bool) -> TermEvent {
    /// Below this share of the window's height, the tooltip opens above its term.
    const MAX_ANCHOR_DEPTH: f64 = 0.7;

    let Some(term) = term else { return TermEvent { term_index: None, is_hover, x: 0.0, y: 0.0, is_above: false } };
    let rect = term.get_bounding_client_rect();
    let window_height = window().and_then(|window| window.inner_height().ok()?.as_f64()).unwrap_or_default();
    let is_above = rect.bottom() > window_height * MAX_ANCHOR_DEPTH;
    TermEvent {
        term_index: term.get_attribute("data-word").and_then(|index| index.parse().ok()),
        is_hover,
        x: rect.left(),
        y: if is_above { window_height - rect.top() } else { rect.bottom() },
        is_above,
    }
}
