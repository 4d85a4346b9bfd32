//! Builds the release artifacts into `target/dist/` and tests the executable.
//!
//! The documentation site generates its reference with a debug binary, so the release binary, which embeds the site, is
//! linked only once. Read next: `docs/how-to/releasing.md`.

use crate::{package, paths, site, size, tools};
use anyhow::Result;
use std::fs;
use std::process::Command;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Builds the executable, the npm tarball, the static site and their checksums.
pub fn build() -> Result<()> {
    let out = paths::root().join("target/dist");
    paths::create_empty_dir(&out)?;
    site::build_with_page()?;
    size::compress(&paths::dist())?;
    let release_arguments = ["build", "--locked", "--release", "-p", "quorumscope", "--features", "embed-page,extras"];
    let (binary_result, package_result) = paths::run_in_parallel(
        || paths::run(&mut paths::cargo(&release_arguments)),
        || package::build(package::Profile::Release),
    );
    binary_result.and(package_result)?;

    let tarball = format!("quorumscope-{VERSION}.tgz");
    let site_archive = format!("quorumscope-site-{VERSION}.tar.gz");
    fs::copy(paths::target().join("release/quorumscope"), out.join("quorumscope"))?;
    paths::run(Command::new("npm").args(["pack", "--loglevel=warn"]).arg(package::output_dir()).current_dir(&out))?;
    paths::run(Command::new("tar").args(["-czf", &site_archive, "-C"]).arg(paths::dist()).arg(".").current_dir(&out))?;
    // macOS has only `shasum`. Both print the same format.
    let (program, options) =
        if tools::is_in_path("sha256sum") { ("sha256sum", &[][..]) } else { ("shasum", &["-a256"][..]) };
    let checksums = paths::output(
        Command::new(program).args(options).args(["quorumscope", &tarball, &site_archive]).current_dir(&out),
    )?;
    fs::write(out.join("SHA256SUMS"), checksums)?;
    eprintln!("the release is in {}", out.display());

    paths::run(tools::playwright("dist")?.env("QUORUMSCOPE_BIN", out.join("quorumscope")))
}
