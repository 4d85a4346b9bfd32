//! How does a run leave the page as a file, and come back?
//!
//! As a trace, in the format of `quorumscope run --trace` (`lab::trace::file`).
//! What a file holds is shown as it was recorded; its scenario, where it names
//! one, can be run again. The module that reads and writes the format is
//! fetched by the first file (`src/bin/quorumscope_traces.rs`).

use js_sys::Uint8Array;
use quorumscope_core::record::Record;
use quorumscope_core::types::Time;
use quorumscope_lab::view::View;
use wasm_bindgen::prelude::*;

use crate::words::notice;

/// The largest file that is opened: the records of some minutes, and what a browser's tab has room for.
pub const MOST_BYTES: f64 = 64e6;

/// So many records make a file that is not larger: each takes some 240 bytes.
pub const MOST_RECORDS: u64 = 200_000;

#[wasm_bindgen(raw_module = "./traces.js")]
extern "C" {
    #[wasm_bindgen(catch)]
    async fn read(text: &str) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch)]
    async fn write(protocol: &str, name: &str, scenario: &str, records: &[u8]) -> Result<JsValue, JsValue>;
}

/// A run that was recorded.
#[derive(Clone, Debug, PartialEq)]
pub struct Trace {
    /// What the file is called.
    pub file: String,
    /// The scenario that it came from; empty where it names none.
    pub scenario: String,
    /// All that happened, in order.
    pub records: Vec<Record>,
}

impl Trace {
    /// Reads and checks a file.
    ///
    /// # Errors
    /// The first thing that is wrong, with the file's name and the line, or that the module cannot be fetched.
    pub async fn read(file: String, text: &str) -> Result<Self, String> {
        let bytes = read(text).await.map_err(|error| match error.as_string() {
            Some(problem) => format!("{file}, {problem}."),
            None => not_loaded(&error).into(),
        })?;
        let (scenario, records) =
            postcard::from_bytes(&Uint8Array::from(bytes).to_vec()).map_err(|error| format!("{file}: {error}."))?;
        Ok(Self { file, scenario, records })
    }

    /// When the last record was made.
    #[must_use]
    pub fn end(&self) -> Time {
        self.records.iter().map(|record| record.at).max().unwrap_or_default()
    }
}

/// The text of a file with these records.
///
/// # Errors
/// The module cannot be fetched.
pub async fn text(run: &View, scenario: &str, records: &[Record]) -> Result<String, String> {
    let bytes = postcard::to_allocvec(records).map_err(|error| error.to_string())?;
    let text = write(&run.protocol, &run.name, scenario, &bytes).await.map_err(|error| not_loaded(&error))?;
    text.as_string().ok_or_else(|| notice::NO_TRACES.into())
}

/// The notice for a module that did not load. `traces.js` throws the server's status if it got one.
fn not_loaded(error: &JsValue) -> &'static str {
    if error.as_f64() == Some(503.0) { notice::TRACES_NOT_BUILT } else { notice::NO_TRACES }
}

/// What the file of a run is called.
#[must_use]
pub fn name(run: &View) -> String {
    let letters = |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' };
    let name: String = run.name.chars().map(letters).collect();
    format!("{}.qs-trace", name.trim_matches('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_called_after_its_run() {
        assert_eq!(name(&View { name: "A run!".into(), ..View::default() }), "a-run.qs-trace");
    }
}
