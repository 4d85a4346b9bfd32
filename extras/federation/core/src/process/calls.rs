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

/// A time that no run reaches.
const NEVER: MonoTime = MonoTime(u64::MAX / 2);

type CallId = (ClientId, RequestNumber);

#[derive(Debug)]
struct PendingCall {
    request: Request,
    /// Whether the client accepts a read from a host without a lease.
    accepts_stale: bool,
    /// The holder and epoch according to the local replica when the request was last routed.
    holder: Option<(NodeId, Epoch)>,
    /// The number of times that the request has been routed.
    attempts: u32,
    /// Whether a redirect was followed since the last retry. Prevents a loop if two hosts redirect to each other.
    redirected: bool,
    retry_time: MonoTime,
}

/// The in-flight calls. Both maps are bounded by the API's connection limit.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// The requests of this node's clients.
    pending: BTreeMap<CallId, PendingCall>,
    /// A lower bound on the time of the next retry.
    next_retry: Option<MonoTime>,
    /// The requests received by this host, each with its sender and arrival time.
    callers: BTreeMap<CallId, (NodeId, MonoTime)>,
}

impl Calls {
    pub(super) fn next_retry(&self) -> Option<MonoTime> {
        self.next_retry
    }

    /// Returns the target agent of an in-flight call.
    pub(super) fn target_agent(&self, call_id: CallId) -> Option<AgentId> {
        self.pending.get(&call_id).map(|call| call.request.agent)
    }

    pub(super) fn cancel(&mut self, call_id: CallId) {
        self.pending.remove(&call_id);
    }

    pub(super) fn remove_stale_callers(&mut self, now: MonoTime) {
        self.callers.retain(|_, (_, since)| now - *since < CALLER_TTL);
    }

    fn retry_at(&mut self, call_id: CallId, time: MonoTime) {
        if let Some(call) = self.pending.get_mut(&call_id) {
            call.retry_time = time;
        }
        self.next_retry = Some(self.next_retry.map_or(time, |next| next.min(time)));
    }
}

impl Process {
    pub(super) fn start_call(&mut self, request: Request, accepts_stale: bool, cx: &mut Context) {
        let call_id = (request.client, request.number);
        // Keep the attempt count, because the call that this one replaces may still run.
        let attempts = self.calls.pending.get(&call_id).map_or(0, |earlier| earlier.attempts);
        let call =
            PendingCall { request, accepts_stale, holder: None, attempts, redirected: false, retry_time: MonoTime(0) };
        self.calls.pending.insert(call_id, call);
        self.route(call_id, None, cx);
    }

    pub(super) fn retry_calls(&mut self, cx: &mut Context) {
        let now = cx.now.mono;
        if self.calls.next_retry.is_some_and(|next| next <= now) {
            let due_calls = self.calls.pending.iter().filter(|(_, call)| call.retry_time <= now);
            let call_ids: Vec<CallId> = due_calls.map(|(call_id, _)| *call_id).collect();
            for call_id in call_ids {
                self.route(call_id, None, cx);
            }
            self.calls.next_retry = self.calls.pending.values().map(|call| call.retry_time).min();
        }
    }

    /// Reroutes the calls whose holder has changed. Called after the cluster group has applied entries.
    pub(super) fn reroute_moved_calls(&mut self, cx: &mut Context) {
        let moved_calls =
            self.calls.pending.iter().filter(|(_, call)| call.holder != self.holder(call.request.agent, cx));
        let call_ids: Vec<CallId> = moved_calls.map(|(call_id, _)| *call_id).collect();
        for call_id in call_ids {
            self.route(call_id, None, cx);
        }
    }

    /// Handles a forwarded client request or a mailbox message on the host.
    pub(super) fn on_call(&mut self, from: NodeId, request: Request, cx: &mut Context) {
        let call_id = (request.client, request.number);
        let now = cx.now.mono;
        if request.client != MAILBOX {
            self.calls.callers.insert(call_id, (from, now));
        }

        // Without its program the request would fail, and the session would cache that failure.
        if let Some(program) = self.host.program_of(request.agent)
            && !cx.platform.can_run(program)
            && self.rules.on(Rule::WaitForProgram)
        {
            let program = program.to_owned();
            self.fetch(&program, cx);
            return self.reply(call_id, Reply::Elsewhere(None), cx);
        }
        self.host.receive(now, from, Message::Request(request), &mut self.effects);
    }

    /// Sends the host's reply to the voter that most recently sent the request.
    pub(super) fn reply(&mut self, call_id: CallId, reply: Reply, cx: &mut Context) {
        if let Some((voter, _)) = self.calls.callers.remove(&call_id) {
            let (client, number) = call_id;
            self.send(voter, Packet::Reply(client, number, reply), cx);
        }
    }

    pub(super) fn on_reply(&mut self, host: NodeId, call_id: CallId, reply: Reply, cx: &mut Context) {
        let Some(call) = self.calls.pending.get(&call_id) else { return };
        let is_final = match reply {
            Reply::Elsewhere(Some(holder)) if !call.redirected => return self.route(call_id, Some(holder), cx),
            Reply::Elsewhere(_) => false,
            Reply::Completed { stale, .. } => !stale || call.accepts_stale,
            // Only final on the first attempt. Otherwise an earlier attempt may still run despite the rejection.
            Reply::Overloaded => call.attempts == 1,
            Reply::TooLarge | Reply::Expired(_) | Reply::Outdated => true,
        };
        if is_final {
            self.calls.cancel(call_id);
            let (client, number) = call_id;
            cx.out.push(Output::Respond(client, number, CallResult { host, reply }));
        } else {
            self.calls.retry_at(call_id, cx.now.mono + RETRY_DELAY);
        }
    }

    pub(super) fn holder(&self, agent: AgentId, cx: &Context) -> Option<(NodeId, Epoch)> {
        let agent = self.cluster(cx.platform)?.agents.get(&agent)?;
        Some((agent.holder()?, agent.epoch))
    }

    /// Sends a request to the node in `redirect`, if any, or else to the holder.
    fn route(&mut self, call_id: CallId, redirect: Option<NodeId>, cx: &mut Context) {
        let holder = self.calls.target_agent(call_id).and_then(|agent| self.holder(agent, cx));
        let hop_to_holder = holder.map(|(node, _)| self.border.next_hop(node, cx.platform));
        let destination = redirect.or(hop_to_holder).filter(|node| self.is_reachable(*node, cx));

        let Some(call) = self.calls.pending.get_mut(&call_id) else { return };
        call.holder = holder;
        call.redirected = redirect.is_some();
        call.attempts = call.attempts.saturating_add(1);

        let Some(to) = destination else { return self.calls.retry_at(call_id, cx.now.mono + RETRY_DELAY) };
        let packet = Packet::Call(call.request.clone());
        self.send(to, packet, cx);
        let retry_time = if self.rules.on(Rule::RepeatCalls) { cx.now.mono + RESPONSE_TIMEOUT } else { NEVER };
        self.calls.retry_at(call_id, retry_time);
    }
}
