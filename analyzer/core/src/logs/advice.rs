//! Troubleshooting advice: what to check for each cause, and what would resolve the remaining uncertainty.

use super::cause::Finding;
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::impairments::{AFTER_ERRORS, AFTER_FATAL};
use super::incident::{BEFORE, Incident, MAX_READ};
use super::leaderless;
use super::leaders::LeaderTerm;
use super::system::System;
use crate::time::of_day;
use crate::{Analysis, Cause, Level};

/// The number of most recent connection failures that are checked for a later success.
const MAX_BROKEN: usize = 32;

pub(super) const BETTER_LOGS: &str =
    "Collect the whole logs of all members, including the consensus messages at level INFO.";

/// Returns advice on what to check next.
pub(super) fn advice(incident: &Incident, found: &Finding, system: &System) -> String {
    if let Some(next) = found.next {
        return next.to_owned();
    }
    let (name, disk) = (incident.name, &system.disk);
    let suspect = found.suspect.map_or("that member", |member| incident.cluster.name(member));
    let rest = incident.log_end().filter(|_| !found.sure && !incident.cluster.mixed);
    let rest = rest.map(|end| format!("The log of {name} ends at {}; add the rest, if there is any. ", of_day(end)));
    let initialised = found.lines.iter().any(|line| line.kind == EventKind::Initialised);
    let is_open = found.cause == Cause::Unknown && (incident.cluster.mixed || !incident.has_log());
    if let Some(own) = incident.cluster.reader.server.filter(|_| !is_open).and_then(|it| (it.advice)(found.cause, name))
    {
        return rest.unwrap_or_default() + &own;
    }
    let advice = match found.cause {
        Cause::ProcessEnded => format!(
            "On the host of {name}, look for an out-of-memory kill (journalctl -k), a failed health check, a panic or \
             a reboot."
        ),
        Cause::Shutdown if initialised => "No action is needed; every new cluster does this once.".to_owned(),
        Cause::Shutdown => {
            format!("Find out what stopped {name}: a deployment, a drain, a failed health check or an operator.")
        }
        Cause::Paused => format!(
            "On the host of {name}, check for CPU throttling, steal time, swapping, and a VM snapshot or migration."
        ),
        Cause::SlowDisk => {
            format!("Look at {disk} on that host, and check for backups or other writers on the same disk.")
        }
        Cause::DiskFull | Cause::QuotaReached | Cause::FatalError | Cause::Lagging | Cause::LoggedError => {
            AFTER_FATAL.to_owned()
        }
        Cause::NetworkCut if found.sides.as_ref().is_some_and(|sides| sides.near.len() + sides.bridges.len() > 1) => {
            "Check the links, routes and firewall rules between the two sides on the peer port.".to_owned()
        }
        Cause::NetworkCut if !found.sure => format!(
            "Check that the others were running, then the links, routes and firewall rules between them and {name}."
        ),
        Cause::NetworkCut => {
            format!("Check the links, routes and firewall rules between {name} and the others on the peer port.")
        }
        Cause::OneWayCut => format!(
            "Test the peer port both from and to {name}; look for a firewall rule or network policy that blocks \
             one direction."
        ),
        Cause::Transfer if !found.sure => {
            format!("Check whether {name} was being stopped, or else who requested the transfer.")
        }
        Cause::Transfer => format!("Find out who requested the transfer: an operator or {}.", system.transfers),
        Cause::ConfigurationChange => format!("Find out who removed {name}: {}.", system.removes),
        Cause::QuorumLost => format!("Check the followers first; {name} only detected that they were unreachable."),
        Cause::Disrupted if !found.sure => format!(
            "Find out why {suspect} lost contact with the leader: check both for a restart, a slow disk or CPU \
             starvation, and then the network between them."
        ),
        Cause::Disrupted => {
            format!(
                "Find out why {suspect} lost contact with the leader. The cause may be a restart, a stall or a \
                 partition."
            )
        }
        Cause::QuorumChanged => "Read the log of the member that was outside the quorum.".to_owned(),
        Cause::Clock => format!("Check time synchronization on {name}, and whether its VM was suspended or migrated."),
        Cause::Unknown if incident.cluster.mixed => "Provide a separate log file for each member.".to_owned(),
        Cause::Unknown if incident.stepped_down().is_some() => {
            format!("Check that the followers were running and that {name} could reach them, then the load on {name}.")
        }
        Cause::Unknown if !incident.has_log() => {
            format!(
                "Add the log of {name} for this period. It shows whether the fault was there, such as a restart or a \
                 stall, or on the side of a follower."
            )
        }
        Cause::Unknown if incident.cluster.is_excerpt() => {
            format!("Read the minute before this change in the logs of {name} and the other members.")
        }
        Cause::Unknown => {
            format!("Check CPU load, packet loss, {disk} on the host of {name}; short stalls are not logged.")
        }
    };
    let first = found.sync.filter(|_| found.cause != Cause::SlowDisk).map(|sync| incident.cluster.name(sync.me));
    let first = first.map(|slow| format!("First check the disk of {slow}, using {disk}. "));
    rest.unwrap_or_default() + &first.unwrap_or_default() + &advice
}

/// Returns a request for the log that would confirm this finding, if there is one.
pub(super) fn log_request(incident: &Incident, found: &Finding) -> Option<String> {
    if incident.cluster.is_untimed || incident.lacks_info() {
        return Some(BETTER_LOGS.to_owned());
    }
    let (cluster, at) = (incident.cluster, of_day(incident.onset));
    let covers = |member: &MemberIndex| {
        cluster.members[*member]
            .log
            .is_some_and(|(first, last)| first <= incident.onset - BEFORE && last >= incident.lost)
    };
    if found.cause == Cause::Transfer && !found.sure && (cluster.reader.server.is_none() || !covers(&incident.leader)) {
        let name = incident.name;
        return Some(format!("Add the whole log of {name}, from a minute before {at} to a minute after it."));
    }
    let order = found.suspect.into_iter().chain([incident.leader]).chain(incident.next.map(|next| next.leader));
    let unlogged = |member: &MemberIndex| cluster.members[*member].log.is_none();
    let all = order.chain(0..cluster.members.len());
    let member = all.clone().take(1).find(|member| !covers(member)).or_else(|| all.clone().find(unlogged));
    let name = cluster.name(member.or_else(|| all.clone().find(|member| !covers(member))).filter(|_| !found.sure)?);
    let has_part = cluster.members.iter().any(|member| member.lane.name == name && member.log.is_some());
    Some(format!(
        "Add the {}log of {name}, from a minute before {at} to a minute after it.",
        if has_part { "whole " } else { "" }
    ))
}

/// Returns the log or command that would resolve the remaining uncertainty. `analysis.to_settle` already holds the
/// request of the latest unconfirmed cause.
pub(super) fn next_evidence(cluster: &Cluster, leaders: &[LeaderTerm], analysis: &Analysis) -> String {
    let (system, last) = (System::of(cluster), leaders.last());
    let is_unlogged = |member: &MemberIndex| cluster.members[*member].log.is_none();
    let recent = || {
        cluster.events.iter().rev().take_while(|event| last.is_none_or(|led| event.at > led.from + BEFORE || !led.won))
    };
    let is_mended = |line: &Event| {
        let mut later = cluster.since(line.me, line.at).filter(|event| event.peer == line.peer);
        line.failure != Failure::ClusterId && later.any(|event| event.kind == EventKind::Reached)
    };
    let broken = recent().take(MAX_READ).filter(|event| match (event.kind, event.failure) {
        (EventKind::Rejected, Failure::Certificate | Failure::ClusterId) => true,
        (EventKind::Unreachable, Failure::Closed) => event.refused,
        (EventKind::Unreachable, failure) => failure != Failure::Other,
        _ => false,
    });
    let broken = broken.take(MAX_BROKEN).find(|line| line.last > analysis.end - 2 * BEFORE && !is_mended(line));
    let refused = recent().take(MAX_READ).find(|event| {
        let reasoned = matches!(event.detail, Detail::HasLeader | Detail::LogBehind | Detail::NonMember);
        let won = last.is_some_and(|led| event.peer == Some(led.leader));
        event.kind == EventKind::GotVoteRequest && reasoned && !won && event.at > analysis.end - 2 * BEFORE
    });
    let alone = leaderless::periods(cluster, last).iter().find(|stretch| !stretch.open).map(|stretch| stretch.member);
    if cluster.mixed {
        "Provide a separate log file for each member.".to_owned()
    } else if leaders.is_empty() && !analysis.impairments.is_empty() && refused.is_none() {
        String::new()
    } else if let Some(leaderless) = &analysis.leaderless {
        let peers = cluster
            .events
            .iter()
            .rev()
            .filter(|event| event.last >= leaderless.since - BEFORE)
            .filter(|event| matches!(event.kind, EventKind::Unreachable | EventKind::VoteRejected));
        let all = last.map(|led| led.leader).into_iter().chain(peers.filter_map(|event| event.peer));
        // An excerpt may name its own writer as if it were another member.
        let others = if cluster.is_excerpt() { 0 } else { cluster.members.len() };
        let mut names = all.chain(0..others).filter(is_unlogged).map(|member| cluster.name(member));
        // A loopback address may belong to no member at all.
        let wanted = names.find(|name| !name.starts_with("127.0.0.1:"));
        let since = if cluster.is_untimed { "these lines".to_owned() } else { of_day(leaderless.since) };
        wanted.map_or_else(
            || system.query_advice(),
            |name| format!("Add the log of {name}, starting a minute before {since}."),
        )
    } else if !analysis.to_settle.is_empty() {
        analysis.to_settle.clone()
    } else if let Some(member) = refused.and_then(|event| event.peer).filter(is_unlogged) {
        format!("Add the log of {}. It may show why that member starts elections.", cluster.name(member))
    } else if let Some(member) = alone {
        format!("Check that {} is a voter and that the leader can reach it.", cluster.name(member))
    } else if let Some(line) = broken.filter(|_| leaders.len() < 2 && analysis.impairments.is_empty()) {
        let peer = line.peer.map_or("the others", |peer| cluster.name(peer));
        system.remedy(line.failure, line.refused, cluster.name(line.me), peer)
    } else if last.is_some_and(|led| led.until.is_none()) {
        String::new()
    } else if leaders.is_empty() && cluster.warnings.has_uninterpreted(Level::Error) {
        AFTER_ERRORS.to_owned()
    } else {
        system.query_advice()
    }
}
