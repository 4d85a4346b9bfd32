//! Slow motion for a class.
//!
//! Every tab slows its node's monotonic clock by the same factor, and delays each message from a peer. To the protocol
//! this is a network with a latency of 100 ms. The wall clock and the connection to the host keep real time.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::types::TimeDelta;
use serde::{Deserialize, Serialize};

/// The one-way latency in slow motion, on a node's slowed clock. It is a tenth of the shortest election timeout.
const LATENCY: TimeDelta = TimeDelta::from_millis(100);

/// The speed at which the tabs of a class run their protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pace {
    /// Real time, without added latency.
    #[default]
    Full,
    /// A quarter of the speed. A message takes 0.4 s.
    Quarter,
    /// A tenth of the speed. A message takes 1 s.
    Tenth,
}

impl Pace {
    fn slowdown_factor(self) -> u32 {
        match self {
            Self::Full => 1,
            Self::Quarter => 4,
            Self::Tenth => 10,
        }
    }

    /// The real time in which a node's clock advances by `duration`.
    pub(crate) fn to_real_time(self, duration: TimeDelta) -> TimeDelta {
        TimeDelta(duration.0.saturating_mul(self.slowdown_factor().into()))
    }

    /// How far a node's clock advances during `duration` of real time.
    pub(crate) fn to_node_time(self, duration: TimeDelta) -> TimeDelta {
        TimeDelta(duration.0 / u64::from(self.slowdown_factor()))
    }

    /// The real time for which a tab holds a message from a peer.
    pub(crate) fn message_delay(self) -> TimeDelta {
        if self == Self::Full { TimeDelta(0) } else { self.to_real_time(LATENCY) }
    }

    /// Adds what a tab's executor does not know to its record: the clock's rate, and when a message is due.
    pub(crate) fn annotate(self, record: &mut Record) {
        match &mut record.body {
            Body::Started { rate_ppm, .. } | Body::ClockChanged { rate_ppm, .. } => {
                *rate_ppm = TRUE_RATE_PPM / self.slowdown_factor();
            }
            Body::Departed { arrives, .. } => {
                *arrives = if self == Self::Full { None } else { Some(record.at + self.message_delay()) };
            }
            _ => {}
        }
    }
}
