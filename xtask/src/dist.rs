//! Builds the release artifacts into `target/dist/` and tests the executable.
//!
//! The documentation site generates its reference with a debug binary, so the release binary, which embeds the site, is
//! linked only once. Read next: `docs/how-to/releasing.md`.

use crate::{package, place, site, size, tools};
use anyhow::Result;
use std::fs;
use std::process::Command;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Builds the executable, the npm tarball, the static site and their checksums.
pub fn build() -> Result<()> {
    let out = place::root().join("target/dist");
    place::empty(&out)?;
    site::build_with_page()?;
    size::compress(&place::dist())?;
    let release = ["build", "--locked", "--release", "-p", "quorumscope", "--features", "embed-page"];
    let (binary, package) = place::join(|| place::run(&mut place::cargo(&release)), package::build);
    binary.and(package)?;

    let (tarball, archive) = (format!("quorumscope-{VERSION}.tgz"), format!("quorumscope-site-{VERSION}.tar.gz"));
    fs::copy(place::target().join("release/quorumscope"), out.join("quorumscope"))?;
    place::run(Command::new("npm").args(["pack", "--loglevel=warn"]).arg(package::folder()).current_dir(&out))?;
    place::run(Command::new("tar").args(["-czf", &archive, "-C"]).arg(place::dist()).arg(".").current_dir(&out))?;
    // macOS has only `shasum`. Both print the same format.
    let (program, options) = if tools::has("sha256sum") { ("sha256sum", &[][..]) } else { ("shasum", &["-a256"][..]) };
    let sums =
        place::output(Command::new(program).args(options).args(["quorumscope", &tarball, &archive]).current_dir(&out))?;
    fs::write(out.join("SHA256SUMS"), sums)?;
    eprintln!("the release is in {}", out.display());

    place::run(Command::new("node").arg(place::root().join("xtask/dist.test.mjs")).arg(out.join("quorumscope")))
}
