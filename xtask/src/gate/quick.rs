//! The quick tier: native tests, unoptimised, with the short variant of each sweep.
//!
//! A test selects its short variant through `tests/sweep.rs`. Tests without one are listed in [`SKIPPED`]. Every run
//! ends with a report of what it left out.

use crate::place;
use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::process::Command;

/// Tests that only `./test all` runs.
struct Skipped {
    /// Completes the line "left out: 12 ...".
    description: &'static str,
    /// Prefixes of test names. Each must match a test.
    prefixes: &'static [&'static str],
}

const SKIPPED: [Skipped; 6] = [
    Skipped { description: "tests of the page in Chromium", prefixes: &["browser::"] },
    Skipped { description: "tests of real processes", prefixes: &["native::"] },
    Skipped { description: "tests of `explore` with a NATS server", prefixes: &["machines::nats::"] },
    Skipped { description: "tests of nodes behind the relay", prefixes: &["live::"] },
    Skipped {
        description: "replays of the golden runs in the npm package",
        prefixes: &["parity::the_shipped_package"],
    },
    Skipped {
        description: "searches and long runs that are slow without the optimiser",
        prefixes: &[
            "adversary::tests::byzantine_run_is_deterministic",
            "adversary::tests::f_byzantine_nodes_break_nothing",
            "adversary::tests::more_than_f_twins",
            "agents::tests::heavy_seeds_keep_invariants",
            "bad_input::election_flood",
            "check::conviction::tests::checker_detects_framing",
            "classes::in_a_thousand_classes",
            "excerpts::single_log_agrees",
            "exhaust::tests::equal_projections",
            "exhaust::tests::figure_8",
            "exhaust::tests::idle_message_reduction",
            "exhaust::tests::search_finds_no_violation",
            "explore::hunt::tests::targeted_plans_pass",
            "explore::one_seed::tests::heavy_cas_runs",
            "explore::shrink::tests::shrunk_liveness_failure",
            "fold::",
            "machines::merged_shards_match_single_run",
            "model::breaking::tests::search_",
            "model::lesson_tests::forward_alone_completes",
            "model::moment_tests::expectation_verdict_appears",
            "model::moment_tests::opening_past_the_end",
            "model::tests::built_in_scenarios_survive_reseeding",
            "own_nodes::correct_raft_passes",
            "own_nodes::busy_loop_ends_the_run",
            "own_nodes::threaded_and_wrapped_nodes",
            "own_nodes::starter_passes_alone",
            "protocols::hybrid::tests::rules::requests_ordered_after_pbft_ends",
            "protocols::hybrid::tests::wandering::switch_and_return_tolerate_two",
            "scenario::draw::tests::generated_steps_resolve",
            "scenario::tests::operator_mistakes",
            "scenario::vocabulary::tests::runs_increment_only_declared_counters",
            "server::api::tests::replacement::hotstuff",
            "server::api::tests::replacement::hybrid",
            "server::api::tests::truth::node_with_stale_data_copy",
            "server::api::tests::truth::restarted_node_is_ready",
            "sought::keep_going_counts_violations",
            "sought::explore_targets_one_property",
            "sought::documented_byzantine_example",
            "storage::disk::tests::large::replaced_snapshot_still_serves",
            "storage::disk::tests::power_cut::incremental_store",
            "storage::disk::tests::repair::repair_from_peer_keeps",
            "storage::disk::tests::repair::truncating_at_hole",
            "storage::disk::tests::shared::power_loss_keeps_acknowledged",
            "systems::excerpt_agrees",
            "trace::run_tests::trace_round_trips_with_complete",
            "twins::tests::twins_",
            "undecided_run_exits_with_4",
        ],
    },
];

/// The one cluster of real processes that the quick tier starts, although [`SKIPPED`] matches its name.
const ONE_CLUSTER: &str = "native::operations::raft_survives_sigkill_of_one_and_of_all";

/// Tests the default members of the workspace, and xtask.
pub fn workspace() -> Result<()> {
    place::run(&mut cargo_test(&["--no-run"]))?;
    let names = list(&["--tests"])?;
    let stale = stale_patterns(&names);
    ensure!(stale.is_empty(), "no test matches `{}`; update {}", stale.join("`, `"), file!());

    // Cargo runs one test binary at a time, and some of them mostly wait for timers. So a second cargo runs the targets
    // that are not libraries. Its output is held back until both have ended.
    let members = members()?;
    let targets = members.iter().filter(|member| member.is_default).flat_map(|member| &member.other_targets);
    let targets: Vec<_> = targets.map(String::as_str).collect();
    let mut libraries = test_command(&["--lib"], &names)?;
    let (mut reader, writer) = io::pipe()?;
    let mut child = test_command(&targets, &names)?.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    let mut output = Vec::new();
    let (others, libraries) =
        place::join(|| reader.read_to_end(&mut output).and_then(|_| child.wait()), || libraries.status());
    io::stdout().write_all(&output)?;
    let passed = others?.success() && libraries?.success();

    let own = place::run(&mut cargo_test(&["-p", "xtask", "--", "--quiet"]));
    println!("{}", report(&names));
    ensure!(passed, "some tests failed; `./test -p CRATE NAME` repeats one");
    own
}

/// Tests one crate. `arguments` are `CRATE [FILTER]`.
pub fn one_crate(arguments: &[String]) -> Result<()> {
    let (name, filter) = match arguments {
        [name] => (name, ""),
        [name, filter] => (name, filter.as_str()),
        _ => bail!("usage: ./test -p CRATE [FILTER]"),
    };
    let members = members()?;
    let selection = find(&members, name)?.selection();
    place::run(cargo_test(&selection).arg("--no-run"))?;
    let mut names = list(&selection)?;
    names.retain(|name| name.contains(filter));
    ensure!(!names.is_empty(), "found no native test in `{name}` whose name contains `{filter}`");
    ensure!(
        names.iter().any(|name| skipped_as(name).is_none()),
        "the quick tier leaves out all these tests; `./test tests` runs them"
    );
    let mut command = test_command(&selection, &names)?;
    if !filter.is_empty() {
        // The command has `--exact`, so it needs the full names.
        command.args(&names);
    }
    let passed = command.status()?.success();
    println!("{}", report(&names));
    ensure!(passed, "some tests failed");
    Ok(())
}

/// `cargo test` with the profile and the environment of the quick tier.
fn cargo_test(arguments: &[&str]) -> Command {
    let mut command = place::cargo(&["test", "--locked", "--profile", "dev", "--no-fail-fast"]);
    command.args(arguments).env("QUORUMSCOPE_QUICK", "1").env("QUORUMSCOPE_BIN", place::binary());
    command
}

/// The names of the tests in the targets that `selection` selects.
fn list(selection: &[&str]) -> Result<Vec<String>> {
    let listed = String::from_utf8(place::output(cargo_test(selection).args(["--", "--list"]))?)?;
    Ok(listed.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
}

/// The command that runs the selected targets without the skipped tests among `names`.
///
/// Too long for `place::run`, which would print it.
fn test_command(selection: &[&str], names: &[String]) -> Result<Command> {
    // Many tests of the node wait for timers.
    let threads = 3 * std::thread::available_parallelism()?.get();
    let mut command = cargo_test(selection);
    command.args(["--", "--quiet", "--exact", "--test-threads", &threads.to_string()]);
    for name in names.iter().filter(|name| skipped_as(name).is_some()) {
        command.args(["--skip", name]);
    }
    Ok(command)
}

/// The description under which the quick tier skips a test, or `None` if the test runs.
fn skipped_as(name: &str) -> Option<&'static str> {
    let matches = |group: &&Skipped| group.prefixes.iter().any(|prefix| name.starts_with(prefix));
    SKIPPED.iter().find(matches).filter(|_| name != ONE_CLUSTER).map(|group| group.description)
}

/// The entries of [`SKIPPED`] and [`ONE_CLUSTER`] that match none of `names`.
fn stale_patterns(names: &[String]) -> Vec<&'static str> {
    let prefixes = SKIPPED.iter().flat_map(|group| group.prefixes).copied();
    let mut stale: Vec<_> = prefixes.filter(|prefix| !names.iter().any(|name| name.starts_with(prefix))).collect();
    if !names.iter().any(|name| name == ONE_CLUSTER) {
        stale.push(ONE_CLUSTER);
    }
    stale
}

/// Says what a run of the tests in `names` left out.
fn report(names: &[String]) -> String {
    let mut lines = vec![
        "left out: most seeds and cases of each sweep, and the checks of their coverage".to_owned(),
        "left out: most golden runs, witnesses and scenario files".to_owned(),
        "left out: doctests".to_owned(),
    ];
    for Skipped { description, .. } in SKIPPED {
        let count = names.iter().filter(|name| skipped_as(name) == Some(description)).count();
        if count > 0 {
            lines.push(format!("left out: {count} {description}"));
        }
    }
    lines.join("\n")
}

/// A crate of the workspace.
#[derive(Debug)]
struct Member {
    package: String,
    /// Relative to the root of the repository.
    dir: String,
    /// Whether `cargo test` without `-p` includes the crate.
    is_default: bool,
    has_library: bool,
    /// Cargo's options for the tested targets besides the library, such as `--test=commands`.
    other_targets: Vec<String>,
}

impl Member {
    /// Cargo's options that select the tests of this crate.
    fn selection(&self) -> Vec<&str> {
        if self.is_default && !self.has_library {
            self.other_targets.iter().map(String::as_str).collect()
        } else {
            vec!["-p", &self.package, "--tests"]
        }
    }
}

fn members() -> Result<Vec<Member>> {
    let metadata = place::output(&mut place::cargo(&["metadata", "--locked", "--no-deps", "--format-version", "1"]))?;
    parse_members(&serde_json::from_slice(&metadata)?).context("unexpected output of `cargo metadata`")
}

fn parse_members(metadata: &Value) -> Option<Vec<Member>> {
    let root = metadata["workspace_root"].as_str()?;
    let defaults = metadata["workspace_default_members"].as_array()?;
    let mut members = Vec::new();
    for package in metadata["packages"].as_array()? {
        let dir = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(root).ok()?;
        let mut member = Member {
            package: package["name"].as_str()?.to_owned(),
            dir: dir.to_str()?.to_owned(),
            is_default: defaults.contains(&package["id"]),
            has_library: false,
            other_targets: Vec::new(),
        };
        for target in package["targets"].as_array()?.iter().filter(|target| target["test"] == true) {
            match target["kind"][0].as_str()? {
                kind @ ("bin" | "test" | "example" | "bench") => {
                    member.other_targets.push(format!("--{kind}={}", target["name"].as_str()?));
                }
                _ => member.has_library = true,
            }
        }
        members.push(member);
    }
    Some(members)
}

/// Finds a crate by its directory or its package name.
fn find<'a>(members: &'a [Member], name: &str) -> Result<&'a Member> {
    let found = members.iter().find(|member| member.dir == name.trim_end_matches('/') || member.package == name);
    found.with_context(|| {
        let mut dirs: Vec<_> = members.iter().map(|member| member.dir.as_str()).collect();
        dirs.sort_unstable();
        format!("there is no crate `{name}`; use a package name or one of {}", dirs.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One test for each pattern.
    fn matching_names() -> Vec<String> {
        let prefixes = SKIPPED.iter().flat_map(|group| group.prefixes);
        prefixes.map(|prefix| format!("{prefix}x")).chain([ONE_CLUSTER.to_owned()]).collect()
    }

    #[test]
    fn pattern_without_a_test_is_stale() {
        let mut names = matching_names();
        assert_eq!(stale_patterns(&names), [""; 0]);
        names.retain(|name| !name.starts_with("browser::") && name != ONE_CLUSTER);
        assert_eq!(stale_patterns(&names), ["browser::", ONE_CLUSTER]);
    }

    #[test]
    fn report_counts_only_skipped_tests() {
        let names = ["native::a", "native::b", ONE_CLUSTER, "story::browser::c"].map(String::from);
        let report = report(&names);
        assert!(report.ends_with("left out: 2 tests of real processes"), "{report}");
        assert!(!report.contains("Chromium"), "{report}");
    }

    #[test]
    fn crate_is_found_by_directory_or_package() {
        let members = members().unwrap();
        for name in ["lab/story", "lab/story/", "quorumscope-story"] {
            assert_eq!(find(&members, name).unwrap().package, "quorumscope-story");
        }
        assert_eq!(find(&members, "cli").unwrap().selection(), ["--bin=quorumscope", "--test=commands"]);
    }

    #[test]
    fn unknown_crate_error_lists_the_crates() {
        let error = find(&members().unwrap(), "kore").unwrap_err().to_string();
        assert!(error.contains("`kore`") && error.contains("cli, core, core/federation"), "{error}");
    }
}
