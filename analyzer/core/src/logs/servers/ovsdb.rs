//! Log patterns for clustered ovsdb-server as used by OVN: Open vSwitch 3.1, plus the pre-vote of later versions.
//!
//! The server logs neither votes nor step-downs, and it rate-limits lines about elections.

use super::end::{FAILOVER, LeadershipEnd};
use super::{ParserState, Server, ServerEvent, implied, is_listener, prefix, rules};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::incident::SLACK;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::SECOND;
use crate::logs::table::{LogFormat, Matched, Member, PatternRow};
use crate::time::of_day;

pub(in crate::logs) const READER: LogFormat = LogFormat {
    format: "ovsdb-server log",
    layouts: &[Layout::Vlog],
    patterns: PATTERNS,
    member,
    without_votes: "The logs contain no votes. ovsdb-server does not log them at level INFO.",
    disk_metric: "the \"Unreasonably long poll interval\" warnings",
    server: Some(&Server {
        amend,
        complete,
        rules: &[
            rules::removed,
            rules::stopped,
            rules::transferred,
            rules::process_ended,
            rules::restarted,
            rules::stalled,
            disrupted,
            rules::one_way_partition,
            rules::partitioned,
            rules::paused,
        ],
        // The leader's probes fail at most 4 s after a partition, and the others need at least 1 s to elect a new one.
        notices_within_us: 3 * SECOND,
        elects_within_us: 0,
        named_by_files: true,
        has_groups: false,
        ambiguous_causes: "The cause may be a brief stall or packet loss.",
        advice,
    }),
    ..super::READER
};

/// At startup, a single server logs its first election less than this long before its id.
const STARTING: i64 = SECOND / 2;
/// The time within which a joining server applies old membership changes.
const REPLAY: i64 = 10 * SECOND;

/// OVN's default ports for the northbound and southbound databases.
const CLIENT_PORTS: [u16; 2] = [6641, 6642];
const CLUSTER_PORTS: [u16; 2] = [6643, 6644];

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "local server ID is <me>", &[]),
    (EventKind::Stopping, "terminating with signal <index> (<_>", &[]),
    (EventKind::Won, "term <term>: elected leader by <_>", &[]),
    (EventKind::PreCandidate, "term <was>: <_>starting election (pre-vote)", &[]),
    (EventKind::Candidate, "term <term>: <_>starting election<_>", &[]),
    (EventKind::Follows, "server <leader> is leader for term <term>", &[]),
    (EventKind::TransferBegun, "Transferring leadership to write a snapshot.", &[]),
    (EventKind::TakesOver, "received leadership transfer from <peer> in term <was>", &[]),
    (EventKind::Specific(ServerEvent::HearsElection), "ignoring vote request received as leader", &[]),
    (EventKind::Specific(ServerEvent::NotLeader), "rejected append_reply (not leader)", &[]),
    (EventKind::Specific(ServerEvent::Ahead),
        "rejecting term <was> <_> current term <term> received in append_request message from server <peer>", &[]),
    (EventKind::RemovedSelf, "<me> starting to leave cluster <_>", &[]),
    (EventKind::RemovedSelf, "<me> finished leaving cluster <_>", &[]),
    (EventKind::Removed, "request by <peer> to remove itself <_>succeeded<_>", &[]),
    (EventKind::Removed, "request by <_> to remove <peer> <_>succeeded<_>", &[]),
    (EventKind::Removed, "server <peer> removed from configuration", &[]),
    (EventKind::Added, "server <peer> added to configuration", &[]),
    (EventKind::SnapshotSent, "sending snapshot to server <peer>, <_>", &[]),
    (EventKind::Specific(ServerEvent::Stalled), "Unreasonably long <took> poll interval<_>", &[]),
    (EventKind::Rejected, "SSL_accept: <error>", &[]),
    (EventKind::Rejected, "SSL_connect: <error>", &[]),
    // These messages are prefixed with an address.
    (EventKind::Names, "learned server ID <peer>", &[]),
    (EventKind::Names, "learned remote address <peer>", &[]),
    (EventKind::Reached, "connected", &[]),
    (EventKind::Unreachable, "connection attempt <error>", &[]),
    (EventKind::Unreachable, "connection closed<error>", &[]),
    (EventKind::Unreachable, "connection dropped (<error>", &[]),
    (EventKind::Unreachable, "no response to <error>", &[]),
    (EventKind::Unreachable, "syntax <error>", &[]),
    (EventKind::Unreachable, "Parsing raft <error>", &[]),
];

/// Returns the text of `|00032|raft|INFO|text`, without any leading address.
pub(super) fn message(after: &str) -> Option<&str> {
    let mut parts = after.splitn(5, '|').skip(1);
    parts.next()?.parse::<u64>().ok()?;
    let text = parts.nth(2)?;
    let addressed = text.starts_with("tcp:") || text.starts_with("ssl:");
    Some(text.split_once(": ").filter(|_| addressed).map_or(text, |(_, message)| message))
}

/// An id of four hex digits, or `tcp:ADDRESS`.
fn member(text: &str) -> Member<'_> {
    let text = text.trim_end_matches([':', ' ']);
    if text.len() == 4 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Member { id: text.into(), ..Member::default() };
    }
    let address = text.strip_prefix("tcp:").or(text.strip_prefix("ssl:")).filter(|address| is_listener(address));
    Member { address: address.unwrap_or_default().into(), ..Member::default() }
}

fn port(connection: &str) -> Option<u16> {
    connection.trim_end_matches([':', ' ']).rsplit(':').next()?.parse().ok()
}

fn amend<'a>(memory: &mut ParserState, record: &Record<'a>, matched: &mut Matched<'a>) {
    let (prefix, event) = (prefix(record), &mut matched.event);
    let connection = prefix.rsplit('|').next().unwrap_or_default();
    match event.kind {
        // For an incoming connection, the server id is logged in one line and the address in the next.
        EventKind::Names if matched.peer.id.is_empty() && memory.note.0 == connection => {
            matched.peer.id = memory.note.1.clone().into()
        }
        EventKind::Names if !matched.peer.id.is_empty() => {
            memory.note = (connection.to_owned(), matched.peer.id.to_string());
            matched.peer.address = member(connection).address;
        }
        EventKind::Reached | EventKind::Unreachable => {
            matched.peer = member(connection);
            let port = port(connection).filter(|port| !CLIENT_PORTS.contains(port));
            if event.kind == EventKind::Reached || record.message.starts_with("connection attempt") {
                memory.peer_ports.extend(port);
            }
            // The address of an incoming connection has a source port, which NAT may have taken from any range.
            if !port.is_some_and(|port| CLUSTER_PORTS.contains(&port) || memory.peer_ports.contains(&port)) {
                matched.peer = Member::default();
            }
            if matched.peer.address.is_empty() {
                event.kind = if event.failure == Failure::ClusterId { EventKind::Rejected } else { EventKind::Names };
            }
        }
        EventKind::Specific(ServerEvent::Stalled) if prefix.contains("(log_fsync") => event.kind = EventKind::SlowSync,
        EventKind::Specific(ServerEvent::Stalled) if !prefix.contains("|timeval|") => event.kind = EventKind::Names,
        // A crash is logged as a signal too.
        EventKind::Stopping if !matches!(event.index.take(), Some(1 | 2 | 15)) => event.kind = EventKind::Names,
        _ => {}
    }
}

/// Adds the step-downs and the lost leaders that the lines imply.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut leading, mut followed, mut started) = (None, None::<usize>, None);
    for (position, &n) in own.iter().enumerate() {
        let at = events[n].at;
        match events[n].kind {
            EventKind::Started => {
                let mut earlier = own[position.saturating_sub(3)..position].iter().map(|&m| &events[m]);
                let first =
                    earlier.find(|e| (e.kind.is_campaign() || e.kind == EventKind::Won) && at - e.at < STARTING);
                match first.map(|first| first.at) {
                    Some(first) => (events[n].at, events[n].last) = (first - 1, first - 1),
                    None => (leading, followed) = (Some(false), None),
                }
                started = Some(at);
            }
            EventKind::Added | EventKind::Removed if started.is_some_and(|started| at < started + REPLAY) => {
                events[n].kind = EventKind::Names;
            }
            EventKind::Won => (leading, followed) = (Some(true), None),
            EventKind::Follows => {
                added.push(implied(EventKind::Follower, &events[n]));
                (leading, followed) = (Some(false), Some(n));
            }
            EventKind::TakesOver => followed = None,
            EventKind::TransferBegun | EventKind::Specific(ServerEvent::HearsElection) if leading.is_none() => {
                added.push(implied(EventKind::Specific(ServerEvent::Leading), &events[n]));
                leading = Some(true);
            }
            EventKind::Specific(ServerEvent::NotLeader) if leading == Some(true) => {
                (events[n].kind, leading) = (EventKind::Follower, Some(false));
            }
            EventKind::PreCandidate | EventKind::Candidate => {
                let cause = |kind| Event { term: None, old_term: None, ..implied(kind, &events[n]) };
                if leading.replace(false) == Some(true) {
                    added.push(cause(EventKind::SteppedDown));
                } else if let Some(m) = followed.take() {
                    added.push(Event {
                        leader: events[m].leader,
                        old_term: events[m].term,
                        ..cause(EventKind::TimedOut)
                    });
                }
            }
            _ => {}
        }
    }
}

/// Rule: an isolated member rejoined with a higher term and rejected the leader, forcing it to step down.
fn disrupted<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let (name, term) = (end.name, end.led.term?);
    let own = end.led.own_end.filter(|own| own.kind == EventKind::Follower && own.term.is_none() && own.at <= end.over);
    let at = own.map_or(end.over, |own| own.at + SLACK);
    let refuses = |e: &&Event| {
        e.kind == EventKind::Specific(ServerEvent::Ahead) && (e.peer, e.old_term) == (Some(end.leader), Some(term))
    };
    let ahead = end.between(end.onset - FAILOVER, at).find(refuses);
    // An ordinary election raises the term by one, and a split vote by two.
    let jump = ahead.map_or(end.next.and_then(|next| next.term), |ahead| ahead.term)?.saturating_sub(term);
    let analysis = match (ahead, own) {
        (Some(ahead), _) if jump > 1 || own.is_some() => format!(
            "{} rejected {name} at {} because it had reached term {} while isolated.",
            end.cluster.name(ahead.me),
            of_day(ahead.at),
            term + jump
        ),
        (None, Some(own)) if jump > 1 => {
            format!(
                "{name} was no longer leader at {}, before any election was won: it received a higher term.",
                of_day(own.at)
            )
        }
        _ => return None,
    };
    let found = finding(Cause::Disrupted, ahead.is_some() && jump > 2, analysis, [ahead, own]);
    Some(Finding { suspect: ahead.map(|ahead| ahead.me), ..found })
}

fn advice(cause: Cause, name: &str) -> Option<String> {
    Some(match cause {
        Cause::Transfer => {
            "A transfer before a snapshot needs no action. Otherwise, find out who ran ovs-appctl exit.".to_owned()
        }
        Cause::NetworkCut | Cause::OneWayCut => format!(
            "Test the cluster port (6643 or 6644 in OVN) both from and to {name}, and check the firewall rules."
        ),
        Cause::ConfigurationChange => format!("Find the cluster/leave or cluster/kick that removed {name}."),
        Cause::Paused | Cause::Unknown => format!(
            "Check the CPU load of {name}, and search its log for \"Unreasonably long poll interval\". If the \
             database is large, raise the timer with ovs-appctl cluster/change-election-timer."
        ),
        _ => return None,
    })
}
