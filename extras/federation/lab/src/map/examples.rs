//! The scenarios that ship with the map page.

use quorumscope_federation::rules::Rule;
use quorumscope_federation::shard;

use crate::agents::named;

/// Each lesson's name, as used in links, and its scenario.
pub const LESSONS: [(&str, &str); 4] = [
    ("declared-dead", include_str!("../../lessons/declared-dead.toml")),
    ("agent-moved", include_str!("../../lessons/agent-moved.toml")),
    ("split-region", include_str!("../../lessons/split-region.toml")),
    ("bad-update", include_str!("../../lessons/bad-update.toml")),
];

/// Three groups of sharded keys, without any step.
pub const SHARDS: &str = "name = \"Keys in many groups\"\nseed = 1\n\n[shards]\ngroups = 3\n";

/// Returns a scenario without steps for a cluster of this size. A quarter of the nodes are edge nodes.
#[must_use]
pub fn sandbox(node_count: u32) -> String {
    let (zone_count, regions) = match node_count {
        0..50 => (3, ""),
        50.. => (5, "regions = [[\"z1\", \"z2\", \"z3\"], [\"z4\", \"z5\"]]\n"),
    };
    let edge_count = node_count / 4 / zone_count * zone_count;
    let mut text = format!(
        "name = \"Agents that survive their machines\"\nseed = 1\nnodes = {node_count}\nzones = {zone_count}\n{regions}\
         voters = {zone_count}\nedges = {edge_count}\n"
    );
    for agent in 0..(node_count / 4).clamp(3, 15) {
        let replicas = if agent % 3 == 1 { "replicas = 2\n" } else { "" };
        let kind = if agent % 3 == 2 && edge_count > 0 { "kind = \"edge\"\n" } else { "" };
        text += &format!("\n[[agent]]\nzone = \"z{}\"\n{replicas}{kind}", agent % zone_count + 1);
    }
    text
}

/// Returns the rules whose witness is a single cluster of counters. The map cannot show a global group or messages.
pub fn rules() -> impl Iterator<Item = &'static Rule> {
    Rule::ALL.iter().filter(|rule| {
        let (script, _) = named::witness(**rule);
        script.regions.is_empty() && script.routes.is_empty()
    })
}

/// Returns a rule's witness with that rule disabled. The run is long enough for the checker to detect a failure to
/// recover.
#[must_use]
pub fn witness(rule: &str) -> String {
    let table = if shard::Rule::ALL.iter().any(|shard_rule| shard_rule.name() == rule) {
        "[shards]"
    } else {
        "until = \"105s\""
    };
    format!("name = \"Without {rule}\"\nrule-off = [\"{rule}\"]\n{table}\nscript = \"{rule}\"\n")
}
