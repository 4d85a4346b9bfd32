//! Revisions, conditional updates, lists and watches on a single-group node.
//!
//! Updates and gets are state machine operations. Lists and watches read the local replica, so result pages never pass
//! through the log or get cached in a session.

use core::fmt;

use bytes::Bytes;
use quorumscope_core::machine::kv::{
    Answer, Changes, Cursor, Item, KeyValue, List, Operation, Page, Update, WatchError, Written,
};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{LogIndex, Term};
use tokio::sync::oneshot;

use super::event_loop::EventLoop;
use crate::node::handle::{BARRIER_KEY, Control, Executed, Handle, InSession};
use crate::node::propose::ProposeError;
use crate::node::protocols::Native;

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Updated {
    /// The index of the update's log entry.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// Whether the update took effect.
    pub written: Written,
    /// The value that was replaced or deleted, if any.
    pub previous: Option<Bytes>,
}

/// The result of a get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The log index at which the read was served.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// The item, or `None` if the key does not exist.
    pub item: Option<Item>,
}

/// The result of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The log index at which the list was served.
    pub index: LogIndex,
    /// One page of matching keys.
    pub page: Page,
    /// A watch from this cursor receives exactly the changes made after the list.
    pub cursor: Cursor,
}

/// A read-only view of the replica between two steps.
struct View<'a> {
    store: &'a KeyValue,
    index: LogIndex,
}

/// A closure that reads the replica on the event loop.
pub(crate) struct Look(Box<dyn FnOnce(&View<'_>) + Send>);

impl fmt::Debug for Look {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Look")
    }
}

impl Handle {
    /// Updates a key through the log if the update's condition holds.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn update(&self, update: Update, session: Option<InSession>) -> Result<Updated, ProposeError> {
        let Executed { index, term, answer, .. } = self.execute(update.into(), session).await?;
        // Any other result means that the request number was already used for another operation.
        let Some(Answer::Written { written, previous }) = answer else { return Err(ProposeError::Forgotten) };
        Ok(Updated { index, term, written, previous })
    }

    /// Reads a key and its revision. Byzantine protocols send all reads through the log, except stale reads.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn get(&self, key: String, how: ReadConsistency) -> Result<Found, ProposeError> {
        self.request(|caller| Control::Read(key, how, caller)).await.and_then(found)
    }

    /// Reads a key through the log.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn get_in_log(&self, key: String, session: Option<InSession>) -> Result<Found, ProposeError> {
        self.execute(Operation::Read { key }, session).await.and_then(found)
    }

    /// Reads one page of keys, with the same freshness guarantee as a get.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub async fn list(&self, list: List, how: ReadConsistency) -> Result<Listed, ProposeError> {
        self.get(BARRIER_KEY.into(), how).await?;
        let listed =
            self.look(move |view| Listed { index: view.index, page: view.store.list(&list), cursor: view.now() });
        listed.await.ok_or(ProposeError::Stopped)
    }

    /// Returns the cursor just after the last change that this node has applied.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn cursor(&self) -> Result<Cursor, ProposeError> {
        self.look(|view| view.now()).await.ok_or(ProposeError::Stopped)
    }

    /// Waits until the cursor can advance and returns up to about 1 MiB of changes. Returns `None`
    /// if the node has stopped.
    pub async fn changes(&self, prefix: &str, after: &Cursor) -> Option<Result<Changes, WatchError>> {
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

    async fn changes_now(&self, prefix: &str, after: &Cursor) -> Option<Result<Changes, WatchError>> {
        let (prefix, after) = (prefix.to_owned(), after.clone());
        self.look(move |view| view.store.changes(&prefix, &after, view.store.revision_at(view.index))).await
    }

    async fn look<T: Send + 'static>(&self, read: impl FnOnce(&View<'_>) -> T + Send + 'static) -> Option<T> {
        let look = |answer: oneshot::Sender<T>| Look(Box::new(move |view| drop(answer.send(read(view)))));
        self.ask(|answer| Control::Look(look(answer))).await
    }
}

impl View<'_> {
    fn now(&self) -> Cursor {
        Cursor::after(self.store.revision_at(self.index))
    }
}

impl<P: Native> EventLoop<P> {
    pub(super) fn on_look(&self, Look(read): Look) {
        read(&View { store: self.executor.values(), index: self.executor.applied() });
    }
}

fn found(Executed { index, term, answer, .. }: Executed) -> Result<Found, ProposeError> {
    // Any other result means that the request number was already used for another operation.
    let Some(Answer::Item(item)) = answer else { return Err(ProposeError::Forgotten) };
    Ok(Found { index, term, item })
}
