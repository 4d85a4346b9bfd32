//! An application's incidents and slow requests reach a viewer.

use std::time::Duration;

use futures_util::future::join_all;
use quorumscope_core::record::{Body, Names, Stage, Symptom, SymptomKind, SymptomLog, TimedOutcome};
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_node::testing::TestCluster;
use quorumscope_node::{Context, ProtocolKind, Relay, StateMachine};
use quorumscope_view::incidents::find_incidents;
use quorumscope_view::search::Query;
use serde::{Deserialize, Serialize};

use super::harness::{ROOM, TestRelay, Watcher, test_tokens};

#[derive(Default, Serialize, Deserialize)]
struct Sleeper;

impl StateMachine for Sleeper {
    type Command = u64;
    type Output = ();

    fn apply(&mut self, millis: u64, _: &Context) {
        std::thread::sleep(Duration::from_millis(millis));
    }

    fn label(millis: &u64) -> Option<String> {
        Some(format!("sleep {millis}"))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn slow_command_is_named_although_no_relay_ran() {
    for (protocol, node_count) in [(ProtocolKind::Raft, 3), (ProtocolKind::Pbft, 4)] {
        let mut cluster = TestCluster::start(protocol, node_count, Sleeper::default).await.unwrap();
        // This relay never responds.
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("ws://{}", listener.local_addr().unwrap());
        cluster.config_mut(0).relay = Some(Relay::new(url, test_tokens().node));
        cluster.restart(0).await.unwrap();
        let index = cluster.node(0).propose(1_000).await.unwrap().index;
        cluster.node(1).wait_for_index(index).await.unwrap();
        let file = cluster.config(1).node.data.join("n2.qs-symptoms");
        let is_stored = async || std::fs::read_to_string(&file).unwrap().contains("sleep 1000");
        wait_until("the symptom is stored", is_stored).await;

        let relay = TestRelay::start_with(|relay| relay.watch_any(ROOM)).await;
        let restart_us = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
        cluster.config_mut(1).relay = Some(Relay::new(relay.peer_url(), test_tokens().node));
        cluster.restart(1).await.unwrap();

        // The restarted node applies the command again, so only an earlier incident counts.
        let expected = format!("applying “sleep 1000” (entry {index})");
        let mut log = SymptomLog::default();
        let mut viewer = Watcher::observer(&relay).await;
        viewer
            .wait_for_record("the incident", |record| {
                for symptom in record.body.symptoms() {
                    log.insert(symptom.clone());
                }
                let incidents = find_incidents(log.list(), Names::NONE);
                incidents.iter().any(|incident| incident.unix_us < restart_us && incident.text.contains(&expected))
            })
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn label_finds_a_request_and_the_stage_that_delayed_it() {
    for (protocol, node_count) in [(ProtocolKind::Raft, 3), (ProtocolKind::Pbft, 4)] {
        let relay = TestRelay::start_with(|relay| relay.watch_any(ROOM)).await;
        let mut cluster = TestCluster::start(protocol, node_count, Sleeper::default).await.unwrap();
        cluster.config_mut(0).relay = Some(Relay::new(relay.peer_url(), test_tokens().node));
        cluster.restart(0).await.unwrap();
        let mut viewer = Watcher::observer(&relay).await;
        viewer.wait_for_record("the node reports", |record| matches!(record.body, Body::NodeState(_))).await;

        cluster.node(0).propose(0).await.unwrap();
        let applied = cluster.node(0).propose(1_500).await.unwrap();
        let query = Query::parse("sleep 1500").unwrap();
        let mut found = None;
        viewer
            .wait_for_record("the search finds the request", |record| {
                if let Body::RequestTimed(timing) = &record.body
                    && query.matches(record, ProtocolName::Raft, |_| None, Names::NONE)
                {
                    found = Some(timing.clone());
                }
                found.is_some()
            })
            .await;

        let timing = found.unwrap();
        let TimedOutcome::Applied { index, stages } = &timing.outcome else { panic!("{timing:?}") };
        assert_eq!(*index, applied.index);
        assert_eq!(stages.iter().map(|(_, duration)| duration.0).sum::<u64>(), timing.duration.0);
        // A follower gets the leader's response while its own state machine is still busy.
        let is_in_machine = |stage: &Stage| matches!(stage, Stage::Queue | Stage::Apply);
        assert!(stages.iter().any(|(stage, _)| is_in_machine(stage)), "{timing:?}");
    }
}

/// The symptoms in the file of the node at `position`.
fn stored_symptoms(cluster: &TestCluster<Sleeper>, position: usize) -> Vec<Symptom> {
    let file = cluster.config(position).node.data.join(format!("n{}.qs-symptoms", position + 1));
    std::fs::read_to_string(file).unwrap().lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes for seconds"]
async fn many_quick_commands_are_an_overload() {
    for (protocol, node_count) in [(ProtocolKind::Raft, 3), (ProtocolKind::Pbft, 4)] {
        let cluster = TestCluster::start(protocol, node_count, Sleeper::default).await.unwrap();
        let is_overload = |symptom: &Symptom| symptom.kind == SymptomKind::Overloaded { is_machine_busy: true };
        with_timeout("the overload is stored", async {
            while !stored_symptoms(&cluster, 0).iter().any(is_overload) {
                join_all((0..60).map(|_| cluster.node(0).propose(50))).await;
            }
        })
        .await;
    }
}
