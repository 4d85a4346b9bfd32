//! Tests that twins cause no violation with all rules enabled, and break agreement if certain rules are disabled.

use quorumscope_core::rules::Rule;

use super::{Bounds, Report, enumerate};
use crate::scenario::ProtocolName;
use crate::sweep;

fn report_of(protocol: ProtocolName, rules_off: &[Rule], views: u32, scenarios: u32) -> Report {
    enumerate(protocol, rules_off, Bounds { views, scenarios: scenarios.into(), seed: 1 })
        .expect("the protocol supports twins")
}

#[test]
fn small_spaces_are_enumerated_and_large_sampled() {
    let samples = sweep::cases(400);
    for protocol in [ProtocolName::HotStuff, ProtocolName::Pbft] {
        let few = report_of(protocol, &[], 1, 400);
        let many = report_of(protocol, &[], 12, samples);
        assert_eq!((few.run, many.run), (few.all, samples.into()));
        assert!(few.all < 400 && many.all > 400, "{few:?} {many:?}");
        assert!(few.committed > 0 && many.committed > 0, "{few:?} {many:?}");
    }
}

#[test]
fn twins_preserve_agreement_with_all_rules() {
    for protocol in [ProtocolName::HotStuff, ProtocolName::Pbft] {
        for views in [1, 2, 6, 12] {
            let report = report_of(protocol, &[], views, sweep::cases(400));
            assert_eq!(report.broken, None, "{} {views}", protocol.name());
        }
    }
    let masked = report_of(ProtocolName::HotStuff, &[Rule::HotStuffTimeoutCertificates], 12, sweep::cases(400));
    assert_eq!(masked.broken, None);
}

/// Timeout certificates are off too, because they enforce at the leader what these rules enforce at a voter.
#[test]
fn twins_break_hotstuff_without_safety_rules() {
    for rule in [Rule::HotStuffSafeNode, Rule::HotStuffConsecutiveViews] {
        let report = report_of(ProtocolName::HotStuff, &[rule, Rule::HotStuffTimeoutCertificates], 12, 400);
        assert!(report.broken.is_some(), "{}: {report:?}", rule.name());
    }
}

#[test]
fn enumeration_is_deterministic() {
    let rules_off = [Rule::HotStuffSafeNode, Rule::HotStuffTimeoutCertificates];
    let run = || report_of(ProtocolName::HotStuff, &rules_off, 12, 400);
    assert_eq!(run(), run());
}

#[test]
fn raft_does_not_support_twins() {
    assert_eq!(enumerate(ProtocolName::Raft, &[], Bounds { views: 1, scenarios: 1, seed: 1 }), None);
}
