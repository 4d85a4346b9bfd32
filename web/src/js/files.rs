//! Reads dropped or chosen files, and saves files.

use wasm_bindgen::JsCast as _;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{Blob, DragEvent, Event, File, FileList, HtmlAnchorElement, HtmlInputElement, Url};
use yew::Callback;

use super::window;

/// Calls back with the files that are dropped anywhere on the page, for as long as the page lives.
pub fn watch_drops(callback: impl Fn(Vec<File>) + 'static) {
    let Some(window) = window() else { return };
    // Unless both events are cancelled, the browser replaces the page with the dropped file.
    let on_drag_over = Closure::<dyn FnMut(DragEvent)>::new(|event: DragEvent| event.prevent_default()).into_js_value();
    let on_drop = Closure::<dyn FnMut(DragEvent)>::new(move |event: DragEvent| {
        event.prevent_default();
        callback(to_vec(event.data_transfer().and_then(|transfer| transfer.files())));
    });
    // Without these listeners files are opened by the button alone.
    let _ = window.add_event_listener_with_callback("dragover", on_drag_over.unchecked_ref());
    let _ = window.add_event_listener_with_callback("drop", on_drop.into_js_value().unchecked_ref());
}

/// A handler for a file field that passes the chosen files on. It resets the field, so that they can be chosen again.
#[must_use]
pub fn on_chosen(on_files: &Callback<Vec<File>>) -> Callback<Event> {
    on_files.reform(|event: Event| {
        let Some(field) = event.target().and_then(|target| target.dyn_into::<HtmlInputElement>().ok()) else {
            return Vec::new();
        };
        let files = to_vec(field.files());
        field.set_value("");
        files
    })
}

fn to_vec(files: Option<FileList>) -> Vec<File> {
    (0..).map_while(|index| files.as_ref()?.get(index)).collect()
}

/// The text of a file.
///
/// # Errors
/// The file is larger than `max_bytes`, or the browser cannot read it. The message is a clause for the user.
pub async fn read_text(file: &File, max_bytes: f64) -> Result<String, String> {
    if file.size() > max_bytes {
        return Err(format!("it is larger than {:.0} MB", max_bytes / 1e6));
    }
    let text = JsFuture::from(file.text()).await.ok().and_then(|text| text.as_string());
    text.ok_or_else(|| "the browser cannot read it".into())
}

/// Offers `contents` as a download with this name. Returns false if the browser refuses.
pub fn download(name: &str, contents: &Blob) -> bool {
    let download = || {
        let url = Url::create_object_url_with_blob(contents).ok()?;
        let link: HtmlAnchorElement = window()?.document()?.create_element("a").ok()?.dyn_into().ok()?;
        link.set_href(&url);
        link.set_download(name);
        link.click();
        Url::revoke_object_url(&url).ok()
    };
    download().is_some()
}

/// Opens the page that embeds and exports an element with these options, in a new tab.
pub fn open_snippets(options: &[(&str, &str)]) {
    let mut pairs = Vec::new();
    for (name, value) in options {
        pairs.push(format!("{name}={}", String::from(js_sys::encode_uri_component(value))));
    }
    let url = format!("snippets.html#{}", pairs.join("&"));
    if let Some(window) = window() {
        // A browser that blocks the tab tells the user itself.
        let _ = window.open_with_url(&url);
    }
}

#[wasm_bindgen]
extern "C" {
    type Response;
    #[wasm_bindgen(catch, js_name = fetch)]
    async fn request(address: &str) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(method, getter)]
    fn ok(this: &Response) -> bool;
    #[wasm_bindgen(method, catch, js_name = text)]
    async fn body(this: &Response) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(thread_local_v2, js_namespace = ["import", "meta"], js_name = url)]
    static MODULE_URL: String;
}

/// Fetches a text file of this build, by its path relative to this module. Returns `None` if the request fails.
pub async fn fetch_text(path: &str) -> Option<String> {
    let url = MODULE_URL.with(|base| Url::new_with_base(path, base)).ok()?;
    let response: Response = request(&url.href()).await.ok()?.unchecked_into();
    if response.ok() { response.body().await.ok()?.as_string() } else { None }
}
