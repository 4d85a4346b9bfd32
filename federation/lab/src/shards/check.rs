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
    RaftRuns,
}

/// A key with its group, or with `None` if it is sharded.
type Key = (Option<GroupId>, String);

/// An outstanding get or write.
pub struct Request {
    pub key: Key,
    pub question: ShardRequest,
    /// The number of writes to the key that any client had observed when the request started.
    floor: usize,
}

#[derive(Debug, Default)]
struct History {
    /// The value after each write.
    values: Vec<Option<Value>>,
    revision: u64,
    /// The number of writes that any client has observed.
    seen: usize,
}

impl History {
    fn after(&self, writes: usize) -> Option<&Value> {
        self.values.get(writes.checked_sub(1)?)?.as_ref()
    }
}

pub struct Checker {
    violations: ViolationSink<Invariant>,
    pub coverage: Coverage,
    /// Timeline entries that the world has not collected yet.
    pub lines: Vec<TimelineEntry>,
    /// The moves whose target has installed the range.
    pub installed: BTreeSet<MoveId>,
    /// For each group, the latest state that any replica has reached, and the state digest after each entry.
    groups: BTreeMap<GroupId, (Group, Vec<Digest>)>,
    histories: BTreeMap<Key, History>,
    /// For each executed request: its group, its result, and the number of writes to its key up to that point.
    done: BTreeMap<(Session, RequestNumber), (GroupId, WriteResult, usize)>,
}

fn scope(group: GroupId) -> Option<GroupId> {
    Some(group).filter(|group| !matches!(group, GroupId::Shard(_)))
}

impl Checker {
    pub fn new(script: &Script, judge: ViolationSink<Invariant>) -> Self {
        let groups = script.groups.iter().map(|(id, _)| (*id, (Group::new(*id, script.settings), Vec::new())));
        let (coverage, lines, installed, histories, done) = Default::default();
        Self { violations: judge, coverage, lines, installed, groups: groups.collect(), histories, done }
    }

    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.groups.get(&id).map(|(group, _)| group)
    }

    /// A digest of all groups' states after each of their entries.
    pub fn digest(&self) -> Digest {
        digest(&self.groups.values().map(|(_, digests)| digests).collect::<Vec<_>>())
    }

    fn require(&self, holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) {
        self.violations.require(holds, invariant, detail);
    }

    /// Checks and records an entry that a replica has applied.
    pub fn applied(&mut self, id: GroupId, entry: EntryRef<'_>, group: &Group, applied: Option<&ApplyResult>) {
        let (Some((latest, digests)), digest) = (self.groups.get_mut(&id), group.digest()) else { return };
        if let Some(known) = digests.get(entry.index.previous().0 as usize).copied() {
            let detail = || format!("replicas of {id} diverge at entry {}", entry.index);
            return self.require(known == digest, Invariant::Agreement, detail);
        }
        let changed = digests.last() != Some(&digest);
        digests.push(digest);
        let before = core::mem::replace(latest, group.clone());
        let ran = group.store.revision != before.store.revision;
        let response = applied.and_then(|applied| decode(&applied.result));
        match (decode(entry.payload), response) {
            (Some(Command::Write(Write { key, value, request })), Some(ShardResponse::Written(written))) => {
                let action = value.map_or(Action::Delete, |value| Action::Set { value, ttl: None });
                self.wrote(id, Update { action, ..Update::delete(key) }, request, written, ran);
            }
            (Some(Command::Update(update, request)), Some(ShardResponse::Written(written))) => {
                self.wrote(id, *update, request, written, ran);
            }
            (Some(command), Some(response)) if changed || matches!(response, ShardResponse::Rejected(_)) => {
                self.describe(id, group, &command, &response);
            }
            _ => {}
        }
        if changed {
            self.check_state(id, group);
        }
    }

    /// Records the invocation of a client request.
    pub fn invoked(&self, key: Key, question: ShardRequest) -> Request {
        Request { floor: self.histories.get(&key).map_or(0, |history| history.seen), key, question }
    }

    /// Checks the response to a client request for linearizability.
    pub fn completed(&mut self, Request { key, question, floor }: &Request, response: &ShardResponse) {
        self.coverage.answers += 1;
        let history = self.histories.entry(key.clone()).or_default();
        let seen = match (question, response) {
            (ShardRequest::Query(_), ShardResponse::Value(value)) => {
                (*floor..=history.values.len()).find(|writes| history.after(*writes) == value.as_ref())
            }
            (
                ShardRequest::Command(Command::Write(Write { request, .. }) | Command::Update(_, request)),
                ShardResponse::Written(written),
            ) => {
                let done = request.and_then(|request| self.done.get(&request));
                let in_order = |writes: &usize| match written {
                    WriteResult::Done { .. } => writes > floor,
                    WriteResult::Unmet { .. } | WriteResult::NoKey => writes >= floor,
                    WriteResult::Full => true,
                };
                done.filter(|(_, first, _)| first == written).map(|(.., writes)| *writes).filter(in_order)
            }
            _ => None,
        };
        history.seen = history.seen.max(seen.unwrap_or(0));
        self.require(seen.is_some(), Invariant::Linearizable, || {
            format!("a client got {response:?} for {} after {floor} of its writes were seen", key.1)
        });
    }

    /// Returns the reason why the cluster has not converged yet, if any.
    pub fn unsettled(&self) -> Option<String> {
        let map = self.groups.get(&GroupId::Global)?.0.map()?;
        if let Some(order) = map.moves().first() {
            return Some(format!("{} never finishes", order.id));
        }
        for (range, id) in map.ranges() {
            let store = &self.groups.get(&id)?.0.store;
            if !store.served().any(|served| served.start <= range.start && range.end <= served.end) {
                return Some(format!("{id} does not serve {range}"));
            }
        }
        self.groups.iter().find_map(|(id, (group, _))| {
            let (_, key) = group.store.keys.keys().find(|(slot, _)| !group.store.serves(*slot))?;
            Some(format!("{id} keeps {key}, which it does not serve"))
        })
    }

    /// Checks an applied write. `ran` is true if the write changed the group's revision.
    fn wrote(
        &mut self,
        id: GroupId,
        Update { key, action, condition }: Update,
        request: Option<(Session, RequestNumber)>,
        written: WriteResult,
        ran: bool,
    ) {
        let Some(request) = request else { return };
        if let Some(&(first, result, _)) = self.done.get(&request) {
            self.coverage.retries_recalled += 1;
            self.coverage.recalled_after_a_move += u64::from(first != id);
            return self.require(!ran && result == written, Invariant::AtMostOnce, || {
                format!("{first} and then {id} both executed request {} of session {}", request.1, request.0.opened)
            });
        }
        let slot = Slot::of(&key);
        if let Some(other) = self.rival(id, |group| group.store.serves(slot)) {
            self.require(false, Invariant::OneGroup, || format!("{id} wrote {key}, which {other} serves"));
        }
        let history = self.histories.entry((scope(id), key.clone())).or_default();
        let current = history.after(history.values.len()).map(|value| value.revision);
        let is_unmet = written == WriteResult::Unmet { current };
        self.coverage.conditions_unmet += u64::from(is_unmet);
        let mut continues =
            if condition.holds(current) { !matches!(written, WriteResult::Unmet { .. }) } else { is_unmet };
        if let WriteResult::Done { revision, existed } = written {
            continues &= revision > history.revision && existed == current.is_some();
            let value = if let Action::Set { value, .. } = action { Some(value) } else { None };
            history.values.push(value.map(|bytes| Value { bytes, revision }));
            (history.revision, self.coverage.writes) = (revision, self.coverage.writes + 1);
        }
        self.done.insert(request, (id, written, history.values.len()));
        self.require(continues, Invariant::Linearizable, || {
            format!("a write in {id} does not follow the latest write to {key}")
        });
    }

    fn check_state(&mut self, id: GroupId, group: &Group) {
        for range in group.store.served() {
            let overlaps = |other: &Group| other.store.served().any(|it| it.start < range.end && range.start < it.end);
            if let Some(other) = self.rival(id, overlaps) {
                self.require(false, Invariant::OneGroup, || {
                    format!("{id} serves {range}, but {other} also serves some of them")
                });
            }
        }
        let lost = self.histories.iter().filter(|((of, _), _)| *of == scope(id)).find(|((_, key), history)| {
            let last = history.after(history.values.len());
            matches!(group.store.get(key.clone()), ShardResponse::Value(value) if value.as_ref() != last)
        });
        if let Some(key) = lost.map(|((_, key), _)| key.clone()) {
            self.require(false, Invariant::NothingLost, || format!("{id} has the wrong value for {key}"));
        }
    }

    /// Finds another group that shares the key space of `id` and satisfies `such`.
    fn rival(&self, id: GroupId, such: impl Fn(&Group) -> bool) -> Option<GroupId> {
        let mut others = self.groups.iter().filter(|(other, _)| **other != id && scope(**other) == scope(id));
        others.find(|(_, (group, _))| such(group)).map(|(other, _)| *other)
    }

    fn describe(&mut self, id: GroupId, group: &Group, command: &Command, response: &ShardResponse) {
        let decision = match (command, response) {
            (_, ShardResponse::Rejected(rejection)) => Decision::Declined(*rejection),
            (Command::Split(at), _) => {
                self.coverage.splits += 1;
                Decision::Split(*at)
            }
            (Command::Move(..), _) => {
                let Some(order) = group.map().and_then(|map| map.moves().last()) else { return };
                Decision::Ordered(*order)
            }
            (Command::Expect(order, _), _) => Decision::Expected(*order),
            (Command::Freeze(order, range), _) => Decision::Frozen(*order, *range),
            (Command::Reject(order) | Command::Install(order, _), ShardResponse::Decided(MoveOutcome::Rejected)) => {
                self.coverage.moves_rejected += 1;
                Decision::Rejected(*order)
            }
            (Command::Install(order, chunk), _) => {
                self.coverage.chunks += 1;
                self.coverage.moves_done += u64::from(chunk.next.is_none());
                self.installed.extend(chunk.next.is_none().then_some(*order));
                Decision::Took(*order, [chunk.keys.len(), chunk.sessions.len()], chunk.next.is_none())
            }
            (Command::Record(order, verdict), _) => Decision::Recorded(*order, *verdict),
            (Command::Release(order, verdict), _) => Decision::Released(*order, *verdict),
            (Command::Finish(order), _) => Decision::Finished(*order),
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
        self.lines.push(TimelineEntry::Decided(id, decision));
    }
}
