//! Rules that find the cause outside a running leader: failed followers, a partition or a disruptive member.

use super::{Finding, STOPPING, finding};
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
    let explanation =
        format!("{stepped}, while {} waited for slow disks.", cluster.names(slow.iter().map(|sync| sync.me)));
    (!slow.is_empty() && 2 * (gone.len() + slow.len()) >= voters.len())
        .then(|| finding(Cause::SlowDisk, false, explanation, lines))
}

/// Rule: one-way partition in which the leader receives messages but its own are lost.
pub(super) fn one_way_partition<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    incident.missed.and(incident.next.filter(|next| next.leader != incident.leader))?;
    let campaigns =
        incident.events().filter(|e| e.kind.is_campaign() && e.me != incident.leader && e.latest() >= incident.onset);
    let heard =
        campaigns.take(2).find_map(|campaign| incident.response(campaign, |member| member == incident.leader))?;
    let timeout = incident.failures_to(Failure::TimedOut).next()?;
    let name = incident.name;
    let explanation = format!(
        "{name} was running and saw the election immediately, but its heartbeats did not reach the others. The \
         connection from {} to {name} timed out at {}.",
        incident.cluster.name(timeout.me),
        of_day(timeout.at),
    );
    let sure = incident.failures_from(Failure::TimedOut).next().is_none();
    sure.then(|| finding(Cause::OneWayCut, true, explanation, [Some(heard), Some(timeout)]))
}

/// Rule: the leader was running but received no messages from its peers.
pub(super) fn partitioned<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (end, name) = (incident.stepped_down()?, incident.name);
    // hashicorp/raft followers do not log a new leader. They name it only when it times out or when rejecting a vote.
    let rejoins = |e: &Event| {
        let named = e.leader.is_some_and(|leader| leader != incident.leader) || e.kind == EventKind::Announced;
        named
            || (matches!(e.kind, EventKind::Follows | EventKind::Won | EventKind::Started | EventKind::GotVote)
                && e.peer != Some(e.me))
    };
    let later = incident.next.and_then(|next| next.until).unwrap_or(Timestamp::MAX);
    let since_end = || incident.own_after().skip_while(|event| !std::ptr::eq(*event, end));
    let alone = || since_end().take_while(|event| !rejoins(event));
    let campaigns: Vec<&Event> =
        alone().filter(|event| event.kind.is_campaign() && event.at < end.at + STOPPING).take(4).collect();
    let heard: Vec<&Event> = campaigns
        .iter()
        .map_while(|&campaign| incident.response(campaign, |member| member != incident.leader))
        .collect();
    let (own, theirs) =
        (incident.failures_from(Failure::TimedOut).next(), incident.failures_to(Failure::TimedOut).next());
    let stepped = format!("{name} was running, lost contact with a quorum, and stepped down at {}.", of_day(end.at));
    // After a short partition, the peers also receive one or two vote requests before the connections recover.
    if heard.len() >= 3
        || (!heard.is_empty() && own.is_some() && theirs.is_none() && incident.cluster.reader.followers_name_leaders)
    {
        let explanation = format!(
            "{stepped} The others then received its vote requests, but it received no responses and saw no new leader."
        );
        let sure = theirs.is_none() && heard.len() > if own.is_some() { 1 } else { 3 };
        return Some(finding(
            Cause::OneWayCut,
            sure,
            explanation,
            [Some(end), campaigns.first().copied(), heard.first().copied(), own],
        ));
    }
    // Followers that stall together also isolate the leader, but then no other leader is elected in the meantime.
    let rival = incident.next.filter(|next| next.leader != incident.leader && next.from - end.at < STOPPING);
    let apart = rival.and_then(|next| {
        // A silence that starts later, or a campaign after the next leadership has ended, belongs to the next fault.
        let unheard = |e: &&Event| {
            e.kind == EventKind::Silent
                && e.me == next.leader
                && e.peer == Some(incident.leader)
                && e.at - e.duration < next.from + SECOND
        };
        let campaign =
            alone().find(|event| event.kind.is_campaign() && event.at > next.from + SLACK && event.at < later);
        // A hashicorp/raft request times out after 10 s, by which time the partition may have healed.
        let back = since_end().find(|event| rejoins(event)).map_or(later, |event| event.at.min(later));
        let timeout =
            || incident.failures_to(Failure::TimedOut).find(|event| (next.from + SECOND..back).contains(&event.at));
        let timeout = || timeout().filter(|_| incident.cluster.reader.followers_name_leaders);
        campaign.or_else(|| incident.events().find(unheard)).or_else(timeout).filter(|_| next.won)
    });
    // Evidence of a one-way partition appears late, so a log that ends during the partition may lack it.
    let ends_early = incident.cluster.members[incident.leader].log.is_some_and(|(_, last)| last < end.at + BEFORE)
        && since_end().all(|event| !rejoins(event))
        && !heard.is_empty();
    let (cause, doubt) = match apart {
        Some(_) if ends_early => {
            (Cause::NetworkCut, " Its log ends during the partition, which may have been one-way.")
        }
        Some(_) => (Cause::NetworkCut, " It was still isolated after the others had elected a leader."),
        None if own.is_some() || campaigns.len() > 1 => {
            (Cause::NetworkCut, " The others may also have stalled or exited.")
        }
        None if rival.is_some() && incident.cluster.reader.logs_silence => (
            Cause::NetworkCut,
            " Nothing shows that it stayed isolated, so the partition was brief or one-way, or the others stalled.",
        ),
        None => (Cause::Unknown, " Possible causes are a brief partition or a brief stall of the followers."),
    };
    Some(finding(cause, apart.is_some() && !ends_early, stepped + doubt, [Some(end), apart, own, theirs]))
}

/// Rule: an isolated member increased its term, which forces the leader to step down when it sees that term.
pub(super) fn disrupted<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end = incident.led.own_end.filter(|end| end.kind == EventKind::HigherTerm)?;
    let other = end.peer?;
    let elected =
        |next: &&LeaderTerm| end.term.zip(next.term).map_or(next.from <= end.latest(), |(term, won)| won <= term);
    if incident.next.filter(elected).is_some() {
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
        "{} contacted {} with {term} at {}, which forced it to step down.",
        incident.cluster.name(other),
        incident.name,
        of_day(end.at)
    );
    if let Some(first) = campaigns.last() {
        explanation +=
            &format!(" It had started {} on its own since {}.", count(campaigns.len(), "election"), of_day(first.at));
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
