//! The test uses realistic dates, and reaches expiries that lie far beyond the end of a run.

use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde::{Deserialize, Serialize};

use super::{assert_fails, assert_passes};
use crate::{Context, FailureKind, ProtocolName, StateMachine, StateMachineTest, WallTime, sweep};

const DAY_MS: u64 = 86_400_000;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Grant {
    ForMillis(u64),
    Until(WallTime),
    /// Computes the end in 32 bits.
    Truncated(u32),
}

/// One lease, which later commands do not extend.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Lease {
    until: Option<WallTime>,
    grants: u64,
    panics_on_expiry: bool,
    /// The next run of a task that repeats every second.
    next_cleanup: Option<WallTime>,
}

impl StateMachine for Lease {
    type Command = Grant;
    type Output = u64;

    fn apply(&mut self, grant: Grant, context: &Context) -> u64 {
        let now_ms = context.time.0 / 1_000;
        if self.until.is_none() {
            self.grants += 1;
        }
        self.until.get_or_insert(match grant {
            Grant::ForMillis(millis) => WallTime((now_ms + millis) * 1_000),
            Grant::Until(time) => time,
            Grant::Truncated(millis) => WallTime(u64::from((now_ms as u32).wrapping_add(millis)) * 1_000),
        });
        self.grants
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.until.into_iter().chain(self.next_cleanup).min()
    }

    fn expire(&mut self, now: WallTime) {
        if let Some(next_cleanup) = &mut self.next_cleanup {
            *next_cleanup = WallTime(now.0 + 1_000_000);
        }
        let has_ended = self.until.take_if(|until| *until <= now).is_some();
        assert!(!(has_ended && self.panics_on_expiry), "a bug that stops every node");
    }
}

fn lease_test(lease: Lease, grant: Grant) -> StateMachineTest<Lease> {
    StateMachineTest::new(move || lease.clone(), move |_| grant).seeds(0..1).commands(50)
}

#[test]
fn panic_in_distant_expiry_fails() {
    let phrases = ["At the expiry", "a bug that stops every node"];
    let buggy = Lease { panics_on_expiry: true, ..Lease::default() };
    assert_fails(&lease_test(buggy.clone(), Grant::ForMillis(30_000)), FailureKind::Fatal, &phrases);
    assert_fails(
        &lease_test(buggy.clone(), Grant::ForMillis(DAY_MS)).nodes(1).commands(1),
        FailureKind::Fatal,
        &phrases,
    );
    let with_cleanup = Lease { next_cleanup: Some(WallTime(0)), ..buggy };
    assert_fails(&lease_test(with_cleanup, Grant::ForMillis(365 * DAY_MS)), FailureKind::Fatal, &phrases);
}

/// Each expiry after the first needs a command that follows an expiry.
#[test]
fn commands_continue_after_distant_expiries() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::stride()) {
        let report = assert_passes(&lease_test(Lease::default(), Grant::ForMillis(7 * DAY_MS)).protocol(protocol));
        assert!((2..=4).contains(&report.expiries) && report.restores > 0, "{protocol:?}: {report:?}");
    }
}

#[test]
fn milliseconds_in_32_bits_fail() {
    assert_fails(&lease_test(Lease::default(), Grant::Truncated(1_000)), FailureKind::Expiry, &["64 bits"]);
}

#[test]
fn past_and_unreachable_expiries_pass() {
    let report = assert_passes(&lease_test(Lease::default(), Grant::Until(WallTime(5))));
    assert_eq!(report.expiries, report.commands);
    assert_eq!(assert_passes(&lease_test(Lease::default(), Grant::Until(WallTime(u64::MAX)))).expiries, 0);
}

/// A state machine may assert this guarantee, and WebAssembly cannot catch the panic. So it must also hold in the steps
/// that only the checker takes.
#[test]
fn commands_never_see_expired_data() {
    static SAW_EXPIRED: AtomicBool = AtomicBool::new(false);

    #[derive(Serialize, Deserialize)]
    struct WatchedLease(Lease);

    impl StateMachine for WatchedLease {
        type Command = Grant;
        type Output = u64;

        fn apply(&mut self, grant: Grant, context: &Context) -> u64 {
            SAW_EXPIRED.fetch_or(self.next_expiry().is_some_and(|due| due <= context.time), Relaxed);
            self.0.apply(grant, context)
        }

        fn next_expiry(&self) -> Option<WallTime> {
            self.0.next_expiry()
        }

        fn expire(&mut self, now: WallTime) {
            self.0.expire(now);
        }
    }

    let factory = || WatchedLease(Lease { next_cleanup: Some(WallTime(0)), ..Lease::default() });
    assert_passes(&StateMachineTest::new(factory, |_| Grant::Until(WallTime(5))).seeds(0..1).commands(10));
    assert!(!SAW_EXPIRED.load(Relaxed));
}
