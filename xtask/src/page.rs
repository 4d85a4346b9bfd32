//! Builds the page into `dist/` and serves it.
//!
//! One wasm module serves the page and its worker; `size.rs` splits it in two. Another module reads and writes trace
//! files, a third is `story.html`, and a fourth `map.html`. The build assembles the page in a staging folder, so an
//! interrupted build leaves the old page.

use crate::{element, place, site, size, tools};
use anyhow::{Context as _, Result, bail};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The page's own module.
const PAGE: &str = "quorumscope_web";

/// The module that is fetched with the first trace file.
pub const TRACES: &str = "quorumscope_traces";

/// The module of `story.html`.
pub const STORY: &str = "quorumscope_story";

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

/// Compiles the page and the engines in one call, so that they share all libraries. Returns their folder.
pub fn compile(build: Build) -> Result<PathBuf> {
    let (profile, folder) = match build {
        Build::Dev => ("dev", "debug"),
        Build::Release => ("wasm-page", "wasm-page"),
    };
    let wasm = "wasm32-unknown-unknown";
    let mut command = place::cargo(&["build", "--locked", "--target", wasm, "--profile", profile]);
    place::run(command.args([
        "-p",
        "quorumscope-web",
        "-p",
        "quorumscope-figure",
        "-p",
        "quorumscope-federation-lab",
    ]))?;
    Ok(place::target().join(wasm).join(folder))
}

/// Builds the page into `dist/`.
pub fn build(build: Build) -> Result<()> {
    let modules = compile(build)?;
    let staging = place::root().join("target/page.new");
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    fs::create_dir_all(&staging)?;
    let web = place::root().join("web");
    copy(&web.join("static"), &staging)?;
    let index = web.join("index.html");
    fs::copy(&index, staging.join("index.html")).with_context(|| format!("cannot read {}", index.display()))?;
    bind(&modules.join(TRACES).with_extension("wasm"), TRACES, build, &staging)?;
    bind(&modules.join(STORY).with_extension("wasm"), STORY, build, &staging)?;
    bind(&modules.join(MAP).with_extension("wasm"), MAP, build, &staging)?;
    fs::create_dir(staging.join("example"))?;
    for name in EXAMPLE {
        fs::copy(place::root().join("tests/samples").join(name), staging.join("example").join(name))?;
    }
    let module = modules.join("quorumscope-web.wasm");
    if build == Build::Release && has_node() {
        let (page, figure) = place::join(|| size::split("page", &module, PAGE, &staging), || element::build(&staging));
        page.and(figure)?;
        fs::rename(staging.join(format!("{PAGE}.first.wasm")), staging.join(format!("{PAGE}_bg.wasm")))?;
        size::compress(&staging)?;
    } else {
        eprintln!(
            "note: with --dev or without Node 20 and npm, the page is not split or compressed and has no figures"
        );
        bind(&module, PAGE, build, &staging)?;
    }
    put_in_place(&staging)?;
    eprintln!("the page is in {}", place::dist().display());
    Ok(())
}

/// Whether Node 20 or newer and npm are installed.
pub fn has_node() -> bool {
    let check = "process.exit(parseInt(process.versions.node) >= 20 ? 0 : 1)";
    tools::has("npm") && place::output(Command::new("node").args(["--eval", check])).is_ok()
}

/// Writes a whole module and its glue into a folder.
fn bind(module: &Path, name: &str, build: Build, folder: &Path) -> Result<()> {
    let dev = build == Build::Dev;
    let mut bindgen = tools::bindgen(module, name);
    let mut output = bindgen.web(true)?.debug(dev).demangle(dev).remove_name_section(!dev).generate_output()?;
    for section in ["linking", "reloc.CODE", "reloc.DATA"] {
        output.wasm_mut().customs.remove_raw(section);
    }
    output.emit(folder)
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    if !from.exists() {
        return Ok(()); // a page without static files is a page still
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()))?;
        } else {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}

fn put_in_place(staging: &Path) -> Result<()> {
    let (dist, old) = (place::dist(), staging.with_extension("old"));
    if old.exists() {
        fs::remove_dir_all(&old)?;
    }
    if dist.exists() {
        fs::rename(&dist, &old)?;
    }
    fs::rename(staging, &dist).context("cannot move the page to dist/")?;
    if old.exists() {
        fs::remove_dir_all(&old)?;
    }
    Ok(())
}

/// Builds the page and the binary that serves it.
pub fn build_with_server() -> Result<()> {
    // The page's build ends with minutes on one core; the server is built beside it.
    let server = || place::run(&mut place::cargo(&["build", "--locked", "--quiet", "-p", "quorumscope"]));
    let (page, server) = place::join(|| build(Build::Release), server);
    page.and(server)
}

/// Builds the page and serves it; `arguments` go to `quorumscope serve`.
pub fn serve(arguments: &[OsString]) -> Result<ExitCode> {
    if let Some(taken) = taken(arguments) {
        eprintln!("error: {taken} is in use: stop what listens there, or choose another with --listen 127.0.0.1:0");
        return Ok(ExitCode::from(3));
    }
    build_with_server()?;
    match site::build() {
        Ok(()) => eprintln!("the documentation is at /docs/ of the address below"),
        Err(error) => eprintln!("note: serving the page without /docs/: {error:#}"),
    }
    let fixed = ["run", "--locked", "-p", "quorumscope", "--", "serve", "--page"];
    let mut command = place::cargo(&fixed);
    command.arg(place::dist()).args(arguments);
    #[cfg(unix)]
    {
        // Replacing this process hands signals and the exit code over unchanged.
        use std::os::unix::process::CommandExt as _;
        bail!("cannot start cargo: {}", command.exec());
    }
    #[cfg(not(unix))]
    {
        let code = command.status()?.code().and_then(|code| u8::try_from(code).ok());
        Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
    }
}

/// The address that `serve` will bind, if it is already in use. This check saves minutes of building. `serve` itself
/// reports all other errors in the arguments.
fn taken(arguments: &[OsString]) -> Option<SocketAddr> {
    let mut words = arguments.iter().filter_map(|word| word.to_str());
    let mut wanted = "127.0.0.1:8080";
    while let Some(word) = words.next() {
        wanted = match word.split_once('=') {
            Some(("--listen", address)) => address,
            None if word == "--listen" => words.next()?,
            Some(_) | None => wanted,
        };
    }
    let address: SocketAddr = wanted.parse().ok()?;
    let refused = TcpListener::bind(address).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    refused.then_some(address)
}
