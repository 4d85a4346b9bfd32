//! Tests of the cluster group on commands that the simulation does not send.

use quorumscope_core::crypto::PublicKey;

use super::*;
use crate::join::{Applicant, Permissions};
use crate::rules::Rule;
use crate::scheduler::Filtered;
use crate::types::Profile;

const FIRST: AgentId = AgentId(1);

/// Three nodes that are up, each with room for `room` agents.
fn group(room: u32) -> ClusterGroup {
    let capacity = Resources { cpu_milli: room, memory_mib: room };
    let profile = Profile { zone: Zone(1), kind: Kind::Voter, capacity };
    let founder =
        |node| Applicant { node: NodeId(node), key: PublicKey([0; 32]), profile, permissions: Permissions::ALL };
    let genesis = Genesis { nonce: 1, founders: [1, 2, 3].map(founder).into(), topology: None };
    let mut group = ClusterGroup::new(&genesis, Rules::default());
    (1..=3).for_each(|node| run(&mut group, Command::Up(NodeId(node), Life::default())).unwrap());
    group
}

fn run(group: &mut ClusterGroup, command: impl Into<Option<Command>>) -> Result<(), Refusal> {
    group.execute(group.state.index.next(), Wall(0), command.into())
}

fn spec(name: impl ToString) -> Spec {
    let need = Resources { cpu_milli: 1, memory_mib: 1 };
    Spec { name: name.to_string(), program: "counter".into(), need, replicas: 1, ..Spec::default() }
}

fn migrate(epoch: u64, to: u32) -> Command {
    Command::Migrate { agent: FIRST, epoch: Epoch(epoch), to: Some(NodeId(to)), mode: Mode::Live }
}

#[test]
fn a_spawn_creates_all_its_agents_or_none_and_may_be_repeated() {
    let mut group = group(9);
    assert_eq!(run(&mut group, Command::Spawn(vec![spec("a"), spec("")])), Err(Refusal::BadSpec));
    assert_eq!(
        run(&mut group, Command::Spawn(vec![spec("a"), Spec { replicas: 2, ..spec("a") }])),
        Err(Refusal::NameTaken)
    );
    assert!(group.state.agents.is_empty());
    (0..2).for_each(|_| run(&mut group, Command::Spawn(vec![spec("a"), spec("b")])).unwrap());
    assert_eq!(group.state.agents.len(), 2);
}

#[test]
fn an_entry_places_1024_agents_and_asks_for_a_tick_to_place_the_rest() {
    let mut group = group(1_000);
    let placed = |group: &ClusterGroup| group.state.agents.values().filter_map(Agent::holder).count();
    run(&mut group, Command::Spawn((0..1_500).map(spec).collect())).unwrap();
    assert_eq!((placed(&group), group.next_expiry()), (1_024, Some(Wall(1))));
    run(&mut group, None).unwrap_err();
    assert_eq!((placed(&group), group.next_expiry()), (1_500, None));
}

#[test]
fn a_move_needs_the_present_epoch_a_settled_agent_and_a_target_with_room() {
    let mut group = group(1);
    run(&mut group, Command::Spawn(vec![spec("a"), spec("b")])).unwrap();
    assert_eq!(run(&mut group, migrate(0, 3)), Err(Refusal::Outdated));
    assert_eq!(run(&mut group, migrate(1, 2)), Err(Refusal::BadTarget(NodeId(2), Filtered::Full)));
    assert_eq!(run(&mut group, migrate(1, 3)), Ok(()));
    assert_eq!(run(&mut group, migrate(1, 3)), Err(Refusal::NotSettled(FIRST)));
}

#[test]
fn a_node_in_quarantine_can_neither_refute_nor_restart_nor_report() {
    let (mut group, node) = (group(1), NodeId(1));
    for command in [Command::Spawn(vec![spec("a")]), migrate(1, 2), Command::Quarantine(node)] {
        run(&mut group, command).unwrap();
    }
    let (suspicion, life) = (group.state.index, Life { deaths: 1, ..Life::default() });
    for command in [
        Command::Refute(node, suspicion),
        Command::Up(node, life),
        Command::Report(node, FIRST, Fact::Quiesced(Epoch(1))),
    ] {
        assert_eq!(run(&mut group, command), Err(Refusal::Quarantined(node)));
    }
    run(&mut group, Command::Confirm(node, suspicion)).unwrap();
    assert_eq!(group.state.agents[&FIRST].holder(), Some(NodeId(2)));
}

#[test]
fn a_confirmation_of_an_earlier_suspicion_is_outdated() {
    for (rules, answer) in
        [(Rules::default(), Err(Refusal::Outdated)), (Rules::default().without(Rule::ConfirmByIndex), Ok(()))]
    {
        let mut group = ClusterGroup { rules, ..group(1) };
        run(&mut group, Command::Quarantine(NodeId(1))).unwrap();
        assert_eq!(run(&mut group, Command::Confirm(NodeId(1), LogIndex(1))), answer);
    }
}
