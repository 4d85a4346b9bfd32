//! The sender's sliding window for catch-up traffic.
//!
//! A *position* is a byte offset in a snapshot, or a log index. The receiver acknowledges positions cumulatively. The
//! window starts with one message, and opens once the receiver has made progress. After a loss it rewinds to the
//! acknowledged position and starts with one message again, so a stalled receiver costs little bandwidth.
//!
//! Beyond a few messages, the window grows only while they are acknowledged promptly. So a fast link is kept full, but
//! the queue of a slow one stays short: its content delays other messages, and is wasted after an election.
//!
//! A *stamp* is any number that never decreases at the sender, such as a heartbeat round or a time.

use std::collections::VecDeque;

use crate::types::{MonoTime, TimeDelta};

/// The number of election timeouts for which a silent peer still counts as catching up. A peer cannot respond while it
/// restores its state, which takes seconds if the state is large.
const CATCH_UP_TIMEOUTS: u64 = 100;

/// The number of messages that an open window allows, however long they take.
const MIN_OPEN_MESSAGES: u32 = 8;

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
    /// The number of messages that may be in flight in addition to `MIN_OPEN_MESSAGES`.
    growth: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SentMessage {
    /// The position at which the message ends.
    end: u64,
    stamp: u64,
    /// The time until which an acknowledgement counts as prompt.
    due: MonoTime,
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
        let limit = if self.is_open { limit.min(MIN_OPEN_MESSAGES.saturating_add(self.growth)) } else { 1 };
        if self.in_flight.len() >= limit as usize {
            return None;
        }
        Some(self.in_flight.back().map_or(self.acknowledged, |message| message.end))
    }

    /// Records a message that ends at position `end`. An acknowledgement before `due` grows the window, and a later one
    /// shrinks it.
    pub fn on_sent(&mut self, end: u64, stamp: u64, due: MonoTime) {
        self.in_flight.push_back(SentMessage { end, stamp, due });
    }

    /// Handles an acknowledgement that arrives at `stamp`. It must reflect every message with a stamp below `horizon`
    /// that was not lost. Returns whether the window was rewound, because a message was lost or the receiver restarted.
    pub fn on_ack(&mut self, now: MonoTime, position: u64, stamp: u64, horizon: u64) -> bool {
        if position > self.acknowledged {
            self.acknowledged = position;
            self.acknowledged_at = stamp;
            self.is_open = true;
            // A window that was not in use has shown nothing about the link, so it must not keep growing.
            let max_growth = u32::try_from(self.in_flight.len()).unwrap_or(u32::MAX).saturating_mul(2);
            while let Some(message) = self.in_flight.pop_front_if(|message| message.end <= position) {
                self.growth =
                    if now < message.due { max_growth.min(self.growth + 1) } else { self.growth.saturating_sub(1) };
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

    const NOW: MonoTime = MonoTime(1_000);

    /// Fills a window of three messages of length 10, and returns their start positions.
    fn fill_window(window: &mut SendWindow, stamp: u64) -> Vec<u64> {
        let mut starts = Vec::new();
        while let Some(start) = window.next_start(3) {
            window.on_sent(start + 10, stamp, NOW);
            starts.push(start);
        }
        starts
    }

    #[test]
    fn window_opens_after_first_ack() {
        let mut window = SendWindow::starting_at(0);
        assert_eq!(fill_window(&mut window, 1), [0]);
        assert!(!window.on_ack(NOW, 10, 1, 1));
        assert_eq!(fill_window(&mut window, 1), [10, 20, 30]);
        assert!(!window.on_ack(NOW, 30, 2, 1));
        assert_eq!(fill_window(&mut window, 2), [40, 50]);
    }

    #[test]
    fn window_grows_only_while_acks_are_prompt() {
        let mut window = SendWindow::starting_at(0);
        let mut send_round = |delay_us| {
            let mut end = 0;
            while let Some(start) = window.next_start(40) {
                end = start + 1;
                window.on_sent(end, 1, MonoTime(100));
            }
            let size = window.in_flight();
            window.on_ack(MonoTime(delay_us), end, 1, 0);
            size
        };
        assert_eq!([200, 200, 200].map(&mut send_round), [1, 8, 8]);
        assert_eq!([50, 50, 50, 50].map(&mut send_round), [8, 16, 32, 40]);
        assert_eq!([200, 200, 200, 200].map(&mut send_round), [40, 40, 8, 8]);
    }

    #[test]
    fn loss_rewinds_to_one_message() {
        let mut window = SendWindow::starting_at(0);
        window.on_ack(NOW, 10, 1, 1);
        fill_window(&mut window, 1);
        assert!(!window.on_ack(NOW, 10, 5, 1), "the messages may still be in flight");
        assert!(window.on_ack(NOW, 10, 5, 2));
        assert_eq!(fill_window(&mut window, 5), [10]);
    }

    #[test]
    fn lower_position_counts_only_if_recent() {
        let mut window = SendWindow::starting_at(0);
        window.on_ack(NOW, 20, 4, 3);
        assert!(!window.on_ack(NOW, 10, 5, 4));
        assert_eq!(window.acknowledged(), 20);
        assert!(window.on_ack(NOW, 0, 5, 5));
        assert_eq!(window.acknowledged(), 0);
    }
}
