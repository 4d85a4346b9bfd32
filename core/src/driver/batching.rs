//! Fills the bundles of a busy PBFT node.
//!
//! Each bundle costs a signature that all replicas verify, and each batch costs three phases. So a node that has many
//! requests in flight holds new ones until those have completed, much like Nagle's algorithm (RFC 896). That saves work
//! while the CPU is the limit. If a round takes long, the links are the limit, and the hold ends after [`MAX_HOLD`].

use super::Driver;
use super::interface::ProtocolFamily;
use crate::types::{MonoTime, TimeDelta};

/// A node with fewer requests in flight submits at once.
pub(super) const MIN_IN_FLIGHT: usize = 8;

/// This many waiting requests are submitted at once, because a larger bundle would save little.
pub(super) const FULL_BUNDLE: usize = 256;

/// The longest time between two submissions while requests are waiting.
pub(super) const MAX_HOLD: TimeDelta = TimeDelta::from_millis(8);

impl Driver {
    /// The time at which the host must begin a turn, if [`Self::submit`] is holding requests back.
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonoTime> {
        let is_holding = self.settings.family == ProtocolFamily::Pbft
            && self.gateway.in_flight_count() >= MIN_IN_FLIGHT
            && self.gateway.unsubmitted_count() < FULL_BUNDLE
            && self.gateway.has_unsubmitted();
        if is_holding { Some(self.last_submission + MAX_HOLD) } else { None }
    }
}
