//! Explains why there is no leader, for logs that end without one.
//!
//! The explanation covers only the members whose logs are available. It points out that others may have a leader.

mod facts;

use std::cmp::Reverse;

use self::facts::{member_facts, rejections};
pub(super) use self::facts::{times, unreachable};
use super::build::{Quotes, lane};
use super::cause::{Finding, finding};
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, MemberIndex};
use super::incident::BEFORE;
use super::leaders::LeaderTerm;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use crate::time::duration;
use crate::{Cause, Fact, Leaderless, Timestamp};

/// The maximum interval between lines that show a lack of a leader. Consul's election timeout is up to 10 s.
const REPEATS: i64 = 30 * SECOND;

/// The same interval for `NoLeader` events. ZooKeeper doubles its wait for votes up to a minute.
const COMPLAINS: i64 = 70 * SECOND;

/// The period at the end of a member's log during which it knows no leader.
pub(super) struct LeaderlessPeriod<'a> {
    pub member: MemberIndex,
    pub first: &'a Event,
    /// The last line showing that the member has no leader.
    pub last: &'a Event,
    /// Whether the member may have found a leader after `last` without logging it.
    pub open: bool,
}

/// A fact about one member, with its evidence and optional advice.
struct MemberFinding<'a> {
    member: MemberIndex,
    text: String,
    lines: Vec<&'a Event>,
    /// The fact's weight, its wording as a clause of the explanation, and the suggested next step.
    reason: Option<(Significance, String, String)>,
}

/// The significance of a reason, lowest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Significance {
    NoResponse,
    Stalled,
    Rejected,
    Unreachable,
    Misconfigured,
    Stopping,
}

pub(super) fn period(cluster: &Cluster, member: MemberIndex) -> Option<LeaderlessPeriod<'_>> {
    let (mut first, mut last, mut followed, mut lost) = (None::<&Event>, None::<&Event>, false, None);
    for event in cluster.before(member, Timestamp::MAX) {
        let had_leader = match event.kind {
            EventKind::Follower => event.leader.is_some(),
            // In some versions of etcd's library, a pre-candidate still ignores requests under its old lease.
            EventKind::GotVoteRequest => event.detail == Detail::HasLeader && !cluster.reader.logs_vote_requests,
            EventKind::Won | EventKind::Follows | EventKind::Announced | EventKind::Stopping => true,
            EventKind::Silent | EventKind::LateHeartbeat | EventKind::Configured => true,
            EventKind::Specific(ServerEvent::Following | ServerEvent::InSync | ServerEvent::Leading) => true,
            EventKind::Reached | EventKind::Unreachable if event.detail == Detail::AsLeader && last.is_none() => {
                event.kind == EventKind::Reached || event.refused
            }
            _ => lost.is_some_and(|at| event.at < at - SECOND),
        };
        // A MongoDB secondary starts a takeover while it has a primary.
        let is_takeover = matches!(event.kind, EventKind::Specific(ServerEvent::Outranks | ServerEvent::FurtherAhead));
        if is_takeover && last.is_none_or(|last| last.last < event.at + BEFORE) {
            return None;
        }
        // If election losers log no result, there may have been a leader during a long gap between campaigns.
        let quiet = cluster.reader.server.map(|server| server.elects_within_us).filter(|&us| us > 0);
        let gap = first.filter(|first| first.kind != EventKind::NoLeader).map(|first| first.at - event.last);
        if had_leader || quiet.zip(gap).is_some_and(|(quiet, gap)| gap > quiet) {
            break;
        }
        followed |= event.kind == EventKind::Follower && last.is_none() && !cluster.reader.followers_name_leaders;
        let says = matches!(event.kind, EventKind::TimedOut | EventKind::NoLeader | EventKind::NoVoter)
            || event.kind.is_campaign()
            || (event.kind == EventKind::RequestedVote && last.is_some());
        let repeats = if event.kind == EventKind::NoLeader { COMPLAINS } else { REPEATS };
        if says && first.is_some_and(|first: &Event| first.at - event.last > repeats) {
            break;
        } else if says || (last.is_some() && matches!(event.kind, EventKind::LostLeader | EventKind::SteppedDown)) {
            (first, last) = (Some(event), last.or(Some(event)));
        }
        // etcd logs the lost leader after the lines of its first campaign.
        lost = lost.or((event.kind == EventKind::LostLeader).then_some(event.at));
        if event.kind == EventKind::SteppedDown || (event.kind == EventKind::TimedOut && event.leader.is_some()) {
            break;
        }
    }
    let (last, (_, end)) = (last?, cluster.members[member].log?);
    let first = first?;
    let brief = cluster.reader.server.is_some_and(|server| last.last - first.at < server.elects_within_us);
    // A member without a leader keeps saying so. If it stops, it may have logged a result that is filtered or unknown.
    let is_single = last.last - first.at < SECOND && last.kind != EventKind::NoVoter;
    let silence = match cluster.members[member].has_info {
        // Only the winner logs the election of a NATS stream.
        true if last.text.contains("NO quorum") => 0,
        true if is_single && last.group == 0 && last.kind != EventKind::NoLeader => BEFORE / 2,
        true => REPEATS,
        false => 0,
    };
    let is_weak = is_single && cluster.lacks_info(member) && !cluster.is_untimed;
    let is_old = cluster.members.iter().filter_map(|member| member.log).any(|(_, end)| end > last.last + BEFORE);
    let open = followed || brief || is_weak || end - last.last > silence;
    (!is_weak || (last.kind == EventKind::NoLeader && !is_old)).then_some(LeaderlessPeriod {
        member,
        first,
        last,
        open,
    })
}

/// Returns the members that know no leader at the end, excluding those that merely missed the last election.
pub(super) fn periods<'a>(cluster: &'a Cluster, last: Option<&LeaderTerm>) -> Vec<LeaderlessPeriod<'a>> {
    let all = (0..cluster.members.len()).filter_map(|member| period(cluster, member));
    all.filter(|stretch| last.is_none_or(|led| stretch.last.last >= led.until.unwrap_or(led.from + SECOND))).collect()
}

/// Explains why the logs end without a leader. The advice is empty if no consensus message gives a reason.
pub(super) fn explain(
    cluster: &Cluster,
    leaders: &[LeaderTerm],
    is_partial: bool,
    quotes: &mut Quotes,
) -> Option<Leaderless> {
    let ended = leaders.last().map_or(Some(Timestamp::MIN), |led| led.until)?;
    let mut all = periods(cluster, leaders.last());
    // A single campaign that ends in the follower state is just a lost election.
    all.retain(|stretch| !stretch.open || leaders.is_empty() || stretch.last.last > stretch.first.at + SECOND);
    // There may have been a leader between the end of one log and the first campaign in another.
    all.sort_by_key(|stretch| Reverse(stretch.last.last));
    let mut since = all.first()?.first.at;
    all.retain(|stretch| {
        let adjoins = stretch.last.last >= since - BEFORE;
        since = if adjoins { since.min(stretch.first.at) } else { since };
        adjoins
    });
    all.sort_by_key(|stretch| stretch.member);
    let since = since.max(ended);
    let end = |it: &LeaderlessPeriod| {
        cluster.members[it.member].log.filter(|_| !it.open).map_or(it.last.last, |(_, end)| end)
    };
    let until = all.iter().map(end).max()?.max(since);
    let system = System::of(cluster);
    let mut facts: Vec<_> = all.iter().flat_map(|stretch| member_facts(cluster, stretch, since, &system)).collect();
    facts.extend(rejections(cluster, since));
    let main =
        facts.iter().rev().filter_map(|fact| Some((fact.member, fact.reason.as_ref()?))).max_by_key(|(_, it)| it.0);
    let told = all.iter().find(|stretch| main.is_some_and(|(member, _)| member == stretch.member)).unwrap_or(&all[0]);
    let length = match until - since {
        _ if cluster.is_untimed => String::new(),
        length @ SECOND.. if told.first.coarse && length < BEFORE && is_partial => {
            format!(" for about {} or more", duration(length))
        }
        length @ SECOND.. => {
            format!(" for {}{}", if is_partial || leaders.is_empty() { "at least " } else { "" }, duration(length))
        }
        _ => format!(" at {}", cluster.time(since)),
    };
    let mut explanation = format!("No leader{length}: {}", facts.iter().find(|fact| fact.member == told.member)?.text);
    if let Some((_, (_, clause, _))) = main {
        let own = clause.strip_prefix(cluster.name(told.member)).filter(|rest| rest.starts_with(' '));
        let clause = own.map_or(clause.clone(), |rest| format!("it{rest}"));
        explanation = format!("{}, and {clause}.", explanation.trim_end_matches('.'));
    }
    let is_down = |member: MemberIndex| {
        let refuses = |it: &LeaderlessPeriod| {
            unreachable(cluster, it.member, since).get(&member).is_some_and(|line| line.refused)
        };
        all.iter().any(refuses)
            || cluster.before(member, Timestamp::MAX).next().is_some_and(|it| it.kind == EventKind::Stopping)
    };
    let others = (0..cluster.members.len())
        .filter(|&member| all.iter().all(|it| it.member != member) && !is_down(member))
        .count();
    let own: Vec<_> = cluster.since(told.member, told.first.at).collect();
    let is_in_every_quorum =
        facts::voters(cluster, told, &own).is_some_and(|it| it.len() == 2 && it.contains(&told.member));
    let has_unseen_quorum =
        2 * others >= cluster.members.len() || cluster.members.len() < if is_partial { 3 } else { 2 };
    if all.iter().all(|stretch| stretch.open) {
        explanation += " It may have found a leader afterwards.";
    } else if has_unseen_quorum && !is_in_every_quorum {
        explanation += if cluster.is_excerpt() {
            " Any member without lines here may have a leader."
        } else {
            " The others may have a leader."
        };
    }
    let mut next = main.map(|(_, (_, _, next))| next.clone()).unwrap_or_default();
    // The ranking of two errors is only a guess, so the second gets its advice too.
    let is_second = |weight| weight >= Significance::Rejected && main.is_some_and(|(_, first)| weight < first.0);
    let own_reasons = facts.iter().filter(|fact| fact.member == told.member).filter_map(|fact| fact.reason.as_ref());
    if let Some((_, _, second)) = own_reasons.filter(|reason| is_second(reason.0)).max_by_key(|reason| reason.0) {
        next = format!("{next} {second}");
    }
    let mut nearby = cluster.warnings.nearby(since - BEFORE, since + BEFORE);
    nearby.retain(|line| facts.iter().flat_map(|fact| &fact.lines).all(|quoted| quoted.text != line.text));
    if !nearby.is_empty() {
        let text = "Other notable lines appear nearby.".to_owned();
        facts.push(MemberFinding { member: told.member, text, lines: nearby, reason: None });
    }
    let facts = facts.into_iter().map(|it| Fact { lane: lane(it.member), text: it.text, lines: quotes.all(it.lines) });
    Some(Leaderless { since, explanation, facts: facts.collect(), next })
}

/// Diagnoses each member that has no leader although the others have one, and returns the advice for it.
pub(super) fn stuck_members<'a>(cluster: &'a Cluster, last: Option<&LeaderTerm>) -> Vec<(Finding<'a>, String)> {
    let system = System::of(cluster);
    let diagnose = |period: &LeaderlessPeriod<'a>| {
        let mut facts = member_facts(cluster, period, period.first.at, &system);
        facts.extend(rejections(cluster, period.first.at).into_iter().filter(|fact| fact.member == period.member));
        let (main, (_, _, next)) =
            facts.iter().filter_map(|fact| Some((fact, fact.reason.as_ref()?))).max_by_key(|(_, reason)| reason.0)?;
        let lines = facts[0].lines.iter().chain(&main.lines).copied().map(Some);
        Some((finding(Cause::Unknown, false, format!("{} {}", facts[0].text, main.text), lines), next.clone()))
    };
    periods(cluster, last).iter().filter(|period| !period.open).filter_map(diagnose).collect()
}

/// Like [`stuck_members`], but only describes each member's campaigns, so it needs no line that gives a reason.
pub(super) fn members_without_leader<'a>(
    cluster: &'a Cluster,
    last: Option<&LeaderTerm>,
) -> Vec<(Finding<'a>, String)> {
    let describe = |period: &LeaderlessPeriod<'a>| {
        let own: Vec<&Event> = cluster.since(period.member, period.first.at).collect();
        let fact = facts::campaigns(cluster, period, &own);
        let name = cluster.name(period.member);
        let next = format!("Check that the leader lists {name} as a member, and can reach it on the peer port.");
        (finding(Cause::Unknown, false, fact.text, fact.lines.into_iter().map(Some)), next)
    };
    periods(cluster, last).iter().filter(|period| !period.open).map(describe).collect()
}

/// Diagnoses each candidate whose vote requests were rejected after the last election. Unless `includes_logged` is
/// set, only those whose log is missing.
pub(super) fn rejected_candidates<'a>(
    cluster: &'a Cluster,
    last: Option<&LeaderTerm>,
    includes_logged: bool,
) -> Vec<(Finding<'a>, String)> {
    let since = last.filter(|led| led.won).map_or(Timestamp::MIN, |led| led.from + BEFORE);
    let is_stuck = |fact: &MemberFinding| {
        (includes_logged || cluster.members[fact.member].log.is_none())
            && last.is_none_or(|led| led.leader != fact.member)
    };
    let diagnose = |fact: MemberFinding<'a>| {
        let explanation = format!("{} campaigned, and {}", cluster.name(fact.member), fact.text);
        Some((finding(Cause::Unknown, false, explanation, fact.lines.into_iter().map(Some)), fact.reason?.2))
    };
    rejections(cluster, since).into_iter().filter(is_stuck).filter_map(diagnose).collect()
}
