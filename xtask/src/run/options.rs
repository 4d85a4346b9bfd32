//! The options of `./run`. All but `--no-open` belong to `quorumscope serve`, which validates them once it is built.

use std::env;
use std::ffi::OsString;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::Command;

use anyhow::Result;

use crate::page::Build;
use crate::paths;

const HELP: &str = "Build the laboratory and serve it, with native nodes behind it

Usage: ./run [OPTIONS]

Options:
      --no-open                Do not open a browser
      --listen <ADDRESS:PORT>  Address to listen on; port 0 picks a free port [default: 127.0.0.1:8080]
      --protocol <PROTOCOL>    The native nodes' protocol: raft, paxos, pbft, hotstuff or hybrid [default: raft]
      --class                  Let phones be the cluster. Serves only optimised modules, on all addresses
  -h, --help                   Print help

Other options are passed to `quorumscope serve`.";

const DEFAULT_PORT: u16 = 8080;

#[derive(Debug)]
pub struct Options {
    pub help: bool,
    /// Whether to open a browser if there is a display.
    pub open: bool,
    pub listen: SocketAddr,
    class: bool,
    /// The arguments for `quorumscope serve`.
    pub serve: Vec<OsString>,
}

impl Options {
    pub fn parse(arguments: &[OsString]) -> Result<Self, String> {
        let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
        let class = has("--class");
        let listen = match value_of("--listen", arguments) {
            Some(text) => text.parse().map_err(|_| {
                format!(
                    "invalid value '{text}' for --listen: expected an IP address and a port, such as 127.0.0.1:8080"
                )
            })?,
            None if class && value_of("--relay", arguments).is_none() => (Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into(),
            None => (Ipv4Addr::LOCALHOST, DEFAULT_PORT).into(),
        };
        if value_of("--web-dir", arguments).is_some() {
            return Err(
                "./run serves only the page that it builds; use `quorumscope serve --web-dir DIR` for another".into()
            );
        }
        let serve = arguments.iter().filter(|argument| *argument != "--no-open").cloned().collect();
        Ok(Self { help: has("-h") || has("--help"), open: !has("--no-open"), listen, class, serve })
    }

    /// The build that is served first. Phones never get the unoptimised modules, which are many times larger.
    pub fn first_build(&self) -> Build {
        if self.class { Build::Release } else { Build::Dev }
    }
}

/// The value of `--name VALUE` or `--name=VALUE`. It is empty if the option is the last argument.
fn value_of(name: &str, arguments: &[OsString]) -> Option<String> {
    let mut words = arguments.iter().map(|argument| argument.to_string_lossy());
    while let Some(word) = words.next() {
        match word.strip_prefix(name) {
            Some("") => return Some(words.next().unwrap_or_default().into()),
            Some(rest) if rest.starts_with('=') => return Some(rest[1..].into()),
            Some(_) | None => {}
        }
    }
    None
}

/// Prints the help, followed by that of `quorumscope serve` if the binary is built.
pub fn print_help() -> Result<()> {
    println!("{HELP}");
    if paths::serve_binary().exists() {
        println!();
        Command::new(paths::serve_binary()).arg("--help").status()?;
    }
    Ok(())
}

/// Whether a browser started by this process would appear in front of the user.
pub fn has_display() -> bool {
    let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
    if cfg!(target_os = "macos") { !is_set("SSH_CONNECTION") } else { is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") }
}

/// Replaces a wildcard address with the loopback address.
pub fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn listen_address_follows_the_options() {
        for (line, address) in [
            ("", "127.0.0.1:8080"),
            ("--class", "0.0.0.0:8080"),
            ("--class --relay-token-file token", "0.0.0.0:8080"),
            ("--class --relay=https://relay.example", "127.0.0.1:8080"),
            ("--class --listen [::1]:0", "[::1]:0"),
            ("--nodes 5 --listen=10.0.0.1:80", "10.0.0.1:80"),
        ] {
            assert_eq!(parse(line).unwrap().listen.to_string(), address, "{line}");
        }
    }

    #[test]
    fn invalid_options_are_rejected_before_the_build() {
        for line in ["--listen", "--listen localhost", "--listen=8080", "--web-dir dist"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn no_open_is_not_passed_to_the_server() {
        let options = parse("--no-open --nodes 5").unwrap();
        assert!(!options.open);
        assert_eq!(options.serve, ["--nodes", "5"]);
    }
}
