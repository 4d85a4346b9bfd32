//! Tests with a malicious tab that holds a valid grant and sends arbitrary messages.

use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::types::{LogIndex, RecordId, RequestNumber};
use quorumscope_core::wire::ClientResponse;

use super::*;
use crate::channel::{Handshake, Packet};
use crate::endpoint::Endpoint;
use crate::frame::Lane;
use crate::journal::Journal;
use crate::member::client_of;
use crate::message::{Message, Report};
use crate::trust::Credential;

/// An attacker that stops a tab and uses its identity.
struct Rogue {
    endpoint: Endpoint,
    /// The index of the phone whose identity the attacker uses.
    phone: usize,
}

impl Rogue {
    fn take_over(world: &mut World, phone: usize) -> Self {
        world.phones[phone].is_running = false;
        let (_, saved) = Journal::recover::<HardState>(world.disks[world.phones[phone].disk].clone());
        let saved = saved.unwrap();
        let key = Key::new(saved.secret);
        let credential = Credential::Node(saved.admission.grant);
        let later_start = 99;
        let endpoint = Endpoint::new(world.host.room(), key, credential, later_start, Entropy::new([8; 32]));
        let mut rogue = Self { endpoint, phone };
        world.send_from_relay(Party::Tab(phone), &DownFrame::Challenge(CHALLENGE));
        rogue.run_one_second(world);
        rogue
    }

    /// Runs the world for one second. Returns the number of frames that the rogue received.
    fn run_one_second(&mut self, world: &mut World) -> usize {
        let mut received = 0;
        for _ in 0..TimeDelta::from_secs(1).0 / STEP.0 {
            for (_, frame) in world.frames.iter().filter(|(party, _)| *party == Party::Tab(self.phone)) {
                received += 1;
                self.endpoint.on_frame(world.now, frame, |_| true);
            }
            world.step();
            for frame in core::mem::take(&mut self.endpoint.frames) {
                world.send_to_relay(Party::Tab(self.phone), &frame);
            }
        }
        received
    }

    fn send(&mut self, world: &mut World, to: Address, message: &Message) {
        self.endpoint.send(world.now, to, message);
        self.run_one_second(world);
    }
}

#[test]
fn non_voter_cannot_make_tab_discard_store() {
    for was_voter in [false, true] {
        let mut world = World::with_natives(2);
        let victim = world.add_learner();
        let phone = if was_voter { world.add_voter() } else { world.add_learner() };
        let victim_id = world.node_id(victim);
        let rogue_id = world.node_id(phone);
        let mut rogue = Rogue::take_over(&mut world, phone);
        if was_voter {
            world.run_until("the demotion", |world| world.voters().len() == 2);
            world.host.on_command(PresenterCommand::Remove(rogue_id)).unwrap();
        }

        // After the restart, the rogue's hello reaches the victim before the first notice does.
        let victim = world.reload(victim);
        rogue.endpoint.set_known_mark(Address::Node(victim_id), 1_000_000);
        for _ in 0..3 {
            rogue.send(&mut world, Address::Node(victim_id), &Message::Leave);
        }
        assert_eq!((world.screen(victim).node, world.screen(victim).was_rolled_back), (Some(victim_id), false));
    }
}

#[test]
fn learner_cannot_overflow_host_or_forge_response() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    let from = world.node_id(phone);
    let mut rogue = Rogue::take_over(&mut world, phone);
    let report = Report { commit: LogIndex(u64::MAX), ..Report::default() };
    rogue.send(&mut world, Address::Host, &Message::Report(Box::new(report)));

    let response = ClientResponse {
        from,
        client: ClientId(1),
        number: RequestNumber(1),
        id: RecordId::default(),
        outcome: Outcome::Unknown,
    };
    rogue.send(&mut world, Address::Host, &Message::Response(response));
    assert_eq!(world.response_count, 0);
}

#[test]
fn tab_cannot_propose_tags_or_reserved_keys() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    let reserved = Operation::Set { key: "\0reserved".into(), value: "200".into() };
    assert_eq!(world.execute(phone, reserved.clone()), Err(Failure::NotAllowed));

    let client = client_of(world.node_id(phone), 1);
    let mut rogue = Rogue::take_over(&mut world, phone);
    let open_session = Proposal::new(client, RequestNumber(1), Payload::Open.encode());
    let command = Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(0), command: reserved.encode() };
    let cases = [
        (Proposal { tags: (0..1_000).collect(), ..open_session.clone() }, false),
        (Proposal { payload: command.encode(), ..open_session.clone() }, false),
        (Proposal { payload: Payload::RaiseFormat { level: 200 }.encode(), ..open_session.clone() }, false),
        (open_session, true),
    ];
    for (proposal, is_allowed) in cases {
        let old_last_index = world.natives[0].node.log().last_index();
        rogue.send(&mut world, Address::Node(NodeId(1)), &Message::Propose(None, proposal));
        assert_eq!(world.natives[0].node.log().last_index() > old_last_index, is_allowed);
    }
}

#[test]
fn handshakes_are_rate_limited() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    let mut rogue = Rogue::take_over(&mut world, phone);
    let packet = frame::serialize(&Packet::Open(Handshake::new([1; 32]).unwrap().message));
    let open = frame::encode(&UpFrame::Send { to: Address::Node(NodeId(1)), lane: Lane::Control, packet });
    rogue.endpoint.frames = vec![open; 1_000];
    assert!(rogue.run_one_second(&mut world) < 100);
}
