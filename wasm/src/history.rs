//! The history of a run, for queries and for seeking backwards.
//!
//! It consists of a bounded number of recent records and the indices of the scenario steps that came from API commands.
//! Past simulator states are not stored; seeking replays the scenario.

use std::collections::VecDeque;

use quorumscope_core::record::Record;
use quorumscope_core::types::{RecordId, Time};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::Scenario;

use crate::shapes::RecordShape;

/// The maximum number of retained records: a few minutes of a busy run, or a few hundred megabytes.
pub const MAX_RECORDS: usize = 200_000;

/// The most recent records, in ascending ID order.
#[derive(Clone, Default)]
pub struct History(VecDeque<Record>);

impl History {
    /// Appends records and evicts the oldest beyond `MAX_RECORDS`.
    pub fn extend(&mut self, records: Vec<Record>) {
        self.0.extend(records);
        let surplus = self.0.len().saturating_sub(MAX_RECORDS);
        self.0.drain(..surplus);
    }

    fn find(&self, id: RecordId) -> Option<&Record> {
        let index = self.0.binary_search_by_key(&id, |record| record.id).ok()?;
        self.0.get(index)
    }

    /// Converts the records after `since`, or all records, for JavaScript. `lines` adds their trace file lines.
    #[must_use]
    pub fn shapes(&self, protocol: ProtocolName, since: Option<RecordId>, lines: bool) -> Vec<RecordShape> {
        let first = since.map_or(0, |since| self.0.partition_point(|record| record.id <= since));
        self.0.range(first..).map(|record| RecordShape::new(record, protocol, |id| self.find(id), lines)).collect()
    }
}

/// The indices of the scenario steps that came from API commands.
///
/// A command is inserted after all executed steps, so the indices ascend and a later command never shifts an earlier
/// one.
#[derive(Clone, Debug, Default)]
pub struct ManualSteps(Vec<usize>);

impl ManualSteps {
    /// Records that the last executed step was an API command.
    pub fn record(&mut self, steps_done: usize) {
        if steps_done > 0 {
            self.0.push(steps_done - 1);
        }
    }

    /// Forgets the commands issued after `time` and returns the scenario without them.
    #[must_use]
    pub fn drop_after(&mut self, time: Time, scenario: &Scenario) -> Scenario {
        let mut rewound = scenario.clone();
        while let Some(index) = self.0.pop_if(|index| rewound.steps.get(*index).is_none_or(|step| step.at > time)) {
            if index < rewound.steps.len() {
                rewound.steps.remove(index);
            }
        }
        rewound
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
        for (ms, command) in [(100, Command::Crash(NodeId(1))), (200, Command::Restart(NodeId(1)))] {
            run.run_until(Time(ms * 1_000));
            run.command(command).expect("it can be done");
            manual_steps.record(run.steps_done());
        }
        let rewound = manual_steps.clone().drop_after(Time(199_000), run.scenario());
        assert_eq!(rewound.steps.iter().map(|step| step.at).collect::<Vec<_>>(), [Time(100_000), Time(150_000)]);
        assert_eq!(manual_steps.drop_after(Time(0), run.scenario()), scenario);
    }

    #[test]
    fn history_evicts_oldest_records() {
        let mut run = Run::new(&Scenario::new(ProtocolName::Raft, 3, 1)).expect("it runs");
        run.run_until(Time(1_000_000));
        let records = run.take_records();
        let mut history = History::default();
        let mut added = 0;
        while added <= MAX_RECORDS {
            history.extend(records.clone());
            added += records.len();
        }
        assert_eq!(history.0.len(), MAX_RECORDS);
        assert_eq!(history.0.back(), records.last());
    }
}
