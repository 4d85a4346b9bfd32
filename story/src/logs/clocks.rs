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

pub(super) fn align(cluster: &mut Cluster, story: &mut Story) {
    let logged: Vec<Who> = (0..cluster.members.len()).filter(|&who| cluster.members[who].log.is_some()).collect();
    let pairs = pairs(&cluster.events);
    let bounds = DRIFTS.iter().find_map(|&drift| bounds(&pairs, cluster.members.len(), drift));
    let mut unknown = logged.clone();
    let mut ahead = vec![0; cluster.members.len()];
    if let Some(most) = bounds.filter(|_| logged.len() > 1) {
        let base = base(cluster, &logged, &most);
        for &who in logged.iter().filter(|&&who| who != base) {
            let (low, high) = (-most[who][base], most[base][who]);
            if low > -UNBOUNDED && high < UNBOUNDED {
                let zone = nearest_zone(high);
                ahead[who] = if (low..=high).contains(&zone) { zone } else { low.midpoint(high) };
                let uncertainty_us = (high - ahead[who]).max(ahead[who] - low);
                cluster.members[who].lane.clock = Some(Offset { ahead_us: ahead[who], uncertainty_us });
                cluster.members[base].lane.clock = Some(Offset { ahead_us: 0, uncertainty_us: 0 });
                unknown.retain(|&other| other != who && other != base);
            } else if let Some(estimate) = one_sided(who, low, high, &pairs) {
                ahead[who] = estimate;
                unknown.retain(|&other| other != who && other != base);
                let (name, base, by) = (cluster.name(who), cluster.name(base), duration(estimate));
                story.missing.push(format!(
                    "The clock of {name} seems {by} ahead of that of {base}, and its times are corrected; the messages bound this from one side only."
                ));
            }
        }
    }
    if !unknown.is_empty() && logged.len() > 1 {
        let names = cluster.names(unknown);
        story
            .missing
            .push(format!("No message and its answer measure the clock of {names}; times are taken as written."));
    }
    for event in &mut cluster.events {
        (event.at, event.last) = (event.at - ahead[event.me], event.last - ahead[event.me]);
    }
    for (member, ahead) in cluster.members.iter_mut().zip(ahead) {
        member.log = member.log.map(|(first, last)| (first - ahead, last - ahead));
    }
    cluster.sort();
}

/// The messages of elections. Their terms pair them, so the pairs hold however wrong the clocks are.
fn pairs(events: &[Event]) -> Vec<Pair> {
    let mut sent = BTreeMap::new();
    for event in events {
        let what = if event.what == What::PreVoteWon { What::Candidate } else { event.what };
        let to = event.peer.filter(|_| what == What::Voted);
        sent.entry((what, event.me, to, event.term)).or_insert(event);
    }
    let pair = |event: &Event| {
        let (what, from, to) = match event.what {
            What::Voted | What::HigherTerm => (What::Candidate, event.peer?, None),
            What::GotVote => (What::Voted, event.peer?, Some(event.me)),
            What::Follows => (What::Won, event.leader?, None),
            _ => return None,
        };
        let sending = sent.get(&(what, from, to, event.term))?;
        // Times are cut to milliseconds.
        (from != event.me).then_some((from, event.me, event.term?, event.latest() + MS - sending.at))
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
        let near = others().filter(|&(a, b)| a >= 0 && b >= 0 && a.min(b) <= 2 * SECOND).count();
        (!cluster.members[who].zoneless, near, others().filter(|&(a, b)| a.max(b) < UNBOUNDED).count())
    };
    logged.iter().copied().rev().max_by_key(rank).unwrap_or(0)
}

/// An offset from one bound. A message is mostly fast, so the bound is the estimate, if it is no chance delay.
fn one_sided(who: Who, low: i64, high: i64, pairs: &[Pair]) -> Option<i64> {
    let zone = nearest_zone(high);
    if high < UNBOUNDED && zone != 0 && (high - zone).abs() < 2 * SECOND {
        return Some(zone.min(high));
    }
    let close =
        || pairs.iter().filter(|&&(_, to, _, delay)| to == who && (delay - high).abs() < AGREEMENT).map(|pair| pair.2);
    let repeated = high > SECOND + AGREEMENT && close().min() != close().max();
    if high < 0 || repeated { Some(high) } else { (low > 0).then_some(low) }
}
