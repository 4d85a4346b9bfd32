//! Converts between trace files and records.
//!
//! This is a separate wasm module. Few visitors open a file, and the JSON codec would make the first download a seventh
//! larger, so the page fetches the module on first use (`source::file`). Records cross as bytes (postcard), as they do
//! between the page and its worker.

use quorumscope_core::record::Record;
use quorumscope_lab::trace::{self, Header};
use wasm_bindgen::prelude::*;

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

fn main() {}

/// Parses a trace file and returns its scenario and records, encoded with postcard.
///
/// # Errors
/// The file is malformed. The message gives the first error and its line number.
#[wasm_bindgen]
pub fn read(text: &str) -> Result<Vec<u8>, String> {
    let (summary, records) = trace::read(text).map_err(|error| error.to_string())?;
    let scenario = summary.header.scenario.unwrap_or_default();
    postcard::to_allocvec(&(scenario, records)).map_err(|error| error.to_string())
}

/// Formats postcard-encoded records as a trace file. Pass an empty `scenario` if the run has none.
///
/// # Errors
/// `records` cannot be decoded.
#[wasm_bindgen]
pub fn write(protocol: &str, name: &str, scenario: &str, records: &[u8]) -> Result<String, String> {
    let records: Vec<Record> = postcard::from_bytes(records).map_err(|error| error.to_string())?;
    let scenario = if scenario.is_empty() { None } else { Some(scenario.to_owned()) };
    Ok(trace::write(Header { scenario, ..Header::recording(protocol, name) }, &records))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::types::Time;
    use quorumscope_lab::scenario::{Run, Scenario};

    #[test]
    fn trace_round_trips_and_reports_bad_line() {
        let toml = include_str!("../../figure/scenarios/first-election.toml");
        let mut run = Run::new(&Scenario::from_toml(toml).expect("it can be read")).expect("it runs");
        run.run_until(Time(400_000));
        let scenario = run.scenario().to_toml();
        let records = run.take_records();
        let bytes = postcard::to_allocvec(&records).expect("records have bytes");
        let text = write("raft", "A run", &scenario, &bytes).expect("the bytes are records");
        let decoded = read(&text).expect("it was just written");
        assert_eq!(postcard::from_bytes(&decoded), Ok((scenario, records)));

        let corrupted = text.replacen("\"at\"", "\"att\"", 3);
        let error = read(&corrupted).expect_err("a line is wrong");
        assert!(error.starts_with("line 2: "), "{error}");
    }
}
