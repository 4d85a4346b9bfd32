//! The sessions as items of the state machine's tree.
//!
//! A checkpoint compares each session's last use with the table in the tree, and rewrites only the sessions that
//! differ. Each result is an item, so an unacknowledged result is hashed once.
//!
//! | key | header | value |
//! | --- | --- | --- |
//! | `T` | `Table` | |
//! | `S`, the client | `SessionHeader` | |
//! | `R`, the client, the session's id, the request number | | the result |

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::tree::{StateTree, TreeItem};
use quorumscope_base::types::{ClientId, Digest, LogIndex, RequestNumber, WallTime};

use super::{Owner, Session, Sessions, one_off};
use crate::machine::{InvalidSnapshot, RawStateMachine, encode, read_state};

const TABLE_KEY: &[u8] = b"T";

/// Each session's client and `last_used`, sorted by client. Then the convictions and the format.
type Table = (Vec<(ClientId, LogIndex)>, Vec<Conviction>, u8);

/// A session's `opened`, `acknowledged` and `last_used_at`, its owner, and the sorted numbers of its results.
type SessionHeader = (LogIndex, RequestNumber, WallTime, Option<Owner>, Vec<RequestNumber>);

fn session_key(client: ClientId) -> Bytes {
    encode(&(b'S', client), 11)
}

fn result_key(client: ClientId, opened: LogIndex, number: RequestNumber) -> Bytes {
    encode(&(b'R', client, opened, number), 31)
}

fn table(tree: &StateTree) -> Result<Table, InvalidSnapshot> {
    read_state(tree.get(TABLE_KEY).ok_or(InvalidSnapshot)?.header())
}

fn header(tree: &StateTree, client: ClientId) -> Result<SessionHeader, InvalidSnapshot> {
    read_state(tree.get(&session_key(client)).ok_or(InvalidSnapshot)?.header())
}

impl<S: RawStateMachine> Sessions<S> {
    /// Returns the state and the sessions as a tree, in time proportional to the number of sessions and to the changes
    /// since the last call. Returns `None` if the state machine has no [tree](RawStateMachine::tree).
    pub fn checkpoint(&mut self) -> Option<StateTree> {
        if self.subscription.is_some() || self.snapshots_without_sessions {
            return None;
        }
        let tree = self.machine.tree()?;
        let (old, ..) = table(tree).unwrap_or_default();
        for (client, _) in old.iter().filter(|(client, _)| !self.sessions.contains_key(client)) {
            update_session(tree, *client, None, None);
        }
        let mut new = Vec::with_capacity(self.sessions.len());
        for (client, session) in &self.sessions {
            let row = (*client, session.last_used);
            // One-off results expire without a use of their session.
            if *client == one_off::SHARED || old.binary_search(&row).is_err() {
                update_session(tree, *client, Some(session), self.owners.get(client).copied());
            }
            new.push(row);
        }
        let table: Table = (new, self.convicted.clone(), self.format);
        tree.insert(TreeItem::new(TABLE_KEY, &encode(&table, 0), Bytes::new()));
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
        let (rows, convicted, format) = table(tree)?;
        let (mut sessions, mut owners) = (BTreeMap::new(), BTreeMap::new());
        for (client, last_used) in rows {
            let (opened, acknowledged, last_used_at, owner, numbers) = header(tree, client)?;
            let mut results = Vec::with_capacity(numbers.len());
            for number in numbers {
                let item = tree.get(&result_key(client, opened, number)).ok_or(InvalidSnapshot)?;
                results.push((number, item.value().clone()));
            }
            sessions.insert(client, Session { opened, acknowledged, last_used, last_used_at, results });
            owners.extend(owner.map(|owner| (client, owner)));
        }
        self.machine.restore_tree(tree)?;
        (self.subscription, self.convicted, self.owners) = (None, convicted, owners);
        (self.sessions, self.format) = (sessions, format);
        self.index_last_uses();
        Ok(())
    }
}

/// Replaces the items of a client's session. `session` is `None` if the session has ended.
fn update_session(tree: &mut StateTree, client: ClientId, session: Option<&Session>, owner: Option<Owner>) {
    let (old_opened, _, _, _, mut old_numbers) = header(tree, client).unwrap_or_default();
    // Within one session, the result of a request number never changes.
    let kept = session.filter(|session| session.opened == old_opened).map_or(&[][..], |session| &session.results);
    old_numbers.retain(|old| {
        let is_kept = kept.binary_search_by_key(old, |(number, _)| *number).is_ok();
        if !is_kept {
            tree.remove(&result_key(client, old_opened, *old));
        }
        is_kept
    });
    let Some(Session { opened, acknowledged, last_used_at, results, .. }) = session else {
        tree.remove(&session_key(client));
        return;
    };
    for (number, result) in results.iter().filter(|(number, _)| old_numbers.binary_search(number).is_err()) {
        tree.insert(TreeItem::new(&result_key(client, *opened, *number), &[], result.clone()));
    }
    let numbers = results.iter().map(|(number, _)| *number).collect();
    let header: SessionHeader = (*opened, *acknowledged, *last_used_at, owner, numbers);
    tree.insert(TreeItem::new(&session_key(client), &encode(&header, 0), Bytes::new()));
}

#[cfg(test)]
mod tests {
    use quorumscope_base::rng::Rng;
    use quorumscope_base::types::TimeDelta;

    use super::*;
    use crate::machine::kv::{Action, Condition, HISTORY_BYTES, KeyValue, Operation, Update};
    use crate::machine::session::{OneOff, Payload};

    fn payload(rng: &mut Rng, index: u64, value_bytes: u64) -> Bytes {
        let (key, value) = (format!("k{}", rng.below(40)), "v".repeat(rng.below(value_bytes) as usize));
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
    fn compare_replicas(entries: u64, value_bytes: u64) -> Sessions<KeyValue> {
        let blank = Sessions::<KeyValue>::default().accepting_any_session().with_idle_limit(TimeDelta(25));
        let (mut rng, mut replicas) = (Rng::new(1, 0), [blank.clone(), blank.clone(), blank.clone()]);
        for index in 1..=entries {
            let (client, payload) = (ClientId(rng.below(5)), payload(&mut rng, index, value_bytes));
            for replica in &mut replicas {
                replica.machine_mut().begin_entry(LogIndex(index));
                replica.apply(LogIndex(index), WallTime(index), client, RequestNumber(index), &payload);
            }
            let [updated, restored, plain] = &mut replicas;
            if rng.below(12) == 0 {
                let tree = updated.checkpoint().unwrap();
                let others = [restored.checkpoint(), plain.clone().checkpoint()].map(|tree| tree.unwrap().root());
                assert_eq!(others, [tree.root(); 2], "at index {index}");
                *restored = blank.clone();
                restored.restore_tree(&tree, tree.digest()).unwrap();
                assert!(restored.snapshot() == plain.snapshot(), "at index {index}");
            }
        }
        let [.., plain] = replicas;
        plain
    }

    #[test]
    fn updated_restored_and_rebuilt_trees_agree() {
        compare_replicas(1_500, 2_000);
    }

    /// The replicas then keep different amounts of history in memory.
    #[test]
    fn trees_agree_after_history_is_trimmed() {
        let store = compare_replicas(250, HISTORY_BYTES as u64 / 16);
        assert!(store.machine().changes("", &crate::machine::kv::Cursor::after(0), 500).is_err());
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
