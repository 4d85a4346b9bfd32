//! How does a write happen once, although its key moves?
//!
//! Each group remembers the last request of each session that it has served. All of these travel with a range: a late
//! copy of any earlier request may reach the target. The target keeps the higher number.
//!
//! A full table forgets its oldest session, and from then on refuses that one and all older ones. This bound travels
//! too. So no group needs to open a session, and none runs a request whose earlier attempt it may have forgotten.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, RequestNumber};
use serde::{Deserialize, Serialize};

use super::{Answer, Written};

/// A client's session with all groups. Sessions are ordered by age.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The entry of the global log that opened it.
    pub opened: LogIndex,
    /// A random number, so that no other client can guess the session.
    pub nonce: u64,
}

/// The last request of a session, and its result.
pub(super) type Receipt = (RequestNumber, Written);

#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct Sessions {
    /// All are younger than `forgotten`.
    pub last: BTreeMap<Session, Receipt>,
    pub forgotten: Session,
}

impl Sessions {
    /// The answer to a request that must not run.
    pub fn recall(&self, session: Session, number: RequestNumber) -> Option<Answer> {
        match self.last.get(&session) {
            Some((last, written)) if *last == number => Some(Answer::Written(*written)),
            Some((last, _)) => (*last > number).then_some(Answer::Outdated),
            None => (session <= self.forgotten).then_some(Answer::NoSession),
        }
    }

    /// Keeps a receipt unless it has a later one, and at most `most` sessions.
    pub fn remember(&mut self, session: Session, receipt: Receipt, most: u32) {
        if self.recall(session, receipt.0).is_none() {
            self.last.insert(session, receipt);
        }
        if self.last.len() > most as usize
            && let Some((oldest, _)) = self.last.pop_first()
        {
            self.forgotten = oldest;
        }
    }

    /// Another group has forgotten these sessions, so the receipts here may not be their last.
    pub fn forget_through(&mut self, session: Session) {
        if session > self.forgotten {
            self.forgotten = session;
            self.last.retain(|kept, _| *kept > session);
        }
    }
}
