//! Handles one WebSocket connection to a room.
//!
//! The peer must send a hello within a few seconds. After that, two loops run concurrently: one validates incoming
//! frames and passes them to the room, and the other writes. If the relay closes the connection, the last frame gives
//! the reason.
//!
//! Socket buffers and proxies would hold many seconds of a slow viewer's stream. So the relay sends a viewer only a
//! [`Window`] of bytes beyond its last pong, and chooses what comes next as late as possible.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use bytes::{Buf as _, Bytes};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::types::TimeDelta;
use quorumscope_core::wire::{Bookmark, ErrorCode, Frame, Hello, Problem, Role, Window};
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval_at, timeout};

use crate::admission::Permit;
use crate::limits::{
    CLOSE_TIMEOUT, HELLO_TIMEOUT, IDLE_TIMEOUT, MAX_HELLO_BYTES, PING_INTERVAL, QUEUE_FRAMES, frame_rate_limiter,
    max_frame_bytes,
};
use crate::room::{Peer, Room, Rooms};
use crate::socket::ReadBudget;
use crate::viewer::Viewer;

/// The time for which a viewer's bytes may queue in the network.
const VIEWER_QUEUE_DELAY: Duration = Duration::from_millis(300);

/// The time between two [`Frame::Lag`]s.
const LAG_INTERVAL: Duration = Duration::from_secs(1);

type Sink = SplitSink<WebSocket, Message>;
type Source = SplitStream<WebSocket>;

/// Why a connection ended: an error to send to the peer, or `None` if the peer disconnected.
type CloseReason = Option<Problem>;

static NEXT_CONNECTION_ID: AtomicU64 = AtomicU64::new(1);

/// What a connection needs in order to authenticate.
pub(crate) struct Entrance {
    pub(crate) rooms: Rooms,
    pub(crate) permit: Permit,
    pub(crate) read_budget: ReadBudget,
    /// Whether this is the endpoint for nodes and hosts, the only one that accepts large frames.
    pub(crate) may_be_node: bool,
}

/// Serves a connection until it ends.
pub(crate) async fn serve(socket: WebSocket, mut entrance: Entrance, mut stop: watch::Receiver<bool>) {
    let (mut sink, mut source) = socket.split();
    let close_reason = tokio::select! {
        close_reason = run_session(&mut sink, &mut source, &mut entrance) => close_reason,
        _ = stop.wait_for(|stop| *stop) => Some(ErrorCode::ShuttingDown.with_message("the relay is stopping")),
    };
    // Do not wait long for the peer to read the last frame.
    let _ = timeout(CLOSE_TIMEOUT, send_close(&mut sink, close_reason)).await;
}

async fn send_close(sink: &mut Sink, close_reason: CloseReason) {
    let close = match close_reason {
        Some(problem) => {
            let code = match problem.code {
                ErrorCode::ShuttingDown => close_code::AWAY,
                ErrorCode::TooLarge => close_code::SIZE,
                _ => close_code::POLICY,
            };
            let reason = problem.code.name().into();
            if sink.send(Message::Binary(Frame::Problem(problem).encode())).await.is_err() {
                return;
            }
            CloseFrame { code, reason }
        }
        None => CloseFrame { code: close_code::NORMAL, reason: "".into() },
    };
    let _ = sink.send(Message::Close(Some(close))).await;
}

async fn run_session(sink: &mut Sink, source: &mut Source, entrance: &mut Entrance) -> CloseReason {
    let handshake = authenticate(source, &entrance.rooms, entrance.may_be_node);
    let (hello, bookmark, room) = match entrance.permit.authenticate(handshake).await {
        Some(Ok(admitted)) => admitted,
        Some(Err(close_reason)) => return close_reason,
        None => return Some(ErrorCode::Full.with_message("the relay has reached its connection limit")),
    };
    entrance.read_budget.set(ReadBudget::UNLIMITED);
    let (queue, outgoing_frames) = mpsc::channel(QUEUE_FRAMES);
    let (close, close_receiver) = watch::channel(None);
    let peer = Peer { id: NEXT_CONNECTION_ID.fetch_add(1, Ordering::Relaxed), queue, close };
    let connection_id = peer.id;
    if let Err(problem) = room.join(&hello, peer) {
        return Some(problem);
    }

    let membership = RoomGuard { room, role: hello.role, connection_id };
    let (pong_sender, pongs) = watch::channel(Bytes::new());
    let writing = async {
        match hello.role {
            Role::Node(_) | Role::Host => write_to_publisher(sink, outgoing_frames).await,
            Role::Observer | Role::Controller => {
                write_to_viewer(sink, room, Viewer::resuming(bookmark), outgoing_frames, pongs).await
            }
        }
    };
    tokio::select! {
        // A connection that the room has closed must not reach it again.
        biased;
        close_reason = close_requested(close_receiver) => close_reason,
        // A write fails if the peer has left, or has accepted nothing for the socket's timeout.
        _ = writing => None,
        close_reason = read_loop(source, &membership, &pong_sender) => close_reason,
    }
}

/// Guard that leaves the room on drop, including when the connection's task is cancelled.
struct RoomGuard<'a> {
    room: &'a Room,
    role: Role,
    connection_id: u64,
}

impl Drop for RoomGuard<'_> {
    fn drop(&mut self) {
        self.room.leave(self.role, self.connection_id);
    }
}

async fn close_requested(mut close_receiver: watch::Receiver<CloseReason>) -> CloseReason {
    match close_receiver.wait_for(Option::is_some).await {
        Ok(problem) => problem.clone(),
        Err(_) => None,
    }
}

/// Waits for the hello frame and authenticates it. Also returns where a viewer resumes.
async fn authenticate<'a>(
    source: &mut Source,
    rooms: &'a Rooms,
    may_be_node: bool,
) -> Result<(Hello, Option<Bookmark>, &'a Room), CloseReason> {
    let Ok(message) = timeout(HELLO_TIMEOUT, next_message(source)).await else { return Err(Some(hello_expected())) };
    let Message::Binary(bytes) = message? else { return Err(Some(hello_expected())) };
    let (hello, bookmark) = match Frame::decode_within(&bytes, MAX_HELLO_BYTES) {
        Ok(Frame::Hello(hello)) => (hello, None),
        Ok(Frame::Rejoin { hello, bookmark }) => (hello, Some(bookmark)),
        Ok(_) => return Err(Some(hello_expected())),
        Err(error) => return Err(Some(error.code().with_message(error.to_string()))),
    };

    if let Some(room) = rooms.get(&hello.room)
        && let Some(role) = room.granted_role(&hello)
        && (may_be_node || matches!(role, Role::Observer | Role::Controller))
    {
        return Ok((Hello { role, ..hello }, bookmark, room));
    }
    // An unknown room and a wrong token produce the same error, so that clients cannot enumerate rooms.
    let text = "the token is wrong, or is from an earlier start of serve; open the link that serve printed";
    Err(Some(ErrorCode::NotAdmitted.with_message(text)))
}

fn hello_expected() -> Problem {
    ErrorCode::HelloExpected.with_message("the first frame must be a hello and must arrive within 5 seconds")
}

/// Returns the next binary message, ping or pong.
async fn next_message(source: &mut Source) -> Result<Message, CloseReason> {
    match source.next().await {
        Some(Ok(Message::Text(_))) => {
            Err(Some(ErrorCode::Malformed.with_message("expected a binary WebSocket message, but received text")))
        }
        Some(Ok(Message::Close(_))) | None => Err(None),
        Some(Ok(message)) => Ok(message),
        // The message exceeds this endpoint's size limit, or the WebSocket has failed.
        Some(Err(error)) => Err(Some(ErrorCode::TooLarge.with_message(format!("the connection was dropped: {error}")))),
    }
}

/// Validates incoming frames and passes them to the room, until the connection must close.
async fn read_loop(source: &mut Source, membership: &RoomGuard<'_>, pongs: &watch::Sender<Bytes>) -> CloseReason {
    let mut limiter = frame_rate_limiter(membership.role);
    let max_bytes = max_frame_bytes(membership.role);
    loop {
        let bytes = match timeout(IDLE_TIMEOUT, next_message(source)).await {
            Err(_) => {
                let text = format!("nothing was received for {} seconds", IDLE_TIMEOUT.as_secs());
                return Some(ErrorCode::TooSlow.with_message(text));
            }
            Ok(Err(close_reason)) => return close_reason,
            Ok(Ok(Message::Binary(bytes))) => bytes,
            Ok(Ok(Message::Pong(payload))) => {
                pongs.send_replace(payload);
                continue;
            }
            Ok(Ok(_)) => continue,
        };
        if !limiter.try_acquire(Instant::now()) {
            return Some(ErrorCode::TooFast.with_message("the frame rate limit for this role was exceeded"));
        }
        let result = match Frame::decode_within(&bytes, max_bytes) {
            Ok(frame) => membership.room.handle_frame(membership.role, membership.connection_id, frame, bytes.len()),
            Err(error) => Err(error.code().with_message(error.to_string())),
        };
        if let Err(problem) = result {
            return Some(problem);
        }
    }
}

/// Sends pings and queued frames to a node or the host, until a write fails.
async fn write_to_publisher(sink: &mut Sink, mut outgoing_frames: mpsc::Receiver<Bytes>) -> Result<(), axum::Error> {
    let mut pings = interval_at((Instant::now() + PING_INTERVAL).into(), PING_INTERVAL);
    loop {
        tokio::select! {
            _ = pings.tick() => sink.feed(Message::Ping(Bytes::new())).await?,
            Some(frame) = outgoing_frames.recv() => sink.feed(Message::Binary(frame)).await?,
        }
        while let Ok(frame) = outgoing_frames.try_recv() {
            sink.feed(Message::Binary(frame)).await?;
        }
        sink.flush().await?;
    }
}

/// Sends the room's stream and queued frames to a viewer, until a write fails.
async fn write_to_viewer(
    sink: &mut Sink,
    room: &Room,
    mut viewer: Viewer,
    mut outgoing_frames: mpsc::Receiver<Bytes>,
    mut pongs: watch::Receiver<Bytes>,
) -> Result<(), axum::Error> {
    let mut pacer = Pacer::new();
    let mut ticks = room.subscribe();
    let mut lag_reports = interval_at((Instant::now() + LAG_INTERVAL).into(), LAG_INTERVAL);
    lag_reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let mut frame = tokio::select! {
            biased;
            Some(frame) = outgoing_frames.recv() => Some(frame),
            _ = lag_reports.tick() => {
                let in_transit = TimeDelta(u64::try_from(pacer.round_trip.as_micros()).unwrap_or_default());
                Some(Frame::Lag(TimeDelta(room.lag_of(&viewer).0 + in_transit.0)).encode())
            }
            Ok(()) = pongs.changed() => {
                pacer.on_pong(&pongs.borrow_and_update());
                None
            }
            Ok(()) = ticks.changed() => None,
        };
        // The description of the cluster, which is queued, must precede its records.
        while let Some(bytes) = frame
            .take()
            .or_else(|| outgoing_frames.try_recv().ok())
            .or_else(|| if pacer.has_space() { room.next_frame(&mut viewer).map(|frame| frame.encode()) } else { None })
        {
            pacer.sent_bytes += bytes.len() as u64;
            sink.feed(Message::Binary(bytes)).await?;
            // Several pings per window keep the link busy while their pongs return.
            if pacer.unpinged_bytes() >= pacer.limit_bytes() / 4 {
                sink.feed(pacer.ping()).await?;
            }
        }
        if pacer.unpinged_bytes() > 0 {
            sink.feed(pacer.ping()).await?;
        }
        sink.flush().await?;
    }
}

/// Counts a viewer's bytes in flight. Each ping carries the bytes sent so far and its time, which the pong returns.
struct Pacer {
    window: Window,
    opened_at: Instant,
    sent_bytes: u64,
    pinged_bytes: u64,
    confirmed_bytes: u64,
    /// The round trip of the latest pong.
    round_trip: Duration,
}

impl Pacer {
    fn new() -> Self {
        Self {
            window: Window::new(VIEWER_QUEUE_DELAY),
            opened_at: Instant::now(),
            sent_bytes: 0,
            pinged_bytes: 0,
            confirmed_bytes: 0,
            round_trip: Duration::ZERO,
        }
    }

    fn limit_bytes(&self) -> u64 {
        self.window.limit_bytes(self.opened_at.elapsed())
    }

    fn has_space(&self) -> bool {
        self.sent_bytes - self.confirmed_bytes < self.limit_bytes()
    }

    fn unpinged_bytes(&self) -> u64 {
        self.sent_bytes - self.pinged_bytes
    }

    fn ping(&mut self) -> Message {
        self.pinged_bytes = self.sent_bytes;
        let micros = u64::try_from(self.opened_at.elapsed().as_micros()).unwrap_or(u64::MAX);
        Message::Ping([self.sent_bytes.to_be_bytes(), micros.to_be_bytes()].concat().into())
    }

    fn on_pong(&mut self, mut payload: &[u8]) {
        let (Ok(bytes), Ok(micros)) = (payload.try_get_u64(), payload.try_get_u64()) else { return };
        if (self.confirmed_bytes + 1..=self.pinged_bytes).contains(&bytes) {
            let now = self.opened_at.elapsed();
            self.round_trip = now.saturating_sub(Duration::from_micros(micros));
            self.window.on_confirmed(now, bytes - self.confirmed_bytes, self.round_trip);
            self.confirmed_bytes = bytes;
        }
    }
}
