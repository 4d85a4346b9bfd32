//! End-to-end tests of the simulator.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::{SnapshotConfig, Switches};
use quorumscope_core::record::{
    Body, Command, Direction, EarlyAckOutcome, Endpoint, OperationResult, Record, RequestError, Verdict,
};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, Time, TimeDelta};

use quorumscope_core::record::Role;
use quorumscope_core::rules::Rule;

use super::*;
use crate::check::linearizable;
use crate::sweep;

fn setup(seed: u64) -> Setup {
    let nodes: Vec<_> = (1..=3).map(NodeId).collect();
    let workload = Workload::of(200, 3, (TimeDelta(1_000), TimeDelta(20_000)));
    let client = |id| ClientSetup::manual(ClientId(id));
    let snapshots = SnapshotConfig { threshold: 20, retained_entries: 3, chunk_bytes: 64, ..SnapshotConfig::default() };
    let mut settings = crate::protocols::Settings::default();
    settings.raft.config.snapshots = snapshots;
    Setup {
        name: "test".into(),
        protocol: crate::protocols::ProtocolName::Raft,
        settings,
        voters: nodes.clone(),
        rules: Switches::all_on(),
        signer: Default::default(),
        zones: Vec::new(),
        nodes,
        clients: vec![client(1), ClientSetup { workload: Some(workload), ..client(2) }],
        seed,
        network: Network { drop_ppm: 20_000, duplicate_ppm: 20_000, ..Network::default() },
        disk: (TimeDelta(500), TimeDelta(15_000)),
        machine: MachineSetup::default(),
        own: Vec::new(),
        committed: LogIndex(0),
    }
}

fn simulation(seed: u64) -> Simulation {
    Simulation::new(setup(seed)).expect("a valid setup")
}

/// Generates a random command, which may be invalid in the current state.
fn random_command(rng: &mut Rng, simulation: &Simulation) -> Command {
    let node = |rng: &mut Rng| NodeId(u32::try_from(rng.below(3)).unwrap_or(0) + 1);
    let messages: Vec<RecordId> = simulation.messages().collect();
    let message = |rng: &mut Rng| {
        let position = usize::try_from(rng.below(messages.len() as u64)).unwrap_or(0);
        messages.get(position).copied().unwrap_or_default()
    };
    let endpoint = |rng: &mut Rng| match rng.below(4) {
        0 => Endpoint::Client(ClientId(rng.below(2) + 1)),
        _ => Endpoint::Node(node(rng)),
    };
    match rng.below(34) {
        0 | 1 => Command::Crash(node(rng)),
        2..=5 => Command::Restart(node(rng)),
        6 => Command::Pause(node(rng)),
        7 | 8 => Command::Resume(node(rng)),
        9 => Command::Timeout(node(rng)),
        10 => Command::Cut(Direction { from: endpoint(rng), to: endpoint(rng) }),
        11 => Command::Partition(vec![vec![node(rng)]]),
        12 | 13 => Command::Heal,
        14 => Command::Hold(message(rng)),
        15 => Command::Drop(message(rng)),
        16 | 17 => Command::Deliver(message(rng)),
        18 => Command::Duplicate(message(rng)),
        19 => Command::Skew { node: node(rng), by: TimeDelta(rng.below(200_000)) },
        20 => Command::Drift { node: node(rng), rate_ppm: 900_000 + u32::try_from(rng.below(200_000)).unwrap_or(0) },
        21 => Command::Disk { node: node(rng), latency: (TimeDelta(500), TimeDelta(1_000 + rng.below(30_000))) },
        22 => Command::LoseDisk(node(rng)),
        24 | 25 => Command::Snapshot(node(rng)),
        23 => Command::HealLink(Direction { from: endpoint(rng), to: endpoint(rng) }),
        26..=28 => {
            let nodes = vec![node(rng)];
            let mut change = MembershipChange::default();
            match rng.below(5) {
                0 => change.add = nodes,
                1 => change.promote = nodes,
                2 => change.remove = nodes,
                3 => change.observe = nodes,
                _ => change.demote = nodes,
            }
            Command::Reconfigure { node: node(rng), change }
        }
        29 | 30 => Command::Transfer { from: node(rng), to: node(rng) },
        31 | 32 => {
            // This test makes clocks jump, so lease reads would be unsafe.
            let consistency = if rng.below(3) == 0 { ReadConsistency::Stale } else { ReadConsistency::Index };
            Command::Read { to: Some(node(rng)), consistency, query: Operation::Get { key: "hand".into() }.encode() }
        }
        _ => {
            let value = rng.bits().to_string();
            let operation = Operation::Set { key: "hand".into(), value }.encode();
            Command::Propose { to: Some(node(rng)), operation }
        }
    }
}

/// Runs with random faults until `until`, calling `observe` after each event and each command.
fn run_with_faults(simulation: &mut Simulation, seed: u64, until: Time, mut observe: impl FnMut(&mut Simulation)) {
    let mut rng = Rng::new(seed, 99);
    observe(simulation);
    while simulation.now() < until && simulation.step() {
        observe(simulation);
        if rng.chance_ppm(25_000) {
            let command = random_command(&mut rng, simulation);
            let _ = simulation.command(&command).is_ok();
            observe(simulation);
        }
    }
}

#[test]
fn folded_records_match_world_view_after_every_event() {
    let mut coverage = Coverage::default();
    for seed in sweep::seeds(0..80) {
        let mut view = View::default();
        let mut simulation = simulation(seed);
        run_with_faults(&mut simulation, seed, Time(20_000_000), |simulation| {
            for record in simulation.take_records() {
                view.fold(&record);
            }
            let world = simulation.view();
            // Time and record ids also advance without an emitted record, so exclude them from the comparison.
            view.at = world.at;
            view.last = world.last;
            assert!(view == world, "seed {seed} at {}: {}", world.at, difference(&view, &world));
        });
        coverage.add(simulation.coverage());
    }
    let Coverage { crashes, restarts, pauses, lost_writes, lost_disks, duplicated, reordered, joint, .. } = coverage;
    let counters = [crashes, restarts, pauses, lost_writes, lost_disks, duplicated, reordered, joint];
    assert!(!sweep::is_full_tier() || counters.iter().all(|count| *count > 0), "{coverage:?}");
}

fn difference(fold: &View, world: &View) -> String {
    for (id, node) in &world.nodes {
        if fold.nodes.get(id) != Some(node) {
            return format!("{id}: fold {:#?}\nworld {node:#?}", fold.nodes.get(id));
        }
    }
    for (id, message) in &world.messages {
        if fold.messages.get(id) != Some(message) {
            return format!("{id:?}: fold {:?}\nworld {message:?}", fold.messages.get(id));
        }
    }
    let extra: Vec<_> = fold.messages.keys().filter(|key| !world.messages.contains_key(key)).collect();
    format!(
        "extra messages {extra:?}; clients equal: {}; cuts equal: {}",
        fold.clients == world.clients,
        fold.cut == world.cut
    )
}

#[test]
fn recording_does_not_change_digest_or_event_count() {
    for seed in 0..10 {
        let run = |recording| {
            let mut simulation = simulation(seed);
            simulation.set_recording(recording);
            run_with_faults(&mut simulation, seed, Time(3_000_000), |_| {});
            (simulation.digest(), simulation.events(), simulation.take_records().is_empty())
        };
        let (recorded_digest, recorded_events, lacks_records) = run(true);
        assert!(!lacks_records);
        assert_eq!(run(false), (recorded_digest, recorded_events, true), "seed {seed}");
    }
}

#[test]
fn fork_is_deterministic_and_independent() {
    let mut original = simulation(3);
    original.run_until(Time(1_000_000));
    let before = original.digest();
    let mut fork = original.clone();
    fork.run_until(Time(2_000_000));
    assert_eq!(original.digest(), before);
    original.run_until(Time(2_000_000));
    assert_eq!(original.digest(), fork.digest());
    let mut other = simulation(4);
    other.run_until(Time(2_000_000));
    assert_ne!(other.digest(), fork.digest());
}

#[test]
fn fault_free_run_commits_all_operations() {
    let mut simulation = Simulation::new(Setup { network: Network::default(), ..setup(1) }).expect("valid");
    simulation.run_until(Time(30_000_000));
    assert_eq!(simulation.coverage().operations_ok, 200);
    assert_eq!(simulation.violations(), []);
    let machines: Vec<_> = (1..=3).map(|id| simulation.node(NodeId(id)).expect("exists").machine.digest()).collect();
    assert!(machines.iter().all(|machine| *machine == machines[0]));
}

#[test]
fn invalid_command_fails_without_changing_state() {
    let mut simulation = simulation(5);
    simulation.run_until(Time(500_000));
    let digest = simulation.digest();
    let view = simulation.view();
    let invalid_commands = [
        Command::Crash(NodeId(9)),
        Command::Restart(NodeId(1)),
        Command::Resume(NodeId(1)),
        Command::LoseDisk(NodeId(1)),
        Command::Drop(RecordId { origin: NodeId(0), sequence: u64::MAX }),
        Command::Drift { node: NodeId(1), rate_ppm: 0 },
        Command::Loss { ppm: 1_000_001 },
        Command::Latency { between: (TimeDelta(2), TimeDelta(1)) },
        Command::Propose { to: None, operation: bytes::Bytes::from_static(b"\xff") },
        Command::Cut(Direction { from: Endpoint::Client(ClientId(7)), to: Endpoint::Node(NodeId(1)) }),
        Command::Partition(vec![vec![NodeId(4)]]),
    ];
    for command in invalid_commands {
        assert!(simulation.command(&command).is_err(), "{command:?}");
    }
    assert_eq!(simulation.digest(), digest);
    assert!(simulation.view() == view);
}

#[test]
fn messages_wait_for_durable_write() {
    let mut promises = 0;
    for seed in 6..12 {
        let mut simulation = simulation(seed);
        let mut written = std::collections::BTreeSet::new();
        let mut after = std::collections::BTreeMap::new();
        run_with_faults(&mut simulation, seed, Time(4_000_000), |simulation| {
            for Record { id, node, body, .. } in simulation.take_records() {
                match body {
                    Body::Written { write_id } => drop(written.insert((node, write_id))),
                    Body::Sent { after: Some(write_id), .. } => drop(after.insert(id, (node, write_id))),
                    Body::Departed { message, .. } => {
                        let promise = after.get(&message);
                        assert!(promise.is_none_or(|(node, write_id)| {
                            written.iter().any(|(at, durable)| at == node && durable >= write_id)
                        }));
                    }
                    _ => {}
                }
            }
        });
        promises += after.len();
    }
    assert!(promises > 200, "{promises}");
}

#[test]
fn client_reports_failure_only_if_all_attempts_rejected() {
    let isolated = |cut: bool| {
        let mut setup = Setup { network: Network::default(), ..setup(8) };
        setup.clients = vec![ClientSetup { attempts: 1, ..ClientSetup::manual(ClientId(1)) }];
        let mut simulation = Simulation::new(setup).expect("valid");
        simulation.run_until(Time(2_000_000));
        let nodes = [1, 2, 3].map(NodeId);
        if cut {
            // The client's requests reach no node, so the outcome is unknown.
            for node in nodes {
                let to = Endpoint::Node(node);
                simulation
                    .command(&Command::Cut(Direction { from: Endpoint::Client(ClientId(1)), to }))
                    .expect("known");
            }
        } else {
            // Followers without a leader reject the request.
            let leader =
                nodes.into_iter().find(|id| simulation.node(*id).is_some_and(|node| node.status.role == Role::Leader));
            simulation.command(&Command::Crash(leader.expect("a leader"))).expect("the node is up");
            simulation.command(&Command::Partition(nodes.map(|node| vec![node]).to_vec())).expect("known");
            simulation.run_until(Time(3_000_000));
        }
        let to = nodes.into_iter().find(|id| simulation.node(*id).is_some_and(|node| node.liveness == Liveness::Up));
        let operation = Operation::Get { key: "x".into() }.encode();
        simulation.command(&Command::Propose { to, operation }).expect("a client");
        simulation.run_until(Time(6_000_000));
        let view = simulation.view();
        let completion =
            view.clients[&ClientId(1)].operations.last().and_then(|operation| operation.completion.clone());
        let (_, verdict, _) = completion.expect("the client gave up");
        verdict
    };
    assert_eq!(isolated(true), Verdict::Unknown);
    assert_eq!(isolated(false), Verdict::Failed);
}

/// The operation that is pending when the session expires stays unknown. The rest of the workload runs in sequence.
#[test]
fn client_reopens_expired_session() {
    for seed in 0..10 {
        let machine = MachineSetup { session_timeout: Some(TimeDelta::from_millis(500)), ..MachineSetup::default() };
        let setup = Setup { machine, network: Network::default(), ..setup(seed) };
        let mut simulation = Simulation::new(setup).expect("valid");
        simulation.run_until(Time(1_500_000));
        for node in [1, 2, 3].map(NodeId) {
            let (from, to) = (Endpoint::Client(ClientId(2)), Endpoint::Node(node));
            simulation.command(&Command::Cut(Direction { from, to })).expect("known");
        }
        simulation.run_until(Time(3_500_000));
        simulation.command(&Command::Heal).expect("healing succeeds");
        simulation.run_until(Time(40_000_000));
        let view = simulation.view();
        let seen = &view.clients[&ClientId(2)].operations;
        let opened = seen.iter().filter(|seen| seen.operation.opens_session()).count();
        let ok = |seen: &&OperationView| matches!(seen.completion, Some((_, Verdict::Ok, _)));
        assert_eq!((opened, seen.len(), seen.iter().filter(ok).count()), (2, 202, 201), "seed {seed}");
        let told = |seen: &OperationView| seen.completion.as_ref().map(|told| told.0);
        let lost = seen.iter().position(|seen| !ok(&seen)).expect("one outcome is unknown");
        let in_turn = |pair: &[OperationView]| told(&pair[0]) <= Some(pair[1].invoked_at);
        assert!(
            seen[lost]
                .completion
                .as_ref()
                .is_some_and(|told| told.2 == OperationResult::Error(RequestError::NoSession)),
            "seed {seed}"
        );
        assert!(seen.windows(2).all(in_turn), "seed {seed}");
        assert_eq!(simulation.coverage().sessions_reopened, 1);
        assert_eq!(linearizable::check(simulation.history(), 1_000_000), linearizable::Verdict::Linearizable);
    }
}

#[test]
fn random_faults_preserve_safety_and_linearizability() {
    let mut coverage = Coverage::default();
    for seed in sweep::seeds(0..30) {
        let mut simulation = simulation(seed);
        simulation.set_recording(false);
        run_with_faults(&mut simulation, seed, Time(20_000_000), |_| {});
        assert_eq!(simulation.violations(), [], "seed {seed}");
        let verdict = linearizable::check(simulation.history(), 1_000_000);
        assert_eq!(verdict, linearizable::Verdict::Linearizable, "seed {seed}");
        coverage.add(simulation.coverage());
    }
    assert!(!sweep::is_full_tier() || coverage.commits > 1_000 && coverage.operations_ok > 1_000, "{coverage:?}");
}

#[test]
fn checkers_detect_disabled_majority_quorum() {
    let broken = (0..20).any(|seed| {
        let mut setup = setup(seed);
        setup.rules = Switches::all_on().without(Rule::MajorityQuorum);
        let mut simulation = Simulation::new(setup).expect("valid");
        run_with_faults(&mut simulation, seed, Time(10_000_000), |_| {});
        !simulation.violations().is_empty()
    });
    assert!(broken);
}

/// The client continues once one node has its command, does not retry it, and learns the result if it arrives.
#[test]
fn relaxed_writes_stay_pending_until_result_arrives() {
    let mut coverage = Coverage::default();
    for seed in 0..10 {
        let mut setup = setup(seed);
        setup.clients[1].class = DurabilityClass::Relaxed;
        let mut simulation = Simulation::new(setup).expect("valid");
        simulation.run_until(Time(10_000_000));
        let view = simulation.view();
        let operations = &view.clients[&ClientId(2)].operations;
        for operation in operations.iter().filter(|operation| operation.early.is_some()) {
            let safe = operation.early == Some(EarlyAckOutcome::Safe);
            assert_eq!(
                safe,
                (1..=simulation.decided().len() as u64).any(|index| {
                    let entry = simulation.decided_entry(LogIndex(index)).expect("no gap");
                    (entry.client, entry.number) == (ClientId(2), operation.number)
                })
            );
            let early = matches!(operation.completion, Some((_, Verdict::Early, _)));
            assert!(safe || early, "no result without a commit: {operation:?}");
        }
        assert!(operations.iter().all(|operation| !operation.operation.is_read() || operation.early.is_none()));
        let open = simulation.history().completed_since(Time(0)).filter(|(_, answered)| answered.is_none()).count();
        let waits = |seen: &&OperationView| !matches!(seen.completion, Some((_, Verdict::Ok | Verdict::Failed, _)));
        let of_all = view.clients.values().flat_map(|client| &client.operations);
        assert_eq!(open, of_all.filter(waits).filter(|seen| !seen.operation.opens_session()).count());
        assert_eq!(linearizable::check(simulation.history(), 1_000_000), linearizable::Verdict::Linearizable);
        assert_eq!(simulation.violations(), []);
        coverage.add(simulation.coverage());
    }
    assert!(coverage.answered_early > 500, "{coverage:?}");
}
