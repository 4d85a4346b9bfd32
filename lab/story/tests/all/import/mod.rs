//! Tests every import format through the public API. `tests/samples/README.md` lists each sample's expected result.

mod ccf;
mod door;
mod histories;
mod journal;
mod models;
mod shiviz;
mod traces;
mod what_if;

use quorumscope_story::import::{ConvertError, Converted, Reader, Target, convert};
use quorumscope_story::{Check, LaneId, LineId, Story};

const ETCD_TRACE: &str = "etcd-raft-state-trace.ndjson";
const JEPSEN: &str = "jepsen-etcd-register.edn";

fn sample(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../../tests/samples/{name}", env!("CARGO_MANIFEST_DIR")))
        .expect("the sample exists")
}

fn reader<T: AsRef<[u8]>>(files: &[T]) -> Reader {
    let mut reader = Reader::default();
    for (number, file) in (1..).zip(files) {
        reader.begin_file(&format!("file{number}"));
        reader.push(file.as_ref());
    }
    reader
}

fn open(text: &str) -> Story {
    reader(&[text]).finish()
}

fn converted(text: &str, target: Target) -> Result<Converted, ConvertError> {
    convert(reader(&[text]), target)
}

fn check<'a>(story: &'a Story, name: &str) -> &'a Check {
    story.checks.iter().find(|check| check.name == name).unwrap_or_else(|| panic!("no {name} in {:?}", story.checks))
}

/// The names of the checks that do not hold.
fn alarms(story: &Story) -> Vec<&str> {
    story.checks.iter().filter(|check| check.holds != Some(true)).map(|check| check.name.as_str()).collect()
}

fn numbers(story: &Story, lines: &[LineId]) -> Vec<u64> {
    lines.iter().map(|line| story.lines[line.0 as usize].number).collect()
}

fn name(story: &Story, lane: LaneId) -> &str {
    &story.lanes[lane.0 as usize].name
}

fn lanes(story: &Story) -> Vec<&str> {
    story.lanes.iter().map(|lane| lane.name.as_str()).collect()
}

fn leaders(story: &Story) -> Vec<(u64, &str)> {
    story.leaders.iter().map(|it| (it.term.expect("it has a term"), name(story, it.leader))).collect()
}

/// The sender and the receiver of each arrow.
fn arrows(story: &Story) -> Vec<(&str, &str)> {
    story.arrows.iter().map(|arrow| (name(story, arrow.from), name(story, arrow.to))).collect()
}

/// Returns the last value of `variable`. An empty `lane` selects the global variables.
fn last<'a>(story: &'a Story, lane: &str, variable: &str) -> &'a str {
    let mut values = story.values.iter().filter(|value| value.lane.map_or("", |id| name(story, id)) == lane);
    &values.rfind(|value| value.name == variable).expect("it has a value").value
}
