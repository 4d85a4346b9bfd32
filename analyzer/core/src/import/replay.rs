//! Translates the cause of a leader change into scenario steps, so that the simulator can replay it.

use crate::{Analysis, Cause, LaneId, Leadership, Timestamp};

/// The time of the injected fault, well after the initial election.
const FAULT_AT: &str = "1s";

/// The duration of a pause: several simulated election timeouts.
const STALL: &str = "2s";
const STALL_ENDS_AT: &str = "3s";

/// A leadership that has just ended.
pub(super) struct LeaderChange<'a> {
    pub(super) old: &'a Leadership,
    successor: Option<&'a Leadership>,
    cause: Cause,
    sure: bool,
}

impl<'a> LeaderChange<'a> {
    /// Returns the leadership that ends at `at`, or that has ended and has no successor yet.
    pub(super) fn at(analysis: &'a Analysis, at: Timestamp) -> Option<Self> {
        let index = analysis.leaders.iter().rposition(|leadership| leadership.until.is_some_and(|end| end <= at))?;
        let old = &analysis.leaders[index];
        let successor = analysis.leaders.get(index + 1);
        let ending = old.ending.as_ref()?;
        let is_over = old.until != Some(at) && successor.is_some_and(|successor| successor.from <= at);
        if is_over {
            return None;
        }
        Some(Self { old, successor, cause: ending.cause, sure: ending.is_confirmed })
    }

    /// Returns the display name of the cause.
    pub(super) fn cause(&self) -> String {
        format!("{}{}", self.cause.name(), if self.sure || self.cause == Cause::Unknown { "" } else { ", unconfirmed" })
    }

    /// Returns the TOML steps and a sentence that describes them, or `None` if no step can reproduce the cause.
    pub(super) fn steps(&self, node: impl Fn(LaneId) -> Option<String>, node_count: usize) -> Option<(String, String)> {
        let old = node(self.old.leader)?;
        let leader_side: Vec<String> =
            self.old.ending.as_ref()?.sides.iter().take(1).flatten().filter_map(|&lane| node(lane)).collect();
        let step = |at: &str, action: String| format!("\n[[step]]\nat = \"{at}\"\n{action}\n");
        let fault = |action| step(FAULT_AT, action);
        let pause = || fault(format!("pause = \"{old}\"")) + &step(STALL_ENDS_AT, format!("resume = \"{old}\""));
        let (steps, description) = match self.cause {
            Cause::ProcessEnded | Cause::Shutdown | Cause::DiskFull | Cause::FatalError => {
                (fault(format!("crash = \"{old}\"")), format!("{old} crashes"))
            }
            Cause::Paused => (pause(), format!("{old} pauses for {STALL}")),
            // The simulated leader keeps sending heartbeats during fsync, so a slow disk alone would have no effect.
            Cause::SlowDisk => (pause(), format!("{old} pauses for {STALL} to simulate a blocking disk sync")),
            _ if node_count < 2 => return None,
            Cause::NetworkCut if leader_side.len() > 1 => (
                fault(format!("partition = [{leader_side:?}, [\"rest\"]]")),
                format!("{} are partitioned from the others", leader_side.join(" and ")),
            ),
            Cause::NetworkCut => (
                fault(format!("partition = [[\"{old}\"], [\"rest\"]]")),
                format!("{old} is partitioned from the others"),
            ),
            Cause::OneWayCut => (
                fault(format!("cut = {{ from = \"{old}\", to = \"rest\" }}")),
                format!(
                    "the network drops all messages from {old}; the real partition may have been in the other direction"
                ),
            ),
            Cause::QuorumLost => (fault("crash = \"followers\"".into()), format!("all followers of {old} crash")),
            Cause::Transfer => {
                let successor = node(self.successor?.leader).filter(|successor| *successor != old)?;
                (
                    fault(format!("transfer = {{ to = \"{successor}\" }}")),
                    format!("{old} transfers leadership to {successor}"),
                )
            }
            Cause::ConfigurationChange => {
                (fault(format!("members = {{ remove = \"{old}\" }}")), format!("{old} is removed"))
            }
            Cause::QuotaReached | Cause::Lagging | Cause::LoggedError => return None,
            Cause::Disrupted | Cause::QuorumChanged | Cause::Clock | Cause::Unknown => return None,
        };

        Some((
            steps,
            format!("The cause of the leader change ({}) is replayed: after {FAULT_AT}, {description}.", self.cause()),
        ))
    }
}
