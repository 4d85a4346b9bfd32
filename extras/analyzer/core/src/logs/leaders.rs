//! Determines the leader of each term and the start and end of its leadership.
//!
//! An election win is logged by the winner or by a follower. If neither line is present, a later line may still name
//! the leader, such as a follower's timeout or vote rejection.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::detail::Detail;
use super::downtime::Downtimes;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{CLOCK_TOLERANCE, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use super::leaderless;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use crate::Timestamp;

/// The maximum time that a leader takes to transfer leadership on shutdown.
const MAX_TRANSFER_TIME: i64 = 10 * SECOND;
/// How long a follower may keep naming the old leader, because old messages arrive after a partition heals.
const MAX_STALE_TIME: i64 = 30 * SECOND;
/// The maximum time from a shutdown request until the peers notice: systemd kills the process after 90 s.
const MAX_SHUTDOWN_TIME: i64 = 90 * SECOND;
/// The maximum number of leaders known only from lines without a term. Each insertion shifts the list.
const MAX_LEADERS_WITHOUT_TERM: usize = 1000;

/// One leader in one term.
pub(super) struct LeaderTerm<'a> {
    /// The number of times the cluster had been re-created. Terms restart each time.
    pub incarnation: usize,
    pub term: Option<u64>,
    pub leader: MemberIndex,
    pub started_at: Timestamp,
    /// Whether a line records the election win. If not, `started_at` is the earliest time at which the logs show this
    /// leader.
    pub is_win_logged: bool,
    /// The line that shows this leadership.
    pub evidence: &'a Event,
    /// The leader's first own line showing that it is no longer leader.
    pub end_line: Option<&'a Event>,
    /// The time by which the leadership had certainly ended; `outage` looks for earlier evidence. `None` if the member
    /// is still leader at the end of the input.
    pub ended_at: Option<Timestamp>,
}

impl<'a> LeaderTerm<'a> {
    fn new(incarnation: usize, term: Option<u64>, leader: MemberIndex, line: &'a Event) -> Self {
        Self {
            incarnation,
            term,
            leader,
            started_at: line.at,
            is_win_logged: false,
            evidence: line,
            end_line: None,
            ended_at: None,
        }
    }
}

/// Returns the leaderships, ordered by term.
pub(super) fn find_leaderships<'a>(cluster: &'a Cluster, downtimes: &Downtimes) -> Vec<LeaderTerm<'a>> {
    let mut leaders = leaders_with_terms(cluster);
    let limit = leaders.len() + MAX_LEADERS_WITHOUT_TERM;
    for event in &cluster.events {
        if leaders.len() < limit {
            add_leader_without_term(cluster, event, &mut leaders);
        }
    }

    if let Some(earlier) = earliest_leader(cluster, leaders.first()) {
        leaders.insert(0, earlier);
    }
    if let Some(first) = leaders.first_mut()
        && !first.is_win_logged
    {
        extend_to_log_start(cluster, first);
    }
    set_end_times(cluster, downtimes, &mut leaders);
    leaders
}

/// Moves the start of the first leadership, whose election is not logged, back to the start of the logs that imply it.
fn extend_to_log_start(cluster: &Cluster, leadership: &mut LeaderTerm) {
    // A follower that has only just learned of the leader says nothing about the time before.
    let discovered_leader = match leadership.evidence.kind {
        EventKind::FollowsLeader => leadership.evidence.leader,
        EventKind::HigherTerm => leadership.evidence.peer,
        _ => None,
    };
    let is_discovery = discovered_leader == Some(leadership.leader) && cluster.format.server.is_none();
    let mut witnesses = vec![leadership.leader];
    if cluster.format.followers_name_leaders && !is_discovery {
        witnesses.push(leadership.evidence.writer);
    }

    // A log without an election implies the same leader since its first line, unless that leader started later.
    let first_seen = leadership.started_at;
    let has_restarted =
        cluster.events_before(leadership.leader, first_seen).any(|event| event.kind == EventKind::Started);
    if !has_restarted {
        for witness in witnesses {
            let member = &cluster.members[witness];
            let has_changed_role =
                cluster.events_before(witness, first_seen - SECOND).any(|event| event.kind.sets_role());
            if let Some(log) = member.log
                && member.has_info_lines
                && !has_changed_role
            {
                leadership.started_at = leadership.started_at.min(log.start);
            }
        }
    }

    // The same holds for the leader's own log, if it starts with the end of that leadership.
    let leader = &cluster.members[leadership.leader];
    if let Some(log) = leader.log
        && let Some(line) = first_role_line(cluster, leadership.leader)
    {
        let ends_leadership =
            leader.has_info_lines && can_end_leadership(line) && leadership.started_at - line.at < MAX_SHUTDOWN_TIME;
        let is_from_earlier_term =
            line.old_term.or(line.term).zip(leadership.term).is_some_and(|(line_term, term)| line_term < term);
        if ends_leadership && !is_from_earlier_term {
            leadership.started_at = leadership.started_at.min(log.start);
        }
    }
}

/// Determines when each leadership ended, from the last to the first.
fn set_end_times<'a>(cluster: &'a Cluster, downtimes: &Downtimes, leaders: &mut [LeaderTerm<'a>]) {
    let mut successor_start: Option<Timestamp> = None;
    let mut next_start_by_member = BTreeMap::new();
    for leadership in leaders.iter_mut().rev() {
        if !leadership.is_win_logged
            && let Some(successor_start) = successor_start
        {
            leadership.started_at = leadership.started_at.min(successor_start);
        }

        let next_own_start = next_start_by_member.insert(leadership.leader, leadership.started_at);
        if let Some(line) = find_end_line(cluster, leadership) {
            // A line from the member's next leadership does not end this one.
            let is_from_next_leadership =
                !is_fully_logged(cluster, leadership) && next_own_start.is_some_and(|start| line.at >= start);
            // Without INFO lines, the member may have restarted and won again unseen.
            let is_too_late = cluster.lacks_info_lines(line.writer)
                && successor_start.is_some_and(|start| line.at > start + MAX_DETECTION_TIME);
            if !is_from_next_leadership && !is_too_late {
                leadership.end_line = Some(line);
            }
        }

        let logged_end = [leadership.end_line.map(|line| line.at), successor_start].into_iter().flatten().min();
        let end = logged_end.map(|end| early_exit_time(downtimes, leadership, end).unwrap_or(end));
        let end = end.or_else(|| exit_time(cluster, leadership)).or_else(|| abandonment_time(cluster, leadership));
        leadership.ended_at = end.map(|end| end.max(leadership.started_at));
        successor_start = Some(leadership.started_at);
    }
}

/// Returns the time of the leader's exit if that was so long before `end` that a diagnosis at `end` would miss it.
fn early_exit_time(downtimes: &Downtimes, leadership: &LeaderTerm, end: Timestamp) -> Option<Timestamp> {
    let exit = downtimes.abrupt_exit(leadership.leader, leadership.started_at, end)?;
    (end - exit.at > MAX_DETECTION_TIME).then_some(exit.at)
}

/// Leaderships by incarnation, term and leader.
type LeadersByTerm<'a> = BTreeMap<(usize, u64, MemberIndex), LeaderTerm<'a>>;

/// Returns the leaderships whose term is known, in order.
fn leaders_with_terms(cluster: &Cluster) -> Vec<LeaderTerm<'_>> {
    let mut leaders_by_term = LeadersByTerm::new();
    let recreation_times = add_stated_leaders(cluster, &mut leaders_by_term);
    for event in &cluster.events {
        let Some((leader, term)) = implied_leader(cluster, event) else { continue };
        let incarnation = recreation_times.partition_point(|&at| at <= event.at);
        // This term is only inferred, so it must not override an explicit line.
        let keys_of_term = (incarnation, term, 0)..=(incarnation, term, MemberIndex::MAX);
        if leaders_by_term.range(keys_of_term).next().is_none() {
            leaders_by_term
                .insert((incarnation, term, leader), LeaderTerm::new(incarnation, Some(term), leader, event));
        }
    }

    // A term has a second leader only if each claims it. Otherwise the winner's own line counts, or the latest report.
    let mut leaders: Vec<LeaderTerm> = leaders_by_term.into_values().collect();
    let is_reported_by_peer = |leadership: &LeaderTerm| leadership.evidence.writer != leadership.leader;
    let is_anonymous = |leadership: &LeaderTerm| cluster.members[leadership.leader].is_anonymous;
    leaders.sort_by_key(|leadership| {
        let time_order = if is_reported_by_peer(leadership) { -leadership.started_at } else { leadership.started_at };
        (leadership.incarnation, leadership.term, is_reported_by_peer(leadership), time_order)
    });
    leaders.dedup_by(|later, earlier| {
        let is_same_term = later.incarnation == earlier.incarnation && later.term == earlier.term;
        let is_same_line =
            (is_anonymous(later) || is_anonymous(earlier)) && later.evidence.text == earlier.evidence.text;
        is_same_term && (is_reported_by_peer(later) || is_same_line)
    });
    leaders
}

/// Adds the leaderships that a winner or a follower logs. Returns the times at which the cluster was re-created.
fn add_stated_leaders<'a>(cluster: &'a Cluster, leaders_by_term: &mut LeadersByTerm<'a>) -> Vec<Timestamp> {
    // The time at which each member last restarted without its data.
    let mut wiped_at: Vec<Option<Timestamp>> = vec![None; cluster.members.len()];
    let mut recreation_times = Vec::new();
    // The highest term so far, and the time of its first line.
    let mut highest: Option<(u64, Timestamp)> = None;

    for event in &cluster.events {
        let leader = match event.kind {
            EventKind::Started if event.term.or(event.old_term) == Some(0) => {
                // Ignore a member's very first start: it does not indicate a re-created cluster, and its clock may be
                // wrong.
                let has_run_before =
                    cluster.events_before(event.writer, event.at - 1).any(|earlier| earlier.kind.sets_role());
                wiped_at[event.writer] = has_run_before.then_some(event.at);
                continue;
            }
            EventKind::WonElection => Some(event.writer),
            EventKind::FollowsLeader => event.leader,
            _ => continue,
        };

        let Some(leader) = leader else { continue };
        let Some(term) = event.term else { continue };

        // A wiped member that leads an old term again belongs to a new cluster.
        if let Some((highest_term, reached_at)) = highest
            && term <= highest_term
            && wiped_at[leader] > Some(reached_at)
        {
            recreation_times.push(event.at);
            highest = None;
        }

        if highest.is_none_or(|(highest_term, _)| term > highest_term) {
            highest = Some((term, event.at));
        }

        let incarnation = recreation_times.len();
        let new_leadership = LeaderTerm::new(incarnation, Some(term), leader, event);
        let leadership = leaders_by_term.entry((incarnation, term, leader)).or_insert(new_leadership);
        if event.kind == EventKind::WonElection {
            leadership.started_at = event.at;
            leadership.evidence = event;
            leadership.is_win_logged = true;
        } else if cluster.format.server.is_none() && follows_election(cluster, event) {
            leadership.is_win_logged = true;
        }
    }
    recreation_times
}

/// Whether the writer has just taken part in an election. If not, it may be learning of a leader elected long ago.
fn follows_election(cluster: &Cluster, event: &Event) -> bool {
    const MAX_LINES_PER_ELECTION: usize = 8;

    let mut recent_events = cluster.events_before(event.writer, event.at).take(MAX_LINES_PER_ELECTION);
    recent_events.any(|recent| matches!(recent.kind, EventKind::Voted | EventKind::LostLeader))
}

/// Returns the leader and the term that `event` mentions in passing.
fn implied_leader(cluster: &Cluster, event: &Event) -> Option<(MemberIndex, u64)> {
    match event.kind {
        EventKind::ElectionTimeout | EventKind::LostLeader => event.leader.zip(event.old_term),
        EventKind::FollowsLeader | EventKind::AskedToTakeOver => event.peer.zip(event.old_term),
        EventKind::Transferring | EventKind::SteppedDown | EventKind::Specific(ServerEvent::Leading) => {
            event.old_term.map(|term| (event.writer, term))
        }
        EventKind::LowerTerm if is_late_response(cluster, event) => event.term.map(|term| (event.writer, term)),
        _ if event.detail == Detail::FromLeader => event.peer.zip(event.term),
        _ => None,
    }
}

/// Returns the member that `event` shows to be leader, without a term.
fn leader_without_term(cluster: &Cluster, event: &Event) -> Option<MemberIndex> {
    let lacks_info_lines = cluster.lacks_info_lines(event.writer);
    match event.kind {
        EventKind::GotVoteRequest | EventKind::Follower | EventKind::LeaderAnnounced => event.leader,
        EventKind::WonElection if event.term.is_none() => Some(event.writer),
        EventKind::PeerSilent | EventKind::SteppedDown | EventKind::LateHeartbeat | EventKind::VotersChanged => {
            Some(event.writer)
        }
        EventKind::Specific(ServerEvent::Leading) => Some(event.writer),
        EventKind::ElectionTimeout if event.old_term.is_none() && lacks_info_lines => event.leader,
        // A timeout may be logged long after the leadership, but a refusal is immediate.
        EventKind::PeerUnreachable if event.detail == Detail::SentAsLeader && event.is_refused && lacks_info_lines => {
            Some(event.writer)
        }
        _ => None,
    }
}

/// Adds the leadership implied by a line that names a leader but no term.
fn add_leader_without_term<'a>(cluster: &Cluster, event: &'a Event, leaders: &mut Vec<LeaderTerm<'a>>) {
    let Some(leader) = leader_without_term(cluster, event) else { return };
    let position = leaders.partition_point(|leadership| leadership.started_at <= event.at);
    let is_win = event.kind == EventKind::WonElection;

    // The leader's log would show any election win between this line and its next term.
    let member = &cluster.members[leader];
    if let Some(successor) = leaders.get_mut(position)
        && successor.leader == leader
        && !successor.is_win_logged
        && event.writer == leader
        && member.has_info_lines
        && member.log.is_some_and(|log| log.end >= successor.started_at)
    {
        successor.started_at = event.at;
        return;
    }

    // A follower, or another thread of the winner, may have logged the result first.
    if is_win
        && let Some(current) = leaders[..position].last_mut()
        && current.leader == leader
        && !current.is_win_logged
        && event.at - current.started_at < SECOND
    {
        *current =
            LeaderTerm { is_win_logged: true, ..LeaderTerm::new(current.incarnation, current.term, leader, event) };
        return;
    }

    if !is_win && may_refer_to_earlier_leader(cluster, event, leader, &leaders[..position]) {
        return;
    }

    let incarnation = leaders[..position].last().map_or(0, |current| current.incarnation);
    match leaders.get_mut(position) {
        Some(successor) if successor.leader == leader && !successor.is_win_logged => successor.started_at = event.at,
        // Another member's clock may be ahead.
        Some(successor)
            if successor.leader == leader
                && event.writer != leader
                && successor.started_at - event.at < MAX_STALE_TIME => {}
        _ => leaders.insert(
            position,
            LeaderTerm { is_win_logged: is_win, ..LeaderTerm::new(incarnation, None, leader, event) },
        ),
    }
}

/// Whether `event`, which names `leader`, may refer to one of `earlier_leaders` rather than to a new leadership.
fn may_refer_to_earlier_leader(
    cluster: &Cluster,
    event: &Event,
    leader: MemberIndex,
    earlier_leaders: &[LeaderTerm],
) -> bool {
    let Some((current, predecessors)) = earlier_leaders.split_last() else { return false };

    if cluster.lacks_info_lines(event.writer) {
        let may_be_alias = |anonymous: MemberIndex, named: MemberIndex| {
            cluster.members[anonymous].is_anonymous && !cluster.has_log(named)
        };
        let may_be_same_member = event.writer != current.leader
            && current.evidence.writer != leader
            && (may_be_alias(current.leader, leader) || may_be_alias(leader, current.leader));
        // A paused leader steps down long after its successor has won.
        if event.kind == EventKind::SteppedDown || may_be_same_member {
            return true;
        }
    }

    if cluster.lacks_info_lines(leader) {
        let previous_leadership = earlier_leaders.iter().rposition(|leadership| leadership.leader == leader);
        return previous_leadership
            .is_some_and(|index| !writer_knows_leadership_ended(cluster, event, &earlier_leaders[index..]));
    }

    let is_stale = predecessors.last().is_some_and(|previous| previous.leader == leader)
        && event.at - current.started_at < MAX_STALE_TIME;
    // The member's own log would have recorded its election win.
    let would_be_logged =
        cluster.members[leader].log.is_some_and(|log| log.start <= current.started_at && event.at <= log.end);
    current.leader == leader || is_stale || would_be_logged
}

/// Whether the writer of `event` already knew that the first of `leaders` had ended. Only then does `event` show that
/// the same member leads again.
fn writer_knows_leadership_ended(cluster: &Cluster, event: &Event, leaders: &[LeaderTerm]) -> bool {
    let [previous, successors @ ..] = leaders else { return false };
    let mut writer_events = cluster
        .events_before(event.writer, event.at - SECOND)
        .take(MAX_SCANNED_EVENTS)
        .take_while(|line| line.at >= previous.started_at);

    // The writer had contact with a follower after another member was seen to lead.
    if event.kind == EventKind::PeerSilent
        && successors.last().is_some_and(|leadership| event.at - event.duration > leadership.started_at + SECOND)
    {
        return true;
    }

    if event.writer == previous.leader {
        let is_stale =
            |end_line: &Event| event.kind == EventKind::PeerUnreachable && event.at < end_line.at + MAX_DETECTION_TIME;
        return writer_events
            .any(|line| (can_end_leadership(line) || line.kind == EventKind::ElectionTimeout) && !is_stale(line));
    }
    let is_successor = |member| successors.iter().any(|leadership| leadership.leader == member);
    is_successor(event.writer) || writer_events.any(|line| line.leader.is_some_and(is_successor))
}

/// Finds a leader that precedes all known ones, from indirect evidence: a follower's timeout, or a message sent as
/// leader.
///
/// Such a line may appear long after the leadership has ended, so it counts only at the start of the input.
fn earliest_leader<'a>(cluster: &'a Cluster, first: Option<&LeaderTerm>) -> Option<LeaderTerm<'a>> {
    let early_events = cluster.events.iter().take_while(|event| first.is_none_or(|first| event.at <= first.started_at));
    let (line, leader) =
        early_events.take(MAX_SCANNED_EVENTS).find_map(|event| Some((event, former_leader(cluster, event)?)))?;

    // The line may be about the first known leadership. That is true of the winner's lines at the time of its win.
    if let Some(first) = first
        && first.leader == leader
        && (!first.is_win_logged || line.latest_possible_at() >= first.started_at)
    {
        return None;
    }

    // The leader names its own term when it learns of a higher one.
    let stated_term = match first_role_line(cluster, leader) {
        Some(end_line) if end_line.kind == EventKind::HigherTerm && line.writer == leader => end_line.old_term,
        _ => None,
    };
    let next_term = first.and_then(|first| first.term);
    let term = stated_term.filter(|&term| next_term.is_none_or(|next_term| next_term > term));
    Some(LeaderTerm::new(0, term, leader, line))
}

/// Returns the member that `event` shows to have led at some earlier time.
fn former_leader(cluster: &Cluster, event: &Event) -> Option<MemberIndex> {
    match event.kind {
        EventKind::ElectionTimeout | EventKind::LostLeader => event.leader,
        EventKind::FollowsLeader | EventKind::AskedToTakeOver => event.peer,
        EventKind::StoppedReplicating | EventKind::Resigned | EventKind::SnapshotSent | EventKind::TransferBegun => {
            writer_if_leader(cluster, event)
        }
        EventKind::LowerTerm => None,
        _ if event.detail == Detail::SentAsLeader => writer_if_leader(cluster, event),
        _ => None,
    }
}

/// Returns the writer of a leader-only line, unless its log shows that the line was written after it stopped leading.
fn writer_if_leader(cluster: &Cluster, event: &Event) -> Option<MemberIndex> {
    // A leader has voted for itself, so this is a late response from an earlier leadership.
    let mut earlier_events = cluster.events_before(event.writer, event.at).take(MAX_SCANNED_EVENTS);
    if earlier_events.any(|line| line.line_number < event.line_number && line.text.contains(" vote: 0]")) {
        return None;
    }

    let Some(role_change) = first_role_line(cluster, event.writer) else { return Some(event.writer) };
    // A candidate logs the same line as a leader when it becomes a follower.
    let is_unambiguous = role_change.kind != EventKind::Follower || event.kind == EventKind::Resigned;
    let was_leader = can_end_leadership(role_change)
        && (is_unambiguous || event.at <= role_change.latest_possible_at() + CLOCK_TOLERANCE);
    was_leader.then_some(event.writer)
}

/// Whether the line reports a heartbeat response for a term that the writer led just before its log starts.
fn is_late_response(cluster: &Cluster, event: &Event) -> bool {
    let mut earlier_events = cluster.events_before(event.writer, event.at).take(MAX_SCANNED_EVENTS);
    event.detail == Detail::SentAsLeader
        && earlier_events.all(|line| !line.kind.sets_role() && line.kind != EventKind::FollowsLeader)
}

/// Returns the first line of `member` that reveals its role.
fn first_role_line(cluster: &Cluster, member: MemberIndex) -> Option<&Event> {
    let reveals_role = |kind: EventKind| {
        kind.sets_role()
            || matches!(
                kind,
                EventKind::HigherTerm
                    | EventKind::ElectionTimeout
                    | EventKind::FollowsLeader
                    | EventKind::LostLeader
                    | EventKind::Resigned
            )
    };
    cluster.events_since(member, Timestamp::MIN).find(|event| reveals_role(event.kind))
}

/// Whether this event can end a leadership.
fn can_end_leadership(event: &Event) -> bool {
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
fn abandonment_time(cluster: &Cluster, leadership: &LeaderTerm) -> Option<Timestamp> {
    let members = 0..cluster.members.len();
    let loss_times: Vec<Option<Timestamp>> =
        members.clone().map(|member| loss_time(cluster, leadership, member)).collect();
    let first_loss = loss_times.iter().flatten().copied().min()?;

    for member in members.filter(|&member| loss_times[member].is_none()) {
        let Some(log) = cluster.members[member].log else { continue };
        let still_follows = cluster.events_since(member, first_loss).any(|event| names_leader(event, leadership));
        // A follower needs time to notice the loss.
        let detection_time = if member == leadership.leader { 0 } else { MAX_DETECTION_TIME };
        if still_follows || log.end > first_loss + detection_time {
            return None;
        }
    }
    Some(first_loss)
}

/// Returns the time at which `member` lost this leader for good, if it did.
fn loss_time(cluster: &Cluster, leadership: &LeaderTerm, member: MemberIndex) -> Option<Timestamp> {
    let last_mention = cluster
        .events_before(member, Timestamp::MAX)
        .take(MAX_SCANNED_EVENTS)
        .find(|event| names_leader(event, leadership));
    if let Some(line) = last_mention
        && matches!(line.kind, EventKind::ElectionTimeout | EventKind::LostLeader)
    {
        return Some(line.at);
    }

    let period = leaderless::final_period(cluster, member)?;
    let start = period.first_line.at;
    if period.may_have_ended || start < leadership.started_at { None } else { Some(start) }
}

fn names_leader(event: &Event, leadership: &LeaderTerm) -> bool {
    event.leader == Some(leadership.leader) && event.at >= leadership.started_at
}

/// Whether the leader's log would show every change of its role since this leadership started.
fn is_fully_logged(cluster: &Cluster, leadership: &LeaderTerm) -> bool {
    let leader = &cluster.members[leadership.leader];
    leader.has_info_lines && leader.log.is_some_and(|log| log.start <= leadership.started_at)
}

/// Returns the leader's first own line showing that it is no longer leader.
fn find_end_line<'a>(cluster: &'a Cluster, leadership: &LeaderTerm<'a>) -> Option<&'a Event> {
    if leadership.evidence.kind == EventKind::LowerTerm && leadership.evidence.writer == leadership.leader {
        return Some(leadership.evidence);
    }

    let mut leader_events = cluster.events_since(leadership.leader, leadership.started_at);
    if leadership.evidence.kind == EventKind::WonElection {
        // Skip the lines that precede the win but have the same timestamp.
        leader_events.by_ref().take(MAX_SCANNED_EVENTS).find(|&event| std::ptr::eq(event, leadership.evidence));
    }
    let end_line = leader_events.find(|event| match event.kind {
        EventKind::HigherTerm | EventKind::RemovedSelf | EventKind::Resigned => true,
        EventKind::LostLeader => event.leader == Some(event.writer),
        kind => kind.sets_role(),
    })?;

    if end_line.kind != EventKind::Stopping {
        return Some(end_line);
    }

    // A leader that is shutting down leads until it has transferred its leadership.
    let mut shutdown_events = leader_events
        .take_while(|event| event.at - end_line.at < MAX_TRANSFER_TIME && event.kind != EventKind::Started);
    let transfer_line = shutdown_events
        .find(|event| matches!(event.kind, EventKind::HigherTerm | EventKind::Follower | EventKind::RemovedSelf));
    Some(transfer_line.unwrap_or(end_line))
}

/// Returns the time at which the followers lost the last leader, if its process exited and never came back.
fn exit_time(cluster: &Cluster, leadership: &LeaderTerm) -> Option<Timestamp> {
    let leader = Some(leadership.leader);
    let is_sign_of_life = |event: &Event| {
        event.writer == leadership.leader || (event.kind == EventKind::PeerConnected && event.peer == leader)
    };
    let final_events =
        || cluster.events.iter().rev().take_while(|event| event.at >= leadership.started_at && !is_sign_of_life(event));
    let has_exited = final_events().any(|event| event.peer == leader && event.failure == Failure::Closed);
    if !has_exited {
        return None;
    }

    // The events are in reverse order, so the last one is the earliest.
    let losses = final_events().filter(|event| {
        event.leader == leader && matches!(event.kind, EventKind::ElectionTimeout | EventKind::LostLeader)
    });
    losses.last().map(|loss| loss.at)
}
