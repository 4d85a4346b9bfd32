//! Unit tests of the pool, and a property test against a simple reference model.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::protocol::{Effect, Effects, Outcome};
use quorumscope_base::testing::bundle;
use quorumscope_base::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Term};

use super::{Admission, Limits, Pool};
use crate::{Bundle, Reply};

fn pool_with_limits(requests: u32, bytes: u32) -> Pool {
    Pool::new(Limits { requests, bytes, request_bytes: bytes, replies: 3, clients: 2, ..Limits::default() })
}

fn reply(client: u64, number: u64) -> Reply {
    Reply {
        by: NodeId(1),
        view: Term(1),
        client: ClientId(client),
        number: RequestNumber(number),
        index: LogIndex(number),
        batch: Hash256::ZERO,
        result: bytes::Bytes::new(),
        signature: Signature([0; 64]),
    }
}

/// The client and the first request number of each bundle.
fn request_ids(bundles: &[Arc<Bundle>]) -> Vec<(u64, u64)> {
    bundles.iter().map(|bundle| (bundle.client().0, bundle.proposals()[0].number.0)).collect()
}

#[test]
fn bundles_are_taken_once_in_arrival_order() {
    let mut pool = pool_with_limits(100, 1_000);
    for (position, (client, number)) in [(1, 1), (2, 1), (1, 2), (3, 1)].into_iter().enumerate() {
        assert_eq!(pool.admit(MonoTime(position as u64), bundle(client, &[number], 5)), Admission::Pooled);
    }
    assert_eq!(pool.admit(MonoTime(9), bundle(2, &[1], 5)), Admission::Known);
    assert_eq!(request_ids(&pool.take_unproposed(3, 1_000)), [(1, 1), (2, 1), (1, 2)]);
    assert!(pool.has_unproposed());
    assert_eq!(request_ids(&pool.take_unproposed(3, 1_000)), [(3, 1)]);
    assert!(!pool.has_unproposed() && pool.take_unproposed(3, 1_000).is_empty());
    assert_eq!(
        (pool.requests(), pool.bytes(), pool.oldest_arrival()),
        (4, 20, Some(MonoTime(0))),
        "nothing is executed yet"
    );
}

#[test]
fn take_respects_limits_but_returns_at_least_one() {
    let mut pool = pool_with_limits(100, 1_000);
    for (client, requests) in [(1, &[1, 2, 3, 4][..]), (2, &[1]), (3, &[1, 2])] {
        pool.admit(MonoTime(0), bundle(client, requests, 10));
    }
    assert_eq!(request_ids(&pool.take_unproposed(3, 1_000)), [(1, 1)], "more requests than a batch may have");
    assert_eq!(request_ids(&pool.take_unproposed(3, 29)), [(2, 1)]);
    assert_eq!(request_ids(&pool.take_unproposed(3, 1)), [(3, 1)]);
}

#[test]
fn unmarked_bundle_keeps_queue_position() {
    let mut pool = pool_with_limits(100, 1_000);
    let bundles = [1, 2, 3, 4].map(|client| bundle(client, &[1], 1));
    for bundle in &bundles {
        pool.admit(MonoTime(0), Arc::clone(bundle));
    }
    pool.mark_proposed(&bundles[0].hash());
    assert_eq!(request_ids(&pool.take_unproposed(2, 100)), [(2, 1), (3, 1)]);
    pool.mark_unproposed(&bundles[1].hash());
    assert_eq!(request_ids(&pool.take_unproposed(1, 100)), [(2, 1)]);
    pool.mark_all_unproposed();
    assert_eq!(request_ids(&pool.take_unproposed(9, 100)), [(1, 1), (2, 1), (3, 1), (4, 1)]);
}

/// PBFT §4.1: "if the request has already been processed, the replicas simply re-send the reply".
#[test]
fn executed_request_gets_cached_reply() {
    let mut pool = pool_with_limits(100, 1_000);
    let request = bundle(1, &[1, 2], 1);
    pool.admit(MonoTime(0), Arc::clone(&request));
    pool.cache_reply(reply(1, 1));
    pool.remove_executed(&request.hash());
    assert!(pool.is_empty() && pool.oldest_arrival().is_none());
    assert_eq!(pool.admit(MonoTime(1), Arc::clone(&request)), Admission::Pooled, "one of two replies is not enough");

    pool.cache_reply(reply(1, 2));
    pool.remove_executed(&request.hash());
    assert_eq!(pool.admit(MonoTime(2), bundle(1, &[2], 1)), Admission::Executed(vec![reply(1, 2)]));

    // A retry of the whole bundle gets both cached replies.
    let mut out: Effects<(), (), ()> = Effects::new();
    pool.admit_requests(MonoTime(2), vec![request], &mut out);
    let as_response = |effect: &Effect<(), (), ()>| match effect {
        Effect::Respond { number, outcome: Outcome::Replied(reply), .. } => Some((*number, reply.number)),
        _ => None,
    };
    let responses: Vec<_> = out.as_slice().iter().filter_map(as_response).collect();
    assert_eq!(responses, [1, 2].map(|number| (RequestNumber(number), RequestNumber(number))));
}

#[test]
fn reply_cache_evicts_oldest_client_and_request() {
    let mut pool = pool_with_limits(100, 1_000);
    for number in 1..=4 {
        pool.cache_reply(reply(1, number));
    }

    assert!(!is_cached(&pool, 1, 1) && [2, 3, 4].into_iter().all(|number| is_cached(&pool, 1, number)));

    pool.cache_reply(reply(2, 1));
    pool.cache_reply(reply(1, 5));
    pool.cache_reply(reply(3, 1));
    assert!(
        is_cached(&pool, 1, 5) && !is_cached(&pool, 2, 1) && is_cached(&pool, 3, 1),
        "client 2 is the least recently served"
    );
}

fn is_cached(pool: &Pool, client: u64, number: u64) -> bool {
    pool.reply(ClientId(client), RequestNumber(number)).is_some()
}

#[test]
fn reply_cache_evicts_by_bytes() {
    let mut pool = Pool::new(Limits { reply_bytes: 100, ..Limits::default() });
    for (client, number, bytes) in [(1, 1, 50), (2, 1, 50), (2, 2, 50), (2, 3, 50), (2, 3, 50), (3, 1, 101)] {
        pool.cache_reply(Reply { result: vec![0; bytes].into(), ..reply(client, number) });
    }
    assert!(is_cached(&pool, 2, 2) && is_cached(&pool, 2, 3), "a duplicate counts once");
    assert!(!is_cached(&pool, 1, 1) && !is_cached(&pool, 2, 1));
    assert!(!is_cached(&pool, 3, 1), "the result exceeds the whole cache");
}

#[test]
fn greedy_clients_leave_capacity_for_others() {
    let mut pool = pool_with_limits(64, 1 << 20);
    let mut rejected_count = 0;
    for number in 1..=64 {
        for greedy_client in 1..=3 {
            if pool.admit(MonoTime(0), bundle(greedy_client, &[number], 1)) == Admission::Overloaded {
                rejected_count += 1;
            }
        }
    }
    assert_eq!((pool.requests(), rejected_count), (48, 144), "each share is limited by the free space");

    assert_eq!(pool.admit(MonoTime(1), bundle(4, &[1, 2, 3, 4], 1)), Admission::Pooled);
    let mut out: Effects<(), (), ()> = Effects::new();
    pool.admit_requests(MonoTime(1), vec![bundle(1, &[99], 1)], &mut out);
    let overloaded =
        |effect: &Effect<(), (), ()>| matches!(effect, Effect::Respond { outcome: Outcome::Overloaded, .. });
    assert!(out.as_slice().iter().all(overloaded) && !out.is_empty());
}

#[test]
fn rejected_bundle_has_its_turn_in_busy_pool() {
    let mut pool = pool_with_limits(1_000, 100);
    for number in 1..=30 {
        for greedy_client in 1..=3 {
            pool.admit(MonoTime(0), bundle(greedy_client, &[number], 1));
        }
    }
    let [first, second] = [4, 5].map(|client| bundle(client, &[1], 40));
    let retry = |pool: &mut Pool, now| [&first, &second].map(|large| pool.admit(MonoTime(now), Arc::clone(large)));
    assert_eq!(retry(&mut pool, 1), [Admission::Overloaded, Admission::Overloaded]);
    assert_eq!(retry(&mut pool, 2), [Admission::Pooled, Admission::Overloaded]);
    assert_eq!(pool.admit(MonoTime(2), bundle(6, &[1], 5)), Admission::Pooled, "space remains for a new client");

    pool.remove_executed(&first.hash());
    assert_eq!(pool.admit(MonoTime(3), second), Admission::Pooled);
}

#[test]
fn admit_enforces_total_and_per_request_byte_limits() {
    let mut pool =
        Pool::new(Limits { requests: 100, bytes: 100, request_bytes: 40, replies: 1, clients: 1, ..Limits::default() });
    let rejection = Admission::TooLarge { number: RequestNumber(1), bytes: 41 };
    assert_eq!(pool.admit(MonoTime(0), bundle(1, &[1], 41)), rejection);
    assert_eq!(pool.admit(MonoTime(0), bundle(1, &[1], 40)), Admission::Pooled);
    assert_eq!(pool.admit(MonoTime(0), bundle(1, &[2], 11)), Admission::Overloaded, "exceeds the client's share");
    assert_eq!(pool.admit(MonoTime(0), bundle(1, &[2], 10)), Admission::Pooled);
}

#[test]
fn admit_rejects_malformed_bundles() {
    let mut pool = pool_with_limits(100, 1_000);
    for numbers in [&[][..], &[2, 1], &[1, 1]] {
        assert_eq!(pool.admit(MonoTime(0), bundle(1, numbers, 1)), Admission::Malformed);
    }
    assert_eq!(pool.admit(MonoTime(0), bundle(0, &[1], 1)), Admission::Malformed, "client 0 is reserved");
}

#[derive(Clone, Debug)]
enum PoolOp {
    Admit { client: u64, first_number: u64, count: u8, bytes: usize },
    Take { requests: u32, bytes: u32 },
    Mark(usize),
    Unmark(usize),
    UnmarkAll,
    Execute(usize),
}

fn any_operation() -> impl Strategy<Value = PoolOp> {
    prop_oneof![
        6 => (1..5_u64, 1..12_u64, 1..4_u8, 0..30_usize).prop_map(|(client, first_number, count, bytes)| {
            PoolOp::Admit { client, first_number, count, bytes }
        }),
        2 => (0..9_u32, 0..90_u32).prop_map(|(requests, bytes)| PoolOp::Take { requests, bytes }),
        1 => (0..40_usize).prop_map(PoolOp::Mark),
        1 => (0..40_usize).prop_map(PoolOp::Unmark),
        1 => Just(PoolOp::UnmarkAll),
        4 => (0..40_usize).prop_map(PoolOp::Execute),
    ]
}

/// A pending bundle in the reference model.
struct ModelBundle {
    bundle: Arc<Bundle>,
    arrived_at: MonoTime,
    is_proposed: bool,
}

/// A reference model of the pool: a list and a map, with totals recomputed on demand.
#[derive(Default)]
struct ModelPool {
    pending: Vec<ModelBundle>,
    replies: BTreeMap<u64, Vec<u64>>,
    /// Clients in the order of their latest reply, oldest first.
    clients_by_recency: Vec<u64>,
}

impl ModelPool {
    /// The pending requests and bytes of one client, or of all clients.
    fn totals(&self, client: Option<u64>) -> (u64, u64) {
        let mut requests = 0;
        let mut bytes = 0;
        for ModelBundle { bundle, .. } in &self.pending {
            if client.is_none_or(|client| bundle.client().0 == client) {
                requests += bundle.proposals().len() as u64;
                bytes += bundle.bytes();
            }
        }
        (requests, bytes)
    }

    fn hash_at(&self, position: usize) -> Hash256 {
        self.pending.get(position).map_or(Hash256::ZERO, |pending| pending.bundle.hash())
    }

    fn set_proposed(&mut self, position: usize, is_proposed: bool) {
        if let Some(pending) = self.pending.get_mut(position) {
            pending.is_proposed = is_proposed;
        }
    }

    fn admit(&mut self, limits: Limits, now: MonoTime, bundle: &Arc<Bundle>) -> Admission {
        let client = bundle.client().0;
        let cached = self.replies.get(&client).cloned().unwrap_or_default();
        let numbers: Vec<u64> = bundle.proposals().iter().map(|proposal| proposal.number.0).collect();
        if numbers.iter().all(|number| cached.contains(number)) {
            return Admission::Executed(numbers.into_iter().map(|number| reply(client, number)).collect());
        }
        if self.pending.iter().any(|pending| pending.bundle.hash() == bundle.hash()) {
            return Admission::Known;
        }
        let (pool_requests, pool_bytes) = self.totals(None);
        let (client_requests, client_bytes) = self.totals(Some(client));
        let requests_fit = pool_requests + client_requests + 2 * numbers.len() as u64 <= u64::from(limits.requests);
        let bytes_fit = pool_bytes + client_bytes + 2 * bundle.bytes() <= u64::from(limits.bytes);
        if !requests_fit || !bytes_fit {
            return Admission::Overloaded;
        }
        self.pending.push(ModelBundle { bundle: Arc::clone(bundle), arrived_at: now, is_proposed: false });
        Admission::Pooled
    }

    fn take(&mut self, max_requests: u32, max_bytes: u32) -> Vec<Arc<Bundle>> {
        let mut bundles = Vec::new();
        let mut requests = 0;
        let mut bytes = 0;
        for ModelBundle { bundle, is_proposed, .. } in self.pending.iter_mut().filter(|pending| !pending.is_proposed) {
            requests += bundle.proposals().len() as u64;
            bytes += bundle.bytes();
            if !bundles.is_empty() && (requests > u64::from(max_requests) || bytes > u64::from(max_bytes)) {
                break;
            }
            *is_proposed = true;
            bundles.push(Arc::clone(bundle));
        }
        bundles
    }

    fn execute(&mut self, limits: Limits, position: usize) -> Option<Arc<Bundle>> {
        if position >= self.pending.len() {
            return None;
        }
        let bundle = self.pending.remove(position).bundle;
        let client = bundle.client().0;
        for proposal in bundle.proposals() {
            let cached = self.replies.entry(client).or_default();
            cached.retain(|number| *number != proposal.number.0);
            cached.push(proposal.number.0);
            let surplus = cached.len().saturating_sub(limits.replies as usize);
            cached.drain(..surplus);
            self.clients_by_recency.retain(|listed_client| *listed_client != client);
            self.clients_by_recency.push(client);
            if self.clients_by_recency.len() > limits.clients as usize {
                self.replies.remove(&self.clients_by_recency.remove(0));
            }
        }
        Some(bundle)
    }
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(quorumscope_base::testing::sweep::cases(256)))]
    #[test]
    fn pool_matches_reference_model(operations in prop::collection::vec(any_operation(), 0..80)) {
        let limits = Limits { requests: 24, bytes: 400, request_bytes: 50, replies: 3, clients: 2, ..Limits::default() };
        let mut pool = Pool::new(limits);
        let mut model = ModelPool::default();
        for (step, operation) in operations.into_iter().enumerate() {
            match operation {
                PoolOp::Admit { client, first_number, count, bytes } => {
                    let numbers: Vec<u64> = (first_number..first_number + u64::from(count)).collect();
                    // The model has no waitlist, and the pool's forgets a bundle within a minute.
                    let now = MonoTime(step as u64 * 60_000_000);
                    let bundle = bundle(client, &numbers, bytes);
                    prop_assert_eq!(pool.admit(now, Arc::clone(&bundle)), model.admit(limits, now, &bundle));
                }
                PoolOp::Take { requests, bytes } => {
                    prop_assert_eq!(pool.take_unproposed(requests, bytes), model.take(requests, bytes));
                }
                PoolOp::Mark(position) => {
                    pool.mark_proposed(&model.hash_at(position));
                    model.set_proposed(position, true);
                }
                PoolOp::Unmark(position) => {
                    pool.mark_unproposed(&model.hash_at(position));
                    model.set_proposed(position, false);
                }
                PoolOp::UnmarkAll => {
                    pool.mark_all_unproposed();
                    for pending in &mut model.pending {
                        pending.is_proposed = false;
                    }
                }
                PoolOp::Execute(position) => {
                    let executed = model.execute(limits, position);
                    for proposal in executed.iter().flat_map(|bundle| bundle.proposals()) {
                        pool.cache_reply(reply(proposal.client.0, proposal.number.0));
                    }
                    pool.remove_executed(&executed.map_or(Hash256::ZERO, |bundle| bundle.hash()));
                }
            }

            prop_assert_eq!((pool.requests(), pool.bytes()), model.totals(None));
            prop_assert_eq!(pool.oldest_arrival(), model.pending.first().map(|pending| pending.arrived_at));
            prop_assert_eq!(pool.has_unproposed(), model.pending.iter().any(|pending| !pending.is_proposed));
            for (client, _) in pool.clients.iter() {
                let is_waiting = model.pending.iter().any(|pending| pending.bundle.client() == *client);
                prop_assert!(is_waiting || model.replies.contains_key(&client.0), "no stale client remains");
            }
        }
    }
}
