//! Native nodes behind the relay, over real sockets on loopback.

mod clocks;
mod disks;
mod harness;
mod nodes;
mod operator;
mod protocols;
mod relay;
mod switch;

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Body, Command, DropReason};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_core::wire::ErrorCode;
use quorumscope_lab::view::Liveness;

use harness::{TestRelay, Watcher};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_leader_is_replaced_and_rejoins() {
    let hub = TestRelay::start().await;
    let host = hub.host(3);
    let mut watcher = Watcher::controller(&hub).await;
    let first = watcher.elect().await;
    watcher.set("1").await;

    let killed = std::time::Instant::now();
    watcher.command(Command::Crash(first)).await.unwrap();
    watcher.until("the crash", |view| view.nodes[&first].liveness == Liveness::Crashed).await;
    assert_eq!(watcher.view.nodes[&first].log.len(), watcher.view.nodes[&first].stored.len());
    let old_term = watcher.view.nodes[&first].durable_hard.clone();
    watcher.until("a new leader", |view| Watcher::leader(view).is_some_and(|leader| leader != first)).await;
    println!("a new leader was seen {:?} after the kill was asked for", killed.elapsed());
    watcher.set("2").await;

    let again = watcher.command(Command::Crash(first)).await.unwrap_err();
    assert_eq!(again.code, ErrorCode::WrongState);
    watcher.command(Command::Restart(first)).await.unwrap();
    watcher.until("the restart", |view| view.nodes[&first].liveness == Liveness::Up).await;
    assert_eq!(watcher.view.nodes[&first].incarnation.0, 2);
    watcher
        .until("the log is back", |view| {
            let logs: Vec<_> = view.nodes.values().map(|node| &node.log).collect();
            logs.windows(2).all(|pair| pair[0] == pair[1])
                && view.nodes.values().all(|node| node.status.applied >= LogIndex(5))
        })
        .await;
    assert_ne!(watcher.view.nodes[&first].durable_hard, old_term);
    watcher.agree_with(&host, 3).await;
    for node in (1..=3).map(NodeId) {
        assert_eq!(host.report(node).await.unwrap().machine.get("x"), Some("2"));
    }
    assert_eq!(watcher.view.gaps, 0, "an observer that reads misses nothing");
    host.stop().await;
    hub.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_observer_receives_current_node_status() {
    let hub = TestRelay::start().await;
    let host = hub.host(3);
    let mut early = Watcher::controller(&hub).await;
    early.elect().await;
    early.set("1").await;
    let mut late = Watcher::observer(&hub).await;
    late.agree_with(&host, 3).await;
    assert_eq!(late.cluster.as_ref().map(|cluster| cluster.nodes.len()), Some(3));
    let rejected = late.wire.send(&quorumscope_core::wire::Frame::Command { number: 1, command: Command::Heal });
    rejected.await;
    assert_eq!(late.wire.close_reason().await.map(|problem| problem.code), Some(ErrorCode::NotAllowed));
    early.set("2").await;
    host.stop().await;
    hub.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_leader_is_replaced_and_rejoins() {
    let hub = TestRelay::start().await;
    let host = hub.host(3);
    let mut watcher = Watcher::controller(&hub).await;
    let first = watcher.elect().await;
    watcher.command(Command::Partition(vec![vec![first]])).await.unwrap();
    watcher.until("the cut", |view| view.cut.len() == 4).await;
    watcher
        .until_record("a message is lost to it", |record| {
            matches!(record.body, Body::Dropped { reason: DropReason::Cut, .. })
        })
        .await;
    watcher
        .until("a leader of the others", |view| {
            let of = |leader| view.nodes.values().filter(|node| node.status.leader == Some(leader)).count();
            view.nodes.keys().any(|node| *node != first && of(*node) == 2)
        })
        .await;
    watcher.command(Command::Heal).await.unwrap();
    watcher.until("one leader for all", |view| Watcher::leader(view).is_some_and(|leader| leader != first)).await;
    watcher.set("1").await;
    watcher.agree_with(&host, 3).await;
    host.stop().await;
    hub.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_leader_steps_down_on_resume() {
    let hub = TestRelay::start().await;
    let host = hub.host(3);
    let mut watcher = Watcher::controller(&hub).await;
    let first = watcher.elect().await;
    watcher.command(Command::Pause(first)).await.unwrap();
    watcher.until("the pause", |view| view.nodes[&first].liveness == Liveness::Paused).await;
    watcher.until("a new leader", |view| Watcher::leader(view).is_some_and(|leader| leader != first)).await;
    watcher.command(Command::Resume(first)).await.unwrap();
    watcher
        .until("one leader for all", |view| {
            view.nodes[&first].liveness == Liveness::Up && Watcher::leader(view).is_some_and(|leader| leader != first)
        })
        .await;
    host.stop().await;
    hub.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_commands_return_error_codes() {
    let hub = TestRelay::start().await;
    let mut alone = Watcher::controller(&hub).await;
    let error = alone.command(Command::Heal).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NoHost);
    let host = hub.host(3);
    let mut watcher = Watcher::controller(&hub).await;
    watcher.elect().await;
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
        assert_eq!(watcher.command(command.clone()).await.unwrap_err().code, code, "{command:?}");
    }
    host.stop().await;
    hub.stop().await;
}
