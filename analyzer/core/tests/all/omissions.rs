//! Removes a log level, a member or one message from each sample. The verdict may get weaker, but never false.
//!
//! The reference is the analysis of the complete logs, which other tests compare with the record of each run.

use std::collections::BTreeSet;

use quorumscope_analysis::{Analysis, Cause, Ending, LaneId, Leadership, report};

use crate::{Files, directory, etcd, filter_lines, hashicorp, read, sample_path, sweep, year_shift};

/// The spellings of each level in the samples.
const LEVELS: [&[&str]; 3] = [
    &["\"info\"", "INFO", "[INF]", "[info]", "[notice]", " I | ", " N | ", "\"s\":\"I\"", "DEBUG", "I1228 "],
    &["\"warn\"", "WARN", "[WRN]", "[warning]", " W | ", "\"s\":\"W\""],
    &["level\":\"error\"", "ERR", "[error]", " E | ", "\"s\":\"E\"", "\"fatal\""],
];

/// Members notice a change at different times, and a missing line moves it to the next line that shows it.
const TOLERANCE_US: i64 = 12_000_000;

/// Returns the first words of a line that have no digit, which identify its message.
fn message(line: &str) -> String {
    let words =
        line.split([' ', '"', '|', '=']).filter(|word| word.len() > 1 && !word.contains(|c: char| c.is_ascii_digit()));
    words.take(14).collect::<Vec<_>>().join(" ")
}

/// Whether two lanes may be one member. A log can lose the line that joins a member's name, id and address.
fn may_be_same(part: &Analysis, lane: LaneId, whole: &Analysis, other: LaneId) -> bool {
    let names = |analysis: &Analysis, lane: usize| {
        let lane = analysis.lanes[lane].clone();
        BTreeSet::from_iter([Some(lane.name), lane.id, lane.address].into_iter().flatten())
    };
    let matches = |index| !names(part, lane.0 as usize).is_disjoint(&names(whole, index));
    matches(other.0 as usize) || !(0..whole.lanes.len()).any(matches)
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
fn has_wrong_side(part: &Analysis, ending: &Ending, whole: &Analysis, truth: &Ending) -> bool {
    for (side, opposite_side) in ending.sides.iter().zip(truth.sides.iter().rev()) {
        for &lane in side {
            let may_be = |other: LaneId| may_be_same(part, lane, whole, other);
            let may_be_anyone = (0..whole.lanes.len()).all(|other| may_be(LaneId(other as u32)));
            if !may_be_anyone && opposite_side.iter().any(|&other| may_be(other)) {
                return true;
            }
        }
    }
    false
}

/// Returns the statements of `part` that contradict `whole`.
fn contradictions(part: &Analysis, whole: &Analysis) -> Vec<String> {
    let violations = part.checks.iter().filter(|check| check.holds == Some(false));
    let mut statements: Vec<String> = violations.map(|check| check.text.clone()).collect();
    if part.leaders.len() > whole.leaders.len() {
        statements.push(report::leader_count(part));
    }
    let shift = year_shift(part, whole);

    for leadership in &part.leaders {
        let is_member = |truth: &&Leadership| may_be_same(part, leadership.leader, whole, truth.leader);
        let overlaps = |truth: &&Leadership| {
            truth.from - TOLERANCE_US <= leadership.until.unwrap_or(part.end) + shift
                && leadership.from + shift <= truth.until.unwrap_or(whole.end) + TOLERANCE_US
        };
        let is_term =
            |truth: &&Leadership| leadership.term.zip(truth.term).map_or_else(|| overlaps(truth), |(a, b)| a == b);
        let mut truths = whole.leaders.iter().filter(is_member).filter(is_term).peekable();
        if truths.peek().is_none() {
            statements
                .push(format!("{} leads term {:?}", part.lanes[leadership.leader.0 as usize].name, leadership.term));
        } else if let Some(ending) = leadership.ending.as_ref().filter(|ending| ending.is_confirmed) {
            let mut true_endings = truths.filter_map(|truth| truth.ending.as_ref());
            let agrees = true_endings
                .any(|truth| is_implied(ending.cause, truth.cause) && !has_wrong_side(part, ending, whole, truth));
            if !agrees {
                statements.push(format!("term {:?}, {:?}: {}", leadership.term, ending.cause, ending.explanation));
            }
        }
    }

    if let Some(leaderless) = &part.leaderless {
        let is_qualified = ["may have found a leader", "may have a leader"]
            .iter()
            .any(|phrase| leaderless.explanation.contains(phrase));
        let has_leader =
            whole.leaders.iter().any(|leadership| leadership.from > leaderless.since && leadership.from < part.end);
        if has_leader && !is_qualified {
            statements.push(leaderless.explanation.clone());
        }
    }
    statements
}

fn check(samples: Vec<(String, Files)>) {
    let mut failures = Vec::new();
    for (name, files) in samples.into_iter().step_by(sweep::stride()) {
        let whole = read(&files);
        let quoted = whole.lines.iter().map(|line| files[line.file as usize].1.lines().nth(line.number as usize - 1));
        let messages: BTreeSet<String> = quoted.flatten().map(message).collect();

        let mut variants = Vec::new();
        for spellings in LEVELS {
            variants.push((
                spellings[0].to_owned(),
                true,
                filter_lines(&files, |line| !spellings.iter().any(|spelling| line.contains(spelling))),
            ));
        }

        for (omission, _) in &files {
            variants.push((
                omission.clone(),
                true,
                files.iter().filter(|(name, _)| name != omission).cloned().collect(),
            ));
        }

        let keyed: Vec<Vec<_>> = files
            .iter()
            .map(|(_, text)| text.split_inclusive('\n').map(|line| (message(line.trim_end()), line)).collect())
            .collect();
        for omission in messages.into_iter().step_by(sweep::stride()) {
            let texts = keyed
                .iter()
                .map(|lines| lines.iter().filter(|(key, _)| *key != omission).map(|&(_, line)| line).collect());
            let rest = files.iter().map(|(name, _)| name.clone()).zip(texts).collect();
            variants.push((omission, false, rest));
        }

        for (omission, is_noticeable, rest) in variants {
            let part = read(&rest);
            for part in [&part].into_iter().chain(&part.other_groups) {
                let Some(whole) =
                    [&whole].into_iter().chain(&whole.other_groups).find(|group| group.group == part.group)
                else {
                    continue;
                };
                let mut statements = contradictions(part, whole);
                if is_noticeable && part.coverage.is_empty() && (1..whole.leaders.len()).contains(&part.leaders.len()) {
                    statements.push(report::leader_count(part));
                }
                failures.extend(statements.iter().map(|statement| format!("{name} without `{omission}`: {statement}")));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the sample in each directory below `parent`.
fn samples(parent: &str) -> Vec<(String, Files)> {
    let entries =
        std::fs::read_dir(sample_path(parent)).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_dir());
    let names = BTreeSet::from_iter(entries.map(|entry| format!("{parent}/{}", entry.file_name().display())));
    names.into_iter().map(|name| (name.clone(), directory(&name))).collect()
}

#[test]
fn single_faults_survive_omissions() {
    check([samples("faults"), samples("pasted"), samples("clusters")].concat());
}

#[test]
fn fault_series_survive_omissions() {
    let main_samples = [("etcd", etcd()), ("hashicorp", hashicorp()), ("nomad", directory("nomad"))];
    check(
        [main_samples.map(|(name, files)| (name.to_owned(), files)).into(), samples("versions"), samples("systems")]
            .concat(),
    );
}
