//! Explains why there is no leader, for logs that end without one.
//!
//! The explanation covers only the members whose logs are available. It points out that others may have a leader.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::build::{Quotes, lane};
use super::cause::{Finding, finding};
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{BEFORE, MAX_READ};
use super::leaders::LeaderTerm;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use crate::time::{count, duration};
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
}

pub(super) fn period(cluster: &Cluster, member: MemberIndex) -> Option<LeaderlessPeriod<'_>> {
    let (mut first, mut last, mut followed, mut lost) = (None::<&Event>, None::<&Event>, false, None);
    for event in cluster.before(member, Timestamp::MAX) {
        let had_leader = match event.kind {
            EventKind::Follower => event.leader.is_some(),
            EventKind::GotVoteRequest => event.detail == Detail::HasLeader,
            EventKind::Won | EventKind::Follows | EventKind::Announced | EventKind::Stopping => true,
            EventKind::Silent | EventKind::LateHeartbeat | EventKind::Configured => true,
            EventKind::Specific(ServerEvent::Following | ServerEvent::InSync | ServerEvent::Leading) => true,
            EventKind::Reached | EventKind::Unreachable if event.detail == Detail::AsLeader && last.is_none() => {
                event.kind == EventKind::Reached || event.refused
            }
            _ => lost.is_some_and(|at| event.at < at - SECOND),
        };
        // If election losers log no result, there may have been a leader during a long gap between campaigns.
        let quiet = cluster.reader.server.map(|server| server.elects_within_us).filter(|&us| us > 0);
        let gap = first.filter(|first| first.kind != EventKind::NoLeader).map(|first| first.at - event.last);
        if had_leader || quiet.zip(gap).is_some_and(|(quiet, gap)| gap > quiet) {
            break;
        }
        followed |= event.kind == EventKind::Follower && last.is_none() && !cluster.reader.followers_name_leaders;
        let says = matches!(event.kind, EventKind::TimedOut | EventKind::NoLeader | EventKind::NoVoter)
            || event.kind.is_campaign();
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
        true if is_single && last.group == 0 => BEFORE / 2,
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
        length @ SECOND.. => format!(" for {}{}", if is_partial { "at least " } else { "" }, duration(length)),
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
    if all.iter().all(|stretch| stretch.open) {
        explanation += " The later lines do not show whether it found a leader.";
    } else if 2 * others >= cluster.members.len() || cluster.members.len() == 1 {
        let name = cluster.name(told.member);
        explanation += &format!(" {name} has no leader when its log ends; the others may have one.");
    }
    let next = main.map_or_else(|| system.query_advice(), |(_, (_, _, next))| next.clone());
    let mut nearby = cluster.warnings.nearby(since - BEFORE, since + BEFORE);
    nearby.retain(|line| facts.iter().flat_map(|fact| &fact.lines).all(|quoted| quoted.text != line.text));
    if !nearby.is_empty() {
        let text = "Other warnings and errors began around that time.".to_owned();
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

/// Returns the facts about one member, starting with its campaigns.
fn member_facts<'a>(
    cluster: &'a Cluster,
    period: &LeaderlessPeriod<'a>,
    since: Timestamp,
    system: &System,
) -> Vec<MemberFinding<'a>> {
    let own: Vec<&Event> = cluster.since(period.member, period.first.at).collect();
    let voters = voters(cluster, period, &own);
    let broken = unreachable(cluster, period.member, since);
    let mut facts = vec![campaigns(cluster, period, &own)];
    facts.extend(connections(cluster, period.member, &broken, voters.as_ref(), system));
    facts.extend(problems(cluster, period.member, since, system));
    facts.extend(votes(cluster, period.member, &own, voters.as_ref(), &broken));
    facts
}

pub(super) fn times(n: usize) -> String {
    if n == 1 { "once".to_owned() } else { format!("{n} times") }
}

fn campaigns<'a>(cluster: &Cluster, stretch: &LeaderlessPeriod<'a>, own: &[&'a Event]) -> MemberFinding<'a> {
    let of = |kind: EventKind| own.iter().copied().filter(move |event| event.kind == kind);
    let lost = own
        .iter()
        .copied()
        .find(|event| matches!(event.kind, EventKind::LostLeader | EventKind::TimedOut) && event.leader.is_some());
    let mut clauses = Vec::from_iter(lost.and_then(|event| match event.leader? {
        leader if leader == stretch.member => None,
        leader => Some(format!("lost its leader {} at {}", cluster.name(leader), cluster.time(event.at))),
    }));
    if stretch.first.kind == EventKind::SteppedDown {
        clauses.push(format!("stepped down without a quorum at {}", cluster.time(stretch.first.at)));
    }
    let (asked, stood) = (of(EventKind::PreCandidate).count(), of(EventKind::Candidate).count());
    clauses.extend((asked > 0).then(|| format!("requested pre-votes {}", times(asked))));
    let terms = || of(EventKind::Candidate).filter_map(|event| event.term);
    clauses.extend(match (terms().min(), terms().max()) {
        (Some(low), Some(high)) if low < high => Some(format!("campaigned in terms {low} to {high}")),
        (Some(term), _) => Some(format!("campaigned in term {term}")),
        _ => (stood > 0).then(|| format!("campaigned {}", times(stood))),
    });
    if asked + stood == 0 {
        let complaints = of(EventKind::NoLeader).map(|event| event.count as usize).sum();
        clauses.push(match of(EventKind::TimedOut).count() {
            0 if complaints == 0 => "timed out".to_owned(),
            0 => format!("logged {} that it has no leader", times(complaints)),
            n => format!("started an election {}", times(n)),
        });
    }
    let text = format!("{} {}.", cluster.name(stretch.member), clauses.join(" and "));
    MemberFinding {
        member: stretch.member,
        text,
        lines: [stretch.first, stretch.last].into_iter().chain(lost).collect(),
        reason: None,
    }
}

/// Infers the voters from a candidate's vote requests, or else from its latest configuration.
fn voters(cluster: &Cluster, stretch: &LeaderlessPeriod, own: &[&Event]) -> Option<BTreeSet<MemberIndex>> {
    let asked = |events: &[&Event]| {
        let peers = events.iter().filter(|event| event.kind == EventKind::RequestedVote).filter_map(|event| event.peer);
        BTreeSet::from_iter(peers.chain([stretch.member]))
    };
    // The log may end within the last round.
    let whole = own
        .iter()
        .rposition(|event| event.kind != EventKind::RequestedVote)
        .filter(|&end| asked(&own[..end]).len() > 1);
    let listed =
        || cluster.before(stretch.member, Timestamp::MAX).take(MAX_READ).find(|event| !event.voters.is_empty());
    whole.map(|_| asked(own)).or_else(|| Some(listed()?.voters.iter().copied().collect()))
}

/// Returns the most informative error for each peer to which `member` has not reconnected.
pub(super) fn unreachable(cluster: &Cluster, member: MemberIndex, since: Timestamp) -> BTreeMap<MemberIndex, &Event> {
    let mut broken = BTreeMap::<MemberIndex, &Event>::new();
    for event in cluster.since(member, since - 2 * BEFORE).filter(|event| event.last >= since - BEFORE) {
        let Some(peer) = event.peer else { continue };
        let known = broken.get(&peer).copied();
        // Members of different clusters connect successfully but then drop every message.
        let lasting = known.is_some_and(|known| known.failure == Failure::ClusterId);
        let vague = event.failure == Failure::Other || (event.failure == Failure::Closed && !event.refused);
        match event.kind {
            _ if lasting => {}
            EventKind::Unreachable if known.is_none() || !vague => _ = broken.insert(peer, event),
            EventKind::Reached | EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected => {
                _ = broken.remove(&peer)
            }
            _ => {}
        }
    }
    broken
}

fn connections<'a>(
    cluster: &Cluster,
    member: MemberIndex,
    broken: &BTreeMap<MemberIndex, &'a Event>,
    voters: Option<&BTreeSet<MemberIndex>>,
    system: &System,
) -> Vec<MemberFinding<'a>> {
    let mut kinds = BTreeMap::<_, Vec<(MemberIndex, &Event)>>::new();
    broken.iter().for_each(|(&peer, &line)| {
        kinds.entry((line.failure, line.refused, line.error())).or_default().push((peer, line))
    });
    let mut kinds: Vec<_> = kinds.into_iter().collect();
    kinds.sort_by_key(|(_, peers)| Reverse(peers.len()));
    let found = |((failure, refused, error), peers): ((Failure, bool, &str), Vec<(MemberIndex, &'a Event)>)| {
        let (name, names) = (cluster.name(member), cluster.names(peers.iter().map(|&(peer, _)| peer)));
        let all = voters.is_some_and(|voters| voters.iter().all(|v| *v == member || peers.iter().any(|it| it.0 == *v)));
        let both = all && peers.len() == 2 && voters.is_some_and(|voters| voters.len() == 3);
        let (them, s) = (if both { "both other voters" } else { &names }, if peers.len() == 1 { "s" } else { "" });
        let clause = match failure {
            Failure::Closed if refused => format!("{them} refuse{s} its connections"),
            Failure::Closed => format!("{them} close{s} its connections"),
            Failure::TimedOut if peers[0].1.is_unroutable() => format!("it has no route to {them}"),
            Failure::TimedOut => format!("its connections to {them} time out"),
            Failure::Name => format!("it cannot resolve the name of {them}"),
            Failure::Certificate => format!("TLS with {them} fails with a certificate error"),
            Failure::ClusterId => format!("its cluster id differs from that of {them}"),
            Failure::Other => format!("it cannot reach {them}"),
        };
        let weight = match failure {
            Failure::Name | Failure::Certificate | Failure::ClusterId => Significance::Misconfigured,
            Failure::Closed | Failure::TimedOut => Significance::Unreachable,
            Failure::Other => Significance::Stalled,
        };
        let reason = Some((weight, clause, system.remedy(failure, refused, name, &names)));
        let lines = peers.into_iter().map(|(_, line)| line).collect();
        MemberFinding { member, text: format!("{name} cannot reach {names}: {error}."), lines, reason }
    };
    kinds.into_iter().map(found).collect()
}

/// Returns the first occurrence of each remaining kind of problem that prevents a member from winning.
fn problems<'a>(
    cluster: &'a Cluster,
    member: MemberIndex,
    since: Timestamp,
    system: &System,
) -> Vec<MemberFinding<'a>> {
    let (name, mut seen) = (cluster.name(member), BTreeSet::new());
    let found = |event: &'a Event| {
        let (weight, clause, next) = match (event.kind, event.failure) {
            (EventKind::Rejected, Failure::ClusterId) => (
                Significance::Misconfigured,
                "rejects requests with a different cluster id".to_owned(),
                system.remedy(Failure::ClusterId, false, name, "the others"),
            ),
            (EventKind::Rejected, Failure::Certificate) => (
                Significance::Rejected,
                "rejects peer or client connections because of TLS certificate errors".to_owned(),
                system.remedy(Failure::Certificate, false, name, "the others"),
            ),
            (EventKind::NoVoter, _) => (
                Significance::Misconfigured,
                format!("does not campaign because {}", event.abstention()),
                format!("Check that {name} has joined the others, and that the cluster was bootstrapped."),
            ),
            (EventKind::LowerTerm, _) if event.detail == Detail::FromLeader && event.at >= since => {
                let leader = cluster.name(event.peer?);
                let next = format!(
                    "Find out why messages from {leader} arrived late, or why messages from {name} do not reach it."
                );
                (
                    Significance::Rejected,
                    format!("ignores {leader}, which still acts as the leader of a lower term"),
                    next,
                )
            }
            (EventKind::SlowSync, _) => (
                Significance::Stalled,
                format!("waited {} for a disk sync", duration(event.duration)),
                format!("Look at {} on the host of {name}.", system.disk),
            ),
            _ => return None,
        };
        let (text, reason) = (format!("{name} {clause}."), Some((weight, format!("it {clause}"), next)));
        seen.insert((event.kind, event.failure)).then(|| MemberFinding { member, text, lines: vec![event], reason })
    };
    cluster.since(member, Timestamp::MIN).filter(|event| event.last >= since - BEFORE).filter_map(found).collect()
}

/// Reports how many votes were missing in the last complete election round.
fn votes<'a>(
    cluster: &Cluster,
    member: MemberIndex,
    own: &[&'a Event],
    voters: Option<&BTreeSet<MemberIndex>>,
    broken: &BTreeMap<MemberIndex, &Event>,
) -> Option<MemberFinding<'a>> {
    let name = cluster.name(member);
    let found = |got: usize, needed: usize, of: String, lines, reason| {
        let text = format!(
            "{name} needs {}{of} but has {got}, so it is {} short.",
            count(needed, "vote"),
            needed.checked_sub(got)?
        );
        (got < needed).then_some(MemberFinding { member, text, lines, reason })
    };
    if let Some(&tally) = own.iter().rfind(|event| event.kind == EventKind::Tally) {
        return found(tally.votes.0.into(), tally.votes.1.into(), String::new(), vec![tally], None);
    }
    let Some(voters) = voters.filter(|voters| voters.contains(&member)) else {
        let (all, stands) = (broken.len() + 1, own.iter().any(|event| event.kind.is_campaign()));
        let text = format!(
            "If there are no other voters, {name} needs {} votes of {all} and is {} short.",
            all / 2 + 1,
            all / 2
        );
        return (stands && all > 2).then_some(MemberFinding { member, text, lines: Vec::new(), reason: None });
    };
    let (needed, of) = (voters.len() / 2 + 1, format!(" of {}", voters.len()));
    let rounds: Vec<&[&Event]> = own.chunk_by(|_, next| !next.kind.is_campaign()).collect();
    let round =
        rounds.iter().rev().skip(1).find(|round| round.iter().any(|event| event.kind == EventKind::RequestedVote));
    let Some(round) = round else {
        let reachable = voters.iter().filter(|voter| !broken.contains_key(voter)).count();
        let text = format!(
            "{name} needs {}{of} but can get at most {reachable}, so it is at least {} short.",
            count(needed, "vote"),
            needed.checked_sub(reachable).filter(|&lacking| lacking > 0)?
        );
        return Some(MemberFinding { member, text, lines: Vec::new(), reason: None });
    };
    let peers = |test: fn(EventKind) -> bool, events: &[&Event]| {
        BTreeSet::from_iter(
            events.iter().filter(|event| test(event.kind)).filter_map(|event| event.peer).chain([member]),
        )
    };
    let granted = peers(|kind| matches!(kind, EventKind::GotVote | EventKind::GotPreVote), round);
    let answered =
        peers(|kind| matches!(kind, EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected), own);
    let silent = cluster.names(voters.difference(&answered).copied());
    let next = format!("Check that {silent} are up and that {name} can reach their peer port.");
    let next = if voters.difference(&answered).count() == 1 {
        next.replace(" are up", " is up").replace("their", "its")
    } else {
        next
    };
    let reason =
        (!silent.is_empty()).then(|| (Significance::NoResponse, format!("it logged no response from {silent}"), next));
    let lines = round.iter().copied().filter(|event| event.kind == EventKind::RequestedVote).collect();
    found(granted.len(), needed, of, lines, reason)
}

/// Reports rejected votes, grouped by voter, candidate and reason. Usually only the voter logs the reason.
fn rejections(cluster: &Cluster, since: Timestamp) -> Vec<MemberFinding<'_>> {
    let mut all = BTreeMap::<(MemberIndex, MemberIndex, Detail), Vec<&Event>>::new();
    for event in cluster.events.iter().filter(|event| event.at >= since && event.detail != Detail::Granted) {
        match (event.kind, event.peer) {
            (EventKind::GotVoteRequest, Some(candidate)) => {
                all.entry((event.me, candidate, event.detail)).or_default().push(event)
            }
            (EventKind::VoteRejected, Some(voter)) => {
                all.entry((voter, event.me, Detail::of_rejection(&event.text))).or_default().push(event)
            }
            _ => {}
        }
    }
    let reasoned: BTreeSet<_> = all.keys().filter(|key| key.2 != Detail::Plain).map(|key| (key.0, key.1)).collect();
    all.retain(|key, _| key.2 != Detail::Plain || !reasoned.contains(&(key.0, key.1)));
    let found = |((voter, member, detail), lines): ((MemberIndex, MemberIndex, Detail), Vec<_>)| {
        let (voter, name) = (cluster.name(voter), cluster.name(member));
        let (why, next) = match detail {
            Detail::HasLeader => (
                ", because it still had a leader".to_owned(),
                format!("Find out why {name} does not hear from the leader that {voter} follows."),
            ),
            Detail::LogBehind => (
                format!(", because the log of {name} is behind"),
                format!("{name} cannot get that vote. Find out why {voter}, which has the newer log, does not win."),
            ),
            Detail::VoteGiven => (
                ", because it had already voted".to_owned(),
                "The vote was split. Compare the election timeout with disk and network latency.".to_owned(),
            ),
            Detail::NonMember => (
                format!(", because {name} is not among its voters"),
                format!("Compare the member lists on {name} and {voter}."),
            ),
            Detail::Plain | Detail::AsLeader | Detail::FromLeader | Detail::Granted => {
                (String::new(), format!("Check the log of {voter} for the reason."))
            }
        };
        let clause = format!("{voter} rejected {name} {}{why}", times(lines.len()));
        let lines = lines.first().into_iter().chain(lines.last()).copied().collect();
        MemberFinding {
            member,
            text: format!("{clause}."),
            lines,
            reason: Some((Significance::Rejected, clause, next)),
        }
    };
    all.into_iter().take(MAX_READ).map(found).collect()
}
