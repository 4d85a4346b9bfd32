//! Validates that the settings are consistent with each other.

use std::time::Duration;

use super::{NodeConfig, ProtocolKind, Role};
use crate::storage::disk::OLDEST_FORMAT;

/// A key such as `cluster.member.2.id`, and the problem with its value.
type InvalidSetting = (String, String);

/// A longer delay would keep more messages in flight than a peer's queue holds.
pub(crate) const MAX_LATENCY: Duration = Duration::from_secs(1);

/// The maximum number of shard groups.
pub const MAX_SHARDS: u16 = 64;

/// The zone is sent in the hello, whose size is limited.
pub(crate) const MAX_ZONE_BYTES: usize = 64;

pub(super) fn all(config: &NodeConfig) -> Result<(), InvalidSetting> {
    members(config)?;
    identity(config)?;
    let fits = config.cluster.agents.is_none() || config.cluster.protocol == ProtocolKind::Raft;
    require(fits, "cluster.protocol", "a federation requires raft; change the protocol, or remove [cluster.agents]")?;
    let cluster = &config.cluster;
    let is_plain = cluster.agents.is_none() && cluster.members.iter().all(|member| member.role != Role::Observer);
    check_shards(cluster.shards, cluster.protocol, is_plain).map_err(|reason| ("cluster.shards".into(), reason))?;
    regions(config)?;
    numbers(config)?;
    super::ignored::first(config).map_or(Ok(()), Err)?;
    let (relay, is_url) = (&config.relay, |url: &String| url.starts_with("ws://") || url.starts_with("wss://"));
    let has_relay = relay.tabs_host.is_none() || relay.url.is_some();
    require(has_relay, "tabs_host", "tabs connect through a relay; also set url and token_file in [relay]")?;
    require(
        relay.tabs_url.is_none() || relay.tabs_host.is_some(),
        "tabs_url",
        "tabs_url needs tabs_host; set that too",
    )?;
    require(relay.tabs_url.iter().all(is_url), "tabs_url", "tabs_url must begin with ws:// or wss://")?;
    let paired = config.relay.url.is_some() == config.relay.token_file.is_some();
    require(paired, "relay", "[relay] needs both url and token_file; set both or neither")
}

/// Validates the shard count. `is_plain` means that the cluster has no observers and no agents.
pub(crate) fn check_shards(shards: Option<u16>, protocol: ProtocolKind, is_plain: bool) -> Result<(), String> {
    match shards {
        Some(shards) if !(1..=MAX_SHARDS).contains(&shards) => Err(format!("choose 1 to {MAX_SHARDS} shards")),
        Some(_) if protocol != ProtocolKind::Raft || !is_plain => {
            Err("a sharded cluster requires raft and does not support observers or agents; remove these settings"
                .into())
        }
        Some(_) | None => Ok(()),
    }
}

fn require(holds: bool, key: &str, problem: impl Into<String>) -> Result<(), InvalidSetting> {
    if holds { Ok(()) } else { Err((key.to_owned(), problem.into())) }
}

fn members(config: &NodeConfig) -> Result<(), InvalidSetting> {
    let members = &config.cluster.members;
    for (index, member) in members.iter().enumerate() {
        let key = |name| format!("cluster.member.{index}.{name}");
        for earlier in members.iter().take(index) {
            let (one, other) = (member.id, earlier.id);
            require(one != other, &key("id"), format!("{one} is listed twice; give each member its own id"))?;
            let problem = format!("{one} has the key of {other}; give each member its own key");
            require(member.key != earlier.key, &key("key"), problem)?;
        }
        let short = member.zone.as_ref().is_none_or(|zone| zone.len() <= MAX_ZONE_BYTES);
        require(short, &key("zone"), format!("the zone's name is too long; use at most {MAX_ZONE_BYTES} bytes"))?;
    }
    let voters = config.cluster.with_role(Role::Voter);
    require(
        !voters.is_empty(),
        "cluster.member",
        "the cluster has no voters; set role = \"voter\" for the initial voters",
    )?;
    let signers = &config.federation.security.signers;
    for (index, signer) in signers.iter().enumerate() {
        let new = signers.iter().take(index).all(|other| other.subject != signer.subject && other.key != signer.key);
        let problem = "this signer has a duplicate subject or key; give each signer its own";
        require(new, &format!("federation.security.signers.{index}"), problem)?;
    }
    Ok(())
}

fn regions(NodeConfig { cluster, .. }: &NodeConfig) -> Result<(), InvalidSetting> {
    cluster.regions.check(cluster.agents.is_some()).map_err(|problem| ("cluster.regions".to_owned(), problem))?;
    let votes = |gateway| cluster.member(gateway).is_some_and(|member| member.role == Role::Voter);
    let whole = cluster.regions.gateways().all(|gateway| votes(gateway) && !cluster.region_voters(gateway).is_empty());
    require(
        whole,
        "cluster.regions",
        "each region needs a voting gateway and at least one other voter; list all members",
    )
}

fn identity(config: &NodeConfig) -> Result<(), InvalidSetting> {
    let node = &config.node;
    let Some(own) = config.cluster.member(node.id) else {
        return require(false, "node.id", format!("{} is not a member; add a [[cluster.member]] for it", node.id));
    };
    let problem =
        format!("{} is not the key that [cluster] lists for {}; use its own", node.key_file.display(), node.id);
    require(config.secret.public() == own.key, "node.key_file", problem)?;
    let apart = node.listen_api != node.listen_peer || node.listen_api.port() == 0;
    require(apart, "node.listen_api", "listen_api equals listen_peer; give each its own port")
}

fn numbers(config: &NodeConfig) -> Result<(), InvalidSetting> {
    let (node, consensus) = (&config.node, &config.consensus);
    let zeros = [
        ("node.segment_bytes", node.segment_bytes == Some(0)),
        ("consensus.election_timeout", consensus.election_timeout == Some(Duration::ZERO)),
        ("consensus.heartbeat", consensus.heartbeat == Some(Duration::ZERO)),
        ("consensus.request_timeout", consensus.request_timeout == Some(Duration::ZERO)),
        ("consensus.snapshot_threshold", consensus.snapshot_threshold == Some(0)),
        ("consensus.snapshot_bytes", consensus.snapshot_bytes == Some(0)),
        ("telemetry.sample_one_in", config.telemetry.sample_one_in == Some(0)),
    ];
    for (key, zero) in zeros {
        require(!zero, key, format!("{key} is zero; raise it, or remove it to get the default"))?;
    }
    let is_supported = node.max_format.is_none_or(|format| format >= OLDEST_FORMAT);
    let advice = format!("node.max_format is below {OLDEST_FORMAT}; raise it, or remove it to get the default");
    require(is_supported, "node.max_format", advice)?;
    let timely = consensus.heartbeat.zip(consensus.election_timeout).is_none_or(|(beat, timeout)| beat < timeout);
    require(timely, "consensus.heartbeat", "heartbeat is not below election_timeout; use a third of it or less")?;
    let short = node.emulated_latency.is_none_or(|latency| latency <= MAX_LATENCY);
    require(short, "node.emulated_latency", "emulated_latency is too long; the maximum is 1s")
}
