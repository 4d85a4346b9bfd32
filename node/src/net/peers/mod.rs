//! The transport between nodes.
//!
//! A link is a WebSocket over mutual TLS that carries one opaque payload per binary message. A link may lose payloads,
//! and switching links may reorder them. The protocols tolerate both.
//!
//! - `connect` dials every configured member and accepts any node with a certificate from the cluster's CA.
//! - `hello` checks that the two sides are authentic and compatible.
//! - `link` transfers the payloads, and its window keeps them from filling the network's queues.
//! - `clocks` compares the nodes' wall clocks.
//! - `stores` rejects a peer that has lost data, and tells it so.
//! - `table` holds the state of each peer.
//!
//! A node dials two links to each peer, one for each [`Lane`]. The main link carries all payloads in order, unless it
//! has a backlog. Urgent payloads then take the express link, on which no buffer holds bulk data.
//!
//! Two nodes that list each other have two links in each lane. Both send over the one that the lower ID dialled, so that
//! TCP acknowledgements piggyback on responses. The other link is the fallback.

mod clocks;
mod connect;
mod hello;
mod link;
mod stores;
mod table;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;

use crate::os::entropy::EntropyError;
use crate::os::lock;
use crate::setup::config::{ConfigError, ReplicaConfig};
use crate::setup::tls::{TlsAcceptor, TlsConnector};
use crate::storage::loss::{Loss, LostEntries};
use crate::storage::peer_records::PeerRecords;
pub use clocks::{ClockFinding, ClockReport};
use hello::Hello;
pub use stores::LocalStore;
use table::PeerTable;

/// The maximum payload size in bytes.
pub const MAX_PAYLOAD_BYTES: usize = 8 << 20;

/// Capacity of the inbox, in payloads. `link` also bounds their total size.
const INBOX_PAYLOADS: usize = 1024;

/// Retries if the port is in use, because the previous process releases it shortly after stopping.
const BIND_RETRIES: u32 = 20;
const BIND_RETRY_DELAY: Duration = Duration::from_millis(25);

/// Yields each payload from a peer with its authenticated sender.
pub type Inbox = mpsc::Receiver<(NodeId, Bytes)>;

/// The purpose of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lane {
    /// Carries payloads in order.
    #[default]
    Main,
    /// Carries heartbeats and votes while the main link has a backlog.
    Express,
}

/// A node's connections to its peers. Dropping the last clone closes them and ends their tasks.
#[derive(Clone)]
pub struct Peers {
    shared: Arc<Shared>,
    tasks: Arc<JoinSet<()>>,
}

/// A reference to [`Peers`] that does not keep the connections open.
#[derive(Clone, Debug)]
pub(crate) struct WeakPeers {
    shared: Weak<Shared>,
    tasks: Weak<JoinSet<()>>,
}

/// How well a node hears one of its peers.
pub(crate) struct Contact {
    pub(crate) peer: NodeId,
    pub(crate) is_connected: bool,
    /// The time since anything has arrived from the peer. `None` if it has never connected.
    pub(crate) silence: Option<Duration>,
    /// The number of times that the connection has closed.
    pub(crate) disconnects: u32,
}

/// The status of one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerInfo {
    /// The peer's node ID.
    pub node: NodeId,
    /// Whether a link is open.
    pub connected: bool,
    /// The base URL of the peer's REST API, from its last hello or else from the configuration.
    pub api: Option<String>,
    /// The peer's zone, from its last hello or else from the configuration.
    pub zone: Option<String>,
    /// The newest disk format that the peer supports, from its last hello.
    pub max_format: Option<u8>,
    /// The negotiated wire version, from the peer's last hello.
    pub wire_version: Option<u8>,
    /// Payloads dropped because there was no link or its queue was full. Excludes injected partitions.
    pub send_failures: u64,
    /// The last handshake rejection by either side. Cleared when a link opens.
    pub rejection: Option<String>,
    /// The loss of data for which this node rejects the peer, or has rejected its last hello.
    pub loss: Option<Loss>,
    /// The entries that the peer had lost before its last repair.
    pub repaired_entries: Vec<LostEntries>,
}

/// An error starting the peer transport.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PeerError {
    /// The address is in use or is not local.
    #[error("cannot listen for peers on {0}: {1}; stop the process that uses it, or change listen_peer")]
    Listen(SocketAddr, io::Error),
    /// A certificate is invalid.
    #[error(transparent)]
    Tls(#[from] ConfigError),
    /// The operating system's random number generator is unavailable.
    #[error(transparent)]
    Entropy(#[from] EntropyError),
}

/// State shared by all connection tasks.
struct Shared {
    config: ReplicaConfig,
    hello: Hello,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    inbox: mpsc::Sender<(NodeId, Bytes)>,
    table: Mutex<PeerTable>,
    clock: clocks::SharedClock,
    records: Arc<PeerRecords>,
    records_changed: Notify,
    /// The latest version of `records` that has been saved, or has failed to be.
    attempted_version: watch::Sender<u64>,
    has_new_loss_report: AtomicBool,
}

impl Peers {
    /// Binds `listen_peer` and starts dialling.
    ///
    /// Incarnation 0 denotes a store under repair. Peers accept it without recording it.
    ///
    /// # Errors
    /// Fails if the port is in use or a certificate is invalid.
    pub async fn start(config: &ReplicaConfig, store: impl Into<LocalStore>) -> Result<(Self, Inbox), PeerError> {
        let store = store.into();
        let address = config.node.listen_peer;
        let mut retries = 0;
        let listener = loop {
            match TcpListener::bind(address).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && retries < BIND_RETRIES => {
                    retries += 1;
                    tokio::time::sleep(BIND_RETRY_DELAY).await;
                }
                result => break result.map_err(|error| PeerError::Listen(address, error))?,
            }
        };
        Self::start_with_hello(listener, config, Hello::new(config, store.incarnation)?, store.records)
    }

    /// Starts on a listener that is already bound, instead of `listen_peer`.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub fn start_on(
        listener: &std::net::TcpListener,
        config: &ReplicaConfig,
        store: impl Into<LocalStore>,
    ) -> Result<(Self, Inbox), PeerError> {
        let store = store.into();
        let listen_error = |error: io::Error| PeerError::Listen(config.node.listen_peer, error);
        listener.set_nonblocking(true).map_err(listen_error)?;
        let listener = listener.try_clone().and_then(TcpListener::from_std).map_err(listen_error)?;
        Self::start_with_hello(listener, config, Hello::new(config, store.incarnation)?, store.records)
    }

    fn start_with_hello(
        listener: TcpListener,
        config: &ReplicaConfig,
        hello: Hello,
        records: Arc<PeerRecords>,
    ) -> Result<(Self, Inbox), PeerError> {
        let starts = records.starts();
        let process = starts.last().map_or(hello.process, |start| start.process);
        let hello = Hello { store: records.store(), last_repair: records.last_repair(), starts, process, ..hello };
        let (acceptor, connector) = config.credentials.peer_tls(config.cluster.id)?;
        let (inbox, receiver) = mpsc::channel(INBOX_PAYLOADS);
        let table = Mutex::new(PeerTable::new(config, Arc::clone(&records)));
        let clock = clocks::SharedClock::new(config.node.id, config.cluster.protocol);
        let shared = Arc::new(Shared {
            config: config.clone(),
            hello,
            acceptor,
            connector,
            inbox,
            table,
            clock,
            records,
            records_changed: Notify::new(),
            attempted_version: watch::Sender::new(0),
            has_new_loss_report: AtomicBool::new(false),
        });

        let mut tasks = JoinSet::new();
        tasks.spawn(stores::save_loop(Arc::clone(&shared)));
        tasks.spawn(connect::accept_loop(Arc::clone(&shared), listener));
        for member in config.dialled_members().filter(|member| member.id != config.node.id) {
            for lane in [Lane::Main, Lane::Express] {
                tasks.spawn(connect::dial_loop(Arc::clone(&shared), member.id, member.peer.clone(), lane));
            }
        }
        Ok((Self { shared, tasks: Arc::new(tasks) }, receiver))
    }

    /// Queues a payload without blocking. Everything queued before the caller yields is sent in one flush.
    ///
    /// Returns `false` if the payload was dropped: the peer is partitioned or disconnected, its queue is full, or the
    /// payload exceeds [`MAX_PAYLOAD_BYTES`]. `true` does not guarantee delivery.
    pub fn send(&self, to: NodeId, payload: Bytes) -> bool {
        self.send_on(Lane::Main, to, payload)
    }

    /// Like [`Self::send`], in any lane. If the express link is not open, the payload takes the main link.
    pub fn send_on(&self, lane: Lane, to: NodeId, payload: Bytes) -> bool {
        self.shared.table().send(lane, to, payload)
    }

    /// The lane for an urgent payload: [`Lane::Express`] if the main link to this peer has a backlog.
    #[must_use]
    pub fn urgent_lane(&self, to: NodeId) -> Lane {
        if self.shared.table().has_backlog(to) { Lane::Express } else { Lane::Main }
    }

    pub(crate) fn downgrade(&self) -> WeakPeers {
        WeakPeers { shared: Arc::downgrade(&self.shared), tasks: Arc::downgrade(&self.tasks) }
    }

    /// Whether [`Self::send`] currently has a usable link to this peer.
    #[must_use]
    pub fn is_linked(&self, node: NodeId) -> bool {
        self.shared.table().is_linked(node)
    }

    /// Injects a one-way partition: drops everything sent to these peers. Replaces the previous set.
    pub fn set_cut(&self, to: &[NodeId]) {
        self.shared.table().cut_peers = to.to_vec();
    }

    /// Whether an injected partition drops everything sent to this peer.
    pub(crate) fn is_cut(&self, node: NodeId) -> bool {
        self.shared.table().cut_peers.contains(&node)
    }

    /// A number that changes when a main link to this peer opens or closes, which may have lost payloads.
    pub(crate) fn link_changes(&self, node: NodeId) -> u64 {
        self.shared.table().link_changes(node)
    }

    /// Lists the other configured members and all authenticated nodes that have connected, in ascending ID order.
    #[must_use]
    pub fn list(&self) -> Vec<PeerInfo> {
        self.shared.table().list()
    }

    pub(crate) fn contacts(&self) -> Vec<Contact> {
        self.shared.table().contacts()
    }

    /// Takes the DER certificates that peers have presented since the last call.
    pub(crate) fn take_certificates(&self) -> Vec<(NodeId, Bytes)> {
        std::mem::take(&mut self.shared.table().certificates).into_iter().collect()
    }

    /// The base URL of the REST API of `node`, which may be this node.
    #[must_use]
    pub fn api_url_of(&self, node: NodeId) -> Option<String> {
        let hello = &self.shared.hello;
        if node == hello.node { hello.api.clone() } else { self.shared.table().api_url_of(node) }
    }
}

impl WeakPeers {
    /// Returns `None` if the connections are closed.
    pub(crate) fn upgrade(&self) -> Option<Peers> {
        Some(Peers { shared: self.shared.upgrade()?, tasks: self.tasks.upgrade()? })
    }
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.list()).finish()
    }
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, PeerTable> {
        lock(&self.table)
    }
}
