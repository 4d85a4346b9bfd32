//! Reports weaker evidence near a leader change if no rule in `cause` is certain: higher terms, stalls and clock jumps.

use super::cause::{Finding, finding};
use super::detail::{self, Detail};
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{BEFORE, Incident, MAX_READ};
use super::stamp::SECOND;
use crate::Cause;
use crate::time::{duration, of_day};

/// How far back to look for problems of a member that later appeared with a higher term.
const EARLIER: i64 = 120 * SECOND;
/// The maximum time until etcd's prober next reports a clock offset, which it does every 30 s.
const PROBE: i64 = 31 * SECOND;

/// Rule: the leader saw a higher term from a member. Only that member's log shows whether it was isolated.
pub(super) fn higher_term<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end =
        incident.led.own_end.filter(|end| end.kind == EventKind::HigherTerm && end.at <= incident.lost + SECOND)?;
    let cluster = incident.cluster;
    let Some(other) = end.peer else {
        let explanation = format!(
            "{} received a higher term from a follower at {}, which forced it to step down.",
            incident.name,
            of_day(end.at)
        );
        let is_first = incident.next.is_none_or(|next| next.from > end.at);
        return (is_first && end.detail == Detail::AsLeader)
            .then(|| finding(Cause::Disrupted, false, explanation, [Some(end)]));
    };
    // If the others had already elected a leader, the higher term is a result of the change, not its cause.
    let replaced = incident.next.is_some_and(|next| match end.term.zip(next.term) {
        Some((term, won)) => won <= term && (end.detail != Detail::Plain || cluster.members[other].log.is_some()),
        None => next.from <= end.at,
    });
    if (replaced && !incident.precedes_election(end)) || end.detail == Detail::FromLeader {
        return None;
    }
    let own = cluster.before(incident.leader, end.at).take(MAX_READ).take_while(|event| event.last > end.at - EARLIER);
    let is_earlier = |event: &Event| (event.at, event.number) < (end.at, end.number);
    let about: Vec<&Event> =
        own.filter(|event| is_earlier(event) && event.peer == Some(other) && event.at >= incident.led.from).collect();
    let rejections: Vec<&Event> = about
        .iter()
        .copied()
        .filter(|event| event.kind == EventKind::GotVoteRequest && event.detail != Detail::Granted)
        .collect();
    let lagged = |event: &&Event| event.detail == Detail::LogBehind || detail::is_behind(&event.text) == Some(true);
    let lost = about.iter().copied().filter(|event| matches!(event.kind, EventKind::Unreachable | EventKind::Silent));
    let lost = lost.max_by_key(|event| (event.refused, event.kind));
    let mut before = Vec::from_iter(lost.map(|event| match event.failure {
        Failure::Closed if event.refused => "had refused connections".to_owned(),
        _ => "had been unreachable".to_owned(),
    }));
    before.extend(rejections.iter().any(lagged).then(|| "lagged behind".to_owned()));
    before.extend(match rejections.len() {
        0 => None,
        1 => Some("was denied a vote once".to_owned()),
        n => Some(format!("was denied a vote {n} times")),
    });
    let (name, them) = (incident.name, cluster.name(other));
    let term = end.term.map_or("a higher term".to_owned(), |term| format!("the higher term {term}"));
    let mut analysis =
        format!("{name} received {term} from {them} at {}, which forced it to step down.", of_day(end.at));
    if !before.is_empty() {
        analysis += &format!(" Before that, {them} {}.", before.join(" and "));
    }
    analysis += &format!(" The logs do not show whether {them} raised its term on its own.");
    let lines = [lost, rejections.last().copied(), rejections.first().copied(), Some(end)];
    Some(Finding { suspect: Some(other), ..finding(Cause::Disrupted, false, analysis, lines) })
}

/// Adds stalls that ended just before the leader change. A long leader stall becomes the cause if none is known.
pub(super) fn add<'a>(incident: &Incident<'a>, found: &mut Finding<'a>) {
    if found.sure || matches!(found.cause, Cause::Transfer | Cause::Shutdown) {
        return;
    }
    let follower =
        incident.missed.map(|missed| missed.me).or(found.suspect).filter(|&member| member != incident.leader);
    for stall in [Some(incident.leader), follower].into_iter().flatten().filter_map(|member| incident.stall_of(member))
    {
        let is_sync = stall.kind == EventKind::SlowSync;
        found.sync = found.sync.or(is_sync.then_some(stall));
        if found.lines.iter().any(|line| std::ptr::eq(*line, stall)) {
            continue;
        }
        found.lines.push(stall);
        if found.cause == Cause::Paused {
            continue;
        }
        let (name, took) = (incident.cluster.name(stall.me), duration(stall.duration));
        let when = match incident.onset - stall.at {
            ..=0 => format!("at {}", of_day(stall.at)),
            earlier => format!("{} before the change", duration(earlier)),
        };
        let told = match is_sync {
            true => format!("A disk sync on {name} took {took} and ended {when}."),
            false => format!("{name} sent a heartbeat {took} late, {when}."),
        };
        let long = stall.me == incident.leader && stall.duration >= incident.cluster.reader.shortest_stall_us;
        if long && found.cause == Cause::Unknown {
            found.cause = if is_sync { Cause::SlowDisk } else { Cause::Paused };
        }
        found.explanation = format!("{told} {}", found.explanation);
    }
}

/// Rule: clock jump. Go's timers ignore the wall clock, so a jump only suggests that the machine was suspended.
pub(super) fn clock<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let own = incident.cluster.before(incident.leader, incident.lost + BEFORE).take(MAX_READ);
    let Some(jump) =
        own.into_iter().find(|e| e.kind == EventKind::ClockJump && e.at + e.duration > incident.onset - BEFORE)
    else {
        return drifted(incident);
    };
    let analysis =
        format!("The clock of {} jumped back by {} at about this time.", incident.name, duration(jump.duration));
    Some(finding(Cause::Clock, false, analysis, [Some(jump)]))
}

/// Rule: etcd's prober found a new offset between the leader's clock and a peer's. A pre-existing offset cannot end a
/// term, because Raft does not compare clocks.
fn drifted<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (cluster, from) = (incident.cluster, incident.onset - BEFORE);
    let of_leader =
        |e: &&Event| e.kind == EventKind::Drift && (e.me == incident.leader || e.peer == Some(incident.leader));
    let first = |member: MemberIndex| {
        let lines = cluster.since(member, from - 3 * PROBE).take(MAX_READ).take_while(|e| e.at < incident.lost + PROBE);
        lines.filter(of_leader).min_by_key(|e| e.at)
    };
    let drift = (0..cluster.members.len()).filter_map(first).min_by_key(|e| e.at).filter(|e| e.at >= from)?;
    // A log that begins later does not show that the offset is new.
    cluster.members[drift.me].log.filter(|&(begin, _)| begin < drift.at - PROBE)?;
    let (writer, peer, by) = (cluster.name(drift.me), cluster.name(drift.peer?), duration(drift.duration));
    let analysis = format!(
        "At {}, {writer} first found the clock of {peer} {by} behind its own. A clock was changed, or a machine \
         was suspended.",
        of_day(drift.at)
    );
    Some(finding(Cause::Clock, false, analysis, [Some(drift)]))
}
