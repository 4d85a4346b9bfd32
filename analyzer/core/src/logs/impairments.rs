//! Explains why a member is stuck or failing, apart from any leader change.
//!
//! The evidence is an error that states its cause, a period in which a member campaigns while the leader stays, or a
//! connection that keeps failing. A fault that lasts until the input ends is reported whatever else the logs show.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::build::{Quotes, capitalize, lane};
use super::cause::{Finding, finding};
use super::cluster::Cluster;
use super::coverage::MAX_EXCERPT;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::graph::{Graph, Sides, extent};
use super::incident::{BEFORE, MAX_READ};
use super::leaderless::{self, times};
use super::leaders::LeaderTerm;
use super::persistence::{
    DELAYS, MAX_PAUSE, finds_leader_after, has_passed, is_final_crash, lasting_since, lasts, warning_lasts,
};
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use super::warnings::{Group, Template, Weight, condition, is_blocking, message};
use crate::time::duration;
use crate::{Analysis, Cause, Ending, Impairment, Leadership, Level};

/// The maximum number of impairments of each kind.
const MAX_PER_KIND: usize = 12;

/// The advice for a fatal line that states no known condition.
pub(super) const AFTER_FATAL: &str = "Start from the fatal error, and read the lines just before it in the same log.";

/// The advice if errors without a known condition are the only lead.
pub(super) const AFTER_ERRORS: &str =
    "No rule explains the quoted errors. Start from what they say, and read the lines around them in the whole log.";

/// A finding whose first line is by the member concerned, and the advice for it.
type Diagnosis<'a> = (Finding<'a>, String);

/// Adds the impairments. `analysis` must have its leaders and its `leaderless` finding.
///
/// If that finding has no advice, it gets that of the first impairment.
pub(super) fn add(cluster: &Cluster, leaders: &[LeaderTerm], quotes: &mut Quotes, analysis: &mut Analysis) {
    let is_uneventful = analysis.leaderless.is_none() && leaders.iter().all(|led| led.until.is_none());
    let has_reason = analysis.leaderless.as_ref().is_some_and(|leaderless| !leaderless.next.is_empty());
    let has_cause = analysis.leaders.iter().flat_map(|led| &led.ending).any(|ending| ending.cause != Cause::Unknown);
    // Partial logs rarely show a cause, so the problems that their lines state are the best lead.
    let needs_lead = !analysis.coverage.is_empty() && leaders.len() < 3 && !has_reason && !has_cause;
    // A fault that has passed may still explain the loss of a leader.
    let is_stable = is_uneventful && lost_unnamed_leader(cluster).is_none();
    let leads = |weight| {
        stated(cluster, &analysis.files, &|template, group| {
            template.weight() >= Some(weight) && !(is_stable && has_passed(cluster, template, group))
        })
    };
    let mut all = stated(cluster, &analysis.files, &|template, group| {
        template.is_blocking() || is_final_crash(cluster, template, group)
    });
    if all.iter().all(|(found, _)| found.cause != Cause::ConfigurationChange) {
        all.extend(removed(cluster));
    }
    let isolated = isolated(cluster, leaders, analysis);
    if !isolated.is_empty() {
        all.extend(isolated);
    } else if is_uneventful || needs_lead {
        if is_uneventful {
            all.extend(lost_unnamed_leader(cluster).filter(|_| leaders.is_empty()));
            all.extend(leaderless::stuck_members(cluster, leaders.last()));
        }
        all.extend(disconnected(cluster, needs_lead, is_stable));
        if needs_lead {
            all.extend(leads(Weight::Fault));
        }
        all.extend(leaderless::rejected_candidates(cluster, leaders.last(), needs_lead && all.is_empty()));
        // Complete logs without a leader change show that a delay did no harm.
        if needs_lead {
            for kind in DELAYS {
                let delays: Vec<&Event> = cluster.events.iter().filter(|event| event.kind == kind).collect();
                all.extend(measured(cluster, &delays));
            }
        }
    }
    for (found, next) in lasting(cluster, leaders, analysis) {
        let member = |found: &Finding| found.lines.first().map(|line| line.me);
        // A partition already accounts for the campaigns and failed connections of the member that it isolates.
        let is_isolated = all
            .iter()
            .any(|(other, _)| other.sides.is_some() && member(other) == member(&found) && is_lasting(cluster, other));
        let is_unrelated = found
            .lines
            .iter()
            .all(|line| matches!(line.kind, EventKind::Names | EventKind::SlowSync | EventKind::Drift));
        if !is_isolated || is_unrelated {
            all.push((found, next));
        }
    }
    if needs_lead && all.is_empty() {
        all = leads(Weight::Symptom);
    }
    if analysis.leaderless.is_none() {
        for (symptom, next) in lasting_symptoms(cluster, leaders, analysis) {
            if !all.iter().any(|(found, _)| accounts_for(cluster, found, &symptom)) {
                all.push((symptom, next));
            }
        }
    }
    if let Some(leaderless) = analysis.leaderless.as_mut().filter(|_| !has_reason) {
        leaderless.next = match all.first() {
            Some((_, next)) => next.clone(),
            None if cluster.warnings.has_uninterpreted(Level::Error) => AFTER_ERRORS.to_owned(),
            None => System::of(cluster).quorum_advice(),
        };
    }
    let failures: Vec<&Event> = all
        .iter()
        .flat_map(|(found, _)| &found.lines)
        .copied()
        .filter(|line| line.kind == EventKind::Unreachable)
        .collect();
    all.retain(|(found, _)| {
        !found.lines.iter().any(|line| failures.iter().any(|failure| is_exception_of(line, failure)))
    });
    for (mut found, mut next) in all {
        let Some(&first) = found.lines.first() else { continue };
        let is_lasting = is_lasting(cluster, &found);
        if is_lasting {
            found.explanation += " This continues until the input ends.";
        }
        let lines = quotes.all(found.lines);
        let explains = |led: &Leadership, ending: &Ending| {
            let is_same = ending.cause == Cause::ConfigurationChange && led.leader == lane(first.me);
            ending.cause == found.cause && (is_same || lines.iter().all(|line| ending.lines.contains(line)))
        };
        let is_repeated =
            analysis.impairments.iter().any(|earlier| lines.iter().all(|line| earlier.lines.contains(line)));
        if is_repeated
            || analysis.leaders.iter().any(|led| led.ending.as_ref().is_some_and(|ending| explains(led, ending)))
        {
            continue;
        }
        capitalize(&mut found.explanation);
        capitalize(&mut next);
        analysis.impairments.push(Impairment {
            lane: (first.me < cluster.members.len()).then(|| lane(first.me)),
            at: first.at,
            cause: found.cause,
            sure: found.sure,
            is_lasting,
            explanation: found.explanation,
            next,
            sides: found.sides.as_ref().map(Sides::lanes).unwrap_or_default(),
            lines,
        });
    }
}

/// Whether `line` is the Java exception that the parser has appended to `failure` as its reason.
fn is_exception_of(line: &Event, failure: &Event) -> bool {
    line.me == failure.me && line.text.len() < failure.text.len() && failure.text.ends_with(&*line.text)
}

fn is_lasting(cluster: &Cluster, found: &Finding) -> bool {
    found.lines.iter().any(|line| lasts(cluster, line))
}

/// Reports the faults that last until the input ends.
fn lasting<'a>(cluster: &'a Cluster, leaders: &[LeaderTerm], analysis: &Analysis) -> Vec<Diagnosis<'a>> {
    let mut all = stated(cluster, &analysis.files, &|template, group| {
        template.weight() == Some(Weight::Fault) && warning_lasts(cluster, template, group)
    });
    // The finding that there is no leader already lists campaigns and failed connections.
    if analysis.leaderless.is_none() {
        all.extend(leaderless::stuck_members(cluster, leaders.last()));
        all.extend(disconnected(cluster, false, false));
        all.extend(leaderless::rejected_candidates(cluster, leaders.last(), false));
    }
    for kind in [EventKind::SlowSync, EventKind::LateHeartbeat, EventKind::Drift] {
        all.extend(lasting_delays(cluster, kind));
    }
    all.retain(|(found, _)| is_lasting(cluster, found));
    all
}

/// Reports the lasting problems that another fault may have caused, the most telling first.
fn lasting_symptoms<'a>(cluster: &'a Cluster, leaders: &[LeaderTerm], analysis: &Analysis) -> Vec<Diagnosis<'a>> {
    let mut all = leaderless::rejected_candidates(cluster, leaders.last(), true);
    all.extend(leaderless::members_without_leader(cluster, leaders.last()));
    all.extend(lasting_delays(cluster, EventKind::Silent));
    all.extend(lasting_delays(cluster, EventKind::SlowRequest));
    all.extend(stated(cluster, &analysis.files, &|template, group| {
        template.weight() == Some(Weight::Symptom) && warning_lasts(cluster, template, group)
    }));
    all.retain(|(found, _)| is_lasting(cluster, found));
    all.truncate(MAX_PER_KIND);
    all
}

/// Whether `found` is a lasting fault that involves the member which `symptom` is about.
fn accounts_for(cluster: &Cluster, found: &Finding, symptom: &Finding) -> bool {
    let Some(first) = symptom.lines.first() else { return false };
    let member = first.peer.unwrap_or(first.me);
    found.lines.iter().any(|line| line.me == member || line.peer == Some(member)) && is_lasting(cluster, found)
}

/// Reports each member whose delays of one `kind` last until the input ends. Its earlier incidents do not count.
fn lasting_delays(cluster: &Cluster, kind: EventKind) -> Vec<Diagnosis<'_>> {
    let diagnose = |member: MemberIndex| {
        let mut start_by_peer = BTreeMap::new();
        let mut delays = Vec::new();
        for event in cluster.before(member, i64::MAX).filter(|event| event.kind == kind) {
            let start = start_by_peer.entry(event.peer).or_insert_with(|| lasting_since(cluster, event));
            if start.is_some_and(|start| start <= event.at) {
                delays.push(event);
            }
        }
        delays.reverse();
        measured(cluster, &delays)
    };
    (0..cluster.members.len()).filter_map(diagnose).take(MAX_PER_KIND).collect()
}

/// Returns the cause that a line with this template states.
pub(super) fn stated_cause(template: &Template) -> Cause {
    match template.condition.map_or(Cause::LoggedError, |condition| condition.cause) {
        Cause::LoggedError if template.level == Level::Fatal => Cause::FatalError,
        cause => cause,
    }
}

/// Reports the groups of warnings that `is_wanted` selects, one per member and condition.
fn stated<'a>(
    cluster: &'a Cluster,
    files: &[String],
    is_wanted: &dyn Fn(&Template, &Group) -> bool,
) -> Vec<Diagnosis<'a>> {
    let is_excerpt = cluster.is_excerpt() && cluster.members.iter().filter(|member| member.log.is_some()).count() == 1;
    let mut kinds = BTreeMap::<_, (&Template, &Group)>::new();
    for (template, group) in cluster.warnings.groups() {
        if is_wanted(template, group) {
            // In an excerpt, a line of an unknown writer often repeats a member's line.
            let writer = Some(group.first.me).filter(|_| !is_excerpt);
            let key = (writer, template.condition.map(|condition| condition.description));
            let rank = |(template, group): (&Template, &Group)| {
                (
                    template.level == Level::Fatal,
                    warning_lasts(cluster, template, group),
                    template.level,
                    group.first.me < cluster.members.len(),
                    progress(&group.first).is_some(),
                    Reverse(group.first.at),
                )
            };
            let best = kinds.entry(key).or_insert((template, group));
            if rank((template, group)) > rank(*best) {
                *best = (template, group);
            }
        }
    }
    let mut kinds: Vec<_> = kinds.into_values().collect();
    kinds.sort_by_key(|(template, group)| {
        (template.weight() != Some(Weight::Blocking), template.rank(), group.first.at)
    });
    let diagnose = |(template, group): (&Template, &'a Group)| {
        let unknown = || format!("A process in {}", files[group.origin.file]);
        let name = cluster.members.get(group.first.me).map_or_else(unknown, |member| member.lane.name.clone());
        let what = match (template.level, template.condition) {
            (Level::Fatal, Some(condition)) => format!("{}, as a fatal error", condition.description),
            (_, Some(condition)) => condition.description.to_owned(),
            (_, None) => "a fatal error".to_owned(),
        };
        let when = match (group.count, group.origin.is_timed) {
            (1, true) if group.first.number > MAX_EXCERPT => format!(" at {}", cluster.time(group.first.at)),
            (1, _) => String::new(),
            (count, _) => format!(" in at least {count} lines, such as"),
        };
        let quoted = format!("{name} logged {what}{when}: “{}”.", message(&group.first).trim_end_matches('.'));
        let explanation = stalled_apply(&name, group).unwrap_or(quoted);
        let mut next = template.condition.map_or(AFTER_FATAL, |condition| condition.next).to_owned();
        if template.weight() == Some(Weight::Symptom) && cluster.warnings.has_uninterpreted(Level::Warning) {
            next.insert_str(0, "This is a symptom; another warning may state its cause.  ");
        }
        (finding(stated_cause(template), true, explanation, [Some(&group.first), Some(&group.last)]), next)
    };
    kinds.into_iter().take(MAX_PER_KIND).map(diagnose).collect()
}

/// Returns the commit index and the applied index, if a line has both.
fn progress(line: &Event) -> Option<(u64, u64)> {
    let number = |key| line.text.split_once(key)?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
    number("commit ").zip(number("applied "))
}

/// Describes a member whose applied index is the same in the first and the last line of `group`.
fn stalled_apply(name: &str, Group { first, last, origin, .. }: &Group) -> Option<String> {
    let (old_commit, applied) = progress(first)?;
    let (commit, _) = progress(last).filter(|&(commit, still)| still == applied && commit > applied)?;
    // NATS names the server and the group as `RAFT [SERVER - GROUP]`.
    let [one, other] = [first, last].map(|line| Some(line.text.split_once("RAFT [")?.1.split_once(']')?.0));
    let group = match one.and_then(|names| names.rsplit(' ').next()) {
        Some("_meta_") => " in the metadata group".to_owned(),
        group => group.map(|group| format!(" in group {group}")).unwrap_or_default(),
    };
    let period = duration(last.at - first.at);
    let verb = if commit > old_commit { "rises to" } else { "is" };
    (one == other && origin.is_timed && last.at > first.at).then(|| {
        format!(
            "{name} has applied nothing{group} for {period}. It stays at index {applied}, while the commit index \
             {verb} {commit}."
        )
    })
}

/// Reports a member that starts after its removal, or whose removal is all that its log shows.
fn removed(cluster: &Cluster) -> Option<Diagnosis<'_>> {
    let line = cluster.events.iter().rfind(|event| event.kind == EventKind::RemovedSelf)?;
    let has_role = |event: &Event| matches!(event.kind, EventKind::Won | EventKind::Follows);
    let mut life = cluster.before(line.me, line.at).take_while(|event| event.kind != EventKind::Started);
    if life.any(has_role) || cluster.since(line.me, line.at).any(|event| event.kind.sets_role()) {
        return None;
    }
    let explanation =
        format!("{} logged at {} that it was removed from the cluster.", cluster.name(line.me), cluster.time(line.at));
    let next = "If it should be a member, add it to the cluster again.".to_owned();
    Some((finding(Cause::ConfigurationChange, true, explanation, [Some(line)]), next))
}

/// Reports the partitions that left the leader with a quorum, latest first.
fn isolated<'a>(cluster: &'a Cluster, leaders: &'a [LeaderTerm], analysis: &Analysis) -> Vec<Diagnosis<'a>> {
    let mut all = Vec::new();
    if !cluster.reader.logs_vote_requests || cluster.mixed || cluster.is_untimed {
        return all;
    }
    for (led, shown) in leaders.iter().zip(&analysis.leaders).rev().take(MAX_READ) {
        let until = led.until.unwrap_or(analysis.end);
        let survives = shown.ending.as_ref().is_none_or(|ending| ending.cause == Cause::Disrupted);
        let during = &cluster.events[cluster.events.partition_point(|event| event.at < led.from)..];
        let mut covered = led.from;
        for loss in during.iter().take_while(|event| event.at < until) {
            if loss.kind != EventKind::LostLeader
                || loss.leader != Some(led.leader)
                || loss.at < covered
                || all.len() == MAX_PER_KIND
            {
                continue;
            }
            let own = cluster.since(loss.me, loss.at).take(MAX_READ).take_while(|event| event.at < until);
            let back = own.clone().find(|event| event.kind == EventKind::Follows);
            let alone = own.take_while(|event| event.kind != EventKind::Follows);
            let last = back.or_else(|| alone.filter(|event| event.kind.is_campaign()).last().filter(|_| survives));
            if last.is_some_and(|last| last.at > loss.at + 2 * SECOND) {
                covered = back.map_or(until, |back| back.at);
                all.extend(isolation(cluster, led, loss, back));
            }
        }
    }
    all
}

fn isolation<'a>(
    cluster: &'a Cluster,
    led: &'a LeaderTerm,
    loss: &'a Event,
    back: Option<&'a Event>,
) -> Option<Diagnosis<'a>> {
    let graph = Graph::new(cluster, led, None, (loss.at - SECOND).max(led.from + 1));
    let sides = graph.sides()?;
    // A member that was removed, or whose connections are rejected, campaigns too.
    let is_excluded = |event: &Event| {
        let is_rejected = matches!(event.failure, Failure::Certificate | Failure::ClusterId | Failure::Name);
        (event.kind == EventKind::Removed || is_rejected) && (event.peer == Some(loss.me) || event.me == loss.me)
    };
    let around =
        |member| cluster.since(member, loss.at - BEFORE).take(MAX_READ).take_while(|e| e.at < loss.at + BEFORE);
    if around(led.leader).chain(around(loss.me)).any(is_excluded) {
        return None;
    }
    let name = cluster.name(loss.me);
    let leader = cluster.name(led.leader);
    let mut explanation = format!(
        "{name} stopped hearing from the leader {leader} at {}, and campaigned without success.",
        cluster.time(loss.at)
    );
    if let Some(back) = back {
        explanation += &format!(" It had a leader again {} later.", duration(back.at - loss.at));
    }
    let heard = graph.delivered(&sides.far, &[led.leader]);
    let cause = if extent(&heard) >= SECOND { Cause::OneWayCut } else { Cause::NetworkCut };
    if cause == Cause::OneWayCut {
        explanation += &format!(" {leader} still received vote requests from that side.");
    }
    explanation = format!("{explanation} {}", sides.describe(cluster));
    // A follower that kept its leader shows that the leader was still sending heartbeats.
    let sure = sides.near.len() + sides.bridges.len() > 1 + sides.assumed.len() && !cluster.rough_clocks;
    let witness = graph.delivered(&sides.far, &sides.bridges).last().or(heard.last()).copied();
    let next = format!("Check the links, routes and firewall rules between {name} and {leader} on the peer port.");
    Some((Finding { sides: Some(sides), ..finding(cause, sure, explanation, [Some(loss), witness, back]) }, next))
}

/// Reports a follower that lost a leader which no line names.
fn lost_unnamed_leader(cluster: &Cluster) -> Option<Diagnosis<'_>> {
    let loss = cluster.events.iter().rfind(|event| event.kind == EventKind::LostLeader && event.leader.is_none())?;
    let reason = match loss.failure {
        Failure::Other => String::new(),
        _ => format!(": {}", loss.error()),
    };
    let mut explanation = format!("{} lost its leader at {}{reason}.", cluster.name(loss.me), cluster.time(loss.at));
    let around = cluster.since(loss.me, loss.at - SECOND).take_while(|event| event.at <= loss.at + SECOND);
    let broken: Vec<&Event> =
        around.filter(|event| event.kind == EventKind::Specific(ServerEvent::ChannelBroken)).collect();
    let peers = BTreeSet::from_iter(broken.iter().filter_map(|event| event.peer));
    if peers.len() == 1 {
        explanation +=
            &format!(" That was probably {}, whose election connection broke at the same time.", cluster.names(peers));
    }
    let next = match condition::find(&loss.text).filter(|_| loss.failure == Failure::Other) {
        Some(condition) => condition.next,
        None => {
            "Start from any reason in that line, then read the leader's log for a restart, a stall or a lost quorum."
        }
    }
    .to_owned();
    Some((finding(Cause::Unknown, false, explanation, [Some(loss), broken.first().copied()]), next))
}

/// Reports the connections that fail up to the end of a member's log. If `is_thorough` is set, also those that
/// failed before it won an election. If `is_stable` is set, no leader was lost, so a connection that was refused before
/// the member found its leader is part of an ordinary start.
fn disconnected<'a>(cluster: &'a Cluster, is_thorough: bool, is_stable: bool) -> Vec<Diagnosis<'a>> {
    let system = System::of(cluster);
    let failures = |member: MemberIndex| {
        let (_, end) = cluster.members[member].log?;
        let mut broken = leaderless::unreachable(cluster, member, end - 2 * BEFORE);
        // After a long backoff, the last attempt may be minutes before the end.
        for (peer, line) in leaderless::unreachable(cluster, member, end - MAX_PAUSE) {
            if lasts(cluster, line) {
                broken.entry(peer).or_insert(line);
            }
        }
        broken.retain(|&peer, _| !cluster.events.iter().any(|e| e.kind == EventKind::Removed && e.peer == Some(peer)));
        // The member cannot have won an election without reaching anyone.
        let has_won =
            |line: &Event| cluster.since(member, line.last + SECOND).any(|event| event.kind == EventKind::Won);
        broken.retain(|_, line| (is_thorough || !has_won(line)) && !is_blocking(&line.text));
        if is_stable {
            broken.retain(|_, line| !(line.refused && finds_leader_after(cluster, line)));
        }
        let runs = |peer: MemberIndex, line: &Event| {
            cluster.members[peer].log.is_some_and(|(_, last)| last > line.last + BEFORE / 2)
        };
        broken.retain(|&peer, line| line.failure != Failure::Closed || !runs(peer, line));
        // The peer has started since.
        broken.retain(|&peer, line| !cluster.since(peer, line.last).any(|event| event.kind.sets_role()));
        let mut by_error = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (peer, line) in broken {
            by_error
                .entry((line.failure == Failure::Other, Reverse(line.failure), line.error()))
                .or_default()
                .insert(peer, line);
        }
        Some(by_error.into_values())
    };
    let diagnose = |broken: BTreeMap<MemberIndex, &'a Event>| {
        let &worst = broken.values().next()?;
        let member = worst.me;
        let is_alike = |e: &&Event| {
            e.kind == EventKind::Unreachable
                && e.error() == worst.error()
                && e.peer.is_some_and(|peer| broken.contains_key(&peer))
        };
        let count = cluster.before(member, i64::MAX).filter(is_alike).map(|event| event.count as usize).sum();
        let name = cluster.name(member);
        let peers = cluster.names(broken.keys().copied());
        let error = if worst.failure == Failure::Other {
            format!("“{}”", message(worst))
        } else {
            worst.error().to_owned()
        };
        let verb = worst.failure.consequence(worst.refused);
        let explanation = format!("{name} logged at least {} that it {verb} {peers}: {error}.", times(count));
        let stated = condition::find(&worst.text).filter(|_| worst.failure == Failure::Other);
        let next = stated.map_or_else(
            || system.remedy(worst.failure, worst.refused, name, &peers),
            |condition| condition.next.to_owned(),
        );
        Some((finding(Cause::LoggedError, true, explanation, broken.into_values().map(Some)), next))
    };
    (0..cluster.members.len()).filter_map(failures).flatten().filter_map(diagnose).take(MAX_PER_KIND).collect()
}

/// Reports the longest of `delays`, which are events of one kind.
fn measured<'a>(cluster: &Cluster, delays: &[&'a Event]) -> Option<Diagnosis<'a>> {
    let longest = |event: &Event| event.duration.max(event.longest_merged);
    let worst = delays.iter().copied().max_by_key(|event| longest(event)).filter(|event| event.duration > 0)?;
    let alike = delays.iter().filter(|event| event.me == worst.me);
    let count = alike.clone().map(|event| event.count as usize).sum();
    let name = cluster.name(worst.me);
    let amount = duration(longest(worst));
    let peers = cluster.names(alike.filter_map(|event| event.peer));
    let peers = if peers.is_empty() { "a peer" } else { &peers };
    let disk = System::of(cluster).disk;
    let overload = format!("Check the disk with {disk}, then CPU load, the network and large requests.");
    let (cause, what, next) = match worst.kind {
        EventKind::Drift => (
            Cause::Clock,
            format!("a clock offset to {peers} of up to {amount}"),
            "Check time synchronization on all members. A delayed probe also appears as an offset.".to_owned(),
        ),
        EventKind::SlowSync => (
            Cause::SlowDisk,
            format!("a slow disk sync, taking up to {amount}"),
            format!("Slow syncs delay commits and can cause elections. Look at {disk} on that host."),
        ),
        EventKind::Silent => (
            Cause::LoggedError,
            format!("that it had not heard from {peers} for up to {amount}"),
            format!("Check for a stall on {name}, an outage or a stall of {peers}, and network faults."),
        ),
        EventKind::LateHeartbeat => {
            (Cause::LoggedError, format!("a heartbeat that was late by up to {amount}"), overload)
        }
        _ => (
            Cause::LoggedError,
            format!("a slow request, taking up to {amount}"),
            format!("Check that there was a leader with a quorum. {overload}"),
        ),
    };
    Some((finding(cause, true, format!("{name} logged {what} (at least {}).", times(count)), [Some(worst)]), next))
}
