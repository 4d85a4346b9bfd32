//! Disks that are really full. Each node has a tmpfs of its own.
//!
//! A helper process mounts them in its own namespace, which needs no privilege. The nodes reach them through `/proc`.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::http::Reply;
use quorumscope_harness::{eventually, wait_until};
use rand_core::{Rng as _, SeedableRng as _};
use rand_xoshiro::Xoshiro256PlusPlus;

use super::CellResult;
use super::trial::{CACHE_AGENTS, Trial};

/// The default disk sizes. The variable `FAULTS_SIZES` overrides them.
const SIZES_MIB: [u64; 10] = [24, 29, 35, 41, 48, 57, 68, 80, 94, 110];

/// A snapshot may free space. The client gives up after being rejected for this long.
const REJECTION_TIMEOUT: Duration = Duration::from_millis(2_500);

/// The helper process. It ends when its input closes, and its mounts end with it.
struct TmpfsMounts {
    helper: Child,
}

impl TmpfsMounts {
    fn new(dirs: &[PathBuf], disk_mib: u64) -> Option<Self> {
        let script =
            format!(r#"for dir; do mount -t tmpfs -o size={disk_mib}m none "$dir" || exit; done; echo; exec cat"#);
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-c", &script, "sh"]).args(dirs).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut mounts = Self { helper: command.spawn().ok()? };
        let bytes_read = BufReader::new(mounts.helper.stdout.take()?).read_line(&mut String::new()).ok()?;
        (bytes_read > 0).then_some(mounts)
    }

    /// Gives each node a disk.
    fn for_cluster(cluster: &Cluster, disk_mib: u64) -> Self {
        let root = fs::canonicalize(&cluster.sandbox.dir).unwrap();
        let disks: Vec<_> = cluster.nodes().iter().map(|node| root.join(format!("disk-{node}"))).collect();
        for disk in &disks {
            fs::create_dir(disk).unwrap();
        }
        let mounts = Self::new(&disks, disk_mib).expect("`unshare -rm` can mount a tmpfs");
        for (node, disk) in cluster.nodes().into_iter().zip(disks) {
            let data = PathBuf::from(format!("/proc/{}/root{}/data", mounts.helper.id(), disk.display()));
            fs::create_dir(&data).unwrap();
            std::os::unix::fs::symlink(data, root.join(format!("cluster/n{node}/data"))).unwrap();
        }
        mounts
    }
}

impl Drop for TmpfsMounts {
    fn drop(&mut self) {
        let _ = self.helper.wait();
    }
}

/// Whether this machine lets a test mount a small disk.
pub fn can_mount() -> bool {
    let dir = tempfile::tempdir().unwrap();
    TmpfsMounts::new(&[dir.path().into()], 1).is_some()
}

/// Runs [`survive_full_disk`] for each disk size.
pub fn survive_at_all_sizes(kind: &'static str) -> CellResult {
    let sizes: Vec<u64> = match std::env::var("FAULTS_SIZES") {
        Ok(list) if !list.is_empty() => list.split(',').map(|size| size.parse().expect("a size in MiB")).collect(),
        _ => SIZES_MIB.into(),
    };
    let (percentages, results): (Vec<_>, Vec<_>) =
        sizes.iter().map(|disk_mib| survive_full_disk(kind, *disk_mib)).unzip();
    let min_percent = percentages.iter().min().unwrap();
    let max_percent = percentages.iter().max().unwrap();
    let min_mib = sizes.iter().min().unwrap();
    let max_mib = sizes.iter().max().unwrap();
    let CellResult { client, operator } = &results[0];
    CellResult {
        client: format!("after values of {min_percent} to {max_percent} % of the disk, {client}"),
        operator: format!("{operator}; no node exits at {} sizes from {min_mib} to {max_mib} MiB", sizes.len()),
    }
}

/// The cluster fills its disks, restarts and deletes. Then another program fills them. Returns the percentage of a
/// disk that the values used.
pub fn survive_full_disk(kind: &'static str, disk_mib: u64) -> (u64, CellResult) {
    let mut mounts = None;
    let mut trial = Trial::start(kind, |cluster| mounts = Some(TmpfsMounts::for_cluster(cluster, disk_mib)));
    let nodes = trial.cluster.nodes();
    let rejection = write_until_rejected(&mut trial, disk_mib);
    let stored_bytes: u64 = trial.acknowledged_values.values().map(|value| value.len() as u64).sum();
    let percent = stored_bytes * 100 / (disk_mib << 20);
    let (_, log_message) = trial.await_log_message(&nodes, "the disk is nearly full");
    restart_all(&mut trial);
    trial.verify_all_keys();

    // Deletes work on a full disk, and free space for new writes.
    let keys = std::mem::take(&mut trial.acknowledged_values).into_keys();
    let deletes: Vec<_> = if trial.has_keys() {
        // The key after the last one may exist too.
        let last_key = keys.max().expect("the disk took a value") + 1;
        (0..=last_key).map(|key| format!("DELETE /kv/k{key}")).collect()
    } else {
        (1..=CACHE_AGENTS).map(|cache| format!("DELETE /federation/agents/cache-{cache}")).collect()
    };
    for request in deletes {
        let reply = trial.cluster.retry_request(&request, "", "");
        assert!(matches!(reply.status, 200 | 404), "{reply:?}");
    }
    await_disk_full_metric(&trial, false, || {});
    trial.start_caches();
    trial.write_keys(3);

    // A node may free some space by a snapshot. The other program takes that too.
    let fillers: Vec<_> = nodes.iter().map(|node| trial.data_dir(*node).join("../filler")).collect();
    let fill_disks = || {
        for filler in &fillers {
            fill_disk(filler);
        }
    };
    await_disk_full_metric(&trial, true, fill_disks);
    let health = eventually("the health is critical", || {
        fill_disks();
        trial.health_status(1, "capacity").filter(|status| status == "critical")
    });
    trial.cluster.kill(&nodes);
    fill_disks();
    trial.cluster.start_all();
    trial.verify_all_keys();
    for filler in &fillers {
        fs::remove_file(filler).unwrap();
    }
    trial.write_keys(3);
    trial.verify_all_keys();

    let code = rejection.string_field("code").unwrap();
    let deletes = if trial.has_keys() { "deletes" } else { "`agent delete`" };
    let client = format!("writes get {} `{code}`; reads and {deletes} work, and then writes do", rejection.status);
    let operator = format!("`capacity` is {health}, and the log says \"{log_message}\"; all nodes start on full disks");
    drop(trial);
    (percent, CellResult { client, operator })
}

/// Writes incompressible values until the cluster keeps rejecting them. Returns the error.
fn write_until_rejected(trial: &mut Trial, disk_mib: u64) -> Reply {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(disk_mib);
    let mut nodes = trial.cluster.nodes().into_iter().cycle();
    let mut node = 1;
    let length = if trial.has_keys() { 400_000 } else { 60_000 };
    for key in 0.. {
        assert!(key * length < (disk_mib as usize) << 20, "{} never rejects a write on {disk_mib} MiB", trial.kind);
        let value = random_text(&mut rng, length);
        let (request, body) = trial.key_request(key, Some(&value));
        let mut rejected_since = None;
        let reply = eventually("a write is taken or rejected", || {
            trial.cluster.assert_alive();
            let reply = trial.send_to_node(node, &request, &body);
            if reply.as_ref().is_some_and(|reply| reply.status == 200) {
                return reply;
            }
            node = nodes.next()?;
            let rejection = reply.filter(|reply| reply.string_field("code").as_deref() == Some("disk-full"))?;
            std::thread::sleep(Duration::from_millis(100));
            let rejected_for = rejected_since.get_or_insert_with(Instant::now).elapsed();
            if rejected_for > REJECTION_TIMEOUT { Some(rejection) } else { None }
        });
        if reply.status != 200 {
            return reply;
        }
        trial.acknowledged_values.insert(key, value);
    }
    unreachable!("the assertion ends the loop")
}

/// Returns printable characters that need no escaping in JSON. `length` must be a multiple of 8.
fn random_text(rng: &mut Xoshiro256PlusPlus, length: usize) -> String {
    let mut text = String::with_capacity(length);
    for _ in 0..length / 8 {
        for byte in rng.next_u64().to_le_bytes() {
            let letter = char::from(b'?' + byte % 64);
            text.push(if letter == '\\' { '0' } else { letter });
        }
    }
    text
}

fn restart_all(trial: &mut Trial) {
    trial.cluster.kill(&trial.cluster.nodes());
    trial.cluster.start_all();
}

/// Waits until each node has reported that its disk is full, or that it is not.
fn await_disk_full_metric(trial: &Trial, is_full: bool, on_each_poll: impl Fn()) {
    for node in trial.cluster.nodes() {
        wait_until(&format!("{}: n{node} reports full = {is_full}", trial.kind), || {
            on_each_poll();
            (trial.sum_series(node, "consensus_disk_full", "") > 0) == is_full
        });
    }
}

/// Appends to a file until its disk is full.
fn fill_disk(filler: &Path) {
    let mut file = File::options().create(true).append(true).open(filler).unwrap();
    let copied = io::copy(&mut File::open("/dev/zero").unwrap().take(1 << 30), &mut file);
    assert_eq!(copied.unwrap_err().kind(), ErrorKind::StorageFull);
}
