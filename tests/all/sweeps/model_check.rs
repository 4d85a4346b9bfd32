//! Exhaustive searches of Raft that take seconds.

use quorumscope_core::rules::Rule;
use quorumscope_lab::check::property::LEADER_COMPLETENESS;
use quorumscope_lab::model_check::{Bounds, Search, SearchStatus};

fn run_to_end(search: &mut Search) -> SearchStatus {
    let mut status = SearchStatus::Running;
    while status == SearchStatus::Running {
        status = search.advance(10_000);
    }
    status
}

/// Bounds that take seconds to exhaust.
fn small_bounds() -> [Bounds; 4] {
    let one_term = Bounds { terms: 1, commands: 0, ..Bounds::default() };
    [
        Bounds { terms: 2, ..one_term.clone() },
        Bounds { commands: 1, crashes: 1, ..one_term.clone() },
        Bounds { pending: 2, ..one_term.clone() },
        Bounds { nodes: 2, terms: 2, commands: 1, crashes: 1, in_flight: 2, ..one_term },
    ]
}

#[test]
#[ignore = "slow without optimisation"]
fn search_finds_no_violation_with_all_rules() {
    for bounds in small_bounds() {
        let mut search = Search::new(bounds.clone()).expect("valid bounds");
        assert_eq!(run_to_end(&mut search), SearchStatus::Exhausted, "{bounds:?}: {:?}", search.counterexample());
        let stats = search.stats();
        assert!(stats.states > 1_000 && stats.queued == 0, "{bounds:?}: {stats:?}");
        assert_eq!(search.counterexample(), None);
    }
}

/// Figure 8 of the Raft paper needs four terms, but no crashes or commands: no-op entries suffice.
#[test]
#[ignore = "slow without optimisation"]
fn figure_8_is_found_within_four_terms() {
    let rules_off = vec![Rule::CommitOwnTermOnly];
    let mut search = Search::new(Bounds { terms: 4, commands: 0, rules_off, ..Bounds::default() }).expect("valid");
    assert_eq!(run_to_end(&mut search), SearchStatus::Violated);
    let counterexample = search.counterexample().expect("a violation has a counterexample");
    assert_eq!((counterexample.property, counterexample.steps.len()), (LEADER_COMPLETENESS, 18), "{counterexample:#?}");
}
