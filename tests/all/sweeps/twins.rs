//! Tests that twins cause no violation with all rules enabled, and break agreement if certain rules are disabled.

use quorumscope_core::rules::Rule;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::twins::{Bounds, Report, enumerate};

use crate::sweep;

/// The most scenarios that one enumeration runs.
const MAX_SCENARIOS: u32 = 400;

/// With this many partitioned views, there are far more than [`MAX_SCENARIOS`].
const MANY_VIEWS: u32 = 12;

fn enumerate_scenarios(protocol: ProtocolName, rules_off: &[Rule], views: u32, scenarios: u32) -> Report {
    enumerate(protocol, rules_off, Bounds { views, scenarios: scenarios.into(), seed: 1 })
        .expect("the protocol supports twins")
}

#[test]
fn small_spaces_are_enumerated_and_large_sampled() {
    let samples = sweep::cases(MAX_SCENARIOS);
    for protocol in [ProtocolName::HotStuff, ProtocolName::Pbft] {
        let small_space = enumerate_scenarios(protocol, &[], 1, MAX_SCENARIOS);
        let large_space = enumerate_scenarios(protocol, &[], MANY_VIEWS, samples);
        assert_eq!(small_space.scenarios_run, small_space.total_scenarios);
        assert_eq!(large_space.scenarios_run, u64::from(samples));
        assert!(
            small_space.total_scenarios < u64::from(MAX_SCENARIOS)
                && large_space.total_scenarios > u64::from(MAX_SCENARIOS),
            "{small_space:?} {large_space:?}"
        );
        assert!(
            small_space.scenarios_with_commit > 0 && large_space.scenarios_with_commit > 0,
            "{small_space:?} {large_space:?}"
        );
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn twins_preserve_agreement_with_all_rules() {
    for protocol in [ProtocolName::HotStuff, ProtocolName::Pbft] {
        for views in [1, 2, 6, MANY_VIEWS] {
            let report = enumerate_scenarios(protocol, &[], views, sweep::long::cases(MAX_SCENARIOS));
            assert_eq!(report.first_violation, None, "{} {views}", protocol.name());
        }
    }
    let without_certificates = enumerate_scenarios(
        ProtocolName::HotStuff,
        &[Rule::HotStuffTimeoutCertificates],
        MANY_VIEWS,
        sweep::long::cases(MAX_SCENARIOS),
    );
    assert_eq!(without_certificates.first_violation, None);
}

/// Timeout certificates are off too, because they enforce at the leader what these rules enforce at a voter.
#[test]
#[ignore = "slow without optimisation"]
fn twins_break_hotstuff_without_safety_rules() {
    for rule in [Rule::HotStuffSafeNode, Rule::HotStuffConsecutiveViews] {
        let report = enumerate_scenarios(
            ProtocolName::HotStuff,
            &[rule, Rule::HotStuffTimeoutCertificates],
            MANY_VIEWS,
            MAX_SCENARIOS,
        );
        assert!(report.first_violation.is_some(), "{}: {report:?}", rule.name());
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn enumeration_is_deterministic() {
    let rules_off = [Rule::HotStuffSafeNode, Rule::HotStuffTimeoutCertificates];
    let run = || enumerate_scenarios(ProtocolName::HotStuff, &rules_off, MANY_VIEWS, MAX_SCENARIOS);
    assert_eq!(run(), run());
}

#[test]
fn raft_does_not_support_twins() {
    assert_eq!(enumerate(ProtocolName::Raft, &[], Bounds { views: 1, scenarios: 1, seed: 1 }), None);
}
