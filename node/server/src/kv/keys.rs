//! Revisions, conditional updates, lists and watches on a single-group node.
//!
//! Updates and gets are state machine operations. Lists and watches read the local replica, so result pages never pass
//! through the log or get cached in a session.

use bytes::Bytes;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::machine::kv::{
    ChangeBatch, CommandResult, Cursor, HistoryHold, Item, KeyValue, ListRequest, Operation, Page, Update, WatchError,
    WriteResult,
};
use quorumscope_core::machine::session::OneOff;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{LogIndex, Term};
use quorumscope_node::runtime::handle::{Command, SessionRequest};

use super::{ExecuteResponse, Handle, decode_response, into_command};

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

/// A read-only view of the store between two steps.
struct StoreView<'a> {
    store: &'a KeyValue,
    index: LogIndex,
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
        self.execute(update.into(), session).await.and_then(update_response)
    }

    /// Like [`Self::update`], as a one-off write. Do not repeat `write` in a cluster that was restored from a backup.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn update_one_off(&self, update: Update, write: OneOff) -> Result<UpdateResponse, ProposeError> {
        let response = self.0.execute_one_off(into_command(update.into()), write).await?;
        update_response(decode_response(response)?)
    }

    /// Reads a key and its revision. Byzantine protocols send all reads through the log, except stale reads.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn get(&self, key: String, consistency: ReadConsistency) -> Result<GetResponse, ProposeError> {
        let command = Command::new(Operation::Read { key }.encode());
        let response = self.0.read(command, consistency).await?;
        get_response(decode_response(response)?)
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
        self.0.read(Command::barrier(), consistency).await?;
        let response = self.read_store(move |view| ListResponse {
            index: view.index,
            page: view.store.list(&list),
            cursor: view.cursor(),
        });
        response.await.ok_or(ProposeError::Stopped)
    }

    /// Returns the cursor just after the last change that this node has applied, and a hold on the later changes.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn cursor(&self) -> Result<(Cursor, HistoryHold), ProposeError> {
        self.read_store(|view| (view.cursor(), view.store.hold(&view.cursor()))).await.ok_or(ProposeError::Stopped)
    }

    /// Waits until the cursor can advance, returns up to about 1 MiB of changes, and moves `hold` past them. Returns
    /// `None` if the node has stopped.
    pub async fn changes(
        &self,
        prefix: &str,
        after: &Cursor,
        hold: &mut HistoryHold,
    ) -> Option<Result<ChangeBatch, WatchError>> {
        let mut applied = self.applied.clone();
        loop {
            applied.mark_unchanged();
            let prefix = prefix.to_owned();
            let cursor = after.clone();
            let read = self.read_store(move |view| {
                view.changes(&prefix, &cursor).map(|batch| (view.store.hold(&batch.next), batch))
            });
            let (next_hold, batch) = match read.await? {
                Ok(result) => result,
                Err(error) => return Some(Err(error)),
            };
            *hold = next_hold;
            if batch.next != *after {
                return Some(Ok(batch));
            }
            applied.changed().await.ok()?;
        }
    }

    /// Checks that a watch can start at `cursor`, and holds the later changes. Returns `None` if the node has stopped.
    pub async fn check_cursor(&self, cursor: &Cursor) -> Option<Result<HistoryHold, WatchError>> {
        let cursor = cursor.clone();
        // No key starts with NUL, so no changes are copied.
        self.read_store(move |view| view.changes("\0", &cursor).map(|_| view.store.hold(&cursor))).await
    }

    async fn read_store<T: Send + 'static>(
        &self,
        read: impl FnOnce(&StoreView<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        self.read_replica(|view, values| read(&StoreView { store: values.machine(), index: view.applied })).await
    }
}

impl StoreView<'_> {
    fn cursor(&self) -> Cursor {
        Cursor::after(self.store.revision_at(self.index))
    }

    fn changes(&self, prefix: &str, after: &Cursor) -> Result<ChangeBatch, WatchError> {
        self.store.changes(prefix, after, self.store.revision_at(self.index))
    }
}

fn update_response(
    ExecuteResponse { index, term, result, .. }: ExecuteResponse,
) -> Result<UpdateResponse, ProposeError> {
    // Any other result means that the request number was already used for another operation.
    let Some(CommandResult::Written { written, previous }) = result else { return Err(ProposeError::Forgotten) };
    Ok(UpdateResponse { index, term, written, previous })
}

fn get_response(ExecuteResponse { index, term, result, .. }: ExecuteResponse) -> Result<GetResponse, ProposeError> {
    // Any other result means that the request number was already used for another operation.
    let Some(CommandResult::Item(item)) = result else { return Err(ProposeError::Forgotten) };
    Ok(GetResponse { index, term, item })
}
