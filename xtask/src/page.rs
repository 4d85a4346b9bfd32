//! Builds the page into `dist/`.
//!
//! One wasm module serves the laboratory and its worker. Another reads and writes trace files, a third is
//! `analysis.html`, a fourth `map.html`, a fifth runs the figures, and two are the nodes of `tab.html`. The build
//! assembles the page in a staging directory, so an interrupted build leaves the old page. Read next: `run/`, which
//! serves each part as soon as it is built.
//!
//! The output merges the directories in [`STATIC_DIRS`]. Each wasm module and its bindings go into the directory of its
//! page's scripts.

use crate::bindgen::Bindgen;
use crate::{element, features, handlers, paths, size, tools};
use anyhow::{Context as _, Result};
use clap::ValueEnum;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fmt, fs};

/// The directories whose files the page serves under the same relative paths.
const STATIC_DIRS: [&str; 3] = ["web/static", "extras/analyzer/page/static", "extras/federation/map/static"];

/// The pages of the log analyzer and of the map.
const EXTRA_PAGES: [&str; 2] = ["analysis.html", "map.html"];

/// The wasm module of the main page.
const PAGE: &str = "quorumscope_web";
const PAGE_BIN: &str = "quorumscope-web";

/// The wasm module for trace files, which is loaded on first use.
pub const TRACES: &str = "quorumscope_traces";

/// The module of `analysis.html`.
pub const ANALYSIS: &str = "quorumscope_analysis";

/// The modules of `tab.html`, for Raft and for PBFT.
const TABS: [&str; 2] = ["quorumscope_tab", "quorumscope_tab_pbft"];

/// The module of `map.html`.
pub const MAP: &str = "map_engine";

/// The bundle of the scenario editor, which is loaded on first use. Without it, the page edits in a plain text field.
pub const EDITOR: &str = "laboratory/codemirror.js";

/// The directory of the debugger's Code tab, which is loaded on first use.
pub const CODE: &str = "laboratory/code/";

/// The samples that `analysis.html` offers as its example.
const EXAMPLE: [&str; 3] = ["hashicorp-raft-1.log", "hashicorp-raft-2.log", "hashicorp-raft-3.log"];

/// Code generation options that shrink the optimised modules (see `docs/explanation/decisions/download-size.md`).
///
/// Stable Cargo has no `rustflags` in profiles, and those in `.cargo/config.toml` would also apply to `wasm-release`.
const SIZE_OPTIONS: &str =
    r#"target.wasm32-unknown-unknown.rustflags = ["-Cllvm-args=-max-store-memcpy=1", "-Cllvm-args=-disable-lsr"]"#;

/// The build profile of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    /// Unoptimised and quick to build.
    Dev,
    /// Optimised, as shipped to users.
    Release,
}

/// The pages that a build includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Pages {
    /// Every page.
    All,
    /// All but the log analyzer and the map.
    WithoutExtras,
}

/// The value of the option `--pages`.
impl fmt::Display for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("no variant is skipped").get_name())
    }
}

/// Compiles the wasm modules of `pages` and returns their directory.
pub fn compile(build: Build, pages: Pages) -> Result<PathBuf> {
    let mut binaries = [&[PAGE_BIN, TRACES, element::ENGINE][..], &TABS].concat();
    if pages == Pages::All {
        binaries.extend([ANALYSIS, MAP]);
    }
    compile_only(build, &binaries)
}

/// Compiles `binaries`. Always selects all packages, so that feature unification is stable and libraries compile once.
pub fn compile_only(build: Build, binaries: &[&str]) -> Result<PathBuf> {
    let (profile, dir) = match build {
        Build::Dev => ("dev", "debug"),
        Build::Release => ("wasm-page", "wasm-page"),
    };
    let wasm = "wasm32-unknown-unknown";
    let mut command = paths::cargo_build(&["--target", wasm, "--profile", profile, "-p", features::PACKAGE]);
    if build == Build::Release {
        command.args(["--config", SIZE_OPTIONS]);
    }
    for package in ["web", "analysis-page", "figure", "federation-lab", "tab", "author", "wasm"] {
        command.args(["-p", &format!("quorumscope-{package}")]);
    }
    paths::run(command.args(binaries.iter().flat_map(|name| ["--bin", name])))?;
    Ok(paths::target().join(wasm).join(dir))
}

/// Builds the whole page into `dist/`.
pub fn build(build: Build) -> Result<()> {
    build_into(build, Pages::All, &paths::dist())
}

/// Replaces `out` with `pages`.
pub fn build_into(build: Build, pages: Pages, out: &Path) -> Result<()> {
    let modules = compile(build, pages)?;
    let staging = stage_laboratory(&modules, build, out)?;
    copy_static(&staging, |file| is_page(file) && !is_extra_page(file))?;
    bind_tabs(&modules, build, &staging)?;
    bind(&modules.join(TRACES).with_extension("wasm"), TRACES, build, &staging.join("laboratory"))?;
    if pages == Pages::All {
        stage_extras(&modules, build, &staging)?;
    }
    match (has_node(), build) {
        (false, _) => {
            eprintln!("note: without Node 26 and npm, the page has no compression, figures, CodeMirror or highlighting")
        }
        (true, Build::Dev) => {
            bundle_editor(&staging)?;
            handlers::highlight(&staging.join(CODE))?;
            element::build(&modules, &staging)?;
            element::copy_app(&staging, &staging)?;
        }
        (true, Build::Release) => {
            size::minify(&staging)?;
            bundle_editor(&staging)?;
            handlers::highlight(&staging.join(CODE))?;
            element::build(&modules, &staging)?;
            element::copy_app(&staging, &staging)?;
            size::compress(&staging)?;
        }
    }
    replace(out, &staging)?;
    eprintln!("the page is in {}", out.display());
    Ok(())
}

/// Replaces `out` with the laboratory alone, uncompressed. This needs no Node.
///
/// An optimised build also has `tab.html`, because a class needs it from the start.
pub fn build_laboratory(build: Build, out: &Path) -> Result<()> {
    let with_tab = build == Build::Release;
    let mut binaries = vec![PAGE_BIN];
    if with_tab {
        binaries.extend(TABS);
    }
    let modules = compile_only(build, &binaries)?;
    let staging = stage_laboratory(&modules, build, out)?;
    if with_tab {
        copy_static(&staging, |file| file.ends_with("tab.html"))?;
        bind_tabs(&modules, build, &staging)?;
    }
    replace(out, &staging)
}

/// Writes the optimised app of `<quorum-scope>` into `out`, without the rest of the page.
pub fn build_embedded_app(modules: &Path, out: &Path) -> Result<()> {
    let staging = stage_laboratory(modules, Build::Release, out)?;
    size::minify(&staging)?;
    handlers::highlight(&staging.join(CODE))?;
    element::copy_app(&staging, out)?;
    Ok(fs::remove_dir_all(staging)?)
}

/// Writes the laboratory into an empty staging directory for `out`, and returns that directory.
fn stage_laboratory(modules: &Path, build: Build, out: &Path) -> Result<PathBuf> {
    let web = paths::root().join("web");
    // A rename cannot cross file systems, and `CARGO_TARGET_DIR` may be on a different one than `dist/`.
    let staging = if out == paths::dist() { paths::root().join("target/page.new") } else { out.with_extension("new") };
    paths::create_empty_dir(&staging)?;
    copy_static(&staging, |file| !is_page(file))?;
    let still = fs::read_to_string(web.join("still.html"))?;
    let index = fs::read_to_string(web.join("index.html"))?.replace("{still.html}", &still);
    fs::write(staging.join("index.html"), index)?;
    // The page fetches a rule's witness scenario if its own search finds no failing run.
    paths::copy_files(&paths::root().join("scenarios/witness"), &staging.join("laboratory/witness"), |_| true)?;
    handlers::extract(&staging.join(CODE))?;
    bind(&modules.join(PAGE_BIN).with_extension("wasm"), PAGE, build, &staging.join("laboratory"))?;
    Ok(staging)
}

fn stage_extras(modules: &Path, build: Build, staging: &Path) -> Result<()> {
    copy_static(staging, is_extra_page)?;
    for (name, dir) in [(ANALYSIS, "analysis"), (MAP, "map")] {
        bind(&modules.join(name).with_extension("wasm"), name, build, &staging.join(dir))?;
    }
    fs::create_dir(staging.join("example"))?;
    for name in EXAMPLE {
        fs::copy(paths::root().join("extras/analyzer/samples").join(name), staging.join("example").join(name))?;
    }
    Ok(())
}

fn bundle_editor(out: &Path) -> Result<()> {
    tools::install_npm_packages()?;
    paths::run(Command::new("node").arg(paths::root().join("web/editor/build.mjs")).arg(out.join(EDITOR)))
}

fn is_page(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "html")
}

fn is_extra_page(file: &Path) -> bool {
    EXTRA_PAGES.iter().any(|page| file == Path::new(page))
}

/// Whether the build in `dir` has the pages of the extras.
pub fn has_extra_pages(dir: &Path) -> bool {
    EXTRA_PAGES.iter().all(|page| dir.join(page).exists())
}

fn copy_static(to: &Path, is_wanted: fn(&Path) -> bool) -> Result<()> {
    for dir in STATIC_DIRS {
        paths::copy_files(&paths::root().join(dir), to, is_wanted)?;
    }
    Ok(())
}

/// Whether Node 26 or newer and npm are installed.
pub fn has_node() -> bool {
    let check = "process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)";
    tools::is_in_path("npm") && paths::output(Command::new("node").args(["--eval", check])).is_ok()
}

/// Runs wasm-bindgen on `module` and writes the output into `dir`.
pub fn bind(module: &Path, name: &str, build: Build, dir: &Path) -> Result<()> {
    let is_dev = build == Build::Dev;
    let bindgen = Bindgen { debug: is_dev, keep_names: is_dev, ..Bindgen::default() };
    bindgen.generate(module, name, dir)
}

/// Binds the modules of `tab.html` into `out/tab`.
pub fn bind_tabs(modules: &Path, build: Build, out: &Path) -> Result<()> {
    for name in TABS {
        bind(&modules.join(name).with_extension("wasm"), name, build, &out.join("tab"))?;
    }
    Ok(())
}

fn replace(out: &Path, staging: &Path) -> Result<()> {
    let old = staging.with_extension("old");
    paths::create_empty_dir(&old)?;
    if out.exists() {
        fs::rename(out, old.join("page"))?;
    }
    fs::rename(staging, out).with_context(|| format!("cannot move the page to {}", out.display()))?;
    Ok(fs::remove_dir_all(&old)?)
}

/// Runs `page` in parallel with a build of the `quorumscope` binary, since an optimised wasm build uses only one core.
pub fn with_server(page: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    let server =
        || paths::run(&mut paths::cargo(&["build", "--locked", "--quiet", "--bin", "quorumscope", paths::ALL_EXTRAS]));
    let (page, server) = paths::run_in_parallel(page, server);
    page.and(server)
}
