//! Tests that the displayed state equals the simulator's state.
//!
//! Every view is a fold of records. These tests compare the fold of a run's records
//! with the complete simulated world after each event and each step.

use std::panic::resume_unwind;
use std::thread;

use quorumscope_lab::keys::Scheme;
use quorumscope_lab::scenario::Run;
use quorumscope_lab::scenario::profile::Profile;
use quorumscope_lab::sim::Coverage;
use quorumscope_view::View;

use crate::heavy::{SWEEPS, Sweep};

/// Compares the view with the world after every event of the heavy seeds.
#[test]
#[ignore = "slow without optimisation"]
fn folded_records_match_simulator_state() {
    for sweep in &SWEEPS {
        // Every second seed runs on a separate thread, because the gate waits for this test.
        let (even_stats, odd_stats) = thread::scope(|scope| {
            let odd_stats = scope.spawn(|| compare_seeds_with_parity(sweep, 1));
            (compare_seeds_with_parity(sweep, 0), odd_stats.join().unwrap_or_else(|panic| resume_unwind(panic)))
        });
        let mut coverage = even_stats.coverage;
        coverage.add(&odd_stats.coverage);
        println!("{}: {} views compared", sweep.protocol.name(), even_stats.views_compared + odd_stats.views_compared);
        // A few seeds cannot cover every fault.
        let has_few_seeds = sweep.folded_seeds < 100 || !crate::sweep::long::is_complete();
        let required_faults = if has_few_seeds { Vec::new() } else { Profile::Heavy.required_counters(sweep.protocol) };
        let missing_faults: Vec<_> =
            coverage.iter().filter(|(name, count)| required_faults.contains(name) && *count == 0).collect();
        assert_eq!(missing_faults, [], "faults that never happened were not tested");
    }
}

#[derive(Default)]
struct FoldStats {
    views_compared: u64,
    coverage: Coverage,
}

fn compare_seeds_with_parity(sweep: &Sweep, parity: u64) -> FoldStats {
    let mut stats = FoldStats::default();
    for seed in crate::sweep::long::seeds(0..sweep.folded_seeds).filter(|seed| seed % 2 == parity) {
        let mut run = sweep.start_run(seed, Scheme::Cheap);
        let mut view = View::default();
        loop {
            fold_and_compare(&mut run, &mut view, seed);
            stats.views_compared += 1;
            if !run.step() {
                break;
            }
        }
        assert_eq!(run.error(), None, "seed {seed}");
        stats.coverage.add(run.simulation().coverage());
    }
    stats
}

fn fold_and_compare(run: &mut Run, view: &mut View, seed: u64) {
    for record in run.take_records() {
        view.fold(&record);
    }
    if !view.matches(run.simulation()) {
        let world = View::of(run.simulation());
        panic!("seed {seed} at {}: {}", world.at, describe_difference(view, &world));
    }
}

fn describe_difference(fold: &View, world: &View) -> String {
    if let Some((id, node)) = world.nodes.iter().find(|(id, node)| fold.nodes.get(id) != Some(node)) {
        return format!("{id}: fold {:#?}\nworld {node:#?}", fold.nodes.get(id));
    }
    format!(
        "messages equal: {}, clients: {}, cuts: {}, decided: {}, violations: {}, ended: {}",
        fold.messages == world.messages,
        fold.clients == world.clients,
        fold.cut == world.cut,
        fold.decided == world.decided,
        fold.violations == world.violations,
        fold.ended == world.ended,
    )
}
