//! Converts between trace files and records.
//!
//! This is a separate wasm module. Few visitors open a file, and the JSON codec would make the first download a seventh
//! larger, so the page fetches the module on first use (`traces::source`). Records cross as bytes (postcard), as they
//! do between the page and its worker.

use quorumscope_core::record::Record;
use quorumscope_lab::trace::symptoms::ClusterSymptoms;
use quorumscope_lab::trace::{self, Header};
use quorumscope_view::incidents::records::to_records;
use quorumscope_view::timeline::EncodedRecords;
use wasm_bindgen::prelude::*;

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

fn main() {}

/// Parses and checks a trace file piece by piece.
#[wasm_bindgen]
#[derive(Default)]
pub struct TraceReader {
    reader: trace::Reader,
    /// The text after the last line feed.
    partial_line: String,
}

#[wasm_bindgen]
impl TraceReader {
    /// A reader at the start of a file.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the next piece of the file. Returns the records that it completes, encoded with postcard.
    ///
    /// # Errors
    /// The file is malformed. The message gives the first error and its line number.
    pub fn read(&mut self, text: &str, is_last: bool) -> Result<Vec<u8>, String> {
        let mut records = Vec::new();
        for piece in text.split_inclusive('\n') {
            self.partial_line.push_str(piece);
            // The reader rejects a line that is too long, so it need not be complete.
            if piece.ends_with('\n') || self.partial_line.len() > trace::MAX_LINE_BYTES + 1 {
                records.extend(self.read_line()?);
            }
        }
        if is_last && !self.partial_line.is_empty() {
            records.extend(self.read_line()?);
        }
        postcard::to_allocvec(&records).map_err(|error| error.to_string())
    }

    /// Checks that the file is complete. Returns its scenario, which is empty if it has none.
    ///
    /// # Errors
    /// As for [`Self::read`].
    pub fn finish(&mut self) -> Result<String, String> {
        let summary = core::mem::take(&mut self.reader).finish().map_err(|error| error.to_string())?;
        Ok(summary.header.scenario.unwrap_or_default())
    }

    fn read_line(&mut self) -> Result<Option<Record>, String> {
        let record = self.reader.read_line(&self.partial_line).map_err(|error| error.to_string());
        self.partial_line.clear();
        record
    }
}

/// Combines the files in which nodes keep their symptoms.
#[wasm_bindgen]
#[derive(Default)]
pub struct SymptomReader {
    cluster: ClusterSymptoms,
}

#[wasm_bindgen]
impl SymptomReader {
    /// A reader without files.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds one node's file.
    ///
    /// # Errors
    /// The file is unusable. The message names it.
    pub fn read(&mut self, name: &str, bytes: &[u8]) -> Result<(), String> {
        self.cluster.add_file(bytes).map_err(|error| format!("{name}: {error}."))
    }

    /// The run that the files describe, encoded with postcard.
    ///
    /// # Errors
    /// The records cannot be encoded.
    pub fn records(&self) -> Result<Vec<u8>, String> {
        postcard::to_allocvec(&to_records(&self.cluster)).map_err(|error| error.to_string())
    }

    /// What the files lack, as sentences.
    #[must_use]
    pub fn caveats(&self) -> String {
        self.cluster.caveats().join(" ")
    }
}

/// Formats a trace file piece by piece.
#[wasm_bindgen]
#[derive(Default)]
pub struct TraceWriter {
    encoder: trace::Encoder,
}

#[wasm_bindgen]
impl TraceWriter {
    /// A writer without records.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the lines of the next records. `piece` is an [`EncodedRecords`], encoded with postcard.
    ///
    /// # Errors
    /// `piece` cannot be decoded.
    pub fn write(&mut self, piece: &[u8]) -> Result<String, String> {
        let records: EncodedRecords = postcard::from_bytes(piece).map_err(|error| error.to_string())?;
        Ok(records.iter().map(|record| self.encoder.encode_line(&record)).collect())
    }

    /// Returns the line that precedes all others. Pass an empty `scenario` if the run has none.
    pub fn header(&mut self, protocol: &str, name: &str, scenario: &str) -> String {
        let scenario = if scenario.is_empty() { None } else { Some(scenario.to_owned()) };
        core::mem::take(&mut self.encoder).finish(Header { scenario, ..Header::recording(protocol, name) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::types::Time;
    use quorumscope_lab::scenario::{Run, Scenario};

    fn read(text: &str, piece_chars: usize) -> Result<(String, Vec<Record>), String> {
        let mut reader = TraceReader::new();
        let mut records = Vec::new();
        let characters: Vec<char> = text.chars().collect();
        let pieces = characters.chunks(piece_chars).map(|piece| (String::from_iter(piece), false));
        for (piece, is_last) in pieces.chain([(String::new(), true)]) {
            records.extend(postcard::from_bytes::<Vec<Record>>(&reader.read(&piece, is_last)?).unwrap());
        }
        Ok((reader.finish()?, records))
    }

    #[test]
    fn trace_round_trips_and_reports_bad_line() {
        let toml = include_str!("../../figure/scenarios/first-election.toml");
        let mut run = Run::new(&Scenario::from_toml(toml).expect("it can be read")).expect("it runs");
        run.run_until(Time(400_000));
        let scenario = run.scenario().to_toml();
        let records = run.take_records();
        let mut writer = TraceWriter::new();
        let mut text = String::new();
        for piece in records.chunks(100) {
            text += &writer.write(&postcard::to_allocvec(&EncodedRecords::new(piece)).unwrap()).unwrap();
        }
        text.insert_str(0, &writer.header("raft", "A run", &scenario));
        for piece_chars in [7, 1_000, usize::MAX] {
            for text in [text.clone(), text.trim_end().into()] {
                assert_eq!(read(&text, piece_chars), Ok((scenario.clone(), records.clone())));
            }
        }

        let corrupted = text.replacen("\"at\"", "\"att\"", 3);
        let error = read(&corrupted, 100).expect_err("a line is wrong");
        assert!(error.starts_with("line 2: "), "{error}");
    }
}
