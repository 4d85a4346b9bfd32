//! Says what to look at after each cause.

use super::cause::Finding;
use super::event::What;
use super::scene::Scene;
use crate::Cause;
use crate::time::of_day;

/// Advises the reader on the next thing to check.
pub(super) fn advice(scene: &Scene, found: &Finding) -> String {
    let (name, metric) = (scene.name, scene.cluster.reader.disk_metric);
    let rest = scene.log_end().filter(|_| !found.sure && !scene.cluster.mixed);
    let rest = rest.map(|end| format!("The log of {name} ends at {}; add the rest, if there is any. ", of_day(end)));
    let initialised = found.lines.iter().any(|line| line.what == What::Initialised);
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
            format!("Look at {metric} and iostat on that host, and for backups or other writers on the same disk.")
        }
        Cause::NetworkCut => {
            format!("Check the links, routes and firewall rules between {name} and the others on the peer port.")
        }
        Cause::OneWayCut => format!(
            "Connect to the peer port from {name} and to {name}; look for a firewall rule or a network policy that \
             drops one direction."
        ),
        Cause::Transfer => {
            "Find who asked for the transfer: an operator, or a tool for upgrades or defragmentation.".to_owned()
        }
        Cause::ConfigurationChange => {
            format!("Find who removed {name}: an operator, an autoscaler or the server's autopilot.")
        }
        Cause::QuorumLost => format!("Look at the followers first; {name} only noticed that they were gone."),
        Cause::Disrupted => "Find why that member did not hear the leader. Pre-vote keeps such a member from raising \
                             its term."
            .to_owned(),
        Cause::Clock => format!("Look at the time service of {name}, and for a suspended or migrated virtual machine."),
        Cause::Unknown if scene.cluster.mixed => "Give each member a file of its own.".to_owned(),
        Cause::Unknown if !scene.has_log() => format!("Add the log of {name} for this time."),
        Cause::Unknown => {
            format!("Look at {metric}, CPU load and packet loss on the host of {name}; short stalls leave no line.")
        }
    };
    rest.unwrap_or_default() + &advice
}
