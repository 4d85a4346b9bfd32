//! Builds and runs the native tests.
//!
//! Cargo compiles the test executables. This module selects tests by name, runs several executables at a time, and
//! prints the failures and the slowest tests. `quick.rs` lists the tests that the quick tier skips, and `long.rs` the
//! sweeps that `./test all` shortens.

use super::{long, quick};
use crate::{features, paths, tools};
use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The number of slowest tests that a run lists.
const SLOWEST_TESTS_LISTED: usize = 10;

/// How tests are built and run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// Unoptimised, with the short variant of each sweep.
    Quick,
    /// Optimised.
    Full,
}

impl Tier {
    fn profile(self) -> &'static str {
        match self {
            Self::Quick => "dev",
            Self::Full => "sweep",
        }
    }

    /// The path of the `quorumscope` executable that tests start.
    pub fn binary(self) -> PathBuf {
        match self {
            Self::Quick => paths::binary(),
            Self::Full => paths::target().join("sweep/quorumscope"),
        }
    }

    /// Builds the executables that tests start.
    pub fn build_binaries(self) -> Result<()> {
        let arguments = ["--profile", self.profile(), "--bin", "quorumscope", "--bin", "quorumscope-serve"];
        paths::run(paths::cargo_build(&arguments).args(["--example", "bank_node"]))
    }

    /// The path of the library's example that the page's tests run as a cluster.
    pub fn bank(self) -> PathBuf {
        self.binary().with_file_name("examples").join("bank_node")
    }
}

/// The step of `./test all` that runs a test. Each test belongs to exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Tests in virtual time, whose results do not depend on the machine's load.
    Simulated,
    /// Tests that may use real timers, sockets and processes.
    RealTime,
}

impl Group {
    /// Classifies a test. `dir` is the directory of its crate, relative to the repository.
    fn classify(dir: &Path, test: &str) -> Self {
        if dir == Path::new("tests") {
            return match test.split("::").next() {
                // The simulated tests may start before the npm package is built.
                Some("parity") if test.starts_with("parity::npm_package") => Self::RealTime,
                Some("classes" | "features" | "fold" | "fuzz" | "parity" | "regressions" | "witness") => {
                    Self::Simulated
                }
                _ => Self::RealTime,
            };
        }
        let simulated_dirs = [
            "extras/analyzer",
            "extras/tester/maelstrom",
            "core",
            "extras/federation/core",
            "extras/federation/lab",
            "lab",
            "wasm",
            "web",
        ];
        if simulated_dirs.iter().any(|parent| dir.starts_with(parent)) { Self::Simulated } else { Self::RealTime }
    }
}

/// Runs the quick tier of the workspace's default members, except [`quick::SKIPPED_CRATES`].
pub fn run_quick_tier() -> Result<()> {
    let members = workspace_members()?;
    let mut selection = Vec::new();
    for member in &members {
        if member.is_default && !quick::SKIPPED_CRATES.contains(&member.dir.as_str()) {
            selection.extend(["-p", &member.package]);
        }
    }
    let result = run_quick(build_suites(Tier::Quick, &selection)?);
    println!("skipped: the crates {}; `./test -p CRATE` tests one", quick::SKIPPED_CRATES.join(", "));
    result
}

/// Compiles the full tier.
pub fn build_full_tier() -> Result<()> {
    build_workspace()?;
    Tier::Full.build_binaries()
}

/// Compiles the tests of all default members for the full tier. Fails if a list of tests has a stale entry.
fn build_workspace() -> Result<Vec<Suite>> {
    let suites = build_suites(Tier::Full, &["--features=xtask/run"])?;
    let stale = quick::stale_patterns(&test_names(&suites));
    ensure!(stale.is_empty(), "no test matches `{}`; update xtask/src/gate/quick.rs", stale.join("`, `"));
    for (dir, prefix) in long::SWEEPS {
        let mut tests = suites.iter().filter(|suite| suite.dir == Path::new(dir)).flat_map(|suite| &suite.tests);
        ensure!(
            tests.any(|test| test.starts_with(prefix)),
            "no test matches `{prefix}`; update xtask/src/gate/long.rs"
        );
    }
    Ok(suites)
}

/// Runs the long sweeps with all their seeds.
pub fn run_long_sweeps() -> Result<()> {
    let mut suites = build_workspace()?;
    for suite in &mut suites {
        suite.tests.retain(|test| long::is_long_sweep(&suite.dir, test));
    }
    build_prerequisites(Tier::Full, &suites)?;
    run_suites(suites, 1)
}

/// Runs one group of the full tier, with the short variant of each long sweep.
pub fn run_group(group: Group) -> Result<()> {
    let mut suites = Vec::new();
    for suite in build_workspace()? {
        let selected = suite.tests.iter().filter(|test| Group::classify(&suite.dir, test) == group).cloned();
        let (shortened, full_length) = selected.partition(|test| long::is_long_sweep(&suite.dir, test));
        suites.push(Suite { tests: shortened, has_short_sweeps: true, ..suite.clone() });
        suites.push(Suite { tests: full_length, ..suite });
    }
    build_prerequisites(Tier::Full, &suites)?;
    // A second executable uses the cores that the first one leaves idle, while its tests wait or its last test runs.
    run_suites(suites, 2)
}

/// Runs the doctests, and the tests of the core's example.
pub fn run_doctests() -> Result<()> {
    let test =
        |target| paths::run(&mut paths::cargo(&["test", "--locked", "--profile=sweep", "--no-fail-fast", target]));
    let doctests = test("--doc");
    let example = test("--example=own_io");
    doctests.and(example)
}

/// Tests one crate. `arguments` are `CRATE [FILTER]`.
///
/// If the filter matches only tests that `tier` skips or that are `#[ignore]`d, these run in the full tier.
pub fn test_one_crate(tier: Tier, arguments: &[String]) -> Result<()> {
    let (name, filter) = match arguments {
        [name] => (name, ""),
        [name, filter] => (name, filter.as_str()),
        _ => bail!("usage: ./test [all] -p CRATE [FILTER]"),
    };
    let members = workspace_members()?;
    let mut selection = vec!["-p", &find_member(&members, name)?.package, "-p", features::PACKAGE];
    if selection.contains(&"xtask") {
        selection.push("--features=xtask/run");
    }
    let mut suites = build_suites(tier, &selection)?;
    for suite in &mut suites {
        suite.tests.retain(|test| test.contains(filter));
    }

    if test_names(&suites).is_empty() {
        for suite in &mut suites {
            suite.tests = suite.ignored.iter().filter(|test| test.contains(filter)).cloned().collect();
        }
        ensure!(!test_names(&suites).is_empty(), "found no native test in `{name}` whose name contains `{filter}`");
    } else if tier == Tier::Quick && test_names(&suites).iter().any(|test| quick::skip_reason(test).is_none()) {
        return run_quick(suites);
    }
    if tier == Tier::Quick {
        eprintln!("the quick tier skips these tests, so they run optimised, as in `./test all -p {name} {filter}`");
        return test_one_crate(Tier::Full, arguments);
    }
    build_prerequisites(tier, &suites)?;
    run_suites(suites, 1)
}

fn run_quick(mut suites: Vec<Suite>) -> Result<()> {
    /// Some executables mostly wait for timers, so one at a time leaves cores idle.
    const JOBS: usize = 3;

    let skipped = quick::describe_skipped(&test_names(&suites));
    for suite in &mut suites {
        suite.tests.retain(|test| quick::skip_reason(test).is_none());
    }
    let result = run_suites(suites, JOBS);
    println!("{skipped}");
    result
}

/// Builds the executables and the npm package, if the selected tests use them.
fn build_prerequisites(tier: Tier, suites: &[Suite]) -> Result<()> {
    let names = test_names(suites);
    let has_test_with_prefix = |prefix| names.iter().any(|test| test.starts_with(prefix));
    if has_test_with_prefix("native::") || has_test_with_prefix("live::") {
        tier.build_binaries()?;
    }
    if has_test_with_prefix("parity::npm_package") {
        super::build_missing_package()?;
        tools::install_npm_packages()?;
    }
    Ok(())
}

/// A compiled test executable.
#[derive(Clone)]
struct Suite {
    tier: Tier,
    /// Whether each sweep runs only a part of its seeds.
    has_short_sweeps: bool,
    executable: PathBuf,
    /// The crate's directory, relative to the repository. As under cargo, the tests run there.
    dir: PathBuf,
    /// The tests to run.
    tests: Vec<String>,
    /// The tests with `#[ignore]`.
    ignored: Vec<String>,
}

/// The result of one test executable.
struct SuiteResult {
    has_passed: bool,
    /// The wall time of each passed test in seconds, with its crate and name.
    times: Vec<(f64, String)>,
}

impl Suite {
    /// Parses a JSON message of cargo. Returns `None` unless it announces an executable with a test harness.
    fn from_message(tier: Tier, message: &Value) -> Option<Self> {
        if message["profile"]["test"] != true || message["target"]["kind"][0] == "example" {
            return None;
        }
        let dir = Path::new(message["manifest_path"].as_str()?).parent()?;
        Some(Self {
            tier,
            has_short_sweeps: tier == Tier::Quick,
            executable: message["executable"].as_str()?.into(),
            dir: dir.strip_prefix(paths::root()).unwrap_or(dir).to_owned(),
            tests: Vec::new(),
            ignored: Vec::new(),
        })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.executable);
        command.current_dir(paths::root().join(&self.dir));
        command.env("QUORUMSCOPE_BIN", self.tier.binary());
        if self.has_short_sweeps {
            command.env("QUORUMSCOPE_QUICK", "1");
        } else {
            command.env_remove("QUORUMSCOPE_QUICK");
        }
        command
    }

    fn list_tests(&self, options: &[&str]) -> Result<Vec<String>> {
        let listing = String::from_utf8(paths::output(self.command().arg("--list").args(options))?)?;
        Ok(listing.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
    }

    /// Runs the tests, then prints their output in one piece, without the lines of passed tests.
    fn run(&self) -> Result<SuiteResult> {
        let mut command = self.command();
        // libtest reports times only through an unstable option. rust-toolchain.toml pins its behaviour.
        command.env("RUSTC_BOOTSTRAP", "1").args(["-Zunstable-options", "--report-time"]);
        if self.tier == Tier::Quick {
            // Many tests of the node wait for timers.
            command.arg(format!("--test-threads={}", 3 * thread::available_parallelism()?.get()));
        }
        command.args(["--include-ignored", "--exact"]).args(&self.tests);
        let dir = self.dir.display();
        println!("-- {dir}: starting {} tests", self.tests.len());
        let output = command.output().with_context(|| format!("cannot start {}", self.executable.display()))?;

        let mut text = format!("-- {dir}: {}\n", output.status);
        let mut times = Vec::new();
        for line in String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).lines() {
            if let Some((test, seconds)) = parse_passed(line) {
                times.push((seconds, format!("{dir} {test}")));
            } else if !line.is_empty() {
                text.extend([line, "\n"]);
            }
        }
        print!("{text}");
        Ok(SuiteResult { has_passed: output.status.success(), times })
    }
}

/// Parses libtest's line for a passed test into its name and its wall time in seconds.
fn parse_passed(line: &str) -> Option<(&str, f64)> {
    let (name, time) = line.strip_prefix("test ")?.split_once(" ... ok <")?;
    Some((name, time.strip_suffix("s>")?.parse().ok()?))
}

/// Compiles the test targets that the cargo options in `selection` select, and lists their tests.
fn build_suites(tier: Tier, selection: &[&str]) -> Result<Vec<Suite>> {
    let mut command = paths::cargo_build(&["--profile", tier.profile(), "--tests"]);
    command.arg("--message-format=json-render-diagnostics").args(selection).stderr(Stdio::inherit());
    let mut suites = Vec::new();
    for message in serde_json::Deserializer::from_slice(&paths::output(&mut command)?).into_iter() {
        if let Some(mut suite) = Suite::from_message(tier, &message?) {
            suite.ignored = suite.list_tests(&["--ignored"])?;
            suite.tests = suite.list_tests(&[])?;
            suite.tests.retain(|test| !suite.ignored.contains(test));
            suites.push(suite);
        }
    }
    Ok(suites)
}

fn test_names(suites: &[Suite]) -> Vec<String> {
    suites.iter().flat_map(|suite| suite.tests.clone()).collect()
}

/// Runs `jobs` suites at a time, those with the most tests first, and lists the slowest tests.
fn run_suites(mut suites: Vec<Suite>, jobs: usize) -> Result<()> {
    // Without names, an executable would run all its tests.
    suites.retain(|suite| !suite.tests.is_empty());
    ensure!(!suites.is_empty(), "no test is selected");
    suites.sort_by_key(|suite| Reverse(suite.tests.len()));
    let next_index = AtomicUsize::new(0);
    let run_remaining_suites = || {
        let mut results = Vec::new();
        while let Some(suite) = suites.get(next_index.fetch_add(1, Ordering::Relaxed)) {
            results.push(suite.run());
        }
        results
    };
    let results: Vec<SuiteResult> = thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(run_remaining_suites)).collect();
        let finished = workers.into_iter().map(|worker| worker.join().expect("a worker does not panic"));
        finished.flatten().collect::<Result<_>>()
    })?;

    let mut times: Vec<_> = results.iter().flat_map(|result| &result.times).collect();
    times.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    for (seconds, test) in times.iter().take(SLOWEST_TESTS_LISTED).filter(|(seconds, _)| *seconds >= 1.0) {
        println!("slowest: {seconds:>6.1} s  {test}");
    }
    let tier = if suites[0].tier == Tier::Full { " all" } else { "" };
    let have_passed = results.iter().all(|result| result.has_passed);
    ensure!(have_passed, "some tests failed; `./test{tier} -p CRATE NAME` repeats one");
    Ok(())
}

/// A crate of the workspace.
#[derive(Debug)]
struct Member {
    package: String,
    /// Relative to the root of the repository.
    dir: String,
    /// Whether a cargo command without `-p` selects the crate.
    is_default: bool,
}

fn workspace_members() -> Result<Vec<Member>> {
    let metadata = paths::output(&mut paths::cargo(&["metadata", "--locked", "--no-deps", "--format-version", "1"]))?;
    parse_members(&serde_json::from_slice(&metadata)?).context("unexpected output of `cargo metadata`")
}

fn parse_members(metadata: &Value) -> Option<Vec<Member>> {
    let root = metadata["workspace_root"].as_str()?;
    let default_members = metadata["workspace_default_members"].as_array()?;
    let mut members = Vec::new();
    for package in metadata["packages"].as_array()? {
        let dir = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(root).ok()?;
        members.push(Member {
            package: package["name"].as_str()?.to_owned(),
            dir: dir.to_str()?.to_owned(),
            is_default: default_members.contains(&package["id"]),
        });
    }
    Some(members)
}

/// Finds a crate by its directory or its package name.
fn find_member<'a>(members: &'a [Member], name: &str) -> Result<&'a Member> {
    let dir = name.trim_start_matches("./").trim_end_matches('/');
    let member = members.iter().find(|member| member.dir == dir || member.package == name);
    member.with_context(|| {
        let mut dirs: Vec<_> = members.iter().map(|member| member.dir.as_str()).collect();
        dirs.sort_unstable();
        format!("unknown crate `{name}`; use a package name or one of {}", dirs.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_passed_tests_are_hidden() {
        assert_eq!(parse_passed("test log::appends ... ok <1.250s>"), Some(("log::appends", 1.25)));
        assert_eq!(parse_passed("test log::appends ... FAILED <1.250s>"), None);
    }

    /// Simulated tests run at low priority, which could starve a test with a real timeout.
    #[test]
    fn unknown_tests_run_in_real_time() {
        assert_eq!(Group::classify(Path::new("core/raft"), "tests::paper::a"), Group::Simulated);
        assert_eq!(Group::classify(Path::new("tests"), "parity::npm_package_in_chromium"), Group::RealTime);
        assert_eq!(Group::classify(Path::new("tests"), "new::a"), Group::RealTime);
        assert_eq!(Group::classify(Path::new("extras/federation/lab"), "a"), Group::Simulated);
        assert_eq!(Group::classify(Path::new("federation/new"), "a"), Group::RealTime);
        assert_eq!(Group::classify(Path::new("extras/federation/server"), "api::tests::a"), Group::RealTime);
        assert_eq!(Group::classify(Path::new("webhooks"), "a"), Group::RealTime);
    }

    #[test]
    fn crate_is_found_by_directory_or_package() {
        let members = workspace_members().unwrap();
        for name in ["extras/analyzer/core", "./extras/analyzer/core/", "quorumscope-analysis"] {
            assert_eq!(find_member(&members, name).unwrap().package, "quorumscope-analysis");
        }
    }

    #[test]
    fn skipped_crates_are_default_members() {
        let members = workspace_members().unwrap();
        for dir in quick::SKIPPED_CRATES {
            assert!(find_member(&members, dir).unwrap().is_default, "{dir}");
        }
        assert!(!find_member(&members, "extras/bench").unwrap().is_default);
    }

    #[test]
    fn unknown_crate_error_lists_the_crates() {
        let error = find_member(&workspace_members().unwrap(), "kore").unwrap_err().to_string();
        assert!(error.contains("`kore`") && error.contains("cli, cli/serve, core, core/base"), "{error}");
    }
}
