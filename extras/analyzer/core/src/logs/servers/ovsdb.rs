//! Log patterns for clustered ovsdb-server as used by OVN: Open vSwitch 3.1, plus the pre-vote of later versions.
//!
//! The server logs neither votes nor step-downs, and it rate-limits lines about elections.

use super::leader_change::{LeaderChange, MAX_FAILOVER_TIME};
use super::{Note, ParserState, Server, ServerEvent, implied_event, is_listen_address, line_prefix, rules};
use crate::Cause;
use crate::logs::cause::Finding;
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::incident::CLOCK_TOLERANCE;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::SECOND;
use crate::logs::table::{LogFormat, MatchedLine, Member, PatternRow};
use crate::time::format_time_of_day;

pub(in crate::logs) const FORMAT: LogFormat = LogFormat {
    name: "ovsdb-server log",
    layouts: &[Layout::Vlog],
    patterns: PATTERNS,
    parse_member,
    no_votes_note: "The logs contain no votes. ovsdb-server does not log them at level INFO.",
    disk_metric: "the \"Unreasonably long poll interval\" warnings",
    server: Some(&Server {
        extract_details,
        infer_missing_fields,
        rules: &[
            rules::diagnose_removal,
            rules::diagnose_shutdown,
            rules::diagnose_transfer,
            rules::diagnose_process_exit,
            rules::diagnose_restart,
            rules::diagnose_quorum_loss,
            rules::diagnose_stall,
            diagnose_disruptive_member,
            rules::diagnose_one_way_partition,
            rules::diagnose_partition,
            rules::diagnose_pause,
        ],
        // The leader's probes fail at most 4 s after a partition, and the others need at least 1 s to elect a new one.
        notices_within_us: 3 * SECOND,
        elects_within_us: 0,
        named_by_files: true,
        has_groups: false,
        ambiguous_causes: "The cause may be a brief stall or packet loss.",
        advice_for_cause,
    }),
    ..super::DEFAULT_FORMAT
};

/// At startup, a single server logs its first election less than this long before its id.
const MAX_STARTUP_GAP: i64 = SECOND / 2;
/// The time within which a joining server applies old membership changes.
const MAX_REPLAY_TIME: i64 = 10 * SECOND;

/// The signals that request a shutdown.
const SIGHUP: u64 = 1;
const SIGINT: u64 = 2;
const SIGTERM: u64 = 15;

/// OVN's default ports for the northbound and southbound databases.
const CLIENT_PORTS: [u16; 2] = [6641, 6642];
const CLUSTER_PORTS: [u16; 2] = [6643, 6644];

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "local server ID is <me>", &[]),
    (EventKind::Stopping, "terminating with signal <index> (<_>", &[]),
    (EventKind::WonElection, "term <term>: elected leader by <_>", &[]),
    (EventKind::PreCandidate, "term <was>: <_>starting election (pre-vote)", &[]),
    (EventKind::Candidate, "term <term>: <_>starting election<_>", &[]),
    (EventKind::FollowsLeader, "server <leader> is leader for term <term>", &[]),
    (EventKind::TransferBegun, "Transferring leadership to write a snapshot.", &[]),
    (EventKind::AskedToTakeOver, "received leadership transfer from <peer> in term <was>", &[]),
    (EventKind::Specific(ServerEvent::NoticedElection), "ignoring vote request received as leader", &[]),
    (EventKind::Specific(ServerEvent::NotLeader), "rejected append_reply (not leader)", &[]),
    (EventKind::Specific(ServerEvent::RejectedStaleLeader),
        "rejecting term <was> <_> current term <term> received in append_request message from server <peer>", &[]),
    (EventKind::RemovedSelf, "<me> starting to leave cluster <_>", &[]),
    (EventKind::RemovedSelf, "<me> finished leaving cluster <_>", &[]),
    (EventKind::MemberRemoved, "request by <peer> to remove itself <_>succeeded<_>", &[]),
    (EventKind::MemberRemoved, "request by <_> to remove <peer> <_>succeeded<_>", &[]),
    (EventKind::MemberRemoved, "server <peer> removed from configuration", &[]),
    (EventKind::MemberAdded, "server <peer> added to configuration", &[]),
    (EventKind::SnapshotSent, "sending snapshot to server <peer>, <_>", &[]),
    (EventKind::Specific(ServerEvent::Stalled), "Unreasonably long <took> poll interval<_>", &[]),
    (EventKind::RejectedInbound, "SSL_accept: <error>", &[]),
    (EventKind::RejectedInbound, "SSL_connect: <error>", &[]),
    // These messages are prefixed with an address.
    (EventKind::Identity, "learned server ID <peer>", &[]),
    (EventKind::Identity, "learned remote address <peer>", &[]),
    (EventKind::PeerConnected, "connected", &[]),
    (EventKind::PeerUnreachable, "connection attempt <error>", &[]),
    (EventKind::PeerUnreachable, "connection closed<error>", &[]),
    (EventKind::PeerUnreachable, "connection dropped (<error>", &[]),
    (EventKind::PeerUnreachable, "no response to <error>", &[]),
    (EventKind::PeerUnreachable, "syntax <error>", &[]),
    (EventKind::PeerUnreachable, "Parsing raft <error>", &[]),
];

/// Returns the text of `|00032|raft|INFO|text`, without any leading address.
pub(super) fn parse_message(after_stamp: &str) -> Option<&str> {
    let mut parts = after_stamp.splitn(5, '|').skip(1);
    parts.next()?.parse::<u64>().ok()?;
    let text = parts.nth(2)?;
    let has_address = text.starts_with("tcp:") || text.starts_with("ssl:");
    match text.split_once(": ") {
        Some((_, message)) if has_address => Some(message),
        _ => Some(text),
    }
}

/// An id of four hex digits, or `tcp:ADDRESS`.
fn parse_member(text: &str) -> Member<'_> {
    let text = text.trim_end_matches([':', ' ']);
    if text.len() == 4 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Member { id: text.into(), ..Member::default() };
    }
    let address = text.strip_prefix("tcp:").or(text.strip_prefix("ssl:")).filter(|address| is_listen_address(address));
    Member { address: address.unwrap_or_default().into(), ..Member::default() }
}

fn parse_port(connection: &str) -> Option<u16> {
    connection.trim_end_matches([':', ' ']).rsplit(':').next()?.parse().ok()
}

fn extract_details<'a>(state: &mut ParserState, record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    let prefix = line_prefix(record);
    let event = &mut matched.event;
    let connection = prefix.rsplit('|').next().unwrap_or_default();
    match event.kind {
        // For an incoming connection, the server id is logged in one line and the address in the next.
        EventKind::Identity if matched.peer.id.is_empty() && state.note.subject == connection => {
            matched.peer.id = state.note.member.clone().into()
        }
        EventKind::Identity if !matched.peer.id.is_empty() => {
            state.note = Note { subject: connection.to_owned(), member: matched.peer.id.to_string() };
            matched.peer.address = parse_member(connection).address;
        }
        EventKind::PeerConnected | EventKind::PeerUnreachable => {
            matched.peer = parse_member(connection);
            let port = parse_port(connection).filter(|port| !CLIENT_PORTS.contains(port));
            let is_outgoing =
                event.kind == EventKind::PeerConnected || record.message.starts_with("connection attempt");
            if is_outgoing && let Some(port) = port {
                state.peer_ports.insert(port);
            }
            // The address of an incoming connection has a source port, which NAT may have taken from any range.
            if !port.is_some_and(|port| CLUSTER_PORTS.contains(&port) || state.peer_ports.contains(&port)) {
                matched.peer = Member::default();
            }
            if matched.peer.address.is_empty() {
                event.kind = if event.failure == Failure::ClusterIdMismatch {
                    EventKind::RejectedInbound
                } else {
                    EventKind::DISCARDED
                };
            }
        }
        EventKind::Specific(ServerEvent::Stalled) if prefix.contains("(log_fsync") => event.kind = EventKind::SlowSync,
        EventKind::Specific(ServerEvent::Stalled) if !prefix.contains("|timeval|") => event.kind = EventKind::DISCARDED,
        // A crash is logged as a signal too.
        EventKind::Stopping => {
            let signal = event.index.take();
            if !matches!(signal, Some(SIGHUP | SIGINT | SIGTERM)) {
                event.kind = EventKind::DISCARDED;
            }
        }
        _ => {}
    }
}

/// Adds the step-downs and the lost leaders that the lines imply.
fn infer_missing_fields(events: &mut [Event], member_events: &[usize], implied_events: &mut Vec<Event>) {
    let mut is_leader = None;
    let mut leader_line: Option<usize> = None;
    let mut started_at = None;
    for (position, &index) in member_events.iter().enumerate() {
        let at = events[index].at;
        match events[index].kind {
            EventKind::Started => {
                let mut earlier_events =
                    member_events[position.saturating_sub(3)..position].iter().map(|&index| &events[index]);
                let first_election = earlier_events.find(|event| {
                    (event.kind.is_campaign() || event.kind == EventKind::WonElection)
                        && at - event.at < MAX_STARTUP_GAP
                });
                match first_election.map(|first_election| first_election.at) {
                    Some(first_election) => {
                        events[index].at = first_election - 1;
                        events[index].last_at = first_election - 1;
                    }
                    None => {
                        is_leader = Some(false);
                        leader_line = None;
                    }
                }
                started_at = Some(at);
            }
            EventKind::MemberAdded | EventKind::MemberRemoved
                if started_at.is_some_and(|started_at| at < started_at + MAX_REPLAY_TIME) =>
            {
                events[index].kind = EventKind::DISCARDED;
            }
            EventKind::WonElection => {
                is_leader = Some(true);
                leader_line = None;
            }
            EventKind::FollowsLeader => {
                implied_events.push(implied_event(EventKind::Follower, &events[index]));
                is_leader = Some(false);
                leader_line = Some(index);
            }
            EventKind::AskedToTakeOver => leader_line = None,
            EventKind::TransferBegun | EventKind::Specific(ServerEvent::NoticedElection) if is_leader.is_none() => {
                implied_events.push(implied_event(EventKind::Specific(ServerEvent::Leading), &events[index]));
                is_leader = Some(true);
            }
            EventKind::Specific(ServerEvent::NotLeader) if is_leader == Some(true) => {
                events[index].kind = EventKind::Follower;
                is_leader = Some(false);
            }
            EventKind::PreCandidate | EventKind::Candidate => {
                let implied_cause = |kind| Event { term: None, old_term: None, ..implied_event(kind, &events[index]) };
                let was_leader = is_leader.replace(false) == Some(true);
                if was_leader {
                    implied_events.push(implied_cause(EventKind::SteppedDown));
                } else if let Some(line) = leader_line.take() {
                    implied_events.push(Event {
                        leader: events[line].leader,
                        old_term: events[line].term,
                        ..implied_cause(EventKind::ElectionTimeout)
                    });
                }
            }
            _ => {}
        }
    }
}

/// Rule: an isolated member rejoined with a higher term and rejected the leader, forcing it to step down.
fn diagnose_disruptive_member<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let name = change.leader_name;
    let term = change.leadership.term?;
    let end_line = change.leadership.end_line.filter(|end_line| {
        end_line.kind == EventKind::Follower && end_line.term.is_none() && end_line.at <= change.ended_by
    });
    let at = end_line.map_or(change.ended_by, |end_line| end_line.at + CLOCK_TOLERANCE);
    let is_rejection = |event: &&Event| {
        event.kind == EventKind::Specific(ServerEvent::RejectedStaleLeader)
            && (event.peer, event.old_term) == (Some(change.leader), Some(term))
    };

    let rejection = change.events_between(change.onset - MAX_FAILOVER_TIME, at).find(is_rejection);
    // An ordinary election raises the term by one, and a split vote by two.
    let new_term = match rejection {
        Some(rejection) => rejection.term?,
        None => change.successor?.term?,
    };
    let term_increase = new_term.saturating_sub(term);
    let explanation = match (rejection, end_line) {
        (Some(rejection), _) if term_increase > 1 || end_line.is_some() => format!(
            "{} rejected {name} at {} because it had reached term {} while isolated.",
            change.cluster.name(rejection.writer),
            format_time_of_day(rejection.at),
            term + term_increase
        ),
        (None, Some(end_line)) if term_increase > 1 => {
            format!(
                "{name} was no longer leader at {}, before any election was won: it received a higher term.",
                format_time_of_day(end_line.at)
            )
        }
        _ => return None,
    };

    let is_confirmed = rejection.is_some() && term_increase > 2;
    let finding = Finding::new(Cause::Disrupted, is_confirmed, explanation, [rejection, end_line]);
    Some(Finding { suspect: rejection.map(|rejection| rejection.writer), ..finding })
}

fn advice_for_cause(cause: Cause, name: &str) -> Option<String> {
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
