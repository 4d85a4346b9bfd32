//! Tests that the in-memory executor runs every protocol and stops a node on a fatal error.

use std::sync::Arc;

use quorumscope_testing::adapters::{TestProtocol, settings};
use quorumscope_testing::executor::RecordingMachine;
use quorumscope_testing::{CLUSTER, TestKeys, bundle, request};

use super::{Executor, MemoryCluster, Output, StopReason};
use crate::machine::kv::KeyValue;
use crate::machine::session::Sessions;
use crate::protocol::{Input, Outcome, Protocol};
use crate::protocols::{hotstuff, hybrid, paxos, pbft, raft};
use crate::replica::epoch::Epochs;
use crate::rules::{AllOn, Switches};
use crate::types::{NodeId, Now};

const VOTERS: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];
const BYZANTINE: bool = true;
const CRASH_TOLERANT: bool = false;

/// Commits nine requests, enough to trigger a snapshot. If `is_byzantine` is set, all replicas respond; otherwise only
/// the leader does.
fn assert_commits_and_halts<P: Protocol>(config: &P::Config, is_byzantine: bool) {
    let mut cluster = MemoryCluster::<P, _>::new(config, &VOTERS, &RecordingMachine::default());
    cluster.tick().unwrap();
    for number in 1..=9 {
        let input = if is_byzantine {
            Input::Requests(vec![bundle(1, &[number], 3)])
        } else {
            Input::Propose(vec![request(1, number, 3)])
        };
        let outputs = VOTERS.iter().flat_map(|id| cluster.step(*id, input.clone()).unwrap());
        let responses = outputs.filter_map(|output| match output {
            Output::Response(_, request_number, Outcome::Replied(reply)) => Some((request_number.0, Some(reply.by))),
            Output::Response(_, request_number, Outcome::Applied { .. }) => Some((request_number.0, None)),
            _ => None,
        });
        let expected = if is_byzantine { VOTERS.map(|id| (number, Some(id))).to_vec() } else { vec![(number, None)] };
        assert_eq!(crate::internal::small_sort::distinct(responses), expected);
    }

    cluster.tick().unwrap();
    cluster.step(VOTERS[0], Input::TakeSnapshot).unwrap();
    let first_node = &cluster.nodes()[0];
    assert!(cluster.nodes().iter().all(|node| node.machine() == first_node.machine()));

    // Another kind of state machine cannot restore the snapshot.
    let image = first_node.image().clone();
    let foreign_machine = Sessions::<KeyValue>::default();
    let now = Now::default();
    let mut node = Executor::<P, _>::recover(config, VOTERS[0], image, foreign_machine, 1, now);
    let expected_error = Err(StopReason::InvalidSnapshot);
    assert_eq!((node.step(now, Input::DeadlineReached, drop), node.next_deadline()), (expected_error, None));
}

#[test]
fn every_protocol_commits_and_halts_on_foreign_snapshot() {
    assert_commits_and_halts::<raft::Raft>(&raft::Config::new(VOTERS.to_vec(), AllOn), CRASH_TOLERANT);
    assert_commits_and_halts::<paxos::Paxos>(
        &paxos::Config { voters: VOTERS.to_vec(), settings: Default::default(), rules: AllOn },
        CRASH_TOLERANT,
    );
    assert_commits_and_halts::<Epochs<pbft::Pbft<_>>>(
        &<pbft::Pbft<_> as TestProtocol>::config(settings(4), Switches::all_on()),
        BYZANTINE,
    );
    assert_commits_and_halts::<Epochs<hybrid::Hybrid<_>>>(
        &<hybrid::Hybrid<_> as TestProtocol>::config(settings(4), Switches::all_on()),
        BYZANTINE,
    );
    let mut config = hotstuff::Config::new(CLUSTER, VOTERS.to_vec(), Arc::new(TestKeys), Switches::all_on());
    config.settings.checkpoint_interval = 4;
    assert_commits_and_halts::<Epochs<hotstuff::HotStuff<_>>>(&config, BYZANTINE);
}
