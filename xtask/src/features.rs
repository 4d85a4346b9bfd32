//! Checks that native builds share one feature set.
//!
//! Cargo unifies features over the selected packages only, so each `-p` could compile its own copy of the core. The
//! package `xtask/features` depends on all our libraries, with every feature that the workspace enables. A build that
//! selects it as well gets these features, without compiling more. No crate depends on it, so release builds and
//! published crates keep their own features.

use crate::paths;
use anyhow::{Result, ensure};
use std::collections::BTreeSet;

/// The package to select beside the one that is built. It is also a default member of the workspace.
pub const PACKAGE: &str = "workspace-features";

/// Fails if a dependency of [`PACKAGE`] has more features in a build of all tests.
pub fn check() -> Result<()> {
    let own_features = resolved_features(&["-p", PACKAGE])?;
    let unified_features = resolved_features(&["--features=xtask/run"])?;
    let mut differences = Vec::new();
    for (package, features) in own_features.difference(&unified_features) {
        for (_, wanted_features) in unified_features.iter().filter(|(other, _)| other == package) {
            differences.push(format!("{package} has [{features}] instead of [{wanted_features}]"));
        }
    }
    ensure!(
        differences.is_empty(),
        "add the missing features to xtask/features/Cargo.toml:\n{}",
        differences.join("\n")
    );
    Ok(())
}

/// Returns each package in the dependency graph of `selection`, with its enabled features.
fn resolved_features(selection: &[&str]) -> Result<BTreeSet<(String, String)>> {
    let mut command = paths::cargo(&["tree", "--locked", "--color=never", "--prefix=none", "--format={p}|{f}"]);
    let tree = String::from_utf8(paths::output(command.args(selection))?)?;
    let packages = tree.lines().filter_map(|line| line.trim_end_matches(" (*)").split_once('|'));
    Ok(packages.map(|(package, features)| (package.to_owned(), features.to_owned())).collect())
}
