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

fn pool(requests: u32, bytes: u32) -> Pool {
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

fn numbers(bundles: &[Arc<Bundle>]) -> Vec<(u64, u64)> {
    bundles.iter().map(|bundle| (bundle.client().0, bundle.proposals()[0].number.0)).collect()
}

#[test]
fn bundles_are_taken_once_in_arrival_order() {
    let mut pool = pool(100, 1_000);
    for (at, (client, number)) in [(1, 1), (2, 1), (1, 2), (3, 1)].into_iter().enumerate() {
        assert_eq!(pool.admit(MonoTime(at as u64), bundle(client, &[number], 5)), Admission::Pooled);
    }
    assert_eq!(pool.admit(MonoTime(9), bundle(2, &[1], 5)), Admission::Known);
    assert_eq!(numbers(&pool.take(3, 1_000)), [(1, 1), (2, 1), (1, 2)]);
    assert!(pool.has_unproposed());
    assert_eq!(numbers(&pool.take(3, 1_000)), [(3, 1)]);
    assert!(!pool.has_unproposed() && pool.take(3, 1_000).is_empty());
    assert_eq!((pool.requests(), pool.bytes(), pool.oldest()), (4, 20, Some(MonoTime(0))), "nothing is executed yet");
}

#[test]
fn take_respects_limits_but_returns_at_least_one() {
    let mut pool = pool(100, 1_000);
    for (client, requests) in [(1, &[1, 2, 3, 4][..]), (2, &[1]), (3, &[1, 2])] {
        pool.admit(MonoTime(0), bundle(client, requests, 10));
    }
    assert_eq!(numbers(&pool.take(3, 1_000)), [(1, 1)], "more requests than a batch may have");
    assert_eq!(numbers(&pool.take(3, 29)), [(2, 1)]);
    assert_eq!(numbers(&pool.take(3, 1)), [(3, 1)]);
}

#[test]
fn undone_bundle_keeps_queue_position() {
    let mut pool = pool(100, 1_000);
    let bundles = [1, 2, 3, 4].map(|client| bundle(client, &[1], 1));
    for bundle in &bundles {
        pool.admit(MonoTime(0), Arc::clone(bundle));
    }
    pool.mark_proposed(&bundles[0].hash());
    assert_eq!(numbers(&pool.take(2, 100)), [(2, 1), (3, 1)]);
    pool.unmark(&bundles[1].hash());
    assert_eq!(numbers(&pool.take(1, 100)), [(2, 1)]);
    pool.unmark_all();
    assert_eq!(numbers(&pool.take(9, 100)), [(1, 1), (2, 1), (3, 1), (4, 1)]);
}

/// PBFT §4.1: "if the request has already been processed, the replicas simply re-send the reply".
#[test]
fn executed_request_gets_cached_reply() {
    let mut pool = pool(100, 1_000);
    let asked = bundle(1, &[1, 2], 1);
    pool.admit(MonoTime(0), Arc::clone(&asked));
    pool.cache_reply(reply(1, 1));
    pool.executed(&asked.hash());
    assert!(pool.is_empty() && pool.oldest().is_none());
    assert_eq!(pool.admit(MonoTime(1), Arc::clone(&asked)), Admission::Pooled, "one of two replies is not enough");
    pool.cache_reply(reply(1, 2));
    pool.executed(&asked.hash());
    assert_eq!(pool.admit(MonoTime(2), bundle(1, &[2], 1)), Admission::Executed(vec![reply(1, 2)]));
    let mut out: Effects<(), (), ()> = Effects::new();
    pool.admit_requests(MonoTime(2), vec![asked], &mut out);
    let answered = |effect: &Effect<(), (), ()>| match effect {
        Effect::Respond { number, outcome: Outcome::Replied(reply), .. } => Some((*number, reply.number)),
        _ => None,
    };
    let responses: Vec<_> = out.as_slice().iter().filter_map(answered).collect();
    assert_eq!(responses, [1, 2].map(|number| (RequestNumber(number), RequestNumber(number))));
}

#[test]
fn reply_cache_evicts_oldest_client_and_request() {
    let mut pool = pool(100, 1_000);
    for number in 1..=4 {
        pool.cache_reply(reply(1, number));
    }
    let known = |pool: &Pool, client, number| pool.reply(ClientId(client), RequestNumber(number)).is_some();
    assert!(!known(&pool, 1, 1) && [2, 3, 4].into_iter().all(|number| known(&pool, 1, number)));
    pool.cache_reply(reply(2, 1));
    pool.cache_reply(reply(1, 5));
    pool.cache_reply(reply(3, 1));
    assert!(known(&pool, 1, 5) && !known(&pool, 2, 1) && known(&pool, 3, 1), "client 2 is the least recently served");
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
    let mut pool = pool(64, 1 << 20);
    let mut rejected = 0;
    for number in 1..=64 {
        for greedy in 1..=3 {
            rejected += u32::from(pool.admit(MonoTime(0), bundle(greedy, &[number], 1)) == Admission::Overloaded);
        }
    }
    assert_eq!((pool.requests(), rejected), (48, 144), "each share is limited by the free space");
    assert_eq!(pool.admit(MonoTime(1), bundle(4, &[1, 2, 3, 4], 1)), Admission::Pooled);
    let mut out: Effects<(), (), ()> = Effects::new();
    pool.admit_requests(MonoTime(1), vec![bundle(1, &[99], 1)], &mut out);
    let overloaded =
        |effect: &Effect<(), (), ()>| matches!(effect, Effect::Respond { outcome: Outcome::Overloaded, .. });
    assert!(out.as_slice().iter().all(overloaded) && !out.is_empty());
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
    let mut pool = pool(100, 1_000);
    for numbers in [&[][..], &[2, 1], &[1, 1]] {
        assert_eq!(pool.admit(MonoTime(0), bundle(1, numbers, 1)), Admission::Malformed);
    }
    assert_eq!(pool.admit(MonoTime(0), bundle(0, &[1], 1)), Admission::Malformed, "client 0 is reserved");
}

#[derive(Clone, Debug)]
enum PoolOp {
    Admit(u64, u64, u8, usize),
    Take(u32, u32),
    Mark(usize),
    Undo(usize),
    UndoAll,
    Execute(usize),
}

fn change() -> impl Strategy<Value = PoolOp> {
    prop_oneof![
        6 => (1..5_u64, 1..12_u64, 1..4_u8, 0..30_usize).prop_map(|(a, b, c, d)| PoolOp::Admit(a, b, c, d)),
        2 => (0..9_u32, 0..90_u32).prop_map(|(requests, bytes)| PoolOp::Take(requests, bytes)),
        1 => (0..40_usize).prop_map(PoolOp::Mark),
        1 => (0..40_usize).prop_map(PoolOp::Undo),
        1 => Just(PoolOp::UndoAll),
        4 => (0..40_usize).prop_map(PoolOp::Execute),
    ]
}

/// A bundle, its arrival time, and whether it is proposed.
type Listed = (Arc<Bundle>, MonoTime, bool);

/// A reference model of the pool: a list and a map, with totals recomputed on demand.
#[derive(Default)]
struct ModelPool {
    list: Vec<Listed>,
    replies: BTreeMap<u64, Vec<u64>>,
    /// Clients in the order of their latest reply, oldest first.
    order: Vec<u64>,
}

impl ModelPool {
    fn sums(&self, of: Option<u64>) -> (u64, u64) {
        let wanted = self.list.iter().filter(|(bundle, ..)| of.is_none_or(|client| bundle.client().0 == client));
        wanted.fold((0, 0), |(requests, bytes), (bundle, ..)| {
            (requests + bundle.proposals().len() as u64, bytes + bundle.bytes())
        })
    }

    fn admit(&mut self, limits: Limits, now: MonoTime, bundle: &Arc<Bundle>) -> Admission {
        let client = bundle.client().0;
        let known = self.replies.get(&client).cloned().unwrap_or_default();
        let asked: Vec<u64> = bundle.proposals().iter().map(|proposal| proposal.number.0).collect();
        if asked.iter().all(|number| known.contains(number)) {
            return Admission::Executed(asked.into_iter().map(|number| reply(client, number)).collect());
        }
        if self.list.iter().any(|(known, ..)| known.hash() == bundle.hash()) {
            return Admission::Known;
        }
        let ((all, all_bytes), (own, own_bytes)) = (self.sums(None), self.sums(Some(client)));
        let (new, new_bytes) = (asked.len() as u64, bundle.bytes());
        let fits = |limit: u32, all: u64, own: u64, new: u64| own + new + all + new <= u64::from(limit);
        if !fits(limits.requests, all, own, new) || !fits(limits.bytes, all_bytes, own_bytes, new_bytes) {
            return Admission::Overloaded;
        }
        self.list.push((Arc::clone(bundle), now, false));
        Admission::Pooled
    }

    fn take(&mut self, max_requests: u32, max_bytes: u32) -> Vec<Arc<Bundle>> {
        let (mut taken, mut requests, mut bytes) = (Vec::new(), 0, 0);
        for (bundle, _, proposed) in self.list.iter_mut().filter(|(.., proposed)| !proposed) {
            requests += bundle.proposals().len() as u64;
            bytes += bundle.bytes();
            if !taken.is_empty() && (requests > u64::from(max_requests) || bytes > u64::from(max_bytes)) {
                break;
            }
            *proposed = true;
            taken.push(Arc::clone(bundle));
        }
        taken
    }

    fn execute(&mut self, limits: Limits, at: usize) -> Option<Arc<Bundle>> {
        let bundle = (at < self.list.len()).then(|| self.list.remove(at).0)?;
        let client = bundle.client().0;
        for proposal in bundle.proposals() {
            let known = self.replies.entry(client).or_default();
            known.retain(|number| *number != proposal.number.0);
            known.push(proposal.number.0);
            let surplus = known.len().saturating_sub(limits.replies as usize);
            known.drain(..surplus);
            self.order.retain(|named| *named != client);
            self.order.push(client);
            if self.order.len() > limits.clients as usize {
                self.replies.remove(&self.order.remove(0));
            }
        }
        Some(bundle)
    }
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(quorumscope_base::testing::sweep::cases(256)))]
    #[test]
    fn pool_matches_reference_model(changes in prop::collection::vec(change(), 0..80)) {
        let limits = Limits { requests: 24, bytes: 400, request_bytes: 50, replies: 3, clients: 2, ..Limits::default() };
        let (mut pool, mut plain) = (Pool::new(limits), ModelPool::default());
        for (at, change) in changes.into_iter().enumerate() {
            let hash = |plain: &ModelPool, at: usize| plain.list.get(at).map_or(Hash256::ZERO, |(bundle, ..)| bundle.hash());
            match change {
                PoolOp::Admit(client, first, count, bytes) => {
                    let numbers: Vec<u64> = (first..first + u64::from(count)).collect();
                    let (now, bundle) = (MonoTime(at as u64), bundle(client, &numbers, bytes));
                    prop_assert_eq!(pool.admit(now, Arc::clone(&bundle)), plain.admit(limits, now, &bundle));
                }
                PoolOp::Take(requests, bytes) => {
                    prop_assert_eq!(pool.take(requests, bytes), plain.take(requests, bytes));
                }
                PoolOp::Mark(at) => {
                    pool.mark_proposed(&hash(&plain, at));
                    plain.list.get_mut(at).into_iter().for_each(|listed| listed.2 = true);
                }
                PoolOp::Undo(at) => {
                    pool.unmark(&hash(&plain, at));
                    plain.list.get_mut(at).into_iter().for_each(|listed| listed.2 = false);
                }
                PoolOp::UndoAll => {
                    pool.unmark_all();
                    plain.list.iter_mut().for_each(|listed| listed.2 = false);
                }
                PoolOp::Execute(at) => {
                    let executed = plain.execute(limits, at);
                    for proposal in executed.iter().flat_map(|bundle| bundle.proposals()) {
                        pool.cache_reply(reply(proposal.client.0, proposal.number.0));
                    }
                    pool.executed(&executed.map_or(Hash256::ZERO, |bundle| bundle.hash()));
                }
            }
            prop_assert_eq!((pool.requests(), pool.bytes()), plain.sums(None));
            prop_assert_eq!(pool.oldest(), plain.list.first().map(|(_, arrived, _)| *arrived));
            prop_assert_eq!(pool.has_unproposed(), plain.list.iter().any(|(.., proposed)| !proposed));
            let names: Vec<u64> = pool.clients.iter().map(|(name, _)| name.0).collect();
            let waits = |name: &u64| plain.list.iter().any(|(bundle, ..)| bundle.client().0 == *name);
            prop_assert!(names.iter().all(|name| waits(name) || plain.replies.contains_key(name)), "no stale client remains");
        }
    }
}
