//! Rules that find the cause in the leader's own process: a shutdown, a transfer, a slow disk, an exit or a pause.

use super::{Finding, STOPPING, finding};
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::impairments::{AFTER_FATAL, stated_cause};
use crate::logs::incident::{BEFORE, Incident, MAX_READ, SLACK};
use crate::logs::stamp::SECOND;
use crate::logs::warnings::{Weight, message};
use crate::time::{duration, of_day};
use crate::{Cause, Level};

/// A process that restarts within this time cannot have been paused or partitioned and then killed by a health check.
const QUICK_RESTART: i64 = 5 * SECOND;

/// Rule: the leader was shut down or removed. Consul and Nomad servers remove themselves when they leave.
pub(super) fn ordered<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (name, leader) = (incident.name, incident.leader);
    let stop =
        incident.own_before().filter(|e| e.kind == EventKind::Stopping && e.at > incident.lost - STOPPING).last();
    // The stop signal must precede the closed connection that the peers saw, whatever the leader's clock says.
    let stop = stop.or(incident.closed().and(incident.led.own_end).filter(|end| end.kind == EventKind::Stopping));
    let removal =
        incident.events().take_while(|event| event.at <= incident.lost + SLACK).find(|event| match event.kind {
            EventKind::Removed => event.peer == Some(leader),
            EventKind::RemovedSelf => event.me == leader,
            EventKind::Configured | EventKind::Voters if incident.cluster.members[leader].anonymous => false,
            EventKind::Configured => event.me == leader && !event.voters.is_empty() && !event.voters.contains(&leader),
            // A member that is catching up applies old configurations.
            EventKind::Voters if incident.led.own_end.is_some_and(|end| end.kind == EventKind::Started) => false,
            EventKind::Voters => event.me == leader && !event.voters.contains(&leader),
            _ => false,
        });
    if let Some(stop) = stop.filter(|_| removal.is_none()) {
        let handed = incident.own_before().find(|event| event.kind == EventKind::Transferring);
        let how = if handed.is_some() { " and transferred leadership" } else { "" };
        let back = incident.own_after().find(|event| event.kind == EventKind::Started);
        let again = back.map(|back| format!(" It restarted {} later.", duration(back.at - stop.at)));
        let explanation =
            format!("{name} began shutting down at {}{how}.{}", of_day(stop.at), again.unwrap_or_default());
        return Some(finding(Cause::Shutdown, true, explanation, [Some(stop), handed, back]));
    }
    let explanation = match (stop, of_day(removal?.at)) {
        (Some(stop), at) => format!("{name} began shutting down at {} and left the cluster at {at}.", of_day(stop.at)),
        (None, at) => format!("A configuration change removed {name} from the voters at {at}."),
    };
    Some(finding(Cause::ConfigurationChange, true, explanation, [stop, removal]))
}

/// Rule: the leader logged a fatal error and nothing after it, or a blocking error just before it lost its term.
pub(super) fn logged_error<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let Incident { cluster, leader, led, name, .. } = *incident;
    let from = if led.won { led.from } else { led.from.min(incident.onset - STOPPING) };
    let until = led.own_end.map_or(incident.lost + SLACK, |end| end.latest().min(incident.lost + SECOND));
    let own = || cluster.warnings.between(from, until).filter(|(_, _, line)| line.me == leader);
    let is_final = |line: &Event| {
        cluster.since(leader, line.at + SECOND).next().is_none_or(|e| e.kind == EventKind::Started)
            || led.own_end.is_some_and(|end| end.at <= line.at + SECOND)
    };
    let fatal = own().find(|(template, _, line)| template.level == Level::Fatal && is_final(line));
    let blocking = own().find(|(template, _, line)| {
        let can_depose = template.condition.is_some_and(|it| {
            it.weight == Weight::Blocking && matches!(it.cause, Cause::DiskFull | Cause::LoggedError)
        });
        // A leader also logs the errors of its followers.
        can_depose && !line.text.contains("peer") && line.at >= incident.onset - BEFORE
    });
    let (template, group, line) = fatal.or(blocking)?;
    let mut explanation = match fatal {
        Some(_) => format!("{name} stopped with a fatal error: “{}”.", message(line)),
        None => format!("Just before the change, {name} logged an error: “{}”.", message(line)),
    };
    // The fatal line may be only an assertion that follows the real error.
    let earlier = blocking.filter(|_| template.condition.is_none());
    if let Some((_, _, line)) = earlier {
        explanation += &format!(" It also logged: “{}”.", message(line));
    }
    let condition = template.condition.or(earlier.and_then(|(template, ..)| template.condition));
    // A panic has no timestamp, so it may have come after the change.
    let sure = fatal.is_some() && (group.origin.is_timed || incident.closed().is_some());
    Some(Finding {
        fault: (sure && group.origin.is_timed).then(|| (line.at, line.at, String::new())),
        next: Some(condition.map_or(AFTER_FATAL, |condition| condition.next)),
        ..finding(
            stated_cause(template),
            sure,
            explanation,
            [Some(line), earlier.map(|(_, _, line)| line), incident.closed()],
        )
    })
}

/// Rule: the successor won without a timeout, and only then did the old leader close its connections.
pub(super) fn left_after_election<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let next = incident.next.filter(|next| next.won && next.leader != incident.leader)?;
    let closed = incident.failures_to(Failure::Closed).next()?;
    // Both records must be in one log, so that their order is certain. They may share a line.
    let mut earlier =
        incident.cluster.before(closed.me, closed.at).take(MAX_READ).take_while(|e| e.at > closed.at - 2 * SECOND);
    let elected = earlier.find(|e| {
        e.kind == EventKind::Follows && e.leader == Some(next.leader) && (e.number, e.at) < (closed.number, closed.at)
    })?;
    let is_timeout =
        |e: &Event| matches!(e.kind, EventKind::TimedOut | EventKind::PreCandidate | EventKind::GotVoteRequest);
    if !incident.cluster.reader.logs_transfers
        || incident.own_after().next().is_some()
        || incident.events().any(|e| is_timeout(e) && e.at <= closed.at)
    {
        return None;
    }
    let explanation = format!(
        "{} closed its connection {} after its successor had won, so it probably transferred leadership and shut down.",
        incident.name,
        duration(closed.at - elected.at)
    );
    Some(finding(Cause::Shutdown, false, explanation, [Some(elected), Some(closed)]))
}

/// Rule: the leader was asked to step down and then did, but no line shows the transfer itself.
pub(super) fn asked_to_step_down<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end = incident.led.own_end.filter(|end| matches!(end.kind, EventKind::HigherTerm | EventKind::Follower))?;
    let asked = incident.own_before().find(|e| e.kind == EventKind::TransferBegun && end.at - e.at < 2 * SECOND)?;
    let explanation = format!("{} began to give up leadership at {}.", incident.name, of_day(asked.at));
    Some(finding(Cause::Transfer, false, explanation, [Some(asked), Some(end)]))
}

/// Rule: Vault initializes a new cluster in one term, then restarts Raft and leads the next term.
pub(super) fn initialised<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end = incident.led.own_end.filter(|end| end.kind == EventKind::Started)?;
    let line = incident.own_before().find(|e| e.kind == EventKind::Initialised && end.at - e.at < QUICK_RESTART)?;
    let explanation = format!("{} initialized the cluster and then restarted Raft. This is expected.", incident.name);
    Some(finding(Cause::Shutdown, true, explanation, [Some(line), Some(end)]))
}

pub(super) fn transfer<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let near = |event: &Event| (event.at - incident.lost).abs() <= 2 * SECOND;
    let taken = incident.taken;
    let handed = incident.own_before().find(|event| event.kind == EventKind::Transferring && near(event));
    let (at, to) = taken.map(|event| (event.at, event.me)).or_else(|| {
        let to = handed?.peer?;
        incident.next.is_none_or(|next| next.leader == to).then_some((handed?.at, to))
    })?;
    let (name, to) = (incident.name, incident.cluster.name(to));
    let begun = incident.own_before().find(|event| event.kind == EventKind::TransferBegun && near(event));
    let closed = incident.failures_to(Failure::Closed).find(|event| (at..at + BEFORE).contains(&event.at));
    let explanation = format!("{name} transferred leadership to {to} at {}.", of_day(at));
    // If the leader logged neither the transfer nor its new role, its log does not cover that time.
    let ended = incident.led.own_end.is_some_and(|end| end.kind != EventKind::Started);
    let logged = incident.has_log() && (handed.is_some() || (ended && !incident.cluster.reader.logs_transfers));
    // If the process exited immediately and its log shows no reason, the log was filtered.
    let unexplained = closed.is_some_and(|closed| closed.at < at + 2 * SECOND)
        && !incident.own_after().any(|event| event.kind == EventKind::Stopping && event.at < at + BEFORE);
    if closed.is_some() && (!logged || unexplained) {
        let explanation = format!("{explanation} Its connections then closed, so it was probably shutting down.");
        return Some(finding(Cause::Shutdown, false, explanation, [taken, closed]));
    }
    // etcd also transfers leadership on shutdown. A log with only the Raft library's lines does not show the signal.
    let whole = incident.led.line.kind == EventKind::Won
        || incident.has_log_for(BEFORE)
        || !incident.cluster.reader.logs_transfers;
    // A campaign whose timeout line is missing looks like a transfer, but the old leader does not follow at once.
    let is_prompt = handed.is_some()
        || incident.led.own_end.is_some_and(|end| end.latest() >= at - 3 * SLACK && end.at <= at + SECOND);
    let sure = logged && whole && is_prompt && (begun.is_some() || handed.is_none());
    let doubt = if sure {
        ""
    } else {
        " A leader may also do this when it shuts down; the lines that would confirm this are missing."
    };
    Some(finding(Cause::Transfer, sure, explanation + doubt, [begun, handed, taken]))
}

/// Rule: slow disk. A pause during fsync is also logged as a slow fsync, but only a running leader logs other lines
/// meanwhile.
pub(super) fn slow_disk<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let syncs = || incident.own_before().chain(incident.own_after()).filter(|event| event.kind == EventKind::SlowSync);
    let sync = syncs().filter(|sync| incident.covers(sync)).max_by_key(|sync| sync.duration)?;
    let began = sync.at - sync.duration;
    let awake = incident.own_after().find(|event| event.at > began + SLACK && event.latest() < sync.at - SLACK);
    let again = syncs()
        .find(|other| !std::ptr::eq(*other, sync) && (other.at - sync.at).abs() < sync.duration + other.duration);
    let asked = incident.missed.is_some_and(|missed| missed.latest() < sync.at - 2 * SLACK);
    if awake.is_none() && again.is_none() && asked {
        return None;
    }
    let (name, took) = (incident.name, duration(sync.duration));
    let explanation =
        format!("A disk sync on {name} took {took}, starting at {}, and blocked the leader.", of_day(began));
    Some(finding(Cause::SlowDisk, awake.or(again).is_some(), explanation, [Some(sync), again]))
}

pub(super) fn process_ended<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (name, first) = (incident.name, incident.own_after().next());
    // In a mixed file, the leader's later lines, including its shutdown, may have been dropped.
    let dropped = incident.cluster.mixed && !incident.cluster.reader.logs_transfers;
    if dropped || first.is_some_and(|event| event.kind != EventKind::Started) {
        return None;
    }
    let by = incident.elected();
    let last = incident.own_before().find(|event| event.kind != EventKind::Started);
    let alive = last.map_or(incident.led.from, |event| event.at);
    let closed = incident.failures_to(Failure::Closed).find(|event| event.at <= by && event.last >= alive - SLACK);
    let back = first.map(|back| format!(" It restarted at {}.", of_day(back.at))).unwrap_or_default();
    let ran_on = first.is_none() && incident.cluster.members[incident.leader].log.is_some_and(|(_, last)| last > by);
    // A killed process does not close its replication pipelines first.
    if let Some(last) = last.filter(|last| last.kind == EventKind::StopsSending && last.at > incident.onset - BEFORE)
        && !ran_on
        && closed.or(first).is_some()
    {
        let explanation = format!(
            "{name} stopped replicating at {} and then exited, which suggests a graceful shutdown.{back}",
            of_day(last.at)
        );
        return Some(finding(Cause::Shutdown, false, explanation, [Some(last), closed, first]));
    }
    let (sure, explanation) = match (closed, first) {
        (Some(closed), _) if !ran_on => {
            let (witness, at) = (incident.cluster.name(closed.me), of_day(closed.at));
            let sure =
                incident.has_log() && !incident.lacks_info() && (first.is_some() || rules_out_stop(incident, closed));
            let log = match incident.log_end() {
                _ if sure => "its own log ends abruptly without a shutdown".to_owned(),
                _ if incident.lacks_info() => "a graceful shutdown cannot be ruled out".to_owned(),
                Some(end) => format!(
                    "its log ends at {}; if lines are missing, a graceful shutdown is also possible",
                    of_day(end)
                ),
                None => "without its log, a graceful shutdown cannot be ruled out".to_owned(),
            };
            (
                sure,
                format!(
                    "The process of {name} ended: {witness} found its connection closed or refused at {at}, and \
                     {log}.{back}"
                ),
            )
        }
        (None, Some(start)) if incident.has_log() => {
            let sure = incident.missed.is_some_and(|missed| start.at - missed.at < QUICK_RESTART)
                && incident.failures_to(Failure::TimedOut).next().is_none();
            let doubt = if sure { "" } else { ": its process or its host died, or it hung and was killed later" };
            (sure, format!("The log of {name} ends abruptly without a shutdown{doubt}.{back}"))
        }
        _ => return None,
    };
    let fault = closed.map(|closed| (closed.at.min(incident.onset), closed.at, String::new()));
    Some(Finding { fault, ..finding(Cause::ProcessEnded, sure, explanation, [closed, first]) })
}

/// Whether the peers' logs rule out a graceful shutdown, given that the leader's log may have been collected too early.
/// A shutdown would have transferred leadership to the winner. If a peer reconnects later, the log is certainly
/// incomplete.
fn rules_out_stop(incident: &Incident, closed: &Event) -> bool {
    let mut later = incident.cluster.since(closed.me, closed.at).take(MAX_READ);
    incident.cluster.reader.logs_transfers
        && incident.next.is_none_or(|next| next.line.kind == EventKind::Won)
        && !later.any(|event| event.kind == EventKind::Reached && event.peer == Some(incident.leader))
}

/// Rule: the leader logged a stall. A heartbeat can also be delayed by the disk or a lock, but then logging continues.
pub(super) fn stalled<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (name, woke) = (incident.name, incident.own_after().next()?);
    let stall = incident
        .own_after()
        .find(|e| matches!(e.kind, EventKind::LateHeartbeat | EventKind::SlowSync) && incident.covers(e))?;
    let (began, took) = (stall.at - stall.duration, duration(stall.duration));
    let silent = woke.latest() >= stall.at - 3 * SLACK && stall.at > incident.onset + SLACK;
    let synced = incident.own_after().any(|event| event.kind == EventKind::SlowSync && incident.covers(event));
    let detail = match (silent, synced) {
        (true, false) => ", and did not react to the election",
        (_, true) => ". A disk sync took just as long, so a slow disk is also possible",
        (false, false) => ". It logged no slow sync, but a slow disk is also possible",
    };
    let explanation = format!("{name} sent no heartbeats for {took}, starting at {}{detail}.", of_day(began));
    let fault = Some((began, stall.at, format!("stalled for {took}")));
    Some(Finding {
        fault,
        ..finding(Cause::Paused, silent && !synced, explanation, [Some(stall), incident.led.own_end])
    })
}

/// Rule: a running leader soon notices a partition, so one that noticed nothing was paused.
pub(super) fn silent<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Option<Finding<'a>> {
    // In a mixed file, the lines that would disprove the silence may have been dropped.
    if incident.cluster.mixed {
        return None;
    }
    let (name, reader) = (incident.name, incident.cluster.reader);
    let end = incident.led.own_end.filter(|end| !matches!(end.kind, EventKind::Started | EventKind::Stopping))?;
    let woke = incident.own_after().next()?;
    // A quiet log may start when the process resumes. These two events show that the member was still leader.
    let quiet = end.at <= woke.latest() + SECOND
        && (incident.has_log() || matches!(end.kind, EventKind::SteppedDown | EventKind::HigherTerm));
    let own = incident.cluster.before(incident.leader, end.at).take(MAX_READ).take_while(|e| e.at >= end.at - BEFORE);
    let silence =
        own.filter(|e| e.kind == EventKind::Silent && e.last >= end.at - SLACK).min_by_key(|event| event.duration);
    let late = woke.at - incident.missed.map_or(incident.lost, Event::latest).max(incident.lost);
    let unheard = |event: &&Event| {
        event.kind == EventKind::Silent && event.peer == Some(incident.leader) && event.at > incident.lost
    };
    let expired = incident.failures_from(Failure::TimedOut).find(|event| event.at <= woke.latest() + SECOND);
    let witnessed = incident.events().find(unheard).or(expired);
    // A clock that is ahead also makes a prompt reaction look late.
    let clock_of = |member: usize| incident.cluster.members[member].lane.clock;
    let clock = clock_of(incident.leader)
        .and_then(|own| if own.uncertainty_us == 0 { clock_of(incident.next?.leader) } else { Some(own) });
    let proven = witnessed.is_some() || clock.is_some_and(|clock| (1..late / 2).contains(&clock.uncertainty_us));
    let replaced =
        quiet && proven && late > reader.steps_down_within_us && incident.next.is_some_and(|next| next.from < woke.at);
    // The leader measures the silence itself, so clock skew does not matter.
    let overslept =
        reader.logs_silence && silence.zip(lease).is_none_or(|(event, lease)| event.duration > lease * 3 / 2);
    // An excerpt may begin between the two lines.
    let overslept =
        overslept && (silence.is_some() || incident.has_log_for(SLACK) || late > reader.steps_down_within_us);
    if !(if end.kind == EventKind::SteppedDown { overslept } else { replaced }) {
        return None;
    }
    let explanation = format!(
        "{name} logged no Raft activity until {}, and only then stepped down. A running but partitioned leader \
         would have stepped down sooner.",
        of_day(if quiet { woke.at } else { end.at })
    );
    let sure = quiet
        && late > 2 * reader.steps_down_within_us
        && (end.kind == EventKind::SteppedDown || (witnessed.is_some() && incident.has_log()));
    let fault = quiet.then(|| (incident.onset, woke.at, "silent".to_owned()));
    Some(Finding { fault, ..finding(Cause::Paused, sure, explanation, [silence, Some(end), witnessed]) })
}
