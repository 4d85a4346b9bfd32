//! The measurements. `node/tests/disk` runs short versions of them.

use std::time::{Duration, Instant};

use quorumscope_node::{DiskResult, NodeId, ProtocolKind};

use super::child::{KillPoint, Phase, Request, TAG_DIGITS};
use super::cluster::{Cluster, random_below};

const MEGABYTE: u64 = 1_000_000;

/// The most that a restart may read in addition to the log's files.
const MAX_RESTART_BYTES: u64 = 10 * MEGABYTE;

pub const DEFAULT_ROW_BYTES: usize = 16_000;

/// Smaller rows get more writers, so that about this many bytes are in flight.
const IN_FLIGHT_BYTES: usize = 512_000;
const MAX_WRITERS: usize = 1_024;

/// Fills one node at the default settings, adds a second while the writes continue, and restarts both after SIGKILL.
pub fn measure_memory(protocol: ProtocolKind, megabytes: u64, row_bytes: usize) -> DiskResult {
    if row_bytes < TAG_DIGITS {
        return Err(format!("a row needs at least {TAG_DIGITS} bytes").into());
    }
    let writers = (IN_FLIGHT_BYTES / row_bytes).clamp(1, MAX_WRITERS);
    let limit_bytes = if megabytes <= 500 { 128 << 20 } else { 150 * MEGABYTE };

    // Fill the first node.
    let mut cluster = Cluster::new(protocol, 1, None)?;
    cluster.start(0, None)?;
    cluster.send(0, &Request::Write { writers, bytes: row_bytes })?;
    for quarter in 1..=4 {
        cluster.wait_for_writes(megabytes * MEGABYTE / 4 / row_bytes as u64)?;
        check_memory(&mut cluster, 0, limit_bytes, &format!("with {} MB", megabytes * quarter / 4))?;
    }

    // Add a second node, which needs a snapshot.
    let start = Instant::now();
    let rows_before = cluster.acknowledged.len();
    cluster.add_node()?;
    cluster.start(1, None)?;
    cluster.send_and_wait(0, &Request::AddVoter(NodeId(2)))?;
    cluster.send_and_wait(1, &Request::Read)?;
    let written_mb = ((cluster.acknowledged.len() - rows_before) * row_bytes) as u64 / MEGABYTE;
    println!("node 1 caught up in {:.1?}, while clients wrote {written_mb} MB", start.elapsed());
    assert_eq!(cluster.installations, 1, "the new member needs exactly one snapshot");
    for node in [0, 1] {
        check_memory(&mut cluster, node, limit_bytes, "after the catch-up")?;
    }

    // Restart both nodes, and check how much they read.
    cluster.kill(&[0, 1])?;
    let mut log_bytes = [0, 0];
    for node in [0, 1] {
        for file in std::fs::read_dir(&cluster.nodes[node].data)? {
            let file = file?;
            if file.file_name().to_string_lossy().starts_with("log-") {
                log_bytes[node] += file.metadata()?.len();
            }
        }
        cluster.start(node, None)?;
    }
    for node in [0, 1] {
        cluster.send_and_wait(node, &Request::Read)?;
        let read_bytes = cluster.read_proc_statistic(node, "io", "rchar:")?;
        println!("node {node} read {read_bytes} bytes to restart; its log has {} bytes", log_bytes[node]);
        assert!(read_bytes <= log_bytes[node] + MAX_RESTART_BYTES);
        check_memory(&mut cluster, node, limit_bytes, "after the restart")?;
    }
    cluster.verify()
}

fn check_memory(cluster: &mut Cluster, node: usize, limit_bytes: u64, stage: &str) -> DiskResult {
    let peak_kib = cluster.read_proc_statistic(node, "status", "VmHWM:")?;
    println!("peak memory of node {node} {stage}: {} MiB", peak_kib >> 10);
    assert!(peak_kib << 10 <= limit_bytes);
    Ok(())
}

/// Kills three nodes under load at least `min_kills` times: a tenth of them or more in a batch, and as many in an
/// installation.
pub fn survive_kills(protocol: ProtocolKind, min_kills: usize) -> DiskResult {
    const SNAPSHOT_THRESHOLD: u64 = 40;
    const LOAD: Request = Request::Write { writers: 4, bytes: 200 };
    let mut cluster = Cluster::new(protocol, 3, Some(SNAPSHOT_THRESHOLD))?;
    let kills_in =
        |cluster: &Cluster, phase| cluster.kill_phases.iter().filter(|kill_phase| **kill_phase == phase).count();
    for round in 0.. {
        for node in 0..3 {
            if cluster.nodes[node].process.is_none() {
                cluster.start(node, None)?;
                cluster.send(node, &LOAD)?;
            }
        }
        cluster.wait_for_writes(1 + random_below(SNAPSHOT_THRESHOLD))?;

        let batch_kills = kills_in(&cluster, Phase::Apply);
        let installation_kills = kills_in(&cluster, Phase::Install);
        if cluster.kill_phases.len() >= min_kills && batch_kills.min(installation_kills) >= min_kills.div_ceil(10) {
            println!(
                "{} kills: {batch_kills} in a batch, {installation_kills} in an installation",
                cluster.kill_phases.len()
            );
            break;
        }

        std::thread::sleep(Duration::from_micros(random_below(20_000)));
        let victim = random_below(3) as usize;
        cluster.kill(&[victim])?;
        match round % 4 {
            0 => {
                // The others compact their logs meanwhile.
                cluster.wait_for_writes(5 * SNAPSHOT_THRESHOLD)?;
                cluster.start(victim, Some(KillPoint::Install { percent: random_below(120) }))?;
                cluster.send_and_wait(victim, &Request::Read)?;
                cluster.kill(&[victim])?;
            }
            1 => {
                cluster.start(victim, Some(KillPoint::Apply { commands: random_below(SNAPSHOT_THRESHOLD) }))?;
                cluster.wait_until(|cluster| cluster.nodes[victim].process.is_none())?;
            }
            2 => cluster.kill(&[0, 1, 2])?,
            _ => {}
        }
    }
    cluster.verify()
}
