//! Simulated clients of agents.
//!
//! A client has at most one pending request. It sticks to the host that last responded, which exposes hosts that keep
//! serving for too long. After a timeout, a redirect or a stale read, it retries the request at another host.
//!
//! A *caller* behaves like the client of a native node. It keeps a connection to one voter, whose process finds the
//! host and retries the request. The caller switches voters only if that process exits or stops being a voter.

use bytes::Bytes;
use quorumscope_core::types::{ClientId, Incarnation, NodeId, RequestNumber, Time, TimeDelta};
use quorumscope_federation::node::{Reply, Request};
use quorumscope_federation::types::{AgentId, Resources, Seq};
use serde::{Deserialize, Serialize};

use super::machine::Packet;
use super::regions::LEVEL_ID_OFFSET;
use super::script::{READ_ONLY, WRITE_ONLY};
use super::world::{SimEvent, World};
use crate::sim::{LOOPBACK, OUTSIDE};

const REQUEST_TIMEOUT: TimeDelta = TimeDelta::from_millis(400);
const REJECTION_BACKOFF: TimeDelta = TimeDelta::from_millis(50);
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(10), TimeDelta::from_millis(250));
/// A request that is pending for longer counts as waiting. Allows for one timeout and the retry.
const WAITING_THRESHOLD: TimeDelta = TimeDelta::from_millis(600);
/// A client ignores one in this many redirects.
const IGNORE_HINT_ONE_IN: u64 = 4;

/// The level of service that a client currently gets from an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServiceLevel {
    /// The client's requests receive responses.
    Answered,
    /// A host without a lease serves the client's reads and marks the responses as stale.
    Stale,
    /// The client's request has been pending for more than 600 ms.
    Waiting,
}

#[derive(Debug)]
pub struct Client {
    pub id: ClientId,
    pub agent: AgentId,
    /// The invocation time of the last completed request.
    pub last_served_at: Option<Time>,
    reads_ppm: u32,
    /// Whether the last reply was a stale read.
    got_stale_read: bool,
    number: RequestNumber,
    /// The latest record mentioned in a reply.
    seen: Seq,
    pending: Option<(Request, Time)>,
    host: NodeId,
    /// The host to which the last reply redirected.
    redirect_hint: Option<NodeId>,
    timer_at: Time,
    is_caller: bool,
    /// The incarnation of the voter process that is handling a caller's request.
    connection: Option<Incarnation>,
}

impl Client {
    /// Returns a caller's voter and the request that is pending there.
    pub fn pending_call(&self) -> Option<(NodeId, &Request)> {
        let (request, _) = self.pending.as_ref()?;
        if self.connection.is_some() { Some((self.host, request)) } else { None }
    }
}

impl World {
    /// Returns the service level of the agent's first read-only client if `is_reader` is set, or else of its first
    /// write-only client. `None` if there is no such client.
    pub fn service_level(&self, agent: AgentId, is_reader: bool) -> Option<ServiceLevel> {
        let client = self.find_client(agent, is_reader)?;
        Some(match &client.pending {
            Some(_) if client.got_stale_read => ServiceLevel::Stale,
            Some((_, invoked_at)) if self.sim.now - *invoked_at > WAITING_THRESHOLD => ServiceLevel::Waiting,
            Some(_) | None => ServiceLevel::Answered,
        })
    }

    /// Whether that client has observed `level`. Before its first response, it has not observed `Answered`.
    pub fn has_service_level(&self, agent: AgentId, is_reader: bool, level: ServiceLevel) -> bool {
        let was_served = self.find_client(agent, is_reader).is_some_and(|client| client.last_served_at.is_some());
        self.service_level(agent, is_reader) == Some(level) && (was_served || level != ServiceLevel::Answered)
    }

    fn find_client(&self, agent: AgentId, is_reader: bool) -> Option<&Client> {
        let reads_ppm = if is_reader { READ_ONLY } else { WRITE_ONLY };
        self.clients.iter().find(|client| client.agent == agent && client.reads_ppm == reads_ppm)
    }

    /// Adds a client that sends its first request after `delay`.
    pub fn add_client(&mut self, (agent, reads_ppm): (AgentId, u32), is_caller: bool, delay: TimeDelta) {
        let index = self.clients.len();
        let id = ClientId(self.first_client_id() + index as u64);
        let number = RequestNumber(0);
        let host = self.next_host_after(OUTSIDE);
        self.clients.push(Client {
            id,
            agent,
            last_served_at: None,
            reads_ppm,
            got_stale_read: false,
            number,
            seen: Seq(0),
            pending: None,
            host,
            redirect_hint: None,
            timer_at: self.sim.now,
            is_caller,
            connection: None,
        });
        self.set_timer(index, delay);
    }

    pub fn on_client_timer(&mut self, index: usize) {
        if self.clients[index].timer_at != self.sim.now {
            return;
        }
        if self.clients[index].is_caller {
            return self.on_caller_timer(index);
        }

        // A retry goes to the hinted host, else to the one in the directory, else to the next one.
        let hint = self.clients[index].redirect_hint.take();
        let Client { agent, host, .. } = self.clients[index];
        if self.clients[index].pending.is_some() {
            self.clients[index].host =
                hint.or_else(|| self.look_up_holder(agent)).unwrap_or_else(|| self.next_host_after(host));
        }

        let (request, invoked_at) = self.pending_or_new_request(index);
        let client = &mut self.clients[index];
        let host = client.host;
        let packet = Packet::Request(request.clone());
        client.pending = Some((request, invoked_at));
        self.send(OUTSIDE, host, packet);
        self.set_timer(index, REQUEST_TIMEOUT);
    }

    /// Returns the holder of `agent`, if the script gives its clients a directory.
    fn look_up_holder(&self, agent: AgentId) -> Option<NodeId> {
        if !self.script.has_directory {
            return None;
        }
        self.cluster().agents.get(&agent)?.holder()
    }

    /// Takes the client's pending request with its invocation time, or else invokes a new request.
    fn pending_or_new_request(&mut self, index: usize) -> (Request, Time) {
        match self.clients[index].pending.take() {
            Some(pending) => pending,
            None => (self.next_request(index), self.sim.now),
        }
    }

    pub fn on_reply(&mut self, id: ClientId, number: RequestNumber, reply: &Reply) {
        let index = id.0.wrapping_sub(self.first_client_id()) as usize;
        let Some(client) = self.clients.get_mut(index) else { return };
        if client.pending.is_none() || client.number != number {
            return;
        }

        client.connection = None;
        client.got_stale_read = matches!(reply, Reply::Completed { stale: true, .. });
        let delay = match reply {
            Reply::Completed { seq, stale: false, .. } => {
                client.last_served_at = client.pending.take().map(|(_, invoked_at)| invoked_at);
                client.seen = client.seen.max(*seq);
                self.checker.borrow_mut().on_request_completed((id, number), *seq);
                self.coverage.answers += 1;
                self.sim.rng.duration(THINK_TIME)
            }
            Reply::Completed { .. } => {
                self.coverage.stale_reads += 1;
                REJECTION_BACKOFF
            }
            Reply::Elsewhere(holder) => {
                // Hosts with stale views may redirect to each other, so a client sometimes ignores the hint.
                let follows_hint = holder.is_some() && self.sim.rng.below(IGNORE_HINT_ONE_IN) > 0;
                client.redirect_hint = if follows_hint { *holder } else { None };
                REJECTION_BACKOFF
            }
            Reply::Expired(seq) => {
                client.pending = None;
                client.seen = client.seen.max(*seq);
                self.coverage.expired += 1;
                REJECTION_BACKOFF
            }
            Reply::Overloaded | Reply::TooLarge | Reply::Outdated => REJECTION_BACKOFF,
        };
        self.set_timer(index, delay);
    }

    /// Handles a caller's timer. Its connection is reliable, so network faults do not apply.
    fn on_caller_timer(&mut self, index: usize) {
        let Client { id, number, host, connection, .. } = self.clients[index];
        self.set_timer(index, REQUEST_TIMEOUT);
        if connection.is_some() {
            if connection == self.voter_incarnation(host) {
                return;
            }
            self.sim.schedule_after(LOOPBACK, SimEvent::Packet(OUTSIDE, host, Packet::Cancel(id, number)));
        }

        // Connect to the first voter after the current one, wrapping around.
        let node_count = self.machines.len() as u32;
        let mut nodes = (0..node_count).map(|offset| NodeId((host.0 + offset) % node_count + 1));
        let voter = nodes.find_map(|node| Some((node, self.voter_incarnation(node)?)));

        let (request, invoked_at) = self.pending_or_new_request(index);
        let client = &mut self.clients[index];
        client.connection = voter.map(|(_, incarnation)| incarnation);
        if let Some((voter, _)) = voter {
            client.host = voter;
            self.sim.schedule_after(LOOPBACK, SimEvent::Packet(OUTSIDE, voter, Packet::Call(request.clone())));
        }
        client.pending = Some((request, invoked_at));
    }

    /// Returns the incarnation of a node's process if its API accepts calls.
    fn voter_incarnation(&self, node: NodeId) -> Option<Incarnation> {
        let machine = self.machines.get((node.0 as usize).checked_sub(1)?)?;
        let process = machine.process.as_ref()?;
        if !machine.is_permanently_down && process.is_voter(&self.platform(node)) {
            Some(machine.host.incarnation)
        } else {
            None
        }
    }

    fn next_request(&mut self, index: usize) -> Request {
        let Client { id: client, agent, seen, reads_ppm, .. } = self.clients[index];
        let read = self.sim.rng.chance_ppm(reads_ppm);
        let bytes = if read { Bytes::new() } else { self.random_write_payload(agent) };
        self.clients[index].number.0 += 1;
        let request = Request { agent, client, number: self.clients[index].number, seen, read, bytes };
        self.checker.borrow_mut().on_request_invoked(&request);
        request
    }

    fn set_timer(&mut self, index: usize, delay: TimeDelta) {
        self.clients[index].timer_at = self.sim.now + delay;
        self.sim.schedule_after(delay, SimEvent::Client(index));
    }

    fn first_client_id(&self) -> u64 {
        if self.script.regions.is_empty() { 1 } else { u64::from(LEVEL_ID_OFFSET) + 1 }
    }

    /// Returns the next node with nonzero capacity. A client of a global agent tries the nodes of all regions.
    fn next_host_after(&self, node: NodeId) -> NodeId {
        let regional_hosts = &self.cross_level.hosts;
        if let Some(host) = regional_hosts.iter().find(|host| **host > node).or(regional_hosts.first()) {
            return *host;
        }

        let node_count = self.machines.len();
        let has_capacity = |index: &usize| {
            self.script.founders.get(*index).is_none_or(|(_, capacity)| *capacity != Resources::default())
        };
        let index = (0..node_count).map(|offset| (node.0 as usize + offset) % node_count).find(has_capacity);
        NodeId(index.unwrap_or(0) as u32 + 1)
    }
}
