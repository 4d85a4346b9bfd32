//! Removes a log level, a member or one message from each sample. The verdict may get weaker, but never false.
//!
//! The reference is the analysis of the complete logs, which other tests compare with the record of each run.

use std::collections::BTreeSet;

use quorumscope_analysis::{Analysis, Cause, Ending, LaneId, Leadership, report};

use crate::{Files, analyze, etcd_logs, filter_lines, hashicorp_logs, load_directory, sample_path, sweep, year_shift};

/// The spellings of each level in the samples.
const LEVEL_SPELLINGS: [&[&str]; 3] = [
    &["\"info\"", "INFO", "[INF]", "[info]", "[notice]", " I | ", " N | ", "\"s\":\"I\"", "DEBUG", "I1228 "],
    &["\"warn\"", "WARN", "[WRN]", "[warning]", " W | ", "\"s\":\"W\""],
    &["level\":\"error\"", "ERR", "[error]", " E | ", "\"s\":\"E\"", "\"fatal\""],
];

/// Members notice a change at different times, and a missing line moves it to the next line that shows it.
const TOLERANCE_US: i64 = 12_000_000;

/// Returns the first words of a line that have no digit, which identify its message.
fn message_key(line: &str) -> String {
    let words =
        line.split([' ', '"', '|', '=']).filter(|word| word.len() > 1 && !word.contains(|c: char| c.is_ascii_digit()));
    words.take(14).collect::<Vec<_>>().join(" ")
}

/// Whether two lanes may be one member. A log can lose the line that joins a member's name, id and address.
fn may_be_same_member(partial: &Analysis, lane: LaneId, full: &Analysis, full_lane: LaneId) -> bool {
    let names = |analysis: &Analysis, lane: usize| {
        let lane = analysis.lanes[lane].clone();
        BTreeSet::from_iter([Some(lane.name), lane.id, lane.address].into_iter().flatten())
    };
    let shares_name_with = |index| !names(partial, lane.0 as usize).is_disjoint(&names(full, index));
    shares_name_with(full_lane.0 as usize) || !(0..full.lanes.len()).any(shares_name_with)
}

/// Whether `claimed` is `truth`, or a less specific description of it.
fn is_implied(claimed: Cause, truth: Cause) -> bool {
    claimed == truth
        || matches!(
            (claimed, truth),
            (Cause::NetworkCut, Cause::OneWayCut)
                | (Cause::ProcessEnded, Cause::DiskFull | Cause::Shutdown)
                | (Cause::Transfer, Cause::Shutdown | Cause::ConfigurationChange)
        )
}

/// Whether `ending` puts an identifiable member on the side of a partition that is opposite to its side in `truth`.
fn has_wrong_side(partial: &Analysis, ending: &Ending, full: &Analysis, truth: &Ending) -> bool {
    for (side, opposite_side) in ending.sides.iter().zip(truth.sides.iter().rev()) {
        for &lane in side {
            let may_be = |other: LaneId| may_be_same_member(partial, lane, full, other);
            let may_be_anyone = (0..full.lanes.len()).all(|other| may_be(LaneId(other as u32)));
            if !may_be_anyone && opposite_side.iter().any(|&other| may_be(other)) {
                return true;
            }
        }
    }
    false
}

/// Returns the statements of `partial` that contradict `full`.
fn contradictions(partial: &Analysis, full: &Analysis) -> Vec<String> {
    let violations = partial.checks.iter().filter(|check| check.holds == Some(false));
    let mut statements: Vec<String> = violations.map(|check| check.text.clone()).collect();
    if partial.leaders.len() > full.leaders.len() {
        statements.push(report::leader_count(partial));
    }
    let shift = year_shift(partial, full);

    for leadership in &partial.leaders {
        let is_member = |truth: &&Leadership| may_be_same_member(partial, leadership.leader, full, truth.leader);
        let overlaps = |truth: &&Leadership| {
            truth.from - TOLERANCE_US <= leadership.until.unwrap_or(partial.end) + shift
                && leadership.from + shift <= truth.until.unwrap_or(full.end) + TOLERANCE_US
        };
        let is_term = |truth: &&Leadership| match (leadership.term, truth.term) {
            (Some(term), Some(true_term)) => term == true_term,
            _ => overlaps(truth),
        };
        let mut truths = full.leaders.iter().filter(is_member).filter(is_term).peekable();
        if truths.peek().is_none() {
            statements
                .push(format!("{} leads term {:?}", partial.lanes[leadership.leader.0 as usize].name, leadership.term));
        } else if let Some(ending) = leadership.ending.as_ref().filter(|ending| ending.is_confirmed) {
            let mut true_endings = truths.filter_map(|truth| truth.ending.as_ref());
            let agrees = true_endings
                .any(|truth| is_implied(ending.cause, truth.cause) && !has_wrong_side(partial, ending, full, truth));
            if !agrees {
                statements.push(format!("term {:?}, {:?}: {}", leadership.term, ending.cause, ending.explanation));
            }
        }
    }

    if let Some(leaderless) = &partial.leaderless {
        let is_qualified = ["may have found a leader", "may have a leader"]
            .iter()
            .any(|phrase| leaderless.explanation.contains(phrase));
        let has_leader =
            full.leaders.iter().any(|leadership| leadership.from > leaderless.since && leadership.from < partial.end);
        if has_leader && !is_qualified {
            statements.push(leaderless.explanation.clone());
        }
    }
    statements
}

/// A sample from which something has been removed.
struct ReducedSample {
    /// A description of the removed part, for failure messages.
    omission: String,
    /// Whether the analysis must notice that its input is incomplete.
    is_noticeable: bool,
    files: Files,
}

/// Returns `files` without each log level, without each member, and without each message that `full` quotes.
fn reduced_samples(files: &Files, full: &Analysis) -> Vec<ReducedSample> {
    let mut samples = Vec::new();
    for spellings in LEVEL_SPELLINGS {
        let files = filter_lines(files, |line| !spellings.iter().any(|spelling| line.contains(spelling)));
        samples.push(ReducedSample { omission: spellings[0].to_owned(), is_noticeable: true, files });
    }

    for (omitted_name, _) in files {
        let files = files.iter().filter(|(name, _)| name != omitted_name).cloned().collect();
        samples.push(ReducedSample { omission: omitted_name.clone(), is_noticeable: true, files });
    }

    let quoted_lines = full.lines.iter().map(|line| files[line.file as usize].1.lines().nth(line.number as usize - 1));
    let message_keys: BTreeSet<String> = quoted_lines.flatten().map(message_key).collect();
    let keyed_files: Vec<Vec<_>> = files
        .iter()
        .map(|(_, text)| text.split_inclusive('\n').map(|line| (message_key(line.trim_end()), line)).collect())
        .collect();
    for omission in message_keys.into_iter().step_by(sweep::long::stride()) {
        let mut remaining = Files::new();
        for ((name, _), keyed_lines) in files.iter().zip(&keyed_files) {
            let text: String = keyed_lines.iter().filter(|(key, _)| *key != omission).map(|&(_, line)| line).collect();
            remaining.push((name.clone(), text));
        }
        samples.push(ReducedSample { omission, is_noticeable: false, files: remaining });
    }
    samples
}

fn assert_omissions_cause_no_contradiction(samples: Vec<(String, Files)>) {
    let mut failures = Vec::new();
    for (name, files) in samples.into_iter().step_by(sweep::long::stride()) {
        let full = analyze(&files);
        for ReducedSample { omission, is_noticeable, files } in reduced_samples(&files, &full) {
            let partial = analyze(&files);
            for partial in [&partial].into_iter().chain(&partial.other_groups) {
                let Some(full) =
                    [&full].into_iter().chain(&full.other_groups).find(|group| group.group == partial.group)
                else {
                    continue;
                };
                let mut statements = contradictions(partial, full);
                if is_noticeable
                    && partial.coverage.is_empty()
                    && (1..full.leaders.len()).contains(&partial.leaders.len())
                {
                    statements.push(report::leader_count(partial));
                }
                failures.extend(statements.iter().map(|statement| format!("{name} without `{omission}`: {statement}")));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the sample in each directory below `parent`.
fn load_samples_in(parent: &str) -> Vec<(String, Files)> {
    let entries =
        std::fs::read_dir(sample_path(parent)).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_dir());
    let names = BTreeSet::from_iter(entries.map(|entry| format!("{parent}/{}", entry.file_name().display())));
    names.into_iter().map(|name| (name.clone(), load_directory(&name))).collect()
}

#[test]
fn single_faults_survive_omissions() {
    assert_omissions_cause_no_contradiction(
        [load_samples_in("faults"), load_samples_in("pasted"), load_samples_in("clusters")].concat(),
    );
}

#[test]
fn fault_series_survive_omissions() {
    let main_samples = [("etcd", etcd_logs()), ("hashicorp", hashicorp_logs()), ("nomad", load_directory("nomad"))];
    assert_omissions_cause_no_contradiction(
        [
            main_samples.map(|(name, files)| (name.to_owned(), files)).into(),
            load_samples_in("versions"),
            load_samples_in("systems"),
        ]
        .concat(),
    );
}
