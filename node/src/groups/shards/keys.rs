//! Revisions, conditional updates, lists and watches on a sharded node.
//!
//! An update goes to the group that serves its key. Lists and watches read the local replicas, after a read barrier in
//! each group has brought them up to date.
//!
//! Older releases cannot apply an `Update`, so older data directories use plain writes until the operator upgrades the
//! format. Each group then upgrades on the first request that needs it.

use core::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use quorumscope_core::machine::kv::{
    Action, Changes, Condition, Cursor, Item, List, Page, REVISIONS_FORMAT, Update, WatchError,
};
use quorumscope_core::types::{NodeId, RequestNumber};
use quorumscope_federation::shard::{
    Across, Answer, Command, Group, GroupId, Map, Query, Question, Session, Slot, Write,
};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

use super::event_loop::Control;
use super::{Failed, Handle, number};
use crate::groups::Groups;
use crate::setup::config::NodeConfig;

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
    /// Whether this node's settings allow the newer format.
    offers: bool,
    /// Whether the logs may contain entries that older releases cannot apply.
    is_upgraded: AtomicBool,
    /// Whether all members support the newer format.
    may_upgrade: AtomicBool,
    /// Whether the format upgrade has been passed on to this node's stores.
    is_raised: AtomicBool,
    /// Signals that a group has applied entries.
    pub(super) applied: watch::Sender<()>,
}

/// A closure that reads the replicas on the event loop.
pub(super) struct Look(pub(super) Box<Reader>);

type Reader = dyn FnOnce(&Groups<Group>) + Send;

impl fmt::Debug for Look {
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
    ) -> Result<(GroupId, Answer), Failed> {
        let route = self.route(scope, &update.key);
        let is_plain = !self.is_upgraded() && update.condition == Condition::default();
        let command = match update.action {
            Action::Set { value, ttl: None } if is_plain && str::from_utf8(&value).is_ok() => {
                Command::Write(Write { key: update.key, value: Some(value), request })
            }
            Action::Delete if is_plain => Command::Write(Write { key: update.key, value: None, request }),
            _ if self.is_upgraded() => Command::Update(Box::new(update), request),
            _ => return Err(Failed::OldFormat),
        };
        self.ask(route, Question::Command(command), deadline).await
    }

    /// Closes a session in the global group, in every shard group and in this node's local group.
    pub(crate) async fn close(&self, session: Session, deadline: Instant) -> Result<(), Failed> {
        if !self.is_upgraded() {
            return Err(Failed::OldFormat);
        }
        let groups = [Scope::Sharded, Scope::Global, Scope::Local].into_iter().flat_map(|scope| self.groups(scope));
        let close = |group| self.ask(move |_| group, Question::Command(Command::Close(session)), deadline);
        futures_util::future::join_all(groups.map(close)).await.into_iter().try_for_each(|closed| closed.map(drop))
    }

    /// Reads a key linearizably.
    pub(crate) async fn get(
        &self,
        scope: Scope,
        key: String,
        deadline: Instant,
    ) -> Result<(GroupId, Option<Item>), Failed> {
        match self.ask(self.route(scope, &key), Question::Query(Query::Read(key)), deadline).await? {
            (group, Answer::Item(item)) => Ok((group, item)),
            _ => Err(Failed::Unknown),
        }
    }

    /// Reads one page of keys. Each value has the same freshness guarantee as a get.
    pub(crate) async fn list(&self, scope: Scope, list: List, deadline: Instant) -> Result<Page, Failed> {
        self.settled(scope, move |across| across.list(&list), deadline).await
    }

    /// Returns a cursor positioned after all writes acknowledged before the call.
    pub(crate) async fn cursor(&self, scope: Scope, deadline: Instant) -> Result<Cursor, Failed> {
        let upgraded = self.look(scope, |across| across.0.iter().map(|store| store.is_upgraded()).collect::<Vec<_>>());
        let upgraded = upgraded.await.ok_or(Failed::Stopped)?;
        for (group, _) in self.groups(scope).into_iter().zip(upgraded).filter(|(_, done)| !done && self.is_upgraded()) {
            // This is an internal command, so the client's own request has no unknown outcome.
            let refusal = |failed| if failed == Failed::Unknown { Failed::NoLeader } else { failed };
            self.ask(|_| group, Question::Command(Command::Upgrade), deadline).await.map_err(refusal)?;
        }
        self.settled(scope, |across| across.cursor(), deadline).await
    }

    /// Waits until the cursor can advance and returns the next changes. Returns `None` if the node has stopped.
    pub(crate) async fn changes(
        &self,
        scope: Scope,
        prefix: &str,
        after: &Cursor,
    ) -> Option<Result<Changes, WatchError>> {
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

    /// Whether the logs accept entries that older releases cannot apply.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.shared.is_upgraded.load(Relaxed)
    }

    /// Permanently upgrades the format. Returns `false` unless all members support it.
    pub(crate) async fn upgrade(&self, deadline: Instant) -> Result<bool, Failed> {
        if !self.is_upgraded() && !self.shared.may_upgrade.load(Relaxed) {
            return Ok(false);
        }
        self.ask(|_| GroupId::Global, Question::Command(Command::Upgrade), deadline).await?;
        Ok(true)
    }

    fn groups(&self, scope: Scope) -> Vec<GroupId> {
        match scope {
            Scope::Sharded => (1..=self.shared.shards).map(GroupId::Shard).collect(),
            Scope::Global => vec![GroupId::Global],
            Scope::Local => vec![GroupId::Local(self.shared.node)],
        }
    }

    fn route(&self, scope: Scope, key: &str) -> impl Fn(&Map) -> GroupId + use<> {
        let (slot, node) = (Slot::of(key), self.shared.node);
        move |map| match scope {
            Scope::Sharded => map.group_of(slot),
            Scope::Global => GroupId::Global,
            Scope::Local => GroupId::Local(node),
        }
    }

    /// Runs a read barrier in each group, then retries `read` until no range move interferes.
    async fn settled<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl Fn(&Across<'_>) -> Option<T> + Clone + Send + 'static,
        deadline: Instant,
    ) -> Result<T, Failed> {
        for group in self.groups(scope) {
            self.ask(|_| group, Question::Query(Query::Barrier), deadline).await?;
        }
        let mut applied = self.shared.applied.subscribe();
        loop {
            if let Some(answer) = self.look(scope, read.clone()).await.ok_or(Failed::Stopped)? {
                return Ok(answer);
            }
            let waited = timeout_at(deadline, self.until_applied(&mut applied)).await;
            waited.map_err(|_| Failed::Moving)?.ok_or(Failed::Stopped)?;
        }
    }

    async fn until_applied(&self, applied: &mut watch::Receiver<()>) -> Option<()> {
        tokio::select! {
            changed = applied.changed() => changed.ok(),
            () = self.control.closed() => None,
        }
    }

    async fn changes_now(&self, scope: Scope, prefix: &str, after: &Cursor) -> Option<Result<Changes, WatchError>> {
        let (prefix, after) = (prefix.to_owned(), after.clone());
        self.look(scope, move |across| across.changes(&prefix, &after)).await
    }

    async fn look<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl FnOnce(&Across<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        let (ids, (caller, answer)) = (self.groups(scope), oneshot::channel());
        let look = move |groups: &Groups<Group>| {
            let stores = ids.into_iter().filter_map(|id| groups.get(number(id))).map(|group| &group.machine().store);
            drop(caller.send(read(&Across(stores.collect()))));
        };
        self.control.send(Control::Look(Look(Box::new(look)))).await.ok()?;
        answer.await.ok()
    }
}

impl Shared {
    pub(super) fn new(config: &NodeConfig, shards: u16, groups: &Groups<Group>) -> Self {
        let (node, offers) = (config.node.id, config.offered_format() >= REVISIONS_FORMAT);
        let (is_upgraded, may_upgrade, is_raised, applied) = Default::default();
        let shared = Self { node, shards, offers, is_upgraded, may_upgrade, is_raised, applied };
        shared.review(groups);
        shared
    }

    /// Updates the format flags. Once a group is upgraded, also upgrades the stores so that older releases reject them.
    pub(super) fn review(&self, groups: &Groups<Group>) {
        let Some(global) = groups.get(number(GroupId::Global)).filter(|_| !self.is_raised.load(Relaxed)) else {
            return;
        };
        if groups.iter().any(|(_, group)| group.machine().store.is_upgraded()) {
            groups.iter().for_each(|(_, group)| group.writer.set_format(REVISIONS_FORMAT));
            self.is_raised.store(true, Relaxed);
            return self.is_upgraded.store(true, Relaxed);
        }
        let (peers, own) = (groups.peers().list(), global.disk().usage().format);
        let others = global.raft().membership().members().filter(|member| *member != self.node);
        let offer = |member| Some(peers.iter().find(|peer| peer.node == member)?.max_format? >= REVISIONS_FORMAT);
        let offers: Vec<_> = others.map(offer).collect();
        self.is_upgraded.store(own >= REVISIONS_FORMAT && !offers.contains(&Some(false)), Relaxed);
        self.may_upgrade.store(self.offers && offers.iter().all(|offer| *offer == Some(true)), Relaxed);
    }
}
