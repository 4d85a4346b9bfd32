//! How does a client's request reach the agent's host?
//!
//! The voter that holds the client's connection sends the request to the holder that its replica names. It sends it
//! again when the holder changes, when the host refuses, and when no reply comes. The session makes each repetition safe.

use std::collections::BTreeMap;

use quorumscope_core::types::{ClientId, Mono, NodeId, RequestNumber, Span};
use quorumscope_federation::data::MAILBOX;
use quorumscope_federation::node::{Message, Reply, Request};
use quorumscope_federation::types::{AgentId, Epoch};
use tokio::sync::oneshot;

use super::event_loop::{EventLoop, Packet};

/// The pause after a refusal, and after a packet that found no link.
const SOON: Span = Span::from_millis(20);

/// A request without a reply goes out again after this time.
const SILENCE: Span = Span::from_secs(1);

/// A host remembers for so long which voter sent a request. A voter that still waits has repeated it by then.
const REMEMBERED: Span = Span::from_secs(3);

type Key = (ClientId, RequestNumber);

/// The end of a call.
#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) host: NodeId,
    pub(crate) reply: Reply,
}

#[derive(Debug)]
struct Open {
    request: Request,
    /// Whether the client takes a read from a host without a lease.
    takes_stale: bool,
    answer: oneshot::Sender<Answered>,
    /// The holder and the epoch that the replica named at the last look.
    holder: Option<(NodeId, Epoch)>,
    sent: u32,
    /// It has followed a host's word since its last retry. Two hosts that name each other must not cause a storm.
    redirected: bool,
    retry: Mono,
}

/// The API's limit on connections bounds both tables.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// The requests of this node's clients.
    open: BTreeMap<Key, Open>,
    /// No retry is due before this.
    next_retry: Option<Mono>,
    /// The requests that this host has taken, each with its voter and the time of its arrival.
    callers: BTreeMap<Key, (NodeId, Mono)>,
}

impl Calls {
    pub(super) fn next_retry(&self) -> Option<Mono> {
        self.next_retry
    }

    /// The agent of an open call.
    pub(super) fn agent(&self, key: Key) -> Option<AgentId> {
        self.open.get(&key).map(|open| open.request.agent)
    }

    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn sweep(&mut self, now: Mono) {
        self.open.retain(|_, open| !open.answer.is_closed());
        self.callers.retain(|_, (_, since)| now - *since < REMEMBERED);
    }

    fn retry_at(&mut self, key: Key, at: Mono) {
        self.open.entry(key).and_modify(|open| open.retry = at);
        self.next_retry = Some(self.next_retry.map_or(at, |next| next.min(at)));
    }
}

impl EventLoop {
    /// Sends a request until a host answers or the receiver is dropped. It replaces an open call of the same number.
    pub(crate) fn call(&mut self, request: Request, takes_stale: bool) -> oneshot::Receiver<Answered> {
        let (key, (answer, answered)) = ((request.client, request.number), oneshot::channel());
        let open = Open { request, takes_stale, answer, holder: None, sent: 0, redirected: false, retry: Mono(0) };
        self.calls.open.insert(key, open);
        self.route(key, None);
        answered
    }

    pub(super) fn retry_calls(&mut self, now: Mono) {
        if self.calls.next_retry.is_some_and(|next| next <= now) {
            self.route_all(|_, open| open.retry <= now);
            self.calls.next_retry = self.calls.open.values().map(|open| open.retry).min();
        }
    }

    /// The cluster group has applied entries.
    pub(super) fn follow_holders(&mut self) {
        self.route_all(|event_loop, open| open.holder != event_loop.holder(open.request.agent));
    }

    /// A voter's request, or an effect, arrives at this host.
    pub(super) fn on_call(&mut self, from: NodeId, request: Request) {
        let (key, now) = ((request.client, request.number), self.clock.now().mono);
        self.calls.callers.extend((request.client != MAILBOX).then_some((key, (from, now))));
        // Without its program the request would fail, and the session would keep that answer.
        match self.node.program_of(request.agent).filter(|program| !self.installed.has(program)).map(str::to_owned) {
            Some(program) => {
                self.fetch(&program);
                self.reply(key, Reply::Elsewhere(None));
            }
            None => self.node.receive(now, from, Message::Request(request), &mut self.effects),
        }
    }

    /// This host replies to the voter that sent the request last.
    pub(super) fn reply(&mut self, key: Key, reply: Reply) {
        if let Some((voter, _)) = self.calls.callers.remove(&key) {
            self.send(voter, Packet::Reply(key.0, key.1, reply));
        }
    }

    pub(super) fn on_reply(&mut self, host: NodeId, key: Key, reply: Reply) {
        let Some(open) = self.calls.open.get(&key) else { return };
        let is_final = match reply {
            Reply::Elsewhere(Some(holder)) if !open.redirected => return self.route(key, Some(holder)),
            Reply::Elsewhere(_) => false,
            Reply::Answered { stale, .. } => !stale || open.takes_stale,
            // An earlier attempt may still run, so a refusal would be a lie.
            Reply::Overloaded => open.sent == 1,
            Reply::TooLarge | Reply::Expired(_) | Reply::Outdated => true,
        };
        if is_final {
            // The client may have gone.
            drop(self.calls.open.remove(&key).map(|open| open.answer.send(Answered { host, reply })));
        } else {
            self.calls.retry_at(key, self.clock.now().mono + SOON);
        }
    }

    pub(super) fn holder(&self, agent: AgentId) -> Option<(NodeId, Epoch)> {
        self.cluster()?.agents.get(&agent).and_then(|agent| Some((agent.holder()?, agent.epoch)))
    }

    fn route_all(&mut self, is_due: impl Fn(&Self, &Open) -> bool) {
        let due: Vec<_> = self.calls.open.iter().filter(|(_, open)| is_due(self, open)).map(|(key, _)| *key).collect();
        due.into_iter().for_each(|key| self.route(key, None));
    }

    /// Sends a request to the node that a host has named, or else to the holder.
    fn route(&mut self, key: Key, named: Option<NodeId>) {
        let holder = self.calls.open.get(&key).and_then(|open| self.holder(open.request.agent));
        let to = named.or(holder.map(|(node, _)| self.entrance(node)));
        let Some(open) = self.calls.open.get_mut(&key) else { return };
        (open.holder, open.redirected, open.sent) = (holder, named.is_some(), open.sent.saturating_add(1));
        let call = Packet::Call(open.request.clone());
        let pause = if to.is_some_and(|to| self.send(to, call)) { SILENCE } else { SOON };
        self.calls.retry_at(key, self.clock.now().mono + pause);
    }
}
