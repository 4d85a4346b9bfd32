//! Whose packets count between the levels? The regions are eu (n1, n4), us (n2, n5) and ap (n3, n6).

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{Incarnation, LogIndex, RequestNumber, Span};
use quorumscope_federation::cluster::Refusal;
use quorumscope_federation::data::Memory;
use quorumscope_federation::detector::Probe;
use quorumscope_federation::node::Effect;
use quorumscope_federation::types::encode;

use super::*;
use crate::groups::federation::tests::{reacts, request};
use crate::groups::federation::{init, start};
use crate::setup::config::Capacity;
use crate::setup::keys::{self, Plan};

const OWN: NodeId = NodeId(1);
const OTHER: NodeId = NodeId(2);

fn ask(group: Group, read: bool, bytes: Bytes) -> Ask {
    Ask { group, start: Incarnation(1), number: RequestNumber(1), read, bytes }
}

#[test]
fn a_region_speaks_only_for_itself_and_for_the_agents_that_it_holds() {
    let (held, foreign) = (AgentId::global(1), AgentId::global(2));
    let may = |ask: Ask| region_may_ask(OWN, |agent| (agent == held).then_some(Epoch(2)), &ask);
    assert_eq!([OWN, OTHER].map(|region| may(ask(Group::Cluster, true, encode(&region)))), [true, false]);
    assert!(!may(ask(Group::Cluster, false, encode(&Command::Up(OWN, Default::default())))));
    let load = |agent| may(ask(Group::Data, true, encode(&Memory::default().next_load(agent))));
    assert_eq!([held, foreign].map(load), [true, false]);
    let write = |agent, epoch, operation| {
        let command = data::Command { agent, epoch: Epoch(epoch).in_region().next(), operation };
        may(ask(Group::Data, false, encode(&command)))
    };
    assert_eq!([1, 2, 3].map(|epoch| write(held, epoch, Operation::Acquire(String::new()))), [false, true, false]);
    assert!(!write(foreign, 2, Operation::Acquire(String::new())) && !write(held, 2, Operation::Drop));
}

#[test]
fn a_region_takes_only_the_list_of_its_own_gateway() {
    let may = |from, command: Command| gateway_may_ask(from, OWN, &ask(Group::Cluster, false, encode(&command)));
    assert_eq!([OWN, OTHER].map(|from| may(from, Command::Mirror(Default::default()))), [true, false]);
    assert!(!may(OWN, Command::End(AgentId(1))));
    assert!(!gateway_may_ask(OWN, OWN, &ask(Group::Cluster, true, encode(&NodeId(4)))));
}

/// Starts one process of three regions, and runs `check` in its loop.
async fn alone(node: usize, check: fn(&mut EventLoop)) {
    let (dir, agents) = (tempfile::tempdir().unwrap(), Some(Capacity { cpu_milli: 1, memory_mib: 1 }));
    let regions = Regions(["eu", "us", "ap"].map(String::from).into());
    let files = keys::generate(dir.path(), &Plan { nodes: 1, agents, regions, ..Plan::default() }).unwrap();
    let mut config = NodeConfig::load_with(&files[node - 1], []).unwrap();
    for member in config.cluster.members.iter_mut().chain(&mut config.cluster.others) {
        member.peer = "127.0.0.1:1".into();
    }
    config.node.listen_api.set_port(0);
    config.node.listen_peer.set_port(0);
    config.node.segment_bytes = Some(64 << 10);
    init(&config).unwrap();
    let server = start(&config).await.unwrap();
    server.handle.with(check).await.expect("no assertion fails in the node's loop");
}

#[tokio::test]
async fn a_region_takes_calls_only_from_gateways_and_only_to_global_agents() {
    alone(4, |event_loop| {
        let mut call = |from, agent| reacts(event_loop, NodeId(from), Packet::Call(Request { agent, ..request() }));
        assert_eq!([1, 2, 5].map(|from| call(from, AgentId::global(1))), [true, true, false]);
        assert!(!call(1, AgentId(1)));
        assert!(!reacts(event_loop, OWN, Packet::Node(Message::Probe(Probe::Ping { origin: None }))));
    })
    .await;
}

#[tokio::test]
async fn a_gateway_takes_an_answer_only_from_the_level_and_the_region_that_it_has_asked() {
    alone(1, |event_loop| {
        let mut effects = Vec::new();
        event_loop.node.tick(event_loop.clock.now().mono + Span::from_secs(1), &mut effects);
        let told = |abroad| {
            let asked = effects.iter().find_map(|effect| match effect {
                Effect::Ask(to, ask) if (to.0 > 3) == abroad => Some((ask.start.0, ask.number)),
                _ => None,
            });
            let ((start, number), result) = (asked.unwrap(), encode(&Ok::<(), Refusal>(())));
            let outcome = Outcome::Applied { index: LogIndex(1), result };
            (number, Packet::Node(Message::Told { start, number, outcome }))
        };
        let closes = |from| {
            let (number, packet) = told(true);
            event_loop.on_packet(NodeId(from), packet);
            !event_loop.node.asks_other_level(number)
        };
        assert_eq!([5, 4].map(closes), [false, true]);
        // The gateway's `Up` is open. After the answer it reads its view.
        assert_eq!([4, 2].map(|from| reacts(event_loop, NodeId(from), told(false).1)), [false, true]);

        let request = Request { agent: AgentId::global(1), ..request() };
        let mut answer = event_loop.call(request.clone(), false);
        event_loop.on_packet(NodeId(4), Packet::Reply(request.client, request.number, Reply::TooLarge));
        assert!(answer.try_recv().is_err(), "eu does not hold the agent");
    })
    .await;
}
