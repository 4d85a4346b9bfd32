//! Decides which sources belong to the cluster, and which member wrote each.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::READERS;
use super::event::{EventKind, MemberIndex};
use super::gather::{Collector, Names, Source};
use super::incident::MAX_READ;
use super::stamp::SECOND;
use crate::Timestamp;

/// An id of at least this length is assumed to be random and unique across clusters, unlike `n1`.
pub(super) const UNIQUE_ID: usize = 12;
/// How long a new member may log its address before any line associates the address with its id.
const JOINING: i64 = 60 * SECOND;

/// Resolves an address to the id that it had at time `at`. Ids and addresses without a known id resolve to themselves.
pub(super) fn resolve(names: &Names, member: MemberIndex, at: Timestamp) -> MemberIndex {
    let ids = names.addresses.range((member, 0)..=(member, MemberIndex::MAX)).map(|(&(_, id), &since)| (since, id));
    let current = ids.clone().filter(|&(since, _)| since <= at + JOINING).max();
    current.or_else(|| ids.min()).map_or(member, |(_, id)| id)
}

/// Partitions the sources into those of the cluster with the most writers and those of other clusters.
pub(super) fn split(gathered: &Collector) -> (Vec<usize>, Vec<usize>) {
    let Collector { sources, names, .. } = gathered;
    let mut events = vec![0_usize; sources.len()];
    gathered
        .events
        .iter()
        .filter(|event| event.kind != EventKind::ClockJump)
        .for_each(|event| events[event.source] += 1);
    let keys: Vec<BTreeSet<MemberIndex>> = sources.iter().map(|source| keys(source, names)).collect();
    // Sources that share a key get one group.
    let mut groups: Vec<usize> = (0..sources.len()).collect();
    let mut first_with = BTreeMap::new();
    for (n, source) in sources.iter().enumerate() {
        for key in keys[n].iter().copied().chain(source.cluster) {
            let (old, new) = (groups[n], groups[*first_with.entry((source.reader, key)).or_insert(n)]);
            if old != new {
                groups[..=n].iter_mut().filter(|group| **group == old).for_each(|group| *group = new);
            }
        }
    }
    let mut weights = BTreeMap::<_, (BTreeSet<_>, usize, Reverse<usize>)>::new();
    for (n, source) in sources.iter().enumerate().filter(|&(n, _)| events[n] > 0) {
        let (writers, sum, _) = weights.entry(groups[n]).or_insert((BTreeSet::new(), 0, Reverse(n)));
        writers.insert(source.writers.first().copied().ok_or(source.file));
        *sum += events[n];
    }
    let Some((&main, _)) = weights.iter().max_by_key(|(_, (writers, sum, first))| (writers.len(), *sum, *first)) else {
        return (Vec::new(), Vec::new());
    };
    let of_main = || sources.iter().zip(&groups).filter(|&(_, &group)| group == main).map(|(source, _)| source);
    let ids: Vec<MemberIndex> = of_main().filter_map(|source| source.cluster).collect();
    let id = ids.iter().copied().max_by_key(|id| ids.iter().filter(|&other| other == id).count());
    // A source that names only its writer is indistinguishable from a quiet member of this cluster.
    let belongs = |&n: &usize| {
        let same_id = id.zip(sources[n].cluster).is_none_or(|(a, b)| a == b);
        sources[n].reader == sources[main].reader && same_id && (groups[n] == main || keys[n].len() < 2)
    };
    let (ours, mut others): (Vec<usize>, Vec<usize>) = (0..sources.len()).partition(belongs);
    others.retain(|&n| events[n] > 0);
    (ours, others)
}

/// Returns the keys that identify a source's cluster: its unique ids, and the addresses without such an id.
fn keys(source: &Source, names: &Names) -> BTreeSet<MemberIndex> {
    let is_address = |member: MemberIndex| names.texts[member].contains(':');
    let is_unique = |member: MemberIndex| !is_address(member) && names.texts[member].len() >= UNIQUE_ID;
    let paired = |member: MemberIndex| {
        source.mentions.iter().any(|&id| is_unique(id) && names.addresses.contains_key(&(member, id)))
    };
    let key = |&member: &MemberIndex| match resolve(names, member, source.last) {
        _ if paired(member) => None,
        id if is_unique(id) => Some(id),
        _ => is_address(member).then_some(member),
    };
    source.mentions.iter().filter_map(key).collect()
}

/// Determines the first writer of each source in `ours`, if possible.
///
/// hashicorp/raft's JSON never names the writer. It is inferred as the member that the source never mentions as a peer
/// and that is not writing another source at that time. Any remaining source is attributed to the writer of a file with
/// the same name, or to the member after which its file or host is named.
pub(super) fn writers(gathered: &Collector, ours: &[usize], files: &[String]) -> BTreeMap<usize, MemberIndex> {
    let Collector { sources, names, events, .. } = gathered;
    let resolved =
        |set: &BTreeSet<MemberIndex>, at| set.iter().map(|&member| resolve(names, member, at)).collect::<BTreeSet<_>>();
    let peers: BTreeMap<usize, _> = ours.iter().map(|&n| (n, resolved(&sources[n].peers, sources[n].last))).collect();
    let mut found = BTreeMap::new();
    for &n in ours {
        let source = &sources[n];
        let joined = source
            .first_joined
            .map(|member| resolve(names, member, source.first))
            .filter(|member| !peers[&n].contains(member));
        found.extend(
            source
                .writers
                .first()
                .map(|&member| resolve(names, member, source.first))
                .or(joined)
                .map(|member| (n, member)),
        );
    }
    let members: BTreeSet<MemberIndex> =
        ours.iter().flat_map(|&n| resolved(&sources[n].mentions, sources[n].last)).collect();
    // Client agents log these events too.
    let in_raft =
        |kind| !matches!(kind, EventKind::Stopping | EventKind::ClockJump | EventKind::NoLeader | EventKind::Announced);
    let mut open: BTreeSet<usize> =
        events.iter().filter(|event| in_raft(event.kind)).map(|event| event.source).collect();
    // A voter list includes the writer, unless the writer has removed itself.
    let mut listed: BTreeSet<usize> =
        events.iter().filter(|event| !event.voters.is_empty()).map(|e| e.source).collect();
    events
        .iter()
        .filter(|event| event.kind == EventKind::RemovedSelf)
        .for_each(|event| _ = listed.remove(&event.source));
    // Each round can identify one more member of a seven-member cluster.
    for _ in 0..7 {
        open.retain(|&n| {
            peers.contains_key(&n) && !found.contains_key(&n) && READERS[sources[n].reader].server.is_none()
        });
        for &n in &open {
            let overlaps = |other: &Source| other.first < sources[n].last && sources[n].first < other.last;
            let busy: BTreeSet<MemberIndex> =
                found.iter().filter(|&(&m, _)| overlaps(&sources[m])).map(|(_, &member)| member).collect();
            let possible: Vec<MemberIndex> = members.difference(&peers[&n]).copied().collect();
            let idle: Vec<MemberIndex> = possible.iter().copied().filter(|member| !busy.contains(member)).collect();
            // An excerpt may name only some members, and not its writer.
            if let (&[member], _) | (_, &[member]) = (&possible[..], &idle[..])
                && ((members.len() >= 3 && ours.len() > 1) || listed.contains(&n))
            {
                found.insert(n, member);
            }
        }
    }
    // Go's network errors have the writer's own host: `read tcp HOST:PORT->PEER`.
    for event in events
        .iter()
        .filter(|event| event.kind == EventKind::Unreachable && open.contains(&event.source))
        .take(MAX_READ)
    {
        let Some((host, _)) = event
            .text
            .split_once("read tcp ")
            .filter(|(_, rest)| rest.split(' ').next().is_some_and(|pair| pair.matches(':').count() > 2))
            .and_then(|(_, rest)| rest.split_once(':'))
        else {
            continue;
        };
        let on_host = (0..names.texts.len())
            .filter(|&name| names.texts[name].split_once(':').is_some_and(|(known, _)| known == host));
        let on_host: Vec<_> = on_host.map(|address| resolve(names, address, event.at)).collect();
        if let [member] = on_host[..]
            && !peers[&event.source].contains(&member)
        {
            found.entry(event.source).or_insert(member);
        }
    }
    let mut families = BTreeMap::<_, BTreeSet<MemberIndex>>::new();
    for (&n, &member) in &found {
        families.entry(family(&sources[n], files)).or_default().insert(member);
    }
    for &n in ours {
        let before = sources[n].continues.filter(|_| !open.contains(&n)).and_then(|before| found.get(&before)).copied();
        let only = families.get(&family(&sources[n], files)).filter(|all| all.len() == 1).and_then(BTreeSet::first);
        if let Some(member) = only.copied().or(before).filter(|member| !peers[&n].contains(member)) {
            found.entry(n).or_insert(member);
        }
    }
    for &n in ours.iter().filter(|n| !found.contains_key(n)).collect::<Vec<_>>() {
        let (file, tag, _) = family(&sources[n], files);
        let hint = if tag.is_empty() { file.rsplit(['/', '\\']).next() } else { tag.split(' ').next() };
        // Nomad appends the region to a name.
        let is_named = |member: MemberIndex| names.texts[member].split('.').next() == hint;
        let labelled = names.labels.iter().filter(|&(_, &name)| is_named(name));
        let labelled = labelled.map(|(&member, _)| resolve(names, member, sources[n].last));
        let named: BTreeSet<MemberIndex> =
            members.iter().copied().filter(|&member| is_named(member)).chain(labelled).collect();
        if let Some(&member) = named.first().filter(|member| named.len() == 1 && !peers[&n].contains(member)) {
            found.insert(n, member);
        }
    }
    found
}

/// Returns the key shared by one member's rotated files and successive processes: `m1` for `m1.log.2`, and `host etcd`
/// for `host etcd[123]`.
pub(super) fn family<'a>(source: &'a Source, files: &'a [String]) -> (&'a str, &'a str, usize) {
    let file = files[source.file].as_str();
    let tag =
        source.tag.rfind('[').filter(|&start| start > 0).map_or(source.tag.as_str(), |start| &source.tag[..start]);
    (file.rfind(".log").map_or(file, |end| &file[..end]), tag, source.section)
}
