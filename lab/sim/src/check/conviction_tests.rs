//! Tests that the checker detects the conviction of an honest node, in isolation and in a full run.
//!
//! This cannot happen in a normal run, because evidence needs signatures and no node can sign for another. The test
//! therefore disables signature checks, so that a Byzantine node can frame others. The victim accepts the forgery too,
//! but it follows the protocol and is therefore honest.

use std::sync::Arc;

use quorumscope_core::crypto::{Hash256, InvalidSignature, SignatureCheck, Verifier};
use quorumscope_core::record::Names;
use quorumscope_core::replica::evidence::Offence;

use super::*;
use crate::check::property::NO_HONEST_CONVICTED;
use crate::scenario::{Run, Scenario};
use crate::sim::Simulation;

#[test]
fn only_conviction_of_honest_node_is_violation() {
    let evidence = Hash256::of(b"two words");
    let conviction = Conviction { culprit: NodeId(2), offence: Offence::TwoValues, evidence, instance: 0 };
    let violation_if_byzantine =
        |byzantine: u32| check_conviction(NodeId(1), &conviction, |node| node != NodeId(byzantine), Names::NONE);
    assert_eq!(violation_if_byzantine(2), None);
    assert_eq!(violation_if_byzantine(3).as_deref(), Some("n1 records the honest node n2 as convicted (two-values)"));
}

/// A verifier that accepts every signature.
#[derive(Debug)]
struct AcceptAll;

impl Verifier for AcceptAll {
    fn verify(&self, _: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        Ok(())
    }
}

/// A scenario in which n2 spreads evidence with forged signatures.
fn framing_scenario(protocol: &str) -> Scenario {
    let text = format!(
        "protocol = \"{protocol}\"\nnodes = 4\nseed = 3\nuntil = \"10s\"\nsigner = \"cheap\"\n\
         [[client]]\nid = \"c1\"\noperations = 100\nkeys = 2\nthink = \"50ms\"\n\
         [[step]]\nat = \"500ms\"\nbyzantine = {{ node = \"n2\", as = [\"forge\"] }}\n"
    );
    Scenario::from_toml(&text).expect("valid scenario")
}

#[test]
#[ignore = "slow without optimisation"]
fn checker_detects_framing_without_signature_checks() {
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let scenario = framing_scenario(protocol);
        let mut verifying_run = Run::new(&scenario).expect("valid scenario");
        verifying_run.run_to_end();
        let coverage = verifying_run.simulation().coverage();
        assert!(
            coverage.attacks_used[crate::adversary::Attack::Forge as usize] > 0 && coverage.forged > 0,
            "{protocol}: forgeries are sent and detected"
        );
        assert_eq!((verifying_run.simulation().violations(), coverage.convictions), (&[][..], 0), "{protocol}");

        let without_signature_checks = |setup| {
            let mut simulation = Simulation::new(setup)?;
            simulation.set_verifier(Arc::new(AcceptAll));
            Ok(simulation)
        };
        let mut run = Run::with_simulation(without_signature_checks, &scenario).expect("valid scenario");
        run.run_to_end();
        let violations = run.simulation().violations();
        let Some(violation) = violations.iter().find(|violation| violation.property == NO_HONEST_CONVICTED) else {
            panic!("{protocol}: {violations:?}");
        };
        assert!(violation.detail.contains("records the honest node"), "{protocol}: {}", violation.detail);
        assert!(!violation.detail.contains("honest node n2"), "{protocol}: n2 is Byzantine: {}", violation.detail);
    }
}
