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
const MAX_REASONS: usize = 12;

/// Maximum number of ranked nodes, and of filtered nodes, kept in a placement explanation.
const MAX_NODES: usize = 9;

#[derive(Clone, Debug)]
pub(super) enum Replica {
    Cluster(Box<ClusterGroup>, DecisionLog),
    Data(DataGroup),
    Programs(Programs),
}

/// The most recent decisions about each agent with their log indexes, and total counts. Only used for diagnostics, and
/// not included in snapshots.
#[derive(Clone, Debug, Default)]
pub(super) struct DecisionLog(pub(super) BTreeMap<AgentId, VecDeque<(LogIndex, Decision)>>, pub(super) DecisionCounts);

impl DecisionLog {
    /// Records an entry's decisions. A decision about a node is stored as the cause of the agent decisions after it.
    fn record(&mut self, index: LogIndex, decisions: &[Decision]) {
        let mut cause: Option<&Decision> = None;
        for decision in decisions {
            let mut kept = decision.clone();
            if let Decision::Placed { choice: PlacementReason::Scheduled(Some(reason)), .. }
            | Decision::Pending(_, Some(reason)) = &mut kept
            {
                reason.ranked = reason.ranked.iter().copied().take(MAX_NODES).collect();
                reason.filtered = reason.filtered.iter().copied().take(MAX_NODES).collect();
            }
            match *decision {
                Decision::Placed { agent, .. }
                | Decision::Pending(agent, _)
                | Decision::Resumed(_, agent, _)
                | Decision::Aborted(agent, ..)
                | Decision::Rebalanced(agent, _)
                | Decision::Ended(agent) => {
                    let reasons = self.0.entry(agent).or_default();
                    let is_first = reasons.back().is_none_or(|(last, _)| *last != index);
                    reasons.extend(cause.filter(|_| is_first).cloned().map(|cause| (index, cause)));
                    reasons.push_back((index, kept));
                    reasons.drain(..reasons.len().saturating_sub(MAX_REASONS));
                }
                Decision::Done(DataTask::Drop(agent)) | Decision::Released(agent) => drop(self.0.remove(&agent)),
                Decision::Reported(..) | Decision::Done(_) => {}
                _ => cause = Some(decision),
            }
        }
    }
}

impl Replica {
    fn inner(&self) -> &dyn LogApplier {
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
            Self::Cluster(group, reasons) => {
                let applied = group.apply(entry);
                reasons.record(entry.index, group.decisions());
                reasons.1.count(entry, group.decisions());
                applied
            }
            Self::Data(group) => group.apply(entry),
            Self::Programs(group) => group.apply(entry),
        }
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.inner().read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.inner().snapshot(ranges)
    }

    fn allows_replay(&self) -> bool {
        self.inner().allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        match self {
            Self::Cluster(group, reasons) => group.restore(snapshot).map(|()| reasons.0.clear()),
            Self::Data(group) => group.restore(snapshot),
            Self::Programs(group) => group.restore(snapshot),
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.inner().next_expiry()
    }
}
