//! Removes an application's commands, results and state from records before they go to the relay.
//!
//! | data | what the relay receives |
//! | --- | --- |
//! | a command | its session header and its label |
//! | a result | whether the session layer accepted the command |
//! | a snapshot | its position and its size |
//! | the hash of a batch, block or link | the hash of its redacted form |
//! | the digest of a snapshot | the snapshot's index |
//! | any other hash, and every signature | zeros |
//! | the reason for a halt, which may quote a panic | a fixed text |
//!
//! Hashes and signatures must go, because they would let the relay test a guess of a command or a state. A keyed hash
//! is not an option: the nodes share no secret, and the page recomputes the hash of each batch that it receives.
//!
//! `serializer` replaces the data while it encodes a record. It blanks all bytes, text and hashes that it has no rule
//! for, so a new field in a message reveals none of these by default.

mod serializer;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::machine::user::split_command;
use quorumscope_core::protocol::Operand;
use quorumscope_core::protocols::hotstuff::Block;
use quorumscope_core::protocols::hybrid::rounds::ChainLink;
use quorumscope_core::protocols::pbft::{self, Value};
use quorumscope_core::record::{AnyHard, Body, Record};
use quorumscope_core::replica::epoch::change::ChangeRequest;
use quorumscope_core::replica::evidence::submission;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The capacity of each generation of [`PublishedHashes`]. It is far above the batches that a replica stores.
const HASHES_PER_GENERATION: usize = 8_192;

/// Replaces bytes of which only the length is published. No command, result or session payload consists of it.
const FILLER: u8 = 0xff;

const HIDDEN_FAULT: &str = "the node's own log has the reason";

/// Encodes the records of one node.
#[derive(Debug)]
pub(super) struct Redactor {
    hashes: PublishedHashes,
}

/// Maps the hash of each recent batch, block or link to the hash of its redacted form, which is the same on all nodes.
#[derive(Debug, Default)]
struct PublishedHashes {
    current: BTreeMap<Hash256, Hash256>,
    previous: BTreeMap<Hash256, Hash256>,
}

impl Redactor {
    pub(super) fn new() -> Self {
        Self { hashes: PublishedHashes::default() }
    }

    /// Takes all records, and encodes them for a `RecordBatch`.
    pub(super) fn encode_all(&mut self, records: &mut Vec<Record>) -> Vec<Bytes> {
        // A step may name a batch before it writes it.
        for record in &*records {
            if let Body::WriteBegan(write) = &record.body
                && let Some(hard) = &write.hard
            {
                self.learn_hashes(hard);
            } else if let Body::NodeState(state) = &record.body {
                self.learn_hashes(&state.hard);
            }
        }
        records.drain(..).map(|record| self.encode(record)).collect()
    }

    fn encode(&self, mut record: Record) -> Bytes {
        if let Body::Halted { fault } = &mut record.body {
            *fault = HIDDEN_FAULT.into();
        }
        for operand in record.evaluations.iter_mut().flat_map(|evaluation| &mut evaluation.operands) {
            if let Operand::Hash(prefix) = *operand {
                *operand = self.hashes.get_by_prefix(prefix).into();
            }
        }
        serializer::encode(&record, &self.hashes).into()
    }

    /// A replica stores each batch before it votes for it.
    fn learn_hashes(&mut self, hard: &AnyHard) {
        match hard {
            AnyHard::Raft(_) | AnyHard::Paxos(_) => {}
            AnyHard::Pbft(hard) => self.learn_pbft_hashes(hard),
            AnyHard::HotStuff(hard) => {
                for block in &hard.blocks {
                    self.hashes.learn(&**block, Block::hash);
                }
            }
            AnyHard::Hybrid(hard) => {
                for link in hard.rounds.iter().flat_map(|rounds| rounds.links.iter().chain(&rounds.kept)) {
                    self.hashes.learn(&**link, ChainLink::hash);
                }
                for instance in hard.opening.iter().chain(&hard.bft) {
                    self.learn_pbft_hashes(instance);
                }
            }
        }
    }

    fn learn_pbft_hashes(&mut self, hard: &pbft::HardState) {
        // A view change names the null request without its body.
        if hard.new_view.is_some() {
            self.hashes.learn(&Value::null(), Value::hash);
        }
        for value in hard.slots.iter().flat_map(|(_, slot)| &slot.values) {
            self.hashes.learn(&**value, Value::hash);
        }
    }
}

impl PublishedHashes {
    fn learn<T: Serialize + DeserializeOwned>(&mut self, body: &T, hash_of: fn(&T) -> Hash256) {
        if self.current.contains_key(&hash_of(body)) {
            return;
        }
        let Ok(redacted) = postcard::from_bytes(&serializer::encode(body, self)) else { return };
        if self.current.len() >= HASHES_PER_GENERATION {
            self.previous = std::mem::take(&mut self.current);
        }
        self.current.insert(hash_of(body), hash_of(&redacted));
    }

    /// The replacement for `hash`, which is zero if the node has not stored its batch.
    fn get(&self, hash: Hash256) -> Hash256 {
        self.current.get(&hash).or(self.previous.get(&hash)).copied().unwrap_or(Hash256::ZERO)
    }

    /// Like [`Self::get`], for the first four bytes of a hash.
    fn get_by_prefix(&self, prefix: u32) -> Hash256 {
        let prefix = prefix.to_be_bytes();
        let mut lowest = Hash256::ZERO;
        lowest.0[..prefix.len()].copy_from_slice(&prefix);
        for generation in [&self.current, &self.previous] {
            if let Some((hash, published)) = generation.range(lowest..).next()
                && hash.0.starts_with(&prefix)
            {
                return *published;
            }
        }
        Hash256::ZERO
    }
}

fn blank(bytes: &[u8]) -> Bytes {
    vec![FILLER; bytes.len()].into()
}

/// Redacts the payload of a proposal, or of an entry that is not a configuration.
fn redact_payload(payload: &[u8]) -> Bytes {
    if ChangeRequest::in_payload(payload).is_some() {
        return Bytes::copy_from_slice(payload);
    }
    if submission::is_evidence(payload) {
        return Bytes::from_static(&submission::PREFIX);
    }
    match Payload::decode(payload) {
        Some(Payload::Command { session, acknowledged, command }) => {
            let command = match split_command(&command) {
                Some((_, after_header)) => command.slice(..command.len() - after_header.len()),
                None => blank(&command),
            };
            Payload::Command { session, acknowledged, command }.encode()
        }
        Some(payload @ (Payload::Open | Payload::OpenFor { .. } | Payload::Close | Payload::RaiseFormat { .. })) => {
            payload.encode()
        }
        None => blank(payload),
    }
}

/// Redacts the result of a command or a read.
fn redact_result(result: &[u8]) -> Bytes {
    match SessionResponse::decode(result) {
        Some(SessionResponse::Result(_) | SessionResponse::Bound { .. }) => {
            SessionResponse::Result(Bytes::new()).encode()
        }
        Some(
            response @ (SessionResponse::Opened(_)
            | SessionResponse::Closed
            | SessionResponse::NoSession
            | SessionResponse::Forgotten
            | SessionResponse::TooManyOutstanding
            | SessionResponse::Malformed
            | SessionResponse::NotHere),
        ) => response.encode(),
        None => Bytes::new(),
    }
}
