//! The callers that send requests to the groups: clients, the operator and movers.
//!
//! Each caller has one outstanding request and retries it on the next voter until it gets a response. A client keeps
//! its cached shard map until a group rejects its key, which exposes a group that serves a key for too long.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::{Action, Condition, Update};
use quorumscope_core::protocol::{Input, Outcome, ReadRequest};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Time, TimeDelta};
use quorumscope_federation::shard::{
    Command, GroupId, MoveId, Mover, Query, Session, ShardMap, ShardRequest, ShardResponse, Slot, Write, WriteResult,
};
use quorumscope_federation::types::{decode, encode};

use super::check::Request;
use super::world::{SimEvent, World};
use crate::sim::OUTSIDE;

const REQUEST_TIMEOUT: TimeDelta = TimeDelta::from_millis(300);
const REJECTION_BACKOFF: TimeDelta = TimeDelta::from_millis(20);
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(5), TimeDelta::from_millis(150));
/// One in this many writes is a delete.
const DELETE_ONE_IN: u64 = 5;
/// In a script with conditional writes, one in this many writes has no condition.
const UNCONDITIONAL_ONE_IN: u64 = 4;

pub struct Caller {
    /// The node from which the caller sends its requests.
    pub node: NodeId,
    pub job: Job,
    /// The request number of the outstanding request's first attempt.
    first_attempt: u64,
    /// The request number of the latest attempt.
    last_attempt: u64,
    /// The voter to contact next.
    next_voter: NodeId,
    timer_at: Time,
}

pub enum Job {
    Client(Box<Client>),
    Operator(Command),
    Mover(MoveId, Box<Mover>),
}

pub struct Client {
    /// The start time of the last completed request.
    pub last_served_at: Option<Time>,
    pub longest_wait: TimeDelta,
    /// The group that stores this client's keys, or `None` for sharded keys.
    scope: Option<GroupId>,
    reads_ppm: u32,
    session: Option<Session>,
    /// Identifies the owner of all this client's sessions: the log index that opened the first one.
    owner: Option<LogIndex>,
    number: RequestNumber,
    /// The cached shard map. Cleared when a group rejects a key.
    map: Option<ShardMap>,
    pending: Option<(Request, Time)>,
    /// The last revision that this client observed for each key.
    revisions: BTreeMap<String, Option<u64>>,
}

impl Client {
    /// Returns the start time of the outstanding request.
    pub fn invoked_at(&self) -> Option<Time> {
        self.pending.as_ref().map(|(_, invoked_at)| *invoked_at)
    }
}

impl World {
    pub fn add_clients(&mut self) {
        for (scope, reads_ppm) in self.script.clients.clone() {
            let client = Client {
                last_served_at: None,
                longest_wait: TimeDelta(0),
                scope,
                reads_ppm,
                session: None,
                owner: None,
                number: RequestNumber(0),
                map: None,
                pending: None,
                revisions: BTreeMap::new(),
            };
            self.add_caller(OUTSIDE, Job::Client(Box::new(client)));
        }
    }

    pub fn clients(&self) -> impl Iterator<Item = &Client> {
        self.callers
            .values()
            .filter_map(|caller| if let Job::Client(client) = &caller.job { Some(&**client) } else { None })
    }

    pub fn add_caller(&mut self, node: NodeId, job: Job) {
        self.caller_count += 1;
        let id = ClientId(self.caller_count);
        let caller = Caller { node, job, first_attempt: 1, last_attempt: 0, next_voter: node, timer_at: self.sim.now };
        self.callers.insert(id, caller);
        self.sim.schedule_at(self.sim.now, SimEvent::Timer(id));
    }

    pub fn on_timer(&mut self, id: ClientId) {
        let now = self.sim.now;
        if self.callers.get(&id).is_none_or(|caller| caller.timer_at != now) {
            return;
        }
        let Some(mut caller) = self.callers.remove(&id) else { return };

        let (group, request) = match &mut caller.job {
            Job::Client(client) => self.next_request_of(client),
            Job::Operator(command) => (GroupId::Global, ShardRequest::Command(command.clone())),
            Job::Mover(move_id, mover) => {
                let Some((stage, group, request)) = mover.next_request(MonoTime(now.0)) else { return };
                let triggered =
                    self.sim.trigger_steps(stage, |rng| rng.duration((TimeDelta(0), self.script.latency.0)));
                self.checker.borrow_mut().coverage.faults_at_stages += triggered;
                if let Some(progress) = self.active_moves.get_mut(move_id)
                    && progress.stage != stage
                {
                    progress.driver = caller.node;
                    progress.stage = stage;
                    progress.since = now;
                }
                (group, request)
            }
        };

        let voters = self.voters(group);
        let voter_index = voters.iter().position(|voter| *voter == caller.next_voter).unwrap_or(0);
        let to = voters[voter_index];
        caller.next_voter = voters[(voter_index + 1) % voters.len()];
        caller.last_attempt += 1;

        let number = RequestNumber(caller.last_attempt);
        let input = match request {
            ShardRequest::Command(command) => Input::Propose(vec![Proposal::new(id, number, encode(&command))]),
            ShardRequest::Query(query) => Input::Read(vec![ReadRequest::linearizable(id, number, encode(&query))]),
        };
        self.send(caller.node, to, SimEvent::Input(to, group, input));
        self.set_timer(id, caller, REQUEST_TIMEOUT);
    }

    pub fn on_outcome(&mut self, id: ClientId, number: RequestNumber, outcome: Outcome) {
        if self.callers.get(&id).is_none_or(|caller| number.0 < caller.first_attempt) {
            return;
        }
        let Some(mut caller) = self.callers.remove(&id) else { return };
        let (Outcome::Applied { result, .. } | Outcome::Read { result, .. }) = outcome else {
            if let Outcome::NotLeader { leader: Some(leader) } = outcome {
                caller.next_voter = leader;
            }
            return self.set_timer(id, caller, REJECTION_BACKOFF);
        };

        let response = decode(&result).unwrap_or(ShardResponse::Malformed);
        caller.first_attempt = caller.last_attempt + 1;
        let wait = match &mut caller.job {
            Job::Client(client) => self.on_response(client, response),
            Job::Operator(_) => return,
            Job::Mover(_, mover) => {
                mover.on_response(MonoTime(self.sim.now.0), response);
                TimeDelta(1)
            }
        };
        self.set_timer(id, caller, wait);
    }

    fn set_timer(&mut self, id: ClientId, mut caller: Caller, wait: TimeDelta) {
        caller.timer_at = self.sim.now + wait;
        self.sim.schedule_at(caller.timer_at, SimEvent::Timer(id));
        self.callers.insert(id, caller);
    }

    /// Returns the client's next request and its group. A client first needs a session and the shard map.
    fn next_request_of(&mut self, client: &mut Client) -> (GroupId, ShardRequest) {
        let Some(session) = client.session else { return (GroupId::Global, ShardRequest::Command(Command::Open)) };
        if client.map.is_some() && client.pending.is_none() {
            client.pending = Some((self.invoke_random_request(client, session), self.sim.now));
        }
        let (Some(map), Some((request, _))) = (&client.map, &client.pending) else {
            return (GroupId::Global, ShardRequest::Query(Query::Map));
        };

        let (_, key) = &request.key;
        let group = client.scope.unwrap_or_else(|| map.group_of(Slot::of_key(key)));
        (group, request.operation.clone())
    }

    /// Generates a read or write of a random key, and records its invocation.
    fn invoke_random_request(&mut self, client: &mut Client, session: Session) -> Request {
        let key = format!("k{}", self.sim.rng.below(self.script.keys));
        let operation = if self.sim.rng.chance_ppm(client.reads_ppm) {
            ShardRequest::Query(Query::Get(key.clone()))
        } else {
            ShardRequest::Command(self.random_write(client, session, key.clone()))
        };
        self.checker.borrow().on_request_invoked((client.scope, key), operation)
    }

    fn random_write(&mut self, client: &mut Client, session: Session, key: String) -> Command {
        client.number.0 += 1;
        let request = Some((session, client.number));
        let is_delete = self.sim.rng.below(DELETE_ONE_IN) == 0;
        let value = if is_delete { None } else { Some(Bytes::from(self.sim.rng.bits().to_string())) };
        let is_conditional = self.script.has_conditional_writes && self.sim.rng.below(UNCONDITIONAL_ONE_IN) > 0;
        if !is_conditional {
            return Command::Write(Write { key, value, request });
        }

        let known_revision = client.revisions.get(&key).copied().flatten();
        let condition = known_revision.map_or_else(Condition::absent, Condition::revision);
        let action = value.map_or(Action::Delete, |value| Action::Set { value, ttl: None });
        Command::Update(Box::new(Update { key, action, condition }), request)
    }

    /// Handles a response. Returns how long the client waits before its next request.
    fn on_response(&mut self, client: &mut Client, response: ShardResponse) -> TimeDelta {
        let checker = &mut *self.checker.borrow_mut();
        if let ShardResponse::Opened(opened) = response {
            let owner = *client.owner.get_or_insert(opened);
            client.session = Some(Session { opened, nonce: owner.0 << 32 });
        } else if let ShardResponse::Map(map) = response {
            client.map = Some(map);
        } else if response == ShardResponse::NotHere {
            checker.coverage.wrong_groups += 1;
            client.map = None;
        } else if response == ShardResponse::NoSession {
            // The outcome is unknown: the write may have been applied, or may be applied later.
            checker.coverage.sessions_forgotten += 1;
            client.session = None;
            client.pending = None;
        } else if let Some((request, invoked_at)) = client.pending.take() {
            checker.on_request_completed(&request, &response);
            let revision_seen = match response {
                ShardResponse::Value(value) => value.map(|value| value.revision),
                ShardResponse::Written(WriteResult::Done { revision, .. }) => Some(revision),
                ShardResponse::Written(WriteResult::Unmet { current }) => current,
                _ => None,
            };
            let (_, key) = request.key;
            client.revisions.insert(key, revision_seen);
            // The first request also waits for the initial elections, so it does not count.
            if client.last_served_at.is_some() {
                client.longest_wait = client.longest_wait.max(TimeDelta(self.sim.now.0 - invoked_at.0));
            }
            client.last_served_at = Some(invoked_at);
            return self.sim.rng.duration(THINK_TIME);
        }
        REJECTION_BACKOFF
    }
}
