//! Revisions, conditional updates, lists and watches on a single-group node.
//!
//! Updates and gets are state machine operations. Lists and watches read the local replica, so result pages never pass
//! through the log or get cached in a session.
//!
//! Older releases cannot apply an `Update`. A node with a new data directory upgrades the cluster's format before its
//! first update. One with an older directory writes plain operations until the operator upgrades the format.

use core::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use quorumscope_core::machine::kv::{
    Action, Answer, Changes, Condition, Cursor, FORMAT_KEY, Item, KeyValue, List, Operation, Page, REVISIONS_FORMAT,
    Update, WatchError, Written,
};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{LogIndex, Term};
use tokio::sync::{Mutex, oneshot};

use super::event_loop::EventLoop;
use crate::net::peers::Peers;
use crate::node::handle::{Control, Executed, Handle, InSession};
use crate::node::propose::ProposeError;
use crate::node::protocols::Native;

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Updated {
    /// The index of the update's log entry.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// Whether the update took effect. The revision is 0 if the cluster's format does not support revisions yet.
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

/// Whether revisions are enabled. Shared with the handles, so that they need not query the event loop.
#[derive(Debug, Default)]
pub(crate) struct Numbering {
    has_revisions: AtomicBool,
    /// Held while a request upgrades the format, so that concurrent requests do not append duplicate entries.
    raising: Mutex<()>,
}

/// Whether the log may contain entries that need [`REVISIONS_FORMAT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Raised,
    /// This node has a new data directory and knows of no member that runs an older release.
    Raisable,
    Old,
}

/// A read-only view of the replica between two steps.
struct View<'a> {
    store: &'a KeyValue,
    index: LogIndex,
    format: Format,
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
    /// [`ProposeError::OldFormat`] if the cluster's format does not support this update. Otherwise as for
    /// [`Self::execute`].
    pub async fn update(&self, update: Update, session: Option<InSession>) -> Result<Updated, ProposeError> {
        let operation =
            if self.upgrade().await? { update.into() } else { plain(update).ok_or(ProposeError::OldFormat)? };
        let Executed { index, term, value, answer } = self.execute(operation, session).await?;
        let (written, previous) = match answer {
            Some(Answer::Written { written, previous }) => (written, previous),
            None => (Written::Done { revision: 0, existed: value.is_some() }, value.map(Bytes::from)),
            // The request number was already used for a read.
            Some(_) => return Err(ProposeError::Forgotten),
        };
        Ok(Updated { index, term, written, previous })
    }

    /// Reads a key and its revision. Byzantine protocols send all reads through the log, except stale reads.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn get(&self, key: String, how: ReadConsistency) -> Result<Found, ProposeError> {
        self.request(|caller| Control::Read(key, how, caller)).await.map(found)
    }

    /// Reads a key through the log.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn get_in_log(&self, key: String, session: Option<InSession>) -> Result<Found, ProposeError> {
        let operation = if self.upgrade().await? { Operation::Read { key } } else { Operation::Get { key } };
        self.execute(operation, session).await.map(found)
    }

    /// Reads one page of keys, with the same freshness guarantee as a get.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub async fn list(&self, list: List, how: ReadConsistency) -> Result<Listed, ProposeError> {
        self.get(FORMAT_KEY.into(), how).await?;
        let listed =
            self.look(move |view| Listed { index: view.index, page: view.store.list(&list), cursor: view.now() });
        listed.await.ok_or(ProposeError::Stopped)
    }

    /// Returns the cursor just after the last change that this node has applied.
    ///
    /// # Errors
    /// Fails if the node has stopped or the cluster's format keeps no history.
    pub async fn cursor(&self) -> Result<Cursor, ProposeError> {
        let now = self.look(|view| view.keeps_history().then(|| view.now()));
        now.await.ok_or(ProposeError::Stopped)?.ok_or(ProposeError::OldFormat)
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
        Some(self.changes_now(FORMAT_KEY, cursor).await?.map(drop))
    }

    /// Upgrades the format of a new cluster. Returns whether the log accepts entries that older releases cannot apply.
    ///
    /// # Errors
    /// Fails if the format needs upgrading and this node cannot currently write. The caller's own request has not been
    /// proposed at that point.
    pub async fn upgrade(&self) -> Result<bool, ProposeError> {
        let is_raised = || self.numbering.has_revisions.load(Relaxed);
        if is_raised() {
            return Ok(true);
        }
        let format = self.look(|view| view.format).await.ok_or(ProposeError::Stopped)?;
        if format == Format::Raisable {
            let _alone = self.numbering.raising.lock().await;
            if !is_raised() {
                // The caller's own request has not reached the log, so report a definite rejection.
                let refusal = |error: ProposeError| match error {
                    ProposeError::LeadershipLost | ProposeError::TimedOut => ProposeError::NotLeader { leader: None },
                    other => other,
                };
                self.raise_format(REVISIONS_FORMAT).await.map_err(refusal)?;
                self.numbering.has_revisions.store(true, Relaxed);
            }
        }
        Ok(format != Format::Old)
    }

    async fn changes_now(&self, prefix: &str, after: &Cursor) -> Option<Result<Changes, WatchError>> {
        let (prefix, after) = (prefix.to_owned(), after.clone());
        self.look(move |view| match view.keeps_history() {
            true => view.store.changes(&prefix, &after, view.store.revision_at(view.index)),
            false => Err(WatchError::OldFormat),
        })
        .await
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

    /// Also true for an empty new cluster: its history starts with the first update, which a watcher may wait for.
    fn keeps_history(&self) -> bool {
        let is_empty = || self.store.list(&List { prefix: String::new(), after: None, limit: 1 }).items.is_empty();
        self.format == Format::Raised || self.format == Format::Raisable && is_empty()
    }
}

impl Numbering {
    pub(super) fn publish(&self, store: &KeyValue) {
        self.has_revisions.fetch_or(store.has_revisions(), Relaxed);
    }
}

impl<P: Native> EventLoop<P> {
    pub(super) fn on_look(&self, Look(read): Look) {
        read(&View { store: self.executor.values(), index: self.executor.applied(), format: self.format() });
    }

    pub(super) fn format(&self) -> Format {
        if self.executor.values().has_revisions() {
            return Format::Raised;
        }
        // An in-memory store has format 0.
        let is_old = |level| (1..REVISIONS_FORMAT).contains(&level);
        let members =
            self.peers.iter().flat_map(Peers::list).filter(|peer| self.executor.members().contains(peer.node));
        let mut levels = [self.disk.usage().format].into_iter().chain(members.filter_map(|peer| peer.max_format));
        if levels.any(is_old) { Format::Old } else { Format::Raisable }
    }
}

fn found(Executed { index, term, value, answer }: Executed) -> Found {
    let item = match answer {
        Some(Answer::Item(item)) => item,
        Some(_) | None => value.map(|value| Item { value: value.into(), revision: 0, expires: None }),
    };
    Found { index, term, item }
}

/// Converts an update to the equivalent operation of older releases, if there is one.
fn plain(Update { key, action, condition }: Update) -> Option<Operation> {
    match action {
        _ if condition != Condition::default() => None,
        Action::Set { value, ttl } => {
            let value = String::from_utf8(value.into()).ok()?;
            Some(match ttl {
                Some(ttl) => Operation::SetFor { key, value, ttl },
                None => Operation::Set { key, value },
            })
        }
        Action::Delete => Some(Operation::Delete { key }),
        Action::Renew { .. } => None,
    }
}
