//! The executable that `./run` starts. `tests/run` tests it as a server.

use std::process::Command;

#[test]
fn invalid_option_prints_one_line_with_valid_values() {
    for (arguments, valid) in [(["--nodes", "-1"], "from 1 to 16"), (["--profile", "fast"], "lan, wan")] {
        let output = Command::new(env!("CARGO_BIN_EXE_quorumscope-serve")).args(arguments).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), error.lines().count()), (Some(2), 1), "{error}");
        assert!(error.contains(valid), "{error}");
    }
}
