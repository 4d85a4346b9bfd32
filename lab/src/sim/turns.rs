//! The workload of clients that take turns: `x=1`, `y=2`, `x=3`, with one write outstanding at a time.

use quorumscope_core::machine::kv::Operation;

use super::client::SimClient;

/// The keys, in the order of the clients. Further clients share them.
const KEYS: [&str; 3] = ["x", "y", "z"];

/// Values count up to this one and start again at 1, so that they fit a small log cell.
const MAX_VALUE: u64 = 9;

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
