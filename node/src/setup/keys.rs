//! Generates a cluster's keys, certificates, tokens and configuration files.
//!
//! [`generate`] populates a directory for servers, and [`Config::generate`] for an application. Each subdirectory `nK`
//! contains everything that one machine needs. The rest stays with the operator: `ca.key` signs node certificates
//! ([`add_node`]), and `cluster.toml` records every node ID issued so far, so that none is reused. `clients` adds the
//! files for the servers' REST API.

mod authority;
mod clients;
mod files;
mod plan;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::NodeId;

use crate::os::entropy::EntropyError;
use crate::setup::config::{
    self, Cluster, Config, ConfigError, InitialRole, Member, Regions, is_loopback, split_address,
};
pub use crate::setup::secret::{KeyFileError, SecretKey, verify};
pub use authority::Authority;
pub use clients::{client_file, issue_credential, issue_token};
use files::Files;
pub(crate) use plan::check_size;
pub use plan::{ClusterPlan, DEFAULT_SERVER_PORT};

/// The program that runs a cluster's nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    /// An application, which uses this crate as a library.
    Application,
    /// `quorumscope node`, which also serves a REST API.
    Server,
}

/// An error generating or reading a cluster's files.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeysError {
    /// Invalid input. The message describes what is expected.
    #[error("{0}")]
    Input(String),
    /// A file to be created already exists.
    #[error("{} exists, and keys are never overwritten; choose another directory", .0.display())]
    Exists(PathBuf),
    /// A setting is invalid, or `cluster.toml` is missing.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A key file is missing or invalid.
    #[error(transparent)]
    Key(#[from] KeyFileError),
    /// A file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The underlying I/O error.
        error: io::Error,
    },
    /// The operating system's random number generator is unavailable.
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    /// A certificate cannot be encoded.
    #[error("cannot create a certificate: {0}")]
    Crypto(String),
}

impl KeysError {
    fn for_file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::File { path: path.to_owned(), error }
    }
}

impl Config {
    /// Creates a new cluster's keys, certificates and configuration files in `dir`, and returns each node's
    /// configuration.
    ///
    /// The subdirectory `nK` has everything that node K needs. Keep `ca.key`, the key of the [`Authority`], away from
    /// the nodes.
    ///
    /// # Errors
    /// Fails if the plan is invalid, or if a file already exists or cannot be written. No file is changed in that case.
    pub fn generate(dir: impl AsRef<Path>, plan: &ClusterPlan) -> Result<Vec<Self>, KeysError> {
        let paths = write_cluster(dir.as_ref(), plan, Program::Application, SecretKey::generate)?;
        paths.iter().map(|path| Ok(Self::load_with(path, [])?)).collect()
    }

    /// Creates the files of one more node in a directory from [`Self::generate`], and returns its configuration.
    ///
    /// `host` is the name or address that peers connect to. It may be omitted if all nodes share one host. The node gets
    /// the next ID and the next port.
    ///
    /// # Errors
    /// Fails if `dir` holds no cluster, the host is invalid, or a file cannot be written.
    pub fn add_node(dir: impl AsRef<Path>, host: Option<&str>) -> Result<Self, KeysError> {
        let dir = dir.as_ref();
        let cluster = Cluster::load(&dir.join("cluster.toml"))?;
        let has_api = cluster.members.iter().any(|member| member.api.is_some());
        let program = if has_api { Program::Server } else { Program::Application };
        let path = write_joining_node(dir, cluster, program, host, None, None)?;
        Ok(Self::load_with(path, [])?)
    }
}

/// Writes the files of a new cluster of servers into `dir` and returns the path of each `node.toml`. Does not format
/// data directories.
///
/// # Errors
/// Fails if the plan is invalid, or if a file already exists or cannot be written. No files are changed in that case.
pub fn generate(dir: &Path, plan: &ClusterPlan) -> Result<Vec<PathBuf>, KeysError> {
    generate_with(dir, plan, SecretKey::generate)
}

/// Like [`generate`], with keys from `next_key`. A test can thus recreate the cluster of a stored data directory.
///
/// # Errors
/// As for [`generate`].
pub fn generate_with(
    dir: &Path,
    plan: &ClusterPlan,
    next_key: impl FnMut() -> Result<SecretKey, EntropyError>,
) -> Result<Vec<PathBuf>, KeysError> {
    write_cluster(dir, plan, Program::Server, next_key)
}

/// Writes the directory of a new server with the next ID and the role `joining`. Returns the path of its `node.toml`.
///
/// `host` may be omitted if all members share one host. Other nodes' files are unchanged, and the new endpoint is added
/// to `client.toml`. A federation with regions requires `region`, and the node gets that region's next ID.
///
/// # Errors
/// Fails if `dir` was not created by [`generate`], the host or region is invalid, or a file cannot be written.
pub fn add_node(
    dir: &Path,
    host: Option<&str>,
    zone: Option<&str>,
    region: Option<&str>,
) -> Result<PathBuf, KeysError> {
    let cluster = Cluster::load_for_server(&dir.join("cluster.toml"))?;
    zone.map_or(Ok(()), plan::check_zone)?;
    write_joining_node(dir, cluster, Program::Server, host, zone, region)
}

/// Returns the path of `node.toml` for each node whose directory is still in `dir`.
///
/// # Errors
/// Fails if `dir` was not created by [`generate`].
pub fn node_files(dir: &Path) -> Result<Vec<PathBuf>, KeysError> {
    let members = Cluster::load_for_server(&dir.join("cluster.toml"))?.members;
    let paths = members.iter().map(|member| dir.join(member.id.to_string()).join("node.toml"));
    Ok(paths.filter(|path| path.exists()).collect())
}

fn write_cluster(
    dir: &Path,
    plan: &ClusterPlan,
    program: Program,
    mut next_key: impl FnMut() -> Result<SecretKey, EntropyError>,
) -> Result<Vec<PathBuf>, KeysError> {
    plan.check(program)?;
    // Stored fixtures depend on the order of the keys: the authority's, the nodes', and then the clients'.
    let authority = Authority::from_key(next_key()?);
    let mut cluster = plan.cluster(authority.cluster_id(), program)?;
    let mut node_keys = Vec::new();
    for member in &mut cluster.members {
        let key = next_key()?;
        member.key = Some(key.public());
        node_keys.push(key);
    }

    let ca = authority.certificate()?;
    let mut files = Files::default();
    files.add_key(dir.join("ca.key"), authority.key());
    let server = match program {
        Program::Application => {
            config::check_application_cluster(&cluster)?;
            None
        }
        Program::Server => {
            cluster.name = cluster_name(dir);
            if cluster.protocol.is_byzantine() {
                cluster.client_authority = Some(authority.key().public());
            }
            files.add_public(dir.join("ca.crt"), ca.clone());
            let token_key = clients::add_files(&mut files, dir, &cluster, &authority, next_key)?;
            Some(ServerInputs { token_key, latency: plan.latency })
        }
    };

    let inputs = NodeDirInputs { dir, cluster: &cluster, authority, ca, server };
    let mut paths = Vec::new();
    for (member, key) in cluster.members.iter().zip(&node_keys) {
        paths.push(inputs.add_node_dir(member, key, &mut files)?);
    }
    files.add_public(dir.join("cluster.toml"), files::render_cluster(&cluster));
    files.create()?;
    Ok(paths)
}

fn cluster_name(dir: &Path) -> String {
    match dir.file_name() {
        Some(name) => name.to_string_lossy().replace(char::is_control, ""),
        None => "quorumscope".into(),
    }
}

fn write_joining_node(
    dir: &Path,
    mut cluster: Cluster,
    program: Program,
    host: Option<&str>,
    zone: Option<&str>,
    region: Option<&str>,
) -> Result<PathBuf, KeysError> {
    let cluster_file = dir.join("cluster.toml");
    let Some(last) = LastMember::find(&cluster) else {
        return Err(KeysError::Input(format!(
            "cannot determine the base port because {} was edited; restore it",
            cluster_file.display()
        )));
    };
    let id = next_id_in_region(&cluster.regions, last.id, region)?;
    let shares_host = |member: &Member| split_address(&member.peer).is_some_and(|(host, _)| host == last.host);
    if host.is_none() && !cluster.members.iter().all(shares_host) {
        let option = if program == Program::Server { " with --host" } else { "" };
        let problem = format!("the members have different hosts; specify the new node's host{option}");
        return Err(KeysError::Input(problem));
    }
    let host = host.unwrap_or(last.host);
    let key = SecretKey::generate()?;
    let member = Member {
        key: Some(key.public()),
        zone: zone.map(str::to_owned),
        role: InitialRole::Joining,
        ..plan::new_voter(program, id, host, last.base_port, last.uses_tls || !is_loopback(host))?
    };
    cluster.members.push(member.clone());

    let mut files = Files::default();
    let path = NodeDirInputs::read(dir, &cluster, program)?.add_node_dir(&member, &key, &mut files)?;
    files.create()?;
    files::replace_file(&cluster_file, &files::render_cluster(&cluster))?;
    clients::add_endpoint(dir, &cluster.regions, &member)?;
    Ok(path)
}

/// The member with the highest ID, from which a new node's address is derived.
struct LastMember<'a> {
    id: NodeId,
    host: &'a str,
    base_port: u16,
    uses_tls: bool,
}

impl<'a> LastMember<'a> {
    /// Returns `None` if the member's address is not one that [`generate`] or [`add_node`] would write.
    fn find(cluster: &'a Cluster) -> Option<Self> {
        let member = cluster.members.iter().max_by_key(|member| member.id)?;
        let (host, port) = split_address(member.api_address().unwrap_or(&member.peer))?;
        let base_port = port.checked_sub(u16::try_from(member.id.0).ok()?)?;
        Some(Self { id: member.id, host, base_port, uses_tls: member.api_uses_tls() })
    }
}

/// The first ID after `last` that belongs to `region`, which must be `None` for a cluster without regions.
fn next_id_in_region(regions: &Regions, last: NodeId, region: Option<&str>) -> Result<NodeId, KeysError> {
    let names = &regions.0;
    let mut candidates = (last.0 + 1..).map(NodeId).take(names.len().max(1));
    match candidates.find(|id| regions.name_of(*id) == region) {
        Some(id) => Ok(id),
        None if names.is_empty() => Err(KeysError::Input("this cluster has no regions; omit --region".into())),
        None => Err(KeysError::Input(format!("specify the node's region with --region: one of {}", names.join(", ")))),
    }
}

/// Inputs common to all node directories.
struct NodeDirInputs<'a> {
    dir: &'a Path,
    cluster: &'a Cluster,
    authority: Authority,
    ca: String,
    server: Option<ServerInputs>,
}

/// The further inputs of a server's `node.toml`.
struct ServerInputs {
    token_key: PublicKey,
    latency: Option<Duration>,
}

impl<'a> NodeDirInputs<'a> {
    /// Reads the operator's files of an existing cluster.
    fn read(dir: &'a Path, cluster: &'a Cluster, program: Program) -> Result<Self, KeysError> {
        let key_file = dir.join("ca.key");
        let ca_key = SecretKey::read(&key_file)?;
        match program {
            Program::Application => {
                config::check_application_cluster(cluster)?;
                let authority = Authority::from_key(ca_key);
                if authority.cluster_id() != cluster.id {
                    let problem = format!("{} belongs to another cluster; restore it", key_file.display());
                    return Err(KeysError::Input(problem));
                }
                Ok(Self { dir, cluster, ca: authority.certificate()?, authority, server: None })
            }
            Program::Server => {
                let ca_file = dir.join("ca.crt");
                let ca = std::fs::read_to_string(&ca_file).map_err(KeysError::for_file(&ca_file))?;
                let token_key = SecretKey::read(&dir.join("token.key"))?.public();
                let server = Some(ServerInputs { token_key, latency: None });
                Ok(Self { dir, cluster, authority: Authority::new(cluster.id, ca_key), ca, server })
            }
        }
    }

    fn add_node_dir(&self, member: &Member, key: &SecretKey, files: &mut Files) -> Result<PathBuf, KeysError> {
        let dir = self.dir.join(member.id.to_string());
        let api_host = member.api_address().and_then(split_address).map(|(host, _)| host);
        files.add_key(dir.join("node.key"), key);
        files.add_public(dir.join("node.crt"), self.authority.certify(member.id, api_host, key)?);
        files.add_public(dir.join("ca.crt"), self.ca.clone());
        files.add_public(dir.join("node.toml"), files::render_node(self.cluster, member, self.server.as_ref()));
        Ok(dir.join("node.toml"))
    }
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
