//! Reports weaker evidence near a leader change if no rule in `cause` is certain: higher terms, stalls and clock jumps.

use super::cause::{Finding, finding};
use super::detail::{self, Detail};
use super::event::{Event, Failure, What, Who};
use super::scene::{BEFORE, MAX_READ, Scene};
use super::stamp::SECOND;
use crate::Cause;
use crate::time::{duration, of_day};

/// How far back to look for problems of a member that later appeared with a higher term.
const EARLIER: i64 = 120 * SECOND;
/// The maximum time until etcd's prober next reports a clock offset, which it does every 30 s.
const PROBE: i64 = 31 * SECOND;

/// Rule: the leader saw a higher term from a member. Only that member's log shows whether it was isolated.
pub(super) fn higher_term<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let end = scene.led.own_end.filter(|end| end.what == What::HigherTerm && end.at <= scene.lost + SECOND)?;
    let (cluster, other) = (scene.cluster, end.peer?);
    // If the others had already elected a leader, the higher term is a result of the change, not its cause.
    let replaced = scene.next.is_some_and(|next| match end.term.zip(next.term) {
        Some((term, won)) => won <= term && (end.detail != Detail::Plain || cluster.members[other].log.is_some()),
        None => next.from <= end.at,
    });
    if replaced || end.detail == Detail::FromLeader {
        return None;
    }
    let own = cluster.before(scene.leader, end.at).take(MAX_READ).take_while(|event| event.last > end.at - EARLIER);
    let about: Vec<&Event> = own.filter(|event| event.peer == Some(other) && event.at >= scene.led.from).collect();
    let refusals: Vec<&Event> =
        about.iter().copied().filter(|event| event.what == What::Heard && event.detail != Detail::Granted).collect();
    let lagged = |event: &&Event| event.detail == Detail::LogBehind || detail::is_behind(&event.text) == Some(true);
    let lost = about.iter().copied().filter(|event| matches!(event.what, What::Unreachable | What::Silent));
    let lost = lost.max_by_key(|event| (event.refused, event.what));
    let mut before = Vec::from_iter(lost.map(|event| match event.failure {
        Failure::Closed if event.refused => "had refused connections".to_owned(),
        _ => "had been unreachable".to_owned(),
    }));
    before.extend(refusals.iter().any(lagged).then(|| "lagged behind".to_owned()));
    before.extend(match refusals.len() {
        0 => None,
        1 => Some("was denied a vote once".to_owned()),
        n => Some(format!("was denied a vote {n} times")),
    });
    let (name, them) = (scene.name, cluster.name(other));
    let term = end.term.map_or("a higher term".to_owned(), |term| format!("the higher term {term}"));
    let mut story = format!("{them} contacted {name} with {term} at {}, which forced it to step down.", of_day(end.at));
    if !before.is_empty() {
        story += &format!(" Before that, {them} {}.", before.join(" and "));
    }
    story += &format!(" The logs do not show whether {them} raised its term while isolated.");
    let lines = [lost, refusals.last().copied(), refusals.first().copied(), Some(end)];
    Some(Finding { suspect: Some(other), ..finding(Cause::Disrupted, false, story, lines) })
}

/// Adds stalls that ended just before the leader change. A long leader stall becomes the cause if none is known.
pub(super) fn add<'a>(scene: &Scene<'a>, found: &mut Finding<'a>) {
    if found.sure || matches!(found.cause, Cause::Transfer | Cause::Shutdown) {
        return;
    }
    let follower = scene.missed.map(|missed| missed.me).or(found.suspect).filter(|&who| who != scene.leader);
    for stall in [Some(scene.leader), follower].into_iter().flatten().filter_map(|who| scene.stall_of(who)) {
        let is_sync = stall.what == What::SlowSync;
        found.sync = found.sync.or(is_sync.then_some(stall));
        if found.lines.iter().any(|line| std::ptr::eq(*line, stall)) {
            continue;
        }
        found.lines.push(stall);
        if found.cause == Cause::Paused {
            continue;
        }
        let (name, took) = (scene.cluster.name(stall.me), duration(stall.took));
        let when = match scene.onset - stall.at {
            ..=0 => format!("at {}", of_day(stall.at)),
            earlier => format!("{} before the change", duration(earlier)),
        };
        let told = match is_sync {
            true => format!("A disk sync on {name} took {took} and ended {when}."),
            false => format!("{name} sent a heartbeat {took} late, {when}."),
        };
        let long = stall.me == scene.leader && stall.took >= scene.cluster.reader.shortest_stall_us;
        if long && found.cause == Cause::Unknown {
            found.cause = if is_sync { Cause::SlowDisk } else { Cause::Paused };
        }
        found.story = format!("{told} {}", found.story);
    }
}

/// Rule: clock jump. Go's timers ignore the wall clock, so a jump only suggests that the machine was suspended.
pub(super) fn clock<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let own = scene.cluster.before(scene.leader, scene.lost + BEFORE).take(MAX_READ);
    let Some(jump) = own.into_iter().find(|e| e.what == What::ClockJump && e.at + e.took > scene.onset - BEFORE) else {
        return drifted(scene);
    };
    let story = format!("The clock of {} jumped back by {} at about this time.", scene.name, duration(jump.took));
    Some(finding(Cause::Clock, false, story, [Some(jump)]))
}

/// Rule: etcd's prober found a new offset between the leader's clock and a peer's. A pre-existing offset cannot end a
/// term, because Raft does not compare clocks.
fn drifted<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let (cluster, from) = (scene.cluster, scene.onset - BEFORE);
    let of_leader = |e: &&Event| e.what == What::Drift && (e.me == scene.leader || e.peer == Some(scene.leader));
    let first = |who: Who| {
        let lines = cluster.since(who, from - 3 * PROBE).take(MAX_READ).take_while(|e| e.at < scene.lost + PROBE);
        lines.filter(of_leader).min_by_key(|e| e.at)
    };
    let drift = (0..cluster.members.len()).filter_map(first).min_by_key(|e| e.at).filter(|e| e.at >= from)?;
    // A log that begins later does not show that the offset is new.
    cluster.members[drift.me].log.filter(|&(begin, _)| begin < drift.at - PROBE)?;
    let (writer, peer, by) = (cluster.name(drift.me), cluster.name(drift.peer?), duration(drift.took));
    let story = format!(
        "At {}, {writer} first found the clock of {peer} {by} behind its own. A clock was changed, or a machine \
         was suspended.",
        of_day(drift.at)
    );
    Some(finding(Cause::Clock, false, story, [Some(drift)]))
}
