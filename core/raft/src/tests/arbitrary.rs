//! Fuzz tests: arbitrary messages must not cause a panic or an unbounded number of responses.

use std::sync::Arc;

use quorumscope_base::edge::Edge;
use quorumscope_base::entry::Entries;
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{Input, Protocol as _, ReadConsistency};
use quorumscope_base::rng::Rng;
use quorumscope_base::snapshot::{LogBase, SnapshotMeta};
use quorumscope_base::types::{Digest, Incarnation, LogIndex, NodeId, Term, TimeDelta, WallTime, WriteId};
use quorumscope_testing::entries::entry;
use quorumscope_testing::sweep;

use super::cluster::Cluster;
use crate::{
    AppendEntries, AppendEntriesReply, AppendOutcome, FeedEdge, InstallOutcome, InstallSnapshot, InstallSnapshotReply,
    Message, ReadIndex, ReadIndexReply, ReadToken, Relay, Relayed, RequestVote, RequestVoteReply, TimeoutNow,
};

/// Generates mostly small numbers, which are likely to match the node's state, and occasionally extreme ones.
fn random_number(rng: &mut Rng) -> u64 {
    match rng.below(16) {
        0 => u64::MAX,
        1 => u64::MAX - rng.below(3),
        2 => rng.bits(),
        _ => rng.below(7),
    }
}

fn random_entries(rng: &mut Rng, prev_log_index: u64) -> Entries {
    let is_contiguous = rng.below(4) > 0;
    let first_index = if is_contiguous { prev_log_index.wrapping_add(1) } else { random_number(rng) };
    (0..rng.below(4)).map(|offset| Arc::new(entry(first_index.wrapping_add(offset), random_number(rng)))).collect()
}

/// Generates a membership of about three nodes, or occasionally an empty one.
fn random_membership(rng: &mut Rng) -> Membership {
    match rng.below(16) {
        0 => Membership::default(),
        1..=12 => Membership::from_voters((0..3).map(|_| NodeId(1 + rng.below(5) as u32)).collect()),
        _ => {
            Membership { observers: vec![NodeId(2), NodeId(5)], ..Membership::from_voters(vec![NodeId(1), NodeId(3)]) }
        }
    }
}

fn random_change(rng: &mut Rng) -> MembershipChange {
    let mut random_nodes = || (0..rng.below(3)).map(|_| NodeId(1 + rng.below(5) as u32)).collect::<Vec<_>>();
    let add = random_nodes();
    let promote = random_nodes();
    let remove = random_nodes();
    let observe = random_nodes();
    let demote = random_nodes();
    let edge = random_nodes().into_iter().map(|node| Edge::new(node, [u64::from(node.0) % 2])).collect();
    MembershipChange { add, promote, remove, observe, edge, demote }
}

fn random_install_snapshot(rng: &mut Rng, term: Term, index: LogIndex, last_term: Term) -> InstallSnapshot {
    let membership = random_membership(rng);
    let subscription = (rng.below(4) == 0).then(|| Edge::new(NodeId(1), [rng.below(2)]).subscription());
    let meta =
        SnapshotMeta { index, term: last_term, log_time: WallTime(0), membership, digest: Digest(0), subscription };
    let total = random_number(rng);
    let offset = if rng.below(2) == 0 { 0 } else { random_number(rng) };
    InstallSnapshot {
        checksum: None,
        term,
        meta,
        total,
        offset,
        data: vec![1; rng.below(6) as usize].into(),
        round: random_number(rng),
    }
}

fn random_read_token(rng: &mut Rng) -> ReadToken {
    ReadToken { incarnation: Incarnation(rng.below(3) as u32), sequence: random_number(rng) }
}

fn random_append(rng: &mut Rng, term: Term, prev_log_index: LogIndex, prev_log_term: Term) -> AppendEntries {
    let entries = random_entries(rng, prev_log_index.0);
    let leader_commit = LogIndex(random_number(rng));
    let round = random_number(rng);
    AppendEntries { term, prev_log_index, prev_log_term, entries, leader_commit, round }
}

/// Wraps `append` in a random `FeedEdge`, `Relay` or `Relayed` message.
fn wrap_for_edge_or_feeder(rng: &mut Rng, append: AppendEntries) -> Message {
    let subscription = Edge::new(NodeId(1), [rng.below(2)]).subscription();
    match rng.below(3) {
        0 => Message::FeedEdge(Box::new(FeedEdge { subscription, append })),
        1 => {
            let last = LogBase { index: LogIndex(random_number(rng)), term: Term(random_number(rng)) };
            let append = AppendEntries { entries: Entries::new(), ..append };
            let subscription = (rng.below(2) == 0).then_some(subscription);
            Message::Relay(Box::new(Relay { to: NodeId(1 + rng.below(4) as u32), subscription, append, last }))
        }

        _ => {
            let leader = NodeId(1 + rng.below(4) as u32);
            let subscription = (rng.below(2) == 0).then_some(subscription);
            Message::Relayed(Box::new(Relayed { leader, subscription, append }))
        }
    }
}

fn random_message(rng: &mut Rng) -> Message {
    let term = Term(random_number(rng));
    let index = LogIndex(random_number(rng));
    let log_term = Term(random_number(rng));
    let vote_granted = rng.below(2) == 0;
    let transfer = rng.below(4) == 0;
    match rng.below(14) {
        11..=13 => {
            let append = random_append(rng, term, index, log_term);
            wrap_for_edge_or_feeder(rng, append)
        }

        9 => Message::InstallSnapshot(Box::new(random_install_snapshot(rng, term, index, log_term))),
        10 => {
            let outcome = match rng.below(3) {
                0 => InstallOutcome::Received { offset: random_number(rng) },
                1 => InstallOutcome::Installed,
                _ => InstallOutcome::StaleTerm,
            };
            Message::InstallSnapshotReply(InstallSnapshotReply {
                term,
                index,
                outcome,
                round: random_number(rng),
                promise: TimeDelta(random_number(rng)),
            })
        }

        0 => Message::PreVote(RequestVote { term, last_log_index: index, last_log_term: log_term, transfer }),
        1 => Message::PreVoteReply(RequestVoteReply { term, vote_granted }),
        2 => Message::RequestVote(RequestVote { term, last_log_index: index, last_log_term: log_term, transfer }),
        3 => Message::RequestVoteReply(RequestVoteReply { term, vote_granted }),
        4 => Message::AppendEntries(random_append(rng, term, index, log_term)),
        5 if vote_granted => Message::KeepAlive(crate::KeepAlive { term, round: random_number(rng) }),
        5 => Message::TimeoutNow(TimeoutNow { term }),
        6 => Message::ReadIndex(ReadIndex { term, token: random_read_token(rng) }),
        7 => {
            let index = (rng.below(2) == 0).then_some(index);
            Message::ReadIndexReply(ReadIndexReply { term, token: random_read_token(rng), index })
        }

        _ => {
            let outcome = match rng.below(4) {
                3 => AppendOutcome::OtherSubscription,
                0 => AppendOutcome::Matched(index),
                1 if vote_granted => AppendOutcome::Alive,
                1 => AppendOutcome::StaleTerm,
                _ => {
                    let term = (rng.below(2) == 0).then_some(log_term);
                    AppendOutcome::Conflict { rejected: index, term, first: LogIndex(random_number(rng)) }
                }
            };
            Message::AppendEntriesReply(AppendEntriesReply {
                term,
                outcome,
                round: random_number(rng),
                promise: TimeDelta(random_number(rng)),
            })
        }
    }
}

const RUNS: u64 = 2_000;
const INPUTS_PER_RUN: usize = 300;

/// Feeds a node a sequence of arbitrary inputs for each seed. The node may halt, for example on seeing two leaders in
/// one term, but it must never panic or leave a gap in its log.
#[test]
fn arbitrary_messages_never_panic_or_leave_log_gap() {
    let mut halted_runs = 0;
    for seed in sweep::seeds(0..RUNS) {
        let mut rng = Rng::new(seed, 1);
        let mut cluster = Cluster::new(3);
        for _ in 0..INPUTS_PER_RUN {
            match rng.below(12) {
                0 if rng.below(4) == 0 => cluster.step(NodeId(1), Input::TakeSnapshot),
                0 if rng.below(4) == 0 => {
                    cluster.step(NodeId(1), Input::Reconfigure(Box::new(random_change(&mut rng))))
                }
                0 if cluster.node(1).protocol().next_deadline().is_some() => cluster.fire_timer(1),
                0 => {}
                1 => drop(cluster.propose(1)),
                2 => {
                    let write_id =
                        WriteId { incarnation: Incarnation(rng.below(3) as u32), sequence: random_number(&mut rng) };
                    cluster.step(NodeId(1), Input::Written(write_id));
                }
                3 => drop(cluster.read(1, ReadConsistency::Index)),
                4 => cluster.transfer_leadership(1, 1 + rng.below(4) as u32),
                _ => {
                    let from = 1 + rng.below(4) as u32;
                    cluster.inject_message(from, 1, random_message(&mut rng));
                }
            }
            assert!(cluster.network.len() <= 3 * 4 * 64, "seed {seed}: one input has few effects");
            cluster.network.clear();
            if cluster.node(1).stop_reason().is_some() {
                halted_runs += 1;
                break;
            }
        }

        // The log has no gap.
        let log = cluster.node(1).protocol().log();
        for (entry, index) in log.iter().zip(log.base().index.0 + 1..) {
            assert_eq!(entry.index.0, index, "seed {seed}");
        }
    }
    assert!(halted_runs < RUNS, "some runs go to their end");
}
