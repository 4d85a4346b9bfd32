//! The facts about a member without a leader: its campaigns, its connections and its missing votes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{LeaderlessPeriod, MemberFinding, Significance};
use crate::Timestamp;
use crate::logs::cause::STOPPING;
use crate::logs::cluster::Cluster;
use crate::logs::detail::Detail;
use crate::logs::event::{Event, EventKind, Failure, MemberIndex};
use crate::logs::incident::{BEFORE, MAX_READ};
use crate::logs::stamp::SECOND;
use crate::logs::system::System;
use crate::time::{count, duration};

/// A few failed terms are normal after a split vote.
const MANY_TERMS: u64 = 10;

/// Returns the facts about one member, starting with its campaigns.
pub(super) fn member_facts<'a>(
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
    facts.extend(term_gap(cluster, &own));
    facts.extend(loopback_voter(cluster, &own));
    facts.extend(stopping(cluster, period));
    facts
}

pub(in crate::logs) fn times(n: usize) -> String {
    if n == 1 { "once".to_owned() } else { format!("{n} times") }
}

pub(super) fn campaigns<'a>(cluster: &Cluster, stretch: &LeaderlessPeriod<'a>, own: &[&'a Event]) -> MemberFinding<'a> {
    let of = |kind: EventKind| own.iter().copied().filter(move |event| event.kind == kind);
    let lost = own
        .iter()
        .copied()
        .find(|event| matches!(event.kind, EventKind::LostLeader | EventKind::TimedOut) && event.leader.is_some());
    let mut clauses = Vec::from_iter(lost.and_then(|event| match event.leader? {
        leader if leader == stretch.member => None,
        leader => Some(format!("lost its leader {} at {}", cluster.name(leader), cluster.time(event.at))),
    }));
    if is_takeover(cluster, stretch.member, stretch.first.at) {
        clauses.push("was asked to take over".to_owned());
    }
    if stretch.first.kind == EventKind::SteppedDown {
        // A NATS candidate logs the same line as a leader that steps down.
        let verb = if stretch.first.text.contains("NO quorum") { "was" } else { "stepped down" };
        clauses.push(format!("{verb} without a quorum at {}", cluster.time(stretch.first.at)));
    }
    let (asked, stood) = (of(EventKind::PreCandidate).count(), of(EventKind::Candidate).count());
    // An excerpt may have the timeout of a campaign but not its start.
    let bound = if of(EventKind::TimedOut).count() >= asked + stood { "at least " } else { "" };
    let is_clipped = stretch.first.kind == EventKind::RequestedVote || of(EventKind::TimedOut).count() > asked;
    let pre_vote_bound = if is_clipped { "at least " } else { "" };
    clauses.extend((asked > 0).then(|| format!("requested pre-votes {pre_vote_bound}{}", times(asked))));
    let terms = || of(EventKind::Candidate).chain(of(EventKind::RequestedVote)).filter_map(|event| event.term);
    clauses.extend(match (terms().min(), terms().max()) {
        (Some(low), Some(high)) if low < high => Some(format!("campaigned in terms {low} to {high}")),
        (Some(term), _) => Some(format!("campaigned in term {term}")),
        _ => (stood > 0).then(|| format!("campaigned {bound}{}", times(stood))),
    });
    if asked + stood == 0 && terms().next().is_none() {
        let complaints = of(EventKind::NoLeader).map(|event| event.count as usize).sum();
        clauses.push(match of(EventKind::TimedOut).count() {
            0 if complaints == 0 || !stretch.last.text.contains("leader") => "had no working leader".to_owned(),
            0 => format!("logged at least {} that it has no leader", times(complaints)),
            n => format!("started an election {}", times(n)),
        });
    }
    // Where the losers of an election log no result, a period covers only the campaigns that are close together.
    let earlier =
        cluster.before(stretch.member, stretch.first.at - 1).take(MAX_READ).filter(|event| event.kind.sets_role());
    let earlier: Vec<_> = earlier.take_while(|event| event.kind.is_campaign()).collect();
    let history = earlier
        .last()
        .map(|first| format!(", after {} since {}", count(earlier.len(), "earlier campaign"), cluster.time(first.at)));
    let text = format!("{} {}{}.", cluster.name(stretch.member), clauses.join(" and "), history.unwrap_or_default());
    MemberFinding {
        member: stretch.member,
        text,
        lines: [stretch.first, stretch.last].into_iter().chain(lost).collect(),
        reason: None,
    }
}

/// Whether the campaign of `member` at this time follows a leadership transfer rather than a timeout.
fn is_takeover(cluster: &Cluster, member: MemberIndex, at: Timestamp) -> bool {
    let mut recent = cluster.before(member, at).take_while(|event| event.at >= at - SECOND);
    let trigger = recent.find(|event| matches!(event.kind, EventKind::TakesOver | EventKind::TimedOut));
    trigger.is_some_and(|event| event.kind == EventKind::TakesOver)
}

/// Reports a member that campaigns during its own shutdown, which says nothing about the leader.
fn stopping<'a>(cluster: &'a Cluster, period: &LeaderlessPeriod) -> Option<MemberFinding<'a>> {
    let earlier = cluster.before(period.member, period.first.at - 1).take(MAX_READ);
    let line = earlier.take_while(|event| event.at > period.last.at - STOPPING).find(|event| event.kind.sets_role())?;
    let name = cluster.name(period.member);
    let clause = format!("{name} had begun shutting down at {}", cluster.time(line.at));
    let next = format!(
        "A member may time out while it leaves. Check whether the others kept their leader, and what stopped {name}."
    );
    (line.kind == EventKind::Stopping).then(|| MemberFinding {
        member: period.member,
        text: format!("{clause}."),
        lines: vec![line],
        reason: Some((Significance::Stopping, clause, next)),
    })
}

/// Reports a candidate whose term is far ahead of its last log entry. Every leader appends an entry in its term.
fn term_gap<'a>(cluster: &Cluster, own: &[&'a Event]) -> Option<MemberFinding<'a>> {
    let &line = own.iter().rfind(|event| event.kind == EventKind::RequestedVote)?;
    let log_term: u64 = line.text.split_once("[logterm: ")?.1.split(',').next()?.parse().ok()?;
    let gap = line.term.or(line.old_term)?.checked_sub(log_term).filter(|&gap| gap >= MANY_TERMS)?;
    let name = cluster.name(line.me);
    let clause = format!("{name} is {gap} terms past its last log entry, from term {log_term}");
    let next = format!("Check that the other voters are up and that {name} can reach them.");
    Some(MemberFinding {
        member: line.me,
        text: format!("{clause}."),
        lines: vec![line],
        reason: Some((Significance::NoResponse, clause, next)),
    })
}

/// Reports a candidate that asks one voter at a loopback address, although another voter is remote.
fn loopback_voter<'a>(cluster: &Cluster, own: &[&'a Event]) -> Option<MemberFinding<'a>> {
    let is_loopback = |line: &Event| Some(cluster.members[line.peer?].lane.address.as_ref()?.starts_with("127."));
    let mut requests = own.iter().copied().filter(|event| event.kind == EventKind::RequestedVote);
    let line = requests.clone().find(|line| is_loopback(line) == Some(true))?;
    requests.find(|line| is_loopback(line) == Some(false))?;
    let clause = format!("{} has a loopback address for one of the other voters", cluster.name(line.me));
    let next = "Unless that voter runs on the same host, correct the address that it advertises.".to_owned();
    Some(MemberFinding {
        member: line.me,
        text: format!("{clause}."),
        lines: vec![line],
        reason: Some((Significance::Misconfigured, clause, next)),
    })
}

/// Infers the voters from a candidate's vote requests, or else from its latest configuration.
pub(super) fn voters(cluster: &Cluster, stretch: &LeaderlessPeriod, own: &[&Event]) -> Option<BTreeSet<MemberIndex>> {
    let asked = |events: &[&Event]| {
        let peers = events.iter().filter(|event| event.kind == EventKind::RequestedVote).filter_map(|event| event.peer);
        BTreeSet::from_iter(peers.chain([stretch.member]))
    };
    // The log may begin within the first round, and end within the last.
    let own = &own[own.iter().take_while(|event| event.kind == EventKind::RequestedVote).count()..];
    let whole = own
        .iter()
        .rposition(|event| event.kind != EventKind::RequestedVote)
        .filter(|&end| asked(&own[..end]).len() > 1);
    let listed =
        || cluster.before(stretch.member, Timestamp::MAX).take(MAX_READ).find(|event| !event.voters.is_empty());
    whole.map(|_| asked(own)).or_else(|| Some(listed()?.voters.iter().copied().collect()))
}

/// Returns the most informative error for each peer to which `member` has not reconnected.
pub(in crate::logs) fn unreachable(
    cluster: &Cluster,
    member: MemberIndex,
    since: Timestamp,
) -> BTreeMap<MemberIndex, &Event> {
    let mut broken = BTreeMap::<MemberIndex, &Event>::new();
    for event in cluster.since(member, since - 2 * BEFORE).filter(|event| event.last >= since - BEFORE) {
        let Some(peer) = event.peer else { continue };
        let known = broken.get(&peer).copied();
        // Members of different clusters connect successfully but then drop every message.
        let lasting = known.is_some_and(|known| known.failure == Failure::ClusterId);
        let vague = event.failure == Failure::Other || (event.failure == Failure::Closed && !event.refused);
        match event.kind {
            _ if lasting => {}
            EventKind::Unreachable
                if !vague
                    || known
                        .is_none_or(|known| known.failure == Failure::Other && event.failure == Failure::Closed) =>
            {
                _ = broken.insert(peer, event)
            }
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
    let found = |((failure, refused, error), peers): ((_, bool, _), Vec<(_, &'a Event)>)| {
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
            Failure::Other => format!("its requests to {them} fail"),
        };
        let weight = match failure {
            Failure::Name | Failure::Certificate | Failure::ClusterId => Significance::Misconfigured,
            Failure::Closed if !refused => Significance::Stalled,
            Failure::Closed | Failure::TimedOut => Significance::Unreachable,
            Failure::Other => Significance::Stalled,
        };
        let reason = Some((weight, clause, system.remedy(failure, refused, name, &names)));
        let lines = peers.into_iter().map(|(_, line)| line).collect();
        MemberFinding {
            member,
            text: format!("{name} {} {names}: {error}.", failure.consequence(refused)),
            lines,
            reason,
        }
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
                system.remedy(Failure::ClusterId, false, name, "the sender"),
            ),
            (EventKind::Rejected, Failure::Certificate) => (
                Significance::Rejected,
                "has inbound connections of peers or clients that fail with TLS certificate errors".to_owned(),
                system.remedy(Failure::Certificate, false, name, "the sender"),
            ),
            (EventKind::NoVoter, _) => (
                Significance::Misconfigured,
                format!("does not campaign because {}", event.abstention()),
                format!("Check that the cluster was bootstrapped, and that {name} has joined it as a voter."),
            ),
            (EventKind::LowerTerm, _) if event.detail == Detail::FromLeader && event.at >= since - SECOND => {
                let leader = cluster.name(event.peer?);
                let next = format!(
                    "Find out why messages from {leader} arrived late. If it stays in its term, check that messages \
                     from {name} reach it."
                );
                (
                    Significance::Rejected,
                    format!("ignores {leader}, which still acts as the leader of a lower term"),
                    next,
                )
            }
            (EventKind::NoLeader, _) if event.text.contains("(probing)") && event.last >= since + SECOND => (
                Significance::NoResponse,
                "was probing for the other monitors".to_owned(),
                format!(
                    "A monitor probes until it reaches a majority. Check that the others are running at the addresses \
                     in its monmap, and that {name} can reach them on ports 3300 and 6789."
                ),
            ),
            (EventKind::TimedOut, _) if event.text.contains("lease_timeout") => (
                Significance::NoResponse,
                "had a lease from the leader that expired".to_owned(),
                format!("Check the leader for an outage or a slow disk, then the network and the load on {name}."),
            ),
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
    let round = rounds.iter().rev().skip(1).find(|round| {
        round[0].kind != EventKind::RequestedVote && round.iter().any(|event| event.kind == EventKind::RequestedVote)
    });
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
pub(super) fn rejections<'a>(cluster: &'a Cluster, since: Timestamp) -> Vec<MemberFinding<'a>> {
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
    let found = |((voter, member, detail), lines): ((MemberIndex, MemberIndex, Detail), Vec<&'a Event>)| {
        let (voter, name) = (cluster.name(voter), cluster.name(member));
        let (why, next) = match detail {
            _ if voter == name => (
                ", so its own vote request came back to it".to_owned(),
                format!("Check the member list for another voter with the address of {name}."),
            ),
            Detail::HasLeader if lines.iter().all(|line| is_takeover(cluster, member, line.at)) => (
                ", because it still had a leader".to_owned(),
                format!("{voter} may not have known of the transfer yet. Check whether a later election succeeded."),
            ),
            Detail::HasLeader => (
                if cluster.reader.logs_vote_requests {
                    ", because the lease of the last leader had not expired"
                } else {
                    ", because it still had a leader"
                }
                .to_owned(),
                format!(
                    "Check whether the cluster still has a working leader, and if so, why {name} does not hear from it."
                ),
            ),
            Detail::LogBehind => (
                format!(", because the log of {name} is behind"),
                format!(
                    "{name} needs a newer log to get that vote. Check that a member with a newer log can \
                     lead, and that {name} then catches up."
                ),
            ),
            Detail::VoteGiven => (
                ", because it had already voted".to_owned(),
                "Two candidates competed. If this repeats, compare the election timeout with disk and network \
                 latency."
                    .to_owned(),
            ),
            Detail::NonMember => (
                format!(", because {name} is not among its voters"),
                format!("Compare the member lists on {name} and {voter}."),
            ),
            Detail::Plain | Detail::AsLeader | Detail::FromLeader | Detail::Granted => (
                String::new(),
                format!("The log of {voter} has the reason. Find out also why {name} starts elections."),
            ),
        };
        let verb = if lines.iter().all(|line| line.text.contains(" ignored ")) { "ignored" } else { "rejected" };
        let clause = format!("{voter} {verb} {name} {}{why}", times(lines.len()));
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
