//! Translates the cause of a leader change into scenario steps, so that the simulator can replay it.

use crate::{Analysis, Cause, LaneId, Leadership, Timestamp};

/// The time of the injected fault, well after the initial election.
const FAULT_AT: &str = "1s";

/// The duration of a pause: several simulated election timeouts.
const PAUSE_DURATION: &str = "2s";
const RESUME_AT: &str = "3s";

/// A leadership that has just ended.
pub(super) struct LeaderChange<'a> {
    pub(super) ended: &'a Leadership,
    successor: Option<&'a Leadership>,
    cause: Cause,
    is_confirmed: bool,
}

impl<'a> LeaderChange<'a> {
    /// Returns the leadership that ends at `at`, or that has ended and has no successor yet.
    pub(super) fn find_at(analysis: &'a Analysis, at: Timestamp) -> Option<Self> {
        let index = analysis.leaders.iter().rposition(|leadership| leadership.until.is_some_and(|end| end <= at))?;
        let ended = &analysis.leaders[index];
        let successor = analysis.leaders.get(index + 1);
        let ending = ended.ending.as_ref()?;
        let has_successor_started = ended.until != Some(at) && successor.is_some_and(|successor| successor.from <= at);
        if has_successor_started {
            return None;
        }
        Some(Self { ended, successor, cause: ending.cause, is_confirmed: ending.is_confirmed })
    }

    /// Returns the display name of the cause.
    pub(super) fn describe_cause(&self) -> String {
        let needs_caveat = !self.is_confirmed && self.cause != Cause::Unknown;
        let caveat = if needs_caveat { ", unconfirmed" } else { "" };
        format!("{}{caveat}", self.cause.name())
    }

    /// Returns the TOML steps and a sentence that describes them, or `None` if no step can reproduce the cause.
    pub(super) fn replay_steps(
        &self,
        node_name: impl Fn(LaneId) -> Option<String>,
        node_count: usize,
    ) -> Option<(String, String)> {
        let leader = node_name(self.ended.leader)?;
        let leader_side: Vec<String> =
            self.ended.ending.as_ref()?.sides.iter().take(1).flatten().filter_map(|&lane| node_name(lane)).collect();

        let step_at = |at: &str, action: String| format!("\n[[step]]\nat = \"{at}\"\n{action}\n");
        let fault_step = |action| step_at(FAULT_AT, action);
        let pause_steps =
            || fault_step(format!("pause = \"{leader}\"")) + &step_at(RESUME_AT, format!("resume = \"{leader}\""));

        let (steps, description) = match self.cause {
            Cause::ProcessEnded | Cause::Shutdown | Cause::DiskFull | Cause::FatalError => {
                (fault_step(format!("crash = \"{leader}\"")), format!("{leader} crashes"))
            }
            Cause::Paused => (pause_steps(), format!("{leader} pauses for {PAUSE_DURATION}")),
            // The simulated leader keeps sending heartbeats during fsync, so a slow disk alone would have no effect.
            Cause::SlowDisk => {
                (pause_steps(), format!("{leader} pauses for {PAUSE_DURATION} to simulate a blocking disk sync"))
            }
            _ if node_count < 2 => return None,
            Cause::NetworkCut if leader_side.len() > 1 => (
                fault_step(format!("partition = [{leader_side:?}, [\"rest\"]]")),
                format!("{} are partitioned from the others", leader_side.join(" and ")),
            ),
            Cause::NetworkCut => (
                fault_step(format!("partition = [[\"{leader}\"], [\"rest\"]]")),
                format!("{leader} is partitioned from the others"),
            ),
            Cause::OneWayCut => (
                fault_step(format!("cut = {{ from = \"{leader}\", to = \"rest\" }}")),
                format!(
                    "the network drops all messages from {leader}; the real partition may have been in the other \
                     direction"
                ),
            ),
            Cause::QuorumLost => {
                (fault_step("crash = \"followers\"".into()), format!("all followers of {leader} crash"))
            }
            Cause::Transfer => {
                let successor = node_name(self.successor?.leader).filter(|successor| *successor != leader)?;
                (
                    fault_step(format!("transfer = {{ to = \"{successor}\" }}")),
                    format!("{leader} transfers leadership to {successor}"),
                )
            }
            Cause::ConfigurationChange => {
                (fault_step(format!("members = {{ remove = \"{leader}\" }}")), format!("{leader} is removed"))
            }
            Cause::QuotaReached | Cause::Lagging | Cause::LoggedError => return None,
            Cause::Disrupted | Cause::QuorumChanged | Cause::Clock | Cause::Unknown => return None,
        };

        Some((
            steps,
            format!(
                "The cause of the leader change ({}) is replayed: after {FAULT_AT}, {description}.",
                self.describe_cause()
            ),
        ))
    }
}
