//! Lists the native tests that the quick tier skips.
//!
//! It does not compile the crates in [`SKIPPED_CRATES`]. A sweep selects its short variant through
//! `quorumscope_testing::sweep`. Slow tests without one are listed in [`SKIPPED`]. Every quick run reports what it left
//! out.

/// The directories of the crates that only `./test all` and `./test -p` compile. `cli` depends on most of the others.
pub const SKIPPED_CRATES: [&str; 9] = [
    "extras/analyzer/core",
    "extras/tester/maelstrom",
    "extras/analyzer/page",
    "cli",
    "extras/federation/core",
    "extras/federation/lab",
    "extras/federation/server",
    "extras/stores/redb",
    "extras/stores/sqlite",
];

/// Tests that only `./test all` runs.
struct SkippedGroup {
    /// Completes the line "skipped: 12 ...".
    description: &'static str,
    /// Prefixes of test names. Each must match a test.
    prefixes: &'static [&'static str],
}

const SKIPPED: [SkippedGroup; 7] = [
    SkippedGroup { description: "tests of real processes", prefixes: &["native::", "sqlite_"] },
    SkippedGroup { description: "tests of `explore` with a NATS server", prefixes: &["distributed::nats::"] },
    SkippedGroup {
        description: "tests of `quorumscope test` with Python and Go nodes",
        prefixes: &["maelstrom::verdicts::", "maelstrom::crashes::", "maelstrom::mit_adapter"],
    },
    SkippedGroup {
        description: "tests of an application's cluster that wait for timeouts or restarts",
        prefixes: &[
            "faults::",
            "node::tests::blocking::",
            "node::tests::checkpoints::",
            "node::tests::damage::",
            "node::tests::divergence::",
            "node::tests::encoding::serde_types_survive_snapshot::hotstuff",
            "node::tests::encoding::serde_types_survive_snapshot::hybrid",
            "node::tests::failed_saves::corrected_serialization",
            "node::tests::failed_saves::window_stays_open",
            "node::tests::in_code::cluster_from_pem_grows",
            "node::tests::lifecycle::removed_node",
            "node::tests::operations::",
            "node::tests::recovery::",
            "node::tests::relay::pbft_records",
            "node::tests::relay::stalled_relay",
            "node::tests::relay::votes_name",
            "node::tests::upgrade::",
        ],
    },
    SkippedGroup { description: "tests of nodes behind the relay", prefixes: &["live::"] },
    SkippedGroup { description: "replays of the golden runs in the npm package", prefixes: &["parity::npm_package"] },
    SkippedGroup {
        description: "searches and long runs that are slow without the optimiser",
        prefixes: &[
            "adversary::tests::byzantine_run_is_deterministic",
            "adversary::tests::f_byzantine_nodes_break_nothing",
            "adversary::tests::more_than_f_twins",
            "agents::tests::heavy_seeds_keep_invariants",
            "agents::tests::witnesses_fail_only",
            "bad_input::election_flood",
            "check::conviction::tests::checker_detects_framing",
            "check::conviction::tests::folded_convictions",
            "classes::simulated_classrooms",
            "excerpts::single_log_agrees",
            "log_judge::tests::larger_clusters_match",
            "model_check::tests::equal_projections",
            "model_check::tests::figure_8",
            "model_check::tests::idle_message_reduction",
            "model_check::tests::search_finds_no_violation",
            "explore::targeted_search::tests::targeted_plans_pass",
            "explore::one_seed::tests::heavy_cas_runs",
            "explore::shrink::tests::shrunk_liveness_failure",
            "explore::sustained_tests::",
            "sim::progress::saturation_tests::",
            "fold::",
            "application::tests::upgrade::correct_upgrade_passes",
            "home::tests::old_run_is_replaced",
            "model::live::pacing_tests::leader_change_and_snapshot",
            "presentation::lecture_tests::",
            "presentation::status_tests::view_at_any_cursor",
            "scene::geometry_tests::partition_sides_never_overlap",
            "scene::label_tests::labels_of_lecture_runs",
            "scenario::generate::swarm::tests::swarm_runs_pass",
            "distributed::merged_shards_match_single_run",
            "machine::session::tree::tests::trees_agree_after_history",
            "model::breaking::tests::every_witness_plays",
            "model::breaking::tests::search_",
            "model::lesson_tests::forward_key_completes",
            "model::moment_tests::expectation_verdict_appears",
            "model::moment_tests::opening_past_the_end",
            "model::tests::built_in_scenarios_survive_reseeding",
            "maelstrom::correct_raft_passes",
            "maelstrom::busy_loop_ends_the_run",
            "maelstrom::threaded_and_wrapped_nodes",
            "maelstrom::starter_passes_alone",
            "node::tests::applies_each_deposit_once::hotstuff",
            "node::tests::applies_each_deposit_once::hybrid",
            "node::tests::applies_each_deposit_once::pbft",
            "node::tests::replaces_voter::hybrid",
            "parity::heavy",
            "rounds::tests::byzantine::tolerates_two",
            "rounds::tests::runs::seven_replicas",
            "tests::byzantine::switch_tolerates_two",
            "tests::rules::requests_ordered_after_pbft_ends",
            "tests::switching::seven_replicas",
            "tests::random::four_replicas_switch",
            "tests::random::seven_replicas_switch",
            "tests::random::switch_and_return",
            "scenario::generate::tests::generated_steps_resolve",
            "scenario::tests::operator_mistakes",
            "scenario::vocabulary::tests::every_message_matches",
            "scenario::vocabulary::tests::runs_increment_only_declared_counters",
            "api::tests::replacement::hotstuff",
            "api::tests::replacement::hybrid",
            "api::tests::progress::",
            "api::tests::common::progress::",
            "api::tests::common::retries::key_requests",
            "api::tests::sessions::full_session",
            "node::tests::subscription_reports_stall",
            "api::tests::common::readiness::node_with_stale_data_copy",
            "api::tests::common::readiness::restarted_node_is_ready",
            "properties::keep_going_counts_violations",
            "properties::explore_targets_one_property",
            "properties::documented_byzantine_example",
            "storage::disk::tests::large::replaced_snapshot_still_serves",
            "storage::disk::tests::power_cut::incremental_store",
            "storage::disk::tests::repair::repair_from_peer_keeps",
            "storage::disk::tests::repair::truncating_at_hole",
            "storage::disk::tests::shared::power_loss_keeps_acknowledged",
            "systems::excerpt_agrees",
            "presentation::run_tests::trace_round_trips_with_complete",
            "twins::tests::enumeration_is_deterministic",
            "twins::tests::twins_",
            "undecided_run_exits_with_4",
        ],
    },
];

/// The description under which the quick tier skips a test, or `None` if the test runs.
pub fn skip_reason(name: &str) -> Option<&'static str> {
    let matches = |group: &&SkippedGroup| group.prefixes.iter().any(|prefix| name.starts_with(prefix));
    SKIPPED.iter().find(matches).map(|group| group.description)
}

/// The entries of [`SKIPPED`] that match none of `names`.
pub fn stale_patterns(names: &[String]) -> Vec<&'static str> {
    let prefixes = SKIPPED.iter().flat_map(|group| group.prefixes).copied();
    prefixes.filter(|prefix| !names.iter().any(|name| name.starts_with(prefix))).collect()
}

/// Describes what the quick tier skips among the tests in `names`, one line for each group.
pub fn describe_skipped(names: &[String]) -> String {
    let mut lines = vec![
        "skipped: most seeds and cases of each sweep, and their coverage checks".to_owned(),
        "skipped: most golden runs, witnesses and scenario files".to_owned(),
        "skipped: doctests and examples".to_owned(),
    ];
    for SkippedGroup { description, .. } in SKIPPED {
        let count = names.iter().filter(|name| skip_reason(name) == Some(description)).count();
        if count > 0 {
            lines.push(format!("skipped: {count} {description}"));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One test for each pattern.
    fn matching_names() -> Vec<String> {
        let prefixes = SKIPPED.iter().flat_map(|group| group.prefixes);
        prefixes.map(|prefix| format!("{prefix}x")).collect()
    }

    #[test]
    fn pattern_without_a_test_is_stale() {
        let mut names = matching_names();
        assert_eq!(stale_patterns(&names), [""; 0]);
        names.retain(|name| !name.starts_with("live::"));
        assert_eq!(stale_patterns(&names), ["live::"]);
    }

    #[test]
    fn report_counts_only_skipped_tests() {
        let names = ["native::a", "native::b", "analysis::live::c"].map(String::from);
        let report = describe_skipped(&names);
        assert!(report.ends_with("skipped: 2 tests of real processes"), "{report}");
        assert!(!report.contains("relay"), "{report}");
    }
}
