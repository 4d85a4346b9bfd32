//! Builds the page into `dist/`.
//!
//! One wasm module serves the laboratory and its worker. Another reads and writes trace files, a third is `story.html`,
//! a fourth `map.html`, a fifth runs the figures, and a sixth is the node of `tab.html`. The build assembles the page in a staging folder, so an
//! interrupted build leaves the old page. Read next: `run.rs`, which serves the laboratory before the rest is built.

use crate::{element, place, size, tools};
use anyhow::{Context as _, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The page's own module.
const PAGE: &str = "quorumscope_web";

/// The module that is fetched with the first trace file.
pub const TRACES: &str = "quorumscope_traces";

/// The module of `story.html`.
pub const STORY: &str = "quorumscope_story";

/// The module of `tab.html`.
pub const TAB: &str = "quorumscope_tab";

/// The module of `map.html`.
const MAP: &str = "map_engine";

/// The samples that `story.html` offers as its example.
const EXAMPLE: [&str; 3] = ["hashicorp-raft-1.log", "hashicorp-raft-2.log", "hashicorp-raft-3.log"];

/// How much time the build may take for a smaller and faster page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Build {
    /// Quick to build.
    Dev,
    /// What users get.
    Release,
}

/// Compiles all modules. Returns their folder.
pub fn compile(build: Build) -> Result<PathBuf> {
    compile_only(build, &["--bins"])
}

/// Always names all packages. Their libraries then have the same features in each call, and are compiled once.
fn compile_only(build: Build, targets: &[&str]) -> Result<PathBuf> {
    let (profile, folder) = match build {
        Build::Dev => ("dev", "debug"),
        Build::Release => ("wasm-page", "wasm-page"),
    };
    let wasm = "wasm32-unknown-unknown";
    let mut command = place::cargo(&["build", "--locked", "--target", wasm, "--profile", profile]);
    for package in ["web", "story-page", "figure", "federation-lab", "tab"] {
        command.args(["-p", &format!("quorumscope-{package}")]);
    }
    place::run(command.args(targets))?;
    Ok(place::target().join(wasm).join(folder))
}

/// Builds the whole page into `dist/`.
pub fn build(build: Build) -> Result<()> {
    let modules = compile(build)?;
    let staging = stage_laboratory(&modules, build)?;
    copy_static(&staging, is_page)?;
    for name in [TRACES, STORY, MAP] {
        bind(&modules.join(name).with_extension("wasm"), name, build, &staging)?;
    }
    fs::create_dir(staging.join("example"))?;
    for name in EXAMPLE {
        fs::copy(place::root().join("tests/samples").join(name), staging.join("example").join(name))?;
    }
    if build == Build::Release && has_node() {
        element::build(&staging)?;
        size::compress(&staging)?;
    } else {
        eprintln!("note: with --dev or without Node 20 and npm, the page is not compressed and has no figures");
    }
    put_in_place(&staging)?;
    eprintln!("the page is in {}", place::dist().display());
    Ok(())
}

/// Replaces `dist/` with the laboratory and the tab alone, uncompressed. This needs no Node.
pub fn build_laboratory() -> Result<()> {
    let modules = compile_only(Build::Release, &["--bin", "quorumscope-web", "--bin", TAB])?;
    put_in_place(&stage_laboratory(&modules, Build::Release)?)
}

/// Writes the laboratory and the tab into an empty staging folder, and returns the folder.
fn stage_laboratory(modules: &Path, build: Build) -> Result<PathBuf> {
    let (web, staging) = (place::root().join("web"), place::root().join("target/page.new"));
    place::empty(&staging)?;
    copy_static(&staging, |file| !is_page(file))?;
    let mut index = fs::read_to_string(web.join("index.html"))?;
    for picture in ["wide.svg", "phone.svg"] {
        index = index.replace(&format!("{{{picture}}}"), &fs::read_to_string(web.join("still").join(picture))?);
    }
    fs::write(staging.join("index.html"), index)?;
    // The page fetches a rule's witness if its search finds no run.
    fs::create_dir(staging.join("witness"))?;
    for entry in fs::read_dir(place::root().join("tests/scenarios/witness"))? {
        let entry = entry?;
        fs::copy(entry.path(), staging.join("witness").join(entry.file_name()))?;
    }
    bind(&modules.join("quorumscope-web.wasm"), PAGE, build, &staging)?;
    bind(&modules.join(TAB).with_extension("wasm"), TAB, build, &staging)?;
    Ok(staging)
}

/// Whether this is a page that needs a later module. A class can begin before those are built.
fn is_page(file: &Path) -> bool {
    file.extension().is_some_and(|end| end == "html") && !file.ends_with("tab.html")
}

fn copy_static(to: &Path, is_wanted: fn(&Path) -> bool) -> Result<()> {
    for entry in fs::read_dir(place::root().join("web/static"))? {
        let entry = entry?;
        if is_wanted(&entry.path()) {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Whether Node 20 or newer and npm are installed.
pub fn has_node() -> bool {
    let check = "process.exit(parseInt(process.versions.node) >= 20 ? 0 : 1)";
    tools::has("npm") && place::output(Command::new("node").args(["--eval", check])).is_ok()
}

/// Writes a module and its glue into a folder.
pub fn bind(module: &Path, name: &str, build: Build, folder: &Path) -> Result<()> {
    let dev = build == Build::Dev;
    tools::bindgen(module, name).web(true)?.debug(dev).demangle(dev).remove_name_section(!dev).generate(folder)
}

fn put_in_place(staging: &Path) -> Result<()> {
    let (dist, old) = (place::dist(), staging.with_extension("old"));
    place::empty(&old)?;
    if dist.exists() {
        fs::rename(&dist, old.join("dist"))?;
    }
    fs::rename(staging, &dist).context("cannot move the page to dist/")?;
    Ok(fs::remove_dir_all(&old)?)
}

/// Runs a build of the page, and builds the binary `quorumscope` beside it. An optimised wasm build uses one core.
pub fn with_server(page: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    let server = || place::run(&mut place::cargo(&["build", "--locked", "--quiet", "-p", "quorumscope"]));
    let (page, server) = place::join(page, server);
    page.and(server)
}
