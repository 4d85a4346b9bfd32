//! Output that the commands share.
//!
//! The JSON shapes are contracts: fields are added, never renamed.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitCode;

use quorumscope_cli_system::os;
use quorumscope_core::record::Names;
use quorumscope_core::types::{Digest, Time};
use quorumscope_lab::check::property::BROKEN_INVARIANT;
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_lab::sim::Coverage;
use quorumscope_lab::state::Violation;
use quorumscope_lab::text::pluralize;
use serde::Serialize;
use serde_json::Value;

use crate::failure::Failure;

/// The default base URL of the page.
pub const DEFAULT_BASE_URL: &str = "http://127.0.0.1:8080/";

/// The exit code if nothing failed, but a check did not run or did not finish.
pub const EXIT_UNDECIDED: u8 = 4;

/// The `--json` option of a command and all its subcommands.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Format {
    /// Print JSON, one value per line
    #[arg(long, global = true)]
    pub json: bool,
}

impl Format {
    /// Renders `output` in the selected format.
    pub fn render(self, output: Output) -> String {
        if self.json { format!("{}\n", output.json) } else { output.text }
    }

    /// Prints `output` in the selected format.
    pub fn print(self, output: Output) -> Result<(), Failure> {
        print(&self.render(output))
    }
}

/// A command's result in both formats.
pub struct Output {
    /// The form that `--json` prints.
    pub json: Value,
    /// The human-readable form, which ends with a newline.
    pub text: String,
}

impl Output {
    /// Creates an output, appending a newline to `text` if it has none.
    pub fn new(json: Value, mut text: String) -> Self {
        if !text.ends_with('\n') {
            text.push('\n');
        }
        Self { json, text }
    }
}

/// Returns the exit code of a checking command: 1 if a check failed, otherwise 4 if one is undecided, otherwise 0.
pub fn exit_code(failed: bool, undecided: bool) -> ExitCode {
    match (failed, undecided) {
        (true, _) => ExitCode::FAILURE,
        (false, true) => ExitCode::from(EXIT_UNDECIDED),
        (false, false) => ExitCode::SUCCESS,
    }
}

/// A property violation, as it appears in reports.
#[derive(Serialize)]
pub struct ViolationReport {
    property: String,
    at_ms: f64,
    node: Option<String>,
    /// The node as the text calls it.
    #[serde(skip)]
    node_name: Option<String>,
    detail: String,
}

impl From<&Violation> for ViolationReport {
    fn from(violation: &Violation) -> Self {
        Self::new(violation, Names::NONE)
    }
}

impl ViolationReport {
    /// Reports a violation in a run with these names.
    pub fn new(violation: &Violation, names: &Names) -> Self {
        Self {
            property: violation.property.clone(),
            at_ms: millis(violation.at),
            node: violation.node.map(|node| node.to_string()),
            node_name: violation.node.map(|node| names.node(node)),
            detail: violation.detail.clone(),
        }
    }

    /// Formats the violation as a sentence.
    pub fn to_sentence(&self) -> String {
        let node = self.node_name.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
        format!("{} at {} ms{node}: {}", describe_violation_of(&self.property), self.at_ms, self.detail)
    }
}

/// Returns the first violation of each property. The later ones mostly repeat it for another node or index.
pub fn first_of_each_property(violations: &[ViolationReport]) -> Vec<&ViolationReport> {
    let mut first_violations: Vec<&ViolationReport> = Vec::new();
    for violation in violations {
        if first_violations.iter().all(|earlier| earlier.property != violation.property) {
            first_violations.push(violation);
        }
    }
    first_violations
}

/// Says that a property was violated. Its name is quoted, because some names are clauses.
pub fn describe_violation_of(property: &str) -> String {
    if property == BROKEN_INVARIANT {
        "An internal invariant was violated".into()
    } else {
        format!("The property “{property}” was violated")
    }
}

/// Converts virtual time to milliseconds.
pub fn millis(time: Time) -> f64 {
    // The cast is exact: runs last at most an hour, far below 2^53 microseconds.
    time.0 as f64 / 1_000.0
}

/// Formats the cluster size, such as "3 nodes and 1 spare".
pub fn format_cluster_size(voters: usize, spares: usize) -> String {
    if spares == 0 {
        pluralize(voters, "node")
    } else {
        format!("{} and {}", pluralize(voters, "node"), pluralize(spares, "spare"))
    }
}

/// Returns the coverage counters, keyed by name.
pub fn counters_by_name(coverage: &Coverage) -> BTreeMap<&'static str, u64> {
    coverage.iter().collect()
}

/// Parses the page's base URL.
///
/// # Errors
/// Fails unless the scheme is `http`, `https` or `file`, because a browser could not open the link.
pub fn parse_base_url(text: &str) -> Result<String, String> {
    let has_scheme = ["http://", "https://", "file://"].iter().any(|scheme| text.starts_with(scheme));
    if has_scheme { Ok(text.to_owned()) } else { Err(format!("expected a full URL, such as {DEFAULT_BASE_URL}")) }
}

/// Returns a link that opens the scenario in the page at time `cursor`.
pub fn share_link(base_url: &str, scenario: &Scenario, cursor: Time, digest: Option<Digest>) -> String {
    let link = ShareLink { cursor, digest, ..ShareLink::new(scenario.clone()) };
    let base_url = base_url.trim_end_matches('#');
    format!("{base_url}{}", share::encode(&link))
}

/// Returns the line that offers a link to the page.
pub fn format_view_hint(link: &str) -> String {
    format!("view (while `quorumscope serve` runs):  {link}")
}

/// Prints to standard output, ignoring a broken pipe.
pub fn print(text: &str) -> Result<(), Failure> {
    write_stdout(text.as_bytes()).map(drop)
}

/// Writes to standard output and flushes. Returns `false` on a broken pipe.
pub fn write_stdout(bytes: &[u8]) -> Result<bool, Failure> {
    match os::write_stdout(bytes) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::environment(format!("standard output: {error}"))),
    }
}

/// Prints one JSON object on a line.
pub fn print_json(report: &impl Serialize) -> Result<(), Failure> {
    let text = serde_json::to_string(report).map_err(|error| Failure::environment(error.to_string()))?;
    print(&(text + "\n"))
}
