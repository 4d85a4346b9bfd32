//! Checks that a scenario with extreme numbers gives the same run natively and on wasm32, or the same error.
//!
//! `generate` derives the cases from the scenario reader. All of them run natively and in the npm package. The sample
//! in `golden.txt` also runs under `wasm-pack test`. A release build wraps on overflow and a test build panics, so an
//! overflow shows either as a difference or as a panic.
//!
//! To add a case to the sample, append its line to `golden.txt`. After that, or after a change of behaviour, regenerate
//! the outcomes with `BLESS=1 cargo test -p quorumscope-wasm --test extremes golden`.
#![cfg(not(target_family = "wasm"))]

mod case;
mod generate;

use std::path::Path;
use std::process::Command;

use quorumscope_lab::scenario::{ProtocolName, Scenario};
use quorumscope_testing::sweep;
use serde_json::json;

use case::{Case, MAX_STEPS, golden_cases};

fn generated_cases(stride: usize) -> Vec<Case> {
    ProtocolName::ALL.into_iter().flat_map(|protocol| generate::cases(protocol, stride)).collect()
}

/// The outcome of each case. Fails with a list of all cases that panic.
fn native_outcomes(cases: &[Case]) -> Vec<String> {
    let mut outcomes = Vec::new();
    let mut panicking_cases = Vec::new();
    for case in cases {
        match std::panic::catch_unwind(|| case.outcome()) {
            Ok(outcome) => outcomes.push(outcome),
            Err(_) => panicking_cases.push(case.to_string()),
        }
    }
    assert!(panicking_cases.is_empty(), "these cases panic:\n{}", panicking_cases.join("\n"));
    outcomes
}

#[test]
fn load_installs_snapshot_in_every_protocol() {
    for protocol in ProtocolName::ALL {
        let run = case::run(&Case { protocol, changes: Vec::new() }.to_toml()).expect("the load is valid");
        let mut counters = run.simulation().coverage().iter();
        assert!(run.succeeded(), "{}: the load ends within {MAX_STEPS} steps", protocol.name());
        assert!(counters.any(|(name, count)| name == "snapshots installed" && count > 0), "{}", protocol.name());
    }
}

/// A share link holds the scenario in its canonical form, so that form must give the same run.
#[test]
fn extreme_values_run_and_round_trip() {
    let cases = generated_cases(sweep::stride());
    for (case, outcome) in cases.iter().zip(native_outcomes(&cases)) {
        let Ok(scenario) = Scenario::from_toml(&case.to_toml()) else { continue };
        let canonical = scenario.to_toml();
        // Equal scenarios need no second run.
        if Scenario::from_toml(&canonical) != Ok(scenario) {
            assert_eq!(case::outcome(&canonical), outcome, "{case}");
        }
    }
}

#[test]
fn sample_matches_golden_outcomes() {
    if std::env::var_os("BLESS").is_some() {
        let lines = golden_cases().into_iter().map(|(case, _)| format!("{case} => {}\n", case.outcome()));
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/extremes/golden.txt");
        return std::fs::write(file, lines.collect::<String>()).expect("the golden file is writable");
    }
    for (case, expected) in golden_cases() {
        assert_eq!(case.outcome(), expected, "{case}");
    }
}

#[test]
#[ignore = "needs Node and the package from `cargo xtask package`"]
fn npm_package_matches_native_outcomes() {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    let package = crate_dir.join("../target/package/index.js");
    assert!(package.is_file(), "build the package first: cargo xtask package");

    let cases = generated_cases(1);
    let scenarios: Vec<String> = cases.iter().map(Case::to_toml).collect();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("extremes.json");
    std::fs::write(&file, json!({ "scenarios": scenarios, "maxSteps": MAX_STEPS }).to_string()).unwrap();

    let native = native_outcomes(&cases);
    let run_count = native.iter().filter(|outcome| !outcome.starts_with("scenario: ")).count();
    assert!(run_count > 1_000, "the reader accepts only {run_count} cases");

    let script = crate_dir.join("tests/extremes/replay.mjs");
    let output = Command::new("node").arg(script).arg(package).arg(file).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let wasm: Vec<String> = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(wasm.len(), cases.len());

    let mut differences = Vec::new();
    for ((case, native), wasm) in cases.iter().zip(&native).zip(&wasm) {
        if native != wasm {
            differences.push(format!("{case}\n  native: {native}\n  wasm32: {wasm}"));
        }
    }
    assert!(differences.is_empty(), "{} cases differ:\n{}", differences.len(), differences.join("\n"));
    println!("{run_count} runs and {} errors are equal", cases.len() - run_count);
}
