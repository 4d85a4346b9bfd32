//! The `Simulation` class of the JavaScript API.
//!
//! Every argument arrives as a raw `JsValue` and is validated here or in `convert`. An invalid argument throws an
//! `Error` with a `code` and leaves the run unchanged. A method called after `free()` also throws, but without a code,
//! because the Rust object no longer exists. Time advances only on request: call `runUntil` from a timer. Read
//! `history` next.

use quorumscope_catalogue as catalogue;
use quorumscope_core::record::Command;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::{ExpectationResult, ProtocolName, Run, Scenario, protocol, share};
use quorumscope_lab::sim::CommandError;
use quorumscope_view::View;
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::convert;
use crate::error::Error;
use crate::history::{History, ManualSteps};
use crate::memory;
use crate::shapes::{ExpectationShape, ViewShape, ViolationShape, to_millis};

/// The default number of nodes: the smallest cluster that survives two crashes.
const DEFAULT_NODES: u32 = 5;

/// The default end time of a run without a scenario, and the maximum for any run: one hour.
const MAX_END_TIME: Time = Time(3_600_000_000);

/// The number of events between calls to `collect_records`. It bounds the simulator's record buffer.
const EVENTS_PER_COLLECTION: u32 = 1_024;

/// The virtual time between calls to `memory::reserve` when recording is off.
const SLICE_MICROS: u64 = 250_000;

/// A simulated cluster with its network, disks and clients, in virtual time. The same options and commands give the
/// same run and the same digest on every platform.
#[wasm_bindgen]
#[derive(Clone)]
pub struct Simulation {
    run: Run,
    /// The scenario's expectations that lie after the option `until`.
    dropped_expectations: Vec<ExpectationResult>,
    manual_steps: ManualSteps,
    /// `None` if recording is off.
    history: Option<History>,
}

#[wasm_bindgen]
impl Simulation {
    /// Creates a run at time 0, either from a scenario or from a protocol and a node count with one client.
    /// Throws `bad-options` or `bad-scenario`.
    ///
    /// # Errors
    /// The options are invalid, or the scenario cannot run.
    #[wasm_bindgen(constructor)]
    pub fn new(
        #[wasm_bindgen(unchecked_optional_param_type = "SimulationOptions")] options: &JsValue,
    ) -> Result<Self, Error> {
        let options = convert::parse_options(options)?;
        quorumscope_lab::sim::link_driver();
        let (scenario, dropped_expectations) = build_scenario(&options)?;
        let mut simulation = Self {
            run: Run::new(&scenario)?,
            dropped_expectations,
            manual_steps: ManualSteps::default(),
            history: options.records.unwrap_or(true).then(History::default),
        };
        simulation.run.set_recording(simulation.history.is_some());
        simulation.collect_records();
        Ok(simulation)
    }

    /// Processes the next event, the next scenario step, or the end of the scenario. Returns false if none is left.
    pub fn step(&mut self) -> bool {
        let stepped = self.run.step();
        self.collect_records();
        stepped
    }

    /// Processes all events up to `ms` and advances the clock to that time, but not beyond the end of the scenario.
    /// Does nothing if that time has already passed. Throws `bad-time`.
    ///
    /// # Errors
    /// `ms` is not a valid time.
    #[wasm_bindgen(js_name = runUntil)]
    pub fn run_until(&mut self, #[wasm_bindgen(unchecked_param_type = "number")] ms: &JsValue) -> Result<(), Error> {
        self.advance_to(convert::parse_time(ms)?);
        Ok(())
    }

    /// Has a client propose an operation to node `to`, or by default to its presumed leader. The result appears in
    /// `view().clients`. Throws `bad-operation`, `bad-node` or `bad-command`.
    ///
    /// # Errors
    /// The operation or the node is invalid, or no client can propose.
    pub fn propose(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Operation")] operation: &JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "string")] to: &JsValue,
    ) -> Result<(), Error> {
        let operation = convert::parse_operation(operation, self.run.scenario().machine.kind)?.encode();
        let to = if to.is_undefined() || to.is_null() {
            None
        } else {
            Some(convert::parse_node(to, &self.run.simulation().setup().names)?)
        };
        self.execute(Command::Propose { to, operation })
    }

    /// Crashes a node, which loses its volatile state and unsynced writes. Throws `bad-node` or `bad-command`.
    ///
    /// # Errors
    /// The node does not exist or is already down.
    pub fn crash(&mut self, #[wasm_bindgen(unchecked_param_type = "string")] node: &JsValue) -> Result<(), Error> {
        self.execute_on_node(node, Command::Crash)
    }

    /// Restarts a crashed node from its disk. Throws `bad-node` or `bad-command`.
    ///
    /// # Errors
    /// The node does not exist or is running.
    pub fn restart(&mut self, #[wasm_bindgen(unchecked_param_type = "string")] node: &JsValue) -> Result<(), Error> {
        self.execute_on_node(node, Command::Restart)
    }

    /// Pauses a node, which keeps its volatile state. Throws `bad-node` or `bad-command`.
    ///
    /// # Errors
    /// The node does not exist or is not running.
    pub fn pause(&mut self, #[wasm_bindgen(unchecked_param_type = "string")] node: &JsValue) -> Result<(), Error> {
        self.execute_on_node(node, Command::Pause)
    }

    /// Resumes a paused node. Throws `bad-node` or `bad-command`.
    ///
    /// # Errors
    /// The node does not exist or is not paused.
    pub fn resume(&mut self, #[wasm_bindgen(unchecked_param_type = "string")] node: &JsValue) -> Result<(), Error> {
        self.execute_on_node(node, Command::Resume)
    }

    /// Partitions the network so that nodes can communicate only within their group. Unlisted nodes form one more
    /// group, and clients can reach all nodes. Throws `bad-options`, `bad-node` or `bad-command`.
    ///
    /// # Errors
    /// The groups are invalid, or a node is in two groups.
    pub fn partition(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "string[][]")] groups: &JsValue,
    ) -> Result<(), Error> {
        self.execute(Command::Partition(convert::parse_groups(groups, &self.run.simulation().setup().names)?))
    }

    /// Heals all network links. Throws `bad-command` if the run has ended.
    ///
    /// # Errors
    /// The run has ended.
    pub fn heal(&mut self) -> Result<(), Error> {
        self.execute(Command::Heal)
    }

    /// Returns the current state of the nodes, clients and network.
    #[wasm_bindgen(unchecked_return_type = "View")]
    pub fn view(&self) -> JsValue {
        let mut view = View::of(self.run.simulation());
        view.ended = self.run.finished();
        convert::to_js_object(&ViewShape::from(&view))
    }

    /// Returns the retained trace records, oldest first, optionally only those after a given record. The newest 200,000
    /// are retained, or none with `records: false`. Throws `bad-options`.
    ///
    /// # Errors
    /// The options are invalid.
    #[wasm_bindgen(unchecked_return_type = "TraceRecord[]")]
    pub fn records(
        &self,
        #[wasm_bindgen(unchecked_optional_param_type = "RecordsOptions")] options: &JsValue,
    ) -> Result<JsValue, Error> {
        let selection = convert::parse_records_options(options)?;
        let protocol = self.run.scenario().protocol;
        let shapes = self.history.as_ref().map(|history| {
            history.record_shapes(protocol, selection.since, selection.lines, &self.run.simulation().setup().names)
        });
        Ok(convert::to_js_object(&shapes.unwrap_or_default()))
    }

    /// Returns a digest of all inputs, effects and faults so far: 16 hexadecimal digits, equal on every platform.
    pub fn digest(&self) -> String {
        self.run.simulation().digest().to_string()
    }

    /// Returns the property violations found so far. Only expectations check linearizability and liveness.
    #[wasm_bindgen(unchecked_return_type = "Violation[]")]
    pub fn violations(&self) -> JsValue {
        let violations = self.run.simulation().violations();
        convert::to_js_object(&violations.iter().map(ViolationShape::from).collect::<Vec<_>>())
    }

    /// Returns the results of the scenario's expectations so far. A step that could not be executed counts as a failed
    /// expectation.
    #[wasm_bindgen(unchecked_return_type = "Expectation[]")]
    pub fn expectations(&self) -> JsValue {
        let now = self.run.simulation().now();
        let step_failure = self.run.error().map(|error| ExpectationResult::from_step_error(error, now));
        let results = self.run.expectations().iter().chain(&step_failure).chain(&self.dropped_expectations);
        convert::to_js_object(&results.map(ExpectationShape::from).collect::<Vec<_>>())
    }

    /// Seeks forward or backward to `ms`. Seeking backward replays the scenario with the commands issued up to that
    /// time and discards later ones; fork first to keep them. Throws `bad-time`.
    ///
    /// # Errors
    /// `ms` is not a valid time.
    pub fn seek(&mut self, #[wasm_bindgen(unchecked_param_type = "number")] ms: &JsValue) -> Result<(), Error> {
        let target_time = convert::parse_time(ms)?;
        if target_time < self.run.simulation().now() {
            let scenario = self.manual_steps.drop_after(target_time, self.run.scenario());
            self.run = Run::new(&scenario)?;
            self.run.set_recording(self.history.is_some());
            if let Some(history) = &mut self.history {
                *history = History::default();
            }
        }
        self.advance_to(target_time);
        Ok(())
    }

    /// Returns an independent copy of the run in its current state.
    #[must_use]
    pub fn fork(&self) -> Self {
        self.clone()
    }

    /// Returns the number of events processed so far.
    pub fn events(&self) -> f64 {
        self.run.simulation().events() as f64
    }

    /// Returns the current virtual time in milliseconds.
    pub fn now(&self) -> f64 {
        to_millis(self.run.simulation().now())
    }

    /// Returns whether the run has ended.
    pub fn finished(&self) -> bool {
        self.run.finished()
    }

    /// Returns the scenario as TOML, including the commands issued through this API as additional steps.
    pub fn scenario(&self) -> String {
        self.run.scenario().to_toml()
    }

    /// Returns a URL fragment that opens this run in the web UI at the current time.
    #[wasm_bindgen(js_name = shareLink)]
    pub fn share_link(&self) -> String {
        let simulation = self.run.simulation();
        share::encode(&share::ShareLink {
            cursor: simulation.now(),
            digest: self.run.finished().then(|| simulation.digest()),
            ..share::ShareLink::new(self.run.scenario().clone())
        })
    }
}

impl Simulation {
    fn advance_to(&mut self, until: Time) {
        let mut events = 0;
        while self.history.is_some() && self.run.next_at().is_some_and(|at| at <= until) {
            self.run.step();
            events += 1;
            if events % EVENTS_PER_COLLECTION == 0 {
                self.collect_records();
            }
        }

        // Without recording, run in slices and reserve memory between them.
        while let Some(next_event_at) = self.run.next_at() {
            let slice_end = Time(next_event_at.0 + SLICE_MICROS);
            if slice_end >= until {
                break;
            }
            self.run.run_until(slice_end);
            memory::reserve();
        }

        self.run.run_until(until);
        self.collect_records();
    }

    fn collect_records(&mut self) {
        memory::reserve();
        if let Some(history) = &mut self.history {
            history.extend(self.run.take_records());
        }
    }

    fn execute_on_node(&mut self, node: &JsValue, make_command: fn(NodeId) -> Command) -> Result<(), Error> {
        let node = convert::parse_node(node, &self.run.simulation().setup().names)?;
        self.execute(make_command(node))
    }

    fn execute(&mut self, command: Command) -> Result<(), Error> {
        if self.run.finished() {
            return Err(Error::Command("the run has ended: seek back, or start a new run with a later `until`".into()));
        }
        self.run.command(command).map_err(|error| match error {
            CommandError::UnknownNode(_) => Error::UnknownNode(error.to_string()),
            other => Error::Command(other.to_string()),
        })?;
        self.manual_steps.record(self.run.steps_done());
        self.collect_records();
        Ok(())
    }
}

/// Returns the scenario, and the expectations that it has lost to an earlier end.
fn build_scenario(options: &convert::Options) -> Result<(Scenario, Vec<ExpectationResult>), Error> {
    let seed = options.seed.map(|seed| convert::parse_integer(seed, "seed")).transpose()?;
    let until = options.until.map(convert::time_from_millis).transpose()?;
    if until == Some(Time(0)) {
        return Err(Error::Options("`until` must be a positive number of milliseconds".into()));
    }
    let mut scenario = match &options.scenario {
        Some(_) if options.protocol.is_some() || options.nodes.is_some() => {
            let text = "a scenario defines its own protocol and nodes: omit `protocol` and `nodes`";
            return Err(Error::Options(text.into()));
        }
        Some(source) => match catalogue::as_name(source) {
            Some(name) => Scenario::from_toml(catalogue::find(name)?.toml)?,
            None => Scenario::from_toml(source)?,
        },
        None => {
            let protocol_name = match &options.protocol {
                Some(name) => protocol(name).map_err(|error| Error::Options(error.message))?,
                None => ProtocolName::Raft,
            };
            let nodes = options.nodes.map_or(Ok(DEFAULT_NODES), convert::parse_node_count)?;
            Scenario { until: MAX_END_TIME, ..Scenario::new(protocol_name, nodes, 0) }
        }
    };
    scenario.seed = seed.unwrap_or(scenario.seed);
    let original = scenario.clone();
    scenario.end_at(until.unwrap_or(scenario.until).min(MAX_END_TIME));
    let dropped = ExpectationResult::dropped(&original, &scenario, "not checked: `until` ends the run earlier");
    Ok((scenario, dropped))
}
