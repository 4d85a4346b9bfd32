//! Tests of the cluster group on commands that the simulation does not send.

use quorumscope_core::crypto::PublicKey;

use super::*;
use crate::join::{Applicant, Permissions};
use crate::rules::Rule;
use crate::scheduler::FilterReason;
use crate::types::NodeProfile;

const FIRST: AgentId = AgentId(1);

/// Returns a cluster of three live nodes, each with capacity for `agents_per_node` agents. n3 is the only voter.
fn group(agents_per_node: u32) -> ClusterGroup {
    let capacity = Resources { cpu_milli: agents_per_node, memory_mib: agents_per_node };
    let profile = |node| NodeProfile {
        zone: Zone(1),
        kind: if node == 3 { NodeKind::Voter } else { NodeKind::Observer },
        capacity,
    };
    let founder = |node| Applicant {
        node: NodeId(node),
        key: PublicKey([0; 32]),
        profile: profile(node),
        permissions: Permissions::ALL,
    };
    let genesis = Genesis { nonce: 1, founders: [1, 2, 3].map(founder).into(), topology: None };
    let mut group = ClusterGroup::new(&genesis, Rules::default());
    for node in 1..=3 {
        run(&mut group, Command::Up(NodeId(node), ProcessId::default())).unwrap();
    }
    group
}

fn run(group: &mut ClusterGroup, command: impl Into<Option<Command>>) -> Result<(), ClusterRejection> {
    group.execute(group.state.index.next(), WallTime(0), command.into())
}

fn spec(name: impl ToString) -> Spec {
    let need = Resources { cpu_milli: 1, memory_mib: 1 };
    Spec { name: name.to_string(), program: "counter".into(), need, replicas: 1, ..Spec::default() }
}

fn migrate(epoch: u64, to: u32) -> Command {
    Command::Migrate { agent: FIRST, epoch: Epoch(epoch), to: Some(NodeId(to)), mode: MigrationMode::Live }
}

#[test]
fn spawn_is_atomic_and_idempotent() {
    let mut group = group(9);
    assert_eq!(run(&mut group, Command::Spawn(vec![spec("a"), spec("")])), Err(ClusterRejection::BadSpec));
    assert_eq!(
        run(&mut group, Command::Spawn(vec![spec("a"), Spec { replicas: 2, ..spec("a") }])),
        Err(ClusterRejection::NameTaken)
    );
    assert!(group.state.agents.is_empty());
    for _ in 0..2 {
        run(&mut group, Command::Spawn(vec![spec("a"), spec("b")])).unwrap();
    }
    assert_eq!(group.state.agents.len(), 2);
}

#[test]
fn upgrade_starts_epoch_and_ignores_late_duplicate() {
    let mut group = group(9);
    run(&mut group, Command::Spawn(vec![spec("a")])).unwrap();
    let upgrade = |epoch, program: &str| Command::Upgrade(FIRST, Epoch(epoch), program.into());
    for _ in 0..2 {
        run(&mut group, upgrade(1, "cache")).unwrap();
    }
    run(&mut group, upgrade(2, "queue")).unwrap();
    assert_eq!(run(&mut group, upgrade(1, "cache")), Err(ClusterRejection::Outdated));
    let agent = &group.state.agents[&FIRST];
    assert_eq!((agent.spec.program.as_str(), agent.epoch), ("queue", Epoch(3)));
    run(&mut group, Command::Migrate { agent: FIRST, epoch: Epoch(3), to: None, mode: MigrationMode::Live }).unwrap();
    assert_eq!(run(&mut group, upgrade(3, "cache")), Err(ClusterRejection::NotSettled(FIRST)));
}

#[test]
fn placement_is_limited_to_1024_agents_per_entry() {
    let mut group = group(1_000);
    let placed_count = |group: &ClusterGroup| group.state.agents.values().filter_map(Agent::holder).count();
    run(&mut group, Command::Spawn((0..1_500).map(spec).collect())).unwrap();
    assert_eq!((placed_count(&group), group.next_expiry()), (1_024, Some(WallTime(1))));
    run(&mut group, None).unwrap_err();
    assert_eq!((placed_count(&group), group.next_expiry()), (1_500, None));
}

#[test]
fn migrate_needs_current_epoch_settled_agent_and_capacity() {
    let mut group = group(1);
    run(&mut group, Command::Spawn(vec![spec("a"), spec("b")])).unwrap();
    assert_eq!(run(&mut group, migrate(0, 3)), Err(ClusterRejection::Outdated));
    assert_eq!(run(&mut group, migrate(1, 2)), Err(ClusterRejection::BadTarget(NodeId(2), FilterReason::Full)));
    assert_eq!(run(&mut group, migrate(1, 3)), Ok(()));
    assert_eq!(run(&mut group, migrate(1, 3)), Err(ClusterRejection::NotSettled(FIRST)));
}

#[test]
fn quarantined_node_cannot_refute_restart_or_report() {
    let mut group = group(1);
    let node = NodeId(1);
    for command in [Command::Spawn(vec![spec("a")]), migrate(1, 2), Command::Quarantine(node)] {
        run(&mut group, command).unwrap();
    }
    let suspicion = group.state.index;
    let process = ProcessId { deaths: 1, ..ProcessId::default() };
    for command in [
        Command::Refute(node, suspicion),
        Command::Up(node, process),
        Command::Report(node, FIRST, CompletedStep::Quiesced(Epoch(1))),
    ] {
        assert_eq!(run(&mut group, command), Err(ClusterRejection::Quarantined(node)));
    }
    run(&mut group, Command::Confirm(node, suspicion)).unwrap();
    assert_eq!(group.state.agents[&FIRST].holder(), Some(NodeId(2)));
}

#[test]
fn confirm_rejects_outdated_suspicion() {
    for (rules, response) in
        [(Rules::default(), Err(ClusterRejection::Outdated)), (Rules::default().without(Rule::ConfirmByIndex), Ok(()))]
    {
        let mut group = ClusterGroup { rules, ..group(1) };
        run(&mut group, Command::Quarantine(NodeId(1))).unwrap();
        assert_eq!(run(&mut group, Command::Confirm(NodeId(1), LogIndex(1))), response);
    }
}

#[test]
fn ended_agent_frees_capacity_and_name_but_not_id() {
    let mut group = group(1);
    assert_eq!(run(&mut group, Command::End(FIRST)), Err(ClusterRejection::NoAgent(FIRST)));
    run(&mut group, Command::Spawn(["a", "b", "c", "d"].map(spec).into())).unwrap();
    let reservation = group.state.index;
    run(&mut group, Command::End(FIRST)).unwrap();
    assert_eq!(run(&mut group, migrate(1, 2)), Err(ClusterRejection::Ended(FIRST)));
    run(&mut group, Command::Report(NodeId(1), FIRST, CompletedStep::Cleaned(reservation))).unwrap();
    assert_eq!(group.state.agents[&AgentId(4)].holder(), Some(NodeId(1)));
    assert_eq!(run(&mut group, Command::Spawn(vec![spec("a")])), Err(ClusterRejection::NameTaken));
    for command in
        [Command::Done(NodeId(3), DataTask::Drop(FIRST)), Command::Spawn(vec![spec("a")]), Command::End(FIRST)]
    {
        run(&mut group, command).unwrap();
    }
    assert_eq!((group.state.named("a"), group.state.agents.len()), (Some(AgentId(5)), 4));
}

#[test]
fn leave_drains_agents_is_final_and_rejects_voters() {
    let mut group = group(1);
    let node = NodeId(1);
    assert_eq!(run(&mut group, Command::Leave(NodeId(3))), Err(ClusterRejection::Votes(NodeId(3))));
    run(&mut group, Command::Spawn(vec![Spec { replicas: 3, ..spec("a") }])).unwrap();
    let reservation = group.state.index;
    run(&mut group, Command::Leave(node)).unwrap();
    // No other node fits, so a standby is the target.
    for (reporter, step) in [
        (2, CompletedStep::Ready(Epoch(1))),
        (1, CompletedStep::Quiesced(Epoch(1))),
        (1, CompletedStep::Cleaned(reservation)),
    ] {
        assert_eq!(group.state.roster.departure(node), Some(Departure::Leaving));
        run(&mut group, Command::Report(NodeId(reporter), FIRST, step)).unwrap();
    }
    assert_eq!(group.state.agents[&FIRST].holder(), Some(NodeId(2)));
    assert_eq!(
        run(&mut group, Command::Up(node, ProcessId { deaths: 1, ..ProcessId::default() })),
        Err(ClusterRejection::Left(node))
    );
    assert_eq!(run(&mut group, Command::Leave(node)), Ok(()));
}

#[test]
fn unplaceable_agents_wait_without_ticks() {
    let mut group = group(0);
    run(&mut group, Command::Spawn((0..1_500).map(spec).collect())).unwrap();
    run(&mut group, None).unwrap_err();
    assert_eq!((group.state.due.len(), group.state.waiting.len(), group.next_expiry()), (0, 1_500, None));
}

#[test]
fn rebalancing_waits_for_stability_cooldown_and_previous_move() {
    let mut group = group(9);
    let home = NodeId(3);
    let minutes = |count: u64| WallTime(0) + TimeDelta::from_secs(60 * count);
    // Applies an entry at this log time, and returns the agents that are migrating afterwards.
    let mut apply_at = |time, command: Option<Command>| {
        let _ = group.execute(group.state.index.next(), time, command);
        group.state.moving.iter().map(|agent| agent.0).collect::<Vec<_>>()
    };
    let up = |deaths| Some(Command::Up(home, ProcessId { deaths, ..ProcessId::default() }));
    let spec_with_data_at_home = |name| Spec { data: vec![home], ..spec(name) };
    apply_at(minutes(0), Some(Command::Resign(home, ProcessId::default())));
    apply_at(minutes(0), Some(Command::Spawn(["a", "b", "c"].map(spec_with_data_at_home).into())));
    // The operator puts the first agent on n2.
    apply_at(minutes(0), Some(migrate(1, 2)));
    apply_at(minutes(0), Some(Command::Report(NodeId(2), FIRST, CompletedStep::Ready(Epoch(1)))));
    apply_at(minutes(0), Some(Command::Report(NodeId(1), FIRST, CompletedStep::Quiesced(Epoch(1)))));
    apply_at(minutes(0), up(1));
    assert_eq!(apply_at(minutes(11), None), [0; 0], "the first scheduler moves nothing");
    apply_at(minutes(11), up(2));
    assert_eq!(apply_at(minutes(15), Some(Command::Knows(home, Version::BALANCING))), [0; 0], "n3 is not stable yet");
    assert_eq!(apply_at(minutes(16), None), [2], "a1 stays where the operator put it, and a3 waits for a2");
    assert_eq!(apply_at(minutes(17), None), [3], "the move of a2 is aborted");
    apply_at(minutes(18), None);
    apply_at(minutes(18), up(3));
    assert_eq!(apply_at(minutes(26), None), [0; 0], "both agents are cooling down");
    assert_eq!(apply_at(minutes(27), None), [2]);
}

/// Reports, from n3, that `groups` have applied the latest membership change.
fn align(group: &mut ClusterGroup, groups: core::ops::Range<u8>) {
    let index = group.state.voters.index;
    for number in groups {
        run(group, Command::Aligned(NodeId(3), index, number)).unwrap();
    }
}

#[test]
fn membership_change_ends_when_all_groups_report() {
    let mut group = group(1).with_groups(3);
    let [n1, n2, n3] = [1, 2, 3].map(NodeId);
    run(&mut group, Command::Promote(n1)).unwrap();
    assert_eq!(
        run(&mut group, Command::Demote(n3)),
        Err(ClusterRejection::NoMajority(n3)),
        "n1 may not have caught up"
    );
    let first = group.state.voters.index;
    align(&mut group, 0..2);
    for command in [Command::Promote(n2), Command::Demote(n1)] {
        run(&mut group, command).unwrap();
    }
    assert_eq!(run(&mut group, Command::Aligned(n3, first, 2)), Err(ClusterRejection::Outdated));
    align(&mut group, 1..3);
    assert_eq!(run(&mut group, Command::Leave(n1)), Err(ClusterRejection::Votes(n1)));
    align(&mut group, 0..1);
    assert_eq!((group.state.voters.counted(), group.state.voters.are_changing()), (vec![n2, n3], false));
    run(&mut group, Command::Leave(n1)).unwrap();
    assert_eq!(run(&mut group, Command::Promote(n1)), Err(ClusterRejection::Left(n1)));
}

#[test]
fn quarantine_demotes_voter_and_rejects_concurrent_second() {
    let mut group = group(1);
    let [n1, n2, n3] = [1, 2, 3].map(NodeId);
    for node in [n1, n2] {
        run(&mut group, Command::Promote(node)).unwrap();
    }
    align(&mut group, 0..2);
    run(&mut group, Command::Quarantine(n1)).unwrap();
    assert_eq!(run(&mut group, Command::Quarantine(n2)), Err(ClusterRejection::NoMajority(n2)));
    align(&mut group, 0..2);
    assert_eq!(group.state.voters.counted(), [n2, n3]);
    assert!(group.state.is_up(n2));
}
