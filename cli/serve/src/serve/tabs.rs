//! The `serve` options for browser tabs and class mode.

use std::io::IsTerminal as _;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use hyper::Uri;
use quorumscope_core::types::TimeDelta;
use quorumscope_live::policy::Mode;
use quorumscope_server::config::ProtocolKind;
use quorumscope_server::{TabSettings, qr_code};

use super::{ServeError, reachable};
use crate::number::integer;

/// The default and maximum number of tabs outside class mode. These are small because the live view draws every tab.
const MAX_TABS: (usize, usize) = (8, 32);

/// The default and maximum number of phones in class mode. A phone that is the leader must send to all others.
const MAX_CLASS_TABS: (usize, usize) = (100, 200);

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
    #[arg(long, alias = "places", value_name = "N", value_parser = integer::<usize>(1..=MAX_CLASS_TABS.1 as u64))]
    max_tabs: Option<usize>,
    /// How long an invitation is valid [default: 2h]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    invitation_lasts: Option<TimeDelta>,
    /// URL at which browsers reach the relay [default: the --relay URL, or else this machine's address]
    #[arg(long, value_name = "URL", value_parser = origin)]
    public_url: Option<String>,
    /// Let tabs join through this `quorumscope relay` instead of this process
    #[arg(long, value_name = "URL", value_parser = origin)]
    pub relay: Option<String>,
    /// File with the token for --relay. With --watch, the nodes' token is used
    #[arg(long, value_name = "FILE", requires = "relay", conflicts_with = "watch")]
    pub relay_token_file: Option<PathBuf>,
    /// Let tabs join the watched nodes. The file stores the host's key and is created if missing
    #[arg(long, value_name = "FILE", requires = "watch")]
    pub tabs: Option<PathBuf>,
}

fn parse_lifetime(text: &str) -> Result<TimeDelta, String> {
    let span = text.parse::<TimeDelta>().map_err(|error| error.to_string())?;
    if span >= TimeDelta::from_secs(1) { Ok(span) } else { Err("must be at least 1s".into()) }
}

/// Parses an HTTP or HTTPS origin (a URL without a path).
fn origin(text: &str) -> Result<String, &'static str> {
    let origin = text.parse::<Uri>().ok().and_then(|uri| {
        let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme))?;
        Some(format!("{scheme}://{}{}", uri.host()?, uri.port_u16().map(|port| format!(":{port}")).unwrap_or_default()))
    });
    // Compare with the input, because the parser silently drops a fragment, user info and an out-of-range port.
    let origin = origin.filter(|origin| origin.eq_ignore_ascii_case(text.trim_end_matches('/')));
    origin.ok_or("expected a URL without a path, such as https://relay.example.org or http://192.168.1.7:8081")
}

impl Options {
    /// The number of voters in a class. Both defaults tolerate two faulty phones.
    fn seats(&self, protocol: ProtocolKind) -> usize {
        self.seats.unwrap_or(if protocol.is_byzantine() { 7 } else { 5 })
    }

    /// Whether any option is set that only applies to tabs.
    pub fn are_set(&self) -> bool {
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
        listens: SocketAddr,
        data: Option<&Path>,
    ) -> Result<TabSettings, ServeError> {
        let (usual, most) = if self.class { MAX_CLASS_TABS } else { MAX_TABS };
        let places = self.max_tabs.unwrap_or(usual);
        if places > most {
            return Err(ServeError::Input(format!(
                "the live view draws at most {most} tabs; lower --max-tabs, or use --class"
            )));
        }
        if self.class && places <= self.seats(protocol) {
            return Err(ServeError::Input(format!(
                "{} seats need one extra tab for swapping voters; raise --max-tabs",
                self.seats(protocol)
            )));
        }
        let public_relay = match self.public_url.clone().or_else(|| self.relay.clone()) {
            Some(url) => url,
            None => format!("http://{}", self.lan_address(listens)?),
        };
        Ok(TabSettings {
            mode: if self.class { Mode::Class { seats: self.seats(protocol) } } else { Mode::Natives },
            max_tabs: places,
            invitation_ttl: self.invitation_lasts.unwrap_or(TimeDelta::from_secs(120 * 60)),
            relay: self.relay.clone().unwrap_or_else(|| format!("http://{}", reachable(listens))),
            public_relay,
            file: self.tabs.clone().or_else(|| data.map(|data| data.join("tabs.json"))),
        })
    }

    /// Returns this machine's LAN address. Connecting a UDP socket consults the routing table without sending a packet.
    fn lan_address(&self, listens: SocketAddr) -> Result<SocketAddr, ServeError> {
        let routed = || {
            let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
            socket.connect("198.51.100.1:9").and_then(|()| socket.local_addr()).ok()
        };
        match listens.ip().is_unspecified().then(routed) {
            Some(Some(own)) => Ok(SocketAddr::new(own.ip(), listens.port())),
            Some(None) if self.class => Err(ServeError::NoNetwork),
            Some(None) | None => Ok(reachable(listens)),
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

/// Renders a link as a QR code for the terminal, two module rows per line. Scanners need dark modules on a light
/// background with a margin.
pub fn terminal_qr_code(link: &str) -> String {
    const MARGIN: usize = 2;
    let rows = qr_code(link);
    let is_dark = |x: usize, y: usize| {
        let module = y.checked_sub(MARGIN).zip(x.checked_sub(MARGIN)).and_then(|(y, x)| rows.get(y)?.as_bytes().get(x));
        module == Some(&b'1')
    };
    let (black_on_white, reset) = if std::io::stdout().is_terminal() { ("\x1b[30;107m", "\x1b[0m") } else { ("", "") };
    let size = rows.len() + 2 * MARGIN;
    let line = |y| {
        let cell = |x| [' ', '▄', '▀', '█'][2 * usize::from(is_dark(x, y)) + usize::from(is_dark(x, y + 1))];
        format!("{black_on_white}{}{reset}\n", (0..size).map(cell).collect::<String>())
    };
    (0..size).step_by(2).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_accepts_only_bare_http_urls() {
        assert_eq!(origin("https://relay.example.org/").as_deref(), Ok("https://relay.example.org"));
        for text in
            ["relay.example.org", "ws://a:1", "http://a/tab.html", "http://a?b", "http://a:80#x", "http://a:99999", ""]
        {
            assert!(origin(text).is_err(), "{text}");
        }
    }

    #[test]
    fn printed_qr_code_matches_modules() {
        let link = "http://192.168.1.7:8080/tab.html#join=abc";
        let (rows, printed) =
            (qr_code(link), terminal_qr_code(link).replace("\x1b[30;107m", "").replace("\x1b[0m", ""));
        let half = |line: &str, dark: char| {
            line.chars().map(|cell| if cell == '█' || cell == dark { '1' } else { '0' }).collect()
        };
        let read: Vec<String> = printed.lines().flat_map(|line| [half(line, '▀'), half(line, '▄')]).collect();
        assert_eq!(read[2..2 + rows.len()], rows.iter().map(|row| format!("00{row}00")).collect::<Vec<_>>());
    }
}
