//! Connects a native node to a room of browser tabs.
//!
//! `quorumscope_tabs::member` validates what tabs send. This module supplies it with the socket.

use bytes::Bytes;
use quorumscope_core::record::Record;
use quorumscope_core::types::MonoTime;
use quorumscope_node::net::socket::Socket;
use quorumscope_node::os::clock::unix_now_us;
use quorumscope_node::os::entropy::{EntropyError, random_secret, random_seed};
use quorumscope_node::runtime::tabs::{TabPeer, TabRoom};
use quorumscope_node::runtime::{NodeError, settings};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_tabs::frame::RelayRejection;
use quorumscope_tabs::member::Member;
use quorumscope_tabs::pbft::ReplicaLink;
use quorumscope_tabs::trust::{Entropy, Key, Room};
use tokio::sync::mpsc;

struct Connection {
    member: Member,
    /// Unused under Raft.
    link: ReplicaLink,
    socket: Socket<Option<Bytes>>,
    /// The last rejection that was logged, to avoid repeating it.
    logged_rejection: Option<RelayRejection>,
}

pub(crate) fn connect(relay: &str, room: Room, key: Key, link: ReplicaLink) -> Result<Box<dyn TabRoom>, EntropyError> {
    let member = Member::native(room, key, unix_now_us(), Entropy::new(random_secret()?));
    Ok(Box::new(Connection { member, link, socket: connect_to_switch(relay, random_seed()?), logged_rejection: None }))
}

/// Connects to the room for browser tabs, if `relay.tabs_host` is configured.
pub(crate) fn connect_if_configured(config: &NodeConfig) -> Result<Option<Box<dyn TabRoom>>, NodeError> {
    let (Some(host), Some(relay)) = (&config.server.relay.tabs_host, settings::relay(&config.replica())?) else {
        return Ok(None);
    };
    let url = config.server.relay.tabs_url.as_ref().unwrap_or(&relay.url);
    let room = Room::new(&relay.hello.token, host);
    let connection = connect(url, room, Key::new(config.secret()), ReplicaLink::default())?;
    Ok(Some(connection))
}

/// Connects to the switch of the relay with this base URL, or with this URL for nodes. A `None` event signals a
/// disconnect.
pub(crate) fn connect_to_switch(relay: &str, seed: u64) -> Socket<Option<Bytes>> {
    let (scheme, after_scheme) = relay.split_once("://").unwrap_or(("ws", relay));
    let scheme = if matches!(scheme, "https" | "wss") { "wss" } else { "ws" };
    let base = after_scheme.trim_end_matches('/');
    let url = format!("{scheme}://{}{}", base.strip_suffix("/peer").unwrap_or(base), quorumscope_tabs::frame::PATH);
    Socket::spawn(url, None, seed, |frame| Some(Some(frame)), || None)
}

impl TabRoom for Connection {
    fn frames(&mut self) -> &mut mpsc::Receiver<Option<Bytes>> {
        &mut self.socket.events
    }

    fn on_frame(&mut self, now: MonoTime, frame: Option<&[u8]>, executor: TabPeer<'_>) {
        let rejection = match executor {
            TabPeer::Raft(node) => self.member.on_frame(now, frame, node),
            TabPeer::Pbft(node) => self.link.on_frame(&mut self.member, now, frame, node),
        };
        if let Some(rejection) = rejection
            && self.logged_rejection != Some(rejection)
        {
            self.logged_rejection = Some(rejection);
            tracing::warn!("no tab can reach this node: {rejection}");
        }
    }

    fn flush(&mut self, now: MonoTime, executor: TabPeer<'_>) {
        let frames = match executor {
            TabPeer::Raft(node) => self.member.flush(now, node),
            TabPeer::Pbft(node) => self.link.flush(&mut self.member, now, node),
        };
        for frame in frames {
            self.socket.send(frame);
        }
    }

    fn filter(&mut self, records: &mut Vec<Record>) -> bool {
        self.member.filter_records(records)
    }
}
