//! Starts the nodes of one run, executes the scenario and checks the journal.

use std::cell::RefCell;
use std::io;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use quorumscope_analysis::journal::{self, Verdict};
use quorumscope_core::rng::Rng;
use quorumscope_maelstrom::journal::{Header, NodeIndex};
use quorumscope_maelstrom::{
    CrashMode, FaultSource, FieldMap, FinishedRun, HostError, Hosts, NodeUnderTest, PowerLoss, RunOptions, Scenario,
};
use tempfile::TempDir;

use self::supervisor::{Disk, SupervisedNode};
use super::Arguments;
use super::directories::{ScratchDir, resolve_paths, shared_files};
use super::real_time::RealTimeNode;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
use super::supervisor;
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report::EXIT_UNDECIDED;

/// The base of the RNG streams for the random bytes of each process.
const RNG_STREAM: u64 = 0x_B17E_0000;

/// The base of the RNG streams for the wall clock of each node.
const CLOCK_RNG_STREAM: u64 = 0x_C10C_0000;

/// The maximum difference between the wall clocks of two nodes.
const MAX_CLOCK_OFFSET_NS: u64 = 1_000_000_000_000;

/// Runs the user's program.
pub struct Runner<'a> {
    arguments: &'a Arguments,
    /// The user's command with absolute paths.
    command: Vec<String>,
    fields: FieldMap,
    scratch: ScratchDir,
    is_virtual: bool,
}

/// The surroundings of a process in virtual time.
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), expect(dead_code))]
pub struct Environment {
    /// The source of all random bytes.
    pub rng: Rng,
    /// The offset of the wall clock, which a node keeps across restarts.
    pub clock_offset_ns: u64,
    pub disk: Rc<RefCell<Disk>>,
    /// The real time at which the run is aborted.
    pub run_deadline: Instant,
}

/// The hosts of one run.
struct Cluster<'a> {
    runner: &'a Runner<'a>,
    seed: u64,
    started: Instant,
    dirs: Vec<TempDir>,
    disks: Vec<Rc<RefCell<Disk>>>,
}

/// A run with its verdict.
pub struct CheckedRun {
    pub run: FinishedRun,
    pub verdict: Verdict,
}

/// The hidden command through which the supervisor starts a node.
#[derive(Debug, clap::Args)]
pub struct BecomeNode {
    #[arg(long)]
    trap_writes: bool,
    command: Vec<String>,
}

impl<'a> Runner<'a> {
    /// Uses virtual time unless `--real-time` is set. Warns and falls back to real time if the system lacks support.
    pub fn new(arguments: &'a Arguments, fields: FieldMap) -> Result<Self, Failure> {
        let scratch = ScratchDir::new().map_err(|error| temp_dir_failure(&error))?;
        let mut runner =
            Self { arguments, command: resolve_paths(&arguments.command), fields, scratch, is_virtual: false };
        if !arguments.real_time {
            let support = supervisor::probe(runner.create_cluster(1, 0, CrashMode::None)?.environment(NodeIndex(0), 0));
            if let Err(reason) = &support {
                eprintln!("quorumscope: {reason}, so the nodes run in real time; runs cannot be repeated or shrunk");
            }
            runner.is_virtual = support.is_ok();
        }
        Ok(runner)
    }

    pub fn is_virtual(&self) -> bool {
        self.is_virtual
    }

    /// In virtual time, pins the calling thread to a core. Concurrent threads must pass distinct values of `number`.
    pub fn pin_thread(&self, number: usize) {
        if self.is_virtual {
            supervisor::pin_to_core(number);
        }
    }

    /// Runs a scenario in new directories, and checks it.
    pub fn run(&self, scenario: &Scenario, faults: FaultSource) -> Result<CheckedRun, Failure> {
        let Scenario { nodes, seed, crashes, .. } = *scenario;
        if crashes == CrashMode::Power && !self.is_virtual {
            return Err(Failure::input("power losses need virtual time; in real time, use --crashes kill"));
        }

        let command = self.arguments.command.clone();
        let header = Header { nodes, seed, command, is_virtual: self.is_virtual, fields: self.fields.clone() };
        let recognize = |body: &str| journal::recognize_request(body, &self.fields);
        let options = RunOptions { faults, max_messages: self.arguments.max_messages, recognize: &recognize };

        let files_before = shared_files(&self.arguments.command);
        let result =
            quorumscope_maelstrom::run(header, scenario, options, &mut self.create_cluster(nodes, seed, crashes)?);
        let files_after = shared_files(&self.arguments.command);
        if let Some((file, _)) = files_after.iter().find(|file| !files_before.contains(file)) {
            return Err(Failure::input(format!(
                "{file} changed during the run; all nodes share an argument that names an existing file, so remove it \
                 if it holds a node's state"
            )));
        }

        match result {
            Ok(run) => Ok(CheckedRun { verdict: journal::check_run(&run.journal), run }),
            Err(HostError::Start(message)) => Err(Failure::input(message)),
            Err(HostError::Storage(message)) => {
                Err(Failure::with_code(EXIT_UNDECIDED, format!("seed {seed}: {message}")))
            }
        }
    }

    fn create_cluster(&self, nodes: u32, seed: u64, crashes: CrashMode) -> Result<Cluster<'_>, Failure> {
        let dirs: io::Result<Vec<_>> = (0..nodes).map(|_| self.scratch.create_dir()).collect();
        let dirs = dirs.map_err(|error| temp_dir_failure(&error))?;
        let disks = dirs.iter().map(|dir| Rc::new(RefCell::new(Disk::new(dir.path().to_owned(), crashes)))).collect();
        Ok(Cluster { runner: self, seed, started: Instant::now(), dirs, disks })
    }
}

impl Cluster<'_> {
    fn environment(&self, node: NodeIndex, incarnation: u32) -> Environment {
        Environment {
            rng: Rng::new(self.seed, RNG_STREAM + u64::from(node.0) + (u64::from(incarnation) << 32)),
            clock_offset_ns: Rng::new(self.seed, CLOCK_RNG_STREAM + u64::from(node.0)).below(MAX_CLOCK_OFFSET_NS),
            disk: self.disks[node.0 as usize].clone(),
            run_deadline: self.started + Duration::from_micros(self.runner.arguments.run_timeout.0),
        }
    }

    fn spawn(&self, node: NodeIndex, incarnation: u32) -> io::Result<Box<dyn NodeUnderTest>> {
        let command = &self.runner.command;
        Ok(if self.runner.is_virtual {
            Box::new(SupervisedNode::start(command, self.environment(node, incarnation))?)
        } else {
            Box::new(RealTimeNode::start(command, self.dirs[node.0 as usize].path(), self.started)?)
        })
    }
}

impl Hosts for Cluster<'_> {
    fn start(&mut self, node: NodeIndex, incarnation: u32) -> Result<Box<dyn NodeUnderTest>, HostError> {
        self.spawn(node, incarnation).map_err(|error| {
            let program = self.runner.arguments.command.first().map_or("", String::as_str);
            let error = error.to_string();
            let advice = "pass the path of an executable, such as ./node, or an interpreter, such as python3 node.py";
            HostError::Start(format!("cannot start {program}: {}; {advice}", error.trim_start_matches("quorumscope: ")))
        })
    }

    fn lose_power(&mut self, node: NodeIndex, loss: PowerLoss) -> Result<Vec<(String, u64)>, HostError> {
        self.disks[node.0 as usize].borrow_mut().lose_power(loss).map_err(|error| {
            HostError::Storage(format!("cannot discard the unsynced data of {node}: {error}; use --crashes kill"))
        })
    }
}

fn temp_dir_failure(error: &io::Error) -> Failure {
    Failure::environment(format!("cannot create a temporary directory: {error}; set TMPDIR to a writable directory"))
}

/// Runs the hidden command.
pub fn become_node(arguments: &BecomeNode) -> Result<ExitCode, Failure> {
    let Err(error) = supervisor::become_node(&arguments.command, arguments.trap_writes);
    Err(Failure::input(error.to_string()))
}

/// A stub for platforms that do not support the supervisor.
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
mod supervisor {
    use std::convert::Infallible;
    use std::io;

    use super::{CrashMode, Environment, PowerLoss, RealTimeNode};

    pub struct Disk;

    impl Disk {
        pub fn new(_: std::path::PathBuf, _: CrashMode) -> Self {
            Self
        }

        pub fn lose_power(&mut self, _: PowerLoss) -> io::Result<Vec<(String, u64)>> {
            Err(unsupported())
        }
    }

    pub struct SupervisedNode;

    impl SupervisedNode {
        pub fn start(_: &[String], _: Environment) -> io::Result<RealTimeNode> {
            Err(unsupported())
        }
    }

    pub fn probe(_: Environment) -> io::Result<()> {
        Err(unsupported())
    }

    pub fn become_node(_: &[String], _: bool) -> io::Result<Infallible> {
        Err(unsupported())
    }

    pub fn pin_to_core(_: usize) {}

    fn unsupported() -> io::Error {
        io::Error::other("virtual time needs Linux on x86-64")
    }
}
