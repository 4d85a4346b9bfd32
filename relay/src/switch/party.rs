//! Handles one WebSocket connection to the switch.
//!
//! The party must respond to an authentication challenge within a few seconds. After that, its frames are routed and
//! its outgoing queue is drained. A guest can send only to the host, and only the host can broadcast.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_tabs::frame::{self, DownFrame, Lane, MAX_FRAME_BYTES, Registration, RelayRejection, UpFrame};
use quorumscope_tabs::trust::Address;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::{PartyHandle, Switch};
use crate::admission::Permit;
use crate::limits::{CLOSE_TIMEOUT, HELLO_TIMEOUT, IDLE_TIMEOUT, RateLimiter, WRITE_TIMEOUT};

type Sink = SplitSink<WebSocket, Message>;
type Source = SplitStream<WebSocket>;

/// Why a connection ended: an error to send to the party, or `None` if the party disconnected.
type CloseReason = Option<RelayRejection>;

/// The limits of one kind of party.
#[derive(Clone, Copy)]
struct PartyLimits {
    /// The capacity of the outgoing queue.
    queue_frames: usize,
    /// The rate limit for incoming frames. Bursts may be twice as large.
    frames_per_second: u32,
}

const GUEST_LIMITS: PartyLimits = PartyLimits { queue_frames: 32, frames_per_second: 20 };

/// The rate limit is high because a leader replicates to every learner.
const NODE_LIMITS: PartyLimits = PartyLimits { queue_frames: 1_024, frames_per_second: 5_000 };

const HOST_LIMITS: PartyLimits = PartyLimits { queue_frames: 8_192, frames_per_second: 20_000 };

/// WebSocket buffer size. Most frames are small, and the default buffers would use 256 KiB for each of thousands of
/// connections.
const BUFFER_BYTES: usize = 4 << 10;

/// Serves a WebSocket until it ends or the relay stops.
pub(crate) fn open_websocket(
    switch: Arc<Switch>,
    upgrade: WebSocketUpgrade,
    mut stop: watch::Receiver<bool>,
) -> Response {
    let upgrade = upgrade.max_message_size(MAX_FRAME_BYTES).max_frame_size(MAX_FRAME_BYTES);
    upgrade.read_buffer_size(BUFFER_BYTES).write_buffer_size(BUFFER_BYTES).on_upgrade(move |socket| async move {
        let (mut sink, mut source) = socket.split();
        // Browser scripts cannot read the HTTP status of a failed upgrade, so a full relay sends an error frame.
        let mut permit = switch.admission.admit();
        let close_reason = tokio::select! {
            close_reason = run_session(&switch, permit.as_mut(), &mut sink, &mut source) => close_reason,
            _ = stop.wait_for(|stop| *stop) => Some(RelayRejection::Stopping),
        };
        let send_close = async {
            if let Some(rejection) = close_reason {
                switch.counters.rejected_connections.inc();
                sink.send(Message::Binary(frame::encode(&DownFrame::Rejected(rejection)))).await?;
            }
            sink.close().await
        };
        // The party may be gone.
        let _ = timeout(CLOSE_TIMEOUT, send_close).await;
    })
}

async fn run_session(
    switch: &Arc<Switch>,
    permit: Option<&mut Permit>,
    sink: &mut Sink,
    source: &mut Source,
) -> CloseReason {
    let Some(permit) = permit else { return Some(RelayRejection::Full) };
    let mut challenge = [0; 32];
    getrandom::fill(&mut challenge).ok()?;
    let check = |registration: Box<Registration>| {
        let is_valid = registration.is_valid(&challenge, &switch.settings.token);
        if is_valid { Ok(registration) } else { Err(Some(RelayRejection::NotAdmitted)) }
    };
    let handshake = async {
        sink.send(Message::Binary(frame::encode(&DownFrame::Challenge(challenge)))).await.map_err(|_| None)?;
        check(timeout(HELLO_TIMEOUT, first_registration(source)).await.map_err(|_| RelayRejection::TooSlow)??)
    };
    let mut checked = permit.authenticate(handshake).await.unwrap_or(Err(Some(RelayRejection::Full)));

    // Each `Registration` costs two signature checks, so they are strictly rate-limited.
    let mut registration_limiter = RateLimiter::new(2 * GUEST_LIMITS.frames_per_second, 1);
    loop {
        let registration = match checked {
            Ok(registration) => registration,
            Err(close_reason) => return close_reason,
        };
        if !registration_limiter.try_acquire(Instant::now()) {
            return Some(RelayRejection::TooFast);
        }
        checked = serve_party(switch, &registration, sink, source).await.and_then(check);
    }
}

/// Waits for the first `Registration`, skipping any frames left over from the party's previous connection.
async fn first_registration(source: &mut Source) -> Result<Box<Registration>, CloseReason> {
    loop {
        if let UpFrame::Enter(registration) = next_frame(source).await? {
            return Ok(registration);
        }
    }
}

/// Serves the party under the address in `registration` until it sends another `Registration`, which is returned.
async fn serve_party(
    switch: &Arc<Switch>,
    registration: &Registration,
    sink: &mut Sink,
    source: &mut Source,
) -> Result<Box<Registration>, CloseReason> {
    let address = registration.credential.address();
    let (queue, mut outgoing) = mpsc::channel(limits_of(address).queue_frames);
    let (replaced, mut is_replaced) = watch::channel(false);
    // This cannot fail, because the queue is empty.
    let _ = queue.try_send(frame::encode(&DownFrame::Entered(address)));
    let handle = PartyHandle { start_number: registration.start, queue, replaced };
    switch.assign_address(&registration.room, address, handle.clone())?;
    let mut party = Party { switch, room: registration.room.to_string(), address, handle, has_left: true };
    #[cfg(feature = "nats")]
    let _subscription = super::nats::subscribe(switch, &party.room, address).await;

    let next_registration = tokio::select! {
        next_registration = party.read_loop(source) => next_registration,
        close_reason = write_loop(sink, &mut outgoing) => Err(close_reason),
        _ = is_replaced.wait_for(|replaced| *replaced) => Err(Some(RelayRejection::Replaced)),
    };
    let keeps_address = next_registration.as_ref().is_ok_and(|next| next.credential.address() == address);
    party.has_left = !keeps_address;
    next_registration
}

/// A party that holds an address. The address is released on drop.
struct Party<'a> {
    switch: &'a Switch,
    room: String,
    address: Address,
    handle: PartyHandle,
    /// Whether to notify the host on drop. False if the node is only re-authenticating with a new grant.
    has_left: bool,
}

impl Drop for Party<'_> {
    fn drop(&mut self) {
        let was_holder = self.switch.release_address(&self.room, self.address, &self.handle);
        if was_holder && self.has_left && matches!(self.address, Address::Node(_)) {
            self.switch.route(&self.room, Some(Address::Host), Lane::Control, &DownFrame::Gone(self.address));
        }
    }
}

impl Party<'_> {
    async fn read_loop(&self, source: &mut Source) -> Result<Box<Registration>, CloseReason> {
        let from = self.address;
        let frames_per_second = limits_of(from).frames_per_second;
        let mut limiter = RateLimiter::new(2 * frames_per_second, frames_per_second);
        loop {
            let frame = match timeout(IDLE_TIMEOUT, next_frame(source)).await {
                Ok(result) => result?,
                Err(_) => return Err(Some(RelayRejection::TooSlow)),
            };
            if !limiter.try_acquire(Instant::now()) {
                return Err(Some(RelayRejection::TooFast));
            }
            match frame {
                UpFrame::Enter(registration) => return Ok(registration),
                UpFrame::Ping => drop(self.handle.queue.try_send(frame::encode(&DownFrame::Pong))),
                UpFrame::Send { to, lane, packet } if may_send_to(from, to) => {
                    self.switch.route(&self.room, Some(to), lane, &DownFrame::Deliver { from, packet });
                }
                UpFrame::Broadcast(bytes) if from == Address::Host => {
                    self.switch.route(&self.room, None, Lane::Control, &DownFrame::Broadcast(bytes));
                }
                // Not an error: a tab whose node ID was just revoked may still be responding to its former peers.
                UpFrame::Send { .. } => {}
                UpFrame::Broadcast(_) => return Err(Some(RelayRejection::Malformed)),
            }
        }
    }
}

fn may_send_to(from: Address, to: Address) -> bool {
    matches!((from, to), (Address::Host, _) | (_, Address::Host) | (Address::Node(_), Address::Node(_)))
}

fn limits_of(address: Address) -> PartyLimits {
    match address {
        Address::Guest(_) => GUEST_LIMITS,
        Address::Node(_) => NODE_LIMITS,
        Address::Host => HOST_LIMITS,
    }
}

/// Returns the next frame. WebSocket pings and pongs are skipped, because they do not prove that the tab's script is
/// still running.
async fn next_frame(source: &mut Source) -> Result<UpFrame, CloseReason> {
    loop {
        match source.next().await {
            Some(Ok(Message::Binary(bytes))) => return frame::decode(&bytes).ok_or(Some(RelayRejection::Malformed)),
            Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
            Some(Ok(Message::Text(_))) => return Err(Some(RelayRejection::Malformed)),
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(None),
        }
    }
}

async fn write_loop(sink: &mut Sink, outgoing: &mut mpsc::Receiver<Bytes>) -> CloseReason {
    while let Some(first_frame) = outgoing.recv().await {
        let send_all = async {
            sink.feed(Message::Binary(first_frame)).await?;
            for _ in 0..outgoing.len() {
                let Ok(bytes) = outgoing.try_recv() else { break };
                sink.feed(Message::Binary(bytes)).await?;
            }
            sink.flush().await
        };
        match timeout(WRITE_TIMEOUT, send_all).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return None,
            Err(_) => return Some(RelayRejection::TooSlow),
        }
    }
    None
}
