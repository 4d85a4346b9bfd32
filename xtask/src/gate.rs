//! The steps of `./test all`, `./test extras` and `./test nightly`.
//!
//! Each step is a process, so that it has its own log and CPU time. If a step fails, the others still run. A plain `./test`
//! needs none of this: it runs `cargo test`.

mod native;
mod report;

use crate::{declarations, element, features, licences, package, page, paths, site, size, template, tools};
use anyhow::{Context as _, Result};
use native::Packages;
use report::StepResult;
use rustix::process;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// A sequence of steps. `Native` and `Wasm` run in parallel. `Background` follows `Native`, and `RealTime` follows both.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lane {
    /// Short checks and the optimised native builds. They share a build directory, which cargo locks.
    Native,
    /// The wasm builds, which often use only one core.
    Wasm,
    /// Tests with real timeouts. They spend much of their time waiting.
    RealTime,
    /// Steps without short timeouts. They run at the lowest priority, on the cores that the other lanes leave idle.
    Background,
}

/// One check of the test suite. `description` states what holds if it passes.
struct Step {
    name: &'static str,
    lane: Lane,
    description: &'static str,
    check: fn() -> Result<()>,
}

const fn step(name: &'static str, lane: Lane, description: &'static str, check: fn() -> Result<()>) -> Step {
    Step { name, lane, description, check }
}

/// The gate.
const ALL: &[Step] = &[
    step("features", Lane::Native, "the extras are optional, and builds share their features", features::check),
    step("licences", Lane::Native, "every dependency's licence is allowed", licences::check),
    step("build", Lane::Native, "the native tests build", native::build_tests),
    step("doctests", Lane::Native, "the examples in the API documentation work", native::run_doctests),
    step("format", Lane::Wasm, "the code is formatted", check_format),
    step("page", Lane::Wasm, "the page builds within its size budget", check_page_size),
    step("package", Lane::Wasm, "the npm package builds and works in Node", package::test),
    step("js", Lane::Wasm, "the JavaScript passes Biome and tsc", check_javascript),
    step("wasm-node", Lane::Background, "the wasm tests pass in Node", test_wasm_in_node),
    step("template", Lane::Background, "a copy of the template passes in Node, and finds bugs", template::test_in_node),
    step("simulation", Lane::Background, "the native tests in virtual time pass", || {
        native::run_tests("simulation", Packages::Default)
    }),
    step("clippy", Lane::Background, "clippy passes for the native target", clippy),
    step("docs", Lane::Background, "the API documentation builds without warnings", check_docs),
    step("clippy-wasm", Lane::Background, "clippy passes for wasm", clippy_wasm),
    step("nodes", Lane::RealTime, "nodes, relays and the command line work", test_nodes),
    step("tabs", Lane::RealTime, "browser tabs work as nodes in Chromium and Firefox", test_tabs),
    step("browser", Lane::RealTime, "the main page works in Chromium", test_page),
    step("element", Lane::RealTime, "figures work in Chromium", test_element),
    step("site", Lane::RealTime, "the documentation site and its examples work", test_site),
    step("run", Lane::RealTime, "./run switches servers, resumes and reports failures", test_run_script),
    step("wasm-browser", Lane::RealTime, "the wasm tests pass in headless Chromium", test_wasm_in_browser),
    step("template-browser", Lane::RealTime, "the template passes in headless Chromium", template::test_in_browser),
];

/// The extras' tests for which the gate has no time.
const EXTRAS: &[Step] = &[
    step("extras-native", Lane::RealTime, "the extras' native tests pass", test_extras),
    step("extras-doctests", Lane::RealTime, "the extras' doctests pass", native::run_all_doctests),
    step("extras-browser", Lane::RealTime, "the log viewer and the map work in Chromium", test_extra_pages),
    step("extras-wasm", Lane::RealTime, "the federation gives the same runs in wasm", test_federation_in_wasm),
    step("extras-bench", Lane::RealTime, "the benchmarks pass clippy and their tests", test_benchmarks),
];

/// Checks that take many minutes.
const NIGHTLY: &[Step] = &[
    step("nightly-native", Lane::RealTime, "the tests in the modules `nightly` pass", || {
        native::build_executables()?;
        native::run_tests("nightly", Packages::All)
    }),
    step("template-native", Lane::RealTime, "the template passes natively", template::test_natively),
];

const SUITES: [(&str, &[Step]); 3] = [("all", ALL), ("extras", EXTRAS), ("nightly", NIGHTLY)];

/// Runs the named suites and steps, and prints the failures and the time of each step.
pub fn run(names: &[String]) -> Result<ExitCode> {
    let mut steps = Vec::new();
    for name in names {
        match SUITES.iter().find(|(suite, _)| suite == name) {
            Some((_, suite)) => steps.extend(*suite),
            None => steps.push(find_step(name)?),
        }
    }
    let program = env::current_exe()?;
    let log_dir = paths::target().join("test-logs");
    fs::create_dir_all(&log_dir)?;
    let run_lane = |lane| -> Result<Vec<StepResult>> {
        let mut results = Vec::new();
        for step in steps.iter().filter(|step| step.lane == lane) {
            println!("\n== {}: {}", step.name, step.description);
            results.push(report::run_and_record(
                step.name,
                Command::new(&program).args(["step", step.name]),
                &log_dir,
            )?);
        }
        Ok(results)
    };

    let start = Instant::now();
    let results = thread::scope(|scope| -> Result<Vec<StepResult>> {
        let wasm = scope.spawn(|| run_lane(Lane::Wasm));
        let mut results = run_lane(Lane::Native)?;
        let background = scope.spawn(|| run_lane(Lane::Background));
        results.extend(wasm.join().expect("a lane does not panic")?);
        results.extend(run_lane(Lane::RealTime)?);
        results.extend(background.join().expect("a lane does not panic")?);
        Ok(results)
    })?;
    println!("{}", report::summary(&results, start.elapsed()));
    let have_all_passed = results.iter().all(|result| result.has_passed);
    Ok(if have_all_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs one step in this process.
pub fn run_step(name: &str) -> Result<()> {
    let step = find_step(name)?;
    if step.lane == Lane::Background {
        lower_priority()?;
    }
    let result = (step.check)();
    report::print_cpu_time()?;
    result
}

/// Gives this process and its future children the lowest scheduling priority.
fn lower_priority() -> Result<()> {
    const NICE: i32 = 19;
    const AUTOGROUP: &str = "/proc/self/autogroup";
    process::setpriority_process(None, NICE)?;

    // With autogroups, Linux compares nice values only within a session, and Playwright gives each browser its own.
    let parent = process::getppid();
    if Path::new(AUTOGROUP).exists() && process::setsid().is_ok() {
        if let Err(error) = fs::write(AUTOGROUP, NICE.to_string()) {
            eprintln!("note: this step competes with the browser tests; cannot write {AUTOGROUP}: {error}");
        }
        // Ctrl-C does not reach the new session, so the step ends with its parent.
        thread::spawn(move || {
            while process::getppid() == parent {
                thread::sleep(Duration::from_millis(200));
            }
            process::kill_current_process_group(process::Signal::TERM)
        });
    }
    Ok(())
}

fn find_step(name: &str) -> Result<&'static Step> {
    let steps = SUITES.iter().flat_map(|(_, steps)| *steps);
    steps.clone().find(|step| step.name == name).with_context(|| {
        let step_names: Vec<_> = steps.map(|step| step.name).collect();
        format!(
            "unknown step `{name}`; use all, extras, nightly, or any of {}. `cargo test -p CRATE` tests one crate",
            step_names.join(", ")
        )
    })
}

fn check_format() -> Result<()> {
    paths::run(&mut paths::cargo(&["fmt", "--all", "--check"]))?;
    paths::run(&mut paths::cargo_in_benchmarks(&["fmt", "--check"]))?;
    paths::run(&mut paths::cargo(&["fmt", "--manifest-path=template/Cargo.toml", "--check"]))
}

/// Checks the format and lints of all JavaScript (`biome.json`), and the shipped scripts' types (`web/tsconfig.json`).
fn check_javascript() -> Result<()> {
    tools::install_npm_packages()?;
    declarations::update()?;
    let run = |tool: &str, arguments: &[&str]| {
        let program = paths::root().join("xtask/node_modules/.bin").join(tool);
        paths::run(Command::new(program).args(arguments).current_dir(paths::root()))
    };
    let lint = run("biome", &["ci", "--error-on-warnings"]);
    let types = run("tsc", &["--project", "web"]);
    lint.and(types)
}

/// The options of clippy and rustdoc. With the profile of the tests, they would lock its directory while tests need it.
const LINT_OPTIONS: [&str; 2] = ["--locked", "--features=quorumscope/extras,xtask/bindgen,xtask/run"];

const DENY_WARNINGS: [&str; 3] = ["--", "-D", "warnings"];

/// Lints all code with all features, and then the executable and the library without their optional features.
fn clippy() -> Result<()> {
    let mut command = paths::cargo(&["clippy", "--all-targets"]);
    paths::run(command.args(LINT_OPTIONS).args(features::WHOLE_WORKSPACE).args(DENY_WARNINGS))?;
    for selection in [&["--bin=quorumscope", "--test=commands"][..], &features::MINIMAL_LIBRARY] {
        paths::run(paths::cargo(&["clippy", "--locked"]).args(selection).args(DENY_WARNINGS))?;
    }
    Ok(())
}

fn clippy_wasm() -> Result<()> {
    let crates = [
        features::PACKAGE,
        "quorumscope-core",
        "quorumscope-lab",
        "quorumscope-figure",
        "quorumscope-author",
        "quorumscope-wasm",
        "quorumscope-web",
        "quorumscope-analysis-page",
        "quorumscope-tab",
        "quorumscope-federation-lab",
    ];
    let mut command = paths::cargo(&["clippy", "--locked", "--target", "wasm32-unknown-unknown"]);
    command.args(crates.iter().flat_map(|name| ["-p", name]));
    // The other tests are native.
    command.args(["--lib", "--bins", "--test=node", "--test=browser"]).args(DENY_WARNINGS);
    paths::run(&mut command)
}

fn check_docs() -> Result<()> {
    let mut command = paths::cargo(&["doc", "--no-deps", "--keep-going"]);
    paths::run(command.args(LINT_OPTIONS).args(features::WHOLE_WORKSPACE).env("RUSTDOCFLAGS", "-D warnings"))
}

fn check_page_size() -> Result<()> {
    page::build(page::Build::Release)?;
    size::test()
}

fn test_nodes() -> Result<()> {
    native::build_executables()?;
    build_missing_package()?;
    tools::install_npm_packages()?;
    native::run_tests("nodes", Packages::Default)
}

/// Runs `tests/page`. If the environment names a page or an executable, that one is not built.
fn test_page() -> Result<()> {
    let mut command = tools::playwright("page")?;
    for (variable, executable) in
        [("QUORUMSCOPE_BIN", native::executable()), ("QUORUMSCOPE_BANK", native::bank_example())]
    {
        if env::var_os(variable).is_none() {
            native::build_executables()?;
            command.env(variable, executable);
        }
    }
    if env::var_os("QUORUMSCOPE_PAGE").is_none() {
        build_missing_page()?;
    }
    paths::run(&mut command)
}

fn test_element() -> Result<()> {
    native::build_executables()?;
    element::test(&native::executable())
}

/// `tests/tabs` drives real browsers against the program and the page.
fn test_tabs() -> Result<()> {
    build_missing_artifacts()?;
    tools::install_npm_packages_in("tests/tabs")?;
    let mut command = tools::playwright("tabs")?;
    paths::run(command.env("QUORUMSCOPE_BIN", native::executable()))
}

fn test_site() -> Result<()> {
    build_missing_artifacts()?;
    site::test(&native::executable())
}

/// Builds the executables, the page and the package for a step that runs alone.
fn build_missing_artifacts() -> Result<()> {
    native::build_executables()?;
    build_missing_page()?;
    build_missing_package()
}

fn build_missing_page() -> Result<()> {
    let _lock = paths::lock("web-assets")?;
    if !paths::dist().join("analysis.html").exists() {
        page::build(page::Build::Release)?;
    }
    tools::install_npm_packages()
}

fn build_missing_package() -> Result<()> {
    let _lock = paths::lock("web-assets")?;
    if !package::output_dir().join("package.json").exists() {
        package::build()?;
    }
    Ok(())
}

/// Tests `./run` with the modules and the executable that the other steps have built. It rewrites `dist/`.
fn test_run_script() -> Result<()> {
    build_missing_artifacts()?;
    let mut command = tools::playwright("run")?;
    command.env("XTASK", env::current_exe()?).env("QUORUMSCOPE_BIN", native::executable());
    paths::run(command.env("QUORUMSCOPE_MODULES", paths::target().join("wasm32-unknown-unknown/wasm-page")))
}

fn test_wasm_in_node() -> Result<()> {
    run_wasm_pack("node", "wasm-pack test --node wasm --profile dev")
}

fn test_wasm_in_browser() -> Result<()> {
    run_wasm_pack("chromedriver", "wasm-pack test --headless --chrome wasm --profile dev")
}

/// Runs a `wasm-pack test` command of the README, without downloading any tool.
fn run_wasm_pack(required_program: &str, command_line: &str) -> Result<()> {
    tools::require(required_program)?;
    let mut command = Command::new("wasm-pack");
    command.envs(tools::wasm_pack_environment()?).current_dir(paths::root());
    paths::run(command.args(["test", "--mode", "no-install"]).args(command_line.split(' ').skip(2)).arg("--locked"))
}

fn test_extras() -> Result<()> {
    native::build_executables()?;
    native::run_tests("extras", Packages::Extras)
}

fn test_extra_pages() -> Result<()> {
    native::build_executables()?;
    build_missing_page()?;
    paths::run(tools::playwright("extras")?.env("QUORUMSCOPE_BIN", native::executable()))
}

fn test_federation_in_wasm() -> Result<()> {
    run_wasm_pack("chromedriver", "wasm-pack test --headless --chrome extras/federation/lab --profile dev")
}

fn test_benchmarks() -> Result<()> {
    let cargo = |subcommand| paths::cargo_in_benchmarks(&[subcommand, "--locked"]);
    paths::run(cargo("clippy").arg("--all-targets").args(DENY_WARNINGS))?;
    paths::run(&mut cargo("test"))
}
