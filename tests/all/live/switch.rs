//! Tests admission to the relay's switch, and isolation between its clients.

use std::sync::Arc;

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::types::NodeId;
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_relay::{Relay, Settings, Switch, SwitchSettings};
use quorumscope_tabs::frame::{self, DownFrame, Lane, Registration, RelayRejection, UpFrame};
use quorumscope_tabs::trust::{Address, Credential, Grant, Key, Rights, Room};
use tokio::sync::oneshot;
use tokio_tungstenite::tungstenite::Message;

use super::harness::TestConnection;

const TOKEN: &str = "the relay's token";
/// The incarnation with which [`SwitchClient::join`] registers.
const INCARNATION: u64 = 5;
const N4: Address = Address::Node(NodeId(4));

/// The URL of a switch, and its shutdown handle.
async fn start_switch(max_connections: usize) -> (String, oneshot::Sender<()>) {
    let settings =
        Settings { listen: "127.0.0.1:0".parse().unwrap(), page: None, allowed_hosts: Vec::new(), rooms: Vec::new() };
    let relay = Relay::bind(settings).await.unwrap();
    let url = format!("ws://{}{}", relay.address(), frame::PATH);
    let (stop, stopped) = oneshot::channel();
    let switch = Switch::new(SwitchSettings { token: TOKEN.into(), max_connections });
    tokio::spawn(relay.with_switch(Arc::new(switch)).run(async { drop(stopped.await) }));
    (url, stop)
}

fn test_key(byte: u8) -> Key {
    Key::new([byte; 32])
}

/// A host, a node or a guest that is connected to the switch.
struct SwitchClient {
    connection: TestConnection,
}

impl SwitchClient {
    /// Enters the room of key 1, and returns the relay's response.
    async fn try_join(
        url: &str,
        token: &str,
        (credential, key): (Credential, Key),
        incarnation: u64,
    ) -> (Self, DownFrame) {
        let mut client = Self { connection: TestConnection::connect(url).await };
        let challenge = match client.next_frame().await {
            DownFrame::Challenge(challenge) => challenge,
            rejection => return (client, rejection),
        };
        let room = Room::new(token, &test_key(1).public());
        client
            .send(&UpFrame::Enter(Box::new(Registration::new(&challenge, room, credential, incarnation, &key))))
            .await;
        let response = client.next_frame().await;
        (client, response)
    }

    async fn join(url: &str, (credential, key): (Credential, Key)) -> Self {
        let address = credential.address();
        let (client, response) = Self::try_join(url, TOKEN, (credential, key), INCARNATION).await;
        assert_eq!(response, DownFrame::Entered(address));
        client
    }

    async fn send(&mut self, frame: &UpFrame) {
        self.connection.socket.send(Message::Binary(frame::encode(frame))).await.unwrap();
    }

    async fn send_packet(&mut self, to: Address, text: &'static str) {
        self.send(&UpFrame::Send { to, lane: Lane::Control, packet: text.into() }).await;
    }

    async fn next_frame(&mut self) -> DownFrame {
        frame::decode(
            &with_timeout("a frame arrives", self.connection.socket.next()).await.unwrap().unwrap().into_data(),
        )
        .unwrap()
    }
}

fn host_identity() -> (Credential, Key) {
    (Credential::Host(test_key(1).public()), test_key(1))
}

fn node_identity() -> (Credential, Key) {
    let rights = Rights { cluster: 1, node: NodeId(4), key: test_key(4).public(), may_vote: false, may_write: true };
    (Credential::Node(Grant::new(&test_key(1), rights)), test_key(4))
}

fn guest_identity(byte: u8) -> (Credential, Key) {
    (Credential::Guest(test_key(byte).public()), test_key(byte))
}

/// Covers a wrong token, another node's grant, a full relay and a shutdown.
#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn relay_reports_distinct_close_reasons() {
    let (url, stop) = start_switch(8).await;
    assert_eq!(
        SwitchClient::try_join(&url, "another token", host_identity(), 1).await.1,
        DownFrame::Rejected(RelayRejection::NotAdmitted)
    );
    assert_eq!(
        SwitchClient::try_join(&url, TOKEN, (node_identity().0, test_key(9)), 1).await.1,
        DownFrame::Rejected(RelayRejection::NotAdmitted)
    );
    let mut host = SwitchClient::join(&url, host_identity()).await;
    drop(stop);
    assert_eq!(host.next_frame().await, DownFrame::Rejected(RelayRejection::Stopping));

    let (url, _stop) = start_switch(1).await;
    let _first = SwitchClient::join(&url, guest_identity(8)).await;
    assert_eq!(
        SwitchClient::try_join(&url, TOKEN, guest_identity(9), 1).await.1,
        DownFrame::Rejected(RelayRejection::Full)
    );
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn only_newer_incarnation_replaces_connection() {
    let (url, _stop) = start_switch(8).await;
    let mut host = SwitchClient::join(&url, host_identity()).await;
    let mut frozen = SwitchClient::join(&url, node_identity()).await;
    assert_eq!(
        SwitchClient::try_join(&url, TOKEN, node_identity(), INCARNATION - 1).await.1,
        DownFrame::Rejected(RelayRejection::Replaced)
    );
    let (mut replacement, _) = SwitchClient::try_join(&url, TOKEN, node_identity(), INCARNATION + 1).await;
    assert_eq!(frozen.next_frame().await, DownFrame::Rejected(RelayRejection::Replaced));
    replacement.send_packet(Address::Host, "here").await;
    assert_eq!(
        host.next_frame().await,
        DownFrame::Deliver { from: N4, packet: "here".into() },
        "the node has not left"
    );
    drop(replacement);
    assert_eq!(host.next_frame().await, DownFrame::Gone(N4));
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn guest_is_rate_limited_and_reaches_only_host() {
    let (url, _stop) = start_switch(8).await;
    let mut host = SwitchClient::join(&url, host_identity()).await;
    let mut node = SwitchClient::join(&url, node_identity()).await;
    let mut intruder = SwitchClient::join(&url, guest_identity(8)).await;
    let mut flooder = SwitchClient::join(&url, guest_identity(9)).await;
    intruder.send_packet(N4, "not for a node").await;
    intruder.send(&UpFrame::Broadcast("not for all".into())).await;
    assert_eq!(intruder.next_frame().await, DownFrame::Rejected(RelayRejection::Malformed));
    host.send_packet(N4, "first").await;
    assert_eq!(node.next_frame().await, DownFrame::Deliver { from: Address::Host, packet: "first".into() });

    let frame = Message::Binary(frame::encode(&UpFrame::Send { to: N4, lane: Lane::Control, packet: "again".into() }));
    for _ in 0..200 {
        flooder.connection.socket.feed(frame.clone()).await.unwrap();
    }
    flooder.connection.socket.flush().await.unwrap();
    assert_eq!(flooder.next_frame().await, DownFrame::Rejected(RelayRejection::TooFast));
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn stalled_follower_does_not_block_bulletins() {
    let (url, _stop) = start_switch(8).await;
    let mut host = SwitchClient::join(&url, host_identity()).await;
    let _stalled = SwitchClient::join(&url, guest_identity(8)).await;
    let mut follower = SwitchClient::join(&url, guest_identity(9)).await;
    // Far more than the stalled follower's socket and queue hold.
    for number in 0..600_u32 {
        let payload = number.to_le_bytes().repeat(frame::FRAGMENT_BYTES / 4);
        host.send(&UpFrame::Broadcast(payload.clone().into())).await;
        assert_eq!(host.next_frame().await, DownFrame::Broadcast(payload.clone().into()));
        assert_eq!(follower.next_frame().await, DownFrame::Broadcast(payload.into()));
        if number % 50 == 0 {
            follower.send(&UpFrame::Ping).await;
            assert_eq!(follower.next_frame().await, DownFrame::Pong);
        }
    }
}
