//! `./run`: serves the laboratory as soon as it is built, and builds the other parts behind it.
//!
//! The laboratory replaces all of `dist/`, so the server never sends a part of an older build. The server answers a
//! request for a missing file with `dist/unfinished.html`, which the background build keeps up to date.

use crate::{page, place, site};
use anyhow::{Result, bail};
use std::ffi::OsString;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs, io};

/// The relay knows this name too.
pub const UNFINISHED: &str = "unfinished.html";

/// The output of the background build. In the terminal it would hide the server's addresses.
const LOG: &str = "target/run.log";

/// Builds the laboratory and serves it; `arguments` go to `quorumscope serve`.
pub fn serve(arguments: &[OsString]) -> Result<ExitCode> {
    if let Some(taken) = taken(arguments) {
        eprintln!("error: {taken} is in use: stop what listens there, or choose another with --listen 127.0.0.1:0");
        return Ok(ExitCode::from(3));
    }
    page::with_server(page::build_laboratory)?;
    say_building("the story, the map, the figures, the reader of trace files and the documentation")?;
    let mut rest = supervisor();
    rest.arg(env::current_exe()?).arg("finish").stdout(io::stderr());
    let lifeline = rest.stderr(fs::File::create(place::root().join(LOG))?).spawn()?.stdin;

    let mut server = Command::new(place::binary());
    server.args(["serve", "--page"]).arg(place::dist()).args(arguments);
    // Replacing this process hands signals and the exit code over unchanged.
    bail!("cannot start the server: {}", server.stdin(lifeline.expect("the supervisor has a pipe")).exec());
}

/// A shell that runs its arguments at low priority. It ends them and their children when its standard input closes.
/// The server holds the other end of that pipe, so no build outlives the server, however it ends.
fn supervisor() -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"nice "$@" & read -r line; kill 0"#, "sh"]).stdin(Stdio::piped()).process_group(0);
    shell
}

/// Builds all that `serve` left out.
pub fn finish() -> Result<()> {
    build_rest().or_else(|error| {
        say("The build has failed", &format!("{error:#}. Correct the cause, and start ./run again"))?;
        Err(error)
    })
}

fn build_rest() -> Result<()> {
    page::build(page::Build::Release)?;
    if !page::has_node() {
        return say("This part needs Node", "The figures and the documentation need Node 20 with npm");
    }
    say_building("the documentation")?;
    site::build()?;
    println!("built the documentation: it is at /docs/");
    Ok(fs::remove_file(place::dist().join(UNFINISHED))?)
}

fn say_building(parts: &str) -> Result<()> {
    say("This part is not built yet", &format!("./run is building {parts}"))
}

/// Tells the terminal and the browser.
fn say(title: &str, text: &str) -> Result<()> {
    println!("{text}; the build's output is in {LOG}");
    let template = fs::read_to_string(place::root().join("web").join(UNFINISHED))?;
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    let html = template.replace("{title}", title).replace("{log}", LOG).replace("{text}", &text);
    // The server must not read half of the page.
    let draft = place::dist().join("unfinished.new");
    fs::write(&draft, html)?;
    Ok(fs::rename(draft, place::dist().join(UNFINISHED))?)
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader};

    #[test]
    fn the_background_build_and_its_children_end_with_the_server() {
        let build = ["sh", "-c", "(echo started; sleep 20; echo survived) & wait"];
        let mut shell = supervisor().args(build).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(shell.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert_eq!(lines.next().unwrap(), "started");
        drop(shell.stdin.take());
        assert_eq!(lines.next(), None);
        shell.wait().unwrap();
    }
}
