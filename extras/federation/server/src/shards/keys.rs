//! Revisions, conditional updates, lists and watches on a sharded node.
//!
//! An update goes to the group that serves its key. Lists and watches read the local replicas, after a read barrier in
//! each group has brought them up to date.

use futures_util::future::{join_all, try_join_all};
use quorumscope_core::machine::kv::{ChangeBatch, Cursor, HistoryHold, Item, ListRequest, Page, Update, WatchError};
use quorumscope_core::types::RequestNumber;
use quorumscope_federation::shard::{
    Command, CrossShardView, Group, GroupId, Query, Session, ShardMap, ShardRequest, ShardResponse, Slot,
};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::{Handle, RequestError, wire_id};

/// A prefix for a read that only validates a cursor, and whose changes are discarded.
const UNUSED_PREFIX: &str = "\0";

/// A key namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Sharded,
    Global,
    Local,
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
        let route = self.router_for(scope, &update.key);
        self.request(route, ShardRequest::Command(Command::Update(Box::new(update), request)), deadline).await
    }

    /// Closes a session in the global group, in every shard group and in this node's local group.
    pub(crate) async fn close_session(&self, session: Session, deadline: Instant) -> Result<(), RequestError> {
        let groups =
            [Scope::Sharded, Scope::Global, Scope::Local].into_iter().flat_map(|scope| self.groups_in_scope(scope));
        let close = |group| self.request(move |_| group, ShardRequest::Command(Command::Close(session)), deadline);
        for result in join_all(groups.map(close)).await {
            result?;
        }
        Ok(())
    }

    /// Reads a key linearizably.
    pub(crate) async fn get(
        &self,
        scope: Scope,
        key: String,
        deadline: Instant,
    ) -> Result<(GroupId, Option<Item>), RequestError> {
        match self.request(self.router_for(scope, &key), ShardRequest::Query(Query::Read(key)), deadline).await? {
            (group, ShardResponse::Item(item)) => Ok((group, item)),
            _ => Err(RequestError::Unknown),
        }
    }

    /// Waits until the local replicas have applied all writes that were acknowledged before the call. It queries all
    /// groups at once, so it takes as long as the slowest.
    pub(crate) async fn barrier(&self, scope: Scope, deadline: Instant) -> Result<(), RequestError> {
        let barrier = |group| self.request(move |_| group, ShardRequest::Query(Query::Barrier), deadline);
        try_join_all(self.groups_in_scope(scope).into_iter().map(barrier)).await.map(drop)
    }

    /// Reads one page of keys from the local replicas, with the cursor that follows it. After [`Self::barrier`], each
    /// value has the same freshness guarantee as a get.
    pub(crate) async fn list(
        &self,
        scope: Scope,
        list: ListRequest,
        deadline: Instant,
    ) -> Result<(Page, Cursor), RequestError> {
        self.read_when_no_move_interferes(scope, move |view| Some((view.list(&list)?, view.cursor()?)), deadline).await
    }

    /// Returns a cursor positioned after all writes acknowledged before the call, and a hold on the later changes.
    pub(crate) async fn current_cursor(
        &self,
        scope: Scope,
        deadline: Instant,
    ) -> Result<(Cursor, HistoryHold), RequestError> {
        self.barrier(scope, deadline).await?;
        let cursor_with_hold = |view: &CrossShardView<'_>| {
            let cursor = view.cursor()?;
            let hold = view.hold(&cursor);
            Some((cursor, hold))
        };
        self.read_when_no_move_interferes(scope, cursor_with_hold, deadline).await
    }

    /// Waits until the cursor can advance, returns the next changes, and moves `hold` past them. Returns `None` if the
    /// node has stopped.
    pub(crate) async fn changes(
        &self,
        scope: Scope,
        prefix: &str,
        after: &Cursor,
        hold: &mut HistoryHold,
    ) -> Option<Result<ChangeBatch, WatchError>> {
        let mut applied = self.watch_applied();
        loop {
            let prefix = prefix.to_owned();
            let cursor = after.clone();
            let read = self.local_read(scope, move |view| {
                view.changes(&prefix, &cursor).map(|batch| (view.hold(&batch.next), batch))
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
    pub(crate) async fn check_cursor(&self, scope: Scope, cursor: &Cursor) -> Option<Result<HistoryHold, WatchError>> {
        let cursor = cursor.clone();
        self.local_read(scope, move |view| view.changes(UNUSED_PREFIX, &cursor).map(|_| view.hold(&cursor))).await
    }

    /// Whether the node is running and none of the scope's replicas has stalled.
    pub(crate) async fn is_following(&self, scope: Scope) -> bool {
        let ids = self.groups_in_scope(scope);
        let is_following = self.on_event_loop(move |_, groups| {
            ids.into_iter().filter_map(|id| groups.get(wire_id(id))).all(|replica| replica.stall().is_none())
        });
        is_following.await == Ok(true)
    }

    fn groups_in_scope(&self, scope: Scope) -> Vec<GroupId> {
        match scope {
            Scope::Sharded => (1..=self.shards).map(GroupId::Shard).collect(),
            Scope::Global => vec![GroupId::Global],
            Scope::Local => vec![GroupId::Local(self.node)],
        }
    }

    fn router_for(&self, scope: Scope, key: &str) -> impl Fn(&ShardMap) -> GroupId + use<> {
        let slot = Slot::of_key(key);
        let node = self.node;
        move |map| match scope {
            Scope::Sharded => map.group_of(slot),
            Scope::Global => GroupId::Global,
            Scope::Local => GroupId::Local(node),
        }
    }

    /// Retries `read` on the local replicas until no range move interferes.
    async fn read_when_no_move_interferes<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl Fn(&CrossShardView<'_>) -> Option<T> + Clone + Send + 'static,
        deadline: Instant,
    ) -> Result<T, RequestError> {
        let mut applied = self.watch_applied();
        loop {
            if let Some(response) = self.local_read(scope, read.clone()).await.ok_or(RequestError::Stopped)? {
                return Ok(response);
            }
            let wait_result = timeout_at(deadline, applied.changed()).await;
            wait_result.map_err(|_| RequestError::Moving)?.map_err(|_| RequestError::Stopped)?;
        }
    }

    async fn local_read<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl FnOnce(&CrossShardView<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        let ids = self.groups_in_scope(scope);
        let local_read = self.on_event_loop(move |_, groups| {
            let replicas = ids.into_iter().filter_map(|id| groups.get(wire_id(id))?.machine::<Group>());
            read(&CrossShardView(replicas.map(|group| &group.store).collect()))
        });
        local_read.await.ok()
    }

    /// Returns a receiver that signals when a group applies entries after this call.
    fn watch_applied(&self) -> watch::Receiver<()> {
        let mut applied = self.applied.clone();
        applied.mark_unchanged();
        applied
    }
}
