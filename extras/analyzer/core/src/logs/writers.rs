//! Decides which sources belong to the cluster, and which member wrote each.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::FORMATS;
use super::event::{EventKind, MemberIndex};
use super::gather::{Collector, NameTable, Source};
use super::incident::MAX_SCANNED_EVENTS;
use super::stamp::SECOND;
use crate::Timestamp;

/// An id of at least this length is assumed to be random and unique across clusters, unlike `n1`.
pub(super) const MIN_UNIQUE_ID_LENGTH: usize = 12;
/// How long a new member may log its address before any line associates the address with its id.
const MAX_JOIN_TIME: i64 = 60 * SECOND;

/// Resolves an address to the id that it had at time `at`. Ids and addresses without a known id resolve to themselves.
pub(super) fn resolve_to_id(names: &NameTable, member: MemberIndex, at: Timestamp) -> MemberIndex {
    let pairs = names.addresses.range((member, 0)..=(member, MemberIndex::MAX));
    let ids_by_time = pairs.map(|(&(_, id), &first_seen)| (first_seen, id));
    let current = ids_by_time.clone().filter(|&(first_seen, _)| first_seen <= at + MAX_JOIN_TIME).max();
    match current.or_else(|| ids_by_time.min()) {
        Some((_, id)) => id,
        None => member,
    }
}

/// Partitions the sources into those of the cluster with the most writers and those of other clusters.
pub(super) fn partition_by_cluster(collector: &Collector) -> (Vec<usize>, Vec<usize>) {
    let Collector { sources, names, events, .. } = collector;
    let mut event_counts = vec![0_usize; sources.len()];
    for event in events.iter().filter(|event| event.kind != EventKind::ClockJump) {
        event_counts[event.source] += 1;
    }
    let keys: Vec<BTreeSet<MemberIndex>> = sources.iter().map(|source| cluster_keys(source, names)).collect();
    let groups = group_sources(sources, &keys);
    let Some(main_group) = largest_group(sources, &groups, &event_counts) else { return (Vec::new(), Vec::new()) };

    // The cluster's id is the most frequent one in its group.
    let main_sources = (0..sources.len()).filter(|&index| groups[index] == main_group);
    let ids: Vec<MemberIndex> = main_sources.filter_map(|index| sources[index].cluster).collect();
    let cluster_id = ids.iter().copied().max_by_key(|id| ids.iter().filter(|&other| other == id).count());

    let mut own_sources = Vec::new();
    let mut foreign_sources = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let has_same_format = source.format == sources[main_group].format;
        let has_other_id = cluster_id.is_some() && source.cluster.is_some() && source.cluster != cluster_id;
        // A source that names only its writer is indistinguishable from a quiet member of this cluster.
        let may_belong = groups[index] == main_group || keys[index].len() < 2;
        if has_same_format && !has_other_id && may_belong {
            own_sources.push(index);
        } else if event_counts[index] > 0 {
            foreign_sources.push(index);
        }
    }
    (own_sources, foreign_sources)
}

/// Puts the sources that share a key into one group. Returns each source's group, as the index of one of its sources.
fn group_sources(sources: &[Source], keys: &[BTreeSet<MemberIndex>]) -> Vec<usize> {
    let mut groups: Vec<usize> = (0..sources.len()).collect();
    let mut first_source_by_key = BTreeMap::new();
    for (index, source) in sources.iter().enumerate() {
        for key in keys[index].iter().copied().chain(source.cluster) {
            let first_source = *first_source_by_key.entry((source.format, key)).or_insert(index);
            let old_group = groups[index];
            let new_group = groups[first_source];
            if old_group == new_group {
                continue;
            }
            for group in groups[..=index].iter_mut().filter(|group| **group == old_group) {
                *group = new_group;
            }
        }
    }
    groups
}

/// The size of a group of sources.
struct GroupSize {
    /// `Ok` with each named writer, or `Err` with the file of an unnamed one.
    writers: BTreeSet<Result<MemberIndex, usize>>,
    event_count: usize,
    first_source: usize,
}

/// Returns the group with the most writers. The number of events and then the order of the input break ties.
fn largest_group(sources: &[Source], groups: &[usize], event_counts: &[usize]) -> Option<usize> {
    let mut sizes = BTreeMap::new();
    for (index, source) in sources.iter().enumerate().filter(|&(index, _)| event_counts[index] > 0) {
        let size = sizes.entry(groups[index]).or_insert(GroupSize {
            writers: BTreeSet::new(),
            event_count: 0,
            first_source: index,
        });
        size.writers.insert(source.writers.first().copied().ok_or(source.file));
        size.event_count += event_counts[index];
    }
    let (&group, _) =
        sizes.iter().max_by_key(|(_, size)| (size.writers.len(), size.event_count, Reverse(size.first_source)))?;
    Some(group)
}

/// Returns the keys that identify a source's cluster: its unique ids, and the addresses without such an id.
fn cluster_keys(source: &Source, names: &NameTable) -> BTreeSet<MemberIndex> {
    let is_address = |member: MemberIndex| names.texts[member].contains(':');
    let is_unique_id = |member: MemberIndex| !is_address(member) && names.texts[member].len() >= MIN_UNIQUE_ID_LENGTH;

    let mut keys = BTreeSet::new();
    for &member in &source.mentions {
        let is_mentioned_with_id =
            source.mentions.iter().any(|&id| is_unique_id(id) && names.addresses.contains_key(&(member, id)));
        if is_mentioned_with_id {
            continue;
        }
        let id = resolve_to_id(names, member, source.last_at);
        if is_unique_id(id) {
            keys.insert(id);
        } else if is_address(member) {
            keys.insert(member);
        }
    }
    keys
}

/// Determines the first writer of each of `own_sources`, if possible.
///
/// hashicorp/raft's JSON never names the writer. It is inferred as the member that the source never mentions as a peer
/// and that is not writing another source at that time. Any remaining source is attributed to the writer of a file with
/// the same name, or to the member after which its file or host is named.
pub(super) fn infer_writers(
    collector: &Collector,
    own_sources: &[usize],
    files: &[String],
) -> BTreeMap<usize, MemberIndex> {
    let mut inference = WriterInference::new(collector, own_sources);
    inference.use_stated_writers();
    let unnamed_sources = inference.use_exclusion();
    inference.use_local_addresses(&unnamed_sources);
    inference.use_related_sources(files, &unnamed_sources);
    inference.use_file_and_host_names(files);
    inference.writers
}

/// The state of the search for each source's writer. Its methods go from strong evidence to weak.
struct WriterInference<'a> {
    collector: &'a Collector,
    own_sources: &'a [usize],
    /// Every member that the sources mention.
    members: BTreeSet<MemberIndex>,
    /// By source, the members that cannot be its writer.
    peers: BTreeMap<usize, BTreeSet<MemberIndex>>,
    /// By source, the writers that have been found so far.
    writers: BTreeMap<usize, MemberIndex>,
}

impl<'a> WriterInference<'a> {
    fn new(collector: &'a Collector, own_sources: &'a [usize]) -> Self {
        let mut members = BTreeSet::new();
        let mut peers = BTreeMap::new();
        for &index in own_sources {
            let source = &collector.sources[index];
            let to_id = |member: &MemberIndex| resolve_to_id(&collector.names, *member, source.last_at);
            members.extend(source.mentions.iter().map(to_id));
            peers.insert(index, source.peers.iter().map(to_id).collect());
        }
        Self { collector, own_sources, members, peers, writers: BTreeMap::new() }
    }

    fn is_peer(&self, source: usize, member: MemberIndex) -> bool {
        self.peers[&source].contains(&member)
    }

    /// Takes the writer that a source names, or else the first member that joined after its start.
    fn use_stated_writers(&mut self) {
        let Collector { sources, names, .. } = self.collector;
        for &index in self.own_sources {
            let source = &sources[index];
            if let Some(&writer) = source.writers.first() {
                self.writers.insert(index, resolve_to_id(names, writer, source.first_at));
            } else if let Some(first_joined) = source.first_joined {
                let member = resolve_to_id(names, first_joined, source.first_at);
                if !self.is_peer(index, member) {
                    self.writers.insert(index, member);
                }
            }
        }
    }

    /// Takes the only member that can be the writer. Returns the Raft servers' sources that the last round tried.
    fn use_exclusion(&mut self) -> BTreeSet<usize> {
        // Each round can identify one more member of a seven-member cluster.
        const ROUNDS: usize = 7;

        let Collector { sources, events, .. } = self.collector;
        // Client agents log these events too.
        let is_server_only = |kind| {
            !matches!(
                kind,
                EventKind::Stopping | EventKind::ClockJump | EventKind::NoLeader | EventKind::LeaderAnnounced
            )
        };
        let mut unnamed_sources: BTreeSet<usize> =
            events.iter().filter(|event| is_server_only(event.kind)).map(|event| event.source).collect();
        unnamed_sources
            .retain(|&index| self.peers.contains_key(&index) && FORMATS[sources[index].format].server.is_none());

        // A voter list includes the writer, unless the writer has removed itself.
        let mut sources_listing_writer: BTreeSet<usize> =
            events.iter().filter(|event| !event.voters.is_empty()).map(|event| event.source).collect();
        for removal in events.iter().filter(|event| event.kind == EventKind::RemovedSelf) {
            sources_listing_writer.remove(&removal.source);
        }

        // An excerpt may name only some members, and not its writer.
        let knows_all_members = self.members.len() >= 3 && self.own_sources.len() > 1;

        for _ in 0..ROUNDS {
            unnamed_sources.retain(|index| !self.writers.contains_key(index));
            for &index in &unnamed_sources {
                let is_writer_mentioned = knows_all_members || sources_listing_writer.contains(&index);
                if is_writer_mentioned && let Some(writer) = self.only_possible_writer(index) {
                    self.writers.insert(index, writer);
                }
            }
        }
        unnamed_sources
    }

    /// Returns the only member that is not a peer of the source, or else the only one that is also not busy writing
    /// another source at that time.
    fn only_possible_writer(&self, index: usize) -> Option<MemberIndex> {
        let mut candidates: Vec<MemberIndex> = self.members.difference(&self.peers[&index]).copied().collect();
        if candidates.len() > 1 {
            let source = &self.collector.sources[index];
            for (&other_index, &writer) in &self.writers {
                let other = &self.collector.sources[other_index];
                if other.first_at < source.last_at && source.first_at < other.last_at {
                    candidates.retain(|&candidate| candidate != writer);
                }
            }
        }
        match candidates[..] {
            [writer] => Some(writer),
            _ => None,
        }
    }

    /// Takes the only member on the host that a source's network errors have as their local address.
    fn use_local_addresses(&mut self, unnamed_sources: &BTreeSet<usize>) {
        let Collector { names, events, .. } = self.collector;
        let failures = events
            .iter()
            .filter(|event| event.kind == EventKind::PeerUnreachable && unnamed_sources.contains(&event.source));
        for failure in failures.take(MAX_SCANNED_EVENTS) {
            let Some(host) = local_host(&failure.text) else { continue };
            let is_on_host =
                |name: &MemberIndex| names.texts[*name].split_once(':').is_some_and(|(name_host, _)| name_host == host);
            let addresses: Vec<MemberIndex> = (0..names.texts.len()).filter(is_on_host).collect();
            let [address] = addresses[..] else { continue };
            let member = resolve_to_id(names, address, failure.at);
            if !self.is_peer(failure.source, member) {
                self.writers.entry(failure.source).or_insert(member);
            }
        }
    }

    /// Takes the only writer in the source's family, or else the writer of the source that it continues.
    fn use_related_sources(&mut self, files: &[String], unnamed_sources: &BTreeSet<usize>) {
        let Collector { sources, .. } = self.collector;
        let mut writers_by_family = BTreeMap::<_, BTreeSet<MemberIndex>>::new();
        for (&index, &writer) in &self.writers {
            writers_by_family.entry(source_family(&sources[index], files)).or_default().insert(writer);
        }

        for &index in self.own_sources {
            let source = &sources[index];
            let writer = match (writers_by_family.get(&source_family(source, files)), source.predecessor) {
                (Some(family_writers), _) if family_writers.len() == 1 => family_writers.first().copied(),
                (_, Some(previous)) if !unnamed_sources.contains(&index) => self.writers.get(&previous).copied(),
                _ => None,
            };
            if let Some(writer) = writer
                && !self.is_peer(index, writer)
            {
                self.writers.entry(index).or_insert(writer);
            }
        }
    }

    /// Takes the only member after which the source's host or file is named.
    fn use_file_and_host_names(&mut self, files: &[String]) {
        let Collector { sources, names, .. } = self.collector;
        for &index in self.own_sources {
            if self.writers.contains_key(&index) {
                continue;
            }
            let (file, tag, _) = source_family(&sources[index], files);
            let hint = if tag.is_empty() { file.rsplit(['/', '\\']).next() } else { tag.split(' ').next() };

            // Nomad appends the region to a name.
            let matches_hint = |name: MemberIndex| names.texts[name].split('.').next() == hint;

            let mut namesakes: BTreeSet<MemberIndex> =
                self.members.iter().copied().filter(|&member| matches_hint(member)).collect();
            for (&member, &label) in &names.labels {
                if matches_hint(label) {
                    namesakes.insert(resolve_to_id(names, member, sources[index].last_at));
                }
            }

            if namesakes.len() == 1
                && let Some(&member) = namesakes.first()
                && !self.is_peer(index, member)
            {
                self.writers.insert(index, member);
            }
        }
    }
}

/// Returns the writer's own host from one of Go's network errors: `read tcp HOST:PORT->PEER:PORT: reason`.
fn local_host(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("read tcp ")?;
    let endpoints = rest.split(' ').next()?;
    let has_both_ends = endpoints.matches(':').count() > 2;
    let (host, _) = endpoints.split_once(':')?;
    has_both_ends.then_some(host)
}

/// Returns the key shared by one member's rotated files and successive processes: `m1` for `m1.log.2`, and `host etcd`
/// for `host etcd[123]`.
pub(super) fn source_family<'a>(source: &'a Source, files: &'a [String]) -> (&'a str, &'a str, usize) {
    let file = files[source.file].as_str();
    let file_stem = file.rfind(".log").map_or(file, |end| &file[..end]);
    let tag_without_pid = match source.tag.rfind('[') {
        Some(start) if start > 0 => &source.tag[..start],
        _ => source.tag.as_str(),
    };
    (file_stem, tag_without_pid, source.section)
}
