//! Simulated program uploads.
//!
//! The operator uploads the text `counter`, and the agents refer to it by hash. A host runs it as the built-in counter,
//! but only after fetching and installing it.

use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_federation::agent::{Fault, RunResult, Runtime, State};
use quorumscope_federation::node::Group;
use quorumscope_federation::process::{Platform as _, program_name};

use super::check::{Invariant, PROGRAM};
use super::script::Script;
use super::world::{SimEvent, World};

/// The simulated time to compile a program.
const COMPILE_TIME: TimeDelta = TimeDelta::from_millis(300);
/// The length of an uploaded program's name. No built-in program has such a long name.
const HASH_NAME_LENGTH: usize = 64;

/// The runtime of one process.
#[derive(Debug)]
pub struct HostRuntime {
    shipped: Arc<dyn Runtime>,
    has_upload: AtomicBool,
}

impl HostRuntime {
    pub fn new(shipped: Arc<dyn Runtime>) -> Arc<Self> {
        Arc::new(Self { shipped, has_upload: AtomicBool::new(false) })
    }

    pub fn has(&self, program: &str) -> bool {
        shipped(program) == program || self.has_upload.load(Ordering::Relaxed)
    }

    pub fn add_upload(&self) {
        self.has_upload.store(true, Ordering::Relaxed);
    }
}

impl Runtime for HostRuntime {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        if !self.has(program) {
            return RunResult::with_response(Err(Fault::NoProgram));
        }
        self.shipped.call(shipped(program), state, request)
    }

    fn is_fetching(&self, program: &str) -> bool {
        !self.has(program)
    }
}

/// Maps a program name to a built-in program.
pub(super) fn shipped(program: &str) -> &str {
    if program.len() == HASH_NAME_LENGTH { PROGRAM } else { program }
}

pub(super) fn upload_name() -> String {
    program_name(PROGRAM.as_bytes())
}

/// Makes the script's counters use the uploaded program. As on native nodes, all groups have the same voters.
pub(super) fn with_upload(mut script: Script) -> Script {
    for spec in script.agents.iter_mut().filter(|spec| spec.program == PROGRAM) {
        spec.program = upload_name();
    }
    Script { uploads: true, data_voters: script.cluster_voters.clone(), ..script }
}

impl World {
    /// Uploads the program unless it is already stored. Returns whether it is stored.
    pub fn upload(&mut self) -> bool {
        let Some(leader) = self.leader(Group::Programs) else { return false };
        let is_stored = self.platform(leader).programs().is_some_and(|programs| !programs.0.is_empty());
        if !is_stored {
            self.propose(leader, Group::Programs, Bytes::from_static(PROGRAM.as_bytes()));
        }
        is_stored
    }

    pub fn install(&mut self, id: NodeId, name: &str) {
        self.sim.violations.require(name == upload_name(), Invariant::Programs, || {
            format!("{id} installed a program that no agent uses")
        });
        if let Some(installed) = self.machine(id).map(|machine| machine.installed.clone()) {
            self.sim.after(COMPILE_TIME, SimEvent::Compiled(installed));
        }
    }

    /// Checks that a voter does not send a program to a quarantined node.
    pub fn check_receiver(&self, from: NodeId, to: NodeId) {
        let platform = self.platform(from);
        let admission = platform.cluster().and_then(|cluster| cluster.roster.members().get(&to));
        let is_banned = admission.is_some_and(|admission| admission.quarantined);
        self.sim.violations.require(!is_banned, Invariant::Programs, || format!("{from} sent a program to {to}"));
    }
}
