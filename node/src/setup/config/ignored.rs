//! Rejects settings that would have no effect on this node.
//!
//! An operator who sets a key expects it to take effect, so it is an error instead of being silently ignored.

use super::library::Config;
use super::{ConfigError, InitialRole, NodeConfig, ProtocolKind};

impl NodeConfig {
    /// Whether the node runs a single Raft group. Only such nodes accept browser tabs.
    #[must_use]
    pub fn is_plain_raft(&self) -> bool {
        self.cluster.protocol == ProtocolKind::Raft && self.cluster.shards.is_none() && self.cluster.agents.is_none()
    }
}

/// A key, whether it is set without effect, and the reason.
type IgnoredSetting = (&'static str, bool, &'static str);

/// Rejects the settings that the node's protocol ignores.
pub(super) fn check_for_protocol(config: &Config) -> Result<(), ConfigError> {
    let Config { cluster, consensus, .. } = config;
    let protocol = cluster.protocol;
    if protocol.is_byzantine()
        && let Some(index) = cluster.members.iter().position(|member| member.role == InitialRole::Observer)
    {
        let problem =
            format!("the role observer has no effect: {protocol} sends nothing to observers; run voters only");
        return Err(ConfigError::new(format!("cluster.member.{index}.role"), problem));
    }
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

/// Rejects the settings of a server's file that an application's node ignores, except those that every such file has.
pub(super) fn check_for_library(config: &NodeConfig) -> Result<(), ConfigError> {
    let NodeConfig { cluster, node, federation, telemetry, relay, .. } = config;
    let no_api_reason = "has no REST API";
    let settings = [
        ("cluster.shards", cluster.shards.is_some(), "runs a single group"),
        ("cluster.agents", cluster.agents.is_some(), "runs no agents"),
        ("cluster.signed_writes_only", cluster.signed_writes_only, no_api_reason),
        ("node.allow_faults", node.allow_faults, no_api_reason),
        ("node.emulated_latency", node.emulated_latency.is_some(), "does not emulate latency"),
        ("federation.security.signers", !federation.security.signers.is_empty(), no_api_reason),
        ("telemetry.otlp_endpoint", telemetry.otlp_endpoint.is_some(), "has no OTLP exporter"),
        ("relay.tabs_host", relay.tabs_host.is_some(), "does not accept tabs"),
    ];
    reject_first("an application's node", &settings)
}

/// Rejects the settings that this kind of server ignores.
pub(super) fn check_for_server(config: &NodeConfig) -> Result<(), ConfigError> {
    let NodeConfig { cluster, node, telemetry, relay, .. } = config;
    let protocol = cluster.protocol;
    let has_groups = cluster.shards.is_some() || cluster.agents.is_some();
    let node_kind = match (cluster.shards, cluster.agents) {
        (Some(_), _) => "a sharded node".into(),
        (None, Some(_)) => "a federation's node".into(),
        (None, None) => format!("a {protocol} node"),
    };
    let has_signers = !config.federation.security.signers.is_empty();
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
        (
            "node.emulated_latency",
            node.emulated_latency.is_some() && !has_zone,
            "does not emulate latency without a zone",
        ),
    ];
    reject_first(&node_kind, &settings)
}

fn reject_first(node_kind: &str, settings: &[IgnoredSetting]) -> Result<(), ConfigError> {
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
