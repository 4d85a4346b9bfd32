//! Tests of the Byzantine attacks and their limits.

use quorumscope_core::crypto::{Domain, Family, Identity, SignatureCheck, Statement};
use quorumscope_core::quorum::Byzantine;
use quorumscope_core::record::{Body, Endpoint};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId};

use super::{Attack, Plan, made_up};
use crate::check::property::AGREEMENT;
use crate::explore::explore;
use crate::keys::{Keys, Scheme};
use crate::scenario::profile::{Liars, Plan as Faults, Profile, SHORTEST_RUN, generate};
use crate::scenario::{ProtocolName, Run, Scenario};
use crate::sim::Coverage;
use crate::sweep;
use crate::view::View;

const PROTOCOLS: [ProtocolName; 3] = [ProtocolName::Pbft, ProtocolName::HotStuff, ProtocolName::Hybrid];

fn drawn(protocol: ProtocolName, liars: Liars, seed: u64) -> Scenario {
    let plan = Faults { liars, ..Profile::Byzantine.plan() };
    generate(protocol, 4, seed, &plan, SHORTEST_RUN, &[])
}

/// With at most f Byzantine nodes no property is violated, and the runs exercise every attack.
#[test]
fn f_byzantine_nodes_break_nothing_with_any_attack() {
    for protocol in PROTOCOLS {
        let mut coverage = Coverage::default();
        for seed in sweep::seeds(0..60) {
            let outcome = explore(&drawn(protocol, Liars::UpToFaulty, seed)).expect("it can run");
            assert!(!outcome.failed(), "{} seed {seed}: {:?}", protocol.name(), outcome.violations);
            coverage.add(&outcome.coverage);
        }
        let is_done = |trick: Attack, coverage: &Coverage| {
            let name = format!("lies: {}", trick.name());
            coverage.iter().any(|(counter, count)| counter == name && count > 0)
        };
        // Run each attack that the mixed runs missed on its own.
        for trick in Attack::of(protocol).filter(|trick| sweep::is_whole() && !is_done(*trick, &coverage)) {
            let plan = Faults { tricks: vec![trick], ..Profile::Byzantine.plan() };
            let done = (0..60).any(|seed| {
                let outcome = explore(&generate(protocol, 4, seed, &plan, SHORTEST_RUN, &[])).expect("it can run");
                assert!(!outcome.failed(), "{} {} seed {seed}", protocol.name(), trick.name());
                is_done(trick, &outcome.coverage)
            });
            assert!(done, "{}: {}", protocol.name(), trick.name());
        }
    }
}

#[test]
fn more_than_f_twins_break_agreement() {
    for protocol in PROTOCOLS {
        let breaks = |seed: &u64| {
            explore(&drawn(protocol, Liars::Exactly(2), *seed)).is_ok_and(|outcome| outcome.breaks(AGREEMENT))
        };
        assert!((0..20).find(breaks).is_some(), "{}", protocol.name());
    }
}

#[test]
fn byzantine_run_is_deterministic_and_matches_records() {
    for protocol in PROTOCOLS {
        for seed in sweep::seeds(0..4) {
            let scenario = drawn(protocol, Liars::UpToFaulty, seed);
            let unrecorded = explore(&scenario).expect("it can run").digest;
            let mut run = Run::new(&scenario).expect("it can run");
            let mut view = View::default();
            let mut said = false;
            loop {
                for record in run.take_records() {
                    view.fold(&record);
                    said |= matches!(&record.body, Body::Lies { tricks, .. } if !tricks.is_empty());
                }
                let world = run.simulation().view();
                assert_eq!(view.nodes, world.nodes, "{} seed {seed}", protocol.name());
                assert_eq!(view.convicted, world.convicted, "{} seed {seed}", protocol.name());
                if !run.step() {
                    break;
                }
            }
            assert_eq!(run.simulation().digest(), unrecorded);
            assert!(said, "whoever begins to lie is told of");
        }
    }
}

/// A Byzantine node cannot sign for an honest node, because it lacks the key.
#[test]
fn forged_signature_fails_verification() {
    let domain = Domain { cluster: 1, configuration: 0, instance: 0, family: Family::Pbft };
    let statement = Statement::new(&domain, 1).number(7);
    let mut rng = Rng::new(1, 1);
    for scheme in Scheme::ALL {
        let verifier = Keys::new(7, scheme).verifier([NodeId(1), NodeId(2)], [ClientId(1)]);
        for _ in 0..100 {
            let (by, signature) = (Identity::Node(NodeId(2)), made_up(&mut rng));
            assert!(verifier.verify(&[SignatureCheck { by, statement: statement.clone(), signature }]).is_err());
        }
    }
}

#[test]
fn victims_are_deterministic_subset_plus_one_client() {
    let others: Vec<NodeId> = (2..=4).map(NodeId).collect();
    let clients = [ClientId(1), ClientId(2)];
    for seed in 0..50 {
        let drawn = Plan::victims(&others, &clients, &mut Rng::new(seed, 1));
        assert_eq!(drawn, Plan::victims(&others, &clients, &mut Rng::new(seed, 1)));
        let nodes = drawn.iter().filter(|victim| matches!(victim, Endpoint::Node(_))).count();
        assert!((1..others.len()).contains(&nodes), "some, and not all: {drawn:?}");
        assert_eq!(drawn.len() - nodes, 1);
    }
}

#[test]
fn attack_names_round_trip_and_exclude_raft() {
    for trick in Attack::ALL {
        assert_eq!(Attack::named(trick.name()), Some(trick));
        assert!(PROTOCOLS.into_iter().any(|protocol| trick.fits(protocol)));
        assert!(!trick.fits(ProtocolName::Raft));
    }
    assert_eq!(Byzantine::of(&[1, 2, 3, 4].map(NodeId), false).faulty(), 1);
}

fn read(protocol: &str, step: &str) -> Result<Scenario, String> {
    let text = format!(
        "name = \"x\"\nprotocol = \"{protocol}\"\nnodes = 4\nseed = 1\nuntil = \"5s\"\n[[step]]\nat = \"1s\"\n{step}\n"
    );
    Scenario::from_toml(&text).map_err(|error| error.to_string())
}

#[test]
fn byzantine_step_round_trips_through_toml() {
    let step = "byzantine = { node = \"n1\", as = [\"twins\", \"withhold\"], against = [\"n3\", \"n4\"] }";
    let scenario = read("pbft", step).expect("it can be read");
    assert!(scenario.to_toml().contains(step), "{}", scenario.to_toml());
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
}

#[test]
fn unknown_or_unsupported_attack_gives_helpful_error() {
    let step = |trick: &str| format!("byzantine = {{ node = \"n1\", as = [\"{trick}\"] }}");
    for (protocol, trick, expected) in [
        ("pbft", "twin", "did you mean \"twins\"?"),
        ("pbft", "vote-twice", "pbft has no attack \"vote-twice\"; expected one of: twins, "),
        ("raft", "twins", "raft has no Byzantine nodes"),
    ] {
        let error = read(protocol, &step(trick)).expect_err("nobody can do that");
        assert!(error.contains(expected), "{error}");
    }
}

/// A second step for the same twin changes its partition and does not create a new Byzantine node.
#[test]
fn repeated_twins_step_reuses_byzantine_node() {
    let text = r#"
protocol = "hotstuff"
nodes = 4
until = "2s"

[[client]]
id = "c1"
operations = 40
think = "10ms"

[[step]]
at = "0s"
byzantine = { node = "n3", as = ["twins"], against = ["n1"] }

[[step]]
at = "1s"
byzantine = { node = "n3", as = ["twins"], against = ["n2", "n4"] }
"#;
    let mut run = Run::new(&Scenario::from_toml(text).expect("a scenario")).expect("it can run");
    run.run_to_end();
    assert_eq!((run.error(), run.simulation().violations()), (None, &[][..]));
    assert_eq!(run.simulation().coverage().liars, 1, "it is one liar, and not two");
    assert!(run.simulation().coverage().lies[Attack::Twins as usize] > 0);
}
