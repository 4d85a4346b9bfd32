//! Installs the executable, with all extras, and with the pages and the documentation inside.

use crate::{page, paths, site, size};
use anyhow::Result;
use std::path::PathBuf;

/// The options of `cargo install` that this task passes on.
#[derive(clap::Args)]
pub struct Install {
    /// Install into DIR/bin [default: as `cargo install`, usually ~/.cargo/bin]
    #[arg(long, value_name = "DIR")]
    root: Option<PathBuf>,
    /// Install an unoptimised executable, which builds faster. The pages are optimised either way
    #[arg(long)]
    debug: bool,
}

impl Install {
    pub fn run(self) -> Result<()> {
        if page::has_node() {
            site::build_with_page()?;
            size::compress(&paths::dist())?;
        } else {
            page::build(page::Build::Release)?;
        }
        let mut install = paths::cargo(&["install", "--locked", "--path", "cli", "--features", "embed-page,extras"]);
        if self.debug {
            install.arg("--debug");
        }
        if let Some(root) = self.root {
            // Cargo runs in the repository's root, which need not be the working directory.
            install.arg("--root").arg(std::path::absolute(root)?);
        }
        paths::run(&mut install)?;
        if !page::has_node() {
            eprintln!("note: built without figures and documentation, which need Node 26 or newer with npm");
        }
        Ok(())
    }
}
