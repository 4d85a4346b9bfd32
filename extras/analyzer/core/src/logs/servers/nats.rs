//! Log patterns for NATS JetStream 2.9 and 2.10. The metadata group and each stream and consumer elect separately.
//!
//! No line contains a term, a vote or a candidate. The leader of a stream or a consumer is logged only by the winner.

use super::leader_change::{LeaderChange, MAX_PROPAGATION_TIME};
use super::{Note, ParserState, Server, implied_event, is_listen_address, line_prefix, rules};
use crate::Cause;
use crate::logs::cause::Finding;
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::incident::{CLOCK_TOLERANCE, MAX_SCANNED_EVENTS};
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{MS, SECOND};
use crate::logs::table::{LogFormat, MatchedLine, Member, PatternRow};
use crate::time::format_time_of_day;

pub(in crate::logs) const FORMAT: LogFormat = LogFormat {
    name: "NATS log",
    layouts: &[Layout::Nats],
    patterns: PATTERNS,
    parse_member,
    no_votes_note: "Votes and terms are not shown. NATS logs them only at level DEBUG.",
    disk_metric: "",
    server: Some(&Server {
        extract_details,
        infer_missing_fields,
        rules: &[
            rules::diagnose_removal,
            rules::diagnose_shutdown,
            rules::diagnose_process_exit,
            rules::diagnose_restart,
            rules::diagnose_quorum_loss,
            diagnose_step_down,
        ],
        notices_within_us: 0,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: true,
        ambiguous_causes: "The cause may be a leadership transfer, a brief pause or partition, or a member rejoining \
                     with a higher term.",
        advice_for_cause,
    }),
    ..super::DEFAULT_FORMAT
};

/// A leader steps down at most 20 s after a partition, and the others need at least 3 s to elect a new one.
const MAX_STEP_DOWN_DELAY: i64 = 17 * SECOND;

/// A server may announce one election twice. Losing the leadership and winning it again takes longer than this.
const MAX_DUPLICATE_GAP: i64 = 10 * MS;
/// The number of a member's events that are searched for its removal, starting at the line that names a new leader.
const MAX_LOOKAHEAD: usize = 8;

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "Starting nats-server", &[]),
    (EventKind::Identity, "Name: <me>", &[]),
    (EventKind::Identity, "Listening for route connections on <me>", &[]),
    (EventKind::Stopping, "Initiating Shutdown...", &[]),
    (EventKind::Stopping, "Entering lame duck mode<_>", &[]),
    (EventKind::RemovedSelf, "JetStream being DISABLED, our server was removed from the cluster", &[]),
    (EventKind::WonElection, "Self is new JetStream cluster metadata leader", &[]),
    (EventKind::Follower, "JetStream cluster new metadata leader: <leader>", &[]),
    (EventKind::LostLeader, "JetStream cluster no metadata leader", &[]),
    (EventKind::NoLeader, "JetStream has not established contact with a meta leader", &[]),
    (EventKind::WonElection, "JetStream cluster new <_> leader for '<_>", &[]),
    (EventKind::NoLeader, "JetStream cluster <_>' has NO quorum, stalled<_>", &[]),
    (EventKind::PeerUnreachable, "Error trying to connect to route<_>dial tcp <peer>: <error>", &[]),
    (EventKind::PeerUnreachable, "Error trying to connect to route<_>lookup for host \"<peer>\": <error>", &[]),
    // These messages are prefixed with an address.
    (EventKind::PeerConnected, "Route connection created", &[]),
    (EventKind::PeerUnreachable, "Router connection closed: Stale<_>", &[]),
    (EventKind::PeerUnreachable, "TLS route handshake error: <error>", &[]),
    (EventKind::PeerUnreachable, "Rejecting connection, <error>", &[]),
];

/// Returns the text of ` [INF] text`, without any leading route.
pub(super) fn parse_message(after_stamp: &str) -> Option<&str> {
    let level = after_stamp.get(2..5)?;
    let text = after_stamp.get(7..)?.trim_ascii();
    // The old logger of HashiCorp's servers has `[ERR] raft: text`.
    let is_from_hashicorp = level == "ERR" && text.split(' ').next().is_some_and(|word| word.ends_with(':'));
    let is_nats_level = matches!(level, "INF" | "WRN" | "ERR" | "FTL" | "DBG" | "TRC");
    if !is_nats_level || is_from_hashicorp {
        return None;
    }

    if let Some((_, after_route)) = text.split_once(" - rid:")
        && let Some((_, message)) = after_route.split_once(" - ")
    {
        return Some(message);
    }
    Some(text)
}

/// Strips the process id, which starts every line and is not part of the collector's tag.
pub(super) fn without_pid(tag: &str) -> &str {
    let (before, last_word) = tag.rsplit_once(' ').unwrap_or(("", tag));
    let pid = last_word.strip_prefix('[').and_then(|last_word| last_word.strip_suffix(']'));
    if pid.is_some_and(|pid| pid.parse::<u32>().is_ok()) { before.trim_end_matches([' ', ':', '|']) } else { tag }
}

/// `name`, `name/cluster`, or an address.
fn parse_member(text: &str) -> Member<'_> {
    let text = text.trim_ascii();
    if text.contains(':') {
        let address = if is_listen_address(text) { text } else { "" };
        return Member { address: address.into(), ..Member::default() };
    }
    Member { id: text.split('/').next().unwrap_or_default().into(), ..Member::default() }
}

/// Assigns groups and members. `state.note` holds the collector's tag and the server name of the latest start.
fn extract_details<'a>(state: &mut ParserState, record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    let message = record.message;
    let event = &mut matched.event;
    if message.contains("metadata leader") || message.ends_with("meta leader") {
        state.put_in_group(event, "the metadata group");
    } else if message.starts_with("JetStream cluster")
        && let Some((before, rest)) = message.split_once(" '")
    {
        let kind = if before.contains("consumer") { "consumer" } else { "stream" };
        let name = rest.rsplit_once('\'').map_or(rest, |(name, _)| name);
        state.put_in_group(event, &format!("{kind} {name}"));
    } else if !matched.writer.id.is_empty() {
        state.note = Note { subject: record.tag.to_owned(), member: matched.writer.id.to_string() };
    } else if !matched.writer.address.is_empty() {
        let Note { subject: tag, member: name } = std::mem::take(&mut state.note);
        matched.writer = if tag == record.tag && !name.is_empty() {
            Member { id: name.into(), ..parse_member(message.rsplit(' ').next().unwrap_or_default()) }
        } else {
            Member::default()
        };
    } else if message.contains("lookup for host") {
        // The line has no port. Add the default one so that the host is not mistaken for a server name.
        matched.peer = Member { address: format!("{}:6222", matched.peer.id).into(), ..Member::default() };
    } else if let Some((head, _)) = line_prefix(record).split_once(" - rid:") {
        matched.peer = parse_member(head.rsplit(' ').next().unwrap_or_default());
        if message.contains("Stale") {
            event.failure = Failure::TimedOut;
        }
    }

    if matches!(event.kind, EventKind::PeerConnected | EventKind::PeerUnreachable) && matched.peer.address.is_empty() {
        let is_misconfigured = matches!(event.failure, Failure::ClusterIdMismatch | Failure::Certificate);
        event.kind = if is_misconfigured { EventKind::RejectedInbound } else { EventKind::DISCARDED };
    }
}

/// Distinguishes a leader's lines from a follower's, and drops the unconfirmed successor that a removed leader names.
fn infer_missing_fields(events: &mut [Event], member_events: &[usize], implied_events: &mut Vec<Event>) {
    let mut last_win: Option<usize> = None;
    let mut current_leader = None;
    for (position, &index) in member_events.iter().enumerate() {
        let at = events[index].at;
        match events[index].kind {
            EventKind::WonElection if last_win.is_some_and(|win| at - events[win].at < MAX_DUPLICATE_GAP) => {
                events[index].kind = EventKind::DISCARDED;
            }
            EventKind::WonElection => {
                last_win = Some(index);
                current_leader = None;
            }
            EventKind::Started => {
                last_win = None;
                current_leader = None;
            }
            EventKind::Follower => {
                let mut next_events = member_events[position..].iter().take(MAX_LOOKAHEAD).map(|&index| &events[index]);
                if next_events.any(|event| event.kind == EventKind::RemovedSelf && event.at < at + SECOND) {
                    events[index].kind = EventKind::DISCARDED;
                } else {
                    // An excerpt may end before the line of the removal.
                    let is_last_event = position + 1 == member_events.len();
                    if last_win.is_some() && is_last_event {
                        events[index].leader = None;
                    }
                    last_win = None;
                    current_leader = events[index].leader;
                }
            }
            EventKind::LostLeader if last_win.is_some() => {
                last_win = None;
                events[index].kind = EventKind::Follower;
            }
            EventKind::LostLeader => {
                // A server repeats this line with each failed election.
                let previous = member_events[..position]
                    .iter()
                    .rev()
                    .take(MAX_SCANNED_EVENTS)
                    .map(|&index| &events[index])
                    .find(|event| event.group != 0);
                if previous.is_none_or(|previous| previous.kind != EventKind::NoLeader) {
                    implied_events.push(Event { leader: current_leader.take(), ..events[index].clone() });
                }
                events[index].kind = EventKind::NoLeader;
            }
            EventKind::NoLeader => {
                // A stream leader logs nothing when it transfers leadership, and may lose its quorum much later.
                if let Some(win) = last_win.take() {
                    let mut events_since_win = events[win + 1..index].iter().take(10 * MAX_SCANNED_EVENTS);
                    let successor_win = events_since_win.find(|event| event.kind == EventKind::WonElection);
                    if successor_win.is_none_or(|successor_win| at < successor_win.at + MAX_STEP_DOWN_DELAY) {
                        implied_events.push(implied_event(EventKind::SteppedDown, &events[index]));
                    }
                }
            }
            _ => {}
        }
    }
}

/// Rule: guesses the cause from when the leader stepped down, either long after or just before its successor won.
fn diagnose_step_down<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let end_line = change
        .leadership
        .end_line
        .filter(|end_line| matches!(end_line.kind, EventKind::SteppedDown | EventKind::Follower))?;
    let name = change.leader_name;
    let at = format_time_of_day(end_line.at);
    let contact = change.first_contact(end_line.at).filter(|contact| contact.at < end_line.at + SECOND);
    let delay = change.rival().map(|successor| end_line.at - successor.started_at);
    let (cause, explanation) = match delay {
        Some(MAX_PROPAGATION_TIME..) if contact.is_some() => (
            Cause::Paused,
            format!(
                "{name} noticed nothing until {at}, and then immediately learned of the new leader. A brief \
                 partition is also possible."
            ),
        ),
        Some(MAX_PROPAGATION_TIME..=MAX_STEP_DOWN_DELAY) => (
            Cause::NetworkCut,
            format!(
                "{name} stepped down at {at}, after the election, and heard from no leader. A pause is also possible."
            ),
        ),
        _ if end_line.kind == EventKind::SteppedDown => {
            (Cause::Unknown, format!("{name} had no quorum at {at}. The recognized lines do not establish why."))
        }
        Some(delay) if delay > -MAX_PROPAGATION_TIME && delay <= CLOCK_TOLERANCE => {
            match leaderless_peer(change, end_line) {
                Some(complaint) => {
                    let peer_name = change.cluster.name(complaint.writer);
                    let since = format_time_of_day(complaint.at);
                    let explanation = format!(
                        "{name} stepped down at {at}. {peer_name} had been without a leader since {since}, and \
                     probably rejoined with a higher term."
                    );
                    let finding = Finding::new(Cause::Disrupted, false, explanation, [Some(complaint), Some(end_line)]);
                    return Some(Finding { suspect: Some(complaint.writer), ..finding });
                }
                None => (
                    Cause::Transfer,
                    format!(
                        "{name} stepped down at {at}, as its successor won. Its removal from the cluster, or a member \
                     rejoining with a higher term, would look the same."
                    ),
                ),
            }
        }
        _ => return None,
    };
    Some(Finding::new(cause, false, explanation, [Some(end_line), contact]))
}

/// Returns the line from which another member had been without a leader when the leader stepped down.
fn leaderless_peer<'a>(change: &LeaderChange<'_, 'a>, end_line: &Event) -> Option<&'a Event> {
    (0..change.cluster.members.len()).filter(|&member| member != change.leader).find_map(|member| {
        let mut earlier_events =
            change.cluster.events_before(member, end_line.at - MAX_PROPAGATION_TIME).take(MAX_SCANNED_EVENTS);
        earlier_events
            .find(|event| event.group != 0)
            .filter(|event| event.kind == EventKind::NoLeader && event.at > change.leadership.started_at)
    })
}

fn advice_for_cause(cause: Cause, name: &str) -> Option<String> {
    Some(match cause {
        Cause::Transfer => {
            "Find the step-down request. The advisories under $JS.EVENT.ADVISORY.API show it.".to_owned()
        }
        Cause::NetworkCut => {
            format!("Check the routes of {name} at /routez, and the firewall rules on the cluster port.")
        }
        Cause::ConfigurationChange => format!("Find the peer-remove request that removed {name}."),
        Cause::Unknown => "Run quorumscope watch nats to see the next change as it happens.".to_owned(),
        _ => return None,
    })
}
