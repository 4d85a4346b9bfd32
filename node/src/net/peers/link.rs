//! Transfers payloads over one open connection.
//!
//! One task runs the reader, the writer and the keepalive check. They make progress independently, so two nodes that
//! both send heavily cannot deadlock. If the owner stops receiving, TCP applies backpressure and the sender drops
//! payloads once its queue is full.
//!
//! The kernel and the network hide a slow link's backlog in their buffers. To measure it, each ping states how many
//! bytes were written before it, and the pong confirms that the peer has received them. A [`Window`] limits the
//! unconfirmed bytes, so a large payload is sent as a fragmented message (RFC 6455 §5.4).

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{FutureExt as _, SinkExt as _, StreamExt as _};
use quorumscope_core::clocks;
use quorumscope_core::protocol::{BACKLOG_BYTES, LINK_QUEUE_BYTES};
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::Window;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, BufReader, Join, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_rustls::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::clocks::SharedClock;
use super::{INBOX_PAYLOADS, MAX_PAYLOAD_BYTES, lock};

/// Capacity of a link's send queue. With the per-entry overhead, it fits three payloads of the maximum size.
pub(super) const QUEUE_BYTES: usize = LINK_QUEUE_BYTES as usize;

/// Overhead charged per queued payload, which bounds the number of small payloads.
const ENTRY_OVERHEAD_BYTES: usize = 64;

const PING_INTERVAL: Duration = Duration::from_micros(clocks::PING_INTERVAL.0);

/// The shortest time between two pings that measure the backlog, which bounds their cost on a fast link.
const MIN_CONFIRMATION_INTERVAL: Duration = Duration::from_millis(10);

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
pub(super) struct PeerLink {
    /// Emulated latency.
    pub delay: Option<Duration>,
    opened_at: Instant,
    /// `None` on a link that carries no bulk data.
    window: Option<Mutex<Window>>,
    queue: Mutex<Queue>,
    work_available: Notify,
    close_requested: Notify,
    is_ping_due: AtomicBool,
    /// Set while a payload waits for the owner's inbox. Silence is then not the peer's fault.
    is_delivering: AtomicBool,
    /// The microseconds from `opened_at` until the last message arrived.
    last_arrival_us: AtomicU64,
    /// The total size of all payloads that were queued.
    pushed_bytes: AtomicU64,
    /// The total size of the payloads that the peer is known to have received.
    confirmed_bytes: AtomicU64,
}

/// The start of a ping's payload, which the pong repeats. A clock reading may follow it.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PingHeader {
    /// The total size of the payloads that were written before the ping.
    written_bytes: u64,
    /// The time since the link opened.
    sent_at: Duration,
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
    /// `queue_delay` is the target of the link's [`Window`]. Without it, only TCP limits the bytes in flight.
    pub(super) fn new(delay: Option<Duration>, queue_delay: Option<Duration>) -> Self {
        let opened_at = Instant::now();
        Self {
            delay,
            opened_at,
            window: queue_delay.map(|queue_delay| Mutex::new(Window::new(queue_delay))),
            queue: Mutex::default(),
            work_available: Notify::new(),
            close_requested: Notify::new(),
            is_ping_due: AtomicBool::new(false),
            is_delivering: AtomicBool::new(false),
            last_arrival_us: AtomicU64::new(0),
            pushed_bytes: AtomicU64::new(0),
            confirmed_bytes: AtomicU64::new(0),
        }
    }

    /// Queues a payload. Returns `false` if it is too large or the queue is full.
    pub(super) fn push(&self, payload: Bytes) -> bool {
        let mut queue = lock(&self.queue);
        let bytes = queue.bytes + payload.len() + ENTRY_OVERHEAD_BYTES;
        if payload.len() > MAX_PAYLOAD_BYTES || bytes > QUEUE_BYTES {
            return false;
        }
        queue.bytes = bytes;
        self.pushed_bytes.fetch_add(payload.len() as u64, Relaxed);
        let due = self.delay.map(|delay| Instant::now() + delay);
        queue.payloads.push_back(QueuedPayload { due, payload });
        if queue.payloads.len() == 1 {
            self.work_available.notify_one();
        }
        true
    }

    /// Whether a new payload may have to wait for more than [`BACKLOG_BYTES`].
    pub(super) fn has_backlog(&self) -> bool {
        self.pushed_bytes.load(Relaxed).saturating_sub(self.confirmed_bytes.load(Relaxed)) > BACKLOG_BYTES
    }

    /// The time since the last message, or since the peer has closed the connection.
    pub(super) fn silence(&self) -> Duration {
        if self.is_delivering.load(Relaxed) {
            return Duration::ZERO;
        }
        self.opened_at.elapsed().saturating_sub(Duration::from_micros(self.last_arrival_us.load(Relaxed)))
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
        let mut written_bytes = 0_u64;
        let mut pinged_bytes = 0;
        let mut pinged_at = Instant::now();
        // The part of a payload that has not been written yet.
        let mut rest: Option<Bytes> = None;
        loop {
            let now = Instant::now();
            let limit_bytes = match &self.window {
                // No pong can be read while the inbox is full, and the owner may be waiting for this link.
                Some(window) if !self.is_delivering.load(Relaxed) => lock(window).limit_bytes(now - self.opened_at),
                Some(_) | None => u64::MAX,
            };
            // One half of the window keeps the link busy while the other is confirmed.
            let fragment_bytes = limit_bytes / 2;
            let next_due = loop {
                if self.is_ping_due.swap(false, Relaxed) {
                    sink.feed(self.ping_message(written_bytes, &clock.ping_payload())).await?;
                }
                if written_bytes - pinged_bytes >= fragment_bytes {
                    pinged_bytes = written_bytes;
                    pinged_at = now;
                    sink.feed(self.ping_message(written_bytes, &[])).await?;
                }
                if written_bytes.saturating_sub(self.confirmed_bytes.load(Relaxed)) >= limit_bytes {
                    break None;
                }

                let (kind, mut payload) = match rest.take() {
                    Some(rest) => (Data::Continue, rest),
                    None => match self.pop_due() {
                        Ok(payload) => (Data::Binary, payload),
                        Err(next_due) => break next_due,
                    },
                };
                if payload.len() as u64 > fragment_bytes {
                    rest = Some(payload.split_off(fragment_bytes as usize));
                }
                written_bytes += payload.len() as u64;
                sink.feed(Message::Frame(Frame::message(payload, OpCode::Data(kind), rest.is_none()))).await?;
            };
            // Asking at half of the limit keeps a link with little traffic from ever appearing to have a backlog.
            if written_bytes - pinged_bytes > BACKLOG_BYTES / 2 && now - pinged_at >= MIN_CONFIRMATION_INTERVAL {
                pinged_bytes = written_bytes;
                pinged_at = now;
                sink.feed(self.ping_message(written_bytes, &[])).await?;
            }
            sink.flush().await?;
            match next_due {
                Some(due) => sleep_until(due).await,
                None => self.work_available.notified().await,
            }
        }
    }

    fn ping_message(&self, written_bytes: u64, clock_reading: &[u8]) -> Message {
        let header = PingHeader { written_bytes, sent_at: self.opened_at.elapsed() };
        let mut payload = postcard::to_allocvec(&header).expect("numbers always encode");
        payload.extend_from_slice(clock_reading);
        Message::Ping(payload.into())
    }

    fn on_pong(&self, payload: &[u8]) {
        let Ok((PingHeader { written_bytes, sent_at }, _)) = postcard::take_from_bytes(payload) else { return };
        let may_be_blocked = self.has_backlog();
        let new_bytes = written_bytes.saturating_sub(self.confirmed_bytes.fetch_max(written_bytes, Relaxed));
        let Some(window) = &self.window else { return };
        let now = Instant::now();
        lock(window).on_confirmed(now - self.opened_at, new_bytes, (now - self.opened_at).saturating_sub(sent_at));
        if may_be_blocked {
            self.work_available.notify_one();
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
            let message = stream.next().await;
            self.last_arrival_us.store(self.opened_at.elapsed().as_micros() as u64, Relaxed);
            match message {
                Some(Ok(Message::Binary(payload))) => {
                    let mut delivery = pin!(deliver(inbox, from, payload));
                    if delivery.as_mut().now_or_never().is_none() {
                        self.is_delivering.store(true, Relaxed);
                        self.work_available.notify_one();
                        delivery.await;
                        self.is_delivering.store(false, Relaxed);
                    }
                }
                Some(Ok(Message::Ping(payload))) => {
                    if let Ok((PingHeader { .. }, reading)) = postcard::take_from_bytes(&payload) {
                        clock.on_ping(from, reading);
                    }
                }
                Some(Ok(Message::Pong(payload))) => self.on_pong(&payload),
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
