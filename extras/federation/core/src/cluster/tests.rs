//! Tests of the cluster group on commands that the simulation does not send.

use quorumscope_core::crypto::PublicKey;

use super::*;
use crate::join::{Applicant, Permissions};
use crate::rules::Rule;
use crate::scheduler::FilterReason;
use crate::types::NodeProfile;

const FIRST_AGENT: AgentId = AgentId(1);

/// Returns a cluster of three live nodes, each with capacity for `agents_per_node` agents. n3 is the only voter.
fn new_group(agents_per_node: u32) -> ClusterGroup {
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
        apply_command(&mut group, Command::Up(NodeId(node), ProcessId::default())).unwrap();
    }
    group
}

fn apply_command(group: &mut ClusterGroup, command: impl Into<Option<Command>>) -> Result<(), ClusterRejection> {
    group.execute(group.state.index.next(), WallTime(0), command.into())
}

fn spec(name: impl ToString) -> Spec {
    let need = Resources { cpu_milli: 1, memory_mib: 1 };
    Spec { name: name.to_string(), program: "counter".into(), need, replicas: 1, ..Spec::default() }
}

fn migrate(epoch: Epoch, to: NodeId) -> Command {
    Command::Migrate { agent: FIRST_AGENT, epoch, to: Some(to), mode: MigrationMode::Live }
}

#[test]
fn spawn_is_atomic_and_idempotent() {
    let mut group = new_group(9);
    assert_eq!(apply_command(&mut group, Command::Spawn(vec![spec("a"), spec("")])), Err(ClusterRejection::BadSpec));
    assert_eq!(
        apply_command(&mut group, Command::Spawn(vec![spec("a"), Spec { replicas: 2, ..spec("a") }])),
        Err(ClusterRejection::NameTaken)
    );
    assert!(group.state.agents.is_empty());
    for _ in 0..2 {
        apply_command(&mut group, Command::Spawn(vec![spec("a"), spec("b")])).unwrap();
    }
    assert_eq!(group.state.agents.len(), 2);
}

#[test]
fn upgrade_starts_epoch_and_ignores_late_duplicate() {
    let mut group = new_group(9);
    apply_command(&mut group, Command::Spawn(vec![spec("a")])).unwrap();
    let upgrade = |epoch, program: &str| Command::Upgrade(FIRST_AGENT, Epoch(epoch), program.into());
    for _ in 0..2 {
        apply_command(&mut group, upgrade(1, "cache")).unwrap();
    }
    apply_command(&mut group, upgrade(2, "queue")).unwrap();
    assert_eq!(apply_command(&mut group, upgrade(1, "cache")), Err(ClusterRejection::Outdated));
    let agent = &group.state.agents[&FIRST_AGENT];
    assert_eq!((agent.spec.program.as_str(), agent.epoch), ("queue", Epoch(3)));
    apply_command(
        &mut group,
        Command::Migrate { agent: FIRST_AGENT, epoch: Epoch(3), to: None, mode: MigrationMode::Live },
    )
    .unwrap();
    assert_eq!(apply_command(&mut group, upgrade(3, "cache")), Err(ClusterRejection::NotSettled(FIRST_AGENT)));
}

#[test]
fn placement_is_limited_to_1024_agents_per_entry() {
    let mut group = new_group(1_000);
    let placed_count = |group: &ClusterGroup| group.state.agents.values().filter_map(Agent::holder).count();
    apply_command(&mut group, Command::Spawn((0..1_500).map(spec).collect())).unwrap();
    assert_eq!((placed_count(&group), group.next_expiry()), (1_024, Some(WallTime(1))));
    apply_command(&mut group, None).unwrap_err();
    assert_eq!((placed_count(&group), group.next_expiry()), (1_500, None));
}

#[test]
fn migrate_needs_current_epoch_settled_agent_and_capacity() {
    let mut group = new_group(1);
    apply_command(&mut group, Command::Spawn(vec![spec("a"), spec("b")])).unwrap();
    assert_eq!(apply_command(&mut group, migrate(Epoch(0), NodeId(3))), Err(ClusterRejection::Outdated));
    assert_eq!(
        apply_command(&mut group, migrate(Epoch(1), NodeId(2))),
        Err(ClusterRejection::BadTarget(NodeId(2), FilterReason::Full))
    );
    assert_eq!(apply_command(&mut group, migrate(Epoch(1), NodeId(3))), Ok(()));
    assert_eq!(apply_command(&mut group, migrate(Epoch(1), NodeId(3))), Err(ClusterRejection::NotSettled(FIRST_AGENT)));
}

#[test]
fn quarantined_node_cannot_refute_restart_or_report() {
    let mut group = new_group(1);
    let node = NodeId(1);
    for command in [Command::Spawn(vec![spec("a")]), migrate(Epoch(1), NodeId(2)), Command::Quarantine(node)] {
        apply_command(&mut group, command).unwrap();
    }

    let suspicion = group.state.index;
    let process = ProcessId { deaths: 1, ..ProcessId::default() };
    for command in [
        Command::Refute(node, suspicion),
        Command::Up(node, process),
        Command::Report(node, FIRST_AGENT, CompletedStep::Quiesced(Epoch(1))),
    ] {
        assert_eq!(apply_command(&mut group, command), Err(ClusterRejection::Quarantined(node)));
    }
    apply_command(&mut group, Command::Confirm(node, suspicion)).unwrap();
    assert_eq!(group.state.agents[&FIRST_AGENT].holder(), Some(NodeId(2)));
}

#[test]
fn confirm_rejects_outdated_suspicion() {
    for (rules, response) in
        [(Rules::default(), Err(ClusterRejection::Outdated)), (Rules::default().without(Rule::ConfirmByIndex), Ok(()))]
    {
        let mut group = ClusterGroup { rules, ..new_group(1) };
        apply_command(&mut group, Command::Quarantine(NodeId(1))).unwrap();
        assert_eq!(apply_command(&mut group, Command::Confirm(NodeId(1), LogIndex(1))), response);
    }
}

#[test]
fn ended_agent_frees_capacity_and_name_but_not_id() {
    let mut group = new_group(1);
    assert_eq!(apply_command(&mut group, Command::End(FIRST_AGENT)), Err(ClusterRejection::NoAgent(FIRST_AGENT)));
    apply_command(&mut group, Command::Spawn(["a", "b", "c", "d"].map(spec).into())).unwrap();
    let reservation = group.state.index;
    apply_command(&mut group, Command::End(FIRST_AGENT)).unwrap();
    assert_eq!(apply_command(&mut group, migrate(Epoch(1), NodeId(2))), Err(ClusterRejection::Ended(FIRST_AGENT)));
    apply_command(&mut group, Command::Report(NodeId(1), FIRST_AGENT, CompletedStep::Cleaned(reservation))).unwrap();
    assert_eq!(group.state.agents[&AgentId(4)].holder(), Some(NodeId(1)));
    assert_eq!(apply_command(&mut group, Command::Spawn(vec![spec("a")])), Err(ClusterRejection::NameTaken));
    for command in [
        Command::Done(NodeId(3), DataTask::Drop(FIRST_AGENT)),
        Command::Spawn(vec![spec("a")]),
        Command::End(FIRST_AGENT),
    ] {
        apply_command(&mut group, command).unwrap();
    }
    assert_eq!((group.state.agent_id_by_name("a"), group.state.agents.len()), (Some(AgentId(5)), 4));
}

#[test]
fn leave_drains_agents_is_final_and_rejects_voters() {
    let mut group = new_group(1);
    let node = NodeId(1);
    assert_eq!(apply_command(&mut group, Command::Leave(NodeId(3))), Err(ClusterRejection::Votes(NodeId(3))));
    apply_command(&mut group, Command::Spawn(vec![Spec { replicas: 3, ..spec("a") }])).unwrap();
    let reservation = group.state.index;
    apply_command(&mut group, Command::Leave(node)).unwrap();

    // No other node fits, so a standby is the target.
    for (reporter, step) in [
        (2, CompletedStep::Ready(Epoch(1))),
        (1, CompletedStep::Quiesced(Epoch(1))),
        (1, CompletedStep::Cleaned(reservation)),
    ] {
        assert_eq!(group.state.roster.departure(node), Some(Departure::Leaving));
        apply_command(&mut group, Command::Report(NodeId(reporter), FIRST_AGENT, step)).unwrap();
    }
    assert_eq!(group.state.agents[&FIRST_AGENT].holder(), Some(NodeId(2)));
    assert_eq!(
        apply_command(&mut group, Command::Up(node, ProcessId { deaths: 1, ..ProcessId::default() })),
        Err(ClusterRejection::Left(node))
    );
    assert_eq!(apply_command(&mut group, Command::Leave(node)), Ok(()));
}

#[test]
fn unplaceable_agents_wait_without_ticks() {
    let mut group = new_group(0);
    apply_command(&mut group, Command::Spawn((0..1_500).map(spec).collect())).unwrap();
    apply_command(&mut group, None).unwrap_err();
    assert_eq!((group.state.due.len(), group.state.waiting.len(), group.next_expiry()), (0, 1_500, None));
}

#[test]
fn rebalancing_waits_for_stability_cooldown_and_previous_move() {
    let mut group = new_group(9);
    const NO_MIGRATIONS: [u64; 0] = [];
    let data_node = NodeId(3);
    let minutes = |count: u64| WallTime(0) + TimeDelta::from_secs(60 * count);
    // Applies an entry at this log time, and returns the agents that are migrating afterwards.
    let mut apply_at = |time, command: Option<Command>| {
        let _ = group.execute(group.state.index.next(), time, command);
        group.state.moving.iter().map(|agent| agent.0).collect::<Vec<_>>()
    };
    let restart = |deaths| Some(Command::Up(data_node, ProcessId { deaths, ..ProcessId::default() }));
    let spec_with_data_hint = |name| Spec { data: vec![data_node], ..spec(name) };

    // The agents are spawned while the node with their data is down.
    apply_at(minutes(0), Some(Command::Resign(data_node, ProcessId::default())));
    apply_at(minutes(0), Some(Command::Spawn(["a", "b", "c"].map(spec_with_data_hint).into())));

    // The operator puts the first agent on n2.
    apply_at(minutes(0), Some(migrate(Epoch(1), NodeId(2))));
    apply_at(minutes(0), Some(Command::Report(NodeId(2), FIRST_AGENT, CompletedStep::Ready(Epoch(1)))));
    apply_at(minutes(0), Some(Command::Report(NodeId(1), FIRST_AGENT, CompletedStep::Quiesced(Epoch(1)))));

    // Rebalancing starts only after the upgrade, and once the node has been up for long enough.
    apply_at(minutes(0), restart(1));
    assert_eq!(apply_at(minutes(11), None), NO_MIGRATIONS, "the first scheduler moves nothing");
    apply_at(minutes(11), restart(2));
    assert_eq!(
        apply_at(minutes(15), Some(Command::SupportsVersion(data_node, Version::BALANCING))),
        NO_MIGRATIONS,
        "n3 is not stable yet"
    );
    assert_eq!(apply_at(minutes(16), None), [2], "a1 stays where the operator put it, and a3 waits for a2");
    assert_eq!(apply_at(minutes(17), None), [3], "the move of a2 is aborted");

    // An aborted migration starts a new epoch, and with it the cooldown.
    apply_at(minutes(18), None);
    apply_at(minutes(18), restart(3));
    assert_eq!(apply_at(minutes(26), None), NO_MIGRATIONS, "both agents are cooling down");
    assert_eq!(apply_at(minutes(27), None), [2]);
}

/// Reports, from n3, that `groups` have applied the latest membership change.
fn report_membership_applied(group: &mut ClusterGroup, groups: core::ops::Range<u8>) {
    let index = group.state.voters.index;
    for number in groups {
        apply_command(group, Command::MembershipApplied(NodeId(3), index, number)).unwrap();
    }
}

#[test]
fn membership_change_ends_when_all_groups_report() {
    let mut group = new_group(1).with_group_count(3);
    let [n1, n2, n3] = [1, 2, 3].map(NodeId);
    apply_command(&mut group, Command::Promote(n1)).unwrap();
    assert_eq!(
        apply_command(&mut group, Command::Demote(n3)),
        Err(ClusterRejection::NoMajority(n3)),
        "n1 may not have caught up"
    );

    let first_change = group.state.voters.index;
    report_membership_applied(&mut group, 0..2);
    for command in [Command::Promote(n2), Command::Demote(n1)] {
        apply_command(&mut group, command).unwrap();
    }
    assert_eq!(
        apply_command(&mut group, Command::MembershipApplied(n3, first_change, 2)),
        Err(ClusterRejection::Outdated)
    );
    report_membership_applied(&mut group, 1..3);
    assert_eq!(apply_command(&mut group, Command::Leave(n1)), Err(ClusterRejection::Votes(n1)));
    report_membership_applied(&mut group, 0..1);
    assert_eq!((group.state.voters.possible_voters(), group.state.voters.are_changing()), (vec![n2, n3], false));
    apply_command(&mut group, Command::Leave(n1)).unwrap();
    assert_eq!(apply_command(&mut group, Command::Promote(n1)), Err(ClusterRejection::Left(n1)));
}

#[test]
fn quarantine_demotes_voter_and_rejects_concurrent_second() {
    let mut group = new_group(1);
    let [n1, n2, n3] = [1, 2, 3].map(NodeId);
    for node in [n1, n2] {
        apply_command(&mut group, Command::Promote(node)).unwrap();
    }
    report_membership_applied(&mut group, 0..2);
    apply_command(&mut group, Command::Quarantine(n1)).unwrap();
    assert_eq!(apply_command(&mut group, Command::Quarantine(n2)), Err(ClusterRejection::NoMajority(n2)));
    report_membership_applied(&mut group, 0..2);
    assert_eq!(group.state.voters.possible_voters(), [n2, n3]);
    assert!(group.state.is_up(n2));
}
