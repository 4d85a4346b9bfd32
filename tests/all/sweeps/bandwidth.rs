//! Tests of catch-up and of large values on slow links, with the default settings.

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::sim::HUNG_LATENCY;
use quorumscope_core::types::{LogIndex, NodeId, Term, Time, TimeDelta};
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario, Selector, Step, StepCommand};
use quorumscope_lab::sim::Workload;
use quorumscope_lab::testing::{Scale, generate_bulk};

use crate::sweep;

/// Up to 100 Mbit/s, 10 MB of state, and the largest value that a scenario accepts.
const FULL_SCALE: Scale =
    Scale { bandwidth: 12_500_000, state_bytes: 10_000_000, value_bytes: Workload::MAX_VALUE_BYTES };

const POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(10);

/// The observations of one run.
#[derive(Debug)]
struct CatchUp {
    /// The time in which one link transmits the state, or the log if that is larger.
    transfer: TimeDelta,
    /// The time from the node's restart until it has applied all that was committed then. `None` if it never has.
    duration: Option<TimeDelta>,
    /// The terms that began while the state was written, after the first election.
    terms_while_writing: u64,
    /// The terms that began after the node's first contact with a leader.
    terms_after_contact: u64,
}

impl CatchUp {
    fn limit(&self) -> TimeDelta {
        TimeDelta(2 * self.transfer.0 + TimeDelta::from_secs(2).0)
    }
}

fn highest_term(run: &Run) -> Term {
    let nodes = run.scenario().voters.iter().filter_map(|node| run.simulation().node(*node));
    nodes.map(|node| node.status.term).max().unwrap_or_default()
}

fn advance(run: &mut Run) -> bool {
    run.run_until(run.simulation().now() + POLL_INTERVAL);
    !run.finished()
}

fn measure(scenario: &Scenario) -> CatchUp {
    let restart = scenario.steps.iter().find(|step| matches!(step.command, Some(StepCommand::Restart(_))));
    let restarts_at = restart.expect("a node restarts").at;
    let absent_node: NodeId = *scenario.voters.last().expect("a voter");
    let mut run = Run::new(scenario).expect("valid scenario");
    run.set_recording(false);

    while run.simulation().decided().is_empty() && advance(&mut run) {}
    let first_term = highest_term(&run);
    run.run_until(Time(restarts_at.0 - TimeDelta::from_secs(2).0));
    let terms_while_writing = highest_term(&run).0 - first_term.0;

    run.run_until(restarts_at);
    let simulation = run.simulation();
    let committed = simulation.decided().last().map_or(LogIndex::ZERO, |(index, _)| *index);
    let entries = (1..=committed.0).filter_map(|index| simulation.decided_entry(LogIndex(index)));
    let log_bytes: u64 = entries.map(|entry| entry.payload.len() as u64).sum();
    let newest_node = scenario.voters.iter().filter_map(|node| simulation.node(*node)).max_by_key(|node| node.applied);
    let state_bytes = newest_node.expect("a voter").machine.snapshot().len() as u64;
    let bytes_per_second = u64::from(scenario.network.bandwidth.expect("the links are limited").get());
    let transfer = TimeDelta(log_bytes.max(state_bytes) * 1_000_000 / bytes_per_second);

    let mut contact_term = None;
    let mut duration = None;
    while duration.is_none() && advance(&mut run) {
        let node = run.simulation().node(absent_node).expect("a voter");
        if node.status.leader.is_some() {
            contact_term.get_or_insert(highest_term(&run));
        }
        if node.applied >= committed {
            duration = Some(run.simulation().now() - restarts_at);
        }
    }
    run.run_until(run.simulation().now() + TimeDelta::from_secs(2));
    assert_eq!(run.simulation().violations(), [], "{} seed {}", scenario.protocol.name(), scenario.seed);
    let terms_after_contact = contact_term.map_or(0, |term| highest_term(&run).0 - term.0);
    CatchUp { transfer, duration, terms_while_writing, terms_after_contact }
}

/// With `QUORUMSCOPE_SEEDS=all` and `--nocapture`, this reports on 300 runs.
fn assert_catches_up(protocol: ProtocolName) {
    let node_counts = if protocol.is_bft() { [4, 4, 7] } else { [3, 3, 5] };
    let mut failures = Vec::new();
    let mut percents_of_limit = Vec::new();
    for (seed, nodes) in sweep::long::seeds(0..300).zip(node_counts.into_iter().cycle()) {
        let scenario = generate_bulk(Scenario::new(protocol, nodes, seed), FULL_SCALE);
        let catch_up = measure(&scenario);
        // Large values have raised the timeout, and the hybrid waits for the crashed replica in each of its phases.
        let (_, longest_timeout) = scenario.settings.pbft.request_timeout;
        let allowance_us = if protocol == ProtocolName::Hybrid { longest_timeout.0 } else { 0 };
        let is_timely = catch_up.duration.is_some_and(|duration| duration.0 <= catch_up.limit().0 + allowance_us);
        let keeps_leader = catch_up.terms_while_writing == 0 && catch_up.terms_after_contact == 0;
        if !is_timely || (!keeps_leader && !protocol.is_bft()) {
            let workloads = scenario.clients.iter().filter_map(|client| client.workload);
            let load: Vec<_> = workloads.map(|workload| (workload.operations, workload.value_bytes)).collect();
            let bandwidth = scenario.network.bandwidth;
            failures.push(format!("seed {seed}, {nodes} nodes, {bandwidth:?} B/s, {load:?}: {catch_up:?}"));
        }
        percents_of_limit.push(catch_up.duration.map_or(u64::MAX, |duration| 100 * duration.0 / catch_up.limit().0));
    }

    percents_of_limit.sort_unstable();
    let median = percents_of_limit[percents_of_limit.len() / 2];
    let worst = percents_of_limit[percents_of_limit.len() - 1];
    let late_runs = percents_of_limit.iter().filter(|percent| **percent >= 100).count();
    println!(
        "{protocol:?}: catch-up takes {median} % of its limit in the median, and at most {worst} %; {late_runs} late"
    );
    assert!(failures.is_empty(), "{}:\n{}", protocol.name(), failures.join("\n"));
}

#[test]
#[ignore = "slow without optimisation"]
fn raft_catches_up_on_slow_links() {
    assert_catches_up(ProtocolName::Raft);
}

#[test]
#[ignore = "slow without optimisation"]
fn paxos_catches_up_on_slow_links() {
    assert_catches_up(ProtocolName::Paxos);
}

#[test]
#[ignore = "slow without optimisation"]
fn pbft_catches_up_on_slow_links() {
    assert_catches_up(ProtocolName::Pbft);
}

#[test]
#[ignore = "slow without optimisation"]
fn hotstuff_catches_up_on_slow_links() {
    assert_catches_up(ProtocolName::HotStuff);
}

#[test]
#[ignore = "slow without optimisation"]
fn hybrid_catches_up_on_slow_links() {
    assert_catches_up(ProtocolName::Hybrid);
}

/// Each item of the state takes 8 s on a link, and the first timeouts for it are far shorter.
#[test]
#[ignore = "slow without optimisation"]
fn state_transfer_of_large_items_ends() {
    let catch_up = measure(&generate_bulk(Scenario::new(ProtocolName::Hybrid, 4, 216), FULL_SCALE));
    assert!(catch_up.duration.is_some_and(|duration| duration <= catch_up.limit()), "{catch_up:?}");
}

/// A cluster at 2 Mbit/s whose last node is down while about 2 MB are written. It restarts at 100 s.
fn lagging_cluster(protocol: ProtocolName, steps: &str) -> Run {
    let nodes = if protocol.is_bft() { 4 } else { 3 };
    start(&format!(
        "protocol = '{}'
         nodes = {nodes}
         until = '200s'
         network = {{ latency = '2ms', bandwidth = 250000 }}
         client = [
           {{ operations = 80, keys = 100000, value_bytes = 50000, think = '1ms', timeout = '5s' }},
           {{ operations = 300, think = '1ms' }},
         ]
         step = [
           {{ at = '0s', crash = 'n{nodes}' }},
           {{ at = '100s', restart = 'n{nodes}' }},
           {{ at = '100s', propose = {{ set = {{ key = 'x', value = '1' }} }} }},
           {steps}
         ]",
        protocol.name()
    ))
}

/// Makes the last node of [`lagging_cluster`] need a snapshot. A Byzantine protocol takes one by itself.
const SNAPSHOT_STEP: &str = "{ at = '99s', snapshot = ['n1', 'n2'] },";

fn start(text: &str) -> Run {
    let mut run = Run::new(&Scenario::from_toml(text).expect("a scenario")).expect("valid scenario");
    run.set_recording(false);
    run
}

/// The time in milliseconds that the last node of [`lagging_cluster`] needs to catch up.
fn catch_up_ms(protocol: ProtocolName, steps: &str) -> u64 {
    let mut run = lagging_cluster(protocol, steps);
    let restarts_at = Time(0) + TimeDelta::from_secs(100);
    run.run_until(restarts_at);
    let committed = run.simulation().decided().last().map_or(LogIndex::ZERO, |(index, _)| *index);
    let node = *run.scenario().voters.last().expect("a voter");
    while run.simulation().node(node).expect("a voter").applied < committed {
        assert!(advance(&mut run), "{} never catches up", protocol.name());
    }
    (run.simulation().now() - restarts_at).0 / 1_000
}

/// An interruption late in a transfer may cost its own length and a window of chunks, but not the bytes so far.
fn assert_resumes(protocol: ProtocolName, steps_at: impl Fn(u64) -> String) {
    let snapshot = if protocol.is_bft() { "" } else { SNAPSHOT_STEP };
    let undisturbed_ms = catch_up_ms(protocol, snapshot);
    let disturbed_ms = catch_up_ms(protocol, &(snapshot.to_owned() + &steps_at(100_000 + undisturbed_ms * 3 / 4)));
    let window_ms = 2_100;
    assert!(disturbed_ms < undisturbed_ms + window_ms + 1_000, "{protocol:?}: {undisturbed_ms}, {disturbed_ms}");
}

#[test]
#[ignore = "slow without optimisation"]
fn transfer_resumes_after_lost_connection() {
    for protocol in ProtocolName::ALL {
        let node = if protocol.is_bft() { "n4" } else { "n3" };
        assert_resumes(protocol, |at_ms| {
            let heals_at_ms = at_ms + 500;
            format!(
                "{{ at = '{at_ms}ms', partition = [['{node}'], ['rest']] }}, {{ at = '{heals_at_ms}ms', heal = true }}"
            )
        });
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn transfer_resumes_under_new_leader() {
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        assert_resumes(protocol, |at_ms| format!("{{ at = '{at_ms}ms', crash = 'leader' }}"));
    }
}

/// The leader needs the lagging node, so each cut causes an election, whose votes overtake the queued data.
#[test]
#[ignore = "slow without optimisation"]
fn catch_up_ends_despite_repeated_elections() {
    let mut steps = "{ at = '99500ms', crash = 'n2' },".to_owned();
    for second in (101..180).step_by(2) {
        steps += &format!("{{ at = '{second}s', partition = [['n3'], ['rest']] }}, ");
        steps += &format!("{{ at = '{second}500ms', heal = true }}, ");
    }
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        for snapshot in ["", SNAPSHOT_STEP] {
            let undisturbed_ms = catch_up_ms(protocol, snapshot);
            let disturbed_ms = catch_up_ms(protocol, &format!("{snapshot}{steps}"));
            assert!(disturbed_ms < 5 * undisturbed_ms, "{protocol:?} {snapshot} {undisturbed_ms}, {disturbed_ms}");
        }
    }
}

/// At 1 Mbit/s, the first load fills a batch that outlasts the longest timeout, and one value of the second does.
#[test]
#[ignore = "slow without optimisation"]
fn large_batches_commit_on_slow_links() {
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()) {
        for (clients, value_bytes) in [(40, 50_000), (10, 200_000), (1, 1_000_000)] {
            let client = format!("{{ operations = 4, keys = 100, value_bytes = {value_bytes}, timeout = '60s' }},");
            let mut run = start(&format!(
                "protocol = '{}'
                 nodes = 4
                 until = '900s'
                 network = {{ latency = '5ms', bandwidth = 125000 }}
                 client = [{}]
                 expect = [{{ at = '900s', all_answered = true }}]",
                protocol.name(),
                client.repeat(clients)
            ));
            run.run_to_end();
            assert!(run.succeeded(), "{protocol:?}, {value_bytes} bytes: {:?}", run.expectations());
        }
    }
}

/// Three nodes at 2 Mbit/s. A value that takes two seconds on a link is proposed at 2 s.
fn cluster_with_large_write(protocol: ProtocolName, steps: &str) -> Run {
    let value = "v".repeat(500_000);
    start(&format!(
        "protocol = '{}'
         nodes = 3
         until = '30s'
         network = {{ latency = '2ms', bandwidth = 250000 }}
         client = [{{ timeout = '9s' }}]
         step = [{{ at = '2s', propose = {{ set = {{ key = 'x', value = '{value}' }} }} }}, {steps}]",
        protocol.name()
    ))
}

fn run_until_ms(run: &mut Run, at_ms: u64) {
    run.run_until(Time(0) + TimeDelta::from_millis(at_ms));
}

#[test]
fn large_value_is_sent_once_and_keeps_leader() {
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        let mut run =
            cluster_with_large_write(protocol, "{ at = '4200ms', propose = { set = { key = 'y', value = '1' } } }");
        run_until_ms(&mut run, 1_900);
        let term = highest_term(&run);
        // A second copy would keep the links busy, and delay the small write.
        run_until_ms(&mut run, 4_400);
        assert_eq!((highest_term(&run), run.simulation().coverage().operations_ok), (term, 2), "{protocol:?}");
    }
}

#[test]
fn leader_with_hung_disk_yields_behind_backlog() {
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        let mut run = cluster_with_large_write(protocol, "");
        run_until_ms(&mut run, 2_040);
        let leader = run.leader().expect("a leader");
        let latency = (HUNG_LATENCY, HUNG_LATENCY);
        let hang = StepCommand::Disk { node: vec![Selector::Node(leader)], latency };
        let operation = AnyCommand::from(Operation::Set { key: "y".into(), value: "1".into() }).encode();
        run.add_step(Step::new(Time(2_050_000), hang));
        run.add_step(Step::new(Time(2_060_000), StepCommand::Propose { to: None, operation }));
        run_until_ms(&mut run, 6_000);
        assert!(run.leader().is_some_and(|successor| successor != leader), "{protocol:?}");
    }
}

/// The leader crashes when the acceptors have the value, but do not know that it is chosen.
#[test]
fn paxos_waits_for_large_promise() {
    let steps = "{ at = '3s', drop = { kind = 'accepted', for = '1500ms' } }, { at = '4400ms', crash = 'leader' }";
    let mut run = cluster_with_large_write(ProtocolName::Paxos, steps);
    run_until_ms(&mut run, 4_300);
    let term = highest_term(&run);
    run_until_ms(&mut run, 10_000);
    assert!(run.leader().is_some());
    assert!(highest_term(&run).0 <= term.0 + 2, "from {term} to {}", highest_term(&run));
    assert_eq!(run.simulation().violations(), []);
}

/// The first write is small. Its votes must not wait for the proposal of the large one that follows it.
#[test]
fn votes_bypass_large_proposal() {
    let value = "v".repeat(500_000);
    let mut run = start(&format!(
        "protocol = 'pbft'
         nodes = 4
         until = '5s'
         open_sessions = true
         network = {{ latency = '5ms', bandwidth = 250000 }}
         client = [{{ timeout = '9s' }}]
         step = [
           {{ at = '0s', crash = 'n4' }},
           {{ at = '1s', propose = {{ set = {{ key = 'y', value = '1' }} }} }},
           {{ at = '1002ms', propose = {{ set = {{ key = 'x', value = '{value}' }} }} }},
         ]"
    ));
    run_until_ms(&mut run, 1_200);
    assert_eq!(run.simulation().coverage().operations_ok, 1);
}
