//! Extracts the protocols' handlers from their source, for the debugger's Code tab and for the documentation.
//!
//! An *anchor* is a call of `explain!`. The anchors of a protocol must agree with the rules in its `paper.toml`, or
//! the build fails. Only the syntax highlighting needs Node. Read next: `web/static/laboratory/code/listing.js`, which
//! renders the output.

mod source;
#[cfg(test)]
mod tests;

use crate::{paths, tools};
use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use source::{Anchor, Function};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The protocols that have a `paper.toml`.
const PROTOCOLS: [&str; 2] = ["raft", "pbft"];

/// The content of one output file.
#[derive(Debug, Serialize)]
struct ProtocolCode {
    handlers: Vec<Handler>,
    functions: Vec<Function>,
}

/// The keys of `paper.toml` that the listings need. The laboratory reads and validates the whole file.
#[derive(Deserialize)]
struct Paper {
    handler: Vec<Handler>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Handler {
    name: String,
    #[serde(rename(deserialize = "rule"))]
    rules: Vec<Rule>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Rule {
    name: String,
    number: Option<String>,
    kind: String,
    title: String,
    #[serde(default)]
    extension: bool,
    #[serde(default, skip_serializing)]
    operands: Vec<String>,
    #[serde(skip_serializing)]
    nodes: Option<String>,
}

/// Writes `PROTOCOL.json` into `dir` for each protocol. Fails if an anchor and `paper.toml` disagree.
pub fn extract(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir)?;
    for protocol in PROTOCOLS {
        fs::write(output_path(dir, protocol), serde_json::to_vec(&read_handlers(&paths::root(), protocol)?)?)?;
    }
    Ok(())
}

/// Adds syntax highlighting to the files that [`extract`] wrote into `dir`.
pub fn highlight(dir: &Path) -> Result<()> {
    tools::install_npm_packages()?;
    let files = PROTOCOLS.map(|protocol| output_path(dir, protocol));
    paths::run(Command::new("node").arg(paths::root().join("xtask/highlight.mjs")).args(files))
}

fn output_path(dir: &Path, protocol: &str) -> PathBuf {
    dir.join(protocol).with_extension("json")
}

/// Reads and checks the handlers of `protocol` in the repository at `root`.
fn read_handlers(root: &Path, protocol: &str) -> Result<ProtocolCode> {
    let read_file = |file: &str| fs::read_to_string(root.join(file)).with_context(|| format!("cannot read {file}"));
    let paper_file = format!("lab/view/src/protocols/{protocol}/paper.toml");
    let paper: Paper = toml::from_str(&read_file(&paper_file)?).with_context(|| format!("invalid {paper_file}"))?;

    let dir = format!("core/{protocol}/src");
    let mut files = paths::files_in(&root.join(&dir))?;
    files.retain(|file| !file.starts_with("tests") && file.extension().is_some_and(|extension| extension == "rs"));
    files.sort();
    let mut functions = Vec::new();
    for file in files {
        let file = format!("{dir}/{}", file.display());
        functions.extend(source::functions(&file, &read_file(&file)?)?);
    }

    let code = ProtocolCode { handlers: paper.handler, functions };
    let mismatches = code.mismatches();
    ensure!(mismatches.is_empty(), "{dir} does not match {paper_file}:\n{}", mismatches.join("\n"));
    Ok(code)
}

impl ProtocolCode {
    /// Describes each disagreement between the rules and the anchors.
    fn mismatches(&self) -> Vec<String> {
        let rules: Vec<_> = self.handlers.iter().flat_map(|handler| &handler.rules).collect();
        let mut mismatches = Vec::new();
        let mut anchored_rules = Vec::new();
        for function in &self.functions {
            for anchor in &function.anchors {
                if let Err(error) = check_anchor(anchor, &rules, &anchored_rules) {
                    mismatches.push(format!("{}:{}: {error}", function.file, anchor.call.start()));
                }
                anchored_rules.push(&anchor.rule);
            }
        }
        for Rule { name, .. } in rules {
            if !anchored_rules.contains(&name) {
                mismatches.push(format!("no `explain!` reports `{name}`; add one to its handler, or remove the rule"));
            }
        }
        mismatches
    }
}

fn check_anchor(anchor: &Anchor, rules: &[&Rule], anchored_rules: &[&String]) -> Result<()> {
    let name = &anchor.rule;
    // A record names only the rule, so the Code tab could not tell which of two anchors ran.
    ensure!(
        !anchored_rules.contains(&name),
        "a second `explain!` reports `{name}`; merge the two, or add another rule"
    );
    let rule = rules.iter().find(|rule| rule.name == *name);
    let rule = rule.with_context(|| format!("unknown rule `{name}`; correct the name, or add it to paper.toml"))?;
    ensure!(
        anchor.operand_count == rule.operands.len(),
        "`{name}` has the operands [{}], but `explain!` passes {}",
        rule.operands.join(", "),
        anchor.operand_count
    );
    match &rule.nodes {
        Some(nodes) => ensure!(anchor.has_nodes, "`{name}` has the node list `{nodes}`, but `explain!` passes none"),
        None => ensure!(!anchor.has_nodes, "`explain!` passes a node list, but `{name}` has no key `nodes`"),
    }
    Ok(())
}
