//! A simulator for multiple Raft groups. [`agents`](crate::agents) and [`shards`](crate::shards) build on it.
//!
//! `world` schedules events, wake-ups and script steps. `host` runs the replicas of one machine, `store` makes their
//! writes durable, and `network` drops, duplicates and delays messages. Each simulation adds its own clients, checker
//! and actions.

mod host;
mod live;
mod network;
mod script_rng;
mod store;
mod world;

use std::cell::OnceCell;
use std::rc::Rc;

use quorumscope_core::types::{Digest, Time};

pub(crate) use host::{ObservedStateMachine, RaftMessage, ReplicaHost, find_leader, raft_config};
pub(crate) use live::LiveRun;
pub use network::{Disturbance, FOREVER, NodeSet, Traffic};
pub(crate) use network::{LOOPBACK, Network, OUTSIDE, format_duration};
pub(crate) use script_rng::ScriptRng;
pub(crate) use store::Drive;
pub use store::Stall;
pub use world::When;
pub(crate) use world::{Sim, World};

/// An invariant violation, which ends the run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invariant violated: {invariant} ({detail})")]
pub struct Violation<I> {
    /// The violated invariant.
    pub invariant: I,
    /// A description of how the invariant was violated.
    pub detail: String,
}

/// Records the first violation of a run. The world and its checker share it through clones.
#[derive(Clone, Debug)]
pub(crate) struct ViolationSink<I>(Rc<OnceCell<Violation<I>>>);

impl<I> ViolationSink<I> {
    pub fn require(&self, holds: bool, invariant: I, detail: impl FnOnce() -> String) {
        if !holds {
            self.0.get_or_init(|| Violation { invariant, detail: detail() });
        }
    }

    pub fn check(&self, result: Result<(), (I, String)>) {
        if let Err((invariant, detail)) = result {
            self.require(false, invariant, || detail);
        }
    }
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report<Invariant, Coverage, TimelineEntry> {
    /// The first invariant violation, if any.
    pub violation: Option<Violation<Invariant>>,
    /// The time of the violation, or the time at which the groups converged.
    pub ended_at: Time,
    /// A digest of the groups' states after each of their entries.
    pub digest: Digest,
    /// The number of simulated events.
    pub events: u64,
    /// The coverage counters.
    pub coverage: Coverage,
    /// The timeline, if the run records one.
    pub timeline: Vec<(Time, TimelineEntry)>,
    /// The timeline of each region.
    pub regions: Vec<Vec<(Time, TimelineEntry)>>,
}

macro_rules! counters {
    ($(#[doc = $doc:literal] $counter:ident,)*) => {
        /// Coverage counters, which show that a seed sweep exercised the interesting cases.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $(#[doc = $doc] pub $counter: u64,)*
        }

        impl Coverage {
            /// Each counter with its name.
            #[must_use]
            pub fn counters(&self) -> Vec<(String, u64)> {
                vec![$((stringify!($counter).replace('_', " "), self.$counter)),*]
            }

            /// Adds the counters of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$counter += other.$counter;)*
            }
        }
    };
}
pub(crate) use counters;

/// Removes every step that is not needed to violate the same invariant. A passing script is left unchanged.
pub(crate) fn shrink<S, T, I: PartialEq>(
    script: &mut S,
    steps_of: impl Fn(&mut S) -> &mut Vec<T>,
    run: impl Fn(&S) -> Option<Violation<I>>,
) {
    let Some(Violation { invariant, .. }) = run(script) else { return };
    for index in (0..steps_of(script).len()).rev() {
        let step = steps_of(script).remove(index);
        let still_fails = run(script).is_some_and(|violation| violation.invariant == invariant);
        if !still_fails {
            steps_of(script).insert(index, step);
        }
    }
}
