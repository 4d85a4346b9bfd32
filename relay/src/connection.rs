//! Handles one WebSocket connection to a room.
//!
//! The peer must send a hello within a few seconds. After that, two loops run concurrently: one validates incoming
//! frames and passes them to the room, and the other writes queued frames and up to 20 record batches per second. If
//! the relay closes the connection, the last frame gives the reason.

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::wire::{BATCHES_PER_SECOND, ErrorCode, Frame, Hello, Problem, Role};
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, interval_at, timeout};

use crate::limits::{
    CLOSE_TIMEOUT, HELLO_TIMEOUT, IDLE_TIMEOUT, MAX_HELLO_BYTES, OBSERVER_TIMEOUT, PING_INTERVAL, QUEUE_FRAMES,
    WRITE_TIMEOUT, frame_rate_limiter, max_frame_bytes,
};
use crate::room::{Peer, Room, Rooms};
use crate::stream::Cursor;

type Sink = SplitSink<WebSocket, Message>;
type Source = SplitStream<WebSocket>;

/// Why a connection ended: an error to send to the peer, or `None` if the peer disconnected.
type CloseReason = Option<Problem>;

static NEXT_CONNECTION_ID: AtomicU64 = AtomicU64::new(1);

/// Serves a connection until it ends. `may_be_node` is true on the endpoint for nodes and hosts, the only one that
/// accepts large frames.
pub(crate) async fn serve(socket: WebSocket, rooms: Rooms, may_be_node: bool, mut stop: watch::Receiver<bool>) {
    let (mut sink, mut source) = socket.split();
    let close_reason = tokio::select! {
        close_reason = run_session(&mut sink, &mut source, &rooms, may_be_node) => close_reason,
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

async fn run_session(sink: &mut Sink, source: &mut Source, rooms: &Rooms, may_be_node: bool) -> CloseReason {
    let (hello, room) = match authenticate(source, rooms, may_be_node).await {
        Ok(hello_and_room) => hello_and_room,
        Err(close_reason) => return close_reason,
    };
    let (queue, outgoing_frames) = mpsc::channel(QUEUE_FRAMES);
    let (close, close_receiver) = watch::channel(None);
    let peer = Peer { id: NEXT_CONNECTION_ID.fetch_add(1, Ordering::Relaxed), queue, close };
    let connection_id = peer.id;
    if let Err(problem) = room.join(&hello, peer) {
        return Some(problem);
    }

    let membership = RoomGuard { room, role: hello.role, connection_id };
    let cursor = Mutex::new(Cursor::New);
    tokio::select! {
        close_reason = read_loop(source, &membership, &cursor) => close_reason,
        close_reason = write_loop(sink, &membership, &cursor, outgoing_frames) => close_reason,
        close_reason = close_requested(close_receiver) => close_reason,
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

/// Waits for the hello frame and authenticates it.
async fn authenticate<'a>(
    source: &mut Source,
    rooms: &'a Rooms,
    may_be_node: bool,
) -> Result<(Hello, &'a Room), CloseReason> {
    let bytes = match timeout(HELLO_TIMEOUT, next_frame(source)).await {
        Ok(ControlFlow::Continue(Some(bytes))) => bytes,
        Ok(ControlFlow::Continue(None)) | Err(_) => return Err(Some(hello_expected())),
        Ok(ControlFlow::Break(close_reason)) => return Err(close_reason),
    };
    let hello = match Frame::decode_within(&bytes, MAX_HELLO_BYTES) {
        Ok(Frame::Hello(hello)) => hello,
        Ok(_) => return Err(Some(hello_expected())),
        Err(error) => return Err(Some(error.code().with_message(error.to_string()))),
    };

    let is_role_allowed = match hello.role {
        Role::Node(_) | Role::Host => may_be_node,
        Role::Observer | Role::Controller => true,
    };
    if let Some(room) = rooms.get(&hello.room)
        && is_role_allowed
        && room.accepts_token(&hello)
    {
        return Ok((hello, room));
    }
    // An unknown room and a wrong token produce the same error, so that clients cannot enumerate rooms.
    let text = "the token is wrong, or is from an earlier start of serve; open the link that serve printed";
    Err(Some(ErrorCode::NotAdmitted.with_message(text)))
}

fn hello_expected() -> Problem {
    ErrorCode::HelloExpected.with_message("the first frame must be a hello and must arrive within 5 seconds")
}

/// Returns the next binary message, or `None` for a ping or pong.
async fn next_frame(source: &mut Source) -> ControlFlow<CloseReason, Option<Bytes>> {
    match source.next().await {
        Some(Ok(Message::Binary(bytes))) => ControlFlow::Continue(Some(bytes)),
        Some(Ok(Message::Ping(_) | Message::Pong(_))) => ControlFlow::Continue(None),
        Some(Ok(Message::Text(_))) => ControlFlow::Break(Some(
            ErrorCode::Malformed.with_message("expected a binary WebSocket message, but received text"),
        )),
        Some(Ok(Message::Close(_))) | None => ControlFlow::Break(None),
        // The message exceeds this endpoint's size limit, or the WebSocket has failed.
        Some(Err(error)) => {
            ControlFlow::Break(Some(ErrorCode::TooLarge.with_message(format!("the connection was dropped: {error}"))))
        }
    }
}

fn is_observer(role: Role) -> bool {
    matches!(role, Role::Observer | Role::Controller)
}

/// Validates incoming frames and passes them to the room, until the connection must close.
async fn read_loop(source: &mut Source, membership: &RoomGuard<'_>, cursor: &Mutex<Cursor>) -> CloseReason {
    let mut limiter = frame_rate_limiter(membership.role);
    let max_bytes = max_frame_bytes(membership.role);
    let idle_timeout = if is_observer(membership.role) { OBSERVER_TIMEOUT } else { IDLE_TIMEOUT };
    loop {
        let bytes = match timeout(idle_timeout, next_frame(source)).await {
            Err(_) => {
                let text = format!("nothing was received for {} seconds", idle_timeout.as_secs());
                return Some(ErrorCode::TooSlow.with_message(text));
            }
            Ok(ControlFlow::Break(close_reason)) => return close_reason,
            Ok(ControlFlow::Continue(None)) => continue,
            Ok(ControlFlow::Continue(Some(bytes))) => bytes,
        };
        if !limiter.try_acquire(Instant::now()) {
            return Some(ErrorCode::TooFast.with_message("the frame rate limit for this role was exceeded"));
        }
        let result = match Frame::decode_within(&bytes, max_bytes) {
            Ok(frame) => membership.room.handle_frame(membership.role, membership.connection_id, frame, cursor),
            Err(error) => Err(error.code().with_message(error.to_string())),
        };
        if let Err(problem) = result {
            return Some(problem);
        }
    }
}

/// Sends pings, queued frames and batches of records, until the connection must close.
async fn write_loop(
    sink: &mut Sink,
    membership: &RoomGuard<'_>,
    cursor: &Mutex<Cursor>,
    mut outgoing_frames: mpsc::Receiver<Bytes>,
) -> CloseReason {
    let receives_records = is_observer(membership.role);
    let write_timeout = if receives_records { OBSERVER_TIMEOUT } else { WRITE_TIMEOUT };
    let mut batches = interval(Duration::from_secs(1) / BATCHES_PER_SECOND);
    batches.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut pings = interval_at((Instant::now() + PING_INTERVAL).into(), PING_INTERVAL);
    loop {
        let flow = tokio::select! {
            // Pings go first. For a slow observer a batch is always due, and without pings it would time out as idle.
            biased;
            _ = pings.tick() => send_within(write_timeout, sink.send(Message::Ping(Bytes::new()))).await,
            Some(frame) = outgoing_frames.recv() => send_all(sink, [frame], &mut outgoing_frames, write_timeout).await,
            _ = batches.tick(), if receives_records => {
                send_all(sink, membership.room.next_frames(cursor), &mut outgoing_frames, write_timeout).await
            }
        };
        if let ControlFlow::Break(close_reason) = flow {
            return close_reason;
        }
    }
}

/// Sends `frames` and any queued frames, then flushes once.
async fn send_all(
    sink: &mut Sink,
    frames: impl IntoIterator<Item = Bytes>,
    outgoing_frames: &mut mpsc::Receiver<Bytes>,
    write_timeout: Duration,
) -> ControlFlow<CloseReason> {
    for frame in frames {
        send_within(write_timeout, sink.feed(Message::Binary(frame))).await?;
    }
    while let Ok(frame) = outgoing_frames.try_recv() {
        send_within(write_timeout, sink.feed(Message::Binary(frame))).await?;
    }
    send_within(write_timeout, sink.flush()).await
}

async fn send_within(
    write_timeout: Duration,
    send: impl Future<Output = Result<(), axum::Error>>,
) -> ControlFlow<CloseReason> {
    match timeout(write_timeout, send).await {
        Ok(Ok(())) => ControlFlow::Continue(()),
        Ok(Err(_)) => ControlFlow::Break(None),
        Err(_) => ControlFlow::Break(Some(ErrorCode::TooSlow.with_message("timed out while sending a frame"))),
    }
}
