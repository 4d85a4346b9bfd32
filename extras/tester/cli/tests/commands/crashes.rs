//! Tests crashes and the model of a power loss with real processes and files.

use std::fs;

use quorumscope_harness::command::{expect_error, lossy_text, quorumscope, test_dir};
use serde_json::{Value, json};

use super::{PYTHON, failure_text, has_virtual_time, node_script, run_test_command};

/// Runs `files.py` on one node that crashes once.
fn crash_once(name: &str, crash_mode: &str, seed: u64, arguments: [&str; 2]) -> (Option<i32>, Value) {
    let file = test_dir(&format!("{name}-scenario")).join("crash.toml");
    let settings = format!("workload = 'lin-kv'\nnodes = 1\nseed = {seed}\nuntil = '1s'\nlatency = '1ms'\n");
    let crash_step =
        format!("crashes = '{crash_mode}'\n[[step]]\nat = '100ms'\ncrash = {{ nodes = ['n0'], for = '100ms' }}");
    fs::write(&file, settings + &crash_step).expect("the file is written");
    run_test_command(
        name,
        &format!("--scenario {}", file.display()),
        &[&PYTHON, &node_script("files.py"), arguments[0], arguments[1]],
    )
}

/// Returns the sectors of each file after the crash, as `files.py` prints them.
fn surviving_sectors(crash_mode: &str, seed: u64) -> Value {
    let (code, report) = crash_once("own-files", crash_mode, seed, ["methods", ""]);
    assert_eq!(code, Some(0), "{report}");
    let journal = fs::read_to_string(report["journal"].as_str().expect("a journal")).expect("the journal exists");
    let mut entries = journal.lines().flat_map(serde_json::from_str::<Value>);
    entries.find_map(|entry| serde_json::from_str(entry["text"].as_str()?).ok()).expect("the node lists its files")
}

#[test]
#[ignore = "needs Python or Go"]
fn power_loss_keeps_exactly_the_synced_data() {
    if !has_virtual_time() {
        return;
    }
    let after_kill = surviving_sectors("kill", 0);
    let only_synced_data = json!({
        "fsync": "nn", "fdatasync": "nn", "msync": "nn", "syncfs": "nn", "renamed": "nn", "sub/file": "nn",
        "dsync-append": "oon", "dsync-range": "on", "unsynced": "oo", "msync-async": "oo", "during-sync": "oo",
        "truncated": "oo", "replaced": "",
    });
    let after_power_losses: Vec<_> = (0..12).map(|seed| surviving_sectors("power", seed)).collect();
    assert!(after_power_losses.contains(&only_synced_data), "{after_power_losses:?}");
    assert_eq!(after_kill["unsynced"], "nn");
    assert!(
        after_power_losses.iter().any(|files| files["unsynced"] == "on" || files["unsynced"] == "no"),
        "{after_power_losses:?}"
    );
    for (name, sectors) in
        only_synced_data.as_object().into_iter().flatten().filter(|(name, sectors)| after_kill[name] == **sectors)
    {
        assert!(after_power_losses.iter().all(|files| files[name] == *sectors), "{name}: {after_power_losses:?}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn power_loss_never_changes_files_elsewhere() {
    if !has_virtual_time() {
        return;
    }
    // A hard link needs the file system of the nodes' directories.
    let outside = tempfile::tempdir().expect("a directory");
    let path = outside.path().to_str().expect("a UTF-8 path");
    fs::write(outside.path().join("file"), "precious").expect("the file is written");
    for seed in 0..4 {
        let (code, report) = crash_once("own-links", "power", seed, ["links", path]);
        assert_eq!(code, Some(0), "{report}");
    }
    let (code, report) = crash_once("own-links", "power", 0, ["outside", path]);
    assert!(code == Some(4) && report["undecided"].to_string().contains("outside its working directory"), "{report}");
    assert_eq!(fs::read_to_string(outside.path().join("file")).expect("the file remains"), "precious");
}

#[test]
#[ignore = "needs Python or Go"]
fn unsynced_file_elsewhere_cannot_be_judged() {
    if !has_virtual_time() {
        return;
    }
    for way in ["absolute", "home", "temporary", "relative", "descriptor", "exclusive", "symlink", "rename", "shell"] {
        // A rename needs the file system of the nodes' directories.
        let outside = tempfile::tempdir().expect("a directory");
        let dir = outside.path().canonicalize().expect("the directory exists").display().to_string();
        let (code, report) = run_test_command(
            "own-elsewhere",
            "--nodes 1 --faults none --crashes power --until 1s --seeds 3 --jobs 1",
            &[
                "env",
                &format!("HOME={dir}"),
                &format!("TMPDIR={dir}"),
                &PYTHON,
                &node_script("files.py"),
                &format!("write-{way}"),
                &dir,
            ],
        );
        let reason = format!("writes {dir}/state, which is outside its working directory");
        assert!(code == Some(4) && report["undecided"].to_string().contains(&reason), "{way}: {report}");
        assert_eq!(report["seeds_failed"], 0, "{way}: {report}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn temporary_files_and_devices_are_allowed() {
    if !has_virtual_time() {
        return;
    }
    let outside = test_dir("own-scratch-outside").display().to_string();
    let (code, report) = crash_once("own-scratch", "power", 0, ["scratch", &outside]);
    assert_eq!(code, Some(0), "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn failed_restart_violates_recovery() {
    let (_, report) = crash_once("own-recovery", "kill", 0, ["lock-file", ""]);
    assert_eq!(report["first_failure"]["check"], "recovery", "{report}");
    assert!(failure_text(&report).contains("FileExistsError"), "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn durable_raft_survives_crashes() {
    if !has_virtual_time() {
        return;
    }
    for (options, arguments) in
        [("power --seed 3", &["file"][..]), ("power --seed 0", &["sqlite"]), ("kill --seed 0", &["file", "no-sync"])]
    {
        let script = node_script("durable.py");
        let (code, report) = run_test_command(
            "own-durable",
            &format!("--crashes {options}"),
            &[&[PYTHON.as_str(), &script], arguments].concat(),
        );
        assert!(code == Some(0) && report["checks"].as_array().map(Vec::len) == Some(9), "{report}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn persistence_bugs_are_found_and_replayed() {
    if !has_virtual_time() {
        return;
    }
    for bug in ["unsaved-vote", "no-sync", "late-sync"] {
        let command = [PYTHON.as_str(), &node_script("durable.py"), "file", bug];
        let (code, report) = run_test_command("own-power", "--jobs 1 --crashes power --shrink-timeout 2s", &command);
        assert!(code == Some(1) && failure_text(&report).contains(" crashes"), "{bug}: {report}");
        let file = report["first_failure"]["shrunk"]["file"].as_str().expect("a shrunk scenario");
        let (_, replay) = run_test_command("own-power-replay", &format!("--scenario {file}"), &command);
        assert_eq!(replay["first_failure"]["check"], report["first_failure"]["check"], "{bug}: {replay}");
        let analysis =
            lossy_text(&quorumscope(&["analyze", "--json", report["journal"].as_str().expect("a journal")]).stdout);
        assert!(bug == "unsaved-vote" || analysis.contains("of raft.log, which it had not synced"), "{bug}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn real_time_allows_kills_but_no_power_loss() {
    let command = [PYTHON.as_str(), &node_script("durable.py"), "file"];
    let (code, report) =
        run_test_command("own-real-kill", "--real-time --nodes 1 --crashes kill --until 4s --seed 0", &command);
    assert_eq!(code, Some(0), "{report}");
    assert!(expect_error(&["test", "--real-time", "--crashes", "power", "--", "true"]).contains("need virtual time"));
}

#[test]
#[ignore = "needs Python or Go"]
fn short_run_still_crashes_every_node() {
    if !has_virtual_time() {
        return;
    }
    let options = "--crashes kill --until 2s --seeds 4 --keep-going --shrink-timeout 0s";
    let (_, report) = run_test_command("own-amnesia", options, &[&PYTHON, &node_script("raft.py")]);
    assert_eq!(report["seeds_failed"], 4, "{report}");
}
