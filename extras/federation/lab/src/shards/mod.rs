//! A deterministic simulation of a sharded key-value store.
//!
//! Each group runs the core crate's Raft, on the network and with the faults of [`sim`]. Nodes crash, disks stall,
//! clients retry with stale shard maps, and an operator splits and moves ranges. The checker verifies each
//! [`Invariant`] during the run.

mod callers;
mod check;
mod describe;
mod scripts;
#[cfg(test)]
mod tests;
mod world;

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::shard::{GroupId, Settings, Slot, Stage};

pub use check::Invariant;
pub use describe::{Decision, TimelineEntry};
pub(crate) use scripts::small_chunks;
pub use scripts::{EXAMPLE, heavy, named, witness};
pub(crate) use world::{ActiveMove, World};

use crate::sim::{self, Disturbance, NodeSet, Stall, When, World as _, counters};

/// The configuration and steps of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The seed for all random choices that the script does not fix.
    pub seed: u64,
    /// The groups' limits and disabled rules.
    pub settings: Settings,
    /// Each group with its sorted voters.
    pub groups: Vec<(GroupId, Vec<NodeId>)>,
    /// The minimum and maximum message latency.
    pub latency: (TimeDelta, TimeDelta),
    /// The message loss rate in parts per million, also used as the duplication rate. Applies until the last fault
    /// ends.
    pub loss_ppm: u32,
    /// The minimum and maximum disk sync latency.
    pub sync_latency: (TimeDelta, TimeDelta),
    /// The number of keys. Clients use k0, k1 and so on.
    pub keys: u64,
    /// For each client: its group (`None` for sharded keys) and its share of reads in parts per million.
    pub clients: Vec<(Option<GroupId>, u32)>,
    /// Whether clients issue conditional writes, such as compare-and-swap.
    pub has_conditional_writes: bool,
    /// The faults and operator commands. A step that waits for a stage fires when a mover sends that stage's request.
    pub steps: Vec<(When<Stage>, Action)>,
}

impl Script {
    /// Returns the highest node ID.
    #[must_use]
    pub fn node_count(&self) -> u32 {
        self.groups.iter().flat_map(|(_, voters)| voters).map(|node| node.0).max().unwrap_or(0)
    }
}

/// A fault or an operator command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The nodes crash, losing their volatile state, and restart after the given duration.
    Crash(NodeSet, TimeDelta),
    /// The network loses or delays messages.
    Disturb(Disturbance),
    /// A node's disk is slow or hangs.
    Stall(NodeId, Stall),
    /// The operator splits a range at this slot.
    Split(Slot),
    /// The operator moves the range that contains the slot to the shard group with the given number.
    Move(Slot, u16),
}

/// The result of a run.
pub type Report = sim::Report<Invariant, Coverage, TimelineEntry>;

counters! {
    /// Responses to gets and writes that reached their client.
    answers,
    /// Writes that took effect.
    writes,
    /// Writes whose condition did not hold.
    conditions_unmet,
    /// Retries that were served from a session's cached response.
    retries_recalled,
    /// Retries served from a cached response whose original request ran in another group.
    recalled_after_a_move,
    /// Requests that reached a group that did not serve their key.
    wrong_groups,
    /// Writes whose session a group had forgotten.
    sessions_forgotten,
    /// Range splits.
    splits,
    /// Chunks that a target group accepted.
    chunks,
    /// Moves whose target installed the range.
    moves_done,
    /// Moves whose target rejected the range.
    moves_rejected,
    /// Movers that took over a move from an earlier one.
    moves_resumed,
    /// Faults triggered by a stage of a move.
    faults_at_stages,
}

/// Runs a script until an invariant is violated or the groups have converged after the last fault.
#[must_use]
pub fn run(script: &Script) -> Report {
    let mut world = World::new(script);
    world.run_until(Time(u64::MAX));
    world.report()
}

/// Removes every step that is not needed to violate the same invariant. A passing script is returned unchanged.
#[must_use]
pub fn shrink(mut script: Script) -> Script {
    sim::shrink(&mut script, |script| &mut script.steps, |script| run(script).violation);
    script
}
