//! Tests of drivers in simulated clusters. Swarm runs add random faults.

use quorumscope_core::record::Verdict;
use quorumscope_core::types::{NodeId, Time};

use crate::scenario::{ProtocolName, Run, Scenario};

fn parse_scenario(protocol: ProtocolName, extra_toml: &str) -> Scenario {
    let nodes = if protocol.is_bft() { 4 } else { 3 };
    Scenario::from_toml(&format!("protocol = '{}'\nnodes = {nodes}\nuntil = '30s'\n{extra_toml}", protocol.name()))
        .unwrap()
}

fn start_run(protocol: ProtocolName, extra_toml: &str) -> Run {
    let mut run = Run::new(&parse_scenario(protocol, extra_toml)).unwrap();
    run.set_recording(false);
    run
}

fn run_until_second(run: &mut Run, second: u64) {
    run.run_until(Time(second * 1_000_000));
    assert_eq!(run.error(), None);
    assert_eq!(run.simulation().violations(), [], "{:?}", run.scenario().protocol);
}

fn verdicts(run: &Run) -> Vec<Verdict> {
    let completions = run.simulation().operations().filter_map(|operation| operation.completion.as_ref());
    completions.map(|(_, verdict, _)| *verdict).collect()
}

fn is_ready(run: &Run, index: usize) -> bool {
    run.simulation().world.driver_layer().unwrap().is_ready(index)
}

#[test]
fn commands_complete_on_any_node_despite_loss() {
    for protocol in ProtocolName::ALL {
        let mut run = start_run(
            protocol,
            "network = { drop = 0.1 }\nclient = [{ driver = true, operations = 20, timeout = '30s' }]",
        );
        run_until_second(&mut run, 30);
        assert_eq!(verdicts(&run), [Verdict::Ok; 20], "{protocol:?}");
        let simulation = run.simulation();
        assert!(run.scenario().nodes.iter().all(|node| simulation.operations().any(|operation| operation.to == *node)));
        assert_eq!(simulation.coverage().forwarded_commands > 0, !protocol.is_bft());
    }
}

#[test]
fn isolated_node_is_not_ready_until_it_rejoins() {
    let extra_toml = "client = [{ driver = true, operations = 10 }]
        step = [{ at = '2s', partition = [['n3'], ['rest']] }, { at = '11s', heal = true }]";
    for protocol in ProtocolName::ALL {
        let mut run = start_run(protocol, extra_toml);
        for (second, expected) in [(2, true), (10, false), (18, true)] {
            run_until_second(&mut run, second);
            assert_eq!(is_ready(&run, 2), expected, "{protocol:?} at {second} s");
        }
    }
}

#[test]
fn full_quorum_accepts_only_deletes_until_space_returns() {
    let extra_toml = "client = [{ driver = true, timeout = '5s' }]
        node = { n2 = { low_space = ['1s', '3s'] }, n3 = { low_space = ['1s', '3s'] } }
        step = [
            { at = '1500ms', propose = { to = 'n1', set = { key = 'x', value = '1' } } },
            { at = '1600ms', propose = { to = 'n2', delete = 'x' } },
            { at = '4s', propose = { to = 'n2', set = { key = 'x', value = '2' } } },
        ]";
    for protocol in ProtocolName::ALL {
        let mut run = start_run(protocol, extra_toml);
        run_until_second(&mut run, 6);
        assert_eq!(verdicts(&run), [Verdict::Failed, Verdict::Ok, Verdict::Ok], "{protocol:?}");
    }
}

#[test]
fn full_leader_transfers_leadership_and_compacts() {
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        let mut run = start_run(
            protocol,
            "node = { n1 = { low_space = ['1s', '9s'] } }\nstep = [{ at = '1ms', timeout = 'n1' }]",
        );
        run_until_second(&mut run, 1);
        assert_eq!(run.leader(), Some(NodeId(1)));
        run_until_second(&mut run, 3);
        assert_eq!(run.leader(), Some(NodeId(2)), "{protocol:?}");
        assert!(run.simulation().node(NodeId(1)).unwrap().snapshot.0 > 0);
    }
}

#[test]
fn full_byzantine_replica_fills_up_to_checkpoints() {
    let extra_toml = "node = { n2 = { low_space = ['1s', '30s'] } }\nprotocol-config = { checkpoint_interval = 8 }";
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()) {
        let mut run = start_run(protocol, extra_toml);
        run_until_second(&mut run, 6);
        assert!(run.simulation().node(NodeId(2)).unwrap().snapshot.0 > 0, "{protocol:?}");
        let entries = run.simulation().decided().len();
        run_until_second(&mut run, 8);
        assert_eq!(run.simulation().decided().len(), entries, "{protocol:?} stops filling");
    }
}

#[test]
fn commands_complete_behind_slow_state_machine() {
    for protocol in ProtocolName::ALL {
        let clients = "{ driver = true, operations = 2, timeout = '30s' },".repeat(6);
        let mut run = start_run(protocol, &format!("apply_latency = ['150ms', '200ms']\nclient = [{clients}]"));
        run_until_second(&mut run, 20);
        assert_eq!(verdicts(&run), [Verdict::Ok; 12], "{protocol:?}");
    }
}

const ONE_OFF_CLIENT: &str = "client = [{ driver = true, one_off = true, operations = 12, timeout = '30s' }]";

#[test]
fn copies_of_one_off_writes_have_no_effect() {
    for protocol in ProtocolName::ALL {
        let mut run = start_run(protocol, &format!("session_timeout = '3s'\n{ONE_OFF_CLIENT}"));
        run_until_second(&mut run, 12);
        assert_eq!(verdicts(&run), [Verdict::Ok; 12], "{protocol:?}");
        assert!(run.simulation().coverage().duplicates > 0, "{protocol:?}");
    }
}

#[test]
fn checker_reports_repeated_one_off_write() {
    let mut run =
        start_run(ProtocolName::Raft, &format!("rules = {{ 'session.exactly-once' = false }}\n{ONE_OFF_CLIENT}"));
    run.run_until(Time(5_000_000));
    assert!(run.simulation().violations().iter().any(|violation| violation.detail.contains("applied twice")));
}

/// The last entry is older than the furthest deadline, so the write's own entry must have the current time.
#[test]
fn one_off_write_succeeds_in_idle_cluster() {
    let extra_toml = "session_timeout = '3s'
        client = [{ driver = true, one_off = true, timeout = '5s' }]
        step = [{ at = '12s', propose = { to = 'n2', set = { key = 'x', value = '1' } } }]";
    for protocol in ProtocolName::ALL {
        let mut run = start_run(protocol, extra_toml);
        run_until_second(&mut run, 14);
        assert_eq!(verdicts(&run), [Verdict::Ok], "{protocol:?}");
    }
}

/// A reported loss stops a native node. The checker fails the run if a driver reports one.
#[test]
fn reordered_responses_show_no_loss() {
    let extra_toml = "network = { latency = ['1ms', '90ms'], drop = 0.05, duplicate = 0.2 }
        client = [{ driver = true, operations = 40 }, { driver = true, operations = 40 }]
        step = [{ at = '3s', crash = 'n2' }, { at = '3100ms', restart = 'down' }]";
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        run_until_second(&mut start_run(protocol, extra_toml), 10);
    }
}
