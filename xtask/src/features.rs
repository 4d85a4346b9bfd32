//! Checks that only the executable's features reach `extras/`, and that native builds share one feature set.
//!
//! Cargo unifies features over the selected packages only, so each `-p` could compile its own copy of the core. The
//! package `xtask/features` depends on the libraries outside `extras/`, with every feature that the workspace enables. A build that
//! selects it as well gets these features, without compiling more. No crate depends on it, so release builds and
//! published crates keep their own features.

use crate::paths;
use anyhow::{Result, ensure};
use std::collections::BTreeSet;

/// The package to select beside the one that is built. It is also a default member of the workspace.
pub const PACKAGE: &str = "workspace-features";

/// Selects the default members and the extras. The wasm tools would add about 200 crates for one short file.
pub const WHOLE_WORKSPACE: [&str; 2] = ["--workspace", "--exclude=wasm-tools"];

/// Selects the library for applications, without its optional features.
pub const MINIMAL_LIBRARY: [&str; 3] = ["-p", "quorumscope-node", "--no-default-features"];

/// The most versions of these crates that the minimal library may build. docs/explanation/decisions/dependencies.md
/// gives the reasons for the duplicates.
const LIBRARY_VERSION_LIMITS: [(&str, usize); 6] = [
    ("curve25519-dalek", 1),
    ("getrandom", 2),
    ("prometheus-client", 0),
    ("rand_core", 2),
    ("rustls-native-certs", 0),
    ("sha2", 1),
];

/// Fails if a default member depends on an extra, if the minimal library has grown, or if a dependency of [`PACKAGE`] has
/// more features in a build of all tests.
pub fn check() -> Result<()> {
    check_extras_are_optional()?;
    check_minimal_library()?;
    let own_features = resolved_features(&["-p", PACKAGE])?;
    let unified_features =
        resolved_features(&[&WHOLE_WORKSPACE[..], &["--features=quorumscope/extras,xtask/run"]].concat())?;
    let mut differences = Vec::new();
    for (package, features) in own_features.difference(&unified_features) {
        // The extras turn on features of our crates, such as `nats`, which other builds should not compile.
        if ["quorumscope-relay ", "quorumscope-server "].iter().any(|name| package.starts_with(name)) {
            continue;
        }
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

fn check_extras_are_optional() -> Result<()> {
    let extras_dir = format!("({}/", paths::root().join("extras").display());
    for (package, _) in resolved_features(&["--target=all"])? {
        ensure!(!package.contains(&extras_dir), "a default member depends on {package}; `cargo tree -i` shows which");
    }
    Ok(())
}

fn check_minimal_library() -> Result<()> {
    let packages = resolved_features(&[&MINIMAL_LIBRARY[..], &["--edges=normal"]].concat())?;
    for (name, limit) in LIBRARY_VERSION_LIMITS {
        let packages = packages.iter().map(|(package, _)| package);
        let versions: BTreeSet<_> = packages.filter(|package| package.split(' ').next() == Some(name)).collect();
        ensure!(versions.len() <= limit, "the library builds {versions:?}, but the limit is {limit} of them");
    }
    Ok(())
}

/// Returns each package in the dependency graph of `selection`, with its enabled features.
fn resolved_features(selection: &[&str]) -> Result<BTreeSet<(String, String)>> {
    let mut command = paths::cargo(&["tree", "--locked", "--color=never", "--prefix=none", "--format={p}|{f}"]);
    let tree = String::from_utf8(paths::output(command.args(selection))?)?;
    let packages = tree.lines().filter_map(|line| line.trim_end_matches(" (*)").split_once('|'));
    Ok(packages.map(|(package, features)| (package.to_owned(), features.to_owned())).collect())
}
