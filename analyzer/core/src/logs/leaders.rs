//! Determines the leader of each term and the start and end of its leadership.
//!
//! An election win is logged by the winner or by a follower. If neither line is present, a later line may still name
//! the leader, such as a follower's timeout or vote rejection.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{BEFORE, MAX_READ, SLACK};
use super::leaderless;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use crate::Timestamp;

/// The maximum time that a leader takes to transfer leadership on shutdown.
const MAX_TRANSFER_TIME: i64 = 10 * SECOND;
/// How long a follower may keep naming the old leader, because old messages arrive after a partition heals.
const STALE: i64 = 30 * SECOND;
/// The maximum time from a shutdown request until the peers notice: systemd kills the process after 90 s.
const MISSED: i64 = 90 * SECOND;
/// The maximum number of leaders known only from lines without a term. Each insertion shifts the list.
const MAX_UNNUMBERED: usize = 1000;

/// One leader in one term.
pub(super) struct LeaderTerm<'a> {
    /// The number of times the cluster had been re-created. Terms restart each time.
    pub life: usize,
    pub term: Option<u64>,
    pub leader: MemberIndex,
    pub from: Timestamp,
    /// Whether a line records the election win. If not, `from` is the earliest time at which the logs show this leader.
    pub won: bool,
    pub line: &'a Event,
    /// The leader's first own line showing that it is no longer leader.
    pub own_end: Option<&'a Event>,
    pub until: Option<Timestamp>,
}

impl<'a> LeaderTerm<'a> {
    fn new(life: usize, term: Option<u64>, leader: MemberIndex, line: &'a Event) -> Self {
        Self { life, term, leader, from: line.at, won: false, line, own_end: None, until: None }
    }
}

/// Returns the leaderships, ordered by term.
pub(super) fn find(cluster: &Cluster) -> Vec<LeaderTerm<'_>> {
    let mut all = numbered(cluster);
    let numbered = all.len();
    for event in &cluster.events {
        if all.len() < numbered + MAX_UNNUMBERED {
            add_unnumbered(cluster, event, &mut all);
        }
    }
    if let Some(earlier) = before_all(cluster, all.first()) {
        all.insert(0, earlier);
    }
    if let Some(first) = all.first_mut().filter(|first| !first.won) {
        // A log without an election implies the same leader since its first line, unless that leader started later.
        let found = match first.line.kind {
            EventKind::Follows => first.line.leader,
            EventKind::HigherTerm => first.line.peer,
            _ => None,
        };
        let is_news = found == Some(first.leader) && cluster.reader.server.is_none();
        let follower = (cluster.reader.followers_name_leaders && !is_news).then_some(first.line.me);
        let witnesses = [Some(first.leader), follower];
        let calm = |&member: &MemberIndex| {
            cluster.members[member].has_info
                && !cluster.before(member, first.from - SECOND).any(|event| event.kind.sets_role())
        };
        let begins = witnesses.into_iter().flatten().filter(calm).filter_map(|member| cluster.members[member].log);
        let started = cluster.before(first.leader, first.from).find(|event| event.kind == EventKind::Started);
        if started.is_none() {
            first.from = begins.map(|(begin, _)| begin).fold(first.from, Timestamp::min);
        }
        // The same holds for the leader's own log, if it starts with the end of that leadership.
        let end = first_role(cluster, first.leader)
            .filter(|end| cluster.members[end.me].has_info && gives_up(end) && first.from - end.at < MISSED);
        let fits = |end: &&Event| end.old_term.or(end.term).zip(first.term).is_none_or(|(own, term)| own >= term);
        if let Some((begin, _)) = end.filter(fits).and(cluster.members[first.leader].log) {
            first.from = first.from.min(begin);
        }
    }
    let (mut next, mut returns) = (None, BTreeMap::new());
    for led in all.iter_mut().rev() {
        if !led.won {
            led.from = led.from.min(next.unwrap_or(Timestamp::MAX));
        }
        // A line from the member's next leadership does not end this one.
        let again = returns.insert(led.leader, led.from).filter(|_| !is_logged(cluster, led));
        led.own_end = own_end(cluster, led).filter(|end| again.is_none_or(|again| end.at < again));
        // Without INFO lines, the member may have restarted and won again unseen.
        led.own_end.take_if(|end| cluster.lacks_info(end.me) && next.is_some_and(|next| end.at > next + BEFORE));
        let until = led.own_end.map(|end| end.at).into_iter().chain(next).min();
        led.until = until
            .or_else(|| vanished(cluster, led))
            .or_else(|| abandoned(cluster, led))
            .map(|until| until.max(led.from));
        next = Some(led.from);
    }
    all
}

fn numbered(cluster: &Cluster) -> Vec<LeaderTerm<'_>> {
    let mut terms = BTreeMap::<(usize, u64, MemberIndex), LeaderTerm>::new();
    let mut fresh = vec![None; cluster.members.len()];
    let (mut lives, mut highest) = (Vec::new(), None::<(u64, Timestamp)>);
    for event in &cluster.events {
        let leader = match event.kind {
            EventKind::Started if event.term.or(event.old_term) == Some(0) => {
                // Ignore a member's very first start: it does not indicate a re-created cluster, and its clock may be
                // wrong.
                fresh[event.me] = cluster.before(event.me, event.at - 1).find(|e| e.kind.sets_role()).map(|_| event.at);
                continue;
            }
            EventKind::Won => Some(event.me),
            EventKind::Follows => event.leader,
            _ => continue,
        };
        let (Some(leader), Some(term)) = (leader, event.term) else { continue };
        if highest.is_some_and(|(high, at)| term <= high && fresh[leader] > Some(at)) {
            lives.push(event.at);
            highest = None;
        }
        highest = highest.filter(|&(high, _)| high >= term).or(Some((term, event.at)));
        let led =
            terms.entry((lives.len(), term, leader)).or_insert(LeaderTerm::new(lives.len(), Some(term), leader, event));
        if event.kind == EventKind::Won {
            (led.from, led.line) = (event.at, event);
        }
        // A member that has just started may learn of a leader that was elected long ago.
        let new = || {
            cluster
                .before(event.me, event.at)
                .take(8)
                .any(|e| e.kind == EventKind::Voted || e.kind == EventKind::LostLeader)
        };
        led.won |= event.kind == EventKind::Won || (cluster.reader.server.is_none() && new());
    }
    for event in &cluster.events {
        let shown = match event.kind {
            EventKind::TimedOut | EventKind::LostLeader => event.leader.zip(event.old_term),
            EventKind::Follows | EventKind::TakesOver => event.peer.zip(event.old_term),
            EventKind::Transferring | EventKind::SteppedDown | EventKind::Specific(ServerEvent::Leading) => {
                event.old_term.map(|term| (event.me, term))
            }
            EventKind::LowerTerm if is_late_response(cluster, event) => event.term.map(|term| (event.me, term)),
            _ if event.detail == Detail::FromLeader => event.peer.zip(event.term),
            _ => None,
        };
        let Some((leader, term)) = shown else { continue };
        let life = lives.partition_point(|&since| since <= event.at);
        // This term is only inferred, so it must not override an explicit line.
        if terms.range((life, term, 0)..=(life, term, MemberIndex::MAX)).next().is_none() {
            terms.insert((life, term, leader), LeaderTerm::new(life, Some(term), leader, event));
        }
    }
    let mut all: Vec<LeaderTerm> = terms.into_values().collect();
    // A term has a second leader only if each claims it. Otherwise the winner's own line counts, or the latest report.
    let is_hearsay = |led: &LeaderTerm| led.line.me != led.leader;
    all.sort_by_key(|led| (led.life, led.term, is_hearsay(led), if is_hearsay(led) { -led.from } else { led.from }));
    let is_unidentified = |led: &LeaderTerm| cluster.members[led.leader].anonymous;
    all.dedup_by(|other, first| {
        (other.life, other.term) == (first.life, first.term)
            && (is_hearsay(other)
                || ((is_unidentified(other) || is_unidentified(first)) && other.line.text == first.line.text))
    });
    all
}

/// Adds the leadership implied by a line that names a leader but no term.
fn add_unnumbered<'a>(cluster: &Cluster, event: &'a Event, all: &mut Vec<LeaderTerm<'a>>) {
    let leader = match event.kind {
        EventKind::GotVoteRequest | EventKind::Follower | EventKind::Announced => event.leader,
        EventKind::Won if event.term.is_none() => Some(event.me),
        EventKind::Silent | EventKind::SteppedDown | EventKind::LateHeartbeat | EventKind::Configured => Some(event.me),
        EventKind::Specific(ServerEvent::Leading) => Some(event.me),
        EventKind::TimedOut if event.old_term.is_none() && cluster.lacks_info(event.me) => event.leader,
        // A timeout may be logged long after the leadership, but a refusal is immediate.
        EventKind::Unreachable if event.detail == Detail::AsLeader && event.refused && cluster.lacks_info(event.me) => {
            Some(event.me)
        }
        _ => None,
    };
    let Some(leader) = leader else { return };
    let position = all.partition_point(|led| led.from <= event.at);
    // The leader's log would show any election win between this line and its next term.
    if let Some(next) = all.get_mut(position).filter(|next| next.leader == leader && !next.won && event.me == leader)
        && cluster.members[leader].has_info
        && cluster.members[leader].log.is_some_and(|(_, last)| last >= next.from)
    {
        next.from = event.at;
        return;
    }
    let earlier = |back: usize| position.checked_sub(back).map(|n| &all[n]);
    let won = event.kind == EventKind::Won;
    if won && earlier(1).is_some_and(|led| led.leader == leader && !led.won && event.at - led.from < SECOND) {
        // A follower, or another thread of the winner, logged the result first.
        let led = &mut all[position - 1];
        *led = LeaderTerm { won, ..LeaderTerm::new(led.life, led.term, leader, event) };
        return;
    }
    let may_be = |anonymous: MemberIndex, named: MemberIndex| {
        cluster.members[anonymous].anonymous && cluster.members[named].log.is_none()
    };
    let has_other_name = |led: &LeaderTerm| {
        event.me != led.leader && led.line.me != leader && (may_be(led.leader, leader) || may_be(leader, led.leader))
    };
    // A paused leader steps down long after its successor has won.
    let may_be_known = |led: &LeaderTerm| event.kind == EventKind::SteppedDown || has_other_name(led);
    if !won && cluster.lacks_info(event.me) && earlier(1).is_some_and(may_be_known) {
        return;
    }
    if !won && cluster.lacks_info(leader) {
        let previous = all[..position].iter().rposition(|led| led.leader == leader);
        if previous.is_some_and(|n| !knows_end(cluster, event, &all[n..position])) {
            return;
        }
    } else if let Some(current) = earlier(1).filter(|_| !won) {
        let stale = earlier(2).is_some_and(|old| old.leader == leader) && event.at - current.from < STALE;
        // The member's own log would have recorded its election win.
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
        _ => all.insert(position, LeaderTerm { won, ..LeaderTerm::new(life, None, leader, event) }),
    }
}

/// Whether the writer of `event` already knew that the first of `leaders` had ended. Only then does `event` show that
/// the same member leads again.
fn knows_end(cluster: &Cluster, event: &Event, leaders: &[LeaderTerm]) -> bool {
    let [old, later @ ..] = leaders else { return false };
    let mut own = cluster.before(event.me, event.at - SECOND).take(MAX_READ).take_while(|line| line.at >= old.from);
    // It had contact with a follower after another member was seen to lead.
    if event.kind == EventKind::Silent && later.last().is_some_and(|led| event.at - event.duration > led.from + SECOND)
    {
        return true;
    }
    if event.me == old.leader {
        let is_stale = |end: &Event| event.kind == EventKind::Unreachable && event.at < end.at + BEFORE;
        return own.any(|line| (gives_up(line) || line.kind == EventKind::TimedOut) && !is_stale(line));
    }
    let is_later = |member| later.iter().any(|led| led.leader == member);
    is_later(event.me) || own.any(|line| line.leader.is_some_and(is_later))
}

/// Finds a leader that precedes all known ones, from indirect evidence: a follower's timeout, or a message sent as
/// leader.
///
/// Such a line may appear long after the leadership has ended, so it counts only at the start of the input.
fn before_all<'a>(cluster: &'a Cluster, first: Option<&LeaderTerm>) -> Option<LeaderTerm<'a>> {
    let shown = |event: &Event| match event.kind {
        EventKind::TimedOut | EventKind::LostLeader => event.leader,
        EventKind::Follows | EventKind::TakesOver => event.peer,
        EventKind::StopsSending | EventKind::Resigned | EventKind::SnapshotSent | EventKind::TransferBegun => {
            own(cluster, event)
        }
        EventKind::LowerTerm => None,
        _ if event.detail == Detail::AsLeader => own(cluster, event),
        _ => None,
    };
    let early = cluster.events.iter().take_while(|event| first.is_none_or(|first| event.at <= first.from));
    let (line, leader) = early.take(MAX_READ).find_map(|event| Some((event, shown(event)?)))?;
    let was = first_role(cluster, leader).filter(|end| end.kind == EventKind::HigherTerm && line.me == leader);
    let is_known = first.is_some_and(|first| first.leader == leader && !first.won);
    // The winner's own lines at the time of its win do not indicate an earlier leadership.
    let is_next = first.is_some_and(|first| first.leader == leader && line.latest() >= first.from);
    let term = was
        .and_then(|end| end.old_term)
        .filter(|&term| first.is_none_or(|first| first.term.is_none_or(|it| it > term)));
    (!is_known && !is_next).then(|| LeaderTerm::new(0, term, leader, line))
}

/// Returns the writer of a leader-only line, unless its log shows that the line was written after it stopped leading.
fn own(cluster: &Cluster, event: &Event) -> Option<MemberIndex> {
    // A leader has voted for itself, so this is a late response from an earlier leadership.
    if cluster
        .before(event.me, event.at)
        .take(MAX_READ)
        .any(|line| line.number < event.number && line.text.contains(" vote: 0]"))
    {
        return None;
    }
    // A candidate logs the same line as a leader when it becomes a follower.
    let stated = |role: &Event| role.kind != EventKind::Follower || event.kind == EventKind::Resigned;
    let leads = |role: &Event| gives_up(role) && (stated(role) || event.at <= role.latest() + SLACK);
    first_role(cluster, event.me).is_none_or(leads).then_some(event.me)
}

/// Whether the line reports a heartbeat response for a term that the writer led just before its log starts.
fn is_late_response(cluster: &Cluster, event: &Event) -> bool {
    let mut earlier = cluster.before(event.me, event.at).take(MAX_READ);
    event.detail == Detail::AsLeader && earlier.all(|other| !other.kind.sets_role() && other.kind != EventKind::Follows)
}

fn first_role(cluster: &Cluster, member: MemberIndex) -> Option<&Event> {
    let tells = |kind: EventKind| {
        kind.sets_role()
            || matches!(
                kind,
                EventKind::HigherTerm
                    | EventKind::TimedOut
                    | EventKind::Follows
                    | EventKind::LostLeader
                    | EventKind::Resigned
            )
    };
    cluster.since(member, Timestamp::MIN).find(|event| tells(event.kind))
}

/// Whether this event can end a leadership.
fn gives_up(event: &Event) -> bool {
    matches!(
        event.kind,
        EventKind::Stopping
            | EventKind::SteppedDown
            | EventKind::HigherTerm
            | EventKind::Follower
            | EventKind::Resigned
    )
}

/// Returns the time at which the followers lost the last leader, if no later line shows that it still leads.
fn abandoned(cluster: &Cluster, led: &LeaderTerm) -> Option<Timestamp> {
    let names = |event: &&Event| event.leader == Some(led.leader) && event.at >= led.from;
    let loss = |member: MemberIndex| {
        let named = cluster.before(member, Timestamp::MAX).take(MAX_READ).find(names);
        let lost = named.filter(|event| matches!(event.kind, EventKind::TimedOut | EventKind::LostLeader));
        let campaigns = || leaderless::period(cluster, member).filter(|it| !it.open && it.first.at >= led.from);
        lost.or_else(|| Some(campaigns()?.first)).map(|event| event.at)
    };
    let losses: Vec<Option<Timestamp>> = (0..cluster.members.len()).map(loss).collect();
    let at = losses.iter().flatten().copied().min()?;
    let stays = |member: MemberIndex| {
        let (_, end) = cluster.members[member].log?;
        let follows = cluster.since(member, at).any(|event| names(&event));
        Some(losses[member].is_none() && (follows || end > at + if member == led.leader { 0 } else { BEFORE }))
    };
    (0..cluster.members.len()).all(|member| stays(member) != Some(true)).then_some(at)
}

fn is_logged(cluster: &Cluster, led: &LeaderTerm) -> bool {
    cluster.members[led.leader].has_info && cluster.members[led.leader].log.is_some_and(|(first, _)| first <= led.from)
}

fn own_end<'a>(cluster: &'a Cluster, led: &LeaderTerm<'a>) -> Option<&'a Event> {
    let ends = |kind: EventKind| {
        kind.sets_role() || matches!(kind, EventKind::HigherTerm | EventKind::RemovedSelf | EventKind::Resigned)
    };
    if led.line.kind == EventKind::LowerTerm && led.line.me == led.leader {
        return Some(led.line);
    }
    let mut own = cluster.since(led.leader, led.from);
    if led.line.kind == EventKind::Won {
        own.by_ref().take(MAX_READ).find(|&event| std::ptr::eq(event, led.line));
    }
    let end =
        own.find(|event| ends(event.kind) || (event.kind == EventKind::LostLeader && event.leader == Some(event.me)))?;
    let soon = own.take_while(|event| event.at - end.at < MAX_TRANSFER_TIME && event.kind != EventKind::Started);
    let handed = || {
        soon.into_iter()
            .find(|event| matches!(event.kind, EventKind::HigherTerm | EventKind::Follower | EventKind::RemovedSelf))
    };
    Some(if end.kind == EventKind::Stopping { handed().unwrap_or(end) } else { end })
}

/// Returns the time at which the followers lost the last leader, if its process exited and never came back.
fn vanished(cluster: &Cluster, led: &LeaderTerm) -> Option<Timestamp> {
    let leader = Some(led.leader);
    let alive = |event: &Event| event.me == led.leader || (event.kind == EventKind::Reached && event.peer == leader);
    let tail = || cluster.events.iter().rev().take_while(|event| event.at >= led.from && !alive(event));
    tail().find(|event| event.peer == leader && event.failure == Failure::Closed)?;
    let missed = tail()
        .filter(|event| event.leader == leader && matches!(event.kind, EventKind::TimedOut | EventKind::LostLeader));
    missed.last().map(|event| event.at)
}
