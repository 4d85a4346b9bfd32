//! Tests that `quorumscope test` reproduces runs, finds a bug, and diagnoses a misbehaving node.
//!
//! If the system forbids virtual time, the tests check that the command does not promise reproducibility.
//! They need an executable with the feature `tester`.

mod crashes;
mod verdicts;

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use quorumscope_harness::command::{binary, expect_error, lossy_text, quorumscope, test_dir};
use quorumscope_harness::process::Process;
use serde_json::{Value, json};

/// The Python interpreter itself. A version manager's script would run again for each process.
static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let output = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    lossy_text(&output.expect("python3 starts").stdout).trim().to_owned()
});

/// Whether this system allows virtual time. If not, says that the calling test is skipped.
fn has_virtual_time() -> bool {
    static IS_VIRTUAL: LazyLock<bool> = LazyLock::new(|| {
        run_test_command("own-probe", "--nodes 1 --seed 0 --shrink-timeout 0s", &["false"]).1["time"] == "virtual"
    });
    if !*IS_VIRTUAL {
        quorumscope_testing::skip("this system forbids virtual time");
    }
    *IS_VIRTUAL
}

/// Returns the text of the first failure on one line.
fn failure_text(report: &Value) -> String {
    report["first_failure"]["report"].as_str().unwrap_or_default().replace('\n', " ")
}

fn node_script(name: &str) -> String {
    format!("{}/../nodes/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Runs the command, and returns its exit code and its JSON.
fn run_test_command(name: &str, options: &str, command: &[&str]) -> (Option<i32>, Value) {
    let out = test_dir(name).display().to_string();
    let options: Vec<_> = options.split(' ').collect();
    let output = quorumscope(&[&["test", "--json", "--out-dir", &out], &options[..], &["--"], command].concat());
    let report = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", lossy_text(&output.stderr)));
    (output.status.code(), report)
}

#[test]
#[ignore = "slow without optimisation"]
fn threaded_and_wrapped_nodes_run_deterministically() {
    for command in [[PYTHON.as_str(), &node_script("threads.py")], ["sh", &node_script("wrapper.sh")]] {
        let runs = [1, 1, 2]
            .map(|seed| run_test_command("own-repeat", &format!("--nodes 2 --until 2s --seed {seed}"), &command));
        assert!(runs.iter().all(|(code, _)| *code == Some(0)), "{runs:?}");
        let [first, repeated, other_seed] = runs.map(|(_, report)| report);
        assert_eq!(first["digest"], repeated["digest"]);
        assert_eq!(first["digest"] != other_seed["digest"], first["time"] == "virtual");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn correct_raft_passes_and_bug_is_shrunk() {
    let raft = node_script("raft.py");
    let (code, correct_report) = run_test_command("own-sound", "--until 5s --seeds 0..2", &[PYTHON.as_str(), &raft]);
    assert_eq!((code, &correct_report["runs"]), (Some(0), &2.into()), "{correct_report}");
    if correct_report["time"] == "real" {
        return quorumscope_testing::skip("this system forbids virtual time, so no failure can be shrunk");
    }
    let buggy_command = [PYTHON.as_str(), &raft, "answer-early"];
    let (code, report) = run_test_command("own-bug", "--until 10s --shrink-timeout 2s", &buggy_command);
    assert_eq!((code, &report["first_failure"]["repeats"]), (Some(1), &true.into()), "{report}");
    let file = report["first_failure"]["shrunk"]["file"].as_str().expect("a shrunk scenario");
    let replay = |command: &[&str]| {
        let out = test_dir("own-again").display().to_string();
        quorumscope(&[&["test", "--out-dir", &out, "--scenario", file, "--"], command].concat())
    };
    let replay_output = lossy_text(&replay(&buggy_command).stdout);
    assert!(
        replay_output.starts_with("Violated: ") && replay_output.contains("\nagain:   quorumscope test --scenario"),
        "{replay_output}"
    );
    assert_eq!(replay(&buggy_command[..2]).status.code(), Some(0));
}

#[test]
#[ignore = "slow without optimisation"]
fn starter_passes_alone_but_fails_in_cluster() {
    let file = |name| format!("{}/../../../docs/tutorials/own-raft/{name}", env!("CARGO_MANIFEST_DIR"));
    let starter = [PYTHON.as_str(), &file("starter.py")];
    let (code, single_node) = run_test_command("own-starter", "--nodes 1 --until 1s --seed 0", &starter);
    assert_eq!((code, &single_node["checks"]), (Some(0), &json!(["linearizability", "progress"])), "{single_node}");
    let (_, cluster) =
        run_test_command("own-starter", "--faults none --until 2s --seed 0 --shrink-timeout 0s", &starter);
    assert_eq!(cluster["first_failure"]["check"], "linearizability", "{cluster}");
    if cluster["time"] == "virtual" {
        let run_replication_stage = |command: &[&str]| {
            let out = test_dir("own-starter").display().to_string();
            let stage = file("replicate.toml");
            quorumscope(&[&["test", "--out-dir", &out, "--scenario", &stage, "--"], command].concat()).status.code()
        };
        assert_eq!(
            (run_replication_stage(&starter), run_replication_stage(&[PYTHON.as_str(), &node_script("raft.py")])),
            (Some(1), Some(0))
        );
    }
}

#[test]
#[ignore = "starts the executable"]
fn real_time_run_has_no_digest() {
    let (code, report) =
        run_test_command("own-real", "--real-time --nodes 2 --until 1s --seed 1", &["node", &node_script("store.mjs")]);
    assert_eq!((code, &report["time"], &report["digest"]), (Some(0), &"real".into(), &Value::Null), "{report}");
}

#[test]
#[ignore = "starts the executable"]
fn error_identifies_misbehaving_node() {
    let unflushed = "import sys; out = open(1, 'w', closefd=False); out.write('late'); sys.stdin.read(); out.flush()";
    let message_flood = r#"yes '{"src":"n0","dest":"n0","body":{}}'"#;
    let cases: [(&[&str], &str); 6] = [
        (&["sh", "-c", "echo hello; cat"], "n0 wrote a line to stdout that is not JSON"),
        (&["sh", "-c", "echo oops >&2; exit 3"], "n0 exited with code 3"),
        (&["sh", "-c", "cat >/dev/null"], "n0 did not reply to init"),
        (&["sh", "-c", "printf '{'; cat >/dev/null"], "n0 wrote an unterminated line"),
        (&[PYTHON.as_str(), "-c", unflushed], "n0 wrote its output only after its stdin was closed"),
        (&["sh", "-c", message_flood], "n0 wrote more than 20000 messages"),
    ];
    for (command, expected_text) in cases {
        let (code, report) = run_test_command("own-bad", "--nodes 1 --seed 1 --shrink-timeout 0s", command);
        let printed = failure_text(&report);
        assert!(code == Some(1) && printed.contains(expected_text), "{report}");
    }
    assert!(expect_error(&["test", "--real-time", "--", "./no-such-node"]).contains("cannot start ./no-such-node"));
}

#[test]
#[ignore = "slow without optimisation"]
fn busy_loop_ends_the_run() {
    let (code, report) =
        run_test_command("own-loop", "--nodes 1 --seed 1 --shrink-timeout 0s", &["sh", "-c", "while :; do :; done"]);
    let expected_text = if report["time"] == "virtual" { "n0 ran for 5 s" } else { "n0 did not reply to init" };
    let printed = report["first_failure"]["report"].as_str().unwrap_or_default();
    assert!(code == Some(1) && printed.contains(expected_text), "{report}");
}

#[test]
#[ignore = "starts the executable"]
fn killed_command_leaves_no_orphans() {
    for options in [&[][..], &["--real-time"]] {
        // The node's child holds a named pipe open, so the pipe ends when the child does.
        let pipe = test_dir("own-killed").join("pipe");
        assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo starts").success());
        let script = "(echo up; while :; do :; done) >\"$0\" & wait";
        let mut command = Command::new(binary());
        command.args(["test", "--nodes", "1", "--seed", "1"]).args(options).args(["--", "sh", "-c", script]).arg(&pipe);
        let process = Process::spawn(command.stdout(Stdio::null()));
        let mut pipe = BufReader::new(std::fs::File::open(&pipe).expect("the pipe opens"));
        pipe.read_line(&mut String::new()).expect("the child runs");
        drop(process);
        assert_eq!(pipe.read_to_end(&mut Vec::new()).ok(), Some(0));
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn mit_adapter_passes_its_go_tests() {
    let mut go = Command::new("go");
    go.args(["test", "-count=1", "./..."]).env("CGO_ENABLED", "0");
    go.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/tutorials/mit-6.5840"));
    let output = go.output().expect("Go is installed; `./test extras` installs it");
    assert!(output.status.success(), "{}{}", lossy_text(&output.stdout), lossy_text(&output.stderr));
}
