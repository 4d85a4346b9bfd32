//! The servers that have their own implementation of consensus.
//!
//! etcd's and HashiCorp's libraries log each step of Raft. These servers log less, and each in its own way. So each
//! file has a table of sentences, a function that fills in what its lines leave out, and a list of `rules` for causes.
//!
//! `identity` finds the writers that no line names. `groups` tells apart the groups that one server runs.

mod ceph;
mod end;
pub(super) mod groups;
pub(super) mod identity;
mod mongodb;
pub(super) mod mongodb_text;
mod nats;
mod ovsdb;
mod rabbitmq;
mod rules;
mod sign;
mod zookeeper;

use std::collections::{BTreeMap, VecDeque};

pub(super) use self::ceph::READER as CEPH;
use self::end::End;
pub(super) use self::mongodb::{READER as MONGODB, record as mongodb_record};
pub(super) use self::nats::READER as NATS;
pub(super) use self::ovsdb::READER as OVSDB;
pub(super) use self::rabbitmq::READER as RABBITMQ;
pub(super) use self::sign::Sign;
pub(super) use self::zookeeper::READER as ZOOKEEPER;
use super::cause::Finding;
use super::cluster::Cluster;
use super::event::{Event, What};
use super::fields::Fields;
use super::gather::Gathered;
use super::record::{Layout, Record};
use super::scene::Scene;
use super::stamp::{self, Stamp};
use super::table::{Reader, Said};
use crate::Cause;

/// The groups that are told apart. The lines of further groups are left out.
const MAX_GROUPS: usize = 5000;
/// The length of a group's name: a queue and its virtual host have at most 255 bytes each.
const MAX_GROUP_NAME: usize = 550;
/// The exceptions that are kept, the latest first, and the bytes of each.
const MAX_EXCEPTIONS: usize = 30_000;
const MAX_EXCEPTION: usize = 200;
/// Linux takes the ports of outgoing connections from here on. Such an address names no member.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// Looks for the traces of one cause.
type Rule = for<'a> fn(&End<'_, 'a>) -> Option<Finding<'a>>;

/// The parts of a reader that only these servers need.
pub(super) struct Server {
    /// Adds what the pattern of a sentence cannot take: the line's prefix, numbers in hex, the line before.
    pub amend: for<'a> fn(&mut Memory, &Record<'a>, &mut Said<'a>),
    /// Fills in what one member's lines leave to their neighbours. It gets their indexes, and may add events.
    complete: fn(&mut [Event], &[usize], &mut Vec<Event>),
    /// The first rule that finds its traces decides.
    rules: &'static [Rule],
    /// With default settings, a leader that runs and is cut off logs that within this time of the election.
    notices_within_us: i64,
    /// The loser of an election may log no result, so a campaign shows no lack of a leader for this long.
    pub elects_within_us: i64,
    /// Ids are numbers, so the names of files tell people more.
    pub named_by_files: bool,
    /// The server runs several groups, and each elects its own leader.
    pub has_groups: bool,
    /// The causes that fit if the old leader's log tells none.
    look_alike: &'static str,
    /// The next thing to check after a cause, if the advice for Raft libraries does not fit.
    pub advice: fn(Cause, &str) -> Option<String>,
}

/// The values that most of these servers share.
const READER: Reader = Reader {
    format: "",
    layouts: &[],
    sentences: &[],
    member: |_| super::table::Member::default(),
    members: |_| Vec::new(),
    steps_down_within_us: 0,
    logs_silence: false,
    // Their leaders send heartbeats while they sync, so no slow sync is a cause.
    shortest_stall_us: i64::MAX,
    followers_name_leaders: false,
    logs_handovers: false,
    without_votes: "",
    disk_metric: "",
    server: None,
};

/// The state that outlasts a line.
#[derive(Default)]
pub(super) struct Memory {
    /// A key and a value that one line leaves for a later one.
    note: (String, String),
    /// The number of each group, from 1.
    groups: BTreeMap<String, u16>,
    /// Some group got no number.
    crowded: bool,
    /// The first lines of Java's exceptions, each with its file and the number of the line that it explains.
    exceptions: VecDeque<((usize, u64), Box<str>)>,
}

impl Memory {
    /// Another member's lines begin.
    pub fn forget_note(&mut self) {
        self.note = Default::default();
    }

    /// Takes the line after one that tells of a failure.
    pub fn note_reason(&mut self, file: usize, failure: u64, line: &str) {
        let Some(exception) = zookeeper::exception(line) else { return };
        if self.exceptions.len() == MAX_EXCEPTIONS {
            self.exceptions.pop_front();
        }
        self.exceptions.push_back(((file, failure), exception[..exception.floor_char_boundary(MAX_EXCEPTION)].into()));
    }

    /// Gives the failures their reasons.
    pub fn give_reasons(&mut self, gathered: &mut Gathered) {
        let exceptions: BTreeMap<_, _> = self.exceptions.drain(..).collect();
        for event in &mut gathered.events {
            if let Some(exception) = exceptions.get(&(gathered.sources[event.source].file, event.number)) {
                zookeeper::explain(event, exception);
            }
        }
    }

    fn put_in_group(&mut self, event: &mut Event, name: &str) {
        let name = &name[..name.floor_char_boundary(MAX_GROUP_NAME)];
        if let Some(&number) = self.groups.get(name) {
            event.group = number;
        } else if self.groups.len() < MAX_GROUPS {
            event.group = self.groups.len() as u16 + 1;
            self.groups.insert(name.to_owned(), event.group);
        } else {
            (self.crowded, event.what) = (true, What::Names);
        }
    }
}

/// Reads a line of text whose time has been read. `after` is the rest of `line`. Two bytes reject most other lines.
pub(super) fn record<'a>(stamp: Stamp, after: &'a str, line: &'a str, tag: &'a str) -> Option<Record<'a>> {
    let record = |layout, message| Record { layout, stamp, message, fields: Fields::Text(""), tag, text: line };
    match after.as_bytes() {
        [b'|', ..] => Some(record(Layout::Vlog, ovsdb::message(after)?)),
        [b' ', b'[', b'A'..=b'Z', _, _, b']', b' ', ..] => {
            Some(Record { tag: nats::without_pid(tag), ..record(Layout::Nats, nats::message(after)?) })
        }
        [b' ', b'[', b'a'..=b'z', ..] if !after.starts_with(" [myid:") => {
            Some(record(Layout::Erlang, rabbitmq::message(after)?))
        }
        [b' ', b'0'..=b'9' | b'a'..=b'f', ..] => Some(record(Layout::Ceph, ceph::message(after)?)),
        [b' ', b'm', b'o', b'n', b'.', ..] => {
            let (writer, message) = ceph::cluster_log(after)?;
            Some(Record { tag: writer, ..record(Layout::Ceph, message) })
        }
        [b',', ..] | [b' ', b'-', ..] | [b' ', b'[', b'm', ..] => {
            let (stamp, message) = zookeeper::message(stamp, after)?;
            Some(Record { stamp, ..record(Layout::Log4j, message) })
        }
        _ => None,
    }
}

/// Reads a line of ZooKeeper as Kafka's settings write it, with the time in brackets.
pub(super) fn bracketed<'a>(line: &'a str, tag: &'a str) -> Option<Record<'a>> {
    let (stamp, after) = stamp::leading(line.strip_prefix('[')?).filter(|(_, after)| after.starts_with(','))?;
    record(stamp, after, line, tag)
}

/// Takes the writer from the prefix of a line, for the servers that write it there.
pub(super) fn sign<'a>(record: &Record<'a>, said: &mut Said<'a>) {
    if said.me.id.is_empty() && record.layout == Layout::Log4j {
        said.me = zookeeper::writer(record);
    } else if said.me.id.is_empty() && record.layout == Layout::Ceph {
        said.me = ceph::writer(record);
    }
}

/// Whether the reason of a line is on the next line.
pub(super) fn awaits_reason(record: &Record, said: &Said) -> bool {
    record.layout == Layout::Log4j && matches!(said.event.what, What::LostLeader | What::Sign(Sign::Failed))
}

/// Whether a line is a part of a Java stack trace.
pub(super) fn is_stack_trace(line: &str) -> bool {
    line.contains(".java:")
        || line.contains("(Native Method)")
        || line.contains("(Unknown Source)")
        || zookeeper::exception(line).is_some()
}

/// Completes the events of one group.
pub(super) fn complete(cluster: &mut Cluster) {
    let Some(server) = cluster.reader.server else { return };
    let mut added = Vec::new();
    for member in &cluster.members {
        (server.complete)(&mut cluster.events, &member.events, &mut added);
    }
    // A stable sort keeps each before the line that it stands for.
    added.retain(|event| cluster.members[event.me].log.is_some());
    cluster.events.splice(0..0, added);
    trust_winners(cluster);
    cluster.events.retain(|event| event.what != What::Names);
    cluster.sort();
}

/// A follower's line may pair a stale leader with a new term. The winner's own line is the proof.
fn trust_winners(cluster: &mut Cluster) {
    let victories = cluster.events.iter().filter(|e| e.what == What::Won && !cluster.members[e.me].anonymous);
    let mut winners = BTreeMap::<u64, Vec<_>>::new();
    victories.filter_map(|e| Some((e.term?, e.me))).for_each(|(term, me)| winners.entry(term).or_default().push(me));
    for event in cluster.events.iter_mut().filter(|event| event.what == What::Follows) {
        let known = event.term.and_then(|term| winners.get(&term));
        if known.zip(event.leader).is_some_and(|(winners, leader)| !winners.contains(&leader)) {
            event.what = What::Names;
        }
    }
}

/// Finds the cause of one end.
pub(super) fn explain<'a>(server: &'static Server, scene: &Scene<'a>) -> Finding<'a> {
    let end = End::new(server, scene);
    server.rules.iter().find_map(|rule| rule(&end)).unwrap_or_else(|| rules::unknown(&end))
}

/// The part of a line before its message.
fn prefix<'a>(record: &Record<'a>) -> &'a str {
    record.text.rfind(record.message).map_or("", |start| &record.text[..start])
}

/// Whether a member can listen at this address, and no other member can.
fn is_listener(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        !matches!(host, "" | "0.0.0.0" | "[::]" | "[0:0:0:0:0:0:0:0]")
            && port.parse::<u16>().is_ok_and(|port| port < FIRST_EPHEMERAL_PORT)
    })
}

/// An event that a line implies besides its own meaning.
fn implied(what: What, line: &Event) -> Event {
    Event { what, peer: None, leader: None, voters: Box::default(), ..line.clone() }
}
