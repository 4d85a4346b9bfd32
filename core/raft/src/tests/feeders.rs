//! Tests for feeders, which forward entries so that each one crosses a zone boundary only once.

use quorumscope_base::entry::EntryKind;
use quorumscope_base::protocol::ChangeRejection;
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::types::{LogIndex, Term, TimeDelta};

use super::cluster::{Cluster, n};
use crate::{AppendEntries, Config, Event, IgnoreReason, Message, Relay, Rule, Switches};

/// Puts n1 and n2 in zone 0 and n3 to n5 in zone 1. n1 leads the voters n1 to n3; n4 and n5 are not yet members.
fn two_zones(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_spares(3, 5, |config| {
        config.zones = [(1, 0), (2, 0), (3, 1), (4, 1), (5, 1)].map(|(node, zone)| (n(node), zone)).to_vec();
        change(config);
    });
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver();
    cluster
}

/// Runs one heartbeat round, which assigns feeders and updates the leader's progress tracking.
fn heartbeat(cluster: &mut Cluster) {
    cluster.time_out(1);
    cluster.deliver();
}

/// Delivers everything; returns who sent entries to `node`.
fn senders_to(cluster: &mut Cluster, node: u32) -> Vec<u32> {
    let mut senders = Vec::new();
    while let Some(envelope) = cluster.network.pop_front() {
        let carries = match &envelope.message {
            Message::AppendEntries(append) => !append.entries.is_empty(),
            Message::FeedEdge(feed) => !feed.append.entries.is_empty(),
            Message::Relayed(_) => true,
            _ => false,
        };
        if carries && envelope.to == n(node) {
            senders.push(envelope.from.0);
        }
        cluster.hand(envelope.from.0, envelope.to.0, envelope.message);
    }
    senders
}

fn feeder(cluster: &Cluster, of: u32) -> Option<u32> {
    let chosen = cluster.node(1).hook.events.iter().rev().find_map(|event| match event {
        Event::FeederChosen { node, feeder } if *node == n(of) => Some(*feeder),
        _ => None,
    });
    chosen.flatten().map(|node| node.0)
}

#[test]
fn remote_observer_replicates_from_feeder_and_acks_leader() {
    let mut cluster = two_zones(|_| {});
    cluster.observe(1, &[4]);
    cluster.deliver();
    heartbeat(&mut cluster);
    assert_eq!(feeder(&cluster, 4), Some(3));
    cluster.propose(1);
    assert_eq!(senders_to(&mut cluster, 4), [3]);
    assert_eq!((cluster.commit(4), cluster.terms(4)), (cluster.commit(1), cluster.terms(1)));
    let known = cluster.node(1).protocol().progress_status();
    assert!(known.iter().any(|progress| progress.node == n(4) && progress.matched == LogIndex(cluster.commit(1))));
}

#[test]
fn leader_replicates_directly_without_zones() {
    let mut cluster = two_zones(|config| config.zones = Vec::new());
    cluster.observe(1, &[4]);
    cluster.deliver();
    heartbeat(&mut cluster);
    cluster.propose(1);
    assert_eq!((senders_to(&mut cluster, 4), feeder(&cluster, 4)), (vec![1], None));
}

#[test]
fn remote_edge_gets_filtered_entries_from_feeder() {
    let mut cluster = two_zones(|_| {});
    cluster.subscribe(1, 4, 7);
    cluster.deliver();
    heartbeat(&mut cluster);
    heartbeat(&mut cluster);
    for range in [8, 7] {
        cluster.propose_in(1, range);
        assert_eq!(senders_to(&mut cluster, 4), [3]);
    }
    let kinds: Vec<_> = cluster.node(4).protocol().log().iter().map(|entry| entry.kind).collect();
    assert!(kinds.ends_with(&[EntryKind::Elided, EntryKind::Command]), "{kinds:?}");
}

/// A feeder forwards only committed entries. Promotion depends on the `matchIndex` that the leader tracks.
#[test]
fn remote_learner_catches_up_and_is_promoted() {
    let mut cluster = two_zones(|config| config.max_entries_per_append = 1);
    cluster.reconfigure(1, &[4], &[], &[]);
    cluster.deliver();
    heartbeat(&mut cluster);
    cluster.propose(1);
    let to_learner = |envelope: &&super::cluster::Envelope| envelope.to == n(4);
    assert_eq!(cluster.network.iter().filter(to_learner).count(), 0, "nothing is committed yet");
    cluster.deliver();
    for _ in 0..3 {
        cluster.propose(1);
        cluster.deliver_among(&[1, 2, 3]);
    }
    cluster.reconfigure(1, &[], &[4], &[]);
    assert!(cluster.has_event(1, |e| *e == Event::ChangeRejected { reason: ChangeRejection::NotCaughtUp(n(4)) }));
    for _ in 0..3 {
        heartbeat(&mut cluster);
    }
    assert_eq!(cluster.extent(4).1, cluster.commit(1));
    cluster.reconfigure(1, &[], &[4], &[]);
    cluster.deliver();
    heartbeat(&mut cluster);
    assert_eq!(cluster.members(1)[0], [1, 2, 3, 4]);
    cluster.propose(1);
    assert_eq!(senders_to(&mut cluster, 4), [1], "a voter is fed by its leader");
}

#[test]
fn leader_takes_over_from_silent_feeder() {
    let mut cluster = two_zones(|_| {});
    cluster.observe(1, &[4]);
    cluster.deliver();
    heartbeat(&mut cluster);
    cluster.propose(1);
    cluster.deliver_among(&[1, 2, 4]);
    assert!(cluster.commit(4) < cluster.commit(1), "the instruction reached no feeder");
    for _ in 0..8 {
        cluster.time_out(1);
        cluster.deliver_among(&[1, 2, 4]);
        cluster.advance(TimeDelta::from_millis(1));
    }
    assert_eq!((cluster.commit(4), feeder(&cluster, 4)), (cluster.commit(1), None));
    cluster.propose(1);
    cluster.deliver_among(&[1, 2, 4]);
    assert_eq!(cluster.commit(4), cluster.commit(1));
}

#[test]
fn leader_takes_over_from_removed_feeder() {
    let mut cluster = two_zones(|_| {});
    cluster.observe(1, &[4]);
    cluster.deliver();
    heartbeat(&mut cluster);
    cluster.reconfigure(1, &[], &[], &[3]);
    cluster.deliver();
    cluster.propose(1);
    assert_eq!(senders_to(&mut cluster, 4), [1]);
    assert_eq!(cluster.commit(4), cluster.commit(1));
}

#[test]
fn membership_change_clears_feeders_until_next_heartbeat() {
    let mut cluster = two_zones(|_| {});
    cluster.observe(1, &[4]);
    cluster.deliver();
    heartbeat(&mut cluster);
    cluster.observe(1, &[5]);
    assert_eq!(senders_to(&mut cluster, 4), [1]);
    heartbeat(&mut cluster);
    cluster.propose(1);
    assert_eq!(senders_to(&mut cluster, 4), [3]);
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
        let order = Relay { to: n(2), subscription: None, append, last };
        cluster.hand(1, 3, Message::Relay(Box::new(order)));
        let sends = cluster.network.iter().any(|envelope| matches!(envelope.message, Message::Relayed(_)));
        assert_eq!(sends, !rule_on, "only the rule withholds the entry");
        let rejected = |e: &Event| matches!(e, Event::MessageIgnored { reason: IgnoreReason::Outdated, .. });
        assert_eq!(cluster.has_event(3, rejected), rule_on);
        assert_eq!(cluster.commit(3), 0, "the node commits nothing");
    }
}
