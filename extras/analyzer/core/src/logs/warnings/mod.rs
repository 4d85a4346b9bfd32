//! Keeps the warnings and errors that no pattern table knows, from a log of any system.
//!
//! `line` reads a level and a message, `template` groups the messages, and `condition` recognizes errors that state a
//! cause. `summary` is the whole analysis if the input has no known consensus message.

pub(super) mod condition;
pub(super) mod line;
pub(super) mod summary;
mod template;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::condition::Weight;
pub(super) use self::template::Template;
use self::template::Templates;
use quorumscope_lab::text::pluralize;

use super::build::Quotes;
use super::cluster::Cluster;
use super::event::{Event, EventKind, MemberIndex};
use super::gather::{MAX_QUOTE_BYTES, truncate_with_ellipsis};
use super::persistence::has_passed;
use super::stamp::SECOND;
use crate::{Analysis, Level, Timestamp, Warning};

/// The maximum number of groups and of bursts, about 15 MB together. Severe lines may use as many groups again.
const MAX_GROUPS: usize = 6000;
const MAX_BURSTS: usize = 10_000;

/// A message starts a new burst after this long without it. Steady noise is thus never quoted near an event.
const BURST_GAP: i64 = 10 * SECOND;

/// The maximum number of templates in an analysis, and of lines quoted near one event.
const MAX_LISTED: usize = 200;
const MAX_NEARBY: usize = 4;

/// The maximum length in bytes of a message that is quoted within a sentence.
const MAX_MESSAGE: usize = 260;

/// The time of a line that has no timestamp and follows no line with one.
pub(super) const NO_TIME: Timestamp = 0;

/// The position and the writer of a line.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub file: usize,
    pub line_number: u64,
    /// `None` if no known server wrote the line.
    pub source: Option<usize>,
    pub writer: MemberIndex,
    pub at: Timestamp,
    /// Whether `at` is the line's own timestamp, rather than that of a neighbour.
    pub is_timed: bool,
}

/// The lines of one source that share a template.
pub(super) struct WarningGroup {
    pub template: usize,
    pub origin: Origin,
    pub count: u64,
    pub first_line: Event,
    pub last_line: Event,
}

#[derive(Default)]
pub(super) struct Warnings {
    templates: Templates,
    groups: BTreeMap<GroupKey, WarningGroup>,
    /// The first line of each burst. Sorted by time once [`Self::update_lines`] has run.
    bursts: Vec<(GroupKey, Event)>,
    /// The number of lines that exceeded `MAX_GROUPS`.
    dropped_line_count: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey {
    file: usize,
    source: Option<usize>,
    template: usize,
}

impl Warnings {
    /// Keeps `text` if it is a warning or worse, and returns whether it did. If `is_thorough` is set, also keeps other
    /// lines that report a failure.
    pub fn add(&mut self, text: &str, origin: Origin, is_thorough: bool) -> bool {
        let (level, after_level) = match line::find_level(text) {
            Some((Level::Info, after_level))
                if !is_thorough || !line::reports_failure(line::extract_message(after_level).text) =>
            {
                return false;
            }
            Some(level_and_rest) => level_and_rest,
            None if line::is_exception(text)
                || ((origin.is_timed || line::has_time_of_day(text)) && line::reports_failure(text)) =>
            {
                (Level::Unstated, text)
            }
            None if states_condition(text, origin, is_thorough) => (Level::Unstated, text),
            None => return false,
        };

        // Open vSwitch logs its rate limit at the level of the lines that it suppresses.
        if after_level.trim().is_empty() || after_level.trim_end().ends_with("due to excessive rate") {
            return false;
        }
        let template = self.templates.find_or_add(level, line::extract_message(after_level));
        let is_severe = self.templates.all[template].is_blocking();
        let key = GroupKey { file: origin.file, source: origin.source, template };
        let max_groups = if is_severe { 2 * MAX_GROUPS } else { MAX_GROUPS };
        if self.groups.len() >= max_groups && !self.groups.contains_key(&key) {
            self.dropped_line_count += 1;
            return true;
        }

        let event = Event {
            writer: origin.writer,
            line_number: origin.line_number,
            // The cause of an error is often at the end of a long line.
            text: truncate_with_ellipsis(
                text,
                if is_severe || is_thorough { 2 * MAX_QUOTE_BYTES } else { MAX_QUOTE_BYTES },
            )
            .into(),
            ..Event::new(EventKind::Identity, origin.at)
        };
        let new_group =
            || WarningGroup { template, origin, count: 0, first_line: event.clone(), last_line: event.clone() };
        let group = self.groups.entry(key).or_insert_with(new_group);
        if group.count == 0 || level == Level::Fatal || event.at - group.last_line.at > BURST_GAP {
            self.bursts.push((key, event.clone()));
        }

        group.count += 1;
        group.last_line = event;
        if self.bursts.len() > MAX_BURSTS {
            self.bursts.sort_by_key(|(key, line)| Reverse((self.templates.all[key.template].level, line.at)));
            self.bursts.truncate(MAX_BURSTS / 2);
        }
        true
    }

    pub fn groups(&self) -> impl Iterator<Item = (&Template, &WarningGroup)> + Clone {
        self.groups.values().map(|group| (&self.templates.all[group.template], group))
    }

    /// Whether some line of at least this `level` states no known condition.
    pub fn has_uninterpreted(&self, level: Level) -> bool {
        self.groups().any(|(template, _)| template.level >= level && template.condition.is_none())
    }

    pub fn retain(&mut self, keep: impl Fn(&Template, &Origin) -> bool) {
        self.groups.retain(|_, group| keep(&self.templates.all[group.template], &group.origin));
        self.bursts.retain(|(key, _)| self.groups.contains_key(key));
    }

    /// Calls `change` with each stored line, its file and its source.
    pub fn update_lines(&mut self, change: &mut dyn FnMut(&mut Event, usize, Option<usize>)) {
        for (key, group) in &mut self.groups {
            change(&mut group.first_line, key.file, key.source);
            change(&mut group.last_line, key.file, key.source);
        }
        for (key, line) in &mut self.bursts {
            change(line, key.file, key.source);
        }
        self.bursts.sort_by_key(|(_, line)| line.at);
    }

    /// Returns the first line of each burst that starts in `from..=until`, with its template and its group.
    pub fn bursts_between(
        &self,
        from: Timestamp,
        until: Timestamp,
    ) -> impl Iterator<Item = (&Template, &WarningGroup, &Event)> {
        let later_bursts = &self.bursts[self.bursts.partition_point(|(_, line)| line.at < from)..];
        let bursts_in_range = later_bursts.iter().take_while(move |(_, line)| line.at <= until);
        bursts_in_range.filter_map(|(key, line)| Some((&self.templates.all[key.template], self.groups.get(key)?, line)))
    }

    /// Returns the most severe lines that start a burst in `from..=until`, one per template.
    pub fn most_severe_between(&self, from: Timestamp, until: Timestamp) -> Vec<&Event> {
        let mut lines = BTreeMap::new();
        for (template, group, line) in self.bursts_between(from, until) {
            lines.entry((template.rank(), group.template)).or_insert(line);
        }
        lines.into_values().take(MAX_NEARBY).collect()
    }
}

/// Whether a line without a level states a known condition and is not prose, which starts with a capital.
fn states_condition(text: &str, origin: Origin, is_thorough: bool) -> bool {
    let is_lowercase = text.starts_with(char::is_lowercase);
    let min_weight = if is_lowercase && origin.source.is_some() && text.contains('/') {
        // A start script or a tool writes plain lines between the server's.
        Weight::Symptom
    } else if is_thorough && (is_lowercase || text.starts_with("Failed ")) {
        // A paste may have lost the start of each line.
        Weight::Fault
    } else {
        return false;
    };
    condition::find_in_message(text).is_some_and(|condition| condition.weight >= min_weight)
}

/// Whether a line states an error that affects a member as a whole.
pub(super) fn states_blocking_error(line: &str) -> bool {
    condition::find_in_message(line).is_some_and(|condition| condition.weight == Weight::Blocking)
}

/// Returns the message of a line, for quoting within a sentence.
pub(super) fn quotable_message(event: &Event) -> String {
    let rest = line::find_level(&event.text).map_or(&*event.text, |(_, rest)| rest);
    let message = line::extract_message(rest).with_error();
    if message.len() <= MAX_MESSAGE {
        return message;
    }
    // A chain of errors ends with its cause.
    let tail_start = message.floor_char_boundary(message.len() - MAX_MESSAGE / 2);
    truncate_with_ellipsis(&message, MAX_MESSAGE / 2) + &message[tail_start..]
}

/// Adds the templates to the analysis, the most telling first.
pub(super) fn add_to_analysis(cluster: &Cluster, quotes: &mut Quotes, analysis: &mut Analysis) {
    let warnings = &cluster.warnings;
    let mut by_template = BTreeMap::<usize, Vec<&WarningGroup>>::new();
    for group in warnings.groups.values() {
        by_template.entry(group.template).or_default().push(group);
    }
    let line_count = |groups: &[&WarningGroup]| groups.iter().map(|group| group.count).sum::<u64>();
    let mut ranked_templates = BTreeSet::new();
    for (&index, groups) in &by_template {
        ranked_templates.insert((warnings.templates.all[index].rank(), Reverse(line_count(groups)), index));
    }

    let mut unlisted_lines = warnings.dropped_line_count;
    for (Reverse((.., level)), Reverse(count), index) in ranked_templates {
        if analysis.warnings.len() >= MAX_LISTED {
            unlisted_lines += count as usize;
            continue;
        }
        let groups = &by_template[&index];
        let first_line = groups.iter().map(|group| &group.first_line).min_by_key(|line| line.at);
        let last_line = groups.iter().map(|group| &group.last_line).max_by_key(|line| line.at);
        let Some(first_line) = first_line else { continue };
        analysis.warnings.push(Warning {
            level,
            template: warnings.templates.all[index].words.join(" "),
            example: quotable_message(first_line),
            count,
            has_passed: groups.iter().all(|group| has_passed(cluster, &warnings.templates.all[index], group)),
            lines: quotes.quote_all([Some(first_line), last_line].into_iter().flatten()),
        });
    }

    if unlisted_lines > 0 {
        let lines = pluralize(unlisted_lines, "line");
        analysis.missing.push(format!("The list of warnings omits {lines} of the rarer kinds; open a shorter period."));
    }
}
