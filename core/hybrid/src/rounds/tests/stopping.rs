//! The history computed from any quorum of stop statements contains all committed entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{NodeId, Sequence};
use quorumscope_testing::cluster::{FAULTY, n};
use quorumscope_testing::{costly_seeds, sign, sweep};

use super::Cluster;
use super::safety::domain;
use crate::history::{Stop, begin, is_quorum};
use crate::rounds::ChainLink;

/// The links that any replica holds, by hash.
fn links(cluster: &Cluster) -> BTreeMap<Hash256, Arc<ChainLink>> {
    let held = cluster.nodes.values().flat_map(|node| node.protocol().chain.all());
    held.map(|link| (link.hash(), Arc::clone(link))).collect()
}

/// Whether the history that ends at `end` contains the link `at`.
fn holds(links: &BTreeMap<Hash256, Arc<ChainLink>>, end: Option<(Sequence, Hash256)>, at: (Sequence, Hash256)) -> bool {
    let Some((mut sequence, mut hash)) = end else { return false };
    while sequence > at.0 {
        let Some(link) = links.get(&hash) else { return false };
        (sequence, hash) = (Sequence(link.sequence().0 - 1), link.previous());
    }
    (sequence, hash) == at
}

fn stop(cluster: &mut Cluster, node: NodeId) -> Option<Arc<Stop>> {
    cluster.act(node, |replica, now, out| replica.stop(now, out));
    cluster.replica(node.0).statement()
}

/// The last link that each honest replica has executed. Each has a commit certificate.
fn executed(cluster: &Cluster) -> Vec<(Sequence, Hash256)> {
    let replicas = cluster.honest().map(|node| node.protocol()).filter(|replica| replica.committed > Sequence(0));
    replicas.filter_map(|replica| Some((replica.committed, replica.chain.hash_at(replica.committed)?))).collect()
}

/// All subsets of this size.
fn subsets(stops: &[Arc<Stop>], needed: usize) -> Vec<Vec<Arc<Stop>>> {
    let all = 0..1u32 << stops.len();
    let of = |set: u32| {
        stops.iter().enumerate().filter(move |(at, _)| set & (1 << at) != 0).map(|(_, stop)| Arc::clone(stop))
    };
    all.filter(|set| set.count_ones() as usize == needed).map(|set| of(set).collect()).collect()
}

/// A Byzantine node's stop statement: well formed, but without any certificate or checkpoint.
fn poor(of: NodeId, mut stop: Stop) -> Arc<Stop> {
    (stop.prepared, stop.stable) = (None, None);
    stop.signature = sign(of, &stop.statement(&domain()));
    Arc::new(stop)
}

/// A random run with one Byzantine node, in which each replica stops at a different time. Returns the number of
/// committed links.
fn stopped_run(nodes: u32, seed: u64) -> u64 {
    let byzantine = n(1 + (seed % u64::from(nodes)) as u32);
    let mut cluster = Cluster::new(nodes, seed).with_byzantine(vec![byzantine]);
    cluster.network = FAULTY;
    for number in 1..=12 {
        let to = cluster.any_node();
        cluster.submit_at(&[to], 1 + number % 3, &[number]);
        cluster.pause(120);
    }
    let mut stops = Vec::new();
    for node in (1..=nodes).map(n) {
        stops.extend(stop(&mut cluster, node));
        cluster.pause(60);
    }
    // Deliver the messages in flight; they must not affect the result.
    cluster.run(1_000);
    cluster.assert_agreement();
    let lied = |stop: Arc<Stop>| if stop.replica == byzantine { poor(byzantine, (*stop).clone()) } else { stop };
    let stops: Vec<Arc<Stop>> = stops.into_iter().map(lied).collect();
    let quorum = ByzantineQuorum::of(&cluster.voters(), false);
    let (links, executed) = (links(&cluster), executed(&cluster));
    for set in subsets(&stops, quorum.needed() as usize) {
        assert!(is_quorum(&set, &quorum, None));
        let beginning = begin(&set);
        let mut backwards = set.clone();
        backwards.reverse();
        assert_eq!(begin(&backwards).end(), beginning.end(), "the order of the statements makes no difference");
        for at in &executed {
            assert!(holds(&links, beginning.end(), *at), "seed {seed}: {at:?} is lost by {beginning:?}");
        }
    }
    executed.iter().map(|(sequence, _)| sequence.0).max().unwrap_or(0)
}

/// Any quorum of stop statements covers every committed entry (docs/reference/hybrid.md, section 4).
#[test]
fn any_stop_quorum_covers_all_committed_entries() {
    for (nodes, seeds, least) in [(4, 0..300, 1_000), (7, 0..40, 100)] {
        let committed: u64 = costly_seeds(seeds).map(|seed| stopped_run(nodes, seed)).sum();
        assert!(committed > least || !sweep::is_whole(), "{nodes} replicas have committed {committed} links");
    }
}

/// With the rule disabled, a replica signs its stop statement and then helps to commit further entries.
#[test]
fn stopped_replica_sends_no_acks() {
    let run = |mut cluster: Cluster| {
        let stops: Vec<Arc<Stop>> = [2, 3, 4].map(n).into_iter().filter_map(|node| stop(&mut cluster, node)).collect();
        cluster.submit_one(1, &[1]);
        cluster.run(200);
        let links = links(&cluster);
        executed(&cluster).iter().all(|at| holds(&links, begin(&stops).end(), *at))
    };
    assert!(run(Cluster::new(4, 1)));
    assert!(!run(Cluster::without(4, 1, Rule::HybridStopEndsAcks)));
}

/// docs/reference/hybrid.md, section 4: a stopped replica sends no further acknowledgements in that instance, even
/// after a restart.
#[test]
fn stopped_replica_sends_no_acks_after_restart() {
    let mut cluster = Cluster::new(4, 1);
    for node in [2, 3, 4].map(n) {
        stop(&mut cluster, node);
    }
    cluster.run(50);
    [2, 3, 4].iter().for_each(|node| cluster.restart(*node));
    cluster.submit_at(&[1, 2, 3, 4].map(n), 1, &[1]);
    cluster.run(5_000);
    assert!((1..=4).all(|node| cluster.replica(node).committed() == Sequence(0)));
    assert!((2..=4).all(|node| cluster.replica(node).has_stopped()));
    let acknowledged = |from: u32| cluster.promised.keys().any(|(node, about)| *node == n(from) && about[0] < 3);
    assert!((2..=4).all(|node| !acknowledged(node)));
}

/// A stop statement must prove its certificate and its checkpoint. No replica counts twice.
#[test]
fn stop_set_requires_quorum_and_valid_certificates() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=5 {
        cluster.submit_one(1, &[number]);
    }
    cluster.run(300);
    let stops: Vec<Arc<Stop>> = (1..=4).map(n).filter_map(|node| stop(&mut cluster, node)).collect();
    let quorum = ByzantineQuorum::of(&cluster.voters(), false);
    assert!(
        is_quorum(&stops, &quorum, None)
            && is_quorum(&stops[..3], &quorum, None)
            && !is_quorum(&stops[..2], &quorum, None)
    );
    let twice = [&stops[0], &stops[0], &stops[1]].map(Arc::clone);
    assert!(!is_quorum(&twice, &quorum, None));
    let mut thin = (*stops[2]).clone();
    let mut prepared = (**thin.prepared.as_ref().expect("something is prepared")).clone();
    prepared.acks.pop();
    thin.prepared = Some(Arc::new(prepared));
    assert!(!is_quorum(&[Arc::clone(&stops[0]), Arc::clone(&stops[1]), Arc::new(thin)], &quorum, None));
    let mut claims = Vec::new();
    stops[0].claims(&domain(), &mut claims);
    assert!(claims.len() > 3, "the statement and each signature in its certificates");
}
