//! The event loop: wait for an input, step the executor, and carry out the work in its outbox.
//!
//! Everything runs on one thread. A faster node would write and take snapshots on other threads, and report them later.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

use quorumscope_core::executor::DurableExecutor;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::UserMachine;
use quorumscope_core::protocol::Input;
use quorumscope_core::protocols::raft::{AllOn, Config, Message, Raft};
use quorumscope_core::types::{ClientId, MonoTime, NodeId, Now, RequestNumber, WallTime};

use crate::Result;
use crate::storage::{Image, Storage};
use crate::transport::{self, Addresses, MAX_PAYLOAD_BYTES, Packet};

/// Entries between two snapshots. It is low, so that short runs take snapshots too.
pub const SNAPSHOT_THRESHOLD: u32 = 16;

/// The longest wait for a packet, so that the node notices a request to stop.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// The maximum number of return addresses. A client whose address is evicted retries.
const MAX_CALLERS: usize = 1_024;

pub struct Node {
    executor: DurableExecutor<Raft, Sessions<UserMachine>>,
    storage: Storage,
    socket: UdpSocket,
    peers: Addresses,
    /// The return address of each request that awaits a response.
    callers: BTreeMap<(ClientId, RequestNumber), SocketAddr>,
    started: Instant,
}

impl Node {
    /// Starts from `image`, the content of `storage`. `initial` is the state before the first command.
    pub fn recover(
        id: NodeId,
        initial: impl StateMachine,
        image: &Image,
        storage: Storage,
        socket: UdpSocket,
        peers: Addresses,
    ) -> Result<Self> {
        let mut config = Config::new(peers.keys().copied().collect(), AllOn);
        config.snapshots.threshold = SNAPSHOT_THRESHOLD;
        config.snapshots.retained_entries = SNAPSHOT_THRESHOLD / 4;
        // Each message must fit into one datagram.
        config.max_entry_bytes = MAX_PAYLOAD_BYTES;
        config.max_bytes_per_append = MAX_PAYLOAD_BYTES;
        config.max_entries_per_append = 32;
        config.snapshots.chunk_bytes = MAX_PAYLOAD_BYTES;
        config.validate()?;

        // `UserMachine` decodes the typed commands, and `Sessions` applies each only once.
        let machine = Sessions::new(UserMachine::new(initial));
        // The seed randomizes the election timeouts, so it must differ between nodes and between starts.
        let seed = RandomState::new().hash_one(id);
        let started = Instant::now();
        let executor = DurableExecutor::recover(&config, id, image, machine, (), seed, now(started));
        Ok(Self { executor, storage, socket, peers, callers: BTreeMap::new(), started })
    }

    /// Runs until `is_stopping` is set. Every error is fatal: after a failed sync, the file's content is unknown.
    pub fn run(mut self, is_stopping: &AtomicBool) -> Result<()> {
        while !is_stopping.load(Ordering::Relaxed) {
            let mut next = self.wait_for_input()?;
            while let Some(input) = next {
                self.executor.step(now(self.started), input);
                if let Some(reason) = self.executor.stop_reason() {
                    return Err(reason.clone().into());
                }
                // Sending first is safe: the executor holds a message back until the write that it needs is reported.
                self.send()?;
                next = self.persist()?;
            }
        }
        Ok(())
    }

    /// Waits for the protocol's deadline or a packet. The deadline has priority, so that load cannot delay heartbeats.
    fn wait_for_input(&mut self) -> Result<Option<Input<Message>>> {
        let time = now(self.started).mono;
        let wait = match self.executor.next_deadline() {
            Some(deadline) if deadline <= time => return Ok(Some(Input::DeadlineReached)),
            Some(deadline) => Duration::from_micros((deadline - time).0).min(MAX_WAIT),
            None => MAX_WAIT,
        };
        let Some((packet, sender)) = transport::receive(&self.socket, wait)? else { return Ok(None) };
        match packet {
            Packet::Raft(message) => {
                let peer = self.peers.iter().find(|(_, address)| **address == sender);
                Ok(peer.map(|(&from, _)| Input::Receive { from, message }))
            }
            Packet::Request(proposal) => {
                if self.callers.len() >= MAX_CALLERS {
                    self.callers.pop_first();
                }
                self.callers.insert((proposal.client, proposal.number), sender);
                Ok(Some(Input::Propose(vec![proposal])))
            }
            Packet::Response(_) => Ok(None),
        }
    }

    fn send(&mut self) -> Result<()> {
        for outgoing in self.executor.outbox.messages.drain(..) {
            if let Some(&address) = self.peers.get(&outgoing.to) {
                transport::send(&self.socket, address, &Packet::Raft(outgoing.message))?;
            }
        }
        for response in self.executor.outbox.responses.drain(..) {
            if let Some(address) = self.callers.remove(&(response.client, response.number)) {
                transport::send(&self.socket, address, &Packet::Response(response))?;
            }
        }
        Ok(())
    }

    /// Does one piece of the outbox's storage work and returns its report, or `None` if no work is left.
    ///
    /// The outbox's `checkpoints` are only for Byzantine protocols, and `operator` only for an operator's requests.
    fn persist(&mut self) -> Result<Option<Input<Message>>> {
        let writes = std::mem::take(&mut self.executor.outbox.writes);
        if let Some(last) = writes.last() {
            if writes.iter().any(|write| write.compact.is_some()) {
                // The executor's image includes these writes, and lacks the compacted entries.
                self.storage.replace(&self.executor.image())?;
            } else {
                self.storage.append(&writes)?;
            }
            return Ok(Some(Input::Written(last.write_id)));
        }
        if let Some(state) = self.executor.outbox.snapshots.pop() {
            let snapshot = state.into_snapshot(Sessions::new(UserMachine::placeholder()))?;
            return Ok(Some(Input::SnapshotTaken(Box::new(snapshot))));
        }
        if let Some(snapshot) = self.executor.outbox.staging.pop() {
            // A store with separate snapshot files would write one now. This store gets the snapshot in a later write.
            return Ok(Some(Input::Staged { index: snapshot.meta.index, fits: true }));
        }
        Ok(None)
    }
}

/// Reads both clocks, in microseconds.
fn now(started: Instant) -> Now {
    let wall = UNIX_EPOCH.elapsed().unwrap_or_default();
    Now { mono: MonoTime(started.elapsed().as_micros() as u64), wall: WallTime(wall.as_micros() as u64) }
}
