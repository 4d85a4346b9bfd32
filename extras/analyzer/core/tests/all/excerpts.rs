//! Takes excerpts of every real log, applies typical copy-and-paste damage, and compares their analysis with that of
//! the full logs.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use proptest::sample::Index;
use quorumscope_analysis::{Analysis, Lane, Leadership, report};

use crate::{Files, analyze, etcd_logs, hashicorp_logs, leader_rows, sweep, year_shift};

/// How long an excerpt may show a leader after its leadership ended, in microseconds. A RabbitMQ leader takes 45 s to
/// notice a partition.
const MAX_LINGER_US: i64 = 60_000_000;
/// How long before its real start an excerpt may end a leadership, in microseconds.
const MAX_EARLY_US: i64 = 1_000_000;
/// Phrases that mark the end of a leadership.
const END_PHRASES: [&str; 4] =
    ["quorum is not active", "quorum of nodes, stepping down", " lost leader ", "has newer term"];
/// Phrases that mark the start of a leadership.
const START_PHRASES: [&str; 4] = ["became leader at", " elected leader ", "election won", "entering leader state"];

/// A transformation of the lines of an excerpt.
type Damage = fn(Vec<String>) -> Vec<String>;

/// Lossless transformations, which must not change the analysis.
const LOSSLESS_DAMAGES: [(&str, Damage); 8] = [
    ("nothing", |lines| lines),
    ("quoted", |lines| lines.iter().map(|line| format!("> {line}")).collect()),
    ("one quote sign", |lines| [vec![format!("> {}", lines[0])], lines[1..].to_vec()].concat()),
    ("fenced", |lines| [vec!["I see this:".into(), "```text".into()], lines, vec!["```".into()]].concat()),
    ("coloured", |lines| lines.iter().map(|line| format!("\x1b[0;33m{line}\x1b[0m\r")).collect()),
    ("numbered", |lines| lines.iter().zip(98..).map(|(line, index)| format!("{index}:{line}")).collect()),
    ("CSV", |lines| {
        let rows = lines.iter().map(|line| format!("info,\"{}\"", line.replace('"', "\"\"")));
        ["level,message".to_owned()].into_iter().chain(rows).collect()
    }),
    ("two on a line", |lines| {
        // Stack trace lines are not log records.
        let is_record = |line: &String| !line.starts_with(['\t', 'j']);
        lines.chunks(2).map(|pair| pair.join(if pair.iter().all(is_record) { " " } else { "\n" })).collect()
    }),
];
/// Transformations that lose the order of lines with equal timestamps.
const LOSSY_DAMAGES: [(&str, Damage); 3] = [
    ("newest first", |lines| lines.into_iter().rev().collect()),
    ("halves swapped", |lines| [&lines[lines.len() / 2..], &lines[..lines.len() / 2]].concat()),
    ("last line first", |lines| [&lines[lines.len() - 1..], &lines[..lines.len() - 1]].concat()),
];

struct Sample {
    files: Files,
    full_analysis: Analysis,
}

/// Recursively collects the log files of each sample directory.
fn collect_sample_dirs(dir: &Path, samples: &mut Vec<Files>) {
    let mut paths: Vec<PathBuf> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    for path in paths.iter().filter(|path| path.is_dir() && !path.ends_with("pasted")) {
        collect_sample_dirs(path, samples);
    }
    let logs = paths
        .iter()
        .filter(|path| path.extension().is_some_and(|extension| extension == "log") && !dir.ends_with("samples"));
    let name = |path: &Path| path.to_str().unwrap().rsplit_once("samples/").unwrap().1.to_owned();
    let files: Files = logs.map(|path| (name(path), std::fs::read_to_string(path).unwrap())).collect();
    if !files.is_empty() {
        samples.push(files);
    }
}

fn load_all_samples() -> Vec<Sample> {
    let mut file_sets = vec![etcd_logs(), hashicorp_logs()];
    collect_sample_dirs(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../samples"), &mut file_sets);
    file_sets.into_iter().map(|files| Sample { full_analysis: analyze(&files), files }).collect()
}

fn identifiers_of(lane: &Lane) -> impl Iterator<Item = &String> {
    lane.id.iter().chain(&lane.address).chain([&lane.name])
}

/// Returns the leaderships of all groups, each with its group's analysis.
fn leaderships_of_all_groups(analysis: &Analysis) -> Vec<(&Analysis, &Leadership)> {
    let groups = analysis.other_groups.iter().chain([analysis]);
    groups.flat_map(|analysis| analysis.leaders.iter().map(move |leadership| (analysis, leadership))).collect()
}

impl Sample {
    /// Returns the member that wrote `file`: the one whose marks quote it.
    fn author_of(&self, file: usize) -> &Lane {
        let Analysis { marks, lines, lanes, .. } = &self.full_analysis;
        let mark = marks.iter().find(|mark| mark.lines.iter().any(|id| lines[id.0 as usize].file as usize == file));
        &lanes[mark.unwrap().lane.unwrap().0 as usize]
    }

    /// Returns whether `leadership`, found in an excerpt of `file`, is the same as `real` in the full analysis.
    fn is_same_leadership(
        &self,
        file: usize,
        (analysis, leadership): (&Analysis, &Leadership),
        (full_analysis, real): (&Analysis, &Leadership),
    ) -> bool {
        let lane = &analysis.lanes[leadership.leader.0 as usize];
        let real_lane = &full_analysis.lanes[real.leader.0 as usize];
        let is_same_member = if lane.id.is_none() && lane.address.is_none() && lane.name == "the writer" {
            real_lane.name == self.author_of(file).name
        } else {
            identifiers_of(lane).any(|name| identifiers_of(real_lane).any(|known| known == name))
        };
        let shift = year_shift(analysis, full_analysis);
        let overlaps = leadership.from + shift <= real.until.unwrap_or(full_analysis.end) + MAX_LINGER_US
            && real.from <= leadership.until.unwrap_or(analysis.end) + shift + MAX_EARLY_US;
        let is_same_period = match (leadership.term, real.term) {
            (Some(term), Some(real_term)) => term == real_term,
            _ => overlaps,
        };
        is_same_member && analysis.group == full_analysis.group && is_same_period
    }

    /// Checks the excerpt of `length` lines from line `start` of `file`, after applying the damage at index `damage`.
    fn check_excerpt(&self, file: usize, start: usize, length: usize, damage: usize) -> Result<(), String> {
        let (name, text) = &self.files[file];
        let excerpt_lines: Vec<String> = text.lines().skip(start).take(length).map(str::to_owned).collect();
        let (damage_name, apply_damage) = LOSSLESS_DAMAGES.iter().chain(&LOSSY_DAMAGES).nth(damage).unwrap();
        let analyze_lines = |lines: Vec<String>| analyze(&[("paste".to_owned(), lines.join("\n") + "\n")]);
        let analysis = analyze_lines(apply_damage(excerpt_lines.clone()));
        let describe_failure = |reason: String| {
            let last = start + excerpt_lines.len();
            format!("{reason}: {name}, lines {} to {last}, {damage_name}\n{}", start + 1, report::text(&analysis))
        };

        self.check_nothing_invented(file, &analysis).map_err(describe_failure)?;
        self.check_nothing_omitted(file, start + 1..=start + length, &analysis).map_err(describe_failure)?;
        check_key_phrases(&excerpt_lines, &analysis).map_err(describe_failure)?;
        if damage < LOSSLESS_DAMAGES.len()
            && leader_rows(&analysis) != leader_rows(&analyze_lines(excerpt_lines.clone()))
        {
            return Err(describe_failure("the damage changes the analysis".to_owned()));
        }
        Ok(())
    }

    /// Checks that the full analysis has each leadership of the `excerpt`, and allows each of its certain causes.
    fn check_nothing_invented(&self, file: usize, excerpt: &Analysis) -> Result<(), String> {
        for (group, leadership) in leaderships_of_all_groups(excerpt) {
            // A new RabbitMQ node first leads its own metadata store, which the full analysis omits.
            if group.group.contains("metadata store") && leadership.term <= Some(2) {
                continue;
            }
            let mut counterparts = leaderships_of_all_groups(&self.full_analysis);
            counterparts.retain(|&real| self.is_same_leadership(file, (group, leadership), real));
            if counterparts.is_empty() {
                return Err(format!("the leader of term {:?} is invented", leadership.term));
            }

            let Some(ending) = leadership.ending.as_ref().filter(|ending| ending.is_confirmed) else { continue };
            let mut real_endings = counterparts.iter().filter_map(|(_, real)| real.ending.as_ref());
            if !real_endings.any(|real| real.cause == ending.cause || !real.is_confirmed) {
                return Err(format!("the sure cause {:?} is wrong", ending.cause));
            }
        }
        Ok(())
    }

    /// Checks that the `excerpt` has each leadership whose evidence is among its `line_numbers`.
    fn check_nothing_omitted(
        &self,
        file: usize,
        line_numbers: RangeInclusive<usize>,
        excerpt: &Analysis,
    ) -> Result<(), String> {
        let reported = leaderships_of_all_groups(excerpt);
        for (group, real) in leaderships_of_all_groups(&self.full_analysis) {
            let line = &group.lines[real.lines[0].0 as usize];
            let is_in_excerpt = line.file as usize == file && line_numbers.contains(&(line.number as usize));
            if is_in_excerpt
                && !reported.iter().any(|&leadership| self.is_same_leadership(file, leadership, (group, real)))
            {
                return Err(format!("the leader of term {:?} is not told", real.term));
            }
        }
        Ok(())
    }
}

/// Checks that the analysis of `lines` reports a start or an end of a leadership if they state one.
fn check_key_phrases(lines: &[String], analysis: &Analysis) -> Result<(), String> {
    let reported = leaderships_of_all_groups(analysis);
    let contains_any = |phrases: &[&str]| lines.iter().any(|line| phrases.iter().any(|phrase| line.contains(phrase)));
    if contains_any(&START_PHRASES) && reported.is_empty() {
        return Err("a victory is not told".to_owned());
    }

    // With pre-vote, a member may lose a leader and find it again.
    let finds_leader_again = contains_any(&[" elected leader "]) && contains_any(&["pre-candidate"]);
    let has_ending = reported.iter().any(|(_, leadership)| leadership.ending.is_some());
    if contains_any(&END_PHRASES) && !finds_leader_again && !has_ending {
        return Err("an end is not told".to_owned());
    }
    Ok(())
}

/// A damaged excerpt invents no leader, contradicts no cause, and reports the leader changes that it contains.
#[test]
fn damaged_excerpt_agrees_with_full_logs() {
    let samples = load_all_samples();
    let config = quorumscope_testing::property_config!(sweep::long::cases(2000));
    let damages = 0..LOSSLESS_DAMAGES.len() + LOSSY_DAMAGES.len();
    proptest!(config, |((sample, file, start) in any::<(Index, Index, Index)>(), (length, damage) in (5..=40_usize, damages))| {
        let sample = sample.get(&samples);
        let file = file.index(sample.files.len());
        let start = start.index(sample.files[file].1.lines().count().saturating_sub(4).max(1));
        sample.check_excerpt(file, start, length, damage).map_err(TestCaseError::fail)?;
    });
}

#[test]
#[ignore = "slow without optimisation"]
fn single_log_agrees_with_full_logs() {
    for sample in load_all_samples() {
        for (file, (_, text)) in sample.files.iter().enumerate() {
            sample.check_excerpt(file, 0, text.lines().count(), 0).unwrap_or_else(|error| panic!("{error}"));
        }
    }
}

#[test]
fn records_that_share_a_line_keep_their_order() {
    let sample =
        load_all_samples().into_iter().find(|sample| sample.files[0].0.contains("etcd-3.5-restarted")).unwrap();
    let damage = LOSSLESS_DAMAGES.iter().position(|(kind, _)| *kind == "two on a line").unwrap();
    assert_eq!(sample.check_excerpt(1, 24, 10, damage), Ok(()));
}
