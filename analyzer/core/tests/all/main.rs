//! Integration tests of the analyzer on real logs and on modified copies of them.

mod bad_input;
mod clusters;
mod collectors;
mod excerpts;
mod import;
mod leads;
mod omissions;
mod overreach;
mod partial;
mod pasted;
mod pasted_damage;
mod persistence;
mod reports;
mod samples;
mod servers;
use quorumscope_testing::sweep;
mod systems;
mod systems_pasted;
mod unknown_lines;
mod votes;

use quorumscope_analysis::{Analysis, Cause, LogReader};

/// The name and the text of each file.
type Files = Vec<(String, String)>;

/// A leadership: its term, its leader, the cause of its end, and whether that cause is certain.
type Row = (Option<u64>, String, Option<(Cause, bool)>);

fn sample_path(name: &str) -> String {
    format!("{}/../../tests/samples/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn load(names: [String; 3]) -> Files {
    names.map(|name| (name.clone(), std::fs::read_to_string(sample_path(&name)).unwrap())).into()
}

/// Loads the logs in a directory of samples, sorted by name.
fn directory(name: &str) -> Files {
    let entries = std::fs::read_dir(sample_path(name)).unwrap().map(Result::unwrap);
    let mut files: Files = entries
        .map(|entry| (entry.file_name().into_string().unwrap(), std::fs::read_to_string(entry.path()).unwrap()))
        .collect();
    files.retain(|(name, _)| name.ends_with(".log"));
    files.sort();
    files
}

fn etcd() -> Files {
    load([1, 2, 3].map(|n| format!("etcd-server-e{n}.log")))
}

fn hashicorp() -> Files {
    load([1, 2, 3].map(|n| format!("hashicorp-raft-{n}.log")))
}

fn fault(run: &str) -> Files {
    load([1, 2, 3].map(|n| format!("faults/{run}/m{n}.log")))
}

fn read(files: &[(String, impl AsRef<[u8]>)]) -> Analysis {
    let mut logs = LogReader::default();
    for (name, bytes) in files {
        logs.begin_file(name);
        logs.push(bytes.as_ref());
    }
    logs.finish()
}

/// Replaces each line with `change(file_index, line)`.
fn edit(files: &Files, change: impl Fn(usize, &str) -> String) -> Files {
    let lines = |n: usize, text: &str| text.lines().map(|line| change(n, line)).collect();
    files.iter().enumerate().map(|(n, (name, text))| (name.clone(), lines(n, text))).collect()
}

fn keep(files: &Files, test: impl Fn(&str) -> bool) -> Files {
    edit(files, |_, line| if test(line) { format!("{line}\n") } else { String::new() })
}

fn rows(analysis: &Analysis) -> Vec<Row> {
    let name = |lane: u32| analysis.lanes[lane as usize].name.clone();
    let rows = analysis
        .leaders
        .iter()
        .map(|led| (led.term, name(led.leader.0), led.ending.as_ref().map(|e| (e.cause, e.sure))));
    rows.collect()
}

fn row(term: u64, leader: &str, ending: Option<(Cause, bool)>) -> Row {
    (Some(term), leader.to_owned(), ending)
}

/// Returns the whole days, in microseconds, by which `part` lies before `whole` because its lines have no year.
fn year_shift(part: &Analysis, whole: &Analysis) -> i64 {
    const DAY_US: i64 = 86_400_000_000;
    (whole.begin - part.begin + DAY_US / 2).div_euclid(DAY_US) * DAY_US
}
