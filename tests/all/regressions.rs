//! Regression tests for bugs that explorations found.
//!
//! Each file in `tests/scenarios/found` is a run that failed before its bug was fixed.
//! Unlike a seed, a file stays valid when the order of random choices changes.

use std::path::PathBuf;

use quorumscope_lab::explore::explore;
use quorumscope_lab::scenario::{Run, Scenario};

#[test]
fn regression_scenarios_pass() {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("scenarios/found");
    let files = std::fs::read_dir(dir).expect("the directory of regressions");
    let mut paths: Vec<_> = files.map(|file| file.expect("a file").path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "the directory is empty");

    for path in paths.into_iter().step_by(crate::sweep::stride()) {
        let text = std::fs::read_to_string(&path).expect("the input is readable");
        let scenario = Scenario::from_toml(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));

        // No property may be violated.
        let outcome = explore(&scenario).expect("valid scenario");
        assert!(!outcome.failed() && !outcome.undecided, "{}: {:?}", path.display(), outcome.violations);

        // The file's own expectations must hold too.
        let mut run = Run::new(&scenario).expect("valid scenario");
        run.set_recording(false);
        run.run_to_end();
        assert!(run.succeeded(), "{}: {:?}", path.display(), run.expectations());
    }
}
