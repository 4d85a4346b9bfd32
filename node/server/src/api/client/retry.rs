//! The retry policy of all requests: which endpoint to try, and when.
//!
//! A request first goes to one endpoint. After a failure it goes to the leader, if the response names one, and
//! otherwise to the next endpoint. Once the request is *late*, it is hedged: all endpoints are tried concurrently
//! (Dean and Barroso, "The Tail at Scale"). So any number of hung nodes delays it only once.
//!
//! [`Schedule`] decides and has no I/O. [`Attempts`] runs it. The caller judges the responses, and must make concurrent
//! attempts safe.

use std::future::{Ready, ready};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{Join, join};
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

/// A request is late after this long, or after a quarter of its timeout if that is shorter.
pub(super) const LATE_AFTER: Duration = Duration::from_secs(1);

/// Timeout for a single attempt. It exceeds the node's default request timeout of 5 s, after which the node returns
/// 504.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);

/// How long a caller waits beyond its deadline for an error that is more specific than a timeout.
pub(super) const GRACE_PERIOD: Duration = Duration::from_millis(250);

/// The delay before an endpoint is tried again. It doubles with each failure, up to the maximum.
pub(super) const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_millis(200);

/// Redirects add no endpoint beyond this number, which bounds the connections that a faulty node can cause.
const MAX_ENDPOINTS: usize = 256;

/// The attempts of one request. Dropping it cancels those in flight, which a node may still execute.
pub(super) struct Attempts<S, F: Future> {
    pub(super) schedule: Schedule,
    started_at: Instant,
    start_attempt: S,
    in_flight: FuturesUnordered<Join<Ready<String>, F>>,
}

/// Decides when each endpoint is tried. All times are measured from the start of the request.
pub(super) struct Schedule {
    endpoints: Vec<EndpointState>,
    timeout: Duration,
}

struct EndpointState {
    url: String,
    /// Whether the endpoint is tried without a redirect.
    is_in_rotation: bool,
    /// Whether the next attempt should go here.
    is_preferred: bool,
    in_flight_since: Option<Duration>,
    ready_at: Duration,
    backoff: Duration,
}

/// The time after which a request with this timeout is hedged.
pub(super) fn late_after(timeout: Duration) -> Duration {
    LATE_AFTER.min(timeout / 4)
}

impl<S: FnMut(String) -> F, F: Future> Attempts<S, F> {
    /// `start_attempt` makes one attempt at a base URL. Each attempt needs its own timeout.
    pub(super) fn new(schedule: Schedule, start_attempt: S) -> Self {
        Self { schedule, started_at: Instant::now(), start_attempt, in_flight: FuturesUnordered::new() }
    }

    /// Returns the endpoint and the output of the next attempt that ends. Calling it again treats that attempt as
    /// failed. Returns `None` if no attempt is in flight or will start.
    pub(super) async fn next(&mut self) -> Option<(String, F::Output)> {
        loop {
            let now = self.started_at.elapsed();
            while let Some(url) = self.schedule.start_due_attempt(now) {
                self.in_flight.push(join(ready(url.clone()), (self.start_attempt)(url)));
            }
            let due_at = self.schedule.next_attempt(now).map(|(_, due_at)| due_at);
            tokio::select! {
                biased;
                Some((url, output)) = self.in_flight.next() => {
                    self.schedule.on_attempt_ended(self.started_at.elapsed(), &url);
                    return Some((url, output));
                }
                () = sleep_until(self.started_at + due_at.unwrap_or_default()), if due_at.is_some() => {}
                else => return None,
            }
        }
    }
}

impl Schedule {
    /// Begins at `first`, which need not be one of `urls`. No attempt starts after `timeout`.
    pub(super) fn new<'a>(urls: impl IntoIterator<Item = &'a String>, first: &str, timeout: Duration) -> Self {
        let mut schedule = Self { endpoints: Vec::new(), timeout };
        schedule.redirect(first);
        for url in urls {
            match schedule.endpoint_mut(url) {
                Some(endpoint) => endpoint.is_in_rotation = true,
                None => schedule.endpoints.push(EndpointState { is_in_rotation: true, ..EndpointState::new(url) }),
            }
        }
        schedule
    }

    /// Tries `url` next, unless an attempt there is in flight.
    pub(super) fn redirect(&mut self, url: &str) {
        if let Some(endpoint) = self.endpoint_mut(url) {
            endpoint.is_preferred = endpoint.in_flight_since.is_none();
        } else if self.endpoints.len() < MAX_ENDPOINTS {
            self.endpoints.push(EndpointState { is_preferred: true, ..EndpointState::new(url) });
        }
    }

    /// Stops retrying at `url`.
    pub(super) fn exclude(&mut self, url: &str) {
        if let Some(endpoint) = self.endpoint_mut(url) {
            endpoint.is_in_rotation = false;
        }
    }

    /// The endpoint whose attempt began before the request was late, and is still in flight.
    pub(super) fn straggler(&self) -> Option<&str> {
        let is_early = |since| since < late_after(self.timeout);
        let endpoint = self.endpoints.iter().find(|endpoint| endpoint.in_flight_since.is_some_and(is_early))?;
        Some(&endpoint.url)
    }

    /// Returns an endpoint to try at `now`, and marks it as in flight.
    fn start_due_attempt(&mut self, now: Duration) -> Option<String> {
        let (position, due_at) = self.next_attempt(now)?;
        if due_at > now {
            return None;
        }
        let endpoint = &mut self.endpoints[position];
        endpoint.in_flight_since = Some(now);
        endpoint.is_preferred = false;
        Some(endpoint.url.clone())
    }

    /// The position of the next endpoint and the time at which to try it, unless an attempt ends before then.
    fn next_attempt(&self, now: Duration) -> Option<(usize, Duration)> {
        let has_attempt_in_flight = self.endpoints.iter().any(|endpoint| endpoint.in_flight_since.is_some());
        let earliest_start = if has_attempt_in_flight { now.max(late_after(self.timeout)) } else { now };

        let candidates = self.endpoints.iter().enumerate().filter(|(_, endpoint)| endpoint.is_candidate());
        // The earliest endpoint wins, then a preferred one, then the one that has been ready for longest.
        let (position, endpoint) = candidates.min_by_key(|(_, endpoint)| {
            (endpoint.ready_at.max(earliest_start), !endpoint.is_preferred, endpoint.ready_at)
        })?;
        let due_at = endpoint.ready_at.max(earliest_start);
        if due_at > self.timeout {
            return None;
        }
        Some((position, due_at))
    }

    fn on_attempt_ended(&mut self, now: Duration, url: &str) {
        if let Some(endpoint) = self.endpoint_mut(url) {
            endpoint.in_flight_since = None;
            endpoint.ready_at = now + endpoint.backoff;
            endpoint.backoff = MAX_BACKOFF.min(endpoint.backoff * 2);
        }
    }

    fn endpoint_mut(&mut self, url: &str) -> Option<&mut EndpointState> {
        self.endpoints.iter_mut().find(|endpoint| endpoint.url == url)
    }
}

impl EndpointState {
    fn new(url: &str) -> Self {
        Self {
            url: url.into(),
            is_in_rotation: false,
            is_preferred: false,
            in_flight_since: None,
            ready_at: Duration::ZERO,
            backoff: MIN_BACKOFF,
        }
    }

    fn is_candidate(&self) -> bool {
        self.in_flight_since.is_none() && (self.is_in_rotation || self.is_preferred)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists the attempts at the endpoints a to d, with their times in milliseconds. The endpoints in `failing` fail at
    /// once and redirect to `leader`. The others hang.
    fn attempt_timeline(first: &str, failing: &str, leader: Option<&str>, timeout_ms: u64) -> String {
        let urls = ["a", "b", "c", "d"].map(String::from);
        let mut schedule = Schedule::new(&urls, first, Duration::from_millis(timeout_ms));
        let mut started = Vec::new();
        let mut now = Duration::ZERO;
        while let Some((_, due_at)) = schedule.next_attempt(now) {
            now = due_at;
            let url = schedule.start_due_attempt(now).unwrap();
            started.push(format!("{url}{}", now.as_millis()));
            if failing.contains(&url) {
                schedule.on_attempt_ended(now, &url);
                if let Some(leader) = leader {
                    schedule.redirect(leader);
                }
            }
        }
        started.join(" ")
    }

    #[test]
    fn hung_endpoints_delay_request_once() {
        assert_eq!(attempt_timeline("b", "", None, 10_000), "b0 a1000 c1000 d1000");
        assert_eq!(attempt_timeline("b", "", None, 400), "b0 a100 c100 d100");
    }

    #[test]
    fn failing_endpoint_backs_off_until_timeout() {
        assert_eq!(attempt_timeline("a", "a", None, 800), "a0 b0 c200 d200 a200 a300 a500 a700");
    }

    #[test]
    fn hung_leader_gets_one_attempt() {
        assert_eq!(attempt_timeline("a", "a", Some("d"), 400), "a0 d0 b100 c100 a100 a200 a400");
    }

    #[test]
    fn unlisted_endpoint_is_tried_only_after_redirect() {
        assert_eq!(attempt_timeline("x", "x", None, 10_000), "x0 a0 b1000 c1000 d1000");
        assert_eq!(attempt_timeline("a", "a", Some("x"), 100), "a0 x0 b25 c25 d25 a50");
    }

    #[test]
    fn redirect_loop_starves_no_endpoint() {
        assert_eq!(attempt_timeline("a", "abcd", Some("a"), 100), "a0 b0 c0 d0 a50 b50 c50 d50");
    }
}
