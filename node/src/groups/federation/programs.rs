//! How does a program reach its hosts?
//!
//! A Raft group stores each uploaded program under its SHA-256. A host that lacks one takes it from its own replica or
//! from any voter. The name proves the bytes, so no read needs the leader. Left out: deleting a program.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::executor::Machine;
use quorumscope_core::machine::NotAState;
use quorumscope_core::protocol::Applied;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, NodeId, Span};
use quorumscope_federation::agent::{Ran, Runtime, State, Wasm};
use quorumscope_federation::types::{decode, encode};

use super::event_loop::{EventLoop, Packet};
use super::{PROGRAMS, Replica};
use crate::os::lock;

pub(crate) use quorumscope_federation::agent::MAX_PROGRAM_BYTES;

/// All programs together. Each voter keeps them in memory.
pub(crate) const MAX_STORED_BYTES: usize = 256 << 20;

/// A program counts as at least this long, which bounds their number.
const LEAST_BYTES: usize = 64 << 10;

/// A host asks for a missing program this often.
const FETCH_EVERY: Span = Span::from_millis(500);

/// The name of an uploaded program: its SHA-256, in 64 hexadecimal digits.
#[must_use]
pub fn program_name(program: &[u8]) -> String {
    Hash256::of(program).0.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The state of the programs' group. A command is a program, and its answer says whether it is stored.
#[derive(Clone, Debug, Default)]
pub(super) struct Programs(BTreeMap<String, Bytes>);

impl Machine for Programs {
    fn apply(&mut self, entry: &Entry) -> Option<Applied> {
        (entry.kind == EntryKind::Command).then(|| {
            let all = self.0.values().chain([&entry.payload]).map(|program| program.len().max(LEAST_BYTES));
            let name = program_name(&entry.payload);
            if all.sum::<usize>() <= MAX_STORED_BYTES {
                self.0.insert(name.clone(), entry.payload.clone());
            }
            let result = encode(&self.0.contains_key(&name));
            Applied { index: entry.index, client: entry.client, number: entry.number, result }
        })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        let data = encode(&self.0);
        (Digest(crc32c::crc32c(&data).into()), data)
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.0 = decode(&snapshot.data).ok_or(NotAState)?;
        Ok(())
    }
}

/// The programs that this node can run. Each uploaded one has its own runtime, so compiling it stops no request.
#[derive(Debug)]
pub(super) struct Installed {
    shipped: Wasm,
    /// `None` while the program compiles, and if that failed.
    uploaded: Mutex<BTreeMap<String, Option<Arc<Wasm>>>>,
}

impl Installed {
    pub(super) fn new() -> Self {
        Self { shipped: Wasm::shipped(), uploaded: Mutex::default() }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.shipped.has(name) || lock(&self.uploaded).get(name).is_some_and(Option::is_some)
    }
}

impl Runtime for Installed {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> Ran {
        let uploaded = lock(&self.uploaded).get(program).cloned().flatten();
        uploaded.as_deref().unwrap_or(&self.shipped).call(program, state, request)
    }

    fn awaits(&self, program: &str) -> bool {
        !self.has(program)
    }
}

impl EventLoop {
    /// Whether a program is shipped, or is in this node's replica.
    pub(crate) fn knows_program(&self, name: &str) -> bool {
        self.installed.shipped.has(name) || self.stored(name).is_some()
    }

    pub(super) fn stored(&self, name: &str) -> Option<Bytes> {
        let Replica::Programs(programs) = self.groups.get(PROGRAMS)?.machine() else { return None };
        programs.0.get(name).cloned()
    }

    pub(super) fn on_fetch(&mut self, from: NodeId, name: &str) {
        if let Some(program) = self.stored(name) {
            self.send(from, Packet::Program(program));
        }
    }

    /// Begins to install a program, unless that has begun.
    pub(super) fn fetch(&mut self, name: &str) {
        let now = self.clock.now().mono;
        let begun = self.installed.shipped.has(name) || lock(&self.installed.uploaded).contains_key(name);
        if begun || self.fetching.get(name).is_some_and(|(since, _)| now - *since < FETCH_EVERY) {
            return;
        }
        let tries = self.fetching.get(name).map_or(0, |(_, tries)| tries + 1);
        self.fetching.insert(name.into(), (now, tries));
        if let Some(program) = self.stored(name) {
            self.install(program);
        } else if let Some(voter) = self.voters.get(tries % self.voters.len().max(1)) {
            self.send(*voter, Packet::Fetch(name.into()));
            self.fetch_abroad(name, tries);
        }
    }

    /// Compiles a program that this node has asked for, on another thread.
    pub(super) fn install(&mut self, program: Bytes) {
        let (name, installed) = (program_name(&program), self.installed.clone());
        if self.fetching.remove(&name).is_none() {
            return;
        }
        lock(&installed.uploaded).insert(name.clone(), None);
        tokio::task::spawn_blocking(move || {
            let mut runtime = Wasm::empty();
            match runtime.install(&name, &program) {
                Ok(()) => drop(lock(&installed.uploaded).insert(name, Some(Arc::new(runtime)))),
                Err(error) => tracing::error!(program = name, %error, "cannot install a program"),
            }
        });
    }
}

#[cfg(test)]
#[test]
fn a_full_store_takes_no_new_program_and_still_confirms_a_stored_one() {
    let names = (1..MAX_STORED_BYTES / LEAST_BYTES).map(|number| (number.to_string(), Bytes::new()));
    let mut programs = Programs(names.collect());
    let stores = |program: &'static str| {
        let (index, term, log_time, client, number, class, tags) = Default::default();
        let (kind, payload) = (EntryKind::Command, program.into());
        decode(&programs.apply(&Entry { index, term, kind, log_time, client, number, class, tags, payload })?.result)
    };
    assert_eq!(["last", "further", "last"].map(stores), [Some(true), Some(false), Some(true)]);
}
