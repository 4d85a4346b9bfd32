//! The steps of `./test all`, `./test extras` and `./test nightly`.
//!
//! Each step is a process, so that it has its own log and CPU time. A plain `./test` needs none of this: it runs
//! `cargo test`. Read next: `schedule.rs`, which runs the steps.

mod lints;
mod native;
mod report;
mod schedule;
mod supervisor;
mod web;

use crate::package::Profile;
use crate::{features, licences, package, paths, template};
use anyhow::{Context as _, Result};
use schedule::{Lane, Step};
use std::env;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

pub use supervisor::supervise;

/// The gate ends itself after this time, because CI ends it after 90 minutes without a report.
const GATE_TIME_LIMIT: Duration = Duration::from_mins(75);

/// The gate. It lints the extras, and does not build them.
const ALL: &[Step] = &[
    Step::new("format", "the code is formatted", lints::check_format).fatal(),
    Step::new("biome", "the JavaScript passes Biome", lints::biome).fatal(),
    Step::new("features", "the extras are optional, and builds share their features", features::check).fatal(),
    Step::new("licences", "every dependency's licence is allowed", licences::check).fatal(),
    Step::new("clippy", "clippy passes for the native target", lints::clippy).fatal(),
    Step::new("clippy-wasm", "clippy passes for wasm", lints::clippy_wasm).fatal(),
    Step::new("docs", "the API documentation builds without warnings", lints::check_docs).fatal(),
    Step::new("page", "the page builds within its size budget", web::check_page).on(Lane::Wasm),
    Step::new("tsc", "the shipped scripts pass tsc", lints::check_types).on(Lane::Wasm).fatal(),
    Step::new("build", "the native tests build", native::build_tests).fatal(),
    Step::new("simulation", "the native tests in virtual time pass", native::test_simulations)
        .on(Lane::Background)
        .after(&["build"]),
    Step::new("doctests", "the examples in the API documentation work", native::run_doctests).on(Lane::Background),
    Step::new("wasm-node", "the wasm tests pass in Node", web::test_wasm_in_node).on(Lane::Background),
    Step::new("template", "a copy of the template passes in Node, and finds bugs", template::test_in_node)
        .on(Lane::Background),
    Step::new("nodes", "nodes, relays and the command line work", native::test_nodes),
    Step::new("tabs", "browser tabs work as nodes in Chromium and Firefox", web::test_tabs).after(&["page"]),
    Step::new("package", "the npm package builds and works in Node", || test_package(Profile::Page))
        .after(&["page", "tsc"]),
    // The browser suites leave no core idle, so a simulation beside them would starve until its time limit.
    Step::new("browser", "the main page works in Chromium", web::test_page).after(&["page", "simulation"]),
    Step::new("element", "figures work in Chromium", web::test_element).after(&["page"]),
    Step::new("site", "the documentation site and its examples work", web::test_site).after(&["page"]),
    Step::new("run", "./run switches servers, resumes and reports failures", web::test_run_script).after(&["page"]),
    Step::new("wasm-browser", "the wasm tests pass in headless Chromium", web::test_wasm_in_browser)
        .after(&["wasm-node"]),
    Step::new("template-browser", "the template passes in headless Chromium", template::test_in_browser)
        .after(&["template"]),
];

/// The builds and tests of the extras.
const EXTRAS: &[Step] = &[
    // This step replaces `dist/`, which the gate's steps read.
    Step::new("extras-page", "the log viewer and the map build within their budgets", web::check_extra_pages)
        .on(Lane::Wasm)
        .after(&["tabs", "browser", "element", "site", "run"]),
    Step::new("extras-build", "the extras' native tests build", native::build_all_tests).fatal(),
    Step::new("extras-doctests", "the extras' doctests pass", native::run_all_doctests),
    Step::new("extras-native", "the extras' native tests pass", native::test_extras).after(&["extras-page"]),
    Step::new("extras-browser", "the extras work in Chromium", web::test_extras).after(&["extras-page"]),
    Step::new("extras-wasm", "the federation gives the same runs in wasm", web::test_federation_in_wasm),
    Step::new("extras-bench", "the benchmarks pass clippy and their tests", test_benchmarks),
];

/// Checks that take many minutes.
const NIGHTLY: &[Step] = &[
    Step::new("nightly-package", "the npm package works as it ships", || test_package(Profile::Release))
        .after(&["extras-page"]),
    Step::new("nightly-native", "the tests in the modules `nightly` pass", native::test_nightly),
    Step::new("template-native", "the template passes natively", template::test_natively),
];

const SUITES: [(&str, &[Step]); 3] = [("all", ALL), ("extras", EXTRAS), ("nightly", NIGHTLY)];

/// The steps that `./test js` runs.
const JS: [&str; 2] = ["biome", "tsc"];

/// Runs the named suites and steps, and prints the failures and the time of each step.
pub fn run(names: &[String]) -> Result<ExitCode> {
    let steps = select(names)?;
    let time_limit = (names == ["all"] && !native::runs_all_seeds()).then_some(GATE_TIME_LIMIT);
    let program = env::current_exe()?;
    let command_of = |step: &Step| {
        let mut command = Command::new(&program);
        command.arg("supervise").arg(format!("--nice={}", step.lane.nice()));
        command.arg("--").arg(&program).args(["step", step.name]);
        command
    };

    let start = Instant::now();
    let run = schedule::run(&steps, command_of, &paths::target().join("test-logs"), time_limit)?;
    println!("{}", report::summary(&run, start.elapsed()));
    Ok(if run.has_passed() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs one step in this process.
pub fn run_step(name: &str) -> Result<()> {
    (find_step(name)?.check)()
}

/// The named steps in the order of the tables, in which no step waits for a later one.
fn select(names: &[String]) -> Result<Vec<&'static Step>> {
    let mut selected = Vec::new();
    for name in names {
        match SUITES.iter().find(|(suite, _)| suite == name) {
            Some((_, suite)) => selected.extend(suite.iter().map(|step| step.name)),
            None if name == "js" => selected.extend(JS),
            None => selected.push(find_step(name)?.name),
        }
    }
    Ok(every_step().filter(|step| selected.contains(&step.name)).collect())
}

fn every_step() -> impl Iterator<Item = &'static Step> {
    SUITES.into_iter().flat_map(|(_, steps)| steps)
}

fn find_step(name: &str) -> Result<&'static Step> {
    every_step().find(|step| step.name == name).with_context(|| {
        let step_names: Vec<_> = every_step().map(|step| step.name).collect();
        format!(
            "unknown step `{name}`; use all, extras, nightly, js, or any of {}. `cargo test -p CRATE` tests one crate",
            step_names.join(", ")
        )
    })
}

fn test_package(profile: Profile) -> Result<()> {
    package::test(profile)?;
    native::test_npm_command()
}

fn test_benchmarks() -> Result<()> {
    let cargo = |subcommand| paths::cargo_in_benchmarks(&[subcommand, "--locked"]);
    paths::run(cargo("clippy").arg("--all-targets").envs([lints::DENY_WARNINGS]))?;
    paths::run(&mut cargo("test"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_wait_only_for_earlier_steps() {
        let mut earlier = Vec::new();
        for step in every_step() {
            assert!(step.after.iter().all(|name| earlier.contains(name)), "{} could wait for ever", step.name);
            assert!(!earlier.contains(&step.name), "{} is defined twice", step.name);
            earlier.push(step.name);
        }
    }

    #[test]
    fn selection_follows_table_order() {
        let steps = select(&["browser", "js", "page", "tsc"].map(String::from)).unwrap();
        assert_eq!(steps.iter().map(|step| step.name).collect::<Vec<_>>(), ["biome", "page", "tsc", "browser"]);
    }
}
