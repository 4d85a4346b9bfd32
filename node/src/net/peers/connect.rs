//! Establishes peer links: TCP, TLS, the WebSocket upgrade, then the exchange of hellos and verdicts.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::NodeId;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::rustls::{self, ConnectionCommon};
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{accept_async_with_config, client_async_with_config};

use super::hello::{EXPORTER_LABEL, Hello, HelloRejection, TlsSession};
use super::link::{self, PeerLink, Socket};
use super::{Lane, Shared};
use crate::setup::tls::{self, ServerName, TlsAcceptor, TlsConnector};

/// Maximum number of concurrent inbound handshakes. A new one evicts the oldest, so idle
/// connections cannot lock out peers.
pub(super) const MAX_HANDSHAKES: usize = 64;

/// Timeout for the whole handshake, from the open TCP connection to both verdicts.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for DNS resolution and TCP connect. A new attempt is faster than waiting for the kernel's later retries.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Bounds of the exponential reconnect backoff. Jitter scales each delay to between 50 % and 100 %.
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// The reason that a handshake failed.
#[derive(Debug)]
pub(super) enum HandshakeError {
    /// The connection was lost. This is common, and the next attempt may succeed.
    Lost,
    /// One side rejected the handshake. Includes the peer's ID if it was authenticated.
    Rejected(Option<NodeId>, String),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(tls_error) => Self::from_tls(tls_error),
            None => Self::Lost,
        }
    }
}

impl From<tungstenite::Error> for HandshakeError {
    fn from(error: tungstenite::Error) -> Self {
        if let tungstenite::Error::Io(error) = error { error.into() } else { Self::Lost }
    }
}

impl HandshakeError {
    fn from_tls(error: &rustls::Error) -> Self {
        let remedy = "check the peer address, and that both ends have certificates from this cluster's ca.crt";
        Self::Rejected(None, format!("TLS failed ({error}); {remedy}"))
    }
}

pub(super) async fn accept_loop(shared: Arc<Shared>, listener: TcpListener) {
    let mut handshakes = JoinSet::new();
    let mut links = JoinSet::new();
    let mut handshakes_by_age = VecDeque::<AbortHandle>::new();
    loop {
        tokio::select! {
            biased;
            Some(_) = links.join_next() => {}
            Some(outcome) = handshakes.join_next() => {
                if let Ok(Some((socket, hello))) = outcome {
                    links.spawn(serve_link(Arc::clone(&shared), socket, hello, false));
                }
            }
            accepted = listener.accept() => {
                // The process is out of file descriptors, or the client has disconnected.
                let Ok((stream, address)) = accepted else {
                    sleep(MIN_BACKOFF).await;
                    continue;
                };
                handshakes_by_age.retain(|task| !task.is_finished());
                if handshakes_by_age.len() >= MAX_HANDSHAKES && let Some(oldest) = handshakes_by_age.pop_front() {
                    oldest.abort();
                }
                let shared = Arc::clone(&shared);
                handshakes_by_age.push_back(handshakes.spawn(async move {
                    handshake(&shared, open_inbound(&shared.acceptor, stream), None, &address.to_string()).await
                }));
                // An aborted task closes its socket only when it is next scheduled.
                tokio::task::yield_now().await;
            }
        }
    }
}

pub(super) async fn dial_loop(shared: Arc<Shared>, node: NodeId, address: String, lane: Lane) {
    let redial = shared.table().redial_signal(node, lane);
    let server_name = tls::node_name(node, shared.hello.cluster);
    let mut backoff = MIN_BACKOFF;
    loop {
        let attempt = async {
            let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await.ok()?.ok()?;
            let open = open_outbound(&shared.connector, stream, &server_name);
            handshake(&shared, open, Some((node, lane)), &address).await
        };
        // An attempt can hang on a host that was down. Meanwhile, traffic uses the link that the peer dials.
        if let Some((socket, hello)) = attempt.await {
            let opened_at = Instant::now();
            serve_link(Arc::clone(&shared), socket, hello, true).await;
            if opened_at.elapsed() > MAX_BACKOFF {
                backoff = MIN_BACKOFF;
            }
        }

        let _ = timeout(with_jitter(backoff), redial.notified()).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

/// Scales `backoff` to a random value between 50 % and 100 %.
fn with_jitter(backoff: Duration) -> Duration {
    let thousandths = 500 + crate::os::entropy::random_seed().map_or(0, |seed| (seed % 500) as u32);
    backoff * thousandths / 1000
}

pub(super) async fn open_outbound(
    connector: &TlsConnector,
    stream: TcpStream,
    server_name: &str,
) -> Result<(Socket, TlsSession), HandshakeError> {
    let tls_name = ServerName::try_from(server_name.to_owned()).map_err(|_| HandshakeError::Lost)?;
    let stream = connector.connect(tls_name, link::transport(stream)?).await?;
    let session = tls_session(stream.get_ref().1)?;
    let (socket, _) =
        client_async_with_config(format!("wss://{server_name}/"), stream.into(), Some(link::websocket_config()))
            .await?;
    Ok((socket, session))
}

async fn open_inbound(acceptor: &TlsAcceptor, stream: TcpStream) -> Result<(Socket, TlsSession), HandshakeError> {
    let stream = acceptor.accept(link::transport(stream)?).await?;
    let session = tls_session(stream.get_ref().1)?;
    Ok((accept_async_with_config(stream.into(), Some(link::websocket_config())).await?, session))
}

fn tls_session<Side>(tls: &ConnectionCommon<Side>) -> Result<TlsSession, HandshakeError> {
    let nonce =
        tls.export_keying_material([0; 32], EXPORTER_LABEL, None).map_err(|error| HandshakeError::from_tls(&error))?;
    let certificate = tls.peer_certificates().and_then(<[_]>::first).ok_or(HandshakeError::Lost)?;
    Ok(TlsSession { nonce, certificate: certificate.clone().into_owned() })
}

/// Runs the handshake with a timeout and records any rejection. `dialled` is `None` for an inbound connection.
async fn handshake(
    shared: &Shared,
    open: impl Future<Output = Result<(Socket, TlsSession), HandshakeError>>,
    dialled: Option<(NodeId, Lane)>,
    address: &str,
) -> Option<(Socket, Hello)> {
    let (dialled_node, dialled_lane) = dialled.unzip();
    let attempt = async {
        let (mut socket, session) = open.await?;
        let hello =
            exchange_hellos(shared, &mut socket, &session, dialled_node, dialled_lane.unwrap_or_default()).await?;
        Ok((socket, Hello { lane: dialled_lane.unwrap_or(hello.lane), ..hello }))
    };
    match timeout(HANDSHAKE_TIMEOUT, attempt).await.ok()? {
        Ok(connection) => return Some(connection),
        Err(HandshakeError::Rejected(node, reason)) => {
            shared.table().on_rejected(dialled_node.or(node), address, reason)
        }
        Err(HandshakeError::Lost) => {}
    }
    None
}

async fn exchange_hellos(
    shared: &Shared,
    socket: &mut Socket,
    session: &TlsSession,
    dialled_node: Option<NodeId>,
    lane: Lane,
) -> Result<Hello, HandshakeError> {
    let local_hello = &Hello { clock: Some(shared.clock.reading()), lane, ..shared.hello.clone() };
    let signed_hello = exchange(socket, local_hello.sign(shared.config.key(), &session.nonce)).await?;
    let verified_hello = Hello::verify(&signed_hello, session, local_hello.cluster);
    let node = verified_hello.as_ref().ok().map(|(hello, _)| hello.node);
    let checked_hello =
        verified_hello.and_then(|(hello, key)| check_hello(shared, &hello, key, dialled_node).map(|()| hello));
    if let Ok(hello) = &checked_hello {
        shared.wait_for_record(hello.node).await;
    }

    // Both sides read before closing. Closing with unread data resets the connection, which would lose the verdict.
    let verdict = serde_json::to_vec(&checked_hello.as_ref().err()).expect("numbers and text always serialize");
    let response = exchange(socket, verdict).await;

    let hello = checked_hello.map_err(|rejection| {
        let peer_name = node.or(dialled_node).map_or("the other end".into(), |node| node.to_string());
        HandshakeError::Rejected(node, format!("{} rejects {peer_name}: {rejection}", local_hello.node))
    })?;
    let peer_verdict = serde_json::from_slice::<Option<HelloRejection>>(&response?);
    match peer_verdict.unwrap_or(Some(HelloRejection::Unknown)) {
        Some(rejection) => {
            // Only an accepted peer gets here. One that has lost data itself may remember a store that was never ours.
            if let HelloRejection::Loss(loss) = &rejection {
                shared.on_loss_report(hello.node, loss.clone());
            }
            Err(HandshakeError::Rejected(node, format!("{} rejects {}: {rejection}", hello.node, local_hello.node)))
        }
        None => {
            shared.table().certificates.insert(hello.node, Bytes::copy_from_slice(&session.certificate));
            Ok(hello)
        }
    }
}

fn check_hello(
    shared: &Shared,
    hello: &Hello,
    key: PublicKey,
    dialled_node: Option<NodeId>,
) -> Result<(), HelloRejection> {
    if dialled_node.is_some_and(|node| node != hello.node) {
        return Err(HelloRejection::OtherNode);
    }
    for member in shared.config.cluster.all_members() {
        if member.id == hello.node && member.key.is_some_and(|listed_key| listed_key != key) {
            return Err(HelloRejection::OtherKey);
        }
    }
    let version = shared.hello.negotiate(hello)?;
    let verdict = shared.table().admit(hello, version);
    shared.records_changed.notify_one();
    verdict.map_err(HelloRejection::Loss)
}

pub(super) async fn exchange(socket: &mut Socket, message: Vec<u8>) -> Result<Bytes, HandshakeError> {
    socket.send(Message::binary(message)).await?;
    Ok(socket.next().await.ok_or(HandshakeError::Lost)??.into_data())
}

/// Whether the peer is in another region or, without regions, in another zone.
fn is_remote(shared: &Shared, peer: &Hello) -> bool {
    let regions = &shared.config.cluster.regions;
    if let Some(local_gateway) = regions.gateway_of(shared.hello.node)
        && let Some(peer_gateway) = regions.gateway_of(peer.node)
    {
        return local_gateway != peer_gateway;
    }
    match (&shared.hello.zone, &peer.zone) {
        (Some(local_zone), Some(peer_zone)) => local_zone != peer_zone,
        _ => false,
    }
}

async fn serve_link(shared: Arc<Shared>, socket: Socket, hello: Hello, is_outbound: bool) {
    let delay = if is_remote(&shared, &hello) { shared.config.emulated_latency() } else { None };
    let queue_delay = match hello.lane {
        // A heartbeat and its response may each wait this long, and a window can overshoot it.
        Lane::Main => Some(shared.config.min_election_timeout() / 4),
        Lane::Express => None,
    };
    let link = Arc::new(PeerLink::new(delay, queue_delay));
    if let Some(reading) = hello.clock {
        shared.clock.on_reading(hello.node, reading);
    }
    if shared.table().attach(&hello, is_outbound, &link) {
        let reason = link.run(socket, hello.node, &shared.inbox, &shared.clock).await;
        shared.table().detach(hello.node, hello.lane, &link, &reason);
    }
}
