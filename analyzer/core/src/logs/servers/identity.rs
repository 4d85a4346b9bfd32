//! Infers writers and addresses that no line states explicitly.
//!
//! These servers log their own identity only at startup. The writer of a log that has since been rotated can still be
//! inferred: the other members name the winner of its elections and mention it as a peer.

use std::collections::{BTreeMap, BTreeSet};

use crate::logs::READERS;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind, MemberIndex};
use crate::logs::gather::Collector;
use crate::logs::incident::MAX_READ;
use crate::logs::stamp::SECOND;
use crate::logs::writers::{family, resolve};

/// The sources that share a file name and a tag, and therefore a writer.
#[derive(Default)]
struct Family {
    sources: Vec<usize>,
    writer: Option<MemberIndex>,
    peers: BTreeSet<MemberIndex>,
}

/// Assigns writers to these servers' sources, and addresses to the writers.
pub(in crate::logs) fn identify(gathered: &mut Collector, files: &[String]) {
    let readers: BTreeSet<usize> = gathered.sources.iter().map(|source| source.reader).collect();
    for reader in readers.into_iter().filter(|&reader| READERS[reader].server.is_some()) {
        let mut families = families(gathered, reader, files);
        for n in 0..families.len() {
            let (id, address) =
                (by_exclusion(gathered, &families, n, false), by_exclusion(gathered, &families, n, true));
            let Some(writer) = families[n].writer.or(id).or(address) else { continue };
            families[n].writer = Some(writer);
            let names = &mut gathered.names;
            let has_address = names.texts[writer].contains(':') || names.addresses.keys().any(|&(_, id)| id == writer);
            if let Some(address) = address.filter(|_| !has_address) {
                names.addresses.insert((address, writer), gathered.sources[families[n].sources[0]].first);
            }
            for &source in &families[n].sources {
                if gathered.sources[source].writers.is_empty() {
                    gathered.sources[source].writers.push(writer);
                }
            }
        }
    }
}

fn families(gathered: &Collector, reader: usize, files: &[String]) -> Vec<Family> {
    let Collector { sources, events, names, .. } = gathered;
    let (mut families, mut indexes, mut of_source) = (Vec::<Family>::new(), BTreeMap::new(), BTreeMap::new());
    for (n, source) in sources.iter().enumerate().filter(|(_, source)| source.reader == reader) {
        // A jump back in time may begin another member's section.
        let index = *indexes.entry((family(source, files), source.continues)).or_insert(families.len());
        families.resize_with(families.len().max(index + 1), Family::default);
        families[index].sources.push(n);
        families[index].writer = families[index].writer.or(source.writers.first().copied());
        of_source.insert(n, index);
    }
    let mut sightings: Vec<&Event> = Vec::new();
    for event in events.iter().filter(|event| !matches!(event.kind, EventKind::Added | EventKind::Removed)) {
        let Some(&index) = of_source.get(&event.source) else { continue };
        families[index]
            .peers
            .extend(event.peer.into_iter().chain(event.leader).map(|member| resolve(names, member, event.at)));
        sightings.extend(
            Some(event).filter(|e| e.leader.is_some() && matches!(e.kind, EventKind::Follows | EventKind::Follower)),
        );
    }
    sightings.sort_by_key(|event| event.at);
    for won in events.iter().filter(|event| event.kind == EventKind::Won) {
        let Some(family) = of_source.get(&won.source).map(|&index| &mut families[index]) else { continue };
        let soon = sightings[sightings.partition_point(|event| event.at < won.at - SECOND)..].iter().take(MAX_READ);
        let same = soon.take_while(|event| event.at < won.at + SECOND).filter(|event| {
            event.group == won.group
                && event.source != won.source
                && event.term.is_none_or(|term| Some(term) == won.term)
        });
        // Use the last report, because a stale leader is reported before the real one.
        let named = same.last().and_then(|event| event.leader).filter(|member| !family.peers.contains(member));
        family.writer = family.writer.or(named);
    }
    families.retain(|family| family.writer.is_some() || !family.peers.is_empty());
    families
}

/// Returns the only id or address that all other logs mention as a peer and this one does not. Needs two other logs.
fn by_exclusion(gathered: &Collector, families: &[Family], n: usize, is_address: bool) -> Option<MemberIndex> {
    let mut others = families.iter().enumerate().filter(|&(m, _)| m != n).map(|(_, family)| family);
    let first = others.next().filter(|_| families.len() > 2)?;
    let mut common = first.peers.iter().copied().filter(|member| {
        gathered.names.texts[*member].contains(':') == is_address
            && others.clone().all(|family| family.peers.contains(member) && family.writer != Some(*member))
            && !families[n].peers.contains(member)
    });
    common.next().filter(|_| common.next().is_none())
}

/// Names a member that rejoined with a new id after its file.
pub(in crate::logs) fn name(cluster: &mut Cluster) {
    let Some(server) = cluster.reader.server else { return };
    let mut first_writers = BTreeMap::new();
    for event in cluster.events.iter().filter(|event| event.kind == EventKind::Started && server.named_by_files) {
        let first = *first_writers.entry(event.source).or_insert(event.me);
        let (file, lane) = (cluster.members[first].lane.clone(), &mut cluster.members[event.me].lane);
        if first != event.me && file.id.is_some() && lane.id.is_none() {
            let name = format!("{} ({})", file.name, lane.name);
            lane.id = Some(std::mem::replace(&mut lane.name, name));
        }
    }
}
