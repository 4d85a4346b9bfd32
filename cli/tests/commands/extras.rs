//! Tests of an executable that lacks an extra: each use of it gives one error, and the help does not offer it.

use super::{expect_error, lossy_text, quorumscope};

/// Asserts that each command line fails, and says how to get `feature`.
#[track_caller]
fn assert_need_feature(feature: &str, command_lines: &[&str]) {
    for command_line in command_lines {
        let error = expect_error(&command_line.split(' ').collect::<Vec<_>>());
        assert!(error.contains(&format!("`--features {feature}`")), "{command_line}: {error}");
        assert!(error.contains("`cargo xtask install`"), "{command_line}: {error}");
    }
}

#[track_caller]
fn assert_help_omits(command: &[&str], words: &[&str]) {
    let help = lossy_text(&quorumscope(&[command, &["--help"]].concat()).stdout);
    assert!(help.contains("Usage:"), "{help}");
    for word in words {
        assert!(!help.contains(word), "{word} is in {help}");
    }
}

#[test]
#[cfg(not(feature = "analyzer"))]
fn analyzer_commands_name_missing_feature() {
    assert_need_feature("analyzer", &["analyze", "analyze --help", "watch etcd m1", "trace convert - --format itf"]);
    assert_help_omits(&[], &["analyze", "Analyze", "  watch ", "convert"]);
    assert_help_omits(&["trace"], &["convert"]);
}

#[test]
#[cfg(not(feature = "tester"))]
fn test_command_names_missing_feature() {
    assert_need_feature("tester", &["test", "test -- python3 node.py", "test --seed -1 -h -- node"]);
    assert_help_omits(&[], &["  test "]);
}

#[test]
#[cfg(not(feature = "nats"))]
fn nats_option_names_missing_feature() {
    let command_lines = [
        "explore --protocol raft --nats host",
        "explore --worker --nats host",
        "relay --relay-token-file token --nats host",
    ];
    assert_need_feature("nats", &command_lines);
    assert_help_omits(&["explore"], &["--nats"]);
    assert_help_omits(&["relay"], &["--nats"]);
}

#[test]
#[cfg(not(feature = "federation"))]
fn federation_commands_name_missing_feature() {
    assert_need_feature("federation", &["federation run host-lost", "agent", "shards --json show"]);
    assert_need_feature("federation", &["config generate --dir new --federation", "cluster --dir new --shards 2"]);
    assert_help_omits(&[], &["federation", "agent", "shards"]);
    assert_help_omits(&["cluster"], &["--federation", "--shards"]);
}

/// Another executable has generated the configuration.
#[test]
#[cfg(not(feature = "federation"))]
fn sharded_node_names_missing_feature() {
    use quorumscope_server::keys::{self, ClusterPlan};

    let dir = super::test_dir("sharded-without-feature");
    let files = keys::generate(&dir, &ClusterPlan { shards: Some(2), ..ClusterPlan::default() }).unwrap();
    let config = files[0].display().to_string();
    for arguments in [&["node", "--config", &config][..], &["node", "--config", &config, "--init"]] {
        assert!(expect_error(arguments).contains("`--features federation`"), "{arguments:?}");
    }
    let cluster = quorumscope(&["cluster", "--dir", &dir.display().to_string()]);
    assert_eq!(cluster.status.code(), Some(2), "{cluster:?}");
    assert!(lossy_text(&cluster.stderr).contains("`--features federation`"), "{cluster:?}");
}
