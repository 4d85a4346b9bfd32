//! Generates a cluster's keys, certificates, tokens and configuration files.
//!
//! [`generate`] populates a directory. Each subdirectory `nK` contains everything that one machine needs. The rest
//! stays with the operator: `ca.key` signs node certificates ([`add_node`]), `token.key` signs client tokens
//! ([`issue_token`]), and `cluster.toml` records every node ID issued so far, so that none is reused. `library`
//! generates the smaller set of files that an application's cluster needs.

mod authority;
mod files;
pub mod library;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::NodeId;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::os::entropy::EntropyError;
use crate::setup::config::{
    Capacity, Cluster, ConfigError, InitialRole, MAX_LATENCY, MAX_ZONE_BYTES, Member, ProtocolKind, Regions,
    is_loopback, split_address,
};
use crate::setup::credential::{Credential, MAX_CERTIFICATE_BYTES};
pub use crate::setup::secret::{KeyFileError, SecretKey, verify};
use crate::setup::token::{Capability, MAX_TOKEN_BYTES, Operation};
pub use authority::Authority;
use files::Files;

/// Node K serves REST on the base port + K, and peers on that port plus this offset. Also limits a new cluster's size.
const PEER_PORT_OFFSET: u16 = 100;

/// How long `admin.token` and `admin.credential` are valid.
const ADMIN_LIFETIME: Duration = Duration::from_secs(365 * 86_400);

/// A description of the cluster for [`generate`] to create.
#[derive(Clone, Debug)]
pub struct ClusterPlan {
    /// The number of voters, per region if there are regions. They get the first IDs after the gateways.
    pub nodes: u16,
    /// The number of observers, in addition to the voters.
    pub observers: u16,
    /// The zones, assigned to nodes round-robin.
    pub zones: Vec<String>,
    /// The consensus protocol.
    pub protocol: ProtocolKind,
    /// Node K serves REST on `port + K` and peers on `port + 100 + K`.
    pub port: u16,
    /// One host for all nodes, one for each region, or one for each node.
    pub hosts: Vec<String>,
    /// The emulated one-way delay between regions, or else between zones.
    pub latency: Option<Duration>,
    /// The [name](crate::setup::backup::name) of the backup to restore the cluster from, if any.
    pub backup: Option<String>,
    /// The resources that each node offers to agents, if the cluster is a federation.
    pub agents: Option<Capacity>,
    /// The number of groups for sharded keys, if the cluster is sharded.
    pub shards: Option<u16>,
    /// The federation's regions, if any.
    pub regions: Regions,
    /// Whether a Byzantine cluster rejects writes that no verifying client has signed.
    pub signed_writes_only: bool,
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

impl Default for ClusterPlan {
    /// Three Raft voters on the loopback address, from port 7100.
    fn default() -> Self {
        Self {
            nodes: 3,
            observers: 0,
            zones: Vec::new(),
            protocol: ProtocolKind::Raft,
            port: 7100,
            hosts: vec!["127.0.0.1".into()],
            latency: None,
            backup: None,
            agents: None,
            shards: None,
            regions: Regions::default(),
            signed_writes_only: false,
        }
    }
}

impl ClusterPlan {
    /// The zone and role of each node, in ID order. A gateway's zone is its region.
    fn placements(&self) -> Vec<(Option<String>, InitialRole)> {
        let regions = &self.regions.0;
        let mut placements: Vec<_> = regions.iter().map(|region| (Some(region.clone()), InitialRole::Voter)).collect();

        let voters = std::iter::repeat_n(InitialRole::Voter, self.nodes.into());
        let observers = std::iter::repeat_n(InitialRole::Observer, self.observers.into());
        let mut zones = self.zones.iter().cycle();
        for role in voters.chain(observers) {
            // Each region gets one node with this zone and role.
            let zone = zones.next();
            for _ in 0..regions.len().max(1) {
                placements.push((zone.cloned(), role));
            }
        }
        placements
    }

    /// The ports on which the nodes listen.
    #[must_use]
    pub fn ports(&self) -> Vec<u16> {
        let offsets =
            (1..PEER_PORT_OFFSET).take(self.placements().len()).flat_map(|node| [node, node + PEER_PORT_OFFSET]);
        offsets.filter_map(|offset| self.port.checked_add(offset)).collect()
    }

    /// Returns a warning if the cluster tolerates no faults. A single Raft or Paxos node is assumed to be intentional.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let Self { nodes, protocol, .. } = self;
        let minimum = if protocol.is_byzantine() { 4 } else { 3 };
        let is_intentional = *nodes == 1 && !protocol.is_byzantine();
        if *nodes >= minimum || is_intentional {
            return None;
        }
        Some(format!("{protocol} with --nodes {nodes} tolerates no fault; it needs --nodes {minimum} to tolerate one"))
    }

    fn check(&self) -> Result<(), KeysError> {
        let has_no_observers_or_agents = self.agents.is_none() && self.observers == 0;
        crate::setup::config::check_shards(self.shards, self.protocol, has_no_observers_or_agents)
            .map_err(KeysError::Input)?;
        self.regions.check(self.agents.is_some()).map_err(KeysError::Input)?;

        let node_count = self.placements().len();
        let region_count = self.regions.0.len();
        let is_valid_zone = |zone: &String| {
            (1..=MAX_ZONE_BYTES).contains(&zone.len()) && zone.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let problem = if self.nodes == 0 || node_count >= usize::from(PEER_PORT_OFFSET) {
            "a cluster needs at least 1 voter and can have at most 99 nodes; change --nodes or --observers".into()
        } else if ![1, region_count.max(1), node_count].contains(&self.hosts.len()) {
            format!(
                "got {} hosts for {node_count} nodes; specify one host for all nodes, or one per node",
                self.hosts.len()
            )
        } else if !self.zones.iter().all(is_valid_zone) {
            format!("a zone name must be 1 to {MAX_ZONE_BYTES} ASCII characters without spaces, as in --zones a,b,c")
        } else if self.agents.is_some() && self.protocol != ProtocolKind::Raft {
            "a federation requires raft; omit --protocol".into()
        } else if self.observers > 0 && self.protocol.is_byzantine() {
            format!("{} sends nothing to observers; omit --observers", self.protocol)
        } else if self.signed_writes_only && !self.protocol.is_byzantine() {
            "--signed-writes-only needs --protocol pbft, hotstuff or hybrid".into()
        } else if self.latency.is_some() && self.zones.len().max(region_count) < 2 {
            "latency applies between zones; add --zones a,b,c".into()
        } else if self.latency.is_some_and(|latency| latency > MAX_LATENCY) {
            "the latency is too long; the maximum is 1s".into()
        } else {
            return Ok(());
        };
        Err(KeysError::Input(problem))
    }
}

/// Writes a new cluster's files into `dir` and returns the path of each `node.toml`. Does not format data directories.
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
    mut next_key: impl FnMut() -> Result<SecretKey, EntropyError>,
) -> Result<Vec<PathBuf>, KeysError> {
    plan.check()?;
    let authority = Authority::from_key(next_key()?);
    let id = authority.cluster_id();
    let name = match dir.file_name() {
        Some(name) => name.to_string_lossy().replace(char::is_control, ""),
        None => "quorumscope".into(),
    };
    let ca_key = authority.key();
    let mut cluster = Cluster {
        id,
        name,
        protocol: plan.protocol,
        client_authority: if plan.protocol.is_byzantine() { Some(ca_key.public()) } else { None },
        signed_writes_only: plan.signed_writes_only,
        backup: plan.backup.clone(),
        restored_us: if plan.backup.is_some() { Some(crate::os::clock::unix_now_us()) } else { None },
        agents: plan.agents,
        shards: plan.shards,
        regions: plan.regions.clone(),
        members: Vec::new(),
        remote_members: Vec::new(),
    };

    let uses_tls = !plan.hosts.iter().all(|host| is_loopback(host));
    let mut keys = Vec::new();
    for (index, (zone, role)) in plan.placements().into_iter().enumerate() {
        let node = NodeId(index as u32 + 1);
        let host = &plan.hosts[index % plan.hosts.len()];
        let key = next_key()?;
        let member = new_voter(node, host, plan.port, uses_tls, key.public())?;
        cluster.members.push(Member { zone, role, ..member });
        keys.push(key);
    }

    let token_key = next_key()?;
    let ca = authority.certificate()?;
    let admin = new_capability(id, "admin", &Operation::ALL, &[String::new()], ADMIN_LIFETIME);
    let mut files = Files::default();
    files.add_key(dir.join("ca.key"), ca_key);
    files.add_public(dir.join("ca.crt"), ca.clone());
    files.add_key(dir.join("token.key"), &token_key);
    files.add_secret(dir.join("admin.token"), admin.sign(&token_key) + "\n");
    if cluster.client_authority.is_some() {
        let credential = Credential::issue(next_key()?, admin, ca_key);
        files.add_secret(dir.join("admin.credential"), credential.to_text() + "\n");
    }

    // The gateways and the first node of each region cover all federations.
    let mut clients = BTreeMap::new();
    for member in cluster.members.iter().take((2 * plan.regions.0.len()).max(1)) {
        clients.insert(client_file(dir, &plan.regions, member.id), member.id);
    }
    for (path, node) in clients {
        files.add_public(path, files::render_client(&cluster.view_from(node)));
    }

    let inputs =
        NodeDirInputs { dir, cluster: &cluster, authority, ca, token_key: token_key.public(), latency: plan.latency };
    let mut paths = Vec::new();
    for (member, key) in cluster.members.iter().zip(&keys) {
        paths.push(inputs.add_node_dir(member, key, &mut files)?);
    }
    files.add_public(dir.join("cluster.toml"), files::render_cluster(&cluster));
    files.create()?;
    Ok(paths)
}

/// Writes the directory of a new node with the next ID and the role `joining`. Returns the path of its `node.toml`.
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
    let cluster_file = dir.join("cluster.toml");
    let mut cluster = Cluster::load(&cluster_file)?;
    // Checking a plan with this zone validates the zone's name.
    let zones = zone.iter().map(|zone| (*zone).to_owned()).collect();
    ClusterPlan { zones, ..ClusterPlan::default() }.check()?;

    let Some(last) = LastMember::find(&cluster) else {
        return Err(KeysError::Input(format!(
            "cannot determine the base port because {} was edited; restore it",
            cluster_file.display()
        )));
    };
    let id = next_id_in_region(&cluster.regions, last.id, region)?;
    let shares_host = |member: &Member| split_address(&member.peer).is_some_and(|(host, _)| host == last.host);
    if host.is_none() && !cluster.members.iter().all(shares_host) {
        return Err(KeysError::Input(
            "the members have different hosts; specify the new node's host with --host".into(),
        ));
    }
    let host = host.unwrap_or(last.host);
    let key = SecretKey::generate()?;
    let member = new_voter(id, host, last.base_port, last.uses_tls || !is_loopback(host), key.public())?;
    let member = Member { role: InitialRole::Joining, zone: zone.map(str::to_owned), ..member };
    cluster.members.push(member.clone());

    let authority = Authority::new(cluster.id, SecretKey::read(&dir.join("ca.key"))?);
    let ca_file = dir.join("ca.crt");
    let ca = std::fs::read_to_string(&ca_file).map_err(KeysError::for_file(&ca_file))?;
    let token_key = SecretKey::read(&dir.join("token.key"))?.public();
    let mut files = Files::default();
    let inputs = NodeDirInputs { dir, cluster: &cluster, authority, ca, token_key, latency: None };
    let path = inputs.add_node_dir(&member, &key, &mut files)?;
    files.create()?;
    files::replace_file(&cluster_file, &files::render_cluster(&cluster))?;

    // The operator may have edited or removed this file, so only add the new node to its lists.
    let client = client_file(dir, &cluster.regions, id);
    if let Ok(text) = std::fs::read_to_string(&client) {
        let mut text = text.replacen("\"]\n", &format!("\", \"{}\"]\n", member.api), 1);
        if text.contains("\n[[trust.replica]]") {
            text += &files::render_trusted_replica(&member);
        }
        files::replace_file(&client, &text)?;
    }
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
    /// Returns `None` if the member's API URL is not one that [`generate`] or [`add_node`] would write.
    fn find(cluster: &'a Cluster) -> Option<Self> {
        let member = cluster.members.iter().max_by_key(|member| member.id)?;
        let (host, port) = split_address(member.api.rsplit('/').next()?)?;
        let base_port = port.checked_sub(u16::try_from(member.id.0).ok()?)?;
        Some(Self { id: member.id, host, base_port, uses_tls: member.api.starts_with("https:") })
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

/// The client configuration in `dir` for this node's federation: `client.toml`, or `client-REGION.toml` for a region.
#[must_use]
pub fn client_file(dir: &Path, regions: &Regions, node: NodeId) -> PathBuf {
    match regions.name_of(node) {
        Some(region) if !regions.is_gateway(node) => dir.join(format!("client-{region}.toml")),
        _ => dir.join("client.toml"),
    }
}

/// Issues a token signed with the token key in `dir`. An empty `prefixes` grants access to all keys.
///
/// # Errors
/// Fails if `dir` was not created by [`generate`], the subject is invalid, the lifetime is under a second, or the token
/// would be too large.
pub fn issue_token(
    dir: &Path,
    subject: &str,
    operations: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Result<String, KeysError> {
    let cluster = Cluster::load(&dir.join("cluster.toml"))?;
    let capability = checked_capability(cluster.id, subject, operations, prefixes, lifetime)?;
    let token = capability.sign(&SecretKey::read(&dir.join("token.key"))?);
    if token.len() > MAX_TOKEN_BYTES {
        return Err(KeysError::Input("the token would exceed 4096 bytes; use fewer or shorter prefixes".into()));
    }
    Ok(token)
}

/// Issues the credential of a verifying client with the CA key in `dir`. An empty `prefixes` grants access to all keys.
///
/// # Errors
/// Fails as [`issue_token`] does, if the cluster accepts no signed requests, or if `operations` includes `admin`.
pub fn issue_credential(
    dir: &Path,
    subject: &str,
    operations: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Result<Credential, KeysError> {
    let cluster = Cluster::load(&dir.join("cluster.toml"))?;
    let capability = checked_capability(cluster.id, subject, operations, prefixes, lifetime)?;
    let authority = SecretKey::read(&dir.join("ca.key"))?;
    let credential = Credential::issue(SecretKey::generate()?, capability, &authority);
    let problem = if cluster.client_authority.is_none() {
        "only a Byzantine cluster with a client_authority accepts credentials; use `config token`"
    } else if cluster.client_authority != Some(authority.public()) {
        "ca.key is not the cluster's client_authority; use the ca.key that `config generate` wrote"
    } else if operations.contains(&Operation::Admin) {
        "a credential allows only get, set and delete; use `config token` for admin"
    } else if credential.certificate.len() > MAX_CERTIFICATE_BYTES {
        "the certificate would exceed 2048 bytes; use fewer or shorter prefixes"
    } else {
        return Ok(credential);
    };
    Err(KeysError::Input(problem.into()))
}

fn checked_capability(
    cluster: u64,
    subject: &str,
    operations: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Result<Capability, KeysError> {
    let all_keys = [String::new()];
    let problem = if subject.is_empty() || subject.contains(char::is_control) {
        "the subject is empty or contains a control character; specify a name, as in --subject alice"
    } else if lifetime < Duration::from_secs(1) {
        "the permissions would expire immediately; use at least --expires 1s"
    } else {
        let prefixes = if prefixes.is_empty() { &all_keys[..] } else { prefixes };
        return Ok(new_capability(cluster, subject, operations, prefixes, lifetime));
    };
    Err(KeysError::Input(problem.into()))
}

/// Returns the path of `node.toml` for each node whose directory is still in `dir`.
///
/// # Errors
/// Fails if `dir` was not created by [`generate`].
pub fn node_files(dir: &Path) -> Result<Vec<PathBuf>, KeysError> {
    let members = Cluster::load(&dir.join("cluster.toml"))?.members;
    let paths = members.iter().map(|member| dir.join(member.id.to_string()).join("node.toml"));
    Ok(paths.filter(|path| path.exists()).collect())
}

/// Inputs common to all node directories.
struct NodeDirInputs<'a> {
    dir: &'a Path,
    cluster: &'a Cluster,
    authority: Authority,
    ca: String,
    token_key: PublicKey,
    latency: Option<Duration>,
}

impl NodeDirInputs<'_> {
    fn add_node_dir(&self, member: &Member, key: &SecretKey, files: &mut Files) -> Result<PathBuf, KeysError> {
        let dir = self.dir.join(member.id.to_string());
        let (host, _) = split_address(&member.peer).unwrap_or_default();
        files.add_key(dir.join("node.key"), key);
        files.add_public(dir.join("node.crt"), self.authority.certify(member.id, Some(host), key)?);
        files.add_public(dir.join("ca.crt"), self.ca.clone());
        files
            .add_public(dir.join("node.toml"), files::render_node(self.cluster, member, &self.token_key, self.latency));
        Ok(dir.join("node.toml"))
    }
}

fn new_voter(id: NodeId, host: &str, base_port: u16, uses_tls: bool, key: PublicKey) -> Result<Member, KeysError> {
    let host = url_host(host)?;
    let api_port = u32::from(base_port) + id.0;
    let peer_port = api_port + u32::from(PEER_PORT_OFFSET);
    if peer_port > u32::from(u16::MAX) {
        return Err(KeysError::Input(format!("{id} would need port {peer_port}; choose a lower --port")));
    }
    let api = format!("{}://{host}:{api_port}", if uses_tls { "https" } else { "http" });
    Ok(Member { id, peer: format!("{host}:{peer_port}"), api, key, zone: None, role: InitialRole::Voter })
}

/// Validates a host, and puts an IPv6 address into brackets.
fn url_host(host: &str) -> Result<String, KeysError> {
    if ServerName::try_from(host).is_err() || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_unspecified()) {
        let remedy = "specify the DNS name or IP address that other machines connect to, without a port";
        return Err(KeysError::Input(format!("\"{host}\" is not a host; {remedy}")));
    }
    Ok(if host.contains(':') { format!("[{host}]") } else { host.to_owned() })
}

fn new_capability(
    cluster: u64,
    subject: &str,
    allow: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Capability {
    let expires_s = now_s().saturating_add(lifetime.as_secs());
    Capability { subject: subject.into(), operations: allow.into(), prefixes: prefixes.into(), expires_s, cluster }
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
