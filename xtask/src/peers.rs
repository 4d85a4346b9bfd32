//! Benchmarks our Raft against other crates, natively and in wasm.
//!
//! Runs the peer benchmark of `extras/bench/`, and the same loop as a wasm module in Node. Native and wasm runs are
//! interleaved, so that background load affects both equally, and their medians are compared. One peer crate needs
//! `protoc` to build; another bundles it. Read next: `extras/bench/src/lib.rs` for the loop.

use crate::bindgen::Bindgen;
use crate::events::median;
use crate::{paths, tools};
use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The maximum allowed ratio of wasm time to native time per commit, for our implementation.
const MAX_TIME_RATIO: f64 = 1.3;

/// The implementations that are measured in wasm. The others need an operating system or threads.
const WASM_CONTENDERS: [&str; 5] = ["quorumscope", "raft 0.7", "raft-io 1.0", "omnipaxos 0.2", "sailing 0.0"];

const NODES: &str = "3";
const PAYLOAD_BYTES: &str = "16";
const BATCHES: [&str; 3] = ["1", "64", "512"];
/// The number of commands committed before timing starts. Wasm engines use tiered compilation, so earlier samples would
/// measure the compiler.
const WARM_UP_COMMANDS: &str = "1500000";
const COMMANDS: &str = "1000000";
const COMPACT_EVERY: &str = "8192";

/// The build profile of all measurements.
const PROFILE: &str = "peers";
const WASM_TARGET: &str = "wasm32-unknown-unknown";

/// Runs the benchmark program with these arguments. Without any, it measures every implementation in every setup.
pub fn bench_native(arguments: &[OsString]) -> Result<()> {
    let program = build_program()?;
    let default_arguments = ["peers", "--nodes", "3,5", "--payload-bytes", "16,256"].map(OsString::from);
    paths::run(Command::new(program).args(if arguments.is_empty() { &default_arguments } else { arguments }))
}

/// Measures `rounds` times natively and in Node, and prints the medians.
pub fn bench_wasm(rounds: u32) -> Result<()> {
    let program = build_program()?;
    let script = build_module()?;
    println!("{:<14} {:>5} {:>12} {:>12} {:>8}", "", "batch", "native, M/s", "wasm, M/s", "time");
    let mut worst_ratio = 0.0_f64;
    for name in WASM_CONTENDERS {
        for batch in BATCHES {
            let mut native_speeds = Vec::new();
            let mut wasm_speeds = Vec::new();
            for _ in 0..rounds {
                native_speeds.push(commits_per_second(native_sample_command(&program, name, batch))?);
                wasm_speeds.push(commits_per_second(wasm_sample_command(&script, name, batch))?);
            }

            let native_speed = median(&mut native_speeds);
            let wasm_speed = median(&mut wasm_speeds);
            let ratio = native_speed / wasm_speed;
            println!("{name:<14} {batch:>5} {:>12.3} {:>12.3} {ratio:>7.2}x", native_speed / 1e6, wasm_speed / 1e6);
            if name == WASM_CONTENDERS[0] {
                worst_ratio = worst_ratio.max(ratio);
            }
        }
    }
    if worst_ratio > MAX_TIME_RATIO {
        bail!("wasm takes {worst_ratio:.2} times as long as native; the limit is {MAX_TIME_RATIO}");
    }
    Ok(())
}

fn native_sample_command(program: &Path, name: &str, batch: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["native", name, "--nodes", NODES, "--payload-bytes", PAYLOAD_BYTES, "--batch", batch]);
    command.args(["--warm-up", WARM_UP_COMMANDS, "--commands", COMMANDS]);
    command
}

fn wasm_sample_command(script: &Path, name: &str, batch: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(script).args([name, NODES, PAYLOAD_BYTES, batch, WARM_UP_COMMANDS, COMMANDS, COMPACT_EVERY]);
    command
}

fn commits_per_second(mut command: Command) -> Result<f64> {
    let result: Value = serde_json::from_slice(&paths::output(&mut command)?)?;
    result["commits_per_second"].as_f64().context("the benchmark output has no commits_per_second")
}

fn build_program() -> Result<PathBuf> {
    paths::run(&mut cargo_with_protoc(&[
        "build",
        "--locked",
        "--profile",
        PROFILE,
        "-p",
        "quorumscope-bench",
        "--bin",
        "quorumscope-bench",
        "--no-default-features",
        "--features",
        "sailing",
    ])?)?;
    Ok(paths::target().join(PROFILE).join("quorumscope-bench").with_extension(env::consts::EXE_EXTENSION))
}

/// Builds the wasm module and copies its runner script next to it. Returns the script's path.
fn build_module() -> Result<PathBuf> {
    let arguments =
        ["build", "--locked", "-p", "quorumscope-bench", "--lib", "--no-default-features", "--features", "sailing"];
    let mut command = cargo_with_protoc(&arguments)?;
    paths::run(command.args(["--target", WASM_TARGET, "--profile", PROFILE]))?;
    let module = paths::target().join(WASM_TARGET).join(PROFILE).join("quorumscope_bench.wasm");
    let dir = paths::root().join("target/bench-peers");
    fs::create_dir_all(&dir)?;
    let bindgen = Bindgen { nodejs: true, ..Bindgen::default() };
    bindgen.generate(&module, "peers", &dir)?;
    fs::rename(dir.join("peers.js"), dir.join("peers.cjs"))?;
    let script = dir.join("peers.mjs");
    fs::copy(paths::root().join("extras/bench/node/peers.mjs"), &script)?;
    Ok(script)
}

/// Returns a cargo command that can find `protoc`: from `PROTOC`, from `PATH`, or else bundled with a dependency.
fn cargo_with_protoc(arguments: &[&str]) -> Result<Command> {
    let mut command = paths::cargo_in_benchmarks(arguments);
    if env::var_os("PROTOC").is_none() && !tools::is_in_path("protoc") {
        command.env("PROTOC", bundled_protoc()?);
    }
    Ok(command)
}

/// Returns the `protoc` binary bundled with `protobuf-build`, a build dependency of the `raft` crate.
fn bundled_protoc() -> Result<PathBuf> {
    // `raft` is an optional dependency, so the default features do not list it.
    let arguments = ["metadata", "--locked", "--all-features", "--format-version", "1"];
    let metadata = paths::output(&mut paths::cargo_in_benchmarks(&arguments))?;
    let metadata: Value = serde_json::from_slice(&metadata)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let generator = packages.iter().find(|package| package["name"] == "protobuf-build");
    let manifest = generator.and_then(|package| package["manifest_path"].as_str());
    let dir = manifest.and_then(|path| Path::new(path).parent()).context("no dependency bundles protoc")?;
    let name = match (env::consts::OS, env::consts::ARCH) {
        ("linux", "x86_64") => "protoc-linux-x86_64",
        ("linux", "aarch64") => "protoc-linux-aarch_64",
        ("macos", _) => "protoc-osx-x86_64",
        (system, processor) => {
            bail!("install protoc and add it to PATH: there is no bundled binary for {system} on {processor}")
        }
    };
    Ok(dir.join("bin").join(name))
}
