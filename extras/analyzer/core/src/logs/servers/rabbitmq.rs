//! Log patterns for RabbitMQ 4.2. Each quorum queue and the metadata store is a separate Raft group.
//!
//! Candidates are not logged, and a leader never steps down on its own, so a pause and a partition look the same.

use super::leader_change::{LeaderChange, MAX_FAILOVER_TIME};
use super::rules::{self, MAX_TRANSFER_TIME};
use super::{ParserState, Server, ServerEvent, implied_event, line_prefix};
use crate::Cause;
use crate::logs::cause::Finding;
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::SECOND;
use crate::logs::table::{LogFormat, MatchedLine, Member, PatternRow};
use crate::time::format_time_of_day;

pub(in crate::logs) const FORMAT: LogFormat = LogFormat {
    name: "RabbitMQ log",
    layouts: &[Layout::Erlang],
    patterns: PATTERNS,
    parse_member,
    no_votes_note: "The logs contain no votes. Only voters log them.",
    disk_metric: "",
    server: Some(&Server {
        extract_details,
        infer_missing_fields,
        rules: &[
            rules::diagnose_removal,
            diagnose_drain,
            rules::diagnose_shutdown,
            rules::diagnose_transfer,
            diagnose_monitored_exit,
            rules::diagnose_process_exit,
            rules::diagnose_restart,
            rules::diagnose_quorum_loss,
            diagnose_partition,
        ],
        notices_within_us: 0,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: true,
        ambiguous_causes: "The logs cannot distinguish a pause from a partition shorter than 45 s.",
        advice_for_cause,
    }),
    ..super::DEFAULT_FORMAT
};

const METADATA: &str = "RabbitMQ metadata store";
/// How long a voter may keep naming a leader that it has lost.
const MAX_STALE_TIME: i64 = 5 * SECOND;

/// The number of events on either side of a reported leader that are searched for a correction.
const CORRECTION_RADIUS: usize = 4;
/// The number of events on either side of a lost leader that are searched for the node that went down.
const NODE_DOWN_RADIUS: usize = 2;

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    // The banner comes after the first lines of Raft, so it cannot mark the start.
    (EventKind::Started, "starting Ra system: quorum_queues in directory: <_>", &[]),
    (EventKind::Identity, "node           : <me>", &[]),
    (EventKind::Stopping, "SIGTERM received<_>", &[]),
    (EventKind::Stopping, "RabbitMQ is asked to stop<_>", &[]),
    (EventKind::Specific(ServerEvent::Draining), "This node is being put into maintenance<_>", &[]),
    (EventKind::Specific(ServerEvent::JoinsCluster), "Khepri clustering: Attempt to add node <_>", &[]),
    (EventKind::PeerUnreachable, "node <peer> down: <error>", &[]),
    (EventKind::PeerConnected, "node <peer> up", &[]),
    // These messages are prefixed with a group.
    (EventKind::WonElection, "candidate -> leader in term: <term> <_>", &[]),
    (EventKind::Follower, "leader -> follower in term: <term> <_>", &[]),
    (EventKind::Transferring, "leader -> await_condition in term: <was> <_>", &[]),
    (EventKind::Voted, "granting vote for <peer> with <_> for term <term> <_>", &[]),
    (EventKind::GotVoteRequest, "declining vote for <peer> for term <_>", &[]),
    (EventKind::FollowsLeader, "detected a new leader <leader> in term <term>", &[]),
    (EventKind::HigherTerm, "leader saw <_> for term <term> abdicates term: <was>!", &[]),
    (EventKind::Specific(ServerEvent::LeaderStopped), "Leader monitor down with shutdown<_>", &[]),
    (EventKind::Specific(ServerEvent::LeaderLeft), "Leader monitor down with normal<_>", &[]),
    (EventKind::LostLeader, "Leader monitor down with <_>", &[]),
    (EventKind::RemovedSelf, "leader not in new cluster - goodbye", &[]),
];

/// Returns the text of ` [info] <0.1.0> text`, without any leading group.
pub(super) fn parse_message(after_stamp: &str) -> Option<&str> {
    let (_, after_level) = after_stamp.split_once("] <")?;
    let (pid, text) = after_level.split_once('>')?;
    if !pid.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return None;
    }
    let text = text.trim_ascii();
    Some(strip_group(text).unwrap_or(text))
}

/// Strips the name of a queue or of the metadata store.
fn strip_group(text: &str) -> Option<&str> {
    let Some(after_queue) = text.strip_prefix("queue '") else {
        return text.strip_prefix(METADATA)?.strip_prefix(": ");
    };
    let (_, after_vhost) = after_queue.split_once("' in vhost '")?;
    let (_, message) = after_vhost.split_once("': ")?;
    Some(message)
}

/// A node, or `{'%2F_orders',rabbit@m1}`.
fn parse_member(text: &str) -> Member<'_> {
    let node = text.rsplit(',').next().unwrap_or_default().trim_matches(['\'', '}', ' ']);
    let id = if node.contains('@') { node } else { "" };
    Member { id: id.into(), ..Member::default() }
}

fn extract_details<'a>(state: &mut ParserState, record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    let group = line_prefix(record).split_once("> ").map_or("", |(_, group)| group.trim_ascii().trim_end_matches(':'));
    match matched.event.kind {
        EventKind::Started => {
            matched.writer = parse_member(record.message.rsplit(['/', '\\']).next().unwrap_or_default())
        }
        EventKind::Specific(ServerEvent::JoinsCluster) => state.put_in_group(&mut matched.event, "the metadata store"),
        _ if group == METADATA => state.put_in_group(&mut matched.event, "the metadata store"),
        _ if !group.is_empty() => state.put_in_group(&mut matched.event, group),
        _ => {}
    }
    if matched.event.kind == EventKind::HigherTerm {
        matched.peer = parse_member(record.message.split_once('}').map_or("", |(sender, _)| sender));
    }
}

/// Returns up to `2 * radius + 1` of `member_events`, starting `radius` before `position` or at the first event.
fn indexes_around(member_events: &[usize], position: usize, radius: usize) -> impl Iterator<Item = &usize> {
    member_events[position.saturating_sub(radius)..].iter().take(2 * radius + 1)
}

/// Identifies lost leaders. Drops stale reports of them, and the terms that a node led before it joined the cluster.
fn infer_missing_fields(events: &mut [Event], member_events: &[usize], implied_events: &mut Vec<Event>) {
    let mut leader_line: Option<usize> = None;
    let mut last_loss: Option<usize> = None;
    let mut solitary_wins = Vec::<usize>::new();
    let mut has_role = false;
    for (position, &index) in member_events.iter().enumerate() {
        let kind = events[index].kind;
        let at = events[index].at;
        match kind {
            EventKind::WonElection => {
                leader_line = None;
                solitary_wins.push(index);
            }
            EventKind::Started => {
                leader_line = None;
                last_loss = None;
            }
            EventKind::Specific(ServerEvent::JoinsCluster) => {
                for win in solitary_wins.drain(..) {
                    events[win].kind = EventKind::DISCARDED;
                }
            }
            EventKind::Voted => solitary_wins.clear(),
            EventKind::FollowsLeader => {
                solitary_wins.clear();
                let line = &events[index];
                let is_stale = last_loss
                    .is_some_and(|loss| events[loss].leader == line.leader && at < events[loss].at + MAX_STALE_TIME);
                let mut nearby_events =
                    indexes_around(member_events, position, CORRECTION_RADIUS).map(|&index| &events[index]);
                // Between its vote and the correct line, a voter logs its old leader with the new term.
                let is_corrected = nearby_events.any(|neighbour| match neighbour.kind {
                    EventKind::FollowsLeader => {
                        neighbour.at > at && neighbour.term == line.term && neighbour.leader != line.leader
                    }
                    EventKind::Voted => {
                        neighbour.term == line.term
                            && neighbour.peer != line.leader
                            && last_loss.is_some_and(|loss| events[loss].leader.is_none())
                    }
                    _ => false,
                });
                if is_stale || is_corrected {
                    events[index].kind = EventKind::DISCARDED;
                } else {
                    implied_events.push(implied_event(EventKind::Follower, line));
                    leader_line = Some(index);
                }
            }
            EventKind::LostLeader | EventKind::Specific(ServerEvent::LeaderStopped | ServerEvent::LeaderLeft) => {
                if let Some(line) = leader_line.take() {
                    events[index].leader = events[line].leader;
                    events[index].old_term = events[line].term;
                } else if last_loss.is_some_and(|loss| at < events[loss].at + MAX_STALE_TIME) {
                    events[index].kind = EventKind::DISCARDED;
                    continue;
                } else {
                    // In an excerpt, the node that went down at that moment was the leader.
                    let mut nearby_events =
                        indexes_around(member_events, position, NODE_DOWN_RADIUS).map(|&index| &events[index]);
                    let node_down = nearby_events
                        .find(|event| event.kind == EventKind::PeerUnreachable && (event.at - at).abs() < SECOND / 2);
                    events[index].leader = node_down.and_then(|node_down| node_down.peer);
                    events[index].old_term = None;
                }
                last_loss = Some(index);
                implied_events.push(Event {
                    at: at + 1,
                    last_at: at + 1,
                    ..implied_event(EventKind::NoLeader, &events[index])
                });
                if kind != EventKind::LostLeader {
                    implied_events.push(Event { kind: EventKind::LostLeader, ..events[index].clone() });
                }
            }
            EventKind::HigherTerm | EventKind::Follower | EventKind::RemovedSelf if !has_role => {
                implied_events.push(Event {
                    term: None,
                    ..implied_event(EventKind::Specific(ServerEvent::Leading), &events[index])
                });
            }
            _ => {}
        }
        has_role |= kind.sets_role() || matches!(kind, EventKind::HigherTerm | EventKind::FollowsLeader);
    }
}

/// Rule: the leader's node was drained for maintenance.
fn diagnose_drain<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let line =
        change.find_event_before_end(EventKind::Specific(ServerEvent::Draining), MAX_FAILOVER_TIME, |member| {
            member == change.leader
        })?;
    let explanation = format!(
        "{} was drained for maintenance at {} and gave up leadership.",
        change.leader_name,
        format_time_of_day(line.at)
    );
    Some(Finding::new(Cause::Transfer, true, explanation, [Some(line), change.loss]))
}

/// Rule: each follower monitors the leader's process and logs its exit reason.
fn diagnose_monitored_exit<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let reasons = [
        (ServerEvent::LeaderStopped, Cause::Shutdown, "was stopped, by either a shutdown or a drain of its node"),
        (ServerEvent::LeaderLeft, Cause::ConfigurationChange, "exited normally, which suggests that it was removed"),
    ];
    for (server_event, cause, reason) in reasons {
        let kind = EventKind::Specific(server_event);
        let Some(line) = change.find_event_before_end(kind, MAX_TRANSFER_TIME, |member| member != change.leader) else {
            continue;
        };

        let witness = change.cluster.name(line.writer);
        let at = format_time_of_day(line.at);
        let explanation = format!("{witness} saw at {at} that the group's process on {} {reason}.", change.leader_name);
        return Some(Finding::new(cause, false, explanation, [Some(line)]));
    }
    None
}

/// Rule: a leader whose peer connection timed out long before it saw the new term was running, not paused.
fn diagnose_partition<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let end_line = change.leadership.end_line.filter(|end_line| end_line.kind == EventKind::HigherTerm)?;
    let mut isolated_events = change
        .leader_events_since(change.rival()?.started_at)
        .take_while(|event| event.at < end_line.at - MAX_STALE_TIME);
    let timeout =
        isolated_events.find(|event| event.kind == EventKind::PeerUnreachable && event.failure == Failure::TimedOut)?;
    let at = format_time_of_day(timeout.at);
    let learned_at = format_time_of_day(end_line.at);
    let explanation = format!(
        "{} was running, lost a peer at {at}, and learned of the new term only at {learned_at}.",
        change.leader_name
    );
    Some(Finding::new(Cause::NetworkCut, false, explanation, [Some(timeout), Some(end_line)]))
}

fn advice_for_cause(cause: Cause, name: &str) -> Option<String> {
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
