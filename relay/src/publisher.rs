//! Measures how the records of one node or host reach the relay.
//!
//! The relay sends probes, and the member queues each reply behind its records. So a reply shows that all earlier
//! records have arrived. Its round trip, on the relay's clock, is their delay. It also bounds the member's clock, whose
//! reading must lie between the probe's departure and the reply's arrival, as in NTP (RFC 5905, §8).

use quorumscope_core::record::Reporting;
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_core::wire::Frame;

/// The time between two probes. The stream trails an idle member by this much.
pub(crate) const PROBE_INTERVAL: TimeDelta = TimeDelta::from_millis(100);

/// The stream waits for a silent member this much longer than its recent delay.
const DELAY_MARGIN: TimeDelta = TimeDelta::from_millis(500);

/// The stream does not wait for a member whose records are later than this.
const MAX_AWAITED_DELAY: TimeDelta = TimeDelta::from_millis(2_500);

/// A member is late if it is at least this slow for [`LATE_AFTER`], and punctual again below half of that.
const LATE_DELAY: TimeDelta = TimeDelta::from_millis(250);
const LATE_AFTER: TimeDelta = TimeDelta::from_secs(1);

/// A member should stop recording if its replies wait this much longer than its fastest.
const MAX_QUEUE_DELAY: TimeDelta = TimeDelta::from_millis(1_500);

#[derive(Debug)]
pub(crate) struct Publisher {
    received_bytes: u64,
    /// All of the member's records before this time have arrived.
    watermark: Time,
    /// The largest recent delay of its records. It fades with each probe.
    delay: TimeDelta,
    /// The least and the most microseconds by which its clock is behind the relay's.
    offset_bounds: (i64, i64),
    /// The departure of the newest probe with a reply, or else the time at which the member has joined.
    answered_probe: Time,
    last_reply: Option<Time>,
    min_round_trip: Option<TimeDelta>,
    slow_since: Option<Time>,
    reporting: Reporting,
}

impl Publisher {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            received_bytes: 0,
            watermark: Time(0),
            delay: TimeDelta(0),
            offset_bounds: (i64::MIN, i64::MAX),
            answered_probe: now,
            last_reply: None,
            min_round_trip: None,
            slow_since: None,
            reporting: Reporting::Punctual,
        }
    }

    pub(crate) fn on_frame(&mut self, bytes: usize) {
        self.received_bytes += bytes as u64;
    }

    /// Converts a reading of the member's clock. It stays unchanged unless the probes prove it wrong.
    pub(crate) fn relay_time(&self, at: Time, now: Time) -> Time {
        let (least, most) = self.offset_bounds;
        Time(at.0.saturating_add_signed(least.max(0).min(most))).min(now)
    }

    /// Notes that the member has published everything up to `at` on its clock.
    pub(crate) fn on_published(&mut self, at: Time, now: Time) {
        self.watermark = self.relay_time(at, now);
        self.delay = self.delay.max(now - self.watermark);
    }

    pub(crate) fn on_reply(&mut self, sent: Time, at: Time, now: Time) {
        let sent = sent.min(now);
        let least = sent.0.checked_signed_diff(at.0).unwrap_or(i64::MIN);
        let most = now.0.checked_signed_diff(at.0).unwrap_or(i64::MIN);
        let narrowed = (self.offset_bounds.0.max(least), self.offset_bounds.1.min(most));
        // The bounds contradict each other once a clock has drifted.
        self.offset_bounds = if narrowed.0 <= narrowed.1 { narrowed } else { (least, most) };

        // Until now the delay has included the clock's error.
        if self.last_reply.replace(now).is_none() {
            self.delay = TimeDelta(0);
        }
        self.on_published(at, now);
        self.answered_probe = sent;
        self.min_round_trip = Some(self.min_round_trip.map_or(now - sent, |min| min.min(now - sent)));
    }

    /// Forgets the fastest round trip, because the member has dropped records. Its route may have become longer.
    pub(crate) fn on_gap(&mut self) {
        self.min_round_trip = None;
    }

    /// The time up to which the stream may advance, as far as this member is concerned.
    pub(crate) fn horizon(&self, now: Time) -> Time {
        let awaited_delay = if self.delay > MAX_AWAITED_DELAY { TimeDelta(0) } else { self.delay };
        self.watermark.max(Time(now.0.saturating_sub(awaited_delay.0 + DELAY_MARGIN.0)))
    }

    /// Whether the member has just shown that it is running.
    pub(crate) fn is_responsive(&self, now: Time) -> bool {
        self.last_reply.is_some_and(|at| now - at <= DELAY_MARGIN)
    }

    /// The next probe.
    pub(crate) fn probe(&mut self, now: Time) -> Frame {
        self.delay = TimeDelta(self.delay.0 - self.delay.0 / 32);
        let is_delayed = self.min_round_trip.is_some_and(|min| self.lateness(now).0 > min.0 + MAX_QUEUE_DELAY.0);
        Frame::Probe { sent: now, received_bytes: self.received_bytes, is_delayed }
    }

    /// Returns the member's new state, if it has changed by enough to be worth a record.
    pub(crate) fn update_reporting(&mut self, now: Time) -> Option<Reporting> {
        let lateness = self.lateness(now);
        self.slow_since = if lateness >= LATE_DELAY { self.slow_since.or(Some(now)) } else { None };
        self.reporting = match self.reporting {
            Reporting::Late(_) if lateness.0 < LATE_DELAY.0 / 2 => Reporting::Punctual,
            Reporting::Late(stated) if lateness.0 > 2 * stated.0 || lateness.0 < stated.0 / 2 => {
                Reporting::Late(lateness)
            }
            Reporting::Punctual if now - self.slow_since? >= LATE_AFTER => Reporting::Late(lateness),
            Reporting::Punctual | Reporting::Late(_) | Reporting::Disconnected => return None,
        };
        Some(self.reporting)
    }

    /// The time for which the oldest probe without a reply has been waiting, or the latest round trip if that is longer.
    fn lateness(&self, now: Time) -> TimeDelta {
        let round_trip = self.last_reply.map_or(TimeDelta(0), |at| at - self.answered_probe);
        round_trip.max(now - (self.answered_probe + PROBE_INTERVAL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Time {
        Time(millis * 1_000)
    }

    /// Exchanges probes from `start` to `end`, with a delay on the way back. Returns the changes of the member's state.
    fn exchange(publisher: &mut Publisher, (start, end): (u64, u64), delay: u64, skew: i64) -> Vec<Reporting> {
        let mut changes = Vec::new();
        for now in (start..end).step_by(100) {
            let sent = now - delay;
            publisher.on_reply(ms(sent), ms(sent.saturating_add_signed(skew)), ms(now));
            publisher.probe(ms(now));
            changes.extend(publisher.update_reporting(ms(now)));
        }
        changes
    }

    #[test]
    fn wrong_clock_is_corrected_and_is_not_a_delay() {
        for skew in [-50_000, 0, 7_000_000] {
            let mut publisher = Publisher::new(ms(100_000));
            assert_eq!(exchange(&mut publisher, (100_000, 105_000), 1, skew), []);
            let converted = publisher.relay_time(ms(104_000_u64.saturating_add_signed(skew)), ms(105_000));
            assert!((ms(104_000)..=ms(104_001)).contains(&converted), "{skew}: {converted:?}");
        }
    }

    #[test]
    fn stream_waits_for_a_far_member_which_is_marked_late() {
        for delay in [300, 2_000] {
            let mut publisher = Publisher::new(ms(10_000));
            let changes = exchange(&mut publisher, (10_000 + delay, 20_000), delay, 0);
            assert_eq!(changes, [Reporting::Late(TimeDelta::from_millis(delay))]);
            assert_eq!(publisher.horizon(ms(19_950)), ms(19_900 - delay));
            assert!(matches!(publisher.probe(ms(19_950)), Frame::Probe { is_delayed: false, .. }));
            assert_eq!(exchange(&mut publisher, (20_000, 21_000), 1, 0), [Reporting::Punctual]);
        }
    }

    #[test]
    fn silent_member_holds_the_stream_only_briefly() {
        let mut publisher = Publisher::new(ms(1_000));
        exchange(&mut publisher, (1_000, 2_000), 0, 0);
        assert_eq!(publisher.horizon(ms(9_000)), ms(8_500));
        assert!(!publisher.is_responsive(ms(9_000)));
        assert!(matches!(publisher.probe(ms(9_000)), Frame::Probe { is_delayed: true, .. }));
    }
}
