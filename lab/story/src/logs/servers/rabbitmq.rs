//! Log patterns for RabbitMQ 4.2. Each quorum queue and the metadata store is a separate Raft group.
//!
//! Candidates are not logged, and a leader never steps down on its own, so a pause and a partition look the same.

use super::end::{End, FAILOVER};
use super::rules::{self, HANDOVER};
use super::{Memory, Server, Sign, implied, prefix};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, Failure, What};
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::SECOND;
use crate::logs::table::{Member, Reader, Said, Sentence};
use crate::time::of_day;

pub(in crate::logs) const READER: Reader = Reader {
    format: "RabbitMQ log",
    layouts: &[Layout::Erlang],
    sentences: SENTENCES,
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
            cut_off,
        ],
        notices_within_us: 0,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: true,
        look_alike: "The logs cannot distinguish a pause from a partition shorter than 45 s.",
        advice,
    }),
    ..super::READER
};

const METADATA: &str = "RabbitMQ metadata store";
/// How long a voter may keep naming a leader that it has lost.
const STALE: i64 = 5 * SECOND;

#[rustfmt::skip]
const SENTENCES: &[Sentence] = &[
    // The banner comes after the first lines of Raft, so it cannot mark the start.
    (What::Started, "starting Ra system: quorum_queues in directory: <_>", &[]),
    (What::Names, "node           : <me>", &[]),
    (What::Stopping, "SIGTERM received<_>", &[]),
    (What::Stopping, "RabbitMQ is asked to stop<_>", &[]),
    (What::Sign(Sign::Draining), "This node is being put into maintenance<_>", &[]),
    (What::Sign(Sign::Joins), "Khepri clustering: Attempt to add node <_>", &[]),
    (What::Unreachable, "node <peer> down: <error>", &[]),
    (What::Reached, "node <peer> up", &[]),
    // These messages are prefixed with a group.
    (What::Won, "candidate -> leader in term: <term> <_>", &[]),
    (What::Follower, "leader -> follower in term: <term> <_>", &[]),
    (What::HandsOver, "leader -> await_condition in term: <was> <_>", &[]),
    (What::Voted, "granting vote for <peer> with <_> for term <term> <_>", &[]),
    (What::Heard, "declining vote for <peer> for term <_>", &[]),
    (What::Follows, "detected a new leader <leader> in term <term>", &[]),
    (What::HigherTerm, "leader saw <_> for term <term> abdicates term: <was>!", &[]),
    (What::Sign(Sign::LeaderStopped), "Leader monitor down with shutdown<_>", &[]),
    (What::Sign(Sign::LeaderLeft), "Leader monitor down with normal<_>", &[]),
    (What::LostLeader, "Leader monitor down with <_>", &[]),
    (What::RemovedSelf, "leader not in new cluster - goodbye", &[]),
];

/// Returns the text of ` [info] <0.1.0> text`, without any leading group.
pub(super) fn message(after: &str) -> Option<&str> {
    let (pid, text) = after.split_once("] <")?.1.split_once('>')?;
    let text = text.trim_ascii();
    let said = match text.strip_prefix("queue '") {
        Some(rest) => {
            rest.split_once("' in vhost '").and_then(|(_, rest)| rest.split_once("': ")).map(|(_, said)| said)
        }
        None => text.strip_prefix(METADATA).and_then(|rest| rest.strip_prefix(": ")),
    };
    pid.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.').then_some(said.unwrap_or(text))
}

/// A node, or `{'%2F_orders',rabbit@m1}`.
fn member(text: &str) -> Member<'_> {
    let node = text.rsplit(',').next().unwrap_or_default().trim_matches(['\'', '}', ' ']);
    Member { id: if node.contains('@') { node } else { "" }.into(), ..Member::default() }
}

fn amend<'a>(memory: &mut Memory, record: &Record<'a>, said: &mut Said<'a>) {
    let group = prefix(record).split_once("> ").map_or("", |(_, group)| group.trim_ascii().trim_end_matches(':'));
    match said.event.what {
        What::Started => said.me = member(record.message.rsplit(['/', '\\']).next().unwrap_or_default()),
        What::Sign(Sign::Joins) => memory.put_in_group(&mut said.event, "the metadata store"),
        _ if group == METADATA => memory.put_in_group(&mut said.event, "the metadata store"),
        _ if !group.is_empty() => memory.put_in_group(&mut said.event, group),
        _ => {}
    }
    if said.event.what == What::HigherTerm {
        said.peer = member(record.message.split_once('}').map_or("", |(sender, _)| sender));
    }
}

/// Identifies lost leaders. Drops stale reports of them, and the terms that a node led before it joined the cluster.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut followed, mut lost, mut alone) = (None::<usize>, None::<usize>, Vec::new());
    let mut has_role = false;
    for (position, &n) in own.iter().enumerate() {
        let (what, at) = (events[n].what, events[n].at);
        match what {
            What::Won => {
                followed = None;
                alone.push(n);
            }
            What::Started => (followed, lost) = (None, None),
            What::Sign(Sign::Joins) => alone.drain(..).for_each(|m: usize| events[m].what = What::Names),
            What::Voted => alone.clear(),
            What::Follows => {
                alone.clear();
                let line = &events[n];
                let is_lost = lost.is_some_and(|m| events[m].leader == line.leader && at < events[m].at + STALE);
                let mut near = own[position.saturating_sub(4)..].iter().take(9).map(|&m| &events[m]);
                // Between its vote and the correct line, a voter logs its old leader with the new term.
                let is_corrected = near.any(|other| match other.what {
                    What::Follows => other.at > at && other.term == line.term && other.leader != line.leader,
                    What::Voted => {
                        other.term == line.term
                            && other.peer != line.leader
                            && lost.is_some_and(|m| events[m].leader.is_none())
                    }
                    _ => false,
                });
                if is_lost || is_corrected {
                    events[n].what = What::Names;
                } else {
                    added.push(implied(What::Follower, line));
                    followed = Some(n);
                }
            }
            What::LostLeader | What::Sign(Sign::LeaderStopped | Sign::LeaderLeft) => {
                if let Some(m) = followed.take() {
                    (events[n].leader, events[n].was) = (events[m].leader, events[m].term);
                } else if lost.is_some_and(|m| at < events[m].at + STALE) {
                    events[n].what = What::Names;
                    continue;
                } else {
                    // In an excerpt, the node that went down at that moment was the leader.
                    let mut near = own[position.saturating_sub(2)..].iter().take(5).map(|&m| &events[m]);
                    let down = near.find(|e| e.what == What::Unreachable && (e.at - at).abs() < SECOND / 2);
                    (events[n].leader, events[n].was) = (down.and_then(|down| down.peer), None);
                }
                lost = Some(n);
                added.push(Event { at: at + 1, last: at + 1, ..implied(What::NoLeader, &events[n]) });
                if what != What::LostLeader {
                    added.push(Event { what: What::LostLeader, ..events[n].clone() });
                }
            }
            What::HigherTerm | What::Follower | What::RemovedSelf if !has_role => {
                added.push(Event { term: None, ..implied(What::Sign(Sign::Leading), &events[n]) });
            }
            _ => {}
        }
        has_role |= what.sets_role() || matches!(what, What::HigherTerm | What::Follows);
    }
}

fn drained<'a>(end: &End<'_, 'a>) -> Option<Finding<'a>> {
    let line = end.shortly_before(What::Sign(Sign::Draining), FAILOVER, |who| who == end.leader)?;
    let story = format!("{} was drained for maintenance at {} and gave up leadership.", end.name, of_day(line.at));
    Some(finding(Cause::Transfer, true, story, [Some(line), end.loss]))
}

/// Rule: each follower monitors the leader's process and logs its exit reason.
fn monitored<'a>(end: &End<'_, 'a>) -> Option<Finding<'a>> {
    let reasons = [
        (Sign::LeaderStopped, Cause::Shutdown, "was stopped, by either a shutdown or a drain of its node"),
        (Sign::LeaderLeft, Cause::ConfigurationChange, "exited normally, which suggests that it was removed"),
    ];
    reasons.into_iter().find_map(|(sign, cause, reason)| {
        let line = end.shortly_before(What::Sign(sign), HANDOVER, |who| who != end.leader)?;
        let (witness, at) = (end.cluster.name(line.me), of_day(line.at));
        let story = format!("{witness} saw at {at} that the group's process on {} {reason}.", end.name);
        Some(finding(cause, false, story, [Some(line)]))
    })
}

/// Rule: a leader whose peer connection timed out long before it saw the new term was running, not paused.
fn cut_off<'a>(end: &End<'_, 'a>) -> Option<Finding<'a>> {
    let own = end.led.own_end.filter(|own| own.what == What::HigherTerm)?;
    let mut alone = end.own(end.rival()?.from).take_while(|event| event.at < own.at - STALE);
    let timeout = alone.find(|event| event.what == What::Unreachable && event.failure == Failure::TimedOut)?;
    let (at, heard) = (of_day(timeout.at), of_day(own.at));
    let story = format!("{} was running, lost a peer at {at}, and learned of the new term only at {heard}.", end.name);
    Some(finding(Cause::NetworkCut, false, story, [Some(timeout), Some(own)]))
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
