//! Tests of PBFT rooms: a tab beside three native replicas, and a class of seven.

use std::sync::Arc;

use quorumscope_core::crypto::{Ed25519Signer, Identity};
use quorumscope_core::event::Event;
use quorumscope_core::protocols::pbft::{self, Message};
use quorumscope_core::record::AnyMessage;
use quorumscope_core::rng::Rng;

use super::*;
use crate::host::PbftOverview;
use crate::pace::Pace;
use crate::pbft::keys::{KeyList, OwnSigner};
use crate::pbft::{Attack, Replica, without_envelope};
use crate::tab::{PbftScreen, Problem};

type Room = World<Replica>;

const SEATS: usize = 7;
const MAX_TABS: usize = 9;

/// The phone without a seat in a class.
const CLIENT: usize = 7;

impl TestProtocol for Replica {
    fn native_config(params: &ClusterParams, id: NodeId) -> (pbft::Config, Option<Arc<dyn Verifier>>) {
        let signer = Arc::new(Ed25519Signer::new(Identity::Node(id), native_key(params.cluster, id).secret()));
        let config = pbft::Config::new(params.pbft_settings(), AllOn, Arc::new(OwnSigner(signer))).unwrap();
        (config, Some(KeyList::default().verifier()))
    }

    fn on_native_frame(native: &mut Native<Self>, now: MonoTime, frame: &[u8]) {
        native.link.on_frame(&mut native.member, now, Some(frame), &mut native.node);
    }

    fn flush_native(native: &mut Native<Self>, now: MonoTime) -> Vec<Bytes> {
        crate::pbft::build_checkpoints(&mut native.node);
        native.link.flush(&mut native.member, now, &mut native.node)
    }
}

impl Room {
    /// Three native replicas, phone 0 as the replica n4, and phone 1 as a client.
    fn with_one_voting_tab() -> Self {
        let mut room = Self::start(RoomSetup::with_natives(3));
        room.add_client();
        room.add_client();
        room.write_value(1, "free").unwrap();
        room.host.on_command(PresenterCommand::Seat(NodeId(4))).unwrap();
        room.run_until_seated(0);
        room
    }

    /// Phones 0 to 6 hold the seats, and phone 0 is the primary.
    fn class_of_seven() -> Self {
        let mut room = Self::start(RoomSetup::class(SEATS, MAX_TABS));
        for _ in 0..=CLIENT {
            room.add_client();
        }
        room.run_until("a quorum with the state", |room| room.voters().len() == 7 && room.host.is_settled());
        room.natives[0].is_running = false;
        room.write_value(CLIENT, "free").unwrap();
        room
    }

    fn add_client(&mut self) {
        let phone = self.open_tab();
        self.run_until("a client", |room| room.screen(phone).role != "joining");
    }

    fn run_until_seated(&mut self, phone: usize) {
        self.run_until("a seat", |room| ["backup", "primary"].contains(&room.screen(phone).role));
        self.run_until("the state", |room| room.screen(phone).commit > 0);
        self.run_secs(1);
    }

    fn set_attack(&mut self, phones: &[usize], attack: Option<Attack>) {
        for phone in phones {
            self.phones[*phone].tab.push(Input::Attack(0, attack, "Mallory".into()));
        }
        self.run_secs(2);
    }

    fn begin_write(&mut self, phone: usize, value: &str) {
        self.phones[phone].tab.push(Input::Execute(1, Operation::Set { key: "x".into(), value: value.into() }));
    }

    fn pbft_overview(&self) -> PbftOverview {
        self.host.overview().pbft.unwrap()
    }

    fn pbft_screen(&self, phone: usize) -> PbftScreen {
        self.screen(phone).pbft.unwrap()
    }

    /// Whether these phones have logged the same entry at each index. This is independent of the host's check.
    fn logs_agree(&self, phones: &[usize]) -> bool {
        let nodes: Vec<NodeId> = phones.iter().map(|phone| self.node_id(*phone)).collect();
        let mut log = BTreeMap::new();
        for record in self.records.iter().filter(|record| nodes.contains(&record.id.origin)) {
            let Body::WriteBegan(write) = &record.body else { continue };
            for entry in write.append.iter() {
                let request = (entry.client, entry.number);
                let first_request = *log.entry(entry.index).or_insert(request);
                if first_request != request {
                    return false;
                }
            }
        }
        assert!(!log.is_empty());
        true
    }
}

#[test]
fn view_change_and_write_need_the_tab() {
    let mut room = Room::with_one_voting_tab();
    room.natives[0].is_running = false;
    room.set_attack(&[0], Some(Attack::Silent));
    room.begin_write(1, "Delft");
    room.run_secs(8);
    assert!(!room.phones[1].outcomes.contains_key(&1));
    assert_eq!(room.natives[1].node.status().leader, None, "two view-change messages are not a quorum");

    room.set_attack(&[0], None);
    room.run_until("the write", |room| room.phones[1].outcomes.contains_key(&1));
    assert_eq!(room.read_value(0).as_deref(), Some("Delft"));
    assert!(room.screen(0).term > 0);
}

/// The primary reloads at each step of a round, while the backups have yet to hear of its proposal. Its next request
/// differs, so a tab that forgot the proposal would sign a second value for that sequence number.
#[test]
fn reloaded_tab_never_equivocates() {
    let mut room = Room::class_of_seven();
    let mut primary = 0;
    for steps in 1..=5 {
        room.read_value(primary);
        let is_muted = steps % 2 == 1;
        if is_muted {
            let muted = Address::Node(room.node_id(primary));
            room.relay = Box::new(move |from, to, packet| {
                let is_lost = from == muted && to != Address::Host;
                if is_lost { Vec::new() } else { vec![(from, to, packet)] }
            });
        }
        room.begin_write(primary, &steps.to_string());
        for _ in 0..steps {
            room.step();
        }
        primary = room.reload(primary);
        room.relay = Box::new(|from, to, packet| vec![(from, to, packet)]);
        room.run_until("the restart", |room| room.screen(primary).role != "joining");
    }
    room.read_value(primary);

    // n2, the primary, has signed only one hash for each view and sequence number.
    let mut signed_hashes = BTreeMap::new();
    for record in room.records.iter().filter(|record| record.id.origin == NodeId(2)) {
        let Body::Sent { message: AnyMessage::Pbft(message), .. } = &record.body else { continue };
        let subject = match without_envelope(message) {
            Message::PrePrepare(proposal) => proposal.target(),
            Message::Prepare(vote) | Message::Commit(vote) => vote.subject,
            _ => continue,
        };
        let first_hash = *signed_hashes.entry((subject.view, subject.sequence)).or_insert(subject.hash);
        assert_eq!(first_hash, subject.hash);
    }
    assert_eq!(room.screen(primary).role, "primary");
    assert!(signed_hashes.len() > 16, "the run includes a checkpoint");
    assert_eq!(room.pbft_overview().convicted, []);
}

#[test]
fn natives_and_client_reject_each_lie() {
    let mut room = Room::with_one_voting_tab();
    assert!(room.natives.iter().all(|native| native.node.forged() == 0));
    room.set_attack(&[0], Some(Attack::Forge));
    assert!(room.natives.iter().all(|native| native.node.forged() == 1));
    assert_eq!(room.pbft_overview().convicted, [], "a forgery proves nothing about its sender");

    room.set_attack(&[0], Some(Attack::FalseReply));
    assert_eq!(room.read_value(1).as_deref(), Some("free"));
    room.run_until("the lie", |room| room.pbft_screen(1).replies.contains(&(NodeId(4), "Mallory".into())));
    assert_eq!(room.pbft_screen(1).outvoted, [NodeId(4)]);

    room.set_attack(&[0], Some(Attack::Equivocate));
    room.run_until("a conviction", |room| room.pbft_overview().convicted == [NodeId(4)]);
    room.write_value(1, "Ann").unwrap();

    let reloaded = room.reload(0);
    room.run_until_seated(reloaded);
    assert_eq!(room.pbft_overview().attacks, []);
}

#[test]
fn tabs_beside_natives_are_at_most_f() {
    let mut room = Room::with_one_voting_tab();
    assert!(room.host.on_command(PresenterCommand::Seat(room.node_id(1))).unwrap_err().contains("two thirds"));
    room.set_attack(&[1], Some(Attack::Silent));
    assert_eq!(room.phones[1].outcomes[&0], Err(Failure::NoSeat));

    room.phones[0].is_running = false;
    room.run_until("the demotion", |room| room.voters().len() == 3);
    room.write_value(1, "Ann").unwrap();
    let returned = room.reload(0);
    room.run_until_seated(returned);
    room.natives[2].is_running = false;
    assert_eq!(room.read_value(returned).as_deref(), Some("Ann"));
}

#[test]
fn voting_tab_cannot_claim_a_rollback() {
    let room = Room::with_one_voting_tab();
    let member = &room.natives[0].member;
    let mut grant = member.admission.as_ref().unwrap().grant;
    for (node, is_trusted) in [(2, true), (4, false)] {
        grant.rights.node = NodeId(node);
        assert_eq!(member.trusts_rollback_claim(&crate::trust::Credential::Node(grant)), is_trusted);
    }
}

#[test]
fn tab_reports_link_for_another_protocol() {
    let mut room = Room::start(RoomSetup::with_natives(1));
    let mut raft = World::with_natives(1);
    core::mem::swap(&mut raft.host, &mut room.host);
    let phone = raft.open_tab();
    raft.run_until("the problem", |world| matches!(world.screen(phone).problem, Some((Problem::OtherProtocol, _))));
}

#[test]
fn seat_passes_to_a_client_with_the_state() {
    let mut room = Room::class_of_seven();
    room.phones[0].tab.push(Input::Leave);
    room.run_until_seated(CLIENT);
    room.set_attack(&[1, 2], Some(Attack::Silent));
    room.add_client();
    assert_eq!(room.read_value(8).as_deref(), Some("free"), "the quorum needs the new voter");
    let is_forgery = |record: &Record| matches!(record.body, Body::Event(Event::Pbft(pbft::Event::Forged { .. })));
    assert!(!room.records.iter().any(is_forgery), "no replica lacks a key");
}

#[test]
fn two_colluders_do_not_break_agreement() {
    let mut room = Room::class_of_seven();
    room.set_attack(&[5, 6], Some(Attack::Collude));
    assert_eq!(room.screen(0).role, "primary", "two complaints change no view");
    room.set_attack(&[5], None);
    room.set_attack(&[0], Some(Attack::Collude));
    room.write_value(CLIENT, "Ann").unwrap();
    room.run_until("both convictions", |room| room.pbft_overview().convicted == [room.node_id(0), room.node_id(6)]);
    assert!(room.logs_agree(&[1, 2, 3, 4, 5]));
    assert_eq!(room.pbft_overview().fork, None);
}

#[test]
fn three_colluders_break_agreement() {
    for pace in [Pace::Full, Pace::Quarter] {
        let mut room = Room::class_of_seven();
        room.host.on_command(PresenterCommand::Pace(pace)).unwrap();
        room.set_attack(&[2, 4, 6], Some(Attack::Collude));
        room.run_until("a colluding primary", |room| room.pbft_screen(2).splits_writes);
        room.write_value(CLIENT, "Ann").unwrap();
        room.run_until("the fork", |room| room.pbft_screen(CLIENT).is_forked);
        assert!(room.logs_agree(&[0, 1]) && room.logs_agree(&[3, 5]) && !room.logs_agree(&[0, 3]));
        let fork = room.pbft_overview().fork.unwrap();
        assert_eq!(fork.branches.map(|branch| branch.text), ["set x = Ann", "set x = Mallory"]);
        assert_eq!(fork.signed_both, [2, 4, 6].map(|phone| room.node_id(phone)));
    }
}

/// A replica that has timed out alone casts no votes until the others follow it into the next view.
#[test]
fn colluders_recover_a_replica_that_left_the_view() {
    let mut room = Room::class_of_seven();
    room.set_attack(&[0, 1, 2], Some(Attack::Collude));

    // Phone 6 is cut off, and times out alone.
    room.host.set_cut((0..6).map(|phone| (room.node_id(6), room.node_id(phone))).collect());
    room.run_secs(1);
    room.phones[6].tab.push(Input::Execute(1, Operation::Get { key: "x".into() }));
    room.run_until("a lone view change", |room| room.screen(6).term == 1);

    room.host.set_cut(Default::default());
    room.run_until("the read", |room| room.phones[6].outcomes.contains_key(&1));
    room.run_secs(8);
    room.write_value(CLIENT, "Ann").unwrap();
    room.run_secs(1);
    assert!(!room.logs_agree(&[3, 4, 5, 6]));
}

#[test]
fn three_separate_equivocators_do_not_break_agreement() {
    let mut room = Room::class_of_seven();
    room.set_attack(&[0, 1, 2], Some(Attack::Equivocate));
    room.begin_write(CLIENT, "Ann");
    room.run_secs(10);
    assert!(room.logs_agree(&[3, 4, 5, 6]));
    assert_eq!(room.pbft_overview().fork, None);
}

/// The primary and a backup attack on a lossy network. Writes must complete, and only attackers may be convicted.
fn assert_survives_two_attackers(attacks: [Attack; 2], seed: u64) {
    let mut room = Room::class_of_seven();
    let mut rng = Rng::new(seed, 0);
    let backup = 1 + rng.below(6) as usize;
    room.relay = Box::new(move |from, to, packet| {
        let is_lost = to != Address::Host && rng.below(50) == 0;
        if is_lost { Vec::new() } else { vec![(from, to, packet)] }
    });
    room.set_attack(&[0], Some(attacks[0]));
    room.set_attack(&[backup], Some(attacks[1]));

    let case = format!("{attacks:?}, seed {seed}");
    for value in ["Ann", "Bob"] {
        assert!(room.write_value(CLIENT, value).is_ok(), "{case}");
    }
    room.run_secs(3);

    let honest: Vec<usize> = (1..7).filter(|phone| *phone != backup).collect();
    assert!(room.logs_agree(&honest) && room.pbft_overview().fork.is_none(), "{case}");
    assert!(honest.iter().all(|phone| !room.pbft_overview().convicted.contains(&room.node_id(*phone))), "{case}");
}

#[test]
fn class_survives_equivocating_primary_and_forger() {
    assert_survives_two_attackers([Attack::Equivocate, Attack::Forge], 0);
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "runs 25 classes"]
    fn class_survives_every_pair_of_attacks() {
        let pairs = Attack::ALL.into_iter().flat_map(|first| Attack::ALL.map(|second| [first, second]));
        for (seed, attacks) in (1..).zip(pairs) {
            assert_survives_two_attackers(attacks, seed);
        }
    }
}
