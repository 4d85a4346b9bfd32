//! The two tiers of tests.
//!
//! `./test` runs the steps in [`QUICK`]. `./test all` runs all steps but `quick`, whose tests `tests` runs with every
//! seed. A failing step names the command that repeats it, and the others still run. The optimised wasm builds use one
//! core each, so they run beside the native builds. The tests run last, with the machine to themselves.
//! Left out: a check against the database of advisories, which a build without network cannot reach.

mod quick;

use crate::{architecture, element, licences, package, page, paths, site, size, tools};
use anyhow::{Result, bail};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// One thing that is checked: its name, what it shows, and how.
struct Step {
    name: &'static str,
    shows: &'static str,
    check: fn() -> Result<()>,
}

const STEPS: [Step; 19] = [
    Step { name: "architecture", shows: "the dependency rules are met", check: architecture::check },
    Step { name: "licences", shows: "every dependency's licence is allowed", check: licences::check },
    Step { name: "format", shows: "the code is formatted", check: format },
    Step { name: "js", shows: "the JavaScript passes Biome and tsc", check: javascript },
    Step { name: "quick", shows: "native tests pass with short sweeps", check: quick::workspace },
    Step { name: "clippy", shows: "clippy passes for the native target", check: clippy },
    Step { name: "clippy-wasm", shows: "clippy passes for wasm", check: clippy_wasm },
    Step { name: "docs", shows: "the documentation builds without warnings", check: docs },
    Step { name: "page", shows: "the page builds within its size budget", check: page_in_budget },
    Step { name: "package", shows: "the npm package builds and works in Node", check: package::test },
    Step { name: "build", shows: "the native tests build", check: build_tests },
    Step { name: "wasm-node", shows: "the wasm tests pass in Node", check: wasm_in_node },
    Step { name: "wasm-browser", shows: "the wasm tests pass in headless Chromium", check: wasm_in_browser },
    Step { name: "tests", shows: "native, cross-crate and page tests pass", check: tests },
    Step { name: "element", shows: "figures, log analysis and the map work in Chromium", check: element::test },
    Step {
        name: "visualizer",
        shows: "the first screen, challenges and editor work in Chromium",
        check: visualizer_works,
    },
    Step { name: "tabs", shows: "browser tabs work as nodes in Chromium and Firefox", check: tabs_work },
    Step { name: "site", shows: "the documentation site and its examples work", check: site_works },
    Step { name: "run", shows: "./run switches servers, resumes and reports failures", check: run_works },
];

/// The steps of the quick tier.
const QUICK: [&str; 3] = ["architecture", "format", "quick"];

/// Runs the quick tier, `all`, or the named steps, and prints a table of what passed.
///
/// `-p CRATE [FILTER]` runs the quick tier of one crate instead.
pub fn run(names: &[String]) -> Result<ExitCode> {
    if let [flag, arguments @ ..] = names
        && flag == "-p"
    {
        return quick::one_crate(arguments).map(|()| ExitCode::SUCCESS);
    }
    let known = STEPS.map(|step| step.name);
    if let Some(unknown) = names.iter().find(|name| *name != "all" && !known.contains(&name.as_str())) {
        bail!("unknown step `{unknown}`; use `-p CRATE`, `all`, or any of {}", known.join(", "));
    }
    let chosen = |step: &&Step| match names {
        [] => QUICK.contains(&step.name),
        _ => names.iter().any(|name| name == step.name || (name == "all" && step.name != "quick")),
    };
    let start = Instant::now();
    let (last, builds): (Vec<_>, Vec<_>) = STEPS
        .iter()
        .filter(chosen)
        .partition(|step| matches!(step.name, "tests" | "element" | "visualizer" | "tabs" | "site" | "run"));
    let (shipped, others) = builds.into_iter().partition(|step| matches!(step.name, "page" | "package" | "format"));
    let lane = |steps: Vec<_>| steps.into_iter().map(perform).collect::<Vec<_>>();
    let (others, shipped) = paths::join(|| lane(others), || lane(shipped));
    let outcomes = [others, shipped, lane(last)].concat();

    println!("\n{:<14} {:>8}  {:<7} shows that", "step", "seconds", "");
    for (step, seconds, passed) in &outcomes {
        let word = if *passed { "passed" } else { "FAILED" };
        println!("{:<14} {:>8.1}  {word:<7} {}", step.name, seconds.as_secs_f64(), step.shows);
    }
    println!("{:<14} {:>8.1}", "all", start.elapsed().as_secs_f64());
    let failed = outcomes.iter().filter(|(_, _, passed)| !passed).count();
    println!("{} passed, {failed} failed", outcomes.len() - failed);
    if names.is_empty() {
        let others: Vec<_> = known.into_iter().filter(|name| !QUICK.contains(name)).collect();
        println!("\nThis was the quick tier. Skipped steps: {}.", others.join(", "));
        println!("`./test all` runs them, and `./test STEP` runs one.");
    }
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn perform(step: &'static Step) -> (&'static Step, Duration, bool) {
    println!("\n== {}: {}", step.name, step.shows);
    let start = Instant::now();
    let outcome = (step.check)();
    let time = start.elapsed();
    if let Err(error) = &outcome {
        println!("{error:#}\nto rerun only this step: ./test {}", step.name);
    }
    println!("== {}: {} in {:.1} s", step.name, outcome.as_ref().map_or("FAILED", |()| "passed"), time.as_secs_f64());
    (step, time, outcome.is_ok())
}

fn format() -> Result<()> {
    paths::run(&mut paths::cargo(&["fmt", "--all", "--check"]))
}

/// Lints all JavaScript (`biome.json`), and type-checks the shipped scripts (`web/tsconfig.json`).
fn javascript() -> Result<()> {
    tools::npm()?;
    let run = |tool: &str, arguments: &[&str]| {
        let program = paths::root().join("xtask/node_modules/.bin").join(tool);
        paths::run(Command::new(program).args(arguments).current_dir(paths::root()))
    };
    let lint = run("biome", &["ci", "--error-on-warnings"]);
    let types = run("tsc", &["--project", "web"]);
    lint.and(types)
}

fn clippy() -> Result<()> {
    let mut command = paths::cargo(&["clippy", "--locked", "--workspace", "--all-targets", "--features", "xtask/run"]);
    paths::run(command.args(["--", "-D", "warnings"]))
}

fn clippy_wasm() -> Result<()> {
    let crates = [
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

fn docs() -> Result<()> {
    paths::run(
        paths::cargo(&["doc", "--locked", "--no-deps", "--workspace", "--features", "xtask/run"])
            .env("RUSTDOCFLAGS", "-D warnings"),
    )
}

fn page_in_budget() -> Result<()> {
    page::build(page::Build::Release)?;
    size::test()
}

fn build_tests() -> Result<()> {
    paths::run(&mut paths::cargo(&["test", "--locked", "--no-run"]))
}

/// The tests that start processes and browsers find what they start in the
/// environment: `QUORUMSCOPE_BIN`, `QUORUMSCOPE_PAGE`, and `chromedriver` in PATH.
/// Cargo builds the program before it runs the first test, for the program's own tests:
/// a build of the program alone would compile core and laboratory once more.
fn tests() -> Result<()> {
    build_missing()?;
    let mut command = paths::cargo(&["test", "--locked", "--no-fail-fast"]);
    command.env_remove("QUORUMSCOPE_QUICK");
    paths::run(command.env("QUORUMSCOPE_BIN", paths::binary()).env("QUORUMSCOPE_PAGE", paths::dist()))?;
    // With this program's own features, so that its dependencies are built already.
    let features = if cfg!(feature = "wasm-pack") { "run wasm-pack" } else { "run" };
    paths::run(&mut paths::cargo(&["test", "--locked", "-p", "xtask", "--features", features]))
}

/// `tests/page` drives the main page with Playwright.
fn visualizer_works() -> Result<()> {
    build_missing()?;
    tools::npm()?;
    let tests = paths::root().join("tests/page");
    let files = paths::files_in(&tests)?.into_iter().filter(|file| file.to_string_lossy().ends_with(".test.mjs"));
    let mut command = Command::new("node");
    command.args(["--test", "--test-reporter=spec", "--test-concurrency=2"]).args(files.map(|file| tests.join(file)));
    paths::run(command.env("QUORUMSCOPE_BIN", paths::binary()))
}

/// `tests/tabs` drives real browsers against the program and the page.
fn tabs_work() -> Result<()> {
    build_missing()?;
    build_tests()?;
    tools::npm()?;
    tools::npm_in("tests/tabs")?;
    let mut command = Command::new("node");
    command.args(["--test", "--test-reporter=spec"]).arg(paths::root().join("tests/tabs/all.mjs"));
    paths::run(command.env("QUORUMSCOPE_BIN", paths::binary()))
}

fn site_works() -> Result<()> {
    build_missing()?;
    build_tests()?;
    site::test()
}

/// Builds the page and the package for a step that runs alone.
fn build_missing() -> Result<()> {
    if !paths::dist().join("analysis.html").exists() {
        page::build(page::Build::Release)?;
    }
    if !package::output_dir().join("package.json").exists() {
        package::build()?;
    }
    Ok(())
}

/// Tests `./run` with the modules and the executable that the other steps have built. It rewrites `dist/`.
fn run_works() -> Result<()> {
    build_missing()?;
    build_tests()?;
    tools::npm()?;
    let mut command = Command::new("node");
    command.args(["--test", "--test-reporter=spec"]).arg(paths::root().join("tests/run/run.test.mjs"));
    command.env("XTASK", std::env::current_exe()?).env("QUORUMSCOPE_BIN", paths::binary());
    paths::run(command.env("QUORUMSCOPE_MODULES", paths::target().join("wasm32-unknown-unknown/wasm-page")))
}

fn wasm_in_node() -> Result<()> {
    wasm_pack("node", "wasm-pack test --node wasm --profile dev")
}

fn wasm_in_browser() -> Result<()> {
    wasm_pack("chromedriver", "wasm-pack test --headless --chrome wasm --profile dev")
}

/// Runs a `wasm-pack test` command of the README, without downloading any tool.
fn wasm_pack(needed: &str, command_line: &str) -> Result<()> {
    if !tools::has(needed) {
        bail!("`{needed}` is not in PATH; see ./test for how to install it");
    }
    let mut command: Command = tools::command("wasm-pack")?;
    // The runner allows 20 s for all tests, and other builds run beside them.
    command.env("WASM_BINDGEN_TEST_TIMEOUT", "300");
    paths::run(command.args(["test", "--mode", "no-install"]).args(command_line.split(' ').skip(2)).arg("--locked"))
}
