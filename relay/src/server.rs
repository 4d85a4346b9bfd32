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

use axum::extract::State;
use axum::extract::ws::WebSocketUpgrade;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use axum::{Extension, Router};
use quorumscope_core::wire::{ClusterInfo, MAX_FRAME_BYTES, MAX_REQUEST_BYTES};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};
use tokio_rustls::TlsAcceptor;

use crate::admission::Admission;
use crate::analysis::{self, PublishedAnalysis};
use crate::limits::{
    CLOSE_TIMEOUT, MAX_CONNECTIONS, MAX_RARE_CONNECTIONS, MAX_UNAUTHENTICATED_BYTES, SHUTDOWN_TIMEOUT, WRITE_TIMEOUT,
};
use crate::listener::{HttpLimits, HttpServer};
use crate::room::{Room, Rooms};
use crate::socket::{ReadBudget, SocketCount};
use crate::switch::{Switch, party};
use crate::tokens::{RoomSettings, Tokens};
use crate::{PresenterChannels, connection, embedding, guard, page, presenter};

/// The WebSocket path for observers and controllers.
pub const LIVE_PATH: &str = "/live";

/// The WebSocket path for nodes and hosts.
pub const PEER_PATH: &str = "/peer";

/// The default backlog is too short for a whole classroom that connects at once.
const LISTEN_BACKLOG: u32 = 4_096;

/// Space for two frames and their headers. A write that stays blocked closes the connection.
const MAX_WRITE_BUFFER_BYTES: usize = 2 * MAX_FRAME_BYTES + (64 << 10);

/// The read buffers of a viewer and of a node. The library's default would cost each connection 128 KiB.
const VIEWER_READ_BUFFER_BYTES: usize = 4 << 10;
const NODE_READ_BUFFER_BYTES: usize = 32 << 10;

/// The small frames of a node or host share a write up to this size.
const NODE_WRITE_BUFFER_BYTES: usize = 32 << 10;

/// The time between two blocks of a room's stream, unless they fill up sooner.
const TICK: Duration = Duration::from_millis(50);

/// The configuration of a relay.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The address to listen on. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The page to serve, if any.
    pub page: Option<page::Page>,
    /// Host names under which the relay may be accessed, in addition to IP addresses and `localhost`.
    pub allowed_hosts: Vec<String>,
    /// The rooms that clients may join.
    pub rooms: Vec<RoomSettings>,
}

/// A relay that is bound to an address. [`Relay::run`] serves its connections.
#[derive(Debug)]
pub struct Relay {
    listener: TcpListener,
    address: SocketAddr,
    router: Router,
    allowed_hosts: guard::AllowedHosts,
    rooms: Rooms,
    stop: watch::Sender<bool>,
    /// The number of WebSockets that the rooms and the switch accept.
    max_websockets: usize,
    socket_count: Arc<SocketCount>,
}

/// An error that prevents a relay from running.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// The port is taken.
    #[error("{0} is in use: stop the process that listens there, or choose another address with --listen")]
    InUse(SocketAddr),
    /// Listening on the address failed.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The requested address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The listener failed while it served.
    #[error("the relay stopped: {0}")]
    Serve(io::Error),
}

/// The state that the WebSocket endpoints of the rooms share.
#[derive(Clone, Debug)]
struct ServerState {
    rooms: Rooms,
    admission: Admission,
    stop: watch::Receiver<bool>,
}

impl Relay {
    /// Binds the address. The relay serves no connection before [`Relay::run`].
    ///
    /// # Errors
    /// Listening on the address failed.
    pub async fn bind(settings: Settings) -> Result<Self, RelayError> {
        let address = settings.listen;
        let bind_error = |source: io::Error| match source.kind() {
            io::ErrorKind::AddrInUse => RelayError::InUse(address),
            _ => RelayError::Listen { address, source },
        };
        let listener = listen(address).map_err(bind_error)?;
        Self::new(listener, settings).map_err(bind_error)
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
        let (stop, stop_receiver) = watch::channel(false);
        let max_websockets = if rooms.is_empty() { MAX_RARE_CONNECTIONS } else { MAX_CONNECTIONS };
        let server =
            ServerState { rooms: Arc::clone(&rooms), admission: Admission::new(max_websockets), stop: stop_receiver };

        let allowed_hosts: guard::AllowedHosts = settings.allowed_hosts.into();
        let room_routes = Router::new().route(LIVE_PATH, any(upgrade_live)).route(PEER_PATH, any(upgrade_peer));
        let page_routes =
            page::route(settings.page.as_ref()).layer(axum::middleware::map_response(embedding::allow_framing));
        let router = room_routes.with_state(server).merge(page_routes);
        Ok(Self { listener, address, router, allowed_hosts, rooms, stop, max_websockets, socket_count: Arc::default() })
    }

    /// Also serves the newest value of `analysis` at `/analysis.json`.
    #[must_use]
    pub fn with_analysis(self, analysis: watch::Receiver<PublishedAnalysis>) -> Self {
        Self { router: self.router.merge(analysis::route(analysis)), ..self }
    }

    /// Also forwards the packets of tabs, and serves `/health` and `/metrics`.
    #[must_use]
    pub fn with_switch(self, switch: Arc<Switch>) -> Self {
        let stop = self.stop.subscribe();
        let open_party = async move |State(switch), upgrade| party::open_websocket(switch, upgrade, stop);
        let socket_count = Arc::clone(&self.socket_count);
        let metrics = async move |State(switch): State<Arc<Switch>>| switch.metrics(socket_count.open_sockets());
        let max_websockets = self.max_websockets.saturating_add(switch.max_connections());

        let routes = Router::new().route(quorumscope_tabs::frame::PATH, any(open_party));
        let routes = routes.route("/health", get(report_health)).route("/metrics", get(metrics)).with_state(switch);
        Self { router: self.router.merge(routes), max_websockets, ..self }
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

    /// Like [`Self::watch`], for whichever cluster's nodes connect. If they all allow it, controllers may cut links.
    pub fn watch_any(&self, room: &str) {
        if let Some(room) = self.rooms.get(room) {
            room.watch_any();
        }
    }

    /// The address that the relay listens on.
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

    /// Like [`Self::run`], and with TLS if `tls` is set.
    ///
    /// # Errors
    /// The listener fails.
    pub async fn run_with(
        self,
        tls: Option<TlsAcceptor>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), RelayError> {
        let router =
            self.router.layer(axum::middleware::from_fn_with_state(self.allowed_hosts, guard::reject_foreign_requests));
        let limits = HttpLimits::new(self.max_websockets);
        let server = HttpServer { router, tls, limits, socket_count: self.socket_count, stop: self.stop.subscribe() };
        let serving = async {
            server.run(self.listener).await.map_err(RelayError::Serve)?;
            // Each WebSocket holds a receiver until it has sent its close frame.
            self.stop.closed().await;
            Ok(())
        };
        let shutdown_deadline = async {
            stop.await;
            self.stop.send_replace(true);
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
        };
        tokio::select! {
            result = serving => result,
            never = tick_rooms(&self.rooms), if !self.rooms.is_empty() => match never {},
            // A connection that never ends its request must not keep the process alive.
            () = shutdown_deadline => Ok(()),
        }
    }
}

async fn tick_rooms(rooms: &Rooms) -> std::convert::Infallible {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        for room in rooms.values() {
            room.tick();
        }
    }
}

/// Binds `address` and listens with `LISTEN_BACKLOG`.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(LISTEN_BACKLOG)
}

async fn report_health(State(switch): State<Arc<Switch>>) -> (StatusCode, &'static str) {
    if switch.is_healthy() {
        (StatusCode::OK, "healthy\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "NATS is not connected, so other relays are unreachable\n")
    }
}

async fn upgrade_live(
    State(server): State<ServerState>,
    Extension(read_budget): Extension<ReadBudget>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let upgrade = upgrade.max_message_size(MAX_REQUEST_BYTES).max_frame_size(MAX_REQUEST_BYTES);
    let upgrade = upgrade.read_buffer_size(VIEWER_READ_BUFFER_BYTES).write_buffer_size(0);
    open_websocket(server, upgrade, read_budget, false)
}

async fn upgrade_peer(
    State(server): State<ServerState>,
    Extension(read_budget): Extension<ReadBudget>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let upgrade = upgrade.max_message_size(MAX_FRAME_BYTES).max_frame_size(MAX_FRAME_BYTES);
    let upgrade = upgrade.read_buffer_size(NODE_READ_BUFFER_BYTES).write_buffer_size(NODE_WRITE_BUFFER_BYTES);
    open_websocket(server, upgrade, read_budget, true)
}

fn open_websocket(
    server: ServerState,
    upgrade: WebSocketUpgrade,
    read_budget: ReadBudget,
    may_be_node: bool,
) -> Response {
    let Some(permit) = server.admission.admit() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the relay has reached its connection limit\n").into_response();
    };
    read_budget.set(MAX_UNAUTHENTICATED_BYTES);
    let entrance = connection::Entrance { rooms: server.rooms, permit, read_budget, may_be_node };
    upgrade
        .max_write_buffer_size(MAX_WRITE_BUFFER_BYTES)
        .on_upgrade(move |socket| connection::serve(socket, entrance, server.stop))
}

/// The shutdown grace period must leave time to send the close frames.
const _: () = assert!(
    SHUTDOWN_TIMEOUT.as_millis() < WRITE_TIMEOUT.as_millis()
        && CLOSE_TIMEOUT.as_millis() < SHUTDOWN_TIMEOUT.as_millis()
);
