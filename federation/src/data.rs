//! The data group's state machine: the history and the client sessions of each agent.
//!
//! The data group knows nothing about leases. It accepts a [`Record`] only with the acquired epoch and the
//! next number. This fence, and not the lease, guards writes: a host may check its lease, sleep ten seconds, and then
//! write.
//!
//! A client sends one request to an agent at a time, so a session is the client's last request with its answer.
//!
//! An agent keeps [`MAX_SESSIONS`] sessions, and a further client makes the oldest one expire. Each request names a
//! record that existed before it was first sent. If no later record has lost its session, the request has not run.

mod load;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::executor::Machine;
use quorumscope_core::machine::NotAState;
use quorumscope_core::protocol::Applied;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{ClientId, Digest, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};

pub use load::{Load, Loaded, Memory};

use crate::agent::{Answer, Change};
use crate::rules::{Rule, Rules};
use crate::types::{AgentId, Epoch, Seq, decode, digest, encode, sender};
use load::{CHUNK_BYTES, Stored};

/// The most sessions of one agent. Each holds an answer.
pub const MAX_SESSIONS: usize = 4_096;

/// One request's effect on an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Its place in the history.
    pub seq: Seq,
    /// The digest of the state that the request ran on.
    pub before: Digest,
    /// The end client.
    pub client: ClientId,
    /// The client's number for the request.
    pub number: RequestNumber,
    /// A record that existed before the client first sent the request.
    pub seen: Seq,
    /// The request.
    pub request: Bytes,
    /// What the program changed.
    pub change: Change,
    /// What the program answered.
    pub answer: Answer,
}

/// A host's command about one agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The agent.
    pub agent: AgentId,
    /// The host's epoch.
    pub epoch: Epoch,
    /// What to do.
    pub operation: Operation,
}

/// What a host asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Refuse all lower epochs from now on.
    Acquire,
    /// Extend the history.
    Append(Record),
    /// Confirm that the group's state is the host's.
    Checkpoint {
        /// The last record.
        seq: Seq,
        /// The digest of the host's state.
        digest: Digest,
    },
    /// Delete the history, and refuse every epoch from now on.
    Drop,
    /// Refuse all commands of this node from now on. The agent and the epoch do not matter.
    Ban(NodeId),
    /// Acquire, then load. A host that has most of the state saves a round trip, for which clients wait.
    Resume(Load),
}

/// The record of a client's last request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Receipt {
    /// The client's number for the request.
    pub number: RequestNumber,
    /// The epoch of the record.
    pub epoch: Epoch,
    /// Its place.
    pub seq: Seq,
    /// Its answer.
    pub answer: Answer,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The epoch is acquired, or the checkpoint is made.
    Done,
    /// The request is in the history, by this record. It may be an earlier one than the host sent.
    Recorded(Receipt),
    /// Another epoch is acquired, the agent is dropped, or the sender is banned.
    Fenced,
    /// The host's state is not the end of the history.
    Diverged,
    /// The client has sent a later request since.
    Outdated,
    /// The request may have run in a session that has expired. The history ends with this record.
    Expired(Seq),
    /// The bytes are no command.
    Malformed,
    /// The epoch is acquired, and this is the next chunk.
    Resumed(Loaded),
}

#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
struct History {
    epoch: Epoch,
    stored: Stored,
    sessions: BTreeMap<ClientId, Receipt>,
    /// The latest record whose session has expired.
    expired: Seq,
    /// The last fenced request. It is set only without the rule `refusal-frees-number`.
    used_up: Option<(ClientId, RequestNumber)>,
}

impl History {
    fn append(
        &mut self,
        epoch: Epoch,
        record: Record,
        (most_sessions, chunk_bytes): (usize, u64),
        rules: Rules,
    ) -> Outcome {
        let Record { seq, client, number, seen, change, answer, .. } = record;
        if epoch != self.epoch && rules.on(Rule::FenceRecords) || self.used_up == Some((client, number)) {
            self.used_up = (!rules.on(Rule::RefusalFreesNumber)).then_some((client, number));
            return Outcome::Fenced;
        }
        match self.sessions.get(&client).filter(|last| last.epoch == epoch || rules.on(Rule::ClientsSession)) {
            Some(last) if last.number == number => return Outcome::Recorded(last.clone()),
            Some(last) if last.number > number => return Outcome::Outdated,
            None if seen < self.expired && rules.on(Rule::ExpireSafely) => return Outcome::Expired(self.stored.seq),
            Some(_) | None => {}
        }
        if seq != self.stored.seq.next() {
            return Outcome::Diverged;
        }
        self.stored.append(change, chunk_bytes);
        let receipt = Receipt { number, epoch, seq, answer };
        self.sessions.insert(client, receipt.clone());
        if self.sessions.len() > most_sessions
            && let Some((seq, oldest)) = self.sessions.iter().map(|(client, last)| (last.seq, *client)).min()
        {
            self.sessions.remove(&oldest);
            self.expired = seq;
        }
        Outcome::Recorded(receipt)
    }
}

/// What the data group refuses for good.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
struct Refused {
    /// The dropped agents, as the first and the last of each run. Only living agents lie between two runs.
    agents: BTreeMap<AgentId, AgentId>,
    nodes: BTreeSet<NodeId>,
}

impl Refused {
    fn has(&self, agent: AgentId) -> bool {
        self.agents.range(..=agent).next_back().is_some_and(|(_, last)| agent <= *last)
    }

    fn add(&mut self, agent: AgentId) {
        if !self.has(agent) {
            let before = self.agents.range(..agent).next_back().filter(|(_, last)| last.0 + 1 == agent.0);
            let first = before.map_or(agent, |(first, _)| *first);
            let last = self.agents.remove(&AgentId(agent.0.saturating_add(1))).unwrap_or(agent);
            self.agents.insert(first, last);
        }
    }
}

/// A replica's state of the data group.
#[derive(Clone, Debug, Default)]
pub struct DataGroup {
    rules: Rules,
    /// In place of [`MAX_SESSIONS`].
    most_sessions: Option<usize>,
    /// In place of [`CHUNK_BYTES`].
    chunk_bytes: Option<u64>,
    histories: BTreeMap<AgentId, History>,
    refused: Refused,
}

impl DataGroup {
    /// A group without histories.
    #[must_use]
    pub fn new(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Keeps fewer sessions, so that short runs see them expire. All replicas need the same number.
    #[must_use]
    pub fn with_sessions(self, most: usize) -> Self {
        Self { most_sessions: Some(most), ..self }
    }

    /// Loads in smaller chunks, so that small states need several. All replicas need the same number.
    #[must_use]
    pub fn with_chunks(self, bytes: u64) -> Self {
        Self { chunk_bytes: Some(bytes.max(1)), ..self }
    }

    /// Whether it stores a history of this agent.
    #[must_use]
    pub fn holds(&self, agent: AgentId) -> bool {
        self.histories.contains_key(&agent)
    }

    /// The last record of an agent.
    #[must_use]
    pub fn seq(&self, agent: AgentId) -> Seq {
        self.histories.get(&agent).map_or(Seq(0), |history| history.stored.seq)
    }

    /// Equal states have equal digests.
    #[must_use]
    pub fn digest(&self) -> Digest {
        digest(&(&self.histories, &self.refused))
    }

    /// Applies a command.
    pub fn execute(&mut self, Command { agent, epoch, operation }: Command) -> Outcome {
        let chunk_bytes = self.chunk_bytes.unwrap_or(CHUNK_BYTES);
        let history = match operation {
            Operation::Ban(node) => {
                self.refused.nodes.insert(node);
                return Outcome::Done;
            }
            Operation::Drop => {
                self.histories.remove(&agent);
                self.refused.add(agent);
                return Outcome::Done;
            }
            _ if self.refused.has(agent) && self.rules.on(Rule::EndForGood) => return Outcome::Fenced,
            _ => self.histories.entry(agent).or_default(),
        };
        match operation {
            Operation::Append(record) => {
                history.append(epoch, record, (self.most_sessions.unwrap_or(MAX_SESSIONS), chunk_bytes), self.rules)
            }
            Operation::Acquire if epoch >= history.epoch => {
                history.epoch = epoch;
                Outcome::Done
            }
            Operation::Resume(load) if epoch >= history.epoch => {
                history.epoch = epoch;
                Outcome::Resumed(history.stored.load(load, chunk_bytes))
            }
            Operation::Checkpoint { seq, digest } if epoch == history.epoch => {
                if (seq, digest) == (history.stored.seq, history.stored.state.digest()) {
                    Outcome::Done
                } else {
                    Outcome::Diverged
                }
            }
            Operation::Acquire
            | Operation::Resume(_)
            | Operation::Checkpoint { .. }
            | Operation::Drop
            | Operation::Ban(_) => Outcome::Fenced,
        }
    }

    /// Answers a read.
    #[must_use]
    pub fn load(&self, load: Load) -> Loaded {
        let (empty, chunk_bytes) = (Stored::default(), self.chunk_bytes.unwrap_or(CHUNK_BYTES));
        self.histories.get(&load.agent).map_or(&empty, |history| &history.stored).load(load, chunk_bytes)
    }
}

impl Machine for DataGroup {
    fn apply(&mut self, entry: &Entry) -> Option<Applied> {
        (entry.kind == EntryKind::Command).then(|| {
            let outcome = match self.refused.nodes.contains(&sender(entry.client)) && self.rules.on(Rule::BanInData) {
                true => Outcome::Fenced,
                false => decode(&entry.payload).map_or(Outcome::Malformed, |command| self.execute(command)),
            };
            Applied { index: entry.index, client: entry.client, number: entry.number, result: encode(&outcome) }
        })
    }

    fn read(&self, query: &[u8]) -> Bytes {
        decode(query).map(|load| encode(&self.load(load))).unwrap_or_default()
    }

    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        (self.digest(), encode(&(&self.histories, &self.refused)))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        (self.histories, self.refused) = decode(&snapshot.data).ok_or(NotAState)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGENT: AgentId = AgentId(1);

    fn append(group: &mut DataGroup, seq: u64, client: u64, bytes: usize) -> (Change, Outcome) {
        let change = Change([(Bytes::from(vec![seq as u8 % 3]), Some(Bytes::from(vec![seq as u8; bytes])))].into());
        let (seq, client, number) = (Seq(seq), ClientId(client), RequestNumber(seq));
        let (request, answer) = (Bytes::new(), Ok(Bytes::new()));
        let record =
            Record { seq, before: Digest(0), client, number, seen: Seq(0), request, change: change.clone(), answer };
        (change, group.execute(Command { agent: AGENT, epoch: Epoch(0), operation: Operation::Append(record) }))
    }

    #[test]
    fn a_further_client_takes_the_oldest_session_whose_request_then_cannot_run_again() {
        let (mut group, most) = (DataGroup::default(), MAX_SESSIONS as u64);
        for client in 1..=most + 1 {
            assert!(matches!(append(&mut group, client, client, 0).1, Outcome::Recorded(_)));
        }
        assert_eq!(group.histories[&AGENT].sessions.len(), MAX_SESSIONS);
        assert_eq!(append(&mut group, 1, 1, 0).1, Outcome::Expired(Seq(most + 1)));
        assert!(matches!(append(&mut group, 2, 2, 0).1, Outcome::Recorded(Receipt { seq: Seq(2), .. })));
    }

    #[test]
    fn dropped_agents_with_neighbouring_numbers_take_one_entry() {
        let mut refused = Refused::default();
        [2, 4, 7, 3, 1, 3].into_iter().for_each(|agent| refused.add(AgentId(agent)));
        assert_eq!((0..9).filter(|agent| refused.has(AgentId(*agent))).collect::<Vec<_>>(), [1, 2, 3, 4, 7]);
        assert_eq!(refused.agents.len(), 2);
    }
}
