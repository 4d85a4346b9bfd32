//! Log patterns for Ceph 16.2 monitors. The election epoch serves as the term.
//!
//! Only the winner logs an election's result, and without the epoch. Only the old leader's log reveals a cause.

use std::collections::BTreeSet;

use super::leader_change::{LeaderChange, MAX_FAILOVER_TIME, MAX_PROPAGATION_TIME};
use super::{ParserState, Server, ServerEvent, implied_event, line_prefix, rules};
use crate::Cause;
use crate::logs::cause::Finding;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind, MemberIndex};
use crate::logs::incident::MAX_SCANNED_EVENTS;
use crate::logs::leaders::LeaderTerm;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{MS, SECOND};
use crate::logs::table::{LogFormat, MatchedLine, Member, PatternRow};
use crate::time::format_time_of_day;

pub(in crate::logs) const FORMAT: LogFormat = LogFormat {
    name: "Ceph monitor log",
    layouts: &[Layout::Ceph],
    patterns: PATTERNS,
    parse_member,
    parse_members,
    no_votes_note: "The logs contain no votes. Only the winner logs its quorum.",
    disk_metric: "",
    server: Some(&Server {
        extract_details,
        infer_missing_fields,
        rules: &[
            rules::diagnose_removal,
            rules::diagnose_shutdown,
            rules::diagnose_quorum_loss,
            diagnose_quorum_change,
            rules::diagnose_restart,
            rules::diagnose_stall,
            diagnose_partition,
            diagnose_pause,
        ],
        notices_within_us: 0,
        // The winner waits 5 s for a missing monitor, and a peon 6 s for the winner.
        elects_within_us: 7 * SECOND,
        named_by_files: false,
        has_groups: false,
        ambiguous_causes: "A monitor with a slow disk or a wrong clock calls elections, even from outside the quorum.",
        advice_for_cause,
    }),
    ..super::DEFAULT_FORMAT
};

/// The maximum delay between the peons' timeout and that of a partitioned leader. A slow disk causes a longer delay.
const MAX_TIMEOUT_LAG: i64 = 2 * SECOND;
/// The maximum timestamp difference for the same line in the cluster log and in a monitor's own log.
const MAX_DUPLICATE_GAP: i64 = 10 * MS;

/// An election round lasts at most 5 s by default. A later win belongs to an epoch whose line is missing.
const MAX_ROUND: i64 = 8 * SECOND;

/// The minimum number of hexadecimal digits in the id of a thread.
const MIN_THREAD_ID_LENGTH: usize = 8;

/// The number of leading bytes of a pattern that identify its message.
const PATTERN_START_LENGTH: usize = 12;

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "starting <me> rank <_> fsid <cluster>", &[]),
    (EventKind::Stopping, "*** Got Signal <_>", &[]),
    (EventKind::ElectionTimeout, "lease_timeout -- calling new election", &[]),
    (EventKind::SteppedDown, "accept timeout, calling fresh election", &[]),
    (EventKind::SteppedDown, "collect timeout, calling fresh election", &[]),
    (EventKind::SteppedDown, "lease_ack_timeout -- calling new election", &[]),
    (EventKind::Candidate, "calling monitor election", &[]),
    (EventKind::Specific(ServerEvent::TermKnown), "init, last seen epoch <_>", &[]),
    (EventKind::Specific(ServerEvent::TermKnown), "init, first boot<_>", &[]),
    (EventKind::WonElection, "is new leader, mons <voters> in quorum<_>", &[]),
    (EventKind::WonElection, "won leader election with quorum <_>", &[]),
    (EventKind::Candidate, "calling new monitor election", &[]),
    (EventKind::VotersApplied, "monmap e<_> mons at {<voters>}<_>", &[]),
    (EventKind::RemovedSelf, "removed from monmap, suicide.", &[]),
    (EventKind::Specific(ServerEvent::Stalled), "check_health: resetting beacon timeouts <_> of <took> seconds", &[]),
    // Any other line with the writer's role.
    (EventKind::Specific(ServerEvent::Leading), "leader", &[]),
    (EventKind::Specific(ServerEvent::InSync), "peon", &[]),
    (EventKind::NoLeader, "electing", &[]),
    (EventKind::NoLeader, "probing", &[]),
];

/// The message of ` THREAD LEVEL text`, without the part that names its writer.
pub(super) fn parse_message(after_stamp: &str) -> Option<&str> {
    let (thread, rest) = after_stamp[1..].split_once(' ')?;
    let (level, text) = rest.trim_ascii_start().split_once(' ')?;
    let is_thread_id = thread.len() >= MIN_THREAD_ID_LENGTH && u64::from_str_radix(thread, 16).is_ok();
    if !is_thread_id || level.parse::<i8>().is_err() {
        return None;
    }
    if let Some(rest) = text.strip_prefix("log_channel(cluster) log ") {
        return Some(without_writer(rest.split_once(" : ").map_or(rest, |(_, message)| message)));
    }

    let (first_word, rest) = text.split_once(' ').unwrap_or((text, ""));
    let role = match first_word.split_once('(') {
        Some((name, role)) if name.starts_with("mon.") && name.contains('@') => role,
        _ if first_word.starts_with("paxos.") => return Some(rest.trim_ascii()),
        _ => return Some(text),
    };

    // `mon.a@0(leader).paxos(paxos active c 1..21) text`, or `mon.a@0(leader) e1 text`.
    let separator = if first_word.contains(".paxos(") { ") " } else { " " };
    let message = rest.split_once(separator).map_or("", |(_, message)| message.trim_ascii());
    let mut pattern_starts = PATTERNS.iter().filter_map(|(_, pattern, _)| pattern.get(..PATTERN_START_LENGTH));
    let is_known = pattern_starts.any(|start| message.starts_with(start));

    // Any other message shows only the writer's role.
    if is_known { Some(message) } else { role.split(')').next() }
}

/// The writer and the message of a line of the cluster log: ` mon.a (mon.0) 12 : cluster [INF] text`.
pub(super) fn parse_cluster_log_line(after_stamp: &str) -> Option<(&str, &str)> {
    let (head, rest) = after_stamp[1..].split_once(" : cluster [")?;
    Some((head.split(' ').next()?, without_writer(rest.split_once("] ")?.1)))
}

fn without_writer(text: &str) -> &str {
    match text.split_once(' ') {
        Some((writer, message)) if writer.starts_with("mon.") => message.trim_ascii(),
        _ => text.trim_ascii(),
    }
}

fn parse_member(text: &str) -> Member<'_> {
    Member { id: text.into(), ..Member::default() }
}

/// `a,b,c`, or `a=[ADDRESSES],b=[ADDRESSES]`.
fn parse_members(text: &str) -> Vec<Member<'_>> {
    let names = text.split(',').filter_map(|item| item.split('=').next()).filter(|name| !name.contains(':'));
    names.map(|name| Member { id: format!("mon.{name}").into(), ..Member::default() }).collect()
}

pub(super) fn parse_writer<'a>(record: &Record<'a>) -> Member<'a> {
    parse_member(line_prefix(record).split([' ', '@']).find(|word| word.starts_with("mon.")).unwrap_or_default())
}

fn extract_details<'a>(_: &mut ParserState, record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    let event = &mut matched.event;
    if event.kind == EventKind::Specific(ServerEvent::TermKnown) {
        // Starting an election makes the epoch odd, and winning it makes the epoch even.
        let last_epoch = match record.message.strip_prefix("init, last seen epoch ") {
            Some(rest) => rest.split(',').next().and_then(|epoch| epoch.parse::<u32>().ok()),
            None => Some(0),
        };
        event.term = last_epoch.map(|epoch| u64::from(epoch).next_multiple_of(2) + 2);
    } else if event.kind == EventKind::Specific(ServerEvent::Stalled) && !record.message.contains('.') {
        // A duration without a decimal point was parsed as nanoseconds, but is in seconds.
        let seconds = record.message.rsplit(' ').nth(1).and_then(|seconds| seconds.parse::<u32>().ok());
        event.duration = i64::from(seconds.unwrap_or(0)) * SECOND;
    }
}

/// Assigns an epoch to each election win, and a role to each member of the new quorum.
fn infer_missing_fields(events: &mut [Event], member_events: &[usize], implied_events: &mut Vec<Event>) {
    let mut epoch = None;
    let mut last_role: Option<usize> = None;
    let mut last_win: Option<usize> = None;
    let mut last_campaign: Option<usize> = None;
    let mut round_start = 0;
    for &index in member_events {
        let at = events[index].at;
        match events[index].kind {
            EventKind::Specific(ServerEvent::TermKnown) => {
                round_start = at;
                // A restarted election logs only its epoch.
                let has_campaign_line = last_campaign.is_some_and(|line_index| at < events[line_index].at + SECOND);
                epoch = events[index].term.take();
                events[index].kind = if has_campaign_line { EventKind::DISCARDED } else { EventKind::Candidate };
            }
            EventKind::Started => epoch = None,
            // Each election has its own epoch. The cluster log repeats this line later, so it does not count.
            EventKind::Candidate if events[index].text.contains("log_channel") => epoch = None,
            EventKind::WonElection if last_win.is_some_and(|win| is_duplicate_win(&events[win], &events[index])) => {
                events[index].kind = EventKind::DISCARDED;
            }
            EventKind::WonElection => {
                events[index].term = if at - round_start < MAX_ROUND { epoch } else { None };
                epoch = None;
                last_win = Some(index);
                if let Some(line_index) = last_role
                    && events[line_index].kind == EventKind::Candidate
                {
                    events[line_index].term = events[index].term;
                }
                let quorum = std::mem::take(&mut events[index].voters);
                let line = &events[index];
                for &peon in quorum.iter().filter(|&&member| member != line.writer) {
                    implied_events.push(Event { peer: Some(peon), ..implied_event(EventKind::GotVote, line) });
                    implied_events.push(Event { writer: peon, ..implied_event(EventKind::Follower, line) });
                }
            }
            EventKind::ElectionTimeout => {
                // A peon does not log its leader, so use the latest winner since the peon's last election.
                let mut earlier_events =
                    events[last_campaign.unwrap_or(0)..index].iter().rev().take(10 * MAX_SCANNED_EVENTS);
                let last_winner =
                    earlier_events.find(|event| event.kind == EventKind::WonElection).map(|win| win.writer);
                events[index].leader = last_winner.filter(|&winner| winner != events[index].writer);
            }
            EventKind::Specific(ServerEvent::InSync)
                if last_role.is_none_or(|line_index| events[line_index].kind != EventKind::Follower) =>
            {
                events[index].kind = EventKind::Follower;
            }
            // A monitor that starts or calls an election has no quorum for a moment.
            EventKind::NoLeader
                if last_role.is_some_and(|line_index| events[index].last_at < events[line_index].at + SECOND) =>
            {
                events[index].kind = EventKind::DISCARDED
            }
            EventKind::Specific(ServerEvent::Leading) if last_role.is_some() => {
                events[index].kind = EventKind::DISCARDED
            }
            EventKind::Specific(ServerEvent::InSync) => events[index].kind = EventKind::DISCARDED,
            _ => {}
        }

        if events[index].kind.sets_role() {
            last_role = Some(index);
            if events[index].kind == EventKind::Candidate {
                last_campaign = Some(index);
            }
        }
    }
}

/// Whether `win` is the line of `earlier_win` again, from another log of the same monitor.
fn is_duplicate_win(earlier_win: &Event, win: &Event) -> bool {
    earlier_win.source != win.source && win.at - earlier_win.at < MAX_DUPLICATE_GAP
}

/// Rule: the monitors hold an election whenever one joins or leaves the quorum. The lowest rank wins.
fn diagnose_quorum_change<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let name = change.leader_name;
    let successor = change.successor?;
    let old_quorum = quorum_of(change.cluster, change.leadership)?;
    let new_quorum = quorum_of(change.cluster, successor)?;
    if change.elected_at.is_none() || !new_quorum.contains(&change.leader) {
        return None;
    }

    let new_members = &new_quorum - &old_quorum;
    let lost_members = &old_quorum - &new_quorum;
    let explanation = if new_members.contains(&successor.leader) {
        format!(
            "{} joined the quorum and took over, because the lowest rank leads. This is not a new fault.",
            change.cluster.name(successor.leader)
        )
    } else if !lost_members.is_empty() {
        format!(
            "{name} was running, and {} dropped out of the quorum.",
            change.cluster.join_names(lost_members.iter().copied())
        )
    } else if !new_members.is_empty() {
        format!(
            "{} joined the quorum, so the monitors held a new election. This is not a new fault.",
            change.cluster.join_names(new_members)
        )
    } else {
        return None;
    };

    let timeout = change.leadership.end_line.filter(|end_line| end_line.kind == EventKind::SteppedDown);
    let is_confirmed = lost_members.is_empty() || timeout.is_some();
    Some(Finding::new(Cause::QuorumChanged, is_confirmed, explanation, [Some(change.leadership.evidence), timeout]))
}

/// Returns the members that elected this leader, if its own log lists them.
fn quorum_of(cluster: &Cluster, leadership: &LeaderTerm) -> Option<BTreeSet<MemberIndex>> {
    if leadership.evidence.kind != EventKind::WonElection {
        return None;
    }
    let election_events = cluster
        .events_since(leadership.leader, leadership.started_at)
        .take_while(|event| event.at == leadership.started_at);
    let peons = election_events.filter(|event| event.kind == EventKind::GotVote).filter_map(|event| event.peer);
    Some(peons.chain([leadership.leader]).collect())
}

/// Rule: the leader timed out at the same time as its peons, then stayed silent while probing.
fn diagnose_partition<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let step_down = change.leadership.end_line.filter(|step_down| {
        step_down.kind == EventKind::SteppedDown && step_down.at <= change.ended_by + MAX_PROPAGATION_TIME
    })?;
    let campaign = change.leader_events_since(step_down.at).find(|event| event.kind == EventKind::Candidate);
    let is_confirmed = change.rival().zip(change.loss).is_some_and(|(successor, loss)| {
        (loss.at - MAX_FAILOVER_TIME / 5..=loss.at + MAX_TIMEOUT_LAG).contains(&step_down.at)
            && campaign.is_some_and(|campaign| campaign.at > successor.started_at + MAX_PROPAGATION_TIME)
    });
    let doubt = if is_confirmed {
        "It reached no other monitor until after their election. The logs do not show the direction of the \
         partition."
    } else {
        "A slow disk is also possible, as is a peon that stalled or exited."
    };

    let explanation = format!(
        "{} was running, got no response from a peon, and stepped down at {}. {doubt}",
        change.leader_name,
        format_time_of_day(step_down.at)
    );

    // A monitor that calls an election immediately has reached a quorum.
    let was_isolated = campaign.is_none_or(|campaign| campaign.at > step_down.at + SECOND);
    let cause = if was_isolated { Cause::NetworkCut } else { Cause::Unknown };
    Some(Finding::new(cause, is_confirmed && was_isolated, explanation, [Some(step_down), campaign]))
}

/// Rule: the leader logged no timeout during the entire election.
fn diagnose_pause<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let successor = change.rival()?;
    if !change.leader_log_covers(change.onset - SECOND, change.ended_by) {
        return None;
    }
    let end_line = change.leadership.end_line.filter(|end_line| {
        end_line.at > successor.started_at + MAX_PROPAGATION_TIME && end_line.kind != EventKind::Started
    })?;
    let explanation = format!(
        "{} logged no timeout during the election, and stepped down at {}. A slow disk is also possible.",
        change.leader_name,
        format_time_of_day(end_line.at)
    );
    Some(Finding::new(Cause::Paused, false, explanation, [Some(end_line)]))
}

fn advice_for_cause(cause: Cause, name: &str) -> Option<String> {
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
