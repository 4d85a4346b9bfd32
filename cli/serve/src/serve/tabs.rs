//! The `serve` options for browser tabs and class mode.

use std::io::IsTerminal as _;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use hyper::Uri;
use quorumscope_cli_system::number::integer;
use quorumscope_core::types::TimeDelta;
use quorumscope_server::config::ProtocolKind;
use quorumscope_server::{TabSettings, qr_code};
use quorumscope_tabs::policy::Mode;

use super::{ServeError, reachable_address};

/// The default and maximum of `--max-tabs`.
struct TabLimits {
    default: usize,
    max: usize,
}

/// The limits outside class mode. These are small because the live view draws every tab.
const TAB_LIMITS: TabLimits = TabLimits { default: 8, max: 32 };
/// The limits in class mode. A phone that is the leader must send to all others.
const CLASS_TAB_LIMITS: TabLimits = TabLimits { default: 100, max: 200 };

const DEFAULT_INVITATION_TTL: TimeDelta = TimeDelta::from_secs(2 * 60 * 60);

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Browser tabs")]
pub struct Options {
    /// Classroom mode, in which phones form the cluster: print a QR code and listen on all addresses
    #[arg(long, conflicts_with_all = ["nodes", "spares", "profile", "data", "watch"])]
    pub class: bool,
    /// Number of phones that vote [default: 5, or 7 for pbft]
    #[arg(long, value_name = "N", requires = "class", value_parser = integer::<usize>(1..=9))]
    seats: Option<usize>,
    /// Maximum number of tabs that are nodes [default: 8, or 100 with --class]
    #[arg(long, value_name = "N", value_parser = integer::<usize>(1..=CLASS_TAB_LIMITS.max as u64))]
    max_tabs: Option<usize>,
    /// How long an invitation is valid [default: 2h]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    invitation_lasts: Option<TimeDelta>,
    /// URL at which browsers reach the relay [default: the --relay URL, or else this machine's address]
    #[arg(long, value_name = "URL", value_parser = parse_base_url)]
    public_url: Option<String>,
    /// Let tabs join through this `quorumscope relay` instead of this process
    #[arg(long, value_name = "URL", value_parser = parse_base_url)]
    pub relay: Option<String>,
    /// File with the token for --relay. With --watch, the nodes' token is used
    #[arg(long, value_name = "FILE", requires = "relay", conflicts_with = "watch")]
    pub relay_token_file: Option<PathBuf>,
    /// Let tabs join the watched nodes. The file stores the host's key and is created if missing
    #[arg(long, value_name = "FILE", requires = "watch")]
    pub tabs: Option<PathBuf>,
}

fn parse_lifetime(text: &str) -> Result<TimeDelta, String> {
    let lifetime = text.parse::<TimeDelta>().map_err(|error| error.to_string())?;
    if lifetime >= TimeDelta::from_secs(1) { Ok(lifetime) } else { Err("must be at least 1s".into()) }
}

/// Parses the HTTP or HTTPS URL of a relay. Behind a proxy it may have a path.
fn parse_base_url(text: &str) -> Result<String, &'static str> {
    // Compare with the input, because the parser silently drops a fragment, user info and an out-of-range port.
    match base_url_of(text) {
        Some(url) if url.eq_ignore_ascii_case(text.trim_end_matches('/')) => Ok(url),
        _ => Err("expected a URL without a query, such as https://example.org/lab or http://192.168.1.7:8081"),
    }
}

fn base_url_of(url: &str) -> Option<String> {
    let uri = url.parse::<Uri>().ok()?;
    let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme))?;
    let host = uri.host()?;
    let path = uri.path().trim_end_matches('/');
    match uri.port_u16() {
        Some(port) => Some(format!("{scheme}://{host}:{port}{path}")),
        None => Some(format!("{scheme}://{host}{path}")),
    }
}

impl Options {
    /// The number of voters in a class. Both defaults tolerate two faulty phones.
    fn seats(&self, protocol: ProtocolKind) -> usize {
        self.seats.unwrap_or(if protocol.is_byzantine() { 7 } else { 5 })
    }

    /// Whether any option is set that only applies to tabs.
    pub fn has_tab_options(&self) -> bool {
        self.max_tabs.is_some() || self.invitation_lasts.is_some() || self.public_url.is_some() || self.relay.is_some()
    }

    /// Returns the host name of `--public-url`, which the server must accept in the `Host` header.
    pub fn public_name(&self) -> Option<String> {
        Some(self.public_url.as_ref()?.parse::<Uri>().ok()?.host()?.into())
    }

    /// The settings for a server that listens on this address.
    pub fn settings(
        &self,
        protocol: ProtocolKind,
        listen_address: SocketAddr,
        data: Option<&Path>,
    ) -> Result<TabSettings, ServeError> {
        let TabLimits { default, max } = if self.class { CLASS_TAB_LIMITS } else { TAB_LIMITS };
        let max_tabs = self.max_tabs.unwrap_or(default);
        if max_tabs > max {
            return Err(ServeError::Input(format!(
                "the live view draws at most {max} tabs; lower --max-tabs, or use --class"
            )));
        }
        if self.class && max_tabs <= self.seats(protocol) {
            return Err(ServeError::Input(format!(
                "{} seats need one extra tab for swapping voters; raise --max-tabs",
                self.seats(protocol)
            )));
        }

        let public_relay = match self.public_url.clone().or_else(|| self.relay.clone()) {
            Some(url) => url,
            None => format!("http://{}", self.lan_address(listen_address)?),
        };
        Ok(TabSettings {
            mode: if self.class { Mode::Class { seats: self.seats(protocol) } } else { Mode::Natives },
            max_tabs,
            invitation_ttl: self.invitation_lasts.unwrap_or(DEFAULT_INVITATION_TTL),
            relay: self.relay.clone().unwrap_or_else(|| format!("http://{}", reachable_address(listen_address))),
            public_relay,
            file: self.tabs.clone().or_else(|| data.map(|data| data.join("tabs.json"))),
        })
    }

    /// Returns the address at which other machines reach the server.
    fn lan_address(&self, listen_address: SocketAddr) -> Result<SocketAddr, ServeError> {
        if !listen_address.ip().is_unspecified() {
            return Ok(reachable_address(listen_address));
        }
        match outbound_address() {
            Some(address) => Ok(SocketAddr::new(address.ip(), listen_address.port())),
            None if self.class => Err(ServeError::NoNetwork),
            None => Ok(reachable_address(listen_address)),
        }
    }

    /// Returns the startup message for class mode.
    pub fn startup_message(&self, protocol: ProtocolKind) -> String {
        format!(
            "A class with {} seats. Open the live cluster on the projector, and let the phones scan the code.",
            self.seats(protocol)
        )
    }
}

/// Returns this machine's LAN address. Connecting a UDP socket consults the routing table without sending a packet.
fn outbound_address() -> Option<SocketAddr> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    socket.connect("198.51.100.1:9").ok()?;
    socket.local_addr().ok()
}

/// Renders a link as a QR code for the terminal, two module rows per line. Scanners need dark modules on a light
/// background with a margin.
pub fn terminal_qr_code(link: &str) -> String {
    const MARGIN: usize = 2;
    let rows = qr_code(link);
    let is_dark = |x: usize, y: usize| {
        if x < MARGIN || y < MARGIN {
            return false;
        }
        let Some(row) = rows.get(y - MARGIN) else { return false };
        row.as_bytes().get(x - MARGIN) == Some(&b'1')
    };
    let (black_on_white, reset) = if std::io::stdout().is_terminal() { ("\x1b[30;107m", "\x1b[0m") } else { ("", "") };
    let size = rows.len() + 2 * MARGIN;

    let mut text = String::new();
    for y in (0..size).step_by(2) {
        text.push_str(black_on_white);
        for x in 0..size {
            text.push(match (is_dark(x, y), is_dark(x, y + 1)) {
                (false, false) => ' ',
                (false, true) => '▄',
                (true, false) => '▀',
                (true, true) => '█',
            });
        }
        text.push_str(reset);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_url_is_an_http_url_with_at_most_a_path() {
        assert_eq!(parse_base_url("https://relay.example.org/").as_deref(), Ok("https://relay.example.org"));
        assert_eq!(parse_base_url("https://example.org:8443/lab/").as_deref(), Ok("https://example.org:8443/lab"));
        for text in ["relay.example.org", "ws://a:1", "http://a?b", "http://a:80#x", "http://a:99999", ""] {
            assert!(parse_base_url(text).is_err(), "{text}");
        }
    }

    #[test]
    fn printed_qr_code_matches_modules() {
        let link = "http://192.168.1.7:8080/tab.html#join=abc";
        let rows = qr_code(link);
        let printed = terminal_qr_code(link).replace("\x1b[30;107m", "").replace("\x1b[0m", "");
        let scan_half_row = |line: &str, dark: char| {
            line.chars().map(|cell| if cell == '█' || cell == dark { '1' } else { '0' }).collect()
        };
        let scanned_rows: Vec<String> =
            printed.lines().flat_map(|line| [scan_half_row(line, '▀'), scan_half_row(line, '▄')]).collect();
        assert_eq!(scanned_rows[2..2 + rows.len()], rows.iter().map(|row| format!("00{row}00")).collect::<Vec<_>>());
    }
}
