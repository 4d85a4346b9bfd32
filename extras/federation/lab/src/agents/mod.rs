//! A deterministic simulation of a whole federation.
//!
//! Each machine runs the same [`Process`](quorumscope_federation::process::Process) as a native node, and its groups
//! use the core's Raft. The network drops, duplicates, delays and partitions. Nodes crash, pause and forge packets,
//! disks stall, clocks drift and jump, and clients retry. The checker verifies each [`Invariant`] during the run.
//!
//! A [`Script`] describes a run. [`generate`] derives scripts from seeds, and [`named`] has the hand-written ones.
//! [`run`] runs a script to completion, and a [`Player`](crate::scenario::Player) runs it incrementally.

mod attacks;
mod check;
mod clients;
mod describe;
mod effects;
mod faults;
pub mod generate;
mod guards;
mod machine;
pub mod named;
mod programs;
mod rate_limits;
mod regions;
pub mod script;
#[cfg(test)]
mod tests;
mod voters;
mod world;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::types::Time;
use quorumscope_federation::agent::{AgentMessage, RunResult, Runtime, State, WriteSet};
use quorumscope_federation::cluster::{ClusterRejection, DataTask, Decision, PlacementReason, Role, VoterStatus};
use quorumscope_federation::join::Departure;
use quorumscope_federation::node::Event;
use quorumscope_federation::rules::Rules;
use quorumscope_federation::types::Epoch;

pub use attacks::Forgery;
pub use check::Invariant;
pub use clients::ServiceLevel;
pub(crate) use describe::NO_LEADER;
pub use describe::TimelineEntry;
pub use script::Script;
pub(crate) use world::World;

use crate::sim::{self, World as _, counters};

/// Options for running a script.
#[derive(Clone, Debug)]
pub struct Options {
    /// The protocol rules that are enabled.
    pub rules: Rules,
    /// Whether the report includes a timeline.
    pub timeline: bool,
    /// The runtime for the programs `counter` and `relay`. The default uses equivalent, faster Rust implementations.
    pub runtime: Arc<dyn Runtime>,
}

impl Default for Options {
    fn default() -> Self {
        Self { rules: Rules::default(), timeline: false, runtime: Arc::new(NativePrograms) }
    }
}

/// Rust implementations of the programs `counter` and `relay`.
#[derive(Debug)]
struct NativePrograms;

impl Runtime for NativePrograms {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        let decode_number = |bytes: &Bytes| bytes[..].try_into().ok().map(u64::from_le_bytes);
        let is_relay = program == effects::RELAY;

        // A counter adds the number in the request, and a relay counts its requests. An empty request is a read.
        let increment = if !is_relay {
            decode_number(request)
        } else if request.is_empty() {
            None
        } else {
            Some(1)
        };
        let key = Bytes::from_static(b"count");
        let old_count = state.get(&key).and_then(decode_number).unwrap_or(0);
        let new_count = Bytes::copy_from_slice(&old_count.wrapping_add(increment.unwrap_or(0)).to_le_bytes());
        let mut result = RunResult::with_response(Ok(new_count.clone()));
        if increment.is_some() {
            result.change = WriteSet([(key, Some(new_count))].into());
        }

        // A relay's request is a comma-separated list of receivers, a space, and the payload.
        if is_relay && let Some(space) = request.iter().position(|byte| *byte == b' ') {
            for name in request[..space].split(|byte| *byte == b',') {
                let to = String::from_utf8_lossy(name).into();
                result.messages.push(AgentMessage { to, bytes: request.slice(space + 1..) });
            }
        }
        result
    }
}

/// The result of a run. Includes a timeline if `Options::timeline` is set.
pub type Report = sim::Report<Invariant, Coverage, TimelineEntry>;

counters! {
    /// Responses that reached their client.
    answers,
    /// Accepted records.
    records,
    /// Reads that a host without a lease marked as stale.
    stale_reads,
    /// Suspicions in the log.
    suspicions,
    /// Suspicions that the node refuted.
    refutations,
    /// Suspicions that the leader confirmed.
    confirmations,
    /// Agents that got a new holder after losing one.
    recoveries,
    /// Recoveries that promoted a standby or a migration target.
    promotions,
    /// Agents that could not be placed on any node.
    pending,
    /// Migrations that reached step 4.
    moves_done,
    /// Aborted migrations.
    moves_aborted,
    /// Commands that the data group rejected because of their epoch.
    fenced,
    /// Nodes that joined with a token.
    joins,
    /// Nodes that were quarantined.
    quarantines,
    /// Faults triggered by a migration step.
    faults_at_steps,
    /// Agents that ended and were dropped.
    ended,
    /// Nodes that left.
    left,
    /// Hosts that gave up their agents because they could not reach the data group.
    resigned,
    /// Requests that were rejected because their session had expired.
    expired,
    /// Migrations that the scheduler started for rebalancing.
    moves_by_choice,
    /// Nodes that became voters in all groups.
    votes_gained,
    /// Nodes that stopped being voters in all groups.
    votes_lost,
    /// Nodes that were rejected because they had lost their disk.
    disks_rejected,
    /// Global agents that a region started to run.
    adoptions,
    /// Messages that an agent processed.
    effects_run,
    /// Messages that had to wait for space in a downstream mailbox.
    effects_waited,
    /// Messages that failed because waiting would have caused a deadlock.
    effects_failed,
    /// Client requests that encountered a full mailbox.
    mailbox_full,
    /// Messages that were redelivered to the device.
    device_repeats,
    /// Responses that a voter forwarded to its client.
    calls,
    /// Programs that a host fetched.
    installs,
    /// Suspicions of a node whose disk was slow.
    slow_disk_suspicions,
    /// Attacks by a Byzantine node.
    lies,
}

impl Coverage {
    /// Increments the counter, if any, that corresponds to a timeline entry.
    fn count(&mut self, entry: &TimelineEntry) {
        let counter = match entry {
            TimelineEntry::Node(_, Event::Fenced(..)) => &mut self.fenced,
            TimelineEntry::Node(_, Event::Rejected(ClusterRejection::OtherDisk(_))) => &mut self.disks_rejected,
            TimelineEntry::Action(script::Action::Forge(..)) => &mut self.lies,
            TimelineEntry::Action(_)
            | TimelineEntry::Node(..)
            | TimelineEntry::Rejected(_)
            | TimelineEntry::NoLeader => return,
            TimelineEntry::Decided(decision) => match decision {
                Decision::Joined(_) => &mut self.joins,
                Decision::Suspected(_) => &mut self.suspicions,
                Decision::Quarantined(_) => &mut self.quarantines,
                Decision::Refuted(_) => &mut self.refutations,
                Decision::Confirmed(_) => &mut self.confirmations,
                Decision::Placed { role: Role::Holder, epoch, choice, .. } if !is_first_epoch(*epoch) => {
                    if matches!(choice, PlacementReason::Promoted(_)) {
                        self.promotions += 1;
                    }
                    &mut self.recoveries
                }
                Decision::Pending(..) => &mut self.pending,
                Decision::Resumed(..) => &mut self.moves_done,
                Decision::Aborted(..) => &mut self.moves_aborted,
                Decision::Done(DataTask::Drop(_)) => &mut self.ended,
                Decision::Departed(_, Departure::Left) => &mut self.left,
                Decision::Resigned(_) => &mut self.resigned,
                Decision::Adopted(..) => &mut self.adoptions,
                Decision::Rebalanced(..) => &mut self.moves_by_choice,
                Decision::Vote(_, VoterStatus::Held) => &mut self.votes_gained,
                Decision::Vote(_, VoterStatus::Lost) => &mut self.votes_lost,
                Decision::Up(..)
                | Decision::Vote(_, VoterStatus::Gaining | VoterStatus::Losing)
                | Decision::Placed { .. }
                | Decision::Reported(..)
                | Decision::Ended(_)
                | Decision::Upgraded(_)
                | Decision::Released(_)
                | Decision::Done(DataTask::Ban(_))
                | Decision::Departed(_, Departure::Leaving) => return,
            },
        };
        *counter += 1;
    }
}

fn is_first_epoch(epoch: Epoch) -> bool {
    let (_, regional_epoch) = epoch.global_and_regional();
    regional_epoch <= 1
}

/// Runs a script until an invariant is violated or the cluster has settled after the last fault.
#[must_use]
pub fn run(script: &Script, options: &Options) -> Report {
    if !script.regions.is_empty() {
        return regions::run(script, options);
    }
    let mut world = World::new(script, options);
    world.run_until(Time(u64::MAX));
    world.report()
}

/// Like [`run`] for a script without regions. Also returns the number of messages and of bytes that each node sent
/// during `window`, indexed by node ID.
#[must_use]
pub fn run_metered(script: &Script, options: &Options, window: Range<Time>) -> (Report, Vec<(u64, u64)>) {
    let mut world = World::new(script, options);
    world.run_until(window.start);
    world.meter = Some(vec![(0, 0); script.founders.len() + 1]);
    world.run_until(window.end);
    let sent = world.meter.take().unwrap_or_default();
    world.run_until(Time(u64::MAX));
    (world.report(), sent)
}

/// Removes every step that is not needed to violate the same invariant. A passing script is returned unchanged.
#[must_use]
pub fn shrink(mut script: Script, options: &Options) -> Script {
    let find_violation = |script: &Script| run(script, options).violation;
    sim::shrink(&mut script, |script| &mut script.steps, find_violation);
    for region in 0..script.regions.len() {
        sim::shrink(&mut script, |script| &mut script.regions[region].steps, find_violation);
    }
    script
}
