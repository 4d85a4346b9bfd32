//! `quorumscope trace`: prints or verifies a trace file, or converts another system's file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::iter;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::RecordId;
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};
use quorumscope_lab::trace::{MAX_LINE_BYTES, Reader, Summary};
use quorumscope_view::View;
use serde_json::json;

use crate::extras::convert;
use crate::failure::Failure;
use crate::report::{self, Format, Output};
use crate::run::{MAX_EVENTS, run_with_event_limit};
use crate::show::ShowOptions;

const GZIP_MAGIC: [u8; 2] = [0x1F, 0x8B];

/// Print or verify a recorded run, or convert another system's trace
#[derive(Debug, clap::Args)]
#[cfg_attr(not(feature = "analyzer"), command(about = "Print or verify a recorded run"))]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print one line for each event of a trace, or for each incident of a cluster
    #[command(after_help = "Example:
  quorumscope trace show run.qs-trace --node n2 --from 1.5s --until 2s --reasons
  quorumscope trace show n1.qs-symptoms n2.qs-symptoms n3.qs-symptoms")]
    Show(ShowOptions),
    /// Check that a trace is complete and replays with the same digest
    #[command(after_help = "Example:\n  quorumscope trace verify run.qs-trace")]
    Verify {
        /// The trace
        file: PathBuf,
        #[command(flatten)]
        format: Format,
    },
    Convert(convert::Arguments),
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    match &arguments.command {
        Command::Show(arguments) => show_trace(arguments),
        Command::Verify { file, format } => verify_trace(file, *format),
        Command::Convert(arguments) => convert::run(arguments),
    }
}

/// Reads a trace file line by line and passes each record to `on_record`.
fn read_trace(path: &Path, mut on_record: impl FnMut(Record)) -> Result<Summary, Failure> {
    let file = File::open(path).map_err(|error| Failure::reading(path, &error))?;
    let mut lines = BufReader::new(file);
    if lines.fill_buf().is_ok_and(|start| start.starts_with(&GZIP_MAGIC)) {
        return Err(Failure::input(format!("{} is compressed: unpack it with gunzip first", path.display())));
    }
    if path.extension().is_some_and(|extension| extension == "toml") {
        let file = path.display();
        return Err(Failure::input(format!("{file} is a scenario: quorumscope run {file} --trace OUT makes a trace")));
    }
    let to_failure = |error: quorumscope_lab::trace::FileError| Failure::input(format!("{}: {error}", path.display()));

    let mut reader = Reader::new();
    let mut line = String::new();
    loop {
        line.clear();
        // Read just enough of an overlong line for the reader to reject it.
        let length = lines
            .by_ref()
            .take(MAX_LINE_BYTES as u64 + 2)
            .read_line(&mut line)
            .map_err(|error| Failure::reading(path, &error))?;
        if length == 0 {
            return reader.finish().map_err(to_failure);
        }
        if let Some(record) = reader.read_line(&line).map_err(to_failure)? {
            on_record(record);
        }
    }
}

fn show_trace(arguments: &ShowOptions) -> Result<ExitCode, Failure> {
    if arguments.show_incidents()? {
        return Ok(ExitCode::SUCCESS);
    }
    let mut records: BTreeMap<RecordId, Record> = BTreeMap::new();
    let mut order = Vec::new();
    let mut view = View::default();
    let summary = read_trace(&arguments.file, |record| {
        if matches!(record.body, Body::Began(_) | Body::Roster(_) | Body::SegmentBegan { .. }) {
            view.fold(&record);
        }
        order.push(record.id);
        records.insert(record.id, record);
    })?;
    let protocol = ProtocolName::named(&summary.header.protocol).unwrap_or(ProtocolName::Raft);
    let nodes = arguments.resolve_nodes(&records, &view.names)?;
    let scenario = summary.header.scenario.as_deref().and_then(|toml| Scenario::from_toml(toml).ok());
    let rules_off = scenario.map(|scenario| scenario.rules_off).unwrap_or_default();
    let lines = arguments.format_records(&order, &records, protocol, &rules_off, &view, &nodes);
    if lines.is_empty() {
        eprintln!("quorumscope: {}", arguments.explain_empty(&records));
    }
    report::print(&lines)?;
    Ok(ExitCode::SUCCESS)
}

fn verify_trace(path: &Path, format: Format) -> Result<ExitCode, Failure> {
    let mut records = Vec::new();
    let summary = read_trace(path, |record| records.push(record))?;
    let seal_status =
        if summary.sealed { "complete and unmodified" } else { "readable; it was written without a seal" };
    let (is_valid, detail) = match &summary.header.scenario {
        Some(scenario) => match replay(path, &summary, scenario, &records, false)? {
            // The page, and `run` with a changed built-in scenario, skip the steps that fail.
            (false, _) => replay(path, &summary, scenario, &records, true)?,
            matching => matching,
        },
        None => (true, "it contains no scenario, so its run cannot be replayed".into()),
    };
    let json = json!({ "valid": is_valid, "records": summary.records, "sealed": summary.sealed, "detail": detail });
    let text = format!("{}: {} records, {seal_status}\n{detail}", path.display(), summary.records);
    format.print(Output::new(json, text))?;
    Ok(if is_valid { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Replays the file's scenario. Returns whether the runs match, and what was compared: the digest, or every record if
/// the file has no digest or is unsealed.
fn replay(
    path: &Path,
    summary: &Summary,
    scenario: &str,
    records: &[Record],
    is_lenient: bool,
) -> Result<(bool, String), Failure> {
    let to_failure = |error| Failure::input(format!("{}:1: embedded scenario: {error}", path.display()));
    let scenario = Scenario::from_toml(scenario).map_err(to_failure)?;
    let mut run = Run::new(&scenario).map_err(to_failure)?;
    run.set_lenient(is_lenient);

    let engine = &summary.header.engine;
    let file = path.display().to_string();
    if summary.sealed
        && let Some(digest) = summary.header.digest
    {
        run.set_recording(false);
        run_with_event_limit(MAX_EVENTS, &mut run, scenario.until, &file, |_| Ok(()))?;
        let actual = run.simulation().digest();
        if actual == digest {
            return Ok((true, format!("its run replays with the same digest, {digest}")));
        }
        let detail =
            format!("its run replays with digest {actual}, but the file records {digest} (written by engine {engine})");
        return Ok((false, detail));
    }

    // A trace saved by the page skips steps that cannot be executed and may end early. For a very long run, it holds
    // only the records after a gap.
    run.set_lenient(true);
    let gap = records.iter().rposition(|record| matches!(record.body, Body::Gap { .. }));
    let (skipped, recorded) = records.split_at(gap.map_or(0, |gap| gap + 1));
    let first_id = recorded.first().map(|record| record.id);
    let steps = iter::from_fn(|| if run.step() { Some(run.take_records()) } else { None });
    let replayed = steps.flatten().skip_while(|record| Some(record.id) < first_id);
    let matching_count = recorded.iter().zip(replayed).take_while(|(expected, actual)| *expected == actual).count();
    if matching_count == recorded.len() {
        return Ok((true, "its run replays with the same records".into()));
    }

    // Lines count from 1, and the first is the header.
    let line = skipped.len() + matching_count + 2;
    Ok((false, format!("its run diverges on replay at line {line} of the file (written by engine {engine})")))
}
