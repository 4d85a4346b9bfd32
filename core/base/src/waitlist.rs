//! Gives each request that a full buffer has rejected its turn.
//!
//! A rejected request returns after a backoff, and by then new requests may have filled the buffer again, every time.
//! So a buffer has one *spare slot* beyond its limit, and only the request that has waited longest may take it.
//! Reserving space within the limit would instead stall the buffer whenever a client gives up.
//!
//! The list holds names and no payloads. It works for any client that retries under the same name, through any node.

use crate::types::{ClientId, MonoTime, RequestNumber, TimeDelta};

/// Bounds the list, which is searched for each request. Further requests are listed at a later attempt.
const MAX_WAITERS: usize = 256;

/// Keeps a client with many requests, such as a busy node's gateway, from filling the list.
const MAX_WAITERS_PER_CLIENT: usize = 16;

/// A request that is not retried for this long loses its position.
const MAX_RETRY_INTERVAL: TimeDelta = TimeDelta::from_secs(10);

/// The space that a buffer has for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    /// The request fits within the limit.
    Free,
    /// The request fits only into the spare slot.
    Spare,
    /// The spare slot is in use too.
    Full,
}

/// The rejected requests of one buffer, in the order of their first rejection.
#[derive(Clone, Debug, Default)]
pub struct Waitlist {
    waiters: Vec<Waiter>,
}

#[derive(Clone, Copy, Debug)]
struct Waiter {
    client: ClientId,
    number: RequestNumber,
    rejected_at: MonoTime,
    /// The longest time between two attempts; 0 until the first retry.
    retry_interval: TimeDelta,
}

impl Waiter {
    /// Whether later requests must wait for this one. Its client may have given up, or may never retry.
    fn is_expected(&self, now: MonoTime) -> bool {
        (now - self.rejected_at).0 < 2 * self.retry_interval.0
    }
}

impl Waitlist {
    /// Decides whether the buffer accepts a request, and remembers the request if not.
    #[inline]
    pub fn admit(&mut self, now: MonoTime, client: ClientId, number: RequestNumber, space: Space) -> bool {
        (space == Space::Free && self.waiters.is_empty()) || self.admit_in_order(now, client, number, space)
    }

    #[cold]
    fn admit_in_order(&mut self, now: MonoTime, client: ClientId, number: RequestNumber, space: Space) -> bool {
        self.waiters.retain(|waiter| now - waiter.rejected_at <= MAX_RETRY_INTERVAL);

        let mut is_next = true;
        let mut client_waiter_count = 0;
        for (position, waiter) in self.waiters.iter_mut().enumerate() {
            if waiter.client != client || waiter.number != number {
                is_next &= !waiter.is_expected(now);
                client_waiter_count += usize::from(waiter.client == client);
                continue;
            }

            // A copy that arrives at the same instant is not a retry.
            let has_turn = is_next && waiter.rejected_at < now;
            if space == Space::Free || (space == Space::Spare && has_turn) {
                self.waiters.remove(position);
                return true;
            }
            waiter.retry_interval = waiter.retry_interval.max(now - waiter.rejected_at);
            waiter.rejected_at = now;
            return false;
        }

        if space != Space::Free && self.waiters.len() < MAX_WAITERS && client_waiter_count < MAX_WAITERS_PER_CLIENT {
            self.waiters.push(Waiter { client, number, rejected_at: now, retry_interval: TimeDelta(0) });
        }
        space == Space::Free
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(waitlist: &mut Waitlist, now_ms: u64, client: u64, space: Space) -> bool {
        waitlist.admit(MonoTime(now_ms * 1_000), ClientId(client), RequestNumber(1), space)
    }

    /// Clients 1 and 2 were rejected in this order, and retry every 100 ms.
    fn two_waiters() -> Waitlist {
        let mut waitlist = Waitlist::default();
        for now_ms in [0, 100] {
            assert!(!admit(&mut waitlist, now_ms, 1, Space::Full) && !admit(&mut waitlist, now_ms, 2, Space::Full));
        }
        waitlist
    }

    #[test]
    fn spare_slot_goes_to_oldest_request() {
        let mut waitlist = two_waiters();
        let admitted = [3, 2, 1, 3, 2].map(|client| admit(&mut waitlist, 200, client, Space::Spare));
        assert_eq!(admitted, [false, false, true, false, false]);
        assert_eq!([3, 2].map(|client| admit(&mut waitlist, 300, client, Space::Spare)), [false, true]);
    }

    #[test]
    fn free_space_is_never_withheld() {
        let mut waitlist = two_waiters();
        assert!(admit(&mut waitlist, 150, 3, Space::Free) && admit(&mut waitlist, 150, 1, Space::Free));
        assert!(admit(&mut waitlist, 200, 2, Space::Spare), "client 1 no longer waits");
    }

    #[test]
    fn abandoned_request_loses_its_turn() {
        let mut waitlist = two_waiters();
        assert_eq!([200, 300].map(|now_ms| admit(&mut waitlist, now_ms, 2, Space::Spare)), [false, true]);
    }

    #[test]
    fn list_is_bounded_for_each_client_and_in_total() {
        let mut waitlist = Waitlist::default();
        for number in 0..1_000 {
            waitlist.admit(MonoTime(0), ClientId(1), RequestNumber(number), Space::Full);
        }
        assert_eq!(waitlist.waiters.len(), MAX_WAITERS_PER_CLIENT);
        for client in 2..1_000 {
            admit(&mut waitlist, 0, client, Space::Full);
        }
        assert_eq!(waitlist.waiters.len(), MAX_WAITERS);
        admit(&mut waitlist, 11_000, 1, Space::Free);
        assert!(waitlist.waiters.is_empty());
    }
}
