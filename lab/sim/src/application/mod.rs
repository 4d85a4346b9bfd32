//! Tests an application's state machine in the simulator.
//!
//! `trial` runs one seed, with the faults and commands from `schedule`. Each node's state machine is a `replica`, which
//! reports every step to the `checker`. `calendar` decides the dates, and `rollout` upgrades the nodes. `host` has all
//! access to the real clock and to files.
//!
//! No node is Byzantine, and clients do not read: neither would run any more of the application's code.

mod calendar;
mod checker;
mod describe;
mod exactly_once;
mod failure;
mod host;
mod observation;
mod replica;
mod rollout;
mod schedule;
#[cfg(test)]
mod tests;
mod trial;

use core::fmt::Debug;
use core::ops::Range;
use std::sync::Arc;

use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::user::{Announcement, UserMachine};
use quorumscope_core::rng::Rng;

pub use failure::{FailureKind, TestFailure};
use observation::{Application, OldFactory};
use schedule::{Generator, Options};
use trial::Trial;

use crate::protocols::ProtocolName;

/// Runs a [`StateMachine`] on a simulated cluster, under crashes, pauses, partitions, message loss and frequent
/// snapshots. Each seed is one run. Commands are proposed on random nodes, which forward and retry them with the code
/// of a real node.
///
/// After every command, the test checks that:
///
/// - all replicas have the same output and the same state;
/// - an instance that was restored from a snapshot behaves like one that never was;
/// - the [invariants](Self::invariant) hold, and nothing panicked.
///
/// After every run, it checks that no command was applied twice, and that each client received its command's output.
/// Finally it replays the first run at least one second later, which exposes a system clock that is read in whole
/// seconds. A passing test therefore takes at least one second.
///
/// Log time starts in December 2025, and sometimes jumps to [`StateMachine::next_expiry`]. After a run, it advances
/// through the remaining expiries of the next ten years.
///
/// # WebAssembly
///
/// The test also runs on `wasm32-unknown-unknown`, for example under `wasm-pack test`. There it does not wait for the
/// clock, and writes no trace file. That target cannot catch a panic, so a panic in the application ends the test with
/// its own message and location. Log the seed with [`on_seed`](Self::on_seed).
///
/// # Examples
///
/// ```
/// use quorumscope_lab::{Context, ProtocolName, StateMachine, StateMachineTest};
///
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Stock(i64);
///
/// impl StateMachine for Stock {
///     type Command = i64;
///     type Output = bool;
///
///     fn apply(&mut self, change: i64, _: &Context) -> bool {
///         let is_allowed = self.0 + change >= 0;
///         if is_allowed {
///             self.0 += change;
///         }
///         is_allowed
///     }
/// }
///
/// StateMachineTest::new(Stock::default, |rng| rng.below(21) as i64 - 10)
///     .invariant(|stock| if stock.0 >= 0 { Ok(()) } else { Err(format!("the stock is {}", stock.0)) })
///     .protocol(ProtocolName::Paxos)
///     .seeds(0..2)
///     .check();
/// ```
#[must_use = "a test does nothing until `check` or `run` is called"]
pub struct StateMachineTest<S: StateMachine> {
    application: Application<S>,
    generate: Generator,
    old: Option<OldVersion>,
    seeds: Range<u64>,
    on_seed: Box<dyn Fn(u64)>,
    options: Options,
}

/// The version from which each run upgrades.
struct OldVersion {
    version: u32,
    name: &'static str,
    announcement: Announcement,
    factory: OldFactory,
    generate: Generator,
}

/// The coverage of a passing test, summed over its runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TestReport {
    /// The number of seeds.
    pub runs: u64,
    /// The number of commands that were applied. Each counts once, not once per node.
    pub commands: u64,
    /// The number of commands whose client got no result, because its node was down. They may have been applied.
    pub interrupted: u64,
    /// The number of times that a node crashed.
    pub crashes: u64,
    /// The number of network partitions.
    pub partitions: u64,
    /// The number of times that a node restored a snapshot, from its own disk or from a peer.
    pub restores: u64,
    /// The number of retried commands that reached the log again and were not applied again.
    pub duplicates: u64,
    /// The number of times that data expired. Each counts once, not once per node.
    pub expiries: u64,
    /// The number of `commands` that were applied while the [old version](StateMachineTest::upgrade_from) was active.
    pub commands_before_upgrade: u64,
    /// The number of commands that an upgraded node rejected, because the old version cannot express them.
    pub rejected_before_upgrade: u64,
}

impl<S> StateMachineTest<S>
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    /// Creates a test that runs seeds `0..20` under Raft, with 200 commands each.
    ///
    /// `factory` returns the initial state, and is called many times. Its results must not share state: create any
    /// `Arc` inside it. `generate` returns a random command, and must take all its randomness from its argument.
    pub fn new(
        factory: impl Fn() -> S + Send + Sync + 'static,
        generate: impl Fn(&mut Rng) -> S::Command + 'static,
    ) -> Self {
        Self {
            application: Application {
                factory: Arc::new(factory),
                invariants: Vec::new(),
                cluster: None,
                is_signed: false,
            },
            generate: schedule::encoding_generator::<S>(generate),
            old: None,
            seeds: 0..20,
            on_seed: Box::new(|_| {}),
            options: Options::default(),
        }
    }

    /// Adds a condition that must hold initially, after every command or expiry, and after every restore. It fails by
    /// returning an explanation, or by panicking.
    pub fn invariant(mut self, invariant: impl Fn(&S) -> Result<(), String> + Send + Sync + 'static) -> Self {
        self.application.invariants.push(Arc::new(invariant));
        self
    }

    /// Makes each run a rolling upgrade. All nodes start with `Old`, and restart one by one with `S` while commands and
    /// faults continue. `factory` and `generate` are those of `Old`, as in [`new`](Self::new).
    ///
    /// Until its version is active, `S` must have the outputs, snapshots and expiries of `Old`. The invariants are
    /// checked from the activation on.
    pub fn upgrade_from<Old: StateMachine<Command: Debug>>(
        mut self,
        factory: impl Fn() -> Old + Send + Sync + 'static,
        generate: impl Fn(&mut Rng) -> Old::Command + 'static,
    ) -> Self {
        self.old = Some(OldVersion {
            version: Old::VERSION,
            name: Old::name(),
            announcement: Announcement::for_machine::<Old>(),
            factory: Arc::new(move |replica| UserMachine::in_cluster(factory(), replica)),
            generate: schedule::encoding_generator::<Old>(generate),
        });
        self
    }

    /// Selects the protocol. [`ProtocolName::ALL`] lists all five.
    pub fn protocol(mut self, protocol: ProtocolName) -> Self {
        self.options.protocol = Some(protocol);
        self
    }

    /// Sets the number of nodes, from 1 to 99. The default is 3, or 4 under a Byzantine protocol.
    pub fn nodes(mut self, nodes: u32) -> Self {
        self.options.nodes = Some(nodes);
        self
    }

    /// Runs the faults of a scenario instead of random ones. `toml` is the text of a scenario file, such as the one that
    /// *Open in the simulator* makes for an incident.
    ///
    /// The scenario decides the protocol, the nodes, their settings and the length of each run. The test's seeds and
    /// commands replace its seed, its requests and its expectations. It must have no Byzantine node.
    pub fn scenario(mut self, toml: &str) -> Self {
        self.options.scenario = Some(toml.into());
        self
    }

    /// Selects the seeds. A seed determines the faults and the commands of one run.
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.seeds = seeds;
        self
    }

    /// Calls `callback` with each seed before its run. A log of the seeds identifies a run that hangs, or that panics
    /// in WebAssembly.
    pub fn on_seed(mut self, callback: impl Fn(u64) + 'static) -> Self {
        self.on_seed = Box::new(callback);
        self
    }

    /// Sets the number of commands that the clients send in each run.
    pub fn commands(mut self, commands: u32) -> Self {
        self.options.commands = commands;
        self
    }

    /// Runs all seeds, and panics at the first failure. Use it in a `#[test]`.
    ///
    /// # Panics
    /// Panics if [`run`](Self::run) fails. A native test first writes the failed run's trace to
    /// [`std::env::temp_dir`], and the message names the file.
    #[track_caller]
    pub fn check(&self) -> TestReport {
        match self.run() {
            Ok(report) => report,
            Err(failure) => panic!("{failure}{}", host::save_trace(&failure)),
        }
    }

    /// Runs all seeds, and returns the first failure. Writes no file.
    ///
    /// # Errors
    /// Fails if a check fails, if a run applies no command, or if the test's settings are invalid.
    ///
    /// # Panics
    /// A panic in the factory or in the command generator is not caught. In WebAssembly, no panic is caught.
    pub fn run(&self) -> Result<TestReport, TestFailure> {
        let mut report = TestReport::default();
        let mut first_trial = None;
        for seed in self.seeds.clone() {
            (self.on_seed)(seed);
            let trial = Trial::run(self, seed)?;
            trial.add_to(&mut report);
            if first_trial.is_none() {
                first_trial = Some((trial, host::ClockChange::from_now()));
            }
        }

        let Some((trial, clock_change)) = first_trial else {
            return Err(TestFailure::setup::<S>(format!("no command was applied: seeds {:?} is empty", self.seeds)));
        };
        clock_change.wait();
        trial.replay()?;
        Ok(report)
    }
}
