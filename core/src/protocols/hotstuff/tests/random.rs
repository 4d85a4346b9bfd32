//! Agreement, kept promises and progress after calm, over many seeds.

use std::sync::Arc;

use super::super::Event;
use super::cluster::{Weather, World, ms, n};
use crate::crypto::{Ed25519Ring, Ed25519Signer, Identity, Signer};
use crate::replica::testing::{CLUSTER, request};
use crate::replica::{Bundle, Signers};
use crate::types::{ClientId, NodeId, Span};

/// A run with loss, reordering, slow disks, cut links and crashes, then a calm.
pub(super) fn run(nodes: u32, seed: u64, keep_sent: bool) -> World {
    let mut world = World::new(nodes, seed, |config| {
        config.settings.checkpoint_interval = 4;
        config.settings.max_blocks = 48;
        config.settings.max_batch_requests = 4;
    });
    world.keep_sent = keep_sent;
    world.weather = Weather::STORM;
    world.weather.delay.1 = Span(world.rng.below(200_000) + 1_000);
    world.weather.loss_ppm = [0, 10_000, 100_000, 200_000][world.rng.below(4) as usize];
    // In some runs one misses nearly all.
    let absent = seed.is_multiple_of(5).then(|| n(1 + world.rng.below(u64::from(nodes)) as u32));
    let mut number = 0;
    for round in 0..40 {
        if round == 2 {
            absent.into_iter().for_each(|absent| world.crash(absent));
        }
        for _ in 0..world.rng.below(4) {
            number += 1;
            world.ask(1 + number % 5, number);
        }
        let node = n(1 + world.rng.below(u64::from(nodes)) as u32);
        match world.rng.below(8) {
            0 => world.crash(node),
            1 if Some(node) != absent => {
                world.crash(node);
                world.start(node);
            }
            2 => {
                let other = n(1 + world.rng.below(u64::from(nodes)) as u32);
                world.cut.insert((node, other));
            }
            3 => world.cut.clear(),
            _ => {
                let down: Vec<NodeId> = world.stores.keys().copied().collect();
                down.into_iter().filter(|node| Some(*node) != absent).for_each(|node| world.start(node));
            }
        }
        let span = ms(world.rng.below(200));
        world.run(span);
    }
    world.weather = Weather::CALM;
    world.cut.clear();
    let down: Vec<NodeId> = world.stores.keys().copied().collect();
    down.into_iter().for_each(|node| world.start(node));
    world.run(Span::from_secs(8));
    world
}

#[test]
fn whatever_is_lost_late_or_crashes_replicas_agree_and_after_a_calm_all_is_answered() {
    let (mut fetched, mut installed, mut completed, mut stable) = (0, 0, 0, 0);
    for seed in 0..300 {
        let world = run(if seed % 4 == 3 { 7 } else { 4 }, seed, false);
        world.check(seed);
        assert_eq!(world.unanswered(), 0, "seed {seed}");
        let nodes: Vec<u32> = world.nodes.keys().map(|node| node.0).collect();
        for node in nodes {
            fetched += world.noted(node, |event| matches!(event, Event::Fetched { .. }));
            installed += world.noted(node, |event| matches!(event, Event::StateInstalled { .. }));
            stable += world.noted(node, |event| matches!(event, Event::CheckpointStable { .. }));
            completed += world.noted(node, |event| matches!(event, Event::TimeoutCertificateFormed { .. }));
        }
    }
    let seen = [fetched, installed, completed, stable];
    assert!(seen.iter().all(|count| *count > 10), "each path is taken: {seen:?}");
}

/// Trap: the lock or the last voted view not durable.
#[test]
fn a_replica_that_crashes_at_any_step_breaks_no_promise() {
    for (node, steps) in [1, 2, 3].into_iter().flat_map(|node| (1..120).map(move |steps| (node, steps))) {
        let mut world = World::new(4, u64::from(steps), |_| {});
        world.crash_after = Some((n(node), steps));
        world.weather.disk = (Span(100), ms(4));
        world.crash(n(4));
        for number in 1..=6 {
            world.ask(1, number);
            world.run(ms(40));
        }
        world.run(Span::from_secs(4));
        world.check(u64::from(steps));
        assert_eq!(world.unanswered(), 0, "n{node} after {steps} steps");
    }
}

#[test]
fn all_may_crash_at_once_and_nothing_that_was_told_is_lost() {
    for seed in 0..40 {
        let mut world = World::new(4, seed, |_| {});
        for round in 0..4 {
            for number in 1..=5 {
                world.ask(1 + number, round * 5 + number);
            }
            let span = Span(world.rng.below(60_000));
            world.run(span);
            for node in 1..=4 {
                world.crash(n(node));
            }
            for node in 1..=4 {
                world.start(n(node));
            }
        }
        world.run(Span::from_secs(5));
        world.check(seed);
        assert_eq!(world.unanswered(), 0, "seed {seed}");
    }
}

/// The keys of a cluster, drawn from nothing.
#[derive(Debug)]
struct Keys;

fn key(identity: Identity) -> Ed25519Signer {
    let mut secret = [7; 32];
    secret[..9].copy_from_slice(&identity.bytes());
    Ed25519Signer::new(identity, secret)
}

impl Signers for Keys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(Arc::new(key(Identity::Node(node))))
    }
}

#[test]
fn it_runs_with_real_signatures() {
    let client = Identity::Client(ClientId(1));
    let mut ring = Ed25519Ring::default();
    for identity in (1..=7).map(|node| Identity::Node(n(node))).chain([client]) {
        ring.register(identity, key(identity).public_key()).expect("another key each");
    }
    let ring = Arc::new(ring);
    for (nodes, silent) in [(4, &[2][..]), (7, &[3, 4])] {
        let mut world = World::with_keys(nodes, 1, (Arc::new(Keys), ring.clone()), |_| {});
        silent.iter().for_each(|silent| world.crash(n(*silent)));
        for number in 1..=12 {
            let proposals = [request(1, number, 16)].into_iter().collect();
            world.ask_with(1, number, Arc::new(Bundle::signed(CLUSTER, proposals, &key(client))));
            world.run(ms(400));
        }
        world.check(0);
        assert_eq!((world.unanswered(), world.forged), (0, 0));
    }
}
