//! `quorumscope relay`: serves the page and routes messages between browser tabs, without running a host or nodes.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use quorumscope_relay::{Relay, Settings, Switch, SwitchSettings};
use tokio::runtime::Builder;

use crate::failure::Failure;
use crate::number::integer;
use crate::process::{MAX_CONNECTIONS, raise_file_limit, shutdown_signal};
use crate::{extras, page, runtime, serve};

/// Relay messages between browser tabs, and serve the page that they run
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  openssl rand -hex 16 > relay.token
  quorumscope relay --relay-token-file relay.token --listen 0.0.0.0:8081
  quorumscope serve --class --relay http://192.168.1.7:8081 --relay-token-file relay.token")]
pub struct Arguments {
    /// Address to listen on; port 0 picks a free port
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:8081", value_parser = serve::parse_listen_address)]
    listen: SocketAddr,
    /// File with a secret of 16 to 128 characters, which a host needs to open a room
    #[arg(long, value_name = "FILE")]
    relay_token_file: PathBuf,
    /// Maximum number of connections
    #[arg(long, value_name = "N", default_value_t = MAX_CONNECTIONS, value_parser = integer::<usize>(1..=1_000_000))]
    max_connections: usize,
    /// PEM file with the certificate chain; enables TLS
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Form one logical relay with all relays that use this NATS server and the same token
    #[arg(long, value_name = "URL", hide = !cfg!(feature = "nats"))]
    nats: Option<String>,
    /// Directory of the built page [default: the files that came with this command, or else dist]
    #[arg(long, value_name = "DIR")]
    web_dir: Option<PathBuf>,
    /// Additional host name to accept, besides localhost and IP addresses; may be repeated
    #[arg(long, value_name = "NAME")]
    allow_host: Vec<String>,
}

/// Serves until SIGINT or SIGTERM.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    runtime::block_on_with(Builder::new_multi_thread(), serve(arguments)).map(|()| ExitCode::SUCCESS)
}

async fn serve(arguments: &Arguments) -> Result<(), Failure> {
    if arguments.nats.is_some() && !cfg!(feature = "nats") {
        return Err(extras::missing("--nats", "nats"));
    }
    let token = serve::read_token(&arguments.relay_token_file).map_err(Failure::input)?;
    let mut tls = None;
    if let (Some(chain), Some(key)) = (arguments.tls_cert.as_deref(), arguments.tls_key.as_deref()) {
        tls = Some(quorumscope_server::tls::acceptor(chain, key).map_err(|error| Failure::input(error.to_string()))?);
    }

    let chosen_page = page::from_dir_or_default(arguments.web_dir.as_deref());
    let page = if chosen_page.text("tab.html").is_some() { Some(chosen_page) } else { None };
    match (&page, &arguments.web_dir) {
        (None, Some(dir)) => {
            let problem = format!("{} contains no tab.html; pass the directory of a built page", dir.display());
            return Err(Failure::input(problem));
        }
        (None, None) => eprintln!("note: no page found, so invitation links will not work: {}", page::NO_PAGE_HINT),
        (Some(_), _) => {}
    }

    let settings = SwitchSettings { token, max_connections: raise_file_limit(arguments.max_connections) };
    if settings.max_connections < arguments.max_connections {
        eprintln!("note: the open file limit allows only {} connections; raise `ulimit -Hn`", settings.max_connections);
    }
    let switch = create_switch(settings, arguments).await?;

    let settings =
        Settings { listen: arguments.listen, page, allowed_hosts: arguments.allow_host.clone(), rooms: Vec::new() };
    let relay = Relay::bind(settings).await.map_err(|error| Failure::environment(error.to_string()))?;
    println!(
        "relay         {}://{}",
        if tls.is_some() { "https" } else { "http" },
        serve::reachable_address(relay.address())
    );
    println!("Pass this address to `quorumscope serve --relay`. Stop with Ctrl-C.");
    let result = relay.with_switch(switch).run_with(tls, shutdown_signal()).await;
    result.map_err(|error| Failure::environment(error.to_string()))
}

#[cfg_attr(not(feature = "nats"), allow(unused_variables, clippy::unused_async, reason = "only NATS needs them"))]
async fn create_switch(settings: SwitchSettings, arguments: &Arguments) -> Result<Arc<Switch>, Failure> {
    #[cfg(feature = "nats")]
    if let Some(url) = &arguments.nats {
        let url = crate::nats::Url::parse(url)?;
        return Switch::over_nats(settings, &url.0, || url.connect_options()).await.map_err(|error| match error {
            quorumscope_relay::NatsError::Connect(error) => url.connect_failure(&error),
            other => Failure::environment(format!("{}: {other}", url.redacted())),
        });
    }
    Ok(Arc::new(Switch::new(settings)))
}
