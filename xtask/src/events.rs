//! Measures simulator throughput in events per second: natively, and with the npm package in Node and Chromium.
//!
//! All three run the same heavy-fault seeds, with checks on and recording off, and must produce the same digests. Runs
//! are interleaved, so that background load affects all equally. [`compare_with_commit`] compares native speed
//! with an older commit.

use crate::{package, paths};
use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The maximum allowed ratio of wasm time to native time.
const MAX_TIME_RATIO: f64 = 1.35;

/// The number of untimed warm-up scenarios. Wasm engines use tiered compilation, and real runs outlast the first tier.
const WARM_UP_SCENARIOS: usize = 20;

const PLATFORMS: [&str; 3] = ["native", "node", "chromium"];

/// Measures `rounds` times over `seeds` heavy seeds, and prints the medians.
pub fn run(seeds: u64, rounds: u32) -> Result<()> {
    let binary = build_benchmark(&paths::root(), &paths::target())?;
    package::build(package::Profile::Release)?;
    let scenarios_file = write_scenarios(&binary, seeds)?;
    let mut speeds = [const { Vec::new() }; PLATFORMS.len()];
    let mut first_digests: Option<Value> = None;
    for round in 1..=rounds {
        for (platform, speeds) in PLATFORMS.iter().zip(&mut speeds) {
            let result = if *platform == "native" {
                run_natively(&binary, &scenarios_file)
            } else {
                run_in_package(platform, &scenarios_file)
            }?;
            let speed = events_per_second(&result)?;
            eprintln!("round {round}: {platform}: {speed:.0} events/s");
            speeds.push(speed);
            let digests = first_digests.get_or_insert_with(|| result["digests"].clone());
            if *digests != result["digests"] {
                bail!("the digests of {platform} differ from the native ones");
            }
        }
    }

    let events = run_natively(&binary, &scenarios_file)?["events"].clone();
    println!("\n{seeds} heavy seeds, {events} events, {rounds} rounds, all digests match");
    println!("{:<16} {:>12} {:>8} {:>24}", "", "events/s", "time", "slowest to fastest");
    let medians = speeds.each_mut().map(|speeds| median(speeds));
    for ((platform, speeds), median) in PLATFORMS.iter().zip(&speeds).zip(medians) {
        let slowest = speeds.first().unwrap_or(&median);
        let fastest = speeds.last().unwrap_or(&median);
        let ratio = medians[0] / median;
        println!("{platform:<16} {median:>12.0} {ratio:>7.2}x {:>24}", format!("{slowest:.0} to {fastest:.0}"));
    }

    let worst_ratio = medians.iter().map(|median| medians[0] / median).fold(0.0, f64::max);
    if worst_ratio > MAX_TIME_RATIO {
        bail!("wasm takes {worst_ratio:.2} times as long as native; the limit is {MAX_TIME_RATIO}");
    }
    Ok(())
}

/// Compares this tree's native speed with that of `commit` in interleaved runs, and prints the medians.
///
/// The older commit is built in `target/against`. It generates the scenarios, because newer ones may use features that
/// it lacks.
pub fn compare_with_commit(commit: &str, seeds: u64, rounds: u32) -> Result<()> {
    let root = paths::root();
    let (commit, source) = check_out(commit)?;
    let binaries = [build_benchmark(&source, &source.join("target"))?, build_benchmark(&root, &paths::target())?];
    let scenarios_file = write_scenarios(&binaries[0], seeds)?;
    let mut speeds = [const { Vec::new() }; 2];
    for _ in 0..rounds {
        for (binary, speeds) in binaries.iter().zip(&mut speeds) {
            speeds.push(events_per_second(&run_natively(binary, &scenarios_file)?)?);
        }
    }
    let mut ratios: Vec<f64> =
        speeds[1].iter().zip(&speeds[0]).map(|(new_speed, old_speed)| new_speed / old_speed).collect();
    let [old_speed, new_speed] = speeds.each_mut().map(|speeds| median(speeds));
    println!("\n{seeds} heavy seeds of {commit}, {rounds} rounds, events/s");
    println!("{commit:<16} {old_speed:>12.0}\n{:<16} {new_speed:>12.0} {:>7.2}x", "this tree", median(&mut ratios));
    Ok(())
}

/// Checks out `commit` in `target/against`. Returns its short hash and that directory.
pub fn check_out(commit: &str) -> Result<(String, PathBuf)> {
    let root = paths::root();
    let git = |dir: &Path| {
        let mut git = Command::new("git");
        git.arg("-C").arg(dir);
        git
    };
    let hash = paths::output(git(&root).args(["rev-parse", "--verify", "--short", &format!("{commit}^{{commit}}")]))?;
    let commit = String::from_utf8(hash)?.trim().to_owned();
    let source = root.join("target/against");
    if !source.exists() {
        paths::run(git(&root).args(["clone", "--quiet", "--shared", "--no-checkout", "."]).arg(&source))?;
    }
    paths::run(git(&source).args(["checkout", "--quiet", "--force", "--detach", &commit]))?;
    Ok((commit, source))
}

/// Builds the native benchmark of the tree at `root` and returns the path of the executable.
fn build_benchmark(root: &Path, target: &Path) -> Result<PathBuf> {
    let example = ["build", "--locked", "--release", "-p", "quorumscope-wasm", "--example", "events"];
    paths::run(paths::cargo(&example).current_dir(root).env("CARGO_TARGET_DIR", target))?;
    Ok(target.join("release/examples/events").with_extension(std::env::consts::EXE_EXTENSION))
}

fn run_natively(binary: &Path, scenarios: &Path) -> Result<Value> {
    json_output(Command::new(binary).args(["run", &WARM_UP_SCENARIOS.to_string()]).arg(scenarios))
}

/// Runs the scenarios of a file in the package, under Node or in Chromium.
fn run_in_package(platform: &str, scenarios: &Path) -> Result<Value> {
    json_output(Command::new("node").arg(paths::root().join("tests/golden/replay.mjs")).arg(platform).arg(scenarios))
}

/// Has `binary` generate the scenarios for the first `seeds` seeds, and returns the path of the resulting file.
fn write_scenarios(binary: &Path, seeds: u64) -> Result<PathBuf> {
    let scenarios = json_output(Command::new(binary).args(["write", &seeds.to_string()]))?;
    let scenarios_file = paths::target().join("bench-events.json");
    fs::write(&scenarios_file, json!({ "scenarios": scenarios, "warmUp": WARM_UP_SCENARIOS }).to_string())?;
    Ok(scenarios_file)
}

fn json_output(command: &mut Command) -> Result<Value> {
    Ok(serde_json::from_slice(&paths::output(command)?)?)
}

fn events_per_second(result: &Value) -> Result<f64> {
    let number = |name: &str| result[name].as_f64().with_context(|| format!("the benchmark output has no {name}"));
    Ok(number("events")? / number("seconds")?)
}

/// Sorts the samples and returns the middle one, or the lower of the middle two. Without samples it returns NaN.
pub fn median(samples: &mut [f64]) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples.get(samples.len().saturating_sub(1) / 2).copied().unwrap_or(f64::NAN)
}
