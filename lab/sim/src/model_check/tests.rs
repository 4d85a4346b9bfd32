//! Tests that the search finds known violations, and that its reductions are sound.

use std::collections::BTreeMap;

use quorumscope_core::protocol::Protocol as _;
use quorumscope_core::protocols::raft::{Message, Rule};
use quorumscope_core::record::Role;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::NodeId;

use super::check::OWN_INVARIANT;
use super::cluster::{Model, Successors};
use super::local::{DiskModel, LocalState, NodeInput, Outcome};
use super::*;
use crate::check::property::{ELECTION_SAFETY, LEADER_COMPLETENESS, STATE_MACHINE_SAFETY};

fn run_to_end(search: &mut Search) -> SearchStatus {
    loop {
        match search.advance(10_000) {
            SearchStatus::Running => {}
            status => return status,
        }
    }
}

/// For each disabled rule: the smallest bounds that expose it, the violated property, and the number of steps.
fn violating_bounds() -> [(Bounds, &'static str, usize); 10] {
    let one_term = |rule| Bounds { terms: 1, commands: 0, rules_off: vec![rule], ..Bounds::default() };
    let two_terms = |rule| Bounds { terms: 2, commands: 1, ..one_term(rule) };
    let lost_store = Bounds { crashes: 1, lost_stores: 1, ..one_term(Rule::LostStoreDoesNotVote) };
    [
        (one_term(Rule::MajorityQuorum), ELECTION_SAFETY, 2),
        (one_term(Rule::OneVotePerTerm), ELECTION_SAFETY, 6),
        (one_term(Rule::VoteKeptWithinTerm), ELECTION_SAFETY, 7),
        (Bounds { crashes: 1, ..one_term(Rule::PersistVoteBeforeReply) }, ELECTION_SAFETY, 6),
        (lost_store, ELECTION_SAFETY, 7),
        (two_terms(Rule::UpToDateCheck), LEADER_COMPLETENESS, 8),
        (Bounds { crashes: 1, ..two_terms(Rule::PersistAppendBeforeReply) }, LEADER_COMPLETENESS, 8),
        (two_terms(Rule::KeepMatchingSuffix), LEADER_COMPLETENESS, 10),
        (two_terms(Rule::CommitVerifiedPrefix), STATE_MACHINE_SAFETY, 10),
        (two_terms(Rule::ConsistencyCheck), STATE_MACHINE_SAFETY, 12),
    ]
}

#[test]
fn disabled_rule_yields_shortest_counterexample() {
    for (bounds, property, steps) in violating_bounds() {
        let mut search = Search::new(bounds.clone()).expect("valid bounds");
        assert_eq!(run_to_end(&mut search), SearchStatus::Violated, "{bounds:?}");
        let counterexample = search.counterexample().expect("a violation has a counterexample");
        assert_eq!(
            (counterexample.property, counterexample.steps.len()),
            (property, steps),
            "{bounds:?}: {counterexample:#?}"
        );
    }
}

/// Dropping idle messages neither hides a violation nor lengthens the path to it.
#[test]
#[ignore = "slow without optimisation"]
fn idle_message_reduction_preserves_results() {
    for (bounds, property, steps) in violating_bounds() {
        let mut search = Search::new(bounds.clone()).expect("valid bounds");
        search.keep_idle_messages();
        assert_eq!(run_to_end(&mut search), SearchStatus::Violated, "{bounds:?}");
        let counterexample = search.counterexample().expect("a violation has a counterexample");
        assert_eq!(
            (counterexample.property, counterexample.steps.len()),
            (property, steps),
            "{bounds:?}: {counterexample:#?}"
        );
    }
    let mut search = Search::new(Bounds { terms: 1, crashes: 1, ..Bounds::default() }).expect("valid bounds");
    search.keep_idle_messages();
    assert_eq!(run_to_end(&mut search), SearchStatus::Exhausted);
}

/// States with equal keys have the same successors, so node names and the fields omitted from the key are irrelevant.
#[test]
fn equal_keys_have_equal_successors() {
    let bounds = Bounds { terms: 3, commands: 1, crashes: 1, pending: 2, in_flight: 2, ..Bounds::default() };
    let mut model = Model::new(bounds);
    let width = model.state_width();
    let successors_of = |model: &mut Model, state: &[u32]| {
        let mut next = Successors::default();
        model.compute_successors(state, &mut next);
        let keys: Vec<u128> = next.states.chunks_exact(width).map(|state| model.canonical_key(state)).collect();
        (next.states, keys)
    };

    // Take random walks with two states that have the same key, but may name their nodes differently.
    let mut differing_pairs = 0;
    for seed in 0..150 {
        let mut rng = Rng::new(seed, 3);
        let mut first = model.initial_state();
        let mut second = first.clone();
        for _ in 0..40 {
            let (states, keys) = successors_of(&mut model, &first);
            let (other_states, other_keys) = successors_of(&mut model, &second);
            let sorted = |mut keys: Vec<u128>| {
                keys.sort_unstable();
                keys
            };
            assert_eq!(sorted(keys.clone()), sorted(other_keys.clone()), "seed {seed}");
            if keys.is_empty() {
                break; // All terms are used up and nothing is in flight.
            }

            let chosen = rng.below(keys.len() as u64) as usize;
            let equivalent = other_keys.iter().rposition(|key| *key == keys[chosen]).expect("the keys are the same");
            first = states[chosen * width..(chosen + 1) * width].to_vec();
            second = other_states[equivalent * width..(equivalent + 1) * width].to_vec();
            if first != second {
                differing_pairs += 1;
            }
        }
    }
    assert!(differing_pairs > 1_000, "only {differing_pairs} pairs were different");
}

/// Nodes with equal projections react identically to every input, however they were reached, so the fields omitted from
/// the projection are irrelevant.
#[test]
#[ignore = "slow without optimisation"]
fn equal_projections_behave_identically() {
    let config = Bounds { terms: 3, ..Bounds::default() }.raft_config();
    let identity_names = [0, 1, 2];
    let key = |local: &LocalState| local.projection_hash(&local.raft.status().map(Into::into), &identity_names);
    let mut visited: BTreeMap<u128, LocalState> = BTreeMap::new();
    let mut messages: [Vec<Message>; 3] = Default::default();
    let mut queue: Vec<LocalState> = (1..=3).map(|node| LocalState::bootstrapped(&config, NodeId(node))).collect();
    let mut comparisons = 0;
    let mut rng = Rng::new(1, 9);

    // Explore node states in random order. Compare each with the first one that had the same projection.
    while visited.len() < 2_500 && !queue.is_empty() {
        let local = queue.swap_remove(rng.below(queue.len() as u64) as usize);
        for input in sample_inputs(&local, &messages, &mut rng) {
            let (next, outcome) = local.transition(&config, &input, DiskModel::Overlapping);
            for (to, message) in &outcome.sends {
                let inbox = &mut messages[to.0 as usize - 1];
                if inbox.len() < 400 && !inbox.contains(message) {
                    inbox.push(message.clone());
                }
            }
            if outcome.broken_invariant.is_some() {
                continue; // Messages come in any order and from any term, so some inputs are impossible.
            }
            match visited.get(&key(&next)) {
                None => {
                    visited.insert(key(&next), next.clone());
                    queue.push(next);
                }
                Some(equivalent) => {
                    for next_input in sample_inputs(&next, &messages, &mut rng) {
                        let react = |local: &LocalState| {
                            let (successor, mut outcome): (LocalState, Outcome) =
                                local.transition(&config, &next_input, DiskModel::Overlapping);
                            // Links are independent of each other.
                            outcome.sends.sort_by_key(|(to, _)| *to);
                            (key(&successor), outcome)
                        };
                        assert_eq!(react(&next), react(equivalent), "{next_input:?}\n{next:#?}\n{equivalent:#?}");
                        comparisons += 1;
                    }
                }
            }
        }
    }
    assert!(comparisons > 10_000, "only {comparisons} were compared");
}

/// A sample of a node's possible inputs, within three terms and two commands.
fn sample_inputs(local: &LocalState, messages: &[Vec<Message>; 3], rng: &mut Rng) -> Vec<NodeInput> {
    let node = local.raft.id();
    let is_leader = local.raft.role() == Role::Leader;
    let mut inputs = vec![NodeInput::Crash { durable_writes: rng.below(u64::from(local.pending_writes()) + 1) as u8 }];
    if local.pending_writes() > 0 {
        inputs.push(NodeInput::Sync);
    }
    if local.pending_writes() < 3 {
        if is_leader || local.raft.current_term().0 < 3 {
            inputs.push(NodeInput::Timeout);
        }
        if is_leader && local.log().len() < 4 {
            inputs.push(NodeInput::Command(1 + rng.below(2) as u8));
        }
        let inbox = &messages[node.0 as usize - 1];
        for _ in 0..inbox.len().min(6) {
            let message = inbox[rng.below(inbox.len() as u64) as usize].clone();
            let from = NodeId((node.0 + rng.below(2) as u32) % 3 + 1);
            inputs.push(NodeInput::Delivery { from, message });
        }
    }
    inputs
}

#[test]
fn counterexample_describes_steps_as_text() {
    let bounds = Bounds { terms: 1, commands: 0, rules_off: vec![Rule::MajorityQuorum], ..Bounds::default() };
    let mut search = Search::new(bounds).expect("valid bounds");
    run_to_end(&mut search);
    let counterexample = search.counterexample().expect("two leaders");
    assert_eq!(counterexample.detail, "n2 is elected in term 1, which already had a leader");
    assert!(
        counterexample.steps[0].starts_with("n1: its timer fires; leader in t1; votes for n1; log [t1]"),
        "{counterexample:#?}"
    );
    assert!(!counterexample.property.contains(OWN_INVARIANT));
}
