//! Integration tests of the analyzer on real logs and on modified copies of them.

mod bad_input;
mod clusters;
mod collectors;
mod excerpts;
mod import;
mod leads;
mod omissions;
mod outages;
mod overreach;
mod partial;
mod pasted;
mod pasted_damage;
mod persistence;
mod reports;
mod samples;
mod servers;
mod systems;
mod systems_pasted;
mod unknown_lines;
mod votes;

use quorumscope_analysis::{Analysis, Cause, LogReader};
use quorumscope_testing::sweep;

/// The name and the text of each file.
type Files = Vec<(String, String)>;

/// The summary of a leadership that tests compare.
#[derive(Clone, Debug, PartialEq)]
struct LeaderRow {
    term: Option<u64>,
    leader: String,
    /// The cause of its end, and whether that cause is certain.
    ending: Option<(Cause, bool)>,
}

fn sample_path(name: &str) -> String {
    format!("{}/../samples/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn load_samples(names: [String; 3]) -> Files {
    names.map(|name| (name.clone(), std::fs::read_to_string(sample_path(&name)).unwrap())).into()
}

/// Loads the logs in a directory of samples, sorted by name.
fn load_directory(name: &str) -> Files {
    let entries = std::fs::read_dir(sample_path(name)).unwrap().map(Result::unwrap);
    let mut files: Files = entries
        .map(|entry| (entry.file_name().into_string().unwrap(), std::fs::read_to_string(entry.path()).unwrap()))
        .collect();
    files.retain(|(name, _)| name.ends_with(".log"));
    files.sort();
    files
}

fn etcd_logs() -> Files {
    load_samples([1, 2, 3].map(|member| format!("etcd-server-e{member}.log")))
}

fn hashicorp_logs() -> Files {
    load_samples([1, 2, 3].map(|member| format!("hashicorp-raft-{member}.log")))
}

fn fault_logs(run: &str) -> Files {
    load_samples([1, 2, 3].map(|member| format!("faults/{run}/m{member}.log")))
}

fn analyze(files: &[(String, impl AsRef<[u8]>)]) -> Analysis {
    let mut logs = LogReader::default();
    for (name, bytes) in files {
        logs.begin_file(name);
        logs.push(bytes.as_ref());
    }
    logs.finish()
}

/// Replaces each line with `change(file_index, line)`.
fn map_lines(files: &Files, change: impl Fn(usize, &str) -> String) -> Files {
    let change_lines = |file_index: usize, text: &str| text.lines().map(|line| change(file_index, line)).collect();
    files.iter().enumerate().map(|(file_index, (name, text))| (name.clone(), change_lines(file_index, text))).collect()
}

fn filter_lines(files: &Files, is_kept: impl Fn(&str) -> bool) -> Files {
    map_lines(files, |_, line| if is_kept(line) { format!("{line}\n") } else { String::new() })
}

fn leader_rows(analysis: &Analysis) -> Vec<LeaderRow> {
    let mut rows = Vec::new();
    for leadership in &analysis.leaders {
        let leader = analysis.lanes[leadership.leader.0 as usize].name.clone();
        let ending = leadership.ending.as_ref().map(|ending| (ending.cause, ending.is_confirmed));
        rows.push(LeaderRow { term: leadership.term, leader, ending });
    }
    rows
}

fn leader_row(term: u64, leader: &str, ending: Option<(Cause, bool)>) -> LeaderRow {
    LeaderRow { term: Some(term), leader: leader.to_owned(), ending }
}

fn leader_row_without_term(leader: &str, ending: Option<(Cause, bool)>) -> LeaderRow {
    LeaderRow { term: None, leader: leader.to_owned(), ending }
}

/// Returns a `LeaderRow::ending` with a cause that the logs prove.
fn confirmed(cause: Cause) -> Option<(Cause, bool)> {
    Some((cause, true))
}

/// Returns a `LeaderRow::ending` with a cause that the logs only suggest.
fn unconfirmed(cause: Cause) -> Option<(Cause, bool)> {
    Some((cause, false))
}

/// Returns the whole days, in microseconds, by which `partial` lies before `full` because its lines have no year.
fn year_shift(partial: &Analysis, full: &Analysis) -> i64 {
    const DAY_US: i64 = 86_400_000_000;
    (full.begin - partial.begin + DAY_US / 2).div_euclid(DAY_US) * DAY_US
}
