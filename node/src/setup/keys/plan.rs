//! The description of a new cluster, its checks, and the members that follow from it.

use std::time::Duration;

use quorumscope_core::types::NodeId;
use tokio_rustls::rustls::pki_types::ServerName;

use super::{KeysError, Program};
use crate::setup::config::{
    self, Capacity, Cluster, InitialRole, MAX_LATENCY, MAX_ZONE_BYTES, Member, ProtocolKind, Regions, is_loopback,
};

/// The [`ClusterPlan::port`] of `quorumscope config generate`. Peers then connect to the same ports as by default.
pub const DEFAULT_SERVER_PORT: u16 = 7100;

/// A server's peer port is this far above its REST port.
const PEER_PORT_OFFSET: u16 = 100;

/// The maximum size of a new cluster. Each node connects to every other one, and the servers' port ranges must not
/// overlap.
const MAX_NODES: u16 = PEER_PORT_OFFSET - 1;

/// A description of the cluster for [`Config::generate`](crate::Config::generate) to create.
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

    /// The emulated one-way delay between servers in different regions, or else in different zones.
    #[doc(hidden)]
    pub latency: Option<Duration>,
    /// The resources that each server offers to agents, if the cluster is a federation.
    #[doc(hidden)]
    pub agents: Option<Capacity>,
    /// The number of groups for sharded keys, if the servers are sharded.
    #[doc(hidden)]
    pub shards: Option<u16>,
    /// The federation's regions, if any. Their gateways then get the first IDs, `nodes` and `observers` count per
    /// region, and `hosts` may have one host for each region.
    #[doc(hidden)]
    pub regions: Regions,
    /// Whether Byzantine servers reject writes that no verifying client has signed.
    #[doc(hidden)]
    pub signed_writes_only: bool,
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
            latency: None,
            agents: None,
            shards: None,
            regions: Regions::default(),
            signed_writes_only: false,
        }
    }
}

impl ClusterPlan {
    /// The ports on which the nodes listen.
    #[must_use]
    pub fn ports(&self) -> Vec<u16> {
        (1..=u16::MAX).take(self.placements().len()).filter_map(|node| self.port.checked_add(node)).collect()
    }

    /// The ports on which servers listen: each of [`Self::ports`] for REST, and a higher one for peers.
    #[doc(hidden)]
    #[must_use]
    pub fn server_ports(&self) -> Vec<u16> {
        let api_ports = self.ports().into_iter().take(MAX_NODES.into());
        api_ports.flat_map(|port| [Some(port), port.checked_add(PEER_PORT_OFFSET)]).flatten().collect()
    }

    /// Returns a warning if the cluster tolerates no faults. A single Raft or Paxos node is assumed to be intentional.
    #[doc(hidden)]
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

    /// The planned `[cluster]` section, without any keys.
    pub(super) fn cluster(&self, id: u64, program: Program) -> Result<Cluster, KeysError> {
        let uses_tls = !self.hosts.iter().all(|host| is_loopback(host));
        let mut members = Vec::new();
        for (index, (zone, role)) in self.placements().into_iter().enumerate() {
            let node = NodeId(index as u32 + 1);
            let host = &self.hosts[index % self.hosts.len()];
            members.push(Member { zone, role, ..new_voter(program, node, host, self.port, uses_tls)? });
        }
        Ok(Cluster {
            backup: self.backup.clone(),
            restored_us: if self.backup.is_some() { Some(crate::os::clock::unix_now_us()) } else { None },
            signed_writes_only: self.signed_writes_only,
            shards: self.shards,
            agents: self.agents,
            regions: self.regions.clone(),
            ..Cluster::new(id, self.protocol, members)
        })
    }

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

    pub(super) fn check(&self, program: Program) -> Result<(), KeysError> {
        match program {
            Program::Server => self.check_server_options()?,
            // The other settings of servers are rejected with the planned `[cluster]` section.
            Program::Application if self.latency.is_some() => {
                return Err(KeysError::Input("an application's node does not emulate latency; omit `latency`".into()));
            }
            Program::Application => {}
        }

        let node_count = self.placements().len();
        check_size(program, self.nodes, node_count)?;
        let host_count = self.hosts.len();
        if ![1, self.regions.0.len().max(1), node_count].contains(&host_count) {
            let remedy = "specify one host for all nodes, or one per node";
            return Err(KeysError::Input(format!("got {host_count} hosts for {node_count} nodes; {remedy}")));
        }
        Ok(())
    }

    /// Checks the options of `quorumscope config generate` against each other.
    fn check_server_options(&self) -> Result<(), KeysError> {
        let has_no_observers_or_agents = self.agents.is_none() && self.observers == 0;
        config::check_shards(self.shards, self.protocol, has_no_observers_or_agents).map_err(KeysError::Input)?;
        self.regions.check(self.agents.is_some()).map_err(KeysError::Input)?;
        for zone in &self.zones {
            check_zone(zone)?;
        }

        let problem = if self.agents.is_some() && self.protocol != ProtocolKind::Raft {
            "a federation requires raft; omit --protocol".into()
        } else if self.observers > 0 && self.protocol.is_byzantine() {
            format!("{} sends nothing to observers; omit --observers", self.protocol)
        } else if self.signed_writes_only && !self.protocol.is_byzantine() {
            "--signed-writes-only needs --protocol pbft, hotstuff or hybrid".into()
        } else if self.latency.is_some() && self.zones.len().max(self.regions.0.len()) < 2 {
            "latency applies between zones; add --zones a,b,c".into()
        } else if self.latency.is_some_and(|latency| latency > MAX_LATENCY) {
            "the latency is too long; the maximum is 1s".into()
        } else {
            return Ok(());
        };
        Err(KeysError::Input(problem))
    }
}

pub(crate) fn check_size(program: Program, voters: u16, node_count: usize) -> Result<(), KeysError> {
    if voters > 0 && node_count <= usize::from(MAX_NODES) {
        return Ok(());
    }
    let settings = match program {
        Program::Application => "`nodes`",
        Program::Server => "--nodes or --observers",
    };
    let problem = format!("a cluster needs at least 1 voter and can have at most {MAX_NODES} nodes; change {settings}");
    Err(KeysError::Input(problem))
}

/// Checks the name of a zone on the command line.
pub(super) fn check_zone(zone: &str) -> Result<(), KeysError> {
    if (1..=MAX_ZONE_BYTES).contains(&zone.len()) && zone.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(());
    }
    let problem =
        format!("a zone name must be 1 to {MAX_ZONE_BYTES} ASCII characters without spaces, as in --zones a,b,c");
    Err(KeysError::Input(problem))
}

/// Node K listens on `base_port + K`. A server has its REST API there, with TLS if `uses_tls`.
pub(super) fn new_voter(
    program: Program,
    id: NodeId,
    host: &str,
    base_port: u16,
    uses_tls: bool,
) -> Result<Member, KeysError> {
    let host = url_host(host)?;
    let port = u32::from(base_port) + id.0;
    let (peer_port, api) = match program {
        Program::Application => (port, None),
        Program::Server => {
            let scheme = if uses_tls { "https" } else { "http" };
            (port + u32::from(PEER_PORT_OFFSET), Some(format!("{scheme}://{host}:{port}")))
        }
    };
    if peer_port > u32::from(u16::MAX) {
        let setting = if program == Program::Server { "--port" } else { "`port`" };
        return Err(KeysError::Input(format!("{id} would need port {peer_port}; choose a lower {setting}")));
    }
    Ok(Member { api, ..Member::voter(id, format!("{host}:{peer_port}")) })
}

/// Validates a host, and puts an IPv6 address into brackets.
fn url_host(host: &str) -> Result<String, KeysError> {
    if ServerName::try_from(host).is_err() || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_unspecified()) {
        let remedy = "specify the DNS name or IP address that other machines connect to, without a port";
        return Err(KeysError::Input(format!("\"{host}\" is not a host; {remedy}")));
    }
    Ok(if host.contains(':') { format!("[{host}]") } else { host.to_owned() })
}
