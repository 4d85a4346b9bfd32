//! Minifies and compresses the web assets and checks the size budgets.
//!
//! The scripts in `xtask/assets` do the work. Read next: `docs/explanation/decisions/download-size.md`.

use crate::page::Pages;
use crate::{paths, tools};
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;
use std::process::Command;

/// A predicate that selects the files of one download by their path in `dist/`.
type FileFilter = fn(&str) -> bool;

/// A download's name, the most brotli-compressed bytes that it may have, and its files.
type Budget = (&'static str, u64, FileFilter);

const BUDGETS: [Budget; 9] = [
    ("the page", 1_590_000, is_page_file),
    ("the first screen's eight films", 80_000, |name| name.starts_with("films/")),
    ("trace files", 285_000, |name| name.contains(crate::page::TRACES)),
    ("the scenario editor", 95_000, |name| name == crate::page::EDITOR),
    ("the debugger's Code tab", 55_000, |name| name.starts_with(crate::page::CODE)),
    ("a tab as a Raft node", 300_000, |name| is_tab_file(name) && !name.contains("pbft")),
    ("a tab as a PBFT replica", 325_000, |name| {
        is_tab_file(name) && !name.contains("raft") && (name.contains("pbft") || !name.contains("quorumscope_tab"))
    }),
    ("a figure before it is visible", 15_000, |name| name == "quorum-scope.js"),
    ("a running figure", 970_000, is_figure_file),
];

const BUDGETS_OF_EXTRAS: [Budget; 2] =
    [("the log analyzer", 775_000, is_analyzer_file), ("the map", 512_000, |name| name.starts_with("map"))];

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

/// Prints the download sizes of `pages` in `dist/`, and checks their budgets.
pub fn test(pages: Pages) -> Result<()> {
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
    check_budgets(&BUDGETS, &files)?;
    if pages == Pages::All {
        check_budgets(&BUDGETS_OF_EXTRAS, &files)?;
    }
    Ok(())
}

fn check_budgets(budgets: &[Budget], files: &[(String, u64)]) -> Result<()> {
    let mut overruns = Vec::new();
    for &(download, budget, is_in_download) in budgets {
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
        for (download, module, new_file) in [
            ("the page", "laboratory/quorumscope_web_bg.wasm", "fonts/sans.woff2"),
            ("a running figure", "quorum-scope.wasm", "quorum-scope.css"),
        ] {
            let (_, budget, _) = BUDGETS.into_iter().find(|(name, ..)| *name == download).unwrap();
            assert!(check_budgets(&BUDGETS, &[(module.into(), budget)]).is_ok());
            assert!(check_budgets(&BUDGETS, &[(module.into(), budget), (new_file.into(), 1)]).is_err());
        }
    }
}
