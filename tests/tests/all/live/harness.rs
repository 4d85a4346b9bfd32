//! Relays, hosts and watchers on loopback, for tests.
//!
//! The helpers never sleep. A watcher reads frames until its condition holds,
//! with a timeout that only a failure exceeds.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocols::raft::{AllOn, Config};
use quorumscope_core::record::{Command, Record, Role as NodeRole, Verdict};
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::{ClusterInfo, ErrorCode, Frame, Hello, Problem, Role};
use quorumscope_lab::view::{Liveness, View};
use quorumscope_relay::{LIVE_PATH, PEER_PATH, Relay, RoomSettings, Settings, Tokens};
use quorumscope_server::config::ProtocolKind;
use quorumscope_server::{Host, HostSettings};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};

/// Far beyond what any step takes on a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The room of every test.
pub const ROOM: &str = "main";

/// A running relay.
pub struct TestRelay {
    pub address: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    running: JoinHandle<()>,
}

impl TestRelay {
    pub async fn start() -> Self {
        Self::watching(None).await
    }

    /// A relay whose room shows this cluster of daemons, if there is one.
    pub async fn watching(cluster: Option<ClusterInfo>) -> Self {
        let settings = Settings {
            listen: "127.0.0.1:0".parse().unwrap(),
            page: None,
            allowed_hosts: Vec::new(),
            rooms: vec![RoomSettings { name: ROOM.into(), tokens: tokens() }],
        };
        let relay = Relay::bind(settings).await.unwrap();
        let address = relay.address();
        if let Some(cluster) = cluster {
            relay.watch(ROOM, cluster);
        }
        let (stop, stopped) = oneshot::channel::<()>();
        let running = tokio::spawn(async move {
            relay.run(async { drop(stopped.await) }).await.unwrap();
        });
        Self { address, stop: Some(stop), running }
    }

    pub async fn stop(mut self) {
        drop(self.stop.take());
        within("the relay stops", &mut self.running).await.unwrap();
    }

    pub fn live(&self) -> String {
        format!("ws://{}{LIVE_PATH}", self.address)
    }

    pub fn peer(&self) -> String {
        format!("ws://{}{PEER_PATH}", self.address)
    }

    pub fn host(&self, nodes: u32) -> Host {
        self.host_with(nodes, 0)
    }

    /// Starts the given numbers of voters and of spare nodes, which are not members yet.
    pub fn host_with(&self, nodes: u32, spares: u32) -> Host {
        Host::start(self.settings(nodes, spares)).unwrap()
    }

    pub fn settings(&self, nodes: u32, spares: u32) -> HostSettings {
        HostSettings {
            name: "test".into(),
            protocol: ProtocolKind::Raft,
            config: Config::new((1..=nodes).map(NodeId).collect(), AllOn),
            spares,
            data: None,
            url: self.peer(),
            room: ROOM.into(),
            node_token: tokens().node,
            host_token: tokens().host,
        }
    }
}

pub fn tokens() -> Tokens {
    Tokens { node: "node".into(), observer: "observer".into(), controller: "controller".into(), host: "host".into() }
}

pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(TIMEOUT, future).await;
    done.unwrap_or_else(|_| panic!("{what}: not within {TIMEOUT:?}"))
}

/// One connection, as a browser or a node would make it.
pub struct TestConnection(pub WebSocketStream<MaybeTlsStream<TcpStream>>);

impl TestConnection {
    pub async fn connect(url: &str) -> Self {
        Self(within("connect", tokio_tungstenite::connect_async(url)).await.unwrap().0)
    }

    /// Connects and says hello.
    pub async fn join(url: &str, role: Role, token: &str) -> Self {
        let mut wire = Self::connect(url).await;
        let hello = Hello { role, room: ROOM.into(), token: token.into(), cluster: None };
        wire.send(&Frame::Hello(hello)).await;
        wire
    }

    pub async fn send(&mut self, frame: &Frame) {
        within("send", self.0.send(Message::Binary(frame.encode()))).await.unwrap();
    }

    /// The next frame; `None` once the connection is closed.
    pub async fn next(&mut self) -> Option<Frame> {
        loop {
            match within("a frame", self.0.next()).await? {
                Ok(Message::Binary(bytes)) => return Some(Frame::decode(&bytes).expect("the relay sends frames")),
                Ok(Message::Close(_)) | Err(_) => return None,
                Ok(Message::Text(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
            }
        }
    }

    /// Reads until the connection closes, and returns the problem that the relay reported.
    pub async fn close_reason(&mut self) -> Option<Problem> {
        let mut last = None;
        while let Some(frame) = self.next().await {
            if let Frame::Problem(problem) = frame {
                last = Some(problem);
            }
        }
        last
    }
}

/// An observer or controller that folds the received frames into a view.
pub struct Watcher {
    pub wire: TestConnection,
    pub view: View,
    pub cluster: Option<ClusterInfo>,
    pub records: Vec<Record>,
    commands: u64,
}

impl Watcher {
    pub async fn controller(relay: &TestRelay) -> Self {
        Self::over(TestConnection::join(&relay.live(), Role::Controller, &tokens().controller).await)
    }

    pub async fn observer(relay: &TestRelay) -> Self {
        Self::over(TestConnection::join(&relay.live(), Role::Observer, &tokens().observer).await)
    }

    pub fn over(wire: TestConnection) -> Self {
        Self { wire, view: View::default(), cluster: None, records: Vec::new(), commands: 0 }
    }

    /// Receives and applies one frame.
    async fn read(&mut self) -> Frame {
        let frame = self.wire.next().await.expect("the relay keeps the connection");
        match &frame {
            Frame::Cluster(cluster) => self.cluster = Some(cluster.clone()),
            Frame::Records(records) => {
                for record in &records.records {
                    self.view.fold(record);
                    self.records.push(record.clone());
                }
            }
            Frame::Problem(problem) => panic!("{problem}"),
            _ => {}
        }
        frame
    }

    /// Reads until the view meets a condition.
    pub async fn until(&mut self, what: &str, mut condition: impl FnMut(&View) -> bool) {
        within(what, async {
            while !condition(&self.view) {
                self.read().await;
            }
        })
        .await;
    }

    /// Reads until a record has arrived.
    pub async fn until_record(&mut self, what: &str, mut is_wanted: impl FnMut(&Record) -> bool) {
        let mut checked = 0;
        within(what, async {
            while !self.records[checked..].iter().any(&mut is_wanted) {
                checked = self.records.len();
                self.read().await;
            }
        })
        .await;
    }

    /// Sends a command and reads until the response arrives.
    pub async fn command(&mut self, command: Command) -> Result<(), Problem> {
        self.commands += 1;
        let number = self.commands;
        self.wire.send(&Frame::Command { number, command }).await;
        within("a command's answer", async {
            loop {
                if let Frame::Done { number: done, problem } = self.read().await
                    && done == number
                {
                    return problem.map_or(Ok(()), Err);
                }
            }
        })
        .await
    }

    /// The running leader of the highest term, if all running nodes know it.
    pub fn leader(view: &View) -> Option<NodeId> {
        let running_nodes = || view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up);
        let leaders = running_nodes().filter(|(_, node)| node.status.role == NodeRole::Leader);
        let (leader, _) = leaders.max_by_key(|(_, node)| node.status.term)?;
        running_nodes().all(|(_, node)| node.status.leader == Some(*leader)).then_some(*leader)
    }

    /// Waits for a leader that all running nodes follow.
    pub async fn elect(&mut self) -> NodeId {
        self.until("a leader", |view| view.nodes.len() == 3 && Self::leader(view).is_some()).await;
        Self::leader(&self.view).unwrap()
    }

    /// Sets x, and reads until the client receives the response.
    pub async fn set(&mut self, value: &str) {
        let operation = Operation::Set { key: "x".into(), value: value.into() };
        let text = operation.to_string();
        // A host that has just started may not have reached the relay yet.
        within("a host accepts the write", async {
            while let Err(problem) = self.command(Command::Propose { to: None, operation: operation.encode() }).await {
                assert_eq!(problem.code, ErrorCode::NoHost, "{problem:?}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        })
        .await;
        self.until(&format!("{text} is done"), |view| {
            let mut operations = view.clients.values().flat_map(|client| &client.operations);
            operations.any(|seen| {
                seen.operation.as_kv() == Some(&operation) && matches!(seen.completion, Some((_, Verdict::Ok, _)))
            })
        })
        .await;
    }

    /// Reads until the view matches each node's own reported state.
    pub async fn agree_with(&mut self, host: &Host, nodes: u32) {
        for id in (1..=nodes).map(NodeId) {
            within("the view agrees with the node", async {
                loop {
                    let report = host.report(id).await.expect("the node runs");
                    if let Some(shown) = self.view.nodes.get(&id)
                        && shown.log == report.log
                        && shown.durable == report.status.durable
                        && shown.state == Some(report.state)
                        && shown.status.role == report.status.role
                        && shown.status.term == report.status.term
                        && shown.status.voted_for == report.status.voted_for
                        && shown.status.leader == report.status.leader
                        && shown.status.commit == report.status.commit
                        && shown.status.applied == report.status.applied
                    {
                        return;
                    }
                    self.read().await;
                }
            })
            .await;
        }
    }
}
