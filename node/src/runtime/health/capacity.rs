//! Health check for free disk space.

use super::{Check, Health, Stall, format_nodes};
use crate::runtime::observed::ReplicaReading;

/// The check warns if fewer than this many bytes can be written before the node starts rejecting writes.
const LOW_SPACE_BYTES: u64 = 1 << 30;

/// A node that is low on disk space stays ready, because it still serves reads and deletes. A node with a write blocked
/// on a full disk is not ready.
pub(super) fn check(ReplicaReading { observation, disk, .. }: &ReplicaReading) -> Check {
    let usage = disk.usage();
    if disk.is_stalled() {
        Health::Critical.with_stall(Stall::DiskFull)
    } else if !disk.has_free_space() {
        Health::Critical.with_detail(
            "the disk is nearly full, so the node rejects writes that add data; free up disk space or delete data",
        )
    } else if !observation.full_peers.is_empty() {
        Health::Warning.with_detail(format!("insufficient disk space on {}", format_nodes(&observation.full_peers)))
    } else {
        let health = if usage.available_bytes < LOW_SPACE_BYTES { Health::Warning } else { Health::Healthy };
        health.with_detail(format!(
            "{} MiB are free, {} MiB beyond the reserve",
            usage.free_bytes >> 20,
            usage.available_bytes >> 20
        ))
    }
}
