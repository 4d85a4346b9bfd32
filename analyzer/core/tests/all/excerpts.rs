//! Takes excerpts of every real log, applies typical copy-and-paste damage, and compares their analysis with that of
//! the full logs.

use std::path::{Path, PathBuf};

use proptest::prelude::*;
use proptest::sample::Index;
use quorumscope_analysis::{Analysis, Lane, Leadership, report};

use crate::{Files, etcd, hashicorp, read, rows, sweep, year_shift};

/// How long an excerpt may show a leader after its leadership ended, in microseconds. A RabbitMQ leader takes 45 s to
/// notice a partition.
const LINGERS: i64 = 60_000_000;
/// Phrases that mark the end of a leadership.
const ENDS: [&str; 4] = ["quorum is not active", "quorum of nodes, stepping down", " lost leader ", "has newer term"];
/// Phrases that mark the start of a leadership.
const BEGINS: [&str; 4] = ["became leader at", " elected leader ", "election won", "entering leader state"];

/// A transformation of the lines of an excerpt.
type Damage = fn(Vec<String>) -> Vec<String>;

/// Lossless transformations, which must not change the analysis.
const HARMLESS: [(&str, Damage); 8] = [
    ("nothing", |lines| lines),
    ("quoted", |lines| lines.iter().map(|line| format!("> {line}")).collect()),
    ("one quote sign", |lines| [vec![format!("> {}", lines[0])], lines[1..].to_vec()].concat()),
    ("fenced", |lines| [vec!["I see this:".into(), "```text".into()], lines, vec!["```".into()]].concat()),
    ("coloured", |lines| lines.iter().map(|line| format!("\x1b[0;33m{line}\x1b[0m\r")).collect()),
    ("numbered", |lines| lines.iter().zip(98..).map(|(line, n)| format!("{n}:{line}")).collect()),
    ("CSV", |lines| {
        let rows = lines.iter().map(|line| format!("info,\"{}\"", line.replace('"', "\"\"")));
        ["level,message".to_owned()].into_iter().chain(rows).collect()
    }),
    ("two on a line", |lines| {
        // Stack trace lines are not log records.
        let is_record = |line: &String| !line.starts_with(['\t', 'j']);
        lines.chunks(2).map(|two| two.join(if two.iter().all(is_record) { " " } else { "\n" })).collect()
    }),
];
/// Transformations that lose the order of lines with equal timestamps.
const LOSSY: [(&str, Damage); 3] = [
    ("newest first", |lines| lines.into_iter().rev().collect()),
    ("halves swapped", |lines| [&lines[lines.len() / 2..], &lines[..lines.len() / 2]].concat()),
    ("last line first", |lines| [&lines[lines.len() - 1..], &lines[..lines.len() - 1]].concat()),
];

struct Sample {
    files: Files,
    whole: Analysis,
}

/// Recursively collects the log files of each sample directory.
fn collect_dirs(dir: &Path, all: &mut Vec<Files>) {
    let mut paths: Vec<PathBuf> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.iter().filter(|path| path.is_dir() && !path.ends_with("pasted")).for_each(|path| collect_dirs(path, all));
    let logs = paths.iter().filter(|path| path.extension().is_some_and(|it| it == "log") && !dir.ends_with("samples"));
    let name = |path: &Path| path.to_str().unwrap().rsplit_once("samples/").unwrap().1.to_owned();
    let files: Files = logs.map(|path| (name(path), std::fs::read_to_string(path).unwrap())).collect();
    all.extend((!files.is_empty()).then_some(files));
}

fn samples() -> Vec<Sample> {
    let mut all = vec![etcd(), hashicorp()];
    collect_dirs(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/samples"), &mut all);
    all.into_iter().map(|files| Sample { whole: read(&files), files }).collect()
}

fn names(lane: &Lane) -> impl Iterator<Item = &String> {
    lane.id.iter().chain(&lane.address).chain([&lane.name])
}

/// Returns the leaderships of all groups, each with its group's analysis.
fn leaders(analysis: &Analysis) -> Vec<(&Analysis, &Leadership)> {
    let groups = analysis.other_groups.iter().chain([analysis]);
    groups.flat_map(|analysis| analysis.leaders.iter().map(move |led| (analysis, led))).collect()
}

impl Sample {
    /// Returns the member that wrote `file`: the one whose marks quote it.
    fn writer(&self, file: usize) -> &Lane {
        let Analysis { marks, lines, lanes, .. } = &self.whole;
        let mark = marks.iter().find(|mark| mark.lines.iter().any(|id| lines[id.0 as usize].file as usize == file));
        &lanes[mark.unwrap().lane.unwrap().0 as usize]
    }

    /// Returns whether `led`, found in an excerpt of `file`, is the same leadership as `real` in the full analysis.
    fn is(
        &self,
        file: usize,
        (analysis, led): (&Analysis, &Leadership),
        (whole, real): (&Analysis, &Leadership),
    ) -> bool {
        let (lane, other) = (&analysis.lanes[led.leader.0 as usize], &whole.lanes[real.leader.0 as usize]);
        let same = match lane.id.is_none() && lane.address.is_none() && lane.name == "the writer" {
            true => other.name == self.writer(file).name,
            false => names(lane).any(|name| names(other).any(|known| known == name)),
        };
        let shift = year_shift(analysis, whole);
        let during = led.from + shift <= real.until.unwrap_or(whole.end) + LINGERS
            && real.from <= led.until.unwrap_or(analysis.end) + shift + 1_000_000;
        same && analysis.group == whole.group && led.term.zip(real.term).map_or(during, |(term, real)| term == real)
    }

    fn check(&self, file: usize, start: usize, length: usize, damage: usize) -> Result<(), String> {
        let window: Vec<String> = self.files[file].1.lines().skip(start).take(length).map(str::to_owned).collect();
        let (kind, change) = HARMLESS.iter().chain(&LOSSY).nth(damage).unwrap();
        let open = |lines: Vec<String>| read(&[("paste".to_owned(), lines.join("\n") + "\n")]);
        let analysis = open(change(window.clone()));
        let (told, real) = (leaders(&analysis), leaders(&self.whole));
        let fail = |why: String| {
            let (name, last) = (&self.files[file].0, start + window.len());
            Err(format!("{why}: {name}, lines {} to {last}, {kind}\n{}", start + 1, report::text(&analysis)))
        };
        for &led in &told {
            // A new RabbitMQ node first leads its own metadata store, which the full analysis omits.
            if led.0.group.contains("metadata store") && led.1.term <= Some(2) {
                continue;
            }
            let mut same = real.iter().filter(|&&real| self.is(file, led, real)).peekable();
            if same.peek().is_none() {
                return fail(format!("the leader of term {:?} is invented", led.1.term));
            }
            let Some(ending) = led.1.ending.as_ref().filter(|ending| ending.sure) else { continue };
            if !same.any(|real| real.1.ending.as_ref().is_some_and(|it| it.cause == ending.cause || !it.sure)) {
                return fail(format!("the sure cause {:?} is wrong", ending.cause));
            }
        }
        for &(whole, led) in &real {
            let line = &whole.lines[led.lines[0].0 as usize];
            let within = line.file as usize == file && (start + 1..=start + length).contains(&(line.number as usize));
            if within && !told.iter().any(|&told| self.is(file, told, (whole, led))) {
                return fail(format!("the leader of term {:?} is not told", led.term));
            }
        }
        let states = |words: &[&str]| window.iter().any(|line| words.iter().any(|words| line.contains(words)));
        // With pre-vote, a member may lose a leader and find it again.
        let found_again = states(&[" elected leader "]) && states(&["pre-candidate"]);
        if states(&BEGINS) && told.is_empty() {
            return fail("a victory is not told".to_owned());
        } else if states(&ENDS) && !found_again && told.iter().all(|(_, led)| led.ending.is_none()) {
            return fail("an end is not told".to_owned());
        } else if damage < HARMLESS.len() && rows(&analysis) != rows(&open(window.clone())) {
            return fail("the damage changes the analysis".to_owned());
        }
        Ok(())
    }
}

/// A damaged excerpt invents no leader, contradicts no cause, and reports the leader changes that it contains.
#[test]
fn damaged_excerpt_agrees_with_full_logs() {
    let samples = samples();
    let config = quorumscope_testing::property_config!(sweep::cases(2000));
    let damages = 0..HARMLESS.len() + LOSSY.len();
    proptest!(config, |((sample, file, start) in any::<(Index, Index, Index)>(), (length, damage) in (5..=40_usize, damages))| {
        let sample = sample.get(&samples);
        let file = file.index(sample.files.len());
        let start = start.index(sample.files[file].1.lines().count().saturating_sub(4).max(1));
        sample.check(file, start, length, damage).map_err(TestCaseError::fail)?;
    });
}

#[test]
fn single_log_agrees_with_full_logs() {
    for sample in samples() {
        for (file, (_, text)) in sample.files.iter().enumerate() {
            sample.check(file, 0, text.lines().count(), 0).unwrap_or_else(|error| panic!("{error}"));
        }
    }
}

#[test]
fn records_that_share_a_line_keep_their_order() {
    let sample = samples().into_iter().find(|sample| sample.files[0].0.contains("etcd-3.5-restarted")).unwrap();
    let damage = HARMLESS.iter().position(|(kind, _)| *kind == "two on a line").unwrap();
    assert_eq!(sample.check(1, 24, 10, damage), Ok(()));
}
