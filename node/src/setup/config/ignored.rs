//! Rejects settings that would have no effect on this node.
//!
//! An operator who sets a key expects it to take effect, so it is an error instead of being silently ignored.

use super::file::NodeFile;
use super::{Cluster, Config, ConfigError, InitialRole, NodeConfig, ProtocolKind, Server};

const APPLICATION_NODE: &str = "an application's node";
const NO_API_REASON: &str = "has no REST API";

/// A key, whether it is set without effect, and the reason.
type IgnoredSetting<'a> = (&'a str, bool, &'static str);

/// Rejects observers under a protocol that has none.
pub(super) fn check_observers(cluster: &Cluster) -> Result<(), ConfigError> {
    let protocol = cluster.protocol;
    if protocol.is_byzantine()
        && let Some(index) = cluster.members.iter().position(|member| member.role == InitialRole::Observer)
    {
        let problem =
            format!("the role observer has no effect: {protocol} sends nothing to observers; run voters only");
        return Err(ConfigError::new(format!("cluster.member.{index}.role"), problem));
    }
    Ok(())
}

/// Rejects the `[consensus]` settings that the node's protocol ignores.
pub(super) fn check_for_protocol(config: &Config) -> Result<(), ConfigError> {
    let consensus = &config.consensus;
    let protocol = config.cluster.protocol;
    let checkpoint_reason = "takes its snapshots at fixed checkpoints";
    let settings = [
        (
            "consensus.snapshot_threshold",
            protocol.is_byzantine() && consensus.snapshot_threshold.is_some(),
            checkpoint_reason,
        ),
        ("consensus.snapshot_bytes", protocol.is_byzantine() && consensus.snapshot_bytes.is_some(), checkpoint_reason),
        (
            "consensus.heartbeat",
            protocol == ProtocolKind::HotStuff && consensus.heartbeat.is_some(),
            "sends no heartbeats",
        ),
    ];
    reject_first(&format!("a {protocol} node"), &settings)
}

/// Rejects the servers' settings in an application's `[cluster]` section.
pub(super) fn check_cluster_for_application(cluster: &Cluster) -> Result<(), ConfigError> {
    let settings = [
        ("cluster.shards", cluster.shards.is_some(), "runs a single group"),
        ("cluster.agents", cluster.agents.is_some(), "runs no agents"),
        ("cluster.regions", !cluster.regions.0.is_empty(), "runs a single group"),
        ("cluster.signed_writes_only", cluster.signed_writes_only, NO_API_REASON),
        ("cluster.client_authority", cluster.client_authority.is_some(), NO_API_REASON),
        ("cluster.name", !cluster.name.is_empty(), "takes its name from the state machine"),
    ];
    reject_first(APPLICATION_NODE, &settings)?;
    for (index, member) in cluster.members.iter().enumerate() {
        let key = format!("cluster.member.{index}.api");
        reject_first(APPLICATION_NODE, &[(&key, member.api.is_some(), NO_API_REASON)])?;
    }
    Ok(())
}

/// Rejects the servers' settings in the other sections of an application's file.
pub(super) fn check_file_for_application(file: &NodeFile) -> Result<(), ConfigError> {
    let NodeFile { node, federation, telemetry, relay, .. } = file;
    let has_signers = federation.as_ref().is_some_and(|federation| !federation.security.signers.is_empty());
    let settings = [
        ("node.key_file", node.key_file.is_some(), "reads credentials.key"),
        ("node.listen_api", node.listen_api.is_some(), NO_API_REASON),
        ("node.allow_faults", node.allow_faults, NO_API_REASON),
        ("node.emulated_latency", node.emulated_latency.is_some(), "does not emulate latency"),
        ("federation.security.signers", has_signers, NO_API_REASON),
        ("telemetry.otlp_endpoint", telemetry.otlp_endpoint.is_some(), "has no OTLP exporter"),
        ("telemetry.sample_one_in", telemetry.sample_one_in.is_some(), "has no OTLP exporter"),
        ("relay.tabs_host", relay.tabs_host.is_some(), "does not accept tabs"),
        ("relay.tabs_url", relay.tabs_url.is_some(), "does not accept tabs"),
    ];
    reject_first(APPLICATION_NODE, &settings)
}

/// Rejects the settings that this kind of server ignores.
pub(super) fn check_for_server(config: &NodeConfig) -> Result<(), ConfigError> {
    let Config { cluster, node, .. } = &config.library;
    let Server { emulated_latency, security, telemetry, relay, .. } = &config.server;
    let protocol = cluster.protocol;
    let has_groups = cluster.shards.is_some() || cluster.agents.is_some();
    let node_kind = match (cluster.shards, cluster.agents) {
        (Some(_), _) => "a sharded node".into(),
        (None, Some(_)) => "a federation's node".into(),
        (None, None) => format!("a {protocol} node"),
    };
    let has_signers = !security.signers.is_empty();
    let has_sampling = telemetry.sample_one_in.is_some();
    let has_zone = !cluster.regions.0.is_empty() || cluster.member(node.id).is_some_and(|member| member.zone.is_some());
    let settings = [
        (
            "cluster.client_authority",
            cluster.client_authority.is_some() && !protocol.is_byzantine(),
            "does not serve verifying clients",
        ),
        (
            "cluster.signed_writes_only",
            cluster.signed_writes_only && cluster.client_authority.is_none(),
            "accepts no signed requests without client_authority",
        ),
        ("relay.url", has_groups && relay.url.is_some(), "does not report to a relay"),
        ("relay.token_file", has_groups && relay.token_file.is_some(), "does not report to a relay"),
        (
            "relay.tabs_host",
            relay.tabs_host.is_some() && !config.is_plain_raft(),
            "does not accept tabs, which run a single Raft group",
        ),
        ("federation.security.signers", has_groups && has_signers, "accepts tokens but not signed proposals"),
        (
            "telemetry.sample_one_in",
            has_sampling && telemetry.otlp_endpoint.is_none(),
            "does not create spans without otlp_endpoint",
        ),
        ("node.emulated_latency", emulated_latency.is_some() && !has_zone, "does not emulate latency without a zone"),
        ("node.manual_activation", node.manual_activation, "runs no application's state machine"),
        ("relay.allow_faults", relay.allow_faults, "accepts faults only with node.allow_faults"),
    ];
    reject_first(&node_kind, &settings)
}

fn reject_first(node_kind: &str, settings: &[IgnoredSetting<'_>]) -> Result<(), ConfigError> {
    match settings.iter().find(|(_, is_ignored, _)| *is_ignored) {
        Some((key, _, reason)) => {
            Err(ConfigError::new(*key, format!("{key} has no effect: {node_kind} {reason}; remove it")))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
#[test]
fn config_rejects_exactly_the_ineffective_settings() {
    use crate::setup::keys::{self, ClusterPlan};

    let agents = Some(super::Capacity { cpu_milli: 1, memory_mib: 1 });
    let plan_for = |protocol| ClusterPlan { protocol, ..ClusterPlan::default() };
    let ignored_by_groups: &[&str] = &["relay.url", "signers"];
    let cases: [(ClusterPlan, &[&str]); 7] = [
        (plan_for(ProtocolKind::Raft), &[]),
        (plan_for(ProtocolKind::Paxos), &[]),
        (plan_for(ProtocolKind::Pbft), &["snapshot_threshold", "snapshot_bytes"]),
        (plan_for(ProtocolKind::Hybrid), &["snapshot_threshold", "snapshot_bytes"]),
        (plan_for(ProtocolKind::HotStuff), &["snapshot_threshold", "snapshot_bytes", "heartbeat"]),
        (ClusterPlan { shards: Some(2), ..ClusterPlan::default() }, ignored_by_groups),
        (ClusterPlan { agents, ..ClusterPlan::default() }, ignored_by_groups),
    ];
    let settings: [(&str, &[(&str, &str)]); 8] = [
        ("relay.url", &[("RELAY_URL", "ws://a:1"), ("RELAY_TOKEN_FILE", "token")]),
        ("sample_one_in", &[("TELEMETRY_SAMPLE_ONE_IN", "5"), ("TELEMETRY_OTLP_ENDPOINT", "http://a:1")]),
        ("otlp_endpoint", &[("TELEMETRY_OTLP_ENDPOINT", "http://a:1")]),
        ("snapshot_threshold", &[("CONSENSUS_SNAPSHOT_THRESHOLD", "5")]),
        ("snapshot_bytes", &[("CONSENSUS_SNAPSHOT_BYTES", "5")]),
        ("heartbeat", &[("CONSENSUS_HEARTBEAT", "5ms")]),
        ("emulated_latency", &[("NODE_EMULATED_LATENCY", "5ms")]),
        ("without otlp_endpoint", &[("TELEMETRY_SAMPLE_ONE_IN", "5")]),
    ];

    for (plan, ignored) in cases {
        let dir = tempfile::tempdir().unwrap();
        let path = keys::generate(dir.path(), &ClusterPlan { nodes: 1, ..plan }).unwrap().remove(0);
        for (position, (key, variables)) in settings.into_iter().enumerate() {
            let environment =
                variables.iter().map(|(name, value)| (format!("QUORUMSCOPE_{name}"), (*value).to_owned()));
            let error = NodeConfig::load_with(&path, environment).err();
            // The last two settings lack a prerequisite, so every kind of node rejects them.
            let lacks_prerequisite = position >= settings.len() - 2;
            assert_eq!(error.is_some(), lacks_prerequisite || ignored.contains(&key), "{key}: {error:?}");
            if let Some(error) = error {
                let (first_variable, _) = variables[0];
                assert!(error.location.ends_with(first_variable), "{error}");
                assert!(error.problem.contains("has no effect"), "{error}");
            }
        }

        let plan_with_observer = ClusterPlan { observers: 1, protocol: plan.protocol, ..ClusterPlan::default() };
        assert_eq!(
            keys::generate(&dir.path().join("more"), &plan_with_observer).is_err(),
            plan.protocol.is_byzantine()
        );

        let signers =
            format!("signers = [{{ subject = 'b', key = '{}', allow = [], prefixes = [] }}]", "ab".repeat(32));
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap() + &signers).unwrap();
        assert_eq!(NodeConfig::load_with(&path, []).is_err(), ignored.contains(&"signers"));
    }
}
