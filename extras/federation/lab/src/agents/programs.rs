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
    built_in: Arc<dyn Runtime>,
    has_upload: AtomicBool,
}

impl HostRuntime {
    pub fn new(built_in: Arc<dyn Runtime>) -> Arc<Self> {
        Arc::new(Self { built_in, has_upload: AtomicBool::new(false) })
    }

    pub fn can_run(&self, program: &str) -> bool {
        built_in_name(program) == program || self.has_upload.load(Ordering::Relaxed)
    }

    pub fn mark_upload_installed(&self) {
        self.has_upload.store(true, Ordering::Relaxed);
    }
}

impl Runtime for HostRuntime {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        if !self.can_run(program) {
            return RunResult::with_response(Err(Fault::NoProgram));
        }
        self.built_in.call(built_in_name(program), state, request)
    }

    fn is_fetching(&self, program: &str) -> bool {
        !self.can_run(program)
    }
}

/// Maps a program name to a built-in program.
pub(super) fn built_in_name(program: &str) -> &str {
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
    Script { uploads_program: true, data_voters: script.cluster_voters.clone(), ..script }
}

impl World {
    /// Uploads the program unless it is already stored. Returns whether it is stored.
    pub fn ensure_uploaded(&mut self) -> bool {
        let Some(leader) = self.leader(Group::Programs) else { return false };
        let is_stored = self.platform(leader).programs().is_some_and(|programs| !programs.0.is_empty());
        if !is_stored {
            self.propose(leader, Group::Programs, Bytes::from_static(PROGRAM.as_bytes()));
        }
        is_stored
    }

    pub fn begin_install(&mut self, id: NodeId, name: &str) {
        self.sim.violations.require(name == upload_name(), Invariant::Programs, || {
            format!("{id} installed a program that no agent uses")
        });
        if let Some(runtime) = self.machine_mut(id).map(|machine| machine.runtime.clone()) {
            self.sim.schedule_after(COMPILE_TIME, SimEvent::Compiled(runtime));
        }
    }

    /// Checks that a voter does not send a program to a quarantined node.
    pub fn check_program_receiver(&self, from: NodeId, to: NodeId) {
        let platform = self.platform(from);
        let admission = platform.cluster().and_then(|cluster| cluster.roster.members().get(&to));
        let is_banned = admission.is_some_and(|admission| admission.quarantined);
        self.sim.violations.require(!is_banned, Invariant::Programs, || format!("{from} sent a program to {to}"));
    }
}
