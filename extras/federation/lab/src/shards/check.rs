//! Checks the invariants of the sharding simulation.
//!
//! The checker observes every applied entry and every client response. It records the writes to each key in the order
//! in which any group first applied them. As in [`crate::agents`], that order must be consistent with every response
//! and with real time.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_core::entry::EntryRef;
use quorumscope_core::machine::kv::{Action, Update};
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::types::{Digest, RequestNumber};
use quorumscope_federation::shard::{
    Command, Group, GroupId, MoveId, MoveOutcome, Session, ShardRequest, ShardResponse, Slot, Value, Write, WriteResult,
};
use quorumscope_federation::types::{decode, digest};

use super::{Coverage, Decision, Script, TimelineEntry};
use crate::sim::ViolationSink;

/// A property that must hold in every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invariant {
    /// No key is served by two groups at once.
    #[error("at most one group accepts commands for a key")]
    OneGroup,
    /// No write is executed twice.
    #[error("a request runs at most once across all groups, and always gets the same response")]
    AtMostOnce,
    /// No write is lost.
    #[error("the group that serves a key has its latest write")]
    NothingLost,
    /// The groups together behave as one linearizable store.
    #[error("the history of each key is linearizable")]
    Linearizable,
    /// The state machine is deterministic, and snapshots capture all of its state.
    #[error("replicas that have applied the same entries have the same state")]
    Agreement,
    /// Liveness: the groups recover after the faults end.
    #[error(
        "after the faults end, clients get responses, moves finish, the shard map is correct, and no group keeps keys \
         that it does not own"
    )]
    Progress,
    /// No internal invariant check of the Raft implementation fails.
    #[error("no Raft node halts on an internal invariant")]
    NoRaftHalt,
}

/// A key with its group, or with `None` if it is sharded.
type Key = (Option<GroupId>, String);

/// An outstanding get or write.
pub struct Request {
    pub key: Key,
    pub operation: ShardRequest,
    /// The number of writes to the key that any client had observed when the request started.
    seen_at_invocation: usize,
}

#[derive(Debug, Default)]
struct History {
    /// The value after each write.
    values: Vec<Option<Value>>,
    revision: u64,
    /// The number of writes that any client has observed.
    observed_writes: usize,
}

impl History {
    fn value_after(&self, writes: usize) -> Option<&Value> {
        self.values.get(writes.checked_sub(1)?)?.as_ref()
    }
}

struct GroupState {
    /// The latest state that any replica has reached.
    latest: Group,
    /// The state digest after each entry.
    digests: Vec<Digest>,
}

/// The first execution of a write request.
#[derive(Clone, Copy)]
struct Execution {
    group: GroupId,
    result: WriteResult,
    /// The number of writes to the key up to and including this request.
    write_count: usize,
}

impl Execution {
    /// Whether the request took effect after the first `write_count` writes to its key.
    fn is_after(&self, write_count: usize) -> bool {
        match self.result {
            WriteResult::Done { .. } => self.write_count > write_count,
            WriteResult::Unmet { .. } | WriteResult::NoKey => self.write_count >= write_count,
            WriteResult::Full => true,
        }
    }
}

pub struct Checker {
    violations: ViolationSink<Invariant>,
    pub coverage: Coverage,
    /// Timeline entries that the world has not collected yet.
    pub timeline: Vec<TimelineEntry>,
    /// The moves whose target has installed the range.
    pub installed_moves: BTreeSet<MoveId>,
    groups: BTreeMap<GroupId, GroupState>,
    histories: BTreeMap<Key, History>,
    executions: BTreeMap<(Session, RequestNumber), Execution>,
}

/// Returns the key space of a group: its own, or `None` for the one that all shard groups share.
fn key_space_of(group: GroupId) -> Option<GroupId> {
    match group {
        GroupId::Global | GroupId::Local(_) => Some(group),
        GroupId::Shard(_) => None,
    }
}

impl Checker {
    pub fn new(script: &Script, violations: ViolationSink<Invariant>) -> Self {
        let initial_state = |id: GroupId| GroupState { latest: Group::new(id, script.settings), digests: Vec::new() };
        Self {
            violations,
            coverage: Coverage::default(),
            timeline: Vec::new(),
            installed_moves: BTreeSet::new(),
            groups: script.groups.iter().map(|(id, _)| (*id, initial_state(*id))).collect(),
            histories: BTreeMap::new(),
            executions: BTreeMap::new(),
        }
    }

    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.groups.get(&id).map(|state| &state.latest)
    }

    /// A digest of all groups' states after each of their entries.
    pub fn digest(&self) -> Digest {
        digest(&self.groups.values().map(|state| &state.digests).collect::<Vec<_>>())
    }

    fn require(&self, holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) {
        self.violations.require(holds, invariant, detail);
    }

    /// Checks and records an entry that a replica has applied.
    pub fn on_entry_applied(&mut self, id: GroupId, entry: EntryRef<'_>, group: &Group, applied: Option<&ApplyResult>) {
        let Some(GroupState { latest, digests }) = self.groups.get_mut(&id) else { return };
        let digest = group.digest();
        if let Some(first_digest) = digests.get(entry.index.previous().0 as usize).copied() {
            let detail = || format!("replicas of {id} diverge at entry {}", entry.index);
            return self.require(first_digest == digest, Invariant::Agreement, detail);
        }

        let has_changed = digests.last() != Some(&digest);
        digests.push(digest);
        let old_group = core::mem::replace(latest, group.clone());
        let has_new_revision = group.store.revision != old_group.store.revision;
        let response = applied.and_then(|applied| decode(&applied.result));
        match (decode(entry.payload), response) {
            (Some(Command::Write(Write { key, value, request })), Some(ShardResponse::Written(write_result))) => {
                let action = value.map_or(Action::Delete, |value| Action::Set { value, ttl: None });
                self.check_write(id, Update { action, ..Update::delete(key) }, request, write_result, has_new_revision);
            }
            (Some(Command::Update(update, request)), Some(ShardResponse::Written(write_result))) => {
                self.check_write(id, *update, request, write_result, has_new_revision);
            }
            (Some(command), Some(response)) if has_changed || matches!(response, ShardResponse::Rejected(_)) => {
                self.record_decision(id, group, &command, &response);
            }
            _ => {}
        }
        if has_changed {
            self.check_state(id, group);
        }
    }

    /// Records the invocation of a client request.
    pub fn on_request_invoked(&self, key: Key, operation: ShardRequest) -> Request {
        Request {
            seen_at_invocation: self.histories.get(&key).map_or(0, |history| history.observed_writes),
            key,
            operation,
        }
    }

    /// Checks the response to a client request for linearizability.
    pub fn on_request_completed(
        &mut self,
        Request { key, operation, seen_at_invocation }: &Request,
        response: &ShardResponse,
    ) {
        self.coverage.answers += 1;
        let history = self.histories.entry(key.clone()).or_default();
        let observed_writes = match (operation, response) {
            (ShardRequest::Query(_), ShardResponse::Value(value)) => (*seen_at_invocation..=history.values.len())
                .find(|writes| history.value_after(*writes) == value.as_ref()),
            (
                ShardRequest::Command(Command::Write(Write { request, .. }) | Command::Update(_, request)),
                ShardResponse::Written(write_result),
            ) => {
                let execution = request.and_then(|request| self.executions.get(&request));
                match execution {
                    Some(execution) if execution.result == *write_result && execution.is_after(*seen_at_invocation) => {
                        Some(execution.write_count)
                    }
                    Some(_) | None => None,
                }
            }
            _ => None,
        };
        history.observed_writes = history.observed_writes.max(observed_writes.unwrap_or(0));
        let (_, key_name) = key;
        self.require(observed_writes.is_some(), Invariant::Linearizable, || {
            format!("a client got {response:?} for {key_name} after {seen_at_invocation} of its writes were seen")
        });
    }

    /// Returns the reason why the cluster has not converged yet, if any.
    pub fn unsettled_reason(&self) -> Option<String> {
        let map = self.group(GroupId::Global)?.map()?;
        if let Some(range_move) = map.moves().first() {
            return Some(format!("{} never finishes", range_move.id));
        }
        for (range, id) in map.ranges() {
            let store = &self.group(id)?.store;
            if !store.served_ranges().any(|served| served.start <= range.start && range.end <= served.end) {
                return Some(format!("{id} does not serve {range}"));
            }
        }
        self.groups.iter().find_map(|(id, GroupState { latest: group, .. })| {
            let (_, key) = group.store.keys.keys().find(|(slot, _)| !group.store.serves(*slot))?;
            Some(format!("{id} keeps {key}, which it does not serve"))
        })
    }

    /// Checks an applied write. `has_new_revision` is true if the write changed the group's revision.
    fn check_write(
        &mut self,
        id: GroupId,
        Update { key, action, condition }: Update,
        request: Option<(Session, RequestNumber)>,
        write_result: WriteResult,
        has_new_revision: bool,
    ) {
        let Some(request) = request else { return };
        if let Some(&Execution { group: first_group, result, .. }) = self.executions.get(&request) {
            self.coverage.retries_recalled += 1;
            if first_group != id {
                self.coverage.recalled_after_a_move += 1;
            }
            let (session, number) = request;
            return self.require(!has_new_revision && result == write_result, Invariant::AtMostOnce, || {
                format!("{first_group} and then {id} both executed request {number} of session {}", session.opened)
            });
        }

        let slot = Slot::of_key(&key);
        if let Some(other_group) = self.find_other_group(id, |group| group.store.serves(slot)) {
            self.require(false, Invariant::OneGroup, || format!("{id} wrote {key}, which {other_group} serves"));
        }

        let history = self.histories.entry((key_space_of(id), key.clone())).or_default();
        let current_revision = history.value_after(history.values.len()).map(|value| value.revision);
        let is_unmet = write_result == WriteResult::Unmet { current: current_revision };
        if is_unmet {
            self.coverage.conditions_unmet += 1;
        }
        let mut is_consistent = if condition.holds(current_revision) {
            !matches!(write_result, WriteResult::Unmet { .. })
        } else {
            is_unmet
        };
        if let WriteResult::Done { revision, existed } = write_result {
            is_consistent &= revision > history.revision && existed == current_revision.is_some();
            let value = if let Action::Set { value, .. } = action { Some(value) } else { None };
            history.values.push(value.map(|bytes| Value { bytes, revision }));
            history.revision = revision;
            self.coverage.writes += 1;
        }
        self.executions
            .insert(request, Execution { group: id, result: write_result, write_count: history.values.len() });
        self.require(is_consistent, Invariant::Linearizable, || {
            format!("a write in {id} does not follow the latest write to {key}")
        });
    }

    fn check_state(&mut self, id: GroupId, group: &Group) {
        for range in group.store.served_ranges() {
            let overlaps = |other_group: &Group| {
                other_group.store.served_ranges().any(|served| served.start < range.end && range.start < served.end)
            };
            if let Some(other_group) = self.find_other_group(id, overlaps) {
                self.require(false, Invariant::OneGroup, || {
                    format!("{id} serves {range}, but {other_group} also serves some of them")
                });
            }
        }

        for ((key_scope, key), history) in &self.histories {
            if *key_scope != key_space_of(id) {
                continue;
            }
            let latest_value = history.value_after(history.values.len());
            if let ShardResponse::Value(value) = group.store.get(key.clone())
                && value.as_ref() != latest_value
            {
                return self.require(false, Invariant::NothingLost, || format!("{id} has the wrong value for {key}"));
            }
        }
    }

    /// Finds another group that shares the key space of `id` and satisfies `predicate`.
    fn find_other_group(&self, id: GroupId, predicate: impl Fn(&Group) -> bool) -> Option<GroupId> {
        let mut others = self
            .groups
            .iter()
            .filter(|(other_group, _)| **other_group != id && key_space_of(**other_group) == key_space_of(id));
        others.find(|(_, state)| predicate(&state.latest)).map(|(other_group, _)| *other_group)
    }

    fn record_decision(&mut self, id: GroupId, group: &Group, command: &Command, response: &ShardResponse) {
        let decision = match (command, response) {
            (_, ShardResponse::Rejected(rejection)) => Decision::CommandRejected(*rejection),
            (Command::Split(slot), _) => {
                self.coverage.splits += 1;
                Decision::Split(*slot)
            }
            (Command::Move(..), _) => {
                let Some(range_move) = group.map().and_then(|map| map.moves().last()) else { return };
                Decision::MoveStarted(*range_move)
            }
            (Command::Expect(move_id, _), _) => Decision::Expected(*move_id),
            (Command::Freeze(move_id, range), _) => Decision::Frozen(*move_id, *range),
            (
                Command::Reject(move_id) | Command::Install(move_id, _),
                ShardResponse::Decided(MoveOutcome::Rejected),
            ) => {
                self.coverage.moves_rejected += 1;
                Decision::Rejected(*move_id)
            }
            (Command::Install(move_id, chunk), _) => {
                self.coverage.chunks += 1;
                let is_last = chunk.next.is_none();
                if is_last {
                    self.coverage.moves_done += 1;
                    self.installed_moves.insert(*move_id);
                }
                Decision::ChunkInstalled(*move_id, [chunk.keys.len(), chunk.sessions.len()], is_last)
            }
            (Command::Record(move_id, verdict), _) => Decision::Recorded(*move_id, *verdict),
            (Command::Release(move_id, verdict), _) => Decision::Released(*move_id, *verdict),
            (Command::Finish(move_id), _) => Decision::Finished(*move_id),
            (
                Command::Write(_)
                | Command::Update(..)
                | Command::Upgrade(_)
                | Command::Open
                | Command::Close(_)
                | Command::Reject(_),
                _,
            ) => {
                return;
            }
        };
        self.timeline.push(TimelineEntry::Decided(id, decision));
    }
}
