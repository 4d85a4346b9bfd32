//! The tiers of tests.
//!
//! `./test` runs the steps in [`QUICK_STEPS`]. `./test all` runs the full suite, and `./test long` repeats the long
//! sweeps with all their seeds. Each step is a process, so that it has its own log and CPU time. If a step fails, the others
//! still run.

mod long;
mod native;
mod quick;
mod report;

use crate::template::Targets;
use crate::{
    architecture, declarations, element, features, licences, package, page, paths, site, size, template, tools,
};
use anyhow::{Context as _, Result};
use native::{Group, Tier};
use report::StepResult;
use rustix::process;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// A sequence of steps. `Native` and `Wasm` run in parallel. `Background` follows `Native`, and `RealTime` follows both.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lane {
    /// Short checks, native builds and their lints. They share a build directory, which cargo locks.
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

const STEPS: &[Step] = &[
    step("architecture", Lane::Native, "the dependency rules are met", architecture::check),
    step("features", Lane::Native, "native builds share one feature set", features::check),
    step("licences", Lane::Native, "every dependency's licence is allowed", licences::check),
    step("format", Lane::Wasm, "the code is formatted", check_format),
    step("quick", Lane::Native, "native tests pass with short sweeps", native::run_quick_tier),
    step("build", Lane::Native, "the native tests build", native::build_full_tier),
    step("doctests", Lane::Native, "the examples in the API documentation work", native::run_doctests),
    step("clippy", Lane::Native, "clippy passes for the native target", clippy),
    step("docs", Lane::Native, "the documentation builds without warnings", check_docs),
    step("page", Lane::Wasm, "the page builds within its size budget", check_page_size),
    step("package", Lane::Wasm, "the npm package builds and works in Node", package::test),
    step("js", Lane::Wasm, "the JavaScript passes Biome and tsc", check_javascript),
    step("wasm-node", Lane::Background, "the wasm tests pass in Node", test_wasm_in_node),
    step("simulation", Lane::Background, "the native tests in virtual time pass", || {
        native::run_group(Group::Simulated)
    }),
    step("long", Lane::Background, "the long sweeps pass with all seeds", native::run_long_sweeps),
    step("clippy-wasm", Lane::Background, "clippy passes for wasm", clippy_wasm),
    step("nodes", Lane::RealTime, "nodes, relays and the command line work", || native::run_group(Group::RealTime)),
    step("browser", Lane::RealTime, "the main page works in Chromium", test_page),
    step("element", Lane::RealTime, "figures, log analysis and the map work in Chromium", test_element),
    step("tabs", Lane::RealTime, "browser tabs work as nodes in Chromium and Firefox", test_tabs),
    step("site", Lane::RealTime, "the documentation site and its examples work", test_site),
    step("run", Lane::RealTime, "./run switches servers, resumes and reports failures", test_run_script),
    step("wasm-browser", Lane::RealTime, "the wasm tests pass in headless Chromium", test_wasm_in_browser),
    step("template", Lane::RealTime, "a copy of the template crate passes, and finds planted bugs", || {
        template::test(Targets::Wasm)
    }),
    step("template-all", Lane::RealTime, "that copy also passes natively", || template::test(Targets::All)),
];

/// The steps of the quick tier.
const QUICK_STEPS: [&str; 3] = ["architecture", "format", "quick"];

/// The steps that `all` omits, because other steps run the same tests.
const REDUNDANT_STEPS: [&str; 3] = ["quick", "long", "template-all"];

/// The steps that `all` omits, because each compiles the simulator once more. The workflow runs them in a parallel job.
const SEPARATE_STEPS: [&str; 6] = ["clippy", "docs", "clippy-wasm", "wasm-node", "wasm-browser", "template"];

/// Runs the quick tier, `all`, or the named steps, and prints the failures and the time of each step.
///
/// `[all] -p CRATE [FILTER]` tests one crate instead.
pub fn run(arguments: &[String]) -> Result<ExitCode> {
    match arguments {
        [flag, rest @ ..] if flag == "-p" => native::test_one_crate(Tier::Quick, rest)?,
        [all, flag, rest @ ..] if all == "all" && flag == "-p" => native::test_one_crate(Tier::Full, rest)?,
        names => return run_steps(names),
    }
    Ok(ExitCode::SUCCESS)
}

fn run_steps(names: &[String]) -> Result<ExitCode> {
    for name in names.iter().filter(|name| *name != "all") {
        find_step(name)?;
    }
    let is_in_all = |step: &Step| !REDUNDANT_STEPS.contains(&step.name) && !SEPARATE_STEPS.contains(&step.name);
    let is_chosen = |step: &Step| match names {
        [] => QUICK_STEPS.contains(&step.name),
        _ => names.iter().any(|name| name == step.name || (name == "all" && is_in_all(step))),
    };
    let program = env::current_exe()?;
    let log_dir = paths::target().join("test-logs");
    fs::create_dir_all(&log_dir)?;
    let run_lane = |lane| -> Result<Vec<StepResult>> {
        let mut results = Vec::new();
        for step in STEPS.iter().filter(|step| step.lane == lane && is_chosen(step)) {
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
    if names.is_empty() {
        let skipped_steps: Vec<_> = STEPS
            .iter()
            .filter(|step| !is_chosen(step) && !REDUNDANT_STEPS.contains(&step.name))
            .map(|step| step.name)
            .collect();
        println!("\nThis was the quick tier. Skipped steps: {}.", skipped_steps.join(", "));
        println!("`./test all` runs all but the lints and wasm-pack's tests, and `./test STEP` runs one.");
        println!("\n{}", report::test_totals(&results));
    } else if names == ["all"] {
        println!("\nThe long sweeps ran a part of their seeds. `./test long` runs all of them.");
        println!("The lints and wasm-pack's tests did not run. `./test {}` runs them.", SEPARATE_STEPS.join(" "));
    }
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
    STEPS.iter().find(|step| step.name == name).with_context(|| {
        let step_names: Vec<_> = STEPS.iter().map(|step| step.name).collect();
        format!("unknown step `{name}`; use `-p CRATE`, `all`, or any of {}", step_names.join(", "))
    })
}

fn check_format() -> Result<()> {
    paths::run(&mut paths::cargo(&["fmt", "--all", "--check"]))?;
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

/// The packages that clippy and rustdoc check. The wasm tools would add about 200 crates for one short file.
///
/// With the profile of the tests, they reuse its procedural macros and C libraries.
const LINT_ARGUMENTS: [&str; 4] =
    ["--workspace", "--exclude=wasm-tools", "--features=xtask/bindgen,xtask/run", "--profile=sweep"];

fn clippy() -> Result<()> {
    let mut command = paths::cargo(&["clippy", "--locked", "--all-targets"]);
    paths::run(command.args(LINT_ARGUMENTS).args(["--", "-D", "warnings"]))?;
    let mut command = paths::cargo(&["clippy", "--locked", "--profile=sweep"]);
    paths::run(command.args(features::MINIMAL_LIBRARY).args(["--", "-D", "warnings"]))
}

fn clippy_wasm() -> Result<()> {
    let crates = [
        features::PACKAGE,
        "quorumscope-core",
        "quorumscope-lab",
        "quorumscope-figure",
        "quorumscope-wasm",
        "quorumscope-web",
        "quorumscope-analysis-page",
        "quorumscope-tab",
        "quorumscope-federation-lab",
    ];
    let mut command = paths::cargo(&["clippy", "--locked", "--target", "wasm32-unknown-unknown"]);
    command.args(crates.iter().flat_map(|name| ["-p", name])).args(["--", "-D", "warnings"]);
    paths::run(&mut command)
}

fn check_docs() -> Result<()> {
    paths::run(paths::cargo(&["doc", "--locked", "--no-deps"]).args(LINT_ARGUMENTS).env("RUSTDOCFLAGS", "-D warnings"))
}

fn check_page_size() -> Result<()> {
    page::build(page::Build::Release)?;
    size::test()
}

/// Runs `tests/page`. If the environment names a page or an executable, that one is not built.
fn test_page() -> Result<()> {
    let mut command = tools::playwright("page")?;
    for (variable, executable) in [("QUORUMSCOPE_BIN", Tier::Full.binary()), ("QUORUMSCOPE_BANK", Tier::Full.bank())] {
        if env::var_os(variable).is_none() {
            Tier::Full.build_binaries()?;
            command.env(variable, executable);
        }
    }
    if env::var_os("QUORUMSCOPE_PAGE").is_none() {
        build_missing_page()?;
    }
    paths::run(&mut command)
}

fn test_element() -> Result<()> {
    Tier::Full.build_binaries()?;
    element::test(&Tier::Full.binary())
}

/// `tests/tabs` drives real browsers against the program and the page.
fn test_tabs() -> Result<()> {
    build_missing_artifacts()?;
    tools::install_npm_packages_in("tests/tabs")?;
    let mut command = tools::playwright("tabs")?;
    paths::run(command.env("QUORUMSCOPE_BIN", Tier::Full.binary()))
}

fn test_site() -> Result<()> {
    build_missing_artifacts()?;
    site::test(&Tier::Full.binary())
}

/// Builds the executables, the page and the package for a step that runs alone.
fn build_missing_artifacts() -> Result<()> {
    Tier::Full.build_binaries()?;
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
    command.env("XTASK", env::current_exe()?).env("QUORUMSCOPE_BIN", Tier::Full.binary());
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
