//! Trace files: saving a run and opening it again.
//!
//! The format is that of `quorumscope run --trace` (`lab::trace`). The page shows a file as it was recorded, and
//! can run its scenario again if it has one. The first use fetches the module that reads and writes the format
//! (`src/bin/quorumscope_traces.rs`).

use js_sys::Uint8Array;
use quorumscope_core::record::Record;
use quorumscope_core::types::Time;
use quorumscope_lab::view::View;
use wasm_bindgen::prelude::*;

use crate::words::notice;

/// The maximum file size that the page opens: a few minutes of records, which fit in a browser tab's memory.
pub const MAX_BYTES: f64 = 64e6;

/// The maximum number of records in a saved file. At about 240 bytes each, the file stays below `MAX_BYTES`.
pub const MAX_RECORDS: u64 = 200_000;

#[wasm_bindgen(raw_module = "./traces.js")]
extern "C" {
    #[wasm_bindgen(catch)]
    async fn read(text: &str) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch)]
    async fn write(protocol: &str, name: &str, scenario: &str, records: &[u8]) -> Result<JsValue, JsValue>;
}

/// A recorded run, loaded from a trace file.
#[derive(Clone, Debug, PartialEq)]
pub struct Trace {
    /// The file's name.
    pub file: String,
    /// The run's scenario as TOML. Empty if the file has none.
    pub scenario: String,
    /// The records, in order.
    pub records: Vec<Record>,
}

impl Trace {
    /// Reads and checks a file.
    ///
    /// # Errors
    /// The first error in the file, with its name and the line, or a failure to fetch the module.
    pub async fn read(file: String, text: &str) -> Result<Self, String> {
        let bytes = read(text).await.map_err(|error| match error.as_string() {
            Some(problem) => format!("{file}, {problem}."),
            None => load_error_notice(&error).into(),
        })?;
        let (scenario, records) =
            postcard::from_bytes(&Uint8Array::from(bytes).to_vec()).map_err(|error| format!("{file}: {error}."))?;
        Ok(Self { file, scenario, records })
    }

    /// Returns the time of the last record.
    #[must_use]
    pub fn end(&self) -> Time {
        self.records.iter().map(|record| record.at).max().unwrap_or_default()
    }
}

/// Formats the records as a trace file.
///
/// # Errors
/// The module cannot be fetched.
pub async fn format_trace(view: &View, scenario: &str, records: &[Record]) -> Result<String, String> {
    let bytes = postcard::to_allocvec(records).map_err(|error| error.to_string())?;
    let text = write(&view.protocol, &view.name, scenario, &bytes).await.map_err(|error| load_error_notice(&error))?;
    text.as_string().ok_or_else(|| notice::TRACE_MODULE_FAILED.into())
}

/// The notice for a module that did not load. `traces.js` throws the server's status if it got one.
fn load_error_notice(error: &JsValue) -> &'static str {
    const SERVICE_UNAVAILABLE: f64 = 503.0;
    if error.as_f64() == Some(SERVICE_UNAVAILABLE) { notice::TRACES_NOT_BUILT } else { notice::TRACE_MODULE_FAILED }
}

/// The file name for a run.
#[must_use]
pub fn name_for_run(view: &View) -> String {
    let sanitize = |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' };
    let name: String = view.name.chars().map(sanitize).collect();
    format!("{}.qs-trace", name.trim_matches('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_derives_from_run_name() {
        assert_eq!(name_for_run(&View { name: "A run!".into(), ..View::default() }), "a-run.qs-trace");
    }
}
