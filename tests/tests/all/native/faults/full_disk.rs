//! Disks that are really full. Each node has a tmpfs of its own.
//!
//! A helper process mounts them in its own namespace, which needs no privilege. The nodes reach them through `/proc`.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use quorumscope_tests::cluster::Cluster;
use quorumscope_tests::eventually;
use quorumscope_tests::http::Reply;
use rand_core::{Rng as _, SeedableRng as _};
use rand_xoshiro::Xoshiro256PlusPlus;

use super::CellResult;
use super::trial::{CACHES, Trial};

/// `FAULTS_SIZES` replaces them.
const SIZES_MIB: [u64; 10] = [24, 29, 35, 41, 48, 57, 68, 80, 94, 110];

/// A snapshot may free space. The client gives up after being rejected for this long.
const REJECTION_TIMEOUT: Duration = Duration::from_millis(2_500);

/// The helper process. It ends when its input closes, and its mounts end with it.
struct Mounts(Child);

impl Mounts {
    fn new(dirs: &[PathBuf], mib: u64) -> Option<Self> {
        let script = format!(r#"for dir; do mount -t tmpfs -o size={mib}m none "$dir" || exit; done; echo; exec cat"#);
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-c", &script, "sh"]).args(dirs).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut mounts = Self(command.spawn().ok()?);
        let said = BufReader::new(mounts.0.stdout.take()?).read_line(&mut String::new()).ok()?;
        (said > 0).then_some(mounts)
    }

    /// Gives each node a disk.
    fn under(cluster: &Cluster, mib: u64) -> Self {
        let root = fs::canonicalize(&cluster.sandbox.dir).unwrap();
        let disks: Vec<_> = cluster.nodes().iter().map(|node| root.join(format!("disk-{node}"))).collect();
        disks.iter().for_each(|disk| fs::create_dir(disk).unwrap());
        let mounts = Self::new(&disks, mib).expect("`unshare -rm` can mount a tmpfs");
        for (node, disk) in cluster.nodes().into_iter().zip(disks) {
            let data = PathBuf::from(format!("/proc/{}/root{}/data", mounts.0.id(), disk.display()));
            fs::create_dir(&data).unwrap();
            std::os::unix::fs::symlink(data, root.join(format!("cluster/n{node}/data"))).unwrap();
        }
        mounts
    }
}

impl Drop for Mounts {
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

pub(super) fn can_mount() -> bool {
    let dir = tempfile::tempdir().unwrap();
    Mounts::new(&[dir.path().into()], 1).is_some()
}

pub(super) fn at_all_sizes(kind: &'static str) -> CellResult {
    let asked = std::env::var("FAULTS_SIZES").ok().filter(|sizes| !sizes.is_empty());
    let parse = |sizes: String| sizes.split(',').map(|size| size.parse().expect("a size in MiB")).collect();
    let sizes: Vec<u64> = asked.map_or(SIZES_MIB.into(), parse);
    let runs: Vec<_> = sizes.iter().map(|mib| survive(kind, *mib)).collect();
    let shares = || runs.iter().map(|(percent, _)| *percent);
    let (least, most, CellResult { client, operator }) = (shares().min().unwrap(), shares().max().unwrap(), &runs[0].1);
    let (first, last) = (sizes.iter().min().unwrap(), sizes.iter().max().unwrap());
    CellResult {
        client: format!("after values of {least} to {most} % of the disk, {client}"),
        operator: format!("{operator}; no node exits at {} sizes from {first} to {last} MiB", sizes.len()),
    }
}

/// The cluster fills its disks, restarts and deletes. Then another program fills them. Returns the percentage of a
/// disk that the values used.
pub(super) fn survive(kind: &'static str, mib: u64) -> (u64, CellResult) {
    let mut mounts = None;
    let mut trial = Trial::start(kind, |cluster| mounts = Some(Mounts::under(cluster, mib)));
    let nodes = trial.cluster.nodes();
    let rejection = fill(&mut trial, mib);
    let percent = (trial.stored.values().map(|value| value.len() as u64).sum::<u64>() * 100 / mib) >> 20;
    let (_, line) = trial.logged(&nodes, "the disk is nearly full");
    restart(&mut trial);
    trial.verify();

    let keys = std::mem::take(&mut trial.stored).into_keys();
    let deletes: Vec<_> = match trial.has_keys() {
        // The key after the last one may exist too.
        true => (0..=keys.max().expect("the disk took a value") + 1).map(|key| format!("DELETE /kv/k{key}")).collect(),
        false => (1..=CACHES).map(|cache| format!("DELETE /federation/agents/cache-{cache}")).collect(),
    };
    for request in deletes {
        let reply = trial.cluster.retry(&request, "", "");
        assert!(matches!(reply.status, 200 | 404), "{reply:?}");
    }
    await_fullness(&trial, false, || {});
    trial.run_caches();
    trial.write(3);

    // A node may free some space by a snapshot. The other program takes that too.
    let fillers: Vec<_> = nodes.iter().map(|node| trial.data(*node).join("../filler")).collect();
    let take_all = || fillers.iter().for_each(take_all);
    await_fullness(&trial, true, take_all);
    let health = eventually("the health is critical", || {
        take_all();
        trial.check(1, "capacity").filter(|status| status == "critical")
    });
    trial.cluster.kill(&nodes);
    take_all();
    trial.cluster.start_all();
    trial.verify();
    fillers.iter().for_each(|filler| fs::remove_file(filler).unwrap());
    trial.write(3);
    trial.verify();

    let (code, deletes) =
        (rejection.text("code").unwrap(), if trial.has_keys() { "deletes" } else { "`agent delete`" });
    let client = format!("writes get {} `{code}`; reads and {deletes} work, and then writes do", rejection.status);
    let operator = format!("`capacity` is {health}, and the log says \"{line}\"; all nodes start on full disks");
    drop(trial);
    (percent, CellResult { client, operator })
}

/// Writes incompressible values until the cluster keeps rejecting them. Returns the error.
fn fill(trial: &mut Trial, mib: u64) -> Reply {
    let (mut draws, mut nodes) = (Xoshiro256PlusPlus::seed_from_u64(mib), trial.cluster.nodes().into_iter().cycle());
    let (mut node, length) = (1, if trial.has_keys() { 400_000 } else { 60_000 });
    for key in 0.. {
        assert!(key * length < (mib as usize) << 20, "{} never rejects a write on {mib} MiB", trial.kind);
        let letters = (0..length / 8).flat_map(|_| draws.next_u64().to_le_bytes()).map(|byte| b'?' + byte % 64);
        let value =
            String::from_utf8(letters.map(|letter| if letter == b'\\' { b'0' } else { letter }).collect()).unwrap();
        let ((request, body), mut rejected_since) = (trial.request(key, Some(&value)), None);
        let reply = eventually("a write is taken or rejected", || {
            trial.cluster.assert_alive();
            let reply = trial.send(node, &request, &body);
            if reply.as_ref().is_some_and(|reply| reply.status == 200) {
                return reply;
            }
            node = nodes.next()?;
            let rejection = reply.filter(|reply| reply.text("code").as_deref() == Some("disk-full"))?;
            std::thread::sleep(Duration::from_millis(100));
            (rejected_since.get_or_insert_with(Instant::now).elapsed() > REJECTION_TIMEOUT).then_some(rejection)
        });
        if reply.status != 200 {
            return reply;
        }
        trial.stored.insert(key, value);
    }
    unreachable!("the assertion ends the loop")
}

fn restart(trial: &mut Trial) {
    trial.cluster.kill(&trial.cluster.nodes());
    trial.cluster.start_all();
}

/// Waits until each node has reported that its disk is full, or that it is not.
fn await_fullness(trial: &Trial, is_full: bool, meanwhile: impl Fn()) {
    for node in trial.cluster.nodes() {
        eventually(&format!("{}: n{node} reports full = {is_full}", trial.kind), || {
            meanwhile();
            ((trial.metric(node, "consensus_disk_full", "") > 0) == is_full).then_some(())
        });
    }
}

/// Appends to a file until its disk is full.
fn take_all(filler: &PathBuf) {
    let mut file = File::options().create(true).append(true).open(filler).unwrap();
    let copied = io::copy(&mut File::open("/dev/zero").unwrap().take(1 << 30), &mut file);
    assert_eq!(copied.unwrap_err().kind(), ErrorKind::StorageFull);
}
