//! The history of a run, for queries and for seeking backwards.
//!
//! It consists of a bounded number of recent records and the indices of the scenario steps that came from API commands.
//! Past simulator states are not stored; seeking replays the scenario.

use std::collections::VecDeque;

use quorumscope_core::record::{Names, Record};
use quorumscope_core::types::{RecordId, Time};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::Scenario;

use crate::shapes::RecordShape;

/// The maximum number of retained records: a few minutes of a busy run, or a few hundred megabytes.
pub const MAX_RECORDS: usize = 200_000;

/// The most recent records, in ascending ID order.
#[derive(Clone, Default)]
pub struct History {
    records: VecDeque<Record>,
}

impl History {
    /// Appends records and evicts the oldest beyond `MAX_RECORDS`.
    pub fn extend(&mut self, records: Vec<Record>) {
        self.records.extend(records);
        let surplus = self.records.len().saturating_sub(MAX_RECORDS);
        self.records.drain(..surplus);
    }

    fn find(&self, id: RecordId) -> Option<&Record> {
        let index = self.records.binary_search_by_key(&id, |record| record.id).ok()?;
        self.records.get(index)
    }

    /// Converts the records after `since`, or all records, for JavaScript. `with_lines` adds their trace file lines.
    #[must_use]
    pub fn record_shapes(
        &self,
        protocol: ProtocolName,
        since: Option<RecordId>,
        with_lines: bool,
        names: &Names,
    ) -> Vec<RecordShape> {
        let first_index = since.map_or(0, |since| self.records.partition_point(|record| record.id <= since));
        self.records
            .range(first_index..)
            .map(|record| RecordShape::new(record, protocol, |id| self.find(id), with_lines, names))
            .collect()
    }
}

/// The indices of the scenario steps that came from API commands.
///
/// A command is inserted after all executed steps, so the indices ascend and a later command never shifts an earlier
/// one.
#[derive(Clone, Debug, Default)]
pub struct ManualSteps {
    indices: Vec<usize>,
}

impl ManualSteps {
    /// Records that the last executed step was an API command.
    pub fn record(&mut self, steps_done: usize) {
        if steps_done > 0 {
            self.indices.push(steps_done - 1);
        }
    }

    /// Forgets the commands issued after `time` and returns the scenario without them.
    #[must_use]
    pub fn drop_after(&mut self, time: Time, scenario: &Scenario) -> Scenario {
        let mut rewound_scenario = scenario.clone();
        while let Some(&index) = self.indices.last() {
            match rewound_scenario.steps.get(index) {
                Some(step) if step.at <= time => break,
                Some(_) => {
                    rewound_scenario.steps.remove(index);
                }
                None => {}
            }
            self.indices.pop();
        }
        rewound_scenario
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::record::Command;
    use quorumscope_core::types::NodeId;
    use quorumscope_lab::scenario::{ProtocolName, Run};

    #[test]
    fn drop_after_removes_only_later_commands() {
        let document = "protocol = \"raft\"\nnodes = 3\n[[step]]\nat = \"150ms\"\ncrash = \"n3\"\n";
        let scenario = Scenario::from_toml(document).expect("a scenario");
        let mut run = Run::new(&scenario).expect("it runs");
        let mut manual_steps = ManualSteps::default();
        for (time_ms, command) in [(100, Command::Crash(NodeId(1))), (200, Command::Restart(NodeId(1)))] {
            run.run_until(Time(time_ms * 1_000));
            run.command(command).expect("it can be done");
            manual_steps.record(run.steps_done());
        }
        let rewound_scenario = manual_steps.clone().drop_after(Time(199_000), run.scenario());
        assert_eq!(
            rewound_scenario.steps.iter().map(|step| step.at).collect::<Vec<_>>(),
            [Time(100_000), Time(150_000)]
        );
        assert_eq!(manual_steps.drop_after(Time(0), run.scenario()), scenario);
    }

    #[test]
    fn history_evicts_oldest_records() {
        let mut run = Run::new(&Scenario::new(ProtocolName::Raft, 3, 1)).expect("it runs");
        run.run_until(Time(1_000_000));
        let records = run.take_records();
        let mut history = History::default();
        let mut added_count = 0;
        while added_count <= MAX_RECORDS {
            history.extend(records.clone());
            added_count += records.len();
        }
        assert_eq!(history.records.len(), MAX_RECORDS);
        assert_eq!(history.records.back(), records.last());
    }
}
