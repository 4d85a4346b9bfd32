//! Joins the sources of one cluster into one lane per member and a single deduplicated list of events.

use std::collections::{BTreeMap, BTreeSet};

use super::READERS;
use super::event::{Event, EventKind, MemberIndex, Priority, UNKNOWN_WRITER};
use super::gather::{Collector, MAX_MEMBERS, Names, Source};
use super::retime::LINE_STEP;
use super::table::LogFormat;
use super::warnings::Warnings;
use super::writers::{self, UNIQUE_ID, resolve};
use super::{announcements, mixed, wrapper};
use crate::{Analysis, Lane, Level, Timestamp, time};

/// The placeholder name of a member that no line identifies.
pub(super) const WRITER: &str = "the writer";
/// The number of backdated lines that indicates a clock jump. A thread may write one or two lines late.
const MIN_BEHIND: u64 = 3;

/// The members and their events. Every [`MemberIndex`] in it is an index into `members`.
pub(super) struct Cluster {
    pub reader: &'static LogFormat,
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
    pub rough_clocks: bool,
    /// Whether a file interleaves several members, so that lines relevant to the diagnosis were dropped.
    pub mixed: bool,
    /// The evidence up to this time was dropped.
    pub thinned: Option<Timestamp>,
}

#[derive(Default)]
pub(super) struct Member {
    pub lane: Lane,
    /// The timestamps of the member's first and last line, if it has a log.
    pub log: Option<(Timestamp, Timestamp)>,
    /// Whether the member's id and address are unknown. If so, it matches no member list and may have a second lane.
    pub anonymous: bool,
    /// Whether the member's consensus library is seen to log at level INFO, so that its log shows every election.
    pub has_info: bool,
    /// Whether the member's timestamps lack a time zone.
    pub zoneless: bool,
    /// Indexes into `Cluster::events`.
    pub events: Vec<usize>,
}

impl Cluster {
    pub fn empty(reader: &'static LogFormat) -> Self {
        Self {
            reader,
            members: Vec::new(),
            events: Vec::new(),
            tags: BTreeSet::new(),
            warnings: Warnings::default(),
            is_untimed: false,
            files: Vec::new(),
            rough_clocks: false,
            mixed: false,
            thinned: None,
        }
    }

    /// Whether another program wrote the messages of etcd's Raft library. etcd's own ids are long and random.
    pub fn embeds_etcd_raft(&self) -> bool {
        let is_numbered = |Member { lane, .. }: &Member| {
            lane.id.as_ref().unwrap_or(&lane.name).parse::<u32>().is_ok_and(|id| id < 1_000_000)
        };
        self.reader.logs_vote_requests && self.members.iter().all(is_numbered)
    }

    /// Formats a time of day, or the line number that it stands for.
    pub fn time(&self, at: Timestamp) -> String {
        if self.is_untimed { format!("line {}", at / LINE_STEP) } else { time::of_day(at) }
    }

    /// Whether the input has a log of `member`, but one without INFO lines.
    pub fn lacks_info(&self, member: MemberIndex) -> bool {
        self.members[member].log.is_some() && !self.members[member].has_info
    }

    /// Sorts the events by time and rebuilds each member's event index.
    pub fn sort(&mut self) {
        self.events.sort_by_key(|event| event.at);
        self.members.iter_mut().for_each(|member| member.events.clear());
        for (n, event) in self.events.iter().enumerate() {
            self.members[event.me].events.push(n);
        }
    }

    pub fn name(&self, member: MemberIndex) -> &str {
        &self.members[member].lane.name
    }

    /// Formats the members' names as `a`, `a and b` or `a, b and c`.
    pub fn names(&self, members: impl IntoIterator<Item = MemberIndex>) -> String {
        let names: Vec<&str> = BTreeSet::from_iter(members).into_iter().map(|member| self.name(member)).collect();
        match names.split_last() {
            Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
            _ => names.concat(),
        }
    }

    /// Returns a member's events at or after `at`.
    pub fn since(&self, member: MemberIndex, at: Timestamp) -> impl DoubleEndedIterator<Item = &Event> + Clone {
        let own = &self.members[member].events;
        own[own.partition_point(|&n| self.events[n].at < at)..].iter().map(|&n| &self.events[n])
    }

    /// Returns a member's events at or before `at`, latest first.
    pub fn before(&self, member: MemberIndex, at: Timestamp) -> impl Iterator<Item = &Event> + Clone {
        let own = &self.members[member].events;
        own[..own.partition_point(|&n| self.events[n].at <= at)].iter().rev().map(|&n| &self.events[n])
    }
}

/// Assigns lanes to members.
struct Roster<'a> {
    names: &'a Names,
    /// The key of each lane: `Ok` with an id or address, or for an anonymous member `Err` with its family's first
    /// source.
    keys: Vec<Result<MemberIndex, usize>>,
    full: bool,
}

impl Roster<'_> {
    fn lane(&mut self, key: Result<MemberIndex, usize>) -> Option<MemberIndex> {
        self.keys.iter().position(|&known| known == key).or_else(|| {
            self.full = self.keys.len() == MAX_MEMBERS;
            (!self.full).then(|| {
                self.keys.push(key);
                self.keys.len() - 1
            })
        })
    }

    fn of(&mut self, member: MemberIndex, at: Timestamp) -> Option<MemberIndex> {
        self.lane(Ok(resolve(self.names, member, at)))
    }
}

/// Assembles the largest cluster in the input, if any. Reports omitted input in `analysis.problems`.
pub(super) fn assemble(mut gathered: Collector, analysis: &mut Analysis) -> Option<Cluster> {
    let (ours, others) = writers::split(&gathered);
    let &first = ours.first()?;
    let reader = gathered.sources[first].reader;
    let foreign: BTreeSet<_> = others.iter().map(|&n| (gathered.sources[n].file, gathered.sources[n].reader)).collect();
    analysis.problems.extend(foreign.into_iter().map(|(file, other)| {
        let kind =
            if other == reader { String::new() } else { format!(" in another format ({})", READERS[other].format) };
        format!(
            "{} has lines from another cluster{kind}, which were skipped; open them separately.",
            analysis.files[file]
        )
    }));
    let found = writers::writers(&gathered, &ours, &analysis.files);
    let mut events = std::mem::take(&mut gathered.events);
    let mut warnings = std::mem::take(&mut gathered.warnings);
    events.retain(|event| ours.binary_search(&event.source).is_ok());
    let mixed = mixed::separate(&mut events, &gathered, analysis);
    let Collector { sources, names, .. } = &gathered;
    announcements::resolve(&mut events, &gathered);
    let mut roster = Roster { names, keys: Vec::new(), full: false };
    let telling: BTreeSet<usize> = events.iter().filter(|e| e.kind != EventKind::ClockJump).map(|e| e.source).collect();
    let (mut lanes, mut families) = (BTreeMap::new(), BTreeMap::new());
    for &n in ours.iter().filter(|n| found.contains_key(n) || telling.contains(n)) {
        let key = found
            .get(&n)
            .copied()
            .ok_or_else(|| *families.entry(writers::family(&sources[n], &analysis.files)).or_insert(n));
        lanes.extend(roster.lane(key).map(|lane| (n, lane)));
    }
    events.retain_mut(|event| to_lanes(event, lanes.get(&event.source).copied(), &mut roster).is_some());
    if roster.full {
        analysis.problems.push(format!("The logs mention more than {MAX_MEMBERS} members; the rest were skipped."));
    }
    let mut members: Vec<Member> = roster.keys.iter().map(|&key| describe(key, names)).collect();
    cover(&mut members, &events, sources, &lanes, gathered.horizons[Priority::Essential as usize]);
    label(&mut members, &gathered, &lanes, analysis);
    warnings.retain(|template, origin| {
        (template.level > Level::Info || template.is_about_consensus || template.condition.is_some())
            && origin.source.is_none_or(|n| !others.contains(&n))
    });
    warnings.visit(&mut |line, file, source| {
        let signed = (line.me != UNKNOWN_WRITER).then(|| Ok(resolve(names, line.me, line.at)));
        let lane = roster.keys.iter().position(|&key| Some(key) == signed).or_else(|| lanes.get(&source?).copied());
        line.me = lane.filter(|_| !mixed).unwrap_or(UNKNOWN_WRITER);
        line.source = sources.len() + file;
    });
    let files = sources.iter().map(|source| source.file).chain(0..analysis.files.len()).collect();
    let tags = ours.iter().map(|&n| sources[n].tag.clone()).collect();
    let thinned = gathered.horizons[Priority::Evidence as usize];
    let mut cluster =
        Cluster { members, events, tags, warnings, files, mixed, thinned, ..Cluster::empty(READERS[reader]) };
    cluster.sort();
    drop_duplicates(&mut cluster, sources, &lanes, analysis);
    analysis
        .formats
        .push(if cluster.embeds_etcd_raft() { "etcd-io/raft log" } else { cluster.reader.format }.to_owned());
    Some(cluster)
}

fn to_lanes(event: &mut Event, writer: Option<MemberIndex>, roster: &mut Roster) -> Option<()> {
    let at = event.at;
    event.me = if event.me == UNKNOWN_WRITER { writer? } else { roster.of(event.me, at)? };
    event.peer = event.peer.and_then(|member| roster.of(member, at));
    event.leader = event.leader.and_then(|member| roster.of(member, at));
    event.voters = event.voters.iter().filter_map(|&member| roster.of(member, at)).collect();
    Some(())
}

/// Builds a member from its id, address and name, as far as the logs reveal them.
fn describe(key: Result<MemberIndex, usize>, names: &Names) -> Member {
    let Ok(member) = key else { return Member { anonymous: true, ..Member::default() } };
    let text = |member: MemberIndex| names.texts[member].clone();
    let addresses = names.addresses.iter().filter(|&(&(_, id), _)| id == member);
    let (id, address) = match addresses.max_by_key(|&(_, since)| since) {
        Some((&(address, _), _)) => (Some(member), Some(address)),
        None if names.texts[member].contains(':') => (None, Some(member)),
        None => (Some(member), None),
    };
    let label = id.into_iter().chain(address).find_map(|member| names.labels.get(&member).copied());
    let name = label.or(id.filter(|&id| names.texts[id].len() < UNIQUE_ID)).map(text).unwrap_or_default();
    Member { lane: Lane { name, id: id.map(text), address: address.map(text), ..Lane::default() }, ..Member::default() }
}

/// Records the period that each member's log covers.
fn cover(
    members: &mut [Member],
    events: &[Event],
    sources: &[Source],
    lanes: &BTreeMap<usize, MemberIndex>,
    horizon: Option<Timestamp>,
) {
    let whole = lanes.iter().map(|(&n, &lane)| (&sources[n], lane)).filter(|(source, _)| source.writers.len() <= 2);
    let whole = whole.map(|(source, lane)| (lane, source.first, source.last, source));
    let single = events.iter().map(|event| (event.me, event.at, event.last, &sources[event.source]));
    for (lane, first, last, source) in whole.chain(single).filter(|&(_, _, last, _)| Some(last) > horizon) {
        let (member, first) = (&mut members[lane], horizon.map_or(first, |horizon| first.max(horizon)));
        member.log = Some(member.log.map_or((first, last), |(a, b)| (a.min(first), b.max(last))));
        member.zoneless |= source.zoneless;
        member.has_info |= source.has_info;
    }
}

/// Names the unnamed members after their host, pod or file, or else after a prefix of their id.
fn label(members: &mut [Member], gathered: &Collector, lanes: &BTreeMap<usize, MemberIndex>, analysis: &mut Analysis) {
    let (mut hints, mut tagged) = (BTreeMap::new(), BTreeSet::new());
    for (&n, &lane) in lanes {
        let (source, member) = (&gathered.sources[n], &mut members[lane].lane);
        if let Some(name) = source.name.filter(|_| source.writers.len() <= 1) {
            member.name.clone_from(&gathered.names.texts[name]);
        }
        let (file, tag, _) = writers::family(source, &analysis.files);
        let pod = tag.strip_prefix("[pod/").unwrap_or(tag).split(['/', ' ']).next().filter(|pod| is_name(pod));
        // grep puts the file's name before each line.
        let pod = pod.map(|pod| pod.trim_end_matches(':').trim_end_matches(".log"));
        let hint = pod.or_else(|| file.rsplit(['/', '\\']).find(|part| part.contains(char::is_alphabetic)));
        hints.entry(lane).or_insert(hint.unwrap_or_default());
        tagged.extend(pod.map(|_| lane));
    }
    let hosts: Vec<Option<String>> = members.iter().map(|member| host(member.lane.address.as_deref()?)).collect();
    // Shorten `etcd-server-e1` and `etcd-server-e2` to `e1` and `e2`, but keep `etcd-0`.
    let stems: Vec<_> = hints.values().map(|hint| hint.rsplit_once(['-', '_'])).collect();
    let shared = |stem: &Option<(&str, &str)>| {
        stem.zip(stems[0]).is_some_and(|(a, b)| a.0 == b.0 && a.1.starts_with(char::is_alphabetic))
    };
    if stems.len() > 1 && stems.iter().all(shared) {
        hints.values_mut().zip(stems.iter().flatten()).for_each(|(hint, (_, end))| *hint = end);
    }
    let mut taken = BTreeSet::new();
    for (n, Member { lane, .. }) in members.iter_mut().enumerate() {
        let hint = hints.get(&n).copied().filter(|hint| hints.values().filter(|other| *other == hint).count() == 1);
        let short = lane.id.as_deref().map(|id| {
            if id.bytes().take(8).all(|byte| byte.is_ascii_hexdigit()) { &id[..id.len().min(8)] } else { id }
        });
        let host = hosts[n].as_deref().filter(|_| hosts.iter().filter(|other| **other == hosts[n]).count() == 1);
        // Operators recognize etcd's 16-digit ids. For longer ids, prefer the address.
        let address = lane.address.as_deref().filter(|_| lane.id.as_ref().is_none_or(|id| id.len() > 16));
        // A single file is usually named after the incident; with several files, each is named after its member.
        let (tag, file) = (hint.filter(|_| tagged.contains(&n)), hint.filter(|_| analysis.files.len() > 1));
        let choices = [Some(lane.name.as_str()), tag, host, address, file, short, lane.address.as_deref()];
        let (label, id) = (Some(lane.name.as_str()), lane.id.as_deref());
        let own = match lanes.keys().next().and_then(|&n| READERS[gathered.sources[n].reader].server) {
            Some(server) if server.named_by_files => [tag.or(file), id],
            Some(_) => [label, id],
            None => [None, None],
        };
        let name = own.into_iter().chain(choices).flatten().find(|name| !name.is_empty()).unwrap_or(WRITER);
        // A replacement member often reuses the old member's name.
        let name = if taken.contains(name) { format!("{name} ({})", n + 1) } else { name.to_owned() };
        if lane.id.is_none() && lane.address.is_none() {
            let file = lanes.iter().find(|&(_, &lane)| lane == n).map(|(&source, _)| gathered.sources[source].file);
            analysis.missing.push(format!(
                "The id of a member that wrote {} was not recognized, so it may appear twice; a longer part of \
                 its log may state it.",
                file.map_or(&name, |file| &analysis.files[file])
            ));
        }
        analysis.missing.dedup();
        lane.id.take_if(|id| *id == name);
        taken.insert(name.clone());
        lane.name = name;
    }
}

/// Whether the first word of a prefix can name a member, unlike a process id, a level or a fragment of JSON.
pub(super) fn is_name(word: &str) -> bool {
    let word = word.trim_matches(['[', ']']);
    word.contains(|c: char| !c.is_ascii_digit()) && !word.contains(['"', '{', '=', '>']) && !wrapper::is_level(word)
}

/// Returns the first label of a host name: `db-0` for `db-0.example.test:8201`.
fn host(address: &str) -> Option<String> {
    let host = address.split(['.', ':']).next()?;
    (host.starts_with(char::is_alphabetic) && host != "localhost" && !address.contains("::")).then(|| host.to_owned())
}

/// Removes events that appear in two sources of one member. A backward jump caused by such overlap is not a clock jump.
fn drop_duplicates(
    cluster: &mut Cluster,
    sources: &[Source],
    lanes: &BTreeMap<usize, MemberIndex>,
    analysis: &mut Analysis,
) {
    let (mut seen, mut twice, mut overlapping) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    cluster.events.retain(|event| {
        let key = (event.me, event.group, event.kind, event.peer, event.term, event.failure, event.voters.clone());
        let first = seen.entry(key).or_insert((event.source, event.last));
        if first.0 == event.source || event.at > first.1 || event.kind == EventKind::ClockJump {
            *first = (event.source, event.last);
            return true;
        }
        // With one-second resolution, distinct lines on either side of a log rotation look identical.
        if sources[event.source].first >= sources[first.0].last && sources[event.source].last > event.latest() {
            return true;
        }
        let (a, b) = (sources[first.0].file, sources[event.source].file);
        twice.insert((a.min(b), a.max(b), event.me));
        overlapping.extend([first.0, event.source]);
        false
    });
    cluster.events.retain(|event| {
        let source = &sources[event.source];
        let same = |before: usize| lanes.get(&before) == Some(&event.me) && source.last > sources[before].first;
        let jumped =
            source.behind >= MIN_BEHIND && !overlapping.contains(&event.source) && source.continues.is_some_and(same);
        event.kind != EventKind::ClockJump || jumped
    });
    for (a, b, member) in twice {
        let (name, first, second) = (cluster.name(member), &analysis.files[a], &analysis.files[b]);
        analysis.problems.push(match a == b {
            true => format!("{first} contains duplicate lines from {name}; they are counted once."),
            false => {
                format!("{first} and {second} are overlapping logs of {name}; shared lines are counted once.")
            }
        });
    }
    cluster.sort();
}
