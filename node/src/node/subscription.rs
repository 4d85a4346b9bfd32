//! The stream of applied commands.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::task::{self, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use quorumscope_core::driver::{STALL_TIMEOUT, Stall};
use quorumscope_core::machine::user::{Observer, StateChange, decode_command, decode_output};
use quorumscope_core::machine::{Context, EncodingError, StateMachine};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::os::lock;
use crate::runtime::handle::Handle;

/// The maximum size of the updates that one subscriber has not read, in bytes.
const MAX_UNREAD_BYTES: usize = 64 << 20;

/// The memory charged for each update in addition to its command and output.
const UPDATE_OVERHEAD_BYTES: usize = 128;

/// The interval at which a node with subscribers checks for a stall.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A change to a node's state. Read the state again after an update of a kind that you do not know.
///
/// ```compile_fail,E0004
/// # use quorumscope_node::*;
/// fn is_command<S: StateMachine>(update: Update<S>) -> bool {
///     // A later release may add variants, so this match needs an arm `_`.
///     match update {
///         Update::Applied { .. } => true,
///         Update::Expired(_) | Update::Restored => false,
///     }
/// }
/// ```
#[non_exhaustive]
pub enum Update<S: StateMachine> {
    /// The node applied a command. Retries of a command do not appear again.
    #[non_exhaustive]
    Applied {
        /// The command's index and log time.
        context: Context,
        /// The command.
        command: S::Command,
        /// The value that [`StateMachine::apply`] returned.
        output: S::Output,
    },
    /// Data has expired.
    Expired(Expiry<S::Output>),
    /// The whole state has changed, so read it again. Either a snapshot replaced it because the node had fallen behind,
    /// and the commands in between are not reported, or a new version became active.
    Restored,
}

/// One call of [`StateMachine::on_expiry`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Expiry<T> {
    /// The position in the log. Everything up to its time has expired.
    pub context: Context,
    /// What has expired, as the method described it. Empty if the state machine implements only `expire`.
    pub outputs: Vec<T>,
}

/// An error in a [`Subscription`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// More than 64 MiB of updates were unread, so the subscription has ended.
    #[error("the subscriber fell too far behind; subscribe again")]
    Lagged,
    /// The output of an applied command cannot be decoded.
    #[error("an output cannot be decoded: {0}")]
    InvalidOutput(#[from] EncodingError),
    /// The node is not keeping up with its cluster, so the state that the updates describe may be out of date. The
    /// error repeats every few seconds. The subscription stays open, and continues without a gap if the node recovers.
    #[error("updates are delayed: {0}")]
    Stalled(Stall),
}

/// The commands that a node applies, in log order. It ends when the node stops.
///
/// The node never waits for a subscriber. See [`Handle::subscribe`](crate::Handle::subscribe).
pub struct Subscription<S> {
    updates: mpsc::UnboundedReceiver<RawUpdate>,
    unread_bytes: Arc<AtomicUsize>,
    machine: PhantomData<fn(S)>,
}

#[derive(Clone)]
enum RawUpdate {
    Applied { context: Context, command: Bytes, result: Bytes },
    Expired { context: Context, results: Vec<Bytes> },
    Restored,
    Lagged,
    Stalled(Stall),
}

impl RawUpdate {
    fn memory_bytes(&self) -> usize {
        match self {
            Self::Applied { command, result, .. } => UPDATE_OVERHEAD_BYTES + command.len() + result.len(),
            Self::Expired { results, .. } => {
                UPDATE_OVERHEAD_BYTES + results.iter().map(|result| size_of::<Bytes>() + result.len()).sum::<usize>()
            }
            Self::Restored | Self::Lagged | Self::Stalled(_) => UPDATE_OVERHEAD_BYTES,
        }
    }
}

#[derive(Default)]
pub(super) struct Subscribers {
    list: Mutex<Vec<Subscriber>>,
}

struct Subscriber {
    queue: mpsc::UnboundedSender<RawUpdate>,
    /// The size of the updates in `queue`.
    unread_bytes: Arc<AtomicUsize>,
}

impl Subscribers {
    /// Returns an empty list and the observer that owns it. Subscriptions end when the observer is dropped.
    pub(super) fn new() -> (Weak<Self>, Observer) {
        let subscribers = Arc::new(Self::default());
        (Arc::downgrade(&subscribers), Box::new(move |change| subscribers.publish(change)))
    }

    /// Reports the stalls of `replica` until it stops, and then ends all subscriptions.
    pub(super) async fn supervise(weak_subscribers: Weak<Self>, replica: Handle) {
        let report_stalls = async {
            loop {
                sleep(STALL_CHECK_INTERVAL).await;
                let has_subscribers =
                    weak_subscribers.upgrade().is_some_and(|subscribers| !lock(&subscribers.list).is_empty());
                if has_subscribers
                    && let Some(stall) = replica.observe().await.and_then(|observation| observation.stall)
                {
                    if let Some(subscribers) = weak_subscribers.upgrade() {
                        subscribers.send(|| RawUpdate::Stalled(stall));
                    }
                    sleep(STALL_TIMEOUT).await;
                }
            }
        };
        tokio::select! {
            _ = replica.failure() => {}
            () = report_stalls => {}
        }
        if let Some(subscribers) = weak_subscribers.upgrade() {
            lock(&subscribers.list).clear();
        }
    }

    fn publish(&self, change: StateChange<'_>) {
        self.send(|| match change {
            StateChange::Applied { context, command, result } => {
                RawUpdate::Applied { context, command: Bytes::copy_from_slice(command), result: result.clone() }
            }
            StateChange::Expired { context, results } => RawUpdate::Expired { context, results: results.to_vec() },
            StateChange::Restored => RawUpdate::Restored,
        });
    }

    /// Queues an update for each subscriber. `update` is only called if there is one.
    fn send(&self, update: impl FnOnce() -> RawUpdate) {
        let mut subscribers = lock(&self.list);
        if subscribers.is_empty() {
            return;
        }
        let update = update();
        subscribers.retain(|subscriber| {
            let unread_bytes = subscriber.unread_bytes.fetch_add(update.memory_bytes(), Relaxed);
            if unread_bytes > MAX_UNREAD_BYTES {
                let _ = subscriber.queue.send(RawUpdate::Lagged);
                return false;
            }
            subscriber.queue.send(update.clone()).is_ok()
        });
    }
}

impl<S: StateMachine> Subscription<S> {
    pub(super) fn new(subscribers: &Weak<Subscribers>) -> Self {
        let (queue, updates) = mpsc::unbounded_channel();
        let unread_bytes = Arc::new(AtomicUsize::new(0));
        if let Some(subscribers) = subscribers.upgrade() {
            let mut subscribers = lock(&subscribers.list);
            subscribers.retain(|subscriber| !subscriber.queue.is_closed());
            subscribers.push(Subscriber { queue, unread_bytes: Arc::clone(&unread_bytes) });
        }
        Self { updates, unread_bytes, machine: PhantomData }
    }

    /// Waits for the next update. Returns `None` once the subscription has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Update<S>, SubscriptionError>> {
        StreamExt::next(self).await
    }

    fn decode(&self, update: &RawUpdate) -> Option<Result<Update<S>, SubscriptionError>> {
        self.unread_bytes.fetch_sub(update.memory_bytes(), Relaxed);
        let decoded = match update {
            RawUpdate::Applied { context, command, result } => match decode_output::<S>(result)? {
                Ok(output) => match decode_command::<S>(command) {
                    Ok(command) => Ok(Update::Applied { context: *context, command, output }),
                    Err(error) => Err(SubscriptionError::InvalidOutput(error)),
                },
                Err(error) => Err(SubscriptionError::InvalidOutput(error)),
            },
            RawUpdate::Expired { context, results } => {
                let outputs: Result<Vec<_>, _> =
                    results.iter().filter_map(|result| decode_output::<S>(result)).collect();
                match outputs {
                    Ok(outputs) => Ok(Update::Expired(Expiry { context: *context, outputs })),
                    Err(error) => Err(SubscriptionError::InvalidOutput(error)),
                }
            }
            RawUpdate::Restored => Ok(Update::Restored),
            RawUpdate::Lagged => Err(SubscriptionError::Lagged),
            RawUpdate::Stalled(stall) => Err(SubscriptionError::Stalled(*stall)),
        };
        Some(decoded)
    }
}

impl<S: StateMachine> Stream for Subscription<S> {
    type Item = Result<Update<S>, SubscriptionError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Option<Self::Item>> {
        self.updates.poll_recv(context).map(|update| self.decode(&update?))
    }
}

impl<S> fmt::Debug for Subscription<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("unread_bytes", &self.unread_bytes).finish_non_exhaustive()
    }
}

impl<S: StateMachine<Command: fmt::Debug, Output: fmt::Debug>> fmt::Debug for Update<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied { context, command, output } => f
                .debug_struct("Applied")
                .field("context", context)
                .field("command", command)
                .field("output", output)
                .finish(),
            Self::Expired(expiry) => f.debug_tuple("Expired").field(expiry).finish(),
            Self::Restored => f.write_str("Restored"),
        }
    }
}
