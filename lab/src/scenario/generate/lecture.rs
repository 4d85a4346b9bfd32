//! Generates the runs that a lecturer shows on the first screen.
//!
//! Two clients take turns to write, and one fault follows after up to [`MAX_WRITES`] writes. The tests of pictures and
//! captions sweep over these runs, because a late fault meets long logs, checkpoints and snapshots.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use crate::adversary::Attack;
use crate::scenario::document::{Groups, ProtocolName, Scenario, Selector, Step, StepCommand};

/// The RNG stream for the cluster's size, the fault and its time.
const RNG_STREAM: u64 = 0x_1EC7;

const MAX_NODES: u64 = 7;

/// The most writes before the fault.
const MAX_WRITES: u64 = 60;

/// The time in which a cluster gets a leader and the clients open their sessions.
const STARTUP: TimeDelta = TimeDelta::from_millis(100);

/// The time in which a cluster notices a fault, replaces its leader and commits again.
const RECOVERY: TimeDelta = TimeDelta::from_millis(700);

/// The faults of the first screen.
#[derive(Clone, Copy)]
enum Fault {
    CrashLeader,
    /// Cuts off the first leader with a minority, and heals the partition later.
    Partition,
    /// Crashes a follower before the writes, and restarts it after them.
    LeaveBehind,
    /// Makes this many nodes Byzantine, starting with the first leader.
    Byzantine(u32),
}

const CRASH_FAULTS: &[Fault] = &[Fault::CrashLeader, Fault::Partition, Fault::LeaveBehind];

const BFT_FAULTS: &[Fault] =
    &[Fault::CrashLeader, Fault::Partition, Fault::LeaveBehind, Fault::Byzantine(1), Fault::Byzantine(2)];

/// The ways in which a Byzantine node shows two faces. The first screen uses the first.
const LIES: [Attack; 2] = [Attack::Equivocate, Attack::Twins];

/// Generates a run with one fault, which ends soon after the cluster has recovered. Consecutive seeds cycle through the
/// protocols. Two Byzantine nodes may be more than the cluster tolerates, so a run may violate a safety property.
///
/// # Panics
/// Panics if a protocol rejects the settings in this module, which a test rules out.
#[must_use]
pub fn lecture_run(seed: u64) -> Scenario {
    let mut rng = Rng::new(seed, RNG_STREAM);
    let protocol = ProtocolName::ALL[(seed % ProtocolName::ALL.len() as u64) as usize];
    let (min_nodes, faults) = if protocol.is_bft() { (4, BFT_FAULTS) } else { (3, CRASH_FAULTS) };
    let nodes = (min_nodes + rng.below(MAX_NODES - min_nodes + 1)) as u32;
    let fault = faults[rng.below(faults.len() as u64) as usize];
    let fault_at = Time(STARTUP.0 + rng.below(MAX_WRITES * write_duration(protocol).0));

    let mut scenario = healthy_run(protocol, nodes, seed);
    scenario.until = fault_at + RECOVERY;
    let last_node = Selector::Node(NodeId(nodes));
    match fault {
        Fault::CrashLeader => scenario.steps.push(Step::new(fault_at, StepCommand::Crash(vec![Selector::Foremost]))),
        Fault::Partition => {
            let nodes_per_fault = if protocol.is_bft() { 3 } else { 2 };
            let sides = vec![first_nodes((nodes - 1) / nodes_per_fault), vec![Selector::Rest]];
            scenario.steps.push(Step::new(fault_at, StepCommand::Partition(Groups::Listed(sides))));
            scenario.steps.push(Step::new(scenario.until, StepCommand::Heal));
            scenario.until = scenario.until + RECOVERY;
        }
        Fault::LeaveBehind => {
            scenario.steps.push(Step::new(Time(STARTUP.0), StepCommand::Crash(vec![last_node.clone()])));
            scenario.steps.push(Step::new(fault_at, StepCommand::Restart(vec![last_node])));
        }
        Fault::Byzantine(count) => {
            let lie = LIES[rng.below(LIES.len() as u64) as usize];
            let attacks = vec![lie.name().into(), Attack::FalseReply.name().into()];
            let command = StepCommand::Byzantine { nodes: first_nodes(count), attacks, against: vec![last_node] };
            scenario.steps.push(Step::new(fault_at, command));
        }
    }
    scenario
}

fn first_nodes(count: u32) -> Vec<Selector> {
    (1..=count).map(|number| Selector::Node(NodeId(number))).collect()
}

/// The approximate time from one write to the next in a healthy cluster.
fn write_duration(protocol: ProtocolName) -> TimeDelta {
    TimeDelta::from_millis(match protocol {
        ProtocolName::Raft | ProtocolName::Paxos => 56,
        ProtocolName::Pbft | ProtocolName::Hybrid => 67,
        ProtocolName::HotStuff => 110,
    })
}

/// A run without faults, with the first screen's network, timeouts and clients.
fn healthy_run(protocol: ProtocolName, nodes: u32, seed: u64) -> Scenario {
    const ELECTIONS: &str = "election_timeout = ['120ms', '260ms']\nsnapshot_threshold = 16\nretained_entries = 4";
    let (settings, client_timeout) = match protocol {
        ProtocolName::Raft => (format!("{ELECTIONS}\npre_vote = false\ncheck_quorum = false"), "120ms"),
        ProtocolName::Paxos => (ELECTIONS.into(), "120ms"),
        ProtocolName::Pbft | ProtocolName::Hybrid => {
            ("request_timeout = ['110ms', '440ms']\ncheckpoint_interval = 16\nwindow = 32".into(), "80ms")
        }
        ProtocolName::HotStuff => ("view_timeout = ['120ms', '480ms']\ncheckpoint_interval = 16".into(), "400ms"),
    };
    let name = protocol.name();
    let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
    let client =
        format!("operations = 10000\ntakes_turns = true\nthink = '14ms'\ntimeout = '{client_timeout}'\npause = '10ms'");
    let document = format!(
        "name = 'Lecture {seed}'\nprotocol = '{name}'\nnodes = {nodes}\nopen_sessions = true\ndisk = '1ms'\n{signer}\n\
         [network]\nlatency = ['9ms', '11ms']\n\
         [protocol-config]\n{settings}\n\
         [[client]]\nid = 'c1'\n{client}\n\
         [[client]]\nid = 'c2'\n{client}\n"
    );

    let mut scenario = Scenario::from_toml(&document).expect("every protocol accepts its settings");
    scenario.seed = seed;
    if !protocol.is_bft() {
        scenario.steps.push(Step::new(Time(0), StepCommand::Timeout(first_nodes(1))));
    }
    scenario
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lecture_runs_are_valid_scenarios() {
        for seed in 0..50 {
            let scenario = lecture_run(seed);
            assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
        }
    }
}
