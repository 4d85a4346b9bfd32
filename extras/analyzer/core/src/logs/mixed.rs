//! Detects files that interleave untagged lines of several members, and keeps only the lines with a known writer.

use std::collections::{BTreeMap, BTreeSet};

use super::FORMATS;
use super::event::{Event, EventKind};
use super::gather::Collector;
use super::stamp::{MS, SECOND};
use super::writers::resolve_to_id;
use crate::Analysis;

/// The maximum delay between the line with the reason for a role change and the line with the new role.
const MAX_REASON_DELAY: i64 = 50 * MS;
/// The maximum number of other members' lines between those two lines.
const MAX_LINES_BETWEEN: usize = 16;
/// The minimum time before a replacement member writes to its predecessor's file.
const MIN_REPLACEMENT_TIME: i64 = 2 * SECOND;

/// Drops the lines that cannot be attributed to a member. Returns whether any file mixes members.
///
/// `events` must be in line order.
pub(super) fn drop_unattributable_events(
    events: &mut Vec<Event>,
    collector: &Collector,
    analysis: &mut Analysis,
) -> bool {
    let mut mixed_sources = alternating_sources(events, collector);
    mixed_sources.extend(contradictory_sources(events, collector));
    // ZooKeeper and Ceph name the writer in each line.
    let sources_with_unnamed_writers: BTreeSet<usize> =
        events.iter().filter(|event| !event.names_writer).map(|event| event.source).collect();
    mixed_sources.retain(|&source| {
        sources_with_unnamed_writers.contains(&source) || FORMATS[collector.sources[source].format].server.is_none()
    });

    attribute_reasons(events);
    events.retain(|event| event.names_writer || !mixed_sources.contains(&event.source));
    resolve_acting_leader_lines(events, &mixed_sources);

    let mixed_files: BTreeSet<usize> = mixed_sources.iter().map(|&source| collector.sources[source].file).collect();
    for file in mixed_files {
        let name = &analysis.files[file];
        analysis.problems.push(format!(
            "{name} mixes logs of several members, so lines of unknown origin were skipped and no cause is \
             confirmed; provide a separate log file for each member."
        ));
    }
    !mixed_sources.is_empty()
}

/// Drops each `ActsAsLeader` event that repeats a `WonElection` event. An excerpt may start between the two, so a
/// `ActsAsLeader` event on its own becomes the win.
fn resolve_acting_leader_lines(events: &mut Vec<Event>, mixed_sources: &BTreeSet<usize>) {
    let mut leading_sources = BTreeSet::new();
    events.retain_mut(|event| {
        if event.kind == EventKind::ActsAsLeader {
            event.kind = EventKind::WonElection;
            let is_new_win = leading_sources.insert(event.source);
            return is_new_win && !mixed_sources.contains(&event.source);
        }
        if event.kind == EventKind::WonElection {
            leading_sources.insert(event.source);
        } else if event.kind.is_campaign() || event.kind == EventKind::Started {
            leading_sources.remove(&event.source);
        }
        true
    });
}

/// Returns the sources in which an earlier writer reappears, or one writer immediately follows another.
fn alternating_sources(events: &[Event], collector: &Collector) -> BTreeSet<usize> {
    let mut latest_by_source = BTreeMap::<usize, (&Event, usize)>::new();
    let mut mixed_sources = BTreeSet::new();
    let writer_of = |event: &Event| resolve_to_id(&collector.names, event.writer, event.at);
    for event in events.iter().filter(|event| event.names_writer) {
        let (previous, writer_runs) = latest_by_source.entry(event.source).or_insert((event, 1));
        let previous = std::mem::replace(previous, event);
        if writer_of(previous) != writer_of(event) {
            *writer_runs += 1;
            let is_too_soon = previous.writer != event.writer && event.at - previous.at < MIN_REPLACEMENT_TIME;
            if is_too_soon || *writer_runs > collector.sources[event.source].writers.len() {
                mixed_sources.insert(event.source);
            }
        }
    }
    mixed_sources
}

/// Returns the mixed sources among those that never name their writer, such as hashicorp/raft's JSON. A source is mixed
/// if its start lines name different members, or if it campaigns while it is leader.
fn contradictory_sources(events: &[Event], collector: &Collector) -> BTreeSet<usize> {
    let sources_with_names: BTreeSet<usize> =
        events.iter().filter(|event| event.names_writer).map(|event| event.source).collect();
    let mut leading_sources = BTreeSet::new();
    let mut first_writers = BTreeMap::new();
    let mut mixed_sources = BTreeSet::new();
    let is_library = |event: &&Event| FORMATS[collector.sources[event.source].format].server.is_none();

    for event in events.iter().filter(is_library).filter(|event| !sources_with_names.contains(&event.source)) {
        let is_contradiction = match event.kind {
            EventKind::WonElection => !leading_sources.insert(event.source),
            EventKind::ElectionTimeout | EventKind::Campaign => leading_sources.contains(&event.source),
            EventKind::Follower | EventKind::Started => {
                leading_sources.remove(&event.source);
                let names_writer =
                    event.kind == EventKind::Started && collector.sources[event.source].writers.contains(&event.writer);
                if !names_writer {
                    continue;
                }
                let writer = resolve_to_id(&collector.names, event.writer, event.at);
                let first_writer = *first_writers.entry(event.source).or_insert(writer);
                first_writer != writer
            }
            _ => false,
        };
        if is_contradiction {
            mixed_sources.insert(event.source);
        }
    }
    mixed_sources
}

/// Copies the writer from a role line to the preceding reason line. hashicorp/raft names the writer only in the former.
fn attribute_reasons(events: &mut [Event]) {
    for index in 0..events.len() {
        let reason = &events[index];
        let role_kind = match reason.kind {
            _ if reason.names_writer => continue,
            EventKind::ElectionTimeout => EventKind::Campaign,
            EventKind::WonElection => EventKind::ActsAsLeader,
            EventKind::SteppedDown => EventKind::Follower,
            _ => continue,
        };
        let next_events = events[index + 1..]
            .iter()
            .take(MAX_LINES_BETWEEN)
            .take_while(|event| event.at - reason.at < MAX_REASON_DELAY);
        let mut role_lines =
            next_events.filter(|event| event.source == reason.source && event.kind == role_kind && event.names_writer);
        if let Some(writer) = role_lines.next().map(|event| event.writer) {
            events[index].writer = writer;
            events[index].names_writer = true;
        }
    }
}
