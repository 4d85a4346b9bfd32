//! The facts about a member without a leader: its campaigns, its connections and its missing votes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorumscope_lab::text::pluralize;

use super::{LeaderlessPeriod, MemberFinding, Reason, Significance};
use crate::Timestamp;
use crate::logs::cause::MAX_SHUTDOWN_TIME;
use crate::logs::cluster::Cluster;
use crate::logs::detail::Detail;
use crate::logs::event::{Event, EventKind, Failure, MemberIndex};
use crate::logs::incident::{MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use crate::logs::stamp::SECOND;
use crate::logs::system::System;
use crate::time::format_duration;

/// A few failed terms are normal after a split vote.
const MANY_TERMS: u64 = 10;

/// Returns the facts about one member, starting with its campaigns.
pub(super) fn member_facts<'a>(
    cluster: &'a Cluster,
    period: &LeaderlessPeriod<'a>,
    start: Timestamp,
    system: &System,
) -> Vec<MemberFinding<'a>> {
    let events: Vec<&Event> = cluster.events_since(period.member, period.first_line.at).collect();
    let voters = infer_voters(cluster, period, &events);
    let failures = unreachable_peers(cluster, period.member, start);
    let mut facts = vec![describe_campaigns(cluster, period, &events)];
    facts.extend(describe_connection_failures(cluster, period.member, &failures, voters.as_ref(), system));
    facts.extend(describe_problems(cluster, period.member, start, system));
    let other_facts = [
        describe_missing_votes(cluster, period.member, &events, voters.as_ref(), &failures),
        describe_term_gap(cluster, &events),
        describe_loopback_voter(cluster, &events),
        describe_campaign_during_shutdown(cluster, period),
    ];
    facts.extend(other_facts.into_iter().flatten());
    facts
}

/// Formats a number of occurrences: `once`, `3 times`.
pub(in crate::logs) fn format_occurrences(count: usize) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}

/// Describes how the member lost its leader and campaigned. `events` are its own, from the start of `period` on.
pub(super) fn describe_campaigns<'a>(
    cluster: &Cluster,
    period: &LeaderlessPeriod<'a>,
    events: &[&'a Event],
) -> MemberFinding<'a> {
    let member = period.member;
    let mut clauses = Vec::new();
    let mut lines = vec![period.first_line, period.last_line];

    let is_loss = |event: &&Event| {
        matches!(event.kind, EventKind::LostLeader | EventKind::ElectionTimeout) && event.leader.is_some()
    };
    if let Some(loss) = events.iter().copied().find(is_loss) {
        lines.push(loss);
        if let Some(leader) = loss.leader
            && leader != member
        {
            clauses.push(format!("lost its leader {} at {}", cluster.name(leader), cluster.format_time(loss.at)));
        }
    }

    if is_takeover(cluster, member, period.first_line.at) {
        clauses.push("was asked to take over".to_owned());
    }
    if period.first_line.kind == EventKind::SteppedDown {
        // A NATS candidate logs the same line as a leader that steps down.
        let verb = if period.first_line.text.contains("NO quorum") { "was" } else { "stepped down" };
        clauses.push(format!("{verb} without a quorum at {}", cluster.format_time(period.first_line.at)));
    }

    clauses.extend(campaign_clauses(period, events));
    let mut text = format!("{} {}", cluster.name(member), clauses.join(" and "));

    // If the losers of an election log no result, a period covers only the campaigns that are close together.
    let earlier_roles = cluster
        .events_before(member, period.first_line.at - 1)
        .take(MAX_SCANNED_EVENTS)
        .filter(|event| event.kind.sets_role());
    let earlier_campaigns: Vec<_> = earlier_roles.take_while(|event| event.kind.is_campaign()).collect();
    if let Some(earliest) = earlier_campaigns.last() {
        text += &format!(
            ", after {} since {}",
            pluralize(earlier_campaigns.len(), "earlier campaign"),
            cluster.format_time(earliest.at)
        );
    }
    text.push('.');
    MemberFinding { member, text, lines, reason: None }
}

/// Returns one clause for the member's pre-votes and one for its elections, or else one for its lack of a leader.
fn campaign_clauses(period: &LeaderlessPeriod, events: &[&Event]) -> Vec<String> {
    let events_of = |kind: EventKind| events.iter().filter(move |event| event.kind == kind);
    let pre_votes = events_of(EventKind::PreCandidate).count();
    let elections = events_of(EventKind::Candidate).count();
    // An excerpt may have the timeout of a campaign but not its start.
    let timeouts = events_of(EventKind::ElectionTimeout).count();
    let terms =
        || events_of(EventKind::Candidate).chain(events_of(EventKind::RequestedVote)).filter_map(|event| event.term);

    let mut clauses = Vec::new();
    if pre_votes > 0 {
        let is_clipped = period.first_line.kind == EventKind::RequestedVote || timeouts > pre_votes;
        let bound = if is_clipped { "at least " } else { "" };
        clauses.push(format!("requested pre-votes {bound}{}", format_occurrences(pre_votes)));
    }

    match terms().min().zip(terms().max()) {
        Some((low, high)) if low < high => clauses.push(format!("campaigned in terms {low} to {high}")),
        Some((term, _)) => clauses.push(format!("campaigned in term {term}")),
        None if elections > 0 => {
            let bound = if timeouts >= pre_votes + elections { "at least " } else { "" };
            clauses.push(format!("campaigned {bound}{}", format_occurrences(elections)));
        }
        None => {}
    }

    if !clauses.is_empty() {
        return clauses;
    }

    let complaints: usize = events_of(EventKind::NoLeader).map(|event| event.count as usize).sum();
    let clause = if timeouts > 0 {
        format!("started an election {}", format_occurrences(timeouts))
    } else if complaints > 0 && period.last_line.text.contains("leader") {
        format!("logged at least {} that it has no leader", format_occurrences(complaints))
    } else {
        "had no working leader".to_owned()
    };
    vec![clause]
}

/// Whether the campaign of `member` at this time follows a leadership transfer rather than a timeout.
fn is_takeover(cluster: &Cluster, member: MemberIndex, at: Timestamp) -> bool {
    let mut recent_events = cluster.events_before(member, at).take_while(|event| event.at >= at - SECOND);
    let trigger =
        recent_events.find(|event| matches!(event.kind, EventKind::AskedToTakeOver | EventKind::ElectionTimeout));
    trigger.is_some_and(|event| event.kind == EventKind::AskedToTakeOver)
}

/// Reports a member that campaigns during its own shutdown, which says nothing about the leader.
fn describe_campaign_during_shutdown<'a>(cluster: &'a Cluster, period: &LeaderlessPeriod) -> Option<MemberFinding<'a>> {
    let earlier_events = cluster.events_before(period.member, period.first_line.at - 1).take(MAX_SCANNED_EVENTS);
    let line = earlier_events
        .take_while(|event| event.at > period.last_line.at - MAX_SHUTDOWN_TIME)
        .find(|event| event.kind.sets_role())?;
    if line.kind != EventKind::Stopping {
        return None;
    }

    let name = cluster.name(period.member);
    let clause = format!("{name} had begun shutting down at {}", cluster.format_time(line.at));
    let advice = format!(
        "A member may time out while it leaves. Check whether the others kept their leader, and what stopped {name}."
    );
    let reason = Reason { significance: Significance::Stopping, clause, advice };
    Some(MemberFinding::from_reason(period.member, vec![line], reason))
}

/// Reports a candidate whose term is far ahead of its last log entry. Every leader appends an entry in its term.
fn describe_term_gap<'a>(cluster: &Cluster, events: &[&'a Event]) -> Option<MemberFinding<'a>> {
    let &line = events.iter().rfind(|event| event.kind == EventKind::RequestedVote)?;
    let (_, log_end) = line.text.split_once("[logterm: ")?;
    let log_term: u64 = log_end.split(',').next()?.parse().ok()?;
    let gap = line.term.or(line.old_term)?.checked_sub(log_term)?;
    if gap < MANY_TERMS {
        return None;
    }
    let name = cluster.name(line.writer);
    let clause = format!("{name} is {gap} terms past its last log entry, from term {log_term}");
    let advice = format!("Check that the other voters are up and that {name} can reach them.");
    let reason = Reason { significance: Significance::NoResponse, clause, advice };
    Some(MemberFinding::from_reason(line.writer, vec![line], reason))
}

/// Reports a candidate that asks one voter at a loopback address, although another voter is remote.
fn describe_loopback_voter<'a>(cluster: &Cluster, events: &[&'a Event]) -> Option<MemberFinding<'a>> {
    let is_loopback = |line: &Event| Some(cluster.members[line.peer?].lane.address.as_ref()?.starts_with("127."));
    let mut requests = events.iter().copied().filter(|event| event.kind == EventKind::RequestedVote);
    let line = requests.clone().find(|line| is_loopback(line) == Some(true))?;
    let has_remote_voter = requests.any(|line| is_loopback(line) == Some(false));
    if !has_remote_voter {
        return None;
    }
    let clause = format!("{} has a loopback address for one of the other voters", cluster.name(line.writer));
    let advice = "Unless that voter runs on the same host, correct the address that it advertises.".to_owned();
    let reason = Reason { significance: Significance::Misconfigured, clause, advice };
    Some(MemberFinding::from_reason(line.writer, vec![line], reason))
}

/// Infers the voters from a candidate's vote requests, or else from its latest configuration.
pub(super) fn infer_voters(
    cluster: &Cluster,
    period: &LeaderlessPeriod,
    events: &[&Event],
) -> Option<BTreeSet<MemberIndex>> {
    let is_request = |kind: EventKind| kind == EventKind::RequestedVote;

    // The log may begin within the first round, and end within the last.
    let first_round_length = events.iter().take_while(|event| is_request(event.kind)).count();
    let events = &events[first_round_length..];
    if let Some(end) = events.iter().rposition(|event| !is_request(event.kind))
        && member_and_peers(period.member, &events[..end], is_request).len() > 1
    {
        return Some(member_and_peers(period.member, events, is_request));
    }

    let voter_list = cluster
        .events_before(period.member, Timestamp::MAX)
        .take(MAX_SCANNED_EVENTS)
        .find(|event| !event.voters.is_empty())?;
    Some(voter_list.voters.iter().copied().collect())
}

/// Returns `member` and the peers in those of its `events` whose kind `is_selected` accepts.
fn member_and_peers(
    member: MemberIndex,
    events: &[&Event],
    is_selected: fn(EventKind) -> bool,
) -> BTreeSet<MemberIndex> {
    let peers = events.iter().filter(|event| is_selected(event.kind)).filter_map(|event| event.peer);
    peers.chain([member]).collect()
}

/// Returns the most informative error for each peer to which `member` has not reconnected.
pub(in crate::logs) fn unreachable_peers(
    cluster: &Cluster,
    member: MemberIndex,
    start: Timestamp,
) -> BTreeMap<MemberIndex, &Event> {
    let mut failures = BTreeMap::<MemberIndex, &Event>::new();
    for event in cluster
        .events_since(member, start - 2 * MAX_DETECTION_TIME)
        .filter(|event| event.last_at >= start - MAX_DETECTION_TIME)
    {
        let Some(peer) = event.peer else { continue };
        let known_failure = failures.get(&peer).copied();
        // Members of different clusters connect successfully but then drop every message.
        if known_failure.is_some_and(|known_failure| known_failure.failure == Failure::ClusterIdMismatch) {
            continue;
        }
        match event.kind {
            EventKind::PeerUnreachable
                if known_failure.is_none_or(|known_failure| supersedes(event, known_failure)) =>
            {
                failures.insert(peer, event);
            }
            EventKind::PeerConnected | EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected => {
                failures.remove(&peer);
            }
            _ => {}
        }
    }
    failures
}

/// Whether the `later` connection failure is specific, or at least more so than the `earlier` one.
fn supersedes(later: &Event, earlier: &Event) -> bool {
    match later.failure {
        Failure::Other => false,
        Failure::Closed if !later.is_refused => earlier.failure == Failure::Other,
        _ => true,
    }
}

/// Reports the `failures` of the member's connections, grouped by error, with the most frequent error first.
fn describe_connection_failures<'a>(
    cluster: &Cluster,
    member: MemberIndex,
    failures: &BTreeMap<MemberIndex, &'a Event>,
    voters: Option<&BTreeSet<MemberIndex>>,
    system: &System,
) -> Vec<MemberFinding<'a>> {
    let mut failures_by_error = BTreeMap::<_, BTreeMap<MemberIndex, &Event>>::new();
    for (&peer, &line) in failures {
        failures_by_error
            .entry((line.failure, line.is_refused, line.describe_failure()))
            .or_default()
            .insert(peer, line);
    }
    let mut groups: Vec<_> = failures_by_error.into_iter().collect();
    groups.sort_by_key(|(_, line_by_peer)| Reverse(line_by_peer.len()));

    let name = cluster.name(member);
    let mut findings = Vec::new();
    for ((failure, is_refused, error), line_by_peer) in groups {
        let peer_names = cluster.join_names(line_by_peer.keys().copied());
        let are_both_other_voters = line_by_peer.len() == 2
            && voters.is_some_and(|voters| {
                voters.len() == 3 && voters.iter().all(|voter| *voter == member || line_by_peer.contains_key(voter))
            });
        let peers = if are_both_other_voters { "both other voters" } else { &peer_names };
        let verb_ending = if line_by_peer.len() == 1 { "s" } else { "" };
        let lines: Vec<&Event> = line_by_peer.into_values().collect();

        let clause = match failure {
            Failure::Closed if is_refused => format!("{peers} refuse{verb_ending} its connections"),
            Failure::Closed => format!("{peers} close{verb_ending} its connections"),
            Failure::TimedOut if lines[0].is_unroutable() => format!("it has no route to {peers}"),
            Failure::TimedOut => format!("its connections to {peers} time out"),
            Failure::NameResolution => format!("it cannot resolve the name of {peers}"),
            Failure::Certificate => format!("TLS with {peers} fails with a certificate error"),
            Failure::ClusterIdMismatch => format!("its cluster id differs from that of {peers}"),
            Failure::Other => format!("its requests to {peers} fail"),
        };

        let significance = match failure {
            Failure::NameResolution | Failure::Certificate | Failure::ClusterIdMismatch => Significance::Misconfigured,
            Failure::Closed if !is_refused => Significance::Stalled,
            Failure::Closed | Failure::TimedOut => Significance::Unreachable,
            Failure::Other => Significance::Stalled,
        };
        let advice = system.connection_advice(failure, is_refused, name, &peer_names);
        let text = format!("{name} {} {peer_names}: {error}.", failure.verb_phrase(is_refused));
        findings.push(MemberFinding { member, text, lines, reason: Some(Reason { significance, clause, advice }) });
    }
    findings
}

/// Returns the first occurrence of each remaining kind of problem that prevents a member from winning.
fn describe_problems<'a>(
    cluster: &'a Cluster,
    member: MemberIndex,
    start: Timestamp,
    system: &System,
) -> Vec<MemberFinding<'a>> {
    let mut reported_kinds = BTreeSet::new();
    let mut findings = Vec::new();
    for event in
        cluster.events_since(member, Timestamp::MIN).filter(|event| event.last_at >= start - MAX_DETECTION_TIME)
    {
        if let Some(finding) = describe_problem(cluster, event, start, system)
            && reported_kinds.insert((event.kind, event.failure))
        {
            findings.push(finding);
        }
    }
    findings
}

/// Describes the problem that `event` shows its writer to have, if any.
fn describe_problem<'a>(
    cluster: &Cluster,
    event: &'a Event,
    start: Timestamp,
    system: &System,
) -> Option<MemberFinding<'a>> {
    let name = cluster.name(event.writer);
    let (significance, clause, advice) = match (event.kind, event.failure) {
        (EventKind::RejectedInbound, Failure::ClusterIdMismatch) => (
            Significance::Misconfigured,
            "rejects requests with a different cluster id".to_owned(),
            system.connection_advice(Failure::ClusterIdMismatch, false, name, "the sender"),
        ),
        (EventKind::RejectedInbound, Failure::Certificate) => (
            Significance::Rejected,
            "has inbound connections of peers or clients that fail with TLS certificate errors".to_owned(),
            system.connection_advice(Failure::Certificate, false, name, "the sender"),
        ),
        (EventKind::NotAVoter, _) => (
            Significance::Misconfigured,
            format!("does not campaign because {}", event.abstention_reason()),
            format!("Check that the cluster was bootstrapped, and that {name} has joined it as a voter."),
        ),
        (EventKind::LowerTerm, _) if event.detail == Detail::FromLeader && event.at >= start - SECOND => {
            let leader = cluster.name(event.peer?);
            let advice = format!(
                "Find out why messages from {leader} arrived late. If it stays in its term, check that messages \
                     from {name} reach it."
            );
            (
                Significance::Rejected,
                format!("ignores {leader}, which still acts as the leader of a lower term"),
                advice,
            )
        }
        (EventKind::NoLeader, _) if event.text.contains("(probing)") && event.last_at >= start + SECOND => (
            Significance::NoResponse,
            "was probing for the other monitors".to_owned(),
            format!(
                "A monitor probes until it reaches a majority. Check that the others are running at the addresses \
                     in its monmap, and that {name} can reach them on ports 3300 and 6789."
            ),
        ),
        (EventKind::ElectionTimeout, _) if event.text.contains("lease_timeout") => (
            Significance::NoResponse,
            "had a lease from the leader that expired".to_owned(),
            format!("Check the leader for an outage or a slow disk, then the network and the load on {name}."),
        ),
        (EventKind::SlowSync, _) => (
            Significance::Stalled,
            format!("waited {} for a disk sync", format_duration(event.duration)),
            format!("Look at {} on the host of {name}.", system.disk_tools),
        ),
        _ => return None,
    };

    let reason = Reason { significance, clause: format!("it {clause}"), advice };
    Some(MemberFinding {
        member: event.writer,
        text: format!("{name} {clause}."),
        lines: vec![event],
        reason: Some(reason),
    })
}

/// Reports how many votes were missing in the last complete election round.
fn describe_missing_votes<'a>(
    cluster: &Cluster,
    member: MemberIndex,
    events: &[&'a Event],
    voters: Option<&BTreeSet<MemberIndex>>,
    failures: &BTreeMap<MemberIndex, &Event>,
) -> Option<MemberFinding<'a>> {
    let name = cluster.name(member);
    if let Some(&tally) = events.iter().rfind(|event| event.kind == EventKind::VoteTally) {
        let text = describe_shortfall(name, tally.votes_received.into(), tally.votes_needed.into(), "")?;
        return Some(MemberFinding { member, text, lines: vec![tally], reason: None });
    }

    // Without a voter list, assume that the unreachable peers are all the other voters.
    let Some(voters) = voters.filter(|voters| voters.contains(&member)) else {
        let voter_count = failures.len() + 1;
        if voter_count <= 2 || !events.iter().any(|event| event.kind.is_campaign()) {
            return None;
        }
        let quorum = voter_count / 2 + 1;
        let text = format!(
            "If there are no other voters, {name} needs {quorum} votes of {voter_count} and is {} short.",
            quorum - 1
        );
        return Some(MemberFinding { member, text, lines: Vec::new(), reason: None });
    };

    let quorum = voters.len() / 2 + 1;
    let total_suffix = format!(" of {}", voters.len());

    // The log may end within the last round.
    let rounds: Vec<&[&Event]> = events.chunk_by(|_, next_event| !next_event.kind.is_campaign()).collect();
    let complete_round = rounds.iter().rev().skip(1).find(|round| {
        round[0].kind != EventKind::RequestedVote && round.iter().any(|event| event.kind == EventKind::RequestedVote)
    });
    let Some(round) = complete_round else {
        let reachable_count = voters.iter().filter(|voter| !failures.contains_key(voter)).count();
        if reachable_count >= quorum {
            return None;
        }
        let text = format!(
            "{name} needs {}{total_suffix} but can get at most {reachable_count}, so it is at least {} short.",
            pluralize(quorum, "vote"),
            quorum - reachable_count
        );
        return Some(MemberFinding { member, text, lines: Vec::new(), reason: None });
    };

    let supporters = member_and_peers(member, round, |kind| matches!(kind, EventKind::GotVote | EventKind::GotPreVote));
    let text = describe_shortfall(name, supporters.len(), quorum, &total_suffix)?;
    let lines = round.iter().copied().filter(|event| event.kind == EventKind::RequestedVote).collect();
    Some(MemberFinding { member, text, lines, reason: describe_silent_voters(cluster, member, events, voters) })
}

/// States how many votes `name` lacks, or returns `None` if it has enough.
fn describe_shortfall(name: &str, received: usize, needed: usize, total_suffix: &str) -> Option<String> {
    if received >= needed {
        return None;
    }
    Some(format!(
        "{name} needs {}{total_suffix} but has {received}, so it is {} short.",
        pluralize(needed, "vote"),
        needed - received
    ))
}

/// Reports the voters that never respond in the `events` of `member`.
fn describe_silent_voters(
    cluster: &Cluster,
    member: MemberIndex,
    events: &[&Event],
    voters: &BTreeSet<MemberIndex>,
) -> Option<Reason> {
    let responders = member_and_peers(member, events, |kind| {
        matches!(kind, EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected)
    });
    let silent_names = cluster.join_names(voters.difference(&responders).copied());
    if silent_names.is_empty() {
        return None;
    }

    let mut advice =
        format!("Check that {silent_names} are up and that {} can reach their peer port.", cluster.name(member));
    if voters.difference(&responders).count() == 1 {
        advice = advice.replace(" are up", " is up").replace("their", "its");
    }
    Some(Reason {
        significance: Significance::NoResponse,
        clause: format!("it logged no response from {silent_names}"),
        advice,
    })
}

/// Reports rejected votes, grouped by voter, candidate and reason. Usually only the voter logs the reason.
pub(super) fn describe_vote_rejections<'a>(cluster: &'a Cluster, start: Timestamp) -> Vec<MemberFinding<'a>> {
    let mut groups = BTreeMap::<(MemberIndex, MemberIndex, Detail), Vec<&Event>>::new();
    let mut pairs_with_reason = BTreeSet::new();
    for event in cluster.events.iter().filter(|event| event.at >= start && event.detail != Detail::PreVoteGranted) {
        let (voter, candidate, detail) = match (event.kind, event.peer) {
            (EventKind::GotVoteRequest, Some(candidate)) => (event.writer, candidate, event.detail),
            (EventKind::VoteRejected, Some(voter)) => (voter, event.writer, Detail::from_vote_rejection(&event.text)),
            _ => continue,
        };
        groups.entry((voter, candidate, detail)).or_default().push(event);
        if detail != Detail::Unspecified {
            pairs_with_reason.insert((voter, candidate));
        }
    }

    groups.retain(|&(voter, candidate, detail), _| {
        detail != Detail::Unspecified || !pairs_with_reason.contains(&(voter, candidate))
    });

    let mut findings = Vec::new();
    for ((voter, candidate, detail), lines) in groups.into_iter().take(MAX_SCANNED_EVENTS) {
        let reason = rejection_reason(cluster, voter, candidate, detail, &lines);
        let first_and_last = vec![lines[0], lines[lines.len() - 1]];
        findings.push(MemberFinding::from_reason(candidate, first_and_last, reason));
    }
    findings
}

/// Explains the `lines` in which `voter` rejects `candidate` for the reason `detail`.
fn rejection_reason(
    cluster: &Cluster,
    voter: MemberIndex,
    candidate: MemberIndex,
    detail: Detail,
    lines: &[&Event],
) -> Reason {
    let voter = cluster.name(voter);
    let name = cluster.name(candidate);
    let (reason_clause, advice) = match detail {
        _ if voter == name => (
            ", so its own vote request came back to it".to_owned(),
            format!("Check the member list for another voter with the address of {name}."),
        ),
        Detail::HasLeader if lines.iter().all(|line| is_takeover(cluster, candidate, line.at)) => (
            ", because it still had a leader".to_owned(),
            format!("{voter} may not have known of the transfer yet. Check whether a later election succeeded."),
        ),
        Detail::HasLeader => (
            if cluster.format.logs_vote_requests {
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
        Detail::AlreadyVoted => (
            ", because it had already voted".to_owned(),
            "Two candidates competed. If this repeats, compare the election timeout with disk and network \
                 latency."
                .to_owned(),
        ),
        Detail::NonMember => (
            format!(", because {name} is not among its voters"),
            format!("Compare the member lists on {name} and {voter}."),
        ),
        Detail::Unspecified | Detail::SentAsLeader | Detail::FromLeader | Detail::PreVoteGranted => {
            (String::new(), format!("The log of {voter} has the reason. Find out also why {name} starts elections."))
        }
    };

    let verb = if lines.iter().all(|line| line.text.contains(" ignored ")) { "ignored" } else { "rejected" };
    let clause = format!("{voter} {verb} {name} {}{reason_clause}", format_occurrences(lines.len()));
    Reason { significance: Significance::Rejected, clause, advice }
}
