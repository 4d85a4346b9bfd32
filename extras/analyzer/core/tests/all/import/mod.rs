//! Tests every import format through the public API. `extras/analyzer/samples/README.md` lists each sample's expected result.

mod ccf;
mod histories;
mod input;
mod journal;
mod models;
mod shiviz;
mod traces;
mod what_if;

use quorumscope_analysis::import::{ConvertError, Converted, Reader, Target, convert};
use quorumscope_analysis::{Analysis, Check, LaneId, LineId};

const ETCD_TRACE: &str = "etcd-raft-state-trace.ndjson";
const JEPSEN: &str = "jepsen-etcd-register.edn";

fn load_sample(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../samples/{name}", env!("CARGO_MANIFEST_DIR"))).expect("the sample exists")
}

fn reader_with_files<T: AsRef<[u8]>>(files: &[T]) -> Reader {
    let mut reader = Reader::default();
    for (number, file) in (1..).zip(files) {
        reader.begin_file(&format!("file{number}"));
        reader.push(file.as_ref());
    }
    reader
}

fn import_text(text: &str) -> Analysis {
    reader_with_files(&[text]).finish()
}

fn convert_text(text: &str, target: Target) -> Result<Converted, ConvertError> {
    convert(reader_with_files(&[text]), target)
}

fn check_named<'a>(analysis: &'a Analysis, name: &str) -> &'a Check {
    analysis
        .checks
        .iter()
        .find(|check| check.name == name)
        .unwrap_or_else(|| panic!("no {name} in {:?}", analysis.checks))
}

/// The names of the checks that do not hold.
fn failing_checks(analysis: &Analysis) -> Vec<&str> {
    analysis.checks.iter().filter(|check| check.holds != Some(true)).map(|check| check.name.as_str()).collect()
}

fn line_numbers(analysis: &Analysis, lines: &[LineId]) -> Vec<u64> {
    lines.iter().map(|line| analysis.lines[line.0 as usize].number).collect()
}

fn lane_name(analysis: &Analysis, lane: LaneId) -> &str {
    &analysis.lanes[lane.0 as usize].name
}

fn lane_names(analysis: &Analysis) -> Vec<&str> {
    analysis.lanes.iter().map(|lane| lane.name.as_str()).collect()
}

fn terms_and_leaders(analysis: &Analysis) -> Vec<(u64, &str)> {
    analysis
        .leaders
        .iter()
        .map(|leadership| (leadership.term.expect("the leader has a term"), lane_name(analysis, leadership.leader)))
        .collect()
}

/// The sender and the receiver of each arrow.
fn arrow_endpoints(analysis: &Analysis) -> Vec<(&str, &str)> {
    analysis.arrows.iter().map(|arrow| (lane_name(analysis, arrow.from), lane_name(analysis, arrow.to))).collect()
}

/// Returns the last value of `variable`. An empty `lane` selects the global variables.
fn last_value<'a>(analysis: &'a Analysis, lane: &str, variable: &str) -> &'a str {
    let mut values = analysis.values.iter().filter(|value| value.lane.map_or("", |id| lane_name(analysis, id)) == lane);
    &values.rfind(|value| value.name == variable).expect("the read has a value").value
}
