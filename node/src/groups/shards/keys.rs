//! Revisions, conditional updates, lists and watches on a sharded node.
//!
//! An update goes to the group that serves its key. Lists and watches read the local replicas, after a read barrier in
//! each group has brought them up to date.

use core::fmt;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::Relaxed;

use quorumscope_core::machine::kv::{ChangeBatch, Cursor, Item, ListRequest, Page, Update, WatchError};
use quorumscope_core::types::{NodeId, RequestNumber};
use quorumscope_federation::shard::{
    Command, CrossShardView, Group, GroupId, Query, Session, ShardMap, ShardRequest, ShardResponse, Slot,
};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

use super::event_loop::Control;
use super::{Handle, RequestError, number};
use crate::groups::Groups;

/// A key namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Sharded,
    Global,
    Local,
}

/// State shared between the handles and the event loop.
#[derive(Debug)]
pub(crate) struct Shared {
    node: NodeId,
    shards: u16,
    /// The disk format that this node's stores were last told to use.
    format: AtomicU8,
    /// Signals that a group has applied entries.
    pub(super) applied: watch::Sender<()>,
}

/// A closure that reads the replicas on the event loop.
pub(super) struct LocalRead(pub(super) Box<Reader>);

type Reader = dyn FnOnce(&Groups<Group>) + Send;

impl fmt::Debug for LocalRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Look")
    }
}

impl Handle {
    /// Updates a key if the condition holds. The response is `Written`, `NoSession` or `Outdated`.
    pub(crate) async fn update(
        &self,
        scope: Scope,
        update: Update,
        request: Option<(Session, RequestNumber)>,
        deadline: Instant,
    ) -> Result<(GroupId, ShardResponse), RequestError> {
        let route = self.route(scope, &update.key);
        self.request(route, ShardRequest::Command(Command::Update(Box::new(update), request)), deadline).await
    }

    /// Closes a session in the global group, in every shard group and in this node's local group.
    pub(crate) async fn close(&self, session: Session, deadline: Instant) -> Result<(), RequestError> {
        let groups = [Scope::Sharded, Scope::Global, Scope::Local].into_iter().flat_map(|scope| self.groups(scope));
        let close = |group| self.request(move |_| group, ShardRequest::Command(Command::Close(session)), deadline);
        futures_util::future::join_all(groups.map(close)).await.into_iter().try_for_each(|closed| closed.map(drop))
    }

    /// Reads a key linearizably.
    pub(crate) async fn get(
        &self,
        scope: Scope,
        key: String,
        deadline: Instant,
    ) -> Result<(GroupId, Option<Item>), RequestError> {
        match self.request(self.route(scope, &key), ShardRequest::Query(Query::Read(key)), deadline).await? {
            (group, ShardResponse::Item(item)) => Ok((group, item)),
            _ => Err(RequestError::Unknown),
        }
    }

    /// Reads one page of keys. Each value has the same freshness guarantee as a get.
    pub(crate) async fn list(&self, scope: Scope, list: ListRequest, deadline: Instant) -> Result<Page, RequestError> {
        self.read_stable(scope, move |across| across.list(&list), deadline).await
    }

    /// Returns a cursor positioned after all writes acknowledged before the call.
    pub(crate) async fn cursor(&self, scope: Scope, deadline: Instant) -> Result<Cursor, RequestError> {
        self.read_stable(scope, |across| across.cursor(), deadline).await
    }

    /// Waits until the cursor can advance and returns the next changes. Returns `None` if the node has stopped.
    pub(crate) async fn changes(
        &self,
        scope: Scope,
        prefix: &str,
        after: &Cursor,
    ) -> Option<Result<ChangeBatch, WatchError>> {
        let mut applied = self.shared.applied.subscribe();
        loop {
            match self.changes_now(scope, prefix, after).await? {
                Ok(run) if run.next == *after => self.until_applied(&mut applied).await?,
                result => return Some(result),
            }
        }
    }

    /// Checks that a watch can start at `cursor`. Returns `None` if the node has stopped.
    pub(crate) async fn check_cursor(&self, scope: Scope, cursor: &Cursor) -> Option<Result<(), WatchError>> {
        Some(self.changes_now(scope, "\0", cursor).await?.map(drop))
    }

    fn groups(&self, scope: Scope) -> Vec<GroupId> {
        match scope {
            Scope::Sharded => (1..=self.shared.shards).map(GroupId::Shard).collect(),
            Scope::Global => vec![GroupId::Global],
            Scope::Local => vec![GroupId::Local(self.shared.node)],
        }
    }

    fn route(&self, scope: Scope, key: &str) -> impl Fn(&ShardMap) -> GroupId + use<> {
        let (slot, node) = (Slot::of(key), self.shared.node);
        move |map| match scope {
            Scope::Sharded => map.group_of(slot),
            Scope::Global => GroupId::Global,
            Scope::Local => GroupId::Local(node),
        }
    }

    /// Runs a read barrier in each group, then retries `read` until no range move interferes.
    async fn read_stable<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl Fn(&CrossShardView<'_>) -> Option<T> + Clone + Send + 'static,
        deadline: Instant,
    ) -> Result<T, RequestError> {
        for group in self.groups(scope) {
            self.request(|_| group, ShardRequest::Query(Query::Barrier), deadline).await?;
        }
        let mut applied = self.shared.applied.subscribe();
        loop {
            if let Some(response) = self.local_read(scope, read.clone()).await.ok_or(RequestError::Stopped)? {
                return Ok(response);
            }
            let waited = timeout_at(deadline, self.until_applied(&mut applied)).await;
            waited.map_err(|_| RequestError::Moving)?.ok_or(RequestError::Stopped)?;
        }
    }

    async fn until_applied(&self, applied: &mut watch::Receiver<()>) -> Option<()> {
        tokio::select! {
            changed = applied.changed() => changed.ok(),
            () = self.control.closed() => None,
        }
    }

    async fn changes_now(&self, scope: Scope, prefix: &str, after: &Cursor) -> Option<Result<ChangeBatch, WatchError>> {
        let (prefix, after) = (prefix.to_owned(), after.clone());
        self.local_read(scope, move |across| across.changes(&prefix, &after)).await
    }

    async fn local_read<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl FnOnce(&CrossShardView<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        let (ids, (caller, response)) = (self.groups(scope), oneshot::channel());
        let local_read = move |groups: &Groups<Group>| {
            let stores = ids.into_iter().filter_map(|id| groups.get(number(id))).map(|group| &group.machine().store);
            drop(caller.send(read(&CrossShardView(stores.collect()))));
        };
        self.control.send(Control::LocalRead(LocalRead(Box::new(local_read)))).await.ok()?;
        response.await.ok()
    }
}

impl Shared {
    pub(super) fn new(node: NodeId, shards: u16) -> Self {
        Self { node, shards, format: AtomicU8::new(0), applied: watch::Sender::default() }
    }

    /// Upgrades the stores of all groups once the global group has applied a format upgrade.
    pub(super) fn follow_format(&self, groups: &Groups<Group>) {
        let level = groups.get(number(GroupId::Global)).map_or(0, |global| global.machine().format());
        if self.format.fetch_max(level, Relaxed) < level {
            for (_, group) in groups.iter() {
                group.writer.set_format(level);
            }
        }
    }
}
