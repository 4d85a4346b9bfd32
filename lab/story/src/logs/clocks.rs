//! Lines up the members' clocks.
//!
//! A message arrives after it was sent. Each message whose two ends are in the logs therefore bounds the difference of
//! two clocks from one side, and its answer from the other. Shortest paths combine these bounds. A clock is corrected
//! only if the bounds exclude that it is right.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::event::{Event, What, Who};
use super::stamp::{MS, SECOND, nearest_zone};
use crate::time::duration;
use crate::{Offset, Story};

/// No message bounds this difference. Two of these add up without overflow.
const UNBOUNDED: i64 = i64::MAX / 4;
/// Clocks drift. Each of these allowances is tried until the bounds of all elections fit together.
const DRIFTS: [i64; 4] = [0, 10 * MS, 100 * MS, SECOND];
/// Delays in two elections that agree this closely are a clock's offset, and not chance.
const AGREEMENT: i64 = 50 * MS;

/// A message: the sender, the receiver, its term, and the most that the receiver's clock can be ahead.
type Pair = (Who, Who, u64, i64);

/// The refusals and campaigns of each member that are compared. Their product is the work for two members.
const MAX_MATCHED: usize = 100;

pub(super) fn align(cluster: &mut Cluster, story: &mut Story) {
    let logged: Vec<Who> = (0..cluster.members.len()).filter(|&who| cluster.members[who].log.is_some()).collect();
    let prompt = [pairs(&cluster.events, false), refusals(cluster)].concat();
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
                story.missing.push(format!(
                    "The times of {name} are corrected by {by} to fit those of {base}; the messages bound this offset \
                     from one side only."
                ));
            } else {
                continue;
            }
            unknown.retain(|&other| other != who && other != base);
        }
    }
    if !unknown.is_empty() && logged.len() > 1 {
        let names = cluster.names(unknown);
        story.missing.push(format!("Too few messages measure the clock of {names}; the times are taken as written."));
    }
    for event in &mut cluster.events {
        (event.at, event.last) = (event.at - ahead[event.me], event.last - ahead[event.me]);
    }
    for (member, ahead) in cluster.members.iter_mut().zip(ahead) {
        member.log = member.log.map(|(first, last)| (first - ahead, last - ahead));
    }
    cluster.sort();
}

/// hashicorp/raft logs a refusal without its term. Refusals belong to campaigns if one delay fits far more of them
/// than any other. Each such delay comes as two pairs, since it was seen more than once.
fn refusals(cluster: &Cluster) -> Vec<Pair> {
    let (mut heard, mut asked) = (BTreeMap::<_, Vec<i64>>::new(), BTreeMap::<_, Vec<i64>>::new());
    for event in cluster.events.iter().filter(|event| !event.coarse && !cluster.reader.followers_name_leaders) {
        let times = match (event.what, event.peer) {
            (What::Heard, Some(candidate)) => heard.entry((candidate, event.me)).or_default(),
            (What::PreCandidate | What::Candidate, _) => asked.entry(event.me).or_default(),
            _ => continue,
        };
        // An election follows its pre-vote at once.
        if times.len() < MAX_MATCHED && times.last().is_none_or(|last| event.at - last > 2 * AGREEMENT) {
            times.push(event.at);
        }
    }
    let matched = |((from, to), heard): ((Who, Who), Vec<i64>)| {
        let mut delays: Vec<i64> =
            asked.get(&from)?.iter().flat_map(|sent| heard.iter().map(move |at| at - sent)).collect();
        delays.sort_unstable();
        let fits =
            |(n, &delay): (usize, &i64)| (delays[n..].partition_point(|other| other - delay < AGREEMENT / 5), delay);
        let (best, delay) = delays.iter().enumerate().map(fits).max()?;
        let (rival, _) =
            delays.iter().enumerate().map(fits).filter(|(_, other)| (other - delay).abs() > AGREEMENT).max()?;
        // Two equal delays among many are chance.
        let needed = if delays.len() > MAX_MATCHED { 2 * rival + 1 } else { 2 * rival };
        (best >= needed).then_some([0, 1].map(|term| (from, to, term, delay + MS)))
    };
    heard.into_iter().filter_map(matched).flatten().collect()
}

/// The messages of elections. Their terms pair them, so the pairs hold however wrong the clocks are. A `late` pair is
/// a victory and a follower that misses that leader: a true bound, and a poor estimate.
fn pairs(events: &[Event], late: bool) -> Vec<Pair> {
    let mut sent = BTreeMap::new();
    for event in events {
        let what = event.what;
        let to = event.peer.filter(|_| what == What::Voted);
        sent.entry((what, event.me, to, event.term)).or_insert(event);
    }
    let pair = |event: &Event| {
        let (what, from, to, term) = match (event.what, late) {
            (What::Voted | What::HigherTerm, false) => (What::Candidate, event.peer?, None, event.term?),
            (What::GotVote, false) => (What::Voted, event.peer?, Some(event.me), event.term?),
            (What::Follows, false) => (What::Won, event.leader?, None, event.term?),
            (What::TimedOut | What::LostLeader, true) => (What::Won, event.leader?, None, event.was?),
            _ => return None,
        };
        let sending = sent.get(&(what, from, to, Some(term)))?;
        // Times are cut to milliseconds.
        (from != event.me).then_some((from, event.me, term, event.latest() + MS - sending.at))
    };
    events.iter().filter_map(pair).collect()
}

/// For each two members, the most that the second's clock is ahead of the first's. `None` if the bounds contradict.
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

/// The member whose clock becomes the axis: one with a time zone, that agrees with the most others.
fn base(cluster: &Cluster, logged: &[Who], most: &[Vec<i64>]) -> Who {
    let rank = |&who: &Who| {
        let others = || {
            logged.iter().filter(move |&&other| other != who).map(move |&other| (most[who][other], most[other][who]))
        };
        let near = |limit| others().filter(|&(a, b)| (0..=limit).contains(&a.min(b))).count();
        let bounded = others().filter(|&(a, b)| a.max(b) < UNBOUNDED).count();
        (!cluster.members[who].zoneless, near(AGREEMENT), near(2 * SECOND), bounded)
    };
    logged.iter().copied().rev().max_by_key(rank).unwrap_or(0)
}

/// An offset between two bounds. A message is mostly fast, so one bound is an estimate too, if it is no chance delay.
fn estimate(who: Who, low: i64, high: i64, pairs: &[Pair]) -> Option<i64> {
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
    // Whole seconds make every bound up to a second too wide.
    let repeated = bound.abs() > SECOND + AGREEMENT && terms().min() != terms().max();
    (repeated || bound * side < 0).then_some(bound)
}
