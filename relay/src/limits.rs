//! Connection limits, timeouts and rate limiting.
//!
//! A frame that exceeds a limit gets an error code and closes its connection.

use std::time::{Duration, Instant};

use quorumscope_core::wire::{MAX_FRAME_BYTES, MAX_REQUEST_BYTES, Role};

/// Capacity of a connection's outgoing queue: about one second of a busy cluster's messages.
pub(crate) const QUEUE_FRAMES: usize = 4_096;

/// Maximum number of connections per relay. Each uses two buffers and a queue.
pub(crate) const MAX_CONNECTIONS: usize = 512;

/// Maximum number of WebSockets to an endpoint that has one legitimate client or none: the presenter's, and those of a
/// relay without rooms.
pub(crate) const MAX_RARE_CONNECTIONS: usize = 16;

/// Number of HTTP connections that the relay keeps even if all its WebSockets are in use.
pub(crate) const SPARE_HTTP_CONNECTIONS: usize = 64;

/// Maximum number of observers per room, and separately of controllers, whom observers therefore cannot lock out.
pub(crate) const MAX_VIEWERS: usize = 128;

/// Maximum number of controller commands awaiting a response from the host.
pub(crate) const MAX_PENDING_COMMANDS: usize = 256;

/// Maximum number of in-flight messages tracked per node. They are reported as lost if the node disconnects.
pub(crate) const MAX_IN_FLIGHT: usize = 4_096;

/// Maximum size of a hello frame, which holds only two strings and a few numbers.
pub(crate) const MAX_HELLO_BYTES: usize = 1_024;

/// A WebSocket may send this many bytes before it has authenticated.
pub(crate) const MAX_UNAUTHENTICATED_BYTES: usize = 16 << 10;

/// Time allowed for each of: the TLS handshake, the head of an HTTP request, and a WebSocket's hello.
pub(crate) const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// Write timeout of tabs and of the presenter. The connection is closed if it accepts no frame within this time.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between keep-alive pings.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(10);

/// Idle timeout. The connection is closed if nothing is received for this long, not even a keep-alive.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Grace period for open connections to close on shutdown.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a closing WebSocket waits for its peer to read the last frame.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Rate limit for nodes and hosts. A node sends one frame of records and a few messages per step.
const NODE_FRAMES_PER_SECOND: u32 = 10_000;

/// Rate limit for observers and controllers, whose frames are triggered by user input.
const OBSERVER_FRAMES_PER_SECOND: u32 = 50;

const MICROTOKENS_PER_TOKEN: u64 = 1_000_000;

/// Largest frame that a role may send.
pub(crate) fn max_frame_bytes(role: Role) -> usize {
    match role {
        Role::Node(_) | Role::Host => MAX_FRAME_BYTES,
        Role::Observer | Role::Controller => MAX_REQUEST_BYTES,
    }
}

/// Returns the rate limiter for frames sent by `role`. A burst may contain two seconds' worth of frames.
pub(crate) fn frame_rate_limiter(role: Role) -> RateLimiter {
    match role {
        Role::Node(_) | Role::Host => RateLimiter::new(2 * NODE_FRAMES_PER_SECOND, NODE_FRAMES_PER_SECOND),
        Role::Observer | Role::Controller => {
            RateLimiter::new(2 * OBSERVER_FRAMES_PER_SECOND, OBSERVER_FRAMES_PER_SECOND)
        }
    }
}

/// Token bucket rate limiter. Each frame consumes one token.
#[derive(Clone, Debug)]
pub(crate) struct RateLimiter {
    burst: u32,
    per_second: u32,
    /// Remaining tokens in millionths, so that small refills do not round to zero.
    microtokens: u64,
    refilled_at: Option<Instant>,
}

impl RateLimiter {
    pub(crate) fn new(burst: u32, per_second: u32) -> Self {
        Self { burst, per_second, microtokens: u64::from(burst) * MICROTOKENS_PER_TOKEN, refilled_at: None }
    }

    /// Consumes one token. Returns `false` if the rate limit is exceeded.
    pub(crate) fn try_acquire(&mut self, now: Instant) -> bool {
        let elapsed = self.refilled_at.map_or(Duration::ZERO, |refilled_at| now.saturating_duration_since(refilled_at));
        let elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        let refill = elapsed_us.saturating_mul(u64::from(self.per_second));
        let capacity = u64::from(self.burst) * MICROTOKENS_PER_TOKEN;
        self.microtokens = self.microtokens.saturating_add(refill).min(capacity);
        self.refilled_at = Some(now);

        if self.microtokens < MICROTOKENS_PER_TOKEN {
            return false;
        }
        self.microtokens -= MICROTOKENS_PER_TOKEN;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limiter_allows_burst_then_steady_rate() {
        let start = Instant::now();
        let mut limiter = RateLimiter::new(3, 2);
        for _ in 0..3 {
            assert!(limiter.try_acquire(start));
        }
        assert!(!limiter.try_acquire(start));
        assert!(!limiter.try_acquire(start + Duration::from_millis(499)));
        assert!(limiter.try_acquire(start + Duration::from_millis(501)));
        assert!(!limiter.try_acquire(start + Duration::from_millis(502)));
    }

    #[test]
    fn limiter_refill_is_capped_at_burst() {
        let start = Instant::now();
        let mut limiter = RateLimiter::new(3, 2);
        assert!(limiter.try_acquire(start));
        let later = start + Duration::from_secs(3_600);
        for attempt in 0..10 {
            assert_eq!(limiter.try_acquire(later), attempt < 3, "attempt {attempt}");
        }
    }
}
