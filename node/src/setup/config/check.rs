//! Validates that the settings are consistent with each other.
//!
//! The `location` of each error is a key such as `cluster.member.2.id`. Loading a file replaces it with the line.

use std::time::Duration;

use quorumscope_core::protocols::raft::{self, AllOn};
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::{MAX_MEMBERS, MAX_NAME_BYTES};

use super::values::MAX_DURATION;
use super::{
    Cluster, Config, ConfigError, Consensus, InitialRole, Member, NodeConfig, ProtocolKind, RelaySection, ignored,
    read, split_address,
};
use crate::setup::tls;
use crate::storage::disk::OLDEST_FORMAT;

/// The ID of a node's session holds 16 bits of the node ID.
const MAX_NODE_ID: u32 = 0xffff;

/// The resolution of the event loop's timer.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);

/// A longer delay would keep more messages in flight than a peer's queue holds.
pub(crate) const MAX_LATENCY: Duration = Duration::from_secs(1);

/// The maximum number of shard groups.
pub const MAX_SHARDS: u16 = 64;

/// The zone is sent in the hello, whose size is limited.
pub(crate) const MAX_ZONE_BYTES: usize = 64;

/// `quorumscope serve` rejects a shorter token for its relay.
const MIN_TOKEN_BYTES: usize = 16;

/// The checks for an application's node.
pub(super) fn check_application(config: &Config) -> Result<(), ConfigError> {
    check_application_cluster(&config.cluster)?;
    check_node(config)?;
    check_relay(config)?;
    check_earlier_joiners(config)
}

/// The checks that need only an application's `[cluster]` section.
pub(crate) fn check_application_cluster(cluster: &Cluster) -> Result<(), ConfigError> {
    ignored::check_cluster_for_application(cluster)?;
    check_cluster(cluster)
}

/// The checks for a server.
pub(super) fn check_server(config: &NodeConfig) -> Result<(), ConfigError> {
    check_server_members(&config.cluster)?;
    check_cluster(&config.cluster)?;
    check_node(config)?;
    check_signers(config)?;

    let server = &config.server;
    let has_distinct_ports = server.listen_api != config.node.listen_peer || server.listen_api.port() == 0;
    require(has_distinct_ports, "node.listen_api", "listen_api equals listen_peer; give each its own port")?;
    let is_short_enough = server.emulated_latency.is_none_or(|latency| latency <= MAX_LATENCY);
    require(is_short_enough, "node.emulated_latency", "emulated_latency is too long; the maximum is 1s")?;
    reject_zero("telemetry.sample_one_in", server.telemetry.sample_one_in == Some(0))?;

    let has_valid_protocol = config.cluster.agents.is_none() || config.cluster.protocol == ProtocolKind::Raft;
    require(
        has_valid_protocol,
        "cluster.protocol",
        "a federation requires raft; change the protocol, or remove [cluster.agents]",
    )?;
    let cluster = &config.cluster;
    let has_no_observers_or_agents =
        cluster.agents.is_none() && cluster.members.iter().all(|member| member.role != InitialRole::Observer);
    check_shards(cluster.shards, cluster.protocol, has_no_observers_or_agents)
        .map_err(|reason| ConfigError::new("cluster.shards", reason))?;
    check_regions(cluster)?;
    ignored::check_for_server(config)?;
    check_relay_section(&server.relay)
}

/// Checks that each member has the keys that are optional only in an application's cluster.
pub(super) fn check_server_members(cluster: &Cluster) -> Result<(), ConfigError> {
    for (index, member) in cluster.members.iter().enumerate() {
        required(member.api.as_ref(), &format!("cluster.member.{index}.api"))?;
        required(member.key, &format!("cluster.member.{index}.key"))?;
    }
    Ok(())
}

/// The checks of every node's `[cluster]` section.
fn check_cluster(cluster: &Cluster) -> Result<(), ConfigError> {
    check_members(cluster)?;
    check_member_keys(cluster)?;
    ignored::check_observers(cluster)
}

/// The checks of every node's other settings.
fn check_node(config: &Config) -> Result<(), ConfigError> {
    check_identity(config)?;
    check_numbers(config)?;
    ignored::check_for_protocol(config)?;
    check_timeouts(&config.consensus)
}

pub(super) fn check_relay_section(relay: &RelaySection) -> Result<(), ConfigError> {
    let has_relay = relay.tabs_host.is_none() || relay.url.is_some();
    require(has_relay, "tabs_host", "tabs connect through a relay; also set url and token_file in [relay]")?;
    require(
        relay.tabs_url.is_none() || relay.tabs_host.is_some(),
        "tabs_url",
        "tabs_url needs tabs_host; set that too",
    )?;
    require(
        relay.tabs_url.as_deref().is_none_or(is_websocket_url),
        "tabs_url",
        "tabs_url must begin with ws:// or wss://",
    )?;
    let has_relay = !relay.allow_faults || relay.url.is_some();
    require(has_relay, "relay.allow_faults", "faults come from a relay; also set url and token_file in [relay]")?;
    let is_complete = relay.url.is_some() == relay.token_file.is_some();
    require(is_complete, "relay", "[relay] needs both url and token_file; set both or neither")
}

/// Checks an application's relay.
fn check_relay(config: &Config) -> Result<(), ConfigError> {
    let Some(relay) = &config.relay else { return Ok(()) };
    let problem = "the relay's URL must begin with ws:// or wss://; use the one that `quorumscope serve` prints";
    require(is_websocket_url(&relay.url), "relay.url", problem)?;
    let problem = "a wss:// relay needs the feature `wss` of quorumscope-node; enable it";
    require(cfg!(feature = "wss") || !relay.url.starts_with("wss://"), "relay.url", problem)?;
    require(
        (MIN_TOKEN_BYTES..=MAX_NAME_BYTES).contains(&relay.token.len()),
        "relay.token_file",
        format!(
            "the relay's token must have {MIN_TOKEN_BYTES} to {MAX_NAME_BYTES} bytes; use the one in its token file"
        ),
    )?;
    let problem = format!("the live view shows at most {MAX_MEMBERS} nodes; remove the relay");
    require(config.cluster.members.len() <= MAX_MEMBERS, "relay", problem)
}

fn is_websocket_url(url: &str) -> bool {
    url.starts_with("ws://") || url.starts_with("wss://")
}

/// Validates the shard count.
pub(crate) fn check_shards(
    shards: Option<u16>,
    protocol: ProtocolKind,
    has_no_observers_or_agents: bool,
) -> Result<(), String> {
    match shards {
        Some(shards) if !(1..=MAX_SHARDS).contains(&shards) => Err(format!("choose 1 to {MAX_SHARDS} shards")),
        Some(_) if protocol != ProtocolKind::Raft || !has_no_observers_or_agents => {
            Err("a sharded cluster requires raft and does not support observers or agents; remove these settings"
                .into())
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks that a joining node lists all nodes that joined before it.
///
/// Those nodes do not know the new one, so an unlisted one would never be connected to it. The cluster would seem
/// healthy until one of the two became the leader. A server's list is generated, and its regions leave gaps in the IDs.
fn check_earlier_joiners(config: &Config) -> Result<(), ConfigError> {
    let cluster = &config.cluster;
    let node_id = config.node.id;
    if cluster.is_initial_member(node_id) {
        return Ok(());
    }
    let initial_members = cluster.members.iter().filter(|member| member.role != InitialRole::Joining);
    let last_initial_id = initial_members.map(|member| member.id).max().unwrap_or_default();
    require(
        node_id > last_initial_id,
        "node.id",
        format!("{node_id} joins later, so give it the next unused ID after {last_initial_id}"),
    )?;
    for earlier in (last_initial_id.0 + 1..node_id.0).map(NodeId) {
        let problem = format!(
            "{node_id} could not connect to {earlier}, which is not listed; list it as joining even if it was removed, \
             or use the ID {earlier} if that is unused"
        );
        require(cluster.member(earlier).is_some(), "cluster.member", problem)?;
    }
    Ok(())
}

pub(super) fn local_member(cluster: &Cluster, id: NodeId) -> Result<&Member, ConfigError> {
    let not_a_member =
        || ConfigError::new("node.id", format!("{id} is not a member; list the node itself among the members"));
    cluster.member(id).ok_or_else(not_a_member)
}

/// Unwraps the value of a key that this node needs, although the file format does not.
pub(super) fn required<T>(value: Option<T>, key: &str) -> Result<T, ConfigError> {
    let name = key.rsplit('.').next().unwrap_or(key);
    value.ok_or_else(|| ConfigError::new(key, read::missing_key(name)))
}

fn require(condition: bool, key: &str, problem: impl ToString) -> Result<(), ConfigError> {
    if condition { Ok(()) } else { Err(ConfigError::new(key, problem)) }
}

fn reject_zero(key: &str, is_zero: bool) -> Result<(), ConfigError> {
    require(!is_zero, key, format!("{key} is zero; raise it, or remove it to get the default"))
}

fn check_members(cluster: &Cluster) -> Result<(), ConfigError> {
    for (index, member) in cluster.members.iter().enumerate() {
        let key_of = |name| format!("cluster.member.{index}.{name}");
        let Member { id, peer, .. } = member;
        require(
            (1..=MAX_NODE_ID).contains(&id.0),
            &key_of("id"),
            format!("{id} is out of range; use 1 to {MAX_NODE_ID}"),
        )?;
        let Some((_, port)) = split_address(peer) else {
            return Err(ConfigError::new(key_of("peer"), format!("\"{peer}\" is not an address; expected host:port")));
        };
        let problem = format!("peers cannot connect to port 0; specify the port of {id}");
        require(port != 0 || cluster.members.len() == 1, &key_of("peer"), problem)?;

        for earlier in &cluster.members[..index] {
            let earlier_id = earlier.id;
            require(*id != earlier_id, &key_of("id"), format!("{id} is listed twice; give each member its own id"))?;
            let problem = format!("{id} has the key of {earlier_id}; give each member its own key");
            require(member.key.is_none() || member.key != earlier.key, &key_of("key"), problem)?;
            // A replacement may take over the address of a lost node, which stays in the list.
            let may_replace = member.role == InitialRole::Joining || earlier.role == InitialRole::Joining;
            let problem = format!("{id} has the address of {earlier_id}; give each member its own address");
            require(may_replace || !peer.eq_ignore_ascii_case(&earlier.peer), &key_of("peer"), problem)?;
        }

        let is_short_enough = member.zone.as_ref().is_none_or(|zone| zone.len() <= MAX_ZONE_BYTES);
        require(
            is_short_enough,
            &key_of("zone"),
            format!("the zone's name is too long; use at most {MAX_ZONE_BYTES} bytes"),
        )?;
    }
    let has_voters = !cluster.with_role(InitialRole::Voter).is_empty();
    require(has_voters, "cluster.member", "the cluster has no voters; list its initial voters with the role voter")
}

fn check_member_keys(cluster: &Cluster) -> Result<(), ConfigError> {
    let protocol = cluster.protocol;
    for (index, member) in cluster.members.iter().enumerate() {
        let location = format!("cluster.member.{index}.key");
        let id = member.id;
        if let Some(certificate) = &member.certificate {
            let problem =
                format!("the certificate is for another node or authority; use the one that was issued to {id}");
            require(tls::certified_key(certificate, id, cluster.id).is_some(), &location, problem)?;
        }
        if protocol.is_byzantine() && member.role == InitialRole::Voter {
            let problem = format!("{protocol} needs the key of the initial voter {id}; use `Member::with_certificate`");
            require(member.key.is_some(), &location, problem)?;
        }
    }
    Ok(())
}

fn check_signers(config: &NodeConfig) -> Result<(), ConfigError> {
    let signers = &config.server.security.signers;
    for (index, signer) in signers.iter().enumerate() {
        let is_unique =
            signers.iter().take(index).all(|earlier| earlier.subject != signer.subject && earlier.key != signer.key);
        let problem = "this signer has a duplicate subject or key; give each signer its own";
        require(is_unique, &format!("federation.security.signers.{index}"), problem)?;
    }
    Ok(())
}

fn check_regions(cluster: &Cluster) -> Result<(), ConfigError> {
    cluster.regions.check(cluster.agents.is_some()).map_err(|problem| ConfigError::new("cluster.regions", problem))?;
    let is_voter = |gateway| cluster.member(gateway).is_some_and(|member| member.role == InitialRole::Voter);
    let are_regions_complete =
        cluster.regions.gateways().all(|gateway| is_voter(gateway) && !cluster.region_voters(gateway).is_empty());
    require(
        are_regions_complete,
        "cluster.regions",
        "each region needs a voting gateway and at least one other voter; list all members",
    )
}

fn check_identity(config: &Config) -> Result<(), ConfigError> {
    let id = config.node.id;
    let listed_key = local_member(&config.cluster, id)?.key;
    let problem = format!("this is not the key that the members list for {id}; use the node's own key");
    require(listed_key.is_none_or(|key| key == config.credentials.key.public()), "credentials.key", problem)?;
    config.credentials.check(id, config.cluster.id)
}

fn check_numbers(config: &Config) -> Result<(), ConfigError> {
    let Config { node, consensus, .. } = config;
    let zero_checks = [
        ("node.segment_bytes", node.segment_bytes == Some(0)),
        ("consensus.election_timeout", consensus.election_timeout == Some(Duration::ZERO)),
        ("consensus.heartbeat", consensus.heartbeat == Some(Duration::ZERO)),
        ("consensus.request_timeout", consensus.request_timeout == Some(Duration::ZERO)),
        ("consensus.snapshot_threshold", consensus.snapshot_threshold == Some(0)),
        ("consensus.snapshot_bytes", consensus.snapshot_bytes == Some(0)),
    ];
    for (key, is_zero) in zero_checks {
        reject_zero(key, is_zero)?;
    }
    let is_supported = node.max_format.is_none_or(|format| format >= OLDEST_FORMAT);
    let advice = format!("node.max_format is below {OLDEST_FORMAT}; raise it, or remove it to get the default");
    require(is_supported, "node.max_format", advice)
}

fn check_timeouts(consensus: &Consensus) -> Result<(), ConfigError> {
    let timers =
        [("consensus.election_timeout", consensus.election_timeout), ("consensus.heartbeat", consensus.heartbeat)];
    for (key, duration) in timers {
        let is_in_range = duration.is_none_or(|duration| (MIN_TIMEOUT..=MAX_DURATION).contains(&duration));
        require(is_in_range, key, format!("{key} is out of range; use 1ms to 3650d"))?;
    }
    let (default_timeout, _) = raft::Config::of(consensus.profile, Vec::new(), AllOn).election_timeout;
    let timeout = consensus.election_timeout.unwrap_or(Duration::from_micros(default_timeout.0));
    let problem = format!("heartbeat is not below election_timeout, which is {timeout:?}; use a third of it or less");
    require(consensus.heartbeat.is_none_or(|heartbeat| heartbeat < timeout), "consensus.heartbeat", problem)
}
