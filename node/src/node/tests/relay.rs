//! Tests of a cluster that reports to a relay. A proxy before the real relay keeps each frame that a node sends.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::crypto::Hash256;
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::machine::user::{Control, split_command};
use quorumscope_core::protocol::Operand;
use quorumscope_core::protocols::pbft;
use quorumscope_core::record::{AnyHard, AnyMessage, Body, Command, Endpoint, Record};
use quorumscope_core::wire::{self, Capability, ErrorCode, Frame, Hello, Problem};
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use quorumscope_relay::{LIVE_PATH, PEER_PATH, RoomSettings, Settings, Tokens};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, accept_async, connect_async};

use super::{cluster_size, wait_for_status};
use crate::runtime::settings::ROOM;
use crate::testing::TestCluster;
use crate::{Context, MAX_COMMAND_BYTES, NodeId, ProtocolKind, Relay, Role, StateMachine};

const TOKEN: &str = "a token of the tests";

/// Occurs in every command, output, state and panic message.
const SECRET: &str = "classified";

/// Keeps the last note. It has labels only if `IS_LABELLED`.
#[derive(Default, Serialize, Deserialize)]
struct Notes<const IS_LABELLED: bool>(String);

impl<const IS_LABELLED: bool> StateMachine for Notes<IS_LABELLED> {
    type Command = String;
    type Output = String;

    fn apply(&mut self, note: String, _: &Context) -> String {
        assert!(!note.ends_with("panic"), "cannot keep {note}");
        self.0.clone_from(&note);
        note
    }

    fn label(note: &String) -> Option<String> {
        assert!(note != "no label", "cannot label the note");
        if IS_LABELLED { Some(format!("{} bytes, {}", note.len(), "€".repeat(100))) } else { None }
    }
}

/// A relay behind a proxy. Dropping it closes the nodes' connections.
struct TappedRelay {
    relay: SocketAddr,
    proxy: SocketAddr,
    /// The frames that the nodes have sent.
    frames: Arc<Mutex<Vec<Bytes>>>,
    _tasks: JoinSet<()>,
}

impl TappedRelay {
    async fn start() -> Self {
        let tokens =
            Tokens { node: TOKEN.into(), observer: String::new(), controller: TOKEN.into(), host: String::new() };
        let rooms = vec![RoomSettings { name: ROOM.into(), tokens }];
        let settings =
            Settings { listen: "127.0.0.1:0".parse().unwrap(), page: None, allowed_hosts: Vec::new(), rooms };
        let server = quorumscope_relay::Relay::bind(settings).await.unwrap();
        server.watch_any(ROOM);
        let relay = server.address();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = listener.local_addr().unwrap();
        let frames = Arc::default();

        let mut tasks = JoinSet::new();
        tasks.spawn(async { server.run(std::future::pending()).await.unwrap() });
        let tap = Arc::clone(&frames);
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(forward(stream, relay, Arc::clone(&tap)));
            }
        });
        Self { relay, proxy, frames, _tasks: tasks }
    }

    async fn connect<S: StateMachine>(&self, cluster: &mut TestCluster<S>, index: usize, allow_faults: bool) {
        let mut relay = Relay::new(format!("ws://{}{PEER_PATH}", self.proxy), TOKEN);
        relay.allow_faults = allow_faults;
        cluster.config_mut(index).relay = Some(relay);
        let id = cluster.config(index).node.id;
        cluster.kill(index).await;
        let first_frame = self.frames.lock().unwrap().len();
        cluster.restart(index).await.unwrap();
        let is_state = |record: &Record| record.node == Some(id) && matches!(record.body, Body::NodeState(_));
        self.wait_for("the node reports its state", first_frame, is_state).await;
    }

    async fn start_cluster<S: StateMachine + Default>(
        &self,
        protocol: ProtocolKind,
        allow_faults: bool,
    ) -> TestCluster<S> {
        let mut cluster = TestCluster::start(protocol, cluster_size(protocol), S::default).await.unwrap();
        for index in 0..cluster_size(protocol) {
            self.connect(&mut cluster, index.into(), allow_faults).await;
        }
        cluster
    }

    fn records_from(&self, first_frame: usize) -> Vec<Record> {
        let frames = self.frames.lock().unwrap()[first_frame..].to_vec();
        let mut records = Vec::new();
        for frame in frames {
            match Frame::decode(&frame).unwrap() {
                Frame::Records(batch) => records.extend(batch.records),
                Frame::Hello(_) | Frame::Cluster(_) | Frame::ProbeReply { .. } => {}
                frame => panic!("a node has sent {frame:?}"),
            }
        }
        records
    }

    async fn wait_for(&self, description: &str, mut first_frame: usize, is_wanted: impl Fn(&Record) -> bool) {
        wait_until(description, async || {
            let frame_count = self.frames.lock().unwrap().len();
            self.records_from(std::mem::replace(&mut first_frame, frame_count)).iter().any(&is_wanted)
        })
        .await;
    }
}

async fn forward(stream: TcpStream, relay: SocketAddr, frames: Arc<Mutex<Vec<Bytes>>>) -> Option<()> {
    let mut node = accept_async(stream).await.ok()?;
    let (mut relay, _) = connect_async(format!("ws://{relay}{PEER_PATH}")).await.ok()?;
    loop {
        tokio::select! {
            message = node.next() => if let Message::Binary(frame) = message?.ok()? {
                relay.send(Message::Binary(frame.clone())).await.ok()?;
                frames.lock().unwrap().push(frame);
            },
            message = relay.next() => node.send(message?.ok()?).await.ok()?,
        }
    }
}

/// The test's end of a WebSocket.
struct Connection(WebSocketStream<MaybeTlsStream<TcpStream>>);

impl Connection {
    async fn join_as_controller(relay: &TappedRelay) -> Self {
        let (socket, _) = connect_async(format!("ws://{}{LIVE_PATH}", relay.relay)).await.unwrap();
        let mut controller = Self(socket);
        let hello = Hello { role: wire::Role::Controller, room: ROOM.into(), token: TOKEN.into(), cluster: None };
        controller.send(&Frame::Hello(hello)).await;
        controller
    }

    async fn send(&mut self, frame: &Frame) {
        self.try_send(frame).await.expect("the connection is open");
    }

    /// Returns `None` if the connection has closed.
    async fn try_send(&mut self, frame: &Frame) -> Option<()> {
        self.0.send(Message::Binary(frame.encode())).await.ok()
    }

    async fn find<T>(&mut self, select: impl Fn(Frame) -> Option<T>) -> T {
        self.try_find(select).await.expect("the connection is open")
    }

    /// Returns `None` if the connection has closed.
    async fn try_find<T>(&mut self, select: impl Fn(Frame) -> Option<T>) -> Option<T> {
        let search = async {
            loop {
                if let Message::Binary(bytes) = self.0.next().await?.ok()?
                    && let Some(found) = select(Frame::decode(&bytes).unwrap())
                {
                    return Some(found);
                }
            }
        };
        with_timeout("the frame arrives", search).await
    }

    async fn execute(&mut self, command: Command) -> Option<Problem> {
        self.send(&Frame::Command { number: 1, command }).await;
        self.find(|frame| if let Frame::Done { problem, .. } = frame { Some(problem) } else { None }).await
    }

    async fn wait_for_abilities(&mut self, abilities: &[Capability]) {
        self.find(|frame| matches!(frame, Frame::Cluster(cluster) if cluster.abilities == abilities).then_some(()))
            .await;
    }
}

/// The hashes that a reader can compute from the published batches, blocks and links.
fn computable_hashes(records: &[Record]) -> BTreeSet<Hash256> {
    let pbft_hashes = |hard: &pbft::HardState| -> Vec<_> {
        hard.slots.iter().flat_map(|(_, slot)| &slot.values).map(|value| value.hash()).collect()
    };
    let mut hashes = BTreeSet::from([Hash256::ZERO, pbft::Value::null().hash()]);
    for record in records {
        let hard = match &record.body {
            Body::WriteBegan(write) => write.hard.as_ref(),
            Body::NodeState(state) => Some(&state.hard),
            _ => None,
        };
        match hard {
            Some(AnyHard::Pbft(hard)) => hashes.extend(pbft_hashes(hard)),
            Some(AnyHard::HotStuff(hard)) => hashes.extend(hard.blocks.iter().map(|block| block.hash())),
            Some(AnyHard::Hybrid(hard)) => {
                hashes.extend(hard.rounds.iter().flat_map(|rounds| &rounds.links).map(|link| link.hash()));
                hashes.extend(hard.opening.iter().chain(&hard.bft).flat_map(|hard| pbft_hashes(hard)));
            }
            Some(AnyHard::Raft(_) | AnyHard::Paxos(_)) | None => {}
        }
    }
    hashes
}

/// Checks all values of the published records through their JSON form, which shares no code with the redaction.
#[derive(Default)]
struct Audit {
    /// The computable hashes, in hexadecimal.
    public_hashes: BTreeSet<String>,
    /// The fields that have occurred with a value.
    fields: BTreeSet<String>,
    /// The labels of the application's commands.
    labels: BTreeSet<String>,
}

impl Audit {
    fn run(relay: &TappedRelay) -> Self {
        for frame in relay.frames.lock().unwrap().iter() {
            assert!(
                !frame.windows(SECRET.len()).any(|window| window == SECRET.as_bytes()),
                "{:?}",
                Frame::decode(frame)
            );
        }
        let records = relay.records_from(0);
        let hashes = computable_hashes(&records);
        let to_hex = |hash| serde_json::to_value(hash).unwrap().as_str().unwrap().to_owned();
        let mut audit = Self { public_hashes: hashes.iter().map(to_hex).collect(), ..Self::default() };
        let prefixes: Vec<Operand> = hashes.iter().map(|hash| (*hash).into()).collect();
        for record in &records {
            for operand in record.evaluations.iter().flat_map(|evaluation| &evaluation.operands) {
                assert!(!matches!(operand, Operand::Hash(_)) || prefixes.contains(operand), "{record:?}");
                audit.fields.insert("evaluations".into());
            }
            audit.visit("", &serde_json::to_value(&record.body).unwrap());
        }
        audit
    }

    fn visit(&mut self, field: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                if let Some(digest) = fields.get("digest") {
                    assert_eq!(digest, &fields["index"], "{value}");
                }
                let is_configuration = fields.get("kind").is_some_and(|kind| kind == "Configuration");
                for (field, value) in fields {
                    if !value.is_null() && value != "" {
                        self.fields.insert(field.clone());
                    }
                    if !is_configuration {
                        self.visit(field, value);
                    }
                }
            }
            Value::Array(items) => items.iter().for_each(|item| self.visit(field, item)),
            Value::String(text) => self.check_text(field, text),
            Value::Number(number) if field == "state" => assert_eq!(number.as_u64(), Some(0)),
            Value::Number(_) | Value::Bool(_) | Value::Null => {}
        }
    }

    fn check_text(&mut self, field: &str, text: &str) {
        let Ok(bytes) = quorumscope_core::readable::deserialize(Value::from(text)) else { return };
        match (field, Payload::decode(&bytes)) {
            ("payload", Some(Payload::Command { command, .. })) if !command.is_empty() => {
                let (label, after_header) = split_command(&command).unwrap();
                assert!(after_header.is_empty(), "{label}: {after_header:?}");
                if !Control::has_header(&command) {
                    self.labels.insert(label.into());
                }
            }
            ("payload", Some(payload)) => assert_eq!(payload.encode(), bytes),
            ("payload", None) if bytes.starts_with(b"members") => {}
            ("result", _) => {
                if let Some(SessionResponse::Result(result)) = SessionResponse::decode(&bytes) {
                    assert!(result.is_empty(), "{result:?}");
                }
            }
            _ => {
                let is_blank = bytes.iter().all(|byte| *byte == 0) || bytes.iter().all(|byte| *byte == 0xff);
                assert!(is_blank || self.public_hashes.contains(text), "{field}: {text}");
            }
        }
    }

    #[track_caller]
    fn assert_has_seen(&self, fields: &[&str]) {
        let missing: Vec<_> = fields.iter().filter(|field| !self.fields.contains(**field)).collect();
        assert!(missing.is_empty(), "{missing:?} are not among {:?}", self.fields);
    }
}

/// Runs commands, reads, a snapshot transfer to a new node, a leader change and a panic.
async fn audit_full_life(protocol: ProtocolKind) -> Audit {
    let relay = TappedRelay::start().await;
    let mut cluster = relay.start_cluster::<Notes<false>>(protocol, false).await;
    for node in cluster.running() {
        node.propose(format!("{SECRET} of {}", node.id())).await.unwrap();
        node.read(|notes| notes.0.clone()).await.unwrap();
    }
    if !protocol.is_byzantine() {
        // A new member of a Byzantine cluster always starts from a snapshot.
        for _ in 0..2 {
            for result in join_all((0..80).map(|_| cluster.node(0).propose(SECRET.into()))).await {
                result.unwrap();
            }
            for node in cluster.running() {
                node.read(|_| ()).await.unwrap();
                node.take_snapshot().await.unwrap();
            }
        }
    }
    let new = cluster.start_new_node().await.unwrap();
    relay.connect(&mut cluster, new, false).await;
    cluster.change_voters(&[new], &[]).await.unwrap();
    cluster.node(new).read(|_| ()).await.unwrap();

    let leader = cluster.leader().await.unwrap();
    cluster.kill(leader).await;
    let survivor = cluster.running().next().unwrap();
    survivor.propose(SECRET.into()).await.unwrap();
    tokio::select! {
        () = relay.wait_for("a node halts", 0, |record| matches!(record.body, Body::Halted { .. })) => {}
        () = async {
            survivor.propose(format!("{SECRET} panic")).await.unwrap_err();
            std::future::pending().await
        } => {}
    }

    let audit = Audit::run(&relay);
    audit.assert_has_seen(&["NodeState", "WriteBegan", "Sent", "ResponseSent", "Event", "Status", "AppliedThrough"]);
    audit.assert_has_seen(&["Halted", "evaluations", "payload", "result", "data", "digest"]);
    assert_eq!(audit.labels, BTreeSet::from([String::new()]));
    audit
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_records_reveal_no_data() {
    audit_full_life(ProtocolKind::Raft).await.assert_has_seen(&["AppendEntries", "InstallSnapshot", "Read"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for timeouts or restarts"]
async fn pbft_records_reveal_no_data() {
    let audit = audit_full_life(ProtocolKind::Pbft).await;
    audit.assert_has_seen(&["PrePrepare", "Commit", "ViewChange", "NewView", "Chunk", "Replied", "signature"]);
}

/// The page joins a vote to its batch by the hash, which it recomputes from the redacted batch.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for timeouts or restarts"]
async fn votes_name_labelled_batches_in_every_protocol() {
    use quorumscope_core::protocols::{hotstuff, hybrid};

    for protocol in [ProtocolKind::Paxos, ProtocolKind::Pbft, ProtocolKind::HotStuff, ProtocolKind::Hybrid] {
        let relay = TappedRelay::start().await;
        let cluster = relay.start_cluster::<Notes<true>>(protocol, false).await;
        let index = cluster.node(1).propose(SECRET.into()).await.unwrap().index;
        for id in cluster.running().map(|node| Some(node.id())) {
            let has_applied = |body: &Body| matches!(body, Body::AppliedThrough { through, .. } if *through >= index);
            relay.wait_for("the command is applied", 0, |record| record.node == id && has_applied(&record.body)).await;
        }
        drop(cluster);
        let label = format!("10 bytes, {}", "€".repeat(39));
        assert!(Audit::run(&relay).labels.contains(&label), "{protocol}");

        let mut voted_hashes = BTreeSet::new();
        let mut proposed_hashes = BTreeSet::new();
        for record in relay.records_from(0) {
            let Body::Sent { message, .. } = record.body else { continue };
            match message {
                AnyMessage::Pbft(pbft::Message::PrePrepare(proposal)) => {
                    _ = proposed_hashes.insert(proposal.value.hash())
                }
                AnyMessage::Pbft(pbft::Message::Prepare(vote)) => _ = voted_hashes.insert(vote.subject.hash),
                AnyMessage::HotStuff(hotstuff::Message::Proposal(proposal)) => {
                    proposed_hashes.insert(proposal.block.hash());
                }
                AnyMessage::HotStuff(hotstuff::Message::Vote(vote)) => _ = voted_hashes.insert(vote.block),
                AnyMessage::Hybrid(hybrid::Message::Rounds(hybrid::rounds::Message::Append(append))) => {
                    proposed_hashes.extend(append.links.iter().map(|link| link.hash()));
                }
                AnyMessage::Hybrid(hybrid::Message::Rounds(hybrid::rounds::Message::Ack(ack))) => {
                    voted_hashes.insert(ack.mark.hash);
                }
                _ => {}
            }
        }
        assert_eq!(voted_hashes.is_disjoint(&proposed_hashes), !protocol.is_byzantine(), "{protocol}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn page_cuts_links_only_if_all_nodes_allow_it() {
    let relay = TappedRelay::start().await;
    let mut cluster = relay.start_cluster::<Notes<false>>(ProtocolKind::Raft, true).await;
    relay.connect(&mut cluster, 2, false).await;
    let mut controller = Connection::join_as_controller(&relay).await;
    controller.wait_for_abilities(&[]).await;
    let problem = controller.execute(Command::Partition(vec![vec![NodeId(1)]])).await;
    assert_eq!(problem.map(|problem| problem.code), Some(ErrorCode::NotSupported));

    relay.connect(&mut cluster, 2, true).await;
    controller.wait_for_abilities(&[Capability::Links]).await;
    let problem = controller.execute(Command::Crash(NodeId(1))).await;
    assert_eq!(problem.map(|problem| problem.code), Some(ErrorCode::NotSupported));

    // The cut outlasts a restart, but not the relay.
    let leader = cluster.leader().await.unwrap();
    assert_eq!(controller.execute(Command::Partition(vec![vec![cluster.node(leader).id()]])).await, None);
    wait_for_status(cluster.node(leader), "steps down", |status| status.role != Role::Leader).await;
    relay.connect(&mut cluster, leader, true).await;
    cluster.node((leader + 1) % 3).propose(SECRET.into()).await.unwrap();
    wait_for_status(cluster.node(leader), "is cut off", |status| status.peers.iter().all(|peer| !peer.is_connected))
        .await;
    drop(relay);
    assert_eq!(cluster.node(leader).read(|notes| notes.0.clone()).await.unwrap(), SECRET);
}

/// Starts two nodes, and plays the relay of the first.
async fn play_relay(allow_faults: bool) -> (TestCluster<Notes<true>>, Connection, TcpListener) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(1).unwrap();
    let mut relay = Relay::new(format!("ws://{}", listener.local_addr().unwrap()), TOKEN);
    relay.allow_faults = allow_faults;
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 2, Notes::default).await.unwrap();
    cluster.config_mut(0).relay = Some(relay);
    cluster.restart(0).await.unwrap();
    let node = accept_node(&listener).await;
    (cluster, node, listener)
}

async fn accept_node(listener: &TcpListener) -> Connection {
    let stream = MaybeTlsStream::Plain(with_timeout("the node connects", listener.accept()).await.unwrap().0);
    let mut node = Connection(accept_async(stream).await.unwrap());
    node.send(&Frame::Welcome(wire::Role::Node(NodeId(1)))).await;
    let description = node.find(|frame| matches!(frame, Frame::Cluster(_)).then_some(frame)).await;
    node.send(&description).await;
    node
}

fn cut_first_node() -> Frame {
    Frame::Links { cut: vec![(Endpoint::Node(NodeId(1)), Endpoint::Node(NodeId(2)))] }
}

/// The node enforces its setting itself, against a relay that ignores it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_only_node_ignores_cuts() {
    let (cluster, mut node, _listener) = play_relay(false).await;
    node.send(&cut_first_node()).await;
    node.send(&Frame::Resync { round: 1 }).await;
    node.find(|frame| if let Frame::Records(batch) = frame { batch.round } else { None }).await;
    cluster.node(0).propose(SECRET.into()).await.unwrap();
}

/// The relay reads nothing, and asks for the node's state until the queue overflows. Commands would take longer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for timeouts or restarts"]
async fn stalled_relay_gets_a_gap_and_blocks_no_command() {
    let (cluster, mut node, listener) = play_relay(true).await;
    // These make the states large enough to fill the kernel's send buffer too.
    for result in join_all((0..50).map(|_| cluster.node(0).propose(SECRET.into()))).await {
        result.unwrap();
    }
    let select_bodies = |frame| match frame {
        Frame::Records(batch) => Some(Vec::from_iter(batch.records.into_iter().map(|record| record.body))),
        _ => None,
    };
    let after_stall = async {
        for round in 0..6_000 {
            node.try_send(&Frame::Resync { round }).await?;
        }
        // The cut shows that the node has handled all earlier frames.
        node.try_send(&cut_first_node()).await?;
        wait_for_status(cluster.node(0), "is cut off", |status| !status.peers[0].is_connected).await;
        node.try_send(&Frame::Links { cut: Vec::new() }).await?;
        let index = cluster.node(0).propose(SECRET.into()).await.unwrap().index;

        // The queue may overflow more than once, and may drain before the last command is applied.
        let mut after_gap = Vec::new();
        loop {
            let bodies = node.try_find(select_bodies).await?;
            let is_complete =
                bodies.iter().any(|body| matches!(body, Body::AppliedThrough { through, .. } if *through >= index));
            if let Some(gap) = bodies.iter().position(|body| matches!(body, Body::Gap { .. })) {
                after_gap = bodies[gap..].to_vec();
            }
            if is_complete {
                return Some(after_gap);
            }
        }
    };

    // On a slow machine the stall outlasts the node's read timeout. The gap then comes on a new connection.
    let bodies = tokio::select! {
        Some(bodies) = after_stall => bodies,
        mut reconnected = accept_node(&listener) => {
            cluster.node(0).propose(SECRET.into()).await.unwrap();
            reconnected.find(select_bodies).await
        }
    };
    assert!(matches!(bodies[..], [Body::Gap { .. }, Body::NodeState(_), ..]), "{bodies:?}");
}

#[tokio::test]
async fn label_needs_a_relay_and_never_rejects_a_command() {
    static LABEL_CALLS: AtomicUsize = AtomicUsize::new(0);

    #[derive(Default, Serialize, Deserialize)]
    struct Sink;

    impl StateMachine for Sink {
        type Command = String;
        type Output = ();

        fn apply(&mut self, _: String, _: &Context) {}

        fn label(_: &String) -> Option<String> {
            LABEL_CALLS.fetch_add(1, Relaxed);
            Some("a label that is longer than the margin".into())
        }
    }

    let largest = || "x".repeat(MAX_COMMAND_BYTES - 16);
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Sink::default).await.unwrap();
    cluster.node(0).propose(largest()).await.unwrap();
    assert_eq!(LABEL_CALLS.load(Relaxed), 0);

    // This relay never responds.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    cluster.config_mut(0).relay = Some(Relay::new(format!("ws://{}", listener.local_addr().unwrap()), TOKEN));
    cluster.restart(0).await.unwrap();
    cluster.node(0).propose(largest()).await.unwrap();
    assert_eq!(LABEL_CALLS.load(Relaxed), 1);
}

#[tokio::test]
async fn panicking_label_fails_no_command() {
    let relay = TappedRelay::start().await;
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Notes::<true>::default).await.unwrap();
    relay.connect(&mut cluster, 0, false).await;
    for _ in 0..2 {
        assert_eq!(cluster.node(0).propose("no label".into()).await.unwrap().output, "no label");
    }
}

#[tokio::test]
async fn wrong_token_appears_in_status() {
    let relay = TappedRelay::start().await;
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Notes::<true>::default).await.unwrap();
    cluster.config_mut(0).relay =
        Some(Relay::new(format!("ws://{}{PEER_PATH}", relay.relay), "another token, also long"));
    cluster.restart(0).await.unwrap();
    let status =
        wait_for_status(cluster.node(0), "reports the relay's error", |status| status.relay_error.is_some()).await;
    assert!(status.relay_error.unwrap().contains("token"));

    relay.connect(&mut cluster, 0, false).await;
    assert_eq!(cluster.node(0).status().await.unwrap().relay_error, None);
}
