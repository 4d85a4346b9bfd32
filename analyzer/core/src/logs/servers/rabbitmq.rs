//! Log patterns for RabbitMQ 4.2. Each quorum queue and the metadata store is a separate Raft group.
//!
//! Candidates are not logged, and a leader never steps down on its own, so a pause and a partition look the same.

use super::end::{FAILOVER, LeadershipEnd};
use super::rules::{self, MAX_TRANSFER_TIME};
use super::{ParserState, Server, ServerEvent, implied, prefix};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::SECOND;
use crate::logs::table::{LogFormat, Matched, Member, PatternRow};
use crate::time::of_day;

pub(in crate::logs) const READER: LogFormat = LogFormat {
    format: "RabbitMQ log",
    layouts: &[Layout::Erlang],
    patterns: PATTERNS,
    member,
    without_votes: "The logs contain no votes. Only voters log them.",
    disk_metric: "",
    server: Some(&Server {
        amend,
        complete,
        rules: &[
            rules::removed,
            drained,
            rules::stopped,
            rules::transferred,
            monitored,
            rules::process_ended,
            rules::restarted,
            partitioned,
        ],
        notices_within_us: 0,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: true,
        ambiguous_causes: "The logs cannot distinguish a pause from a partition shorter than 45 s.",
        advice,
    }),
    ..super::READER
};

const METADATA: &str = "RabbitMQ metadata store";
/// How long a voter may keep naming a leader that it has lost.
const STALE: i64 = 5 * SECOND;

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    // The banner comes after the first lines of Raft, so it cannot mark the start.
    (EventKind::Started, "starting Ra system: quorum_queues in directory: <_>", &[]),
    (EventKind::Names, "node           : <me>", &[]),
    (EventKind::Stopping, "SIGTERM received<_>", &[]),
    (EventKind::Stopping, "RabbitMQ is asked to stop<_>", &[]),
    (EventKind::Specific(ServerEvent::Draining), "This node is being put into maintenance<_>", &[]),
    (EventKind::Specific(ServerEvent::Joins), "Khepri clustering: Attempt to add node <_>", &[]),
    (EventKind::Unreachable, "node <peer> down: <error>", &[]),
    (EventKind::Reached, "node <peer> up", &[]),
    // These messages are prefixed with a group.
    (EventKind::Won, "candidate -> leader in term: <term> <_>", &[]),
    (EventKind::Follower, "leader -> follower in term: <term> <_>", &[]),
    (EventKind::Transferring, "leader -> await_condition in term: <was> <_>", &[]),
    (EventKind::Voted, "granting vote for <peer> with <_> for term <term> <_>", &[]),
    (EventKind::GotVoteRequest, "declining vote for <peer> for term <_>", &[]),
    (EventKind::Follows, "detected a new leader <leader> in term <term>", &[]),
    (EventKind::HigherTerm, "leader saw <_> for term <term> abdicates term: <was>!", &[]),
    (EventKind::Specific(ServerEvent::LeaderStopped), "Leader monitor down with shutdown<_>", &[]),
    (EventKind::Specific(ServerEvent::LeaderLeft), "Leader monitor down with normal<_>", &[]),
    (EventKind::LostLeader, "Leader monitor down with <_>", &[]),
    (EventKind::RemovedSelf, "leader not in new cluster - goodbye", &[]),
];

/// Returns the text of ` [info] <0.1.0> text`, without any leading group.
pub(super) fn message(after: &str) -> Option<&str> {
    let (pid, text) = after.split_once("] <")?.1.split_once('>')?;
    let text = text.trim_ascii();
    let matched = match text.strip_prefix("queue '") {
        Some(rest) => {
            rest.split_once("' in vhost '").and_then(|(_, rest)| rest.split_once("': ")).map(|(_, matched)| matched)
        }
        None => text.strip_prefix(METADATA).and_then(|rest| rest.strip_prefix(": ")),
    };
    pid.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.').then_some(matched.unwrap_or(text))
}

/// A node, or `{'%2F_orders',rabbit@m1}`.
fn member(text: &str) -> Member<'_> {
    let node = text.rsplit(',').next().unwrap_or_default().trim_matches(['\'', '}', ' ']);
    Member { id: if node.contains('@') { node } else { "" }.into(), ..Member::default() }
}

fn amend<'a>(memory: &mut ParserState, record: &Record<'a>, matched: &mut Matched<'a>) {
    let group = prefix(record).split_once("> ").map_or("", |(_, group)| group.trim_ascii().trim_end_matches(':'));
    match matched.event.kind {
        EventKind::Started => matched.me = member(record.message.rsplit(['/', '\\']).next().unwrap_or_default()),
        EventKind::Specific(ServerEvent::Joins) => memory.put_in_group(&mut matched.event, "the metadata store"),
        _ if group == METADATA => memory.put_in_group(&mut matched.event, "the metadata store"),
        _ if !group.is_empty() => memory.put_in_group(&mut matched.event, group),
        _ => {}
    }
    if matched.event.kind == EventKind::HigherTerm {
        matched.peer = member(record.message.split_once('}').map_or("", |(sender, _)| sender));
    }
}

/// Identifies lost leaders. Drops stale reports of them, and the terms that a node led before it joined the cluster.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut followed, mut lost, mut alone) = (None::<usize>, None::<usize>, Vec::new());
    let mut has_role = false;
    for (position, &n) in own.iter().enumerate() {
        let (kind, at) = (events[n].kind, events[n].at);
        match kind {
            EventKind::Won => {
                followed = None;
                alone.push(n);
            }
            EventKind::Started => (followed, lost) = (None, None),
            EventKind::Specific(ServerEvent::Joins) => {
                alone.drain(..).for_each(|m: usize| events[m].kind = EventKind::Names)
            }
            EventKind::Voted => alone.clear(),
            EventKind::Follows => {
                alone.clear();
                let line = &events[n];
                let is_lost = lost.is_some_and(|m| events[m].leader == line.leader && at < events[m].at + STALE);
                let mut near = own[position.saturating_sub(4)..].iter().take(9).map(|&m| &events[m]);
                // Between its vote and the correct line, a voter logs its old leader with the new term.
                let is_corrected = near.any(|other| match other.kind {
                    EventKind::Follows => other.at > at && other.term == line.term && other.leader != line.leader,
                    EventKind::Voted => {
                        other.term == line.term
                            && other.peer != line.leader
                            && lost.is_some_and(|m| events[m].leader.is_none())
                    }
                    _ => false,
                });
                if is_lost || is_corrected {
                    events[n].kind = EventKind::Names;
                } else {
                    added.push(implied(EventKind::Follower, line));
                    followed = Some(n);
                }
            }
            EventKind::LostLeader | EventKind::Specific(ServerEvent::LeaderStopped | ServerEvent::LeaderLeft) => {
                if let Some(m) = followed.take() {
                    (events[n].leader, events[n].old_term) = (events[m].leader, events[m].term);
                } else if lost.is_some_and(|m| at < events[m].at + STALE) {
                    events[n].kind = EventKind::Names;
                    continue;
                } else {
                    // In an excerpt, the node that went down at that moment was the leader.
                    let mut near = own[position.saturating_sub(2)..].iter().take(5).map(|&m| &events[m]);
                    let down = near.find(|e| e.kind == EventKind::Unreachable && (e.at - at).abs() < SECOND / 2);
                    (events[n].leader, events[n].old_term) = (down.and_then(|down| down.peer), None);
                }
                lost = Some(n);
                added.push(Event { at: at + 1, last: at + 1, ..implied(EventKind::NoLeader, &events[n]) });
                if kind != EventKind::LostLeader {
                    added.push(Event { kind: EventKind::LostLeader, ..events[n].clone() });
                }
            }
            EventKind::HigherTerm | EventKind::Follower | EventKind::RemovedSelf if !has_role => {
                added.push(Event { term: None, ..implied(EventKind::Specific(ServerEvent::Leading), &events[n]) });
            }
            _ => {}
        }
        has_role |= kind.sets_role() || matches!(kind, EventKind::HigherTerm | EventKind::Follows);
    }
}

fn drained<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let line =
        end.shortly_before(EventKind::Specific(ServerEvent::Draining), FAILOVER, |member| member == end.leader)?;
    let analysis = format!("{} was drained for maintenance at {} and gave up leadership.", end.name, of_day(line.at));
    Some(finding(Cause::Transfer, true, analysis, [Some(line), end.loss]))
}

/// Rule: each follower monitors the leader's process and logs its exit reason.
fn monitored<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let reasons = [
        (ServerEvent::LeaderStopped, Cause::Shutdown, "was stopped, by either a shutdown or a drain of its node"),
        (ServerEvent::LeaderLeft, Cause::ConfigurationChange, "exited normally, which suggests that it was removed"),
    ];
    reasons.into_iter().find_map(|(sign, cause, reason)| {
        let line = end.shortly_before(EventKind::Specific(sign), MAX_TRANSFER_TIME, |member| member != end.leader)?;
        let (witness, at) = (end.cluster.name(line.me), of_day(line.at));
        let analysis = format!("{witness} saw at {at} that the group's process on {} {reason}.", end.name);
        Some(finding(cause, false, analysis, [Some(line)]))
    })
}

/// Rule: a leader whose peer connection timed out long before it saw the new term was running, not paused.
fn partitioned<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let own = end.led.own_end.filter(|own| own.kind == EventKind::HigherTerm)?;
    let mut alone = end.own(end.rival()?.from).take_while(|event| event.at < own.at - STALE);
    let timeout = alone.find(|event| event.kind == EventKind::Unreachable && event.failure == Failure::TimedOut)?;
    let (at, heard) = (of_day(timeout.at), of_day(own.at));
    let analysis =
        format!("{} was running, lost a peer at {at}, and learned of the new term only at {heard}.", end.name);
    Some(finding(Cause::NetworkCut, false, analysis, [Some(timeout), Some(own)]))
}

fn advice(cause: Cause, name: &str) -> Option<String> {
    Some(match cause {
        Cause::Transfer => {
            format!("Find the rabbitmq-upgrade drain or the rebalance that moved the leader off {name}.")
        }
        Cause::ConfigurationChange => {
            format!("Find the delete_member, shrink or forget_cluster_node that removed {name}.")
        }
        Cause::NetworkCut => {
            format!("Test port 25672 both from and to {name}, and check the firewall rules.")
        }
        Cause::Unknown => format!(
            "Check CPU load and packet loss on {name}. rabbitmq-queues quorum_status shows each member of a queue."
        ),
        _ => return None,
    })
}
