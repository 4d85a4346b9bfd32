//! Rules that find a partition, for any cluster size. They read the connectivity graph.

use super::{Finding, MAX_SHUTDOWN_TIME};
use crate::logs::detail::Detail;
use crate::logs::event::{Event, EventKind, Failure, MemberIndex};
use crate::logs::graph::{ConnectivityGraph, PartitionSides, time_span_us};
use crate::logs::incident::{CLOCK_TOLERANCE, Incident, MAX_DETECTION_TIME};
use crate::logs::leaders::LeaderTerm;
use crate::logs::stamp::SECOND;
use crate::time::format_time_of_day;
use crate::{Cause, Timestamp};

/// Rule: both sides were running, and the messages of at least one did not reach the other.
pub(super) fn diagnose_two_sided_partition<'a>(
    incident: &Incident<'a>,
    graph: &ConnectivityGraph<'a>,
    sides: Option<&PartitionSides>,
) -> Option<Finding<'a>> {
    let PartitionSides { leader_side, far_side, .. } = sides?;
    if !graph.logs_vote_requests(incident.leader) || !graph.logs_vote_requests(far_side[0]) {
        return None;
    }

    // A higher term counts only if the other side had elected a leader, and a member in between passed its term on.
    let end_line = incident.leadership.end_line?;
    let was_replaced = incident.successor.is_some_and(|successor| {
        far_side.contains(&successor.leader) && successor.started_at <= end_line.latest_possible_at() + CLOCK_TOLERANCE
    });
    let reason = match end_line.kind {
        EventKind::SteppedDown => "lost contact with a quorum",
        EventKind::HigherTerm if was_replaced => "learned of a higher term",
        _ => return None,
    };

    // The leader's side was running, but heard nothing from the other.
    let is_later_campaign = |line: &&Event| line.kind.is_campaign() && line.at >= end_line.at;
    let campaign = graph.events.iter().filter(is_later_campaign).find(|line| leader_side.contains(&line.writer))?;
    let lost_inbound = *graph.loss_evidence(far_side, leader_side).first()?;
    if !graph.delivery_evidence(far_side, leader_side).is_empty() {
        return None;
    }

    // The opposite direction determines the kind of partition.
    let delivered_outbound = graph.delivery_evidence(leader_side, far_side);
    let has_lost_outbound = graph.loss_evidence(leader_side, far_side).iter().any(is_later_campaign);
    let (cause, is_confirmed, direction) = if delivered_outbound.is_empty() && has_lost_outbound {
        (Cause::NetworkCut, true, "Both sides kept running, and neither logged a message from the other.")
    } else if !delivered_outbound.is_empty() && !has_lost_outbound {
        let direction = "The other side then received vote requests from its side, but no message came back.";
        (Cause::OneWayCut, time_span_us(&delivered_outbound) > 2 * SECOND, direction)
    } else {
        return None;
    };

    let explanation = format!(
        "{} was running, {reason}, and stepped down at {}. {direction}",
        incident.leader_name,
        format_time_of_day(end_line.at)
    );
    let lines = [Some(end_line), Some(lost_inbound), Some(campaign), delivered_outbound.first().copied()];
    Some(Finding::new(cause, is_confirmed, explanation, lines))
}

/// Rule: one-way partition in which the leader receives messages but its own are lost.
pub(super) fn diagnose_one_way_partition<'a>(
    incident: &Incident<'a>,
    sides: Option<&PartitionSides>,
) -> Option<Finding<'a>> {
    let successor = incident.successor?;
    if incident.first_loss.is_none() || successor.leader == incident.leader {
        return None;
    }

    // The leader handled one of the first vote requests, or heard from its successor at once.
    let campaigns = incident.events().filter(|event| {
        event.kind.is_campaign()
            && is_on_far_side(incident, sides, event.writer)
            && event.latest_possible_at() >= incident.onset
    });
    let vote_request = campaigns
        .take(2)
        .find_map(|campaign| incident.find_vote_response(campaign, |member| member == incident.leader));
    let successor_message = incident.leadership.end_line.filter(|line| {
        line.detail == Detail::FromLeader
            && successor.is_win_logged
            && (line.at - successor.started_at).abs() < CLOCK_TOLERANCE
            && successor.evidence.writer != line.writer
    });

    let inbound_message = vote_request.or(successor_message)?;
    let timeout = incident.failures_to_leader(Failure::TimedOut).next()?;
    let name = incident.leader_name;
    let explanation = format!(
        "{name} was running and saw the election immediately, but its heartbeats did not reach the others. The \
         connection from {} to {name} timed out at {}.",
        incident.cluster.name(timeout.writer),
        format_time_of_day(timeout.at),
    );

    let is_confirmed = incident.failures_from_leader(Failure::TimedOut).next().is_none();
    if !is_confirmed && !incident.cluster.format.logs_vote_requests {
        return None;
    }
    Some(Finding::new(Cause::OneWayCut, is_confirmed, explanation, [Some(inbound_message), Some(timeout)]))
}

/// Rule: the leader was running but received no messages from its peers.
pub(super) fn diagnose_isolated_leader<'a>(
    incident: &Incident<'a>,
    sides: Option<&PartitionSides>,
) -> Option<Finding<'a>> {
    /// The number of the old leader's campaigns that are examined.
    const MAX_CAMPAIGNS: usize = 4;
    /// A short partition cannot explain this many delivered vote requests.
    const MANY_REQUESTS: usize = 3;

    let format = incident.cluster.format;
    let step_down = incident.step_down_line()?;
    let (isolated_events, rejoin) = events_until_rejoin(incident, step_down);
    let is_early_campaign = |event: &&Event| event.kind.is_campaign() && event.at < step_down.at + MAX_SHUTDOWN_TIME;
    let campaigns: Vec<&Event> =
        isolated_events.iter().copied().filter(is_early_campaign).take(MAX_CAMPAIGNS).collect();
    let delivered_requests: Vec<&Event> = campaigns
        .iter()
        .map_while(|&campaign| incident.find_vote_response(campaign, |member| is_on_far_side(incident, sides, member)))
        .collect();

    let leader_timeout = incident.failures_from_leader(Failure::TimedOut).next();
    let peer_timeout = incident.failures_to_leader(Failure::TimedOut).next();
    let mut explanation = format!(
        "{} was running, lost contact with a quorum, and stepped down at {}.",
        incident.leader_name,
        format_time_of_day(step_down.at)
    );

    // After a short partition, the peers also receive one or two vote requests before the connections recover.
    let only_leader_timed_out = leader_timeout.is_some() && peer_timeout.is_none() && format.followers_name_leaders;
    if delivered_requests.len() >= MANY_REQUESTS || (!delivered_requests.is_empty() && only_leader_timed_out) {
        explanation +=
            " The others then received its vote requests, but it received no responses and saw no new leader.";
        let needed_requests = if leader_timeout.is_some() { 2 } else { MAX_CAMPAIGNS };
        let is_confirmed = peer_timeout.is_none() && delivered_requests.len() >= needed_requests;
        let lines = [Some(step_down), campaigns.first().copied(), delivered_requests.first().copied(), leader_timeout];
        return Some(Finding::new(Cause::OneWayCut, is_confirmed, explanation, lines));
    }

    // Followers that stall together also isolate the leader, but then no other leader is elected in the meantime.
    let rival = incident.successor.filter(|successor| {
        successor.leader != incident.leader && successor.started_at - step_down.at < MAX_SHUTDOWN_TIME
    });
    let isolation_proof = match rival {
        Some(rival) if rival.is_win_logged => isolation_after_election(incident, rival, &isolated_events, rejoin),
        _ => None,
    };

    // Evidence of a one-way partition appears late, so a log that ends during the partition may lack it.
    let log_ends_early =
        incident.cluster.members[incident.leader].log.is_some_and(|log| log.end < step_down.at + MAX_DETECTION_TIME);
    let may_be_one_way = log_ends_early && rejoin.is_none() && !delivered_requests.is_empty();
    let (cause, doubt) = match isolation_proof {
        Some(_) if may_be_one_way => {
            (Cause::NetworkCut, " Its log ends during the partition, which may have been one-way.")
        }
        Some(_) => (Cause::NetworkCut, " It was still isolated after the others had elected a leader."),
        // Whole logs would show refused connections if the others had exited. An excerpt may omit those.
        None if leader_timeout.is_some() || (campaigns.len() > 1 && !incident.cluster.is_excerpt()) => {
            (Cause::NetworkCut, " The others may also have stalled or exited.")
        }
        None if rival.is_some() && format.logs_silence => (
            Cause::NetworkCut,
            " Nothing shows that it stayed isolated, so the partition was brief or one-way, or the others stalled.",
        ),
        None => {
            (Cause::Unknown, " The cause may be a partition, its own overload, or followers that stalled or exited.")
        }
    };

    let silences = incident
        .leader_events_before()
        .filter(|event| event.kind == EventKind::PeerSilent && event.last_at > step_down.at - SECOND);
    let silent_peers = incident.cluster.join_names(silences.filter_map(|event| event.peer));
    if !silent_peers.is_empty() {
        explanation += &format!(" It had not heard from {silent_peers}.");
    }

    explanation += doubt;
    let is_confirmed = isolation_proof.is_some() && !may_be_one_way;
    Some(Finding::new(
        cause,
        is_confirmed,
        explanation,
        [Some(step_down), isolation_proof, leader_timeout, peer_timeout],
    ))
}

/// Returns the old leader's events from `step_down` until it has contact again, and the line that shows this contact.
fn events_until_rejoin<'a>(incident: &Incident<'a>, step_down: &Event) -> (Vec<&'a Event>, Option<&'a Event>) {
    let mut isolated_events = Vec::new();
    for event in incident.leader_events_after().skip_while(|event| !std::ptr::eq(*event, step_down)) {
        // hashicorp/raft followers do not log a new leader. They name it only in a timeout or a vote rejection.
        let names_new_leader =
            event.kind == EventKind::LeaderAnnounced || event.leader.is_some_and(|leader| leader != incident.leader);
        let ends_isolation = matches!(
            event.kind,
            EventKind::FollowsLeader | EventKind::WonElection | EventKind::Started | EventKind::GotVote
        );
        if names_new_leader || (ends_isolation && event.peer != Some(event.writer)) {
            return (isolated_events, Some(event));
        }
        isolated_events.push(event);
    }
    (isolated_events, None)
}

/// Returns a line showing that the old leader was still isolated after `rival` had been elected.
fn isolation_after_election<'a>(
    incident: &Incident<'a>,
    rival: &LeaderTerm,
    isolated_events: &[&'a Event],
    rejoin: Option<&Event>,
) -> Option<&'a Event> {
    // A campaign after the next leadership has ended, or a silence that starts later, belongs to the next fault.
    let rival_end = rival.ended_at.unwrap_or(Timestamp::MAX);
    let campaign = isolated_events.iter().copied().find(|event| {
        event.kind.is_campaign() && event.at > rival.started_at + CLOCK_TOLERANCE && event.at < rival_end
    });
    let silence = incident.events().find(|event| {
        let is_about_old_leader = event.writer == rival.leader && event.peer == Some(incident.leader);
        event.kind == EventKind::PeerSilent
            && is_about_old_leader
            && event.at - event.duration < rival.started_at + SECOND
    });

    if let Some(line) = campaign.or(silence) {
        return Some(line);
    }

    // A hashicorp/raft request times out after 10 s, by which time the partition may have healed.
    if !incident.cluster.format.followers_name_leaders {
        return None;
    }
    let isolation_end = rejoin.map_or(rival_end, |rejoin| rejoin.at.min(rival_end));
    incident
        .failures_to_leader(Failure::TimedOut)
        .find(|event| (rival.started_at + SECOND..isolation_end).contains(&event.at))
}

/// Whether `member` is on the far side. With three members, a leader without a quorum is alone.
fn is_on_far_side(incident: &Incident, sides: Option<&PartitionSides>, member: MemberIndex) -> bool {
    let mut leader_events = incident.leader_events_after().take_while(|event| {
        event.at < incident.lost_at + MAX_DETECTION_TIME / 2 && event.kind != EventKind::FollowsLeader
    });
    let supports_leader = leader_events
        .any(|event| matches!(event.kind, EventKind::GotPreVote | EventKind::GotVote) && event.peer == Some(member));
    if supports_leader || member == incident.leader {
        return false;
    }

    if incident.cluster.members.len() <= 3 {
        return true;
    }

    match sides {
        Some(sides) => sides.far_side.contains(&member),
        None => incident.successor.is_some_and(|successor| {
            successor.leader == member && successor.started_at < incident.lost_at + MAX_DETECTION_TIME / 2
        }),
    }
}
