//! `quorumscope cluster --web`: shows the daemons on the page, and lets the page control them.
//!
//! The daemons learn of the relay through environment overrides, so their configuration files stay unchanged.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorumscope_core::wire::{Hello, Role};
use quorumscope_relay::{PEER_PATH, PresenterChannels, Relay, RoomSettings, Settings, Tokens};
use quorumscope_server::config::{ClientConfig, NodeConfig};
use quorumscope_server::{DaemonHost, ProcessRequest, ROOM, RelayAddress, random_token};
use tokio::sync::mpsc;

use crate::failure::Failure;
use crate::serve::{self, ServeError};

/// The file in the cluster directory with the daemons' token for the relay. Each start replaces it.
const TOKEN_FILE: &str = "web.token";

const MULTI_GROUP_UNSUPPORTED: &str = "the page cannot show shards or a federation; remove --web";

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Live view")]
pub struct Options {
    /// Show the nodes on the page, which can write, kill and restart nodes, and partition the network
    #[arg(long, conflicts_with_all = ["shards", "federation"])]
    web: bool,
    /// Address of the page; port 0 picks a free port
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:8080", requires = "web")]
    #[arg(value_parser = serve::parse_listen_address)]
    listen: SocketAddr,
    /// Directory of the built page [default: the files that came with this command, or else dist]
    #[arg(long, value_name = "DIR", requires = "web")]
    web_dir: Option<PathBuf>,
}

/// A web server that has bound its port.
pub struct Server {
    relay: Relay,
    tokens: Tokens,
}

/// A running live view.
pub struct LiveView {
    /// The link that opens the page.
    pub link: String,
    /// The link that opens the page without its controls.
    pub read_only_link: String,
    /// The environment variables that connect a daemon to the page.
    pub environment: Vec<(&'static str, OsString)>,
    pub requests: mpsc::Receiver<ProcessRequest>,
}

impl Options {
    /// Finds the page and binds its port, or returns `None` without `--web`.
    pub async fn bind(&self) -> Result<Option<Server>, ServeError> {
        if !self.web {
            return Ok(None);
        }
        let page = Some(serve::find_page(self.web_dir.as_deref())?);
        let tokens = Tokens::derived_from(random_token()?);
        let rooms = vec![RoomSettings { name: ROOM.into(), tokens: tokens.clone() }];
        let relay = Relay::bind(Settings { listen: self.listen, page, allowed_hosts: Vec::new(), rooms }).await?;
        Ok(Some(Server { relay, tokens }))
    }
}

impl Server {
    /// Serves the cluster in `dir` in the background, until the runtime stops.
    pub fn start(self, dir: &Path, daemons: &[NodeConfig]) -> Result<LiveView, Failure> {
        let Self { relay, tokens } = self;
        if daemons.iter().any(|daemon| daemon.cluster.shards.is_some() || daemon.cluster.agents.is_some()) {
            return Err(Failure::input(MULTI_GROUP_UNSUPPORTED));
        }

        let address = serve::reachable_address(relay.address());
        let url = format!("ws://{address}{PEER_PATH}");
        let file = dir.join(TOKEN_FILE);
        let token_file = write_token(&file, &tokens.node).map_err(|error| Failure::writing(&file, &error))?;
        let client = ClientConfig::load(dir.join("client.toml")).map_err(ServeError::from)?;
        let hello = Hello { role: Role::Host, room: ROOM.into(), token: tokens.host.clone(), cluster: None };
        let (supervisor, requests) = mpsc::channel(1);
        let host = DaemonHost::new(daemons, &client, RelayAddress { url: url.clone(), hello }, supervisor)
            .map_err(|error| Failure::input(error.to_string()))?;
        relay.watch(ROOM, host.cluster().clone());
        let link = format!("http://{address}/#live={ROOM}&token={}", tokens.controller);
        let read_only_link = format!("http://{address}/#live={ROOM}&token={}", tokens.observer);

        tokio::spawn(host.run());
        tokio::spawn(async {
            let relay = relay.with_presenter(PresenterChannels::default(), tokens);
            if let Err(error) = relay.run(std::future::pending()).await {
                super::print_line(&format!("The page is no longer served: {error}"));
            }
        });

        let environment = vec![
            ("QUORUMSCOPE_RELAY_URL", url.into()),
            ("QUORUMSCOPE_RELAY_TOKEN_FILE", token_file.into()),
            ("QUORUMSCOPE_NODE_ALLOW_FAULTS", "true".into()),
        ];
        Ok(LiveView { link, read_only_link, environment, requests })
    }
}

/// Writes a file that only its owner can read, and returns its absolute path.
fn write_token(file: &Path, token: &str) -> io::Result<PathBuf> {
    let mut options = std::fs::File::options();
    options.write(true).create(true).truncate(true).mode(0o600).open(file)?.write_all(token.as_bytes())?;
    std::path::absolute(file)
}
