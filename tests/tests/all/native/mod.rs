//! Black-box tests of `quorumscope node` on real processes and disks.
//!
//! No test asserts a time. On a loaded machine an election can happen at any moment, and the tests allow for that.

mod chaos;
mod effects;
mod faults;
mod federation;
mod groups;
mod guards;
mod logs;
mod monitoring;
mod operations;
mod regions;
mod shards;
mod shipped;
mod verifying;
mod voters;

use std::path::{Path, PathBuf};

use quorumscope_tests::cluster::{Cluster, ClusterPlan};

/// The program under test: `QUORUMSCOPE_BIN`, or the one in the build directory.
pub fn binary() -> PathBuf {
    let default_path = || Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("debug").join("quorumscope");
    let binary = std::env::var_os("QUORUMSCOPE_BIN").map_or_else(default_path, PathBuf::from);
    assert!(binary.is_file(), "there is no {}: build it with `cargo build -p quorumscope`", binary.display());
    binary
}

fn raft_plan() -> ClusterPlan {
    ClusterPlan::new(&binary(), "raft")
}

/// Writes `count` keys under `prefix` and adds them to `pairs`. Returns the last index.
fn write_keys(cluster: &Cluster, prefix: &str, count: usize, pairs: &mut Vec<(String, String)>) -> u64 {
    let new_pairs: Vec<_> =
        (0..count).map(|number| (format!("{prefix}/{number}"), format!("{prefix} {number}"))).collect();
    let last_index = new_pairs.iter().map(|(key, value)| cluster.set(key, value)).max();
    pairs.extend(new_pairs);
    last_index.unwrap_or(0)
}

/// Opens a session and returns the headers of its first write.
fn open_session(cluster: &Cluster) -> String {
    let session =
        cluster.retry_request("POST /sessions", "", "").string_field("session").expect("the cluster opens a session");
    format!("Session: {session}\r\nRequest-Number: 2\r\n")
}
