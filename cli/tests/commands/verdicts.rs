//! Tests of the exit code for a check that did not run.

use std::fs;

use super::{lossy_text, quorumscope, test_dir};

#[test]
fn unchecked_expectation_exits_with_4() {
    let scenario = "protocol = 'raft'\nnodes = 3\nuntil = '1s'\n\
                    expect = [{ at = '1s', invariant = 'liveness-after-calm' }]";
    let path = test_dir("unchecked-expectation").join("unchecked.toml");
    fs::write(&path, scenario).expect("the file is writable");
    let output = quorumscope(&["run", &path.display().to_string()]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(4), "{output:?}");
    assert!(report_text.contains("(not checked: ") && report_text.contains("; safety held"), "{report_text}");
}

#[test]
fn sweep_that_never_checks_its_property_exits_with_4() {
    let sweep = ["explore", "--protocol", "raft", "--seeds", "1", "--faults", "none", "--property"];
    for (property, expected_code) in [("edge-state", 4), ("linearizability", 0), ("requests-complete", 0)] {
        let output = quorumscope(&[&sweep[..], &[property]].concat());
        assert_eq!(output.status.code(), Some(expected_code), "{property}: {output:?}");
    }
}
