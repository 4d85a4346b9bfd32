//! Tests admission to the relay's switch, and isolation between its clients.

use std::sync::Arc;

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::types::NodeId;
use quorumscope_live::frame::{self, DownFrame, Lane, Registration, RelayRejection, UpFrame};
use quorumscope_live::trust::{Address, Credential, Grant, Key, Rights, Room};
use quorumscope_relay::{Relay, Settings, Switch, SwitchSettings};
use tokio::sync::oneshot;
use tokio_tungstenite::tungstenite::Message;

use super::harness::{TestConnection, within};

const TOKEN: &str = "the relay's token";
const N4: Address = Address::Node(NodeId(4));

/// The URL of a switch, and its shutdown handle.
async fn switch(max_connections: usize) -> (String, oneshot::Sender<()>) {
    let settings =
        Settings { listen: "127.0.0.1:0".parse().unwrap(), page: None, allowed_hosts: Vec::new(), rooms: Vec::new() };
    let relay = Relay::bind(settings).await.unwrap();
    let url = format!("ws://{}{}", relay.address(), frame::PATH);
    let (stop, stopped) = oneshot::channel();
    let switch = Switch::new(SwitchSettings { token: TOKEN.into(), max_connections });
    tokio::spawn(relay.with_switch(Arc::new(switch)).run(async { drop(stopped.await) }));
    (url, stop)
}

fn key(byte: u8) -> Key {
    Key::new([byte; 32])
}

/// A host, a node or a guest that is connected to the switch.
struct SwitchClient {
    connection: TestConnection,
}

impl SwitchClient {
    /// Enters the room of key 1, and returns the relay's response.
    async fn enter(url: &str, token: &str, (credential, key): (Credential, Key), start: u64) -> (Self, DownFrame) {
        let mut client = Self { connection: TestConnection::connect(url).await };
        let challenge = match client.next().await {
            DownFrame::Challenge(challenge) => challenge,
            rejection => return (client, rejection),
        };
        let room = Room::new(token, &self::key(1).public());
        client.send(&UpFrame::Enter(Box::new(Registration::new(&challenge, room, credential, start, &key)))).await;
        let response = client.next().await;
        (client, response)
    }

    async fn join(url: &str, (credential, key): (Credential, Key)) -> Self {
        let address = credential.address();
        let (client, response) = Self::enter(url, TOKEN, (credential, key), 5).await;
        assert_eq!(response, DownFrame::Entered(address));
        client
    }

    async fn send(&mut self, frame: &UpFrame) {
        self.connection.0.send(Message::Binary(frame::encode(frame))).await.unwrap();
    }

    async fn send_packet(&mut self, to: Address, text: &'static str) {
        self.send(&UpFrame::Send { to, lane: Lane::Control, packet: text.into() }).await;
    }

    async fn next(&mut self) -> DownFrame {
        frame::decode(&within("a frame", self.connection.0.next()).await.unwrap().unwrap().into_data()).unwrap()
    }
}

fn host() -> (Credential, Key) {
    (Credential::Host(key(1).public()), key(1))
}

fn node() -> (Credential, Key) {
    let rights = Rights { cluster: 1, node: NodeId(4), key: key(4).public(), may_vote: false, may_write: true };
    (Credential::Node(Grant::new(&key(1), rights)), key(4))
}

fn guest(byte: u8) -> (Credential, Key) {
    (Credential::Guest(key(byte).public()), key(byte))
}

/// Covers a wrong token, another node's grant, a full relay and a shutdown.
#[tokio::test]
async fn relay_reports_distinct_close_reasons() {
    let (url, stop) = switch(8).await;
    assert_eq!(
        SwitchClient::enter(&url, "another token", host(), 1).await.1,
        DownFrame::Rejected(RelayRejection::NotAdmitted)
    );
    assert_eq!(
        SwitchClient::enter(&url, TOKEN, (node().0, key(9)), 1).await.1,
        DownFrame::Rejected(RelayRejection::NotAdmitted)
    );
    let mut host = SwitchClient::join(&url, host()).await;
    drop(stop);
    assert_eq!(host.next().await, DownFrame::Rejected(RelayRejection::Stopping));

    let (url, _stop) = switch(1).await;
    let _first = SwitchClient::join(&url, guest(8)).await;
    assert_eq!(SwitchClient::enter(&url, TOKEN, guest(9), 1).await.1, DownFrame::Rejected(RelayRejection::Full));
}

#[tokio::test]
async fn only_newer_incarnation_replaces_connection() {
    let (url, _stop) = switch(8).await;
    let mut host = SwitchClient::join(&url, host()).await;
    let mut frozen = SwitchClient::join(&url, node()).await;
    assert_eq!(SwitchClient::enter(&url, TOKEN, node(), 4).await.1, DownFrame::Rejected(RelayRejection::Replaced));
    let (mut next, _) = SwitchClient::enter(&url, TOKEN, node(), 6).await;
    assert_eq!(frozen.next().await, DownFrame::Rejected(RelayRejection::Replaced));
    next.send_packet(Address::Host, "here").await;
    assert_eq!(host.next().await, DownFrame::Deliver { from: N4, packet: "here".into() }, "the node has not left");
    drop(next);
    assert_eq!(host.next().await, DownFrame::Gone(N4));
}

#[tokio::test]
async fn guest_is_rate_limited_and_reaches_only_host() {
    let (url, _stop) = switch(8).await;
    let mut host = SwitchClient::join(&url, host()).await;
    let mut node = SwitchClient::join(&url, node()).await;
    let mut intruder = SwitchClient::join(&url, guest(8)).await;
    let mut flooder = SwitchClient::join(&url, guest(9)).await;
    intruder.send_packet(N4, "not for a node").await;
    intruder.send(&UpFrame::Broadcast("not for all".into())).await;
    assert_eq!(intruder.next().await, DownFrame::Rejected(RelayRejection::Malformed));
    host.send_packet(N4, "first").await;
    assert_eq!(node.next().await, DownFrame::Deliver { from: Address::Host, packet: "first".into() });

    let frame = Message::Binary(frame::encode(&UpFrame::Send { to: N4, lane: Lane::Control, packet: "again".into() }));
    for _ in 0..200 {
        flooder.connection.0.feed(frame.clone()).await.unwrap();
    }
    flooder.connection.0.flush().await.unwrap();
    assert_eq!(flooder.next().await, DownFrame::Rejected(RelayRejection::TooFast));
}

#[tokio::test]
async fn stalled_follower_does_not_block_bulletins() {
    let (url, _stop) = switch(8).await;
    let mut host = SwitchClient::join(&url, host()).await;
    let _stalled = SwitchClient::join(&url, guest(8)).await;
    let mut follower = SwitchClient::join(&url, guest(9)).await;
    // Far more than the stalled follower's socket and queue hold.
    for number in 0..600_u32 {
        let bulletin = number.to_le_bytes().repeat(frame::FRAGMENT_BYTES / 4);
        host.send(&UpFrame::Broadcast(bulletin.clone().into())).await;
        assert_eq!(host.next().await, DownFrame::Broadcast(bulletin.clone().into()));
        assert_eq!(follower.next().await, DownFrame::Broadcast(bulletin.into()));
        if number % 50 == 0 {
            follower.send(&UpFrame::Ping).await;
            assert_eq!(follower.next().await, DownFrame::Pong);
        }
    }
}
