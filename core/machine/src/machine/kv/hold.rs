//! Holds, which keep a watcher's unread changes in a full history.
//!
//! A replica can apply more than a whole history between two reads of a watcher. So the watcher holds the block that
//! contains its cursor, and the history discards nothing from that block on. Holds are local to a replica, and affect
//! neither digests nor snapshots.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// How far holds may grow a history beyond its limit, in bytes. A watcher that lags by more loses its position.
pub const MAX_HELD_BYTES: usize = 64 << 20;

/// Keeps the changes after a cursor in one or more histories until it is dropped. The default holds nothing.
#[derive(Debug, Default)]
pub struct HistoryHold(Vec<Arc<AtomicBool>>);

/// Counts the holds on one block.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// Each hold has a reference to this flag.
    is_revoked: Arc<AtomicBool>,
}

impl FromIterator<Self> for HistoryHold {
    fn from_iter<I: IntoIterator<Item = Self>>(holds: I) -> Self {
        Self(holds.into_iter().flat_map(|hold| hold.0).collect())
    }
}

impl Holders {
    pub(super) fn hold(&self) -> HistoryHold {
        HistoryHold(vec![Arc::clone(&self.is_revoked)])
    }

    pub(super) fn is_held(&self) -> bool {
        Arc::strong_count(&self.is_revoked) > 1 && !self.is_revoked.load(Relaxed)
    }

    pub(super) fn revoke(&self) {
        self.is_revoked.store(true, Relaxed);
    }
}

/// A copy of a history has no watchers.
impl Clone for Holders {
    fn clone(&self) -> Self {
        Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{History, HistoryEvent, HistoryEventKind};
    use super::*;

    const VALUE_BYTES: usize = 1 << 20;
    const SPACE_FOR_ONE_EVENT: usize = VALUE_BYTES * 3 / 2;
    const SPACE_FOR_TWO_EVENTS: usize = VALUE_BYTES * 5 / 2;

    /// Appends events of 1 MiB to a history that has space for two.
    fn push_events(history: &mut History, count: usize) {
        let value = vec![0; VALUE_BYTES];
        for _ in 0..count {
            let revision = history.last_revision() + 1;
            let event = HistoryEvent { revision, kind: HistoryEventKind::Set, key: "k", value: &value };
            history.push(event, SPACE_FOR_TWO_EVENTS);
        }
    }

    #[test]
    fn hold_retains_events_until_dropped() {
        let mut history = History::default();
        let first_hold = history.hold(0);
        push_events(&mut history, 9);
        assert_eq!(history.events_after(0).count(), 9);
        assert_eq!(history.copy_newest(SPACE_FOR_ONE_EVENT).oldest_revision(), 8, "a snapshot ignores holds");

        let second_hold = history.hold(4);
        drop(first_hold);
        history.trim();
        assert_eq!(history.oldest_revision(), 4);

        drop(second_hold);
        history.trim();
        assert_eq!(history.oldest_revision(), 7);
        assert_eq!(history.held_bytes(), 0);
    }

    #[test]
    fn hold_ends_at_size_limit_or_revocation() {
        let mut history = History::default();
        let _lagging_hold = history.hold(0);
        push_events(&mut history, MAX_HELD_BYTES / VALUE_BYTES + 3);
        assert_eq!(history.oldest_revision(), history.last_revision() - 2);

        let _revoked_hold = history.hold(history.last_revision());
        push_events(&mut history, 5);
        assert!(history.held_bytes() > 3 * VALUE_BYTES);
        history.revoke_oldest_hold();
        history.trim();
        assert_eq!(history.oldest_revision(), history.last_revision() - 2);
    }
}
