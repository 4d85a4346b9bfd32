//! Rules that find a partition, for any cluster size. They read the graph of who hears whom.

use super::{Finding, STOPPING, finding};
use crate::logs::detail::Detail;
use crate::logs::event::{Event, EventKind, Failure, MemberIndex};
use crate::logs::graph::{Graph, Sides, extent};
use crate::logs::incident::{BEFORE, Incident, SLACK};
use crate::logs::stamp::SECOND;
use crate::time::of_day;
use crate::{Cause, Timestamp};

/// Rule: both sides were running, and the messages of at least one did not reach the other.
pub(super) fn split<'a>(incident: &Incident<'a>, graph: &Graph<'a>, sides: Option<&Sides>) -> Option<Finding<'a>> {
    let Sides { near, far, .. } =
        sides.filter(|sides| [incident.leader, sides.far[0]].iter().all(|&member| graph.is_observed(member)))?;
    let end = incident.led.own_end.filter(|end| matches!(end.kind, EventKind::SteppedDown | EventKind::HigherTerm))?;
    // A higher term counts only if the other side had elected a leader, and a member in between passed its term on.
    let is_replaced = incident.next.is_some_and(|next| far.contains(&next.leader) && next.from <= end.latest() + SLACK);
    (end.kind == EventKind::SteppedDown || is_replaced).then_some(())?;
    let is_campaign = |line: &&Event| line.kind.is_campaign() && line.at >= end.at;
    let campaign = graph.events.iter().filter(is_campaign).find(|line| near.contains(&line.me))?;
    let unheard = *graph.lost(far, near).first()?;
    graph.delivered(far, near).is_empty().then_some(())?;
    let heard = graph.delivered(near, far);
    let lost: Vec<&Event> = graph.lost(near, far).into_iter().filter(is_campaign).collect();
    let (cause, sure, direction) = match (&heard[..], &lost[..]) {
        ([], [_, ..]) => {
            (Cause::NetworkCut, true, "Both sides kept running, and neither logged a message from the other.")
        }
        ([_, ..], []) => (
            Cause::OneWayCut,
            extent(&heard) > 2 * SECOND,
            "The other side then received vote requests from its side, but no message came back.",
        ),
        _ => return None,
    };
    let how =
        if end.kind == EventKind::SteppedDown { "lost contact with a quorum" } else { "learned of a higher term" };
    let explanation =
        format!("{} was running, {how}, and stepped down at {}. {direction}", incident.name, of_day(end.at));
    Some(finding(cause, sure, explanation, [Some(end), Some(unheard), Some(campaign), heard.first().copied()]))
}

/// Rule: one-way partition in which the leader receives messages but its own are lost.
pub(super) fn one_way_partition<'a>(incident: &Incident<'a>, sides: Option<&Sides>) -> Option<Finding<'a>> {
    incident.missed.and(incident.next.filter(|next| next.leader != incident.leader))?;
    let campaigns = incident
        .events()
        .filter(|e| e.kind.is_campaign() && is_across(incident, sides, e.me) && e.latest() >= incident.onset);
    let heard = campaigns.take(2).find_map(|campaign| incident.response(campaign, |member| member == incident.leader));
    let is_prompt = |end: &&Event| {
        end.detail == Detail::FromLeader
            && incident
                .next
                .is_some_and(|next| next.won && (end.at - next.from).abs() < SLACK && next.line.me != end.me)
    };
    let heard = heard.or(incident.led.own_end.filter(is_prompt))?;
    let timeout = incident.failures_to(Failure::TimedOut).next()?;
    let name = incident.name;
    let explanation = format!(
        "{name} was running and saw the election immediately, but its heartbeats did not reach the others. The \
         connection from {} to {name} timed out at {}.",
        incident.cluster.name(timeout.me),
        of_day(timeout.at),
    );
    let sure = incident.failures_from(Failure::TimedOut).next().is_none();
    (sure || incident.cluster.reader.logs_vote_requests)
        .then(|| finding(Cause::OneWayCut, sure, explanation, [Some(heard), Some(timeout)]))
}

/// Rule: the leader was running but received no messages from its peers.
pub(super) fn partitioned<'a>(incident: &Incident<'a>, sides: Option<&Sides>) -> Option<Finding<'a>> {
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
        .map_while(|&campaign| incident.response(campaign, |member| is_across(incident, sides, member)))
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
        // Whole logs would show refused connections if the others had exited. An excerpt may omit those.
        None if own.is_some() || (campaigns.len() > 1 && !incident.cluster.is_excerpt()) => {
            (Cause::NetworkCut, " The others may also have stalled or exited.")
        }
        None if rival.is_some() && incident.cluster.reader.logs_silence => (
            Cause::NetworkCut,
            " Nothing shows that it stayed isolated, so the partition was brief or one-way, or the others stalled.",
        ),
        None => {
            (Cause::Unknown, " The cause may be a partition, its own overload, or followers that stalled or exited.")
        }
    };
    let silent = incident.own_before().filter(|event| event.kind == EventKind::Silent && event.last > end.at - SECOND);
    let silent = incident.cluster.names(silent.filter_map(|event| event.peer));
    let silent = if silent.is_empty() { silent } else { format!(" It had not heard from {silent}.") };
    Some(finding(cause, apart.is_some() && !ends_early, stepped + &silent + doubt, [Some(end), apart, own, theirs]))
}

/// Whether `member` is on the far side. With three members, a leader without a quorum has no companion.
fn is_across(incident: &Incident, sides: Option<&Sides>, member: MemberIndex) -> bool {
    let mut own = incident
        .own_after()
        .take_while(|event| event.at < incident.lost + BEFORE / 2 && event.kind != EventKind::Follows);
    if own.any(|event| matches!(event.kind, EventKind::GotPreVote | EventKind::GotVote) && event.peer == Some(member)) {
        return false;
    }
    let is_winner =
        || incident.next.is_some_and(|next| next.leader == member && next.from < incident.lost + BEFORE / 2);
    member != incident.leader
        && (incident.cluster.members.len() <= 3 || sides.map_or_else(is_winner, |sides| sides.far.contains(&member)))
}
