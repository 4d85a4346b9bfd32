//! The order in which a link sends messages once it has a backlog.
//!
//! A link between two nodes sends its messages in order. On a slow link, a snapshot or one large value then delays the
//! heartbeats behind it for longer than an election timeout. So a link with a backlog lets urgent messages bypass its
//! queue. A native node has a second connection for them, and the simulator's network does the same. etcd separates the
//! two kinds of traffic too, by sending snapshots on a connection of their own.
//!
//! A heartbeat has two purposes: it shows that the leader is alive, and its response reveals lost messages. The second
//! works only in order, because a message that is still queued would look lost. So the heartbeat stays in the queue, and
//! a *keep-alive* goes ahead for the first purpose.

/// A link has a backlog if more than this many bytes wait for it or are in transit. They take 33 ms at 1 Mbit/s.
pub const BACKLOG_BYTES: u64 = 4 << 10;

/// The capacity of a link's queue in bytes. The link drops further messages.
pub const LINK_QUEUE_BYTES: u64 = 32 << 20;

/// How a link with a backlog sends a message of type `M`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Priority<M> {
    /// The message waits for the earlier ones.
    Ordered,
    /// The message bypasses the queue.
    Urgent,
    /// The message waits for the earlier ones, and this urgent one is sent as well.
    OrderedWithKeepAlive(M),
}

impl<M> Priority<M> {
    /// [`Self::Urgent`] if `is_urgent`, otherwise [`Self::Ordered`].
    #[must_use]
    pub fn urgent_if(is_urgent: bool) -> Self {
        if is_urgent { Self::Urgent } else { Self::Ordered }
    }

    /// Converts the keep-alive, if there is one.
    pub fn map<N>(self, convert: impl FnOnce(M) -> N) -> Priority<N> {
        match self {
            Self::Ordered => Priority::Ordered,
            Self::Urgent => Priority::Urgent,
            Self::OrderedWithKeepAlive(keep_alive) => Priority::OrderedWithKeepAlive(convert(keep_alive)),
        }
    }
}
