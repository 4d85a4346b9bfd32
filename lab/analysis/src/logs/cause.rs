//! Diagnoses why a leadership ended.
//!
//! Each rule looks for evidence of one cause, and the first match wins. Rules based on lines that state a cause run
//! before those based on circumstantial evidence. A finding is `sure` only if the logs also rule out similar causes.
//! `docs/how-to/logs.md` describes the rules for users.

use super::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use super::hints;
use super::incident::{BEFORE, Incident, MAX_READ, SLACK};
use super::leaders::LeaderTerm;
use super::stamp::SECOND;
use crate::time::{count, duration, of_day};
use crate::{Cause, Timestamp};

/// The maximum duration of a graceful shutdown: systemd kills the process after 90 s.
const STOPPING: i64 = 90 * SECOND;
/// A process that restarts within this time cannot have been paused or partitioned and then killed by a health check.
const QUICK_RESTART: i64 = 5 * SECOND;

/// A cause with its evidence.
pub(super) struct Finding<'a> {
    pub cause: Cause,
    pub sure: bool,
    /// The explanation, in one or two sentences.
    pub explanation: String,
    pub lines: Vec<&'a Event>,
    /// The start, end and label of the period during which the fault is known to have lasted.
    pub fault: Option<(Timestamp, Timestamp, String)>,
    /// The member to investigate, if not the leader.
    pub suspect: Option<MemberIndex>,
    /// A slow fsync just before the leader change, even if the diagnosis does not depend on it.
    pub sync: Option<&'a Event>,
}

pub(super) fn finding<'a>(
    cause: Cause,
    sure: bool,
    explanation: String,
    lines: impl IntoIterator<Item = Option<&'a Event>>,
) -> Finding<'a> {
    Finding {
        cause,
        sure,
        explanation,
        lines: lines.into_iter().flatten().collect(),
        fault: None,
        suspect: None,
        sync: None,
    }
}

/// Diagnoses the end of a leadership. `lease` is the shortest loss of contact that any leader has logged.
pub(super) fn explain<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Finding<'a> {
    let own = incident.cluster.reader.server.map(|server| super::servers::explain(server, incident));
    let found = own
        .or_else(|| ordered(incident))
        .or_else(|| initialised(incident))
        .or_else(|| transfer(incident))
        .or_else(|| slow_disk(incident))
        .or_else(|| process_ended(incident))
        .or_else(|| stalled(incident))
        .or_else(|| disrupted(incident))
        .or_else(|| silent(incident, lease))
        .or_else(|| quorum_lost(incident))
        .or_else(|| one_way_partition(incident))
        .or_else(|| partitioned(incident))
        .or_else(|| hints::clock(incident))
        .or_else(|| hints::higher_term(incident));
    let stated = |cause| matches!(cause, Cause::Shutdown | Cause::Transfer | Cause::ConfigurationChange);
    let mut found = found.unwrap_or_else(|| unknown(incident));
    hints::add(incident, &mut found);
    if Some(incident.onset - BEFORE) <= incident.cluster.thinned && !stated(found.cause) {
        found = finding(
            Cause::Unknown,
            false,
            "The relevant lines were dropped because the input is too large; open a shorter period.".into(),
            [],
        );
    }
    found.sure &= !incident.cluster.rough_clocks || stated(found.cause);
    found.sure &= !incident.cluster.mixed && !incident.may_have_two_lanes();
    found.explanation = format!("{} {}", found.explanation, incident.election());
    found.lines.extend(incident.missed.into_iter().chain(incident.next.map(|next| next.line)));
    found
}

/// Rule: the leader was shut down or removed. Consul and Nomad servers remove themselves when they leave.
fn ordered<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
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

/// Rule: Vault initializes a new cluster in one term, then restarts Raft and leads the next term.
fn initialised<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end = incident.led.own_end.filter(|end| end.kind == EventKind::Started)?;
    let line = incident.own_before().find(|e| e.kind == EventKind::Initialised && end.at - e.at < QUICK_RESTART)?;
    let explanation = format!("{} initialized the cluster and then restarted Raft. This is expected.", incident.name);
    Some(finding(Cause::Shutdown, true, explanation, [Some(line), Some(end)]))
}

fn transfer<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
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
    let sure = logged && whole && (begun.is_some() || handed.is_none());
    let doubt = if sure {
        ""
    } else {
        " A leader may also do this when it shuts down; the lines that would confirm this are missing."
    };
    Some(finding(Cause::Transfer, sure, explanation + doubt, [begun, handed, taken]))
}

/// Rule: slow disk. A pause during fsync is also logged as a slow fsync, but only a running leader logs other lines
/// meanwhile.
fn slow_disk<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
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

fn process_ended<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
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
            let sure = incident.has_log() && (first.is_some() || rules_out_stop(incident, closed));
            let log = match incident.log_end() {
                _ if sure => "its own log ends abruptly without a shutdown".to_owned(),
                Some(end) => format!(
                    "its log ends at {}; if lines are missing, a graceful shutdown is also possible",
                    of_day(end)
                ),
                None => "without its log, a graceful shutdown cannot be ruled out".to_owned(),
            };
            (
                sure,
                format!("The process of {name} ended: {witness} found its connection closed at {at}, and {log}.{back}"),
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
fn stalled<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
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
fn silent<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Option<Finding<'a>> {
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
    let clock = incident.cluster.members[incident.leader].lane.clock;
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

/// Rule: the leader stepped down because its followers had exited or their disks had stalled.
fn quorum_lost<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (end, cluster) = (incident.stepped_down()?, incident.cluster);
    let listed = cluster.before(incident.leader, end.at).take(MAX_READ).find(|event| !event.voters.is_empty());
    let voters: Vec<MemberIndex> =
        listed.map_or_else(|| (0..cluster.members.len()).collect(), |event| event.voters.to_vec());
    let followers =
        || voters.iter().copied().filter(|&member| member != incident.leader && !cluster.members[member].anonymous);
    let ended = |member: MemberIndex| {
        let stop = cluster
            .before(member, end.at)
            .take(MAX_READ)
            .find(|e| e.kind.sets_role())
            .filter(|e| e.kind == EventKind::Stopping);
        let runs = cluster
            .since(member, end.at - SECOND)
            .next()
            .is_some_and(|e| e.kind != EventKind::Started && e.at < end.at + BEFORE);
        // A member that is joining or restarting briefly refuses connections.
        let reached = |since: Timestamp| {
            let mut later =
                cluster.before(incident.leader, end.at).take(MAX_READ).take_while(|e| e.at >= since - MAX_MERGE_WINDOW);
            later.any(|e| e.kind == EventKind::Reached && e.peer == Some(member) && e.last >= since)
        };
        let mut closed = incident
            .failures_from(Failure::Closed)
            .filter(|e| e.peer == Some(member) && e.at <= end.latest() + SECOND && !reached(e.last));
        stop.or_else(|| closed.next().filter(|_| !runs))
    };
    let stalled = |member: MemberIndex| {
        incident.events().find(|e| {
            e.me == member && e.kind == EventKind::SlowSync && e.at - e.duration < end.at && e.at > end.at - SECOND
        })
    };
    let gone: Vec<(MemberIndex, &Event)> = followers().filter_map(|member| Some((member, ended(member)?))).collect();
    let slow: Vec<&Event> = followers().filter_map(stalled).collect();
    let stepped = format!("{} stepped down at {} without a quorum", incident.name, of_day(end.at));
    let lines = gone.iter().map(|&(_, line)| line).chain(slow.iter().copied()).chain([end]).map(Some);
    if !gone.is_empty() && 2 * gone.len() >= voters.len() {
        let explanation = format!("{stepped}: {} had exited.", cluster.names(gone.iter().map(|&(member, _)| member)));
        let sure = gone.iter().all(|&(member, _)| cluster.members[member].log.is_some());
        return Some(finding(Cause::QuorumLost, sure, explanation, lines));
    }
    let explanation =
        format!("{stepped}, while {} waited for slow disks.", cluster.names(slow.iter().map(|sync| sync.me)));
    (!slow.is_empty() && 2 * (gone.len() + slow.len()) >= voters.len())
        .then(|| finding(Cause::SlowDisk, false, explanation, lines))
}

/// Rule: one-way partition in which the leader receives messages but its own are lost.
fn one_way_partition<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    incident.missed.and(incident.next.filter(|next| next.leader != incident.leader))?;
    let campaigns =
        incident.events().filter(|e| e.kind.is_campaign() && e.me != incident.leader && e.latest() >= incident.onset);
    let heard =
        campaigns.take(2).find_map(|campaign| incident.response(campaign, |member| member == incident.leader))?;
    let timeout = incident.failures_to(Failure::TimedOut).next()?;
    let name = incident.name;
    let explanation = format!(
        "{name} was running and saw the election immediately, but its heartbeats did not reach the others. The \
         connection from {} to {name} timed out at {}.",
        incident.cluster.name(timeout.me),
        of_day(timeout.at),
    );
    let sure = incident.failures_from(Failure::TimedOut).next().is_none();
    sure.then(|| finding(Cause::OneWayCut, true, explanation, [Some(heard), Some(timeout)]))
}

/// Rule: the leader was running but received no messages from its peers.
fn partitioned<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let (end, name) = (incident.stepped_down()?, incident.name);
    // hashicorp/raft followers do not log a new leader. They name it only when it times out or when rejecting a vote.
    let rejoins = |e: &Event| {
        let named = e.leader.is_some_and(|leader| leader != incident.leader) || e.kind == EventKind::Announced;
        named
            || (matches!(e.kind, EventKind::Follows | EventKind::Won | EventKind::Started | EventKind::GotVote)
                && e.peer != Some(e.me))
    };
    let later = incident.next.and_then(|next| next.until).unwrap_or(Timestamp::MAX);
    let since_end = || incident.own_after().skip_while(|event| !std::ptr::eq(*event, end));
    let alone = || since_end().take_while(|event| !rejoins(event));
    let campaigns: Vec<&Event> =
        alone().filter(|event| event.kind.is_campaign() && event.at < end.at + STOPPING).take(4).collect();
    let heard: Vec<&Event> = campaigns
        .iter()
        .map_while(|&campaign| incident.response(campaign, |member| member != incident.leader))
        .collect();
    let (own, theirs) =
        (incident.failures_from(Failure::TimedOut).next(), incident.failures_to(Failure::TimedOut).next());
    let stepped = format!("{name} was running, lost contact with a quorum, and stepped down at {}.", of_day(end.at));
    // After a short partition, the peers also receive one or two vote requests before the connections recover.
    if heard.len() >= 3
        || (!heard.is_empty() && own.is_some() && theirs.is_none() && incident.cluster.reader.followers_name_leaders)
    {
        let explanation = format!(
            "{stepped} The others then received its vote requests, but it received no responses and saw no new leader."
        );
        let sure = theirs.is_none() && heard.len() > if own.is_some() { 1 } else { 3 };
        return Some(finding(
            Cause::OneWayCut,
            sure,
            explanation,
            [Some(end), campaigns.first().copied(), heard.first().copied(), own],
        ));
    }
    // Followers that stall together also isolate the leader, but then no other leader is elected in the meantime.
    let rival = incident.next.filter(|next| next.leader != incident.leader && next.from - end.at < STOPPING);
    let apart = rival.and_then(|next| {
        // A silence that starts later, or a campaign after the next leadership has ended, belongs to the next fault.
        let unheard = |e: &&Event| {
            e.kind == EventKind::Silent
                && e.me == next.leader
                && e.peer == Some(incident.leader)
                && e.at - e.duration < next.from + SECOND
        };
        let campaign =
            alone().find(|event| event.kind.is_campaign() && event.at > next.from + SLACK && event.at < later);
        // A hashicorp/raft request times out after 10 s, by which time the partition may have healed.
        let back = since_end().find(|event| rejoins(event)).map_or(later, |event| event.at.min(later));
        let timeout =
            || incident.failures_to(Failure::TimedOut).find(|event| (next.from + SECOND..back).contains(&event.at));
        let timeout = || timeout().filter(|_| incident.cluster.reader.followers_name_leaders);
        campaign.or_else(|| incident.events().find(unheard)).or_else(timeout).filter(|_| next.won)
    });
    // Evidence of a one-way partition appears late, so a log that ends during the partition may lack it.
    let ends_early = incident.cluster.members[incident.leader].log.is_some_and(|(_, last)| last < end.at + BEFORE)
        && since_end().all(|event| !rejoins(event))
        && !heard.is_empty();
    let (cause, doubt) = match apart {
        Some(_) if ends_early => {
            (Cause::NetworkCut, " Its log ends during the partition, which may have been one-way.")
        }
        Some(_) => (Cause::NetworkCut, " It was still isolated after the others had elected a leader."),
        None if own.is_some() || campaigns.len() > 1 => {
            (Cause::NetworkCut, " The others may also have stalled or exited.")
        }
        None if rival.is_some() && incident.cluster.reader.logs_silence => (
            Cause::NetworkCut,
            " Nothing shows that it stayed isolated, so the partition was brief or one-way, or the others stalled.",
        ),
        None => (Cause::Unknown, " Possible causes are a brief partition or a brief stall of the followers."),
    };
    Some(finding(cause, apart.is_some() && !ends_early, stepped + doubt, [Some(end), apart, own, theirs]))
}

/// Rule: an isolated member increased its term, which forces the leader to step down when it sees that term.
fn disrupted<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end = incident.led.own_end.filter(|end| end.kind == EventKind::HigherTerm)?;
    let other = end.peer?;
    let elected =
        |next: &&LeaderTerm| end.term.zip(next.term).map_or(next.from <= end.latest(), |(term, won)| won <= term);
    if incident.next.filter(elected).is_some() {
        return None;
    }
    let earlier = incident.cluster.before(other, end.latest() + SLACK).take(MAX_READ);
    let alone = earlier.take_while(|event| !matches!(event.kind, EventKind::Follows | EventKind::Won));
    let campaigns: Vec<&Event> =
        alone.filter(|event| event.kind == EventKind::Candidate && event.term > incident.led.term).collect();
    // Without that member's log, this is indistinguishable from a regular election that it won.
    if campaigns.is_empty() && (end.term.is_none() || incident.next.is_none()) {
        return None;
    }
    let term = end.term.map_or("a higher term".to_owned(), |term| format!("term {term}"));
    let mut explanation = format!(
        "{} contacted {} with {term} at {}, which forced it to step down.",
        incident.cluster.name(other),
        incident.name,
        of_day(end.at)
    );
    if let Some(first) = campaigns.last() {
        explanation +=
            &format!(" It had started {} on its own since {}.", count(campaigns.len(), "election"), of_day(first.at));
    }
    let sure = campaigns.last().is_some_and(|first| campaigns.len() > 1 || first.at < incident.led.from + 2 * SECOND);
    if campaigns.is_empty() {
        return hints::higher_term(incident);
    }
    Some(Finding {
        suspect: Some(other),
        ..finding(Cause::Disrupted, sure, explanation, [campaigns.last().copied(), Some(end)])
    })
}

fn unknown<'a>(incident: &Incident<'a>) -> Finding<'a> {
    let (name, timeout) = (incident.name, incident.failures_to(Failure::TimedOut).next());
    let explanation = match (incident.has_log(), incident.own_after().next()) {
        _ if incident.cluster.mixed => {
            "A file mixes logs of several members, so the relevant lines were skipped.".to_owned()
        }
        (false, _) => format!(
            "The log of {name} is missing for this period. The others cannot distinguish a pause, a slow disk, a \
             partition and a host failure."
        ),
        (true, None) => format!(
            "The log of {name} ends before the leader change. Its host may have failed, or the process may be hung."
        ),
        (true, Some(_)) if !incident.has_log_for(SECOND) => {
            format!("The log of {name} begins at the leader change, so the relevant lines are missing.")
        }
        (true, Some(_)) if incident.stall_of(incident.leader).is_some() => {
            format!("{name} logged neither a shutdown nor a loss of quorum.")
        }
        (true, Some(_)) => {
            format!(
                "{name} logged no stall, shutdown or loss of quorum. Possible causes are a brief stall or packet loss."
            )
        }
    };
    finding(
        Cause::Unknown,
        false,
        explanation,
        [incident.led.own_end.filter(|end| end.at < incident.lost + BEFORE), timeout],
    )
}
