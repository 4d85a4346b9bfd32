//! Revisions, conditional updates, lists and watches on a single-group node.
//!
//! Updates and gets are state machine operations. Lists and watches read the local replica, so result pages never pass
//! through the log or get cached in a session.

use core::fmt;

use bytes::Bytes;
use quorumscope_core::machine::kv::{
    ChangeBatch, CommandResult, Cursor, Item, KeyValue, ListRequest, Operation, Page, Update, WatchError, WriteResult,
};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{LogIndex, Term};
use tokio::sync::oneshot;

use super::event_loop::EventLoop;
use crate::node::handle::{BARRIER_KEY, Control, ExecuteResponse, Handle, SessionRequest};
use crate::node::propose::ProposeError;
use crate::node::protocols::NativeProtocol;

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateResponse {
    /// The index of the update's log entry.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// Whether the update took effect.
    pub written: WriteResult,
    /// The value that was replaced or deleted, if any.
    pub previous: Option<Bytes>,
}

/// The result of a get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetResponse {
    /// The log index at which the read was served.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// The item, or `None` if the key does not exist.
    pub item: Option<Item>,
}

/// The result of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListResponse {
    /// The log index at which the list was served.
    pub index: LogIndex,
    /// One page of matching keys.
    pub page: Page,
    /// A watch from this cursor receives exactly the changes made after the list.
    pub cursor: Cursor,
}

/// A read-only view of the replica between two steps.
struct ReplicaView<'a> {
    store: &'a KeyValue,
    index: LogIndex,
}

/// A closure that reads the replica on the event loop.
pub(crate) struct LocalRead(Box<dyn FnOnce(&ReplicaView<'_>) + Send>);

impl fmt::Debug for LocalRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Look")
    }
}

impl Handle {
    /// Updates a key through the log if the update's condition holds.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn update(
        &self,
        update: Update,
        session: Option<SessionRequest>,
    ) -> Result<UpdateResponse, ProposeError> {
        let ExecuteResponse { index, term, result: response, .. } = self.execute(update.into(), session).await?;
        // Any other result means that the request number was already used for another operation.
        let Some(CommandResult::Written { written, previous }) = response else { return Err(ProposeError::Forgotten) };
        Ok(UpdateResponse { index, term, written, previous })
    }

    /// Reads a key and its revision. Byzantine protocols send all reads through the log, except stale reads.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn get(&self, key: String, consistency: ReadConsistency) -> Result<GetResponse, ProposeError> {
        self.request(|caller| Control::Read(key, consistency, caller)).await.and_then(get_response)
    }

    /// Reads a key through the log.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn get_in_log(&self, key: String, session: Option<SessionRequest>) -> Result<GetResponse, ProposeError> {
        self.execute(Operation::Read { key }, session).await.and_then(get_response)
    }

    /// Reads one page of keys, with the same freshness guarantee as a get.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub async fn list(&self, list: ListRequest, consistency: ReadConsistency) -> Result<ListResponse, ProposeError> {
        self.get(BARRIER_KEY.into(), consistency).await?;
        let listed = self.local_read(move |view| ListResponse {
            index: view.index,
            page: view.store.list(&list),
            cursor: view.now(),
        });
        listed.await.ok_or(ProposeError::Stopped)
    }

    /// Returns the cursor just after the last change that this node has applied.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn cursor(&self) -> Result<Cursor, ProposeError> {
        self.local_read(|view| view.now()).await.ok_or(ProposeError::Stopped)
    }

    /// Waits until the cursor can advance and returns up to about 1 MiB of changes. Returns `None`
    /// if the node has stopped.
    pub async fn changes(&self, prefix: &str, after: &Cursor) -> Option<Result<ChangeBatch, WatchError>> {
        let mut applied = self.applied.clone();
        loop {
            applied.mark_unchanged();
            match self.changes_now(prefix, after).await? {
                Ok(run) if run.next == *after => applied.changed().await.ok()?,
                result => return Some(result),
            }
        }
    }

    /// Checks that a watch can start at `cursor`. Returns `None` if the node has stopped.
    pub async fn check_cursor(&self, cursor: &Cursor) -> Option<Result<(), WatchError>> {
        Some(self.changes_now(BARRIER_KEY, cursor).await?.map(drop))
    }

    async fn changes_now(&self, prefix: &str, after: &Cursor) -> Option<Result<ChangeBatch, WatchError>> {
        let (prefix, after) = (prefix.to_owned(), after.clone());
        self.local_read(move |view| view.store.changes(&prefix, &after, view.store.revision_at(view.index))).await
    }

    async fn local_read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReplicaView<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        let local_read =
            |response: oneshot::Sender<T>| LocalRead(Box::new(move |view| drop(response.send(read(view)))));
        self.call(|response| Control::LocalRead(local_read(response))).await
    }
}

impl ReplicaView<'_> {
    fn now(&self) -> Cursor {
        Cursor::after(self.store.revision_at(self.index))
    }
}

impl<P: NativeProtocol> EventLoop<P> {
    pub(super) fn on_local_read(&self, LocalRead(read): LocalRead) {
        read(&ReplicaView { store: self.executor.values(), index: self.executor.applied() });
    }
}

fn get_response(
    ExecuteResponse { index, term, result: response, .. }: ExecuteResponse,
) -> Result<GetResponse, ProposeError> {
    // Any other result means that the request number was already used for another operation.
    let Some(CommandResult::Item(item)) = response else { return Err(ProposeError::Forgotten) };
    Ok(GetResponse { index, term, item })
}
