//! Tests of every protocol with a hung disk and with a slow state machine.

use quorumscope_core::types::{NodeId, Time};

use crate::protocols::ProtocolName;
use crate::scenario::{Run, Scenario};

/// Starts a run in which 60 operations with values of 2 kB must complete, and all nodes must reach the same state.
fn start_run(protocol: ProtocolName, settings: &str, steps: &str) -> Run {
    let name = protocol.name();
    let signer = if protocol.is_bft() { "signer = \"cheap\"" } else { "" };
    let text = format!(
        r#"
        protocol = "{name}"
        nodes = 4
        until = "90s"
        {signer}
        {settings}
        client = [{{ operations = 60, value_bytes = 2000, think = ["10ms", "20ms"] }}]
        step = [{steps} {{ at = "70s", propose = {{ set = {{ key = "x", value = "1" }} }} }}]
        expect = [{{ at = "90s", applied_equal = true, linearizable = true, all_answered = true }}]
        "#
    );
    let mut run = Run::new(&Scenario::from_toml(&text).unwrap()).unwrap();
    run.set_recording(false);
    run
}

fn assert_succeeds(mut run: Run) {
    run.run_to_end();
    let protocol = run.scenario().protocol;
    assert!(run.succeeded(), "{protocol:?}: {:?} {:?}", run.simulation().violations(), run.expectations());
}

#[test]
fn hung_disk_bounds_backlog_and_node_catches_up() {
    let steps = r#"
        { at = "500ms", disk = { node = "n4", latency = ["3600s", "3600s"] } },
        { at = "60s", disk = { node = "n4", latency = ["1ms", "1ms"] } },
    "#;
    for protocol in ProtocolName::ALL {
        let mut run = start_run(protocol, "max_backlog_bytes = 8192", steps);
        run.run_until(Time(59_000_000));
        assert!(run.simulation().decided().len() > 60, "{protocol:?} continues without the node");
        let pending_writes = run.simulation().state().nodes[&NodeId(4)].writing.len();
        assert!(
            (1..=17).contains(&pending_writes),
            "{protocol:?} has {pending_writes} pending writes of at least 1 KiB"
        );
        assert_succeeds(run);
    }
}

#[test]
fn slow_state_machine_delays_responses() {
    for protocol in ProtocolName::ALL {
        let mut run = start_run(protocol, "apply_latency = [\"150ms\", \"200ms\"]\nchange_history = true", "");
        run.run_until(Time(6_000_000));
        assert!((1..=42).contains(&run.simulation().decided().len()), "{protocol:?}");
        assert_succeeds(run);
    }
}

/// The clients fill every node's backlog, and each batch takes longer than an election timeout.
#[test]
fn full_task_queue_causes_no_election() {
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        let name = protocol.name();
        let clients = "{ operations = 4, value_bytes = 2000, think = ['100ms', '900ms'], timeout = '20s' },".repeat(12);
        let text = format!(
            "protocol = '{name}'
            nodes = 3
            until = '60s'
            apply_latency = ['900ms', '1s']
            max_backlog_bytes = 16384
            client = [{clients}]
            expect = [{{ at = '60s', applied_equal = true, linearizable = true, all_answered = true }}]"
        );
        let mut run = Run::new(&Scenario::from_toml(&text).unwrap()).unwrap();
        let terms = |run: &Run| Vec::from_iter(run.simulation().state().nodes.values().map(|node| node.status.term));
        run.run_until(Time(1_000_000));
        let initial_terms = terms(&run);
        run.set_recording(false);
        run.run_to_end();
        assert!(run.simulation().coverage().overloaded > 0, "{protocol:?} never filled its backlog");
        assert_eq!(terms(&run), initial_terms, "{protocol:?}");
        assert_succeeds(run);
    }
}
