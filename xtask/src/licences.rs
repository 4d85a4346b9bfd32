//! Checks that all dependencies can be distributed under the project's licence.
//!
//! The declared licences of all dependencies for the host and wasm targets are compared with the allowlist in
//! `deny.toml`, and so are those of the npm packages that are bundled into the page. cargo-deny checks only the former,
//! and takes minutes to build.

use crate::paths;
use anyhow::{Context as _, Result, bail};
use serde::Deserialize;
use serde_json::{Value, json};
use spdx::{Expression, ParseMode};

/// The table `licenses` of `deny.toml`.
#[derive(Deserialize)]
struct Policy {
    allow: Vec<String>,
    exceptions: Vec<Exception>,
}

/// Further licences that one package may have.
#[derive(Deserialize)]
struct Exception {
    #[serde(rename = "crate")]
    package: String,
    allow: Vec<String>,
}

impl Policy {
    fn read() -> Result<Self> {
        #[derive(Deserialize)]
        struct DenyFile {
            licenses: Policy,
        }
        let text = std::fs::read_to_string(paths::root().join("deny.toml"))?;
        Ok(toml::from_str::<DenyFile>(&text).context("cannot read deny.toml")?.licenses)
    }

    fn violation(&self, package: &Value) -> Option<String> {
        let name = package["name"].as_str().unwrap_or("a package without a name");
        let licence = package["license"].as_str().unwrap_or("no licence");
        let exceptions = self.exceptions.iter().filter(|exception| exception.package == name);
        let allowed: Vec<_> = self.allow.iter().chain(exceptions.flat_map(|exception| &exception.allow)).collect();
        let is_allowed = Expression::parse_mode(licence, ParseMode::LAX).is_ok_and(|expression| {
            expression.evaluate(|part| part.license.id().is_some_and(|id| allowed.iter().any(|name| *name == id.name)))
        });
        (!is_allowed).then(|| format!("{name}: `{licence}` is not allowed by deny.toml"))
    }
}

/// Reports every package with a disallowed licence.
pub fn check() -> Result<()> {
    let rustc_version = String::from_utf8(paths::output(std::process::Command::new("rustc").arg("-vV"))?)?;
    let host = rustc_version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .context("the output of `rustc -vV` has no host")?;
    let arguments = ["metadata", "--locked", "--all-features", "--format-version", "1", "--filter-platform"];
    let mut command = paths::cargo(&arguments);
    command.args([host, "--filter-platform", "wasm32-unknown-unknown"]);
    let metadata: Value = serde_json::from_slice(&paths::output(&mut command)?)?;

    let mut packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?.clone();
    let npm_lock = std::fs::read(paths::root().join("xtask/package-lock.json"))?;
    packages.extend(bundled_packages(&serde_json::from_slice(&npm_lock)?)?);

    let policy = Policy::read()?;
    let rejected: Vec<String> = packages.iter().filter_map(|package| policy.violation(package)).collect();
    if !rejected.is_empty() {
        bail!("{}", rejected.join("\n"));
    }
    eprintln!("{} packages, each with an allowed licence", packages.len());
    Ok(())
}

/// The name and the licence of each package in an npm lock file that is not only a development tool.
fn bundled_packages(lock: &Value) -> Result<Vec<Value>> {
    let packages = lock["packages"].as_object().context("xtask/package-lock.json lists no packages")?;
    let shipped = packages.iter().filter(|(path, package)| !path.is_empty() && package["dev"] != true);
    Ok(shipped.map(|(path, package)| json!({ "name": path, "license": package["license"] })).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn licence_check_evaluates_spdx_expressions() {
        let policy = Policy::read().unwrap();
        let is_rejected = |licence: &str| policy.violation(&json!({ "name": "a", "license": licence })).is_some();
        assert!(!is_rejected("MIT/Apache-2.0"));
        assert!(!is_rejected("GPL-3.0-only OR MIT"));
        assert!(is_rejected("MIT AND GPL-3.0-only"));
        assert!(is_rejected("words that are no licence"));
    }

    #[test]
    fn exception_covers_one_package_and_licence() {
        let policy = Policy::read().unwrap();
        let is_rejected =
            |name: &str, licence: &str| policy.violation(&json!({ "name": name, "license": licence })).is_some();
        assert!(!is_rejected("option-ext", "MPL-2.0"));
        assert!(is_rejected("option-ext", "GPL-3.0-only"));
        assert!(is_rejected("another", "MPL-2.0"));
    }

    #[test]
    fn licence_check_covers_bundled_npm_packages() {
        let tool = json!({ "dev": true, "license": "MPL-2.0" });
        let shipped = json!({ "license": "GPL-3.0-only" });
        let packages = bundled_packages(&json!({ "packages": { "": {}, "tool": tool, "shipped": shipped } })).unwrap();
        let policy = Policy::read().unwrap();
        let rejected: Vec<String> = packages.iter().filter_map(|package| policy.violation(package)).collect();
        assert!(matches!(&rejected[..], [only] if only.starts_with("shipped: ")), "{rejected:?}");
    }
}
