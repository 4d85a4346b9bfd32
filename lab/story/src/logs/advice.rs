//! Says what to look at after each cause.

use super::cause::Finding;
use super::event::{What, Who};
use super::scene::{BEFORE, Scene};
use super::system::System;
use crate::Cause;
use crate::time::of_day;

/// Advises the reader on the next thing to check.
pub(super) fn advice(scene: &Scene, found: &Finding, system: &System) -> String {
    let (name, disk) = (scene.name, &system.disk);
    let suspect = found.suspect.map_or("that member", |who| scene.cluster.name(who));
    let rest = scene.log_end().filter(|_| !found.sure && !scene.cluster.mixed);
    let rest = rest.map(|end| format!("The log of {name} ends at {}; add the rest, if there is any. ", of_day(end)));
    let initialised = found.lines.iter().any(|line| line.what == What::Initialised);
    let is_open = found.cause == Cause::Unknown && (scene.cluster.mixed || !scene.has_log());
    if let Some(own) = scene.cluster.reader.server.filter(|_| !is_open).and_then(|it| (it.advice)(found.cause, name)) {
        return rest.unwrap_or_default() + &own;
    }
    let advice = match found.cause {
        Cause::ProcessEnded => format!(
            "On the host of {name}, look for an out-of-memory kill (journalctl -k), a failed health check, a panic or \
             a reboot."
        ),
        Cause::Shutdown if initialised => "Nothing; each new cluster does this once.".to_owned(),
        Cause::Shutdown => {
            format!("Find what stopped {name}: a deployment, a drain, a failed health check or an operator.")
        }
        Cause::Paused => format!(
            "On the host of {name}, look at CPU throttling, steal time and swapping, and for a snapshot or migration \
             of the virtual machine."
        ),
        Cause::SlowDisk => {
            format!("Look at {disk} on that host, and for backups or other writers on the same disk.")
        }
        Cause::NetworkCut => {
            format!("Check the links, routes and firewall rules between {name} and the others on the peer port.")
        }
        Cause::OneWayCut => format!(
            "Connect to the peer port from {name} and to {name}; look for a firewall rule or a network policy that \
             drops one direction."
        ),
        Cause::Transfer => format!("Find who asked for the transfer: an operator, or {}.", system.transfers),
        Cause::ConfigurationChange => format!("Find who removed {name}: {}.", system.removes),
        Cause::QuorumLost => format!("Look at the followers first; {name} only noticed that they were gone."),
        Cause::Disrupted => {
            format!("Look at {suspect}: find why it did not hear the leader. A restart, a stall and a cut fit.")
        }
        Cause::QuorumChanged => "Read the log of the member that was outside the quorum.".to_owned(),
        Cause::Clock => format!("Look at the time service of {name}, and for a suspended or migrated virtual machine."),
        Cause::Unknown if scene.cluster.mixed => "Give each member a file of its own.".to_owned(),
        Cause::Unknown if !scene.has_log() => format!("Add the log of {name} for this time."),
        Cause::Unknown => {
            format!("Look at CPU load, packet loss, {disk} on the host of {name}; short stalls leave no line.")
        }
    };
    let first = found.sync.filter(|_| found.cause != Cause::SlowDisk).map(|sync| scene.cluster.name(sync.me));
    let first = first.map(|slow| format!("Look first at the disk of {slow}, with {disk}. "));
    rest.unwrap_or_default() + &first.unwrap_or_default() + &advice
}

/// The one log that would make this finding sure, if there is one.
pub(super) fn wanted(scene: &Scene, found: &Finding) -> Option<String> {
    let (cluster, at) = (scene.cluster, of_day(scene.onset));
    let covers = |who: &Who| {
        cluster.members[*who].log.is_some_and(|(first, last)| first <= scene.onset - BEFORE && last >= scene.lost)
    };
    if found.cause == Cause::Transfer && !found.sure {
        let name = scene.name;
        return Some(format!("Add the whole log of {name}, from a minute before {at} to a minute after it."));
    }
    let order = found.suspect.into_iter().chain([scene.leader]).chain(scene.next.map(|next| next.leader));
    let unlogged = |who: &Who| cluster.members[*who].log.is_none();
    let all = order.chain(0..cluster.members.len());
    let who = all.clone().take(1).find(|who| !covers(who)).or_else(|| all.clone().find(unlogged));
    let name = cluster.name(who.or_else(|| all.clone().find(|who| !covers(who))).filter(|_| !found.sure)?);
    Some(format!("Add the log of {name}, from a minute before {at} to a minute after it."))
}
