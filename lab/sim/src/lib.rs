//! Deterministic simulation and checking of the consensus protocols.
//!
//! A [`Scenario`](scenario::Scenario) describes a cluster, its faults and the expected outcome. A
//! [`Run`](scenario::Run) executes it in virtual time. The same scenario always gives the same run.
//!
//! ```
//! use quorumscope_lab::scenario::{Run, Scenario};
//!
//! let scenario = Scenario::from_toml(
//!     r#"
//!     protocol = "raft"
//!     nodes = 3
//!     until = "3s"
//!
//!     [[step]]
//!     when = "a node leads"
//!     bind = { old = "leader" }
//!     crash = "old"
//!
//!     [[expect]]
//!     at = "3s"
//!     not_leader = "old"
//!     "#,
//! )?;
//! let mut run = Run::new(&scenario)?;
//! run.run_to_end();
//! assert!(run.succeeded(), "the other two nodes elect a new leader");
//! # Ok::<(), quorumscope_lab::scenario::ScenarioError>(())
//! ```
//!
//! To test your own state machine under faults, use [`StateMachineTest`]. The crate `quorumscope-view` turns a run's
//! records into text and display data.

pub mod adversary;
mod application;
pub mod check;
pub mod explore;
pub mod keys;
pub mod log_judge;
pub mod model_check;
pub mod protocols;
pub mod scenario;
pub mod session_ids;
pub mod sim;
pub mod state;
mod suggest;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod testing;
pub mod text;
pub mod trace;
pub mod twins;

pub use application::{FailureKind, StateMachineTest, TestFailure, TestReport};
pub use protocols::ProtocolName;
pub use quorumscope_core::machine::{Context, Previous, SnapshotError, Snapshotter, StateMachine};
pub use quorumscope_core::rng::Rng;
pub use quorumscope_core::types::{TimeDelta, WallTime};

// The guide's example imports this crate by name.
#[cfg(test)]
extern crate self as quorumscope_lab;

#[cfg(test)]
use quorumscope_testing::sweep;
