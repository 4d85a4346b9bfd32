//! Routes client requests to the agent's host.
//!
//! The voter that the client is connected to sends the request to the holder according to its replica. It retries if
//! the holder changes, the host rejects the request, or no reply arrives. Client sessions make the retries safe.

use std::collections::BTreeMap;

use quorumscope_core::types::{ClientId, MonoTime, NodeId, RequestNumber, TimeDelta};

use super::{CallResult, Context, Output, Packet, Process};
use crate::data::MAILBOX;
use crate::node::{Message, Reply, Request};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch};

/// The retry delay after a rejection, or if the holder is unknown or not connected.
const RETRY_DELAY: TimeDelta = TimeDelta::from_millis(20);

/// The timeout after which a request without a reply is retried.
const RESPONSE_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);

/// How long a host remembers which voter sent a request. A voter that is still waiting retries within this time.
const CALLER_TTL: TimeDelta = TimeDelta::from_secs(3);

type Key = (ClientId, RequestNumber);

#[derive(Debug)]
struct PendingCall {
    request: Request,
    /// Whether the client accepts a read from a host without a lease.
    accepts_stale: bool,
    /// The holder and epoch according to the local replica when the request was last routed.
    holder: Option<(NodeId, Epoch)>,
    sent: u32,
    /// Whether a redirect was followed since the last retry. Prevents a loop if two hosts redirect to each other.
    redirected: bool,
    retry: MonoTime,
}

/// The in-flight calls. Both maps are bounded by the API's connection limit.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// The requests of this node's clients.
    open: BTreeMap<Key, PendingCall>,
    /// A lower bound on the time of the next retry.
    next_retry: Option<MonoTime>,
    /// The requests received by this host, each with its sender and arrival time.
    callers: BTreeMap<Key, (NodeId, MonoTime)>,
}

impl Calls {
    pub(super) fn next_retry(&self) -> Option<MonoTime> {
        self.next_retry
    }

    /// Returns the target agent of an in-flight call.
    pub(super) fn agent(&self, key: Key) -> Option<AgentId> {
        self.open.get(&key).map(|open| open.request.agent)
    }

    pub(super) fn cancel(&mut self, key: Key) {
        self.open.remove(&key);
    }

    pub(super) fn sweep(&mut self, now: MonoTime) {
        self.callers.retain(|_, (_, since)| now - *since < CALLER_TTL);
    }

    fn retry_at(&mut self, key: Key, at: MonoTime) {
        self.open.entry(key).and_modify(|open| open.retry = at);
        self.next_retry = Some(self.next_retry.map_or(at, |next| next.min(at)));
    }
}

impl Process {
    pub(super) fn call(&mut self, request: Request, accepts_stale: bool, cx: &mut Context) {
        let key = (request.client, request.number);
        // Keep the attempt count, because the call that this one replaces may still run.
        let sent = self.calls.open.get(&key).map_or(0, |earlier| earlier.sent);
        let open = PendingCall { request, accepts_stale, holder: None, sent, redirected: false, retry: MonoTime(0) };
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

    /// Reroutes the calls whose holder has changed. Called after the cluster group has applied entries.
    pub(super) fn follow_holders(&mut self, cx: &mut Context) {
        let moved = self.calls.open.iter().filter(|(_, open)| open.holder != self.holder(open.request.agent, cx));
        moved.map(|(key, _)| *key).collect::<Vec<_>>().into_iter().for_each(|key| self.route(key, None, cx));
    }

    /// Handles a forwarded client request or a mailbox message on the host.
    pub(super) fn on_call(&mut self, from: NodeId, request: Request, cx: &mut Context) {
        let (key, now) = ((request.client, request.number), cx.now.mono);
        self.calls.callers.extend((request.client != MAILBOX).then_some((key, (from, now))));
        // Without its program the request would fail, and the session would cache that failure.
        let is_missing = |program: &&str| !cx.platform.can_run(program) && self.rules.on(Rule::WaitForProgram);
        match self.node.program_of(request.agent).filter(is_missing).map(str::to_owned) {
            Some(program) => {
                self.fetch(&program, cx);
                self.reply(key, Reply::Elsewhere(None), cx);
            }
            None => self.node.receive(now, from, Message::Request(request), &mut self.effects),
        }
    }

    /// Sends the host's reply to the voter that most recently sent the request.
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
            Reply::Completed { stale, .. } => !stale || open.accepts_stale,
            // Only final on the first attempt. Otherwise an earlier attempt may still run despite the rejection.
            Reply::Overloaded => open.sent == 1,
            Reply::TooLarge | Reply::Expired(_) | Reply::Outdated => true,
        };
        if is_final {
            self.calls.cancel(key);
            cx.out.push(Output::Respond(key.0, key.1, CallResult { host, reply }));
        } else {
            self.calls.retry_at(key, cx.now.mono + RETRY_DELAY);
        }
    }

    pub(super) fn holder(&self, agent: AgentId, cx: &Context) -> Option<(NodeId, Epoch)> {
        self.cluster(cx.platform)?.agents.get(&agent).and_then(|agent| Some((agent.holder()?, agent.epoch)))
    }

    /// Sends a request to the redirect target `named`, if any, or else to the holder.
    fn route(&mut self, key: Key, named: Option<NodeId>, cx: &mut Context) {
        let holder = self.calls.agent(key).and_then(|agent| self.holder(agent, cx));
        let to = named.or(holder.map(|(node, _)| self.border.next_hop(node, cx.platform)));
        let to = to.filter(|to| self.reaches(*to, cx));
        let Some(open) = self.calls.open.get_mut(&key) else { return };
        (open.holder, open.redirected, open.sent) = (holder, named.is_some(), open.sent.saturating_add(1));
        let Some(to) = to else { return self.calls.retry_at(key, cx.now.mono + RETRY_DELAY) };
        let call = Packet::Call(open.request.clone());
        self.send(to, call, cx);
        let repeats = self.rules.on(Rule::RepeatCalls);
        self.calls.retry_at(key, if repeats { cx.now.mono + RESPONSE_TIMEOUT } else { MonoTime(u64::MAX / 2) });
    }
}
