//! A WebSocket connection to a relay that reconnects automatically.
//!
//! One task passes binary messages through bounded queues and reconnects with capped, randomized backoff. A `wss` URL
//! is verified against the system's root certificates, or those in `SSL_CERT_FILE`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::TimeDelta;
use quorumscope_core::wire::MAX_FRAME_BYTES;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::http::Uri;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// Queue capacity in each direction: about one second of traffic on a busy node.
const QUEUE_FRAMES: usize = 4_096;

/// The capacity of the outgoing queue in bytes. It holds several states of a node with a full log.
const QUEUE_BYTES: usize = 32 << 20;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Read timeout. A live relay sends pings or pongs more often than this, and closes a connection on which it receives
/// nothing. So writes need no timeout, which would also end a connection that is only slow.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Bounds of the exponential reconnect backoff.
const MIN_BACKOFF: TimeDelta = TimeDelta::from_millis(20);
const MAX_BACKOFF: TimeDelta = TimeDelta::from_secs(1);

/// A connection that lasts this long counts as accepted and resets the backoff.
const STABLE_AFTER: Duration = Duration::from_millis(500);

/// The random stream for backoff jitter, distinct from other users of the same seed.
const JITTER_STREAM: u64 = 0x11;

/// A plain or encrypted byte stream.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

type Connection = WebSocketStream<Box<dyn Stream>>;

/// An outgoing frame, with its share of [`QUEUE_BYTES`].
type QueuedFrame = (Bytes, OwnedSemaphorePermit);

/// A connection that reconnects automatically until it is dropped.
#[derive(Debug)]
pub struct Socket<E> {
    /// Incoming events.
    pub events: mpsc::Receiver<E>,
    /// The error from the last connection attempt, or `None` if it succeeded.
    pub failure: watch::Receiver<Option<String>>,
    outgoing_sender: mpsc::Sender<QueuedFrame>,
    /// One permit for each free byte of the outgoing queue.
    free_bytes: Arc<Semaphore>,
    task: JoinHandle<()>,
}

impl<E> Drop for Socket<E> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<E: Send + 'static> Socket<E> {
    /// Connects in the background and reconnects after failures. `greeting` is sent first on each connection.
    /// `decode_event` converts a message into an event, or returns `None` to disconnect. `disconnect_event` creates the
    /// event for a disconnect.
    pub fn spawn(
        url: String,
        greeting: Option<Bytes>,
        seed: u64,
        decode_event: fn(Bytes) -> Option<E>,
        disconnect_event: fn() -> E,
    ) -> Self {
        let (outgoing_sender, mut outgoing) = mpsc::channel(QUEUE_FRAMES);
        let (incoming, events) = mpsc::channel(QUEUE_FRAMES);
        let (failure_sender, failure) = watch::channel(None);
        let task = tokio::spawn(async move {
            let mut rng = Rng::new(seed, JITTER_STREAM);
            let mut backoff = MIN_BACKOFF;
            while !incoming.is_closed() {
                let attempt = timeout(CONNECT_TIMEOUT, connect(&url, greeting.clone())).await;
                match attempt.unwrap_or_else(|_| Err("no response within 5 seconds".into())) {
                    Ok(mut connection) => {
                        failure_sender.send_replace(None);
                        // Discard frames that were queued for a previous connection.
                        while outgoing.try_recv().is_ok() {}
                        let connected_at = Instant::now();
                        run_session(&mut connection, &mut outgoing, &incoming, decode_event).await;
                        // The loop ends if the owner is gone.
                        let _ = incoming.send(disconnect_event()).await;
                        if connected_at.elapsed() >= STABLE_AFTER {
                            backoff = MIN_BACKOFF;
                        }
                    }
                    Err(error) => {
                        if failure_sender.send_replace(Some(error.to_string())).is_none() {
                            tracing::warn!(url, %error, "cannot connect to the relay; retrying");
                        }
                    }
                }

                let delay = rng.duration((TimeDelta(backoff.0 / 2), backoff));
                tokio::time::sleep(Duration::from_micros(delay.0)).await;
                backoff = TimeDelta(backoff.0.saturating_mul(2)).min(MAX_BACKOFF);
            }
        });
        Self { events, failure, outgoing_sender, free_bytes: Arc::new(Semaphore::new(QUEUE_BYTES)), task }
    }

    /// Queues a frame. Returns `false` if the queue is full because the relay is not reading.
    pub fn send(&self, frame: Bytes) -> bool {
        let size = u32::try_from(frame.len()).unwrap_or(u32::MAX);
        let Ok(permit) = Arc::clone(&self.free_bytes).try_acquire_many_owned(size) else { return false };
        self.outgoing_sender.try_send((frame, permit)).is_ok()
    }

    /// Whether more than half of the outgoing queue is in use.
    pub fn is_congested(&self) -> bool {
        self.outgoing_sender.capacity() < QUEUE_FRAMES / 2 || self.free_bytes.available_permits() < QUEUE_BYTES / 2
    }
}

async fn connect(url: &str, greeting: Option<Bytes>) -> Result<Connection, Box<dyn std::error::Error + Send + Sync>> {
    let uri: Uri = url.parse()?;
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_encrypted = uri.scheme_str() == Some("wss");
    let default_port = if is_encrypted { 443 } else { 80 };
    let tcp_stream = TcpStream::connect((host, uri.port_u16().unwrap_or(default_port))).await?;
    // Disable Nagle's algorithm, which would delay small frames such as votes.
    tcp_stream.set_nodelay(true)?;

    let stream: Box<dyn Stream> = if is_encrypted {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(system_roots());
        let tls = crate::setup::tls::client_builder().with_root_certificates(roots).with_no_client_auth();
        let connector = TlsConnector::from(Arc::new(tls));
        Box::new(connector.connect(host.to_owned().try_into()?, tcp_stream).await?)
    } else {
        Box::new(tcp_stream)
    };

    let config = WebSocketConfig::default()
        .max_message_size(Some(MAX_FRAME_BYTES))
        .max_frame_size(Some(MAX_FRAME_BYTES))
        .max_write_buffer_size(2 * MAX_FRAME_BYTES + 64 * 1024);
    let (mut connection, _) = client_async_with_config(url, stream, Some(config)).await?;
    if let Some(greeting) = greeting {
        connection.send(Message::Binary(greeting)).await?;
    }
    Ok(connection)
}

#[cfg(feature = "wss")]
fn system_roots() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// Without the feature, a configuration with a `wss` URL is rejected.
#[cfg(not(feature = "wss"))]
fn system_roots() -> Vec<CertificateDer<'static>> {
    Vec::new()
}

/// Sends and receives frames until the connection closes.
async fn run_session<E>(
    connection: &mut Connection,
    outgoing: &mut mpsc::Receiver<QueuedFrame>,
    incoming: &mpsc::Sender<E>,
    decode_event: fn(Bytes) -> Option<E>,
) {
    let (mut sink, mut source) = connection.split();
    let reading = async {
        while let Ok(Some(Ok(message))) = timeout(READ_TIMEOUT, source.next()).await {
            match message {
                Message::Binary(bytes) => {
                    let Some(event) = decode_event(bytes) else { return };
                    if incoming.send(event).await.is_err() {
                        return;
                    }
                }
                Message::Ping(_) | Message::Pong(_) => {}
                Message::Close(_) | Message::Text(_) | Message::Frame(_) => return,
            }
        }
    };

    let writing = async {
        while let Some((first_frame, _)) = outgoing.recv().await {
            let sending = async {
                sink.feed(Message::Binary(first_frame)).await?;
                while let Ok((frame, _)) = outgoing.try_recv() {
                    sink.feed(Message::Binary(frame)).await?;
                }
                sink.flush().await
            };
            if sending.await.is_err() {
                break;
            }
        }
    };

    tokio::select! { () = reading => {}, () = writing => {} }
}
