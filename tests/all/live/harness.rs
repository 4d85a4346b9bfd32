//! Relays, hosts and watchers on loopback, for tests.
//!
//! A watcher reads frames until its condition holds, with a timeout that only a failure exceeds.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocols::raft::{AllOn, Config};
use quorumscope_core::record::{Command, Record, Role as NodeRole, Verdict};
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_core::wire::{BlockReader, ClusterInfo, ErrorCode, Frame, Hello, Problem, Role};
use quorumscope_harness::asynchronous::{STABLE_ELECTION_TIMEOUT, wait_until, with_timeout};
use quorumscope_lab::state::Liveness;
use quorumscope_relay::{LIVE_PATH, PEER_PATH, Relay, RoomSettings, Settings, Tokens};
use quorumscope_server::config::ProtocolKind;
use quorumscope_server::{Host, HostSettings};
use quorumscope_view::View;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};

/// The room of every test.
pub const ROOM: &str = "main";

/// A running relay.
pub struct TestRelay {
    pub address: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

impl TestRelay {
    pub async fn start() -> Self {
        Self::start_watching(None).await
    }

    /// A relay whose room shows this cluster of daemons, if there is one.
    pub async fn start_watching(cluster: Option<ClusterInfo>) -> Self {
        Self::start_with(|relay| cluster.into_iter().for_each(|cluster| relay.watch(ROOM, cluster))).await
    }

    pub async fn start_with(configure: impl FnOnce(&Relay)) -> Self {
        let settings = Settings {
            listen: "127.0.0.1:0".parse().unwrap(),
            page: None,
            allowed_hosts: Vec::new(),
            rooms: vec![RoomSettings { name: ROOM.into(), tokens: test_tokens() }],
        };
        let relay = Relay::bind(settings).await.unwrap();
        let address = relay.address();
        configure(&relay);
        let (stop, stopped) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            relay.run(async { drop(stopped.await) }).await.unwrap();
        });
        Self { address, stop: Some(stop), task }
    }

    pub async fn stop(mut self) {
        drop(self.stop.take());
        with_timeout("the relay stops", &mut self.task).await.unwrap();
    }

    pub fn live_url(&self) -> String {
        format!("ws://{}{LIVE_PATH}", self.address)
    }

    pub fn peer_url(&self) -> String {
        format!("ws://{}{PEER_PATH}", self.address)
    }

    pub fn start_host(&self, nodes: u32) -> Host {
        Host::start(self.host_settings(nodes, 0)).unwrap()
    }

    /// Starts three voters and `spares` nodes that are not members yet. Returns a controller and the leader, which
    /// keeps its role on a loaded machine.
    pub async fn start_stable_host(&self, spares: u32) -> (Host, Watcher, NodeId) {
        let host = Host::start(HostSettings { config: stable_config(3), ..self.host_settings(3, spares) }).unwrap();
        let mut watcher = Watcher::controller(self).await;
        for node in (1..=3 + spares).map(NodeId) {
            watcher.wait_for_record(&format!("{node} has reached the relay"), |record| record.id.origin == node).await;
        }
        let leader = NodeId(1);
        watcher.send_command(Command::Timeout(leader)).await.unwrap();
        let followers = |view: &View| view.nodes.values().filter(|node| node.status.leader == Some(leader)).count();
        watcher.wait_until("the voters know the leader", |view| followers(view) == 3).await;
        (host, watcher, leader)
    }

    pub fn host_settings(&self, nodes: u32, spares: u32) -> HostSettings {
        HostSettings {
            name: "test".into(),
            protocol: ProtocolKind::Raft,
            config: Config::new((1..=nodes).map(NodeId).collect(), AllOn),
            spares,
            data: None,
            url: self.peer_url(),
            room: ROOM.into(),
            node_token: test_tokens().node,
            host_token: test_tokens().host,
        }
    }
}

pub fn test_tokens() -> Tokens {
    Tokens {
        node: "a token for the nodes".into(),
        observer: "observer".into(),
        controller: "controller".into(),
        host: "host".into(),
    }
}

/// A Raft configuration in which only a fired timer or a transfer starts an election.
pub fn stable_config(nodes: u32) -> Config<AllOn> {
    let timeout = TimeDelta::from_secs(STABLE_ELECTION_TIMEOUT.as_secs());
    Config {
        election_timeout: (timeout, TimeDelta(2 * timeout.0)),
        ..Config::new((1..=nodes).map(NodeId).collect(), AllOn)
    }
}

/// One connection, as a browser or a node would make it.
pub struct TestConnection {
    pub socket: WebSocketStream<MaybeTlsStream<TcpStream>>,
}

impl TestConnection {
    pub async fn connect(url: &str) -> Self {
        let (socket, _response) =
            with_timeout("the relay accepts the connection", tokio_tungstenite::connect_async(url)).await.unwrap();
        Self { socket }
    }

    /// Connects and says hello.
    pub async fn join(url: &str, role: Role, token: &str) -> Self {
        let mut connection = Self::connect(url).await;
        let hello = Hello { role, room: ROOM.into(), token: token.into(), cluster: None };
        connection.send(&Frame::Hello(hello)).await;
        connection
    }

    pub async fn send(&mut self, frame: &Frame) {
        with_timeout("the frame is sent", self.socket.send(Message::Binary(frame.encode()))).await.unwrap();
    }

    /// The next frame; `None` once the connection is closed.
    pub async fn next_frame(&mut self) -> Option<Frame> {
        // The relay's pings do not extend the deadline.
        with_timeout("a frame arrives", async {
            loop {
                match self.socket.next().await? {
                    Ok(Message::Binary(bytes)) => return Some(Frame::decode(&bytes).expect("the relay sends frames")),
                    Ok(Message::Close(_)) | Err(_) => return None,
                    Ok(Message::Text(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
                }
            }
        })
        .await
    }

    /// Reads until the connection closes, and returns the problem that the relay reported.
    pub async fn close_reason(&mut self) -> Option<Problem> {
        let mut last_problem = None;
        while let Some(frame) = self.next_frame().await {
            if let Frame::Problem(problem) = frame {
                last_problem = Some(problem);
            }
        }
        last_problem
    }
}

/// An observer or controller that folds the received frames into a view.
pub struct Watcher {
    pub connection: TestConnection,
    pub view: View,
    pub cluster: Option<ClusterInfo>,
    /// The records of the present.
    pub records: Vec<Record>,
    /// The records that fill gaps.
    pub past_records: Vec<Record>,
    reader: BlockReader,
    last_command_number: u64,
}

impl Watcher {
    pub async fn controller(relay: &TestRelay) -> Self {
        Self::new(TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await)
    }

    pub async fn observer(relay: &TestRelay) -> Self {
        Self::new(TestConnection::join(&relay.live_url(), Role::Observer, &test_tokens().observer).await)
    }

    pub fn new(connection: TestConnection) -> Self {
        Self {
            connection,
            view: View::default(),
            cluster: None,
            records: Vec::new(),
            past_records: Vec::new(),
            reader: BlockReader::default(),
            last_command_number: 0,
        }
    }

    /// Opens a new connection as an observer, and resumes the stream.
    pub async fn reconnect(&mut self, url: &str) {
        let hello = Hello { role: Role::Observer, room: ROOM.into(), token: test_tokens().observer, cluster: None };
        self.connection = TestConnection::connect(url).await;
        let frame = match self.reader.resume() {
            Some(bookmark) => Frame::Rejoin { hello, bookmark },
            None => Frame::Hello(hello),
        };
        self.connection.send(&frame).await;
    }

    /// Receives and applies one frame.
    async fn receive_frame(&mut self) -> Frame {
        self.try_receive_frame().await.expect("the relay keeps the connection")
    }

    /// Returns `None` if the connection has closed.
    pub async fn try_receive_frame(&mut self) -> Option<Frame> {
        let frame = self.connection.next_frame().await?;
        match &frame {
            Frame::Cluster(cluster) => self.cluster = Some(cluster.clone()),
            Frame::Block(piece) if piece.gap.is_some() => self.past_records.extend(self.reader.read(piece).unwrap()),
            Frame::Block(piece) => {
                for record in self.reader.read(piece).unwrap() {
                    self.view.fold(&record);
                    self.records.push(record);
                }
            }
            Frame::Filled(gap) => self.reader.on_filled(*gap),
            Frame::Problem(problem) => panic!("{problem}"),
            _ => {}
        }
        Some(frame)
    }

    /// Reads until the view meets a condition.
    pub async fn wait_until(&mut self, description: &str, mut condition: impl FnMut(&View) -> bool) {
        with_timeout(description, async {
            while !condition(&self.view) {
                self.receive_frame().await;
            }
        })
        .await;
    }

    /// Reads until a record has arrived.
    pub async fn wait_for_record(&mut self, description: &str, mut is_wanted: impl FnMut(&Record) -> bool) {
        let mut checked = 0;
        with_timeout(description, async {
            while !self.records[checked..].iter().any(&mut is_wanted) {
                checked = self.records.len();
                self.receive_frame().await;
            }
        })
        .await;
    }

    /// Sends a command and reads until the response arrives.
    pub async fn send_command(&mut self, command: Command) -> Result<(), Problem> {
        self.last_command_number += 1;
        let number = self.last_command_number;
        self.connection.send(&Frame::Command { number, command }).await;
        with_timeout("the command gets a response", async {
            loop {
                if let Frame::Done { number: completed_number, problem } = self.receive_frame().await
                    && completed_number == number
                {
                    return problem.map_or(Ok(()), Err);
                }
            }
        })
        .await
    }

    /// Repeats a command while it is rejected with `transient_error`.
    pub async fn send_until_accepted(&mut self, command: Command, transient_error: ErrorCode) {
        wait_until(&format!("{command:?} is accepted"), async || {
            let Err(problem) = self.send_command(command.clone()).await else { return true };
            assert_eq!(problem.code, transient_error, "{problem}");
            // The relay closes a connection that exceeds its rate limit.
            tokio::time::sleep(Duration::from_millis(50)).await;
            false
        })
        .await;
    }

    /// The running leader of the highest term, if all running nodes know it.
    pub fn agreed_leader(view: &View) -> Option<NodeId> {
        let running_nodes = || view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up);
        let leaders = running_nodes().filter(|(_, node)| node.status.role == NodeRole::Leader);
        let (leader, _) = leaders.max_by_key(|(_, node)| node.status.term)?;
        running_nodes().all(|(_, node)| node.status.leader == Some(*leader)).then_some(*leader)
    }

    /// Waits for a leader that all running nodes follow.
    pub async fn wait_for_leader(&mut self) -> NodeId {
        self.wait_until("a leader", |view| view.nodes.len() == 3 && Self::agreed_leader(view).is_some()).await;
        Self::agreed_leader(&self.view).unwrap()
    }

    /// Sets x, and reads until the client receives the response.
    pub async fn set_x(&mut self, value: &str) {
        let operation = Operation::Set { key: "x".into(), value: value.into() };
        let text = operation.to_string();
        // A host that has just started may not have reached the relay yet.
        self.send_until_accepted(Command::Propose { to: None, operation: operation.encode() }, ErrorCode::NoHost).await;
        self.wait_until(&format!("{text} is done"), |view| {
            let mut operations = view.clients.values().flat_map(|client| &client.operations);
            operations.any(|call| {
                call.operation.as_kv() == Some(&operation) && matches!(call.completion, Some((_, Verdict::Ok, _)))
            })
        })
        .await;
    }

    /// Reads until the view matches each node's own reported state.
    pub async fn wait_until_view_matches(&mut self, host: &Host, nodes: u32) {
        for id in (1..=nodes).map(NodeId) {
            with_timeout("the view agrees with the node", async {
                loop {
                    let report = host.report(id).await.expect("the node runs");
                    if let Some(node_view) = self.view.nodes.get(&id)
                        && node_view.log == report.log
                        && node_view.durable == report.status.durable
                        && node_view.state == Some(report.state)
                        && node_view.status.role == report.status.role
                        && node_view.status.term == report.status.term
                        && node_view.status.voted_for == report.status.voted_for
                        && node_view.status.leader == report.status.leader
                        && node_view.status.commit == report.status.commit
                        && node_view.status.applied == report.status.applied
                    {
                        return;
                    }
                    self.receive_frame().await;
                }
            })
            .await;
        }
    }
}
