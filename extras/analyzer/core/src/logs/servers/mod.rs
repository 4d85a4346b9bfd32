//! Log readers for servers that have their own consensus implementation.
//!
//! etcd's and HashiCorp's libraries log every Raft step. These servers log less, and each does so differently. Each
//! file therefore has a pattern table, a function that infers what the lines omit, and a list of diagnosis `rules`.
//!
//! `identity` infers writers that no line names. `groups` separates the consensus groups that one server runs.

mod ceph;
pub(super) mod groups;
pub(super) mod identity;
mod leader_change;
mod mongodb;
pub(super) mod mongodb_text;
mod nats;
mod ovsdb;
mod rabbitmq;
mod rules;
mod server_event;
mod zookeeper;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(super) use self::ceph::FORMAT as CEPH;
use self::leader_change::LeaderChange;
pub(super) use self::mongodb::{FORMAT as MONGODB, parse_record as mongodb_record};
pub(super) use self::nats::FORMAT as NATS;
pub(super) use self::ovsdb::FORMAT as OVSDB;
pub(super) use self::rabbitmq::FORMAT as RABBITMQ;
pub(super) use self::server_event::ServerEvent;
pub(super) use self::zookeeper::FORMAT as ZOOKEEPER;
use super::cause::Finding;
use super::cluster::Cluster;
use super::event::{Event, EventKind};
use super::fields::Fields;
use super::gather::Collector;
use super::incident::{Incident, TIMEOUT_SPREAD};
use super::record::{Layout, Record};
use super::stamp::{self, Stamp};
use super::table::{LogFormat, MatchedLine};
use crate::Cause;

/// The maximum number of groups. Lines of additional groups are dropped.
const MAX_GROUPS: usize = 5000;
/// The maximum length of a group name: a queue and its virtual host have at most 255 bytes each.
const MAX_GROUP_NAME: usize = 550;
/// The number of most recent exceptions kept, and the maximum length of each in bytes.
const MAX_EXCEPTIONS: usize = 30_000;
const MAX_EXCEPTION: usize = 200;
/// The start of Linux's ephemeral port range. An address with such a port does not identify a member.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// A diagnosis rule, which looks for evidence of one cause.
type Rule = for<'a> fn(&LeaderChange<'_, 'a>) -> Option<Finding<'a>>;

/// The parts of a reader that only these servers need.
pub(super) struct Server {
    /// Extracts what a pattern cannot capture: the line's prefix, hexadecimal numbers, or data from the previous line.
    pub extract_details: for<'a> fn(&mut ParserState, &Record<'a>, &mut MatchedLine<'a>),
    /// Infers missing fields in one member's events, given by index, from their neighbours. May add events.
    infer_missing_fields: fn(&mut [Event], &[usize], &mut Vec<Event>),
    /// The diagnosis rules, those with the most direct evidence first.
    rules: &'static [Rule],
    /// With default settings, the maximum time from the election until a running but partitioned leader logs a problem.
    notices_within_us: i64,
    /// How long a campaign may last before it indicates a missing leader, given that losers may log no result.
    pub elects_within_us: i64,
    /// Whether to name members after their files, because the ids are only numbers.
    pub named_by_files: bool,
    /// Whether the server runs several groups, each with its own leader.
    pub has_groups: bool,
    /// A message that lists the possible causes if the old leader's log shows none.
    ambiguous_causes: &'static str,
    /// Server-specific advice for a cause. `None` selects the generic advice for Raft libraries.
    pub advice_for_cause: fn(Cause, &str) -> Option<String>,
}

/// Default values shared by most of these servers.
const DEFAULT_FORMAT: LogFormat = LogFormat {
    name: "",
    layouts: &[],
    patterns: &[],
    parse_member: |_| super::table::Member::default(),
    parse_members: |_| Vec::new(),
    steps_down_within_us: 0,
    timeout_spread_us: TIMEOUT_SPREAD,
    logs_silence: false,
    // These leaders keep sending heartbeats during fsync, so a slow fsync is never the cause.
    shortest_stall_us: i64::MAX,
    logs_vote_requests: false,
    followers_name_leaders: false,
    logs_transfers: false,
    no_votes_note: "",
    disk_metric: "",
    server: None,
};

/// The parser state that persists across lines.
#[derive(Default)]
pub(super) struct ParserState {
    /// The ports that an ovsdb-server has dialed.
    peer_ports: BTreeSet<u16>,
    note: Note,
    /// The number of each group, from 1.
    groups: BTreeMap<String, u16>,
    /// Whether any group was dropped because of `MAX_GROUPS`.
    has_overflowed: bool,
    /// The first line of each Java exception, keyed by the file and line number of the failure that it explains.
    exceptions: VecDeque<((usize, u64), Box<str>)>,
}

/// A fact that one line stores for a later one.
#[derive(Default)]
struct Note {
    /// The connection, collector's tag or server that the fact is about.
    subject: String,
    /// The id or name of a member.
    member: String,
}

impl ParserState {
    /// Clears the note. Called when another member's lines start.
    pub fn forget_note(&mut self) {
        self.note = Note::default();
    }

    /// Stores `line`, which follows the failure at line number `failure`, if it is an exception.
    pub fn store_exception(&mut self, file: usize, failure: u64, line: &str) {
        let Some(exception) = zookeeper::find_exception(line) else { return };
        if self.exceptions.len() == MAX_EXCEPTIONS {
            self.exceptions.pop_front();
        }
        self.exceptions.push_back(((file, failure), exception[..exception.floor_char_boundary(MAX_EXCEPTION)].into()));
    }

    /// Attaches the stored exceptions to their failure events.
    pub fn attach_exceptions(&mut self, collector: &mut Collector) {
        let exceptions: BTreeMap<_, _> = self.exceptions.drain(..).collect();
        for event in &mut collector.events {
            if let Some(exception) = exceptions.get(&(collector.sources[event.source].file, event.line_number)) {
                zookeeper::attach_exception(event, exception);
            }
        }
    }

    fn put_in_group(&mut self, event: &mut Event, name: &str) {
        let name = &name[..name.floor_char_boundary(MAX_GROUP_NAME)];
        if let Some(&group_id) = self.groups.get(name) {
            event.group = group_id;
        } else if self.groups.len() < MAX_GROUPS {
            event.group = self.groups.len() as u16 + 1;
            self.groups.insert(name.to_owned(), event.group);
        } else {
            self.has_overflowed = true;
            event.kind = EventKind::DISCARDED;
        }
    }
}

/// Parses a text line after its timestamp. `after_stamp` is the rest of `line`; its first two bytes rule out most other
/// formats.
pub(super) fn parse_text_record<'a>(
    stamp: Stamp,
    after_stamp: &'a str,
    line: &'a str,
    tag: &'a str,
) -> Option<Record<'a>> {
    let new_record = |layout, message| Record { layout, stamp, message, fields: Fields::Text(""), tag, text: line };
    match after_stamp.as_bytes() {
        [b'|', ..] => Some(new_record(Layout::Vlog, ovsdb::parse_message(after_stamp)?)),
        [b' ', b'[', b'A'..=b'Z', _, _, b']', b' ', ..] => {
            Some(Record { tag: nats::without_pid(tag), ..new_record(Layout::Nats, nats::parse_message(after_stamp)?) })
        }
        [b' ', b'[', b'a'..=b'z', ..] if !after_stamp.starts_with(" [myid:") => {
            Some(new_record(Layout::Erlang, rabbitmq::parse_message(after_stamp)?))
        }
        [b' ', b'0'..=b'9' | b'a'..=b'f', ..] => Some(new_record(Layout::Ceph, ceph::parse_message(after_stamp)?)),
        [b' ', b'm', b'o', b'n', b'.', ..] => {
            let (writer, message) = ceph::parse_cluster_log_line(after_stamp)?;
            Some(Record { tag: writer, ..new_record(Layout::Ceph, message) })
        }
        [b',', ..] | [b' ', b'-', ..] | [b' ', b'[', b'm', ..] => {
            let (stamp, message) = zookeeper::parse_message(stamp, after_stamp)?;
            Some(Record { stamp, ..new_record(Layout::Log4j, message) })
        }
        _ => None,
    }
}

/// Parses a ZooKeeper line in Kafka's log format, which has the timestamp in brackets.
pub(super) fn parse_bracketed_record<'a>(line: &'a str, tag: &'a str) -> Option<Record<'a>> {
    let (stamp, after_stamp) =
        stamp::parse_leading(line.strip_prefix('[')?).filter(|(_, after_stamp)| after_stamp.starts_with(','))?;
    parse_text_record(stamp, after_stamp, line, tag)
}

/// Takes the writer from the prefix of a line, for the servers that write it there.
pub(super) fn attribute_writer<'a>(record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    if matched.writer.id.is_empty() && record.layout == Layout::Log4j {
        matched.writer = zookeeper::parse_writer(record);
    } else if matched.writer.id.is_empty() && record.layout == Layout::Ceph {
        matched.writer = ceph::parse_writer(record);
    }
}

/// Whether the reason for this failure is on the next line.
pub(super) fn awaits_reason(record: &Record, matched: &MatchedLine) -> bool {
    record.layout == Layout::Log4j
        && matches!(matched.event.kind, EventKind::LostLeader | EventKind::Specific(ServerEvent::ConnectionFailed))
}

/// Whether a line is a part of a Java stack trace.
pub(super) fn is_stack_trace(line: &str) -> bool {
    line.contains(".java:")
        || line.contains("(Native Method)")
        || line.contains("(Unknown Source)")
        || zookeeper::find_exception(line).is_some()
}

/// Completes the events of one group.
pub(super) fn infer_missing_fields(cluster: &mut Cluster) {
    let Some(server) = cluster.format.server else { return };
    let mut implied_events = Vec::new();
    for member in &cluster.members {
        (server.infer_missing_fields)(&mut cluster.events, &member.events, &mut implied_events);
    }
    // The stable sort keeps each added event before the line that implies it.
    implied_events.retain(|event| cluster.members[event.writer].log.is_some());
    cluster.events.splice(0..0, implied_events);
    drop_contradicted_reports(cluster);
    cluster.events.retain(|event| event.kind != EventKind::DISCARDED);
    cluster.sort_events();
}

/// Drops followers' lines that contradict the winner's own line, because they may pair a stale leader with a new term.
fn drop_contradicted_reports(cluster: &mut Cluster) {
    let wins = cluster
        .events
        .iter()
        .filter(|event| event.kind == EventKind::WonElection && !cluster.members[event.writer].is_anonymous);
    let mut winners_by_term = BTreeMap::<u64, Vec<_>>::new();
    for win in wins {
        if let Some(term) = win.term {
            winners_by_term.entry(term).or_default().push(win.writer);
        }
    }

    for event in cluster.events.iter_mut().filter(|event| event.kind == EventKind::FollowsLeader) {
        if let Some(term) = event.term
            && let Some(leader) = event.leader
            && let Some(winners) = winners_by_term.get(&term)
            && !winners.contains(&leader)
        {
            event.kind = EventKind::DISCARDED;
        }
    }
}

/// Returns the candidate causes for the end of one leadership. The last one is [`Cause::Unknown`].
pub(super) fn candidate_findings<'a>(server: &'static Server, incident: &Incident<'a>) -> Vec<Finding<'a>> {
    let change = LeaderChange::new(server, incident);
    server.rules.iter().filter_map(|rule| rule(&change)).chain([rules::unknown_cause_finding(&change)]).collect()
}

/// The part of a line before its message.
fn line_prefix<'a>(record: &Record<'a>) -> &'a str {
    record.text.rfind(record.message).map_or("", |start| &record.text[..start])
}

/// Whether `address` can identify a member: it is not a wildcard and its port is not ephemeral.
fn is_listen_address(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        !matches!(host, "" | "0.0.0.0" | "[::]" | "[0:0:0:0:0:0:0:0]")
            && port.parse::<u16>().is_ok_and(|port| port < FIRST_EPHEMERAL_PORT)
    })
}

/// Creates an additional event that `line` implies.
fn implied_event(kind: EventKind, line: &Event) -> Event {
    Event { kind, peer: None, leader: None, voters: Box::default(), ..line.clone() }
}
