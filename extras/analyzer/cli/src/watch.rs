//! `quorumscope watch`: polls the members of a running cluster for their status and records the responses.
//!
//! Each member is polled by its own task, so an unresponsive member does not delay the others.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use quorumscope_analysis::watch::{Recording, Status, nats};
use quorumscope_analysis::{Axis, Timestamp, time};
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::runtime::block_on;
use quorumscope_relay::PublishedAnalysis;
use quorumscope_serve::process::shutdown_signal;
use quorumscope_server::config::parse_duration;
use quorumscope_server::unix_now_us;
use tokio::sync::{mpsc, watch};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep};

use super::page::PageOptions;
use super::source::{Group, StatusClient, TlsOptions, base_url};
use super::to_json;

/// How often the output file and the page are updated. The page polls at the same interval.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum polling interval. Each request makes etcd collect memory statistics, which briefly pauses it.
const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Monitor a running etcd or NATS JetStream cluster (read-only): leader, term and lag
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    server: Server,
}

#[derive(Debug, clap::Subcommand)]
enum Server {
    /// Watch etcd through its members' client URLs
    #[command(after_help = "Examples:
  quorumscope watch etcd http://m1:2379 http://m2:2379 http://m3:2379 --web
  quorumscope watch etcd https://m1:2379 --cacert ca.crt --cert client.crt --key client.key")]
    Etcd(Options),
    /// Watch NATS JetStream through its servers' monitoring URLs
    #[command(after_help = "Example:
  quorumscope watch nats http://n1:8222,http://n2:8222,http://n3:8222 --stream ORDERS --out analysis.json")]
    Nats {
        /// The stream whose Raft group to watch [default: the meta group]
        #[arg(long)]
        stream: Option<String>,
        /// The stream's account
        #[arg(long, default_value = "$G", requires = "stream")]
        account: String,
        #[command(flatten)]
        options: Options,
    },
}

#[derive(Debug, clap::Args)]
struct Options {
    /// One address per member, separated by spaces or commas
    #[arg(value_name = "URL", required = true, value_delimiter = ',')]
    urls: Vec<String>,
    /// Save the analysis to this file, which `analyze` and the page can load
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Stop after this time [default: at Ctrl-C]
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration)]
    time_limit: Option<Duration>,
    /// Polling interval for each member
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = parse_interval)]
    every: Duration,
    /// Print each change as a line of JSON
    #[arg(long, conflicts_with = "web")]
    json: bool,
    #[command(flatten)]
    tls: TlsOptions,
    #[command(flatten)]
    page: PageOptions,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text)?;
    if interval < MIN_INTERVAL {
        return Err(format!("must be at least {}ms", MIN_INTERVAL.as_millis()));
    }
    Ok(interval)
}

/// A member's index in the URL list, and its response.
type MemberResponse = (usize, Result<Status, String>);

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let (format, group, options) = match &arguments.server {
        Server::Etcd(options) => ("etcd status", Group::Etcd, options),
        Server::Nats { stream, account, options } => {
            let stream = stream.clone().map(|name| nats::Stream { account: account.clone(), name });
            ("NATS JetStream status", Group::Nats(stream), options)
        }
    };
    let wants_page = options.page.is_enabled()?;
    let tls = options.tls.connector()?;
    let urls = options.urls.iter().map(|url| base_url(url, tls.is_some())).collect::<Result<Vec<_>, _>>()?;

    block_on(async {
        let (sender, mut responses) = mpsc::channel(urls.len());
        for (index, url) in urls.iter().enumerate() {
            let client = StatusClient::new(url.clone(), tls.clone());
            tokio::spawn(poll_member(index, client, group.clone(), options.every, sender.clone()));
        }

        let mut recording = Recording::new(format, urls, now_us());
        let first_lines = await_first_response(options, &mut recording, &mut responses).await?;
        let (page, published) =
            watch::channel(PublishedAnalysis { json: to_json(&recording.analysis())?.into(), is_live: true });
        if wants_page {
            options.page.serve(published).await?;
        }
        try_print(&first_lines);

        let publish = |recording: &Recording| {
            let json = to_json(&recording.analysis())?;
            if let Some(path) = &options.out {
                save_atomically(path, &json)?;
            }
            page.send_modify(|published| published.json = json.into());
            Ok(())
        };
        record_until_stopped(options, recording, responses, publish).await
    })
}

async fn poll_member(
    index: usize,
    mut client: StatusClient,
    group: Group,
    period: Duration,
    responses: mpsc::Sender<MemberResponse>,
) {
    let mut ticks = delaying_interval(period);
    loop {
        ticks.tick().await;
        if responses.send((index, client.fetch_status(&group).await)).await.is_err() {
            return;
        }
    }
}

/// Waits for the first successful response and returns the lines to print. Fails if no member responds, which suggests
/// a wrong address or certificate.
async fn await_first_response(
    options: &Options,
    recording: &mut Recording,
    responses: &mut mpsc::Receiver<MemberResponse>,
) -> Result<String, Failure> {
    let mut lines = String::new();
    while !recording.has_response() {
        let response = if recording.has_polled_all() { None } else { responses.recv().await };
        let Some(response) = response else {
            // Members usually fail for the same reason, so report only the first error.
            let first_problem = recording.analysis().problems.into_iter().next().unwrap_or_default();
            let hint = "No member responded; check each URL, and for https the certificates.";
            return Err(Failure::environment(format!("{first_problem} {hint}")));
        };
        lines += &record_response(options, recording, response);
    }
    Ok(lines)
}

/// Records responses until `--for` elapses, a signal arrives or standard output is closed.
async fn record_until_stopped(
    options: &Options,
    mut recording: Recording,
    mut responses: mpsc::Receiver<MemberResponse>,
    publish: impl Fn(&Recording) -> Result<(), Failure>,
) -> Result<ExitCode, Failure> {
    let shutdown = shutdown_signal();
    let time_limit = sleep(options.time_limit.unwrap_or(Duration::MAX));
    tokio::pin!(shutdown, time_limit);
    let mut publish_ticks = delaying_interval(PUBLISH_INTERVAL);
    loop {
        tokio::select! {
            Some(response) = responses.recv() => {
                let is_stdout_open = try_print(&record_response(options, &mut recording, response));
                if !is_stdout_open {
                    break;
                }
            }
            _ = publish_ticks.tick() => publish(&recording)?,
            () = &mut shutdown => break,
            () = &mut time_limit => break,
        }
    }
    publish(&recording).map(|()| ExitCode::SUCCESS)
}

/// Records a response and returns one line per change. Control characters are replaced to prevent terminal injection.
fn record_response(options: &Options, recording: &mut Recording, (member_index, result): MemberResponse) -> String {
    let timestamp = now_us();
    let format_change = |change: String| {
        let change = change.replace(char::is_control, " ");
        if options.json {
            format!("{}\n", serde_json::json!({ "unix_us": timestamp, "text": change }))
        } else {
            format!("{}  {change}\n", time::format(Axis::Wall, timestamp))
        }
    };
    recording.record_poll(member_index, timestamp, result).into_iter().map(format_change).collect()
}

/// Prints `lines` and returns whether standard output is still open.
fn try_print(lines: &str) -> bool {
    io::stdout().write_all(lines.as_bytes()).is_ok()
}

/// Replaces the file atomically, so that readers never see a partial write.
fn save_atomically(path: &Path, json: &str) -> Result<(), Failure> {
    // Renaming would replace a device such as /dev/null with a file.
    if path.exists() && !path.is_file() {
        return Err(Failure::input(format!("{} is not a regular file; choose another --out path", path.display())));
    }
    let partial = path.with_added_extension("partial");
    let saved = fs::write(&partial, json).and_then(|()| fs::rename(&partial, path));
    saved.map_err(|error| Failure::writing(path, &error))
}

fn delaying_interval(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

fn now_us() -> Timestamp {
    unix_now_us().try_into().unwrap_or(Timestamp::MAX)
}
