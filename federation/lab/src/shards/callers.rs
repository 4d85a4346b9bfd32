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
use super::world::{Due, World};
use crate::sim::OUTSIDE;

const TIMEOUT: TimeDelta = TimeDelta::from_millis(300);
const REJECTION_BACKOFF: TimeDelta = TimeDelta::from_millis(20);
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(5), TimeDelta::from_millis(150));

pub struct Caller {
    pub home: NodeId,
    pub job: Job,
    /// The request numbers of the first and the latest attempt of the outstanding request.
    attempts: (u64, u64),
    /// The voter to contact next.
    to: NodeId,
    timer: Time,
}

pub enum Job {
    Client(Box<Client>),
    Operator(Command),
    Mover(MoveId, Box<Mover>),
}

pub struct Client {
    /// The start time of the last completed request.
    pub served: Option<Time>,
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
    open: Option<(Request, Time)>,
    /// The last revision that this client observed for each key.
    revisions: BTreeMap<String, Option<u64>>,
}

impl Client {
    /// Returns the start time of the outstanding request.
    pub fn began(&self) -> Option<Time> {
        self.open.as_ref().map(|(_, began)| *began)
    }
}

impl World {
    pub fn add_clients(&mut self) {
        for (scope, reads_ppm) in self.script.clients.clone() {
            let (served, session, map, open) = (None, None, None, None);
            let (longest_wait, number, revisions) = (TimeDelta(0), RequestNumber(0), BTreeMap::new());
            let client =
                Client { served, longest_wait, scope, reads_ppm, session, owner: None, number, map, open, revisions };
            self.add_caller(OUTSIDE, Job::Client(Box::new(client)));
        }
    }

    pub fn clients(&self) -> impl Iterator<Item = &Client> {
        self.callers.values().filter_map(|caller| if let Job::Client(it) = &caller.job { Some(&**it) } else { None })
    }

    pub fn add_caller(&mut self, home: NodeId, job: Job) {
        self.called += 1;
        self.callers
            .insert(ClientId(self.called), Caller { home, job, attempts: (1, 0), to: home, timer: self.sim.now });
        self.sim.at(self.sim.now, Due::Timer(ClientId(self.called)));
    }

    pub fn on_timer(&mut self, id: ClientId) {
        let now = self.sim.now;
        if self.callers.get(&id).is_none_or(|caller| caller.timer != now) {
            return;
        }
        let Some(mut caller) = self.callers.remove(&id) else { return };
        let (group, question) = match &mut caller.job {
            Job::Client(client) => self.request_of(client),
            Job::Operator(command) => (GroupId::Global, ShardRequest::Command(command.clone())),
            Job::Mover(order, mover) => {
                let Some((stage, group, question)) = mover.next_request(MonoTime(now.0)) else { return };
                let triggered = self.sim.trigger(stage, |rng| rng.duration((TimeDelta(0), self.script.latency.0)));
                self.checker.borrow_mut().coverage.faults_at_stages += triggered;
                if let Some(progress) = self.driven.get_mut(order).filter(|it| it.stage != stage) {
                    (progress.driver, progress.stage, progress.since) = (caller.home, stage, now);
                }
                (group, question)
            }
        };
        let voters = self.voters(group);
        let place = voters.iter().position(|voter| *voter == caller.to).unwrap_or(0);
        let to = voters[place];
        (caller.to, caller.attempts.1) = (voters[(place + 1) % voters.len()], caller.attempts.1 + 1);
        let number = RequestNumber(caller.attempts.1);
        let input = match question {
            ShardRequest::Command(command) => Input::Propose(vec![Proposal::new(id, number, encode(&command))]),
            ShardRequest::Query(query) => Input::Read(vec![ReadRequest::linearizable(id, number, encode(&query))]),
        };
        self.send(caller.home, to, Due::Input(to, group, input));
        self.rest(id, caller, TIMEOUT);
    }

    pub fn on_outcome(&mut self, id: ClientId, number: RequestNumber, outcome: Outcome) {
        if self.callers.get(&id).is_none_or(|caller| number.0 < caller.attempts.0) {
            return;
        }
        let Some(mut caller) = self.callers.remove(&id) else { return };
        let (Outcome::Applied { result, .. } | Outcome::Read { result, .. }) = outcome else {
            if let Outcome::NotLeader { leader: Some(leader) } = outcome {
                caller.to = leader;
            }
            return self.rest(id, caller, REJECTION_BACKOFF);
        };
        let response = decode(&result).unwrap_or(ShardResponse::Malformed);
        caller.attempts.0 = caller.attempts.1 + 1;
        let wait = match &mut caller.job {
            Job::Client(client) => self.on_response(client, response),
            Job::Operator(_) => return,
            Job::Mover(_, mover) => {
                mover.on_response(MonoTime(self.sim.now.0), response);
                TimeDelta(1)
            }
        };
        self.rest(id, caller, wait);
    }

    fn rest(&mut self, id: ClientId, mut caller: Caller, wait: TimeDelta) {
        caller.timer = self.sim.now + wait;
        self.sim.at(caller.timer, Due::Timer(id));
        self.callers.insert(id, caller);
    }

    fn request_of(&mut self, client: &mut Client) -> (GroupId, ShardRequest) {
        let Some(session) = client.session else { return (GroupId::Global, ShardRequest::Command(Command::Open)) };
        let Some(map) = &client.map else { return (GroupId::Global, ShardRequest::Query(Query::Map)) };
        let (request, _) = client.open.get_or_insert_with(|| {
            let key = format!("k{}", self.sim.rng.below(self.script.keys));
            let question = if self.sim.rng.chance_ppm(client.reads_ppm) {
                ShardRequest::Query(Query::Get(key.clone()))
            } else {
                client.number.0 += 1;
                let value = (self.sim.rng.below(5) > 0).then(|| Bytes::from(self.sim.rng.bits().to_string()));
                let (key, request) = (key.clone(), Some((session, client.number)));
                ShardRequest::Command(if self.script.swaps && self.sim.rng.below(4) > 0 {
                    let heard = client.revisions.get(&key).copied().flatten();
                    let condition = heard.map_or_else(Condition::absent, Condition::revision);
                    let action = value.map_or(Action::Delete, |value| Action::Set { value, ttl: None });
                    Command::Update(Box::new(Update { key, action, condition }), request)
                } else {
                    Command::Write(Write { key, value, request })
                })
            };
            (self.checker.borrow().invoked((client.scope, key), question), self.sim.now)
        });
        (client.scope.unwrap_or_else(|| map.group_of(Slot::of(&request.key.1))), request.question.clone())
    }

    /// Handles a response. Returns how long the client waits before its next request.
    fn on_response(&mut self, client: &mut Client, response: ShardResponse) -> TimeDelta {
        let checker = &mut *self.checker.borrow_mut();
        if let ShardResponse::Opened(opened) = response {
            client.session = Some(Session { opened, nonce: client.owner.get_or_insert(opened).0 << 32 });
        } else if let ShardResponse::Map(map) = response {
            client.map = Some(map);
        } else if response == ShardResponse::NotHere {
            checker.coverage.wrong_groups += 1;
            client.map = None;
        } else if response == ShardResponse::NoSession {
            // The outcome is unknown: the write may have been applied, or may be applied later.
            checker.coverage.sessions_forgotten += 1;
            (client.session, client.open) = (None, None);
        } else if let Some((request, began)) = client.open.take() {
            checker.completed(&request, &response);
            let heard = match response {
                ShardResponse::Value(value) => value.map(|value| value.revision),
                ShardResponse::Written(WriteResult::Done { revision, .. }) => Some(revision),
                ShardResponse::Written(WriteResult::Unmet { current }) => current,
                _ => None,
            };
            client.revisions.insert(request.key.1, heard);
            if client.served.replace(began).is_some() {
                client.longest_wait = client.longest_wait.max(TimeDelta(self.sim.now.0 - began.0));
            }
            return self.sim.rng.duration(THINK_TIME);
        }
        REJECTION_BACKOFF
    }
}
