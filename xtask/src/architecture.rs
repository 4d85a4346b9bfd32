//! Checks the repository's architecture rules.
//!
//! Covers only what the compiler and lints cannot: allowed dependencies between crates and modules, and the
//! existence of STATUS.md. Clocks, hash maps and printing in core and lab are banned by their `clippy.toml`.

use crate::{cycles, paths};
use anyhow::{Context as _, Result, bail};
use serde_json::Value;

/// The workspace crates that each crate may depend on. Unlisted crates are unrestricted.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("quorumscope-base", &[]),
    ("quorumscope-bft", &["quorumscope-base"]),
    ("quorumscope-machine", &["quorumscope-base", "quorumscope-bft"]),
    ("quorumscope-testing", &["quorumscope-base", "quorumscope-bft", "quorumscope-machine"]),
    ("quorumscope-raft", &["quorumscope-base"]),
    ("quorumscope-paxos", &["quorumscope-base"]),
    ("quorumscope-pbft", &["quorumscope-base", "quorumscope-bft"]),
    ("quorumscope-hotstuff", &["quorumscope-base", "quorumscope-bft"]),
    ("quorumscope-hybrid", &["quorumscope-base", "quorumscope-bft", "quorumscope-pbft"]),
    (
        "quorumscope-core",
        &[
            "quorumscope-base",
            "quorumscope-bft",
            "quorumscope-machine",
            "quorumscope-raft",
            "quorumscope-paxos",
            "quorumscope-pbft",
            "quorumscope-hotstuff",
            "quorumscope-hybrid",
        ],
    ),
    ("quorumscope-lab", &["quorumscope-core"]),
    ("quorumscope-lesson", &[]),
    ("quorumscope-maelstrom", &["quorumscope-core", "quorumscope-lab"]),
    ("quorumscope-analysis", &["quorumscope-core", "quorumscope-lab", "quorumscope-maelstrom"]),
    ("quorumscope-federation", &["quorumscope-core"]),
    ("quorumscope-federation-lab", &["quorumscope-core", "quorumscope-federation", "quorumscope-lesson"]),
    ("quorumscope-catalogue", &["quorumscope-core", "quorumscope-lab", "quorumscope-lesson"]),
    ("quorumscope-wasm", &["quorumscope-core", "quorumscope-lab", "quorumscope-catalogue"]),
    ("quorumscope-figure", &["quorumscope-core", "quorumscope-lab", "quorumscope-lesson", "quorumscope-catalogue"]),
    ("quorumscope-web", &["quorumscope-core", "quorumscope-lab", "quorumscope-figure"]),
    (
        "quorumscope-analysis-page",
        &["quorumscope-core", "quorumscope-lab", "quorumscope-figure", "quorumscope-analysis"],
    ),
    ("quorumscope-tabs", &["quorumscope-core"]),
    ("quorumscope-tab", &["quorumscope-core", "quorumscope-figure", "quorumscope-tabs"]),
    ("quorumscope-relay", &["quorumscope-core", "quorumscope-tabs"]),
    ("quorumscope-node", &["quorumscope-core"]),
    ("quorumscope-server", &["quorumscope-core", "quorumscope-tabs", "quorumscope-node"]),
    (
        "quorumscope-federation-server",
        &["quorumscope-core", "quorumscope-federation", "quorumscope-node", "quorumscope-server"],
    ),
    ("quorumscope-serve", &["quorumscope-core", "quorumscope-tabs", "quorumscope-relay", "quorumscope-server"]),
    (
        "quorumscope",
        &[
            "quorumscope-core",
            "quorumscope-lab",
            "quorumscope-figure",
            "quorumscope-serve",
            "quorumscope-server",
            "quorumscope-relay",
            "quorumscope-analysis",
            "quorumscope-maelstrom",
            "quorumscope-federation",
            "quorumscope-federation-lab",
            "quorumscope-federation-server",
        ],
    ),
    ("xtask", &[]),
];

/// Reports all rule violations at once.
pub fn check() -> Result<()> {
    let metadata = paths::output(&mut paths::cargo(&["metadata", "--locked", "--no-deps", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_slice(&metadata)?;
    let mut violations = forbidden_dependencies(&metadata)?;
    violations.extend(cycles::find_violations(&paths::root())?);
    if !paths::root().join("STATUS.md").exists() {
        violations.push("STATUS.md is missing: it lists what exists and what does not".into());
    }
    if !violations.is_empty() {
        bail!("{}", violations.join("\n"));
    }
    Ok(())
}

fn forbidden_dependencies(metadata: &Value) -> Result<Vec<String>> {
    let mut violations = Vec::new();
    for package in metadata["packages"].as_array().context("cargo metadata lists no packages")? {
        let name = package["name"].as_str().context("a package has no name")?;
        let Some((_, allowed)) = ALLOWED_DEPENDENCIES.iter().find(|(restricted, _)| *restricted == name) else {
            continue;
        };
        for dependency in package["dependencies"].as_array().context("a package lists no dependencies")? {
            let dependency_name = dependency["name"].as_str().context("a dependency has no name")?;
            if dependency["path"].is_string() && dependency["kind"] != "dev" && !allowed.contains(&dependency_name) {
                violations.push(format!(
                    "{name} may not depend on {dependency_name}: see the dependency rules in xtask/src/architecture.rs"
                ));
            }
        }
    }
    Ok(violations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn violations_of(from: &str, to: &str, kind: Value) -> Vec<String> {
        let dependency = json!({ "name": to, "path": "/somewhere", "kind": kind });
        let metadata = json!({ "packages": [{ "name": from, "dependencies": [dependency] }] });
        forbidden_dependencies(&metadata).expect("the metadata is complete")
    }

    #[test]
    fn core_cannot_depend_on_lab() {
        assert_eq!(violations_of("quorumscope-core", "quorumscope-lab", Value::Null).len(), 1);
        assert!(violations_of("quorumscope-lab", "quorumscope-core", Value::Null).is_empty());
    }

    #[test]
    fn dev_dependencies_are_unrestricted() {
        assert!(violations_of("quorumscope-relay", "quorumscope-node", json!("dev")).is_empty());
    }
}
