//! Transfers payloads over one open connection.
//!
//! One task runs the reader, the writer and the keepalive check. They make progress independently, so two nodes that
//! both send heavily cannot deadlock. If the owner stops receiving, TCP applies backpressure and the sender drops
//! payloads once its queue is full.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::clocks;
use quorumscope_core::types::NodeId;
use tokio::io::{AsyncRead, BufReader, Join, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_rustls::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::clocks::SharedClock;
use super::{INBOX_PAYLOADS, MAX_PAYLOAD_BYTES, lock};

/// Capacity of a link's send queue. With the per-entry overhead, it fits three payloads of the maximum size.
pub(super) const QUEUE_BYTES: usize = 4 * MAX_PAYLOAD_BYTES;

/// Overhead charged per queued payload, which bounds the number of small payloads.
const ENTRY_OVERHEAD_BYTES: usize = 64;

const PING_INTERVAL: Duration = Duration::from_micros(clocks::PING_INTERVAL.0);

/// A link is dead after this many ping intervals without data. A local process pause counts as one interval.
const MAX_SILENT_INTERVALS: u32 = 5;

/// TLS reads 4 KiB at a time. This buffer lets one system call serve many such reads.
const SOCKET_BUFFER_BYTES: usize = 64 << 10;

pub(super) type Socket = WebSocketStream<TlsStream<Transport>>;
type Transport = Join<BufReader<ActivityReader>, OwnedWriteHalf>;

/// A reader that sets `has_activity` whenever bytes arrive. On a slow network, one large message can outlast the
/// idle timeout.
pub(super) struct ActivityReader {
    read_half: OwnedReadHalf,
    has_activity: Arc<AtomicBool>,
}

/// The send queue and control signals of a connection.
#[derive(Default)]
pub(super) struct PeerLink {
    /// Emulated latency.
    pub delay: Option<Duration>,
    queue: Mutex<Queue>,
    work_available: Notify,
    close_requested: Notify,
    is_ping_due: AtomicBool,
    /// Set while delivering to the owner's inbox. If the inbox is full, silence is not the peer's fault.
    is_delivering: AtomicBool,
}

#[derive(Default)]
struct Queue {
    payloads: VecDeque<QueuedPayload>,
    /// The size of the payloads, including the overhead of each.
    bytes: usize,
}

struct QueuedPayload {
    /// The earliest send time. Only set if latency is emulated.
    due: Option<Instant>,
    payload: Bytes,
}

/// Wraps a TCP stream as the transport for TLS.
pub(super) fn transport(stream: TcpStream) -> io::Result<Transport> {
    stream.set_nodelay(true)?;
    let (read_half, writer) = stream.into_split();
    let reader =
        BufReader::with_capacity(SOCKET_BUFFER_BYTES, ActivityReader { read_half, has_activity: Arc::default() });
    Ok(tokio::io::join(reader, writer))
}

impl AsyncRead for ActivityReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.read_half).poll_read(context, buffer);
        if poll.is_ready() {
            self.has_activity.store(true, Relaxed);
        }
        poll
    }
}

/// Limits and buffers of the WebSocket.
pub(super) fn websocket_config() -> WebSocketConfig {
    WebSocketConfig::default()
        // The library zeroes this buffer before every read, also before one that finds nothing.
        .read_buffer_size(8 << 10)
        // A peer that sends pings and never reads must not make pongs accumulate without bound.
        .max_write_buffer_size(MAX_PAYLOAD_BYTES + (1 << 20))
        .max_message_size(Some(MAX_PAYLOAD_BYTES))
        .max_frame_size(Some(MAX_PAYLOAD_BYTES))
}

impl PeerLink {
    pub(super) fn new(delay: Option<Duration>) -> Self {
        Self { delay, ..Self::default() }
    }

    /// Queues a payload. Returns `false` if it is too large or the queue is full.
    pub(super) fn push(&self, payload: Bytes) -> bool {
        let mut queue = lock(&self.queue);
        let bytes = queue.bytes + payload.len() + ENTRY_OVERHEAD_BYTES;
        if payload.len() > MAX_PAYLOAD_BYTES || bytes > QUEUE_BYTES {
            return false;
        }
        queue.bytes = bytes;
        let due = self.delay.map(|delay| Instant::now() + delay);
        queue.payloads.push_back(QueuedPayload { due, payload });
        if queue.payloads.len() == 1 {
            self.work_available.notify_one();
        }
        true
    }

    pub(super) fn ping(&self) {
        self.is_ping_due.store(true, Relaxed);
        self.work_available.notify_one();
    }

    pub(super) fn close(&self) {
        self.close_requested.notify_one();
    }

    /// Serves the connection until it ends, and returns the reason.
    pub(super) async fn run(
        &self,
        socket: Socket,
        from: NodeId,
        inbox: &mpsc::Sender<(NodeId, Bytes)>,
        clock: &SharedClock,
    ) -> String {
        let (transport, _) = socket.get_ref().get_ref();
        let has_activity = Arc::clone(&transport.reader().get_ref().has_activity);
        let (sink, stream) = socket.split();
        tokio::select! {
            biased;
            () = self.close_requested.notified() => "a newer connection replaced it".into(),
            Err(error) = self.write_loop(sink, clock) => error.to_string(),
            reason = self.read_loop(stream, from, inbox, clock) => reason,
            () = self.keep_alive(&has_activity) => "it does not respond to pings".into(),
        }
    }

    async fn write_loop(&self, mut sink: SplitSink<Socket, Message>, clock: &SharedClock) -> Result<Infallible, Error> {
        loop {
            let next_due = loop {
                if self.is_ping_due.swap(false, Relaxed) {
                    sink.feed(Message::Ping(clock.ping_payload().into())).await?;
                }
                match self.pop_due() {
                    Ok(payload) => sink.feed(Message::Binary(payload)).await?,
                    Err(next_due) => break next_due,
                }
            };
            sink.flush().await?;
            match next_due {
                Some(due) => sleep_until(due).await,
                None => self.work_available.notified().await,
            }
        }
    }

    /// Pops the next payload that is due. Otherwise returns when the next one will be due, if any.
    fn pop_due(&self) -> Result<Bytes, Option<Instant>> {
        let mut queue = lock(&self.queue);
        match queue.payloads.pop_front_if(|queued| queued.due.is_none_or(|due| due <= Instant::now())) {
            Some(QueuedPayload { payload, .. }) => {
                queue.bytes -= payload.len() + ENTRY_OVERHEAD_BYTES;
                Ok(payload)
            }
            None => Err(queue.payloads.front().and_then(|queued| queued.due)),
        }
    }

    async fn read_loop(
        &self,
        mut stream: SplitStream<Socket>,
        from: NodeId,
        inbox: &mpsc::Sender<(NodeId, Bytes)>,
        clock: &SharedClock,
    ) -> String {
        loop {
            match stream.next().await {
                Some(Ok(Message::Binary(payload))) => {
                    self.is_delivering.store(true, Relaxed);
                    deliver(inbox, from, payload).await;
                    self.is_delivering.store(false, Relaxed);
                }
                Some(Ok(Message::Ping(payload))) => clock.on_ping(from, &payload),
                Some(Ok(Message::Pong(_))) => {}
                Some(Ok(Message::Text(_) | Message::Frame(_))) => return "it sent a frame that is not binary".into(),
                Some(Err(Error::Io(error))) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                Some(Err(error)) => return error.to_string(),
                Some(Ok(Message::Close(_))) | None => break,
            }
        }
        "it closed the connection".into()
    }

    /// Sends pings, and returns once the peer has been silent for too long.
    async fn keep_alive(&self, has_activity: &AtomicBool) {
        let mut silent_intervals = 0;
        while silent_intervals < MAX_SILENT_INTERVALS {
            sleep(PING_INTERVAL).await;
            if has_activity.swap(false, Relaxed) || self.is_delivering.load(Relaxed) {
                silent_intervals = 0;
            } else {
                silent_intervals += 1;
            }
            self.ping();
        }
    }
}

/// Delivers a payload to the inbox. The channel bounds only the number of payloads, so to bound bytes as well, a
/// payload may take queue position k only if it is at most 1/k of the maximum size. The total over 1,024 positions
/// stays below 61 MiB, and payloads of up to 8 KiB need only one free slot.
pub(super) async fn deliver(inbox: &mpsc::Sender<(NodeId, Bytes)>, from: NodeId, payload: Bytes) {
    let last_position = (MAX_PAYLOAD_BYTES / payload.len().max(1)).clamp(1, INBOX_PAYLOADS);
    let required_slots = INBOX_PAYLOADS + 1 - last_position;
    // Discard the payload if the owner has dropped the receiver.
    let Ok(mut permits) = inbox.reserve_many(required_slots).await else { return };
    if let Some(permit) = permits.next() {
        permit.send((from, payload));
    }
}
