//! Generates the files of an application's cluster: `ca.key`, `cluster.toml`, and a directory for each node.

use std::path::Path;

use quorumscope_core::types::NodeId;

use super::files::{self, Files};
use super::{Authority, KeysError, SecretKey};
use crate::setup::config::library::{Cluster, Config, Member};
use crate::setup::config::{self, ProtocolKind, split_address};
use crate::setup::tls::Credentials;

/// The maximum size of a new cluster. Each node connects to every other one.
const MAX_NODES: u16 = 99;

/// A description of the cluster for [`Config::generate`] to create.
#[derive(Clone, Debug)]
pub struct ClusterPlan {
    /// The number of voters. They get the first IDs.
    pub nodes: u16,
    /// The number of observers, in addition to the voters.
    pub observers: u16,
    /// The failure zones, assigned to nodes round-robin.
    pub zones: Vec<String>,
    /// The consensus protocol.
    pub protocol: ProtocolKind,
    /// Node K listens on `port + K`.
    pub port: u16,
    /// One host for all nodes, or one for each node.
    pub hosts: Vec<String>,
    /// The name of the backup to restore the cluster from, if any.
    pub backup: Option<String>,
}

impl Default for ClusterPlan {
    /// Three Raft voters on the loopback address, on the ports 7201 to 7203.
    fn default() -> Self {
        Self {
            nodes: 3,
            observers: 0,
            zones: Vec::new(),
            protocol: ProtocolKind::Raft,
            port: 7200,
            hosts: vec!["127.0.0.1".into()],
            backup: None,
        }
    }
}

impl ClusterPlan {
    /// The ports on which the nodes listen.
    #[must_use]
    pub fn ports(&self) -> Vec<u16> {
        (1..=self.node_count()).filter_map(|node| self.port.checked_add(node)).collect()
    }

    fn node_count(&self) -> u16 {
        self.nodes.saturating_add(self.observers)
    }

    fn members(&self) -> Result<Vec<Member>, KeysError> {
        check_size(self.nodes, self.observers)?;
        let node_count = self.node_count();
        let host_count = self.hosts.len();
        if host_count != 1 && host_count != usize::from(node_count) {
            let remedy = "specify one host for all nodes, or one per node";
            return Err(KeysError::Input(format!("got {host_count} hosts for {node_count} nodes; {remedy}")));
        }

        let mut zones = self.zones.iter().cycle();
        let mut members = Vec::new();
        for (number, host) in (1..=node_count).zip(self.hosts.iter().cycle()) {
            let id = NodeId(number.into());
            let address = peer_address(id, host, u32::from(self.port) + id.0)?;
            let mut member =
                if number <= self.nodes { Member::voter(id, address) } else { Member::observer(id, address) };
            member.zone = zones.next().cloned();
            members.push(member);
        }
        Ok(members)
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
        let dir = dir.as_ref();
        let authority = Authority::generate()?;
        let mut cluster = Cluster {
            id: authority.cluster_id(),
            protocol: plan.protocol,
            backup: plan.backup.clone(),
            restored_us: if plan.backup.is_some() { Some(crate::os::clock::unix_now_us()) } else { None },
            members: Vec::new(),
        };
        let mut node_credentials = Vec::new();
        for member in plan.members()? {
            node_credentials.push((member.id, add_member(&mut cluster, member, &authority)?));
        }

        let mut files = Files::default();
        files.add_key(dir.join("ca.key"), authority.key());
        files.add_public(dir.join("cluster.toml"), files::render_library_cluster(&cluster));
        let mut configs = Vec::new();
        for (id, credentials) in node_credentials {
            configs.push(add_node_dir(&mut files, dir, &cluster, id, credentials)?);
        }
        files.create()?;
        Ok(configs)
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
        let cluster_file = dir.join("cluster.toml");
        let is_from_command_line = config::Cluster::load(&cluster_file).is_ok();
        if is_from_command_line {
            return Ok(Self::load_with(super::add_node(dir, host, None, None)?, [])?);
        }
        let mut cluster = Cluster::load(&cluster_file)?;
        let key_file = dir.join("ca.key");
        let authority = Authority::from_key(SecretKey::read(&key_file)?);
        if authority.cluster_id() != cluster.id {
            return Err(KeysError::Input(format!("{} belongs to another cluster; restore it", key_file.display())));
        }
        let member = next_member(&cluster, host)?;
        let id = member.id;
        let credentials = add_member(&mut cluster, member, &authority)?;

        let mut files = Files::default();
        let config = add_node_dir(&mut files, dir, &cluster, id, credentials)?;
        files.create()?;
        files::replace_file(&cluster_file, &files::render_library_cluster(&cluster))?;
        Ok(config)
    }
}

pub(crate) fn check_size(voters: u16, observers: u16) -> Result<(), KeysError> {
    if voters == 0 || voters.saturating_add(observers) > MAX_NODES {
        let problem =
            format!("a cluster needs at least 1 voter and can have at most {MAX_NODES} nodes; change `nodes`");
        return Err(KeysError::Input(problem));
    }
    Ok(())
}

fn next_member(cluster: &Cluster, host: Option<&str>) -> Result<Member, KeysError> {
    let Some(last_member) = cluster.members.iter().max_by_key(|member| member.id) else {
        return Err(KeysError::Input("cluster.toml lists no members; restore it".into()));
    };
    // Loading has validated the addresses.
    let (last_host, last_port) = split_address(&last_member.peer).unwrap_or_default();
    let shares_host = |member: &Member| split_address(&member.peer).is_some_and(|(host, _)| host == last_host);
    if host.is_none() && !cluster.members.iter().all(shares_host) {
        return Err(KeysError::Input("the members have different hosts; specify the new node's host".into()));
    }
    let id = NodeId(last_member.id.0.saturating_add(1));
    Ok(Member::joining(id, peer_address(id, host.unwrap_or(last_host), u32::from(last_port) + 1)?))
}

fn peer_address(id: NodeId, host: &str, port: u32) -> Result<String, KeysError> {
    if port > u32::from(u16::MAX) {
        return Err(KeysError::Input(format!("{id} would need port {port}; choose a lower `port`")));
    }
    Ok(format!("{}:{port}", super::url_host(host)?))
}

/// Issues the member's credentials, and lists it with its key.
fn add_member(cluster: &mut Cluster, mut member: Member, authority: &Authority) -> Result<Credentials, KeysError> {
    let credentials = authority.issue(member.id)?;
    member.key = Some(credentials.key.public());
    cluster.members.push(member);
    Ok(credentials)
}

fn add_node_dir(
    files: &mut Files,
    parent: &Path,
    cluster: &Cluster,
    id: NodeId,
    credentials: Credentials,
) -> Result<Config, KeysError> {
    let dir = parent.join(id.to_string());
    let config = Config::in_cluster(id, dir.join("data"), cluster.clone(), credentials)?;
    files.add_key(dir.join("node.key"), &config.credentials.key);
    files.add_public(dir.join("node.crt"), config.credentials.certificate_pem());
    files.add_public(dir.join("ca.crt"), config.credentials.ca_pem());
    files.add_public(dir.join("node.toml"), files::render_library_node(&config));
    Ok(config)
}
