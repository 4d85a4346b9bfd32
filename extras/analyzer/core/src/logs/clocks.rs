//! Estimates and corrects clock skew between members.
//!
//! A message is received after it is sent. Each message that is logged at both ends therefore bounds the offset between
//! two clocks in one direction, and its response bounds it in the other. All-pairs shortest paths combine these bounds.
//! A clock is corrected only if the bounds exclude an offset of zero.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::event::{Event, EventKind, MemberIndex};
use super::stamp::{MS, SECOND, nearest_zone};
use crate::time::format_duration;
use crate::{Analysis, Offset};

/// The bound for an unconstrained offset. The sum of two does not overflow.
const UNBOUNDED: i64 = i64::MAX / 4;
/// Allowances for clock drift, tried in order until the bounds from all elections are consistent.
const DRIFT_ALLOWANCES: [i64; 4] = [0, 10 * MS, 100 * MS, SECOND];
/// Delays in two elections that match this closely indicate a clock offset rather than a coincidence.
const OFFSET_TOLERANCE: i64 = 50 * MS;

/// Delays within this range count as equal when vote rejections are matched to campaigns.
const EQUAL_DELAY_RANGE: i64 = OFFSET_TOLERANCE / 5;

/// A message that is logged at both ends.
#[derive(Clone, Copy)]
struct Delivery {
    sender: MemberIndex,
    receiver: MemberIndex,
    term: u64,
    /// The receiver's timestamp minus the sender's: an upper bound on how far the receiver's clock is ahead.
    delay: i64,
}

/// `bounds[a][b]` is how far the clock of member `b` can be ahead of that of member `a`, in microseconds.
type Bounds = Vec<Vec<i64>>;

/// The maximum number of vote rejections and of campaigns compared per member. The work per pair is their product.
const MAX_MATCHED_EVENTS: usize = 100;

/// Shifts each member's timestamps to the reference clock, and reports the offsets that remain unknown.
pub(super) fn correct_clock_skew(cluster: &mut Cluster, analysis: &mut Analysis) {
    let offsets = estimate_offsets(cluster, analysis);

    for event in &mut cluster.events {
        event.at -= offsets[event.writer];
        event.last_at -= offsets[event.writer];
    }
    cluster.warnings.update_lines(&mut |line, _, _| line.at -= offsets.get(line.writer).unwrap_or(&0));
    for (member, offset) in cluster.members.iter_mut().zip(offsets) {
        if let Some(log) = &mut member.log {
            log.start -= offset;
            log.end -= offset;
        }
    }
    cluster.sort_events();
}

/// Returns how far each member's clock is ahead of the reference clock, and records the estimates in the lanes.
fn estimate_offsets(cluster: &mut Cluster, analysis: &mut Analysis) -> Vec<i64> {
    let member_count = cluster.members.len();
    let mut offsets = vec![0; member_count];
    let writers: Vec<MemberIndex> = (0..member_count).filter(|&member| cluster.has_log(member)).collect();
    if writers.len() <= 1 {
        return offsets;
    }

    let prompt_deliveries = [match_election_messages(&cluster.events, false), match_vote_rejections(cluster)].concat();
    let all_deliveries = [match_election_messages(&cluster.events, true), prompt_deliveries.clone()].concat();
    let solve_bounds = |deliveries: &[Delivery]| {
        DRIFT_ALLOWANCES.iter().find_map(|&drift| solve_offset_bounds(deliveries, member_count, drift))
    };

    let mut unaligned = writers.clone();
    if let Some(prompt_bounds) = solve_bounds(&prompt_deliveries) {
        let bounds = solve_bounds(&all_deliveries).unwrap_or_else(|| prompt_bounds.clone());
        let reference = choose_reference(cluster, &writers, &bounds);
        for &member in writers.iter().filter(|&&member| member != reference) {
            let min_offset = -bounds[member][reference];
            let max_offset = bounds[reference][member];
            let prompt_min = -prompt_bounds[member][reference];
            let prompt_max = prompt_bounds[reference][member];

            let good_estimate = estimate_offset(member, prompt_min, prompt_max, &prompt_deliveries);
            let best_estimate = good_estimate.or_else(|| estimate_offset(member, min_offset, max_offset, &[]));
            let offset = best_estimate.unwrap_or(0).max(min_offset).min(max_offset);
            offsets[member] = offset;
            if good_estimate.is_none() && offset != nearest_zone(offset) {
                cluster.has_rough_clocks = true;
            }

            if min_offset > -UNBOUNDED && max_offset < UNBOUNDED {
                let uncertainty_us = (max_offset - offset).max(offset - min_offset);
                cluster.members[member].lane.clock = Some(Offset { ahead_us: offset, uncertainty_us });
                cluster.members[reference].lane.clock = Some(Offset { ahead_us: 0, uncertainty_us: 0 });
            } else if offset != 0 {
                analysis.missing.push(format!(
                    "The timestamps of {} were shifted by {} to align with {}; the messages bound this \
                     offset on one side only.",
                    cluster.name(member),
                    format_duration(offset),
                    cluster.name(reference)
                ));
            } else {
                continue;
            }
            unaligned.retain(|&other| other != member && other != reference);
        }
    }

    if !unaligned.is_empty() {
        let names = cluster.join_names(unaligned);
        analysis.missing.push(format!(
            "There are too few messages to estimate the clock offset of {names}; timestamps are used unchanged."
        ));
    }
    offsets
}

/// Matches vote rejections to campaigns, because hashicorp/raft logs a rejection without its term.
fn match_vote_rejections(cluster: &Cluster) -> Vec<Delivery> {
    if cluster.format.followers_name_leaders {
        return Vec::new();
    }

    let mut rejection_times = BTreeMap::<(MemberIndex, MemberIndex), Vec<i64>>::new();
    let mut campaign_times = BTreeMap::<MemberIndex, Vec<i64>>::new();
    for event in cluster.events.iter().filter(|event| !event.is_coarse) {
        let times = match (event.kind, event.peer) {
            (EventKind::GotVoteRequest, Some(candidate)) => {
                rejection_times.entry((candidate, event.writer)).or_default()
            }
            (EventKind::PreCandidate | EventKind::Candidate, _) => campaign_times.entry(event.writer).or_default(),
            _ => continue,
        };
        // An election immediately follows its pre-vote, so count the two once.
        if times.len() < MAX_MATCHED_EVENTS && times.last().is_none_or(|last| event.at - last > 2 * OFFSET_TOLERANCE) {
            times.push(event.at);
        }
    }

    let mut deliveries = Vec::new();
    for ((sender, receiver), receive_times) in rejection_times {
        if let Some(send_times) = campaign_times.get(&sender)
            && let Some(delay) = dominant_delay(send_times, &receive_times)
        {
            // The delay was observed repeatedly. Record it for two terms, so that `estimate_offset` trusts it.
            for term in [0, 1] {
                deliveries.push(Delivery { sender, receiver, term, delay: delay + MS });
            }
        }
    }
    deliveries
}

/// Returns the delay that fits far more pairs of a send time and a receive time than any other delay.
fn dominant_delay(send_times: &[i64], receive_times: &[i64]) -> Option<i64> {
    let mut delays = Vec::new();
    for send_time in send_times {
        delays.extend(receive_times.iter().map(|receive_time| receive_time - send_time));
    }
    delays.sort_unstable();

    // Each delay, preceded by the number of delays that are about equal to it.
    let mut scores = Vec::new();
    for (index, &delay) in delays.iter().enumerate() {
        let support = delays[index..].partition_point(|other| other - delay < EQUAL_DELAY_RANGE);
        scores.push((support, delay));
    }

    let &(best_support, best_delay) = scores.iter().max()?;
    let &(rival_support, _) = scores.iter().filter(|(_, delay)| (delay - best_delay).abs() > OFFSET_TOLERANCE).max()?;

    // Among many delays, two equal ones may be a coincidence.
    let needed_support = if delays.len() > MAX_MATCHED_EVENTS { 2 * rival_support + 1 } else { 2 * rival_support };
    (best_support >= needed_support).then_some(best_delay)
}

/// Returns the election messages, matched by term so that the result is independent of clock skew. If `uses_timeouts`,
/// pairs an election win with a follower's later timeout on that leader, which is a valid bound but a poor estimate.
fn match_election_messages(events: &[Event], uses_timeouts: bool) -> Vec<Delivery> {
    // The first line by kind, writer, addressee and term. Only a vote has a single addressee.
    let mut send_lines = BTreeMap::new();
    for event in events {
        let addressee = if event.kind == EventKind::Voted { event.peer } else { None };
        send_lines.entry((event.kind, event.writer, addressee, event.term)).or_insert(event);
    }

    let mut deliveries = Vec::new();
    for event in events {
        let (send_kind, sender, addressee, term) = match event.kind {
            EventKind::Voted | EventKind::HigherTerm if !uses_timeouts => {
                (EventKind::Candidate, event.peer, None, event.term)
            }
            EventKind::GotVote if !uses_timeouts => (EventKind::Voted, event.peer, Some(event.writer), event.term),
            EventKind::FollowsLeader if !uses_timeouts => (EventKind::WonElection, event.leader, None, event.term),
            EventKind::ElectionTimeout | EventKind::LostLeader if uses_timeouts => {
                (EventKind::WonElection, event.leader, None, event.old_term)
            }
            _ => continue,
        };
        if let Some(sender) = sender
            && let Some(term) = term
            && sender != event.writer
            && let Some(send_line) = send_lines.get(&(send_kind, sender, addressee, Some(term)))
        {
            // Timestamps are truncated to milliseconds.
            let delay = event.latest_possible_at() + MS - send_line.at;
            deliveries.push(Delivery { sender, receiver: event.writer, term, delay });
        }
    }
    deliveries
}

/// For each pair of members, computes how far the second clock can be ahead of the first (Floyd–Warshall). Returns
/// `None` if the bounds are inconsistent.
fn solve_offset_bounds(deliveries: &[Delivery], member_count: usize, drift: i64) -> Option<Bounds> {
    let mut bounds = vec![vec![UNBOUNDED; member_count]; member_count];
    for &Delivery { sender, receiver, delay, .. } in deliveries {
        bounds[sender][receiver] = bounds[sender][receiver].min(delay + drift);
    }

    let pairs = (0..member_count).flat_map(|from| (0..member_count).map(move |to| (from, to)));
    for via in 0..member_count {
        for (from, to) in pairs.clone() {
            if bounds[from][via] < UNBOUNDED && bounds[via][to] < UNBOUNDED {
                bounds[from][to] = bounds[from][to].min(bounds[from][via] + bounds[via][to]);
            }
        }
        let has_negative_cycle = (0..member_count).any(|member| bounds[member][member] < 0);
        if has_negative_cycle {
            return None;
        }
    }
    Some(bounds)
}

/// Chooses the reference clock: preferably one with a time zone that agrees with the most other clocks.
fn choose_reference(cluster: &Cluster, writers: &[MemberIndex], bounds: &[Vec<i64>]) -> MemberIndex {
    writers.iter().copied().rev().max_by_key(|&member| reference_rank(cluster, member, writers, bounds)).unwrap_or(0)
}

/// The quality of a reference clock. A greater value is better, and the earlier fields matter more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReferenceRank {
    has_zone: bool,
    /// The number of other clocks that are within `OFFSET_TOLERANCE`.
    agreeing_clocks: usize,
    /// The number of other clocks that are within two seconds.
    close_clocks: usize,
    /// The number of other clocks whose offset is bounded in both directions.
    bounded_clocks: usize,
}

/// Returns a key that is greater for a better reference clock.
fn reference_rank(
    cluster: &Cluster,
    member: MemberIndex,
    writers: &[MemberIndex],
    bounds: &[Vec<i64>],
) -> ReferenceRank {
    let mut agreeing_clocks = 0;
    let mut close_clocks = 0;
    let mut bounded_clocks = 0;
    for &other in writers.iter().filter(|&&other| other != member) {
        let tighter_bound = bounds[member][other].min(bounds[other][member]);
        let looser_bound = bounds[member][other].max(bounds[other][member]);
        if (0..=OFFSET_TOLERANCE).contains(&tighter_bound) {
            agreeing_clocks += 1;
        }
        if (0..=2 * SECOND).contains(&tighter_bound) {
            close_clocks += 1;
        }
        if looser_bound < UNBOUNDED {
            bounded_clocks += 1;
        }
    }
    let has_zone = !cluster.members[member].lacks_zone;
    ReferenceRank { has_zone, agreeing_clocks, close_clocks, bounded_clocks }
}

/// Estimates an offset within `low..=high`. Most messages are fast, so a one-sided bound also serves as an estimate
/// unless it may be a random delay.
fn estimate_offset(member: MemberIndex, low: i64, high: i64, deliveries: &[Delivery]) -> Option<i64> {
    let has_lower_bound = low > -UNBOUNDED;
    let has_upper_bound = high < UNBOUNDED;
    if has_lower_bound && has_upper_bound {
        let middle = low.midpoint(high);
        return [0, nearest_zone(middle), middle].into_iter().find(|offset| (low..=high).contains(offset));
    }

    if !has_lower_bound && !has_upper_bound {
        return None;
    }

    // A bound close to zero or to a difference between time zones is that offset plus a message delay.
    let (bound, sign) = if has_upper_bound { (high, 1) } else { (low, -1) };
    let zone = nearest_zone(bound);
    let is_zone_plus_delay = (0..OFFSET_TOLERANCE).contains(&((bound - zone) * sign));
    let is_near_other_zone = zone != 0 && (bound - zone).abs() < 2 * SECOND;
    if is_zone_plus_delay || is_near_other_zone {
        return Some(zone);
    }

    let supports_bound = |delivery: &&Delivery| {
        let bounded_member = if has_upper_bound { delivery.receiver } else { delivery.sender };
        bounded_member == member && (delivery.delay - bound * sign).abs() < OFFSET_TOLERANCE
    };
    let terms = || deliveries.iter().filter(supports_bound).map(|delivery| delivery.term);

    // Timestamps with one-second resolution widen every bound by up to a second.
    let is_repeated = bound.abs() > SECOND + OFFSET_TOLERANCE && terms().min() != terms().max();
    let excludes_zero = bound * sign < 0;
    (is_repeated || excludes_zero).then_some(bound)
}
