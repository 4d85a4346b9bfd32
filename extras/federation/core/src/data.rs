//! The data group's state machine: the history and the client sessions of each agent.
//!
//! The data group knows nothing about leases. It accepts a [`Record`] only with the acquired epoch and the next
//! sequence number. Writes are protected by this fencing rather than by the lease, because a host may check its lease,
//! pause for ten seconds, and then write.
//!
//! A client has at most one request in flight per agent, so a session stores only the last request and its response.
//!
//! An agent keeps up to [`MAX_SESSIONS`] sessions with [`MAX_SESSION_BYTES`] of responses, and evicts the oldest. Each
//! request names a record that existed before the request was first sent. If no session of a later record was evicted,
//! a request without a session has not run.
//!
//! A record also contains the messages that the request sent. `mail` stores them until they are delivered.

mod load;
mod mail;
mod requests;
mod restore;

use core::cmp::Ordering;
use core::ops::Bound::{Excluded, Unbounded};
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{ClientId, Digest, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};

pub use load::{LoadRequest, LoadResponse, LoadedState};
pub use mail::{MAILBOX, MAILBOX_BYTES, Mail, Mailbox, QueuedMessage};

use crate::agent::{AgentMessage, AgentResponse, Fault, WriteSet, is_valid_name};
use crate::rules::{Rule, Rules};
use crate::types::{AgentId, Epoch, Seq, decode, digest, encode, sender_node};
use load::{CHUNK_BYTES, StoredState};

/// The maximum number of client sessions per agent. Each session caches one response.
pub const MAX_SESSIONS: usize = 4_096;

/// The maximum total size of the responses that one agent's sessions cache, in bytes.
pub const MAX_SESSION_BYTES: usize = 16 << 20;

/// One executed request in an agent's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The record's sequence number in the history.
    pub seq: Seq,
    /// The digest of the state that the request ran on.
    pub state_digest: Digest,
    /// The client that sent the request, or [`MAILBOX`] for a message from an agent.
    pub client: ClientId,
    /// The client-assigned request number.
    pub number: RequestNumber,
    /// A record that existed before the client first sent the request.
    pub seen: Seq,
    /// The request payload.
    pub request: Bytes,
    /// The program's writes to the state.
    pub change: WriteSet,
    /// The program's response.
    pub response: AgentResponse,
    /// The messages that the program sent. If they do not fit, the record is stored as a fault with no writes.
    pub messages: Vec<AgentMessage>,
}

/// A command that a host proposes to the data group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The agent that the command applies to.
    pub agent: AgentId,
    /// The host's epoch, used as a fencing token.
    pub epoch: Epoch,
    /// The operation to apply.
    pub operation: Operation,
}

/// An operation on the data group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Fence off all lower epochs, and route the messages for this agent name to the sending host.
    Acquire(String),
    /// Append a record to the history.
    Append(Record),
    /// Verify that the group's copy of the agent's state matches the host's.
    Checkpoint {
        /// The sequence number of the host's last record.
        seq: Seq,
        /// The digest of the host's state.
        digest: Digest,
    },
    /// Delete the history, and reject all epochs from now on.
    Drop,
    /// Reject all future commands from this node. The command's agent and epoch are ignored.
    Ban(NodeId),
    /// `Acquire` and load in one step. This saves a round trip of downtime if the host has most of the state.
    Resume(String, LoadRequest),
    /// Acknowledge the named device's messages up to this number. The command's agent and epoch are ignored.
    Acknowledge(String, RequestNumber),
}

/// The cached result of a client's last request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Receipt {
    /// The client-assigned request number.
    pub number: RequestNumber,
    /// The epoch of the record.
    pub epoch: Epoch,
    /// The sequence number of the record.
    pub seq: Seq,
    /// The program's response.
    pub answer: AgentResponse,
}

impl Receipt {
    fn response_bytes(&self) -> usize {
        self.answer.as_ref().map_or(0, Bytes::len)
    }
}

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command succeeded.
    Done,
    /// The request is in the history. For a retried request, the receipt is that of the original record.
    Recorded(Receipt),
    /// Another epoch was acquired, the agent was dropped, the sender is banned, or an agent has the device's name.
    Fenced,
    /// The host's state is not the latest, or the device acknowledged a message number that was never assigned.
    Diverged,
    /// The client has since sent a later request or a different one with this number, or the message already ran.
    Outdated,
    /// The request may have run in an expired session. Contains the sequence number of the latest record.
    Expired(Seq),
    /// The command could not be decoded.
    Malformed,
    /// The epoch was acquired. Contains the next chunk of the state.
    Resumed(LoadResponse),
}

/// A message that is ready for delivery to an agent.
#[derive(Clone, Copy, Debug)]
pub struct DueMessage<'a> {
    /// The receiving agent.
    pub agent: AgentId,
    /// The host that most recently acquired an epoch for the agent.
    pub host: NodeId,
    /// That epoch and the agent's last message record. While both are unchanged, another delivery is a duplicate.
    pub attempt: (Epoch, Seq),
    /// The message.
    pub message: &'a QueuedMessage,
}

/// Size limits, which short simulations lower. They must be the same on all replicas.
#[derive(Clone, Copy, Debug)]
struct Limits {
    sessions: usize,
    chunk_bytes: u64,
    mailbox_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { sessions: MAX_SESSIONS, chunk_bytes: CHUNK_BYTES, mailbox_bytes: MAILBOX_BYTES }
    }
}

#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
struct History {
    /// The name of the agent's mailbox, or empty if it has none.
    name: String,
    epoch: Epoch,
    stored: StoredState,
    sessions: BTreeMap<ClientId, Receipt>,
    requests: requests::Fingerprints,
    /// The receipt of the last delivered message, kept to deduplicate retries of that record. Never expires.
    effect: Option<Receipt>,
    /// The latest record whose session has expired.
    expired: Seq,
    /// The last fenced request. It is set only without the rule `refusal-frees-number`.
    used_up: Option<(ClientId, RequestNumber)>,
}

impl History {
    fn acquire(&mut self, agent: AgentId, epoch: Epoch, host: NodeId, name: String, mail: &mut Mail) {
        self.epoch = epoch;
        if self.name.is_empty() && is_valid_name(&name) {
            self.name = name;
        }
        if !self.name.is_empty() {
            mail.set_receiver(&self.name, Some((agent, host)));
        }
    }

    fn append(
        &mut self,
        agent: AgentId,
        epoch: Epoch,
        mut record: Record,
        mail: &mut Mail,
        limits: Limits,
        rules: Rules,
    ) -> Outcome {
        let Record { seq, client, number, .. } = record;
        if !rules.on(Rule::EffectsWithRecord) {
            mail.enqueue((agent, epoch, seq), core::mem::take(&mut record.messages));
        }

        // 1. Reject a host whose epoch is not the acquired one.
        let is_fenced = epoch != self.epoch && rules.on(Rule::FenceRecords);
        if is_fenced || self.used_up == Some((client, number)) {
            self.used_up = if rules.on(Rule::RefusalFreesNumber) { None } else { Some((client, number)) };
            return Outcome::Fenced;
        }

        // 2. Run each request at most once.
        let duplicate_outcome = if client == MAILBOX {
            self.deduplicate_message(epoch, &record, mail, rules)
        } else {
            self.deduplicate_request(epoch, &record, rules)
        };
        if let Some(outcome) = duplicate_outcome {
            return outcome;
        }

        // 3. The record must extend the history.
        if seq != self.stored.seq.next() {
            return Outcome::Diverged;
        }

        // 4. Enqueue the outgoing messages. A record whose messages do not fit still uses its sequence number.
        //    Otherwise a delayed duplicate could be accepted later without the host's knowledge.
        let Record { request, mut change, mut response, messages, .. } = record;
        let messages_fit = if client == MAILBOX {
            let fault = response.as_ref().err().copied();
            mail.dequeue(&self.name, fault, &messages, limits.mailbox_bytes, rules)
        } else {
            mail.has_space_for(&messages, limits.mailbox_bytes, rules)
        };
        if !messages_fit {
            response = Err(Fault::Full);
            change = WriteSet::default();
        } else if agent.is_global() && !messages.is_empty() {
            response = Err(Fault::Global);
            change = WriteSet::default();
        } else {
            mail.enqueue((agent, epoch, seq), messages);
        }

        // 5. Apply the writes and cache the response.
        self.stored.append(change, limits.chunk_bytes);
        let receipt = Receipt { number, epoch, seq, answer: response };
        if client == MAILBOX {
            self.effect = Some(receipt.clone());
        } else {
            self.sessions.insert(client, receipt.clone());
            self.requests.insert(client, &request);
        }
        self.evict_sessions(limits.sessions);
        Outcome::Recorded(receipt)
    }

    /// Returns the outcome for the record of a mailbox message that must not run, or `None` if it may run.
    fn deduplicate_message(&self, epoch: Epoch, record: &Record, mail: &Mail, rules: Rules) -> Option<Outcome> {
        if let Some(receipt) = &self.effect
            && (receipt.epoch, receipt.seq, receipt.number) == (epoch, record.seq, record.number)
        {
            return Some(Outcome::Recorded(receipt.clone()));
        }
        let is_first = mail.first_message_number(&self.name) == Some(record.number);
        if !is_first && rules.on(Rule::TakeFirst) {
            return Some(Outcome::Outdated);
        }
        None
    }

    /// Returns the outcome for the record of a client request that must not run, or `None` if it may run.
    fn deduplicate_request(&self, epoch: Epoch, record: &Record, rules: Rules) -> Option<Outcome> {
        let is_usable = |receipt: &&Receipt| receipt.epoch == epoch || rules.on(Rule::ClientsSession);
        let Some(receipt) = self.sessions.get(&record.client).filter(is_usable) else {
            let may_have_run = record.seen < self.expired;
            if may_have_run && rules.on(Rule::ExpireSafely) {
                return Some(Outcome::Expired(self.stored.seq));
            }
            return None;
        };
        match record.number.cmp(&receipt.number) {
            Ordering::Less => Some(Outcome::Outdated),
            Ordering::Equal if self.requests.differs_from_last(record.client, &record.request) => {
                Some(Outcome::Outdated)
            }
            Ordering::Equal => Some(Outcome::Recorded(receipt.clone())),
            Ordering::Greater => None,
        }
    }

    /// Evicts the oldest sessions until both their number and the size of their responses are within the limits.
    fn evict_sessions(&mut self, max_sessions: usize) {
        let mut cached_bytes: usize = self.sessions.values().map(Receipt::response_bytes).sum();
        while self.sessions.len() > max_sessions || cached_bytes > MAX_SESSION_BYTES {
            let oldest = self.sessions.iter().map(|(client, receipt)| (receipt.seq, *client)).min();
            let Some((seq, client)) = oldest else { break };
            if let Some(evicted) = self.sessions.remove(&client) {
                cached_bytes -= evicted.response_bytes();
            }
            self.requests.remove(client);
            self.expired = seq;
        }
    }
}

/// The agents and nodes whose commands are permanently rejected.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
struct Denylist {
    /// The dropped agents, as inclusive ID ranges (first to last). Only live agents lie between two ranges.
    agents: BTreeMap<AgentId, AgentId>,
    nodes: BTreeSet<NodeId>,
}

impl Denylist {
    fn contains(&self, agent: AgentId) -> bool {
        self.agents.range(..=agent).next_back().is_some_and(|(_, last)| agent <= *last)
    }

    fn add(&mut self, agent: AgentId) {
        if self.contains(agent) {
            return;
        }

        // Merge with the ranges that end just before and start just after the agent.
        let first = match self.agents.range(..agent).next_back() {
            Some((first, last)) if last.0 + 1 == agent.0 => *first,
            Some(_) | None => agent,
        };
        let next_agent = AgentId(agent.0.saturating_add(1));
        let last = self.agents.remove(&next_agent).unwrap_or(agent);
        self.agents.insert(first, last);
    }
}

/// The data group's state machine.
#[derive(Clone, Debug, Default)]
pub struct DataGroup {
    rules: Rules,
    limits: Limits,
    histories: BTreeMap<AgentId, History>,
    denylist: Denylist,
    mail: Mail,
}

impl DataGroup {
    /// Creates an empty state machine.
    #[must_use]
    pub fn new(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Sets the session limit per agent, so that short runs reach it. Must be the same on all replicas.
    #[must_use]
    pub fn with_max_sessions(self, max_sessions: usize) -> Self {
        Self { limits: Limits { sessions: max_sessions, ..self.limits }, ..self }
    }

    /// Sets the chunk size, so that small states need several chunks. Must be the same on all replicas.
    #[must_use]
    pub fn with_chunk_bytes(self, bytes: u64) -> Self {
        Self { limits: Limits { chunk_bytes: bytes.max(1), ..self.limits }, ..self }
    }

    /// Sets the mailbox capacity, so that short runs reach it. Must be the same on all replicas.
    #[must_use]
    pub fn with_mailbox_bytes(self, bytes: u64) -> Self {
        Self { limits: Limits { mailbox_bytes: bytes.max(1), ..self.limits }, ..self }
    }

    /// Returns the undelivered messages.
    #[must_use]
    pub fn mail(&self) -> &Mail {
        &self.mail
    }

    /// Returns the next message of each agent that is not blocked on a full mailbox, round-robin after `last_served`.
    pub fn due_messages_after(&self, last_served: AgentId) -> impl Iterator<Item = DueMessage<'_>> {
        let agents = self.mail.due.range((Excluded(last_served), Unbounded)).chain(self.mail.due.range(..=last_served));
        agents.filter_map(|agent| self.due_message(*agent))
    }

    /// Returns the first message in the mailbox of `agent`, unless that message is blocked.
    fn due_message(&self, agent: AgentId) -> Option<DueMessage<'_>> {
        let history = self.histories.get(&agent)?;
        if self.mail.blocking_mailbox(&history.name).is_some() {
            return None;
        }
        let mailbox = self.mail.get(&history.name)?;
        let (_, host) = mailbox.receiver?;
        let message = mailbox.effects.front()?;
        let last_delivery = history.effect.as_ref().map_or(Seq(0), |receipt| receipt.seq);
        Some(DueMessage { agent, host, attempt: (history.epoch, last_delivery), message })
    }

    /// Returns whether a history is stored for `agent`.
    #[must_use]
    pub fn has_history(&self, agent: AgentId) -> bool {
        self.histories.contains_key(&agent)
    }

    /// Returns the latest acquired epoch of `agent`, or 0 if there is none.
    #[must_use]
    pub fn epoch(&self, agent: AgentId) -> Epoch {
        self.histories.get(&agent).map_or(Epoch(0), |history| history.epoch)
    }

    /// Returns the sequence number of the last record of `agent`, or 0 if there is none.
    #[must_use]
    pub fn seq(&self, agent: AgentId) -> Seq {
        self.histories.get(&agent).map_or(Seq(0), |history| history.stored.seq)
    }

    /// Returns a digest of the state, for comparing replicas.
    #[must_use]
    pub fn digest(&self) -> Digest {
        digest(&(&self.histories, &self.denylist, &self.mail))
    }

    /// Applies a command sent by node `from`.
    pub fn execute(&mut self, from: NodeId, Command { agent, epoch, operation }: Command) -> Outcome {
        let history = match operation {
            Operation::Ban(node) => {
                self.denylist.nodes.insert(node);
                return Outcome::Done;
            }
            Operation::Drop => {
                if let Some(history) = self.histories.remove(&agent) {
                    self.mail.set_receiver(&history.name, None);
                }
                self.denylist.add(agent);
                return Outcome::Done;
            }
            Operation::Acknowledge(name, number) => return self.mail.acknowledge(&name, number, self.rules),
            _ if self.denylist.contains(agent) && self.rules.on(Rule::EndForGood) => return Outcome::Fenced,
            _ => self.histories.entry(agent).or_default(),
        };
        match operation {
            Operation::Append(record) => history.append(agent, epoch, record, &mut self.mail, self.limits, self.rules),
            Operation::Acquire(name) if epoch >= history.epoch => {
                history.acquire(agent, epoch, from, name, &mut self.mail);
                Outcome::Done
            }
            Operation::Resume(name, load) if epoch >= history.epoch => {
                history.acquire(agent, epoch, from, name, &mut self.mail);
                Outcome::Resumed(history.stored.load(load, self.limits.chunk_bytes))
            }
            Operation::Checkpoint { seq, digest } if epoch == history.epoch => {
                if (seq, digest) == (history.stored.seq, history.stored.state.digest()) {
                    Outcome::Done
                } else {
                    Outcome::Diverged
                }
            }
            Operation::Acquire(_)
            | Operation::Resume(..)
            | Operation::Acknowledge(..)
            | Operation::Checkpoint { .. }
            | Operation::Drop
            | Operation::Ban(_) => Outcome::Fenced,
        }
    }

    /// Returns the next chunk of an agent's state.
    #[must_use]
    pub fn load(&self, load: LoadRequest) -> LoadResponse {
        match self.histories.get(&load.agent) {
            Some(history) => history.stored.load(load, self.limits.chunk_bytes),
            None => StoredState::default().load(load, self.limits.chunk_bytes),
        }
    }
}

impl LogApplier for DataGroup {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        if entry.kind != EntryKind::Command {
            return None;
        }
        let from = sender_node(entry.client);
        let outcome = if self.denylist.nodes.contains(&from) && self.rules.on(Rule::BanInData) {
            Outcome::Fenced
        } else if let Some(command) = decode(entry.payload) {
            self.execute(from, command)
        } else {
            Outcome::Malformed
        };
        Some(ApplyResult { index: entry.index, client: entry.client, number: entry.number, result: encode(&outcome) })
    }

    fn read(&self, query: &[u8]) -> Bytes {
        decode(query).map(|load| encode(&self.load(load))).unwrap_or_default()
    }

    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        let state = encode(&(&self.histories, &self.denylist, &self.mail));
        (Digest::of(&state), state)
    }

    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        (self.histories, self.denylist, self.mail) = snapshot.data.decode()?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::MAX_MESSAGE_BYTES;

    const AGENT: AgentId = AgentId(1);

    /// Appends the record `seq`, whose value and response are both `bytes` long.
    fn append(group: &mut DataGroup, seq: u64, client: u64, bytes: usize) -> Outcome {
        let key = Bytes::from(vec![seq as u8 % 3]);
        let value = Bytes::from(vec![seq as u8; bytes]);
        let record = Record {
            seq: Seq(seq),
            state_digest: Digest(0),
            client: ClientId(client),
            number: RequestNumber(seq),
            seen: Seq(0),
            request: Bytes::new(),
            change: WriteSet([(key, Some(value))].into()),
            response: Ok(vec![0; bytes].into()),
            messages: Vec::new(),
        };
        group.execute(NodeId(1), Command { agent: AGENT, epoch: Epoch(0), operation: Operation::Append(record) })
    }

    #[test]
    fn evicted_session_cannot_rerun_its_request() {
        let mut group = DataGroup::default();
        let max_sessions = MAX_SESSIONS as u64;
        for client in 1..=max_sessions + 1 {
            assert!(matches!(append(&mut group, client, client, 0), Outcome::Recorded(_)));
        }
        assert_eq!(group.histories[&AGENT].sessions.len(), MAX_SESSIONS);
        assert_eq!(append(&mut group, 1, 1, 0), Outcome::Expired(Seq(max_sessions + 1)));
        assert!(matches!(append(&mut group, 2, 2, 0), Outcome::Recorded(Receipt { seq: Seq(2), .. })));
    }

    #[test]
    fn large_responses_evict_oldest_sessions() {
        let mut group = DataGroup::default();
        let last = (MAX_SESSION_BYTES / MAX_MESSAGE_BYTES) as u64 + 2;
        for client in 1..=last {
            let bytes = if client <= 2 { 1 } else { MAX_MESSAGE_BYTES };
            assert!(matches!(append(&mut group, client, client, bytes), Outcome::Recorded(_)));
        }
        assert_eq!(append(&mut group, 2, 2, 1), Outcome::Expired(Seq(last)));
        assert!(matches!(append(&mut group, 3, 3, 1), Outcome::Recorded(Receipt { seq: Seq(3), .. })));
    }

    #[test]
    fn adjacent_dropped_agent_ids_merge_into_ranges() {
        let mut denylist = Denylist::default();
        for agent in [2, 4, 7, 3, 1, 3] {
            denylist.add(AgentId(agent));
        }
        assert_eq!((0..9).filter(|agent| denylist.contains(AgentId(*agent))).collect::<Vec<_>>(), [1, 2, 3, 4, 7]);
        assert_eq!(denylist.agents.len(), 2);
    }
}
