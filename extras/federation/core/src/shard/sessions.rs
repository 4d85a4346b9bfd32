//! Client sessions, which deduplicate writes even when keys move between groups.
//!
//! Each group stores the last request of every session that it has served. All sessions are transferred with a range,
//! because a delayed duplicate of any earlier request may reach the target. The target keeps the higher request number.
//!
//! A full table evicts its oldest session, and from then on rejects that session and all older ones. This watermark is
//! transferred too. Sessions therefore need not be opened in each group, and no group executes a request whose earlier
//! attempt it may have evicted.
//!
//! Each owner is limited to a quarter of the table and has its own watermark, so that one owner cannot flush out the
//! sessions of others.

use std::collections::BTreeMap;

use quorumscope_core::machine::session::Owner;
use quorumscope_core::types::{Digest, LogIndex, RequestNumber};
use serde::{Deserialize, Serialize};

use super::{ShardResponse, WriteResult};

/// The number of random bits at the low end of a session's nonce.
const RANDOM_BITS: u32 = 32;

/// One owner may use at most one of this many equal shares of the session table.
const SHARES_PER_TABLE: u32 = 4;

/// The receipt of a closed session. No request has a higher number.
pub(super) const CLOSED: Receipt = (RequestNumber(u64::MAX), WriteResult::NoKey);

/// A client session, valid in all groups. Sessions are ordered oldest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The index of the global log entry that opened the session.
    pub opened: LogIndex,
    /// The upper 32 bits identify the owner. The lower 32 are random, so that other clients cannot guess the session.
    pub nonce: u64,
}

impl Session {
    /// Creates a session for `owner`.
    #[must_use]
    pub fn for_owner(owner: Owner, opened: LogIndex, random: u32) -> Self {
        let owner_bits = owner.0 >> RANDOM_BITS;
        Self { opened, nonce: (owner_bits << RANDOM_BITS) | u64::from(random) }
    }

    /// Returns whether [`Self::for_owner`] created the session for `owner`.
    #[must_use]
    pub fn belongs_to(self, owner: Owner) -> bool {
        self.owner() == owner.0 >> RANDOM_BITS
    }

    fn owner(self) -> u64 {
        self.nonce >> RANDOM_BITS
    }
}

/// The last request of a session, and its result.
pub(super) type Receipt = (RequestNumber, WriteResult);

#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct Sessions {
    /// The last receipt of each session. All these sessions are newer than `forgotten`.
    pub last: BTreeMap<Session, Receipt>,
    pub forgotten: Session,
    pub owned: OwnerShares,
}

/// The session state of each owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct OwnerShares(BTreeMap<u64, OwnerShare>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct OwnerShare {
    /// The fingerprint of each session's last request.
    requests: BTreeMap<Session, Digest>,
    /// The owner's eviction watermark: its sessions up to this one have expired.
    forgotten: Option<Session>,
}

impl OwnerShares {
    /// Returns the subset to transfer with `sessions`: their fingerprints and all watermarks.
    pub fn subset_for(&self, sessions: &[(Session, Receipt)]) -> Self {
        let mut shares = BTreeMap::new();
        for (owner, share) in &self.0 {
            if share.forgotten.is_some() {
                shares.insert(*owner, OwnerShare { requests: BTreeMap::new(), forgotten: share.forgotten });
            }
        }
        for (session, _) in sessions {
            if let Some(fingerprint) = self.fingerprint(*session) {
                shares.entry(session.owner()).or_default().requests.insert(*session, fingerprint);
            }
        }
        Self(shares)
    }

    fn fingerprint(&self, session: Session) -> Option<Digest> {
        self.0.get(&session.owner())?.requests.get(&session).copied()
    }

    /// Returns whether the eviction watermark of the session's owner covers the session.
    fn has_evicted(&self, session: Session) -> bool {
        let watermark = self.0.get(&session.owner()).and_then(|share| share.forgotten);
        watermark.is_some_and(|watermark| session <= watermark)
    }
}

impl Sessions {
    /// Returns the cached response or rejection if the request must not run. Only a plain [`Write`](super::Write) has
    /// no `fingerprint`.
    pub fn cached_response(
        &self,
        session: Session,
        number: RequestNumber,
        fingerprint: Option<Digest>,
    ) -> Option<ShardResponse> {
        let Some(&receipt) = self.last.get(&session) else {
            let is_evicted = session <= self.forgotten || self.owned.has_evicted(session);
            return if is_evicted { Some(ShardResponse::NoSession) } else { None };
        };
        if receipt == CLOSED {
            return Some(ShardResponse::NoSession);
        }

        let (last_number, result) = receipt;
        if number > last_number {
            return None;
        }
        if number < last_number {
            return Some(ShardResponse::Outdated);
        }
        match (fingerprint, self.owned.fingerprint(session)) {
            (Some(new), Some(old)) if new != old => Some(ShardResponse::Reused),
            _ => Some(ShardResponse::Written(result)),
        }
    }

    /// Stores a receipt unless a later one exists. Evicts the oldest session if there are more than `max_sessions`.
    pub fn store_receipt(
        &mut self,
        session: Session,
        receipt: Receipt,
        fingerprint: Option<Digest>,
        max_sessions: u32,
    ) {
        let (number, _) = receipt;
        if self.cached_response(session, number, None).is_none() {
            self.last.insert(session, receipt);
            match fingerprint {
                Some(fingerprint) => self.store_fingerprint(session, fingerprint, max_sessions),
                None => self.remove_fingerprint(session),
            }
        }
        if self.last.len() > max_sessions as usize
            && let Some((oldest, _)) = self.last.pop_first()
        {
            self.forgotten = oldest;
            self.remove_fingerprint(oldest);
        }
    }

    /// Merges in another group's sessions. Sessions that the other group has evicted are dropped here too, because the
    /// local receipts may not be their latest.
    pub fn merge(
        &mut self,
        forgotten: Session,
        receipts: Vec<(Session, Receipt)>,
        owned: &OwnerShares,
        max_sessions: u32,
    ) {
        self.forgotten = self.forgotten.max(forgotten);
        for (owner, source_share) in owned.0.iter().filter(|(_, share)| share.forgotten.is_some()) {
            let share = self.owned.0.entry(*owner).or_default();
            share.forgotten = share.forgotten.max(source_share.forgotten);
        }

        self.last.retain(|session, _| *session > self.forgotten && !self.owned.has_evicted(*session));
        self.owned.0.retain(|_, share| {
            share.requests.retain(|session, _| self.last.contains_key(session));
            share.is_needed(self.forgotten)
        });

        for (session, receipt) in receipts {
            self.store_receipt(session, receipt, owned.fingerprint(session), max_sessions);
        }
    }

    /// Stores the fingerprint of a session's last request. Evicts the owner's oldest session if it exceeds its share.
    fn store_fingerprint(&mut self, session: Session, fingerprint: Digest, max_sessions: u32) {
        let share = self.owned.0.entry(session.owner()).or_default();
        share.requests.insert(session, fingerprint);
        if share.requests.len() > max_sessions.div_ceil(SHARES_PER_TABLE) as usize
            && let Some((oldest, _)) = share.requests.pop_first()
        {
            share.forgotten = share.forgotten.max(Some(oldest));
            self.last.remove(&oldest);
        }
    }

    fn remove_fingerprint(&mut self, session: Session) {
        let Some(share) = self.owned.0.get_mut(&session.owner()) else { return };
        share.requests.remove(&session);
        if !share.is_needed(self.forgotten) {
            self.owned.0.remove(&session.owner());
        }
    }
}

impl OwnerShare {
    fn is_needed(&self, table_watermark: Session) -> bool {
        !self.requests.is_empty() || self.forgotten > Some(table_watermark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_SESSIONS: u32 = 8;
    const DONE: Receipt = (RequestNumber(2), WriteResult::Done { revision: 1, existed: false });

    fn session(subject: &str, opened: u64) -> Session {
        Session::for_owner(Owner::named(subject), LogIndex(opened), 7)
    }

    /// Returns the sessions of an empty group after it has received `source` in a move.
    fn after_move(source: &Sessions) -> Sessions {
        let mut target = Sessions::default();
        let receipts = Vec::from_iter(source.last.clone());
        target.merge(source.forgotten, receipts.clone(), &source.owned.subset_for(&receipts), MAX_SESSIONS);
        target
    }

    #[test]
    fn cached_response_matches_request_until_session_closes() {
        let mut sessions = Sessions::default();
        let app_session = session("app", 1);
        assert!(app_session.belongs_to(Owner::named("app")) && !app_session.belongs_to(Owner::named("admin")));
        sessions.store_receipt(app_session, DONE, Some(Digest(1)), MAX_SESSIONS);
        let responses =
            [1, 2].map(|request| after_move(&sessions).cached_response(app_session, DONE.0, Some(Digest(request))));
        assert_eq!(responses, [Some(ShardResponse::Written(DONE.1)), Some(ShardResponse::Reused)]);

        sessions.store_receipt(app_session, CLOSED, Some(Digest(0)), MAX_SESSIONS);
        assert_eq!(
            after_move(&sessions).cached_response(app_session, RequestNumber(3), None),
            Some(ShardResponse::NoSession)
        );
    }

    #[test]
    fn owner_evicts_only_own_sessions() {
        let mut sessions = Sessions::default();
        sessions.store_receipt(session("admin", 1), DONE, Some(Digest(1)), MAX_SESSIONS);
        for opened in 2..20 {
            sessions.store_receipt(session("app", opened), DONE, Some(Digest(1)), MAX_SESSIONS);
        }

        let sessions = after_move(&sessions);
        let response_to_next_request = |session| sessions.cached_response(session, RequestNumber(3), None);
        assert_eq!(
            [session("admin", 1), session("app", 17)].map(response_to_next_request),
            [None, Some(ShardResponse::NoSession)]
        );
        assert_eq!(sessions.last.len(), 3);
    }
}
