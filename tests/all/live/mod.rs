//! Native nodes behind the relay, over real sockets on loopback.

mod clocks;
mod disks;
mod harness;
mod incidents;
mod network;
mod nodes;
mod operator;
mod protocols;
mod relay;
mod switch;

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Body, Command, DropReason};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_core::wire::ErrorCode;
use quorumscope_lab::state::Liveness;

use harness::{TestRelay, Watcher};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn killed_leader_is_replaced_and_rejoins() {
    let relay = TestRelay::start().await;
    let host = relay.start_host(3);
    let mut watcher = Watcher::controller(&relay).await;
    watcher.set_x("1").await;
    let old_leader = watcher.wait_for_leader().await;

    // The others elect a new leader after the crash.
    let killed_at = std::time::Instant::now();
    watcher.send_command(Command::Crash(old_leader)).await.unwrap();
    watcher.wait_until("the crash", |view| view.nodes[&old_leader].liveness == Liveness::Crashed).await;
    assert_eq!(watcher.view.nodes[&old_leader].log.len(), watcher.view.nodes[&old_leader].stored.len());
    let old_hard_state = watcher.view.nodes[&old_leader].durable_hard.clone();
    watcher
        .wait_until("a new leader", |view| Watcher::agreed_leader(view).is_some_and(|leader| leader != old_leader))
        .await;
    println!("a new leader was seen {:?} after the kill was asked for", killed_at.elapsed());
    watcher.set_x("2").await;

    // The old leader restarts and catches up.
    let second_crash = watcher.send_command(Command::Crash(old_leader)).await.unwrap_err();
    assert_eq!(second_crash.code, ErrorCode::WrongState);
    watcher.send_command(Command::Restart(old_leader)).await.unwrap();
    watcher.wait_until("the restart", |view| view.nodes[&old_leader].liveness == Liveness::Up).await;
    assert_eq!(watcher.view.nodes[&old_leader].incarnation.0, 2);
    watcher
        .wait_until("the log is back", |view| {
            let logs: Vec<_> = view.nodes.values().map(|node| &node.log).collect();
            logs.windows(2).all(|pair| pair[0] == pair[1])
                && view.nodes.values().all(|node| node.status.applied >= LogIndex(5))
        })
        .await;
    assert_ne!(watcher.view.nodes[&old_leader].durable_hard, old_hard_state);
    watcher.wait_until_view_matches(&host, 3).await;
    for node in (1..=3).map(NodeId) {
        assert_eq!(host.report(node).await.unwrap().machine.get("x"), Some("2"));
    }
    assert_eq!(watcher.view.gaps, 0, "an observer that reads misses nothing");
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn late_observer_receives_current_node_status() {
    let relay = TestRelay::start().await;
    let (host, mut controller, _) = relay.start_stable_host(0).await;
    controller.set_x("1").await;
    let mut late_observer = Watcher::observer(&relay).await;
    late_observer.wait_until_view_matches(&host, 3).await;
    assert_eq!(late_observer.cluster.as_ref().map(|cluster| cluster.nodes.len()), Some(3));
    late_observer.connection.send(&quorumscope_core::wire::Frame::Command { number: 1, command: Command::Heal }).await;
    assert_eq!(late_observer.connection.close_reason().await.map(|problem| problem.code), Some(ErrorCode::NotAllowed));
    controller.set_x("2").await;
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn partitioned_leader_is_replaced_and_rejoins() {
    let relay = TestRelay::start().await;
    let host = relay.start_host(3);
    let mut watcher = Watcher::controller(&relay).await;
    let old_leader = watcher.wait_for_leader().await;
    watcher.send_command(Command::Partition(vec![vec![old_leader]])).await.unwrap();
    watcher.wait_until("the cut", |view| view.cut.len() == 4).await;
    watcher
        .wait_for_record("a message is lost to it", |record| {
            matches!(record.body, Body::Dropped { reason: DropReason::Cut, .. })
        })
        .await;
    watcher
        .wait_until("a leader of the others", |view| {
            let followers_of = |leader| view.nodes.values().filter(|node| node.status.leader == Some(leader)).count();
            view.nodes.keys().any(|node| *node != old_leader && followers_of(*node) == 2)
        })
        .await;
    watcher.send_command(Command::Heal).await.unwrap();
    watcher
        .wait_until("one leader for all", |view| {
            Watcher::agreed_leader(view).is_some_and(|leader| leader != old_leader)
        })
        .await;
    watcher.set_x("1").await;
    watcher.wait_until_view_matches(&host, 3).await;
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn paused_leader_steps_down_on_resume() {
    let relay = TestRelay::start().await;
    let host = relay.start_host(3);
    let mut watcher = Watcher::controller(&relay).await;
    let old_leader = watcher.wait_for_leader().await;
    watcher.send_command(Command::Pause(old_leader)).await.unwrap();
    watcher.wait_until("the pause", |view| view.nodes[&old_leader].liveness == Liveness::Paused).await;
    watcher
        .wait_until("a new leader", |view| Watcher::agreed_leader(view).is_some_and(|leader| leader != old_leader))
        .await;
    watcher.send_command(Command::Resume(old_leader)).await.unwrap();
    watcher
        .wait_until("one leader for all", |view| {
            view.nodes[&old_leader].liveness == Liveness::Up
                && Watcher::agreed_leader(view).is_some_and(|leader| leader != old_leader)
        })
        .await;
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn invalid_commands_return_error_codes() {
    let relay = TestRelay::start().await;
    let mut hostless_watcher = Watcher::controller(&relay).await;
    let error = hostless_watcher.send_command(Command::Heal).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NoHost);
    let (host, mut watcher, _) = relay.start_stable_host(0).await;
    let operation = Operation::Get { key: "x".into() }.encode();
    for (command, code) in [
        (Command::Crash(NodeId(9)), ErrorCode::UnknownNode),
        (Command::Restart(NodeId(1)), ErrorCode::WrongState),
        (Command::Resume(NodeId(1)), ErrorCode::WrongState),
        (Command::Loss { ppm: 5 }, ErrorCode::NotSupported),
        (Command::Propose { to: Some(NodeId(9)), operation }, ErrorCode::UnknownNode),
        (Command::Propose { to: None, operation: vec![255, 255].into() }, ErrorCode::Malformed),
        (Command::Partition(vec![vec![NodeId(7)]]), ErrorCode::UnknownNode),
    ] {
        assert_eq!(watcher.send_command(command.clone()).await.unwrap_err().code, code, "{command:?}");
    }
    host.stop().await;
    relay.stop().await;
}
