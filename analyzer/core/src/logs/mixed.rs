//! Detects files that interleave untagged lines of several members, and keeps only the lines with a known writer.

use std::collections::{BTreeMap, BTreeSet};

use super::READERS;
use super::event::{Event, EventKind};
use super::gather::Collector;
use super::stamp::{MS, SECOND};
use super::writers::resolve;
use crate::Analysis;

/// The maximum delay between the line with the reason for a role change and the line with the new role.
const AT_ONCE: i64 = 50 * MS;
/// The maximum number of other members' lines between those two lines.
const MAX_BETWEEN: usize = 16;
/// The minimum time before a replacement member writes to its predecessor's file.
const MIN_REPLACEMENT: i64 = 2 * SECOND;

/// Drops the lines that cannot be attributed to a member. Returns whether any file mixes members.
///
/// `events` must be in line order.
pub(super) fn separate(events: &mut Vec<Event>, gathered: &Collector, analysis: &mut Analysis) -> bool {
    let mut mixed = &alternating(events, gathered) | &contradicting(events, gathered);
    // ZooKeeper and Ceph name the writer in each line.
    let unsigned: BTreeSet<usize> = events.iter().filter(|event| !event.signed).map(|event| event.source).collect();
    mixed.retain(|&source| unsigned.contains(&source) || READERS[gathered.sources[source].reader].server.is_none());
    attribute_reasons(events);
    events.retain(|event| event.signed || !mixed.contains(&event.source));
    // An excerpt may start after the `Won` line.
    let mut leading = BTreeSet::new();
    events.retain_mut(|event| {
        let is_new = match event.kind {
            EventKind::Won | EventKind::Leads => leading.insert(event.source),
            kind if kind.is_campaign() || kind == EventKind::Started => !leading.remove(&event.source),
            _ => true,
        };
        let repeats = event.kind == EventKind::Leads && (!is_new || mixed.contains(&event.source));
        event.kind = if event.kind == EventKind::Leads { EventKind::Won } else { event.kind };
        !repeats
    });
    let files: BTreeSet<usize> = mixed.iter().map(|&source| gathered.sources[source].file).collect();
    analysis.problems.extend(files.into_iter().map(|file| {
        let name = &analysis.files[file];
        format!(
            "{name} mixes logs of several members, so lines of unknown origin were skipped and no cause is \
             confirmed; provide a separate log file for each member."
        )
    }));
    !mixed.is_empty()
}

/// Returns the sources in which an earlier writer reappears, or one writer immediately follows another.
fn alternating(events: &[Event], gathered: &Collector) -> BTreeSet<usize> {
    let (mut turns, mut mixed) = (BTreeMap::<usize, (&Event, usize)>::new(), BTreeSet::new());
    let writer = |event: &Event| resolve(&gathered.names, event.me, event.at);
    for event in events.iter().filter(|event| event.signed) {
        let (last, count) = turns.entry(event.source).or_insert((event, 1));
        let last = std::mem::replace(last, event);
        if writer(last) != writer(event) {
            *count += 1;
            let soon = last.me != event.me && event.at - last.at < MIN_REPLACEMENT;
            if soon || *count > gathered.sources[event.source].writers.len() {
                mixed.insert(event.source);
            }
        }
    }
    mixed
}

/// Returns the mixed sources among those that never name their writer, such as hashicorp/raft's JSON. A source is mixed
/// if its start lines name different members, or if it campaigns while it is leader.
fn contradicting(events: &[Event], gathered: &Collector) -> BTreeSet<usize> {
    let signed: BTreeSet<usize> = events.iter().filter(|event| event.signed).map(|event| event.source).collect();
    let (mut leading, mut writers, mut mixed) = (BTreeSet::new(), BTreeMap::new(), BTreeSet::new());
    let is_library = |event: &&Event| READERS[gathered.sources[event.source].reader].server.is_none();
    for event in events.iter().filter(is_library).filter(|event| !signed.contains(&event.source)) {
        let several = match event.kind {
            EventKind::Won => !leading.insert(event.source),
            EventKind::TimedOut | EventKind::Campaign => leading.contains(&event.source),
            EventKind::Follower | EventKind::Started => {
                leading.remove(&event.source);
                let me = (event.kind == EventKind::Started).then(|| resolve(&gathered.names, event.me, event.at));
                let named = me.filter(|_| gathered.sources[event.source].writers.contains(&event.me));
                named.is_some_and(|me| *writers.entry(event.source).or_insert(me) != me)
            }
            _ => false,
        };
        if several {
            mixed.insert(event.source);
        }
    }
    mixed
}

/// Copies the writer from a role line to the preceding reason line. hashicorp/raft names the writer only in the former.
fn attribute_reasons(events: &mut [Event]) {
    for n in 0..events.len() {
        let reason = &events[n];
        let role = match reason.kind {
            _ if reason.signed => continue,
            EventKind::TimedOut => EventKind::Campaign,
            EventKind::Won => EventKind::Leads,
            EventKind::SteppedDown => EventKind::Follower,
            _ => continue,
        };
        let soon = events[n + 1..].iter().take(MAX_BETWEEN).take_while(|event| event.at - reason.at < AT_ONCE);
        let mut roles = soon.filter(|event| event.source == reason.source && event.kind == role && event.signed);
        if let Some(me) = roles.next().map(|event| event.me) {
            (events[n].me, events[n].signed) = (me, true);
        }
    }
}
