//! The damage table of `docs/explanation/storage.md`, with the damaged node in the only available quorum.
//!
//! `storage::disk::tests::damage` tries every block of every file on a simulated disk. These tests show what a cluster
//! makes of each kind of result.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use quorumscope_harness::asynchronous::with_timeout;

use super::{Bank, Deposit, cluster_size, deposit, start_bank_cluster, total_balance, under_each_protocol};
use crate::testing::TestCluster;
use crate::{LogIndex, Node, NodeError, ProtocolKind};

const BLOCK_BYTES: usize = 4096;

/// The node whose files are damaged.
const VICTIM: usize = 0;
/// A node that has all writes, and is down when the victim returns.
const ABSENT: usize = 1;
/// A node that has missed the last writes.
const LAGGING: usize = 2;

/// The accounts of the last writes. The names locate their frames.
const ACCOUNTS: [&str; 4] = ["first account", "second account", "third account", "fourth account"];

/// Long enough for a damaged Raft node to ask the lagging node for a repair.
const REPAIR_ROUND: Duration = Duration::from_millis(800);

/// The contents of a data directory.
type FileContents = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Truncation,
    ZeroedBlock,
    Deletion,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum ExpectedOutcome {
    Starts,
    /// The node stops with the remedy, or under Raft waits for the absent node.
    DoesNotVote,
}

impl Fault {
    /// Destroys the byte at `offset`, and others.
    fn apply(self, files: &mut FileContents, name: &str, offset: usize) {
        let bytes = files.get_mut(name).unwrap();
        match self {
            Self::Truncation => bytes.truncate(offset / 2),
            Self::ZeroedBlock => bytes.chunks_mut(BLOCK_BYTES).nth(offset / BLOCK_BYTES).unwrap_or_default().fill(0),
            Self::Deletion => drop(files.remove(name)),
        }
    }
}

fn read_files(cluster: &TestCluster<Bank>, node: usize) -> FileContents {
    let files = fs::read_dir(&cluster.config(node).node.data).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap())).collect()
}

fn write_files(cluster: &TestCluster<Bank>, node: usize, files: &FileContents) {
    let dir = &cluster.config(node).node.data;
    fs::remove_dir_all(dir).unwrap();
    fs::create_dir(dir).unwrap();
    for (name, bytes) in files {
        fs::write(dir.join(name), bytes).unwrap();
    }
}

/// Returns the segment and the offset of the first copy of `text` in the log.
fn locate_in_log(files: &FileContents, text: &str) -> (String, usize) {
    let mut segments = files.iter().filter(|(name, _)| name.starts_with("log-"));
    let find = |bytes: &[u8]| bytes.windows(text.len()).position(|window| window == text.as_bytes());
    segments.find_map(|(name, bytes)| Some((name.clone(), find(bytes)?))).expect("the log holds the text")
}

fn assert_names_remedy(error: &NodeError) {
    assert!(matches!(error, NodeError::DataLoss { .. }), "{error}");
    assert!(error.to_string().contains("replace n1 with a node under a new ID"), "{error}");
}

/// A stopped cluster, and the files from which each case starts.
struct CrashedCluster {
    cluster: TestCluster<Bank>,
    files: Vec<FileContents>,
    acknowledged_total: u64,
}

impl CrashedCluster {
    async fn new(protocol: ProtocolKind) -> Self {
        let mut cluster = start_bank_cluster(protocol).await;
        let data = cluster.config(VICTIM).node.data.clone();
        let slots = fs::read(data.join("slots")).unwrap();
        let has_snapshot_file = || {
            let mut names = fs::read_dir(&data).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
            names.any(|name| name.starts_with("snapshot-") && !name.ends_with(".tmp"))
        };
        with_timeout("the victim has a snapshot file", async {
            while !has_snapshot_file() || cluster.node(VICTIM).status().await.unwrap().snapshot_index == LogIndex::ZERO
            {
                cluster.node(VICTIM).propose(deposit(1)).await.unwrap();
            }
        })
        .await;

        cluster.kill(LAGGING).await;
        for account in ACCOUNTS {
            cluster.node(VICTIM).propose(Deposit(account.into(), 1)).await.unwrap();
        }
        let acknowledged_total = cluster.node(VICTIM).read(total_balance).await.unwrap();

        let mut files = Vec::new();
        for node in 0..cluster_size(protocol).into() {
            cluster.kill(node).await;
            files.push(read_files(&cluster, node));
        }
        // Unlike a real crash, `kill` lets the writer update the slots.
        files[VICTIM].insert("slots".into(), slots);
        Self { cluster, files, acknowledged_total }
    }

    /// Starts all nodes but the absent one, with `damaged` as the victim's directory.
    async fn check_restart(&mut self, case: &str, damaged_files: &FileContents, expected: ExpectedOutcome) {
        println!("{case}");
        let cluster = &mut self.cluster;
        for (node, files) in self.files.iter().enumerate() {
            cluster.kill(node).await;
            write_files(cluster, node, if node == VICTIM { damaged_files } else { files });
        }
        for node in LAGGING..self.files.len() {
            cluster.restart(node).await.unwrap();
        }

        let config = cluster.config(VICTIM).clone();
        let mut may_start = expected == ExpectedOutcome::Starts;
        let can_repair = config.cluster.protocol == ProtocolKind::Raft;
        let mut start = Box::pin(with_timeout("the victim starts or stops", Node::start(config, Bank::default)));
        let started = tokio::select! {
            started = &mut start => started,
            () = tokio::time::sleep(REPAIR_ROUND), if can_repair && !may_start => {
                cluster.restart(ABSENT).await.unwrap();
                may_start = true;
                start.await
            }
        };
        match started {
            Ok(victim) => {
                assert_eq!(victim.read(total_balance).await, Ok(self.acknowledged_total), "{case}");
                assert!(may_start, "{case}: the node has forgotten votes");
                victim.kill().await;
            }
            Err(error) => {
                assert_eq!(expected, ExpectedOutcome::DoesNotVote, "{case}: {error}");
                assert_names_remedy(&error);
            }
        }
    }
}

async fn damaged_node_keeps_writes_or_names_remedy(protocol: ProtocolKind) {
    let mut crashed = CrashedCluster::new(protocol).await;
    let files_after_kill = crashed.files[VICTIM].clone();
    let (segment, offset) = locate_in_log(&files_after_kill, ACCOUNTS[2]);

    let mut zeroed_tail = files_after_kill.clone();
    zeroed_tail.get_mut(&segment).unwrap()[offset - offset % BLOCK_BYTES..].fill(0);
    crashed.check_restart("zeroed tail", &zeroed_tail, ExpectedOutcome::DoesNotVote).await;

    // In the other cases, a power loss has also destroyed the only unsynced file of the store.
    let mut files_after_power_loss = files_after_kill;
    files_after_power_loss.insert("watermark".into(), vec![0xA5; BLOCK_BYTES]);
    for fault in [Fault::Truncation, Fault::ZeroedBlock, Fault::Deletion] {
        let damage = |is_target: &dyn Fn(&str) -> bool, offset| {
            let mut files = files_after_power_loss.clone();
            for name in files_after_power_loss.keys().filter(|name| is_target(name)) {
                fault.apply(&mut files, name, offset);
            }
            assert!(files != files_after_power_loss, "the fault changes a file");
            files
        };

        let is_auxiliary = |name: &str| !["log-", "snapshot-", "slots"].iter().any(|kind| name.starts_with(kind));
        let without_slot =
            if fault == Fault::ZeroedBlock { ExpectedOutcome::Starts } else { ExpectedOutcome::DoesNotVote };
        let cases = [
            ("segment", damage(&|name| name == segment, offset), ExpectedOutcome::DoesNotVote),
            ("snapshot", damage(&|name| name.starts_with("snapshot-"), 10), ExpectedOutcome::DoesNotVote),
            ("slots", damage(&|name| name == "slots", 10), without_slot),
            ("other files", damage(&is_auxiliary, 10), ExpectedOutcome::Starts),
        ];
        for (kind, files, expected) in cases {
            crashed.check_restart(&format!("{kind}, {fault:?}"), &files, expected).await;
        }
    }
}

under_each_protocol!(
    #[ignore = "waits for timeouts or restarts"]
    damaged_node_keeps_writes_or_names_remedy
);

/// The first node's configuration lists only itself, and the hole hides the entries that added its peers.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn repair_depends_on_stored_membership() {
    for has_peer in [true, false] {
        let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Bank::default).await.unwrap();
        let peers = [cluster.start_new_node().await.unwrap(), cluster.start_new_node().await.unwrap()];
        cluster.change_voters(&peers, &[]).await.unwrap();
        if !has_peer {
            cluster.change_voters(&[], &peers).await.unwrap();
        }
        for account in ACCOUNTS {
            cluster.node(VICTIM).propose(Deposit(account.into(), 1)).await.unwrap();
        }
        cluster.kill(VICTIM).await;
        let mut files = read_files(&cluster, VICTIM);
        let (segment, offset) = locate_in_log(&files, ACCOUNTS[0]);
        Fault::ZeroedBlock.apply(&mut files, &segment, offset);
        write_files(&cluster, VICTIM, &files);

        let started = with_timeout("the victim starts or stops", cluster.restart(VICTIM)).await;
        if has_peer {
            started.unwrap();
            assert_eq!(cluster.node(VICTIM).read(total_balance).await, Ok(ACCOUNTS.len() as u64));
        } else {
            let error = started.unwrap_err();
            assert!(error.to_string().contains("the node has no peer"), "{error}");
            assert_names_remedy(&error);
        }
    }
}
