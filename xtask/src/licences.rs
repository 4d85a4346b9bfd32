//! Checks that all dependencies can be distributed under the project's licence.
//!
//! The declared licences of all dependencies for the host and wasm targets are compared with an allowlist, and so
//! are those of the npm packages that are bundled into the page. Any other package needs an exception with a reason.

use crate::paths;
use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};
use spdx::{Expression, ParseMode};

/// Permissive licences, which require at most that their text is included.
const ALLOWED_LICENCES: [&str; 12] = [
    "0BSD",
    "Apache-2.0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "bzip2-1.0.6",
    "CC0-1.0",
    "CDLA-Permissive-2.0",
    "ISC",
    "MIT",
    "Unicode-3.0",
    "Zlib",
];

/// Packages whose licence is not on the allowlist, each with the reason for the exception.
const EXCEPTIONS: [(&str, &str); 1] =
    [("option-ext", "MPL-2.0, unmodified, and only in a build tool that is not distributed")];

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

    let rejected: Vec<String> = packages.iter().filter_map(licence_violation).collect();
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

fn licence_violation(package: &Value) -> Option<String> {
    let name = package["name"].as_str().unwrap_or("a package without a name");
    let licence = package["license"].as_str().unwrap_or("no licence");
    let is_allowed = Expression::parse_mode(licence, ParseMode::LAX).is_ok_and(|expression| {
        expression.evaluate(|part| ALLOWED_LICENCES.iter().any(|id| part.license.id() == spdx::license_id(id)))
    });
    let is_exception = EXCEPTIONS.iter().any(|(exception, _)| *exception == name);
    if is_allowed || is_exception {
        return None;
    }
    Some(format!("{name}: `{licence}` is not allowed by xtask/src/licences.rs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn licence_check_evaluates_spdx_expressions() {
        let is_rejected = |licence: &str| licence_violation(&json!({ "name": "a", "license": licence })).is_some();
        assert!(!is_rejected("MIT/Apache-2.0"));
        assert!(!is_rejected("GPL-3.0-only OR MIT"));
        assert!(is_rejected("MIT AND GPL-3.0-only"));
        assert!(is_rejected("words that are no licence"));
    }

    #[test]
    fn licence_check_covers_bundled_npm_packages() {
        let tool = json!({ "dev": true, "license": "MPL-2.0" });
        let shipped = json!({ "license": "GPL-3.0-only" });
        let packages = bundled_packages(&json!({ "packages": { "": {}, "tool": tool, "shipped": shipped } })).unwrap();
        let rejected: Vec<String> = packages.iter().filter_map(licence_violation).collect();
        assert!(matches!(&rejected[..], [only] if only.starts_with("shipped: ")), "{rejected:?}");
    }
}
