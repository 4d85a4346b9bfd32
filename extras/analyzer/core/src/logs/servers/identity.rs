//! Infers writers and addresses that no line states explicitly.
//!
//! These servers log their own identity only at startup. The writer of a log that has since been rotated can still be
//! inferred: the other members name the winner of its elections and mention it as a peer.

use std::collections::{BTreeMap, BTreeSet};

use crate::logs::FORMATS;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind, MemberIndex};
use crate::logs::gather::Collector;
use crate::logs::incident::MAX_SCANNED_EVENTS;
use crate::logs::stamp::SECOND;
use crate::logs::writers::{resolve_to_id, source_family};

/// The sources that share a file name and a tag, and therefore a writer.
#[derive(Default)]
struct SourceFamily {
    sources: Vec<usize>,
    writer: Option<MemberIndex>,
    peers: BTreeSet<MemberIndex>,
}

/// Assigns writers to these servers' sources, and addresses to the writers.
pub(in crate::logs) fn infer_writers_and_addresses(collector: &mut Collector, files: &[String]) {
    let formats: BTreeSet<usize> = collector.sources.iter().map(|source| source.format).collect();
    for format in formats.into_iter().filter(|&format| FORMATS[format].server.is_some()) {
        let mut families = group_into_families(collector, format, files);
        for index in 0..families.len() {
            let id = identify_by_exclusion(collector, &families, index, false);
            let address = identify_by_exclusion(collector, &families, index, true);
            let Some(writer) = families[index].writer.or(id).or(address) else { continue };
            families[index].writer = Some(writer);
            let names = &mut collector.names;
            let has_address = names.texts[writer].contains(':') || names.addresses.keys().any(|&(_, id)| id == writer);
            if !has_address && let Some(address) = address {
                names.addresses.insert((address, writer), collector.sources[families[index].sources[0]].first_at);
            }
            for &source in &families[index].sources {
                if collector.sources[source].writers.is_empty() {
                    collector.sources[source].writers.push(writer);
                }
            }
        }
    }
}

fn group_into_families(collector: &Collector, format: usize, files: &[String]) -> Vec<SourceFamily> {
    let Collector { sources, events, names, .. } = collector;
    let mut families = Vec::<SourceFamily>::new();
    let mut family_by_key = BTreeMap::new();
    let mut family_by_source = BTreeMap::new();
    for (source_index, source) in sources.iter().enumerate().filter(|(_, source)| source.format == format) {
        // A jump back in time may begin another member's section.
        let index = *family_by_key.entry((source_family(source, files), source.predecessor)).or_insert(families.len());
        families.resize_with(families.len().max(index + 1), SourceFamily::default);
        families[index].sources.push(source_index);
        families[index].writer = families[index].writer.or(source.writers.first().copied());
        family_by_source.insert(source_index, index);
    }

    let mut leader_reports: Vec<&Event> = Vec::new();
    for event in events.iter().filter(|event| !matches!(event.kind, EventKind::MemberAdded | EventKind::MemberRemoved))
    {
        let Some(&index) = family_by_source.get(&event.source) else { continue };
        for member in [event.peer, event.leader].into_iter().flatten() {
            families[index].peers.insert(resolve_to_id(names, member, event.at));
        }
        if event.leader.is_some() && matches!(event.kind, EventKind::FollowsLeader | EventKind::Follower) {
            leader_reports.push(event);
        }
    }

    leader_reports.sort_by_key(|event| event.at);

    // The writer of an election win is the leader that the other logs name at that time.
    for win in events.iter().filter(|event| event.kind == EventKind::WonElection) {
        let Some(family) = family_by_source.get(&win.source).map(|&index| &mut families[index]) else { continue };
        let later_reports = leader_reports[leader_reports.partition_point(|event| event.at < win.at - SECOND)..]
            .iter()
            .take(MAX_SCANNED_EVENTS);
        let matching_reports = later_reports.take_while(|event| event.at < win.at + SECOND).filter(|event| {
            event.group == win.group
                && event.source != win.source
                && event.term.is_none_or(|term| Some(term) == win.term)
        });
        // Use the last report, because a stale leader is reported before the real one.
        let named_leader =
            matching_reports.last().and_then(|event| event.leader).filter(|member| !family.peers.contains(member));
        family.writer = family.writer.or(named_leader);
    }
    families.retain(|family| family.writer.is_some() || !family.peers.is_empty());
    families
}

/// Returns the only id or address that all other logs mention as a peer and this one does not. Needs two other logs.
fn identify_by_exclusion(
    collector: &Collector,
    families: &[SourceFamily],
    index: usize,
    is_address: bool,
) -> Option<MemberIndex> {
    if families.len() <= 2 {
        return None;
    }
    let mut others = families[..index].iter().chain(&families[index + 1..]);
    let first_other = others.next()?;

    let mut candidates = first_other.peers.clone();
    candidates.retain(|&member| collector.names.texts[member].contains(':') == is_address);
    candidates.retain(|member| !families[index].peers.contains(member));
    for other in others {
        candidates.retain(|&member| other.peers.contains(&member) && other.writer != Some(member));
    }
    if candidates.len() == 1 { candidates.pop_first() } else { None }
}

/// Names a member that rejoined with a new id after its file.
pub(in crate::logs) fn name_rejoined_members(cluster: &mut Cluster) {
    let Some(server) = cluster.format.server else { return };
    let mut first_writers = BTreeMap::new();
    for event in cluster.events.iter().filter(|event| event.kind == EventKind::Started && server.named_by_files) {
        let first_writer = *first_writers.entry(event.source).or_insert(event.writer);
        let first_lane = cluster.members[first_writer].lane.clone();
        let lane = &mut cluster.members[event.writer].lane;
        if first_writer != event.writer && first_lane.id.is_some() && lane.id.is_none() {
            let name = format!("{} ({})", first_lane.name, lane.name);
            lane.id = Some(std::mem::replace(&mut lane.name, name));
        }
    }
}
