//! Tests that a real node enforces its process's decisions. The `federation` crate tests every packet and sender.

use std::net::TcpListener;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::protocols::raft::{self, AppendEntries};
use quorumscope_core::types::{Incarnation, LogIndex, NodeId, RequestNumber, Term};
use quorumscope_federation::cluster::Command;
use quorumscope_federation::detector::Probe;
use quorumscope_federation::node::{Group, GroupRequest, Message};
use quorumscope_federation::process::{Input, Packet};
use quorumscope_federation::types::{decode, encode};
use quorumscope_harness::asynchronous::wait_until;
use quorumscope_node::runtime::packet::{self, take_packet};
use quorumscope_node::setup::config::Capacity;
use quorumscope_node::setup::keys::{self, ClusterPlan};
use quorumscope_server::{DiskFaults, StoreError};

use super::*;

const VOTER: NodeId = NodeId(1);
const MEMBER: NodeId = NodeId(2);
const LEAVING_NODE: NodeId = NodeId(4);

/// A term far above any that these tests reach by election.
const FORGED_TERM: Term = Term(1_000);

/// A test waits for up to a minute for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

const PING: Packet = Packet::Node(Message::Probe(Probe::Ping { origin: None }));

/// A test federation in which only one node runs.
struct Fixture {
    server: RunningGroups<Handle>,
    configs: Vec<NodeConfig>,
    listeners: Vec<TcpListener>,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let fixture = Self::start_node(VOTER).await;
        fixture.wait_for(|local| has_lease(local)).await;
        fixture
    }

    async fn start_node(node: NodeId) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let listeners: Vec<_> = (0..4).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let load_config = |file| {
            let mut config = NodeConfig::load_with(file, []).unwrap();
            for (member, listener) in config.cluster.members.iter_mut().zip(&listeners) {
                member.peer = listener.local_addr().unwrap().to_string();
            }
            config.server.listen_api.set_port(0);
            config.node.listen_peer.set_port(0);
            config.node.segment_bytes = Some(64 << 10);
            config
        };

        let agents = Some(Capacity { cpu_milli: 1_000, memory_mib: 1_000 });
        let plan = ClusterPlan { nodes: 1, observers: 3, agents, ..ClusterPlan::default() };
        let configs: Vec<_> = keys::generate(dir.path(), &plan).unwrap().into_iter().map(load_config).collect();
        let config = configs[node.0 as usize - 1].clone();
        init(&config).unwrap();
        Self { server: start(&config, None).await.unwrap(), configs, listeners, _dir: dir }
    }

    /// Resends packets over a real link from `from` to `to` until they have arrived.
    async fn send(&self, from: NodeId, to: NodeId, packets: &[Bytes]) {
        let index = from.0 as usize - 1;
        let (peers, mut inbox) =
            Peers::start_on(&self.listeners[index], &self.configs[index].replica(), Incarnation(1)).unwrap();
        let contains_probe_ack = |mut payload: &[u8]| {
            std::iter::from_fn(|| take_packet::<raft::Message>(&mut payload, true)).any(|(_, packet)| {
                let packet::Packet::Extension(message) = packet else { return false };
                matches!(decode(&message), Some(Packet::Node(Message::Probe(Probe::Ack { .. }))))
            })
        };

        let exchange = async {
            // The response to the final ping shows that all packets have arrived.
            while !std::iter::from_fn(|| inbox.try_recv().ok()).any(|(_, bytes)| contains_probe_ack(&bytes)) {
                for packet in packets.iter().cloned().chain([encode_for_process(&PING)]) {
                    peers.send(to, packet);
                }
                sleep_one_poll_interval().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), exchange).await.expect("the node responds to a member");
    }

    async fn on_event_loop<T: Send + 'static>(&self, work: impl FnOnce(&mut LocalNode<'_>) -> T + Send + 'static) -> T {
        self.server.handle.on_event_loop(work).await.expect("the node runs, and no assertion fails in its loop")
    }

    async fn wait_for(&self, condition: fn(&mut LocalNode<'_>) -> bool) {
        wait_until("the node's state meets the condition", async || self.on_event_loop(condition).await).await;
    }

    async fn commit(&self, group: GroupId, command: Bytes) {
        while self.server.handle.submit(group, Some(command.clone())).await.is_err() {
            sleep_one_poll_interval().await;
        }
    }
}

async fn sleep_one_poll_interval() {
    tokio::time::sleep(POLL_INTERVAL).await;
}

fn data_group_heartbeat() -> Bytes {
    let heartbeat = raft::Message::AppendEntries(AppendEntries {
        term: FORGED_TERM,
        prev_log_index: LogIndex::ZERO,
        prev_log_term: Term(0),
        entries: Default::default(),
        leader_commit: LogIndex::ZERO,
        round: 0,
    });
    packet::Packet::Message(1, heartbeat).encode_for(Some(DATA))
}

fn encode_for_process(packet: &Packet) -> Bytes {
    packet::Packet::<()>::Extension(encode(packet)).encode_for(Some(GroupId::FIRST))
}

fn has_lease(local: &LocalNode<'_>) -> bool {
    local.now().mono < local.agent_host().lease_end()
}

/// The member has no link, so a response shows up as a send failure.
fn responds_to_probe(local: &mut LocalNode<'_>) -> bool {
    let failures = |node: &LocalNode<'_>| node.groups.peers().list().iter().map(|peer| peer.send_failures).sum::<u64>();
    let initial_failures = failures(local);
    local.step(Input::Packet(MEMBER, PING));
    failures(local) > initial_failures
}

#[tokio::test]
async fn non_voter_cannot_send_operator_commands_or_lead() {
    let fixture = Fixture::start().await;
    let start = Incarnation(1);
    let number = RequestNumber(1);
    let bytes = encode(&Command::Quarantine(MEMBER));
    let request = Packet::GroupRequest(GroupRequest { group: Group::Cluster, start, number, read: false, bytes });
    fixture.send(MEMBER, VOTER, &[data_group_heartbeat(), encode_for_process(&request)]).await;
    fixture.commit(CLUSTER, encode(&Command::Leave(LEAVING_NODE))).await;

    let check = |local: &mut LocalNode<'_>| {
        assert!(local.groups.get(DATA).unwrap().protocol().current_term() < FORGED_TERM);
        assert!(!local.cluster().unwrap().roster.members()[&MEMBER].quarantined);
    };
    fixture.on_event_loop(check).await;
}

#[tokio::test]
async fn unpromoted_replica_ignores_leader_heartbeats() {
    let fixture = Fixture::start_node(MEMBER).await;
    fixture.send(VOTER, MEMBER, &[data_group_heartbeat()]).await;
    assert_eq!(fixture.on_event_loop(|local| local.groups.get(DATA).unwrap().protocol().current_term()).await, Term(0));
}

/// The cluster group's own disk still works, so the node could otherwise keep granting leases.
#[tokio::test]
async fn hung_disk_stops_probe_responses_and_lease_renewal() {
    let fixture = Fixture::start().await;
    fixture.commit(PROGRAMS, Bytes::new()).await;
    let disk = fixture.on_event_loop(|local| local.groups.get(PROGRAMS).unwrap().disk().clone()).await;

    // Start a write that never completes.
    disk.set_faults(DiskFaults { hangs: true, ..DiskFaults::default() });
    let handle = fixture.server.handle.clone();
    tokio::spawn(async move { handle.submit(PROGRAMS, Some(Bytes::new())).await });
    fixture.wait_for(|local| local.groups.disk_wait() > Duration::from_secs(1) && !has_lease(local)).await;
    assert!(!fixture.on_event_loop(responds_to_probe).await);

    // The node recovers together with its disk.
    disk.set_faults(DiskFaults::default());
    fixture.wait_for(|local| has_lease(local) && responds_to_probe(local)).await;
}

#[tokio::test]
async fn store_rejects_changed_founders() {
    let fixture = Fixture::start().await;
    let mut config = fixture.configs[1].clone();
    init(&config).unwrap();
    config.cluster.agents = Some(Capacity { cpu_milli: 2_000, memory_mib: 1_000 });
    assert!(matches!(start(&config, None).await, Err(NodeError::Store(StoreError::Foreign(_)))));
}
