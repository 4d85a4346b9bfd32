//! Authorization tests: one process with real replicas receives each kind of packet from each kind of sender.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::{self, Executor, LogApplier};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{self, Outcome};
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, WallTime};

use super::border::region_may_request;
use super::trust::may_request;
use super::*;
use crate::agent::Wasm;
use crate::cluster::{ClusterGroup, ClusterRejection, Command, LocalView, Spec, VoterStatus, Voters};
use crate::data::{self, DataGroup, LoadedState, Operation};
use crate::detector::Probe;
use crate::join::{Applicant, Genesis, Permissions};
use crate::node::{GlobalConfig, Request};
use crate::topology::Timing;
use crate::types::{AgentId, Epoch, NodeKind, NodeProfile, Resources, Seq, Zone, encode};

const VOTER: NodeId = NodeId(1);
const MEMBER: NodeId = NodeId(2);
const QUARANTINED: NodeId = NodeId(3);
const DEPARTED: NodeId = NodeId(4);
const NON_MEMBER: NodeId = NodeId(9);
/// Remote nodes: n11 and n12 are the gateways of regions 1 and 2, and n21 and n22 are nodes in those regions.
const GATEWAYS: [NodeId; 2] = [NodeId(11), NodeId(12)];
const REGIONAL_NODES: [NodeId; 2] = [NodeId(21), NodeId(22)];

/// The voter comes last, because its packets change the node's state.
const SENDERS: [NodeId; 5] = [NON_MEMBER, DEPARTED, QUARANTINED, MEMBER, VOTER];
/// The expected results for [`SENDERS`] if a packet is accepted only from members, or only from voters.
const ONLY_MEMBERS: [bool; 5] = [false, false, false, true, true];
const ONLY_VOTERS: [bool; 5] = [false, false, false, false, true];

/// The index of a false announcement, far beyond the end of the log.
const ANNOUNCED_INDEX: LogIndex = LogIndex(1_000);

struct Replicas {
    cluster: Executor<Raft, ClusterGroup>,
    data: Executor<Raft, DataGroup>,
    programs: Executor<Raft, Programs>,
}

impl Platform for Replicas {
    fn raft(&self, group: Group) -> Option<&Raft> {
        Some(match group {
            Group::Cluster => self.cluster.protocol(),
            Group::Data => self.data.protocol(),
            Group::Programs => self.programs.protocol(),
        })
    }

    fn cluster(&self) -> Option<&ClusterState> {
        Some(self.cluster.machine().state())
    }

    fn data(&self) -> Option<&DataGroup> {
        Some(self.data.machine())
    }

    fn programs(&self) -> Option<&Programs> {
        Some(self.programs.machine())
    }

    fn disk_wait(&self) -> TimeDelta {
        TimeDelta(0)
    }

    fn has_free_space(&self) -> bool {
        true
    }

    fn is_linked(&self, _: NodeId) -> bool {
        true
    }

    fn links(&self) -> Vec<NodeId> {
        Vec::new()
    }

    fn origin(&self, node: NodeId) -> Origin {
        match node.0 {
            ..10 => Origin::Home,
            10..20 => Origin::Gateway(NodeId(node.0 - 10)),
            20.. => Origin::Region(NodeId(node.0 - 20)),
        }
    }

    fn can_run(&self, program: &str) -> bool {
        program == "counter"
    }
}

/// The only voter in a cluster of four nodes. The other nodes are not running.
struct TestNode {
    process: Process,
    replicas: Replicas,
    now: Now,
    /// The packets that the process has sent during `step_and_execute`.
    sent: Vec<(NodeId, Packet)>,
}

impl TestNode {
    fn start(level: Level) -> Self {
        fn replica<M: LogApplier>(machine: M, now: Now) -> Executor<Raft, M> {
            let image = DiskImage::formatted(1, VOTER, Membership::from_voters(vec![VOTER]));
            Executor::recover(&raft::Config::new(vec![VOTER], AllOn), VOTER, image, machine, 1, now)
        }
        let founder = |node| {
            let kind = if node == VOTER { NodeKind::Voter } else { NodeKind::Observer };
            let profile = NodeProfile { zone: Zone(0), kind, capacity: Resources::default() };
            Applicant { node, key: PublicKey([0; 32]), profile, permissions: Permissions::ALL }
        };
        let genesis =
            Genesis { nonce: 0, founders: [VOTER, MEMBER, QUARANTINED, DEPARTED].map(founder).into(), topology: None };

        let rules = Rules::default();
        let now = Now { mono: MonoTime(0), wall: WallTime(0) };
        let cluster = ClusterGroup::new(&genesis, rules);
        let data = DataGroup::new(rules);
        let replicas = Replicas {
            cluster: replica(cluster, now),
            data: replica(data, now),
            programs: replica(Programs::default(), now),
        };

        let cluster_voters = vec![VOTER];
        let data_voters = vec![VOTER];
        let runtime = Arc::new(Wasm::empty());
        let timing = genesis.timing();
        let config = Config { id: VOTER, cluster_voters, data_voters, application: None, timing, rules, runtime };
        let process = Process::start(config, level, (Incarnation(1), 0), now.mono, &replicas);
        let mut node = Self { process, replicas, now, sent: Vec::new() };

        node.run_for_a_second();
        assert!(node.now.mono < node.process.host.lease_end());
        node.commit(Group::Cluster, encode(&Command::Quarantine(QUARANTINED)));
        node.commit(Group::Cluster, encode(&Command::Leave(DEPARTED)));
        node
    }

    fn run_for_a_second(&mut self) {
        for _ in 0..20 {
            self.now.mono = self.now.mono + Timing::SMALL.tick_interval();
            for group in Group::ALL {
                self.submit(group, protocol::Input::DeadlineReached);
            }
            self.step_and_execute(Input::Time);
        }
    }

    fn commit(&mut self, group: Group, command: Bytes) {
        self.submit(group, protocol::Input::Propose(vec![Proposal::new(ClientId(1), RequestNumber(1), command)]));
    }

    fn submit(&mut self, group: Group, input: protocol::Input<raft::Message>) {
        let mut inputs = vec![Input::Applied(group)];
        let emit = |output| {
            if let executor::Output::Response(client, number, outcome) = output {
                inputs.push(Input::Response(client, number, outcome));
            }
        };
        let result = match group {
            Group::Cluster => self.replicas.cluster.step(self.now, input, emit),
            Group::Data => self.replicas.data.step(self.now, input, emit),
            Group::Programs => self.replicas.programs.step(self.now, input, emit),
        };
        result.unwrap();
        for input in inputs {
            self.step_and_execute(input);
        }
    }

    fn step_and_execute(&mut self, input: Input) {
        for output in self.step(input) {
            match output {
                Output::Submit(group, input) => self.submit(group, input),
                Output::Send(to, packet) => self.sent.push((to, packet)),
                _ => {}
            }
        }
    }

    /// Runs one step and returns its outputs without executing them.
    fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        self.process.step(self.now, input, &self.replicas, &mut out);
        out
    }

    /// Returns whether the packet causes any output or effect.
    fn reacts_to(&mut self, from: NodeId, packet: Packet) -> bool {
        let mut cx = Context { now: self.now, platform: &self.replicas, out: &mut Vec::new() };
        self.process.on_packet(from, packet, &mut cx);
        let has_reacted =
            !(cx.out.is_empty() && self.process.effects.is_empty() && self.process.loopback_packets.is_empty());
        self.process.effects.clear();
        self.process.loopback_packets.clear();
        has_reacted
    }

    /// Starts a call and returns whether `reply` completes it.
    fn completes_call(&mut self, from: NodeId, request: Request, reply: Reply) -> bool {
        let Request { client, number, .. } = request;
        self.step(Input::Cancel(client, number));
        self.step(Input::Call { request, accepts_stale: false });
        matches!(self.step(Input::Packet(from, Packet::Reply(client, number, reply)))[..], [Output::Respond(..)])
    }

    /// Returns whether the node accepts an announcement from `from` that `MEMBER` replaces `VOTER`.
    fn accepts_announcement(&mut self, from: NodeId) -> bool {
        let voters = Voters {
            index: ANNOUNCED_INDEX,
            votes: [(MEMBER, VoterStatus::Held), (VOTER, VoterStatus::Losing)].into(),
        };
        self.step(Input::Packet(from, Packet::Node(Message::Voters(voters))));
        self.process.host.voters().index == ANNOUNCED_INDEX
    }

    /// Triggers a view read and returns its request number.
    fn start_view_read(&mut self) -> RequestNumber {
        match &self.step(Input::Packet(VOTER, Packet::Node(Message::ViewChanged)))[..] {
            [Output::Submit(_, protocol::Input::Read(reads))] => reads[0].number,
            other => panic!("a hint caused {other:?}"),
        }
    }

    /// Returns whether a response from `from` completes the in-flight read, allowing the next one to start.
    fn completes_read(&mut self, from: NodeId, number: RequestNumber) -> bool {
        !self.step(Input::Packet(from, response_packet(number, encode(&None::<LocalView>)))).is_empty()
            || self.reacts_to(VOTER, Packet::Node(Message::ViewChanged))
    }
}

fn client_read() -> Request {
    let client = ClientId(7);
    let number = RequestNumber(1);
    Request { agent: AgentId(1), client, number, seen: Seq(0), read: true, bytes: Bytes::new() }
}

/// Values for the parameter `read` of [`group_request`].
const READ: bool = true;
const COMMAND: bool = false;

fn group_request(group: Group, read: bool, bytes: Bytes) -> GroupRequest {
    GroupRequest { group, start: Incarnation(1), number: RequestNumber(1), read, bytes }
}

fn response_packet(number: RequestNumber, result: Bytes) -> Packet {
    Packet::Node(Message::Response { start: 1, number, outcome: Outcome::Applied { index: LogIndex(1), result } })
}

fn start_regional_node() -> TestNode {
    let cluster_voters = GATEWAYS.into();
    let data_voters = GATEWAYS.into();
    let global = GlobalConfig { region: NodeId(1), cluster_voters, data_voters, timing: Timing::SMALL };
    TestNode::start(Level::Region(global, GATEWAYS.into()))
}

#[test]
fn peer_requests_are_authorized_by_identity_and_role() {
    let sender = NodeId(4);
    let other_node = NodeId(5);
    // Whether the request is allowed from a voter, a non-voting member and a non-member.
    let allowed_by_role = |group, read, bytes| {
        let request = group_request(group, read, bytes);
        [(true, true), (false, true), (false, false)]
            .map(|(is_voter, is_trusted)| may_request(sender, is_voter, is_trusted, &request))
    };

    let cluster_command = |command: Command| allowed_by_role(Group::Cluster, COMMAND, encode(&command));
    assert_eq!(cluster_command(Command::Up(sender, Default::default())), [true; 3]);
    assert_eq!(cluster_command(Command::Up(other_node, Default::default())), [false; 3]);
    assert_eq!(cluster_command(Command::Confirm(other_node, LogIndex(1))), [true, false, false]);
    assert_eq!(cluster_command(Command::Quarantine(other_node)), [false; 3]);
    assert_eq!(cluster_command(Command::Promote(sender)), [false; 3]);
    assert_eq!(cluster_command(Command::MembershipApplied(sender, LogIndex(1), 0)), [true, false, false]);
    assert_eq!(allowed_by_role(Group::Cluster, READ, encode(&other_node)), [false; 3]);
    assert_eq!(allowed_by_role(Group::Data, READ, Bytes::new()), [true, true, false]);
    assert_eq!(allowed_by_role(Group::Programs, COMMAND, Bytes::new()), [false; 3]);

    let data_command = |operation| {
        allowed_by_role(Group::Data, COMMAND, encode(&data::Command { agent: AgentId(1), epoch: Epoch(1), operation }))
    };
    assert_eq!(data_command(Operation::Acquire(String::new())), [true, true, false]);
    assert_eq!(data_command(Operation::Acknowledge(String::new(), RequestNumber(1))), [false; 3]);
    assert_eq!(data_command(Operation::Drop), [true, false, false]);
}

#[test]
fn leader_verifies_announced_voters_against_log() {
    let mut node = TestNode::start(Level::Standalone);
    assert!(node.accepts_announcement(VOTER));
    node.run_for_a_second();
    assert!(node.process.host.voters().index < ANNOUNCED_INDEX);
    assert_eq!(*node.replicas.data.protocol().membership(), Membership::from_voters(vec![VOTER]));
}

#[test]
fn probes_require_member_and_forwarding_requires_voter() {
    let mut node = TestNode::start(Level::Standalone);
    let mut reactions = |packet: Packet| SENDERS.map(|from| node.reacts_to(from, packet.clone()));
    assert_eq!(reactions(Packet::Node(Message::Probe(Probe::PingFor(MEMBER)))), ONLY_MEMBERS);
    assert_eq!(reactions(Packet::Call(client_read())), ONLY_VOTERS);
    assert_eq!(reactions(Packet::Relayed(MEMBER, client_read())), ONLY_VOTERS);
    assert_eq!(reactions(Packet::Node(Message::Request(client_read()))), [false; 5]);
    assert_eq!(SENDERS.map(|from| node.completes_call(from, client_read(), Reply::TooLarge)), ONLY_MEMBERS);
    // A quarantined voter briefly remains a voter.
    node.process.voters.push(QUARANTINED);
    assert!(!node.reacts_to(QUARANTINED, Packet::Call(client_read())));
}

#[test]
fn call_ignores_unwanted_stale_read_and_rejected_retry() {
    let mut node = TestNode::start(Level::Standalone);
    let read = |stale| Reply::Completed { response: Ok(Bytes::new()), seq: Seq(0), epoch: Epoch(1), stale };
    assert_eq!([true, false].map(|stale| node.completes_call(MEMBER, client_read(), read(stale))), [false, true]);
    assert!(node.completes_call(MEMBER, client_read(), Reply::Overloaded));
    for _ in 0..2 {
        node.step_and_execute(Input::Call { request: client_read(), accepts_stale: true });
    }
    let mut completes_call =
        |reply| node.reacts_to(MEMBER, Packet::Reply(client_read().client, client_read().number, reply));
    assert_eq!([Reply::Overloaded, read(true)].map(&mut completes_call), [false, true]);
}

#[test]
fn only_voters_send_hints_responses_and_announcements() {
    let mut node = TestNode::start(Level::Standalone);
    assert_eq!(SENDERS.map(|from| node.reacts_to(from, Packet::Node(Message::ViewChanged))), ONLY_VOTERS);
    let mut node = TestNode::start(Level::Standalone);
    let number = node.start_view_read();
    assert_eq!(SENDERS.map(|from| node.completes_read(from, number)), ONLY_VOTERS);
    // This node is the leader, so it also ignores announcements from other voters.
    node.process.voters.push(MEMBER);
    assert_eq!(SENDERS.map(|from| node.accepts_announcement(from)), ONLY_VOTERS);
}

#[test]
fn program_transfer_requires_member_voter_and_request() {
    let mut node = TestNode::start(Level::Standalone);
    node.commit(Group::Programs, Bytes::from_static(b"stored"));
    assert_eq!(SENDERS.map(|from| node.reacts_to(from, Packet::Fetch(program_name(b"stored")))), ONLY_MEMBERS);

    let program = Packet::Program(Bytes::from_static(b"(module)"));
    assert!(!node.reacts_to(VOTER, program.clone()), "the host accepted a program that it did not request");
    let spec = Spec { name: "new".into(), program: program_name(b"(module)"), replicas: 1, ..Spec::default() };
    node.commit(Group::Cluster, encode(&Command::Spawn(vec![spec])));
    node.run_for_a_second();
    assert_eq!(SENDERS.map(|from| node.reacts_to(from, program.clone())), ONLY_VOTERS);
}

#[test]
fn region_is_authorized_only_for_own_agents() {
    let [own_region, other_region] = [1, 2].map(NodeId);
    let held_agent = AgentId::global(1);
    let foreign_agent = AgentId::global(2);
    let is_allowed = |request: GroupRequest| {
        region_may_request(own_region, |agent| (agent == held_agent).then_some(Epoch(2)), &request)
    };
    assert_eq!(
        [own_region, other_region].map(|region| is_allowed(group_request(Group::Cluster, READ, encode(&region)))),
        [true, false]
    );
    assert!(!is_allowed(group_request(Group::Cluster, COMMAND, encode(&Command::Up(own_region, Default::default())))));

    let load = |agent| is_allowed(group_request(Group::Data, READ, encode(&LoadedState::default().next_load(agent))));
    assert_eq!([held_agent, foreign_agent].map(load), [true, false]);

    let write = |agent, epoch, operation| {
        let command = data::Command { agent, epoch: Epoch(epoch).in_region().next(), operation };
        is_allowed(group_request(Group::Data, COMMAND, encode(&command)))
    };
    assert_eq!(
        [1, 2, 3].map(|epoch| write(held_agent, epoch, Operation::Acquire(String::new()))),
        [false, true, false]
    );
    assert!(!write(foreign_agent, 2, Operation::Acquire(String::new())) && !write(held_agent, 2, Operation::Drop));
}

#[test]
fn region_accepts_mirror_only_from_own_gateway() {
    let mut node = start_regional_node();
    let mut is_allowed =
        |from, read, bytes| node.reacts_to(from, Packet::GroupRequest(group_request(Group::Cluster, read, bytes)));
    assert_eq!(
        GATEWAYS.map(|from| is_allowed(from, COMMAND, encode(&Command::Mirror(Default::default())))),
        [true, false]
    );
    assert!(!is_allowed(GATEWAYS[0], COMMAND, encode(&Command::End(AgentId(1)))));
    assert!(!is_allowed(GATEWAYS[0], READ, encode(&MEMBER)));
}

#[test]
fn region_accepts_only_gateway_calls_to_global_agents() {
    let mut node = start_regional_node();
    let mut call = |from, agent| node.reacts_to(from, Packet::Call(Request { agent, ..client_read() }));
    let senders = [GATEWAYS[0], GATEWAYS[1], REGIONAL_NODES[1]];
    assert_eq!(senders.map(|from| call(from, AgentId::global(1))), [true, true, false]);
    assert!(!call(GATEWAYS[0], AgentId(1)));
    assert!(!node.reacts_to(GATEWAYS[0], Packet::Node(Message::Probe(Probe::Ping { origin: None }))));
}

#[test]
fn gateway_accepts_response_only_from_queried_peer() {
    let mut node = TestNode::start(Level::Gateway(vec![REGIONAL_NODES[0]]));
    let request_number = node.sent.iter().rev().find_map(|sent| match sent {
        (_, Packet::GroupRequest(request)) if node.process.host.is_remote_request(request.number) => {
            Some(request.number)
        }
        _ => None,
    });
    let completes_request = |from| {
        node.step(Input::Packet(
            from,
            response_packet(request_number.unwrap(), encode(&Err::<(), _>(ClusterRejection::Outdated))),
        ));
        !node.process.host.is_remote_request(request_number.unwrap())
    };
    assert_eq!([REGIONAL_NODES[1], REGIONAL_NODES[0]].map(completes_request), [false, true]);

    let number = node.start_view_read();
    assert_eq!([REGIONAL_NODES[0], VOTER].map(|from| node.completes_read(from, number)), [false, true]);
    let request = Request { agent: AgentId::global(1), ..client_read() };
    assert!(!node.completes_call(REGIONAL_NODES[0], request, Reply::TooLarge), "the region does not hold the agent");
}
