//! The sizes of a node's queues and caches, so that a simulator can check their limits.

/// The current size of one queue or cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BufferUsage {
    /// The buffer's name in messages, such as "reply cache".
    pub name: &'static str,
    /// The size of the content. It is measured from the content, so that it also reveals a wrong running total.
    pub bytes: u64,
    /// The size that the content never exceeds under the node's settings.
    pub limit_bytes: u64,
}
