//! Limits the bytes that a link has in the network, so that they form no long queue there.
//!
//! TCP fills the queue of a slow link, which often holds hundreds of milliseconds. Heartbeats wait in that queue
//! whichever connection they take. So a link keeps in flight only what its peer has confirmed in the last two round trips
//! plus the *queue delay*. Links that share a bottleneck then add about that delay in total, as their rates add up to its
//! capacity. On a link with spare capacity, the window grows with each round trip.
//!
//! A link yields to other traffic that keeps a longer queue, like one that uses LEDBAT (RFC 6817).

use core::time::Duration;

use crate::protocol::BACKLOG_BYTES;

/// The window allows for at least this rate, which is 0.5 Mbit/s. It saves a distant peer the first round trips.
const MIN_BYTES_PER_SECOND: f64 = 62_500.0;

/// The congestion window of one link: between two nodes, or from the relay to a viewer. Each `now` is the time since
/// the link has opened.
#[derive(Debug)]
pub struct Window {
    queue_delay: Duration,
    min_round_trip: Option<Duration>,
    /// The confirmed bytes, as an exponential moving sum.
    recent_bytes: f64,
    updated_at: Duration,
}

impl Window {
    /// Creates the window of a link that has just opened.
    #[must_use]
    pub fn new(queue_delay: Duration) -> Self {
        Self { queue_delay, min_round_trip: None, recent_bytes: 0.0, updated_at: Duration::ZERO }
    }

    /// Records a pong that has taken `round_trip`, and that confirms `bytes` more than the previous one.
    pub fn on_confirmed(&mut self, now: Duration, bytes: u64, round_trip: Duration) {
        self.recent_bytes = self.recent_bytes_at(now) + bytes as f64;
        self.updated_at = now;
        self.min_round_trip = Some(self.min_round_trip.map_or(round_trip, |min| min.min(round_trip)));
    }

    /// The bytes that may be unconfirmed. A link that has reached this limit always has a backlog.
    #[must_use]
    pub fn limit_bytes(&self, now: Duration) -> u64 {
        let min_bytes = MIN_BYTES_PER_SECOND * self.two_round_trips().as_secs_f64();
        (self.recent_bytes_at(now).max(min_bytes) as u64).max(BACKLOG_BYTES)
    }

    /// The sum fades while the link is idle, because the link may be slower when it is used again.
    fn recent_bytes_at(&self, now: Duration) -> f64 {
        let horizon = self.two_round_trips() + self.queue_delay;
        self.recent_bytes * (-now.saturating_sub(self.updated_at).div_duration_f64(horizon)).exp()
    }

    fn two_round_trips(&self) -> Duration {
        2 * self.min_round_trip.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const QUEUE_DELAY: Duration = Duration::from_millis(40);

    /// Sends through a bottleneck for 20 s. Returns the share of its rate that is used, and the longest wait for it.
    fn saturate(bytes_per_second: f64, round_trip: Duration) -> (f64, Duration) {
        let start = Duration::ZERO;
        let mut window = Window::new(QUEUE_DELAY);
        let mut in_flight = VecDeque::new();
        let mut now = start;
        let mut busy_until = start;
        let mut confirmed_bytes = 0;
        let mut longest_wait = Duration::ZERO;
        while now - start < Duration::from_secs(20) {
            let limit = window.limit_bytes(now);
            while in_flight.iter().map(|(_, _, bytes)| bytes).sum::<u64>() < limit {
                busy_until = busy_until.max(now) + Duration::from_secs_f64((limit / 2) as f64 / bytes_per_second);
                longest_wait = longest_wait.max(busy_until - now);
                in_flight.push_back((now, busy_until + round_trip, limit / 2));
            }
            let (sent_at, confirmed_at, bytes) = in_flight.pop_front().unwrap();
            now = confirmed_at;
            window.on_confirmed(now, bytes, now - sent_at);
            confirmed_bytes += bytes;
        }
        (confirmed_bytes as f64 / (now - start).as_secs_f64() / bytes_per_second, longest_wait)
    }

    #[test]
    fn window_fills_link_and_keeps_queue_short() {
        for mbit in [1.0, 16.0, 1_000.0] {
            for round_trip in [1, 20, 100].map(Duration::from_millis) {
                let (share, longest_wait) = saturate(mbit * 125_000.0, round_trip);
                let is_queue_short = longest_wait < 4 * (QUEUE_DELAY + round_trip);
                assert!(share > 0.85 && is_queue_short, "{mbit}, {round_trip:?}: {share}, {longest_wait:?}");
            }
        }
    }

    #[test]
    fn idle_link_forgets_its_rate() {
        let start = Duration::ZERO;
        let mut window = Window::new(QUEUE_DELAY);
        window.on_confirmed(start, 1 << 20, Duration::from_millis(1));
        assert_eq!(window.limit_bytes(start), 1 << 20);
        assert_eq!(window.limit_bytes(start + Duration::from_secs(1)), BACKLOG_BYTES);
    }
}
