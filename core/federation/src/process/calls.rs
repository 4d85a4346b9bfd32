//! How does a client's request reach the agent's host?
//!
//! The voter that holds the client's connection sends the request to the holder that its replica names. It sends it
//! again when the holder changes, when the host refuses, and when no reply comes. The session makes each repetition safe.

use std::collections::BTreeMap;

use quorumscope_core::types::{ClientId, Mono, NodeId, RequestNumber, Span};

use super::{Answered, Context, Output, Packet, Process};
use crate::data::MAILBOX;
use crate::node::{Message, Reply, Request};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch};

/// The pause after a refusal, and after a packet that found no link.
const SOON: Span = Span::from_millis(20);

/// A request without a reply goes out again after this time.
const SILENCE: Span = Span::from_secs(1);

/// A host remembers for so long which voter sent a request. A voter that still waits has repeated it by then.
const REMEMBERED: Span = Span::from_secs(3);

type Key = (ClientId, RequestNumber);

#[derive(Debug)]
struct Open {
    request: Request,
    /// Whether the client takes a read from a host without a lease.
    takes_stale: bool,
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

    pub(super) fn cancel(&mut self, key: Key) {
        self.open.remove(&key);
    }

    pub(super) fn sweep(&mut self, now: Mono) {
        self.callers.retain(|_, (_, since)| now - *since < REMEMBERED);
    }

    fn retry_at(&mut self, key: Key, at: Mono) {
        self.open.entry(key).and_modify(|open| open.retry = at);
        self.next_retry = Some(self.next_retry.map_or(at, |next| next.min(at)));
    }
}

impl Process {
    pub(super) fn call(&mut self, request: Request, takes_stale: bool, cx: &mut Context) {
        let key = (request.client, request.number);
        // The call that this one replaces may still run.
        let sent = self.calls.open.get(&key).map_or(0, |earlier| earlier.sent);
        let open = Open { request, takes_stale, holder: None, sent, redirected: false, retry: Mono(0) };
        self.calls.open.insert(key, open);
        self.route(key, None, cx);
    }

    pub(super) fn retry_calls(&mut self, cx: &mut Context) {
        let now = cx.now.mono;
        if self.calls.next_retry.is_some_and(|next| next <= now) {
            let due = self.calls.open.iter().filter(|(_, open)| open.retry <= now).map(|(key, _)| *key);
            due.collect::<Vec<_>>().into_iter().for_each(|key| self.route(key, None, cx));
            self.calls.next_retry = self.calls.open.values().map(|open| open.retry).min();
        }
    }

    /// The cluster group has applied entries.
    pub(super) fn follow_holders(&mut self, cx: &mut Context) {
        let moved = self.calls.open.iter().filter(|(_, open)| open.holder != self.holder(open.request.agent, cx));
        moved.map(|(key, _)| *key).collect::<Vec<_>>().into_iter().for_each(|key| self.route(key, None, cx));
    }

    /// A voter's request, or an effect, arrives at this host.
    pub(super) fn on_call(&mut self, from: NodeId, request: Request, cx: &mut Context) {
        let (key, now) = ((request.client, request.number), cx.now.mono);
        self.calls.callers.extend((request.client != MAILBOX).then_some((key, (from, now))));
        // Without its program the request would fail, and the session would keep that answer.
        let is_missing = |program: &&str| !cx.platform.can_run(program) && self.rules.on(Rule::WaitForProgram);
        match self.node.program_of(request.agent).filter(is_missing).map(str::to_owned) {
            Some(program) => {
                self.fetch(&program, cx);
                self.reply(key, Reply::Elsewhere(None), cx);
            }
            None => self.node.receive(now, from, Message::Request(request), &mut self.effects),
        }
    }

    /// This host replies to the voter that sent the request last.
    pub(super) fn reply(&mut self, key: Key, reply: Reply, cx: &mut Context) {
        if let Some((voter, _)) = self.calls.callers.remove(&key) {
            self.send(voter, Packet::Reply(key.0, key.1, reply), cx);
        }
    }

    pub(super) fn on_reply(&mut self, host: NodeId, key: Key, reply: Reply, cx: &mut Context) {
        let Some(open) = self.calls.open.get(&key) else { return };
        let is_final = match reply {
            Reply::Elsewhere(Some(holder)) if !open.redirected => return self.route(key, Some(holder), cx),
            Reply::Elsewhere(_) => false,
            Reply::Answered { stale, .. } => !stale || open.takes_stale,
            // An earlier attempt may still run, so a refusal would be a lie.
            Reply::Overloaded => open.sent == 1,
            Reply::TooLarge | Reply::Expired(_) | Reply::Outdated => true,
        };
        if is_final {
            self.calls.cancel(key);
            cx.out.push(Output::Answered(key.0, key.1, Answered { host, reply }));
        } else {
            self.calls.retry_at(key, cx.now.mono + SOON);
        }
    }

    pub(super) fn holder(&self, agent: AgentId, cx: &Context) -> Option<(NodeId, Epoch)> {
        self.cluster(cx.platform)?.agents.get(&agent).and_then(|agent| Some((agent.holder()?, agent.epoch)))
    }

    /// Sends a request to the node that a host has named, or else to the holder.
    fn route(&mut self, key: Key, named: Option<NodeId>, cx: &mut Context) {
        let holder = self.calls.agent(key).and_then(|agent| self.holder(agent, cx));
        let to = named.or(holder.map(|(node, _)| self.border.entrance(node, cx.platform)));
        let to = to.filter(|to| self.reaches(*to, cx));
        let Some(open) = self.calls.open.get_mut(&key) else { return };
        (open.holder, open.redirected, open.sent) = (holder, named.is_some(), open.sent.saturating_add(1));
        let Some(to) = to else { return self.calls.retry_at(key, cx.now.mono + SOON) };
        let call = Packet::Call(open.request.clone());
        self.send(to, call, cx);
        let repeats = self.rules.on(Rule::RepeatCalls);
        self.calls.retry_at(key, if repeats { cx.now.mono + SILENCE } else { Mono(u64::MAX / 2) });
    }
}
