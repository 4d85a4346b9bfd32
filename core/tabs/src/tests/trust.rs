//! Tests that neither a malicious relay nor a malicious learner can modify a log.

use quorumscope_core::protocol::{Outcome, ReadConsistency, ReadRequest, Role};
use quorumscope_core::protocols::raft::{self, AppendEntries, AppendEntriesReply, AppendOutcome, RequestVote};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, LogIndex, RecordId, RequestNumber, Term, TimeDelta};

use super::*;
use crate::channel::{Handshake, JournalMark, Session};
use crate::frame::{Lane, Registration};
use crate::message::{Message, sanitize_name};
use crate::tab::Problem;
use crate::trust::{Credential, Grant, Rights, Room};

#[test]
fn malicious_relay_cannot_corrupt_logs() {
    let mut world = World::with_natives(2);
    let voter = world.add_voter();
    let learner = world.add_learner();
    let ids = [world.node_id(voter), world.node_id(learner)];

    // Before one in four packets, the relay delivers an altered, replayed, misrouted or misattributed one.
    let everyone = [Address::Host].into_iter().chain((1..=4).map(|id| Address::Node(NodeId(id)))).collect::<Vec<_>>();
    let mut rng = Rng::new(1, 1);
    let mut past_packets = Vec::new();
    world.relay = Box::new(move |from, to, packet| {
        let mut random_below = |bound: usize| rng.below(bound as u64) as usize;
        past_packets.push((from, to, packet.clone()));
        let mut altered = packet.to_vec();
        altered[random_below(packet.len())] ^= 1 << random_below(8);
        let forged = match random_below(4) {
            0 => (from, to, altered.into()),
            1 => past_packets[random_below(past_packets.len())].clone(),
            2 => (from, everyone[random_below(everyone.len())], packet.clone()),
            _ => (everyone[random_below(everyone.len())], to, packet.clone()),
        };
        if random_below(4) == 0 { vec![forged, (from, to, packet)] } else { vec![(from, to, packet)] }
    });

    let mut phones = [voter, learner];
    let mut last_value = None;
    for round in 0..12 {
        // Reload the tabs, so that new handshakes also pass through the malicious relay.
        if round % 4 == 0 {
            phones = phones.map(|phone| world.reload(phone));
        }
        let value = round.to_string();
        assert_eq!(world.write_value(phones[round % 2], &value), Ok(last_value));
        last_value = Some(value);
    }

    world.run_secs(3);
    assert_eq!(phones.map(|phone| world.node_id(phone)), ids, "no tab was retired");
    assert_eq!(world.natives[0].node.report().log, world.natives[1].node.report().log);
    assert_eq!(world.screen(phones[0]).log, world.screen(phones[1]).log);
}

fn tab_credential(world: &World, node: NodeId, may_vote: bool) -> Credential {
    let rights = Rights { may_vote, node, ..world.natives[0].member.rights().unwrap() };
    Credential::Node(Grant::new(&Key::new([0; 32]), rights))
}

/// Returns whether a higher-term message from `from` makes the leader step down.
fn deposes_leader(world: &mut World, from: &Credential, message: raft::Message) -> bool {
    let Native { node, member, .. } = &mut world.natives[0];
    let term = node.status().term;
    member.deliver(node, from, Message::Raft(1, message));
    node.status().term > term
}

fn append_of_higher_term() -> raft::Message {
    raft::Message::AppendEntries(AppendEntries {
        term: Term(99),
        prev_log_index: LogIndex(0),
        prev_log_term: Term(0),
        entries: Default::default(),
        leader_commit: LogIndex(0),
        round: 0,
    })
}

#[test]
fn learner_cannot_append_campaign_or_raise_term() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    world.run_secs(2);
    let id = world.node_id(phone);
    let term = Term(99);
    let vote = RequestVote { term, last_log_index: LogIndex(99), last_log_term: term, transfer: true };
    let reply = AppendEntriesReply { term, outcome: AppendOutcome::StaleTerm, round: 0, promise: TimeDelta(0) };
    let learner = tab_credential(&world, id, false);
    let voter = tab_credential(&world, id, true);
    for message in [append_of_higher_term(), raft::Message::RequestVote(vote), raft::Message::AppendEntriesReply(reply)]
    {
        assert!(!deposes_leader(&mut world, &learner, message));
    }
    assert!(deposes_leader(&mut world, &voter, append_of_higher_term()), "Raft alone accepts the append");
}

#[test]
fn removed_tab_grant_is_revoked() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    let id = world.node_id(phone);
    world.host.on_command(PresenterCommand::Remove(id)).unwrap();
    world.run_secs(2);
    assert_eq!(world.screen(phone).problem.map(|(problem, _)| problem), Some(Problem::Removed));
    assert!(!world.host.members().unwrap().contains(id));
    let revoked = tab_credential(&world, id, true);
    assert!(!deposes_leader(&mut world, &revoked, append_of_higher_term()));
}

#[test]
fn relayed_lease_read_uses_read_index() {
    let mut world = World::with_natives(1);
    world.run_secs(1);
    let Native { node, member, .. } = &mut world.natives[0];
    assert_eq!(node.status().role, Role::Leader);
    let query = Operation::Get { key: "x".into() }.encode();
    let request =
        ReadRequest { client: ClientId(1), number: RequestNumber(1), consistency: ReadConsistency::Lease, query };
    member.deliver(
        node,
        &Credential::Host(HostState::new([0; 32]).key()),
        Message::Read(Some(RecordId::default()), request),
    );
    assert!(matches!(node.outbox().responses[0].outcome, Outcome::Read { consistency: ReadConsistency::Index, .. }));
}

#[test]
fn daemon_mode_has_read_only_learners_and_reclaims_leadership() {
    let mut world = World::start_raft(RoomSetup { has_daemons: true, ..RoomSetup::with_natives(2) });
    let learner = world.add_learner();
    assert_eq!((world.write_value(learner, "1"), world.read_value(learner)), (Err(Failure::ReadOnly), None));
    let voter = world.add_voter();
    assert_eq!(world.write_value(voter, "1"), Ok(None));

    let tab = world.node_id(voter);
    let leader = world.host.overview().leader.unwrap();
    world.host.send_command(leader, crate::message::HostCommand::Transfer(tab));
    world.run_until("the tab leads", |world| world.screen(voter).role == "leader");
    world.run_until("a daemon leads", |world| world.host.overview().leader.is_some_and(|leader| leader != tab));
}

#[test]
fn relay_requires_signed_challenge_and_host_grant() {
    let [host, tab, non_member] = [1, 2, 3].map(|byte| Key::new([byte; 32]));
    let room = Room::new(TOKEN, &host.public());
    let rights = Rights { cluster: 1, node: NodeId(4), key: tab.public(), may_vote: false, may_write: true };
    let grant = Grant::new(&host, rights);
    let is_accepted =
        |credential, key| Registration::new(&CHALLENGE, room, credential, 1, key).is_valid(&CHALLENGE, TOKEN);
    assert!(is_accepted(Credential::Node(grant), &tab));
    let registration = Registration::new(&CHALLENGE, room, Credential::Node(grant), 1, &tab);
    assert!(!registration.is_valid(&[0; 32], TOKEN) && !registration.is_valid(&CHALLENGE, "another token"));

    let mut altered_grant = grant;
    altered_grant.rights.node = NodeId(1);
    assert!(!is_accepted(Credential::Node(altered_grant), &tab));
    assert!(!is_accepted(Credential::Node(grant), &non_member));
    assert!(!is_accepted(Credential::Node(Grant::new(&tab, rights)), &tab));
    assert!(!is_accepted(Credential::Host(non_member.public()), &non_member));
}

fn connected_sessions(seed: u8) -> (Session, Session) {
    let mut initiator = Handshake::new([seed; 32]).unwrap();
    let (responder, response) = Session::accept(&initiator.message, [seed + 1; 32]).unwrap();
    (initiator.finish(&response).unwrap(), responder)
}

#[test]
fn channel_drops_duplicates_and_incomplete_messages() {
    let (mut sender, mut receiver) = connected_sessions(1);
    let mut send = |lane, bytes: usize| sender.send(lane, JournalMark::default(), &vec![7; bytes].into());
    let bulk = send(Lane::Bulk, 1);
    let incomplete = send(Lane::Control, 70_000);
    let complete = send(Lane::Control, 70_000);
    let oversized = send(Lane::Control, 100_001);

    let mut received_lengths = |fragments: &[&_]| -> Vec<usize> {
        fragments
            .iter()
            .filter_map(|fragment| receiver.receive(fragment, 100_000))
            .map(|(_, message)| message.len())
            .collect()
    };
    assert_eq!(received_lengths(&[&incomplete[0], &incomplete[2], &incomplete[1]]), []);
    assert_eq!(received_lengths(&[&complete[0], &complete[1], &complete[1], &complete[2], &complete[2]]), [70_000]);
    assert_eq!(received_lengths(&[&bulk[0], &bulk[0]]), [1], "the other lane does not overtake it");
    assert_eq!(received_lengths(&oversized.iter().collect::<Vec<_>>()), []);
}

#[test]
fn hello_is_bound_to_sender_and_receiver() {
    let host = Key::new([1; 32]);
    let room = Room::new(TOKEN, &host.public());
    let credential = Credential::Host(host.public());
    let n1 = Address::Node(NodeId(1));
    let n2 = Address::Node(NodeId(2));
    let is_accepted = |key: &Key, from, own_address| {
        let (mut sender, mut receiver) = connected_sessions(1);
        let hello = sender.sign_hello(key, credential, n1, JournalMark::default());
        receiver.verify_hello(&hello, &room, from, own_address).is_some()
    };
    assert!(is_accepted(&host, Address::Host, n1));
    assert!(!is_accepted(&host, n2, n1), "another sender");
    assert!(!is_accepted(&host, Address::Host, n2), "another receiver");
    assert!(!is_accepted(&Key::new([2; 32]), Address::Host, n1), "another key");
}

#[test]
fn invitation_link_is_short_and_rejects_truncation() {
    let invitation = Invitation { room: Room::new(TOKEN, &Key::new([1; 32]).public()), secret: [2; 16] };
    let link = invitation.link("http://192.168.100.100:8080", RoomProtocol::Raft);
    assert!(link.len() <= 100, "{link}");
    assert!(Invitation::from_link(&format!(" {link}\n")) == Some(invitation));
    assert!((0..link.len()).all(|length| Invitation::from_link(&link[..length]).is_none()));
}

#[test]
fn name_is_sanitized_and_truncated() {
    assert_eq!(sanitize_name("  Ada \n\t Love\u{202e}lace\u{0}, Countess"), "Ada Lovelace, Co");
    assert_eq!(sanitize_name("<b>Zoë</b>"), "<b>Zoë</b>");
}
