//! The pool of pending requests, and the reply cache.
//!
//! A replica keeps client bundles in arrival order until they are executed. A proposer takes the bundles that have not
//! been proposed yet. The pool also caches each client's latest replies, so a retry gets a reply without being ordered
//! again (PBFT §4.1). Both the pool and the cache are bounded. Eviction is always safe, because the session layer
//! executes a request only once even if it is ordered twice.
//!
//! **Fairness.** The pool admits a bundle only if the client's share, including that bundle, does not exceed the
//! remaining free space. Some space therefore remains for a new client. It may be too small for a large bundle, so the
//! pool also has the spare slot of a `Waitlist`.
//!
//! Timers (which use [`Pool::oldest_arrival`]) and the choice of proposer are left to the protocol. See also `batch`.

use std::collections::VecDeque;
use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_base::crypto::Hash256;
use quorumscope_base::internal::{Space, Waitlist};
use quorumscope_base::protocol::{Effects, Outcome};
use quorumscope_base::types::{ClientId, MonoTime, RequestNumber};
use quorumscope_base::usage::BufferUsage;
use serde::{Deserialize, Serialize};

use super::{Bundle, Reply};

/// The limits on the bundles that one poll forwards again. They share a link with the backup's votes, and its timer
/// needs only the oldest.
const MAX_FORWARDED_BUNDLES: usize = 16;
const MAX_FORWARDED_BYTES: u64 = 2 << 10;

/// Size limits for the request pool, the reply cache and the responses to peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Limits {
    /// Maximum number of pending requests. A single client can use at most half.
    pub requests: u32,
    /// Maximum total payload size of pending requests, in bytes. A single client can use at most half.
    pub bytes: u32,
    /// Maximum payload size of one request, in bytes. Larger requests are rejected permanently.
    pub request_bytes: u32,
    /// Maximum number of cached replies per client.
    pub replies: u32,
    /// Maximum number of clients with cached replies. The client with the least recent reply is evicted first.
    pub clients: u32,
    /// Maximum total size of the results in cached replies, in bytes. A larger result is not cached.
    pub reply_bytes: u32,
    /// The bytes per second with which a replica responds to one peer's requests for batches and state.
    pub response_bytes: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests: 16_384,
            bytes: 32 << 20,
            request_bytes: 1 << 20,
            replies: 64,
            clients: 1_024,
            reply_bytes: 16 << 20,
            response_bytes: 64 << 20,
        }
    }
}

/// The pool's decision on an incoming bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The bundle is now pending.
    Pooled,
    /// The bundle was already pending.
    Known,
    /// All requests in the bundle were already executed. Contains the cached replies.
    Executed(Vec<Reply>),
    /// The pool, or the client's share of it, is full.
    Overloaded,
    /// A request exceeds the size limit.
    TooLarge {
        /// The number of the oversized request.
        number: RequestNumber,
        /// The size of the request's payload, in bytes.
        bytes: u64,
    },
    /// The bundle is malformed. An honest client would not have sent it.
    Malformed,
}

/// A pending bundle.
#[derive(Clone, Debug)]
struct PendingBundle {
    /// A number that increases with each admitted bundle.
    arrival_number: u64,
    bundle: Arc<Bundle>,
    arrived_at: MonoTime,
    is_proposed: bool,
}

/// One client's share of the pool, and its cached replies.
#[derive(Clone, Debug, Default)]
struct ClientState {
    /// The number of pending requests.
    requests: u64,
    /// Pending payload bytes.
    bytes: u64,
    /// The value of `Pool::reply_count` at this client's latest reply, or 0 if there was none. Used for LRU eviction.
    last_reply: u64,
    /// The client's latest replies, oldest first.
    replies: VecDeque<Reply>,
}

/// A replica's pending requests and cached replies.
#[derive(Clone, Debug)]
pub struct Pool {
    limits: Limits,
    /// The pending bundles, in arrival order.
    pending: VecDeque<PendingBundle>,
    arrival_number_by_hash: LiteMap<Hash256, u64>,
    clients: LiteMap<ClientId, ClientState>,
    /// The arrival number of the next bundle.
    next_arrival_number: u64,
    /// All bundles with a lower arrival number are proposed.
    proposed_before: u64,
    requests: u64,
    bytes: u64,
    /// The bundles that were rejected as overloaded, each under the name of its first request.
    waitlist: Waitlist,
    /// The pending bundle that the limits did not allow, and that had its turn.
    spare: Option<Arc<Bundle>>,
    /// The number of clients with cached replies.
    cached_clients: u32,
    /// The number of replies ever cached.
    reply_count: u64,
    /// The total size of the cached results.
    reply_bytes: u64,
}

impl Pool {
    /// An empty pool.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            pending: VecDeque::new(),
            arrival_number_by_hash: LiteMap::new(),
            clients: LiteMap::new(),
            next_arrival_number: 0,
            proposed_before: 0,
            requests: 0,
            bytes: 0,
            waitlist: Waitlist::default(),
            spare: None,
            cached_clients: 0,
            reply_count: 0,
            reply_bytes: 0,
        }
    }

    /// Adds a verified bundle to the pool, or returns the cached replies if it was already executed.
    pub fn admit(&mut self, now: MonoTime, bundle: Arc<Bundle>) -> Admission {
        if let Some(replies) = self.replies_to(&bundle)
            && bundle.is_well_formed()
        {
            return Admission::Executed(replies);
        }
        self.admit_bypassing_cache(now, bundle)
    }

    /// Like `admit`, but bypasses the reply cache. Used when a peer is still waiting for an already executed bundle.
    pub fn admit_bypassing_cache(&mut self, now: MonoTime, bundle: Arc<Bundle>) -> Admission {
        if !bundle.is_well_formed() {
            return Admission::Malformed;
        }
        for proposal in bundle.proposals() {
            let bytes = proposal.payload.len() as u64;
            if bytes > u64::from(self.limits.request_bytes) {
                return Admission::TooLarge { number: proposal.number, bytes };
            }
        }
        if self.arrival_number_by_hash.contains_key(&bundle.hash()) {
            return Admission::Known;
        }
        let requests = bundle.proposals().len() as u64;
        let bytes = bundle.bytes();
        // A bundle that exceeds a client's share of an empty pool never has its turn.
        if 2 * requests > u64::from(self.limits.requests) || 2 * bytes > u64::from(self.limits.bytes) {
            return Admission::Overloaded;
        }
        let space = self.space_for(bundle.client(), requests, bytes);
        let first_number = bundle.proposals().first().map_or(RequestNumber(0), |proposal| proposal.number);
        if !self.waitlist.admit(now, bundle.client(), first_number, space) {
            return Admission::Overloaded;
        }
        if space == Space::Spare {
            self.spare = Some(Arc::clone(&bundle));
        }

        self.requests += requests;
        self.bytes += bytes;
        let client = self.client_state_mut(bundle.client());
        client.requests += requests;
        client.bytes += bytes;
        self.arrival_number_by_hash.insert(bundle.hash(), self.next_arrival_number);
        self.pending.push_back(PendingBundle {
            arrival_number: self.next_arrival_number,
            bundle,
            arrived_at: now,
            is_proposed: false,
        });
        self.next_arrival_number += 1;
        Admission::Pooled
    }

    /// The space is free if the share of `client`, with the new requests, would be at most the space that remains.
    fn space_for(&self, client: ClientId, requests: u64, bytes: u64) -> Space {
        let client = self.clients.get(&client);
        let client_requests = client.map_or(0, |client| client.requests) + requests;
        let client_bytes = client.map_or(0, |client| client.bytes) + bytes;
        // The spare bundle does not count, or one client could take the space that remains for the others.
        let spare_requests = self.spare.as_ref().map_or(0, |spare| spare.proposals().len() as u64);
        let free_requests = u64::from(self.limits.requests).saturating_sub(self.requests - spare_requests + requests);
        let free_bytes = u64::from(self.limits.bytes).saturating_sub(self.bytes - self.spare_bytes() + bytes);
        if client_requests <= free_requests && client_bytes <= free_bytes {
            Space::Free
        } else if self.spare.is_none() {
            Space::Spare
        } else {
            Space::Full
        }
    }

    fn spare_bytes(&self) -> u64 {
        self.spare.as_ref().map_or(0, |spare| spare.bytes())
    }

    /// Admits verified bundles from clients. Responds immediately if a bundle is already executed, too large, or does
    /// not fit in the pool.
    pub fn admit_requests<M, H, E>(&mut self, now: MonoTime, bundles: Vec<Arc<Bundle>>, out: &mut Effects<M, H, E>) {
        for bundle in bundles {
            match self.admit(now, Arc::clone(&bundle)) {
                Admission::Pooled | Admission::Known | Admission::Malformed => {}
                Admission::Executed(replies) => {
                    for reply in replies {
                        out.respond(reply.client, reply.number, Outcome::Replied(Box::new(reply)));
                    }
                }
                Admission::Overloaded => {
                    for proposal in bundle.proposals() {
                        out.respond(proposal.client, proposal.number, Outcome::Overloaded);
                    }
                }
                Admission::TooLarge { number, bytes } => {
                    let limit = self.limits.request_bytes;
                    out.respond(bundle.client(), number, Outcome::TooLarge { bytes, limit });
                }
            }
        }
    }

    /// Returns unproposed bundles in order of arrival, and marks them as proposed. It respects the limits on requests
    /// and payload bytes, but the first bundle may exceed them, so that none waits forever.
    pub fn take_unproposed(&mut self, max_requests: u32, max_bytes: u32) -> Vec<Arc<Bundle>> {
        let mut bundles = Vec::new();
        let mut requests = 0;
        let mut bytes = 0;
        let start = self.pending.partition_point(|pending| pending.arrival_number < self.proposed_before);
        for pending in self.pending.range_mut(start..) {
            if !pending.is_proposed {
                requests += pending.bundle.proposals().len() as u64;
                bytes += pending.bundle.bytes();
                if !bundles.is_empty() && (requests > u64::from(max_requests) || bytes > u64::from(max_bytes)) {
                    break;
                }
                pending.is_proposed = true;
                bundles.push(Arc::clone(&pending.bundle));
            }
            self.proposed_before = pending.arrival_number + 1;
        }
        bundles
    }

    /// Whether a pending bundle is not proposed yet.
    #[must_use]
    pub fn has_unproposed(&self) -> bool {
        let start = self.pending.partition_point(|pending| pending.arrival_number < self.proposed_before);
        self.pending.range(start..).any(|pending| !pending.is_proposed)
    }

    /// Marks a bundle as proposed, if it is pending.
    pub fn mark_proposed(&mut self, bundle: &Hash256) {
        if let Some(position) = self.position(bundle)
            && let Some(pending) = self.pending.get_mut(position)
        {
            pending.is_proposed = true;
        }
    }

    /// Marks a bundle as not proposed, because its proposal failed.
    pub fn mark_unproposed(&mut self, bundle: &Hash256) {
        if let Some(position) = self.position(bundle)
            && let Some(pending) = self.pending.get_mut(position)
        {
            pending.is_proposed = false;
            self.proposed_before = self.proposed_before.min(pending.arrival_number);
        }
    }

    /// Marks all pending bundles as not proposed.
    pub fn mark_all_unproposed(&mut self) {
        for pending in &mut self.pending {
            pending.is_proposed = false;
        }
        self.proposed_before = 0;
    }

    /// Removes an executed bundle, if it is pending.
    pub fn remove_executed(&mut self, bundle: &Hash256) {
        let Some(position) = self.position(bundle) else { return };
        let Some(PendingBundle { bundle, .. }) = self.pending.remove(position) else { return };
        self.arrival_number_by_hash.remove(&bundle.hash());
        self.spare.take_if(|spare| spare.hash() == bundle.hash());
        let requests = bundle.proposals().len() as u64;
        let bytes = bundle.bytes();
        self.requests -= requests;
        self.bytes -= bytes;
        let client = self.client_state_mut(bundle.client());
        client.requests -= requests;
        client.bytes -= bytes;

        let is_unused = client.requests == 0 && client.replies.is_empty();
        if is_unused {
            self.clients.remove(&bundle.client());
        }
    }

    /// Drops all pending bundles and keeps the replies.
    pub fn clear(&mut self) {
        while let Some(hash) = self.pending.front().map(|pending| pending.bundle.hash()) {
            self.remove_executed(&hash);
        }
    }

    /// Caches the reply to an executed request, and evicts older replies beyond the limits. The reply that closes a
    /// session replaces all others of its client. A temporary rejection is not cached, so its retry is ordered again.
    pub fn cache_reply(&mut self, reply: Reply) {
        if !reply.is_final() {
            return;
        }
        let client_id = reply.client;
        if reply.closes_session() {
            self.evict_client(client_id);
        }
        let max_bytes = u64::from(self.limits.reply_bytes);
        if self.limits.replies == 0 || self.limits.clients == 0 || result_bytes(&reply) > max_bytes {
            return;
        }

        self.reply_count += 1;
        self.reply_bytes += result_bytes(&reply);
        let client = self.clients.entry(client_id).or_default();
        if client.replies.is_empty() {
            self.cached_clients += 1;
        }
        client.last_reply = self.reply_count;
        if let Some(position) = client.replies.iter().position(|cached| cached.number == reply.number)
            && let Some(replaced) = client.replies.remove(position)
        {
            self.reply_bytes -= result_bytes(&replaced);
        }
        client.replies.push_back(reply);

        if client.replies.len() > self.limits.replies as usize {
            self.evict_oldest_reply(client_id);
        }
        self.evict_beyond_limits(client_id);
    }

    /// Evicts the least recently served clients until the cache is within its limits. The client `client_id`, which has
    /// just got a reply, loses only its oldest replies.
    fn evict_beyond_limits(&mut self, client_id: ClientId) {
        let max_bytes = u64::from(self.limits.reply_bytes);
        while self.cached_clients > self.limits.clients || self.reply_bytes > max_bytes {
            let cached = self.clients.iter().filter(|(_, client)| !client.replies.is_empty());
            let Some((&least_recent, _)) = cached.min_by_key(|(_, client)| client.last_reply) else { return };
            if least_recent == client_id {
                self.evict_oldest_reply(client_id);
            } else {
                self.evict_client(least_recent);
            }
        }
    }

    /// Evicts all cached replies of a client.
    fn evict_client(&mut self, client_id: ClientId) {
        while self.clients.get(&client_id).is_some_and(|client| !client.replies.is_empty()) {
            self.evict_oldest_reply(client_id);
        }
    }

    fn evict_oldest_reply(&mut self, client_id: ClientId) {
        let Some(client) = self.clients.get_mut(&client_id) else { return };
        let Some(evicted) = client.replies.pop_front() else { return };
        self.reply_bytes -= result_bytes(&evicted);
        if client.replies.is_empty() {
            self.cached_clients -= 1;
            if client.requests == 0 {
                self.clients.remove(&client_id);
            }
        }
    }

    /// Lists the sizes of the pending requests and of the reply cache.
    pub fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        let pending = self.pending_bundles().map(|bundle| bundle.bytes()).sum();
        let limit_bytes = u64::from(self.limits.bytes) + self.spare_bytes();
        usage.push(BufferUsage { name: "request pool", bytes: pending, limit_bytes });
        let cached = self.clients.iter().flat_map(|(_, client)| &client.replies).map(result_bytes).sum();
        usage.push(BufferUsage { name: "reply cache", bytes: cached, limit_bytes: self.limits.reply_bytes.into() });
    }

    /// The cached reply to this request.
    #[must_use]
    pub fn reply(&self, client: ClientId, number: RequestNumber) -> Option<&Reply> {
        self.clients.get(&client)?.replies.iter().rev().find(|reply| reply.number == number)
    }

    /// The replies to all requests of a bundle, if all are cached.
    fn replies_to(&self, bundle: &Bundle) -> Option<Vec<Reply>> {
        let client = self.clients.get(&bundle.client())?;
        if client.replies.len() < bundle.proposals().len() {
            return None;
        }
        bundle.proposals().iter().map(|proposal| self.reply(proposal.client, proposal.number).cloned()).collect()
    }

    /// The arrival time of the oldest unexecuted bundle, proposed or not. Timers measure from it.
    #[must_use]
    pub fn oldest_arrival(&self) -> Option<MonoTime> {
        self.pending.front().map(|pending| pending.arrived_at)
    }

    /// All pending bundles, oldest first.
    pub fn pending_bundles(&self) -> impl Iterator<Item = &Arc<Bundle>> {
        self.pending.iter().map(|pending| &pending.bundle)
    }

    /// The bundles that a backup forwards to the leader again, oldest first. The last one may exceed the size limit.
    pub fn bundles_to_forward(&self, includes_proposed: bool) -> Vec<Arc<Bundle>> {
        let mut bundles = Vec::new();
        let mut bytes = 0;
        let candidates = self.pending.iter().filter(|pending| includes_proposed || !pending.is_proposed);
        for pending in candidates.take(MAX_FORWARDED_BUNDLES) {
            bundles.push(Arc::clone(&pending.bundle));
            bytes += pending.bundle.bytes();
            if bytes > MAX_FORWARDED_BYTES {
                break;
            }
        }
        bundles
    }

    /// The pending bundle with this hash.
    #[must_use]
    pub fn get(&self, bundle: &Hash256) -> Option<&Arc<Bundle>> {
        self.pending.get(self.position(bundle)?).map(|pending| &pending.bundle)
    }

    /// Whether there are no pending requests.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The number of pending requests.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.requests
    }

    /// The total payload size of pending requests, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn position(&self, bundle: &Hash256) -> Option<usize> {
        let arrival_number = self.arrival_number_by_hash.get(bundle)?;
        self.pending.binary_search_by_key(arrival_number, |pending| pending.arrival_number).ok()
    }

    fn client_state_mut(&mut self, client: ClientId) -> &mut ClientState {
        self.clients.entry(client).or_default()
    }
}

fn result_bytes(reply: &Reply) -> u64 {
    reply.result.len() as u64
}

#[cfg(test)]
mod tests;
