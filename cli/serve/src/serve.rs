//! `quorumscope serve`: runs the web server, the relay and native nodes in one process.
//!
//! The command binds the port first, so it reports a busy port before it starts any node. The nodes communicate through
//! the relay. The printed URL carries the token in its fragment, which browsers do not send. `tabs` defines the options
//! for browser tabs.

mod tabs;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use futures_util::FutureExt as _;
use quorumscope_cli_system::number::integer;
use quorumscope_core::protocols::raft::{AllOn, Config, Profile, SnapshotConfig};
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_relay::{
    PEER_PATH, Page, PresenterChannels, Relay, RelayError, RoomSettings, Settings, Switch, SwitchSettings, Tokens,
};
use quorumscope_server::config::{self, ConfigError, NodeConfig, ProtocolKind};
use quorumscope_server::{Daemon, EntropyError, Host, HostError, HostSettings, Presenter, ROOM, Tabs, random_token};

use crate::page::{self, NO_PAGE_HINT};
use crate::process::{MAX_CONNECTIONS, raise_file_limit, shutdown_signal};

const DEFAULT_PORT: u16 = 8080;

/// Snapshot settings for native nodes. The log stays far below the frame size limit, and a briefly disconnected node
/// can catch up without a snapshot.
const SNAPSHOT_CONFIG: SnapshotConfig = SnapshotConfig {
    threshold: 1_024,
    threshold_bytes: 1 << 20,
    interval: TimeDelta(0),
    retained_entries: 64,
    chunk_bytes: 64 << 10,
    chunks_in_flight: 8,
    catch_up_bytes: 2 << 20,
    max_bytes: 64 << 20,
};

/// Snapshot settings for a teaching cluster: a node that has missed any entry of a snapshot needs that snapshot.
const TEACHING_SNAPSHOT_CONFIG: SnapshotConfig = SnapshotConfig { retained_entries: 0, ..SNAPSHOT_CONFIG };

/// Serve the page and native nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  quorumscope serve
  quorumscope serve --protocol pbft
  quorumscope serve --nodes 5 --spares 1 --data state
  quorumscope serve --class --max-tabs 60
  quorumscope serve --watch-token-file relay.token")]
pub struct Serve {
    /// Address to listen on; port 0 picks a free port [default: 127.0.0.1:8080, or 0.0.0.0:8080 with --class]
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = parse_listen_address)]
    listen: Option<SocketAddr>,
    /// Use standard input as the listening socket, as `./run` does
    #[arg(long)]
    listener_on_stdin: bool,
    /// raft, paxos, pbft, hotstuff or hybrid
    #[arg(long, default_value = "raft")]
    protocol: ProtocolKind,
    /// Number of native nodes [default: 3, or 4 for pbft, hotstuff and hybrid]
    #[arg(long, value_name = "N", value_parser = integer::<u32>(1..=16))]
    nodes: Option<u32>,
    /// Number of spare nodes, which you can add to the cluster on the page
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = integer::<u32>(0..=16))]
    spares: u32,
    /// Network profile for timeouts and windows: lan, wan or throughput
    #[arg(long, value_name = "PROFILE", default_value = "lan", value_parser = profile_parser(), hide_possible_values = true)]
    profile: Profile,
    /// Directory for the nodes' logs, so that the cluster survives a restart [default: in memory]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Show the cluster of this node.toml instead of starting nodes. Its `relay.token_file` must hold the nodes' token
    #[arg(long, value_name = "FILE", conflicts_with_all = ["protocol", "nodes", "spares", "profile", "data"])]
    watch: Option<PathBuf>,
    /// Show the cluster whose nodes connect with the token in this file, such as your own application's
    #[arg(long, value_name = "FILE", conflicts_with_all = ["protocol", "nodes", "spares", "profile", "data", "watch"])]
    watch_token_file: Option<PathBuf>,
    /// Directory of the built page [default: the files that came with this command, or else dist]
    #[arg(long, value_name = "DIR")]
    web_dir: Option<PathBuf>,
    /// Additional host name to accept from browsers, besides localhost and IP addresses; may be repeated
    #[arg(long, value_name = "NAME")]
    allow_host: Vec<String>,
    #[command(flatten)]
    tabs: tabs::Options,
}

impl Serve {
    /// The number of voters. Four is the smallest cluster that tolerates one Byzantine node.
    fn voter_count(&self) -> u32 {
        self.nodes.unwrap_or(if self.protocol.is_byzantine() { 4 } else { 3 })
    }

    /// Rejects the options that the protocol does not support.
    fn check_protocol_support(&self) -> Result<(), ServeError> {
        let protocol = self.protocol;
        if protocol.is_byzantine() && self.spares > 0 {
            return Err(ServeError::Input(format!(
                "the page cannot add spares to a {protocol} cluster; remove --spares"
            )));
        }
        let wants_tabs = self.tabs.class || self.tabs.has_tab_options();
        if self.watch_token_file.is_some() && (wants_tabs || self.tabs.tabs.is_some()) {
            return Err(ServeError::Input(
                "tabs cannot join with --watch-token-file; remove the options for tabs".into(),
            ));
        }
        if !accepts_tabs(protocol) && wants_tabs {
            let remedy = "choose another --protocol, or remove the options for tabs";
            return Err(ServeError::Input(format!("a browser tab cannot run {protocol}; {remedy}")));
        }
        Ok(())
    }
}

fn accepts_tabs(protocol: ProtocolKind) -> bool {
    matches!(protocol, ProtocolKind::Raft | ProtocolKind::Pbft)
}

/// Parses the value of `--listen`.
pub fn parse_listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    text.parse().map_err(|_| "expected an IP address and a port, such as 127.0.0.1:8080")
}

fn profile_parser() -> impl TypedValueParser<Value = Profile> {
    let find = |name: String| Profile::ALL.into_iter().find(|profile| profile.name() == name).ok_or("unknown profile");
    PossibleValuesParser::new(Profile::ALL.map(Profile::name)).try_map(find)
}

/// An error that prevents or stops serving.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ServeError {
    #[error("{0}")]
    Input(String),
    #[error("this machine has no route to a network; join the phones' network, or set the address with --public-url")]
    NoNetwork,
    #[error("the node host failed; restart, and report the message above")]
    HostEnded,
    #[error("{0} contains no index.html; pass the directory of a built page")]
    NoPage(PathBuf),
    #[error("no page found in this binary or in dist: {NO_PAGE_HINT}, or pass a directory with --web-dir DIR")]
    NotBuilt,
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(
        "the node has no relay; write a long random secret into a file, and set `url` and `token_file` in [relay] of \
         each node"
    )]
    NoRelay,
    #[error(transparent)]
    Relay(#[from] RelayError),
    #[error(transparent)]
    Host(#[from] HostError),
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    #[error("cannot start threads: {0}")]
    Runtime(io::Error),
}

impl ServeError {
    /// Returns the exit code: 2 for invalid input, 3 for an environment error.
    pub fn code(&self) -> u8 {
        match self {
            Self::Input(_) | Self::NoPage(_) | Self::Config(_) | Self::NoRelay | Self::Host(HostError::Data(..)) => 2,
            Self::NoNetwork
            | Self::HostEnded
            | Self::NotBuilt
            | Self::Relay(_)
            | Self::Host(_)
            | Self::Entropy(_)
            | Self::Runtime(_) => 3,
        }
    }
}

/// Serves until SIGINT or SIGTERM.
pub fn run(arguments: &Serve) -> ExitCode {
    match serve_on_new_runtime(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorumscope serve: {error}");
            ExitCode::from(error.code())
        }
    }
}

fn serve_on_new_runtime(arguments: &Serve) -> Result<(), ServeError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(ServeError::Runtime)?;
    let result = runtime.block_on(serve(arguments));
    runtime.shutdown_background();
    result
}

async fn serve(arguments: &Serve) -> Result<(), ServeError> {
    arguments.check_protocol_support()?;
    let page = find_page(arguments.web_dir.as_deref())?;
    let watched = arguments.watch.as_deref().map(load_watched_config).transpose()?;
    let node_token = match (&watched, &arguments.watch_token_file) {
        (Some(config), _) => read_node_token(config)?,
        (None, Some(file)) => read_token(file).map_err(ServeError::Input)?,
        (None, None) => random_token()?,
    };
    let tokens = Tokens::derived_from(node_token);
    let tab_options = &arguments.tabs;
    let data = arguments.data.as_deref();
    let relay_token = relay_token(tab_options, watched.as_ref().map(|config| (config, &tokens)))?;

    let phones_connect_directly = tab_options.class && tab_options.relay.is_none();
    let default_ip = if phones_connect_directly { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
    let settings = Settings {
        listen: arguments.listen.unwrap_or(SocketAddr::from((default_ip, DEFAULT_PORT))),
        page: Some(page),
        allowed_hosts: arguments.allow_host.iter().cloned().chain(tab_options.public_name()).collect(),
        rooms: vec![RoomSettings { name: ROOM.into(), tokens: tokens.clone() }],
    };
    let relay = if arguments.listener_on_stdin { relay_on_stdin(settings)? } else { Relay::bind(settings).await? };
    let address = reachable_address(relay.address());

    // Watched nodes need no host, unless tabs may join them.
    let watching_message = format!("Watching the nodes that connect to ws://{address}{PEER_PATH}.");
    let watched = watched.map(|config| (Daemon::describe(&config), config));
    if let Some((cluster, _)) = &watched {
        relay.watch(ROOM, cluster.clone());
    } else if arguments.watch_token_file.is_some() {
        relay.watch_any(ROOM);
    }
    let is_watching = watched.is_some() || arguments.watch_token_file.is_some();
    if is_watching && tab_options.tabs.is_none() {
        print_links(address, &tokens, None, &watching_message);
        return Ok(relay.with_presenter(PresenterChannels::default(), tokens).run(shutdown_signal()).await?);
    }

    // Without tabs, the host only runs the native nodes.
    let settings = host_settings(arguments, address, &tokens);
    if !accepts_tabs(arguments.protocol) {
        let host = Host::start(settings)?;
        print_links(address, &tokens, None, &startup_message(arguments));
        let result = relay.with_presenter(PresenterChannels::default(), tokens).run(shutdown_signal()).await;
        host.stop().await;
        return Ok(result?);
    }

    // With tabs, the relay also runs a switch and the presenter's endpoint.
    let tabs = Tabs::open(tab_options.settings(arguments.protocol, relay.address(), data)?, relay_token)?;
    let switch_settings = SwitchSettings { token: tabs.token(), max_connections: raise_file_limit(MAX_CONNECTIONS) };
    let (description, (host, presenter)) = match watched {
        Some((cluster, config)) => {
            let key_hex: String = tabs.key().0.iter().map(|byte| format!("{byte:02x}")).collect();
            let text = format!("{watching_message}\nA node accepts tabs if its [relay] has tabs_host = \"{key_hex}\".");
            (text, Host::for_daemons(settings, tabs, &config, cluster)?)
        }
        None if tab_options.class => {
            (tab_options.startup_message(arguments.protocol), Host::start_with(settings, tabs)?)
        }
        None => (startup_message(arguments), Host::start_with(settings, tabs)?),
    };

    let Presenter { link, overview, commands, mut error } = presenter;
    if tab_options.class {
        print!("{}", tabs::terminal_qr_code(&link));
    }
    print_links(address, &tokens, Some(&link), &description);

    let (stopping_sender, is_stopping) = tokio::sync::watch::channel(false);
    // This task ends when the host stops.
    let mut error_reporter = tokio::spawn(async move {
        while error.changed().await.is_ok() {
            match error.borrow_and_update().as_deref() {
                // The relay disconnects the host during a normal shutdown.
                _ if *is_stopping.borrow() => {}
                Some(error) => eprintln!("quorumscope serve: tabs cannot join: {error}"),
                None => eprintln!("quorumscope serve: tabs can join again"),
            }
        }
    });

    let relay = relay
        .with_presenter(PresenterChannels { overview, commands }, tokens)
        .with_switch(Arc::new(Switch::new(switch_settings)));
    let signal = shutdown_signal().map(move |()| _ = stopping_sender.send_replace(true));
    let result = tokio::select! {
        result = relay.run(signal) => result.map_err(ServeError::from),
        _ = &mut error_reporter => Err(ServeError::HostEnded),
    };
    host.stop().await;
    result
}

fn relay_on_stdin(settings: Settings) -> Result<Relay, ServeError> {
    let socket = io::stdin().as_fd().try_clone_to_owned();
    socket
        .and_then(|socket| Relay::from_listener(socket.into(), settings))
        .map_err(|error| ServeError::Input(format!("standard input is not a listening TCP socket: {error}")))
}

/// Returns the token for the tabs' relay, or `None` if this process may generate one. Watched daemons only know their
/// configured token.
fn relay_token(options: &tabs::Options, watched: Option<(&NodeConfig, &Tokens)>) -> Result<Option<String>, ServeError> {
    let reject = |problem: &str| Err(ServeError::Input(problem.into()));
    match (watched, &options.relay_token_file) {
        (Some(_), _) if options.tabs.is_none() && options.has_tab_options() => {
            reject("watched nodes accept tabs only with --tabs FILE; add that option")
        }
        (Some((config, _)), _) if options.tabs.is_some() && !config.is_plain_raft() => {
            reject("only a Raft cluster without shards or agents accepts tabs; remove --tabs")
        }
        (Some((_, tokens)), _) => Ok(Some(tokens.node.clone())),
        (None, Some(file)) => read_token(file).map(Some).map_err(ServeError::Input),
        (None, None) if options.relay.is_some() => {
            reject("--relay requires the relay's token; add --relay-token-file FILE")
        }
        (None, None) => Ok(None),
    }
}

/// Builds the host settings. Class mode starts with one native node, which uses the same WAN timeouts as the phones.
fn host_settings(arguments: &Serve, address: SocketAddr, tokens: &Tokens) -> HostSettings {
    let (name, mut config) = if arguments.tabs.class {
        ("a class".into(), raft_config(Profile::Wan, 1))
    } else {
        (
            describe_node_count(arguments.voter_count() + arguments.spares),
            raft_config(arguments.profile, arguments.voter_count()),
        )
    };
    if !arguments.tabs.class && arguments.data.is_none() {
        config.snapshots = TEACHING_SNAPSHOT_CONFIG;
    }
    HostSettings {
        name,
        protocol: arguments.protocol,
        config,
        spares: arguments.spares,
        data: arguments.data.clone(),
        url: format!("ws://{address}{PEER_PATH}"),
        room: ROOM.into(),
        node_token: tokens.node.clone(),
        host_token: tokens.host.clone(),
    }
}

/// Reads a relay's token.
pub fn read_token(file: &Path) -> Result<String, String> {
    let remedy = "write a secret into it, for example with `openssl rand -hex 16`";
    match std::fs::read_to_string(file) {
        Ok(token) if (16..=128).contains(&token.trim().len()) => Ok(token.trim().into()),
        Ok(_) => Err(format!("{}: the token must have 16 to 128 characters; {remedy}", file.display())),
        Err(error) => Err(format!("{}: {error}; {remedy}", file.display())),
    }
}

fn load_watched_config(file: &Path) -> Result<NodeConfig, ServeError> {
    match NodeConfig::load(file) {
        Err(_) if config::Config::load(file).is_ok() => Err(ServeError::Input(format!(
            "{} configures an application's node; pass its relay's token with --watch-token-file instead",
            file.display()
        ))),
        result => Ok(result?),
    }
}

fn read_node_token(config: &NodeConfig) -> Result<String, ServeError> {
    let file = config.server.relay.token_file.as_ref().ok_or(ServeError::NoRelay)?;
    read_token(file).map_err(ServeError::Input)
}

/// Returns the Raft configuration for a cluster of `nodes` voters.
fn raft_config(profile: Profile, nodes: u32) -> Config<AllOn> {
    Config { snapshots: SNAPSHOT_CONFIG, ..Config::of(profile, (1..=nodes).map(NodeId).collect(), AllOn) }
}

fn describe_node_count(count: u32) -> String {
    if count == 1 { "1 native node".into() } else { format!("{count} native nodes") }
}

fn startup_message(arguments: &Serve) -> String {
    let Serve { protocol, spares, profile, data, .. } = arguments;
    let nodes = describe_node_count(arguments.voter_count());
    let spares = match spares {
        0 => String::new(),
        1 => " and 1 spare".into(),
        _ => format!(" and {spares} spares"),
    };
    let name = profile.name();
    let storage = match data {
        Some(data) => format!("on disk in {}", data.display()),
        None => "in memory: data is lost on exit unless you pass --data DIR".into(),
    };
    format!("{nodes}{spares}, protocol {protocol}, profile {name}, {storage}.")
}

/// Returns the page in the named directory. Without one, returns the embedded page, or else the page in `dist`.
pub fn find_page(web_dir: Option<&Path>) -> Result<Page, ServeError> {
    let page = page::from_dir_or_default(web_dir);
    match (page.text("index.html"), web_dir) {
        (Some(_), _) => Ok(page),
        (None, Some(dir)) => Err(ServeError::NoPage(dir.into())),
        (None, None) => Err(ServeError::NotBuilt),
    }
}

/// Returns a locally reachable address for a listener, replacing an unspecified IP with loopback.
pub fn reachable_address(listen_address: SocketAddr) -> SocketAddr {
    let ip = match listen_address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listen_address.port())
}

fn print_links(address: SocketAddr, tokens: &Tokens, invitation: Option<&str>, description: &str) {
    println!("page          http://{address}/");
    println!("live cluster  http://{address}/#live={ROOM}&token={}", tokens.controller);
    println!("read-only     http://{address}/#live={ROOM}&token={}", tokens.observer);
    if let Some(link) = invitation {
        println!("invitation    {link}");
    }
    println!("{description} Stop with Ctrl-C.");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_page_error_names_directory_and_fix() {
        let dir = Path::new("/nonexistent");
        assert!(find_page(Some(dir)).unwrap_err().to_string().contains("/nonexistent"));
        assert_eq!(find_page(Some(dir)).unwrap_err().code(), 2);
        assert!(ServeError::NotBuilt.to_string().contains("cargo xtask page"));
    }

    #[test]
    fn every_profile_yields_valid_config() {
        for profile in Profile::ALL {
            let config = raft_config(profile, 3);
            assert_eq!((config.validate(), config.snapshots), (Ok(()), SNAPSHOT_CONFIG));
            assert_eq!(config.election_timeout, Config::of(profile, vec![NodeId(1)], AllOn).election_timeout);
        }
    }

    fn parse_arguments(line: &str) -> Serve {
        let command = <Serve as clap::Args>::augment_args(clap::Command::new("serve").no_binary_name(true));
        clap::FromArgMatches::from_arg_matches(&command.get_matches_from(line.split_whitespace())).unwrap()
    }

    #[test]
    fn startup_message_lists_nodes_and_profile() {
        for (line, start) in [
            ("", "3 native nodes, protocol raft, profile lan, in memory:"),
            ("--spares 2 --profile wan", "3 native nodes and 2 spares, protocol raft, profile wan,"),
            ("--nodes 1", "1 native node, protocol raft,"),
            ("--protocol hotstuff", "4 native nodes, protocol hotstuff,"),
        ] {
            assert!(startup_message(&parse_arguments(line)).starts_with(start), "{line}");
        }
    }

    #[test]
    fn options_must_fit_the_protocol() {
        for line in [
            "--watch-token-file token --class",
            "--protocol hybrid --spares 1",
            "--protocol paxos --class",
            "--protocol hotstuff --max-tabs 2",
        ] {
            assert_eq!(parse_arguments(line).check_protocol_support().unwrap_err().code(), 2, "{line}");
        }
        assert!(parse_arguments("--protocol paxos --spares 1").check_protocol_support().is_ok());
    }

    #[test]
    fn unspecified_address_maps_to_loopback() {
        assert_eq!(reachable_address("0.0.0.0:80".parse().unwrap()), "127.0.0.1:80".parse().unwrap());
        assert_eq!(reachable_address("[::]:80".parse().unwrap()), "[::1]:80".parse().unwrap());
        assert_eq!(reachable_address("10.0.0.1:80".parse().unwrap()), "10.0.0.1:80".parse().unwrap());
    }
}
