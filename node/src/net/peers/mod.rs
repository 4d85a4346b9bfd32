//! How do nodes reach each other?
//!
//! A link is a WebSocket over mutual TLS. It carries opaque payloads, one in each binary message. A link may lose
//! payloads, and a change of links may reorder them; the protocols tolerate both.
//!
//! - `connect` dials every member of the configuration and accepts any node that the cluster's authority certified.
//! - `hello` decides whether the two ends belong together.
//! - `link` moves the bytes.
//! - `clocks` compares the nodes' wall clocks.
//! - `table` holds what this node knows of each peer.
//!
//! Two nodes that list each other have two links. Both send over the one that the lower id dialled, so that TCP
//! acknowledgements travel with the replies. The other link takes over when that one fails.

mod clocks;
mod connect;
mod hello;
mod link;
mod table;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::types::{Incarnation, NodeId};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::os::entropy::NoEntropy;
use crate::os::lock;
use crate::setup::config::NodeConfig;
use crate::setup::tls::{self, TlsAcceptor, TlsConnector, TlsError};
pub(crate) use clocks::{ClockReport, Finding};
use hello::Hello;
use table::Table;

/// The largest payload.
pub const MAX_PAYLOAD_BYTES: usize = 8 << 20;

/// Received payloads that wait for the owner. `link` also bounds their bytes.
const INBOX_PAYLOADS: usize = 1024;

/// A predecessor releases the port a moment after it stops, so a busy port gets this many more tries.
const BIND_RETRIES: u32 = 20;
const BIND_PAUSE: Duration = Duration::from_millis(25);

/// The links of one node. Dropping the last clone closes them and ends their tasks.
#[derive(Clone)]
pub struct Peers {
    shared: Arc<Shared>,
    _tasks: Arc<JoinSet<()>>,
}

/// What this node knows of one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerInfo {
    /// The peer.
    pub node: NodeId,
    /// Whether a link is open.
    pub connected: bool,
    /// The base URL of its REST API: from its last hello, or else from the configuration.
    pub api: Option<String>,
    /// Its zone, from the same source.
    pub zone: Option<String>,
    /// The highest disk format that it offers, from its last hello.
    pub max_format: Option<u8>,
    /// The newest wire version that both ends speak, from its last hello.
    pub wire_version: Option<u8>,
    /// Whether its release signs backups and takes the operator's changes of Byzantine voters, from its last hello.
    pub knows_operator: bool,
    /// Payloads dropped for want of a link or of room in its queue. Cuts do not count.
    pub send_failures: u64,
    /// The last refusal, by either end, since a link last opened.
    pub refusal: Option<String>,
    /// Whether its last hello was refused for an incarnation that is not new.
    pub is_old_copy: bool,
    /// Whether its release sends and reads reports of progress, from its last hello.
    pub reports_progress: bool,
}

/// Why the links cannot start.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The address is taken or is not this machine's.
    #[error("cannot listen for peers on {0}: {1}; stop the process that uses it, or change listen_peer")]
    Listen(SocketAddr, io::Error),
    /// A certificate is wrong.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The operating system gives no random bytes.
    #[error(transparent)]
    Entropy(#[from] NoEntropy),
}

/// What all tasks share.
struct Shared {
    config: NodeConfig,
    hello: Hello,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    inbox: mpsc::Sender<(NodeId, Bytes)>,
    table: Mutex<Table>,
    time: clocks::Time,
}

impl Peers {
    /// Binds `listen_peer` and starts dialling. The receiver yields each payload with its authenticated sender.
    ///
    /// Incarnation 0 means a store under repair: peers accept it and do not record it.
    ///
    /// # Errors
    /// The port is taken, or a certificate is wrong.
    pub async fn start(
        config: &NodeConfig,
        incarnation: Incarnation,
    ) -> Result<(Self, mpsc::Receiver<(NodeId, Bytes)>), PeerError> {
        let address = config.node.listen_peer;
        let mut retries = 0..BIND_RETRIES;
        let listener = loop {
            match TcpListener::bind(address).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && retries.next().is_some() => {
                    tokio::time::sleep(BIND_PAUSE).await;
                }
                bound => break bound.map_err(|error| PeerError::Listen(address, error))?,
            }
        };
        Self::start_on(listener, config, Hello::new(config, incarnation)?)
    }

    /// Starts on a port that a test holds.
    #[cfg(test)]
    pub(crate) fn on(
        listener: std::net::TcpListener,
        config: &NodeConfig,
        incarnation: Incarnation,
    ) -> (Self, mpsc::Receiver<(NodeId, Bytes)>) {
        listener.set_nonblocking(true).unwrap();
        Self::start_on(TcpListener::from_std(listener).unwrap(), config, Hello::new(config, incarnation).unwrap())
            .unwrap()
    }

    fn start_on(
        listener: TcpListener,
        config: &NodeConfig,
        hello: Hello,
    ) -> Result<(Self, mpsc::Receiver<(NodeId, Bytes)>), PeerError> {
        let (acceptor, connector) = tls::peer_ends(config)?;
        let (inbox, receiver) = mpsc::channel(INBOX_PAYLOADS);
        let table = Mutex::new(Table::new(config));
        let time = clocks::Time::new(config.node.id, config.cluster.protocol);
        let shared = Arc::new(Shared { config: config.clone(), hello, acceptor, connector, inbox, table, time });
        let mut tasks = JoinSet::new();
        tasks.spawn(connect::accept(Arc::clone(&shared), listener));
        for member in config.cluster.dialled().filter(|member| member.id != config.node.id) {
            tasks.spawn(connect::dial(Arc::clone(&shared), member.id, member.peer.clone()));
        }
        Ok((Self { shared, _tasks: Arc::new(tasks) }, receiver))
    }

    /// Queues a payload and never blocks. All that is queued before the caller yields leaves in one flush.
    ///
    /// `false` means dropped: the peer is cut or has no link, its queue is full, or the payload exceeds
    /// [`MAX_PAYLOAD_BYTES`]. `true` does not promise delivery.
    pub fn send(&self, to: NodeId, payload: Bytes) -> bool {
        self.shared.table().send(to, payload)
    }

    /// Whether [`Self::send`] finds a link to this peer.
    #[must_use]
    pub fn is_linked(&self, node: NodeId) -> bool {
        self.shared.table().is_linked(node)
    }

    /// A fault: drops all that this node sends to these peers from now on. It replaces the previous cut.
    pub fn set_cut(&self, to: &[NodeId]) {
        self.shared.table().cut = to.to_vec();
    }

    /// The other members of the configuration and the certified nodes that dialled in, by rising id.
    #[must_use]
    pub fn list(&self) -> Vec<PeerInfo> {
        self.shared.table().list()
    }

    /// The certificates, as DER, that peers have shown since the last call.
    pub(crate) fn certificates(&self) -> Vec<(NodeId, Bytes)> {
        std::mem::take(&mut self.shared.table().certificates).into_iter().collect()
    }

    /// The base URL of a node's REST API. The node may be this one.
    #[must_use]
    pub fn api_of(&self, node: NodeId) -> Option<String> {
        let own = &self.shared.hello;
        if node == own.node { own.api.clone() } else { self.shared.table().api_of(node) }
    }
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.list()).finish()
    }
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        lock(&self.table)
    }
}
