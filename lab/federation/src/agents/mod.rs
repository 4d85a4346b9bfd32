//! A seeded simulation of a whole federation.
//!
//! Each machine runs the [`Process`](quorumscope_federation::process::Process) of a native node, and its groups are the
//! core's Raft. The network loses, repeats, delays and cuts. Nodes crash, pause and lie, disks stall, clocks drift and
//! jump, and clients retry. The checker tests each [`Invariant`] as the run goes.
//!
//! A [`Script`] says what happens. [`draw`] makes scripts from seeds, and [`named`] has the written ones.
//! [`run`] runs a script to its end, and a [`Player`](crate::scenario::Player) runs it in slices.

mod check;
mod clients;
pub mod draw;
mod effects;
mod faults;
mod guards;
mod lies;
mod machine;
pub mod measure;
pub mod named;
mod programs;
mod regions;
mod restraint;
pub mod script;
mod tell;
#[cfg(test)]
mod tests;
mod voters;
mod world;

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::types::Time;
use quorumscope_federation::agent::{Change, Effect, Ran, Runtime, State};
use quorumscope_federation::cluster::{Choice, Chore, Decision, Refusal, Role, Vote};
use quorumscope_federation::join::Departure;
use quorumscope_federation::node::Event;
use quorumscope_federation::rules::Rules;

pub use check::Invariant;
pub use clients::Service;
pub use lies::Lie;
pub use script::Script;
pub use tell::Line;
pub(crate) use tell::NO_LEADER;
pub(crate) use world::World;

use crate::sim::{self, World as _, counters};

/// How a script runs.
#[derive(Clone, Debug)]
pub struct Options {
    /// Which guards hold.
    pub rules: Rules,
    /// Whether the report has a time line.
    pub tell: bool,
    /// It runs the programs `counter` and `relay`. The default has twins in Rust, which give the same run in less time.
    pub runtime: Arc<dyn Runtime>,
}

impl Default for Options {
    fn default() -> Self {
        Self { rules: Rules::default(), tell: false, runtime: Arc::new(Twins) }
    }
}

#[derive(Debug)]
struct Twins;

impl Runtime for Twins {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> Ran {
        let number = |bytes: &Bytes| bytes[..].try_into().ok().map(u64::from_le_bytes);
        let relays = program == effects::RELAY;
        let added = if relays { request.first().map(|_| 1) } else { number(request) };
        let key = Bytes::from_static(b"count");
        let count = state.get(&key).and_then(number).unwrap_or(0).wrapping_add(added.unwrap_or(0));
        let count = Bytes::copy_from_slice(&count.to_le_bytes());
        let mut ran = Ran::answering(Ok(count.clone()));
        ran.change = Change(added.map(|_| (key, Some(count))).into_iter().collect());
        if let Some(space) = request.iter().position(|byte| relays && *byte == b' ') {
            let effect = |name| Effect { to: String::from_utf8_lossy(name).into(), bytes: request.slice(space + 1..) };
            ran.effects = request[..space].split(|byte| *byte == b',').map(effect).collect();
        }
        ran
    }
}

/// The result of a run. It has a time line if the options ask for one.
pub type Report = sim::Report<Invariant, Coverage, Line>;

counters! {
    /// Answers that reached their client.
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
    /// Agents that got a holder after losing one.
    recoveries,
    /// Those of them that went to a standby or a target.
    promotions,
    /// Agents that found no node.
    pending,
    /// Moves that reached step 4.
    moves_done,
    /// Aborted moves.
    moves_aborted,
    /// Commands that the data group refused for their epoch.
    fenced,
    /// Nodes that joined by a token.
    joins,
    /// Nodes that were put in quarantine.
    quarantines,
    /// Faults that a step of a move set off.
    faults_at_steps,
    /// Agents that ended and were dropped.
    ended,
    /// Nodes that left.
    left,
    /// Hosts that gave up their agents, because they did not reach the data group.
    resigned,
    /// Requests that were refused, because a session had expired.
    expired,
    /// Moves that the scheduler began by choice.
    moves_by_choice,
    /// Nodes that got a vote in all groups.
    votes_gained,
    /// Nodes that lost their vote in all groups.
    votes_lost,
    /// Nodes that were refused, because they had lost their disk.
    disks_refused,
    /// Global agents that a region began to run.
    adoptions,
    /// Effects that ran at an agent.
    effects_run,
    /// Effects that had to wait for room in a further mailbox.
    effects_waited,
    /// Effects that failed, because their wait would have closed a circle.
    effects_failed,
    /// Requests of clients that met a full mailbox.
    mailbox_full,
    /// Effects that the device read again.
    device_repeats,
    /// Answers that a voter passed on to its client.
    calls,
    /// Programs that a host fetched.
    installs,
    /// Suspicions of a node whose disk was slow.
    slow_disk_suspicions,
    /// Lies of a node.
    lies,
}

impl Coverage {
    fn count(&mut self, line: &Line) {
        let counter = match line {
            Line::Node(_, Event::Fenced(..)) => &mut self.fenced,
            Line::Node(_, Event::Refused(Refusal::OtherDisk(_))) => &mut self.disks_refused,
            Line::Did(script::Action::Lie(..)) => &mut self.lies,
            Line::Did(_) | Line::Node(..) | Line::Refused(_) | Line::NoLeader => return,
            Line::Decided(decision) => match decision {
                Decision::Joined(_) => &mut self.joins,
                Decision::Suspected(_) => &mut self.suspicions,
                Decision::Quarantined(_) => &mut self.quarantines,
                Decision::Refuted(_) => &mut self.refutations,
                Decision::Confirmed(_) => &mut self.confirmations,
                Decision::Placed { role: Role::Holder, epoch, choice, .. } if epoch.parts().1 > 1 => {
                    self.promotions += u64::from(matches!(choice, Choice::Promoted(_)));
                    &mut self.recoveries
                }
                Decision::Pending(..) => &mut self.pending,
                Decision::Resumed(..) => &mut self.moves_done,
                Decision::Aborted(..) => &mut self.moves_aborted,
                Decision::Done(Chore::Drop(_)) => &mut self.ended,
                Decision::Departed(_, Departure::Left) => &mut self.left,
                Decision::Resigned(_) => &mut self.resigned,
                Decision::Adopted(..) => &mut self.adoptions,
                Decision::Rebalanced(..) => &mut self.moves_by_choice,
                Decision::Vote(_, Vote::Held) => &mut self.votes_gained,
                Decision::Vote(_, Vote::Lost) => &mut self.votes_lost,
                Decision::Up(..)
                | Decision::Vote(_, Vote::Gaining | Vote::Losing)
                | Decision::Placed { .. }
                | Decision::Reported(..)
                | Decision::Ended(_)
                | Decision::Upgraded(_)
                | Decision::Released(_)
                | Decision::Done(Chore::Ban(_))
                | Decision::Departed(_, Departure::Leaving) => return,
            },
        };
        *counter += 1;
    }
}

/// Runs a script until an invariant breaks or the cluster has settled after the last fault.
#[must_use]
pub fn run(script: &Script, options: &Options) -> Report {
    if !script.regions.is_empty() {
        return regions::run(script, options);
    }
    let mut world = World::new(script, options);
    world.run_until(Time(u64::MAX));
    world.report()
}

/// Drops each step without which the script still breaks the same invariant. A script that passes stays as it is.
#[must_use]
pub fn shrink(mut script: Script, options: &Options) -> Script {
    let run = |script: &Script| run(script, options).violation;
    sim::shrink(&mut script, |script| &mut script.steps, run);
    for region in 0..script.regions.len() {
        sim::shrink(&mut script, |script| &mut script.regions[region].steps, run);
    }
    script
}
