//! `quorumscope kv`: sets, reads, lists and watches the keys of a running cluster.

mod lines;
mod verification;

use std::io::Read as _;
use std::num::NonZeroU64;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_server::api::client::{Client, Condition};
use quorumscope_server::api::{MAX_PAGE_KEYS, MAX_VALUE_BYTES};
use quorumscope_server::config::parse_duration;
use serde_json::json;

use crate::connection::{ConnectionOptions, with_client};
use crate::failure::Failure;
use crate::report::{self, Format, Output};

const EXIT_KEY_NOT_FOUND: u8 = 1;

/// Set, read, list and watch the keys of a running cluster
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 success, 1 key not found, 2 request rejected, 3 the cluster is unavailable,
4 the condition is false, 5 the cluster no longer retains the changes after the cursor.
With exit code 3, the message says whether a write may still take effect.

Under pbft, hotstuff and hybrid, a result needs the signatures of f+1 of the replicas in client.toml.
Stale reads and watches are not verified.")]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    target: ConnectionOptions,
    #[command(flatten)]
    verification: verification::Options,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Store a value. The write is applied only once, even if retried
    #[command(after_help = "Examples:
  quorumscope kv set greeting hello --client demo/client.toml
  quorumscope kv set locks/report alice --if-absent --ttl 30s --client demo/client.toml")]
    Set {
        /// The key
        key: String,
        /// The value [default: read from standard input, which may contain any bytes]
        #[arg(allow_negative_numbers = true)]
        value: Option<String>,
        /// Remove the key after this long, such as 30s
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        ttl: Option<Duration>,
        #[command(flatten)]
        condition_options: ConditionOptions,
        /// Only if the key does not exist
        #[arg(long, conflicts_with_all = ["if_revision", "if_present"])]
        if_absent: bool,
        /// Print only the key's new revision
        #[arg(long)]
        show_revision: bool,
    },
    /// Print a value, followed by a newline if it is text
    #[command(after_help = "Example:\n  quorumscope kv get greeting --client demo/client.toml")]
    Get {
        /// The key
        key: String,
        /// Read consistency level
        #[arg(long, default_value = "linearizable")]
        consistency: Consistency,
        /// Print the key's revision and a space before the value
        #[arg(long)]
        show_revision: bool,
        /// Never append a newline
        #[arg(long)]
        raw: bool,
    },
    /// Remove a key
    #[command(after_help = "Example:\n  quorumscope kv delete greeting --client demo/client.toml")]
    Delete {
        /// The key
        key: String,
        #[command(flatten)]
        condition_options: ConditionOptions,
    },
    /// Reset a key's time to live without changing its value or revision
    #[command(after_help = "Example:\n  quorumscope kv renew locks/report --ttl 30s --client demo/client.toml")]
    Renew {
        /// The key
        key: String,
        /// Remove the key this long from now, such as 30s
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        ttl: Duration,
        /// Only if the key has this revision
        #[arg(long, value_name = "REVISION")]
        if_revision: Option<u64>,
    },
    /// Print keys in order, each on a line with its revision and its value
    ///
    /// Fields are tab-separated. Control characters, backslashes and non-UTF-8 bytes are escaped with a backslash.
    #[command(after_help = "Example:\n  quorumscope kv list locks/ --limit 10 --client demo/client.toml")]
    List {
        /// Only keys with this prefix
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// Only keys after this one
        #[arg(long, value_name = "KEY")]
        start_after: Option<String>,
        /// Print at most this many keys
        #[arg(long, value_name = "N")]
        limit: Option<NonZeroU64>,
        /// Read consistency level
        #[arg(long, default_value = "linearizable")]
        consistency: Consistency,
        /// Print a final line with the cursor for `kv watch --after`
        #[arg(long)]
        show_cursor: bool,
    },
    /// Print changes as they happen, and reconnect if a node fails
    ///
    /// Each line has the change type (set, delete or expire), key, revision and, for a set, the value, as in `kv list`.
    #[command(after_help = "Example:\n  quorumscope kv watch locks/ --client demo/client.toml")]
    Watch {
        /// Only keys with this prefix
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// Start after this cursor instead of now. Without shards, a cursor is a revision
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        /// Exit after this many changes
        #[arg(long, value_name = "N")]
        limit: Option<NonZeroU64>,
        /// Begin each line with the cursor after its change
        #[arg(long)]
        show_cursor: bool,
    },
}

/// The condition of a write.
#[derive(Debug, Args)]
struct ConditionOptions {
    /// Only if the key has this revision
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    /// Only if the key exists
    #[arg(long, conflicts_with = "if_revision")]
    if_present: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Consistency {
    Linearizable,
    Lease,
    Stale,
}

impl ConditionOptions {
    fn condition(&self) -> Condition {
        match self.if_revision {
            Some(revision) => Condition::Revision(revision),
            None if self.if_present => Condition::Present,
            None => Condition::Always,
        }
    }
}

impl From<Consistency> for ReadConsistency {
    fn from(consistency: Consistency) -> Self {
        match consistency {
            Consistency::Linearizable => Self::Index,
            Consistency::Lease => Self::Lease,
            Consistency::Stale => Self::Stale,
        }
    }
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let config = arguments.verification.apply(arguments.target.config()?, &arguments.command)?;
    with_client(&config, arguments.target.timeout, async |client| {
        let mut client = client.with_one_off_writes();
        verification::warn_if_unverified(&config, &arguments.command);
        let result = execute_command(&mut client, &arguments.command, arguments.format).await;
        client.close().await;
        verification::print_warnings(&config, &client);
        result
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn execute_command(client: &mut Client, command: &Command, format: Format) -> Result<(), Failure> {
    let key_not_found = || Failure::with_code(EXIT_KEY_NOT_FOUND, "key not found");
    let output = match command {
        Command::Set { key, value, ttl, condition_options, if_absent, show_revision } => {
            let value = match value {
                Some(value) => value.clone().into_bytes(),
                None => read_value_from_stdin()?,
            };
            let condition = if *if_absent { Condition::Absent } else { condition_options.condition() };
            let written = client.set_if(key, value, *ttl, condition).await?;
            let line = match (show_revision, written.revision) {
                (false, _) => format!("set at index {}", written.index),
                (true, Some(revision)) => revision.to_string(),
                (true, None) => {
                    return Err(Failure::input("the key is set, but revisions require `admin upgrade`"));
                }
            };
            Output::new(json!({ "key": key, "index": written.index, "revision": written.revision }), line)
        }
        Command::Get { key, consistency, show_revision, raw } => {
            let entry = client.entry(key, (*consistency).into()).await?.ok_or_else(key_not_found)?;
            if format.json {
                return format.print(lines::format_entry(&entry));
            }
            let revision = if *show_revision { format!("{} ", entry.revision) } else { String::new() };
            let terminator = if *raw || str::from_utf8(&entry.value).is_err() { "" } else { "\n" };
            return report::write_stdout(&[revision.as_bytes(), &entry.value, terminator.as_bytes()].concat())
                .map(drop);
        }
        Command::Delete { key, condition_options } => {
            let written = client.delete_if(key, condition_options.condition()).await?;
            let outcome = if written.previous.is_some() { "deleted" } else { "already absent" };
            let json = json!({ "key": key, "index": written.index, "deleted": written.previous.is_some() });
            Output::new(json, format!("{outcome} at index {}", written.index))
        }
        Command::Renew { key, ttl, if_revision } => {
            let condition = if_revision.map_or(Condition::Always, Condition::Revision);
            client.renew(key, *ttl, condition).await?.ok_or_else(key_not_found)?;
            let ttl_ms = ttl.as_millis() as u64;
            Output::new(json!({ "key": key, "ttl_ms": ttl_ms }), format!("renewed for {ttl_ms} ms"))
        }
        Command::List { prefix, start_after, limit, consistency, show_cursor } => {
            let cursor = print_keys(client, prefix, start_after.clone(), *limit, (*consistency).into(), format).await?;
            if !show_cursor {
                return Ok(());
            }
            Output::new(json!({ "cursor": cursor }), cursor)
        }
        Command::Watch { prefix, after, limit, show_cursor } => {
            let mut watch = client.watch(prefix, after.as_deref()).await?;
            for _ in 0..limit.map_or(u64::MAX, u64::from) {
                let mut change = lines::format_change(&watch.next().await?);
                change.json["cursor"] = watch.cursor().into();
                if *show_cursor {
                    change.text = format!("{}\t{}", watch.cursor(), change.text);
                }
                if !report::write_stdout(format.render(change).as_bytes())? {
                    break;
                }
            }
            return Ok(());
        }
    };
    format.print(output)
}

/// Prints the matching keys page by page, and returns the cursor of the first page.
async fn print_keys(
    client: &mut Client,
    prefix: &str,
    mut after: Option<String>,
    limit: Option<NonZeroU64>,
    consistency: ReadConsistency,
    format: Format,
) -> Result<String, Failure> {
    let mut remaining = limit.map_or(u64::MAX, u64::from);
    let mut first_cursor = None;
    loop {
        let limit = u32::try_from(remaining).unwrap_or(u32::MAX).min(MAX_PAGE_KEYS);
        let mut page = client.list(prefix, after.as_deref(), limit, consistency).await?;
        let cursor = first_cursor.get_or_insert(page.cursor);
        let text: String = page.entries.iter().map(|entry| format.render(lines::format_entry(entry))).collect();
        let is_stdout_open = report::write_stdout(text.as_bytes())?;

        remaining = remaining.saturating_sub(page.entries.len() as u64);
        after = page.entries.pop().map(|entry| entry.key);
        if !is_stdout_open || !page.more || remaining == 0 || after.is_none() {
            return Ok(std::mem::take(cursor));
        }
    }
}

fn read_value_from_stdin() -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let length = std::io::stdin().take(MAX_VALUE_BYTES as u64 + 1).read_to_end(&mut bytes);
    if length.map_err(|error| Failure::environment(format!("standard input: {error}")))? > MAX_VALUE_BYTES {
        return Err(Failure::input(format!("the value exceeds the limit of {MAX_VALUE_BYTES} bytes")));
    }
    Ok(bytes)
}
