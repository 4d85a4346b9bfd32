//! The cluster detects a Byzantine node, convicts it, and never lets it lead again. No honest replica is convicted.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Family, Hash256};
use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::evidence::{Attestation, Evidence, Offence, SignedAttestation};
use quorumscope_pbft::testing::pbft_settings;
use quorumscope_testing::cluster::{node_id, settings};
use quorumscope_testing::evidence::{AttestationLog, Tally};
use quorumscope_testing::{costly_seeds, sign, sweep};

use super::returning::{all_in_instance, short_dwell_cluster};
use super::switching::run_with_switch;
use super::{Cluster, Message, rounds_instance};
use crate::Phase;
use crate::accuse::{attestations_in_rounds, attestations_in_stop};
use crate::rounds::Mark;

fn hybrid_domain(instance: u64) -> Domain {
    Domain { instance, family: Family::Hybrid, ..pbft_settings(settings(4)).domain() }
}

/// Evidence that `culprit` acknowledged two histories at the same sequence number in an instance's first term. The
/// statements are signed by `signer`.
fn equivocation_evidence(culprit: NodeId, signer: NodeId, instance: u64) -> Arc<Evidence> {
    let domain = hybrid_domain(instance);
    let signed_ack = |byte: u8| {
        let attestation = Attestation::Acknowledged {
            mark: Mark { term: Term(0), sequence: Sequence(1), hash: Hash256([byte; 32]) },
            named: None,
        };
        let signature = sign(signer, &attestation.statement(&domain));
        SignedAttestation { attestation, signature }
    };
    Arc::new(
        Evidence::from_attestations(culprit, &domain, signed_ack(1), Some(signed_ack(2))).expect("a contradiction"),
    )
}

/// Collects the attestations in the first era's two-round messages and stop statements.
fn collect_attestations(cluster: &Cluster) -> AttestationLog {
    let domain = hybrid_domain(0);
    let mut attestations = AttestationLog::default();
    let mut record = |signer, signed| attestations.record(&domain, signer, signed);
    for (from, _, message) in &cluster.sent {
        match message {
            Message::Rounds(message) => attestations_in_rounds(message, *from, &mut record),
            Message::Stop(stop) => attestations_in_stop(stop, &mut record),
            _ => {}
        }
    }
    attestations
}

#[test]
fn only_byzantine_replicas_are_convicted() {
    let mut tally = Tally::default();
    for seed in costly_seeds(0..120) {
        let nodes = if seed % 5 == 4 { 7 } else { 4 };
        let byzantine_nodes = if seed % 3 == 2 { vec![] } else { vec![node_id(1 + (seed % 4) as u32)] };
        let mut cluster = Cluster::new(nodes, seed).with_byzantine(byzantine_nodes.clone());
        run_with_switch(&mut cluster);
        collect_attestations(&cluster).assert_convicts_only(&hybrid_domain(0), &byzantine_nodes, seed, &mut tally);
    }
    if sweep::long::is_complete() {
        assert_eq!(tally.offences, [Offence::TwoHistories, Offence::HidHistory, Offence::TwoStops].into());
        tally.assert_above(4_000, 40);
    }
}

fn convicted_nodes(cluster: &Cluster, node: u32) -> Vec<NodeId> {
    cluster.node(node).machine().convictions().iter().map(|conviction| conviction.culprit).collect()
}

fn cluster_with_history(seed: u64) -> Cluster {
    let mut cluster = short_dwell_cluster(4, seed);
    for number in 1..=5 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.run_millis(100);
    cluster
}

/// docs/reference/hybrid.md, sections 4 and 5: one piece of evidence stops the two-round protocol on every replica that
/// receives it. PBFT commits the conviction, and the next era has a different leader.
#[test]
fn evidence_triggers_switch_conviction_and_return() {
    let mut cluster = cluster_with_history(3);
    let evidence = equivocation_evidence(node_id(1), node_id(1), 0);
    cluster.step(node_id(2), Input::Receive { from: node_id(3), message: Message::Evidence(Arc::clone(&evidence)) });

    let all_convict = |cluster: &Cluster| (1..=4).all(|node| convicted_nodes(cluster, node) == [node_id(1)]);
    assert!(
        cluster.run_until(20_000, all_convict),
        "{:?}",
        (1..=4).map(|node| convicted_nodes(&cluster, node)).collect::<Vec<_>>()
    );
    assert!((1..=4).all(|node| cluster.replica(node).phase() == Phase::Bft));

    // The next era runs without the culprit as its leader.
    cluster.wait_for(60_000, |cluster| all_in_instance(cluster, rounds_instance(1)));
    cluster.submit_to_first_voter(1, &[100]);
    cluster.wait_for(20_000, Cluster::all_done);
    assert!((1..=4).all(|node| cluster.replica(node).status().leader != Some(node_id(1))), "n1 never leads");

    // More evidence against the same replica changes nothing, whatever its era.
    for instance in [0, 3] {
        let evidence = equivocation_evidence(node_id(1), node_id(1), instance);
        let message = Message::Later { era: 1, message: Box::new(Message::Evidence(evidence)) };
        cluster.step(node_id(3), Input::Receive { from: node_id(1), message });
    }
    cluster.run_millis(3_000);
    assert!(all_in_instance(&cluster, rounds_instance(1)), "a decided conviction causes no switch");
    cluster.assert_agreement();

    // A restarted replica recovers the conviction from storage.
    cluster.restart(4);
    assert!(cluster.run_until(20_000, |cluster| {
        let convictions = cluster.replica(4).replica_status().convictions;
        convictions.iter().map(|conviction| conviction.culprit).eq([node_id(1)])
    }));
    assert_eq!(convicted_nodes(&cluster, 4), [node_id(1)]);
}

/// Evidence from an older era does not stop the two-round protocol, which commits the conviction itself.
#[test]
fn older_era_evidence_convicts_without_switch() {
    let mut cluster = cluster_with_history(4);
    let message = Message::Evidence(equivocation_evidence(node_id(1), node_id(1), 0));
    cluster.step(node_id(2), Input::Receive { from: node_id(3), message });
    cluster.wait_for(60_000, |cluster| all_in_instance(cluster, rounds_instance(1)));

    // In era 1, evidence from era 0 arrives.
    let late_evidence = Message::Evidence(equivocation_evidence(node_id(4), node_id(4), 2));
    let message = Message::Later { era: 1, message: Box::new(late_evidence) };
    cluster.step(node_id(2), Input::Receive { from: node_id(4), message });
    let all_convict_both =
        |cluster: &Cluster| (1..=4).all(|node| convicted_nodes(cluster, node) == [node_id(1), node_id(4)]);
    assert!(cluster.run_until(20_000, all_convict_both), "{:?}", convicted_nodes(&cluster, 2));
    assert!(all_in_instance(&cluster, rounds_instance(1)), "no switch occurs");
    cluster.assert_agreement();
}

/// A Byzantine node forges statements to frame another replica. Signature verification fails, and nothing changes.
#[test]
fn forged_evidence_convicts_nobody() {
    let mut cluster = cluster_with_history(5);
    for node in 1..=3 {
        cluster.inject_message(
            node_id(4),
            node_id(node),
            Message::Evidence(equivocation_evidence(node_id(2), node_id(4), 0)),
        );
    }
    cluster.run_millis(5_000);
    assert!((1..=4).all(|node| convicted_nodes(&cluster, node).is_empty()));
    assert!((1..=4).all(|node| cluster.replica(node).phase() == Phase::Rounds));
}
