//! The interface to `static/analysis/browser.js` and `static/analysis/worker.js`.
//!
//! The worker sends an `Analysis` to the page as JSON, because the module already includes that codec.

use quorumscope_analysis::import::Reader;
use wasm_bindgen::prelude::*;
use web_sys::{Element, Event};
use yew::AppHandle;

use crate::app::{App, Message};
use crate::index::Index;
use crate::model::{Action, Notice};
use crate::words;

#[wasm_bindgen(raw_module = "./browser.js")]
extern "C" {
    /// Reads the files of the event's input field. With `add`, they join the files already shown.
    #[wasm_bindgen(js_name = openChosen)]
    pub fn open_chosen(event: &Event, add: bool);
    /// Reads the text of the event's form. Its button says whether the text joins the files already shown.
    #[wasm_bindgen(js_name = openPasted)]
    pub fn open_pasted(event: &Event, name: &str);
    /// Submits the enclosing form on Ctrl+Enter.
    #[wasm_bindgen(js_name = submitByKey)]
    pub fn submit_by_key(event: &Event);
    /// Returns the selected index of the event's `<select>`.
    #[wasm_bindgen(js_name = chosenOption)]
    pub fn chosen_option(event: &Event) -> usize;
    /// Focuses the first element that matches `selector`.
    pub fn focus(selector: &str);
    #[wasm_bindgen(js_name = openExample)]
    pub fn open_example();
    /// Removes the input files from the browser's storage.
    #[wasm_bindgen(js_name = forgetFiles)]
    pub fn forget_files();
    /// Cancels the file import in progress.
    pub fn cancel();
    #[wasm_bindgen(js_name = tickEvery)]
    pub fn tick_every(period_ms: u32);
    pub fn measure(element: &Element);
    #[wasm_bindgen(js_name = measureStrip)]
    pub fn measure_strip(element: &Element);
    pub fn reveal();
    pub fn save(name: &str, text: &str);
    #[wasm_bindgen(js_name = openTab)]
    pub fn open_tab(address: &str);
}

/// Reads files into an analysis, in the worker.
#[wasm_bindgen]
#[derive(Default)]
pub struct Reading(Reader);

#[wasm_bindgen]
impl Reading {
    /// A reader without files.
    #[wasm_bindgen(constructor)]
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts the next file.
    pub fn begin_file(&mut self, name: &str) {
        self.0.begin_file(name);
    }

    /// Reads the next chunk of that file.
    pub fn push(&mut self, bytes: &[u8]) {
        self.0.push(bytes);
    }

    /// Finishes the import and returns the `Analysis` as JSON.
    pub fn finish(self) -> Result<Vec<u8>, JsError> {
        Ok(serde_json::to_vec(&self.0.finish())?)
    }
}

/// The running page.
#[wasm_bindgen]
pub struct Page(AppHandle<App>);

/// Mounts the page in `root`, replacing its content.
#[wasm_bindgen]
pub fn start(root: Element) -> Page {
    Page(yew::Renderer::<App>::with_root(root).render())
}

#[wasm_bindgen]
impl Page {
    fn dispatch(&self, action: Action) {
        self.0.send_message(Message::Apply(action));
    }

    fn report_problem(&self, text: String) {
        self.dispatch(Action::SetNotice(Some(Notice::Problems(vec![text]))));
    }

    /// Reports that the worker has read `done` of `total` bytes.
    pub fn progress(&self, done: f64, total: f64) {
        self.dispatch(Action::SetNotice(Some(Notice::Reading { done, total })));
    }

    /// Shows an `Analysis` given as JSON and returns whether it has any content. With `update`, the user's view is
    /// preserved.
    pub fn show(&self, json: &[u8], live: bool, update: bool) -> Result<bool, JsError> {
        let index = Index::new(serde_json::from_slice(json)?);
        let has_content = !index.is_empty();
        self.dispatch(Action::Show { index, live, update });
        Ok(has_content)
    }

    /// Reports whether the browser has stored a copy of the input files.
    pub fn kept(&self, is_kept: bool) {
        self.dispatch(Action::SetStored(is_kept));
    }

    /// Reports that the file `name` is a Quorumscope trace, which belongs in the laboratory.
    pub fn trace(&self, name: String) {
        self.dispatch(Action::SetNotice(Some(Notice::Trace(name))));
    }

    /// Reports that the user supplied more than `max_files` files.
    pub fn too_many(&self, max_files: u32) {
        self.report_problem(words::too_many_files(max_files));
    }

    /// Reports that the browser could not read the files.
    pub fn unreadable(&self, reason: &str) {
        self.report_problem(words::read_error(reason));
    }

    /// Reports that the analysis could not be fetched from the server.
    pub fn unreachable(&self, address: &str, reason: &str, live: bool) {
        let text = if live { words::OFFLINE.into() } else { words::fetch_error(address, reason) };
        self.dispatch(Action::Offline(text));
    }

    /// Reports that the URL refers to a file on another origin.
    pub fn foreign(&self) {
        self.report_problem(words::FOREIGN_ORIGIN.into());
    }

    /// Reports that the laboratory could not pass its files to this page.
    pub fn not_handed(&self) {
        self.report_problem(words::TRANSFER_FAILED.into());
    }

    /// Executes a shell command. Unknown commands are ignored.
    pub fn command(&self, name: &str, value: &str) {
        let message = match name {
            "save-report" => Some(Message::SaveReport),
            "save-analysis" => Some(Message::SaveAnalysis),
            _ => Action::from_command(name, value).map(Message::Apply),
        };
        if let Some(message) = message {
            self.0.send_message(message);
        }
    }

    /// Sets the timeline's width in pixels.
    pub fn resize_strip(&self, width: f64) {
        self.dispatch(Action::ResizeStrip(width));
    }

    /// Advances playback by one tick.
    pub fn tick(&self) {
        self.dispatch(Action::Tick);
    }

    /// Sets the picture's width in pixels.
    pub fn resize(&self, width: f64) {
        self.dispatch(Action::Resize(width));
    }
}
