//! Diagnosis rules shared by several of these servers.
//!
//! Each server lists the rules that its logs support. A finding is `sure` only if the logs rule out similar causes.
//! `docs/reference/systems.md` describes the rules for users.

use super::ServerEvent;
use super::end::{FAILOVER, LeadershipEnd, PROMPT};
use crate::Cause;
use crate::logs::cause::{Finding, UNEXPLAINED, finding};
use crate::logs::event::{Event, EventKind, Failure, MemberIndex};
use crate::logs::incident::SLACK;
use crate::logs::stamp::SECOND;
use crate::time::{duration, of_day};

/// The maximum duration of a leadership transfer.
pub(super) const MAX_TRANSFER_TIME: i64 = 2 * SECOND;

/// The longest heartbeat interval, which is MongoDB's. A connected leader learns of an election with its next
/// heartbeat.
const HEARTBEAT: i64 = 2 * SECOND;

/// Rule: the leader was removed from the cluster.
pub(super) fn removed<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let line = end.between(end.onset - FAILOVER, end.over + MAX_TRANSFER_TIME).find(|event| match event.kind {
        EventKind::RemovedSelf => event.me == end.leader && event.at <= end.over + SLACK,
        EventKind::Removed => event.peer == Some(end.leader),
        _ => false,
    })?;
    // An operator may also remove a leader that has just failed.
    let sure = line.at <= end.onset + SLACK;
    let analysis = format!("A configuration change removed {} at {}.", end.name, of_day(line.at));
    Some(finding(Cause::ConfigurationChange, sure, analysis, [Some(line)]))
}

/// Rule: the leader was shut down.
pub(super) fn stopped<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let stop =
        end.own(end.led.from).take_while(|e| e.at <= end.onset + SLACK).find(|e| e.kind == EventKind::Stopping)?;
    let handed = end.shortly_before(EventKind::Transferring, MAX_TRANSFER_TIME, |member| member == end.leader);
    let how = if handed.is_some() { " and transferred leadership" } else { "" };
    let back = end.own(stop.at).find(|event| event.kind == EventKind::Started);
    let again = back.map(|back| format!(" It restarted {} later.", duration(back.at - stop.at)));
    let analysis =
        format!("{} began shutting down at {}{how}.{}", end.name, of_day(stop.at), again.unwrap_or_default());
    Some(finding(Cause::Shutdown, true, analysis, [Some(stop), handed, back]))
}

/// Rule: the leader transferred leadership, or the winner was told to take over.
pub(super) fn transferred<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let (name, own) = (end.name, |member| member == end.leader);
    let winner = |member| end.next.is_some_and(|next| next.leader == member) && member != end.leader;
    let asked = end.shortly_before(EventKind::TransferBegun, MAX_TRANSFER_TIME, own);
    let handed = end.shortly_before(EventKind::Transferring, MAX_TRANSFER_TIME, own);
    let taken = end.shortly_before(EventKind::TakesOver, MAX_TRANSFER_TIME, winner);
    let line = asked.or(handed).or(taken)?;
    let mut analysis = match taken.map(|taken| taken.me).or(handed.and_then(|handed| handed.peer)) {
        Some(to) => format!("{name} transferred leadership to {} at {}.", end.cluster.name(to), of_day(line.at)),
        None => format!("{name} began to transfer leadership at {}.", of_day(line.at)),
    };
    if asked.is_some_and(|asked| asked.text.contains("to write a snapshot")) {
        analysis += " It does this automatically before it writes a snapshot. This is expected.";
    }
    let closed = end.failures(Failure::Closed, line.at - SLACK, line.at + SECOND).next();
    if closed.is_some() {
        analysis += " Its connections closed immediately, so it was probably shutting down.";
    }
    let followed = taken.is_some() || end.rival().is_some_and(|next| next.from < line.at + MAX_TRANSFER_TIME);
    let sure = asked.is_some() || (followed && end.is_logged(line.at - SECOND, line.at));
    if !sure {
        analysis +=
            " A leader may also do this when it is stopped or removed; the lines that would confirm this are missing.";
    }
    Some(finding(Cause::Transfer, sure, analysis, [asked, handed, taken, closed]))
}

/// Rule: the peers found their connections to the leader closed, and its own log ends abruptly.
pub(super) fn process_ended<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let after = |at| end.own(at - SLACK).find(|event| event.kind == EventKind::Started || event.at > at + PROMPT);
    let is_last = |closed: &&Event| match after(closed.at) {
        Some(event) => event.kind == EventKind::Started,
        None => {
            let mut later = end.between(closed.at, end.over + SECOND + PROMPT);
            let is_back = |e: &Event| e.kind == EventKind::Reached && e.peer == closed.peer && e.last > closed.at;
            !end.is_logged(closed.at, closed.at + SECOND) && !later.any(is_back)
        }
    };
    // An address of an unknown member counts only if it keeps failing until the leader change.
    let is_current = |closed: &&Event| closed.peer == Some(end.leader) || closed.last > end.onset - MAX_TRANSFER_TIME;
    let refused =
        end.failures(Failure::Closed, end.onset - FAILOVER, end.over + PROMPT).filter(is_current).find(is_last);
    let closed = refused.or(end.loss.filter(|loss| loss.failure == Failure::Closed).filter(is_last))?;
    let (name, witness, start) = (end.name, end.cluster.name(closed.me), after(closed.at));
    let peer = closed.peer.unwrap_or(end.leader);
    let logged = start.is_some() && end.is_logged(closed.at - SECOND, closed.at);
    // If the server never logs a shutdown, the leader's log cannot rule one out.
    let logs_stop = end.cluster.reader.patterns.iter().any(|sentence| sentence.0 == EventKind::Stopping);
    // A normal election waits for a timeout. An immediate one may be a transfer that only the winner logs.
    let logs_takeover = end.cluster.reader.patterns.iter().any(|sentence| sentence.0 == EventKind::TakesOver);
    let at_once = (end.loss.is_none() || (logs_takeover && !end.server.has_groups))
        && end.won.is_some_and(|won| won < closed.at + SLACK);
    let sure = peer == end.leader && !at_once && (logged || (!logs_stop && refused.is_some()));
    let log = match (logs_stop, logged) {
        _ if at_once => "The election followed immediately, so it may have transferred leadership first.",
        (false, _) => "This server does not log signals, so a graceful shutdown looks like a kill.",
        (true, true) => "Its own log ends abruptly without a shutdown.",
        (true, false) => "Without its log up to its restart, a graceful shutdown cannot be ruled out.",
    };
    let back = start.map(|start| format!(" It restarted at {}.", of_day(start.at))).unwrap_or_default();
    let to = if peer == end.leader { "it" } else { end.cluster.name(peer) };
    let at = of_day(closed.at);
    let analysis = format!(
        "The process of {name} ended: {witness} found its connection to {to} closed or refused at {at}. {log}{back}"
    );
    let fault = Some((closed.at.clamp(end.led.from, end.onset.max(end.led.from)), closed.at, String::new()));
    Some(Finding { fault, ..finding(Cause::ProcessEnded, sure, analysis, [Some(closed), start]) })
}

/// Rule: the leader's log ends abruptly and resumes with a start. A crashed host does not close its connections.
pub(super) fn restarted<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let early = end.led.own_end.filter(|own| own.kind == EventKind::Started && own.at <= end.over);
    // A log with many groups may not mention one of them for a long time, so a later start proves nothing.
    let late = || end.own(end.onset - SLACK).next().filter(|e| e.kind == EventKind::Started && !end.server.has_groups);
    let start = early.or_else(late).filter(|_| end.is_logged(end.onset - SECOND, end.onset))?;
    let sure =
        early.is_some() && end.next.is_some_and(|next| next.line.kind == EventKind::Won) && !end.server.has_groups;
    let doubt = if sure { "" } else { ": its process or its host died, or it hung and was killed later" };
    let analysis = format!(
        "The log of {} ends abruptly without a shutdown{doubt}. It restarted at {}.",
        end.name,
        of_day(start.at)
    );
    Some(finding(Cause::ProcessEnded, sure && end.won.is_some(), analysis, [Some(start)]))
}

/// Rule: the leader logged a stall that covers the time at which the followers lost it.
pub(super) fn stalled<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let woke = end.own(end.onset - PROMPT).next()?;
    let mut waking = end.own(woke.at).take_while(|event| event.at <= woke.at + SECOND);
    let stall = waking
        .find(|e| e.kind == EventKind::Specific(ServerEvent::Stalled) && e.at - e.duration <= end.onset - PROMPT)?;
    let (took, until) = (duration(stall.duration), of_day(stall.at));
    let analysis = format!(
        "{} stalled for up to {took}, until {until}. The cause may be a pause, high load or a slow disk.",
        end.name
    );
    let fault = Some(((stall.at - stall.duration).max(end.led.from), stall.at, format!("stalled for up to {took}")));
    Some(Finding { fault, ..finding(Cause::Paused, false, analysis, [Some(stall)]) })
}

/// Rule: the leader stepped down because at least half of the members had exited.
pub(super) fn quorum_lost<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let own = end.led.own_end.filter(|own| own.kind == EventKind::SteppedDown)?;
    end.rival().is_none_or(|next| next.from > own.at + end.server.notices_within_us).then_some(())?;
    let lines = || end.between(own.at - FAILOVER, own.at + SECOND).filter(|event| event.me == end.leader);
    let gone = |member: MemberIndex| {
        let last =
            lines().rfind(|e| e.peer == Some(member) && matches!(e.kind, EventKind::Unreachable | EventKind::Reached));
        last.filter(|last| last.kind == EventKind::Unreachable && last.failure == Failure::Closed)
    };
    let gone: Vec<&Event> = (0..end.cluster.members.len()).filter_map(gone).collect();
    let listed = end.cluster.before(end.leader, own.at).find(|event| event.kind == EventKind::Voters);
    let voters = listed.map_or(end.cluster.members.len(), |event| event.voters.len());
    let names = end.cluster.names(gone.iter().filter_map(|event| event.peer));
    let analysis = format!(
        "{} stepped down at {} without a quorum: its connections to {names} were closed or refused.",
        end.name,
        of_day(own.at)
    );
    (!gone.is_empty() && 2 * gone.len() >= voters)
        .then(|| finding(Cause::QuorumLost, listed.is_some(), analysis, gone.into_iter().chain([own]).map(Some)))
}

/// Returns the leader's own lines about a timeout or a lost quorum around the leader change.
fn troubles<'a>(end: &LeadershipEnd<'_, 'a>, until: i64) -> impl Iterator<Item = &'a Event> + use<'a> {
    let own_end = end.led.own_end;
    let is_trouble = move |event: &&Event| match event.kind {
        EventKind::Unreachable | EventKind::Specific(ServerEvent::Failed) => event.failure == Failure::TimedOut,
        EventKind::SteppedDown => own_end.is_some_and(|own| own.at == event.at),
        _ => false,
    };
    end.own(end.onset - PROMPT).take_while(move |event| event.at <= until).filter(is_trouble)
}

/// Rule: one-way partition. The leader learned of the election immediately, yet connections timed out.
pub(super) fn one_way_partition<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let (won, soon) = (end.rival()?.from, end.server.notices_within_us);
    let heard = end.first_contact(end.onset - SLACK).filter(|heard| heard.at <= won + soon.min(HEARTBEAT + PROMPT))?;
    let woke = end
        .own(heard.at)
        .take_while(|e| e.at < heard.at + SECOND)
        .any(|e| e.kind == EventKind::Specific(ServerEvent::Waited));
    // A leader that has just resumed also learns of the election, but then the peers reconnect to it.
    let is_lasting = |failure: &&Event| {
        let mut later = end.between(failure.at, failure.at.max(heard.at) + SECOND + PROMPT);
        !later.any(|e| {
            e.kind == EventKind::Reached && (e.me, e.peer) == (failure.me, failure.peer) && e.last > failure.at
        })
    };
    let theirs = end.failures(Failure::TimedOut, end.onset - FAILOVER / 2, won + 2 * soon).find(is_lasting);
    let own = troubles(end, won + soon).find(|event| event.kind != EventKind::SteppedDown).filter(is_lasting);
    let timeout = theirs.or(own).filter(|_| !woke)?;
    let analysis = format!(
        "{} was running and saw the election at {}, but its messages did not reach the others. A connection of {} \
         timed out at {}.",
        end.name,
        of_day(heard.at),
        end.cluster.name(timeout.me),
        of_day(timeout.at),
    );
    // A partition that has just healed looks the same at first.
    let mut later = end.failures(Failure::TimedOut, heard.at + SECOND, won + 2 * soon).filter(is_lasting);
    let alone = end.own(heard.at + SECOND).take_while(|event| event.at < won + 2 * soon);
    let sure = end.next.is_some_and(|next| next.line.kind == EventKind::Won)
        && (later.next().is_some() || alone.into_iter().any(|event| event.kind == EventKind::NoLeader));
    Some(finding(Cause::OneWayCut, sure, analysis, [Some(heard), Some(timeout)]))
}

/// Rule: the leader was running but had no contact with its peers. After a pause it would hear from them immediately.
pub(super) fn partitioned<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let heard = end.first_contact(end.onset - SLACK);
    let trouble = troubles(end, end.over + FAILOVER).next()?;
    heard.is_none_or(|heard| heard.at > trouble.at + SECOND).then_some(())?;
    let soon = end.server.notices_within_us;
    let apart = end.rival().filter(|next| {
        (next.from - trouble.at).abs() <= 2 * soon
            && trouble.at <= next.from + soon
            && heard.is_none_or(|heard| heard.at > next.from + PROMPT)
            && end.is_logged(trouble.at, trouble.at.max(next.from) + SECOND)
    });
    let stepped = end.led.own_end.filter(|own| own.kind == EventKind::SteppedDown && own.at <= trouble.at + 2 * soon);
    // Losing one follower does not cost a leader its quorum.
    stepped.or(apart.map(|_| trouble))?;
    let noticed = match stepped {
        Some(own) => format!("lost contact with a quorum, and stepped down at {}", of_day(own.at)),
        None => format!("and its connection timed out at {}", of_day(trouble.at)),
    };
    let doubt = match apart {
        Some(_) => "It did not see the others' election. The logs do not show the direction of the partition.",
        None => "The others may also have stalled or exited.",
    };
    let theirs = end.failures(Failure::TimedOut, end.onset - soon, end.over + 2 * soon).next();
    let analysis = format!("{} was running, {noticed}. {doubt}", end.name);
    Some(finding(Cause::NetworkCut, apart.is_some(), analysis, [Some(trouble), stepped, theirs]))
}

/// Rule: the leader was paused. It noticed nothing, then heard from its peers as soon as it resumed logging.
pub(super) fn paused<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let (next, woke) = (end.rival()?, end.own(end.onset - SLACK).next()?);
    let heard = end.first_contact(woke.at).filter(|heard| heard.at <= woke.at + SECOND)?;
    let waited = end
        .own(woke.at)
        .take_while(|e| e.at < woke.at + SECOND)
        .find(|e| e.kind == EventKind::Specific(ServerEvent::Waited));
    if woke.kind == EventKind::Started || (woke.at <= next.from + PROMPT && waited.is_none()) {
        return None;
    }
    let sure = woke.at > next.from + end.server.notices_within_us && end.is_logged(end.onset - SECOND, woke.at);
    let doubt = match sure {
        true => "A running but partitioned leader would have noticed sooner.",
        false => "A brief partition is also possible.",
    };
    let analysis = format!(
        "{} logged no sign of the leader change until {}, when it heard from the others. {doubt}",
        end.name,
        of_day(woke.at)
    );
    let fault = sure.then(|| (end.onset, woke.at, "silent".to_owned()));
    Some(Finding { fault, ..finding(Cause::Paused, sure, analysis, [Some(woke), Some(heard), waited]) })
}

pub(super) fn unknown<'a>(end: &LeadershipEnd<'_, 'a>) -> Finding<'a> {
    let (name, heard) = (end.name, end.first_contact(end.onset - SLACK));
    let analysis = match end.rival() {
        _ if end.cluster.is_excerpt() => UNEXPLAINED.to_owned(),
        _ if !end.incident.has_log() => format!(
            "The log of {name} is missing for this period. The others cannot distinguish a pause, a slow disk, a \
             partition and a host failure."
        ),
        _ if end.own(end.onset - SLACK).next().is_none() && !end.is_logged(end.onset, end.over) => {
            format!(
                "The log of {name} ends before the leader change. Its host may have failed, or the process may be hung."
            )
        }
        Some(next) if heard.is_some_and(|heard| heard.at <= next.from + SLACK) => format!(
            "{name} was running and saw the election immediately. The logs do not show why {} started it; a \
             single broken link can cause this.",
            end.cluster.name(next.leader)
        ),
        _ => format!("{UNEXPLAINED} {}", end.server.ambiguous_causes),
    };
    let own = end.led.own_end.filter(|own| own.at < end.over + 2 * FAILOVER && own.kind != EventKind::Won);
    finding(Cause::Unknown, false, analysis, [end.loss, own])
}
