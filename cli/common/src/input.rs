//! Reads the inputs of a simulation: seeds and scenario files.

use std::io::Read as _;
use std::ops::Range;
use std::path::Path;

use quorumscope_cli_system::os::File;
use quorumscope_lab::scenario::{MAX_DOCUMENT_BYTES, Scenario};

use crate::failure::Failure;

/// Parses a seed, which must be below 2^53.
pub fn parse_seed(text: &str) -> Result<u64, &'static str> {
    match text.parse::<u64>() {
        Ok(seed) if seed <= Scenario::MAX_SEED => Ok(seed),
        _ => Err("expected a non-negative integer below 2^53"),
    }
}

/// Parses a non-empty seed range `A..B` (end exclusive, at most 2^53). A count `N` means `0..N`.
pub fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let syntax_error = || format!("--seeds {text}: expected a range such as 0..100 (end exclusive), or a count");
    let (first, end) = text.split_once("..").unwrap_or(("0", text));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(first) || !is_number(end) {
        return Err(syntax_error());
    }
    // Saturate on overflow; the checks below reject the value.
    let [first, end] = [first, end].map(|text| text.parse().unwrap_or(u64::MAX));
    if first >= end {
        return Err(format!("--seeds {text} is empty: the end of the range is exclusive"));
    }
    if end - 1 > Scenario::MAX_SEED {
        return Err(format!("--seeds {text}: seeds must be below 2^53"));
    }
    Ok(first..end)
}

/// Reads a scenario file, rejecting trace files.
pub fn read_text(path: &Path) -> Result<String, Failure> {
    let mut text = String::new();
    let read = File::open(path).and_then(|file| file.take(MAX_DOCUMENT_BYTES as u64 + 1).read_to_string(&mut text));
    read.map_err(|error| Failure::reading(path, &error))?;
    let file = path.display();
    if text.starts_with("{\"quorumscope_trace\"") {
        return Err(Failure::input(format!("{file} is a trace: print it with quorumscope trace show {file}")));
    }
    Ok(text)
}
