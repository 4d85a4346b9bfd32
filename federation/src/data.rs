//! The data group's state machine: the history and the client sessions of each agent.
//!
//! The data group knows nothing about nodes or leases. It accepts a [`Record`] only with the acquired epoch and the
//! next number. This fence, and not the lease, guards writes: a host may check its lease, sleep ten seconds, and then
//! write.
//!
//! A client sends one request to an agent at a time, so a session is the client's last request with its answer.
//!
//! Left out: sessions do not expire, and a history is never deleted.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::executor::Machine;
use quorumscope_core::machine::NotAState;
use quorumscope_core::protocol::Applied;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{ClientId, Digest, RequestNumber};
use serde::{Deserialize, Serialize};

use crate::agent::{Answer, Change, State};
use crate::rules::{Rule, Rules};
use crate::types::{AgentId, Epoch, Seq, decode, digest, encode};

/// The group makes a checkpoint by itself after this many bytes of changes. They are what a load may have to replay.
const CHECKPOINT_BYTES: u64 = 4 << 20;
/// What a change costs beside its bytes, so that empty changes lead to a checkpoint too.
const CHANGE_BYTES: u64 = 64;
/// The most clients of one agent. Each has a session with an answer.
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
    /// Fold the history into one state, which must be the host's.
    Checkpoint {
        /// The last record.
        seq: Seq,
        /// The digest of the host's state.
        digest: Digest,
    },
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
    /// Another epoch is acquired.
    Fenced,
    /// The host's state is not the end of the history.
    Diverged,
    /// The client has sent a later request since.
    Outdated,
    /// The agent has [`MAX_SESSIONS`] other clients.
    TooManyClients,
    /// The bytes are no command.
    Malformed,
}

/// A read: the history of an agent after the record that the reader has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// The agent.
    pub agent: AgentId,
    /// The reader's last record.
    pub after: Seq,
}

/// The answer to a [`Load`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loaded {
    /// The state to start from, unless the reader's own will do.
    pub checkpoint: Option<State>,
    /// The changes that follow.
    pub changes: Vec<Change>,
    /// The last record.
    pub seq: Seq,
}

#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
struct History {
    epoch: Epoch,
    seq: Seq,
    checkpoint: State,
    /// The changes after the checkpoint, up to `seq`.
    tail: Vec<Change>,
    tail_bytes: u64,
    sessions: BTreeMap<ClientId, Receipt>,
    /// The last fenced request. It is set only without the rule `refusal-frees-number`.
    used_up: Option<(ClientId, RequestNumber)>,
}

impl History {
    fn append(&mut self, epoch: Epoch, record: Record, rules: Rules) -> Outcome {
        let Record { seq, client, number, change, answer, .. } = record;
        if epoch != self.epoch && rules.on(Rule::FenceRecords) || self.used_up == Some((client, number)) {
            self.used_up = (!rules.on(Rule::RefusalFreesNumber)).then_some((client, number));
            return Outcome::Fenced;
        }
        match self.sessions.get(&client).filter(|last| last.epoch == epoch || rules.on(Rule::ClientsSession)) {
            Some(last) if last.number == number => return Outcome::Recorded(last.clone()),
            Some(last) if last.number > number => return Outcome::Outdated,
            None if self.sessions.len() >= MAX_SESSIONS => return Outcome::TooManyClients,
            Some(_) | None => {}
        }
        if seq != self.seq.next() {
            return Outcome::Diverged;
        }
        self.seq = seq;
        self.tail_bytes += CHANGE_BYTES + change.bytes();
        self.tail.push(change);
        if self.tail_bytes >= CHECKPOINT_BYTES {
            self.fold();
        }
        let receipt = Receipt { number, epoch, seq, answer };
        self.sessions.insert(client, receipt.clone());
        Outcome::Recorded(receipt)
    }

    fn fold(&mut self) {
        self.tail.drain(..).for_each(|change| self.checkpoint.apply(&change));
        self.tail_bytes = 0;
    }
}

/// A replica's state of the data group.
#[derive(Clone, Debug, Default)]
pub struct DataGroup {
    rules: Rules,
    histories: BTreeMap<AgentId, History>,
}

impl DataGroup {
    /// A group without histories.
    #[must_use]
    pub fn new(rules: Rules) -> Self {
        Self { rules, histories: BTreeMap::new() }
    }

    /// The last record of an agent.
    #[must_use]
    pub fn seq(&self, agent: AgentId) -> Seq {
        self.histories.get(&agent).map_or(Seq(0), |history| history.seq)
    }

    /// Equal states have equal digests.
    #[must_use]
    pub fn digest(&self) -> Digest {
        digest(&self.histories)
    }

    /// Applies a command.
    pub fn execute(&mut self, Command { agent, epoch, operation }: Command) -> Outcome {
        let history = self.histories.entry(agent).or_default();
        match operation {
            Operation::Append(record) => history.append(epoch, record, self.rules),
            Operation::Acquire if epoch >= history.epoch => {
                history.epoch = epoch;
                Outcome::Done
            }
            Operation::Checkpoint { seq, digest } if epoch == history.epoch => {
                history.fold();
                if (seq, digest) == (history.seq, history.checkpoint.digest()) {
                    Outcome::Done
                } else {
                    Outcome::Diverged
                }
            }
            Operation::Acquire | Operation::Checkpoint { .. } => Outcome::Fenced,
        }
    }

    /// Answers a read.
    #[must_use]
    pub fn load(&self, Load { agent, after }: Load) -> Loaded {
        let Some(History { seq, checkpoint, tail, .. }) = self.histories.get(&agent) else { return Loaded::default() };
        let missing = seq.0.checked_sub(after.0).and_then(|missing| usize::try_from(missing).ok());
        match missing.and_then(|missing| tail.get(tail.len().checked_sub(missing)?..)) {
            Some(changes) => Loaded { checkpoint: None, changes: changes.to_vec(), seq: *seq },
            None => Loaded { checkpoint: Some(checkpoint.clone()), changes: tail.clone(), seq: *seq },
        }
    }
}

impl Machine for DataGroup {
    fn apply(&mut self, entry: &Entry) -> Option<Applied> {
        (entry.kind == EntryKind::Command).then(|| {
            let outcome = decode(&entry.payload).map_or(Outcome::Malformed, |command| self.execute(command));
            Applied { index: entry.index, client: entry.client, number: entry.number, result: encode(&outcome) }
        })
    }

    fn read(&self, query: &[u8]) -> Bytes {
        decode(query).map(|load| encode(&self.load(load))).unwrap_or_default()
    }

    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        (self.digest(), encode(&self.histories))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.histories = decode(&snapshot.data).ok_or(NotAState)?;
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
        let record = Record { seq, before: Digest(0), client, number, request, change: change.clone(), answer };
        (change, group.execute(Command { agent: AGENT, epoch: Epoch(0), operation: Operation::Append(record) }))
    }

    #[test]
    fn a_reader_at_any_record_loads_the_same_state_across_a_checkpoint() {
        let (mut group, mut states) = (DataGroup::default(), vec![State::default()]);
        for seq in 1..=11 {
            let mut state = states.last().unwrap().clone();
            state.apply(&append(&mut group, seq, 1, 500 << 10).0);
            states.push(state);
        }
        for (after, own) in states.iter().enumerate() {
            let loaded = group.load(Load { agent: AGENT, after: Seq(after as u64) });
            assert_eq!(loaded.checkpoint.is_some(), after < 9, "nine changes of 500 KiB pass 4 MiB");
            let mut state = loaded.checkpoint.unwrap_or(own.clone());
            loaded.changes.iter().for_each(|change| state.apply(change));
            assert!(state == states[11] && loaded.seq == Seq(11));
        }
    }

    #[test]
    fn an_agent_with_all_its_sessions_refuses_new_clients_only() {
        let (mut group, most) = (DataGroup::default(), MAX_SESSIONS as u64);
        for client in 1..=most {
            append(&mut group, client, client, 0);
        }
        assert_eq!(append(&mut group, most + 1, most + 1, 0).1, Outcome::TooManyClients);
        assert!(matches!(append(&mut group, most + 1, 1, 0).1, Outcome::Recorded(_)));
    }
}
