//! Recovery advice for an operator whose node has lost its store.
//!
//! The steps depend on the kind of cluster, so storage errors state only what happened. `steps_for` is the single table
//! of recovery steps, used by both the errors of `quorumscope node` and the hints of `config add-node`.

use quorumscope_core::types::NodeId;

use crate::setup::config::{Cluster, ProtocolKind};
use crate::setup::kind::ClusterKind;

/// The recovery steps for one kind of cluster, as `quorumscope` subcommands. `OLD` and `NEW` stand for the node IDs.
struct RecoverySteps {
    /// The commands to run before creating the new node.
    prepare: &'static [&'static str],
    /// The commands that format the new node's data directory.
    format: &'static [&'static str],
    /// The commands that make the running node a voter.
    admit: &'static [&'static str],
    /// The commands to run instead of `admit` if the node replaces another.
    replace: &'static [&'static str],
    /// The fallback if the remaining nodes do not form a quorum.
    last_resort: &'static str,
}

const RESTORE_ADVICE: &str = "restore a backup into a new cluster";

fn steps_for(kind: ClusterKind) -> RecoverySteps {
    let learner_steps = RecoverySteps {
        prepare: &[],
        format: &["node --init"],
        admit: &["admin add NEW", "admin promote NEW"],
        replace: &["admin add NEW", "admin promote NEW", "admin remove OLD"],
        last_resort: RESTORE_ADVICE,
    };
    match kind {
        ClusterKind::KeyValue(ProtocolKind::Raft | ProtocolKind::Paxos) => RecoverySteps {
            last_resort: "retire the survivors with `node --retire`, or restore a backup",
            ..learner_steps
        },
        ClusterKind::KeyValue(ProtocolKind::Pbft | ProtocolKind::HotStuff | ProtocolKind::Hybrid) => {
            RecoverySteps { admit: &["admin add NEW"], replace: &["admin add NEW --replaces OLD"], ..learner_steps }
        }
        ClusterKind::Shards => RecoverySteps {
            prepare: &["admin remove OLD"],
            admit: &["admin add NEW"],
            replace: &["admin add NEW"],
            ..learner_steps
        },
        ClusterKind::Federation => RecoverySteps {
            prepare: &["federation demote OLD", "federation leave OLD"],
            format: &["federation invite", "federation join"],
            admit: &["federation promote NEW"],
            replace: &["federation promote NEW"],
            last_resort: RESTORE_ADVICE,
        },
    }
}

/// Returns the `quorumscope` subcommands that make a new, running node a voter.
#[must_use]
pub fn admission_commands(kind: ClusterKind, new_node: NodeId) -> Vec<String> {
    steps_for(kind).admit.iter().map(|command| command.replace("NEW", &new_node.to_string())).collect()
}

/// Returns recovery advice for a node whose store is corrupt or lost, for appending to an error after a semicolon.
#[must_use]
pub fn remedy(cluster: &Cluster, lost_node: NodeId) -> String {
    let RecoverySteps { prepare, format, replace, last_resort, .. } = steps_for(cluster.kind());
    if cluster.regions.is_gateway(lost_node) {
        return format!("a gateway cannot be replaced, so make a backup with the other gateways and {RESTORE_ADVICE}");
    }
    let format_commands = |commands: &[&[&str]]| {
        let quoted = commands.concat().into_iter().map(|command| format!("`{command}`"));
        quoted.collect::<Vec<_>>().join(", ").replace("OLD", &lost_node.to_string())
    };
    format!(
        "replace {lost_node} with a node under a new id: run {}, start that node, and run {}. If the other nodes do not \
         form a quorum, {last_resort}",
        format_commands(&[prepare, &["config add-node"], format]),
        format_commands(&[replace]),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::config::{Capacity, NodeConfig, Regions};
    use crate::setup::keys::{self, ClusterPlan};
    use crate::storage::disk::Damage;
    use crate::storage::store::StoreError;

    const AGENTS: Option<Capacity> = Some(Capacity { cpu_milli: 1, memory_mib: 1 });

    fn generate_cluster(plan: &ClusterPlan) -> Cluster {
        let dir = tempfile::tempdir().unwrap();
        NodeConfig::load_with(&keys::generate(dir.path(), plan).unwrap()[0], []).unwrap().cluster.clone()
    }

    #[test]
    fn advice_matches_cluster_kind() {
        for kind in ClusterKind::ALL {
            let (plan, expected): (_, &[&str]) = match kind {
                ClusterKind::KeyValue(protocol) => (
                    ClusterPlan { protocol, ..ClusterPlan::default() },
                    match protocol {
                        ProtocolKind::Raft | ProtocolKind::Paxos => {
                            &["--init", "admin add", "admin promote", "admin remove n2", "--retire"]
                        }
                        _ => &["--init", "admin add", "--replaces n2"],
                    },
                ),
                ClusterKind::Shards => (
                    ClusterPlan { shards: Some(2), ..ClusterPlan::default() },
                    &["--init", "admin add", "admin remove n2"],
                ),
                ClusterKind::Federation => {
                    (ClusterPlan { agents: AGENTS, ..ClusterPlan::default() }, &["federation join", "demote n2"])
                }
            };

            let advice = remedy(&generate_cluster(&plan), NodeId(2)) + &admission_commands(kind, NodeId(9)).join(" ");
            let phrases = ["--init", "admin add", "admin promote", "admin remove n2", "--replaces n2", "--retire"];
            let phrases = phrases.into_iter().chain(["federation join", "demote n2", "repair"]);
            assert_eq!(
                phrases.filter(|phrase| advice.contains(phrase)).collect::<Vec<_>>(),
                expected,
                "{kind}: {advice}"
            );
            assert!(advice.contains("config add-node"), "{advice}");
            assert!(advice.contains("restore a backup"), "{advice}");
            assert!(advice.ends_with("n9"), "{advice}");
        }
    }

    #[test]
    fn gateway_advice_is_restore_not_replace() {
        let regions = Regions(["a", "b", "c"].map(String::from).into());
        let advice = remedy(
            &generate_cluster(&ClusterPlan { nodes: 1, agents: AGENTS, regions, ..ClusterPlan::default() }),
            NodeId(1),
        );
        assert!(!advice.contains("config add-node") && advice.contains("restore a backup"), "{advice}");
    }

    #[test]
    fn store_errors_contain_no_recovery_advice() {
        let damage = Damage {
            detail: "a hole".into(),
            cluster: 1,
            node: NodeId(1),
            term: Default::default(),
            vote: None,
            promise: Default::default(),
            last: Default::default(),
            has_peers: true,
        };
        let lost_tail = StoreError::LostTail { found: 1, synced: 2 };
        for error in
            [StoreError::NotFormatted, lost_tail, StoreError::Damaged(damage), StoreError::Unusable("a hole".into())]
        {
            let message = error.to_string();
            assert!(error.is_loss(), "{message}");
            for phrase in ["replace", "peer", "--init"] {
                assert!(!message.contains(phrase), "{message}");
            }
        }
    }
}
