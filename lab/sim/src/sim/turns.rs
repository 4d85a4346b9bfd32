//! The workload of clients that take turns: `x=1`, `y=2`, `x=3`, with one write outstanding at a time.
//!
//! The workload is made for watching, so it has two exceptions. The next turn starts early if an equivocating leader
//! needs a second request, and it starts late if a restarted node is about to fetch a snapshot.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::types::{ClientId, TimeDelta};

use super::client::SimClient;
use super::protocol::SimProtocol;
use super::queue::Event;
use super::world::{SimNode, World, event_index};
use crate::protocols::ProtocolName;
use crate::state::Liveness;

/// The keys, in the order of the clients. Further clients share them.
const KEYS: [&str; 3] = ["x", "y", "z"];

/// Values count up to this one and start again at 1, so that they fit a small log cell.
const MAX_VALUE: u64 = 9;

/// The longest time after a node's restart for which a turn waits for that node's snapshot.
const MAX_SNAPSHOT_WAIT: TimeDelta = TimeDelta::from_millis(200);

/// The interval at which a waiting turn checks whether it can start.
const SNAPSHOT_POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(10);

/// The number of writes that `client` has issued, or `None` if it does not take turns.
fn turns_taken(client: &SimClient) -> Option<u32> {
    let workload = client.setup.workload?;
    if workload.takes_turns { Some(workload.operations.saturating_sub(client.remaining_operations)) } else { None }
}

/// The index of the client whose operation to schedule once the client at `idle_client` has none. That is `idle_client`
/// itself, unless it takes turns. Returns `None` during another client's turn, and after the last turn.
pub(super) fn next_client(clients: &[SimClient], idle_client: usize) -> Option<usize> {
    if turns_taken(clients.get(idle_client)?).is_none() {
        return Some(idle_client);
    }
    let mut next = None;
    let mut fewest_turns = u32::MAX;
    for (index, client) in clients.iter().enumerate() {
        let Some(turns) = turns_taken(client) else { continue };
        if client.is_workload_busy() {
            return None;
        }
        if client.remaining_operations > 0 && turns < fewest_turns {
            next = Some(index);
            fewest_turns = turns;
        }
    }
    next
}

/// The next write of the client at `index`, or `None` if it does not take turns.
pub(super) fn next_write(clients: &[SimClient], index: usize) -> Option<Operation> {
    let client = clients.get(index)?;
    turns_taken(client)?;

    let issued_writes: u64 = clients.iter().filter_map(turns_taken).map(u64::from).sum();
    let key = KEYS[index % KEYS.len()].into();
    let value = (issued_writes % MAX_VALUE + 1).to_string();
    Some(Operation::Set { key, value })
}

impl<P: SimProtocol> World<P> {
    /// Lets another client write although the turn of `writer` is not over. Returns whether such a write is coming.
    pub(super) fn start_next_turn_early(&mut self, writer: ClientId) -> bool {
        let is_writer = |client: &SimClient| client.setup.id == writer;
        let has_turn_left = |client: &SimClient| turns_taken(client).is_some() && client.remaining_operations > 0;
        if !self.clients.iter().any(|client| is_writer(client) && turns_taken(client).is_some()) {
            return false;
        }
        let Some(index) = self.clients.iter().position(|client| !is_writer(client) && has_turn_left(client)) else {
            return false;
        };
        if !self.clients[index].is_workload_busy() {
            self.schedule_turn(index, TimeDelta(0));
        }
        true
    }

    /// Postpones the turn of the client at `index` if a node that has just restarted lacks entries which another node
    /// has discarded. Returns whether it did.
    pub(super) fn postpone_turn(&mut self, index: usize) -> bool {
        // A HotStuff replica learns that it is behind only from the next proposal.
        if self.setup.protocol == ProtocolName::HotStuff || !self.links.cut.is_empty() {
            return false;
        }
        let needs_snapshot = |node: &SimNode<P>| {
            let has_just_started = node.liveness == Liveness::Up && self.now < node.clock.at + MAX_SNAPSHOT_WAIT;
            has_just_started && self.nodes.iter().any(|peer| peer.disk.image.base.index > node.disk.image.last_index())
        };
        let must_wait = self.nodes.iter().any(needs_snapshot);
        if must_wait {
            self.schedule_turn(index, SNAPSHOT_POLL_INTERVAL);
        }
        must_wait
    }

    fn schedule_turn(&mut self, index: usize, delay: TimeDelta) {
        self.clients[index].next_operation_stamp =
            self.queue.push(self.now + delay, Event::Think { client: event_index(index) });
    }
}
