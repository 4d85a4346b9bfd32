//! Checks that a run is the same natively, under Node and in Chromium.
//!
//! `golden/digests-<protocol>.txt` holds the digests of heavy seeds. A change of behaviour changes them. Review the
//! change, then regenerate them with `BLESS=1 cargo test --profile sweep heavy_runs -- --ignored`.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::heavy::{SWEEPS, Sweep};
use crate::sweep;

fn golden_file(sweep: &Sweep) -> PathBuf {
    let name = format!("golden/digests-{}.txt", sweep.protocol.name());
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn compute_digest_lines(sweep: &Sweep, recording: bool) -> String {
    let mut lines = format!("# seed, signer, digest, events: runs of {} nodes with heavy faults\n", sweep.nodes);
    for (seed, signer) in sweep.golden_runs() {
        let mut run = sweep.start_run(seed, signer);
        run.set_recording(recording);
        while run.step() {
            drop(run.take_records());
        }
        let name = format!("{} seed {seed}", sweep.protocol.name());
        assert_eq!((run.error(), run.simulation().violations()), (None, &[][..]), "{name}");
        let digest = run.simulation().digest();
        let events = run.simulation().events();
        writeln!(lines, "{seed} {} {digest} {events}", signer.name()).expect("writing to a String cannot fail");
    }
    lines
}

#[test]
#[ignore = "slow without optimisation"]
fn heavy_runs_match_digests_with_and_without_recording() {
    for sweep in SWEEPS.iter().step_by(sweep::stride()) {
        let unrecorded_lines = compute_digest_lines(sweep, false);
        assert!(
            !sweep::is_complete() || unrecorded_lines == compute_digest_lines(sweep, true),
            "recording must not change a run"
        );
        if sweep::is_complete() && std::env::var_os("BLESS").is_some() {
            std::fs::write(golden_file(sweep), &unrecorded_lines).expect("the golden directory is writable");
        }

        let expected = std::fs::read_to_string(golden_file(sweep)).expect("the golden file exists");
        let changed_lines: Vec<_> =
            unrecorded_lines.lines().filter(|line| expected.lines().all(|golden_line| golden_line != *line)).collect();
        assert!(
            changed_lines.is_empty() && (!sweep::is_complete() || expected == unrecorded_lines),
            "{} digests changed, first {:?}; if that is meant: BLESS=1 cargo test --profile sweep heavy_runs -- --ignored",
            changed_lines.len(),
            changed_lines.first(),
        );
    }
}

/// Replays all golden runs in the built package.
fn replay_in_package(platform: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    assert!(root.join("target/package").is_dir(), "build the package first: cargo xtask package");
    let scenarios =
        SWEEPS.iter().flat_map(|sweep| sweep.golden_runs().map(|(seed, signer)| sweep.start_run(seed, signer)));
    let scenarios: Vec<_> = scenarios.map(|run| run.scenario().to_toml()).collect();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("golden-{platform}.json"));
    std::fs::write(&file, json!({ "scenarios": scenarios }).to_string()).unwrap();

    let script = root.join("tests/golden/replay.mjs");
    let output = Command::new("node").arg(script).arg(platform).arg(file).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let replay: Value = serde_json::from_slice(&output.stdout).unwrap();

    let mut runs = replay["runs"].as_array().unwrap().iter();
    for sweep in &SWEEPS {
        for expected in std::fs::read_to_string(golden_file(sweep)).unwrap().lines().skip(1) {
            let run = runs.next().expect("each golden run is replayed");
            let actual = format!(" {} {}", run["digest"].as_str().unwrap(), run["events"]);
            assert!(expected.ends_with(&actual), "{}: `{expected}` gave{actual}", sweep.protocol.name());
        }
    }
}

#[test]
#[ignore = "needs Node and the npm package"]
fn npm_package_matches_golden_digests() {
    replay_in_package("node");
}

#[test]
#[ignore = "needs Node and the npm package"]
fn npm_package_matches_golden_digests_in_chromium() {
    replay_in_package("chromium");
}
