//! Compiles and runs agent programs. The federation process decides which ones to fetch.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorumscope_federation::agent::{RunResult, Runtime, State, Wasm};
use quorumscope_federation::process::Platform as _;

use super::extension::LocalNode;
use quorumscope_node::os::lock;

/// The programs that this node can run. Each uploaded one has its own runtime, so compilation blocks no requests.
#[derive(Debug)]
pub(super) struct InstalledPrograms {
    built_in: Wasm,
    uploaded: Mutex<BTreeMap<String, Arc<Wasm>>>,
}

impl InstalledPrograms {
    pub(super) fn new() -> Self {
        Self { built_in: Wasm::builtin(), uploaded: Mutex::default() }
    }

    pub(super) fn has_program(&self, name: &str) -> bool {
        self.built_in.has_program(name) || lock(&self.uploaded).contains_key(name)
    }

    /// Compiles a program on another thread.
    pub(super) fn install(self: Arc<Self>, name: String, program: Bytes) {
        tokio::task::spawn_blocking(move || {
            let mut runtime = Wasm::empty();
            match runtime.install(&name, &program) {
                Ok(()) => {
                    lock(&self.uploaded).insert(name, Arc::new(runtime));
                }
                Err(error) => tracing::error!(program = name, %error, "cannot install a program"),
            }
        });
    }
}

impl Runtime for InstalledPrograms {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        let uploaded = lock(&self.uploaded).get(program).cloned();
        uploaded.as_deref().unwrap_or(&self.built_in).call(program, state, request)
    }

    fn is_fetching(&self, program: &str) -> bool {
        !self.has_program(program)
    }
}

impl LocalNode<'_> {
    /// Whether a program is built in or stored in the local replica.
    pub(crate) fn has_program(&self, name: &str) -> bool {
        self.driver.context.installed.built_in.has_program(name)
            || self.platform().programs().is_some_and(|programs| programs.0.contains_key(name))
    }
}
