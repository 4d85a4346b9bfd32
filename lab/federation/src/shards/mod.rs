//! A seeded simulation of partitioned state.
//!
//! Each group is the core's Raft. The network and its faults are those of [`sim`]. Nodes crash, disks stall,
//! clients retry with old maps, and an operator splits and moves ranges. The checker tests each [`Invariant`] as the run
//! goes.

mod callers;
mod check;
mod scripts;
mod tell;
#[cfg(test)]
mod tests;
mod world;

use quorumscope_core::types::{NodeId, Span, Time};
use quorumscope_federation::shard::{GroupId, Settings, Slot, Stage};

pub use check::Invariant;
pub(crate) use scripts::small_chunks;
pub use scripts::{EXAMPLE, heavy, named, witness};
pub use tell::{Decision, Line};
pub(crate) use world::{Progress, World};

use crate::sim::{self, Disturbance, Nodes, Stall, When, World as _, counters};

/// One run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// It decides all that the script leaves open.
    pub seed: u64,
    /// The limits, and the rules that are off.
    pub settings: Settings,
    /// Each group with its sorted voters.
    pub groups: Vec<(GroupId, Vec<NodeId>)>,
    /// Each message takes between these times.
    pub latency: (Span, Span),
    /// So many of a million messages are lost, and as many arrive twice, until the last fault ends.
    pub loss_ppm: u32,
    /// Each sync of a disk takes between these times.
    pub sync: (Span, Span),
    /// The clients use the keys k0, k1, … below this number.
    pub keys: u64,
    /// Each client's group, or `None` for sharded keys; and how many of a million requests are reads.
    pub clients: Vec<(Option<GroupId>, u32)>,
    /// Whether the clients' writes have conditions, such as compare-and-swap.
    pub swaps: bool,
    /// The faults and the operator's commands. One that waits for a stage happens while the mover asks for it.
    pub steps: Vec<(When<Stage>, Action)>,
}

impl Script {
    /// The highest number of a node.
    #[must_use]
    pub fn nodes(&self) -> u32 {
        self.groups.iter().flat_map(|(_, voters)| voters).map(|node| node.0).max().unwrap_or(0)
    }
}

/// A fault, or a command of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// These nodes lose their memory, and start again after this time.
    Crash(Nodes, Span),
    /// The network loses or delays messages.
    Disturb(Disturbance),
    /// A node's disk is slow or hangs.
    Stall(NodeId, Stall),
    /// The operator splits a range at this slot.
    Split(Slot),
    /// The operator moves the range with this slot to the group of this number.
    Move(Slot, u16),
}

/// The result of a run.
pub type Report = sim::Report<Invariant, Coverage, Line>;

counters! {
    /// Answers to gets and writes that reached their client.
    answers,
    /// Writes that happened.
    writes,
    /// Writes whose condition did not hold.
    conditions_unmet,
    /// Retries that a session answered.
    retries_recalled,
    /// Those of them that another group had run.
    recalled_after_a_move,
    /// Requests that reached a group that did not serve their key.
    wrong_groups,
    /// Writes whose session a group had forgotten.
    sessions_forgotten,
    /// Splits.
    splits,
    /// Chunks that a target took.
    chunks,
    /// Moves whose target installed the range.
    moves_done,
    /// Moves whose target refused the range.
    moves_refused,
    /// Movers that took over a move from an earlier one.
    moves_resumed,
    /// Faults that a stage of a move set off.
    faults_at_stages,
}

/// Runs a script until an invariant breaks or the groups have settled after the last fault.
#[must_use]
pub fn run(script: &Script) -> Report {
    let mut world = World::new(script);
    world.run_until(Time(u64::MAX));
    world.report()
}

/// Drops each step without which the script still breaks the same invariant. A script that passes stays as it is.
#[must_use]
pub fn shrink(mut script: Script) -> Script {
    sim::shrink(&mut script, |script| &mut script.steps, |script| run(script).violation);
    script
}
