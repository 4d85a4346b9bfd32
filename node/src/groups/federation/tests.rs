//! Tests that a real node enforces its process's decisions. The `federation` crate tests every packet and sender.

use std::net::TcpListener;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::protocols::raft::{self, AppendEntries};
use quorumscope_core::types::{Incarnation, LogIndex, NodeId, RequestNumber, Term};
use quorumscope_federation::cluster::Command;
use quorumscope_federation::detector::Probe;
use quorumscope_federation::node::{Group, GroupRequest, Message};
use quorumscope_federation::process::{Input, Packet};
use quorumscope_federation::types::{decode, encode};

use super::*;
use crate::setup::config::Capacity;
use crate::setup::keys::{self, ClusterPlan};
use crate::{DiskFaults, StoreError};

const VOTER: NodeId = NodeId(1);
const MEMBER: NodeId = NodeId(2);
const LEFT: NodeId = NodeId(4);

const PING: Packet = Packet::Node(Message::Probe(Probe::Ping { origin: None }));

/// A test federation in which only one node runs.
struct Fixture {
    server: RunningLoop<Handle>,
    configs: Vec<NodeConfig>,
    listeners: Vec<TcpListener>,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let site = Self::of(VOTER).await;
        site.until(|event_loop| is_leased(event_loop).then_some(())).await;
        site
    }

    async fn of(node: NodeId) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let listeners: Vec<_> = (0..4).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let load = |file| {
            let mut config = NodeConfig::load_with(file, []).unwrap();
            for (member, listener) in config.cluster.members.iter_mut().zip(&listeners) {
                member.peer = listener.local_addr().unwrap().to_string();
            }
            config.node.listen_api.set_port(0);
            config.node.listen_peer.set_port(0);
            config.node.segment_bytes = Some(64 << 10);
            config
        };
        let agents = Some(Capacity { cpu_milli: 1_000, memory_mib: 1_000 });
        let plan = ClusterPlan { nodes: 1, observers: 3, agents, ..ClusterPlan::default() };
        let configs: Vec<_> = keys::generate(dir.path(), &plan).unwrap().into_iter().map(load).collect();
        let config = configs[node.0 as usize - 1].clone();
        init(&config).unwrap();
        Self { server: start(&config).await.unwrap(), configs, listeners, _dir: dir }
    }

    /// Resends packets over a real link from `from` to `to` until they have arrived.
    async fn send(&self, from: NodeId, to: NodeId, packets: &[Bytes]) {
        let index = from.0 as usize - 1;
        let listener = self.listeners[index].try_clone().unwrap();
        let (peers, mut inbox) = Peers::on(listener, &self.configs[index], Incarnation(1));
        let is_ack =
            |bytes: &[u8]| matches!(decode(bytes), Some((0_u8, Packet::Node(Message::Probe(Probe::Ack { .. })))));
        let exchange = async {
            // The response to the final ping shows that all packets have arrived.
            while !std::iter::from_fn(|| inbox.try_recv().ok()).any(|(_, bytes)| is_ack(&bytes)) {
                for packet in packets.iter().cloned().chain([encode(&(0_u8, PING))]) {
                    peers.send(to, packet);
                }
                pause().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), exchange).await.expect("the node responds to a member");
    }

    async fn with<T: Send + 'static>(&self, work: impl FnOnce(&mut EventLoop) -> T + Send + 'static) -> T {
        self.server.handle.with(work).await.expect("the node runs, and no assertion fails in its loop")
    }

    async fn until<T: Send + 'static>(&self, found: fn(&mut EventLoop) -> Option<T>) -> T {
        for _ in 0..6_000 {
            match self.with(found).await {
                Some(value) => return value,
                None => pause().await,
            }
        }
        panic!("timed out waiting for the condition");
    }

    async fn commit(&self, group: GroupId, command: Bytes) {
        loop {
            let command = command.clone();
            match self.with(move |event_loop| event_loop.ask(group, Some(command))).await.await.unwrap() {
                Outcome::Applied { .. } => return,
                _ => pause().await,
            }
        }
    }
}

async fn pause() {
    tokio::time::sleep(Duration::from_millis(10)).await;
}

/// A heartbeat for the data group. A packet's first byte is 0 for the host and 1 for a group.
fn heartbeat() -> Bytes {
    let heartbeat = raft::Message::AppendEntries(AppendEntries {
        term: Term(1_000),
        prev_log_index: LogIndex::ZERO,
        prev_log_term: Term(0),
        entries: Default::default(),
        leader_commit: LogIndex::ZERO,
        round: 0,
    });
    encode(&(1_u8, DATA, heartbeat))
}

fn is_leased(event_loop: &EventLoop) -> bool {
    event_loop.clock.now().mono < event_loop.node().lease_end()
}

/// The member has no link, so a response shows up as a send failure.
fn responds_to_probe(event_loop: &mut EventLoop) -> bool {
    let failures = |it: &EventLoop| it.groups.peers().list().iter().map(|peer| peer.send_failures).sum::<u64>();
    let before = failures(event_loop);
    event_loop.step(Input::Packet(MEMBER, PING));
    failures(event_loop) > before
}

#[tokio::test]
async fn non_voter_cannot_send_operator_commands_or_lead() {
    let site = Fixture::start().await;
    let (start, number, bytes) = (Incarnation(1), RequestNumber(1), encode(&Command::Quarantine(MEMBER)));
    let ask = Packet::Ask(GroupRequest { group: Group::Cluster, start, number, read: false, bytes });
    site.send(MEMBER, VOTER, &[heartbeat(), encode(&(0_u8, ask))]).await;
    site.commit(CLUSTER, encode(&Command::Leave(LEFT))).await;
    let check = |event_loop: &mut EventLoop| {
        assert!(event_loop.groups.get(DATA).unwrap().raft().current_term() < Term(1_000));
        assert!(!event_loop.cluster().unwrap().roster.members()[&MEMBER].quarantined);
    };
    site.with(check).await;
}

#[tokio::test]
async fn unpromoted_replica_ignores_leader_heartbeats() {
    let site = Fixture::of(MEMBER).await;
    site.send(VOTER, MEMBER, &[heartbeat()]).await;
    assert_eq!(site.with(|event_loop| event_loop.groups.get(DATA).unwrap().raft().current_term()).await, Term(0));
}

/// The cluster group's own disk still works, so the node could otherwise keep granting leases.
#[tokio::test]
async fn hung_disk_stops_probe_responses_and_lease_renewal() {
    let site = Fixture::start().await;
    site.commit(PROGRAMS, Bytes::new()).await;
    let disk = site.with(|event_loop| event_loop.groups.get(PROGRAMS).unwrap().disk().clone()).await;
    disk.set_faults(DiskFaults { hangs: true, ..DiskFaults::default() });
    let _write = site.with(|event_loop| event_loop.ask(PROGRAMS, Some(Bytes::new()))).await;
    site.until(|event_loop| {
        (event_loop.groups.disk_wait() > Duration::from_secs(1) && !is_leased(event_loop)).then_some(())
    })
    .await;
    assert!(!site.with(responds_to_probe).await);
    disk.set_faults(DiskFaults::default());
    site.until(|event_loop| (is_leased(event_loop) && responds_to_probe(event_loop)).then_some(())).await;
}

#[tokio::test]
async fn store_rejects_changed_founders() {
    let site = Fixture::start().await;
    let mut config = site.configs[1].clone();
    init(&config).unwrap();
    config.cluster.agents = Some(Capacity { cpu_milli: 2_000, memory_mib: 1_000 });
    assert!(matches!(start(&config).await, Err(DaemonError::Store(StoreError::Foreign(_)))));
}
