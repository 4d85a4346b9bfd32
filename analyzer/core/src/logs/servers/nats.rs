//! Log patterns for NATS JetStream 2.9 and 2.10. The metadata group and each stream and consumer elect separately.
//!
//! No line contains a term, a vote or a candidate. The leader of a stream or a consumer is logged only by the winner.

use super::end::{LeadershipEnd, PROMPT};
use super::{ParserState, Server, implied, is_listener, prefix, rules};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::incident::{MAX_READ, SLACK};
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{MS, SECOND};
use crate::logs::table::{LogFormat, Matched, Member, PatternRow};
use crate::time::of_day;

pub(in crate::logs) const READER: LogFormat = LogFormat {
    format: "NATS log",
    layouts: &[Layout::Nats],
    patterns: PATTERNS,
    member,
    without_votes: "Votes and terms are not shown. NATS logs them only at level DEBUG.",
    disk_metric: "",
    server: Some(&Server {
        amend,
        complete,
        rules: &[rules::removed, rules::stopped, rules::process_ended, rules::restarted, gave_up],
        notices_within_us: 0,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: true,
        ambiguous_causes: "The cause may be a leadership transfer, a brief pause or partition, or a member rejoining \
                     with a higher term.",
        advice,
    }),
    ..super::READER
};

/// A leader steps down at most 20 s after a partition, and the others need at least 3 s to elect a new one.
const GIVES_UP_WITHIN: i64 = 17 * SECOND;

/// A server may announce one election twice. Losing the leadership and winning it again takes longer than this.
const REPEATS_WITHIN: i64 = 10 * MS;

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "Starting nats-server", &[]),
    (EventKind::Names, "Name: <me>", &[]),
    (EventKind::Names, "Listening for route connections on <me>", &[]),
    (EventKind::Stopping, "Initiating Shutdown...", &[]),
    (EventKind::Stopping, "Entering lame duck mode<_>", &[]),
    (EventKind::RemovedSelf, "JetStream being DISABLED, our server was removed from the cluster", &[]),
    (EventKind::Won, "Self is new JetStream cluster metadata leader", &[]),
    (EventKind::Follower, "JetStream cluster new metadata leader: <leader>", &[]),
    (EventKind::LostLeader, "JetStream cluster no metadata leader", &[]),
    (EventKind::NoLeader, "JetStream has not established contact with a meta leader", &[]),
    (EventKind::Won, "JetStream cluster new <_> leader for '<_>", &[]),
    (EventKind::NoLeader, "JetStream cluster <_>' has NO quorum, stalled<_>", &[]),
    (EventKind::Unreachable, "Error trying to connect to route<_>dial tcp <peer>: <error>", &[]),
    (EventKind::Unreachable, "Error trying to connect to route<_>lookup for host \"<peer>\": <error>", &[]),
    // These messages are prefixed with an address.
    (EventKind::Reached, "Route connection created", &[]),
    (EventKind::Unreachable, "Router connection closed: Stale<_>", &[]),
    (EventKind::Unreachable, "TLS route handshake error: <error>", &[]),
    (EventKind::Unreachable, "Rejecting connection, <error>", &[]),
];

/// Returns the text of ` [INF] text`, without any leading route.
pub(super) fn message(after: &str) -> Option<&str> {
    let (level, text) = (after.get(2..5)?, after.get(7..)?.trim_ascii());
    // The old logger of HashiCorp's servers has `[ERR] raft: text`.
    let is_hashicorps = level == "ERR" && text.split(' ').next().is_some_and(|word| word.ends_with(':'));
    let matched =
        text.split_once(" - rid:").and_then(|(_, rest)| rest.split_once(" - ")).map_or(text, |(_, matched)| matched);
    (matches!(level, "INF" | "WRN" | "ERR" | "FTL" | "DBG" | "TRC") && !is_hashicorps).then_some(matched)
}

/// Strips the process id, which starts every line and is not part of the collector's tag.
pub(super) fn without_pid(tag: &str) -> &str {
    let (before, last) = tag.rsplit_once(' ').unwrap_or(("", tag));
    let pid = last.strip_prefix('[').and_then(|last| last.strip_suffix(']'));
    if pid.is_some_and(|pid| pid.parse::<u32>().is_ok()) { before.trim_end_matches([' ', ':', '|']) } else { tag }
}

/// `name`, `name/cluster`, or an address.
fn member(text: &str) -> Member<'_> {
    let text = text.trim_ascii();
    if text.contains(':') {
        return Member { address: if is_listener(text) { text } else { "" }.into(), ..Member::default() };
    }
    Member { id: text.split('/').next().unwrap_or_default().into(), ..Member::default() }
}

/// Assigns groups and members. `memory.note` holds the collector's tag and the server name of the latest start.
fn amend<'a>(memory: &mut ParserState, record: &Record<'a>, matched: &mut Matched<'a>) {
    let (message, event) = (record.message, &mut matched.event);
    if message.contains("metadata leader") || message.ends_with("meta leader") {
        memory.put_in_group(event, "the metadata group");
    } else if let Some((before, rest)) = message.split_once(" '").filter(|_| message.starts_with("JetStream cluster")) {
        let kind = if before.contains("consumer") { "consumer" } else { "stream" };
        memory.put_in_group(event, &format!("{kind} {}", rest.rsplit_once('\'').map_or(rest, |(name, _)| name)));
    } else if !matched.me.id.is_empty() {
        memory.note = (record.tag.to_owned(), matched.me.id.to_string());
    } else if !matched.me.address.is_empty() {
        let (tag, name) = std::mem::take(&mut memory.note);
        matched.me = if tag == record.tag && !name.is_empty() {
            Member { id: name.into(), ..member(message.rsplit(' ').next().unwrap_or_default()) }
        } else {
            Member::default()
        };
    } else if message.contains("lookup for host") {
        // The line has no port. Add the default one so that the host is not mistaken for a server name.
        matched.peer = Member { address: format!("{}:6222", matched.peer.id).into(), ..Member::default() };
    } else if let Some((head, _)) = prefix(record).split_once(" - rid:") {
        matched.peer = member(head.rsplit(' ').next().unwrap_or_default());
        if message.contains("Stale") {
            event.failure = Failure::TimedOut;
        }
    }
    if matches!(event.kind, EventKind::Reached | EventKind::Unreachable) && matched.peer.address.is_empty() {
        let is_misconfigured = matches!(event.failure, Failure::ClusterId | Failure::Certificate);
        event.kind = if is_misconfigured { EventKind::Rejected } else { EventKind::Names };
    }
}

/// Distinguishes a leader's lines from a follower's, and drops the unconfirmed successor that a removed leader names.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut won, mut followed) = (None::<usize>, None);
    for (position, &n) in own.iter().enumerate() {
        let at = events[n].at;
        match events[n].kind {
            EventKind::Won if won.is_some_and(|m| at - events[m].at < REPEATS_WITHIN) => {
                events[n].kind = EventKind::Names;
            }
            EventKind::Won => (won, followed) = (Some(n), None),
            EventKind::Started => (won, followed) = (None, None),
            EventKind::Follower => {
                let mut soon = own[position..].iter().take(8).map(|&m| &events[m]);
                if soon.any(|event| event.kind == EventKind::RemovedSelf && event.at < at + SECOND) {
                    events[n].kind = EventKind::Names;
                } else {
                    // An excerpt may end before the line of the removal.
                    events[n].leader.take_if(|_| won.is_some() && position + 1 == own.len());
                    (won, followed) = (None, events[n].leader);
                }
            }
            EventKind::LostLeader if won.take().is_some() => events[n].kind = EventKind::Follower,
            EventKind::LostLeader => {
                // A server repeats this line with each failed election.
                let previous = own[..position].iter().rev().take(MAX_READ).map(|&m| &events[m]).find(|e| e.group != 0);
                if previous.is_none_or(|previous| previous.kind != EventKind::NoLeader) {
                    added.push(Event { leader: followed.take(), ..events[n].clone() });
                }
                events[n].kind = EventKind::NoLeader;
            }
            EventKind::NoLeader => {
                // A stream leader logs nothing when it transfers leadership, and may lose its quorum much later.
                let successor =
                    |m: usize| events[m + 1..n].iter().take(10 * MAX_READ).find(|event| event.kind == EventKind::Won);
                if won.take().is_some_and(|m| successor(m).is_none_or(|next| at < next.at + GIVES_UP_WITHIN)) {
                    added.push(implied(EventKind::SteppedDown, &events[n]));
                }
            }
            _ => {}
        }
    }
}

/// Rule: guesses the cause from when the leader stepped down, either long after or just before its successor won.
fn gave_up<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let own = end.led.own_end.filter(|own| matches!(own.kind, EventKind::SteppedDown | EventKind::Follower))?;
    let (name, at) = (end.name, of_day(own.at));
    let heard = end.first_contact(own.at).filter(|heard| heard.at < own.at + SECOND);
    let late = end.rival().map(|next| own.at - next.from);
    let (cause, analysis) = match late {
        Some(PROMPT..) if heard.is_some() => (
            Cause::Paused,
            format!(
                "{name} noticed nothing until {at}, and then immediately learned of the new leader. A brief \
                 partition is also possible."
            ),
        ),
        Some(PROMPT..=GIVES_UP_WITHIN) => (
            Cause::NetworkCut,
            format!(
                "{name} stepped down at {at}, after the election, and heard from no leader. A pause is also possible."
            ),
        ),
        _ if own.kind == EventKind::SteppedDown => {
            (Cause::Unknown, format!("{name} had no quorum at {at}. The recognized lines do not establish why."))
        }
        Some(late) if late > -PROMPT && late <= SLACK => match alone(end, own) {
            Some(alone) => {
                let (other, since) = (end.cluster.name(alone.me), of_day(alone.at));
                let analysis = format!(
                    "{name} stepped down at {at}. {other} had been without a leader since {since}, and probably \
                     rejoined with a higher term."
                );
                let found = finding(Cause::Disrupted, false, analysis, [Some(alone), Some(own)]);
                return Some(Finding { suspect: Some(alone.me), ..found });
            }
            None => (
                Cause::Transfer,
                format!(
                    "{name} stepped down at {at}, as its successor won. Its removal from the cluster, or a member \
                     rejoining with a higher term, would look the same."
                ),
            ),
        },
        _ => return None,
    };
    Some(finding(cause, false, analysis, [Some(own), heard]))
}

/// Returns the line from which another member had been without a leader when the leader stepped down.
fn alone<'a>(end: &LeadershipEnd<'_, 'a>, own: &Event) -> Option<&'a Event> {
    (0..end.cluster.members.len()).filter(|&member| member != end.leader).find_map(|member| {
        let mut earlier = end.cluster.before(member, own.at - PROMPT).take(MAX_READ);
        earlier
            .find(|event| event.group != 0)
            .filter(|event| event.kind == EventKind::NoLeader && event.at > end.led.from)
    })
}

fn advice(cause: Cause, name: &str) -> Option<String> {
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
