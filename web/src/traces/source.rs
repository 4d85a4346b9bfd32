//! Trace files: saving a run and opening it again.
//!
//! The format is that of `quorumscope run --trace` (`lab::trace`). The page shows a file as it was recorded, and
//! can run its scenario again if it has one. The first use fetches the module that reads and writes the format
//! (`src/bin/quorumscope_traces.rs`).

use core::cell::Cell;
use std::rc::Rc;

use quorumscope_core::record::Record;
use quorumscope_view::View;
use quorumscope_view::timeline::EncodedRecords;
use wasm_bindgen::prelude::*;
use web_sys::{Blob, File};

use crate::notice;

/// The maximum size of a trace that the page opens. It exceeds that of a full timeline, at 500 bytes for each record.
const MAX_BYTES: f64 = 4e9;

#[wasm_bindgen(raw_module = "./traces.js")]
extern "C" {
    #[wasm_bindgen(catch)]
    async fn read(file: &File, on_records: &Closure<dyn FnMut(Vec<u8>)>) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch, js_name = readSymptoms)]
    async fn read_symptom_files(files: Vec<File>, on_records: &Closure<dyn FnMut(Vec<u8>)>)
    -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch)]
    async fn write(
        protocol: &str,
        name: &str,
        scenario: &str,
        next_piece: &Closure<dyn FnMut() -> Option<Vec<u8>>>,
    ) -> Result<JsValue, JsValue>;
}

/// Reads and checks a file piece by piece, and passes its records to `on_records`. Returns the run's scenario as TOML,
/// which is empty if the file has none.
///
/// # Errors
/// The first error in the file, with its name and the line, or a failure to fetch the module.
pub async fn read_trace(file: &File, mut on_records: impl FnMut(Vec<Record>) + 'static) -> Result<String, String> {
    if file.size() > MAX_BYTES {
        return Err(notice::text::unreadable_file(&file.name(), notice::text::TRACE_TOO_LARGE));
    }
    let decoding_error = Rc::new(Cell::new(None));
    let on_bytes = {
        let decoding_error = Rc::clone(&decoding_error);
        Closure::new(move |bytes: Vec<u8>| match postcard::from_bytes(&bytes) {
            Ok(records) => on_records(records),
            Err(error) => decoding_error.set(Some(error)),
        })
    };
    let scenario = read(file, &on_bytes).await.map_err(|error| match error.as_string() {
        Some(problem) => format!("{}, {problem}.", file.name()),
        None => load_error_notice(&error).into(),
    })?;
    match decoding_error.take() {
        Some(error) => Err(format!("{}: {error}.", file.name())),
        None => Ok(scenario.as_string().unwrap_or_default()),
    }
}

/// Passes the run that several nodes' symptoms describe to `on_records`. Returns what the files lack, which may be empty.
///
/// # Errors
/// The first unusable file, or a failure to fetch the module.
pub async fn read_symptoms(
    files: Vec<File>,
    mut on_records: impl FnMut(Vec<Record>) + 'static,
) -> Result<String, String> {
    let on_bytes = Closure::new(move |bytes: Vec<u8>| on_records(postcard::from_bytes(&bytes).unwrap_or_default()));
    match read_symptom_files(files, &on_bytes).await {
        Ok(caveats) => Ok(caveats.as_string().unwrap_or_default()),
        Err(error) => Err(error.as_string().unwrap_or_else(|| load_error_notice(&error).into())),
    }
}

/// Formats the records as a trace file, piece by piece.
///
/// # Errors
/// The module cannot be fetched.
pub async fn format_trace(
    view: &View,
    scenario: &str,
    mut pieces: impl Iterator<Item = EncodedRecords> + 'static,
) -> Result<Blob, String> {
    let next_piece = Closure::new(move || postcard::to_allocvec(&pieces.next()?).ok());
    let file =
        write(&view.protocol, &view.name, scenario, &next_piece).await.map_err(|error| load_error_notice(&error))?;
    Ok(file.unchecked_into())
}

/// The notice for a module that did not load. `traces.js` throws the server's status if it got one.
fn load_error_notice(error: &JsValue) -> &'static str {
    const SERVICE_UNAVAILABLE: f64 = 503.0;
    if error.as_f64() == Some(SERVICE_UNAVAILABLE) {
        notice::text::TRACES_NOT_BUILT
    } else {
        notice::text::TRACE_MODULE_FAILED
    }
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
