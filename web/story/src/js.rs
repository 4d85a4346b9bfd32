//! The boundary to `static/story-browser.js` and `static/story-worker.js`.
//!
//! A story crosses from the worker to the page as JSON, which the module reads and writes anyway.

use quorumscope_story::import::Reader;
use wasm_bindgen::prelude::*;
use web_sys::{Element, Event};
use yew::AppHandle;

use crate::app::{App, Message};
use crate::index::Index;
use crate::model::{Action, Notice};
use crate::words;

#[wasm_bindgen(raw_module = "./story-browser.js")]
extern "C" {
    /// Reads the files of the event's input field. With `add`, they join the files already shown.
    #[wasm_bindgen(js_name = openChosen)]
    pub fn open_chosen(event: &Event, add: bool);
    /// Reads the text of the event's form. Its button says whether the text joins the files already shown.
    #[wasm_bindgen(js_name = openPasted)]
    pub fn open_pasted(event: &Event, name: &str);
    /// Sends the form of the event's field at Ctrl+Enter.
    #[wasm_bindgen(js_name = submitByKey)]
    pub fn submit_by_key(event: &Event);
    /// The position of the chosen option in the event's list.
    #[wasm_bindgen(js_name = chosenOption)]
    pub fn chosen_option(event: &Event) -> usize;
    /// Moves the keyboard's focus to the first element that fits.
    pub fn focus(selector: &str);
    #[wasm_bindgen(js_name = openExample)]
    pub fn open_example();
    /// Removes the story's files from the browser's storage.
    #[wasm_bindgen(js_name = forgetFiles)]
    pub fn forget_files();
    /// Stops reading.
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

/// Reads files into a story, in the worker.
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

    /// The story as JSON.
    pub fn finish(self) -> Result<Vec<u8>, JsError> {
        Ok(serde_json::to_vec(&self.0.finish())?)
    }
}

/// The running page.
#[wasm_bindgen]
pub struct Page(AppHandle<App>);

/// Starts the page in place of an element's content.
#[wasm_bindgen]
pub fn start(root: Element) -> Page {
    Page(yew::Renderer::<App>::with_root(root).render())
}

#[wasm_bindgen]
impl Page {
    fn act(&self, action: Action) {
        self.0.send_message(Message::Act(action));
    }

    fn say(&self, text: String) {
        self.act(Action::Say(Some(Notice::Problems(vec![text]))));
    }

    /// The worker has read `done` of `total` bytes.
    pub fn progress(&self, done: f64, total: f64) {
        self.act(Action::Say(Some(Notice::Reading { done, total })));
    }

    /// Shows a story, and tells whether it holds anything. An update keeps the user's view.
    pub fn show(&self, json: &[u8], live: bool, update: bool) -> Result<bool, JsError> {
        let index = Index::new(serde_json::from_slice(json)?);
        let has_content = !index.is_empty();
        self.act(Action::Show { index, live, update });
        Ok(has_content)
    }

    /// Whether the browser holds a copy of the story's files.
    pub fn kept(&self, is_kept: bool) {
        self.act(Action::Kept(is_kept));
    }

    /// A file is a trace for the laboratory.
    pub fn trace(&self, name: String) {
        self.act(Action::Say(Some(Notice::Trace(name))));
    }

    /// The user gave more files than the page reads.
    pub fn too_many(&self, most: u32) {
        self.say(words::too_many(most));
    }

    /// The browser could not read the files.
    pub fn unreadable(&self, reason: &str) {
        self.say(words::unreadable(reason));
    }

    /// The server did not deliver the story.
    pub fn unreachable(&self, address: &str, reason: &str, live: bool) {
        self.act(Action::Offline(if live { words::OFFLINE.into() } else { words::unreachable(address, reason) }));
    }

    /// The address names a file of another server.
    pub fn foreign(&self) {
        self.say(words::FOREIGN.into());
    }

    /// The laboratory could not hand its files over.
    pub fn not_handed(&self) {
        self.say(words::NOT_HANDED.into());
    }

    /// Carries out a command of the shell, if the page knows it.
    pub fn command(&self, name: &str, value: &str) {
        let message = match name {
            "save-report" => Some(Message::SaveReport),
            "save-story" => Some(Message::SaveStory),
            _ => Action::of_command(name, value).map(Message::Act),
        };
        message.into_iter().for_each(|message| self.0.send_message(message));
    }

    /// The timeline has a new width.
    pub fn resize_strip(&self, width: f64) {
        self.act(Action::ResizeStrip(width));
    }

    /// The timer of the playing cursor has fired.
    pub fn tick(&self) {
        self.act(Action::Tick);
    }

    /// The picture has a new width.
    pub fn resize(&self, width: f64) {
        self.act(Action::Resize(width));
    }
}
