//! Tests that all Byzantine protocols adapt to slow links and replace slow leaders, but keep healthy ones.

use std::sync::Arc;

use quorumscope_testing::adapters::TestProtocol;
use quorumscope_testing::cluster::{Cluster, FAULT_FREE, node_id, rules_with};
use quorumscope_testing::{bundle, sign};

use crate::crypto::Family;
use crate::protocol::Input;
use crate::protocols::hotstuff::{self, HotStuff};
use crate::protocols::hybrid::rounds::{self, Wish};
use crate::protocols::hybrid::{self, Hybrid, Phase};
use crate::protocols::pbft::{self, Pbft};
use crate::replica::{Bundle, Probe};
use crate::rules::{Rule, Switches};
use crate::types::{NodeId, Sequence, Term, TimeDelta};

/// One-way delays of 200 ms. No protocol can finish a view within the initial timeout of 300 ms.
const SLOW_LINKS: (u64, u64) = (200_000, 210_000);

/// The client's pause between requests, in milliseconds.
const THINK_MS: u64 = 100;

#[easy_ext::ext]
impl<S: TestProtocol> Cluster<S> {
    /// Sends `count` requests to the replicas `to`, each after the previous one has completed. Returns the mean
    /// latency in milliseconds.
    fn serve_requests(&mut self, to: &[u32], count: u64) -> u64 {
        let to: Vec<NodeId> = to.iter().copied().map(node_id).collect();
        let mut waited_us = 0;
        self.retry_ms = Some(1_000);
        for _ in 0..count {
            let started = self.now;
            self.submit_at(&to, 1, &[self.accepted_replies().len() as u64 + 1]);
            self.wait_for(30_000, Self::all_done);
            waited_us += self.now - started;
            self.run_millis(THINK_MS);
        }
        waited_us / count / 1_000
    }

    /// The highest term of an honest replica.
    fn highest_term(&self) -> u64 {
        self.honest_replicas().map(|node| node.protocol().status().term.0).max().unwrap_or_default()
    }
}

const ALL_NODES: &[u32] = &[1, 2, 3, 4];

fn views_stop_changing_on_slow_links<S: TestProtocol>(rule: Rule) {
    for is_rule_on in [true, false] {
        let mut cluster = Cluster::<S>::with_rules(4, 1, rules_with(rule, is_rule_on));
        cluster.network.delay = SLOW_LINKS;
        cluster.serve_requests(ALL_NODES, 4);
        let settled_term = cluster.highest_term();
        cluster.serve_requests(ALL_NODES, 6);
        // Without its rule, the hybrid escapes to PBFT, whose terms are higher than any of the two-round protocol.
        assert_eq!(
            cluster.highest_term() == settled_term && settled_term < 8,
            is_rule_on,
            "from term {settled_term} to {}",
            cluster.highest_term()
        );
    }
}

#[test]
fn pbft_keeps_timeout_on_slow_links() {
    views_stop_changing_on_slow_links::<Pbft<Switches>>(Rule::PbftKeepTimeout);
}

#[test]
fn hybrid_keeps_timeout_on_slow_links() {
    views_stop_changing_on_slow_links::<Hybrid<Switches>>(Rule::HybridKeepTimeout);
}

#[test]
fn hotstuff_keeps_timeout_on_slow_links() {
    for is_rule_on in [true, false] {
        let mut cluster = Cluster::<HotStuff<_>>::with_rules(4, 1, rules_with(Rule::HotStuffKeepTimeout, is_rule_on));
        cluster.network.delay = SLOW_LINKS;
        cluster.serve_requests(ALL_NODES, 4);
        cluster.sent.clear();
        cluster.serve_requests(ALL_NODES, 4);
        assert_eq!(cluster.messages().any(|message| matches!(message, hotstuff::Message::Timeout(_))), !is_rule_on);
    }
}

/// The backups get no requests from the client, and still return to the initial timeout.
#[test]
fn pbft_timeout_shrinks_once_links_recover() {
    let mut cluster = Cluster::<Pbft<_>>::new(4, 1);
    let timeouts = |cluster: &Cluster<Pbft<_>>| {
        [1, 2, 3, 4].map(|node| quorumscope_pbft::internal::timeout(cluster.replica(node)).current())
    };
    let initial = timeouts(&cluster);
    cluster.network.delay = SLOW_LINKS;
    cluster.serve_requests(ALL_NODES, 3);
    assert!(timeouts(&cluster).iter().all(|timeout| *timeout > TimeDelta::from_millis(600)));
    cluster.network = FAULT_FREE;
    let primary = cluster.replica(1).primary().expect("the cluster has voters");
    cluster.serve_requests(&[primary.0], 100);
    assert_eq!(timeouts(&cluster), initial);
}

/// Only the leader gets the requests, and its delay is far below the timeout.
fn slow_leader_is_replaced<S: TestProtocol>(rule: Rule) {
    for is_rule_on in [true, false] {
        let mut cluster = Cluster::<S>::with_rules(4, 1, rules_with(rule, is_rule_on));
        cluster.delay_from(node_id(1), 60);
        cluster.serve_requests(&[1], 25);
        assert_eq!(cluster.highest_term(), u64::from(is_rule_on));
        assert_eq!(cluster.serve_requests(&[2], 25) < 30, is_rule_on);
        assert_eq!(cluster.highest_term(), u64::from(is_rule_on), "a slow backup changes nothing");
    }
}

#[test]
fn pbft_replaces_slow_primary() {
    slow_leader_is_replaced::<Pbft<Switches>>(Rule::PbftReplaceSlowPrimary);
}

#[test]
fn hybrid_replaces_slow_leader() {
    slow_leader_is_replaced::<Hybrid<Switches>>(Rule::HybridReplaceSlowLeader);
}

/// The primary replies to probes at once, but orders a request only when a backup forwards it again.
#[test]
fn pbft_replaces_primary_that_holds_requests() {
    let mut cluster = Cluster::<Pbft<_>>::new(4, 1);
    let mut dropped = Vec::new();
    cluster.tamper = Some(Box::new(move |from, to, message| {
        if let pbft::Message::Requests(relayed) = &message
            && to == node_id(1)
            && !dropped.contains(&(from, relayed.clone()))
        {
            dropped.push((from, relayed.clone()));
            return Vec::new();
        }
        vec![message]
    }));
    cluster.serve_requests(&[2, 3, 4], 30);
    assert_eq!(cluster.highest_term(), 1);
    assert!(cluster.has_event(3, |event| matches!(event, pbft::Event::Complained { .. })));
}

/// Whichever replica leads is slow, as under a load that saturates the primary's links. One replacement shows that.
#[test]
fn views_stop_changing_if_every_primary_is_slow() {
    let mut cluster = Cluster::<Pbft<_>>::new(4, 1);
    for _ in 0..80 {
        let primary = cluster.replica(4).primary().expect("the cluster has voters");
        cluster.delays.clear();
        cluster.delay_from(primary, 60);
        cluster.serve_requests(&[primary.0], 1);
    }
    assert_eq!(cluster.highest_term(), 1);
}

/// The last f replicas are Byzantine. They send `complaint` to all others again and again. The honest n2 is far from
/// all others and forwards every request, so it would join them if it mistook its own distance for a slow leader.
fn false_complaints_keep_healthy_leader<S: TestProtocol>(complaint: impl Fn(&Cluster<S>, NodeId) -> S::Message) {
    for (node_count, faulty_count) in [(4, 1), (7, 2)] {
        let mut cluster = Cluster::<S>::new(node_count, 1);
        cluster.byzantine.extend((node_count - faulty_count + 1..=node_count).map(node_id));
        cluster.delay_from(node_id(2), 40);
        cluster.delays.extend((1..=node_count).map(|from| ((node_id(from), node_id(2)), 40_000)));
        for _ in 0..30 {
            for from in cluster.byzantine.clone() {
                let message = complaint(&cluster, from);
                for to in 1..=node_count - faulty_count {
                    cluster.inject_message(from, node_id(to), message.clone());
                }
            }
            cluster.serve_requests(&[2], 1);
        }
        assert_eq!(cluster.highest_term(), 0, "{node_count} replicas");
    }
}

#[test]
fn false_complaints_cannot_depose_pbft_primary() {
    false_complaints_keep_healthy_leader::<Pbft<Switches>>(|_, _| pbft::Message::Complaint(Term(0)));
}

#[test]
fn false_wishes_cannot_depose_hybrid_leader() {
    false_complaints_keep_healthy_leader::<Hybrid<Switches>>(|cluster, by| {
        let signature = sign(by, &Wish::statement(&cluster.config.domain(0, 0, Family::Hybrid), Term(1)));
        hybrid::Message::Rounds(rounds::Message::Wishes(vec![(by, Wish { term: Term(1), signature })]))
    });
}

/// Three complaints of seven reach n2 alone. It adds its own, but does not leave the view without the others.
#[test]
fn replica_leaves_view_only_at_quorum_of_complaints() {
    let mut cluster = Cluster::<Pbft<_>>::new(7, 1);
    for from in 5..=7 {
        cluster.deliver(node_id(from), node_id(2), pbft::Message::Complaint(Term(0)));
    }
    cluster.run_millis(1_000);
    assert!(cluster.messages().any(|message| matches!(message, pbft::Message::Complaint(_))));
    assert_eq!(cluster.highest_term(), 0);
}

/// A peer that floods a replica with probes causes one write and one pair of replies.
#[test]
fn probe_replies_are_rate_limited() {
    let mut cluster = Cluster::<Pbft<_>>::new(4, 1);
    let probe = pbft::Message::Probe(Probe::Request { sent: cluster.clock(0).mono, padding: u64::MAX });
    for _ in 0..50 {
        cluster.deliver(node_id(4), node_id(1), probe.clone());
    }
    assert_eq!((cluster.node(1).outbox.writes.len(), cluster.sent.len()), (1, 0), "the reply waits for the write");
    cluster.run_millis(10);
    assert_eq!(cluster.sent.len(), 2);
}

/// All replicas become too slow for the timeout, as on overloaded machines. That is not an attack.
#[test]
fn hybrid_stays_in_two_rounds_under_overload() {
    for is_rule_on in [true, false] {
        let mut cluster = Cluster::<Hybrid<_>>::with_rules(4, 1, rules_with(Rule::HybridKeepTimeout, is_rule_on));
        cluster.serve_requests(ALL_NODES, 2);
        cluster.network.delay = (100_000, 250_000);
        cluster.serve_requests(ALL_NODES, 8);
        assert_eq!((1..=4).all(|node| cluster.replica(node).phase() == Phase::Rounds), is_rule_on);
    }
}

fn hotstuff_latency_ms(is_rule_on: bool, inject_fault: impl Fn(&mut Cluster<HotStuff<Switches>>)) -> u64 {
    let mut cluster = Cluster::with_rules(4, 1, rules_with(Rule::HotStuffSkipFaultyLeader, is_rule_on));
    inject_fault(&mut cluster);
    cluster.serve_requests(ALL_NODES, 15);
    cluster.serve_requests(ALL_NODES, 5)
}

#[test]
fn hotstuff_skips_dead_leader() {
    let [ms_with_rule, ms_without_rule] =
        [true, false].map(|is_rule_on| hotstuff_latency_ms(is_rule_on, |cluster| cluster.crash(2)));
    assert!(ms_with_rule < 50 && ms_without_rule > 300, "{ms_with_rule} ms and {ms_without_rule} ms");
}

#[test]
fn hotstuff_skips_slow_leader() {
    let [ms_with_rule, ms_without_rule] =
        [true, false].map(|is_rule_on| hotstuff_latency_ms(is_rule_on, |cluster| cluster.delay_from(node_id(2), 100)));
    assert!(ms_with_rule < 50 && ms_without_rule > 100, "{ms_with_rule} ms and {ms_without_rule} ms");
}

#[test]
fn hotstuff_leader_regains_turn_after_restart() {
    let mut cluster = Cluster::<HotStuff<_>>::new(4, 1);
    cluster.crash(2);
    cluster.serve_requests(ALL_NODES, 15);
    cluster.restart(2);
    cluster.serve_requests(ALL_NODES, 10);
    cluster.sent.clear();
    cluster.serve_requests(ALL_NODES, 3);
    assert!(!cluster.messages().any(|message| matches!(message, hotstuff::Message::Timeout(_))));
}

/// n2 is slow, and n4 never proposes. Skipping n2 as well would leave no three consecutive views.
#[test]
fn hotstuff_needs_slow_leader_if_another_fails() {
    let mut cluster = Cluster::<HotStuff<_>>::new(4, 1);
    cluster.delay_from(node_id(2), 100);
    cluster.serve_requests(ALL_NODES, 15);
    cluster.drop_messages(|from, _, message| from == node_id(4) && matches!(message, hotstuff::Message::Proposal(_)));
    cluster.serve_requests(ALL_NODES, 3);
}

/// The Byzantine n4 forwards an executed bundle to the backups, which must not wait for its execution.
fn replayed_bundle_keeps_healthy_leader<S: TestProtocol>(relay: impl Fn(Vec<Arc<Bundle>>) -> S::Message) {
    for delay_us in [30_000, 55_000] {
        let mut cluster = Cluster::<S>::new(4, 1);
        cluster.byzantine.insert(node_id(4));
        let bundle = cluster.bundle(1, &[1]);
        cluster.submit(Arc::clone(&bundle));
        cluster.run_millis(500);
        cluster.network.delay = (delay_us, delay_us + 1_000);
        for to in [2, 3] {
            cluster.inject_message(node_id(4), node_id(to), relay(vec![Arc::clone(&bundle)]));
        }
        cluster.run_millis(2_000);
        assert_eq!(cluster.highest_term(), 0, "links of {delay_us} µs");
    }
}

#[test]
fn replayed_bundle_cannot_depose_pbft_primary() {
    replayed_bundle_keeps_healthy_leader::<Pbft<Switches>>(|bundles| {
        pbft::Message::Requests(pbft::Relayed { bundles, reorder: true, executed: Sequence(0) })
    });
}

#[test]
fn replayed_bundle_cannot_depose_hybrid_leader() {
    replayed_bundle_keeps_healthy_leader::<Hybrid<Switches>>(|bundles| {
        hybrid::Message::Rounds(rounds::Message::Requests(bundles, Sequence(0)))
    });
}

/// Each request takes 60 ms to reach the leader, but probes are fast. Only a large payload justifies that.
fn large_requests_keep_healthy_leader<S: TestProtocol>(is_relay: fn(&S::Message) -> bool)
where
    S::Message: 'static,
{
    for (bytes, expected_term) in [(10, 1), (20_000, 0)] {
        let mut cluster = Cluster::<S>::new(4, 1);
        cluster.drop_messages(move |_, to, message| to == node_id(1) && is_relay(message));
        for number in 1..=16 {
            let bundle = bundle(1, &[number], bytes);
            for to in 2..=4 {
                cluster.step(node_id(to), Input::Requests(vec![Arc::clone(&bundle)]));
            }
            cluster.run_millis(60);
            cluster.step(node_id(1), Input::Requests(vec![bundle]));
            cluster.run_millis(250);
        }
        assert_eq!(cluster.highest_term(), expected_term, "{bytes} bytes");
    }
}

#[test]
fn large_requests_cannot_depose_pbft_primary() {
    large_requests_keep_healthy_leader::<Pbft<Switches>>(|message| matches!(message, pbft::Message::Requests(_)));
}

#[test]
fn large_requests_cannot_depose_hybrid_leader() {
    large_requests_keep_healthy_leader::<Hybrid<Switches>>(|message| {
        matches!(message, hybrid::Message::Rounds(rounds::Message::Requests(..)))
    });
}

/// The honest n2 complains while its link to the primary is slow. The Byzantine n4 complains after that has ended.
#[test]
fn pbft_complaints_expire() {
    for (pause_ms, expected_term) in [(0, 1), (15_000, 0)] {
        let mut cluster = Cluster::<Pbft<_>>::new(4, 1);
        cluster.delays.insert((node_id(1), node_id(2)), 60_000);
        cluster.serve_requests(&[1], 30);
        assert!(cluster.has_event(2, |event| matches!(event, pbft::Event::Complained { .. })));
        cluster.delays.clear();
        cluster.run_millis(pause_ms);
        for to in 1..=3 {
            cluster.inject_message(node_id(4), node_id(to), pbft::Message::Complaint(Term(0)));
        }
        cluster.run_millis(500);
        assert_eq!(cluster.highest_term(), expected_term, "after {pause_ms} ms");
    }
}
