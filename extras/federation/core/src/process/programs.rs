//! Stores uploaded programs and distributes them to the hosts.
//!
//! A Raft group stores each program under its SHA-256 hash. A host fetches a missing program from its own replica or
//! from any voter. Programs are content-addressed, so reads need not go through the leader. Deleting programs is not
//! supported.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, MonoTime, NodeId, TimeDelta};

use super::{Context, Output, Packet, Process};
use crate::rules::Rule;
use crate::types::{decode, encode};

/// The maximum total size of all programs. Each voter keeps them in memory.
pub const MAX_STORED_BYTES: usize = 256 << 20;

/// The minimum size charged per program, which bounds the number of programs.
const MIN_CHARGED_BYTES: usize = 64 << 10;

/// The retry interval for fetching a missing program.
const FETCH_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

/// The name of an uploaded program: its SHA-256, in 64 hexadecimal digits.
#[must_use]
pub fn program_name(program: &[u8]) -> String {
    Hash256::of(program).0.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The state machine of the programs group: a map from name to program. A command is the program itself, and the result
/// says whether it is now stored.
#[derive(Clone, Debug, Default)]
pub struct Programs(pub BTreeMap<String, Bytes>);

impl LogApplier for Programs {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        if entry.kind != EntryKind::Command {
            return None;
        }
        let stored_bytes: usize = self.0.values().map(|program| program.len().max(MIN_CHARGED_BYTES)).sum();
        let new_bytes = entry.payload.len().max(MIN_CHARGED_BYTES);
        let name = program_name(entry.payload);
        if stored_bytes + new_bytes <= MAX_STORED_BYTES {
            self.0.insert(name.clone(), Bytes::copy_from_slice(entry.payload));
        }
        let is_stored = self.0.contains_key(&name);
        Some(ApplyResult { index: entry.index, client: entry.client, number: entry.number, result: encode(&is_stored) })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        (Digest::of(&self.0.keys().collect::<Vec<_>>()), encode(&self.0))
    }

    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.0 = decode(&snapshot.data.load()?).ok_or(InvalidSnapshot)?;
        Ok(())
    }
}

/// Tracks the programs that this host has requested.
#[derive(Debug, Default)]
pub(super) struct Fetches {
    /// The last attempt to fetch each missing program.
    missing: BTreeMap<String, FetchAttempt>,
    /// The programs that have been passed to the compiler.
    installed: BTreeSet<String>,
}

#[derive(Debug)]
struct FetchAttempt {
    sent_at: MonoTime,
    /// The number of earlier attempts, which selects the node to ask.
    number: usize,
}

impl Process {
    pub(super) fn on_fetch(&mut self, from: NodeId, name: &str, cx: &mut Context) {
        if let Some(program) = stored_program(name, cx) {
            self.send(from, Packet::Program(program), cx);
        }
    }

    /// Prefetches the programs of all local copies, so that a standby has its program before its first request.
    pub(super) fn fetch_missing_programs(&mut self, cx: &mut Context) {
        let programs: BTreeSet<_> = self.host.copies().filter_map(|agent| self.host.program_of(agent)).collect();
        let missing: Vec<_> =
            programs.into_iter().filter(|program| !cx.platform.can_run(program)).map(str::to_owned).collect();
        for program in &missing {
            self.fetch(program, cx);
        }
    }

    /// Requests a missing program, unless it was requested recently or is already being compiled.
    pub(super) fn fetch(&mut self, name: &str, cx: &mut Context) {
        if self.fetches.installed.contains(name) {
            return;
        }
        let now = cx.now.mono;
        let attempt_number = match self.fetches.missing.get(name) {
            Some(last_attempt) if now - last_attempt.sent_at < FETCH_INTERVAL => return,
            Some(last_attempt) => last_attempt.number + 1,
            None => 0,
        };
        self.fetches.missing.insert(name.into(), FetchAttempt { sent_at: now, number: attempt_number });

        if let Some(program) = stored_program(name, cx) {
            return self.install(program, cx);
        }
        if let Some(voter) = round_robin(&self.voters, attempt_number) {
            self.send(voter, Packet::Fetch(name.into()), cx);
        }
        // The global level stores the programs of global agents.
        if let Some(gateway) = round_robin(self.border.gateways(), attempt_number) {
            self.send(gateway, Packet::Fetch(name.into()), cx);
        }
    }

    /// Installs a program only if this host requested it, because compilation costs time and memory.
    pub(super) fn install(&mut self, program: Bytes, cx: &mut Context) {
        let name = program_name(&program);
        let was_requested = self.fetches.missing.remove(&name).is_some();
        if self.passes_check(Rule::InstallOnDemand, was_requested) {
            self.fetches.installed.insert(name.clone());
            cx.out.push(Output::Install(name, program));
        }
    }
}

fn stored_program(name: &str, cx: &Context) -> Option<Bytes> {
    cx.platform.programs()?.0.get(name).cloned()
}

fn round_robin(nodes: &[NodeId], attempt_number: usize) -> Option<NodeId> {
    nodes.get(attempt_number.checked_rem(nodes.len())?).copied()
}

#[cfg(test)]
#[test]
fn full_store_rejects_new_program_but_accepts_duplicate() {
    use quorumscope_core::entry::Entry;

    let names = (1..MAX_STORED_BYTES / MIN_CHARGED_BYTES).map(|number| (number.to_string(), Bytes::new()));
    let mut programs = Programs(names.collect());
    let is_stored_after_upload = |program: &'static str| {
        let (index, term, log_time, client, number, class, tags) = Default::default();
        let kind = EntryKind::Command;
        let payload = program.into();
        let entry = Entry { index, term, kind, log_time, client, number, class, tags, payload };
        let applied = programs.apply(entry.borrowed())?;
        decode(&applied.result)
    };
    assert_eq!(["last", "further", "last"].map(is_stored_after_upload), [Some(true), Some(false), Some(true)]);
}
