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
struct Rogue(Endpoint, usize);

impl Rogue {
    fn of(world: &mut World, phone: usize) -> Self {
        world.phones[phone].runs = false;
        let saved = Journal::recover::<HardState>(world.disks[world.phones[phone].disk].clone()).1.unwrap();
        let (key, credential) = (Key::new(saved.secret), Credential::Node(saved.admission.grant));
        let mut rogue = Self(Endpoint::new(world.host.room(), key, credential, 99, Entropy::new([8; 32])), phone);
        world.down(Party::Tab(phone), &DownFrame::Challenge(CHALLENGE));
        rogue.pass(world);
        rogue
    }

    /// Runs the world for one second. Returns the number of frames that the rogue received.
    fn pass(&mut self, world: &mut World) -> usize {
        let mut received = 0;
        for _ in 0..40 {
            for (_, frame) in world.frames.iter().filter(|(party, _)| *party == Party::Tab(self.1)) {
                received += 1;
                self.0.on_frame(world.now, frame, |_| true);
            }
            world.step();
            core::mem::take(&mut self.0.frames).iter().for_each(|frame| world.up(Party::Tab(self.1), frame));
        }
        received
    }

    fn send(&mut self, world: &mut World, to: Address, message: &Message) {
        self.0.send(world.now, to, message);
        self.pass(world);
    }
}

#[test]
fn non_voter_cannot_make_tab_discard_store() {
    for was_voter in [false, true] {
        let mut world = World::beside(2);
        let (victim, phone) = (world.learner(), if was_voter { world.voter() } else { world.learner() });
        let (id, own, mut rogue) = (world.id(victim), world.id(phone), Rogue::of(&mut world, phone));
        if was_voter {
            world.until("the demotion", |world| world.voters().len() == 2);
            world.host.on_command(PresenterCommand::Remove(own)).unwrap();
        }
        // After the restart, the rogue's hello reaches the victim before the first notice does.
        let victim = world.reload(victim);
        rogue.0.pretend_to_have_seen(Address::Node(id), 1_000_000);
        for _ in 0..3 {
            rogue.send(&mut world, Address::Node(id), &Message::Leave);
        }
        assert_eq!((world.screen(victim).node, world.screen(victim).was_rolled_back), (Some(id), false));
    }
}

#[test]
fn learner_cannot_overflow_host_or_forge_response() {
    let mut world = World::beside(1);
    let phone = world.learner();
    let (from, mut rogue) = (world.id(phone), Rogue::of(&mut world, phone));
    let report = Report { commit: LogIndex(u64::MAX), ..Report::default() };
    rogue.send(&mut world, Address::Host, &Message::Report(Box::new(report)));
    let (client, number, id) = (ClientId(1), RequestNumber(1), RecordId::default());
    rogue.send(
        &mut world,
        Address::Host,
        &Message::Answer(ClientResponse { from, client, number, id, outcome: Outcome::Unknown }),
    );
    assert_eq!(world.answers, 0);
}

#[test]
fn tab_cannot_propose_tags_or_reserved_keys() {
    let mut world = World::beside(1);
    let phone = world.learner();
    let reserved = Operation::Set { key: "\0reserved".into(), value: "200".into() };
    assert_eq!(world.execute(phone, reserved.clone()), Err(Failure::NotAllowed));
    let (client, mut rogue) = (client_of(world.id(phone), 1), Rogue::of(&mut world, phone));
    let plain = Proposal::new(client, RequestNumber(1), Payload::Open.encode());
    let command = Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(0), command: reserved.encode() };
    let proposals = [
        Proposal { tags: (0..1_000).collect(), ..plain.clone() },
        Proposal { payload: command.encode(), ..plain.clone() },
        Proposal { payload: Payload::RaiseFormat { level: 200 }.encode(), ..plain.clone() },
        plain,
    ];
    let appended = proposals.map(|proposal| {
        let before = world.natives[0].node.log().last_index();
        rogue.send(&mut world, Address::Node(NodeId(1)), &Message::Propose(None, proposal));
        world.natives[0].node.log().last_index() > before
    });
    assert_eq!(appended, [false, false, false, true]);
}

#[test]
fn handshakes_are_rate_limited() {
    let mut world = World::beside(1);
    let phone = world.learner();
    let mut rogue = Rogue::of(&mut world, phone);
    let packet = frame::write(&Packet::Open(Handshake::new([1; 32]).unwrap().message));
    let open = frame::encode(&UpFrame::Send { to: Address::Node(NodeId(1)), lane: Lane::Control, packet });
    rogue.0.frames = vec![open; 1_000];
    assert!(rogue.pass(&mut world) < 100);
}
