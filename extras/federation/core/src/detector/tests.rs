//! Tests of φ and of the detector's edge cases. The witnesses for its rules are in the simulation.

use super::*;
use crate::topology::Timing;

const SETTINGS: DetectorSettings = Timing::SMALL.detection;
const WATCHED: NodeId = NodeId(2);
/// The time until φ reaches its threshold, rounded up to a tick, plus one probe interval for the indirect probes.
const VERDICT_DELAY_MS: u64 = 1_050;
const ACK: Probe = Probe::Ack { origin: None, leased: true };

fn time_at_ms(millis: u64) -> MonoTime {
    MonoTime(millis * 1_000)
}

fn new_detector() -> Detector {
    let mut detector = Detector::new(NodeId(1), SETTINGS, Timing::SMALL.lease, Rules::default(), time_at_ms(0));
    detector.watch(time_at_ms(0), &[(WATCHED, LogIndex(1))], &[2, 3, 4, 5, 6].map(NodeId));
    detector
}

/// Ticks every 50 ms starting at `start_ms`, with no acks. Returns the time of the verdict in milliseconds.
fn tick_until_verdict(detector: &mut Detector, start_ms: u64) -> u64 {
    for millis in (start_ms..start_ms + 100_000).step_by(50) {
        detector.tick(time_at_ms(millis), |_, _| ());
        if detector.verdicts().next().is_some() {
            return millis;
        }
    }
    panic!("the detector issued no verdict");
}

#[test]
fn phi_matches_normal_distribution_tail() {
    let accrual = Accrual::new(SETTINGS);
    // The mean plus the allowed pause is 500 ms, and the standard deviation is 50 ms.
    for deviations in [0.0, 1.0, 2.1, 3.3, 5.0, 7.6_f64] {
        let density = |step: u32| (-(deviations + (f64::from(step) + 0.5) / 1e3).powi(2) / 2.0).exp();
        let tail = (0..8_000).map(density).sum::<f64>() / 1e3 / core::f64::consts::TAU.sqrt();
        let phi = accrual.phi(TimeDelta(500_000 + (deviations * 50_000.0) as u64));
        assert!((f64::from(phi.0) + 1e3 * tail.log10()).abs() < 5.0, "{phi} at {deviations}");
    }
}

#[test]
fn phi_is_monotonic_and_reaches_threshold_at_timeout() {
    let mut accrual = Accrual::new(SETTINGS);
    for interval in [250_000, 0, 900_000, u64::MAX] {
        accrual.add_sample(TimeDelta(interval));
        assert!((0..64).map(|bits| accrual.phi(TimeDelta(1 << bits))).is_sorted());
        assert_eq!((accrual.phi(TimeDelta(u64::MAX)), accrual.phi(accrual.timeout())), (Phi::MAX, Phi::THRESHOLD));
    }
}

#[test]
fn silent_node_gets_verdict_one_interval_after_suspicion() {
    let mut detector = new_detector();
    assert_eq!(tick_until_verdict(&mut detector, 0), VERDICT_DELAY_MS);
    assert!(matches!(detector.verdicts().next().unwrap().cause, Cause::Silent { helpers: 3, phi: Phi::MAX, .. }));
}

#[test]
fn indirect_ack_clears_verdict() {
    let mut detector = new_detector();
    let now = time_at_ms(tick_until_verdict(&mut detector, 0));
    detector.receive(now, NodeId(3), Probe::AckFor { node: WATCHED, leased: true }, true);
    assert_eq!((detector.verdicts().count(), detector.phi(now, WATCHED)), (0, Some(Phi(0))));
}

#[test]
fn long_outage_does_not_delay_next_verdict() {
    let mut detector = new_detector();
    for millis in (0..=90_000).step_by(250) {
        detector.tick(time_at_ms(millis), |_, _| ());
        if millis <= 30_000 || millis == 90_000 {
            detector.receive(time_at_ms(millis), WATCHED, ACK, true);
        }
    }
    assert!(tick_until_verdict(&mut detector, 90_000) <= 91_100);
}

#[test]
fn local_pause_resets_silence_timer() {
    assert_eq!(tick_until_verdict(&mut new_detector(), 10_000), 10_000 + VERDICT_DELAY_MS);
}

#[test]
fn node_declared_up_starts_without_verdict() {
    let mut detector = new_detector();
    let now = tick_until_verdict(&mut detector, 0);
    detector.watch(time_at_ms(now), &[(WATCHED, LogIndex(7))], &[NodeId(3)]);
    assert_eq!(tick_until_verdict(&mut detector, now), now + VERDICT_DELAY_MS);
}
