//! Decides whether a write may be a one-off write, and for how long it is valid.
//!
//! A wrong deadline never causes a second write, but it makes the outcome unknown. So the client's clock and a node's
//! must agree before the write is sent. If either is wrong, the client uses an ordinary session, which needs no clock.

use std::time::Duration;

use quorumscope_core::types::{TimeDelta, WallTime};
use quorumscope_node::os::clock::unix_now_us;

use crate::api::one_off::MAX_LIFETIME_MS;

/// The largest accepted difference between the client's clock and a node's.
const MAX_SKEW_MS: u64 = 30_000;

/// The lifetime of a write that is retried for `timeout`, or `None` if the cluster allows no such lifetime.
pub(super) fn lifetime_ms(timeout: Duration) -> Option<u64> {
    let lifetime_ms = u64::try_from(timeout.as_millis()).ok()?.saturating_add(MAX_SKEW_MS);
    if lifetime_ms <= MAX_LIFETIME_MS { Some(lifetime_ms) } else { None }
}

/// Whether a node's time agrees with the local clock.
pub(super) fn agrees_with_local_clock(time_ms: u64) -> bool {
    time_ms.abs_diff(unix_now_us() / 1_000) <= MAX_SKEW_MS
}

/// Returns the time that is `lifetime_ms` from now on the local clock.
pub(super) fn deadline_after(lifetime_ms: u64) -> WallTime {
    WallTime(unix_now_us()) + TimeDelta::from_millis(lifetime_ms)
}
