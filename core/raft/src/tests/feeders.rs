//! Tests for feeders, which forward entries so that each one crosses a zone boundary only once.

use quorumscope_base::entry::EntryKind;
use quorumscope_base::protocol::ChangeRejection;
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::types::{LogIndex, NodeId, Term, TimeDelta};

use super::cluster::Cluster;
use crate::{AppendEntries, Config, Event, IgnoreReason, Message, Relay, Rule, Switches};

/// Puts n1 and n2 in zone 0 and n3 to n5 in zone 1. n1 leads the voters n1 to n3; n4 and n5 are not yet members.
fn cluster_in_two_zones(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_spares(3, 5, |config| {
        config.zones = [(1, 0), (2, 0), (3, 1), (4, 1), (5, 1)].map(|(node, zone)| (NodeId(node), zone)).to_vec();
        change(config);
    });
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver_all();
    cluster
}

/// Runs one heartbeat round, which assigns feeders and updates the leader's progress tracking.
fn run_heartbeat(cluster: &mut Cluster) {
    cluster.fire_timer(1);
    cluster.deliver_all();
}

/// Delivers all messages, and returns the nodes that have sent entries to `node`.
fn deliver_and_list_senders(cluster: &mut Cluster, node: u32) -> Vec<u32> {
    let mut senders = Vec::new();
    while let Some(envelope) = cluster.network.pop_front() {
        let has_entries = match &envelope.message {
            Message::AppendEntries(append) => !append.entries.is_empty(),
            Message::FeedEdge(feed) => !feed.append.entries.is_empty(),
            Message::Relayed(_) => true,
            _ => false,
        };
        if has_entries && envelope.to == NodeId(node) {
            senders.push(envelope.from.0);
        }
        cluster.deliver_envelope(envelope);
    }
    senders
}

fn feeder_of(cluster: &Cluster, receiver: u32) -> Option<u32> {
    let chosen = cluster.node(1).hook.events.iter().rev().find_map(|event| match event {
        Event::FeederChosen { node, feeder } if *node == NodeId(receiver) => Some(*feeder),
        _ => None,
    });
    chosen.flatten().map(|node| node.0)
}

#[test]
fn remote_observer_replicates_from_feeder_and_acks_leader() {
    let mut cluster = cluster_in_two_zones(|_| {});
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    assert_eq!(feeder_of(&cluster, 4), Some(3));

    cluster.propose(1);
    assert_eq!(deliver_and_list_senders(&mut cluster, 4), [3]);
    assert_eq!((cluster.commit_index(4), cluster.log_terms(4)), (cluster.commit_index(1), cluster.log_terms(1)));
    let all_progress = cluster.node(1).protocol().progress_status();
    assert!(
        all_progress
            .iter()
            .any(|progress| progress.node == NodeId(4) && progress.matched == LogIndex(cluster.commit_index(1)))
    );
}

#[test]
fn leader_replicates_directly_without_zones() {
    let mut cluster = cluster_in_two_zones(|config| config.zones = Vec::new());
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    cluster.propose(1);
    assert_eq!((deliver_and_list_senders(&mut cluster, 4), feeder_of(&cluster, 4)), (vec![1], None));
}

#[test]
fn remote_edge_gets_filtered_entries_from_feeder() {
    let mut cluster = cluster_in_two_zones(|_| {});
    cluster.add_edge(1, 4, 7);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    run_heartbeat(&mut cluster);
    for range in [8, 7] {
        cluster.propose_in_range(1, range);
        assert_eq!(deliver_and_list_senders(&mut cluster, 4), [3]);
    }
    let kinds: Vec<_> = cluster.node(4).protocol().log().iter().map(|entry| entry.kind).collect();
    assert!(kinds.ends_with(&[EntryKind::Elided, EntryKind::Command]), "{kinds:?}");
}

/// A feeder forwards only committed entries. Promotion depends on the `matchIndex` that the leader tracks.
#[test]
fn remote_learner_catches_up_and_is_promoted() {
    let mut cluster = cluster_in_two_zones(|config| config.max_entries_per_append = 1);
    cluster.add_learners(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    cluster.propose(1);
    let to_learner = |envelope: &&super::cluster::Envelope| envelope.to == NodeId(4);
    assert_eq!(cluster.network.iter().filter(to_learner).count(), 0, "nothing is committed yet");

    cluster.deliver_all();
    for _ in 0..3 {
        cluster.propose(1);
        cluster.deliver_among(&[1, 2, 3]);
    }
    cluster.promote_learners(1, &[4]);
    assert!(
        cluster
            .has_event(1, |event| *event == Event::ChangeRejected { reason: ChangeRejection::NotCaughtUp(NodeId(4)) })
    );
    for _ in 0..3 {
        run_heartbeat(&mut cluster);
    }
    assert_eq!(cluster.last_index(4), cluster.commit_index(1));

    cluster.promote_learners(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    assert_eq!(cluster.voters(1), [1, 2, 3, 4]);
    cluster.propose(1);
    assert_eq!(deliver_and_list_senders(&mut cluster, 4), [1], "a voter is fed by its leader");
}

#[test]
fn leader_takes_over_from_silent_feeder() {
    let mut cluster = cluster_in_two_zones(|_| {});
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    cluster.propose(1);
    cluster.deliver_among(&[1, 2, 4]);
    assert!(cluster.commit_index(4) < cluster.commit_index(1), "the instruction reached no feeder");

    for _ in 0..8 {
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2, 4]);
        cluster.advance(TimeDelta::from_millis(1));
    }
    assert_eq!((cluster.commit_index(4), feeder_of(&cluster, 4)), (cluster.commit_index(1), None));

    cluster.propose(1);
    cluster.deliver_among(&[1, 2, 4]);
    assert_eq!(cluster.commit_index(4), cluster.commit_index(1));
}

#[test]
fn leader_takes_over_from_removed_feeder() {
    let mut cluster = cluster_in_two_zones(|_| {});
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    cluster.remove_members(1, &[3]);
    cluster.deliver_all();
    cluster.propose(1);
    assert_eq!(deliver_and_list_senders(&mut cluster, 4), [1]);
    assert_eq!(cluster.commit_index(4), cluster.commit_index(1));
}

#[test]
fn membership_change_clears_feeders_until_next_heartbeat() {
    let mut cluster = cluster_in_two_zones(|_| {});
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    run_heartbeat(&mut cluster);
    cluster.add_observers(1, &[5]);
    assert_eq!(deliver_and_list_senders(&mut cluster, 4), [1]);

    run_heartbeat(&mut cluster);
    cluster.propose(1);
    assert_eq!(deliver_and_list_senders(&mut cluster, 4), [3]);
}

/// A feeder's log may contain entries that the leader has overwritten.
#[test]
fn feeder_sends_only_entries_matching_leader() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(2, &[&[1], &[1], &[1, 2]], |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::FeederSendsCommitted);
            }
        });
        let append = AppendEntries {
            term: Term(3),
            prev_log_index: LogIndex(1),
            prev_log_term: Term(1),
            entries: quorumscope_base::entry::Entries::new(),
            leader_commit: LogIndex(2),
            round: 0,
        };
        let last = LogBase { index: LogIndex(2), term: Term(3) };
        let relay = Relay { to: NodeId(2), subscription: None, append, last };
        cluster.inject_message(1, 3, Message::Relay(Box::new(relay)));
        let has_relayed = cluster.network.iter().any(|envelope| matches!(envelope.message, Message::Relayed(_)));
        assert_eq!(has_relayed, !rule_on, "only the rule withholds the entry");

        let rejected = |event: &Event| matches!(event, Event::MessageIgnored { reason: IgnoreReason::Outdated, .. });
        assert_eq!(cluster.has_event(3, rejected), rule_on);
        assert_eq!(cluster.commit_index(3), 0, "the node commits nothing");
    }
}
