//! Serves the page and one analysis. The relay acts as the server, so its `Host` and `Origin` checks protect the data.

use std::net::SocketAddr;
use std::path::PathBuf;

use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report;
use quorumscope_relay::{PublishedAnalysis, Relay, Settings};
use quorumscope_serve::page::{self, NO_PAGE_HINT};
use quorumscope_serve::serve::{parse_listen_address, reachable_address};
use tokio::sync::watch;

const PAGE: &str = "analysis.html";

/// The options that `analyze` and `watch` share.
#[derive(Debug, clap::Args)]
pub struct PageOptions {
    /// Show the analysis in a browser: serve the page until Ctrl-C
    #[arg(long)]
    web: bool,
    /// Address to listen on; port 0 picks a free port. Anyone who can connect can read the analysis
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:0", value_parser = parse_listen_address, requires = "web")]
    listen: SocketAddr,
    /// Directory of the built page [default: the files that came with this command, or else dist]
    #[arg(long, value_name = "DIR", requires = "web")]
    web_dir: Option<PathBuf>,
}

impl PageOptions {
    /// Returns whether `--web` is set. Fails if it is set but the page has not been built.
    pub fn is_enabled(&self) -> Result<bool, Failure> {
        if self.web && page::from_dir_or_default(self.web_dir.as_deref()).text(PAGE).is_none() {
            let location = self.web_dir.as_ref().map_or("this binary or in dist".into(), |dir| dir.to_string_lossy());
            let remedy = format!("{NO_PAGE_HINT}, or pass a directory with --web-dir DIR");
            return Err(Failure::input(format!("there is no {PAGE} in {location}: {remedy}")));
        }
        Ok(self.web)
    }

    /// Prints the address, and serves in the background until the event loop ends.
    pub async fn serve(&self, analysis: watch::Receiver<PublishedAnalysis>) -> Result<(), Failure> {
        let page = Some(page::from_dir_or_default(self.web_dir.as_deref()));
        let relay = Relay::bind(Settings { listen: self.listen, page, allowed_hosts: Vec::new(), rooms: Vec::new() });
        let relay = relay.await.map_err(|error| Failure::environment(error.to_string()))?.with_analysis(analysis);
        report::print(&format!(
            "page  http://{}/{PAGE}#analysis.json\nStop with Ctrl-C.\n",
            reachable_address(relay.address())
        ))?;
        tokio::spawn(relay.run(std::future::pending()));
        Ok(())
    }
}
