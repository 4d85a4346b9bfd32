//! One simulation of many Raft groups. [`agents`](crate::agents) and [`shards`](crate::shards) build on it.
//!
//! `world` orders the events, the wake-ups and the steps of a script. `host` runs the replicas of one machine,
//! `store` makes their writes durable, and `network` loses, repeats and delays messages. Each simulation adds its
//! clients, its checker and its actions.

mod dice;
mod host;
mod live;
mod network;
mod store;
mod world;

use std::cell::OnceCell;
use std::rc::Rc;

use quorumscope_core::types::{Digest, Time};

pub(crate) use dice::Dice;
pub(crate) use host::{Host, Observed, RaftMessage, leader, settings};
pub(crate) use live::Live;
pub use network::{Disturbance, FOREVER, Nodes, Traffic};
pub(crate) use network::{LOOPBACK, Network, OUTSIDE, length};
pub(crate) use store::Drive;
pub use store::Stall;
pub use world::When;
pub(crate) use world::{Sim, World};

/// A broken invariant. It ends the run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this does not hold: {invariant} ({detail})")]
pub struct Violation<I> {
    /// The invariant.
    pub invariant: I,
    /// A description of the event.
    pub detail: String,
}

/// Keeps the first violation of a run. The world and its checker each have a clone.
#[derive(Clone, Debug)]
pub(crate) struct Judge<I>(Rc<OnceCell<Violation<I>>>);

impl<I> Judge<I> {
    pub fn require(&self, holds: bool, invariant: I, detail: impl FnOnce() -> String) {
        if !holds {
            self.0.get_or_init(|| Violation { invariant, detail: detail() });
        }
    }

    pub fn check(&self, checked: Result<(), (I, String)>) {
        if let Err((invariant, detail)) = checked {
            self.require(false, invariant, || detail);
        }
    }
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report<Invariant, Coverage, Line> {
    /// The first broken invariant.
    pub violation: Option<Violation<Invariant>>,
    /// The time of the violation, or the time at which the groups had settled.
    pub ended: Time,
    /// A digest of the groups' states after each of their entries.
    pub digest: Digest,
    /// The number of simulated events.
    pub events: u64,
    /// The counts of the run's events.
    pub coverage: Coverage,
    /// The time line, if the run keeps one.
    pub lines: Vec<(Time, Line)>,
    /// The time line of each region.
    pub regions: Vec<Vec<(Time, Line)>>,
}

macro_rules! counters {
    ($(#[doc = $doc:literal] $counter:ident,)*) => {
        /// Counters that show that a sweep was not idle.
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

/// Drops each of these steps without which the script still breaks the same invariant. A script that passes stays as
/// it is.
pub(crate) fn shrink<S, T, I: PartialEq>(
    script: &mut S,
    steps: impl Fn(&mut S) -> &mut Vec<T>,
    run: impl Fn(&S) -> Option<Violation<I>>,
) {
    let Some(Violation { invariant, .. }) = run(script) else { return };
    for place in (0..steps(script).len()).rev() {
        let step = steps(script).remove(place);
        if run(script).is_none_or(|violation| violation.invariant != invariant) {
            steps(script).insert(place, step);
        }
    }
}
