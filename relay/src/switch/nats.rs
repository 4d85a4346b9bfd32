//! Several relays as one, over core NATS.
//!
//! Each address has a subject for each lane: `quorumscope.relay.ROOM.ADDRESS.LANE`. The relays share no state, because
//! the sealed channels detect repeats and the protocols repair loss.
//!
//! - Each lane has a connection of its own. On one connection, large frames for a slow subscriber delay heartbeats.
//! - A relay drops frames while it is disconnected. The client would hold them and deliver them seconds late.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_nats::connection::State;
use async_nats::{Client, ConnectError, ConnectOptions, ServerAddr, SubscribeError, Subscriber};
use bytes::Bytes;
use futures_util::StreamExt as _;
use quorumscope_live::frame::{Lane, MAX_FRAME_BYTES};
use quorumscope_live::trust::Address;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::{Switch, SwitchSettings};

const PREFIX: &str = "quorumscope.relay";

/// The frames that wait for one connection to NATS, and for one subscription.
const QUEUE_FRAMES: usize = 4_096;

/// The client's default would notice a dead server only after minutes.
const PING_EVERY: Duration = Duration::from_secs(1);

/// Why a NATS server cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum NatsError {
    /// It does not answer, or refuses the credentials.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The connection has ended at once.
    #[error(transparent)]
    Subscribe(#[from] SubscribeError),
    /// A frame does not fit into one of its messages.
    #[error("its max_payload is {0} bytes; raise that to 128KB or more")]
    Payload(usize),
}

/// One connection for each lane.
#[derive(Debug)]
pub(super) struct Nats([(Client, mpsc::Sender<(String, Bytes)>); 2]);

impl Switch {
    /// A switch that acts as one with all others on this NATS server. They need the same token.
    ///
    /// # Errors
    /// The server does not answer, or its `max_payload` is too small.
    pub async fn over_nats(
        settings: SwitchSettings,
        server: &ServerAddr,
        options: impl Fn() -> ConnectOptions,
    ) -> Result<Arc<Self>, NatsError> {
        let nats = Nats([connect(server, options()).await?, connect(server, options()).await?]);
        // One subscription serves all followers, so NATS sends each bulletin once.
        let bulletins = nats.0[0].0.subscribe(subject("*", None, Lane::Control)).await?;
        let switch = Arc::new(Self { nats: Some(nats), ..Self::new(settings) });
        tokio::spawn(forward(bulletins, Arc::downgrade(&switch), None));
        Ok(switch)
    }
}

async fn connect(
    server: &ServerAddr,
    options: ConnectOptions,
) -> Result<(Client, mpsc::Sender<(String, Bytes)>), NatsError> {
    let options = options.name("quorumscope relay").no_echo().ping_interval(PING_EVERY);
    let client = options.subscription_capacity(QUEUE_FRAMES).connect(server.clone()).await?;
    let limit = client.server_info().max_payload;
    if limit < 2 * MAX_FRAME_BYTES {
        return Err(NatsError::Payload(limit));
    }
    let (queue, mut queued) = mpsc::channel::<(String, Bytes)>(QUEUE_FRAMES);
    let publisher = client.clone();
    tokio::spawn(async move {
        while let Some((subject, frame)) = queued.recv().await {
            if publisher.connection_state() == State::Connected {
                // A frame may be lost.
                let _ = publisher.publish(subject, frame).await;
            }
        }
    });
    Ok((client, queue))
}

impl Nats {
    pub(super) fn is_connected(&self) -> bool {
        self.0.iter().all(|(client, _)| client.connection_state() == State::Connected)
    }

    /// Returns `false` if the frame is lost already.
    pub(super) fn publish(&self, room: &str, to: Option<Address>, lane: Lane, frame: Bytes) -> bool {
        let (client, queue) = &self.0[lane as usize];
        client.connection_state() == State::Connected && queue.try_send((subject(room, to, lane), frame)).is_ok()
    }
}

/// Brings in what other relays send to an address, until the result is dropped.
///
/// The subscription precedes the party's first frame on the same connection, so a server has it before any reply.
pub(super) async fn subscribe(switch: &Arc<Switch>, room: &str, address: Address) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let Some(nats) = &switch.nats else { return tasks };
    let lanes = if matches!(address, Address::Guest(_)) { &[Lane::Control][..] } else { &[Lane::Control, Lane::Bulk] };
    for lane in lanes {
        if let Ok(subscriber) = nats.0[*lane as usize].0.subscribe(subject(room, Some(address), *lane)).await {
            tasks.spawn(forward(subscriber, Arc::downgrade(switch), Some(address)));
        }
    }
    tasks
}

async fn forward(mut subscriber: Subscriber, switch: Weak<Switch>, to: Option<Address>) {
    while let Some(message) = subscriber.next().await
        && let Some(switch) = switch.upgrade()
    {
        let room = message.subject.split('.').nth(PREFIX.split('.').count()).unwrap_or_default();
        switch.deliver(room, to, &message.payload);
    }
}

fn subject(room: &str, to: Option<Address>, lane: Lane) -> String {
    let lane = if lane == Lane::Bulk { "bulk" } else { "control" };
    match to {
        None => format!("{PREFIX}.{room}.all.{lane}"),
        Some(Address::Host) => format!("{PREFIX}.{room}.host.{lane}"),
        Some(Address::Node(node)) => format!("{PREFIX}.{room}.{node}.{lane}"),
        Some(Address::Guest(guest)) => format!("{PREFIX}.{room}.g{guest:x}.{lane}"),
    }
}
