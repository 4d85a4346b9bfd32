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
const BANNED: NodeId = NodeId(3);
const LEFT: NodeId = NodeId(4);
const STRANGER: NodeId = NodeId(9);
/// Remote nodes: n11 and n12 are the gateways of regions 1 and 2, and n21 and n22 are nodes in those regions.
const GATEWAYS: [NodeId; 2] = [NodeId(11), NodeId(12)];
const REGIONAL: [NodeId; 2] = [NodeId(21), NodeId(22)];

/// The voter comes last, because its packets change the node's state.
const SENDERS: [NodeId; 5] = [STRANGER, LEFT, BANNED, MEMBER, VOTER];
const MEMBERS: [bool; 5] = [false, false, false, true, true];
const VOTERS: [bool; 5] = [false, false, false, false, true];

struct Replicas(Executor<Raft, ClusterGroup>, Executor<Raft, DataGroup>, Executor<Raft, Programs>);

impl Platform for Replicas {
    fn raft(&self, group: Group) -> Option<&Raft> {
        Some([self.0.protocol(), self.1.protocol(), self.2.protocol()][group as usize])
    }

    fn cluster(&self) -> Option<&ClusterState> {
        Some(self.0.machine().state())
    }

    fn data(&self) -> Option<&DataGroup> {
        Some(self.1.machine())
    }

    fn programs(&self) -> Option<&Programs> {
        Some(self.2.machine())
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
struct Site {
    process: Process,
    replicas: Replicas,
    now: Now,
    /// The packets that the process has sent during `run`.
    sent: Vec<(NodeId, Packet)>,
}

impl Site {
    fn start(level: Level) -> Self {
        fn replica<M: LogApplier>(machine: M, now: Now) -> Executor<Raft, M> {
            let image = DiskImage::formatted(1, VOTER, Membership::of(vec![VOTER]));
            Executor::recover(&raft::Config::new(vec![VOTER], AllOn), VOTER, image, machine, 1, now)
        }
        let founder = |node| {
            let kind = if node == VOTER { NodeKind::Voter } else { NodeKind::Observer };
            let profile = NodeProfile { zone: Zone(0), kind, capacity: Resources::default() };
            Applicant { node, key: PublicKey([0; 32]), profile, permissions: Permissions::ALL }
        };
        let genesis = Genesis { nonce: 0, founders: [VOTER, MEMBER, BANNED, LEFT].map(founder).into(), topology: None };
        let (rules, now) = (Rules::default(), Now { mono: MonoTime(0), wall: WallTime(0) });
        let (cluster, data) = (ClusterGroup::new(&genesis, rules), DataGroup::new(rules));
        let replicas = Replicas(replica(cluster, now), replica(data, now), replica(Programs::default(), now));
        let (cluster_voters, data_voters, runtime) = (vec![VOTER], vec![VOTER], Arc::new(Wasm::empty()));
        let timing = genesis.timing();
        let config = Config { id: VOTER, cluster_voters, data_voters, application: None, timing, rules, runtime };
        let process = Process::start(config, level, (Incarnation(1), 0), now.mono, &replicas);
        let mut site = Self { process, replicas, now, sent: Vec::new() };
        site.run_for_a_second();
        assert!(site.now.mono < site.process.node.lease_end());
        site.commit(Group::Cluster, encode(&Command::Quarantine(BANNED)));
        site.commit(Group::Cluster, encode(&Command::Leave(LEFT)));
        site
    }

    fn run_for_a_second(&mut self) {
        for _ in 0..20 {
            self.now.mono = self.now.mono + Timing::SMALL.tick();
            Group::ALL.into_iter().for_each(|group| self.submit(group, protocol::Input::DeadlineReached));
            self.run(Input::Time);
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
        let stepped = match group {
            Group::Cluster => self.replicas.0.step(self.now, input, emit),
            Group::Data => self.replicas.1.step(self.now, input, emit),
            Group::Programs => self.replicas.2.step(self.now, input, emit),
        };
        stepped.unwrap();
        inputs.into_iter().for_each(|input| self.run(input));
    }

    fn run(&mut self, input: Input) {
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
    fn reacts(&mut self, from: NodeId, packet: Packet) -> bool {
        let mut cx = Context { now: self.now, platform: &self.replicas, out: &mut Vec::new() };
        self.process.on_packet(from, packet, &mut cx);
        let reacts = !(cx.out.is_empty() && self.process.effects.is_empty() && self.process.local.is_empty());
        self.process.effects.clear();
        self.process.local.clear();
        reacts
    }

    /// Starts a call and returns whether `reply` completes it.
    fn ends_call(&mut self, from: NodeId, request: Request, reply: Reply) -> bool {
        let Request { client, number, .. } = request;
        self.step(Input::Cancel(client, number));
        self.step(Input::Call { request, takes_stale: false });
        matches!(self.step(Input::Packet(from, Packet::Reply(client, number, reply)))[..], [Output::Respond(..)])
    }

    /// Returns whether the node accepts an announcement from `from` that `MEMBER` replaces `VOTER`.
    fn believes(&mut self, from: NodeId) -> bool {
        let voters = Voters {
            index: LogIndex(1_000),
            votes: [(MEMBER, VoterStatus::Held), (VOTER, VoterStatus::Losing)].into(),
        };
        self.step(Input::Packet(from, Packet::Node(Message::Voters(voters))));
        self.process.node.voters().index == LogIndex(1_000)
    }

    /// Triggers a view read and returns its request number.
    fn open_read(&mut self) -> RequestNumber {
        match &self.step(Input::Packet(VOTER, Packet::Node(Message::Hint)))[..] {
            [Output::Submit(_, protocol::Input::Read(reads))] => reads[0].number,
            other => panic!("a hint caused {other:?}"),
        }
    }

    /// Returns whether a response from `from` completes the in-flight read, allowing the next one to start.
    fn ends_read(&mut self, from: NodeId, number: RequestNumber) -> bool {
        !self.step(Input::Packet(from, response(number, encode(&None::<LocalView>)))).is_empty()
            || self.reacts(VOTER, Packet::Node(Message::Hint))
    }
}

fn request() -> Request {
    let (client, number) = (ClientId(7), RequestNumber(1));
    Request { agent: AgentId(1), client, number, seen: Seq(0), read: true, bytes: Bytes::new() }
}

fn group_request(group: Group, read: bool, bytes: Bytes) -> GroupRequest {
    GroupRequest { group, start: Incarnation(1), number: RequestNumber(1), read, bytes }
}

fn response(number: RequestNumber, result: Bytes) -> Packet {
    Packet::Node(Message::Response { start: 1, number, outcome: Outcome::Applied { index: LogIndex(1), result } })
}

fn in_region() -> Site {
    let (cluster_voters, data_voters) = (GATEWAYS.into(), GATEWAYS.into());
    let global = GlobalConfig { region: NodeId(1), cluster_voters, data_voters, timing: Timing::SMALL };
    Site::start(Level::Region(global, GATEWAYS.into()))
}

#[test]
fn peer_requests_are_authorized_by_identity_and_role() {
    let (own, other) = (NodeId(4), NodeId(5));
    // Whether the request is allowed from a voter, a non-voting member and a non-member.
    let allowed = |group, read, bytes| {
        let request = group_request(group, read, bytes);
        [(true, true), (false, true), (false, false)].map(|(votes, trusted)| may_request(own, votes, trusted, &request))
    };
    let command = |command: Command| allowed(Group::Cluster, false, encode(&command));
    assert_eq!(command(Command::Up(own, Default::default())), [true; 3]);
    assert_eq!(command(Command::Up(other, Default::default())), [false; 3]);
    assert_eq!(command(Command::Confirm(other, LogIndex(1))), [true, false, false]);
    assert_eq!(command(Command::Quarantine(other)), [false; 3]);
    assert_eq!(command(Command::Promote(own)), [false; 3]);
    assert_eq!(command(Command::Aligned(own, LogIndex(1), 0)), [true, false, false]);
    assert_eq!(allowed(Group::Cluster, true, encode(&other)), [false; 3]);
    assert_eq!(allowed(Group::Data, true, Bytes::new()), [true, true, false]);
    assert_eq!(allowed(Group::Programs, false, Bytes::new()), [false; 3]);
    let data = |operation| {
        allowed(Group::Data, false, encode(&data::Command { agent: AgentId(1), epoch: Epoch(1), operation }))
    };
    assert_eq!(data(Operation::Acquire(String::new())), [true, true, false]);
    assert_eq!(data(Operation::Acknowledge(String::new(), RequestNumber(1))), [false; 3]);
    assert_eq!(data(Operation::Drop), [true, false, false]);
}

#[test]
fn leader_verifies_announced_voters_against_log() {
    let mut site = Site::start(Level::Standalone);
    assert!(site.believes(VOTER));
    site.run_for_a_second();
    assert!(site.process.node.voters().index < LogIndex(1_000));
    assert_eq!(*site.replicas.1.protocol().membership(), Membership::of(vec![VOTER]));
}

#[test]
fn probes_require_member_and_forwarding_requires_voter() {
    let mut site = Site::start(Level::Standalone);
    let mut reactions = |packet: Packet| SENDERS.map(|from| site.reacts(from, packet.clone()));
    assert_eq!(reactions(Packet::Node(Message::Probe(Probe::PingFor(MEMBER)))), MEMBERS);
    assert_eq!(reactions(Packet::Call(request())), VOTERS);
    assert_eq!(reactions(Packet::Relayed(MEMBER, request())), VOTERS);
    assert_eq!(reactions(Packet::Node(Message::Request(request()))), [false; 5]);
    assert_eq!(SENDERS.map(|from| site.ends_call(from, request(), Reply::TooLarge)), MEMBERS);
    // A quarantined voter briefly remains a voter.
    site.process.voters.push(BANNED);
    assert!(!site.reacts(BANNED, Packet::Call(request())));
}

#[test]
fn call_ignores_unwanted_stale_read_and_rejected_retry() {
    let mut site = Site::start(Level::Standalone);
    let read = |stale| Reply::Completed { answer: Ok(Bytes::new()), seq: Seq(0), epoch: Epoch(1), stale };
    assert_eq!([true, false].map(|stale| site.ends_call(MEMBER, request(), read(stale))), [false, true]);
    assert!(site.ends_call(MEMBER, request(), Reply::Overloaded));
    (0..2).for_each(|_| site.run(Input::Call { request: request(), takes_stale: true }));
    let mut ends = |reply| site.reacts(MEMBER, Packet::Reply(request().client, request().number, reply));
    assert_eq!([Reply::Overloaded, read(true)].map(&mut ends), [false, true]);
}

#[test]
fn only_voters_send_hints_responses_and_announcements() {
    let mut site = Site::start(Level::Standalone);
    assert_eq!(SENDERS.map(|from| site.reacts(from, Packet::Node(Message::Hint))), VOTERS);
    let mut site = Site::start(Level::Standalone);
    let number = site.open_read();
    assert_eq!(SENDERS.map(|from| site.ends_read(from, number)), VOTERS);
    // This node is the leader, so it also ignores announcements from other voters.
    site.process.voters.push(MEMBER);
    assert_eq!(SENDERS.map(|from| site.believes(from)), VOTERS);
}

#[test]
fn program_transfer_requires_member_voter_and_request() {
    let mut site = Site::start(Level::Standalone);
    site.commit(Group::Programs, Bytes::from_static(b"stored"));
    assert_eq!(SENDERS.map(|from| site.reacts(from, Packet::Fetch(program_name(b"stored")))), MEMBERS);

    let program = Packet::Program(Bytes::from_static(b"(module)"));
    assert!(!site.reacts(VOTER, program.clone()), "the host accepted a program that it did not request");
    let spec = Spec { name: "new".into(), program: program_name(b"(module)"), replicas: 1, ..Spec::default() };
    site.commit(Group::Cluster, encode(&Command::Spawn(vec![spec])));
    site.run_for_a_second();
    assert_eq!(SENDERS.map(|from| site.reacts(from, program.clone())), VOTERS);
}

#[test]
fn region_is_authorized_only_for_own_agents() {
    let ([own, other], held, foreign) = ([1, 2].map(NodeId), AgentId::global(1), AgentId::global(2));
    let may = |request: GroupRequest| region_may_request(own, |agent| (agent == held).then_some(Epoch(2)), &request);
    assert_eq!([own, other].map(|region| may(group_request(Group::Cluster, true, encode(&region)))), [true, false]);
    assert!(!may(group_request(Group::Cluster, false, encode(&Command::Up(own, Default::default())))));
    let load = |agent| may(group_request(Group::Data, true, encode(&LoadedState::default().next_load(agent))));
    assert_eq!([held, foreign].map(load), [true, false]);
    let write = |agent, epoch, operation| {
        let command = data::Command { agent, epoch: Epoch(epoch).in_region().next(), operation };
        may(group_request(Group::Data, false, encode(&command)))
    };
    assert_eq!([1, 2, 3].map(|epoch| write(held, epoch, Operation::Acquire(String::new()))), [false, true, false]);
    assert!(!write(foreign, 2, Operation::Acquire(String::new())) && !write(held, 2, Operation::Drop));
}

#[test]
fn region_accepts_mirror_only_from_own_gateway() {
    let mut site = in_region();
    let mut may = |from, read, bytes| site.reacts(from, Packet::Ask(group_request(Group::Cluster, read, bytes)));
    assert_eq!(GATEWAYS.map(|from| may(from, false, encode(&Command::Mirror(Default::default())))), [true, false]);
    assert!(!may(GATEWAYS[0], false, encode(&Command::End(AgentId(1)))));
    assert!(!may(GATEWAYS[0], true, encode(&MEMBER)));
}

#[test]
fn region_accepts_only_gateway_calls_to_global_agents() {
    let mut site = in_region();
    let mut call = |from, agent| site.reacts(from, Packet::Call(Request { agent, ..request() }));
    let senders = [GATEWAYS[0], GATEWAYS[1], REGIONAL[1]];
    assert_eq!(senders.map(|from| call(from, AgentId::global(1))), [true, true, false]);
    assert!(!call(GATEWAYS[0], AgentId(1)));
    assert!(!site.reacts(GATEWAYS[0], Packet::Node(Message::Probe(Probe::Ping { origin: None }))));
}

#[test]
fn gateway_accepts_response_only_from_queried_peer() {
    let mut site = Site::start(Level::Gateway(vec![REGIONAL[0]]));
    let asked = site.sent.iter().rev().find_map(|sent| match sent {
        (_, Packet::Ask(ask)) if site.process.node.is_remote_request(ask.number) => Some(ask.number),
        _ => None,
    });
    let closes = |from| {
        site.step(Input::Packet(from, response(asked.unwrap(), encode(&Err::<(), _>(ClusterRejection::Outdated)))));
        !site.process.node.is_remote_request(asked.unwrap())
    };
    assert_eq!([REGIONAL[1], REGIONAL[0]].map(closes), [false, true]);
    let number = site.open_read();
    assert_eq!([REGIONAL[0], VOTER].map(|from| site.ends_read(from, number)), [false, true]);
    let request = Request { agent: AgentId::global(1), ..request() };
    assert!(!site.ends_call(REGIONAL[0], request, Reply::TooLarge), "the region does not hold the agent");
}
