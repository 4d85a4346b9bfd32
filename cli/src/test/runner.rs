//! Starts the nodes of one run, executes the scenario and checks the journal.

use std::io;
use std::process::ExitCode;
use std::time::Instant;

use quorumscope_analysis::journal::{self, Verdict};
use quorumscope_core::rng::Rng;
use quorumscope_lab::maelstrom::journal::Header;
use quorumscope_lab::maelstrom::{self, FaultLevel, FinishedRun, NodeUnderTest, Scenario};

use super::real_time::RealTimeNode;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
use super::supervisor;
use crate::failure::Failure;

/// The RNG stream id for node 0's random bytes. Node `n` uses `RNG_STREAM + n`.
const RNG_STREAM: u64 = 0x_B17E_0000;

/// Runs the user's program.
pub struct Runner {
    command: Vec<String>,
    is_virtual: bool,
}

/// A run with its verdict.
pub struct CheckedRun {
    pub run: FinishedRun,
    pub verdict: Verdict,
}

/// The hidden command through which the supervisor starts a node.
#[derive(Debug, clap::Args)]
pub struct BecomeNode {
    command: Vec<String>,
}

impl Runner {
    /// Uses virtual time unless `wants_real_time` is set. Warns and falls back to real time if the system lacks
    /// support.
    pub fn new(command: &[String], wants_real_time: bool) -> Self {
        let warn = |reason: &io::Error| {
            eprintln!("quorumscope: {reason}, so the nodes run in real time, and a run cannot be repeated or shrunk");
        };
        Self {
            command: command.to_vec(),
            is_virtual: !wants_real_time && supervisor::probe().inspect_err(warn).is_ok(),
        }
    }

    pub fn is_virtual(&self) -> bool {
        self.is_virtual
    }

    /// In virtual time, pins the calling thread to a core. Concurrent threads must pass distinct values of `number`.
    pub fn pin_thread(&self, number: usize) {
        if self.is_virtual {
            supervisor::pin(number);
        }
    }

    /// Runs a scenario with additional randomly generated faults.
    pub fn run(&self, scenario: &Scenario, faults: FaultLevel) -> Result<CheckedRun, Failure> {
        let ran = if self.is_virtual {
            let rng = |node| Rng::new(scenario.seed, RNG_STREAM + u64::from(node));
            self.run_with(scenario, faults, |node| supervisor::SupervisedNode::start(&self.command, rng(node)))?
        } else {
            let began = Instant::now();
            self.run_with(scenario, faults, |_| RealTimeNode::start(&self.command, began))?
        };
        Ok(CheckedRun { verdict: journal::verdict(&ran.journal), run: ran })
    }

    fn run_with<G: NodeUnderTest>(
        &self,
        scenario: &Scenario,
        faults: FaultLevel,
        start: impl Fn(u32) -> io::Result<G>,
    ) -> Result<FinishedRun, Failure> {
        let Scenario { nodes, seed, .. } = *scenario;
        let guests = (0..nodes).map(start).collect::<io::Result<_>>().map_err(|error| {
            let (program, error) = (self.command.first().map_or("", String::as_str), error.to_string());
            let advice = "pass the path of an executable, such as ./node, or an interpreter, such as python3 node.py";
            Failure::input(format!("cannot start {program}: {}; {advice}", error.trim_start_matches("quorumscope: ")))
        })?;
        let header = Header { nodes, seed, command: self.command.clone(), is_virtual: self.is_virtual };
        maelstrom::run(header, scenario, faults, guests)
            .map_err(|why| Failure::with_code(4, format!("seed {seed}: {why}")))
    }
}

/// Runs the hidden command.
pub fn become_node(arguments: &BecomeNode) -> Result<ExitCode, Failure> {
    let Err(error) = supervisor::become_node(&arguments.command);
    Err(Failure::input(error.to_string()))
}

/// A stub for platforms that do not support the supervisor.
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
mod supervisor {
    use std::convert::Infallible;
    use std::io;

    use super::{RealTimeNode, Rng};

    pub struct SupervisedNode;

    impl SupervisedNode {
        pub fn start(_: &[String], _: Rng) -> io::Result<RealTimeNode> {
            Err(absent())
        }
    }

    pub fn probe() -> io::Result<()> {
        Err(absent())
    }

    pub fn become_node(_: &[String]) -> io::Result<Infallible> {
        Err(absent())
    }

    pub fn pin(_: usize) {}

    fn absent() -> io::Error {
        io::Error::other("virtual time needs Linux on x86-64")
    }
}
