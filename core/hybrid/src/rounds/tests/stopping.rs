//! The history computed from any quorum of stop statements contains all committed entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{NodeId, Sequence};
use quorumscope_testing::cluster::{FAULTY, node_id};
use quorumscope_testing::{costly_seeds, sign, sweep};

use super::Cluster;
use super::safety::rounds_domain;
use crate::history::{Stop, compute_start_history, is_stop_quorum};
use crate::rounds::ChainLink;
use crate::testing::{ACK_PROMISE, VOTE_PROMISE};

/// The links that any replica holds, by hash.
fn stored_links(cluster: &Cluster) -> BTreeMap<Hash256, Arc<ChainLink>> {
    let stored = cluster.nodes.values().flat_map(|node| node.protocol().chain.all_links());
    stored.map(|link| (link.hash(), Arc::clone(link))).collect()
}

/// Whether the history that ends at `end` contains the link `target`.
fn history_contains(
    links: &BTreeMap<Hash256, Arc<ChainLink>>,
    end: Option<(Sequence, Hash256)>,
    target: (Sequence, Hash256),
) -> bool {
    let Some((mut sequence, mut hash)) = end else { return false };
    let (target_sequence, target_hash) = target;
    while sequence > target_sequence {
        let Some(link) = links.get(&hash) else { return false };
        sequence = Sequence(link.sequence().0 - 1);
        hash = link.previous();
    }
    sequence == target_sequence && hash == target_hash
}

fn stop_replica(cluster: &mut Cluster, node: NodeId) -> Option<Arc<Stop>> {
    cluster.act(node, |replica, now, out| replica.stop(now, out));
    cluster.replica(node.0).stop_statement()
}

/// The last link that each honest replica has executed. Each has a commit certificate.
fn last_executed_links(cluster: &Cluster) -> Vec<(Sequence, Hash256)> {
    let mut links = Vec::new();
    for node in cluster.honest_replicas() {
        let replica = node.protocol();
        if replica.committed > Sequence(0)
            && let Some(hash) = replica.chain.hash_at(replica.committed)
        {
            links.push((replica.committed, hash));
        }
    }
    links
}

/// All subsets of `stops` that have `size` elements.
fn subsets(stops: &[Arc<Stop>], size: usize) -> Vec<Vec<Arc<Stop>>> {
    let mut subsets = Vec::new();
    for mask in 0..1u32 << stops.len() {
        if mask.count_ones() as usize == size {
            let indexes = (0..stops.len()).filter(|index| mask & (1 << index) != 0);
            subsets.push(indexes.map(|index| Arc::clone(&stops[index])).collect());
        }
    }
    subsets
}

/// A Byzantine node's stop statement: well formed, but without any certificate or checkpoint.
fn without_certificates(signer: NodeId, mut stop: Stop) -> Arc<Stop> {
    stop.prepared = None;
    stop.stable = None;
    stop.signature = sign(signer, &stop.statement(&rounds_domain()));
    Arc::new(stop)
}

/// A random run with one Byzantine node, in which each replica stops at a different time. Returns the number of
/// committed links.
fn run_with_staggered_stops(nodes: u32, seed: u64) -> u64 {
    let byzantine = node_id(1 + (seed % u64::from(nodes)) as u32);
    let mut cluster = Cluster::new(nodes, seed).with_byzantine(vec![byzantine]);
    cluster.network = FAULTY;
    for number in 1..=12 {
        let to = cluster.random_node();
        cluster.submit_at(&[to], 1 + number % 3, &[number]);
        cluster.run_random_duration(120);
    }

    let mut stops = Vec::new();
    for node in (1..=nodes).map(node_id) {
        if let Some(statement) = stop_replica(&mut cluster, node) {
            stops.push(if statement.replica == byzantine {
                without_certificates(byzantine, (*statement).clone())
            } else {
                statement
            });
        }
        cluster.run_random_duration(60);
    }

    // Deliver the messages in flight; they must not affect the result.
    cluster.run_millis(1_000);
    cluster.assert_agreement();

    let quorum = ByzantineQuorum::new(&cluster.voters(), false);
    let links = stored_links(&cluster);
    let executed = last_executed_links(&cluster);
    for stop_set in subsets(&stops, quorum.needed() as usize) {
        assert!(is_stop_quorum(&stop_set, &quorum, None));
        let history = compute_start_history(&stop_set);
        let mut reversed = stop_set.clone();
        reversed.reverse();
        assert_eq!(
            compute_start_history(&reversed).end(),
            history.end(),
            "the order of the statements makes no difference"
        );
        for link in &executed {
            assert!(history_contains(&links, history.end(), *link), "seed {seed}: {link:?} is lost by {history:?}");
        }
    }
    executed.iter().map(|(sequence, _)| sequence.0).max().unwrap_or(0)
}

/// Any quorum of stop statements covers every committed entry (docs/reference/hybrid.md, section 4).
#[test]
fn any_stop_quorum_covers_all_committed_entries() {
    for (nodes, seeds, min_links) in [(4, 0..300, 1_000), (7, 0..40, 100)] {
        let committed: u64 = costly_seeds(seeds).map(|seed| run_with_staggered_stops(nodes, seed)).sum();
        assert!(
            committed > min_links || !sweep::long::is_complete(),
            "{nodes} replicas have committed {committed} links"
        );
    }
}

/// With the rule disabled, a replica signs its stop statement and then helps to commit further entries.
#[test]
fn stopped_replica_sends_no_acks() {
    let history_covers_commits = |mut cluster: Cluster| {
        let stops: Vec<Arc<Stop>> =
            [2, 3, 4].map(node_id).into_iter().filter_map(|node| stop_replica(&mut cluster, node)).collect();
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(200);
        let links = stored_links(&cluster);
        last_executed_links(&cluster)
            .iter()
            .all(|link| history_contains(&links, compute_start_history(&stops).end(), *link))
    };
    assert!(history_covers_commits(Cluster::new(4, 1)));
    assert!(!history_covers_commits(Cluster::without_rule(4, 1, Rule::HybridStopEndsAcks)));
}

/// docs/reference/hybrid.md, section 4: a stopped replica sends no further acknowledgements in that instance, even
/// after a restart.
#[test]
fn stopped_replica_sends_no_acks_after_restart() {
    let mut cluster = Cluster::new(4, 1);
    for node in [2, 3, 4].map(node_id) {
        stop_replica(&mut cluster, node);
    }
    cluster.run_millis(50);
    for node in [2, 3, 4] {
        cluster.restart(node);
    }
    cluster.submit_at(&[1, 2, 3, 4].map(node_id), 1, &[1]);
    cluster.run_millis(5_000);
    assert!((1..=4).all(|node| cluster.replica(node).committed() == Sequence(0)));
    assert!((2..=4).all(|node| cluster.replica(node).has_stopped()));

    let is_ack_or_vote = |kind: u64| kind == ACK_PROMISE || kind == VOTE_PROMISE;
    let has_promised =
        |from: u32| cluster.promised.keys().any(|(node, key)| *node == node_id(from) && is_ack_or_vote(key[0]));
    assert!((2..=4).all(|node| !has_promised(node)));
}

/// A stop statement must prove its certificate and its checkpoint. No replica counts twice.
#[test]
fn stop_set_requires_quorum_and_valid_certificates() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=5 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.run_millis(300);
    let stops: Vec<Arc<Stop>> = (1..=4).map(node_id).filter_map(|node| stop_replica(&mut cluster, node)).collect();
    let quorum = ByzantineQuorum::new(&cluster.voters(), false);
    assert!(is_stop_quorum(&stops, &quorum, None));
    assert!(is_stop_quorum(&stops[..3], &quorum, None));
    assert!(!is_stop_quorum(&stops[..2], &quorum, None));

    let with_duplicate = [&stops[0], &stops[0], &stops[1]].map(Arc::clone);
    assert!(!is_stop_quorum(&with_duplicate, &quorum, None));

    let mut unproven = (*stops[2]).clone();
    let mut prepared = (**unproven.prepared.as_ref().expect("something is prepared")).clone();
    prepared.acks.pop();
    unproven.prepared = Some(Arc::new(prepared));
    assert!(!is_stop_quorum(&[Arc::clone(&stops[0]), Arc::clone(&stops[1]), Arc::new(unproven)], &quorum, None));

    let mut claims = Vec::new();
    stops[0].claims(&rounds_domain(), &mut claims);
    assert!(claims.len() > 3, "the statement and each signature in its certificates");
}
