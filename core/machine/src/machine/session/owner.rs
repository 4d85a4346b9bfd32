//! Session ownership and request fingerprints.
//!
//! A server opens each session on behalf of an [`Owner`]. An owner at its limit evicts its own sessions rather than
//! those of others. An owned session also stores a [`Fingerprint`] with each result. The server compares it with the
//! current request, so a request number that is reused for a different request does not get the cached result.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_base::session::{Owner, keyed_hash};
use quorumscope_base::types::ClientId;
use serde::{Deserialize, Serialize};

use super::one_off::SHARED_CLIENT;
use super::{MAX_SESSIONS, Session};

/// The maximum number of sessions per owner.
pub const MAX_OWNED_SESSIONS: usize = MAX_SESSIONS / 4;

/// The first 128 bits of a command's SHA-256.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprint(pub [u8; 16]);

impl Fingerprint {
    /// The fingerprint of a command for the state machine.
    #[must_use]
    pub fn of(command: &[u8]) -> Self {
        Self::keyed(0, command)
    }

    /// The fingerprint of `command` together with `key`.
    pub(super) fn keyed(key: u64, command: &[u8]) -> Self {
        Self(keyed_hash(key, command))
    }

    /// Prepends the fingerprint to `result`, which is the stored form in an owned session.
    pub(super) fn prepend_to(self, result: &[u8]) -> Bytes {
        [&self.0, result].concat().into()
    }

    /// Splits the output of [`Self::prepend_to`] into fingerprint and result.
    pub(super) fn split(stored: &Bytes) -> Option<(Self, Bytes)> {
        let hash = *stored.first_chunk()?;
        Some((Self(hash), stored.slice(size_of::<Self>()..)))
    }
}

/// Chooses the session to evict before `owner` opens another, if any.
///
/// If `owner` is at its limit, this is its least recently used session. Otherwise, if the table is full, it is the
/// least recently used session of the owner with the most sessions. Unowned sessions count as one owner without a
/// limit. The session of the one-off writes is never chosen, because their copies would then execute again.
pub(super) fn session_to_evict(
    sessions: &BTreeMap<ClientId, Session>,
    owners: &BTreeMap<ClientId, Owner>,
    owner: Option<Owner>,
) -> Option<ClientId> {
    let is_owner_at_limit = owner.is_some_and(|owner| session_count(owners, owner) >= MAX_OWNED_SESSIONS);
    let target_owner = if is_owner_at_limit {
        owner
    } else if sessions.len() >= MAX_SESSIONS {
        largest_owner(sessions, owners)
    } else {
        return None;
    };

    let candidates =
        sessions.iter().filter(|(client, _)| **client != SHARED_CLIENT && owners.get(client).copied() == target_owner);
    let (client, _) = candidates.min_by_key(|(client, session)| (session.last_used, **client))?;
    Some(*client)
}

fn session_count(owners: &BTreeMap<ClientId, Owner>, owner: Owner) -> usize {
    owners.values().filter(|session_owner| **session_owner == owner).count()
}

/// The owner with the most sessions, or `None` if at least as many sessions are unowned.
fn largest_owner(sessions: &BTreeMap<ClientId, Session>, owners: &BTreeMap<ClientId, Owner>) -> Option<Owner> {
    let mut counts = BTreeMap::<Owner, usize>::new();
    for owner in owners.values() {
        *counts.entry(*owner).or_insert(0) += 1;
    }
    let (owner, owned_count) = counts.into_iter().max_by_key(|(_, count)| *count)?;

    let mut unowned_count = sessions.len().saturating_sub(owners.len());
    if sessions.contains_key(&SHARED_CLIENT) {
        unowned_count = unowned_count.saturating_sub(1);
    }
    if owned_count > unowned_count { Some(owner) } else { None }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::types::{LogIndex, RequestNumber, TimeDelta, WallTime};

    use super::*;
    use crate::machine::kv::{KeyValue, Operation};
    use crate::machine::session::{Payload, SessionResponse, Sessions};

    const OWNER: Owner = Owner(7);
    const OTHER_OWNER: Owner = Owner(8);

    /// Opens a session for client `number` at log index `number`.
    fn open_session(sessions: &mut Sessions<KeyValue>, number: usize, owner: Owner) {
        let number = number as u64;
        let payload = Payload::OpenFor { owner }.encode();
        sessions.apply(LogIndex(number), WallTime(0), ClientId(number), RequestNumber(1), &payload);
    }

    fn set_as_request_two(sessions: &mut Sessions<KeyValue>, key: &str) -> (Fingerprint, SessionResponse) {
        let command = Operation::Set { key: key.into(), value: "v".into() }.encode();
        let request = Fingerprint::of(&command);
        let payload = Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(0), command }.encode();
        (request, sessions.apply(LogIndex(9), WallTime(0), ClientId(1), RequestNumber(2), &payload))
    }

    #[test]
    fn cached_response_stays_bound_to_request_after_snapshot() {
        let mut sessions = Sessions::default();
        open_session(&mut sessions, 1, OWNER);
        let (first_fingerprint, response) = set_as_request_two(&mut sessions, "x");
        assert!(matches!(&response, SessionResponse::Bound { request, .. } if *request == first_fingerprint));

        let mut restored = Sessions::default();
        restored.restore(&sessions.snapshot()).expect("its own snapshot");
        assert_eq!(restored.digest(), sessions.digest());

        // A different command reuses the request number.
        let (second_fingerprint, second_response) = set_as_request_two(&mut restored, "y");
        assert_ne!(second_fingerprint, first_fingerprint);
        assert_eq!(second_response, response);
        assert_eq!(restored.machine().get("y"), None);
    }

    #[test]
    fn owner_at_limit_evicts_own_sessions() {
        let mut sessions = Sessions::default();
        open_session(&mut sessions, 1, OWNER);
        for number in 2..MAX_OWNED_SESSIONS + 4 {
            open_session(&mut sessions, number, OTHER_OWNER);
        }
        assert_eq!(sessions.open_count(), MAX_OWNED_SESSIONS as u64 + 1);
        let oldest_clients: Vec<_> = sessions.sessions.keys().take(2).collect();
        assert_eq!(oldest_clients, [&ClientId(1), &ClientId(4)]);
    }

    #[test]
    fn full_table_evicts_from_largest_owner() {
        let session = |number: u64| (ClientId(number), Session { last_used: LogIndex(number), ..Session::default() });
        let sessions: BTreeMap<_, _> = (0..MAX_SESSIONS as u64).map(session).collect();
        // Owner 0 has the oldest sessions, but few. Owner 4, from client 3,000 on, is the last of the largest.
        let with_owner = |client: &ClientId| (*client, Owner(if client.0 < 9 { 0 } else { 1 + client.0 / 1_000 }));
        let owners = sessions.keys().map(with_owner).collect();
        assert_eq!(session_to_evict(&sessions, &owners, Some(Owner(99))), Some(ClientId(3_000)));
    }

    #[test]
    fn owner_is_removed_with_session() {
        let mut sessions = Sessions::default();
        open_session(&mut sessions, 1, OWNER);
        open_session(&mut sessions, 2, OWNER);
        sessions.apply(LogIndex(3), WallTime(0), ClientId(1), RequestNumber(2), &Payload::Close.encode());
        assert_eq!(sessions.owners.len(), 1);
        sessions.advance(WallTime(0) + TimeDelta::from_secs(600));
        assert!(sessions.owners.is_empty());
    }
}
