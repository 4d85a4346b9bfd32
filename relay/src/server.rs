//! The listener and its shutdown.
//!
//! One listener serves the page and the WebSocket endpoints: `/live` for observers and controllers, `/peer` for nodes
//! and hosts, `/tab` for the switch, and `/desk` for the presenter. On shutdown the relay notifies every
//! connection and waits briefly for it to close.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::extract::ws::WebSocketUpgrade;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use quorumscope_core::wire::{ClusterInfo, MAX_FRAME_BYTES, MAX_REQUEST_BYTES};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Semaphore, watch};
use tokio_rustls::TlsAcceptor;

use crate::analysis::{self, Published};
use crate::limits::{MAX_CONNECTIONS, MAX_RARE_CONNECTIONS, SHUTDOWN_TIMEOUT, WRITE_TIMEOUT};
use crate::listener::{HttpLimits, HttpServer};
use crate::room::{Room, Rooms};
use crate::socket::SocketCount;
use crate::switch::{Switch, party};
use crate::tokens::{RoomSettings, Tokens};
use crate::{PresenterChannels, connection, guard, page, presenter};

/// Where observers and controllers connect.
pub const LIVE_PATH: &str = "/live";

/// Where nodes and hosts connect.
pub const PEER_PATH: &str = "/peer";

/// What a relay is started with.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where to listen; port 0 takes any free one.
    pub listen: SocketAddr,
    /// The page to serve, if any.
    pub page: Option<page::Page>,
    /// Names beside IP addresses and `localhost` by which the relay may be called.
    pub allowed_hosts: Vec<String>,
    /// Its rooms.
    pub rooms: Vec<RoomSettings>,
}

/// A relay that listens.
#[derive(Debug)]
pub struct Relay {
    listener: TcpListener,
    address: SocketAddr,
    router: Router,
    hosts: guard::AllowedHosts,
    rooms: Rooms,
    stop: watch::Sender<bool>,
    /// The number of WebSockets that the rooms and the switch accept.
    websockets: usize,
    sockets: Arc<SocketCount>,
}

/// Why a relay cannot run.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// The port is taken.
    #[error("{0} is in use: stop the process that listens there, or choose another address with --listen")]
    InUse(SocketAddr),
    /// The address cannot be listened on.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// Which.
        address: SocketAddr,
        /// What the system says.
        source: io::Error,
    },
    /// The listener failed while it served.
    #[error("the relay stopped: {0}")]
    Serve(io::Error),
}

/// What the doors share.
#[derive(Clone, Debug)]
struct ServerState {
    rooms: Rooms,
    permits: Arc<Semaphore>,
    stop: watch::Receiver<bool>,
}

impl Relay {
    /// Binds the address. The relay serves no connection before [`Relay::run`].
    ///
    /// # Errors
    /// The address cannot be listened on.
    pub async fn bind(settings: Settings) -> Result<Self, RelayError> {
        let address = settings.listen;
        let failed = |source: io::Error| match source.kind() {
            io::ErrorKind::AddrInUse => RelayError::InUse(address),
            _ => RelayError::Listen { address, source },
        };
        let listener = listen(address).map_err(failed)?;
        Self::new(listener, settings).map_err(failed)
    }

    /// Like [`Relay::bind`], with a socket that already listens. `settings.listen` is ignored.
    ///
    /// # Errors
    /// The socket is not a TCP socket.
    ///
    /// # Panics
    /// If called outside a Tokio runtime.
    pub fn from_listener(listener: std::net::TcpListener, settings: Settings) -> io::Result<Self> {
        listener.local_addr()?;
        listener.set_nonblocking(true)?;
        Self::new(TcpListener::from_std(listener)?, settings)
    }

    fn new(listener: TcpListener, settings: Settings) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let rooms = settings.rooms.into_iter().map(|room| (room.name.clone(), Room::new(room)));
        let rooms = Arc::new(rooms.collect::<BTreeMap<_, _>>());
        let (stop, stopped) = watch::channel(false);
        let websockets = if rooms.is_empty() { MAX_RARE_CONNECTIONS } else { MAX_CONNECTIONS };
        let server =
            ServerState { rooms: Arc::clone(&rooms), permits: Arc::new(Semaphore::new(websockets)), stop: stopped };
        let hosts: guard::AllowedHosts = settings.allowed_hosts.into();
        let router =
            Router::new().route(LIVE_PATH, any(live)).route(PEER_PATH, any(peer)).with_state(server).merge(
                page::page(settings.page.as_ref()).layer(axum::middleware::map_response(crate::embedding::allow)),
            );
        Ok(Self { listener, address, router, hosts, rooms, stop, websockets, sockets: Arc::default() })
    }

    /// Also serves the newest value of `analysis` at `/analysis.json`.
    #[must_use]
    pub fn with_analysis(self, analysis: watch::Receiver<Published>) -> Self {
        Self { router: self.router.merge(analysis::route(analysis)), ..self }
    }

    /// Also carries the packets of tabs, and serves `/health` and `/metrics`.
    #[must_use]
    pub fn with_switch(self, switch: Arc<Switch>) -> Self {
        let stop = self.stop.subscribe();
        let open = async move |State(switch), upgrade| party::open(switch, upgrade, stop);
        let health = async |State(switch): State<Arc<Switch>>| match switch.is_linked() {
            true => (StatusCode::OK, "healthy\n"),
            false => (StatusCode::SERVICE_UNAVAILABLE, "NATS is not connected, so other relays are unreachable\n"),
        };
        let sockets = Arc::clone(&self.sockets);
        let metrics = async move |State(switch): State<Arc<Switch>>| switch.metrics(sockets.get());
        let websockets = self.websockets.saturating_add(switch.max_connections());
        let routes = Router::new().route(quorumscope_live::frame::PATH, any(open));
        let routes = routes.route("/health", get(health)).route("/metrics", get(metrics)).with_state(switch);
        Self { router: self.router.merge(routes), websockets, ..self }
    }

    /// Also lets a page with the controller's token talk to the host of tabs.
    #[must_use]
    pub fn with_presenter(self, presenter: PresenterChannels, tokens: Tokens) -> Self {
        Self { router: self.router.merge(presenter::route(presenter, tokens)), ..self }
    }

    /// Lets a room show a cluster whose nodes talk to each other directly. The room has no host and takes no commands.
    pub fn watch(&self, room: &str, cluster: ClusterInfo) {
        if let Some(room) = self.rooms.get(room) {
            room.watch(cluster);
        }
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `stop` is ready, then ends all connections.
    ///
    /// # Errors
    /// The listener fails.
    pub async fn run(self, stop: impl Future<Output = ()> + Send + 'static) -> Result<(), RelayError> {
        self.run_with(None, stop).await
    }

    /// Like [`Self::run`], and with TLS if there is an acceptor.
    ///
    /// # Errors
    /// The listener fails.
    pub async fn run_with(
        self,
        tls: Option<TlsAcceptor>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), RelayError> {
        let router = self.router.layer(axum::middleware::from_fn_with_state(self.hosts, guard::guard));
        let limits = HttpLimits::new(self.websockets);
        let server = HttpServer { router, tls, limits, sockets: self.sockets, stop: self.stop.subscribe() };
        let serving = async {
            server.run(self.listener).await.map_err(RelayError::Serve)?;
            // Each WebSocket holds a receiver until it has said goodbye.
            self.stop.closed().await;
            Ok(())
        };
        let overdue = async {
            stop.await;
            self.stop.send_replace(true);
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
        };
        tokio::select! {
            served = serving => served,
            // A connection that never ends its request must not keep the process alive.
            () = overdue => Ok(()),
        }
    }
}

/// The default backlog is too short for a class that connects at once.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(4_096)
}

async fn live(State(server): State<ServerState>, upgrade: WebSocketUpgrade) -> Response {
    open(server, upgrade, false)
}

async fn peer(State(server): State<ServerState>, upgrade: WebSocketUpgrade) -> Response {
    open(server, upgrade, true)
}

fn open(server: ServerState, upgrade: WebSocketUpgrade, may_be_node: bool) -> Response {
    let Ok(permit) = server.permits.try_acquire_owned() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the relay has reached its connection limit\n").into_response();
    };
    let largest = if may_be_node { MAX_FRAME_BYTES } else { MAX_REQUEST_BYTES };
    upgrade
        .max_message_size(largest)
        .max_frame_size(largest)
        // What cannot be written within a while ends the connection; until then one frame and its successor fit.
        .max_write_buffer_size(2 * MAX_FRAME_BYTES + 64 * 1024)
        .on_upgrade(move |socket| async move {
            connection::serve(socket, server.rooms, may_be_node, server.stop).await;
            drop(permit);
        })
}

/// A farewell fits into the time that stopping leaves for it.
const _: () = assert!(
    SHUTDOWN_TIMEOUT.as_millis() < WRITE_TIMEOUT.as_millis()
        && Duration::from_secs(1).as_millis() < SHUTDOWN_TIMEOUT.as_millis()
);
