//! Tests of whole rooms in virtual time, with the real host, tabs and members, and a simulated relay and disks.

mod class;
mod pbft;
mod rogue;
mod storage;
mod trust;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::Verifier;
use quorumscope_core::executor::{self, RecordingExecutor};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{AllOn, Config, Raft};
use quorumscope_core::record::{Body, Record};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, Now, Time, TimeDelta, WallTime};

use crate::frame::{self, DownFrame, UpFrame};
use crate::host::{ClientKeys, Host, HostState, PresenterCommand, Settings};
use crate::member::Member;
use crate::message::{ClusterParams, RoomProtocol};
use crate::pbft::ReplicaLink;
use crate::policy::Mode;
use crate::tab::{Failure, Input, JournalWrite, Screen, Tab, TabProtocol};
use crate::trust::{Address, Entropy, Invitation, Key};

const TOKEN: &str = "the relay's token";
const CLUSTER: u64 = 7;
const CHALLENGE: [u8; 32] = [9; 32];
const STEP: TimeDelta = TimeDelta::from_millis(25);

/// The initial wall-clock time, in microseconds since the Unix epoch.
const INITIAL_WALL_US: u64 = 1_800_000_000_000_000;

type Disk = BTreeMap<u64, Vec<u8>>;

/// The relay's forwarding function: maps a sent `(from, to, packet)` to those that are delivered.
type Forwarding = Box<dyn FnMut(Address, Address, Bytes) -> Vec<(Address, Address, Bytes)>>;

#[derive(Clone, Copy, Debug)]
struct Clock(MonoTime);

impl executor::Clock for Clock {
    fn now(&self) -> Now {
        Now { mono: self.0, wall: WallTime(INITIAL_WALL_US + self.0.0) }
    }

    fn global(&self, mono: MonoTime) -> Time {
        Time(mono.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Host,
    Native(usize),
    Tab(usize),
}

/// How a native node of a protocol starts and connects to the room.
trait TestProtocol: TabProtocol {
    fn native_config(params: &ClusterParams, id: NodeId) -> (Self::Config, Option<Arc<dyn Verifier>>);
    fn on_native_frame(native: &mut Native<Self>, now: MonoTime, frame: &[u8]);
    fn flush_native(native: &mut Native<Self>, now: MonoTime) -> Vec<Bytes>;
}

impl TestProtocol for Raft {
    fn native_config(params: &ClusterParams, _: NodeId) -> (Config, Option<Arc<dyn Verifier>>) {
        (Config::wan(params.first_voters.clone(), AllOn), None)
    }

    fn on_native_frame(native: &mut Native, now: MonoTime, frame: &[u8]) {
        native.member.on_frame(now, Some(frame), &mut native.node);
    }

    fn flush_native(native: &mut Native, now: MonoTime) -> Vec<Bytes> {
        native.member.flush(now, &mut native.node)
    }
}

struct Native<P: TestProtocol = Raft> {
    id: NodeId,
    node: RecordingExecutor<P, Clock>,
    link: ReplicaLink,
    member: Member,
    is_running: bool,
}

struct Phone<P: TestProtocol> {
    tab: Tab<P>,
    disk: usize,
    is_running: bool,
    /// Whether a write has failed because its key already existed.
    is_fenced: bool,
    sent_frames: usize,
    outcomes: BTreeMap<u64, Result<Option<String>, Failure>>,
}

struct World<P: TestProtocol = Raft> {
    now: MonoTime,
    entropy: Entropy,
    host: Host,
    natives: Vec<Native<P>>,
    phones: Vec<Phone<P>>,
    disks: Vec<Disk>,
    addresses: BTreeMap<Address, Party>,
    frames: VecDeque<(Party, Bytes)>,
    relay: Forwarding,
    /// The number of responses that the host has accepted for its client.
    response_count: usize,
    /// The tabs' records, as the host has published them.
    records: Vec<Record>,
    /// The records that the host has created on behalf of tabs.
    host_records: Vec<(NodeId, Body)>,
}

/// The shape of a room under test.
struct RoomSetup {
    native_count: u32,
    mode: Mode,
    max_tabs: usize,
    has_daemons: bool,
}

impl RoomSetup {
    fn with_natives(native_count: u32) -> Self {
        Self { native_count, mode: Mode::Natives, max_tabs: 3, has_daemons: false }
    }

    /// A class that one native node founds.
    fn class(seats: usize, max_tabs: usize) -> Self {
        Self { native_count: 1, mode: Mode::Class { seats }, max_tabs, has_daemons: false }
    }
}

impl World {
    fn with_natives(native_count: u32) -> Self {
        Self::start_raft(RoomSetup::with_natives(native_count))
    }

    fn start_raft(setup: RoomSetup) -> Self {
        Self::start(setup)
    }
}

impl<P: TestProtocol> World<P> {
    /// Starts the host and the native nodes, and runs until they have a leader.
    fn start(setup: RoomSetup) -> Self {
        let RoomSetup { native_count, mode, max_tabs, has_daemons } = setup;
        let mut entropy = Entropy::new([1; 32]);
        let voters: Vec<NodeId> = (1..=native_count).map(NodeId).collect();
        let Config { election_timeout, heartbeat, .. } = Config::wan(voters.clone(), AllOn);
        let params = ClusterParams {
            protocol: P::KIND,
            cluster: CLUSTER,
            first_voters: voters.clone(),
            first_tab: NodeId(native_count + 1),
            election_timeout: election_timeout.0,
            heartbeat,
            is_class: mode != Mode::Natives,
        };

        let natives = voters.iter().map(|node| (*node, native_key(CLUSTER, *node).public())).collect();
        let client_keys = match P::KIND {
            RoomProtocol::Raft => None,
            RoomProtocol::Pbft => {
                Some(ClientKeys { operator: Key::new([3; 32]), client: (ClientId(1), Key::new([4; 32]).public()) })
            }
        };
        let settings = Settings {
            params,
            mode,
            natives,
            max_tabs,
            invitation_ttl: TimeDelta::from_secs(3_600),
            has_daemons,
            client_keys,
        };
        let now = executor::Clock::now(&Clock(MonoTime(0)));
        let host = Host::new(settings, &HostState::new(entropy.bytes()), TOKEN, Entropy::new(entropy.bytes()), now);

        let mut world = Self {
            now: now.mono,
            entropy,
            host,
            natives: Vec::new(),
            phones: Vec::new(),
            disks: Vec::new(),
            addresses: BTreeMap::new(),
            frames: VecDeque::from([(Party::Host, frame::encode(&DownFrame::Challenge(CHALLENGE)))]),
            response_count: 0,
            records: Vec::new(),
            host_records: Vec::new(),
            relay: Box::new(|from, to, packet| vec![(from, to, packet)]),
        };
        for node in &voters {
            world.start_native(CLUSTER, *node, &voters);
        }
        world.run_until("a leader", |world| world.host.members().is_some());
        world
    }

    fn start_native(&mut self, cluster: u64, id: NodeId, voters: &[NodeId]) {
        let image = DiskImage::formatted(cluster, id, Membership::from_voters(voters.to_vec()));
        let (config, verifier) = P::native_config(self.host.params(), id);
        let seed = self.entropy.number();
        let is_recording = false;
        let node = RecordingExecutor::start(
            &config,
            id,
            (&image, Default::default()),
            seed,
            Clock(self.now),
            verifier,
            is_recording,
        );
        let member = Member::native(self.host.room(), native_key(cluster, id), 1, Entropy::new(self.entropy.bytes()));
        self.send_from_relay(Party::Native(self.natives.len()), &DownFrame::Challenge(CHALLENGE));
        self.natives.push(Native { id, node, link: ReplicaLink::default(), member, is_running: true });
    }

    /// Opens the invitation in a new browser.
    fn open_tab(&mut self) -> usize {
        self.disks.push(Disk::new());
        self.open_tab_on_disk(self.disks.len() - 1, self.host.invitation())
    }

    fn open_tab_on_disk(&mut self, disk: usize, invitation: Invitation) -> usize {
        let (tab, start_frame) = Tab::start(invitation, self.disks[disk].clone(), self.entropy.bytes(), self.now);
        assert!(store_frame(&mut self.disks[disk], &start_frame));
        self.phones.push(Phone {
            tab,
            disk,
            is_running: true,
            is_fenced: false,
            sent_frames: 0,
            outcomes: BTreeMap::new(),
        });
        self.send_from_relay(Party::Tab(self.phones.len() - 1), &DownFrame::Challenge(CHALLENGE));
        self.phones.len() - 1
    }

    /// Stops a tab and starts a new one on the same disk.
    fn reload(&mut self, phone: usize) -> usize {
        self.phones[phone].is_running = false;
        self.open_tab_on_disk(self.phones[phone].disk, self.host.invitation())
    }

    fn add_learner(&mut self) -> usize {
        let phone = self.open_tab();
        self.run_until("a learner", |world| world.screen(phone).role == "learner");
        phone
    }

    fn add_voter(&mut self) -> usize {
        let phone = self.add_learner();
        self.host.on_command(PresenterCommand::Seat(self.node_id(phone))).unwrap();
        self.run_until("a voter", |world| world.voters().contains(&world.node_id(phone)));
        phone
    }

    /// Returns the voters, or an empty list during a joint configuration.
    fn voters(&self) -> Vec<NodeId> {
        match self.host.members() {
            Some(members) if !members.is_joint() => members.voters.clone(),
            Some(_) | None => Vec::new(),
        }
    }

    fn screen(&self, phone: usize) -> Screen {
        self.phones[phone].tab.screen()
    }

    fn node_id(&self, phone: usize) -> NodeId {
        self.screen(phone).node.expect("the tab is a node")
    }

    fn execute(&mut self, phone: usize, operation: Operation) -> Result<Option<String>, Failure> {
        let number = self.entropy.number();
        self.phones[phone].tab.push(Input::Execute(number, operation));
        self.run_until("an outcome", |world| world.phones[phone].outcomes.contains_key(&number));
        self.phones[phone].outcomes[&number].clone()
    }

    fn write_value(&mut self, phone: usize, value: &str) -> Result<Option<String>, Failure> {
        self.execute(phone, Operation::Set { key: "x".into(), value: value.into() })
    }

    fn read_value(&mut self, phone: usize) -> Option<String> {
        self.execute(phone, Operation::Get { key: "x".into() }).unwrap()
    }

    #[track_caller]
    fn run_until(&mut self, description: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = self.now + TimeDelta::from_secs(90);
        while !condition(self) {
            assert!(self.now < deadline, "timed out waiting for {description}: {:?}", self.host.overview());
            self.step();
        }
    }

    fn run_secs(&mut self, seconds: u64) {
        let end = self.now + TimeDelta::from_secs(seconds);
        self.run_until("the time", |world| world.now >= end);
    }

    fn step(&mut self) {
        self.now = self.now + STEP;
        let now = self.now;
        let clock = Clock(self.now);
        self.host.set_time(executor::Clock::now(&clock), Time(now.0));
        for native in &mut self.natives {
            native.node.set_clock(clock);
        }

        for (party, bytes) in core::mem::take(&mut self.frames) {
            match party {
                Party::Host => self.host.on_frame(Some(&bytes)),
                Party::Native(index) if self.natives[index].is_running => {
                    P::on_native_frame(&mut self.natives[index], now, &bytes);
                }
                Party::Native(_) => {}
                Party::Tab(index) => self.phones[index].tab.push(Input::Frame(bytes.to_vec())),
            }
        }

        let output = self.host.flush();
        self.response_count += output.responses.len();
        self.records.extend(output.records);
        self.host_records.extend(output.host_records);
        for bytes in &output.frames {
            self.send_to_relay(Party::Host, bytes);
        }

        for index in 0..self.natives.len() {
            self.step_native(index);
        }
        for index in 0..self.phones.len() {
            self.step_phone(index);
        }
    }

    /// Native nodes have direct links and an instant disk.
    fn step_native(&mut self, index: usize) {
        let Native { node, is_running: true, .. } = &mut self.natives[index] else { return };
        node.on_wake();
        while let Some(write) = core::mem::take(&mut node.outbox().writes).pop() {
            node.on_written(write.write_id);
        }
        let frames = P::flush_native(&mut self.natives[index], self.now);
        let from = self.natives[index].id;
        for outgoing in core::mem::take(&mut self.natives[index].node.outbox().messages) {
            if let Some(peer) = self.natives.iter_mut().find(|native| native.is_running && native.id == outgoing.to) {
                peer.node.on_message(from, outgoing.id, outgoing.message);
            }
        }
        for bytes in &frames {
            self.send_to_relay(Party::Native(index), bytes);
        }
    }

    fn step_phone(&mut self, index: usize) {
        let phone = &mut self.phones[index];
        if !phone.is_running || phone.tab.next_turn() > self.now {
            return;
        }
        if let Some(frame) = phone.tab.begin_turn(self.now)
            && !store_frame(&mut self.disks[phone.disk], &frame)
        {
            phone.is_running = false;
            phone.is_fenced = true;
            return;
        }
        let output = phone.tab.end_turn();
        phone.outcomes.extend(output.outcomes);
        phone.sent_frames += output.frames.len();
        for bytes in &output.frames {
            self.send_to_relay(Party::Tab(index), bytes);
        }
    }

    fn send_to_relay(&mut self, party: Party, bytes: &[u8]) {
        assert!(bytes.len() <= frame::MAX_FRAME_BYTES);
        let sender = self.addresses.iter().find(|(_, holder)| **holder == party).map(|(address, _)| *address);
        match (frame::decode(bytes).unwrap(), sender) {
            (UpFrame::Enter(registration), _) => {
                assert!(registration.is_valid(&CHALLENGE, TOKEN));
                self.addresses.retain(|_, holder| *holder != party);
                self.addresses.insert(registration.credential.address(), party);
                self.send_from_relay(party, &DownFrame::Entered(registration.credential.address()));
            }
            (UpFrame::Send { to, packet, .. }, Some(from)) => {
                for (from, to, packet) in (self.relay)(from, to, packet) {
                    if let Some(receiver) = self.addresses.get(&to) {
                        self.send_from_relay(*receiver, &DownFrame::Deliver { from, packet });
                    }
                }
            }
            (UpFrame::Broadcast(bytes), _) => {
                let bytes = frame::encode(&DownFrame::Broadcast(bytes));
                self.frames.extend(self.addresses.values().map(|party| (*party, bytes.clone())));
            }
            (UpFrame::Send { .. } | UpFrame::Ping, _) => {}
        }
    }

    fn send_from_relay(&mut self, party: Party, frame: &DownFrame) {
        self.frames.push_back((party, frame::encode(frame)));
    }
}

fn native_key(cluster: u64, node: NodeId) -> Key {
    Key::new(crate::trust::digest("test", &(cluster, node)))
}

/// Adds a frame with the semantics of IndexedDB. Returns `false` if its key already exists.
fn store_frame(disk: &mut Disk, JournalWrite { key, bytes, prune }: &JournalWrite) -> bool {
    if disk.contains_key(key) {
        return false;
    }
    disk.insert(*key, bytes.to_vec());
    disk.retain(|key, _| !prune.iter().any(|(first, last)| (first..=last).contains(&key)));
    true
}
