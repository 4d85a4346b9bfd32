//! Tests that folding a run's records gives the simulator's own state.

use std::collections::BTreeSet;

use quorumscope_core::record::Body;
use quorumscope_core::types::{LogIndex, NodeId, Term, Time};
use quorumscope_lab::ProtocolName;
use quorumscope_lab::explore::explore;
use quorumscope_lab::scenario::profile::{ByzantineCount, FaultPlan, Profile, SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::sim::Coverage;
use quorumscope_lab::testing::attacks::run_safely;
use quorumscope_lab::testing::random_faults::{new_simulation, run_with_faults};
use quorumscope_view::View;

use crate::sweep;

/// Starts a scenario, and asserts that it survives being written and read again.
fn start_run(toml: &str) -> Run {
    let scenario = Scenario::from_toml(toml).expect("valid scenario");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario), "{}", scenario.to_toml());
    Run::new(&scenario).expect("valid scenario")
}

#[test]
fn folded_records_match_world_view_after_every_event() {
    let mut coverage = Coverage::default();
    for seed in sweep::long::seeds(0..80) {
        let mut view = View::default();
        let mut simulation = new_simulation(seed);
        run_with_faults(&mut simulation, seed, Time(20_000_000), |simulation| {
            for record in simulation.take_records() {
                view.fold(&record);
            }
            let world = View::of(simulation);
            // Time and record ids also advance without an emitted record, so exclude them from the comparison.
            view.at = world.at;
            view.last = world.last;
            assert!(view == world, "seed {seed} at {}: {}", world.at, describe_difference(&view, &world));
        });
        coverage.add(simulation.coverage());
    }
    let Coverage { crashes, restarts, pauses, lost_writes, lost_disks, duplicated, reordered, joint, .. } = coverage;
    let counters = [crashes, restarts, pauses, lost_writes, lost_disks, duplicated, reordered, joint];
    assert!(!sweep::long::is_complete() || counters.iter().all(|count| *count > 0), "{coverage:?}");
}

fn describe_difference(fold: &View, world: &View) -> String {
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
#[ignore = "slow without optimisation"]
fn byzantine_run_is_deterministic_and_matches_records() {
    for protocol in [ProtocolName::Pbft, ProtocolName::HotStuff, ProtocolName::Hybrid] {
        for seed in sweep::long::seeds(0..4) {
            let plan = FaultPlan { byzantine: ByzantineCount::UpToFaulty, ..Profile::Byzantine.plan() };
            let scenario = generate(protocol, 4, seed, &plan, SHORTEST_RUN, &[]);
            let unrecorded_digest = explore(&scenario).expect("valid scenario").digest;
            let mut run = Run::new(&scenario).expect("valid scenario");
            let mut view = View::default();
            let mut is_attack_recorded = false;

            loop {
                for record in run.take_records() {
                    view.fold(&record);
                    is_attack_recorded |=
                        matches!(&record.body, Body::BecameByzantine { attacks, .. } if !attacks.is_empty());
                }
                let state = run.simulation().state();
                assert_eq!(view.nodes, state.nodes, "{} seed {seed}", protocol.name());
                assert_eq!(view.convicted, state.convicted, "{} seed {seed}", protocol.name());
                if !run.step() {
                    break;
                }
            }

            assert_eq!(run.simulation().digest(), unrecorded_digest);
            assert!(is_attack_recorded, "the start of an attack is recorded");
        }
    }
}

/// Whichever side has the quorum, a leader's own rival write neither breaks nor stalls the cluster.
#[test]
fn equivocating_leader_invents_a_rival_for_a_single_client() {
    for protocol in ["pbft", "hotstuff", "hybrid"].into_iter().step_by(sweep::stride()) {
        for victims in ["'n4'", "['n3', 'n4']"] {
            let mut shown_labels = Vec::new();
            for liar in [1, 2] {
                let step = format!("byzantine = {{ node = 'n{liar}', as = ['equivocate'], against = {victims} }}");
                let mut view = View::default();
                for record in run_safely(protocol, &format!("[[step]]\nat = '0s'\n{step}")).take_records() {
                    view.fold(&record);
                    if let Some(equivocation) = view.equivocation(NodeId(liar)) {
                        shown_labels.extend(equivocation.faces.map(|face| face.label));
                    }
                }
            }
            // The hybrid gives a replica's own requests another meaning, so its rival need not appear.
            let is_shown = shown_labels.iter().any(|label| label.ends_with("=evil"));
            assert!(is_shown || protocol == "hybrid", "{protocol} against {victims}");
        }
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn folded_convictions_match_simulator_state() {
    let scenarios = [
        include_str!("../../../scenarios/pbft-convicted.toml"),
        include_str!("../../../scenarios/hotstuff-convicted.toml"),
        include_str!("../../../scenarios/hybrid-convicted.toml"),
    ];
    for text in scenarios {
        let mut run = Run::new(&Scenario::from_toml(text).expect("valid scenario")).expect("valid scenario");
        let mut view = View::default();
        loop {
            for record in run.take_records() {
                view.fold(&record);
            }
            assert_eq!(view.convicted, run.simulation().state().convicted, "{} at {}", view.name, view.at);
            if !run.step() {
                break;
            }
        }
        assert!(view.convicted.keys().eq([&NodeId(1)]), "{}: {:?}", view.name, view.convicted);
    }
}

#[test]
fn churn_closes_sessions_in_every_protocol() {
    for protocol in ProtocolName::ALL {
        let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
        let clients = "[[client]]\noperations = 12\nkeys = 1\nthink = '1ms'\nsession_operations = 4\n".repeat(2);
        let text = format!("protocol = '{}'\nnodes = 4\nuntil = '8s'\n{signer}\n{clients}", protocol.name());
        let mut run = start_run(&text);
        run.run_to_end();
        assert_eq!(run.simulation().violations(), []);
        assert_eq!(run.simulation().coverage().operations_ok, 24, "{}", protocol.name());

        let mut view = View::default();
        for record in run.take_records() {
            view.fold(&record);
        }
        let simulation = run.simulation();
        assert_eq!(view.clients, simulation.state().clients);
        assert_eq!(simulation.coverage().sessions_closed, 4);
        assert_eq!(simulation.node(NodeId(1)).expect("n1 exists").machine.open_count(), 2);
        let ids: BTreeSet<u64> = simulation.history().responses().map(|((client, _), _)| client.0).collect();
        assert_eq!(ids, [1, 2, 1_001, 1_002, 2_001, 2_002].into());
    }
}

#[test]
fn records_and_forks_reproduce_run() {
    let extra_toml = "client = [{ driver = true, operations = 9 }]
        step = [
            { at = '1s', crash = 'n2' },
            { at = '1100ms', propose = { to = 'n2', set = { key = 'x', value = '1' } } },
            { at = '2s', restart = 'n2' },
        ]";
    for (protocol, nodes) in [(ProtocolName::Raft, 3), (ProtocolName::Pbft, 4)] {
        let mut run =
            start_run(&format!("protocol = '{}'\nnodes = {nodes}\nuntil = '30s'\n{extra_toml}", protocol.name()));
        run_until_second(&mut run, 1);
        let mut fork = run.clone();
        fork.set_recording(false);
        run_until_second(&mut run, 3);
        run_until_second(&mut fork, 3);
        assert_eq!(run.simulation().digest(), fork.simulation().digest());

        let mut view = View::default();
        for record in run.take_records() {
            view.fold(&record);
        }
        assert!(view.matches(run.simulation()));
    }
}

fn run_until_second(run: &mut Run, second: u64) {
    run.run_until(Time(second * 1_000_000));
    assert_eq!(run.error(), None);
    assert_eq!(run.simulation().violations(), [], "{:?}", run.scenario().protocol);
}

const INITIAL_LOGS: &str = r#"
protocol = "raft"
nodes = 5
until = "2s"
[protocol-config]
election_timeout = ["10s", "20s"]
[logs]
n1 = "1 1 2 2"
n2 = "1 1 2"
n3 = "1 1 3"
n4 = "1 1"
n5 = "1 1"
committed = 2
[node.n2]
disk = ["1ms", "1ms"]
skew = "5ms"
drift = 1.0002
term = 4
voted_for = "n3"
heartbeat = "20ms"
[[step]]
timeout = "n2"
[[step]]
when = "n2 is in term 5"
expect = { committed = { index = 2 }, not_committed = { index = 3 } }
[[step]]
when = { leader = "n2", committed = { index = 4 }, agree = true }
within = "1s"
[[expect]]
always = true
invariant = "any"
"#;

#[test]
fn run_starts_with_given_logs() {
    let mut run = start_run(INITIAL_LOGS);
    let mut view = View::default();
    for record in &run.take_records() {
        view.fold(record);
    }
    assert_eq!(view, View::of(run.simulation()), "the view is complete from the start");

    let terms = |node: u32| view.nodes[&NodeId(node)].log.iter().map(|entry| entry.term.0).collect::<Vec<_>>();
    assert_eq!(terms(1), [1, 1, 2, 2]);
    assert_eq!(terms(3), [1, 1, 3]);
    assert_eq!(terms(5), [1, 1]);

    let term_and_vote = |node: u32| (view.nodes[&NodeId(node)].status.term, view.nodes[&NodeId(node)].status.voted_for);
    assert_eq!(term_and_vote(1), (Term(3), None));
    assert_eq!(term_and_vote(2), (Term(4), Some(NodeId(3))));
    assert_eq!(view.decided.keys().copied().collect::<Vec<_>>(), [LogIndex(1), LogIndex(2)]);
    run.run_to_end();
    assert!(run.succeeded(), "{:?} {:?}", run.error(), run.expectations());
}
