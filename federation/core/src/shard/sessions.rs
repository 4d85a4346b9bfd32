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
    pub fn of(owner: Owner, opened: LogIndex, random: u32) -> Self {
        Self { opened, nonce: owner.0 >> 32 << 32 | u64::from(random) }
    }

    /// Returns whether [`Self::of`] created the session for `owner`.
    #[must_use]
    pub fn belongs_to(self, owner: Owner) -> bool {
        self.owner() == owner.0 >> 32
    }

    fn owner(self) -> u64 {
        self.nonce >> 32
    }
}

/// The last request of a session, and its result.
pub(super) type Receipt = (RequestNumber, WriteResult);

#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct Sessions {
    /// The last receipt of each session. All these sessions are newer than `forgotten`.
    pub last: BTreeMap<Session, Receipt>,
    pub forgotten: Session,
    pub owned: Owned,
}

/// The session state of each owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Owned(BTreeMap<u64, Share>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Share {
    /// The fingerprint of each session's last request.
    requests: BTreeMap<Session, Digest>,
    /// The owner's eviction watermark: its sessions up to this one have expired.
    forgotten: Option<Session>,
}

impl Owned {
    /// Returns the subset to transfer with `sessions`: their fingerprints and all watermarks.
    pub fn part(&self, sessions: &[(Session, Receipt)]) -> Self {
        let bounded = self.0.iter().filter(|(_, share)| share.forgotten.is_some());
        let bound = |share: &Share| Share { requests: BTreeMap::new(), forgotten: share.forgotten };
        let mut part: BTreeMap<_, _> = bounded.map(|(owner, share)| (*owner, bound(share))).collect();
        for (session, request) in sessions.iter().filter_map(|(session, _)| Some((*session, self.request(*session)?))) {
            part.entry(session.owner()).or_default().requests.insert(session, request);
        }
        Self(part)
    }

    fn request(&self, session: Session) -> Option<Digest> {
        self.0.get(&session.owner())?.requests.get(&session).copied()
    }
}

impl Sessions {
    /// Returns the cached response or rejection if the request must not run. `request` is its fingerprint, which only
    /// a plain [`Write`](super::Write) lacks.
    pub fn cached_response(
        &self,
        session: Session,
        number: RequestNumber,
        request: Option<Digest>,
    ) -> Option<ShardResponse> {
        let is_other = || request.zip(self.owned.request(session)).is_some_and(|(new, old)| new != old);
        let own_bound = || self.owned.0.get(&session.owner())?.forgotten;
        match self.last.get(&session) {
            Some(&CLOSED) => Some(ShardResponse::NoSession),
            Some((last, _)) if *last == number && is_other() => Some(ShardResponse::Reused),
            Some((last, written)) if *last == number => Some(ShardResponse::Written(*written)),
            Some((last, _)) => (*last > number).then_some(ShardResponse::Outdated),
            None => (session <= self.forgotten || Some(session) <= own_bound()).then_some(ShardResponse::NoSession),
        }
    }

    /// Stores a receipt unless a later one exists. Evicts the oldest session if there are more than `most`.
    pub fn store_receipt(&mut self, session: Session, receipt: Receipt, request: Option<Digest>, most: u32) {
        if self.cached_response(session, receipt.0, None).is_none() {
            self.last.insert(session, receipt);
            match request {
                Some(request) => self.bind(session, request, most),
                None => self.unbind(session),
            }
        }
        if self.last.len() > most as usize
            && let Some((oldest, _)) = self.last.pop_first()
        {
            self.forgotten = oldest;
            self.unbind(oldest);
        }
    }

    /// Merges in another group's sessions. Sessions that the other group has evicted are dropped here too, because the
    /// local receipts may not be their latest.
    pub fn merge(&mut self, forgotten: Session, receipts: Vec<(Session, Receipt)>, owned: &Owned, most: u32) {
        self.forgotten = self.forgotten.max(forgotten);
        for (owner, theirs) in owned.0.iter().filter(|(_, share)| share.forgotten.is_some()) {
            let share = self.owned.0.entry(*owner).or_default();
            share.forgotten = share.forgotten.max(theirs.forgotten);
        }
        let Self { last, forgotten, owned: Owned(shares) } = &mut *self;
        let bound = |session: &Session| shares.get(&session.owner()).and_then(|share| share.forgotten);
        last.retain(|kept, _| *kept > *forgotten && Some(*kept) > bound(kept));
        shares.retain(|_, share| {
            share.requests.retain(|session, _| last.contains_key(session));
            share.is_needed(*forgotten)
        });
        for (session, receipt) in receipts {
            self.store_receipt(session, receipt, owned.request(session), most);
        }
    }

    fn bind(&mut self, session: Session, request: Digest, most: u32) {
        let share = self.owned.0.entry(session.owner()).or_default();
        share.requests.insert(session, request);
        if share.requests.len() > most.div_ceil(4) as usize
            && let Some((oldest, _)) = share.requests.pop_first()
        {
            share.forgotten = share.forgotten.max(Some(oldest));
            self.last.remove(&oldest);
        }
    }

    fn unbind(&mut self, session: Session) {
        let Some(share) = self.owned.0.get_mut(&session.owner()) else { return };
        share.requests.remove(&session);
        if !share.is_needed(self.forgotten) {
            self.owned.0.remove(&session.owner());
        }
    }
}

impl Share {
    fn is_needed(&self, all_forgotten: Session) -> bool {
        !self.requests.is_empty() || self.forgotten > Some(all_forgotten)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DONE: Receipt = (RequestNumber(2), WriteResult::Done { revision: 1, existed: false });

    fn session(subject: &str, opened: u64) -> Session {
        Session::of(Owner::named(subject), LogIndex(opened), 7)
    }

    /// Returns the sessions of an empty group after it has received `source` in a move.
    fn moved(source: &Sessions) -> Sessions {
        let (mut target, receipts) = (Sessions::default(), Vec::from_iter(source.last.clone()));
        target.merge(source.forgotten, receipts.clone(), &source.owned.part(&receipts), 8);
        target
    }

    #[test]
    fn cached_response_matches_request_until_session_closes() {
        let (mut sessions, own) = (Sessions::default(), session("app", 1));
        assert!(own.belongs_to(Owner::named("app")) && !own.belongs_to(Owner::named("admin")));
        sessions.store_receipt(own, DONE, Some(Digest(1)), 8);
        let responses = [1, 2].map(|request| moved(&sessions).cached_response(own, DONE.0, Some(Digest(request))));
        assert_eq!(responses, [Some(ShardResponse::Written(DONE.1)), Some(ShardResponse::Reused)]);
        sessions.store_receipt(own, CLOSED, Some(Digest(0)), 8);
        assert_eq!(moved(&sessions).cached_response(own, RequestNumber(3), None), Some(ShardResponse::NoSession));
    }

    #[test]
    fn owner_evicts_only_own_sessions() {
        let mut sessions = Sessions::default();
        sessions.store_receipt(session("admin", 1), DONE, Some(Digest(1)), 8);
        (2..20).for_each(|opened| sessions.store_receipt(session("app", opened), DONE, Some(Digest(1)), 8));
        let sessions = moved(&sessions);
        let next = |session| sessions.cached_response(session, RequestNumber(3), None);
        assert_eq!([session("admin", 1), session("app", 17)].map(next), [None, Some(ShardResponse::NoSession)]);
        assert_eq!(sessions.last.len(), 3);
    }
}
