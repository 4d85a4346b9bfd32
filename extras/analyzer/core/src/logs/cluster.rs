//! Joins the sources of one cluster into one lane per member and a single deduplicated list of events.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, EventKind, MemberIndex, Priority, UNKNOWN_WRITER};
use super::gather::{Collector, MAX_MEMBERS, NameTable, Source};
use super::retime::MICROS_PER_LINE;
use super::table::LogFormat;
use super::warnings::Warnings;
use super::writers::{self, MIN_UNIQUE_ID_LENGTH, resolve_to_id};
use super::{EMBEDDED_ETCD_RAFT, FORMATS};
use super::{announcements, mixed, wrapper};
use crate::{Analysis, Lane, Level, Timestamp, time};

/// The placeholder name of a member that no line identifies.
pub(super) const UNNAMED_WRITER: &str = "the writer";
/// The number of backdated lines that indicates a clock jump. A thread may write one or two lines late.
const MIN_BACKDATED_LINES: u64 = 3;
/// The number of hexadecimal digits in an id of etcd, and in an id that is abbreviated for display.
const ETCD_ID_LENGTH: usize = 16;
const SHORT_ID_LENGTH: usize = 8;

/// The members and their events. Every [`MemberIndex`] in it is an index into `members`.
pub(super) struct Cluster {
    pub format: &'static LogFormat,
    pub members: Vec<Member>,
    /// Sorted by time.
    pub events: Vec<Event>,
    /// The log collectors' tags, which may identify the product.
    pub tags: BTreeSet<String>,
    /// The warnings and errors that are not events. A writer that is not a member is [`UNKNOWN_WRITER`].
    pub warnings: Warnings,
    /// Whether the times only stand for line numbers.
    pub is_untimed: bool,
    /// The file of each source. The warnings have one further source per file.
    pub files: Vec<usize>,
    /// Whether any clock was corrected by an estimate that may be off by seconds.
    pub has_rough_clocks: bool,
    /// Whether a file interleaves several members, so that lines relevant to the diagnosis were dropped.
    pub has_interleaved_logs: bool,
    /// The evidence up to this time was dropped.
    pub evidence_evicted_until: Option<Timestamp>,
}

/// The timestamps of the first and the last line of a log.
#[derive(Clone, Copy)]
pub(super) struct LogPeriod {
    pub start: Timestamp,
    pub end: Timestamp,
}

#[derive(Default)]
pub(super) struct Member {
    pub lane: Lane,
    /// `None` if the input has no log of this member.
    pub log: Option<LogPeriod>,
    /// Whether the member's id and address are unknown. If so, it matches no member list and may have a second lane.
    pub is_anonymous: bool,
    /// Whether the member's consensus library is seen to log at level INFO, so that its log shows every election.
    pub has_info_lines: bool,
    /// Whether the member's timestamps lack a time zone.
    pub lacks_zone: bool,
    /// Indexes into `Cluster::events`.
    pub events: Vec<usize>,
}

impl Cluster {
    pub fn empty(format: &'static LogFormat) -> Self {
        Self {
            format,
            members: Vec::new(),
            events: Vec::new(),
            tags: BTreeSet::new(),
            warnings: Warnings::default(),
            is_untimed: false,
            files: Vec::new(),
            has_rough_clocks: false,
            has_interleaved_logs: false,
            evidence_evicted_until: None,
        }
    }

    /// Whether another program wrote the messages of etcd's Raft library. etcd's own ids are long and random.
    pub fn embeds_etcd_raft(&self) -> bool {
        const MAX_SEQUENTIAL_ID: u32 = 999_999;

        let is_numbered = |member: &Member| {
            let id = member.lane.id.as_ref().unwrap_or(&member.lane.name);
            id.parse::<u32>().is_ok_and(|id| id <= MAX_SEQUENTIAL_ID)
        };
        self.format.logs_vote_requests && self.members.iter().all(is_numbered)
    }

    /// Formats a time of day, or the line number that it stands for.
    pub fn format_time(&self, at: Timestamp) -> String {
        if self.is_untimed { format!("line {}", at / MICROS_PER_LINE) } else { time::format_time_of_day(at) }
    }

    /// Whether the input has a log of `member`, but one without INFO lines.
    pub fn lacks_info_lines(&self, member: MemberIndex) -> bool {
        self.has_log(member) && !self.members[member].has_info_lines
    }

    /// Whether the input has any line that `member` wrote.
    pub fn has_log(&self, member: MemberIndex) -> bool {
        self.members[member].log.is_some()
    }

    /// Sorts the events by time and rebuilds each member's event index.
    pub fn sort_events(&mut self) {
        self.events.sort_by_key(|event| event.at);
        for member in &mut self.members {
            member.events.clear();
        }
        for (index, event) in self.events.iter().enumerate() {
            self.members[event.writer].events.push(index);
        }
    }

    pub fn name(&self, member: MemberIndex) -> &str {
        &self.members[member].lane.name
    }

    /// Formats the members' names as `a`, `a and b` or `a, b and c`.
    pub fn join_names(&self, members: impl IntoIterator<Item = MemberIndex>) -> String {
        let names: Vec<&str> = BTreeSet::from_iter(members).into_iter().map(|member| self.name(member)).collect();
        match names.split_last() {
            Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
            _ => names.concat(),
        }
    }

    /// Returns a member's events at or after `at`.
    pub fn events_since(&self, member: MemberIndex, at: Timestamp) -> impl DoubleEndedIterator<Item = &Event> + Clone {
        let indexes = &self.members[member].events;
        let start = indexes.partition_point(|&index| self.events[index].at < at);
        indexes[start..].iter().map(|&index| &self.events[index])
    }

    /// Returns a member's events at or before `at`, latest first.
    pub fn events_before(&self, member: MemberIndex, at: Timestamp) -> impl Iterator<Item = &Event> + Clone {
        let indexes = &self.members[member].events;
        let end = indexes.partition_point(|&index| self.events[index].at <= at);
        indexes[..end].iter().rev().map(|&index| &self.events[index])
    }
}

/// The identity of a lane.
#[derive(Clone, Copy, PartialEq)]
enum LaneKey {
    /// A member with a known id or address.
    Named(MemberIndex),
    /// An unidentified member, represented by the first source of its family.
    Anonymous(usize),
}

/// Assigns lanes to members.
struct LaneAllocator<'a> {
    names: &'a NameTable,
    /// The key of each lane.
    keys: Vec<LaneKey>,
    /// Whether a member got no lane because of `MAX_MEMBERS`.
    has_overflowed: bool,
}

impl LaneAllocator<'_> {
    fn find_lane(&self, key: LaneKey) -> Option<MemberIndex> {
        self.keys.iter().position(|&known| known == key)
    }

    /// Returns the lane for `key`, which is added if it is new and the limit allows it.
    fn find_or_add_lane(&mut self, key: LaneKey) -> Option<MemberIndex> {
        if let Some(lane) = self.find_lane(key) {
            return Some(lane);
        }
        if self.keys.len() == MAX_MEMBERS {
            self.has_overflowed = true;
            return None;
        }
        self.keys.push(key);
        Some(self.keys.len() - 1)
    }

    /// Returns the lane of the member that had this id or address at time `at`.
    fn lane_of(&mut self, member: MemberIndex, at: Timestamp) -> Option<MemberIndex> {
        self.find_or_add_lane(LaneKey::Named(resolve_to_id(self.names, member, at)))
    }
}

/// Assembles the largest cluster in the input, if any. Reports omitted input in `analysis.problems`.
pub(super) fn assemble_cluster(mut collector: Collector, analysis: &mut Analysis) -> Option<Cluster> {
    let (own_sources, foreign_sources) = writers::partition_by_cluster(&collector);
    let &first_source = own_sources.first()?;
    let format = collector.sources[first_source].format;
    report_foreign_sources(&collector.sources, &foreign_sources, format, analysis);

    // Keep the events of this cluster whose writer can be told apart from the others.
    let writer_by_source = writers::infer_writers(&collector, &own_sources, &analysis.files);
    let mut events = std::mem::take(&mut collector.events);
    let mut warnings = std::mem::take(&mut collector.warnings);
    events.retain(|event| own_sources.binary_search(&event.source).is_ok());
    let has_interleaved_logs = mixed::drop_unattributable_events(&mut events, &collector, analysis);
    announcements::resolve_leader_names(&mut events, &collector);

    // Give each writer a lane, and then each member that the events mention.
    let Collector { sources, names, .. } = &collector;
    let mut lanes = LaneAllocator { names, keys: Vec::new(), has_overflowed: false };
    let consensus_events = events.iter().filter(|event| event.kind != EventKind::ClockJump);
    let active_sources: BTreeSet<usize> = consensus_events.map(|event| event.source).collect();
    let mut lane_by_source = BTreeMap::new();
    let mut first_source_by_family = BTreeMap::new();

    for &source in &own_sources {
        let key = if let Some(&writer) = writer_by_source.get(&source) {
            LaneKey::Named(writer)
        } else if active_sources.contains(&source) {
            let family = writers::source_family(&sources[source], &analysis.files);
            LaneKey::Anonymous(*first_source_by_family.entry(family).or_insert(source))
        } else {
            continue;
        };
        if let Some(lane) = lanes.find_or_add_lane(key) {
            lane_by_source.insert(source, lane);
        }
    }

    events.retain_mut(|event| assign_lanes(event, lane_by_source.get(&event.source).copied(), &mut lanes));
    if lanes.has_overflowed {
        analysis.problems.push(format!("The logs mention more than {MAX_MEMBERS} members; the rest were skipped."));
    }

    let mut members: Vec<Member> = lanes.keys.iter().map(|&key| new_member(key, names)).collect();
    set_log_periods(
        &mut members,
        &events,
        sources,
        &lane_by_source,
        collector.evicted_until[Priority::Essential as usize],
    );
    name_members(&mut members, &collector, &lane_by_source, analysis);

    // Attribute the relevant warnings to lanes.
    warnings.retain(|template, origin| {
        let is_relevant = template.level > Level::Info || template.is_about_consensus || template.condition.is_some();
        is_relevant && origin.source.is_none_or(|source| !foreign_sources.contains(&source))
    });
    warnings.update_lines(&mut |line, file, source| {
        let named_lane = match line.writer {
            UNKNOWN_WRITER => None,
            writer => lanes.find_lane(LaneKey::Named(resolve_to_id(names, writer, line.at))),
        };
        let source_lane = source.and_then(|source| lane_by_source.get(&source).copied());
        line.writer = match named_lane.or(source_lane) {
            Some(lane) if !has_interleaved_logs => lane,
            _ => UNKNOWN_WRITER,
        };
        line.source = sources.len() + file;
    });

    let mut cluster = Cluster {
        members,
        events,
        warnings,
        tags: own_sources.iter().map(|&source| sources[source].tag.clone()).collect(),
        files: sources.iter().map(|source| source.file).chain(0..analysis.files.len()).collect(),
        has_interleaved_logs,
        evidence_evicted_until: collector.evicted_until[Priority::Evidence as usize],
        ..Cluster::empty(FORMATS[format])
    };

    cluster.sort_events();
    drop_duplicates(&mut cluster, sources, &lane_by_source, analysis);

    let format_name = if cluster.embeds_etcd_raft() { EMBEDDED_ETCD_RAFT } else { cluster.format.name };
    analysis.formats.push(format_name.to_owned());
    Some(cluster)
}

/// Adds one problem per file and format that belongs to another cluster.
fn report_foreign_sources(sources: &[Source], foreign_sources: &[usize], own_format: usize, analysis: &mut Analysis) {
    let files_and_formats: BTreeSet<_> =
        foreign_sources.iter().map(|&index| (sources[index].file, sources[index].format)).collect();
    for (file, format) in files_and_formats {
        let format_note =
            if format == own_format { String::new() } else { format!(" in another format ({})", FORMATS[format].name) };
        analysis.problems.push(format!(
            "{} has lines from another cluster{format_note}, which were skipped; open them separately.",
            analysis.files[file]
        ));
    }
}

/// Replaces the ids and addresses in `event` with lanes. Returns `false` if its writer has no lane.
fn assign_lanes(event: &mut Event, source_lane: Option<MemberIndex>, lanes: &mut LaneAllocator) -> bool {
    let at = event.at;
    let writer_lane = if event.writer == UNKNOWN_WRITER { source_lane } else { lanes.lane_of(event.writer, at) };
    let Some(writer_lane) = writer_lane else { return false };

    event.writer = writer_lane;
    event.peer = event.peer.and_then(|member| lanes.lane_of(member, at));
    event.leader = event.leader.and_then(|member| lanes.lane_of(member, at));
    event.voters = event.voters.iter().filter_map(|&member| lanes.lane_of(member, at)).collect();
    true
}

/// Builds a member from its id, address and name, as far as the logs reveal them.
fn new_member(key: LaneKey, names: &NameTable) -> Member {
    let LaneKey::Named(member) = key else { return Member { is_anonymous: true, ..Member::default() } };
    let addresses = names.addresses.iter().filter(|&(&(_, id), _)| id == member);
    let (id, address) = match addresses.max_by_key(|&(_, first_seen)| first_seen) {
        Some((&(address, _), _)) => (Some(member), Some(address)),
        None if names.texts[member].contains(':') => (None, Some(member)),
        None => (Some(member), None),
    };

    let text_of = |index: MemberIndex| names.texts[index].clone();
    let label = [id, address].into_iter().flatten().find_map(|index| names.labels.get(&index).copied());
    let short_id = id.filter(|&id| names.texts[id].len() < MIN_UNIQUE_ID_LENGTH);
    let name = label.or(short_id).map(text_of).unwrap_or_default();
    Member {
        lane: Lane { name, id: id.map(text_of), address: address.map(text_of), ..Lane::default() },
        ..Member::default()
    }
}

/// Records the period that each member's log covers. The events up to `horizon` were dropped.
fn set_log_periods(
    members: &mut [Member],
    events: &[Event],
    sources: &[Source],
    lane_by_source: &BTreeMap<usize, MemberIndex>,
    horizon: Option<Timestamp>,
) {
    for (&index, &lane) in lane_by_source {
        let source = &sources[index];
        // One writer may appear under both its id and its address.
        if source.writers.len() <= 2 {
            extend_log(&mut members[lane], LogPeriod { start: source.first_at, end: source.last_at }, source, horizon);
        }
    }
    for event in events {
        let period = LogPeriod { start: event.at, end: event.last_at };
        extend_log(&mut members[event.writer], period, &sources[event.source], horizon);
    }
}

/// Adds the part of `period` after `horizon` to the log of `member`.
fn extend_log(member: &mut Member, mut period: LogPeriod, source: &Source, horizon: Option<Timestamp>) {
    if let Some(horizon) = horizon {
        if period.end <= horizon {
            return;
        }
        period.start = period.start.max(horizon);
    }

    let log = member.log.get_or_insert(period);
    log.start = log.start.min(period.start);
    log.end = log.end.max(period.end);
    member.lacks_zone |= source.lacks_zone;
    member.has_info_lines |= source.has_info_lines;
}

/// Names the unnamed members after their host, pod or file, or else after a prefix of their id.
fn name_members(
    members: &mut [Member],
    collector: &Collector,
    lane_by_source: &BTreeMap<usize, MemberIndex>,
    analysis: &mut Analysis,
) {
    // A hint is the pod in the collector's tag, or else the file name.
    let mut hints = BTreeMap::new();
    let mut tagged_lanes = BTreeSet::new();
    for (&index, &lane) in lane_by_source {
        let source = &collector.sources[index];
        if let Some(name) = source.name
            && source.writers.len() <= 1
        {
            members[lane].lane.name.clone_from(&collector.names.texts[name]);
        }
        let (file, tag, _) = writers::source_family(source, &analysis.files);
        let pod = pod_name(tag);
        let hint = pod.or_else(|| file.rsplit(['/', '\\']).find(|part| part.contains(char::is_alphabetic)));
        hints.entry(lane).or_insert(hint.unwrap_or_default());
        if pod.is_some() {
            tagged_lanes.insert(lane);
        }
    }

    strip_common_prefix(&mut hints);

    let hosts: Vec<Option<String>> =
        members.iter().map(|member| first_host_label(member.lane.address.as_deref()?)).collect();
    let server = lane_by_source.keys().next().and_then(|&source| FORMATS[collector.sources[source].format].server);
    let mut used_names = BTreeSet::new();
    for (index, Member { lane, .. }) in members.iter_mut().enumerate() {
        // A hint or a host names a member only if no other member shares it.
        let is_hint_unique = |hint: &&str| hints.values().filter(|other_hint| *other_hint == hint).count() == 1;
        let hint = hints.get(&index).copied().filter(is_hint_unique);
        let is_host_unique = hosts.iter().filter(|other| **other == hosts[index]).count() == 1;
        let host_name = if is_host_unique { hosts[index].as_deref() } else { None };
        let tag = if tagged_lanes.contains(&index) { hint } else { None };

        // A single file is usually named after the incident; with several files, each is named after its member.
        let file = if analysis.files.len() > 1 { hint } else { None };

        let label = Some(lane.name.as_str());
        let id = lane.id.as_deref();
        let address = lane.address.as_deref();
        // Operators recognize etcd's ids. For longer ids, prefer the address.
        let preferred_address = if id.is_none_or(|id| id.len() > ETCD_ID_LENGTH) { address } else { None };
        let server_choices = match server {
            Some(server) if server.named_by_files => [tag.or(file), id],
            Some(_) => [label, id],
            None => [None, None],
        };

        let general_choices = [label, tag, host_name, preferred_address, file, id.map(abbreviate_id), address];
        let name = server_choices
            .into_iter()
            .chain(general_choices)
            .flatten()
            .find(|name| !name.is_empty())
            .unwrap_or(UNNAMED_WRITER);

        // A replacement member often reuses the old member's name.
        let name = if used_names.contains(name) { format!("{name} ({})", index + 1) } else { name.to_owned() };

        if lane.id.is_none() && lane.address.is_none() {
            let source = lane_by_source.iter().find(|&(_, &source_lane)| source_lane == index);
            let file_name = match source {
                Some((&source, _)) => &analysis.files[collector.sources[source].file],
                None => &name,
            };
            let note = format!(
                "The id of a member that wrote {file_name} was not recognized, so it may appear twice; a longer part \
                 of its log may state it."
            );
            analysis.missing.push(note);
        }

        analysis.missing.dedup();

        lane.id.take_if(|id| *id == name);
        used_names.insert(name.clone());
        lane.name = name;
    }
}

/// Returns the pod or host that a collector's tag starts with.
fn pod_name(tag: &str) -> Option<&str> {
    let first_word = tag.strip_prefix("[pod/").unwrap_or(tag).split(['/', ' ']).next()?;
    if !can_name_member(first_word) {
        return None;
    }
    // grep puts the file's name before each line.
    Some(first_word.trim_end_matches(':').trim_end_matches(".log"))
}

/// Shortens `etcd-server-e1` and `etcd-server-e2` to `e1` and `e2`, but keeps `etcd-0`.
fn strip_common_prefix(hints: &mut BTreeMap<MemberIndex, &str>) {
    let mut prefixes = BTreeSet::new();
    let mut suffixes = Vec::new();
    for &hint in hints.values() {
        let Some((prefix, suffix)) = hint.rsplit_once(['-', '_']) else { return };
        if !suffix.starts_with(char::is_alphabetic) {
            return;
        }
        prefixes.insert(prefix);
        suffixes.push(suffix);
    }

    if hints.len() > 1 && prefixes.len() == 1 {
        for (hint, suffix) in hints.values_mut().zip(suffixes) {
            *hint = suffix;
        }
    }
}

/// Returns the first digits of a hexadecimal id, or the whole of any other id.
fn abbreviate_id(id: &str) -> &str {
    let is_hexadecimal = id.bytes().take(SHORT_ID_LENGTH).all(|byte| byte.is_ascii_hexdigit());
    if is_hexadecimal { &id[..id.len().min(SHORT_ID_LENGTH)] } else { id }
}

/// Whether the first word of a prefix can name a member, unlike a process id, a level or a fragment of JSON.
pub(super) fn can_name_member(word: &str) -> bool {
    let word = word.trim_matches(['[', ']']);
    word.contains(|c: char| !c.is_ascii_digit()) && !word.contains(['"', '{', '=', '>']) && !wrapper::is_level(word)
}

/// Returns the first label of a host name: `db-0` for `db-0.example.test:8201`.
fn first_host_label(address: &str) -> Option<String> {
    let host = address.split(['.', ':']).next()?;
    let is_host_name = host.starts_with(char::is_alphabetic) && host != "localhost" && !address.contains("::");
    if is_host_name { Some(host.to_owned()) } else { None }
}

/// Removes events that appear in two sources of one member. A backward jump caused by such overlap is not a clock jump.
fn drop_duplicates(
    cluster: &mut Cluster,
    sources: &[Source],
    lane_by_source: &BTreeMap<usize, MemberIndex>,
    analysis: &mut Analysis,
) {
    // The source and the end time of the latest event with each content.
    let mut latest_events = BTreeMap::new();
    let mut overlapping_files = BTreeSet::new();
    let mut overlapping_sources = BTreeSet::new();
    cluster.events.retain(|event| {
        let content =
            (event.writer, event.group, event.kind, event.peer, event.term, event.failure, event.voters.clone());
        let latest_event = latest_events.entry(content).or_insert((event.source, event.last_at));
        let (other_source, other_end) = *latest_event;
        if other_source == event.source || event.at > other_end || event.kind == EventKind::ClockJump {
            *latest_event = (event.source, event.last_at);
            return true;
        }

        // With one-second resolution, distinct lines on either side of a log rotation look identical.
        let source = &sources[event.source];
        let other_log = &sources[other_source];
        if source.first_at >= other_log.last_at && source.last_at > event.latest_possible_at() {
            return true;
        }

        overlapping_files.insert((other_log.file.min(source.file), other_log.file.max(source.file), event.writer));
        overlapping_sources.extend([other_source, event.source]);
        false
    });

    cluster.events.retain(|event| {
        if event.kind != EventKind::ClockJump {
            return true;
        }
        let source = &sources[event.source];
        let Some(previous) = source.predecessor else { return false };
        let continues_same_log =
            lane_by_source.get(&previous) == Some(&event.writer) && source.last_at > sources[previous].first_at;
        continues_same_log
            && source.backdated_lines >= MIN_BACKDATED_LINES
            && !overlapping_sources.contains(&event.source)
    });

    for (first_file, second_file, member) in overlapping_files {
        let name = cluster.name(member);
        let first_name = &analysis.files[first_file];
        let second_name = &analysis.files[second_file];
        let problem = if first_file == second_file {
            format!("{first_name} contains duplicate lines from {name}; they are counted once.")
        } else {
            format!("{first_name} and {second_name} are overlapping logs of {name}; shared lines are counted once.")
        };
        analysis.problems.push(problem);
    }
    cluster.sort_events();
}
