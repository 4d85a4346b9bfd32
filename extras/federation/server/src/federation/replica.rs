//! A voter's three state machines, combined into one enum.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, LogIndex, WallTime};
use quorumscope_federation::cluster::{ClusterGroup, DataTask, Decision, PlacementReason};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::process::Programs;
use quorumscope_federation::types::AgentId;

use super::DecisionCounts;

/// Maximum number of decisions kept per agent.
const MAX_DECISIONS_PER_AGENT: usize = 12;

/// Maximum number of ranked nodes, and of filtered nodes, kept in a placement explanation.
const MAX_EXPLAINED_NODES: usize = 9;

#[derive(Clone, Debug)]
pub(super) enum Replica {
    Cluster(Box<ClusterGroup>, DecisionLog),
    Data(DataGroup),
    Programs(Programs),
}

/// The most recent decisions about each agent with their log indexes, and total counts. Only used for diagnostics, and
/// not included in snapshots.
#[derive(Clone, Debug, Default)]
pub(super) struct DecisionLog {
    pub(super) by_agent: BTreeMap<AgentId, VecDeque<(LogIndex, Decision)>>,
    pub(super) counts: DecisionCounts,
}

impl DecisionLog {
    /// Records an entry's decisions. A decision about a node is stored as the cause of the agent decisions after it.
    fn record(&mut self, index: LogIndex, decisions: &[Decision]) {
        let mut cause: Option<&Decision> = None;
        for decision in decisions {
            match *decision {
                Decision::Placed { agent, .. }
                | Decision::Pending(agent, _)
                | Decision::Resumed(_, agent, _)
                | Decision::Aborted(agent, ..)
                | Decision::Rebalanced(agent, _)
                | Decision::Ended(agent) => {
                    let agent_decisions = self.by_agent.entry(agent).or_default();
                    let is_first_in_entry = agent_decisions.back().is_none_or(|(last_index, _)| *last_index != index);
                    if is_first_in_entry && let Some(cause) = cause {
                        agent_decisions.push_back((index, cause.clone()));
                    }
                    agent_decisions.push_back((index, with_short_explanation(decision)));
                    agent_decisions.drain(..agent_decisions.len().saturating_sub(MAX_DECISIONS_PER_AGENT));
                }
                Decision::Done(DataTask::Drop(agent)) | Decision::Released(agent) => {
                    self.by_agent.remove(&agent);
                }
                Decision::Reported(..) | Decision::Done(_) => {}
                _ => cause = Some(decision),
            }
        }
    }
}

/// Copies a decision, and limits the lists of nodes in its explanation to [`MAX_EXPLAINED_NODES`].
fn with_short_explanation(decision: &Decision) -> Decision {
    let mut copy = decision.clone();
    if let Decision::Placed { choice: PlacementReason::Scheduled(Some(explanation)), .. }
    | Decision::Pending(_, Some(explanation)) = &mut copy
    {
        explanation.ranked = explanation.ranked.iter().copied().take(MAX_EXPLAINED_NODES).collect();
        explanation.filtered = explanation.filtered.iter().copied().take(MAX_EXPLAINED_NODES).collect();
    }
    copy
}

impl Replica {
    fn as_applier(&self) -> &dyn LogApplier {
        match self {
            Self::Cluster(group, _) => &**group,
            Self::Data(group) => group,
            Self::Programs(group) => group,
        }
    }
}

impl LogApplier for Replica {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        match self {
            Self::Cluster(group, decision_log) => {
                let result = group.apply(entry);
                decision_log.record(entry.index, group.decisions());
                decision_log.counts.count(entry, group.decisions());
                result
            }
            Self::Data(group) => group.apply(entry),
            Self::Programs(group) => group.apply(entry),
        }
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.as_applier().read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.as_applier().snapshot(ranges)
    }

    fn allows_replay(&self) -> bool {
        self.as_applier().allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        match self {
            Self::Cluster(group, decision_log) => {
                group.restore(snapshot)?;
                decision_log.by_agent.clear();
                Ok(())
            }
            Self::Data(group) => group.restore(snapshot),
            Self::Programs(group) => group.restore(snapshot),
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.as_applier().next_expiry()
    }
}
