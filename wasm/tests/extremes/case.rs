//! A scenario with extreme values, and its outcome. Native tests and wasm tests share this file.
//!
//! Every case has the same load: two clients write while n1 crashes, and n1 needs a snapshot after its restart. A case
//! lists only its changes to that load, as lines of TOML.

use std::fmt;

use quorumscope_lab::scenario::{ExpectationResult, ProtocolName, Run, Scenario, ScenarioError, protocol};

/// A run is cut off after this many events and steps. With a timer of 1 µs or no latency, it would hardly end.
pub const MAX_STEPS: u32 = 2_000;

/// Cases, each followed by ` => ` and its native outcome.
const GOLDEN: &str = include_str!("golden.txt");

const LOAD: [&str; 7] = [
    "nodes = 4",
    "until = '1500ms'",
    "client.operations = 10",
    "client.think = ['5ms', '20ms']",
    "protocol-config.snapshot_chunk_bytes = 64",
    "step = { delay = '50ms', crash = 'n1' }",
    "step = { delay = '900ms', restart = 'n1' }",
];

/// The second client. It turns on the checks of progress under load, whose bounds follow from the settings.
const ENDLESS_CLIENT: &str = "{ operations = 'endless', think = '300ms' }";

/// The settings with which a protocol replaces a leader and compacts its log before n1 restarts.
fn protocol_load(protocol: ProtocolName) -> &'static [&'static str] {
    match protocol {
        ProtocolName::Raft | ProtocolName::Paxos => &[
            "protocol-config.snapshot_threshold = 4",
            "protocol-config.retained_entries = 0",
            "protocol-config.catch_up_bytes = 0",
        ],
        ProtocolName::Pbft | ProtocolName::Hybrid => &[
            "client.timeout = '100ms'",
            "protocol-config.request_timeout = ['150ms', '2s']",
            "protocol-config.checkpoint_interval = 2",
            "protocol-config.window = 4",
        ],
        ProtocolName::HotStuff => &[
            "client.timeout = '100ms'",
            "protocol-config.view_timeout = ['80ms', '2s']",
            "protocol-config.checkpoint_interval = 1",
        ],
    }
}

/// A protocol, and changes to the load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Case {
    pub protocol: ProtocolName,
    /// Lines of the form `key = value`. The keys `step` and `expect` add a table, and others replace an earlier value.
    /// A key that starts with `client.` belongs to the first client.
    pub changes: Vec<String>,
}

impl Case {
    pub fn to_toml(&self) -> String {
        let load = LOAD.iter().chain(protocol_load(self.protocol)).copied();
        let mut settings: Vec<(&str, &str)> = Vec::new();
        let mut steps = Vec::new();
        let mut expectations = Vec::new();
        for line in load.chain(self.changes.iter().map(String::as_str)) {
            match line.split_once(" = ").expect("a change has a key and a value") {
                ("step", table) => steps.push(table),
                ("expect", table) => expectations.push(table),
                (key, value) => {
                    settings.retain(|(earlier_key, _)| *earlier_key != key);
                    settings.push((key, value));
                }
            }
        }

        let mut lines = vec![format!("protocol = '{}'", self.protocol.name())];
        let mut first_client = Vec::new();
        for (key, value) in settings {
            match key.strip_prefix("client.") {
                Some(key) => first_client.push(format!("{key} = {value}")),
                None => lines.push(format!("{key} = {value}")),
            }
        }
        lines.push(format!("client = [{{ {} }}, {ENDLESS_CLIENT}]", first_client.join(", ")));
        lines.push(format!("step = [{}]", steps.join(", ")));
        lines.push(format!("expect = [{}]", expectations.join(", ")));
        lines.join("\n")
    }

    /// The [`outcome`] of the case's scenario.
    pub fn outcome(&self) -> String {
        outcome(&self.to_toml())
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} | {}", self.protocol.name(), self.changes.join(" | "))
    }
}

/// The cases of `golden.txt`, each with its expected outcome.
pub fn golden_cases() -> Vec<(Case, &'static str)> {
    let mut cases = Vec::new();
    for line in GOLDEN.lines() {
        let (case, outcome) = line.split_once(" => ").unwrap_or((line, ""));
        let (name, changes) = case.split_once(" | ").expect("a case has a protocol and a change");
        let protocol = protocol(name).expect("the protocol exists");
        cases.push((Case { protocol, changes: changes.split(" | ").map(String::from).collect() }, outcome));
    }
    cases
}

/// Runs a scenario to its end, or for [`MAX_STEPS`].
pub fn run(toml: &str) -> Result<Run, ScenarioError> {
    quorumscope_lab::sim::link_driver();
    let mut run = Run::new(&Scenario::from_toml(toml)?)?;
    for _ in 0..MAX_STEPS {
        run.step();
        drop(run.take_records());
    }
    Ok(run)
}

/// The error, or else the digest, the number of events and all findings. `replay.mjs` builds the same text.
pub fn outcome(toml: &str) -> String {
    let run = match run(toml) {
        Ok(run) => run,
        Err(error) => return format!("scenario: {error}"),
    };
    let simulation = run.simulation();
    let step_failure = run.error().map(|error| ExpectationResult::from_step_error(error, simulation.now()));

    let mut parts = vec![format!("{} {}", simulation.digest(), simulation.events())];
    parts.extend(simulation.violations().iter().map(|violation| violation.detail.clone()));
    for result in run.expectations().iter().chain(&step_failure) {
        if result.held == Some(false) {
            parts.push(result.detail.clone());
        }
    }
    parts.join("; ")
}
