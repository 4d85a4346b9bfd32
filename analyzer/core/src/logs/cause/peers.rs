//! Rules that find the cause outside a running leader: failed followers or a disruptive member.

use std::collections::BTreeSet;

use super::{Finding, finding};
use crate::logs::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use crate::logs::hints;
use crate::logs::incident::{BEFORE, Incident, MAX_READ, SLACK};
use crate::logs::leaders::LeaderTerm;
use crate::logs::stamp::SECOND;
use crate::time::{count, of_day};
use crate::{Cause, Timestamp};

/// Rule: the leader stepped down because its followers had exited or their disks had stalled.
pub(super) fn quorum_lost<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (end, cluster) = (incident.stepped_down()?, incident.cluster);
    let listed = cluster.before(incident.leader, end.at).take(MAX_READ).find(|event| !event.voters.is_empty());
    let voters: Vec<MemberIndex> =
        listed.map_or_else(|| (0..cluster.members.len()).collect(), |event| event.voters.to_vec());
    let followers =
        || voters.iter().copied().filter(|&member| member != incident.leader && !cluster.members[member].anonymous);
    let ended = |member: MemberIndex| {
        let stop = cluster
            .before(member, end.at)
            .take(MAX_READ)
            .find(|e| e.kind.sets_role())
            .filter(|e| e.kind == EventKind::Stopping);
        let runs = cluster
            .since(member, end.at - SECOND)
            .next()
            .is_some_and(|e| e.kind != EventKind::Started && e.at < end.at + BEFORE);
        // A member that is joining or restarting briefly refuses connections.
        let reached = |since: Timestamp| {
            let mut later =
                cluster.before(incident.leader, end.at).take(MAX_READ).take_while(|e| e.at >= since - MAX_MERGE_WINDOW);
            later.any(|e| e.kind == EventKind::Reached && e.peer == Some(member) && e.last >= since)
        };
        let mut closed = incident
            .failures_from(Failure::Closed)
            .filter(|e| e.peer == Some(member) && e.at <= end.latest() + SECOND && !reached(e.last));
        stop.or_else(|| closed.next().filter(|_| !runs))
    };
    let stalled = |member: MemberIndex| {
        incident.events().find(|e| {
            e.me == member && e.kind == EventKind::SlowSync && e.at - e.duration < end.at && e.at > end.at - SECOND
        })
    };
    let gone: Vec<(MemberIndex, &Event)> = followers().filter_map(|member| Some((member, ended(member)?))).collect();
    let slow: Vec<&Event> = followers().filter_map(stalled).collect();
    let stepped = format!("{} stepped down at {} without a quorum", incident.name, of_day(end.at));
    let lines = gone.iter().map(|&(_, line)| line).chain(slow.iter().copied()).chain([end]).map(Some);
    if !gone.is_empty() && 2 * gone.len() >= voters.len() {
        let explanation = format!("{stepped}: {} had exited.", cluster.names(gone.iter().map(|&(member, _)| member)));
        let sure = gone.iter().all(|&(member, _)| cluster.members[member].log.is_some());
        return Some(finding(Cause::QuorumLost, sure, explanation, lines));
    }
    // An excerpt may not list the voters, but the leader names each follower that it misses.
    let silent = incident.own_before().filter(|e| e.kind == EventKind::Silent && e.last > end.at - SECOND);
    let missed = BTreeSet::from_iter(silent.filter_map(|event| event.peer)).len();
    let refusing: Vec<_> = gone.iter().filter(|(_, line)| line.refused).map(|&(member, _)| member).collect();
    if listed.is_none() && incident.next.is_none() && (1..=refusing.len()).contains(&missed) {
        let explanation = format!("{stepped}: {} refused its connections.", cluster.names(refusing));
        return Some(finding(Cause::QuorumLost, false, explanation, lines));
    }
    let explanation =
        format!("{stepped}, while {} waited for slow disks.", cluster.names(slow.iter().map(|sync| sync.me)));
    (!slow.is_empty() && 2 * (gone.len() + slow.len()) >= voters.len())
        .then(|| finding(Cause::SlowDisk, false, explanation, lines))
}

/// Rule: an isolated member increased its term, which forces the leader to step down when it sees that term.
pub(super) fn disrupted<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end = incident.led.own_end.filter(|end| end.kind == EventKind::HigherTerm)?;
    let other = end.peer?;
    let elected =
        |next: &&LeaderTerm| end.term.zip(next.term).map_or(next.from <= end.latest(), |(term, won)| won <= term);
    if incident.next.filter(elected).is_some() && !incident.precedes_election(end) {
        return None;
    }
    let earlier = incident.cluster.before(other, end.latest() + SLACK).take(MAX_READ);
    let alone = earlier.take_while(|event| !matches!(event.kind, EventKind::Follows | EventKind::Won));
    let campaigns: Vec<&Event> =
        alone.filter(|event| event.kind == EventKind::Candidate && event.term > incident.led.term).collect();
    // Without that member's log, this is indistinguishable from a regular election that it won.
    if campaigns.is_empty() && (end.term.is_none() || incident.next.is_none()) {
        return None;
    }
    let term = end.term.map_or("a higher term".to_owned(), |term| format!("term {term}"));
    let mut explanation = format!(
        "{} sent {} a message with {term} at {}, which ended its leadership.",
        incident.cluster.name(other),
        incident.name,
        of_day(end.at)
    );
    if let Some(first) = campaigns.last() {
        explanation += &format!(
            " {} had started {} on its own since {}.",
            incident.cluster.name(other),
            count(campaigns.len(), "election"),
            of_day(first.at)
        );
    }
    let sure = campaigns.last().is_some_and(|first| campaigns.len() > 1 || first.at < incident.led.from + 2 * SECOND);
    if campaigns.is_empty() {
        return hints::higher_term(incident);
    }
    Some(Finding {
        suspect: Some(other),
        ..finding(Cause::Disrupted, sure, explanation, [campaigns.last().copied(), Some(end)])
    })
}
