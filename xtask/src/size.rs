//! Minifies and compresses the web assets and checks the size budgets.
//!
//! The scripts in `xtask/assets` do the work. Read next: `docs/explanation/decisions/download-size.md`.

use crate::{paths, tools};
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;
use std::process::Command;

/// A predicate that selects the files of one download by their path in `dist/`.
type FileFilter = fn(&str) -> bool;

/// The size budget of each download, in brotli-compressed bytes.
const BUDGETS: [(&str, u64, FileFilter); 11] = [
    ("the page", 1_590_000, is_page_file),
    ("the first screen's eight films", 80_000, |name| name.starts_with("films/")),
    ("trace files", 285_000, |name| name.contains(crate::page::TRACES)),
    ("the scenario editor", 95_000, |name| name == crate::page::EDITOR),
    ("the debugger's Code tab", 55_000, |name| name.starts_with(crate::page::CODE)),
    ("the log analyzer", 775_000, is_analyzer_file),
    ("the map", 512_000, |name| name.starts_with("map")),
    ("a tab as a Raft node", 300_000, |name| is_tab_file(name) && !name.contains("pbft")),
    ("a tab as a PBFT replica", 325_000, |name| {
        is_tab_file(name) && !name.contains("raft") && (name.contains("pbft") || !name.contains("quorumscope_tab"))
    }),
    ("a figure before it is visible", 15_000, |name| name == "quorum-scope.js"),
    ("a running figure", 970_000, is_figure_file),
];

/// Whether a file counts towards the main page. This is the default for files that belong to no other download.
fn is_page_file(name: &str) -> bool {
    let foreign_prefixes =
        ["quorum-scope.", "embed", "snippets.html", "map", "tab", "docs/", "example/", "films/", "laboratory/witness/"];
    !foreign_prefixes.iter().any(|prefix| name.starts_with(prefix))
        && !name.contains(crate::page::TRACES)
        && name != crate::page::EDITOR
        && !name.starts_with(crate::page::CODE)
        && !is_analyzer_file(name)
}

fn is_tab_file(name: &str) -> bool {
    name.starts_with("tab") || ["shell/style.css", "shell/theme.js"].contains(&name)
}

fn is_analyzer_file(name: &str) -> bool {
    name == "analysis.html" || name.starts_with("analysis/")
}

fn is_figure_file(name: &str) -> bool {
    name.strip_prefix("quorum-scope.").is_some_and(|suffix| suffix != "standalone.js" && !suffix.starts_with("app/"))
}

fn asset_script(name: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(paths::root().join("xtask/assets").join(name));
    command
}

/// Minifies the scripts and style sheets under `dir`.
pub fn minify(dir: &Path) -> Result<()> {
    tools::install_npm_packages()?;
    paths::run(asset_script("minify.mjs").arg(dir))
}

/// Writes `.br` and `.gz` variants of the text and wasm files under `dir`.
pub fn compress(dir: &Path) -> Result<()> {
    paths::run(asset_script("compress.mjs").arg(dir))
}

/// Prints the download sizes of the built page, and checks the budgets.
pub fn test() -> Result<()> {
    let mut files = Vec::new();
    for file in paths::files_in(&paths::dist())? {
        let path = paths::dist().join(&file);
        if path.extension().is_none_or(|suffix| suffix != "br" && suffix != "gz") {
            let name = file.to_string_lossy().into_owned();
            let metadata = fs::metadata(path.with_added_extension("br")).or_else(|_| fs::metadata(&path))?;
            files.push((name, metadata.len()));
        }
    }
    files.sort();
    check_budgets(&files)
}

fn check_budgets(files: &[(String, u64)]) -> Result<()> {
    let mut overruns = Vec::new();
    for (download, budget, is_in_download) in BUDGETS {
        let files = files.iter().filter(|(name, _)| is_in_download(name));
        let total: u64 = files.clone().map(|(_, bytes)| bytes).sum();
        eprintln!("{download:<36} {total:>8} of {budget} bytes in brotli");
        for (name, bytes) in files {
            eprintln!("  {name:<34} {bytes:>8}");
        }
        if total > budget {
            overruns.push(format!("{download}: {} bytes over the budget", total - budget));
        }
    }
    ensure!(overruns.is_empty(), "{}; see docs/explanation/decisions/download-size.md", overruns.join("; "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_file_counts_towards_budget() {
        for (module, new_file, budget) in [
            ("laboratory/quorumscope_web_bg.wasm", "fonts/sans.woff2", 1_590_000),
            ("quorum-scope.wasm", "quorum-scope.css", 970_000),
        ] {
            assert!(check_budgets(&[(module.into(), budget)]).is_ok());
            assert!(check_budgets(&[(module.into(), budget), (new_file.into(), 1)]).is_err());
        }
    }
}
