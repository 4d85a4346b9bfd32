//! Estimates and corrects clock skew between members.
//!
//! A message is received after it is sent. Each message that is logged at both ends therefore bounds the offset between
//! two clocks in one direction, and its response bounds it in the other. All-pairs shortest paths combine these bounds.
//! A clock is corrected only if the bounds exclude an offset of zero.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::event::{Event, EventKind, MemberIndex};
use super::stamp::{MS, SECOND, nearest_zone};
use crate::time::duration;
use crate::{Analysis, Offset};

/// The bound for an unconstrained offset. The sum of two does not overflow.
const UNBOUNDED: i64 = i64::MAX / 4;
/// Allowances for clock drift, tried in order until the bounds from all elections are consistent.
const DRIFTS: [i64; 4] = [0, 10 * MS, 100 * MS, SECOND];
/// Delays in two elections that match this closely indicate a clock offset rather than a coincidence.
const AGREEMENT: i64 = 50 * MS;

/// A message: sender, receiver, term, and an upper bound on how far the receiver's clock is ahead.
type Pair = (MemberIndex, MemberIndex, u64, i64);

/// The maximum number of vote rejections and of campaigns compared per member. The work per pair is their product.
const MAX_MATCHED: usize = 100;

pub(super) fn align(cluster: &mut Cluster, analysis: &mut Analysis) {
    let logged: Vec<MemberIndex> =
        (0..cluster.members.len()).filter(|&who| cluster.members[who].log.is_some()).collect();
    let prompt = [pairs(&cluster.events, false), rejections(cluster)].concat();
    let all = [pairs(&cluster.events, true), prompt.clone()].concat();
    let solve = |pairs: &[Pair]| DRIFTS.iter().find_map(|&drift| bounds(pairs, cluster.members.len(), drift));
    let mut unknown = logged.clone();
    let mut ahead = vec![0; cluster.members.len()];
    if let Some(tight) = solve(&prompt).filter(|_| logged.len() > 1) {
        let most = solve(&all).unwrap_or_else(|| tight.clone());
        let base = base(cluster, &logged, &most);
        for &who in logged.iter().filter(|&&who| who != base) {
            let (low, high) = (-most[who][base], most[base][who]);
            let good = estimate(who, -tight[who][base], tight[base][who], &prompt);
            ahead[who] = good.or_else(|| estimate(who, low, high, &[])).unwrap_or(0).max(low).min(high);
            cluster.rough_clocks |= good.is_none() && ahead[who] != nearest_zone(ahead[who]);
            if low > -UNBOUNDED && high < UNBOUNDED {
                let uncertainty_us = (high - ahead[who]).max(ahead[who] - low);
                cluster.members[who].lane.clock = Some(Offset { ahead_us: ahead[who], uncertainty_us });
                cluster.members[base].lane.clock = Some(Offset { ahead_us: 0, uncertainty_us: 0 });
            } else if ahead[who] != 0 {
                let (name, base, by) = (cluster.name(who), cluster.name(base), duration(ahead[who]));
                analysis.missing.push(format!(
                    "The timestamps of {name} were shifted by {by} to align with {base}; the messages bound this \
                     offset on one side only."
                ));
            } else {
                continue;
            }
            unknown.retain(|&other| other != who && other != base);
        }
    }
    if !unknown.is_empty() && logged.len() > 1 {
        let names = cluster.names(unknown);
        analysis.missing.push(format!(
            "There are too few messages to estimate the clock offset of {names}; timestamps are used unchanged."
        ));
    }
    for event in &mut cluster.events {
        (event.at, event.last) = (event.at - ahead[event.me], event.last - ahead[event.me]);
    }
    cluster.warnings.visit(&mut |line, _, _| line.at -= ahead.get(line.me).unwrap_or(&0));
    for (member, ahead) in cluster.members.iter_mut().zip(ahead) {
        member.log = member.log.map(|(first, last)| (first - ahead, last - ahead));
    }
    cluster.sort();
}

/// Matches vote rejections to campaigns, because hashicorp/raft logs a rejection without its term. They match if one
/// delay fits far more of them than any other. Each such delay is returned as two pairs, since it was observed
/// repeatedly.
fn rejections(cluster: &Cluster) -> Vec<Pair> {
    let (mut heard, mut asked) = (BTreeMap::<_, Vec<i64>>::new(), BTreeMap::<_, Vec<i64>>::new());
    for event in cluster.events.iter().filter(|event| !event.coarse && !cluster.reader.followers_name_leaders) {
        let times = match (event.kind, event.peer) {
            (EventKind::GotVoteRequest, Some(candidate)) => heard.entry((candidate, event.me)).or_default(),
            (EventKind::PreCandidate | EventKind::Candidate, _) => asked.entry(event.me).or_default(),
            _ => continue,
        };
        // An election immediately follows its pre-vote, so count the two once.
        if times.len() < MAX_MATCHED && times.last().is_none_or(|last| event.at - last > 2 * AGREEMENT) {
            times.push(event.at);
        }
    }
    let matched = |((from, to), heard): ((MemberIndex, MemberIndex), Vec<i64>)| {
        let mut delays: Vec<i64> =
            asked.get(&from)?.iter().flat_map(|sent| heard.iter().map(move |at| at - sent)).collect();
        delays.sort_unstable();
        let fits =
            |(n, &delay): (usize, &i64)| (delays[n..].partition_point(|other| other - delay < AGREEMENT / 5), delay);
        let (best, delay) = delays.iter().enumerate().map(fits).max()?;
        let (rival, _) =
            delays.iter().enumerate().map(fits).filter(|(_, other)| (other - delay).abs() > AGREEMENT).max()?;
        // Among many delays, two equal ones may be a coincidence.
        let needed = if delays.len() > MAX_MATCHED { 2 * rival + 1 } else { 2 * rival };
        (best >= needed).then_some([0, 1].map(|term| (from, to, term, delay + MS)))
    };
    heard.into_iter().filter_map(matched).flatten().collect()
}

/// Returns the election messages, matched by term so that the result is independent of clock skew. If `late` is set,
/// pairs an election win with a follower's later timeout on that leader, which is a valid bound but a poor estimate.
fn pairs(events: &[Event], late: bool) -> Vec<Pair> {
    let mut sent = BTreeMap::new();
    for event in events {
        let kind = event.kind;
        let to = event.peer.filter(|_| kind == EventKind::Voted);
        sent.entry((kind, event.me, to, event.term)).or_insert(event);
    }
    let pair = |event: &Event| {
        let (kind, from, to, term) = match (event.kind, late) {
            (EventKind::Voted | EventKind::HigherTerm, false) => (EventKind::Candidate, event.peer?, None, event.term?),
            (EventKind::GotVote, false) => (EventKind::Voted, event.peer?, Some(event.me), event.term?),
            (EventKind::Follows, false) => (EventKind::Won, event.leader?, None, event.term?),
            (EventKind::TimedOut | EventKind::LostLeader, true) => {
                (EventKind::Won, event.leader?, None, event.old_term?)
            }
            _ => return None,
        };
        let sending = sent.get(&(kind, from, to, Some(term)))?;
        // Timestamps are truncated to milliseconds.
        (from != event.me).then_some((from, event.me, term, event.latest() + MS - sending.at))
    };
    events.iter().filter_map(pair).collect()
}

/// For each pair of members, computes how far the second clock can be ahead of the first (Floyd–Warshall). Returns
/// `None` if the bounds are inconsistent.
fn bounds(pairs: &[Pair], members: usize, drift: i64) -> Option<Vec<Vec<i64>>> {
    let mut most = vec![vec![UNBOUNDED; members]; members];
    for &(from, to, _, delay) in pairs {
        most[from][to] = most[from][to].min(delay + drift);
    }
    for via in 0..members {
        for (from, to) in (0..members).flat_map(|from| (0..members).map(move |to| (from, to))) {
            if most[from][via] < UNBOUNDED && most[via][to] < UNBOUNDED {
                most[from][to] = most[from][to].min(most[from][via] + most[via][to]);
            }
        }
        if (0..members).any(|who| most[who][who] < 0) {
            return None;
        }
    }
    Some(most)
}

/// Chooses the reference clock: preferably one with a time zone that agrees with the most other clocks.
fn base(cluster: &Cluster, logged: &[MemberIndex], most: &[Vec<i64>]) -> MemberIndex {
    let rank = |&who: &MemberIndex| {
        let others = || {
            logged.iter().filter(move |&&other| other != who).map(move |&other| (most[who][other], most[other][who]))
        };
        let near = |limit| others().filter(|&(a, b)| (0..=limit).contains(&a.min(b))).count();
        let bounded = others().filter(|&(a, b)| a.max(b) < UNBOUNDED).count();
        (!cluster.members[who].zoneless, near(AGREEMENT), near(2 * SECOND), bounded)
    };
    logged.iter().copied().rev().max_by_key(rank).unwrap_or(0)
}

/// Estimates an offset within `low..=high`. Most messages are fast, so a one-sided bound also serves as an estimate
/// unless it may be a random delay.
fn estimate(who: MemberIndex, low: i64, high: i64, pairs: &[Pair]) -> Option<i64> {
    let (bound, side) = match (low > -UNBOUNDED, high < UNBOUNDED) {
        (true, true) => {
            let zone = nearest_zone(low.midpoint(high));
            return [0, zone, low.midpoint(high)].into_iter().find(|offset| (low..=high).contains(offset));
        }
        (true, false) => (low, -1),
        (false, true) => (high, 1),
        (false, false) => return None,
    };
    let zone = nearest_zone(bound);
    if (0..AGREEMENT).contains(&((bound - zone) * side)) || (zone != 0 && (bound - zone).abs() < 2 * SECOND) {
        return Some(zone);
    }
    let is_close = |&&(from, to, _, delay): &&Pair| {
        (if side > 0 { to } else { from }) == who && (delay - bound * side).abs() < AGREEMENT
    };
    let terms = || pairs.iter().filter(is_close).map(|&(_, _, term, _)| term);
    // Timestamps with one-second resolution widen every bound by up to a second.
    let repeated = bound.abs() > SECOND + AGREEMENT && terms().min() != terms().max();
    (repeated || bound * side < 0).then_some(bound)
}
