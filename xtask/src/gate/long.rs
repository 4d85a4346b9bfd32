//! Lists the long sweeps.
//!
//! `./test all` runs them with the seeds of the quick tier. `./test long` runs all their seeds and their coverage checks,
//! and so does the scheduled workflow.

use std::path::Path;

/// The directory of a crate, and a prefix of test names. Each must match a test.
pub const SWEEPS: &[(&str, &str)] = &[
    ("core", "tests::checkpoints::bytes::small_limits_survive"),
    ("core", "tests::checkpoints::deferred_snapshots_survive"),
    ("core", "tests::epochs::runs::"),
    ("core", "tests::epochs::under_threat::commits_survive"),
    ("core/hotstuff", "tests::byzantine::f_byzantine"),
    ("core/hotstuff", "tests::epochs::membership_changes_are_safe"),
    ("core/hotstuff", "tests::evidence::honest_statements"),
    ("core/hotstuff", "tests::evidence::only_byzantine"),
    ("core/hotstuff", "tests::live::commits_with_any_f"),
    ("core/hotstuff", "tests::live::requests_complete_after"),
    ("core/hotstuff", "tests::random::"),
    ("core/hybrid", "rounds::tests::byzantine::"),
    ("core/hybrid", "rounds::tests::runs::"),
    ("core/hybrid", "tests::byzantine::"),
    ("core/hybrid", "tests::evidence::"),
    ("core/hybrid", "tests::random::"),
    ("core/hybrid", "tests::returning::requests_complete_across"),
    ("core/hybrid", "tests::switching::four_replicas"),
    ("core/hybrid", "tests::switching::seven_replicas"),
    ("core/pbft", "tests::byzantine::tolerates_two"),
    ("core/pbft", "tests::complaints::all_replicas_vote"),
    ("core/pbft", "tests::evidence::honest_statements"),
    ("core/pbft", "tests::evidence::known_convictions"),
    ("core/pbft", "tests::evidence::only_byzantine"),
    ("core/pbft", "tests::restart::cluster_recovers_from_power_loss"),
    ("core/pbft", "tests::runs::four_replicas"),
    ("core/pbft", "tests::runs::seven_replicas"),
    ("lab", "adversary::tests::byzantine_run_is_deterministic"),
    ("lab", "adversary::tests::f_byzantine_nodes_break_nothing"),
    ("lab", "application::tests::correct_bank_passes"),
    ("lab", "application::tests::traces::trace_of_failed_replay"),
    ("lab", "application::tests::upgrade::correct_upgrade_passes_under"),
    ("lab", "explore::one_seed::tests::heavy_cas_runs"),
    ("lab", "explore::one_seed::tests::honest_runs"),
    ("lab", "explore::sustained_tests::"),
    ("lab", "explore::targeted_search::tests::targeted_plans_pass"),
    ("lab", "presentation::explanation::truth_tests::statements_hold_without"),
    ("lab", "presentation::lecture_tests::"),
    ("lab", "protocols::pbft::paper_tests::evaluations_agree"),
    ("lab", "protocols::raft::paper_tests::verdicts_agree"),
    ("lab", "scenario::generate::swarm::tests::swarm_runs_pass"),
    ("lab", "scenario::generate::tests::generated_steps_resolve"),
    ("lab", "scenario::vocabulary::tests::runs_increment"),
    ("lab", "sim::tests::folded_records_match"),
    ("lab", "twins::tests::twins_preserve_agreement"),
    ("analyzer/core", "clusters::partial_logs"),
    ("analyzer/core", "excerpts::damaged_excerpt"),
    ("analyzer/core", "omissions::fault_series"),
    ("analyzer/core", "omissions::single_faults"),
    ("analyzer/core", "partial::truncated_log"),
    ("tests", "classes::simulated_classrooms"),
    ("tests", "fold::"),
    ("tests", "fuzz::"),
    ("web", "app::address::tests::laboratory_survives_generated_excursions"),
    ("web", "model::breaking::tests::every_witness_plays"),
    ("web", "model::breaking::tests::search_finds_counterexample"),
    ("web", "model::tests::built_in_scenarios_survive_reseeding"),
    ("web", "scene::label_tests::labels_of_lecture_runs"),
];

/// Whether a test of the crate in `dir` is a long sweep.
pub fn is_long_sweep(dir: &Path, test: &str) -> bool {
    SWEEPS.iter().any(|(listed, prefix)| dir == Path::new(listed) && test.starts_with(prefix))
}
