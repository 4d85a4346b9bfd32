//! Tests for operator responses to membership changes (Raft paper §6, thesis chapter 4) and leadership transfers
//! (thesis §3.10).

use quorumscope_base::membership::MembershipChange;
use quorumscope_base::protocol::{ChangeOutcome, ChangeRejection, Input, OperatorResponse, Role, TransferRejection};
use quorumscope_base::types::{LogIndex, NodeId, Term};

use super::cluster::Cluster;
use crate::Event;

/// Three voters, of which n1 leads, and a spare node.
fn cluster_led_by_n1() -> Cluster {
    let mut cluster = Cluster::with_spares(3, 4, |_| {});
    cluster.elect(1);
    cluster
}

fn demote(cluster: &mut Cluster, node: u32) {
    let demote = vec![NodeId(node)];
    cluster.step(NodeId(1), Input::Reconfigure(Box::new(MembershipChange { demote, ..MembershipChange::default() })));
}

fn change_accepted(index: u64) -> OperatorResponse {
    OperatorResponse::ChangeAccepted { index: LogIndex(index), term: Term(1) }
}

fn change_over(index: u64, outcome: ChangeOutcome) -> OperatorResponse {
    OperatorResponse::ChangeOver { index: LogIndex(index), fate: outcome }
}

#[test]
fn change_reports_accepted_committed_or_rejected() {
    let mut cluster = cluster_led_by_n1();
    cluster.add_learners(1, &[4]);
    assert_eq!(cluster.node(1).outbox.operator, [change_accepted(2)]);
    cluster.remove_members(1, &[3]);
    let pending = OperatorResponse::ChangeRejected(ChangeRejection::Pending { index: LogIndex(2) });
    assert_eq!(cluster.node(1).outbox.operator, [change_accepted(2), pending]);

    cluster.deliver_all();
    assert_eq!(cluster.node(1).outbox.operator[2..], [change_over(2, ChangeOutcome::Committed)]);
    cluster.remove_members(2, &[3]);
    let not_leader = OperatorResponse::ChangeRejected(ChangeRejection::NotLeader { leader: Some(NodeId(1)) });
    assert_eq!(cluster.node(2).outbox.operator, [not_leader]);
}

/// Raft paper §5.3: a leader's entries that are not committed may be removed by the next one.
#[test]
fn truncated_change_reports_rolled_back() {
    let mut cluster = cluster_led_by_n1();
    cluster.add_learners(1, &[4]);
    cluster.network.clear();
    cluster.isolate(1);
    assert_eq!(cluster.node(1).outbox.operator, [change_accepted(2)], "the change may still commit");

    cluster.elect(2);
    assert_eq!(cluster.node(1).outbox.operator[1..], [change_over(2, ChangeOutcome::RolledBack)]);
    assert_eq!(cluster.members(1), [vec![1, 2, 3], vec![], vec![]]);
}

#[test]
fn old_leader_reports_change_committed_by_successor() {
    let mut cluster = cluster_led_by_n1();
    cluster.add_learners(1, &[4]);
    cluster.deliver_where(|envelope| envelope.to == NodeId(2));
    cluster.isolate(1);
    cluster.elect(2);
    cluster.fire_timer(2);
    cluster.deliver_all();
    assert_eq!(cluster.node(1).outbox.operator, [change_accepted(2), change_over(2, ChangeOutcome::Committed)]);
}

/// Raft paper §7: a node whose log is replaced by a snapshot cannot tell which entry was committed at the change's
/// index.
#[test]
fn change_covered_by_snapshot_reports_unknown() {
    let mut cluster = Cluster::with_spares(3, 4, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.add_learners(1, &[4]);
    cluster.network.clear();
    cluster.isolate(1);
    cluster.expire_vote_leases();
    cluster.fire_timer(2);
    cluster.deliver_among(&[2, 3]);
    assert_eq!(cluster.role(2), Role::Leader);

    cluster.propose(2);
    cluster.deliver_among(&[2, 3]);
    cluster.take_snapshot(2);
    for _ in 0..4 {
        cluster.fire_timer(2);
        cluster.deliver_all();
    }
    assert_eq!(cluster.node(1).outbox.operator, [change_accepted(2), change_over(2, ChangeOutcome::Unknown)]);
}

#[test]
fn transfer_reports_start_rejection_and_final_leader() {
    let mut cluster = cluster_led_by_n1();
    cluster.transfer_leadership(2, 3);
    assert_eq!(cluster.node(2).outbox.operator, [OperatorResponse::TransferRejected(TransferRejection::NotLeader)]);
    let transfer_began = OperatorResponse::TransferBegan { to: NodeId(3) };
    let transfer_over = |leader| OperatorResponse::TransferOver { to: NodeId(3), leader: NodeId(leader) };
    cluster.transfer_leadership(1, 3);
    assert_eq!(cluster.node(1).outbox.operator, [transfer_began]);

    for _ in 0..8 {
        cluster.deliver_among(&[1, 2]);
        cluster.fire_timer(1);
    }
    assert_eq!(
        cluster.node(1).outbox.operator,
        [transfer_began, transfer_over(1)],
        "n3 is unreachable, and n1 remains leader"
    );
    cluster.deliver_all();
    cluster.transfer_leadership(1, 3);
    cluster.deliver_all();
    assert_eq!(cluster.node(1).outbox.operator[2..], [transfer_began, transfer_over(3)]);
}

/// Thesis §4.2.1: a new server must catch up before it is promoted, so the operator needs to know when it has.
#[test]
fn learner_catch_up_is_reported_once() {
    let mut cluster = cluster_led_by_n1();
    for _ in 0..3 {
        cluster.propose(1);
    }
    cluster.add_learners(1, &[4]);
    let caught_up_learners = |cluster: &Cluster| {
        let learners = cluster.node(1).hook.events.iter().filter_map(|event| match event {
            Event::LearnerCaughtUp { learner, index } => Some((learner.0, index.0)),
            _ => None,
        });
        learners.collect::<Vec<_>>()
    };
    cluster.deliver_among(&[1, 2, 3]);
    assert_eq!(caught_up_learners(&cluster), []);

    for _ in 0..3 {
        cluster.fire_timer(1);
        cluster.deliver_all();
        cluster.propose(1);
    }
    assert_eq!(caught_up_learners(&cluster), [(4, 5)]);

    demote(&mut cluster, 3);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(caught_up_learners(&cluster), [(4, 5)], "a demoted voter keeps its log");
}

/// Every change to the voter set uses joint consensus (Raft paper §6), including a demotion.
#[test]
fn demoted_voter_becomes_learner() {
    let mut cluster = cluster_led_by_n1();
    demote(&mut cluster, 3);
    assert_eq!(cluster.members(1), [vec![1, 2], vec![1, 2, 3], vec![3]]);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.members(3), [vec![1, 2], vec![], vec![3]]);
    assert_eq!((cluster.role(3), cluster.commit_index(3)), (Role::Learner, cluster.commit_index(1)));

    cluster.propose(1);
    cluster.deliver_among(&[1, 3]);
    assert!(cluster.commit_index(1) < cluster.last_index(1), "a learner does not count towards a quorum");
}

/// Thesis §4.2.2: a demoted leader keeps leading until its demotion commits, then steps down.
#[test]
fn demoted_leader_steps_down_and_follows() {
    let mut cluster = cluster_led_by_n1();
    demote(&mut cluster, 1);
    cluster.deliver_all();
    assert_eq!((cluster.role(1), cluster.members(1)), (Role::Learner, [vec![2, 3], vec![], vec![1]]));

    cluster.elect(2);
    cluster.fire_timer(2);
    cluster.deliver_all();
    assert_eq!(cluster.commit_index(1), cluster.commit_index(2));
}
