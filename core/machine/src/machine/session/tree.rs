//! The sessions as items of the state machine's tree.
//!
//! A checkpoint compares each session's last use with the list in the tree, and rewrites only the sessions that
//! differ. Each result is an item, so an unacknowledged result is hashed once.
//!
//! | key | header | value |
//! | --- | --- | --- |
//! | `T` | `SessionList` | |
//! | `S`, the client | `SessionHeader` | |
//! | `R`, the client, the session's id, the request number | | the result |

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::tree::{StateTree, TreeItem};
use quorumscope_base::types::{ClientId, Digest, LogIndex, RequestNumber, WallTime};
use serde::{Deserialize, Serialize};

use super::{Owner, Session, Sessions, one_off};
use crate::machine::{InvalidSnapshot, RawStateMachine, decode_state, encode};

const SESSION_LIST_KEY: &[u8] = b"T";

/// The sizes of the keys: one letter, and up to ten bytes for each number.
const MAX_SESSION_KEY_BYTES: usize = 11;
const MAX_RESULT_KEY_BYTES: usize = 31;

/// The list of sessions, and the state of the session layer that belongs to no session.
#[derive(Default, Serialize, Deserialize)]
struct SessionList {
    /// Each session's client and `last_used`, sorted by client.
    rows: Vec<(ClientId, LogIndex)>,
    convicted: Vec<Conviction>,
    format: u8,
}

/// A session without its `last_used` and the bytes of its results.
#[derive(Default, Serialize, Deserialize)]
struct SessionHeader {
    opened: LogIndex,
    acknowledged: RequestNumber,
    last_used_at: WallTime,
    owner: Option<Owner>,
    /// The request numbers of the results, sorted.
    result_numbers: Vec<RequestNumber>,
}

fn session_key(client: ClientId) -> Bytes {
    encode(&(b'S', client), MAX_SESSION_KEY_BYTES)
}

fn result_key(client: ClientId, opened: LogIndex, number: RequestNumber) -> Bytes {
    encode(&(b'R', client, opened, number), MAX_RESULT_KEY_BYTES)
}

fn read_session_list(tree: &StateTree) -> Result<SessionList, InvalidSnapshot> {
    decode_state(tree.get(SESSION_LIST_KEY).ok_or(InvalidSnapshot)?.header())
}

fn read_header(tree: &StateTree, client: ClientId) -> Result<SessionHeader, InvalidSnapshot> {
    decode_state(tree.get(&session_key(client)).ok_or(InvalidSnapshot)?.header())
}

impl<S: RawStateMachine> Sessions<S> {
    /// Returns the state and the sessions as a tree, in time proportional to the number of sessions and to the changes
    /// since the last call. Returns `None` if the state machine has no [tree](RawStateMachine::tree).
    pub fn checkpoint(&mut self) -> Option<StateTree> {
        if self.subscription.is_some() || self.snapshots_without_sessions {
            return None;
        }
        let tree = self.machine.tree()?;
        let old_rows = read_session_list(tree).unwrap_or_default().rows;
        for (client, _) in &old_rows {
            if !self.sessions.contains_key(client) {
                update_session(tree, *client, None, None);
            }
        }

        let mut rows = Vec::with_capacity(self.sessions.len());
        for (client, session) in &self.sessions {
            let row = (*client, session.last_used);
            // One-off results expire without a use of their session.
            if *client == one_off::SHARED_CLIENT || old_rows.binary_search(&row).is_err() {
                update_session(tree, *client, Some(session), self.owners.get(client).copied());
            }
            rows.push(row);
        }

        let session_list = SessionList { rows, convicted: self.convicted.clone(), format: self.format };
        tree.insert(TreeItem::new(SESSION_LIST_KEY, &encode(&session_list, 0), Bytes::new()));
        Some(tree.clone())
    }

    /// Replaces the state and the sessions with the output of [`Sessions::checkpoint`].
    ///
    /// # Errors
    /// Fails if `tree` does not have this `digest`, or is not a checkpoint of this state machine. The state is then
    /// unchanged.
    pub fn restore_tree(&mut self, tree: &StateTree, digest: Digest) -> Result<(), InvalidSnapshot> {
        if tree.digest() != digest {
            return Err(InvalidSnapshot);
        }

        let SessionList { rows, convicted, format } = read_session_list(tree)?;
        let mut sessions = BTreeMap::new();
        let mut owners = BTreeMap::new();
        for (client, last_used) in rows {
            let SessionHeader { opened, acknowledged, last_used_at, owner, result_numbers } =
                read_header(tree, client)?;
            let mut results = Vec::with_capacity(result_numbers.len());
            for number in result_numbers {
                let item = tree.get(&result_key(client, opened, number)).ok_or(InvalidSnapshot)?;
                results.push((number, item.value().clone()));
            }
            sessions.insert(client, Session { opened, acknowledged, last_used, last_used_at, results });
            if let Some(owner) = owner {
                owners.insert(client, owner);
            }
        }

        self.machine.restore_tree(tree)?;
        self.subscription = None;
        self.convicted = convicted;
        self.owners = owners;
        self.sessions = sessions;
        self.format = format;
        self.rebuild_last_uses();
        Ok(())
    }
}

/// Replaces the items of a client's session. `session` is `None` if the session has ended.
fn update_session(tree: &mut StateTree, client: ClientId, session: Option<&Session>, owner: Option<Owner>) {
    let old_header = read_header(tree, client).unwrap_or_default();

    // Remove the results that are gone. Within one session, the result of a request number never changes.
    let same_session = session.filter(|session| session.opened == old_header.opened);
    let mut kept_numbers = Vec::new();
    for number in old_header.result_numbers {
        if same_session.is_some_and(|session| session.has_result(number)) {
            kept_numbers.push(number);
        } else {
            tree.remove(&result_key(client, old_header.opened, number));
        }
    }
    let Some(session) = session else {
        tree.remove(&session_key(client));
        return;
    };

    // Add the new results, and replace the header.
    for (number, result) in &session.results {
        if kept_numbers.binary_search(number).is_err() {
            tree.insert(TreeItem::new(&result_key(client, session.opened, *number), &[], result.clone()));
        }
    }
    let header = SessionHeader {
        opened: session.opened,
        acknowledged: session.acknowledged,
        last_used_at: session.last_used_at,
        owner,
        result_numbers: session.results.iter().map(|(number, _)| *number).collect(),
    };
    tree.insert(TreeItem::new(&session_key(client), &encode(&header, 0), Bytes::new()));
}

#[cfg(test)]
mod tests {
    use quorumscope_base::rng::Rng;
    use quorumscope_base::types::TimeDelta;

    use super::*;
    use crate::machine::kv::{Action, Condition, Cursor, HISTORY_BYTES, KeyValue, Operation, Update};
    use crate::machine::session::{OneOff, Payload};

    fn random_payload(rng: &mut Rng, index: u64, max_value_bytes: u64) -> Bytes {
        let key = format!("k{}", rng.below(40));
        let value = "v".repeat(rng.below(max_value_bytes) as usize);
        let ttl = TimeDelta(rng.below(50));
        let operation = match rng.below(16) {
            0 => return Payload::Close.encode(),
            1 | 2 => return Payload::Open.encode(),
            3 | 4 => return Payload::OpenFor { owner: Owner(1) }.encode(),
            5 => return Payload::RaiseFormat { level: (index / 100) as u8 }.encode(),
            6 => Operation::Delete { key },
            7 => Operation::Get { key },
            8 | 9 => Operation::SetFor { key, value, ttl },
            10 => Update { key, condition: Condition::default(), action: Action::Renew { ttl } }.into(),
            _ => Operation::Set { key, value },
        };
        if rng.below(4) == 0 {
            return OneOff { nonce: 0, deadline: WallTime(index + rng.below(30)) }.payload(operation.encode()).encode();
        }
        let acknowledged = RequestNumber(index.saturating_sub(30));
        Payload::Command { session: LogIndex(0), acknowledged, command: operation.encode() }.encode()
    }

    /// Runs three replicas: one updates its tree, one is restored from each checkpoint, and one builds a new tree each
    /// time. Returns the last one.
    fn compare_replicas(entry_count: u64, max_value_bytes: u64) -> Sessions<KeyValue> {
        let initial_state = Sessions::<KeyValue>::default().accepting_any_session().with_idle_limit(TimeDelta(25));
        let mut rng = Rng::new(1, 0);
        let mut replicas = [initial_state.clone(), initial_state.clone(), initial_state.clone()];
        for index in 1..=entry_count {
            let client = ClientId(rng.below(5));
            let payload = random_payload(&mut rng, index, max_value_bytes);
            for replica in &mut replicas {
                replica.machine_mut().begin_entry(LogIndex(index));
                replica.apply(LogIndex(index), WallTime(index), client, RequestNumber(index), &payload);
            }

            let [updated, restored, rebuilt] = &mut replicas;
            if rng.below(12) == 0 {
                let tree = updated.checkpoint().unwrap();
                let other_roots =
                    [restored.checkpoint(), rebuilt.clone().checkpoint()].map(|tree| tree.unwrap().root());
                assert_eq!(other_roots, [tree.root(); 2], "at index {index}");
                *restored = initial_state.clone();
                restored.restore_tree(&tree, tree.digest()).unwrap();
                assert!(restored.snapshot() == rebuilt.snapshot(), "at index {index}");
            }
        }
        let [.., rebuilt] = replicas;
        rebuilt
    }

    #[test]
    fn updated_restored_and_rebuilt_trees_agree() {
        let entry_count = 1_500;
        let max_value_bytes = 2_000;
        compare_replicas(entry_count, max_value_bytes);
    }

    /// The replicas then keep different amounts of history in memory.
    #[test]
    #[ignore = "slow without optimisation"]
    fn trees_agree_after_history_is_trimmed() {
        let entry_count = 250;
        let max_value_bytes = HISTORY_BYTES as u64 / 16;
        let replica = compare_replicas(entry_count, max_value_bytes);

        let applied_revision = replica.machine().revision_at(LogIndex(entry_count));
        assert!(replica.machine().changes("", &Cursor::after(0), applied_revision).is_err());
    }

    #[test]
    fn restore_rejects_tree_with_other_digest() {
        let mut sessions = Sessions::<KeyValue>::default();
        let mut tree = sessions.checkpoint().unwrap();
        let digest = tree.digest();
        tree.insert(TreeItem::new(b"kx", &[0, 0], Bytes::new()));
        assert_eq!(sessions.restore_tree(&tree, digest), Err(InvalidSnapshot));
        assert_eq!(sessions.restore_tree(&tree, tree.digest()), Ok(()));
    }
}
