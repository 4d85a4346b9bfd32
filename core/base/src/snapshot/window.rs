//! The sender's sliding window for catch-up traffic.
//!
//! A *position* is a byte offset in a snapshot, or a log index. The receiver acknowledges positions cumulatively. The
//! window starts with one message, and opens once the receiver has made progress. After a loss it rewinds to the
//! acknowledged position and starts with one message again, so a stalled receiver costs little bandwidth.
//!
//! A *stamp* is any number that never decreases at the sender, such as a heartbeat round or a time.

use std::collections::VecDeque;

use crate::types::{MonoTime, TimeDelta};

/// The number of election timeouts for which a silent peer still counts as catching up. A peer cannot respond while it
/// restores its state, which takes seconds if the state is large.
const CATCH_UP_TIMEOUTS: u64 = 100;

/// Returns the time until which the log is retained for a peer that has just responded.
pub fn catch_up_deadline(now: MonoTime, max_election_timeout: TimeDelta) -> MonoTime {
    now + TimeDelta(max_election_timeout.0.saturating_mul(CATCH_UP_TIMEOUTS))
}

/// The messages that are in flight to one receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SendWindow {
    acknowledged: u64,
    /// The stamp at which `acknowledged` last changed.
    acknowledged_at: u64,
    /// The unacknowledged messages, in order.
    in_flight: VecDeque<SentMessage>,
    /// Whether the receiver has made progress since the last rewind.
    is_open: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SentMessage {
    /// The position at which the message ends.
    end: u64,
    stamp: u64,
}

impl SendWindow {
    /// Creates a window for a receiver that has everything up to `position`.
    pub fn starting_at(position: u64) -> Self {
        Self { acknowledged: position, ..Self::default() }
    }

    /// The position up to which the receiver has everything.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// The number of unacknowledged messages.
    pub fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Returns the position at which the next message starts, or `None` if the window of `limit` messages is full.
    pub fn next_start(&self, limit: u32) -> Option<u64> {
        let limit = if self.is_open { limit as usize } else { 1 };
        if self.in_flight.len() >= limit {
            return None;
        }
        Some(self.in_flight.back().map_or(self.acknowledged, |message| message.end))
    }

    /// Records a message that ends at position `end`.
    pub fn on_sent(&mut self, end: u64, stamp: u64) {
        self.in_flight.push_back(SentMessage { end, stamp });
    }

    /// Handles an acknowledgement that arrives at `stamp`. It must reflect every message with a stamp below `horizon`
    /// that was not lost. Returns whether the window was rewound, because a message was lost or the receiver restarted.
    pub fn on_ack(&mut self, position: u64, stamp: u64, horizon: u64) -> bool {
        if position > self.acknowledged {
            self.acknowledged = position;
            self.acknowledged_at = stamp;
            self.is_open = true;
            while self.in_flight.front().is_some_and(|message| message.end <= position) {
                self.in_flight.pop_front();
            }
        }
        let is_lost = if position < self.acknowledged {
            // Otherwise a later acknowledgement has merely overtaken this one.
            self.acknowledged_at < horizon
        } else {
            self.in_flight.front().is_some_and(|message| message.stamp < horizon)
        };
        if is_lost {
            *self = Self { acknowledged_at: stamp, ..Self::starting_at(position) };
        }
        is_lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills a window of three messages of length 10, and returns their start positions.
    fn fill_window(window: &mut SendWindow, stamp: u64) -> Vec<u64> {
        let mut starts = Vec::new();
        while let Some(start) = window.next_start(3) {
            window.on_sent(start + 10, stamp);
            starts.push(start);
        }
        starts
    }

    #[test]
    fn window_opens_after_first_ack() {
        let mut window = SendWindow::starting_at(0);
        assert_eq!(fill_window(&mut window, 1), [0]);
        assert!(!window.on_ack(10, 1, 1));
        assert_eq!(fill_window(&mut window, 1), [10, 20, 30]);
        assert!(!window.on_ack(30, 2, 1));
        assert_eq!(fill_window(&mut window, 2), [40, 50]);
    }

    #[test]
    fn loss_rewinds_to_one_message() {
        let mut window = SendWindow::starting_at(0);
        window.on_ack(10, 1, 1);
        fill_window(&mut window, 1);
        assert!(!window.on_ack(10, 5, 1), "the messages may still be in flight");
        assert!(window.on_ack(10, 5, 2));
        assert_eq!(fill_window(&mut window, 5), [10]);
    }

    #[test]
    fn lower_position_counts_only_if_recent() {
        let mut window = SendWindow::starting_at(0);
        window.on_ack(20, 4, 3);
        assert!(!window.on_ack(10, 5, 4));
        assert_eq!(window.acknowledged(), 20);
        assert!(window.on_ack(0, 5, 5));
        assert_eq!(window.acknowledged(), 0);
    }
}
