//! Runs that the tests of PBFT and the hybrid share.

use super::{Cluster, Subject, Tamper, n};
use crate::rng::Rng;
use crate::types::NodeId;

/// The `liars` drop and repeat messages at random, and replace some by a `lie`. They replace all that `always` picks.
pub(crate) fn random_lies<M: Clone + 'static>(
    seed: u64,
    liars: Vec<NodeId>,
    always: fn(&M) -> bool,
    lie: fn(&mut Rng, NodeId, M) -> Vec<M>,
) -> Tamper<M> {
    let (mut rng, mut old) = (Rng::new(seed, 99), Vec::new());
    Box::new(move |from, _, message| {
        if !liars.contains(&from) {
            return vec![message];
        }
        if old.len() < 200 {
            old.push(message.clone());
        }
        match rng.below(10) {
            _ if always(&message) => lie(&mut rng, from, message),
            0..=2 => vec![],
            3..=5 => lie(&mut rng, from, message),
            6 => vec![message, old[rng.below(old.len() as u64) as usize].clone()],
            _ => vec![message],
        }
    })
}

impl<S: Subject> Cluster<S> {
    /// Four replicas with one liar, or seven with two. The seed picks the liars.
    pub(crate) fn with_liars(nodes: u32, seed: u64, lies: fn(u64, Vec<NodeId>) -> Tamper<S::Message>) -> Self {
        let picks = [seed, seed + 1 + seed / 7 % 5].map(|pick| n(1 + pick as u32 % nodes));
        let liars = &picks[..nodes as usize / 3];
        let mut cluster = Self::new(nodes, seed);
        cluster.liars.extend(liars);
        cluster.tamper = Some(lies(seed, liars.to_vec()));
        cluster
    }

    /// Restarts a replica after so many events of a calm run.
    pub(crate) fn survives_restart(node: u32, events: u64) {
        let mut cluster = Self::new(4, 5);
        (1..=6).for_each(|number| cluster.ask_at(&[n(1), n(3)], 1, &[number]));
        (0..events).for_each(|_| cluster.tick());
        cluster.restart(node);
        assert!(cluster.run_until(20_000, Self::all_done), "replica {node} after {events}");
        cluster.run(1_500);
        cluster.assert_agreement();
        assert_eq!(cluster.states().len(), 1, "replica {node} after {events}");
    }

    /// Restarts the second leader after so many events, while the first one is down.
    pub(crate) fn survives_restart_of_next_leader(events: u64) {
        let mut cluster = Self::new(4, 5);
        cluster.crash(1);
        (1..=3).for_each(|number| cluster.ask_at(&[2, 3, 4].map(n), 1, &[number]));
        (0..events).for_each(|_| cluster.tick());
        cluster.restart(2);
        assert!(cluster.run_until(20_000, Self::all_done), "after {events}");
        cluster.restart(1);
        cluster.run(3_000);
        cluster.assert_agreement();
        assert_eq!(cluster.states().len(), 1, "after {events}");
    }
}
