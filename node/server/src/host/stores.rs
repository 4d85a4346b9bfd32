//! Creates or finds the stores of the host's nodes.

use std::io::{self, Write as _};
use std::path::Path;

use quorumscope_core::types::NodeId;
use quorumscope_node::os::entropy::{random_secret, random_seed};
use quorumscope_node::runtime::NodeError;
use quorumscope_node::runtime::hosted::HostedStore;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::storage::disk::{DiskSettings, Identity};

use super::{HostError, HostSettings};

/// Log segment size. It is small because the web page's cluster stores only a few megabytes.
const SEGMENT_BYTES: u64 = 4 << 20;

/// File in the data directory with the cluster ID and the options that created the cluster. It is written last.
const CLUSTER_FILE: &str = "cluster";

/// File in the data directory with the secret from which a Byzantine cluster's keys derive.
const SECRET_FILE: &str = "secret";

/// The persistent parts of a cluster.
pub(super) struct StoredCluster {
    pub(super) id: u64,
    pub(super) secret: [u8; 32],
    /// One store for each node, in order.
    pub(super) stores: Vec<HostedStore>,
}

/// Loads the cluster in the data directory, or creates a new one.
pub(super) fn prepare(settings: &HostSettings, nodes: &[NodeId]) -> Result<StoredCluster, HostError> {
    let stored_cluster = |id, secret| {
        let stores = nodes.iter().map(|node| node_store(settings, id, *node)).collect();
        StoredCluster { id, secret, stores }
    };
    let new_cluster = stored_cluster(random_seed()?, random_secret()?);
    let Some(data) = &settings.data else { return Ok(new_cluster) };

    let unusable = |problem: String| HostError::Data(data.clone(), problem);
    match find_cluster_id(data, settings).map_err(unusable)? {
        Some(id) if settings.protocol.is_byzantine() => Ok(stored_cluster(id, read_secret(data).map_err(unusable)?)),
        Some(id) => Ok(stored_cluster(id, new_cluster.secret)),
        None => {
            format_stores(data, settings, &new_cluster).map_err(|error| unusable(error.to_string()))?;
            Ok(new_cluster)
        }
    }
}

/// Adds the remedy if a node has lost its store. A host can neither repair nor replace such a node.
pub(super) fn add_remedy(error: NodeError) -> NodeError {
    match error {
        NodeError::Store(cause) if cause.is_loss() => {
            let remedy = "to start a new cluster, choose an empty directory".into();
            NodeError::DataLoss { cause: Box::new(cause), remedy }
        }
        error => error,
    }
}

fn node_store(settings: &HostSettings, cluster: u64, node: NodeId) -> HostedStore {
    let identity = Identity { cluster, node, key: [0; 32], protocol: settings.protocol.to_string() };
    let disk_settings = settings.data.as_ref().map(|data| DiskSettings::new(data.join(node.to_string()), identity));
    let disk_settings = disk_settings.map(|defaults| DiskSettings { segment_bytes: SEGMENT_BYTES, ..defaults });
    HostedStore::new(settings.protocol, cluster, node, &settings.config.voters, disk_settings)
}

/// The options of `serve` that must not change during a cluster's life.
fn fixed_options(settings: &HostSettings) -> String {
    let size = format!("--nodes {} --spares {}", settings.config.voters.len(), settings.spares);
    if settings.protocol == ProtocolKind::Raft { size } else { format!("{size} --protocol {}", settings.protocol) }
}

/// Returns the ID of the cluster in `data`, or `None` if the directory is empty or missing.
fn find_cluster_id(data: &Path, settings: &HostSettings) -> Result<Option<u64>, String> {
    let Ok(text) = std::fs::read_to_string(data.join(CLUSTER_FILE)) else {
        let has_files = data.read_dir().is_ok_and(|mut files| files.next().is_some());
        return if has_files { Err("it contains other files; choose an empty directory".into()) } else { Ok(None) };
    };
    let (id, stored_options) = text.trim().split_once(' ').unwrap_or_default();
    if stored_options != fixed_options(settings) {
        return Err(format!(
            "it contains another cluster; start that cluster with {stored_options}, or choose an empty directory"
        ));
    }
    Ok(Some(u64::from_str_radix(id, 16).unwrap_or_default()))
}

fn read_secret(data: &Path) -> Result<[u8; 32], String> {
    let secret = std::fs::read(data.join(SECRET_FILE)).ok().and_then(|bytes| bytes.try_into().ok());
    secret.ok_or_else(|| {
        format!("cannot read the keys in `{SECRET_FILE}`; restore that file, or choose an empty directory")
    })
}

fn format_stores(data: &Path, settings: &HostSettings, cluster: &StoredCluster) -> io::Result<()> {
    for store in &cluster.stores {
        store.format().map_err(io::Error::other)?;
    }
    if settings.protocol.is_byzantine() {
        write_private(&data.join(SECRET_FILE), &cluster.secret)?;
    }
    write_private(&data.join(CLUSTER_FILE), format!("{:016x} {}\n", cluster.id, fixed_options(settings)).as_bytes())
}

/// Writes and syncs a file that only its owner can read.
pub(super) fn write_private(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = std::fs::File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut output = options.write(true).create(true).truncate(true).open(file)?;
    output.write_all(bytes)?;
    output.sync_all()
}
