//! Nodes whose connections have little bandwidth, or keep dropping.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorumscope_core::driver::{STALL_TIMEOUT, Stall};
use quorumscope_harness::asynchronous::{eventually, with_timeout};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::in_code::Deployment;
use super::{Bank, Deposit, deposit, total_balance};
use crate::{Node, ProtocolKind, Role};

/// A bottleneck transmits 50 kB/s.
const TIME_PER_BYTE: Duration = Duration::from_micros(20);

/// The time at which a bottleneck will have transmitted its queue. That queue is unlimited, and connections share it.
type Bottleneck = Arc<Mutex<Instant>>;

/// Forwards each connection to `target`, through one bottleneck in each direction. Returns the address to dial instead.
async fn start_slow_proxy(target: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let [inbound, outbound] = [(); 2].map(|()| Arc::new(Mutex::new(Instant::now())));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let Ok(server) = TcpStream::connect(target).await else { continue };
            let (from_client, to_client) = client.into_split();
            let (from_server, to_server) = server.into_split();
            tokio::spawn(copy_slowly(from_client, to_server, Arc::clone(&inbound)));
            tokio::spawn(copy_slowly(from_server, to_client, Arc::clone(&outbound)));
        }
    });
    address
}

async fn copy_slowly(mut reader: OwnedReadHalf, mut writer: OwnedWriteHalf, bottleneck: Bottleneck) -> io::Result<()> {
    writer.as_ref().set_nodelay(true)?;
    let (sender, mut queue) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((arrival, packet)) = queue.recv().await {
            tokio::time::sleep_until(arrival).await;
            writer.write_all(&packet).await?;
        }
        io::Result::Ok(())
    });

    let mut packet = [0; 1_500];
    loop {
        let length = reader.read(&mut packet).await?;
        let mut busy_until = bottleneck.lock().unwrap();
        *busy_until = (*busy_until).max(Instant::now()) + TIME_PER_BYTE * length as u32;
        if length == 0 || sender.send((*busy_until, packet[..length].to_vec())).is_err() {
            return Ok(());
        }
    }
}

/// Starts three of `voters` nodes on slow links, and commits a first command. Also returns the leader's position.
async fn start_three_nodes(protocol: ProtocolKind, voters: u16) -> (Deployment, Vec<Node<Bank>>, usize) {
    let mut deployment = Deployment::new(protocol, voters);
    // Long enough for a busy test machine, and far shorter than the command's time on a link.
    deployment.election_timeout = Duration::from_secs(2);
    for (member, listener) in deployment.members.iter_mut().zip(&deployment.listeners) {
        member.peer = start_slow_proxy(listener.local_addr().unwrap()).await.to_string();
    }
    let mut nodes = Vec::new();
    for index in 0..3 {
        nodes.push(deployment.start_node(index).await);
    }

    nodes[0].propose(deposit(0)).await.unwrap();
    let leader = eventually("a node leads", async || {
        let statuses = join_all(nodes.iter().map(|node| node.status())).await;
        statuses.iter().position(|status| status.as_ref().unwrap().role == Role::Leader)
    })
    .await;
    (deployment, nodes, leader)
}

/// A command that occupies a link for 20 s.
fn large_deposit() -> Deposit {
    Deposit("k".repeat(1_000_000), 1)
}

/// A linearizable read needs a round of heartbeats, which must overtake the large command.
async fn check_reads_during_large_write(protocol: ProtocolKind) {
    let (_deployment, nodes, leader) = start_three_nodes(protocol, 3).await;
    let leader = &nodes[leader];

    let mut large_write = pin!(leader.propose(large_deposit()));
    assert!(large_write.as_mut().now_or_never().is_none());
    for _ in 0..5 {
        assert_eq!(leader.read(total_balance).await, Ok(0), "{protocol}: the read has waited for the command");
    }
    assert_eq!(leader.status().await.unwrap().role, Role::Leader, "{protocol}");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn heartbeats_bypass_large_command() {
    join_all([ProtocolKind::Raft, ProtocolKind::Paxos].map(check_reads_during_large_write)).await;
}

/// One replica is down, so each backup needs the reports of the primary, which is sending the large command.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn progress_reports_bypass_large_command() {
    let (_deployment, nodes, primary) = start_three_nodes(ProtocolKind::Pbft, 4).await;
    let mut large_write = pin!(nodes[primary].propose(large_deposit()));
    assert!(large_write.as_mut().now_or_never().is_none());

    // A report counts for 2 s, and only a lasting lack of them is a stall.
    tokio::time::sleep(STALL_TIMEOUT + Duration::from_secs(3)).await;
    for node in &nodes {
        assert_ne!(node.status().await.unwrap().stall, Some(Stall::NoQuorum));
    }
}

/// Forwards each connection to `target`, and closes it after 200 kB in either direction.
async fn start_dropping_proxy(target: SocketAddr) -> SocketAddr {
    const MAX_BYTES: u64 = 200_000;

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let Ok(server) = TcpStream::connect(target).await else { continue };
            let forward = async |reader: OwnedReadHalf, mut writer: OwnedWriteHalf| {
                writer.as_ref().set_nodelay(true)?;
                tokio::io::copy(&mut reader.take(MAX_BYTES), &mut writer).await
            };
            let (from_client, to_client) = client.into_split();
            let (from_server, to_server) = server.into_split();
            tokio::spawn(async move {
                tokio::select! { _ = forward(from_client, to_server) => {}, _ = forward(from_server, to_client) => {} }
            });
        }
    });
    address
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn repair_ends_despite_dropped_connections() {
    const ACCOUNTS: u64 = 30;

    let mut deployment = Deployment::new(ProtocolKind::Raft, 3);
    for (member, listener) in deployment.members.iter_mut().zip(&deployment.listeners) {
        member.peer = start_dropping_proxy(listener.local_addr().unwrap()).await.to_string();
    }
    let mut nodes = join_all((0..3).map(|index| deployment.start_node(index))).await;
    let victim = nodes.pop().unwrap();
    for account in 0..ACCOUNTS {
        victim.propose(Deposit(format!("{account:020000}"), 1)).await.unwrap();
    }
    victim.take_snapshot().await.unwrap();
    victim.shutdown().await;

    for entry in std::fs::read_dir(deployment.data_dir(2)).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with("snapshot-") {
            std::fs::remove_file(entry.path()).unwrap();
        }
    }
    let victim = with_timeout("a peer repairs the store", deployment.start_node(2)).await;
    assert_eq!(victim.read(total_balance).await, Ok(ACCOUNTS));
}
