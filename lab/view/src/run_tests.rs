//! Tests of texts, causal chains and the trace file of a faulty run.

use std::collections::BTreeMap;

use quorumscope_core::protocols::raft::Switches;
use quorumscope_core::record::{Command, Names, Record};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, Time, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::sim::{ClientSetup, MachineSetup, Network, Setup, Simulation, Workload};
use quorumscope_lab::trace;

use crate::{causes, event_list};

/// Five nodes, one client and message loss. n1 crashes, the network splits, and both recover.
fn faulty_run() -> Vec<Record> {
    let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
    let think_time = (TimeDelta::from_millis(5), TimeDelta::from_millis(50));
    let workload = Some(Workload::new(20, 3, think_time));
    let setup = Setup {
        name: "a run".into(),
        protocol: ProtocolName::Raft,
        settings: Default::default(),
        voters: nodes.clone(),
        rules: Switches::all_on(),
        signer: Default::default(),
        zones: Vec::new(),
        names: Default::default(),
        nodes,
        clients: vec![ClientSetup { workload, ..ClientSetup::manual(ClientId(1)) }],
        seed: 7,
        network: Network {
            latency: (TimeDelta::from_millis(5), TimeDelta::from_millis(15)),
            drop_ppm: 20_000,
            duplicate_ppm: 20_000,
            ..Network::default()
        },
        disk: (TimeDelta::from_millis(1), TimeDelta::from_millis(4)),
        machine: MachineSetup::default(),
        node_overrides: Vec::new(),
        committed: LogIndex(0),
    };

    let mut simulation = Simulation::new(setup).expect("the setup is sound");
    simulation.set_recording(true);

    let node_range = |from, to| (from..=to).map(NodeId).collect::<Vec<_>>();
    let faults = [
        (600, Command::Crash(NodeId(1))),
        (900, Command::Partition(vec![node_range(2, 3), node_range(4, 5)])),
        (1_500, Command::Restart(NodeId(1))),
        (1_900, Command::Heal),
    ];
    for (millis, command) in faults {
        simulation.run_until(Time(millis * 1_000));
        simulation.command(&command).expect("the command fits");
    }
    simulation.run_until(Time(3_000_000));
    simulation.take_records()
}

#[test]
#[ignore = "slow without optimisation"]
fn trace_round_trips_with_complete_causal_chains() {
    let records = faulty_run();
    assert!(records.len() > 1_000, "{} records", records.len());

    // The trace file preserves all records.
    let (summary, decoded) =
        trace::read(&trace::write(trace::Header::recording("raft", "a run"), &records)).expect("the trace is complete");
    assert!(summary.sealed && decoded == records);

    // Every record has complete texts and all of its causes.
    let by_id: BTreeMap<RecordId, &Record> = records.iter().map(|record| (record.id, record)).collect();
    let lookup = |id| by_id.get(&id).copied();
    for record in &records {
        let chain =
            causes::causal_chain(record.id, ProtocolName::Raft, lookup, Names::NONE).expect("the record is there");
        assert!(!matches!(chain.origin, causes::ChainEnd::Missing(_)), "{record:?}");
        let explanation = &chain.links[0].explanation;
        assert!(!explanation.sentence.is_empty() && !explanation.sentence.contains(['{', '}', '?']), "{record:?}");
        if let Some(line) = event_list::event_line(record, ProtocolName::Raft, lookup, Names::NONE) {
            assert!(!line.text.is_empty() && !line.text.contains(['{', '}']), "{record:?}");
        }
    }
}
