//! It goes on: with silent leaders at every position, after storms, and it is quiet where nothing is asked.

use std::collections::VecDeque;
use std::sync::Arc;

use super::super::{Event, HotStuff, Message};
use super::cluster::{Weather, World, ms, n};
use crate::entry::{Entry, EntryKind};
use crate::membership::Membership;
use crate::protocol::{Applied, Effect, Effects, Input, Protocol as _};
use crate::replica::testing::{CLUSTER, bundle};
use crate::rules::Switches;
use crate::storage::DiskImage;
use crate::types::{Mono, NodeId, Now, Span, Wall};

/// Commits for ever with n = 4 and one silent, n = 7 and two silent, at every position.
#[test]
fn with_f_silent_leaders_at_every_position_it_commits_for_ever() {
    let pairs = (1..=7).flat_map(|a| (a + 1..=7).map(move |b| vec![a, b]));
    let cases = (1..=4).map(|a| (4, vec![a])).chain(pairs.map(|pair| (7, pair)));
    for (nodes, silent) in cases {
        let mut world = World::new(nodes, 1, |_| {});
        for silent in &silent {
            world.crash(n(*silent));
        }
        for number in 1..=100 {
            world.ask(1, number);
            world.run(ms(2_000));
            assert_eq!(world.unanswered(), 0, "{silent:?} of {nodes} silent: request {number}");
        }
        world.check(0);
        assert_eq!(world.agreed.len(), 100, "{silent:?} of {nodes}: each once");
    }
}

#[test]
fn without_faults_requests_are_answered_within_a_few_delays() {
    let mut world = World::new(4, 1, |_| {});
    for number in 1..=50 {
        world.ask(1, number);
        world.run(ms(200));
    }
    assert_eq!(world.unanswered(), 0);
    let slowest = world.told.values().map(|(asked, told)| *told - *asked).max();
    assert!(slowest < Some(ms(50)), "{slowest:?}");
    world.check(0);
}

#[test]
fn an_idle_cluster_is_quiet() {
    let mut world = World::new(4, 1, |_| {});
    world.ask(1, 1);
    world.run(ms(1_000));
    assert_eq!(world.unanswered(), 0);
    world.keep_sent = true;
    world.run(Span::from_secs(60));
    assert_eq!(world.sent.len(), 0);
    assert!((1..=4).all(|node| world.node(node).instance().log().last_index().0 == 1), "all have executed it");
}

/// A repeated timeout is answered, and the answer is a repetition: without a pause between answers two replicas would
/// talk to each other without end, and faster with every message that is doubled.
#[test]
fn replicas_that_can_end_no_view_say_so_seldom() {
    let mut world = World::new(4, 1, |_| {});
    for down in [3, 4] {
        world.crash(n(down));
    }
    world.ask(1, 1);
    world.keep_sent = true;
    world.run(Span::from_secs(60));
    let timeouts = world.sent.iter().filter(|(_, _, message)| matches!(message, Message::Timeout(_))).count();
    assert!((10..1_000).contains(&timeouts), "{timeouts}");
}

#[test]
fn after_a_storm_all_is_answered() {
    for seed in 0..60 {
        let nodes = if seed % 3 == 0 { 7 } else { 4 };
        let mut world = World::new(nodes, seed, |_| {});
        world.weather = Weather::STORM;
        for number in 1..=20 {
            world.ask(1 + number % 3, number);
            world.run(ms(300));
        }
        world.weather = Weather::CALM;
        world.run(Span::from_secs(10));
        world.check(seed);
        assert_eq!(world.unanswered(), 0, "seed {seed}");
    }
}

/// Trap: a restart between installing the snapshot and truncating the log; blocks fetched without a bound.
#[test]
fn whoever_lags_behind_gets_blocks_or_where_they_are_gone_the_proven_state() {
    for (missed, by_state) in [(5, false), (100, true)] {
        for seed in 0..8 {
            let mut world = World::new(4, seed, |config| {
                config.settings.checkpoint_interval = 8;
                config.settings.max_blocks = 40;
            });
            world.ask(1, 1);
            world.run(ms(500));
            world.crash(n(4));
            for number in 2..2 + missed {
                world.ask(1, number);
                world.run(ms(150));
            }
            world.start(n(4));
            world.run(ms(100));
            if seed % 2 == 1 {
                world.crash(n(4));
                world.start(n(4));
            }
            world.ask(1, 1_000);
            world.run(Span::from_secs(5));
            world.check(seed);
            assert_eq!(world.unanswered(), 0);
            let (own, others) = (&world.node(4).instance(), &world.node(1).instance());
            assert_eq!(own.log().last_index(), others.log().last_index(), "seed {seed}");
            assert_eq!(world.node(4).state, world.node(1).state, "seed {seed}");
            let installed = world.noted(4, |event| matches!(event, Event::StateInstalled { .. }));
            assert!(!by_state || seed % 2 == 1 || installed > 0, "seed {seed}");
            assert!(by_state || installed == 0, "seed {seed}: a few blocks are fetched");
        }
    }
}

#[test]
fn the_log_and_the_tree_stay_short() {
    let mut world = World::new(4, 1, |config| {
        config.settings.checkpoint_interval = 8;
        config.settings.max_blocks = 40;
    });
    for number in 1..=200 {
        world.ask(1, number);
        world.run(ms(50));
        for node in world.nodes.values() {
            assert!(node.instance().log().iter().count() <= 24);
            assert!(node.image.log.len() <= 24 && node.image.hard.blocks.len() <= 60);
        }
    }
    world.check(1);
}

#[test]
fn clusters_of_any_size_make_progress() {
    for nodes in 1..=10 {
        let mut world = World::new(nodes, 1, |_| {});
        for number in 1..=10 {
            world.ask(1, number);
            world.run(ms(200));
        }
        world.check(1);
        assert_eq!(world.unanswered(), 0, "{nodes}");
    }
}

/// A leader with a due expiry appends a tick.
#[test]
fn what_expires_in_an_idle_cluster_does_so_by_an_entry_that_has_nothing_but_its_time() {
    for silent in [None, Some(2), Some(3)] {
        let mut world = World::new(4, 1, |_| {});
        silent.into_iter().for_each(|silent| world.crash(n(silent)));
        let due = Wall(world.clock().wall.0 + ms(5_000).0);
        for node in 1..=4 {
            world.step(n(node), Input::ExpiryAt(Some(due)));
        }
        world.run(ms(4_900));
        assert!(world.agreed.is_empty());
        world.run(ms(1_500));
        world.check(1);
        let kinds: Vec<_> = world.agreed.values().map(|entry| (entry.kind, entry.log_time >= due)).collect();
        assert_eq!(kinds, [(EntryKind::Tick, true)]);
    }
}

/// An executor that does everything at once reports nothing but results.
#[test]
fn an_executor_that_does_everything_at_once_gets_the_same_answers() {
    let config = World::new(4, 1, |_| {}).config;
    let members = Membership::of(config.voters.clone());
    let now = Now { mono: Mono(1), wall: Wall(1) };
    let start = |node: &NodeId| {
        let image = DiskImage::formatted(CLUSTER, *node, members.clone());
        HotStuff::recover(&config, *node, &image, 1, now)
    };
    let mut replicas: Vec<HotStuff<Switches>> = config.voters.iter().map(start).collect();
    let mut mail: VecDeque<(NodeId, Input<Message>)> =
        config.voters.iter().map(|node| (*node, Input::Requests(vec![bundle(1, &[1, 2], 8)]))).collect();
    let mut answers = 0;
    while let Some((to, input)) = mail.pop_front() {
        let mut out = Effects::immediate();
        let replica = &mut replicas[to.0 as usize - 1];
        replica.step(now, input, &mut out);
        for effect in out.drain().collect::<Vec<_>>() {
            match effect {
                Effect::Send { to: peer, message, .. } => mail.push_back((peer, Input::Receive { from: to, message })),
                Effect::Apply { from, through } => {
                    let entries = replica.log().between(from, through);
                    let result = |entry: &Arc<Entry>| {
                        let (index, client, number) = (entry.index, entry.client, entry.number);
                        Applied { index, client, number, result: bytes::Bytes::new() }
                    };
                    let results = entries.map(result).collect();
                    mail.push_front((to, Input::Applied { through, results }));
                }
                Effect::Answer { .. } => answers += 1,
                Effect::Write(_) | Effect::Note(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }
    assert_eq!(answers, 8, "two answers of each of four");
}
