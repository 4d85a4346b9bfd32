//! Black-box tests of `quorumscope node` on real processes and disks.
//!
//! No test asserts a time. On a loaded machine an election can happen at any moment, and the tests allow for that.

mod chaos;
mod faults;
mod incidents;
mod operations;
mod seats;
mod shipped;
mod verifying;

use quorumscope_harness::cluster::Cluster;

/// Writes `count` keys under `prefix` and adds them to `pairs`. Returns the last index.
fn write_keys(cluster: &Cluster, prefix: &str, count: usize, pairs: &mut Vec<(String, String)>) -> u64 {
    let new_pairs: Vec<_> =
        (0..count).map(|number| (format!("{prefix}/{number}"), format!("{prefix} {number}"))).collect();
    let last_index = new_pairs.iter().map(|(key, value)| cluster.set(key, value)).max();
    pairs.extend(new_pairs);
    last_index.unwrap_or(0)
}
