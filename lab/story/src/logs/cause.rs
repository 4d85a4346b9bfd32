//! Diagnoses why a leadership ended.
//!
//! Each rule looks for evidence of one cause, and the first match wins. Rules based on lines that state a cause run
//! before those based on circumstantial evidence. A finding is `sure` only if the logs also rule out similar causes.
//! `docs/how-to/logs.md` describes the rules for users.

use super::event::{Event, Failure, MAX_FOLD, What, Who};
use super::hints;
use super::leaders::Led;
use super::scene::{BEFORE, MAX_READ, SLACK, Scene};
use super::stamp::SECOND;
use crate::time::{count, duration, of_day};
use crate::{At, Cause};

/// The maximum duration of a graceful shutdown: systemd kills the process after 90 s.
const STOPPING: i64 = 90 * SECOND;
/// A process that restarts within this time cannot have been paused or partitioned and then killed by a health check.
const QUICK_RESTART: i64 = 5 * SECOND;

/// A cause with its evidence.
pub(super) struct Finding<'a> {
    pub cause: Cause,
    pub sure: bool,
    /// The explanation, in one or two sentences.
    pub story: String,
    pub lines: Vec<&'a Event>,
    /// The start, end and label of the period during which the fault is known to have lasted.
    pub fault: Option<(At, At, String)>,
    /// The member to investigate, if not the leader.
    pub suspect: Option<Who>,
    /// A slow fsync just before the leader change, even if the diagnosis does not depend on it.
    pub sync: Option<&'a Event>,
}

pub(super) fn finding<'a>(
    cause: Cause,
    sure: bool,
    story: String,
    lines: impl IntoIterator<Item = Option<&'a Event>>,
) -> Finding<'a> {
    Finding { cause, sure, story, lines: lines.into_iter().flatten().collect(), fault: None, suspect: None, sync: None }
}

/// Diagnoses the end of a leadership. `lease` is the shortest loss of contact that any leader has logged.
pub(super) fn explain<'a>(scene: &Scene<'a>, lease: Option<i64>) -> Finding<'a> {
    let own = scene.cluster.reader.server.map(|server| super::servers::explain(server, scene));
    let found = own
        .or_else(|| ordered(scene))
        .or_else(|| initialised(scene))
        .or_else(|| transfer(scene))
        .or_else(|| slow_disk(scene))
        .or_else(|| process_ended(scene))
        .or_else(|| stalled(scene))
        .or_else(|| disrupted(scene))
        .or_else(|| silent(scene, lease))
        .or_else(|| quorum_lost(scene))
        .or_else(|| unheard(scene))
        .or_else(|| cut_off(scene))
        .or_else(|| hints::clock(scene))
        .or_else(|| hints::higher_term(scene));
    let stated = |cause| matches!(cause, Cause::Shutdown | Cause::Transfer | Cause::ConfigurationChange);
    let mut found = found.unwrap_or_else(|| unknown(scene));
    hints::add(scene, &mut found);
    if Some(scene.onset - BEFORE) <= scene.cluster.thinned && !stated(found.cause) {
        found = finding(
            Cause::Unknown,
            false,
            "The relevant lines were dropped because the input is too large; open a shorter period.".into(),
            [],
        );
    }
    found.sure &= !scene.cluster.rough_clocks || stated(found.cause);
    found.sure &= !scene.cluster.mixed && !scene.may_have_two_lanes();
    found.story = format!("{} {}", found.story, scene.election());
    found.lines.extend(scene.missed.into_iter().chain(scene.next.map(|next| next.line)));
    found
}

/// Rule: the leader was shut down or removed. Consul and Nomad servers remove themselves when they leave.
fn ordered<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let (name, leader) = (scene.name, scene.leader);
    let stop = scene.own_before().filter(|e| e.what == What::Stopping && e.at > scene.lost - STOPPING).last();
    // The stop signal must precede the closed connection that the peers saw, whatever the leader's clock says.
    let stop = stop.or(scene.closed().and(scene.led.own_end).filter(|end| end.what == What::Stopping));
    let removal = scene.events().take_while(|event| event.at <= scene.lost + SLACK).find(|event| match event.what {
        What::Removed => event.peer == Some(leader),
        What::RemovedSelf => event.me == leader,
        What::Configured | What::Voters if scene.cluster.members[leader].anonymous => false,
        What::Configured => event.me == leader && !event.voters.is_empty() && !event.voters.contains(&leader),
        // A member that is catching up applies old configurations.
        What::Voters if scene.led.own_end.is_some_and(|end| end.what == What::Started) => false,
        What::Voters => event.me == leader && !event.voters.contains(&leader),
        _ => false,
    });
    if let Some(stop) = stop.filter(|_| removal.is_none()) {
        let handed = scene.own_before().find(|event| event.what == What::HandsOver);
        let how = if handed.is_some() { " and transferred leadership" } else { "" };
        let back = scene.own_after().find(|event| event.what == What::Started);
        let again = back.map(|back| format!(" It restarted {} later.", duration(back.at - stop.at)));
        let story = format!("{name} began shutting down at {}{how}.{}", of_day(stop.at), again.unwrap_or_default());
        return Some(finding(Cause::Shutdown, true, story, [Some(stop), handed, back]));
    }
    let story = match (stop, of_day(removal?.at)) {
        (Some(stop), at) => format!("{name} began shutting down at {} and left the cluster at {at}.", of_day(stop.at)),
        (None, at) => format!("A configuration change removed {name} from the voters at {at}."),
    };
    Some(finding(Cause::ConfigurationChange, true, story, [stop, removal]))
}

/// Rule: Vault initializes a new cluster in one term, then restarts Raft and leads the next term.
fn initialised<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let end = scene.led.own_end.filter(|end| end.what == What::Started)?;
    let line = scene.own_before().find(|e| e.what == What::Initialised && end.at - e.at < QUICK_RESTART)?;
    let story = format!("{} initialized the cluster and then restarted Raft. This is expected.", scene.name);
    Some(finding(Cause::Shutdown, true, story, [Some(line), Some(end)]))
}

fn transfer<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let near = |event: &Event| (event.at - scene.lost).abs() <= 2 * SECOND;
    let taken = scene.taken;
    let handed = scene.own_before().find(|event| event.what == What::HandsOver && near(event));
    let (at, to) = taken.map(|event| (event.at, event.me)).or_else(|| {
        let to = handed?.peer?;
        scene.next.is_none_or(|next| next.leader == to).then_some((handed?.at, to))
    })?;
    let (name, to) = (scene.name, scene.cluster.name(to));
    let begun = scene.own_before().find(|event| event.what == What::TransferBegun && near(event));
    let closed = scene.failures_to(Failure::Closed).find(|event| (at..at + BEFORE).contains(&event.at));
    let story = format!("{name} transferred leadership to {to} at {}.", of_day(at));
    // If the leader logged neither the transfer nor its new role, its log does not cover that time.
    let ended = scene.led.own_end.is_some_and(|end| end.what != What::Started);
    let logged = scene.has_log() && (handed.is_some() || (ended && !scene.cluster.reader.logs_handovers));
    // If the process exited immediately and its log shows no reason, the log was filtered.
    let unexplained = closed.is_some_and(|closed| closed.at < at + 2 * SECOND)
        && !scene.own_after().any(|event| event.what == What::Stopping && event.at < at + BEFORE);
    if closed.is_some() && (!logged || unexplained) {
        let story = format!("{story} Its connections then closed, so it was probably shutting down.");
        return Some(finding(Cause::Shutdown, false, story, [taken, closed]));
    }
    // etcd also transfers leadership on shutdown. A log with only the Raft library's lines does not show the signal.
    let whole = scene.led.line.what == What::Won || scene.has_log_for(BEFORE) || !scene.cluster.reader.logs_handovers;
    let sure = logged && whole && (begun.is_some() || handed.is_none());
    let doubt = if sure {
        ""
    } else {
        " A leader may also do this when it shuts down; the lines that would confirm this are missing."
    };
    Some(finding(Cause::Transfer, sure, story + doubt, [begun, handed, taken]))
}

/// Rule: slow disk. A pause during fsync is also logged as a slow fsync, but only a running leader logs other lines
/// meanwhile.
fn slow_disk<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let syncs = || scene.own_before().chain(scene.own_after()).filter(|event| event.what == What::SlowSync);
    let sync = syncs().filter(|sync| scene.covers(sync)).max_by_key(|sync| sync.took)?;
    let began = sync.at - sync.took;
    let awake = scene.own_after().find(|event| event.at > began + SLACK && event.latest() < sync.at - SLACK);
    let again =
        syncs().find(|other| !std::ptr::eq(*other, sync) && (other.at - sync.at).abs() < sync.took + other.took);
    let asked = scene.missed.is_some_and(|missed| missed.latest() < sync.at - 2 * SLACK);
    if awake.is_none() && again.is_none() && asked {
        return None;
    }
    let (name, took) = (scene.name, duration(sync.took));
    let story = format!("A disk sync on {name} took {took}, starting at {}, and blocked the leader.", of_day(began));
    Some(finding(Cause::SlowDisk, awake.or(again).is_some(), story, [Some(sync), again]))
}

fn process_ended<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let (name, first) = (scene.name, scene.own_after().next());
    // In a mixed file, the leader's later lines, including its shutdown, may have been dropped.
    let dropped = scene.cluster.mixed && !scene.cluster.reader.logs_handovers;
    if dropped || first.is_some_and(|event| event.what != What::Started) {
        return None;
    }
    let by = scene.elected();
    let last = scene.own_before().find(|event| event.what != What::Started);
    let alive = last.map_or(scene.led.from, |event| event.at);
    let closed = scene.failures_to(Failure::Closed).find(|event| event.at <= by && event.last >= alive - SLACK);
    let back = first.map(|back| format!(" It restarted at {}.", of_day(back.at))).unwrap_or_default();
    let ran_on = first.is_none() && scene.cluster.members[scene.leader].log.is_some_and(|(_, last)| last > by);
    // A killed process does not close its replication pipelines first.
    if let Some(last) = last.filter(|last| last.what == What::StopsSending && last.at > scene.onset - BEFORE)
        && !ran_on
        && closed.or(first).is_some()
    {
        let story = format!(
            "{name} stopped replicating at {} and then exited, which suggests a graceful shutdown.{back}",
            of_day(last.at)
        );
        return Some(finding(Cause::Shutdown, false, story, [Some(last), closed, first]));
    }
    let (sure, story) = match (closed, first) {
        (Some(closed), _) if !ran_on => {
            let (witness, at) = (scene.cluster.name(closed.me), of_day(closed.at));
            let sure = scene.has_log() && (first.is_some() || rules_out_stop(scene, closed));
            let log = match scene.log_end() {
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
        (None, Some(start)) if scene.has_log() => {
            let sure = scene.missed.is_some_and(|missed| start.at - missed.at < QUICK_RESTART)
                && scene.failures_to(Failure::TimedOut).next().is_none();
            let doubt = if sure { "" } else { ": its process or its host died, or it hung and was killed later" };
            (sure, format!("The log of {name} ends abruptly without a shutdown{doubt}.{back}"))
        }
        _ => return None,
    };
    let fault = closed.map(|closed| (closed.at.min(scene.onset), closed.at, String::new()));
    Some(Finding { fault, ..finding(Cause::ProcessEnded, sure, story, [closed, first]) })
}

/// Whether the peers' logs rule out a graceful shutdown, given that the leader's log may have been collected too early.
/// A shutdown would have transferred leadership to the winner. If a peer reconnects later, the log is certainly
/// incomplete.
fn rules_out_stop(scene: &Scene, closed: &Event) -> bool {
    let mut later = scene.cluster.since(closed.me, closed.at).take(MAX_READ);
    scene.cluster.reader.logs_handovers
        && scene.next.is_none_or(|next| next.line.what == What::Won)
        && !later.any(|event| event.what == What::Reached && event.peer == Some(scene.leader))
}

/// Rule: the leader logged a stall. A heartbeat can also be delayed by the disk or a lock, but then logging continues.
fn stalled<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let (name, woke) = (scene.name, scene.own_after().next()?);
    let stall =
        scene.own_after().find(|e| matches!(e.what, What::LateHeartbeat | What::SlowSync) && scene.covers(e))?;
    let (began, took) = (stall.at - stall.took, duration(stall.took));
    let silent = woke.latest() >= stall.at - 3 * SLACK && stall.at > scene.onset + SLACK;
    let synced = scene.own_after().any(|event| event.what == What::SlowSync && scene.covers(event));
    let detail = match (silent, synced) {
        (true, false) => ", and did not react to the election",
        (_, true) => ". A disk sync took just as long, so a slow disk is also possible",
        (false, false) => ". It logged no slow sync, but a slow disk is also possible",
    };
    let story = format!("{name} sent no heartbeats for {took}, starting at {}{detail}.", of_day(began));
    let fault = Some((began, stall.at, format!("stalled for {took}")));
    Some(Finding { fault, ..finding(Cause::Paused, silent && !synced, story, [Some(stall), scene.led.own_end]) })
}

/// Rule: a running leader soon notices a partition, so one that noticed nothing was paused.
fn silent<'a>(scene: &Scene<'a>, lease: Option<i64>) -> Option<Finding<'a>> {
    // In a mixed file, the lines that would disprove the silence may have been dropped.
    if scene.cluster.mixed {
        return None;
    }
    let (name, reader) = (scene.name, scene.cluster.reader);
    let end = scene.led.own_end.filter(|end| !matches!(end.what, What::Started | What::Stopping))?;
    let woke = scene.own_after().next()?;
    // A quiet log may start when the process resumes. These two events show that the member was still leader.
    let quiet = end.at <= woke.latest() + SECOND
        && (scene.has_log() || matches!(end.what, What::SteppedDown | What::HigherTerm));
    let own = scene.cluster.before(scene.leader, end.at).take(MAX_READ).take_while(|e| e.at >= end.at - BEFORE);
    let silence = own.filter(|e| e.what == What::Silent && e.last >= end.at - SLACK).min_by_key(|event| event.took);
    let late = woke.at - scene.missed.map_or(scene.lost, Event::latest).max(scene.lost);
    let unheard =
        |event: &&Event| event.what == What::Silent && event.peer == Some(scene.leader) && event.at > scene.lost;
    let expired = scene.failures_from(Failure::TimedOut).find(|event| event.at <= woke.latest() + SECOND);
    let witnessed = scene.events().find(unheard).or(expired);
    // A clock that is ahead also makes a prompt reaction look late.
    let clock = scene.cluster.members[scene.leader].lane.clock;
    let proven = witnessed.is_some() || clock.is_some_and(|clock| (1..late / 2).contains(&clock.uncertainty_us));
    let replaced =
        quiet && proven && late > reader.steps_down_within_us && scene.next.is_some_and(|next| next.from < woke.at);
    // The leader measures the silence itself, so clock skew does not matter.
    let overslept = reader.logs_silence && silence.zip(lease).is_none_or(|(event, lease)| event.took > lease * 3 / 2);
    // An excerpt may begin between the two lines.
    let overslept = overslept && (silence.is_some() || scene.has_log_for(SLACK) || late > reader.steps_down_within_us);
    if !(if end.what == What::SteppedDown { overslept } else { replaced }) {
        return None;
    }
    let story = format!(
        "{name} logged no Raft activity until {}, and only then stepped down. A running but partitioned leader \
         would have stepped down sooner.",
        of_day(if quiet { woke.at } else { end.at })
    );
    let sure = quiet
        && late > 2 * reader.steps_down_within_us
        && (end.what == What::SteppedDown || (witnessed.is_some() && scene.has_log()));
    let fault = quiet.then(|| (scene.onset, woke.at, "silent".to_owned()));
    Some(Finding { fault, ..finding(Cause::Paused, sure, story, [silence, Some(end), witnessed]) })
}

/// Rule: the leader stepped down because its followers had exited or their disks had stalled.
fn quorum_lost<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let (end, cluster) = (scene.stepped_down()?, scene.cluster);
    let listed = cluster.before(scene.leader, end.at).take(MAX_READ).find(|event| !event.voters.is_empty());
    let voters: Vec<Who> = listed.map_or_else(|| (0..cluster.members.len()).collect(), |event| event.voters.to_vec());
    let followers = || voters.iter().copied().filter(|&who| who != scene.leader && !cluster.members[who].anonymous);
    let ended = |who: Who| {
        let stop = cluster
            .before(who, end.at)
            .take(MAX_READ)
            .find(|e| e.what.sets_role())
            .filter(|e| e.what == What::Stopping);
        let runs = cluster
            .since(who, end.at - SECOND)
            .next()
            .is_some_and(|e| e.what != What::Started && e.at < end.at + BEFORE);
        // A member that is joining or restarting briefly refuses connections.
        let reached = |since: At| {
            let mut later =
                cluster.before(scene.leader, end.at).take(MAX_READ).take_while(|e| e.at >= since - MAX_FOLD);
            later.any(|e| e.what == What::Reached && e.peer == Some(who) && e.last >= since)
        };
        let mut closed = scene
            .failures_from(Failure::Closed)
            .filter(|e| e.peer == Some(who) && e.at <= end.latest() + SECOND && !reached(e.last));
        stop.or_else(|| closed.next().filter(|_| !runs))
    };
    let stalled = |who: Who| {
        scene
            .events()
            .find(|e| e.me == who && e.what == What::SlowSync && e.at - e.took < end.at && e.at > end.at - SECOND)
    };
    let gone: Vec<(Who, &Event)> = followers().filter_map(|who| Some((who, ended(who)?))).collect();
    let slow: Vec<&Event> = followers().filter_map(stalled).collect();
    let stepped = format!("{} stepped down at {} without a quorum", scene.name, of_day(end.at));
    let lines = gone.iter().map(|&(_, line)| line).chain(slow.iter().copied()).chain([end]).map(Some);
    if !gone.is_empty() && 2 * gone.len() >= voters.len() {
        let story = format!("{stepped}: {} had exited.", cluster.names(gone.iter().map(|&(who, _)| who)));
        let sure = gone.iter().all(|&(who, _)| cluster.members[who].log.is_some());
        return Some(finding(Cause::QuorumLost, sure, story, lines));
    }
    let story = format!("{stepped}, while {} waited for slow disks.", cluster.names(slow.iter().map(|sync| sync.me)));
    (!slow.is_empty() && 2 * (gone.len() + slow.len()) >= voters.len())
        .then(|| finding(Cause::SlowDisk, false, story, lines))
}

/// Rule: one-way partition in which the leader receives messages but its own are lost.
fn unheard<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    scene.missed.and(scene.next.filter(|next| next.leader != scene.leader))?;
    let campaigns =
        scene.events().filter(|e| e.what.is_campaign() && e.me != scene.leader && e.latest() >= scene.onset);
    let heard = campaigns.take(2).find_map(|campaign| scene.answer(campaign, |who| who == scene.leader))?;
    let timeout = scene.failures_to(Failure::TimedOut).next()?;
    let name = scene.name;
    let story = format!(
        "{name} was running and saw the election immediately, but its heartbeats did not reach the others. The \
         connection from {} to {name} timed out at {}.",
        scene.cluster.name(timeout.me),
        of_day(timeout.at),
    );
    let sure = scene.failures_from(Failure::TimedOut).next().is_none();
    sure.then(|| finding(Cause::OneWayCut, true, story, [Some(heard), Some(timeout)]))
}

/// Rule: the leader was running but received no messages from its peers.
fn cut_off<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let (end, name) = (scene.stepped_down()?, scene.name);
    // hashicorp/raft followers do not log a new leader. They name it only when it times out or when rejecting a vote.
    let rejoins = |e: &Event| {
        let named = e.leader.is_some_and(|leader| leader != scene.leader) || e.what == What::Announced;
        named || (matches!(e.what, What::Follows | What::Won | What::Started | What::GotVote) && e.peer != Some(e.me))
    };
    let later = scene.next.and_then(|next| next.until).unwrap_or(At::MAX);
    let since_end = || scene.own_after().skip_while(|event| !std::ptr::eq(*event, end));
    let alone = || since_end().take_while(|event| !rejoins(event));
    let campaigns: Vec<&Event> =
        alone().filter(|event| event.what.is_campaign() && event.at < end.at + STOPPING).take(4).collect();
    let heard: Vec<&Event> =
        campaigns.iter().map_while(|&campaign| scene.answer(campaign, |who| who != scene.leader)).collect();
    let (own, theirs) = (scene.failures_from(Failure::TimedOut).next(), scene.failures_to(Failure::TimedOut).next());
    let stepped = format!("{name} was running, lost contact with a quorum, and stepped down at {}.", of_day(end.at));
    // After a short partition, the peers also receive one or two vote requests before the connections recover.
    if heard.len() >= 3
        || (!heard.is_empty() && own.is_some() && theirs.is_none() && scene.cluster.reader.followers_name_leaders)
    {
        let story = format!(
            "{stepped} The others then received its vote requests, but it received no responses and saw no new leader."
        );
        let sure = theirs.is_none() && heard.len() > if own.is_some() { 1 } else { 3 };
        return Some(finding(
            Cause::OneWayCut,
            sure,
            story,
            [Some(end), campaigns.first().copied(), heard.first().copied(), own],
        ));
    }
    // Followers that stall together also isolate the leader, but then no other leader is elected in the meantime.
    let rival = scene.next.filter(|next| next.leader != scene.leader && next.from - end.at < STOPPING);
    let apart = rival.and_then(|next| {
        // A silence that starts later, or a campaign after the next leadership has ended, belongs to the next fault.
        let unheard = |e: &&Event| {
            e.what == What::Silent
                && e.me == next.leader
                && e.peer == Some(scene.leader)
                && e.at - e.took < next.from + SECOND
        };
        let campaign =
            alone().find(|event| event.what.is_campaign() && event.at > next.from + SLACK && event.at < later);
        // A hashicorp/raft request times out after 10 s, by which time the partition may have healed.
        let back = since_end().find(|event| rejoins(event)).map_or(later, |event| event.at.min(later));
        let timeout =
            || scene.failures_to(Failure::TimedOut).find(|event| (next.from + SECOND..back).contains(&event.at));
        let timeout = || timeout().filter(|_| scene.cluster.reader.followers_name_leaders);
        campaign.or_else(|| scene.events().find(unheard)).or_else(timeout).filter(|_| next.won)
    });
    // Evidence of a one-way partition appears late, so a log that ends during the partition may lack it.
    let ends_early = scene.cluster.members[scene.leader].log.is_some_and(|(_, last)| last < end.at + BEFORE)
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
        None if rival.is_some() && scene.cluster.reader.logs_silence => (
            Cause::NetworkCut,
            " Nothing shows that it stayed isolated, so the partition was brief or one-way, or the others stalled.",
        ),
        None => (Cause::Unknown, " Possible causes are a brief partition or a brief stall of the followers."),
    };
    Some(finding(cause, apart.is_some() && !ends_early, stepped + doubt, [Some(end), apart, own, theirs]))
}

/// Rule: an isolated member increased its term, which forces the leader to step down when it sees that term.
fn disrupted<'a>(scene: &Scene<'a>) -> Option<Finding<'a>> {
    let end = scene.led.own_end.filter(|end| end.what == What::HigherTerm)?;
    let other = end.peer?;
    let elected = |next: &&Led| end.term.zip(next.term).map_or(next.from <= end.latest(), |(term, won)| won <= term);
    if scene.next.filter(elected).is_some() {
        return None;
    }
    let earlier = scene.cluster.before(other, end.latest() + SLACK).take(MAX_READ);
    let alone = earlier.take_while(|event| !matches!(event.what, What::Follows | What::Won));
    let campaigns: Vec<&Event> =
        alone.filter(|event| event.what == What::Candidate && event.term > scene.led.term).collect();
    // Without that member's log, this is indistinguishable from a regular election that it won.
    if campaigns.is_empty() && (end.term.is_none() || scene.next.is_none()) {
        return None;
    }
    let term = end.term.map_or("a higher term".to_owned(), |term| format!("term {term}"));
    let mut story = format!(
        "{} contacted {} with {term} at {}, which forced it to step down.",
        scene.cluster.name(other),
        scene.name,
        of_day(end.at)
    );
    if let Some(first) = campaigns.last() {
        story +=
            &format!(" It had started {} on its own since {}.", count(campaigns.len(), "election"), of_day(first.at));
    }
    let sure = campaigns.last().is_some_and(|first| campaigns.len() > 1 || first.at < scene.led.from + 2 * SECOND);
    if campaigns.is_empty() {
        return hints::higher_term(scene);
    }
    Some(Finding {
        suspect: Some(other),
        ..finding(Cause::Disrupted, sure, story, [campaigns.last().copied(), Some(end)])
    })
}

fn unknown<'a>(scene: &Scene<'a>) -> Finding<'a> {
    let (name, timeout) = (scene.name, scene.failures_to(Failure::TimedOut).next());
    let story = match (scene.has_log(), scene.own_after().next()) {
        _ if scene.cluster.mixed => {
            "A file mixes logs of several members, so the relevant lines were skipped.".to_owned()
        }
        (false, _) => format!(
            "The log of {name} is missing for this period. The others cannot distinguish a pause, a slow disk, a \
             partition and a host failure."
        ),
        (true, None) => format!(
            "The log of {name} ends before the leader change. Its host may have failed, or the process may be hung."
        ),
        (true, Some(_)) if !scene.has_log_for(SECOND) => {
            format!("The log of {name} begins at the leader change, so the relevant lines are missing.")
        }
        (true, Some(_)) if scene.stall_of(scene.leader).is_some() => {
            format!("{name} logged neither a shutdown nor a loss of quorum.")
        }
        (true, Some(_)) => {
            format!(
                "{name} logged no stall, shutdown or loss of quorum. Possible causes are a brief stall or packet loss."
            )
        }
    };
    finding(Cause::Unknown, false, story, [scene.led.own_end.filter(|end| end.at < scene.lost + BEFORE), timeout])
}
