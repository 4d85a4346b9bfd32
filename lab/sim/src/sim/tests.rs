//! End-to-end tests of the simulator.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocols::raft::Switches;
use quorumscope_core::record::{
    Body, Command, Direction, EarlyAckOutcome, Endpoint, OperationResult, Record, RequestError, Verdict,
};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, Time, TimeDelta};

use quorumscope_core::record::Role;
use quorumscope_core::rules::Rule;

use super::*;
use crate::check::linearizable;
use crate::sweep;
use crate::testing::random_faults::{lossy_raft_setup, new_simulation, run_with_faults};

/// The step budget of the linearizability check.
const CHECK_BUDGET: u64 = 1_000_000;

#[test]
fn recording_does_not_change_digest_or_event_count() {
    for seed in 0..10 {
        let run_with_recording = |recording| {
            let mut simulation = new_simulation(seed);
            simulation.set_recording(recording);
            run_with_faults(&mut simulation, seed, Time(3_000_000), |_| {});
            (simulation.digest(), simulation.events(), simulation.take_records().is_empty())
        };
        let (recorded_digest, recorded_events, lacks_records) = run_with_recording(true);
        assert!(!lacks_records);
        assert_eq!(run_with_recording(false), (recorded_digest, recorded_events, true), "seed {seed}");
    }
}

#[test]
fn fork_is_deterministic_and_independent() {
    let mut original = new_simulation(3);
    original.run_until(Time(1_000_000));
    let digest_at_fork = original.digest();
    let mut fork = original.clone();
    fork.run_until(Time(2_000_000));
    assert_eq!(original.digest(), digest_at_fork);
    original.run_until(Time(2_000_000));
    assert_eq!(original.digest(), fork.digest());
    let mut other_seed = new_simulation(4);
    other_seed.run_until(Time(2_000_000));
    assert_ne!(other_seed.digest(), fork.digest());
}

#[test]
fn fault_free_run_commits_all_operations() {
    let mut simulation = Simulation::new(Setup { network: Network::default(), ..lossy_raft_setup(1) }).expect("valid");
    simulation.run_until(Time(30_000_000));
    assert_eq!(simulation.coverage().operations_ok, 200);
    assert_eq!(simulation.violations(), []);
    let machines: Vec<_> = (1..=3).map(|id| simulation.node(NodeId(id)).expect("exists").machine.digest()).collect();
    assert!(machines.iter().all(|machine| *machine == machines[0]));
}

#[test]
fn invalid_command_fails_without_changing_state() {
    let mut simulation = new_simulation(5);
    simulation.run_until(Time(500_000));
    let digest = simulation.digest();
    let state = simulation.state();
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
    assert!(simulation.state() == state);
}

#[test]
fn messages_wait_for_durable_write() {
    let mut held_messages = 0;
    for seed in 6..12 {
        let mut simulation = new_simulation(seed);
        let mut durable_writes = std::collections::BTreeSet::new();
        let mut awaited_writes = std::collections::BTreeMap::new();
        run_with_faults(&mut simulation, seed, Time(4_000_000), |simulation| {
            for Record { id, node, body, .. } in simulation.take_records() {
                match body {
                    Body::Written { write_id } => {
                        durable_writes.insert((node, write_id));
                    }
                    Body::Sent { after: Some(write_id), .. } => {
                        awaited_writes.insert(id, (node, write_id));
                    }
                    Body::Departed { message, .. } => {
                        let Some((sender, awaited_write)) = awaited_writes.get(&message) else { continue };
                        assert!(
                            durable_writes
                                .iter()
                                .any(|(writer, write_id)| writer == sender && write_id >= awaited_write)
                        );
                    }
                    _ => {}
                }
            }
        });
        held_messages += awaited_writes.len();
    }
    assert!(held_messages > 200, "{held_messages}");
}

#[test]
fn client_reports_failure_only_if_all_attempts_rejected() {
    let verdict_when_isolated = |is_client_cut_off: bool| {
        let mut setup = Setup { network: Network::default(), ..lossy_raft_setup(8) };
        setup.clients = vec![ClientSetup { attempts: 1, ..ClientSetup::manual(ClientId(1)) }];
        let mut simulation = Simulation::new(setup).expect("valid");
        simulation.run_until(Time(2_000_000));
        let nodes = [1, 2, 3].map(NodeId);
        if is_client_cut_off {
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
        let state = simulation.state();
        let completion =
            state.clients[&ClientId(1)].operations.last().and_then(|operation| operation.completion.clone());
        let (_, verdict, _) = completion.expect("the client gave up");
        verdict
    };
    assert_eq!(verdict_when_isolated(true), Verdict::Unknown);
    assert_eq!(verdict_when_isolated(false), Verdict::Failed);
}

/// The operation that is pending when the session expires stays unknown. The rest of the workload runs in sequence.
#[test]
fn client_reopens_expired_session() {
    for seed in 0..10 {
        let machine = MachineSetup { session_timeout: Some(TimeDelta::from_millis(500)), ..MachineSetup::default() };
        let setup = Setup { machine, network: Network::default(), ..lossy_raft_setup(seed) };
        let mut simulation = Simulation::new(setup).expect("valid");
        simulation.run_until(Time(1_500_000));

        // Isolate the client until its session has expired.
        for node in [1, 2, 3].map(NodeId) {
            let from = Endpoint::Client(ClientId(2));
            let to = Endpoint::Node(node);
            simulation.command(&Command::Cut(Direction { from, to })).expect("known");
        }
        simulation.run_until(Time(3_500_000));
        simulation.command(&Command::Heal).expect("healing succeeds");
        simulation.run_until(Time(40_000_000));

        let state = simulation.state();
        let operations = &state.clients[&ClientId(2)].operations;
        let is_ok = |operation: &OperationView| matches!(operation.completion, Some((_, Verdict::Ok, _)));
        let sessions_opened = operations.iter().filter(|view| view.operation.opens_session()).count();
        let ok_count = operations.iter().filter(|operation| is_ok(operation)).count();
        assert_eq!((sessions_opened, operations.len(), ok_count), (2, 202, 201), "seed {seed}");

        let interrupted = operations.iter().find(|operation| !is_ok(operation)).expect("one outcome is unknown");
        let (_, _, result) = interrupted.completion.as_ref().expect("the operation has ended");
        assert_eq!(*result, OperationResult::Error(RequestError::NoSession), "seed {seed}");

        // No operation begins before the previous one has ended.
        for pair in operations.windows(2) {
            let completed_at = pair[0].completion.as_ref().map(|(at, _, _)| *at);
            assert!(completed_at <= Some(pair[1].invoked_at), "seed {seed}");
        }
        assert_eq!(simulation.coverage().sessions_reopened, 1);
        assert_eq!(linearizable::check(simulation.history(), CHECK_BUDGET), linearizable::Verdict::Linearizable);
    }
}

#[test]
fn random_faults_preserve_safety_and_linearizability() {
    let mut coverage = Coverage::default();
    for seed in sweep::seeds(0..30) {
        let mut simulation = new_simulation(seed);
        simulation.set_recording(false);
        run_with_faults(&mut simulation, seed, Time(20_000_000), |_| {});
        assert_eq!(simulation.violations(), [], "seed {seed}");
        let verdict = linearizable::check(simulation.history(), CHECK_BUDGET);
        assert_eq!(verdict, linearizable::Verdict::Linearizable, "seed {seed}");
        coverage.add(simulation.coverage());
    }
    assert!(!sweep::is_complete() || coverage.commits > 1_000 && coverage.operations_ok > 1_000, "{coverage:?}");
}

#[test]
fn checkers_detect_disabled_majority_quorum() {
    let has_violation = (0..20).any(|seed| {
        let mut setup = lossy_raft_setup(seed);
        setup.rules = Switches::all_on().without(Rule::MajorityQuorum);
        let mut simulation = Simulation::new(setup).expect("valid");
        run_with_faults(&mut simulation, seed, Time(10_000_000), |_| {});
        !simulation.violations().is_empty()
    });
    assert!(has_violation);
}

/// The client continues once one node has its command, does not retry it, and learns the result if it arrives.
#[test]
fn relaxed_writes_stay_pending_until_result_arrives() {
    let mut coverage = Coverage::default();
    for seed in 0..10 {
        let mut setup = lossy_raft_setup(seed);
        setup.clients[1].class = DurabilityClass::Relaxed;
        let mut simulation = Simulation::new(setup).expect("valid");
        simulation.run_until(Time(10_000_000));
        let state = simulation.state();
        let operations = &state.clients[&ClientId(2)].operations;
        for operation in operations.iter().filter(|operation| operation.early.is_some()) {
            let is_safe = operation.early == Some(EarlyAckOutcome::Safe);
            let is_committed = (1..=simulation.decided().len() as u64).any(|index| {
                let entry = simulation.decided_entry(LogIndex(index)).expect("no gap");
                entry.client == ClientId(2) && entry.number == operation.number
            });
            assert_eq!(is_safe, is_committed);
            let lacks_result = matches!(operation.completion, Some((_, Verdict::Early, _)));
            assert!(is_safe || lacks_result, "no result without a commit: {operation:?}");
        }
        assert!(operations.iter().all(|operation| !operation.operation.is_read() || operation.early.is_none()));

        let pending_count =
            simulation.history().completed_since(Time(0)).filter(|(_, responded_at)| responded_at.is_none()).count();
        let is_pending =
            |view: &&OperationView| !matches!(view.completion, Some((_, Verdict::Ok | Verdict::Failed, _)));
        let all_operations = state.clients.values().flat_map(|client| &client.operations).map(AsRef::as_ref);
        assert_eq!(
            pending_count,
            all_operations.filter(is_pending).filter(|view| !view.operation.opens_session()).count()
        );
        assert_eq!(linearizable::check(simulation.history(), CHECK_BUDGET), linearizable::Verdict::Linearizable);
        assert_eq!(simulation.violations(), []);
        coverage.add(simulation.coverage());
    }
    assert!(coverage.early_acks > 500, "{coverage:?}");
}
