//! Revisions, conditions, lists and watches of an ordinary node.
//!
//! An update and a get are operations of the state machine. Lists and watches read this node's own replica, so no page
//! passes through the log or stays in a session.
//!
//! Older releases cannot apply an update. A new data folder raises the cluster's format before its first update. An older
//! folder waits for the operator, and writes the plain operations until then.

use core::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use quorumscope_core::machine::kv::{
    Action, Answer, Changes, Condition, Cursor, FORMAT_KEY, Item, KeyValue, List, Operation, Page, REVISIONS_FORMAT,
    Update, WatchError, Written,
};
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::types::{LogIndex, Span, Term, Wall};
use tokio::sync::{Mutex, oneshot};

use super::event_loop::EventLoop;
use crate::net::peers::Peers;
use crate::node::handle::{Control, Executed, Handle, InSession};
use crate::node::propose::ProposeError;
use crate::node::protocols::Native;
use crate::os::clock::unix_now_us;

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Updated {
    /// The index of its entry.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// Whether it happened. The revision is 0 while the cluster's format has none.
    pub written: Written,
    /// The value that it replaced or deleted.
    pub previous: Option<Bytes>,
}

/// The result of a get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The index of the state that answered.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// `None` if the key has no value.
    pub item: Option<Item>,
}

/// The result of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The index of the state that answered.
    pub index: LogIndex,
    /// The keys.
    pub page: Page,
    /// A watch from here hears exactly the changes after that state.
    pub cursor: Cursor,
}

/// What the handles of a node know without asking its event loop.
#[derive(Debug, Default)]
pub(crate) struct Numbering {
    has_revisions: AtomicBool,
    /// Held while a request raises the format, so that the others add no entry.
    raising: Mutex<()>,
}

/// Whether the log may take the entries of [`REVISIONS_FORMAT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Raised,
    /// This node has a new folder, and knows of no older member.
    Raisable,
    Old,
}

/// The replica between two steps.
struct View<'a> {
    store: &'a KeyValue,
    index: LogIndex,
    format: Format,
}

/// Reads the replica on the event loop.
pub(crate) struct Look(Box<dyn FnOnce(&View<'_>) + Send>);

impl fmt::Debug for Look {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Look")
    }
}

impl Handle {
    /// Changes a key through the log, if the condition holds.
    ///
    /// # Errors
    /// As for [`Self::execute`]. [`ProposeError::OldFormat`]: older releases have no such update.
    pub async fn update(&self, update: Update, session: Option<InSession>) -> Result<Updated, ProposeError> {
        let operation =
            if self.upgrade().await? { update.into() } else { plain(update).ok_or(ProposeError::OldFormat)? };
        let Executed { index, term, value, answer } = self.execute(operation, session).await?;
        let (written, previous) = match answer {
            Some(Answer::Written { written, previous }) => (written, previous),
            None => (Written::Done { revision: 0, existed: value.is_some() }, value.map(Bytes::from)),
            // The number was used before, for a read.
            Some(_) => return Err(ProposeError::Forgotten),
        };
        Ok(Updated { index, term, written, previous })
    }

    /// Reads a key with its revision. The Byzantine protocols order every read that is not stale through the log.
    ///
    /// # Errors
    /// The node cannot read with this consistency now.
    pub async fn get(&self, key: String, how: ReadHow) -> Result<Found, ProposeError> {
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

    /// Reads one page of keys, from a state that is at least as fresh as a get's.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub async fn list(&self, list: List, how: ReadHow) -> Result<Listed, ProposeError> {
        self.get(FORMAT_KEY.into(), how).await?;
        let listed =
            self.look(move |view| Listed { index: view.index, page: view.store.list(&list), cursor: view.now() });
        listed.await.ok_or(ProposeError::Stopped)
    }

    /// The cursor after all changes that this node has applied.
    ///
    /// # Errors
    /// The node does not run, or the cluster's format keeps no history.
    pub async fn cursor(&self) -> Result<Cursor, ProposeError> {
        let now = self.look(|view| view.keeps_history().then(|| view.now()));
        now.await.ok_or(ProposeError::Stopped)?.ok_or(ProposeError::OldFormat)
    }

    /// Waits until the cursor can move, and returns about 1 MiB of changes at most. `None`: the node has stopped.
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

    /// Whether a watch can begin at this cursor. `None`: the node has stopped.
    pub async fn check_cursor(&self, cursor: &Cursor) -> Option<Result<(), WatchError>> {
        Some(self.changes_now(FORMAT_KEY, cursor).await?.map(drop))
    }

    /// The time that a value has left to live, by this node's wall clock.
    #[must_use]
    pub fn remaining(&self, item: &Item) -> Option<Span> {
        item.remaining(Wall(unix_now_us()))
    }

    /// Raises the format of a new cluster. Returns whether the log takes entries that older releases cannot apply.
    ///
    /// # Errors
    /// The format has to rise, and this node cannot write now. The error is always a refusal.
    pub async fn upgrade(&self) -> Result<bool, ProposeError> {
        let is_raised = || self.numbering.has_revisions.load(Relaxed);
        if is_raised() {
            return Ok(true);
        }
        let format = self.look(|view| view.format).await.ok_or(ProposeError::Stopped)?;
        if format == Format::Raisable {
            let _alone = self.numbering.raising.lock().await;
            if !is_raised() {
                // The caller's own request has not reached the log.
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

    /// A new cluster's first update begins the history, so a watcher may wait for it.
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
        // A store in memory has format 0.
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

/// The same update as an operation of the older releases, if they have one.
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
