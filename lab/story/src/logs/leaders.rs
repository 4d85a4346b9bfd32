//! Finds who led each term, from when and until when.
//!
//! A victory is told by the winner or by a follower. Where neither is in the logs, a later line may still name the
//! leader: a follower misses it, or refuses a vote because of it.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::event::{Event, Failure, What, Who};
use super::scene::MAX_READ;
use super::stamp::SECOND;
use crate::At;

/// A leader that is told to stop hands over within this time.
const HANDOVER: i64 = 10 * SECOND;
/// A follower may name the old leader for this long: a cut ends, and old messages arrive.
const STALE: i64 = 30 * SECOND;
/// The leaders that only a line without a term names. Each costs a shift of the list.
const MAX_UNNUMBERED: usize = 1000;

/// One leader in one term.
pub(super) struct Led<'a> {
    /// How many times the cluster had been built anew. Terms start again each time.
    pub life: usize,
    pub term: Option<u64>,
    pub leader: Who,
    pub from: At,
    /// A line tells the victory. Otherwise `from` is the earliest time at which the logs show it leading.
    pub won: bool,
    pub line: &'a Event,
    /// The leader's own first line that shows that it no longer leads.
    pub own_end: Option<&'a Event>,
    pub until: Option<At>,
}

impl<'a> Led<'a> {
    fn new(life: usize, term: Option<u64>, leader: Who, line: &'a Event) -> Self {
        Self { life, term, leader, from: line.at, won: false, line, own_end: None, until: None }
    }
}

/// The leaderships, in the order of their terms.
pub(super) fn find(cluster: &Cluster) -> Vec<Led<'_>> {
    let mut all = numbered(cluster);
    let numbered = all.len();
    for event in &cluster.events {
        if all.len() < numbered + MAX_UNNUMBERED {
            add_unnumbered(cluster, event, &mut all);
        }
    }
    if let Some(first) = all.first_mut().filter(|first| !first.won) {
        // A log without an election shows that the leader was the same from its first line.
        let witnesses = [Some(first.leader), cluster.reader.followers_name_leaders.then_some(first.line.me)];
        let calm = |&who: &Who| !cluster.before(who, first.from - SECOND).any(|event| event.what.sets_role());
        let begins = witnesses.into_iter().flatten().filter(calm).filter_map(|who| cluster.members[who].log);
        first.from = begins.map(|(begin, _)| begin).fold(first.from, At::min);
    }
    let (mut next, mut returns) = (None, BTreeMap::new());
    for led in all.iter_mut().rev() {
        if !led.won {
            led.from = led.from.min(next.unwrap_or(At::MAX));
        }
        // A line from its next leadership does not end this one.
        let again = returns.insert(led.leader, led.from).filter(|_| !is_logged(cluster, led));
        led.own_end = own_end(cluster, led).filter(|end| again.is_none_or(|again| end.at < again));
        let until = led.own_end.map(|end| end.at).into_iter().chain(next).min();
        led.until = until.or_else(|| vanished(cluster, led)).map(|until| until.max(led.from));
        next = Some(led.from);
    }
    all
}

fn numbered(cluster: &Cluster) -> Vec<Led<'_>> {
    let mut terms = BTreeMap::<(usize, u64, Who), Led>::new();
    let mut fresh = vec![None; cluster.members.len()];
    let (mut lives, mut highest) = (Vec::new(), None::<(u64, At)>);
    for event in &cluster.events {
        let leader = match event.what {
            What::Started if event.term.or(event.was) == Some(0) => {
                // A member's very first start tells nothing, and its clock may be wrong.
                fresh[event.me] = cluster.before(event.me, event.at - 1).find(|e| e.what.sets_role()).map(|_| event.at);
                continue;
            }
            What::Won => Some(event.me),
            What::Follows => event.leader,
            _ => continue,
        };
        let (Some(leader), Some(term)) = (leader, event.term) else { continue };
        if highest.is_some_and(|(high, at)| term <= high && fresh[leader] > Some(at)) {
            lives.push(event.at);
            highest = None;
        }
        highest = highest.filter(|&(high, _)| high >= term).or(Some((term, event.at)));
        let led = terms.entry((lives.len(), term, leader)).or_insert(Led::new(lives.len(), Some(term), leader, event));
        if event.what == What::Won {
            (led.from, led.line) = (event.at, event);
        }
        // A member that has just started learns of a leader that may be old.
        let new =
            || cluster.before(event.me, event.at).take(8).any(|e| e.what == What::Voted || e.what == What::LostLeader);
        led.won |= event.what == What::Won || new();
    }
    for event in &cluster.events {
        let leader = match event.what {
            What::TimedOut | What::LostLeader => event.leader,
            What::Follows | What::TakesOver => event.peer,
            What::HandsOver => Some(event.me),
            _ => None,
        };
        let (Some(leader), Some(term)) = (leader, event.was) else { continue };
        let life = lives.partition_point(|&since| since <= event.at);
        // This term is inferred, so it never contradicts a line.
        if terms.range((life, term, 0)..=(life, term, Who::MAX)).next().is_none() {
            terms.insert((life, term, leader), Led::new(life, Some(term), leader, event));
        }
    }
    let mut all: Vec<Led> = terms.into_values().collect();
    all.sort_by_key(|led| (led.life, led.term, led.from));
    all
}

/// Takes a line that shows a leader and no term.
fn add_unnumbered<'a>(cluster: &Cluster, event: &'a Event, all: &mut Vec<Led<'a>>) {
    let leader = match event.what {
        What::Heard | What::Follower => event.leader,
        What::Won if event.term.is_none() => Some(event.me),
        What::Silent | What::SteppedDown | What::LateHeartbeat | What::Configured => Some(event.me),
        _ => None,
    };
    let Some(leader) = leader else { return };
    let position = all.partition_point(|led| led.from <= event.at);
    // Its own log would have told a victory between this line and its next term.
    if let Some(next) = all.get_mut(position).filter(|next| next.leader == leader && !next.won && event.me == leader)
        && cluster.members[leader].log.is_some_and(|(_, last)| last >= next.from)
    {
        next.from = event.at;
        return;
    }
    let earlier = |back: usize| position.checked_sub(back).map(|n| &all[n]);
    let won = event.what == What::Won;
    if let Some(current) = earlier(1).filter(|_| !won) {
        let stale = earlier(2).is_some_and(|old| old.leader == leader) && event.at - current.from < STALE;
        // Its own log would have told its victory.
        let logged = cluster.members[leader].log.is_some_and(|(first, last)| first <= current.from && event.at <= last);
        if current.leader == leader || stale || logged {
            return;
        }
    }
    let life = earlier(1).map_or(0, |led| led.life);
    match all.get_mut(position) {
        Some(next) if next.leader == leader && !next.won => next.from = event.at,
        // Another member's clock may be ahead.
        Some(next) if next.leader == leader && event.me != leader && next.from - event.at < STALE => {}
        _ => all.insert(position, Led { won, ..Led::new(life, None, leader, event) }),
    }
}

fn is_logged(cluster: &Cluster, led: &Led) -> bool {
    cluster.members[led.leader].log.is_some_and(|(first, _)| first <= led.from)
}

fn own_end<'a>(cluster: &'a Cluster, led: &Led) -> Option<&'a Event> {
    let ends = |what: What| what.sets_role() || matches!(what, What::HigherTerm | What::RemovedSelf);
    let mut own = cluster.since(led.leader, led.from);
    if led.line.what == What::Won {
        own.by_ref().take(MAX_READ).find(|&event| std::ptr::eq(event, led.line));
    }
    let end = own.find(|event| ends(event.what))?;
    let soon = own.take_while(|event| event.at - end.at < HANDOVER && event.what != What::Started);
    let handed =
        || soon.into_iter().find(|event| matches!(event.what, What::HigherTerm | What::Follower | What::RemovedSelf));
    Some(if end.what == What::Stopping { handed().unwrap_or(end) } else { end })
}

/// When the followers missed a last leader whose process is gone for good.
fn vanished(cluster: &Cluster, led: &Led) -> Option<At> {
    let leader = Some(led.leader);
    let alive = |event: &Event| event.me == led.leader || (event.what == What::Reached && event.peer == leader);
    let tail = || cluster.events.iter().rev().take_while(|event| event.at >= led.from && !alive(event));
    tail().find(|event| event.peer == leader && event.failure == Failure::Closed)?;
    let missed =
        tail().filter(|event| event.leader == leader && matches!(event.what, What::TimedOut | What::LostLeader));
    missed.last().map(|event| event.at)
}
