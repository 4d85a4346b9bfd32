//! Log patterns for Ceph 16.2 monitors. The election epoch serves as the term.
//!
//! Only the winner logs an election's result, and without the epoch. Only the old leader's log reveals a cause.

use std::collections::BTreeSet;

use super::end::{FAILOVER, LeadershipEnd, PROMPT};
use super::{ParserState, Server, ServerEvent, implied, prefix, rules};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, EventKind, MemberIndex};
use crate::logs::incident::MAX_READ;
use crate::logs::leaders::LeaderTerm;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{MS, SECOND};
use crate::logs::table::{LogFormat, Matched, Member, PatternRow};
use crate::time::of_day;

pub(in crate::logs) const READER: LogFormat = LogFormat {
    format: "Ceph monitor log",
    layouts: &[Layout::Ceph],
    patterns: PATTERNS,
    member,
    members,
    without_votes: "The logs contain no votes. Only the winner logs its quorum.",
    disk_metric: "",
    server: Some(&Server {
        amend,
        complete,
        rules: &[rules::removed, rules::stopped, quorum_changed, rules::restarted, rules::stalled, partitioned, paused],
        notices_within_us: 0,
        // The winner waits 5 s for a missing monitor, and a peon 6 s for the winner.
        elects_within_us: 7 * SECOND,
        named_by_files: false,
        has_groups: false,
        ambiguous_causes: "A monitor with a slow disk or a wrong clock calls elections, even from outside the quorum.",
        advice,
    }),
    ..super::READER
};

/// The maximum delay between the peons' timeout and that of a partitioned leader. A slow disk causes a longer delay.
const TIMES_OUT_WITHIN: i64 = 2 * SECOND;
/// The maximum timestamp difference for the same line in the cluster log and in a monitor's own log.
const SAME_LINE: i64 = 10 * MS;

/// An election round lasts at most 5 s by default. A later win belongs to an epoch whose line is missing.
const MAX_ROUND: i64 = 8 * SECOND;

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "starting <me> rank <_> fsid <cluster>", &[]),
    (EventKind::Stopping, "*** Got Signal <_>", &[]),
    (EventKind::TimedOut, "lease_timeout -- calling new election", &[]),
    (EventKind::SteppedDown, "accept timeout, calling fresh election", &[]),
    (EventKind::SteppedDown, "collect timeout, calling fresh election", &[]),
    (EventKind::SteppedDown, "lease_ack_timeout -- calling new election", &[]),
    (EventKind::Candidate, "calling monitor election", &[]),
    (EventKind::Specific(ServerEvent::Term), "init, last seen epoch <_>", &[]),
    (EventKind::Specific(ServerEvent::Term), "init, first boot<_>", &[]),
    (EventKind::Won, "is new leader, mons <voters> in quorum<_>", &[]),
    (EventKind::Won, "won leader election with quorum <_>", &[]),
    (EventKind::Candidate, "calling new monitor election", &[]),
    (EventKind::Voters, "monmap e<_> mons at {<voters>}<_>", &[]),
    (EventKind::RemovedSelf, "removed from monmap, suicide.", &[]),
    (EventKind::Specific(ServerEvent::Stalled), "check_health: resetting beacon timeouts <_> of <took> seconds", &[]),
    // Any other line with the writer's role.
    (EventKind::Specific(ServerEvent::Leading), "leader", &[]),
    (EventKind::Specific(ServerEvent::InSync), "peon", &[]),
    (EventKind::NoLeader, "electing", &[]),
    (EventKind::NoLeader, "probing", &[]),
];

/// The message of ` THREAD LEVEL text`, without the part that names its writer.
pub(super) fn message(after: &str) -> Option<&str> {
    let (thread, rest) = after[1..].split_once(' ')?;
    let (level, text) = rest.trim_ascii_start().split_once(' ')?;
    if thread.len() < 8 || u64::from_str_radix(thread, 16).is_err() || level.parse::<i8>().is_err() {
        return None;
    }
    if let Some(rest) = text.strip_prefix("log_channel(cluster) log ") {
        return Some(without_writer(rest.split_once(" : ").map_or(rest, |(_, matched)| matched)));
    }
    let (first, rest) = text.split_once(' ').unwrap_or((text, ""));
    let Some((_, role)) = first.split_once('(').filter(|(name, _)| name.starts_with("mon.") && name.contains('@'))
    else {
        return Some(if first.starts_with("paxos.") { rest.trim_ascii() } else { text });
    };
    // `mon.a@0(leader).paxos(paxos active c 1..21) text`, or `mon.a@0(leader) e1 text`.
    let matched = rest
        .split_once(if first.contains(".paxos(") { ") " } else { " " })
        .map_or("", |(_, matched)| matched.trim_ascii());
    let is_known =
        PATTERNS.iter().any(|(_, pattern, _)| pattern.get(..12).is_some_and(|start| matched.starts_with(start)));
    if is_known { Some(matched) } else { role.split(')').next() }
}

/// The writer and the message of a line of the cluster log: ` mon.a (mon.0) 12 : cluster [INF] text`.
pub(super) fn cluster_log(after: &str) -> Option<(&str, &str)> {
    let (head, rest) = after[1..].split_once(" : cluster [")?;
    Some((head.split(' ').next()?, without_writer(rest.split_once("] ")?.1)))
}

fn without_writer(matched: &str) -> &str {
    matched
        .split_once(' ')
        .filter(|(first, _)| first.starts_with("mon."))
        .map_or(matched, |(_, rest)| rest)
        .trim_ascii()
}

fn member(text: &str) -> Member<'_> {
    Member { id: text.into(), ..Member::default() }
}

/// `a,b,c`, or `a=[ADDRESSES],b=[ADDRESSES]`.
fn members(text: &str) -> Vec<Member<'_>> {
    let names = text.split(',').filter_map(|item| item.split('=').next()).filter(|name| !name.contains(':'));
    names.map(|name| Member { id: format!("mon.{name}").into(), ..Member::default() }).collect()
}

pub(super) fn writer<'a>(record: &Record<'a>) -> Member<'a> {
    member(prefix(record).split([' ', '@']).find(|word| word.starts_with("mon.")).unwrap_or_default())
}

fn amend<'a>(_: &mut ParserState, record: &Record<'a>, matched: &mut Matched<'a>) {
    let event = &mut matched.event;
    if event.kind == EventKind::Specific(ServerEvent::Term) {
        // Starting an election makes the epoch odd, and winning it makes the epoch even.
        let seen = record.message.strip_prefix("init, last seen epoch ").and_then(|rest| rest.split(',').next());
        event.term =
            seen.map_or(Some(0), |seen| seen.parse::<u32>().ok()).map(|seen| u64::from(seen).next_multiple_of(2) + 2);
    } else if event.kind == EventKind::Specific(ServerEvent::Stalled) && !record.message.contains('.') {
        // A duration without a decimal point was parsed as nanoseconds, but is in seconds.
        let seconds = record.message.rsplit(' ').nth(1).and_then(|seconds| seconds.parse::<u32>().ok());
        event.duration = i64::from(seconds.unwrap_or(0)) * SECOND;
    }
}

/// Assigns an epoch to each election win, and a role to each member of the new quorum.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut term, mut role, mut won) = (None, None::<usize>, None::<usize>);
    let mut called = None::<usize>;
    let mut round_start = 0;
    for &n in own {
        let at = events[n].at;
        match events[n].kind {
            EventKind::Specific(ServerEvent::Term) => {
                round_start = at;
                // A restarted election logs only its epoch.
                let is_told = called.is_some_and(|m| at < events[m].at + SECOND);
                (term, events[n].kind) =
                    (events[n].term.take(), if is_told { EventKind::Names } else { EventKind::Candidate });
            }
            EventKind::Started => term = None,
            // Each election has its own epoch. The cluster log repeats this line later, so it does not count.
            EventKind::Candidate if events[n].text.contains("log_channel") => term = None,
            EventKind::Won
                if won.is_some_and(|m| events[m].source != events[n].source && at - events[m].at < SAME_LINE) =>
            {
                events[n].kind = EventKind::Names;
            }
            EventKind::Won => {
                (events[n].term, won) = (term.take().filter(|_| at - round_start < MAX_ROUND), Some(n));
                if let Some(m) = role.filter(|&m| events[m].kind == EventKind::Candidate) {
                    events[m].term = events[n].term;
                }
                let (quorum, line) = (std::mem::take(&mut events[n].voters), &events[n]);
                for &peon in quorum.iter().filter(|&&member| member != line.me) {
                    added.push(Event { peer: Some(peon), ..implied(EventKind::GotVote, line) });
                    added.push(Event { me: peon, ..implied(EventKind::Follower, line) });
                }
            }
            EventKind::TimedOut => {
                // A peon does not log its leader, so use the latest winner since the peon's last election.
                let mut earlier = events[called.unwrap_or(0)..n].iter().rev().take(10 * MAX_READ);
                events[n].leader =
                    earlier.find(|e| e.kind == EventKind::Won).map(|e| e.me).filter(|&member| member != events[n].me);
            }
            EventKind::Specific(ServerEvent::InSync) if role.is_none_or(|m| events[m].kind != EventKind::Follower) => {
                events[n].kind = EventKind::Follower;
            }
            // A monitor that starts or calls an election has no quorum for a moment.
            EventKind::NoLeader if role.is_some_and(|m| events[n].last < events[m].at + SECOND) => {
                events[n].kind = EventKind::Names
            }
            EventKind::Specific(ServerEvent::Leading) if role.is_some() => events[n].kind = EventKind::Names,
            EventKind::Specific(ServerEvent::InSync) => events[n].kind = EventKind::Names,
            _ => {}
        }
        if events[n].kind.sets_role() {
            role = Some(n);
            called = Some(n).filter(|_| events[n].kind == EventKind::Candidate).or(called);
        }
    }
}

/// Rule: the monitors hold an election whenever one joins or leaves the quorum. The lowest rank wins.
fn quorum_changed<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let quorum = |led: &LeaderTerm| -> Option<BTreeSet<MemberIndex>> {
        let own = end.cluster.since(led.leader, led.from).take_while(|event| event.at == led.from);
        let peons = own.filter(|event| event.kind == EventKind::GotVote).filter_map(|event| event.peer);
        (led.line.kind == EventKind::Won).then(|| peons.chain([led.leader]).collect())
    };
    let (next, name) = (end.next.filter(|_| end.won.is_some())?, end.name);
    let (old, new) = (quorum(end.led)?, quorum(next).filter(|new| new.contains(&end.leader))?);
    let (joined, left) = (&new - &old, &old - &new);
    let analysis = if joined.contains(&next.leader) {
        format!(
            "{} joined the quorum and took over, because the lowest rank leads. This is not a new fault.",
            end.cluster.name(next.leader)
        )
    } else if !left.is_empty() {
        format!("{name} was running, and {} dropped out of the quorum.", end.cluster.names(left.iter().copied()))
    } else if !joined.is_empty() {
        format!(
            "{} joined the quorum, so the monitors held a new election. This is not a new fault.",
            end.cluster.names(joined)
        )
    } else {
        return None;
    };
    let timeout = end.led.own_end.filter(|own| own.kind == EventKind::SteppedDown);
    Some(finding(Cause::QuorumChanged, left.is_empty() || timeout.is_some(), analysis, [Some(end.led.line), timeout]))
}

/// Rule: the leader timed out at the same time as its peons, then stayed silent while probing.
fn partitioned<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let own = end.led.own_end.filter(|own| own.kind == EventKind::SteppedDown && own.at <= end.over + PROMPT)?;
    let elects = end.own(own.at).find(|event| event.kind == EventKind::Candidate);
    let sure = end.rival().zip(end.loss).is_some_and(|(next, loss)| {
        (loss.at - FAILOVER / 5..=loss.at + TIMES_OUT_WITHIN).contains(&own.at)
            && elects.is_some_and(|elects| elects.at > next.from + PROMPT)
    });
    let doubt = match sure {
        true => {
            "It reached no other monitor until after their election. The logs do not show the direction of the \
             partition."
        }
        false => "A slow disk is also possible, as is a peon that stalled or exited.",
    };
    let analysis = format!(
        "{} was running, got no response from a peon, and stepped down at {}. {doubt}",
        end.name,
        of_day(own.at)
    );
    // A monitor that calls an election immediately has reached a quorum.
    let alone = elects.is_none_or(|elects| elects.at > own.at + SECOND);
    Some(finding(if alone { Cause::NetworkCut } else { Cause::Unknown }, sure && alone, analysis, [Some(own), elects]))
}

/// Rule: the leader logged no timeout during the entire election.
fn paused<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let next = end.rival().filter(|_| end.is_logged(end.onset - SECOND, end.over))?;
    let own = end.led.own_end.filter(|own| own.at > next.from + PROMPT && own.kind != EventKind::Started)?;
    let analysis = format!(
        "{} logged no timeout during the election, and stepped down at {}. A slow disk is also possible.",
        end.name,
        of_day(own.at)
    );
    Some(finding(Cause::Paused, false, analysis, [Some(own)]))
}

fn advice(cause: Cause, name: &str) -> Option<String> {
    Some(match cause {
        Cause::ProcessEnded => format!(
            "Run ceph crash ls. On the host of {name}, look for an out-of-memory kill (journalctl -k) or a reboot."
        ),
        Cause::Paused => {
            format!("On the host of {name}, check the monitor's disk latency (iostat), CPU load and swapping.")
        }
        Cause::NetworkCut => {
            format!("Test ports 3300 and 6789 both from and to {name}, and check the firewall rules.")
        }
        Cause::ConfigurationChange => {
            format!("Find \"mon remove\" in the audit log; an orchestrator may have removed {name}.")
        }
        Cause::Unknown => {
            "Run ceph health detail and ceph time-sync-status, and look at each monitor's disk.".to_owned()
        }
        _ => return None,
    })
}
