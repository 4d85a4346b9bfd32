//! Connects several relays over core NATS so that they act as one.
//!
//! Each address has one subject per lane: `quorumscope.relay.ROOM.ADDRESS.LANE`. The relays share no state, because the
//! encrypted channels detect duplicates and the consensus protocols tolerate loss.
//!
//! - Each lane has its own connection. On a shared one, large frames for a slow subscriber would delay heartbeats.
//! - Frames are dropped while NATS is disconnected. The client would otherwise deliver them seconds late.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_nats::connection::State;
use async_nats::{Client, ConnectError, ConnectOptions, ServerAddr, SubscribeError, Subscriber};
use bytes::Bytes;
use futures_util::StreamExt as _;
use quorumscope_tabs::frame::{Lane, MAX_FRAME_BYTES};
use quorumscope_tabs::trust::Address;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::{Switch, SwitchSettings};

const SUBJECT_PREFIX: &str = "quorumscope.relay";

/// Queue capacity in frames, for each NATS connection and each subscription.
const QUEUE_FRAMES: usize = 4_096;

/// NATS ping interval. With the client's default, detecting a dead server would take minutes.
const PING_INTERVAL: Duration = Duration::from_secs(1);

/// Error returned when connecting to NATS fails.
#[derive(Debug, thiserror::Error)]
pub enum NatsError {
    /// The server is unreachable or rejected the credentials.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// Subscribing failed because the connection closed immediately.
    #[error(transparent)]
    Subscribe(#[from] SubscribeError),
    /// The server's `max_payload`, given in bytes, is too small for a frame.
    #[error("its max_payload is {0} bytes; raise that to 128KB or more")]
    Payload(usize),
}

/// One connection for each lane.
#[derive(Debug)]
pub(super) struct Nats {
    control: LaneConnection,
    bulk: LaneConnection,
}

#[derive(Debug)]
struct LaneConnection {
    client: Client,
    /// The frames to publish, each with its subject.
    queue: mpsc::Sender<(String, Bytes)>,
}

impl Switch {
    /// Creates a switch that shares its rooms with all other switches on this NATS server. All of them must use the
    /// same token.
    ///
    /// # Errors
    /// Fails if the server is unreachable or its `max_payload` is too small.
    pub async fn over_nats(
        settings: SwitchSettings,
        server: &ServerAddr,
        options: impl Fn() -> ConnectOptions,
    ) -> Result<Arc<Self>, NatsError> {
        let control = connect(server, options()).await?;
        let bulk = connect(server, options()).await?;
        let nats = Nats { control, bulk };
        // All local parties share one broadcast subscription, so NATS sends each broadcast to this relay only once.
        let broadcasts = nats.control.client.subscribe(subject_for("*", None, Lane::Control)).await?;
        let switch = Arc::new(Self { nats: Some(nats), ..Self::new(settings) });
        tokio::spawn(forward_to_parties(broadcasts, Arc::downgrade(&switch), None));
        Ok(switch)
    }
}

async fn connect(server: &ServerAddr, options: ConnectOptions) -> Result<LaneConnection, NatsError> {
    let options = options.name("quorumscope relay").no_echo().ping_interval(PING_INTERVAL);
    let client = options.subscription_capacity(QUEUE_FRAMES).connect(server.clone()).await?;
    let max_payload = client.server_info().max_payload;
    if max_payload < 2 * MAX_FRAME_BYTES {
        return Err(NatsError::Payload(max_payload));
    }

    let (queue, mut outgoing) = mpsc::channel::<(String, Bytes)>(QUEUE_FRAMES);
    let publisher = client.clone();
    tokio::spawn(async move {
        while let Some((subject, frame)) = outgoing.recv().await {
            if publisher.connection_state() == State::Connected {
                // Frame loss is tolerated, so errors are ignored.
                let _ = publisher.publish(subject, frame).await;
            }
        }
    });
    Ok(LaneConnection { client, queue })
}

impl LaneConnection {
    fn is_connected(&self) -> bool {
        self.client.connection_state() == State::Connected
    }
}

impl Nats {
    fn connection(&self, lane: Lane) -> &LaneConnection {
        match lane {
            Lane::Control => &self.control,
            Lane::Bulk => &self.bulk,
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.control.is_connected() && self.bulk.is_connected()
    }

    /// Queues a frame for publishing. Returns `false` if it was dropped because NATS is down or the queue is full.
    pub(super) fn publish(&self, room: &str, to: Option<Address>, lane: Lane, frame: Bytes) -> bool {
        let connection = self.connection(lane);
        if !connection.is_connected() {
            return false;
        }
        connection.queue.try_send((subject_for(room, to, lane), frame)).is_ok()
    }
}

/// Forwards frames that other relays send to `address`, until the returned `JoinSet` is dropped.
///
/// The subscription is sent before the party's first frame on the same NATS connection, so the server registers it
/// before any response can arrive.
pub(super) async fn subscribe(switch: &Arc<Switch>, room: &str, address: Address) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let Some(nats) = &switch.nats else { return tasks };
    let lanes = if matches!(address, Address::Guest(_)) { &[Lane::Control][..] } else { &[Lane::Control, Lane::Bulk] };
    for &lane in lanes {
        let client = &nats.connection(lane).client;
        if let Ok(subscriber) = client.subscribe(subject_for(room, Some(address), lane)).await {
            tasks.spawn(forward_to_parties(subscriber, Arc::downgrade(switch), Some(address)));
        }
    }
    tasks
}

async fn forward_to_parties(mut subscriber: Subscriber, switch: Weak<Switch>, to: Option<Address>) {
    while let Some(message) = subscriber.next().await
        && let Some(switch) = switch.upgrade()
    {
        let room = message.subject.split('.').nth(SUBJECT_PREFIX.split('.').count()).unwrap_or_default();
        switch.deliver_locally(room, to, &message.payload);
    }
}

fn subject_for(room: &str, to: Option<Address>, lane: Lane) -> String {
    let lane_name = if lane == Lane::Bulk { "bulk" } else { "control" };
    match to {
        None => format!("{SUBJECT_PREFIX}.{room}.all.{lane_name}"),
        Some(Address::Host) => format!("{SUBJECT_PREFIX}.{room}.host.{lane_name}"),
        Some(Address::Node(node)) => format!("{SUBJECT_PREFIX}.{room}.{node}.{lane_name}"),
        Some(Address::Guest(guest)) => format!("{SUBJECT_PREFIX}.{room}.g{guest:x}.{lane_name}"),
    }
}
