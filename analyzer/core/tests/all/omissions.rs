//! Removes a log level, a member or one message from each sample. The verdict may get weaker, but never false.
//!
//! The reference is the analysis of the complete logs, which other tests compare with the record of each run.

use std::collections::BTreeSet;

use quorumscope_analysis::{Analysis, Cause, LaneId, Leadership, report};

use crate::{Files, directory, etcd, hashicorp, keep, read, sample_path, sweep, year_shift};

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

/// Returns the statements of `part` that contradict `whole`.
fn contradictions(part: &Analysis, whole: &Analysis) -> Vec<String> {
    let mut found = Vec::from_iter(part.checks.iter().filter(|it| it.holds == Some(false)).map(|it| it.text.clone()));
    if part.leaders.len() > whole.leaders.len() {
        found.push(report::leader_count(part));
    }
    let shift = year_shift(part, whole);
    for led in &part.leaders {
        let is_member = |truth: &&Leadership| may_be_same(part, led.leader, whole, truth.leader);
        let overlaps = |truth: &&Leadership| {
            truth.from - TOLERANCE_US <= led.until.unwrap_or(part.end) + shift
                && led.from + shift <= truth.until.unwrap_or(whole.end) + TOLERANCE_US
        };
        let is_term = |truth: &&Leadership| led.term.zip(truth.term).map_or_else(|| overlaps(truth), |(a, b)| a == b);
        let mut truths = whole.leaders.iter().filter(is_member).filter(is_term).peekable();
        if truths.peek().is_none() {
            found.push(format!("{} leads term {:?}", part.lanes[led.leader.0 as usize].name, led.term));
        } else if let Some(ending) = led.ending.as_ref().filter(|ending| ending.sure) {
            let agrees = truths.filter_map(|truth| truth.ending.as_ref()).any(|truth| {
                let mut opposites = ending.sides.iter().zip(truth.sides.iter().rev());
                let is_on = |lane, side: &[LaneId]| side.iter().any(|&other| may_be_same(part, lane, whole, other));
                let is_known =
                    |lane| !(0..whole.lanes.len()).all(|other| may_be_same(part, lane, whole, LaneId(other as u32)));
                is_implied(ending.cause, truth.cause)
                    && !opposites
                        .any(|(side, opposite)| side.iter().any(|&lane| is_known(lane) && is_on(lane, opposite)))
            });
            found.extend((!agrees).then(|| format!("term {:?}, {:?}: {}", led.term, ending.cause, ending.explanation)));
        }
    }
    if let Some(leaderless) = &part.leaderless {
        let is_qualified =
            ["may have found a leader", "may have a leader"].iter().any(|it| leaderless.explanation.contains(it));
        let has_leader = whole.leaders.iter().any(|led| led.from > leaderless.since && led.from < part.end);
        found.extend((has_leader && !is_qualified).then(|| leaderless.explanation.clone()));
    }
    found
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
                keep(&files, |line| !spellings.iter().any(|it| line.contains(it))),
            ));
        }
        for (absent, _) in &files {
            variants.push((absent.clone(), true, files.iter().filter(|(name, _)| name != absent).cloned().collect()));
        }
        let keyed: Vec<Vec<_>> = files
            .iter()
            .map(|(_, text)| text.split_inclusive('\n').map(|line| (message(line.trim_end()), line)).collect())
            .collect();
        for absent in messages.into_iter().step_by(sweep::stride()) {
            let texts = keyed
                .iter()
                .map(|lines| lines.iter().filter(|(key, _)| *key != absent).map(|&(_, line)| line).collect());
            let rest = files.iter().map(|(name, _)| name.clone()).zip(texts).collect();
            variants.push((absent, false, rest));
        }
        for (absent, is_noticeable, rest) in variants {
            let part = read(&rest);
            for part in [&part].into_iter().chain(&part.other_groups) {
                let Some(whole) = [&whole].into_iter().chain(&whole.other_groups).find(|it| it.group == part.group)
                else {
                    continue;
                };
                let mut found = contradictions(part, whole);
                if is_noticeable && part.coverage.is_empty() && (1..whole.leaders.len()).contains(&part.leaders.len()) {
                    found.push(report::leader_count(part));
                }
                failures.extend(found.iter().map(|statement| format!("{name} without `{absent}`: {statement}")));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the sample in each directory below `parent`.
fn samples(parent: &str) -> Vec<(String, Files)> {
    let entries = std::fs::read_dir(sample_path(parent)).unwrap().map(Result::unwrap).filter(|it| it.path().is_dir());
    let names = BTreeSet::from_iter(entries.map(|entry| format!("{parent}/{}", entry.file_name().display())));
    names.into_iter().map(|name| (name.clone(), directory(&name))).collect()
}

#[test]
fn single_faults_survive_omissions() {
    check([samples("faults"), samples("pasted"), samples("clusters")].concat());
}

#[test]
fn fault_series_survive_omissions() {
    let own = [("etcd", etcd()), ("hashicorp", hashicorp()), ("nomad", directory("nomad"))];
    check([own.map(|(name, files)| (name.to_owned(), files)).into(), samples("versions"), samples("systems")].concat());
}
